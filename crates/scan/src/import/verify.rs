//! Compares each server of the input with its node in the compiled spec.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_diagnostic::{Provenance, Sources, Span};
use cachewright_model::UnknownScope;
use cachewright_model::users::DEFAULT_USER;
use cachewright_servers::value::Value;

use super::lines::{LineOutcome, LineReport};
use super::original::Original;
use super::rendered::Rendered;
use super::snapshot::{Key, untyped};
use crate::{ConfigKind, ImportedInstance, find_server};

/// Stands for a name that must not be printed.
const HIDDEN_NAME: &str = "…";

/// One report for each line, and for each setting that only the spec has. Copies of a server share their reports.
pub(super) fn compare(
    instances: &[ImportedInstance<'_>],
    originals: Vec<Original<'_>>,
    nodes: &BTreeMap<usize, Rendered<'_>>,
    sources: &Sources,
) -> Vec<LineReport> {
    let mut reports = BTreeSet::new();
    for (index, (instance, mut original)) in instances.iter().zip(originals).enumerate() {
        translate_primaries(&mut original, |host, port| {
            nodes.get(&find_server(instances, instance, host, port)?)?.own_address()
        });
        let may_be_edited =
            instance.server.unknowns.iter().any(|unknown| unknown.scope == UnknownScope::AnyLine);
        let mut report = |span: Span, key: Option<&Key>, outcome| {
            // An invalid line may be a placeholder for a script to replace.
            let outcome = match outcome {
                LineOutcome::Rejected if may_be_edited => LineOutcome::Unreadable,
                other => other,
            };
            let position = sources.locate(span);
            let is_public = sources.mapped(span).provenance() < Provenance::Confidential;
            let name = match key {
                Some(key) if is_public || key.is_known(instance.target) => printable_name(key),
                Some(Key::User(_)) => format!("user {HIDDEN_NAME}"),
                _ => HIDDEN_NAME.to_owned(),
            };
            let (file, line) = (position.file.to_owned(), position.start.line);
            reports.insert(LineReport {
                file,
                line,
                name,
                outcome,
                is_login: key.is_some_and(Key::is_login),
            });
        };
        for (span, key, outcome) in &original.skipped {
            report(*span, key.as_ref(), *outcome);
        }
        let node = nodes.get(&index);
        for (key, spans) in &original.spans {
            let outcome = node.map_or(LineOutcome::Unsupported, |node| line_outcome(key, &original, node));
            for span in spans {
                report(*span, Some(key), outcome);
            }
        }
        for (key, outcome) in node.iter().flat_map(|node| other_differences(instance, &original, node)) {
            report(instance.server.declaration.span, Some(&key), outcome);
        }
    }
    reports.into_iter().collect()
}

/// A server has many names. Replaces the one in `replicaof` and `sentinel monitor` with the one that the spec uses.
fn translate_primaries(
    original: &mut Original<'_>,
    address_in_spec: impl Fn(&str, u16) -> Option<[String; 2]>,
) {
    let settings = original.snapshot.settings.iter_mut();
    let primaries = settings.filter(|(key, _)| matches!(key.name(), "replicaof" | "monitor"));
    for value in primaries.flat_map(|(_, values)| values).filter(|value| **value != Value::ReplicaOf(None)) {
        let mut args: Vec<String> =
            value.to_args().iter().map(|arg| String::from_utf8_lossy(arg).into()).collect();
        if let [host, port, ..] = args.as_slice()
            && let Some(address) = port.parse().ok().and_then(|port| address_in_spec(host, port))
        {
            args.splice(..2, address);
        }
        *value = untyped(args);
    }
}

fn line_outcome(key: &Key, original: &Original<'_>, node: &Rendered<'_>) -> LineOutcome {
    let (before, after) = (&original.snapshot, &node.snapshot);
    let derivation = node.derivations.get(key).copied();
    let is_equal = match key.name() {
        // The lines of the files that they name are compared instead.
        "include" | "aclfile" if !after.has(key) => return LineOutcome::Redundant,
        // Declared users carry the password.
        "requirepass" if !after.users.is_empty() => {
            before.agrees_with(after, &Key::User(DEFAULT_USER.to_owned()))
        }
        _ => before.agrees_with(after, key),
    };
    match (before.has(key) && is_equal, original.withheld.get(key), derivation) {
        (_, Some(reason @ (LineOutcome::Unreadable | LineOutcome::Rejected)), _)
        | (false, Some(reason), _) => *reason,
        (true, ..) if key.is_secret() => LineOutcome::Secret,
        (true, _, Some(derivation)) => LineOutcome::Derived(derivation),
        (true, ..) if after.has(key) => LineOutcome::Used,
        (true, ..) => LineOutcome::Redundant,
        (false, _, Some(derivation)) if !key.is_secret() => LineOutcome::Rederived(derivation),
        (false, ..) if after.has(key) => LineOutcome::Different,
        (false, ..) => LineOutcome::Unsupported,
    }
}

/// The differences in settings and users for which the input has no line.
fn other_differences(
    instance: &ImportedInstance<'_>,
    original: &Original<'_>,
    node: &Rendered<'_>,
) -> Vec<(Key, LineOutcome)> {
    let (before, after) = (&original.snapshot, &node.snapshot);
    let mut keys: BTreeSet<Key> = before.settings.keys().chain(after.settings.keys()).cloned().collect();
    keys.extend(after.users.keys().cloned().map(Key::User));
    // It only holds the users.
    keys.remove(&Key::Setting("aclfile".to_owned()));
    let default_user = Key::User(DEFAULT_USER.to_owned());
    if instance.server.kind != ConfigKind::Memcached {
        keys.insert(default_user.clone());
    }
    keys.retain(|key| !original.spans.contains_key(key) && !before.agrees_with(after, key));
    let outcome = |key: &Key| {
        if *key == default_user || !after.has(key) { LineOutcome::Different } else { LineOutcome::Added }
    };
    keys.iter().map(|key| (key.clone(), outcome(key))).collect()
}

/// Cuts off anything that is attached to a name, such as `=password`.
fn printable_name(key: &Key) -> String {
    let text = key.to_string();
    let words = if matches!(key, Key::Setting(_)) { 1 } else { 2 };
    let name = text.split(|c: char| !c.is_ascii_alphanumeric() && !"-_.".contains(c)).take(words);
    let name = name.collect::<Vec<_>>().join(" ");
    if name.is_empty() { HIDDEN_NAME.to_owned() } else { name }
}
