//! Valid values of a directive, generated only from the facts in the catalog, in the syntax of specs.
//!
//! The *facts* of a directive are its type, bounds and default in one version. The *harness* is the test code that
//! starts a real server with the spec and connects to it.

use cachewright_servers::catalog::{
    ConfigGetVisibility, Directive, DirectiveFacts, EnumWord, MissingFeatureBehavior, NumericRange,
    SettingOwner, SpecialSyntax, Target, ValueKind, ValueUnit,
};
use cachewright_test_servers::random::Random;

/// Directives that a test cannot set, and why.
const EXCLUDED: &[(&str, &str)] = &[
    ("always-show-logo", "prints text before the message that the harness waits for"),
    ("array-slice-size", "needs powers of two"),
    ("array-sparse-kmax", "depends on another directive"),
    ("array-sparse-kmin", "depends on another directive"),
    ("cluster-bus-port-protected-mode", "needs TLS on the bus"),
    ("cluster-port", "needs a free port"),
    ("daemonize", "detaches from the harness"),
    ("hash-seed", "is printed as a derived number"),
    ("loadmodule", "needs a module"),
    ("include", "needs a file"),
    ("mptcp", "some builds lack it"),
    ("repl-mptcp", "some builds lack it"),
    ("oom-score-adj", "needs privileges"),
    ("preload-file", "needs a file"),
    ("rdma-bind", "needs hardware"),
    ("rdma-port", "needs hardware"),
    ("requirepass", "is a secret, and the harness would have to log in with it"),
    ("socket-mark-id", "needs privileges"),
    ("supervised", "needs a supervisor"),
    ("syslog-enabled", "the machine's log"),
    ("unixsocketgroup", "must be a group of the machine"),
    ("watchdog-period", "interrupts the server with a signal"),
];

/// Narrower ranges for directives whose extreme values would overload the machine or break the harness.
const SAFE_RANGES: &[(&str, i128, i128)] = &[
    ("client-query-buffer-limit", 1 << 20, 1 << 30),
    ("cluster-databases", 1, 1000),
    ("databases", 1, 1000),
    ("io-threads", 1, 4),
    ("maxclients", 50, 900),
    ("maxmemory", 1 << 30, 1 << 40),
    ("maxmemory-clients", 1 << 24, 1 << 40),
    ("tcp-keepalive", 0, 30_000),
    ("timeout", 100, 1 << 30),
];

/// Values for string directives that need a specific format. Others accept any word.
const STRING_VALUES: &[(&str, &[&str])] = &[
    ("appenddirname", &["aof", "append only"]),
    ("appendfilename", &["a.aof", "append only.aof"]),
    ("bind-source-addr", &["127.0.0.1", ""]),
    ("cluster-announce-client-ipv4", &["192.0.2.1", ""]),
    ("cluster-announce-client-ipv6", &["2001:db8::1", ""]),
    ("cluster-announce-human-nodename", &["node-1", ""]),
    ("cluster-config-file", &["nodes.conf", "the nodes.conf"]),
    ("dbfilename", &["dump.rdb", "d.rdb", "my dump.rdb"]),
    ("ignore-warnings", &["ARM64-COW-BUG", ""]),
    ("locale-collate", &["C", "POSIX", ""]),
    ("logfile", &["server.log", "\"quoted\" name.log"]),
    ("pidfile", &["server.pid", "a b.pid"]),
    ("proc-title-template", &["{title} {listen-addr}", "cache {port} {config-file}", "x"]),
    ("aof-rewrite-cpulist", &["0", ""]),
    ("bgsave-cpulist", &["0", ""]),
    ("bio-cpulist", &["0", ""]),
    ("server-cpulist", &["0", ""]),
    ("tls-ciphers", &["DEFAULT:!MEDIUM", "HIGH", ""]),
    ("tls-ciphersuites", &["TLS_AES_128_GCM_SHA256:TLS_CHACHA20_POLY1305_SHA256", ""]),
    ("tls-protocols", &["TLSv1.2 TLSv1.3", "TLSv1.3", "tlsv1.2", ""]),
    ("unixsocket", &["s.sock"]),
];

/// A TOML line that sets the directive, under one of its names, to a random valid value. `None` if tests cannot set it.
pub fn line(directive: &'static Directive, target: &Target, random: &mut Random) -> Option<String> {
    let facts = directive.at(target.versions.first)?;
    if !is_testable(directive, facts, target) {
        return None;
    }
    let value = value(directive.name, facts, target, random)?;
    // Sometimes an alias, otherwise the server's own name.
    let name = match facts.aliases {
        [] => facts.name,
        aliases if random.one_in(4) => random.pick(aliases),
        _ => facts.name,
    };
    Some(format!("{name} = {value}"))
}

/// Whether a test can set the directive on every server of `target`, and read it back with `CONFIG GET *`.
fn is_testable(directive: &'static Directive, facts: &DirectiveFacts, target: &Target) -> bool {
    let is_same_in_all_patches =
        directive.revisions_in(target.versions).count() == 1 && facts.covers(target.versions.last);
    let is_in_build = facts.needs.is_none_or(|feature| target.build.has(feature))
        || facts.without_feature == MissingFeatureBehavior::OffOnly;
    let is_shown = matches!(facts.shown, ConfigGetVisibility::Listed | ConfigGetVisibility::ByAlias);
    let is_excluded =
        EXCLUDED.iter().any(|(name, _)| *name == directive.name) || needs_certificates(directive.name);
    let is_plain_setting = !directive.secret && directive.owner == SettingOwner::Operator;
    is_same_in_all_patches && is_in_build && is_shown && is_plain_setting && !is_excluded
}

/// A plausible number for a setting whose default or current value is `usual`: 0, or a quarter to twice that value.
/// Without a positive `usual`, a typical number for the unit. `None` if the one that was drawn is out of range.
pub fn near(usual: Option<&str>, range: NumericRange, random: &mut Random) -> Option<i64> {
    let candidates = match (usual.and_then(|text| text.parse::<i64>().ok()), range.unit) {
        (Some(usual @ 1..), _) => vec![0, usual / 2, usual, usual.saturating_mul(2), usual / 4],
        (_, ValueUnit::Bytes) => vec![0, 4 << 20, 16 << 20, 24 << 20],
        (_, ValueUnit::Milliseconds | ValueUnit::Microseconds) => vec![0, 1000, 10_000],
        _ => vec![0, 1, 2, 60],
    };
    let number = *random.pick(&candidates);
    (range.min..=range.max).contains(&number.into()).then_some(number)
}

/// Whether the directive is set by the `tls` table, or needs files that the tests do not create.
fn needs_certificates(name: &str) -> bool {
    const PLAIN: [&str; 4] =
        ["tls-ciphers", "tls-ciphersuites", "tls-prefer-server-ciphers", "tls-protocols"];
    name.starts_with("tls-") && !name.starts_with("tls-session-") && !PLAIN.contains(&name)
}

/// A random valid value as TOML text. `None` for kinds of directives that have no generator.
fn value(name: &str, facts: &DirectiveFacts, target: &Target, random: &mut Random) -> Option<String> {
    // Without its build feature, a switch such as `activedefrag` can only be off.
    let off_only = facts.needs.is_some_and(|feature| !target.build.has(feature));
    Some(match facts.kind {
        ValueKind::Bool if off_only => "false".to_owned(),
        ValueKind::Bool => (*random.pick(&["true", "false", "\"yes\"", "\"NO\""])).to_owned(),
        ValueKind::Enum(words) => {
            let words = supported_words(words, target);
            let word = random.pick(&words);
            if random.one_in(3) { quoted(&word.to_uppercase()) } else { quoted(word) }
        }
        ValueKind::Flags(words) => flags(&supported_words(words, target), random),
        ValueKind::Integer(numeric) => {
            let (min, max) = bounds(name, facts, numeric);
            // Redis before 6.2.2 crashes on a frequency of 0 or above 1000.
            let (min, max) = if name == "hz" { (1, 500) } else { (min, max) };
            // All numbers are read as signed 64 bits, whatever their range.
            number(random.number(min, max.min(i64::MAX.into())))
        }
        ValueKind::Memory(numeric) => {
            let (min, max) = bounds(name, facts, numeric);
            size(min, max, random)
        }
        ValueKind::MemoryOrPercent { numeric, max_percent } => {
            if random.one_in(2) {
                // A percentage of `maxmemory`, which is either 0 or not small.
                quoted(&format!("{}%", random.number(1, max_percent.into())))
            } else {
                let (min, max) = bounds(name, facts, numeric);
                size(min, max, random)
            }
        }
        ValueKind::Octal(_) | ValueKind::Special(SpecialSyntax::UncheckedOctal) => {
            quoted(random.pick::<&str>(&["700", "770", "0777", "0", "600"]))
        }
        ValueKind::Text { .. } => {
            let known = STRING_VALUES.iter().find(|(known, _)| *known == name).map(|(_, texts)| *texts);
            quoted(random.pick::<&str>(known.unwrap_or(&["word-1", "two words", "üñï \\ 'x'"])))
        }
        ValueKind::Special(special) => special_values(special, random)?,
        ValueKind::Ignored => return None,
    })
}

/// The lowest and the highest number to choose: a safe range, or else the range in which the server keeps the value.
fn bounds(name: &str, facts: &DirectiveFacts, numeric: NumericRange) -> (i128, i128) {
    match SAFE_RANGES.iter().find(|(known, ..)| *known == name) {
        Some((_, min, max)) => (*min, *max),
        None => facts.clamp.unwrap_or((numeric.min, numeric.max)),
    }
}

/// The words of an enumeration that the build supports.
fn supported_words(words: &[EnumWord], target: &Target) -> Vec<&'static str> {
    words
        .iter()
        .filter(|word| word.needs.is_none_or(|feature| target.build.has(feature)))
        .map(|word| word.word)
        .collect()
}

/// One word, or two if they are compatible: `save` and `nosave` are not.
fn flags(words: &[&str], random: &mut Random) -> String {
    let first = *random.pick(words);
    let second = *random.pick(words);
    let is_exclusive = |word: &str| matches!(word, "default" | "save" | "nosave");
    if first == second || is_exclusive(first) || is_exclusive(second) {
        quoted(first)
    } else {
        format!("[{}, {}]", quoted(first), quoted(second))
    }
}

/// A number in TOML. One that does not fit a signed 64-bit integer must be a string.
fn number(number: i128) -> String {
    if i64::try_from(number).is_ok() { number.to_string() } else { quoted(&number.to_string()) }
}

/// A size in `min..=max`: often one with a unit, if that is in range, and otherwise a plain number of bytes.
fn size(min: i128, max: i128, random: &mut Random) -> String {
    const SIZES: [(&str, i128); 6] = [
        ("1mb", 1 << 20),
        ("64MB", 64 << 20),
        ("2gb", 2 << 30),
        ("100k", 100_000),
        ("3m", 3_000_000),
        ("512kb", 512 << 10),
    ];
    let (written, bytes) = SIZES[random.below(SIZES.len())];
    if (min..=max).contains(&bytes) && !random.one_in(3) {
        quoted(written)
    } else {
        number(random.number(min, max))
    }
}

fn special_values(special: SpecialSyntax, random: &mut Random) -> Option<String> {
    Some(match special {
        SpecialSyntax::Save { .. } => (*random.pick(&[
            "[]",
            "\"\"",
            "[\"900 1\"]",
            "[\"3600 1\", \"300 100\", \"60 10000\"]",
            "\"86400 1\"",
        ]))
        .to_owned(),
        SpecialSyntax::ClientOutputBufferLimit { .. } => (*random.pick(&[
            "[\"replica 512mb 128mb 60\"]",
            "\"pubsub 64mb 16mb 90\"",
            "[\"normal 0 0 0\", \"slave 1gb 256mb 120\", \"pubsub 32mb 8mb 60\"]",
            "[]",
        ]))
        .to_owned(),
        SpecialSyntax::NotifyKeyspaceEvents { all, others } => {
            let letters: Vec<char> = all.chars().chain(others.chars()).collect();
            let mut text: String = (0..random.below(6)).map(|_| *random.pick(&letters)).collect();
            if random.one_in(3) {
                text.push('A');
            }
            // Without K or E, no events are published, but servers accept that.
            quoted(&(if random.one_in(5) { text } else { text + "K" }))
        }
        SpecialSyntax::OomScoreAdjValues { .. } => {
            (*random.pick(&["[0, 200, 800]", "\"100 200 300\"", "[-1000, 0, 1000]"])).to_owned()
        }
        SpecialSyntax::LatencyTrackingInfoPercentiles => {
            (*random.pick(&["[50, 99, 99.9]", "\"0 100\"", "[]", "[99.99]"])).to_owned()
        }
        SpecialSyntax::UncheckedMemory => size(1 << 20, 1 << 30, random),
        _ => return None,
    })
}

/// Quotes `text` as a TOML string.
pub(crate) fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}
