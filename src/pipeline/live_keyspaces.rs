//! `import --keyspaces`: proposes keyspaces from a sample of each primary's keys.

use std::fmt::Write as _;
use std::time::Duration;

use super::example::compile_example;
use super::measure::{Endpoint, MeasureOptions, measure};
use crate::analyze::{KeyUsage, MeasuredNode, UsageRow};
use crate::escape::escape_controls_inline;
use crate::live::{ConnectOptions, KeyType, Timeouts};
use crate::model::{Deployment, Model, identifier};
use crate::servers::value::format_bytes;
use crate::spec::KeyTemplate;

/// Patterns with a smaller share of both the keys and the memory are left out.
const MIN_FRACTION: f64 = 0.005;
/// With this share of expiring keys, a keyspace gets a `ttl`.
const EXPIRING_FRACTION: f64 = 0.9;

/// Returns `[keyspaces.NAME]` tables to append to the imported spec, and a message for each sample that failed.
pub(crate) fn propose(spec: &str, servers: Vec<ConnectOptions>) -> (String, Vec<String>) {
    let Some(model) = compile_example(spec, &[]).model else {
        return (String::new(), vec!["proposed no keyspaces, because the spec has errors".to_owned()]);
    };
    let endpoints: Vec<_> =
        servers.into_iter().map(|server| Endpoint::without_spec(String::new(), server, None)).collect();
    let options = MeasureOptions {
        duration: Duration::ZERO,
        sample_keys: true,
        hot_keys: false,
        timeouts: Timeouts::default(),
        concurrency: 8,
    };
    let nodes = measure(&endpoints, options, || ());
    let failure = |node: &MeasuredNode<'_>| {
        Some(format!("could not sample the keys of {}: {}", node.name, node.samples.as_ref().err()?))
    };
    (tables(&model, &nodes), nodes.iter().filter_map(failure).collect())
}

fn tables(model: &Model, nodes: &[MeasuredNode<'_>]) -> String {
    let (mut text, mut names) = (String::new(), Vec::new());
    for deployment in &model.deployments {
        let own =
            nodes.iter().filter(|node| model.deployments.len() == 1 || contains(model, deployment, node));
        let Some(usage) = KeyUsage::total(own) else { continue };
        let mut keys: Vec<KeyTemplate> = Vec::new();
        let matters = |row: &&UsageRow<'_>| {
            row.tally.bytes >= MIN_FRACTION * usage.key_bytes()
                || row.tally.keys >= MIN_FRACTION * usage.total_keys
        };
        for row @ UsageRow { pattern, tally, .. } in usage.rows.iter().filter(matters) {
            let key = template(pattern).parse::<KeyTemplate>().ok();
            let key = key.filter(|key| keys.iter().all(|other| other.colliding_key(key).is_none()));
            let _ = write!(
                text,
                "\n# About {} in all, and {} for each key.",
                format_bytes(tally.bytes),
                format_bytes(tally.bytes / tally.keys)
            );
            let Some(key) = key.filter(|_| tally.main_type() != KeyType::Module) else {
                let _ = writeln!(text, " No keyspace can describe `{}`.", escape_controls_inline(pattern));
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
    let address = &measured.connection.address;
    deployment
        .nodes
        .iter()
        .any(|node| model.machine_address(node.host) == address.host && node.port == address.port)
}

/// `user:{*}:*` becomes `user:{{id}}:{id2}`.
fn template(pattern: &str) -> String {
    let mut parts = pattern.split('*');
    let first = parts.next().unwrap_or_default().to_owned();
    parts.zip(1..).fold(first, |key, (text, number)| {
        if number == 1 { format!("{key}{{id}}{text}") } else { format!("{key}{{id{number}}}{text}") }
    })
}

fn table(name: &str, deployment: &Deployment, UsageRow { pattern, tally, .. }: &UsageRow<'_>) -> String {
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
        template(pattern),
        tally.main_type(),
        tally.keys
    )
}
