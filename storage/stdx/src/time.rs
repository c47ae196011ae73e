//! Durations as users write them, and timestamps in milliseconds since 1970.

use std::time::{Duration, SystemTime};

/// Parses a duration with units, such as `150ms`, `1h30m` or `90d`. A day has 24 hours.
#[must_use]
pub fn parse_duration(text: &str) -> Option<Duration> {
    let span: jiff::Span = text.parse().ok()?;
    span.to_duration(jiff::SpanRelativeTo::days_are_24_hours()).ok()?.try_into().ok()
}

/// A duration in whole milliseconds, saturating.
#[must_use]
pub fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

/// This machine's clock, or 0 if it is set before 1970.
#[must_use]
pub fn wall_clock_ms() -> u64 {
    millis(SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default())
}

/// Formats a timestamp as RFC 3339, or as a number if it is out of that range.
#[must_use]
pub fn rfc3339(timestamp_ms: u64) -> String {
    let timestamp = i64::try_from(timestamp_ms).ok().and_then(|ms| jiff::Timestamp::from_millisecond(ms).ok());
    timestamp.map_or_else(|| format!("{timestamp_ms} ms"), |timestamp| timestamp.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_rfc_3339_if_a_calendar_has_them() {
        assert_eq!(rfc3339(1_700_000_000_123), "2023-11-14T22:13:20.123Z");
        assert_eq!(rfc3339(u64::MAX), "18446744073709551615 ms");
    }
}
