//! Changes that servers do not report, so the specs are compared directly: Sentinel credentials,
//! and some memcached options.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_diagnostic::Span;
use cachewright_model::spec::SecretRef;
use cachewright_model::{AnyNode, Deployment, Model, Monitor, Node, NodeKind};
use cachewright_servers::catalog::memcached::option;
use cachewright_servers::catalog::sentinel::directive;

use crate::change::{Action, Change, ChangeClass, ComparedValue, ServerCommand, Subject};

pub(super) fn add_unreported_changes(
    old: &Model,
    new: &Model,
    old_node: &AnyNode<'_>,
    new_node: &AnyNode<'_>,
    changes: &mut Vec<Change>,
) {
    let (before, after) = (old_node.deployment, new_node.deployment);
    match (before.kind, after.kind) {
        (NodeKind::Sentinel, NodeKind::Sentinel) => {
            for (deployment, _, monitor) in new.monitored_deployments(after) {
                let same = old
                    .monitored_deployments(before)
                    .find(|(other, ..)| other.name.value == deployment.name.value);
                if let Some((.., old_monitor)) = same {
                    compare_sentinel_credentials((before, old_monitor), (after, monitor), changes);
                }
            }
        }
        (NodeKind::Memcached, NodeKind::Memcached) => {
            let version = after.target.versions.last;
            let is_hidden = |name: &str| {
                let facts = option(name).and_then(|option| option.at(version));
                facts.is_none_or(|facts| facts.stat.is_none())
            };
            compare_unreported_options(old_node.node, new_node.node, &is_hidden, changes);
        }
        _ => {}
    }
}

/// Compares the credentials with which sentinels log in to a deployment.
fn compare_sentinel_credentials(
    (old_set, old): (&Deployment, &Monitor),
    (sentinel_set, monitor): (&Deployment, &Monitor),
    changes: &mut Vec<Change>,
) {
    let (before, after) = (auth_options(old_set, old), auth_options(sentinel_set, monitor));
    for name in before.keys().chain(after.keys()).collect::<BTreeSet<_>>() {
        let to_value = |all: &BTreeMap<&str, AuthOption>| {
            all.get(name).map_or(ComparedValue::Absent, |option| ComparedValue::Text(option.text.clone()))
        };
        let change = Change::new(
            Subject::Watch(format!("{} {name}", monitor.master_name)),
            ChangeClass::Changed,
            to_value(&after),
            to_value(&before),
        );
        if change.wanted == change.live {
            continue;
        }
        let option = after.get(name);
        let command = match option.and_then(|option| option.secret.as_ref()) {
            Some(secret) => {
                ServerCommand::new(["SENTINEL", "SET", &monitor.master_name, name]).password("", secret)
            }
            // An empty value removes it.
            None => {
                let value = option.map_or("", |option| &option.text);
                ServerCommand::new(["SENTINEL", "SET", &monitor.master_name, name, value])
            }
        };
        let risk = "sentinels that cannot log in consider a healthy primary down. Let the servers accept both passwords until \
                    all sentinels use the new one";
        let action = Action::Risky { kind: None, risk: risk.to_owned(), user: None, commands: vec![command] };
        changes.push(change.action(action).with_span(option.map(|option| option.span)));
    }
}

struct AuthOption {
    text: String,
    secret: Option<SecretRef>,
    span: Span,
}

/// The effective `auth-user` and `auth-pass`. The deployment's settings override the sentinel set's `auth`.
fn auth_options(sentinel_set: &Deployment, monitor: &Monitor) -> BTreeMap<&'static str, AuthOption> {
    let mut all = BTreeMap::new();
    if let Some(login) = &sentinel_set.auth {
        if let Some(user) = &login.user {
            all.insert("auth-user", AuthOption { text: user.value.clone(), secret: None, span: user.span });
        }
        let secret = &login.password;
        let text = secret.value.to_string();
        all.insert("auth-pass", AuthOption { text, secret: Some(secret.value.clone()), span: secret.span });
    }
    for setting in monitor.settings.list() {
        let facts = directive(sentinel_set.target, &setting.name)
            .and_then(|directive| directive.at(sentinel_set.target.versions.last));
        let Some(option) = facts.and_then(|facts| facts.sentinel_set) else { continue };
        if !["auth-user", "auth-pass"].contains(&option) {
            continue;
        }
        let secret = setting.secret().cloned();
        let text = secret.as_ref().map_or_else(|| setting.value.to_string(), ToString::to_string);
        all.insert(
            option,
            AuthOption { text, secret, span: setting.origin.span().unwrap_or(monitor.sentinel_set.span) },
        );
    }
    all
}

/// Options of memcached that it does not report.
fn compare_unreported_options(
    old: &Node,
    new: &Node,
    is_hidden: &dyn Fn(&str) -> bool,
    changes: &mut Vec<Change>,
) {
    let hidden_options = |node: &Node| -> BTreeMap<String, (String, Option<Span>)> {
        let hidden = node.overrides.list().filter(|option| is_hidden(&option.name));
        hidden.map(|option| (option.name.clone(), (option.value.to_string(), option.origin.span()))).collect()
    };
    let (old, new) = (hidden_options(old), hidden_options(new));
    let names: BTreeSet<&String> = old.keys().chain(new.keys()).collect();
    for name in names {
        let to_value = |all: &BTreeMap<String, (String, Option<Span>)>| {
            all.get(name).map_or(ComparedValue::Absent, |(value, _)| ComparedValue::Text(value.clone()))
        };
        let change =
            Change::new(Subject::Setting(name.clone()), ChangeClass::Changed, to_value(&new), to_value(&old));
        if change.wanted != change.live {
            changes.push(change.action(Action::Restart).with_span(new.get(name).and_then(|(_, span)| *span)));
        }
    }
}
