//! `import --keyspaces`: proposes keyspaces from a sample of each primary's keys.

use std::fmt::Write as _;
use std::num::NonZeroU32;
use std::time::Duration;

use cachewright_compile::example::compile_example;
use cachewright_diagnostic::escape::escape_controls_inline;
use cachewright_live::{Discovery, Error, KeyType, Timeouts};
use cachewright_model::peers::{Address, Endpoint};
use cachewright_model::spec::KeyTemplate;
use cachewright_model::{AnyNode, Deployment, Model, NodeKind, identifier};
use cachewright_servers::value::format_bytes;

use super::measure::{DEFAULT_KEYS_PER_SECOND, MeasureOptions, measure, scan_all};
use crate::{KeyUsage, MIN_KEYS_OF_PATTERN, MeasuredNode, UsageRow};

/// Patterns with a smaller share of both the keys and the memory are left out.
const MIN_FRACTION: f64 = 0.005;
/// A few keys with fixed names may be tokens or addresses, so they are only proposed from this size.
const MIN_BYTES_OF_RARE_KEYS: f64 = 65_536.0;
/// Up to this many keys on each server, reading all of them takes seconds.
const MAX_KEYS_TO_SCAN: f64 = 200_000.0;
/// With this share of expiring keys, a keyspace gets a `ttl`.
const EXPIRING_FRACTION: f64 = 0.9;

/// Returns `[keyspaces.NAME]` tables to append to the imported spec, and a message for each sample that failed.
pub fn propose(spec: &str, servers: &Discovery) -> (String, Vec<String>) {
    let Some(model) = compile_example(spec, &[]).model else {
        return (String::new(), vec!["proposed no keyspaces, because the spec has errors".to_owned()]);
    };
    let endpoints = crate::found::targets(servers);
    let options = MeasureOptions {
        duration: Duration::ZERO,
        sample_keys: true,
        hot_keys: false,
        without_napi_ids: false,
        timeouts: Timeouts::default(),
        concurrency: 8,
    };
    let mut nodes = measure(&endpoints, options, || ());
    if nodes.iter().all(|node| node.samples.is_ok() && node.total_and_expiring_keys().0 <= MAX_KEYS_TO_SCAN) {
        scan_all(&endpoints, &mut nodes, NonZeroU32::new(DEFAULT_KEYS_PER_SECOND), options, |_| ());
    }
    let failure = |node: &MeasuredNode<'_>| {
        let reason = match node.samples.as_ref().err()? {
            Error::Unsupported(reason) => reason.clone(),
            error => error.to_string(),
        };
        Some(format!("could not read the keys of {}: {reason}", node.name))
    };
    (tables(&model, &nodes), nodes.iter().filter_map(failure).collect())
}

fn tables(model: &Model, nodes: &[MeasuredNode<'_>]) -> String {
    let (mut text, mut names) = (String::new(), Vec::new());
    for deployment in model.servers() {
        let own =
            nodes.iter().filter(|node| model.servers().count() == 1 || contains(model, deployment, node));
        let Some(usage) = KeyUsage::total(own) else { continue };
        let mut keys: Vec<KeyTemplate> = Vec::new();
        let matters = |UsageRow { tally, .. }: &&UsageRow<'_>| {
            (tally.bytes >= MIN_FRACTION * usage.key_bytes() || tally.keys >= MIN_FRACTION * usage.total_keys)
                && (tally.keys >= MIN_KEYS_OF_PATTERN || tally.bytes >= MIN_BYTES_OF_RARE_KEYS)
        };
        let covered: f64 = usage.rows.iter().filter(matters).map(|row| row.tally.bytes).sum();
        let _ = writeln!(
            text,
            "\n# Proposed from {} of the {} keys of `{}`. These patterns have {} of its {} of data.",
            usage.counted_keys,
            usage.total_keys,
            deployment.name.value,
            format_bytes(covered),
            format_bytes((usage.used_memory - usage.overhead).max(covered)),
        );
        for row @ UsageRow { pattern, tally, .. } in usage.rows.iter().filter(matters) {
            let key = template(row).parse::<KeyTemplate>().ok();
            let key = key.filter(|key| keys.iter().all(|other| other.colliding_key(key).is_none()));
            let _ = write!(
                text,
                "\n# About {} in database {}, and {} for each key. {:.0}% expire.",
                format_bytes(tally.bytes),
                row.database,
                format_bytes(tally.bytes / tally.keys),
                100.0 * tally.expiring / tally.keys
            );
            // A keyspace cannot declare the type of an unknown module.
            let key = if tally.main_type() == KeyType::Module { None } else { key };
            let Some(key) = key else {
                let _ = writeln!(
                    text,
                    " Could not propose a keyspace for `{}`.",
                    escape_controls_inline(pattern)
                );
                continue;
            };
            let base = identifier(pattern).replace('_', "-").chars().take(30).collect::<String>();
            let base =
                if base.starts_with(char::is_alphabetic) { base.trim_end_matches('-') } else { "keys" };
            let repeats = names.iter().filter(|name| *name == base).count();
            let name = if repeats == 0 { base.to_owned() } else { format!("{base}-{}", repeats + 1) };
            text += &table(&name, deployment, row);
            names.push(base.to_owned());
            keys.push(key);
        }
    }
    text
}

fn contains(model: &Model, deployment: &Deployment, measured: &MeasuredNode<'_>) -> bool {
    let address = Address::new(&measured.connection.address.host, measured.connection.address.port);
    // The URL is seen from this machine.
    let here = Endpoint::at(NodeKind::Server, "localhost", Vec::new());
    let mut nodes = deployment.nodes.iter().map(|node| AnyNode::new(deployment, node));
    nodes.any(|node| Endpoint::from_node(model, &node).is_at(&here, &address))
}

/// `user:{*}:*` becomes `user:{{id}}:{id2}`, and `{mail}` becomes `{'mail'}`.
fn template(UsageRow { pattern, tally, .. }: &UsageRow<'_>) -> String {
    let quote = |part: &str| match part.split_once('}') {
        Some((tag, rest)) if !tag.contains('*') => format!("'{tag}'}}{rest}"),
        _ => part.to_owned(),
    };
    let pattern = pattern.split('{').map(quote).collect::<Vec<_>>().join("{");
    let kind = if tally.has_text_parameters { "" } else { ":int" };
    let mut parts = pattern.split('*');
    let first = parts.next().unwrap_or_default().to_owned();
    parts.zip(1..).fold(first, |key, (text, number)| {
        let number = if number == 1 { String::new() } else { number.to_string() };
        format!("{key}{{id{number}{kind}}}{text}")
    })
}

fn table(name: &str, deployment: &Deployment, row: &UsageRow<'_>) -> String {
    let tally = &row.tally;
    let ttl = match tally.longest_ttl.max(1.0) {
        _ if tally.expiring < EXPIRING_FRACTION * tally.keys => String::new(),
        seconds => {
            let units = [(86_400.0, 'd'), (3600.0, 'h'), (60.0, 'm')];
            let (size, unit) =
                units.into_iter().find(|(size, _)| seconds >= 0.95 * size).unwrap_or((1.0, 's'));
            format!("ttl = \"{}{unit}\"\n", (seconds / size).ceil())
        }
    };
    format!(
        "\n[keyspaces.{name}]\ndeployment = \"{}\"\nkey = \"{}\"\ntype = \"{}\"\nstrategy = \"none\"\n{ttl}entries = {:.0}\n",
        deployment.name.value,
        template(row),
        tally.main_type(),
        tally.keys
    )
}
