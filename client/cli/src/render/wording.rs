//! How a table words what JSON has as a name, a number or an object. Only for people: programs get every value as it is.

use serde_json::{Map, Value};

use super::cell;

/// The units that a length of time is told in, with their milliseconds.
const UNITS: [(&str, u64); 4] = [("day", 86_400_000), ("hour", 3_600_000), ("minute", 60_000), ("second", 1_000)];

/// What took less is told to the millisecond.
const EXACT_MS_MAX: u64 = 10_000;

/// A member's name: `is_same` is `same`, `took_ms` is `took`, `undo_point` is `undo point`.
pub(crate) fn label(name: &str) -> String {
    let name = name.strip_prefix("is_").unwrap_or(name);
    name.strip_suffix("_ms").unwrap_or(name).replace('_', " ")
}

/// A member's value, with the unit that its name has.
pub(crate) fn value(name: &str, value: &Value) -> String {
    let Some(number) = value.as_number().filter(|_| name.ends_with("_ms")) else { return cell(value) };
    let is_long = |millis: &u64| *millis >= EXACT_MS_MAX;
    number.as_u64().filter(is_long).map_or_else(|| format!("{number} ms"), length)
}

/// `done: todo, review; todo: done`. Members without a value are left out.
pub(super) fn members(members: &Map<String, Value>) -> String {
    let told = members.iter().map(|(name, of)| (label(name), value(name, of))).filter(|(_, value)| !value.is_empty());
    told.map(|(name, value)| format!("{name}: {value}")).collect::<Vec<_>>().join("; ")
}

/// Milliseconds in the two largest units that they have: `90 days`, `1 hour 30 minutes`, `12 ms`.
pub(crate) fn length(millis: u64) -> String {
    let Some(largest) = UNITS.iter().position(|(_, unit)| millis >= *unit) else { return format!("{millis} ms") };
    let mut left = millis;
    let parts = UNITS[largest..].iter().take(2).filter_map(|(name, unit)| {
        let number = left / unit;
        left %= unit;
        (number > 0).then(|| count(number, name))
    });
    parts.collect::<Vec<_>>().join(" ")
}

/// `1 task`, `2 tasks`, `100,000 revisions`.
pub(crate) fn count(number: u64, thing: &str) -> String {
    let digits = number.to_string();
    let mut grouped = String::new();
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            grouped.push(',');
        }
        grouped.push(digit);
    }
    format!("{grouped} {thing}{}", if number == 1 { "" } else { "s" })
}

/// How many there are of a thing.
pub(crate) fn count_of<T>(things: &[T], thing: &str) -> String {
    count(u64::try_from(things.len()).unwrap_or(u64::MAX), thing)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lengths_have_the_units_that_people_use() {
        let told = [0, 12, 1_000, 1_234, 8_000, 5_400_000, 3_600_000, 90_061_000, 7_776_000_000].map(length);
        let expected = [
            "0 ms",
            "12 ms",
            "1 second",
            "1 second",
            "8 seconds",
            "1 hour 30 minutes",
            "1 hour",
            "1 day 1 hour",
            "90 days",
        ];
        assert_eq!(told, expected);
    }

    #[test]
    fn one_thing_is_singular_and_many_have_commas() {
        let told = [0, 1, 2, 999, 1_000, 1_234_567].map(|number| count(number, "task"));
        assert_eq!(told, ["0 tasks", "1 task", "2 tasks", "999 tasks", "1,000 tasks", "1,234,567 tasks"]);
    }
}
