//! Keyspaces: looks up their deployments, and the names that refer to them.

use super::Lowering;
use crate::diagnostic::{At, Diagnostic, Span, builtin, nearest};
use crate::model::keyspace::{Keyspace, Tag, identifier};
use crate::spec::raw::Raw;
use crate::spec::{DataType, KeyPart, KeyTemplate, KeyspaceSpec, Spec, Strategy};

/// The keyspaces without errors.
pub(super) fn keyspaces(lowering: &mut Lowering<'_>) -> Vec<Keyspace> {
    let spec = lowering.spec;
    let all: Vec<Keyspace> =
        spec.keyspaces.iter().filter_map(|(name, one)| keyspace(lowering, name, one)).collect();
    if lowering.lossy {
        return all;
    }
    for (deployment, record) in spec.redis.iter().chain(spec.valkey.iter()) {
        let names = record.users.iter().flat_map(|(_, user)| user.keyspace_names());
        lowering.findings.extend(names.filter_map(|name| undefined(spec, &all, name, deployment)));
    }
    for one in &all {
        let names = one.spec.atomic_with.iter().flat_map(|names| &names.value);
        lowering.findings.extend(names.filter_map(|name| undefined(spec, &all, name, &one.deployment)));
    }
    all
}

fn keyspace(lowering: &mut Lowering<'_>, name: &At<String>, spec: &KeyspaceSpec) -> Option<Keyspace> {
    let deployment = spec.deployment.clone().filter(|deployment| lowering.has_deployment(deployment))?;
    let key = spec.key.clone().filter(|_| !has_errors(lowering, name))?;
    let kind = spec.r#type.unwrap_or(At::new(DataType::String, name.span));
    let usual = if matches!(kind.value, DataType::String | DataType::Hash) {
        Strategy::CacheAside
    } else {
        Strategy::None
    };
    let strategy = spec.strategy.unwrap_or(At::new(usual, name.span));
    let tags = spec.tags.iter().flat_map(|tags| &tags.value).map(|one| tag(one.clone(), &key)).collect();
    Some(Keyspace { name: name.clone(), deployment, key, kind, strategy, tags, spec: spec.clone() })
}

/// Whether one of its keys was misspelled or has an invalid value. Rules would take it for absent.
fn has_errors(lowering: &Lowering<'_>, name: &str) -> bool {
    let Some(Raw::Table(all)) = lowering.root.get("keyspaces").map(|node| &node.value) else { return true };
    let Some(Raw::Table(own)) = all.get(name).map(|node| &node.value) else { return true };
    let is_own = |span: Span| own.entries.values().any(|entry| span == entry.key || span == entry.value.span);
    lowering.lossy || lowering.findings.iter().filter_map(Diagnostic::span).any(is_own)
}

fn tag(mut tag: At<KeyTemplate>, key: &KeyTemplate) -> Tag {
    for part in &mut tag.value.0 {
        if let KeyPart::Parameter { name, is_int } = part {
            *is_int |= key.parameters().any(|parameter| parameter == (name, true));
        }
    }
    Tag { name: identifier(&tag.fill(|_, _| ":")), key: tag }
}

/// The finding for a name that is not that of a keyspace in this deployment.
fn undefined(spec: &Spec, all: &[Keyspace], name: &At<String>, deployment: &str) -> Option<Diagnostic> {
    let finding = |what: String| {
        Diagnostic::new(
            builtin::UNDEFINED_KEYSPACE,
            name.span,
            format!("`{}` is {what}", name.escape_debug()),
        )
    };
    if !spec.keyspaces.declares(name) {
        let near = nearest(name, spec.keyspaces.names()).map(|near| format!("did you mean `{near}`?"));
        return Some(
            finding("not a declared keyspace".to_owned())
                .help(near.unwrap_or("declare it under [keyspaces]".to_owned())),
        );
    }
    let home = &all
        .iter()
        .find(|one| one.name.value == name.value && one.deployment.value != deployment)?
        .deployment;
    let finding = finding(format!("a keyspace of `{}`, not of `{deployment}`", home.value))
        .related(home.span, "set here");
    Some(finding.help("name it in its own deployment; users of the same name share one client"))
}
