//! Human-readable descriptions of value kinds.

use std::fmt::Write;

use cachewright_servers::catalog::{
    EnumWord, NumericRange, SpecialSyntax, StringValidator, ValueKind, ValueUnit,
};

/// More enum values than this do not fit into a table column.
pub(super) const MAX_LISTED_WORDS: usize = 3;

/// A short label for a table column.
pub(super) fn short_label(kind: &ValueKind) -> String {
    match kind {
        ValueKind::Bool => "yes/no".to_owned(),
        ValueKind::Enum(words) if words.len() <= MAX_LISTED_WORDS => names(words).join("/"),
        ValueKind::Enum(words) => format!("one of {} words", words.len()),
        ValueKind::Flags(words) => format!("some of {} words", words.len()),
        ValueKind::Integer(numeric) => match unit(numeric.unit) {
            Some(unit) => unit.to_owned(),
            None => "number".to_owned(),
        },
        ValueKind::Memory(_) => "bytes".to_owned(),
        ValueKind::MemoryOrPercent { .. } => "bytes or %".to_owned(),
        ValueKind::Octal(_) => "octal".to_owned(),
        ValueKind::Text { rule: Some(rule), .. } => describe_string_validator(*rule).to_owned(),
        ValueKind::Text { .. } => "text".to_owned(),
        ValueKind::Special(special) => special_short(*special).to_owned(),
        ValueKind::Ignored => "ignored".to_owned(),
    }
}

/// The full description, with bounds and units.
pub(super) fn long_description(kind: &ValueKind) -> String {
    match kind {
        ValueKind::Bool => "`yes` or `no`".to_owned(),
        ValueKind::Enum(words) => format!("one of {}", describe_enum(words)),
        ValueKind::Flags(words) => format!("several of {}", describe_enum(words)),
        ValueKind::Integer(numeric) => format!("a whole number, {}", describe_range(numeric)),
        ValueKind::Memory(numeric) => {
            format!(
                "a number of bytes, {}; units `k` = 1000, `kb` = 1024, and so on up to `gb`",
                describe_range(numeric)
            )
        }
        ValueKind::MemoryOrPercent { numeric, max_percent } => format!(
            "a number of bytes, {}, or `0%` to `{max_percent}%` of maxmemory; units `k` = 1000, `kb` = 1024",
            describe_range(numeric)
        ),
        ValueKind::Octal(numeric) => format!("an octal number, {:o} to {:o}", numeric.min, numeric.max),
        ValueKind::Text { empty_is_unset, rule, max_bytes, .. } => {
            let mut text = rule.map_or("text", describe_string_validator).to_owned();
            if let Some(max) = max_bytes {
                let _ = write!(text, ", {max} bytes at most");
            }
            if *empty_is_unset {
                text.push_str("; empty means not set");
            }
            text
        }
        ValueKind::Special(special) => special_long(*special),
        ValueKind::Ignored => "anything: it is read and ignored".to_owned(),
    }
}

/// Formats as `1 to 500 (seconds)`.
pub(super) fn describe_range(numeric: &NumericRange) -> String {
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

fn unit(unit: ValueUnit) -> Option<&'static str> {
    Some(match unit {
        ValueUnit::None | ValueUnit::Count => return None,
        ValueUnit::Bytes => "bytes",
        ValueUnit::Kilobytes => "kilobytes",
        ValueUnit::Megabytes => "megabytes",
        ValueUnit::Percent => "percent",
        ValueUnit::Microseconds => "microseconds",
        ValueUnit::Milliseconds => "milliseconds",
        ValueUnit::Seconds => "seconds",
        ValueUnit::Minutes => "minutes",
        ValueUnit::Hertz => "times a second",
        ValueUnit::Entries => "entries",
        ValueUnit::EntriesOrSizeClass => "entries, or -1 = 4 kB to -5 = 64 kB",
        ValueUnit::Replicas => "replicas",
        ValueUnit::Clients => "clients",
        ValueUnit::Threads => "threads",
        ValueUnit::PowerOfTwo => "a power of two",
        ValueUnit::TcpPort => "port",
    })
}

fn names(words: &[EnumWord]) -> Vec<&'static str> {
    words.iter().map(|word| word.word).collect()
}

/// Lists enum values, with notes on required features and on how the server prints them.
fn describe_enum(words: &[EnumWord]) -> String {
    let items = words.iter().map(|word| {
        let mut notes = Vec::new();
        if let Some(feature) = word.needs {
            notes.push(format!("needs {feature}"));
        }
        if word.prints != word.word {
            notes.push(format!("shown as `{}`", word.prints));
        }
        if notes.is_empty() {
            format!("`{}`", word.word)
        } else {
            format!("`{}` ({})", word.word, notes.join(", "))
        }
    });
    items.collect::<Vec<_>>().join(", ")
}

fn describe_string_validator(rule: StringValidator) -> &'static str {
    match rule {
        StringValidator::FileName => "a file name without a directory",
        StringValidator::NonEmptyFileName => "a file name without a directory, not empty",
        StringValidator::DirName => "a directory's name without a path",
        StringValidator::ProcTitleTemplate => "text with fields in braces, such as {title}",
        StringValidator::AnnouncedHostname => "a host name",
        StringValidator::AnnouncedNodename => "a name of letters, digits and `-`",
        StringValidator::IpOrHostname => "an IP address or a host name",
        StringValidator::EmptyOrNotBlank => "text",
        StringValidator::IpV4 => "an IPv4 address",
        StringValidator::IpV6 => "an IPv6 address",
        StringValidator::ClusterConfigFile => "a file name",
        StringValidator::Ip | StringValidator::AnnouncedIp => "an IP address",
        StringValidator::DbHashSeed => "16 bytes of text",
        StringValidator::PreloadFile => "`aof:` or `rdb:` and a full path",
        StringValidator::Probability => "a number above 0 and below 1",
        StringValidator::NonNegativeDecimal => "a number that is not negative",
    }
}

fn special_short(special: SpecialSyntax) -> &'static str {
    match special {
        SpecialSyntax::Bind { .. } => "addresses",
        SpecialSyntax::ClientOutputBufferLimit { .. } => "limits by class",
        SpecialSyntax::Dir => "directory",
        SpecialSyntax::Include { .. } => "file",
        SpecialSyntax::LatencyTrackingInfoPercentiles => "percentiles",
        SpecialSyntax::Loadmodule => "path and arguments",
        SpecialSyntax::NotifyKeyspaceEvents { .. } => "letters",
        SpecialSyntax::OomScoreAdjValues { .. } => "three numbers",
        SpecialSyntax::Replicaof { .. } => "host and port",
        SpecialSyntax::RenameCommand => "two names",
        SpecialSyntax::Save { .. } => "seconds and changes",
        SpecialSyntax::Sentinel => "for Sentinel",
        SpecialSyntax::User => "name and rules",
        SpecialSyntax::UncheckedMemory => "bytes",
        SpecialSyntax::UncheckedOctal => "octal",
        SpecialSyntax::NotInFiles => "number",
    }
}

fn special_long(special: SpecialSyntax) -> String {
    match special {
        SpecialSyntax::Bind { min_addresses, max_addresses, optional_prefix } => {
            let mut text = format!("{min_addresses} to {max_addresses} addresses");
            if optional_prefix {
                text.push_str(
                    "; with `-` before an address, the server starts without it; `*` is all of IPv4, `::*` all of IPv6",
                );
            }
            text
        }
        SpecialSyntax::ClientOutputBufferLimit { strict } => {
            let per_line = if strict { "several per line" } else { "one per line" };
            format!("class (`normal`, `replica` or `pubsub`), hard limit, soft limit, seconds; {per_line}")
        }
        SpecialSyntax::Dir => "a directory that exists".to_owned(),
        SpecialSyntax::Include { glob: true } => "a file, or a pattern of files".to_owned(),
        SpecialSyntax::Include { glob: false } => "a file".to_owned(),
        SpecialSyntax::LatencyTrackingInfoPercentiles => {
            "numbers from 0 to 100; empty turns it off".to_owned()
        }
        SpecialSyntax::Loadmodule => "the module's path, and its arguments".to_owned(),
        SpecialSyntax::NotifyKeyspaceEvents { all, others } => {
            format!("letters of `{all}` (all of them: `A`) and `{others}`; empty turns it off")
        }
        SpecialSyntax::OomScoreAdjValues { min, max } => {
            format!("three scores from {min} to {max}: for a primary, a replica and a background process")
        }
        SpecialSyntax::Replicaof { .. } => "the primary's host and port, or `no one`".to_owned(),
        SpecialSyntax::RenameCommand => {
            "a command and its new name; an empty one removes the command".to_owned()
        }
        SpecialSyntax::Save { strict } => {
            let per_line = if strict { "one or more pairs per line" } else { "one pair per line" };
            format!("seconds and changes after which the data is saved, {per_line}; `\"\"` turns it off")
        }
        SpecialSyntax::Sentinel => "see sentinel.conf; only for Sentinel".to_owned(),
        SpecialSyntax::User => "a name and ACL rules".to_owned(),
        SpecialSyntax::UncheckedMemory => "a number of bytes; an invalid value is read as 0".to_owned(),
        SpecialSyntax::UncheckedOctal => {
            "an octal number up to 777; an invalid value is read as 0".to_owned()
        }
        SpecialSyntax::NotInFiles => "a number; only with CONFIG SET, not in a file".to_owned(),
    }
}
