//! `import --keyspaces`: proposes keyspaces from a sample of each primary's keys.
//!
//! A *keyspace* is a table of the spec that declares one family of keys, such as `user:{id}`. Each row of the measured
//! `KeyUsage` that is large enough becomes one.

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
/// The name of a single key may contain a token or an email address, so rare keys are only proposed from this size.
const MIN_BYTES_OF_RARE_KEYS: f64 = 65_536.0;
/// Up to this many keys on each server, reading all of them takes seconds.
const MAX_KEYS_TO_SCAN: f64 = 200_000.0;
/// With this share of expiring keys, a keyspace gets a `ttl`.
const EXPIRING_FRACTION: f64 = 0.9;
const MAX_NAME_CHARS: usize = 30;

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
        timeouts: Timeouts::default(),
        concurrency: 8,
    };
    let mut nodes = measure(&endpoints, options, || ());
    // On small servers, replace the sample with all keys.
    if nodes.iter().all(|node| node.samples.is_ok() && node.total_and_expiring_keys().0 <= MAX_KEYS_TO_SCAN) {
        scan_all(&endpoints, &mut nodes, NonZeroU32::new(DEFAULT_KEYS_PER_SECOND), options, |_| ());
    }
    (tables(&model, &nodes), nodes.iter().filter_map(sampling_failure).collect())
}

fn sampling_failure(node: &MeasuredNode<'_>) -> Option<String> {
    let reason = match node.samples.as_ref().err()? {
        Error::Unsupported(reason) => reason.clone(),
        error => error.to_string(),
    };
    Some(format!("could not read the keys of {}: {reason}", node.name))
}

/// The commented TOML tables for all deployments.
fn tables(model: &Model, nodes: &[MeasuredNode<'_>]) -> String {
    let mut text = String::new();
    let mut used_names = Vec::new();
    let has_one_deployment = model.servers().count() == 1;
    for deployment in model.servers() {
        let members = nodes.iter().filter(|node| has_one_deployment || contains(model, deployment, node));
        if let Some(usage) = KeyUsage::total(members) {
            write_tables(&mut text, deployment, &usage, &mut used_names);
        }
    }
    text
}

fn write_tables(
    text: &mut String,
    deployment: &Deployment,
    usage: &KeyUsage<'_>,
    used_names: &mut Vec<String>,
) {
    let rows: Vec<&UsageRow<'_>> = usage.rows.iter().filter(|row| is_worth_proposing(row, usage)).collect();
    let covered: f64 = rows.iter().map(|row| row.tally.bytes).sum();
    let _ = writeln!(
        text,
        "\n# Proposed from {} of the {} keys of `{}`. These patterns have {} of its {} of data.",
        usage.counted_keys,
        usage.total_keys,
        deployment.name.value,
        format_bytes(covered),
        format_bytes((usage.used_memory - usage.overhead).max(covered)),
    );

    let mut proposed: Vec<KeyTemplate> = Vec::new();
    for row in rows {
        let tally = &row.tally;
        let _ = write!(
            text,
            "\n# About {} in database {}, and {} for each key. {:.0}% expire.",
            format_bytes(tally.bytes),
            row.database,
            format_bytes(tally.bytes / tally.keys),
            100.0 * tally.expiring / tally.keys
        );
        if let Some(key) = declarable_key(row, &proposed) {
            text.push_str(&table(&unique_name(&row.pattern, used_names), deployment, row));
            proposed.push(key);
        } else {
            let _ = writeln!(
                text,
                " Could not propose a keyspace for `{}`.",
                escape_controls_inline(&row.pattern)
            );
        }
    }
}

fn is_worth_proposing(row: &UsageRow<'_>, usage: &KeyUsage<'_>) -> bool {
    let tally = &row.tally;
    let has_large_share =
        tally.bytes >= MIN_FRACTION * usage.key_bytes() || tally.keys >= MIN_FRACTION * usage.total_keys;
    has_large_share && (tally.keys >= MIN_KEYS_OF_PATTERN || tally.bytes >= MIN_BYTES_OF_RARE_KEYS)
}

/// The key template of a row. `None` if no keyspace can declare it, or if it overlaps one that is already proposed.
fn declarable_key(row: &UsageRow<'_>, proposed: &[KeyTemplate]) -> Option<KeyTemplate> {
    // A keyspace cannot declare the type of an unknown module.
    if row.tally.main_type() == KeyType::Module {
        return None;
    }
    let key = template(row).parse::<KeyTemplate>().ok()?;
    let collides = proposed.iter().any(|other| other.colliding_key(&key).is_some());
    if collides { None } else { Some(key) }
}

/// A keyspace name such as `user-cart`, or `user-cart-2` if `used_names` has that already. Adds it to `used_names`.
fn unique_name(pattern: &str, used_names: &mut Vec<String>) -> String {
    let base: String = identifier(pattern).replace('_', "-").chars().take(MAX_NAME_CHARS).collect();
    let base = if base.starts_with(char::is_alphabetic) { base.trim_end_matches('-') } else { "keys" };
    let repeats = used_names.iter().filter(|name| *name == base).count();
    used_names.push(base.to_owned());
    if repeats == 0 { base.to_owned() } else { format!("{base}-{}", repeats + 1) }
}

/// Whether a measured server is one of the nodes of `deployment`.
fn contains(model: &Model, deployment: &Deployment, measured: &MeasuredNode<'_>) -> bool {
    let address = Address::new(&measured.connection.address.host, measured.connection.address.port);
    // The URL is seen from this machine.
    let here = Endpoint::at(NodeKind::Server, "localhost", Vec::new());
    let mut nodes = deployment.nodes.iter().map(|node| AnyNode::new(deployment, node));
    nodes.any(|node| Endpoint::from_node(model.host(node.host()), &node).is_at(&here, &address))
}

/// Converts a pattern to the `key` of a keyspace: `user:{*}:*` becomes `user:{{id}}:{id2}`, and `{mail}` becomes
/// `{'mail'}`.
fn template(UsageRow { pattern, tally, .. }: &UsageRow<'_>) -> String {
    let pattern = pattern.split('{').map(quote_fixed_hash_tag).collect::<Vec<_>>().join("{");
    let kind = if tally.has_text_parameters { "" } else { ":int" };
    let mut key = String::new();
    for (index, text) in pattern.split('*').enumerate() {
        let parameter = match index {
            0 => String::new(),
            1 => format!("{{id{kind}}}"),
            _ => format!("{{id{index}{kind}}}"),
        };
        key += &parameter;
        key += text;
    }
    key
}

/// `part` is the text after a `{`. Without quotes, a fixed hash tag would be read as a parameter.
fn quote_fixed_hash_tag(part: &str) -> String {
    match part.split_once('}') {
        Some((tag, rest)) if !tag.contains('*') => format!("'{tag}'}}{rest}"),
        _ => part.to_owned(),
    }
}

/// Rounds a TTL up to whole days, hours, minutes or seconds, such as `30m`.
fn format_ttl(seconds: f64) -> String {
    let units = [(86_400.0, 'd'), (3600.0, 'h'), (60.0, 'm')];
    // The longest remaining TTL is a little below the TTL that the keys were stored with.
    let (size, unit) = units.into_iter().find(|(size, _)| seconds >= 0.95 * size).unwrap_or((1.0, 's'));
    format!("{}{unit}", (seconds / size).ceil())
}

fn table(name: &str, deployment: &Deployment, row: &UsageRow<'_>) -> String {
    let tally = &row.tally;
    let ttl = if tally.expiring < EXPIRING_FRACTION * tally.keys {
        String::new()
    } else {
        format!("ttl = \"{}\"\n", format_ttl(tally.longest_ttl.max(1.0)))
    };
    format!(
        "\n[keyspaces.{name}]\ndeployment = \"{}\"\nkey = \"{}\"\ntype = \"{}\"\nstrategy = \"none\"\n{ttl}entries = {:.0}\n",
        deployment.name.value,
        template(row),
        tally.main_type(),
        tally.keys
    )
}
