//! Starts servers with accepted values. Each file has one value for every directive, so the number of starts only
//! depends on the directive with the most values.

use std::collections::BTreeMap;

use cachewright_servers::catalog::{
    ConfigGetVisibility, Directive, DirectiveFacts, SpecialSyntax, Target, ValueKind,
};
use cachewright_servers::value::{Validation, Value, ValueError};
use cachewright_test_servers::sampling::is_sampled;
use cachewright_test_servers::servers::Server;

use super::lines::LineCase;

/// The result of `compare` for one server.
#[derive(Default)]
pub(crate) struct Report {
    /// The number of values that were tried.
    pub(crate) tried: usize,
    /// How often the server was started for that.
    pub(crate) starts: usize,
    pub(crate) mismatches: Vec<String>,
}

/// Directives that cannot be set freely in these tests, and why. The "harness" is `cachewright-test-servers`, which
/// starts the server and connects to it.
const EXCLUDED: &[(&str, &str)] = &[
    ("aclfile", "must exist"),
    ("always-show-logo", "prints text before the message that the harness waits for"),
    ("appenddirname", "a name that the file system must accept"),
    ("appendfilename", "a name that the file system must accept"),
    ("appendonly", "loads and writes files"),
    ("bind", "must be addresses of the machine"),
    ("bind-source-addr", "must be an address of the machine"),
    ("cluster-enabled", "changes other directives"),
    ("daemonize", "detaches from the harness"),
    ("dbfilename", "a name that the file system must accept"),
    ("dir", "prints the directory in full"),
    ("debug-context", "only printed in crash reports"),
    ("locale-collate", "must be a locale of the machine"),
    ("logfile", "the harness reads the log"),
    ("maxclients", "lowered to the limit of open files"),
    ("pidfile", "must be writable"),
    ("port", "the harness chose it"),
    ("rdma-bind", "needs hardware"),
    ("rdma-port", "needs hardware"),
    ("replicaof", "a primary that does not exist"),
    ("requirepass", "needs a login of the harness"),
    ("supervised", "changes pidfile"),
    ("syslog-enabled", "the machine's log"),
    ("unixsocket", "must be writable"),
    ("watchdog-period", "interrupts the server with a signal"),
];

/// Starts are sampled: each server gets a different sample.
const SAMPLE_ONE_IN: usize = 4;

/// Starts the server with accepted values and compares what it prints.
pub(crate) fn compare(server: &Server, target: &Target, lines: &[LineCase], sample_offset: usize) -> Report {
    let mut queues: BTreeMap<&'static str, Vec<Expectation<'_>>> = BTreeMap::new();
    for line in lines {
        if let Some((directive, printed)) = expected_config_get(line, target) {
            let expectation = Expectation { directive_name: directive.name, line: &line.text, printed };
            queues.entry(directive.name).or_default().push(expectation);
        }
    }
    // Each round is one start, with the next value from the queue of every directive.
    let rounds = queues.values().map(Vec::len).max().unwrap_or(0);
    let mut report = Report::default();
    for round in (0..rounds).filter(|round| is_sampled(*round, SAMPLE_ONE_IN, sample_offset)) {
        let batch: Vec<_> = queues.values().filter_map(|queue| queue.get(round)).collect();
        compare_batch(server, target, &batch, &mut report);
    }
    report
}

/// A line of a file, and what `CONFIG GET` should print for its directive.
struct Expectation<'a> {
    directive_name: &'static str,
    line: &'a str,
    printed: Vec<u8>,
}

/// Starts the server once. If it fails or does not respond, splits the file in halves until only the lines that cause
/// it are left.
fn compare_batch(server: &Server, target: &Target, batch: &[&Expectation<'_>], report: &mut Report) {
    report.starts += 1;
    match start_and_config_get(server, target, batch) {
        Ok(printed) => {
            report.tried += batch.len();
            for (expectation, printed) in batch.iter().zip(printed) {
                if printed != expectation.printed {
                    let printed = String::from_utf8_lossy(&printed);
                    let expected = String::from_utf8_lossy(&expectation.printed);
                    report
                        .mismatches
                        .push(format!("{:?} prints {printed:?}, we say {expected:?}", expectation.line));
                }
            }
        }
        Err(details) if batch.len() == 1 => {
            report.tried += 1;
            report.mismatches.push(format!("{:?} does not start: {details}", batch[0].line));
        }
        Err(_) => {
            let (first, second) = batch.split_at(batch.len() / 2);
            compare_batch(server, target, first, report);
            compare_batch(server, target, second, report);
        }
    }
}

/// What a server prints for each directive when started with all of the lines.
fn start_and_config_get(
    server: &Server,
    target: &Target,
    batch: &[&Expectation<'_>],
) -> Result<Vec<Vec<u8>>, String> {
    let launch = server.launch().lines(batch.iter().map(|expectation| expectation.line.to_owned()));
    let instance = launch.try_start().map_err(|failure| failure.reason())?;
    let mut connection = instance.connect().map_err(|error| error.to_string())?;
    let mut values = Vec::new();
    for expectation in batch {
        let name = facts(target, expectation.directive_name).name;
        let reply = redis::cmd("CONFIG").arg("GET").arg(name).query(&mut connection);
        let (_, printed): (String, Vec<u8>) = reply.map_err(|error| format!("CONFIG GET {name}: {error}"))?;
        values.push(printed);
    }
    Ok(values)
}

fn facts(target: &Target, name: &str) -> &'static DirectiveFacts {
    cachewright_servers::catalog::directive(target.engine, name).unwrap().at(target.versions.first).unwrap()
}

/// What a server should print for a line, if it can be started with it.
fn expected_config_get(line: &LineCase, target: &Target) -> Option<(&'static Directive, Vec<u8>)> {
    let (directive, validation) = line.validated.as_ref()?;
    let facts = directive.at(target.versions.first)?;
    let shown = matches!(
        facts.shown,
        ConfigGetVisibility::Listed | ConfigGetVisibility::ByAlias | ConfigGetVisibility::ByExactName
    );
    let excluded =
        EXCLUDED.iter().any(|(name, _)| *name == directive.name) || directive.name.starts_with("tls-");
    let value = accepted_value(validation)?;
    let ignored = matches!(facts.kind, ValueKind::Ignored | ValueKind::Special(SpecialSyntax::Sentinel));
    (shown && !excluded && !ignored && is_harmless(directive.name, value))
        .then(|| (*directive, value.to_config_get(directive, target.versions.first)))
}

/// Whether the test can still use a server with this value.
fn is_harmless(name: &str, value: &Value) -> bool {
    const MIN_BUFFER_BYTES: u64 = 1 << 20;
    match (name, value) {
        // These allocate memory at startup, and one thread each.
        ("databases" | "io-threads", Value::Integer(number)) => *number <= 20,
        // Small values disconnect the test itself.
        ("timeout", Value::Integer(number)) => *number == 0 || *number > 60,
        ("client-query-buffer-limit", Value::Bytes(bytes)) => *bytes >= MIN_BUFFER_BYTES,
        ("client-query-buffer-limit", _) => false,
        ("maxmemory-clients", value) => *value == Value::Bytes(0),
        ("client-output-buffer-limit", Value::OutputLimits(limits)) => limits.normal.is_none_or(|limit| {
            [limit.hard, limit.soft].iter().all(|size| *size == 0 || *size >= MIN_BUFFER_BYTES)
        }),
        _ => true,
    }
}

/// The value of a line if a server starts with it.
fn accepted_value(validation: &Validation) -> Option<&Value> {
    let crashes = validation.rejection().is_some_and(|(_, reason)| *reason == ValueError::CrashesTheServer);
    if crashes { None } else { validation.value() }
}
