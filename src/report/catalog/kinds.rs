//! Human-readable descriptions of value kinds.

use std::fmt::Write;

use crate::servers::catalog::{EnumWord, Kind, Numeric, Special, TextRule, Unit};

/// A short label for a table column.
pub(super) fn short(kind: &Kind) -> String {
    match kind {
        Kind::Bool => "yes/no".to_owned(),
        Kind::Enum(words) if words.len() <= 3 => names(words).join("/"),
        Kind::Enum(words) => format!("one of {} words", words.len()),
        Kind::Flags(words) => format!("some of {} words", words.len()),
        Kind::Integer(numeric) => match unit(numeric.unit) {
            Some(unit) => unit.to_owned(),
            None => "number".to_owned(),
        },
        Kind::Memory(_) => "bytes".to_owned(),
        Kind::MemoryOrPercent { .. } => "bytes or %".to_owned(),
        Kind::Octal(_) => "octal".to_owned(),
        Kind::Text { rule: Some(rule), .. } => text_rule(*rule).to_owned(),
        Kind::Text { .. } => "text".to_owned(),
        Kind::Special(special) => special_short(*special).to_owned(),
        Kind::Ignored => "ignored".to_owned(),
    }
}

/// The full description, with bounds and units.
pub(super) fn long(kind: &Kind) -> String {
    match kind {
        Kind::Bool => "`yes` or `no`".to_owned(),
        Kind::Enum(words) => format!("one of {}", describe_enum(words)),
        Kind::Flags(words) => format!("several of {}", describe_enum(words)),
        Kind::Integer(numeric) => format!("a whole number, {}", range(numeric)),
        Kind::Memory(numeric) => {
            format!(
                "a number of bytes, {}; units `k` = 1000, `kb` = 1024, and so on up to `gb`",
                range(numeric)
            )
        }
        Kind::MemoryOrPercent { numeric, max_percent } => format!(
            "a number of bytes, {}, or `0%` to `{max_percent}%` of maxmemory; units `k` = 1000, `kb` = 1024",
            range(numeric)
        ),
        Kind::Octal(numeric) => format!("an octal number, {:o} to {:o}", numeric.min, numeric.max),
        Kind::Text { empty_is_unset, rule, max_bytes, .. } => {
            let mut text = rule.map_or("text", text_rule).to_owned();
            if let Some(max) = max_bytes {
                let _ = write!(text, ", {max} bytes at most");
            }
            if *empty_is_unset {
                text.push_str("; empty means not set");
            }
            text
        }
        Kind::Special(special) => special_long(*special),
        Kind::Ignored => "anything: it is read and ignored".to_owned(),
    }
}

/// Formats as `1 to 500 (seconds)`.
pub(super) fn range(numeric: &Numeric) -> String {
    let bounds = match (bound(numeric.min), bound(numeric.max)) {
        (None, None) => "any".to_owned(),
        (None, Some(max)) => format!("up to {max}"),
        (Some(min), None) => format!("{min} or more"),
        (Some(min), Some(max)) => format!("{min} to {max}"),
    };
    match unit(numeric.unit) {
        Some("bytes") | None => bounds,
        Some(unit) => format!("{bounds} ({unit})"),
    }
}

/// `None` if the bound is just the limit of the integer type.
fn bound(value: i128) -> Option<String> {
    let type_limits = [i32::MIN.into(), i64::MIN.into(), i64::MAX.into(), u64::MAX.into()];
    (!type_limits.contains(&value)).then(|| value.to_string())
}

fn unit(unit: Unit) -> Option<&'static str> {
    Some(match unit {
        Unit::None | Unit::Count => return None,
        Unit::Bytes => "bytes",
        Unit::Kilobytes => "kilobytes",
        Unit::Megabytes => "megabytes",
        Unit::Percent => "percent",
        Unit::Microseconds => "microseconds",
        Unit::Milliseconds => "milliseconds",
        Unit::Seconds => "seconds",
        Unit::Minutes => "minutes",
        Unit::Hertz => "times a second",
        Unit::Entries => "entries",
        Unit::EntriesOrSizeClass => "entries, or -1 = 4 kB to -5 = 64 kB",
        Unit::Replicas => "replicas",
        Unit::Clients => "clients",
        Unit::Threads => "threads",
        Unit::PowerOfTwo => "a power of two",
        Unit::TcpPort => "port",
    })
}

fn names(words: &[EnumWord]) -> Vec<&'static str> {
    words.iter().map(|word| word.word).collect()
}

/// Lists enum values, with notes on required features and on how the server prints them.
fn describe_enum(words: &[EnumWord]) -> String {
    let items = words.iter().map(|word| {
        let needs = word.needs.map(|feature| format!("needs {feature}"));
        let prints = (word.prints != word.word).then(|| format!("shown as `{}`", word.prints));
        let notes: Vec<String> = needs.into_iter().chain(prints).collect();
        if notes.is_empty() {
            format!("`{}`", word.word)
        } else {
            format!("`{}` ({})", word.word, notes.join(", "))
        }
    });
    items.collect::<Vec<_>>().join(", ")
}

fn text_rule(rule: TextRule) -> &'static str {
    match rule {
        TextRule::FileName => "a file name without a directory",
        TextRule::NonEmptyFileName => "a file name without a directory, not empty",
        TextRule::DirName => "a directory's name without a path",
        TextRule::ProcTitleTemplate => "text with fields in braces, such as {title}",
        TextRule::AnnouncedHostname => "a host name",
        TextRule::AnnouncedNodename => "a name of letters, digits and `-`",
        TextRule::IpOrHostname => "an IP address or a host name",
        TextRule::EmptyOrNotBlank => "text",
        TextRule::IpV4 => "an IPv4 address",
        TextRule::IpV6 => "an IPv6 address",
        TextRule::ClusterConfigFile => "a file name",
        TextRule::Ip | TextRule::AnnouncedIp => "an IP address",
        TextRule::DbHashSeed => "16 bytes of text",
        TextRule::PreloadFile => "`aof:` or `rdb:` and a full path",
    }
}

fn special_short(special: Special) -> &'static str {
    match special {
        Special::Bind { .. } => "addresses",
        Special::ClientOutputBufferLimit { .. } => "limits by class",
        Special::Dir => "directory",
        Special::Include { .. } => "file",
        Special::LatencyTrackingInfoPercentiles => "percentiles",
        Special::Loadmodule => "path and arguments",
        Special::NotifyKeyspaceEvents { .. } => "letters",
        Special::OomScoreAdjValues { .. } => "three numbers",
        Special::Replicaof { .. } => "host and port",
        Special::RenameCommand => "two names",
        Special::Save { .. } => "seconds and changes",
        Special::Sentinel => "for Sentinel",
        Special::User => "name and rules",
        Special::UncheckedMemory => "bytes",
        Special::UncheckedOctal => "octal",
        Special::NotInFiles => "number",
    }
}

fn special_long(special: Special) -> String {
    match special {
        Special::Bind { min_addresses, max_addresses, optional_prefix } => {
            let mut text = format!("{min_addresses} to {max_addresses} addresses");
            if optional_prefix {
                text.push_str(
                    "; with `-` before an address, the server starts without it; `*` is all of IPv4, `::*` all of IPv6",
                );
            }
            text
        }
        Special::ClientOutputBufferLimit { strict } => {
            let per_line = if strict { "several per line" } else { "one per line" };
            format!("class (`normal`, `replica` or `pubsub`), hard limit, soft limit, seconds; {per_line}")
        }
        Special::Dir => "a directory that exists".to_owned(),
        Special::Include { glob: true } => "a file, or a pattern of files".to_owned(),
        Special::Include { glob: false } => "a file".to_owned(),
        Special::LatencyTrackingInfoPercentiles => "numbers from 0 to 100; empty turns it off".to_owned(),
        Special::Loadmodule => "the module's path, and its arguments".to_owned(),
        Special::NotifyKeyspaceEvents { all, others } => {
            format!("letters of `{all}` (all of them: `A`) and `{others}`; empty turns it off")
        }
        Special::OomScoreAdjValues { min, max } => {
            format!("three scores from {min} to {max}: for a primary, a replica and a background process")
        }
        Special::Replicaof { .. } => "the primary's host and port, or `no one`".to_owned(),
        Special::RenameCommand => "a command and its new name; an empty one removes the command".to_owned(),
        Special::Save { strict } => {
            let per_line = if strict { "one or more pairs per line" } else { "one pair per line" };
            format!("seconds and changes after which the data is saved, {per_line}; `\"\"` turns it off")
        }
        Special::Sentinel => "see sentinel.conf; only for Sentinel".to_owned(),
        Special::User => "a name and ACL rules".to_owned(),
        Special::UncheckedMemory => "a number of bytes; garbage reads as 0".to_owned(),
        Special::UncheckedOctal => "an octal number up to 777; garbage reads as 0".to_owned(),
        Special::NotInFiles => "a number; only with CONFIG SET, not in a file".to_owned(),
    }
}
