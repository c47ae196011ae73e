//! Plots of a run: operations per second, how long they took, and the faults under both.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use super::escaped;
use crate::checkers::{Recovery, operations};
use crate::history::{Entry, Kind};

/// Points of a line at most: about one for each three pixels.
const POINTS_MAX: u64 = 360;

/// Kinds of faults that have a line of their own; the others share the last.
const LANES_MAX: usize = 12;

const WIDTH: f64 = 1040.0;
const LEFT: f64 = 56.0;
const HEIGHT: f64 = 170.0;
const LANE: f64 = 14.0;

/// Latencies are drawn from one to a hundred seconds, by their logarithm: from 0.1 ms on.
const SHORTEST_MS: f64 = 0.1;
const DECADES: f64 = 6.0;

/// What happened between two points.
#[derive(Default)]
struct Part {
    done: f64,
    doubt: f64,
    took_ms: Vec<f64>,
}

/// Draws all plots.
pub(super) fn draw(page: &mut String, entries: &[Entry], recoveries: &[Recovery]) {
    let span_ns = entries.last().map_or(1, |entry| entry.time).max(1);
    let part_ns = span_ns.div_ceil(POINTS_MAX).max(1_000_000_000);
    let parts = parts(entries, part_ns, span_ns);
    let seconds = float(part_ns) / 1e9;
    let x = |ms: f64| LEFT + (WIDTH - LEFT) * ms * 1e6 / float(span_ns);
    let at = |number: usize| x((float(u64::try_from(number).unwrap_or(u64::MAX)) + 0.5) * float(part_ns) / 1e6);
    let rate = parts.iter().map(|part| (part.done / seconds).max(part.doubt / seconds)).fold(1.0, f64::max);
    let rate_y = |per_second: f64| HEIGHT - (HEIGHT - 12.0) * per_second / rate;
    let line = |value: &dyn Fn(&mut Part) -> Option<f64>, parts: &mut [Part]| {
        let mut path = String::new();
        let mut pen_is_down = false;
        for (number, part) in parts.iter_mut().enumerate() {
            let Some(y) = value(part) else {
                pen_is_down = false;
                continue;
            };
            let _ = write!(path, "{}{:.1} {y:.1}", if pen_is_down { 'L' } else { 'M' }, at(number));
            pen_is_down = true;
        }
        path
    };
    let mut parts = parts;
    let done = line(&|part| Some(rate_y(part.done / seconds)), &mut parts);
    let doubt = line(&|part| Some(rate_y(part.doubt / seconds)), &mut parts);
    *page += "<p class=\"note\">Operations per second: <span class=\"key-done\">done</span>, <span class=\"key-doubt\">in doubt</span>. Faults are shaded.</p>";
    let ticks = [0.0, 0.5, 1.0].map(|part| (rate_y(rate * part), format!("{:.0}", rate * part)));
    plot(page, "Operations per second", &ticks, &[("done", &done), ("doubt", &doubt)], recoveries, &x);
    let usual = line(&|part| quantile(&mut part.took_ms, 0.5).map(latency_y), &mut parts);
    let slow = line(&|part| quantile(&mut part.took_ms, 0.99).map(latency_y), &mut parts);
    *page +=
        "<p class=\"note\">Latency: <span class=\"key-usual\">p50</span>, <span class=\"key-slow\">p99</span>.</p>";
    let ticks = [(1.0, "1 ms"), (10.0, "10 ms"), (100.0, "100 ms"), (1_000.0, "1 s"), (10_000.0, "10 s")];
    let ticks = ticks.map(|(ms, label)| (latency_y(ms), label.to_owned()));
    plot(page, "Latency", &ticks, &[("usual", &usual), ("slow", &slow)], recoveries, &x);
    lanes(page, recoveries, &x, span_ns);
}

fn plot(
    page: &mut String,
    name: &str,
    ticks: &[(f64, String)],
    lines: &[(&str, &str)],
    recoveries: &[Recovery],
    x: &dyn Fn(f64) -> f64,
) {
    let _ = write!(page, "<svg viewBox=\"0 0 {WIDTH} {}\" role=\"img\" aria-label=\"{name}\">", HEIGHT + 6.0);
    for recovery in recoveries {
        let (from, to) = (x(float(recovery.began_ms)), x(float(recovery.healed_ms)));
        let _ = write!(
            page,
            "<rect class=\"fault\" x=\"{from:.1}\" y=\"0\" width=\"{:.1}\" height=\"{HEIGHT}\"/>",
            (to - from).max(1.0)
        );
    }
    for (y, label) in ticks {
        let _ = write!(
            page,
            "<path class=\"grid\" d=\"M{LEFT} {y:.1}H{WIDTH}\"/><text x=\"{}\" y=\"{:.1}\" text-anchor=\"end\">{label}</text>",
            LEFT - 8.0,
            y + 4.0
        );
    }
    for (class, path) in lines {
        let _ = write!(page, "<path class=\"{class}\" d=\"{path}\"/>");
    }
    *page += "</svg>";
}

/// When each fault was at work, a line for each kind, with the time below.
fn lanes(page: &mut String, recoveries: &[Recovery], x: &dyn Fn(f64) -> f64, span_ns: u64) {
    let mut kinds: BTreeMap<&str, Vec<&Recovery>> = BTreeMap::new();
    for recovery in recoveries {
        let is_new = !kinds.contains_key(recovery.fault.as_str());
        let kind = if is_new && kinds.len() >= LANES_MAX { "others" } else { &recovery.fault };
        kinds.entry(kind).or_default().push(recovery);
    }
    let count = u64::try_from(kinds.len()).unwrap_or(u64::MAX);
    let height = LANE * float(count);
    let _ =
        write!(page, "<svg viewBox=\"0 0 {WIDTH} {}\" role=\"img\" aria-label=\"Faults over time\">", height + 20.0);
    let mut y = 0.0;
    for (kind, of_kind) in kinds {
        for recovery in of_kind {
            let (from, to) = (x(float(recovery.began_ms)), x(float(recovery.healed_ms)));
            let _ = write!(
                page,
                "<rect class=\"lane\" x=\"{from:.1}\" y=\"{:.1}\" width=\"{:.1}\" height=\"{:.1}\"><title>{} to {} ms</title></rect>",
                y + 3.0,
                (to - from).max(2.0),
                LANE - 6.0,
                recovery.began_ms,
                recovery.healed_ms
            );
        }
        let _ = write!(
            page,
            "<text x=\"{}\" y=\"{:.1}\" text-anchor=\"end\">{}</text>",
            WIDTH,
            y + LANE - 3.0,
            escaped(kind)
        );
        y += LANE;
    }
    for quarter in 0..=4_u32 {
        let ms = float(span_ns) / 1e6 * f64::from(quarter) / 4.0;
        let anchor = if quarter == 4 { "end" } else { "middle" };
        let _ = write!(
            page,
            "<text x=\"{:.1}\" y=\"{:.1}\" text-anchor=\"{anchor}\">{:.0} s</text>",
            x(ms),
            height + 14.0,
            ms / 1_000.0
        );
    }
    *page += "</svg>";
}

fn parts(entries: &[Entry], part_ns: u64, span_ns: u64) -> Vec<Part> {
    let count = usize::try_from(span_ns / part_ns + 1).unwrap_or(1);
    let mut parts: Vec<Part> = std::iter::repeat_with(Part::default).take(count).collect();
    for operation in operations(entries) {
        let Some(ended) = operation.ended else { continue };
        let Some(part) = usize::try_from(ended.time / part_ns).ok().and_then(|at| parts.get_mut(at)) else { continue };
        match ended.kind {
            Kind::Ok => {
                part.done += 1.0;
                part.took_ms.push(float(ended.time - operation.invoked.time) / 1e6);
            }
            Kind::Info => part.doubt += 1.0,
            Kind::Fail | Kind::Invoke => {}
        }
    }
    parts
}

fn latency_y(ms: f64) -> f64 {
    let decades = (ms.max(SHORTEST_MS) / SHORTEST_MS).log10().min(DECADES);
    HEIGHT - (HEIGHT - 12.0) * decades / DECADES
}

fn quantile(times: &mut [f64], part: f64) -> Option<f64> {
    times.sort_by(f64::total_cmp);
    let count = u32::try_from(times.len()).ok().filter(|count| *count > 0)?;
    // The smallest time that so many are below.
    (0..count)
        .find(|at| f64::from(at + 1) >= part * f64::from(count))
        .and_then(|at| times.get(usize::try_from(at).ok()?))
        .copied()
}

/// Exact up to 2^53, which nanoseconds reach after 104 days.
fn float(number: u64) -> f64 {
    std::time::Duration::from_secs(number).as_secs_f64()
}
