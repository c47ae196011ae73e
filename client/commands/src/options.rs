//! Options and value parsers that many commands share.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Parser, ValueEnum};
use zyflow_machine::id::Revision;
use zyflow_ops::Result;
use zyflow_sdk::moment::Moment;
use zyflow_sdk::read::Consistency;
use zyflow_stdx::time::millis;

/// Heading of these options in every help text, so that they don't stand between a command's own.
const GLOBAL: &str = "Options of every command";

/// The options of every command.
#[derive(Debug, Clone, Args)]
pub struct Global {
    /// The profile: a file with the cluster's addresses and your certificate [default: zyflow/client.toml in your configuration folder].
    #[arg(long, global = true, help_heading = GLOBAL, value_name = "FILE", env = "ZYFLOW_PROFILE")]
    pub profile: Option<PathBuf>,
    /// Output format.
    #[arg(short, long, global = true, help_heading = GLOBAL, value_enum, default_value_t = Format::Table)]
    pub output: Format,
    /// Read the state as of a revision (128), a time (2026-11-26T14:00:00Z), some time ago (10m) or a rollback point.
    #[arg(long, global = true, help_heading = GLOBAL, value_name = "REV|TIME|POINT", value_parser = moment)]
    pub at: Option<Moment>,
    /// How fresh reads must be: local (what the node has), at-least=REV (that revision or newer), linearizable (everything acknowledged so far) or
    /// lease (like linearizable, but trusts the leader's clock).
    #[arg(long, global = true, help_heading = GLOBAL, value_name = "HOW", default_value = "linearizable", value_parser = consistency)]
    pub consistency: Consistency,
    /// How long to wait for the cluster, for example 500ms, 10s or 2m.
    #[arg(long, global = true, help_heading = GLOBAL, value_name = "TIME", default_value = "10s", value_parser = duration)]
    pub timeout: Duration,
    /// Don't ask for confirmation.
    #[arg(long, global = true, help_heading = GLOBAL)]
    pub yes: bool,
    /// Ask this node first: its position among the `endpoints` of the profile, counted from 1. If it doesn't answer, most commands ask another.
    #[arg(long, global = true, help_heading = GLOBAL, value_name = "N")]
    pub node: Option<usize>,
    /// Author to record for your changes, in addition to the name in your certificate [default: only that name].
    #[arg(long, global = true, help_heading = GLOBAL, value_name = "NAME", env = "ZYFLOW_AUTHOR")]
    pub author: Option<String>,
}

/// Output format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// A table for people.
    Table,
    /// One JSON document.
    Json,
    /// One JSON document per line, one for each item.
    Jsonl,
}

#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct ExpectArgs {
    /// Only do this if it is unchanged since this revision; otherwise print the current version and exit with 4.
    #[arg(long, visible_alias = "expected", value_name = "REV")]
    pub(crate) expect: Option<u64>,
}

impl ExpectArgs {
    pub(crate) fn revision(self) -> Option<Revision> {
        self.expect.map(Revision)
    }
}

/// Parses a command line in which free text may start with a hyphen, like the comment `- fixed the bug`.
///
/// A word that looks like an option is still one, so that a misspelled option is reported instead of stored.
pub fn parse<P: Parser>(words: &[OsString], version: Option<&'static str>) -> Result<P, clap::Error> {
    fn lenient(command: clap::Command) -> clap::Command {
        let is_free_text = |arg: &clap::Arg| {
            matches!(arg.get_id().as_str(), "text" | "words" | "note") && arg.get_action().takes_values()
        };
        command
            .mut_args(|arg| if is_free_text(&arg) { arg.allow_hyphen_values(true) } else { arg })
            .mut_subcommands(lenient)
    }
    let command = || P::command().version(version);
    P::from_arg_matches(&match command().try_get_matches_from(words) {
        Err(_) if words.iter().filter_map(|word| word.to_str()).any(is_hyphenated_text) => {
            lenient(command()).try_get_matches_from(words)
        }
        strict => strict,
    }?)
}

fn is_hyphenated_text(word: &str) -> bool {
    match word.split('=').next().unwrap_or_default().as_bytes() {
        b"-" | b"--" | [b'-', b'a'..=b'z' | b'A'..=b'Z'] => false,
        [b'-', b'-', b'a'..=b'z', name @ ..] => name.iter().any(|byte| !byte.is_ascii_alphanumeric() && *byte != b'-'),
        other => other.starts_with(b"-"),
    }
}

/// `500ms`, `10s`, `1h30m`, `2d`; a bare number is seconds.
pub fn duration(text: &str) -> Result<Duration, String> {
    match text.parse::<u64>() {
        Ok(seconds) if seconds > 0 && seconds < SECONDS_MAX => Ok(Duration::from_secs(seconds)),
        _ => length(text),
    }
}

/// A hundred years: nothing lasts longer.
const SECONDS_MAX: u64 = 100 * 366 * 24 * 60 * 60;

/// The same with its unit: `12h` or `90d`. A day has 24 hours.
pub fn length(text: &str) -> Result<Duration, String> {
    let wrong = || format!("invalid duration `{text}`: write for example 500ms, 10s, 1h30m or 90d");
    let length = zyflow_stdx::time::parse_duration(text).ok_or_else(wrong)?;
    if length.as_millis() > 0 && length.as_secs() < SECONDS_MAX { Ok(length) } else { Err(wrong()) }
}

/// A revision, a time or a rollback point, as of now.
pub fn moment(text: &str) -> Result<Moment, String> {
    Moment::parse(text, &jiff::Zoned::now()).map_err(|error| error.to_string())
}

fn consistency(text: &str) -> Result<Consistency, String> {
    let at_least = || text.strip_prefix("at-least")?.strip_prefix(['=', ':', ' '])?.parse().ok();
    match text {
        "local" => Ok(Consistency::Local),
        "linearizable" => Ok(Consistency::Linearizable),
        "lease" => Ok(Consistency::Lease),
        _ => at_least()
            .map(|revision| Consistency::AtLeast(Revision(revision)))
            .ok_or_else(|| format!("invalid consistency `{text}`: write local, linearizable, lease or at-least=REV")),
    }
}

/// A duration with its unit, in milliseconds.
pub(crate) fn length_ms(text: &str) -> Result<u64, String> {
    length(text).map(millis)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_have_units_and_are_never_zero() {
        assert_eq!(duration("500ms"), Ok(Duration::from_millis(500)));
        assert_eq!(duration("10s"), Ok(Duration::from_secs(10)));
        assert_eq!(duration("3"), Ok(Duration::from_secs(3)));
        assert_eq!(duration("2m"), Ok(Duration::from_mins(2)));
        assert_eq!(duration("1h30m"), Ok(Duration::from_mins(90)));
        assert_eq!(duration("2d"), Ok(Duration::from_hours(48)));
        for bad in ["", "s", "0", "0s", "-1s", "1 month", "soon", "99999999999999999999s", "18446744073709551615"] {
            assert!(duration(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn consistencies() {
        assert_eq!(consistency("local"), Ok(Consistency::Local));
        assert_eq!(consistency("at-least=7"), Ok(Consistency::AtLeast(Revision(7))));
        for bad in ["", "at-least", "at-least=x", "strong"] {
            assert!(consistency(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn an_age_is_a_length_of_time() {
        assert_eq!(length_ms("90d"), Ok(90 * 86_400_000));
        assert_eq!(length_ms("1w"), Ok(7 * 86_400_000));
        assert_eq!(length_ms("1h30m"), Ok(5_400_000));
        for bad in ["", "0d", "-1d", "soon", "90", "1 month"] {
            assert!(length_ms(bad).is_err(), "{bad}");
        }
    }
}
