//! Lowers keyspaces, and checks the references to them.
//!
//! A *keyspace* describes the keys of one pattern in a deployment. A *tag* names a group of cached values that are
//! invalidated together. Its parameters come from the key (`tags`) or from the loaded value (`value-tags`). See
//! docs/keyspaces.md.

use cachewright_diagnostic::{Diagnostic, Span, Spanned, builtin, closest_match};

use super::context::Lowering;
use super::unreadable::raw_record;
use crate::spec::{DataType, KeyPart, KeyTemplate, KeyspaceSpec, ParameterType, Spec, Strategy};
use crate::{Keyspace, Tag, identifier};

/// The keyspaces without errors.
pub(super) fn keyspaces(lowering: &mut Lowering<'_>) -> Vec<Keyspace> {
    let spec = lowering.spec;
    let mut keyspaces: Vec<Keyspace> =
        spec.keyspaces.iter().filter_map(|(name, record)| keyspace(lowering, name, record)).collect();

    // A loader only learns the parameters of a value tag from the value, so it checks one key for the whole tag
    // instead: the family key. Every keyspace with that tag must then invalidate the family key.
    let value_tag_names: Vec<String> =
        keyspaces.iter().flat_map(Keyspace::value_tags).map(|tag| tag.name.clone()).collect();
    for tag in keyspaces.iter_mut().flat_map(|keyspace| &mut keyspace.tags) {
        tag.family_key =
            value_tag_names.contains(&tag.name).then(|| format!("{}#{}#family", tag.key.prefix(), tag.name));
    }

    // A keyspace that looks undefined may be in the part that could not be parsed.
    if lowering.has_unreadable_layer {
        return keyspaces;
    }
    for (deployment, record) in spec.redis.iter().chain(spec.valkey.iter()) {
        let names = record.users.iter().flat_map(|(_, user)| user.keyspace_names());
        lowering
            .diagnostics
            .extend(names.filter_map(|name| check_reference(spec, &keyspaces, name, deployment)));
    }
    for keyspace in &keyspaces {
        let names = keyspace.spec.atomic_with.iter().flat_map(|names| &names.value);
        lowering
            .diagnostics
            .extend(names.filter_map(|name| check_reference(spec, &keyspaces, name, &keyspace.deployment)));
    }
    keyspaces
}

fn keyspace(lowering: &mut Lowering<'_>, name: &Spanned<String>, spec: &KeyspaceSpec) -> Option<Keyspace> {
    let deployment = spec.deployment.clone()?;
    if !lowering.check_deployment_declared(&deployment) {
        return None;
    }
    let key = spec.key.clone()?;
    if has_errors(lowering, name) {
        return None;
    }
    let data_type = spec.r#type.unwrap_or(Spanned::new(DataType::String, name.span));
    let default_strategy = if matches!(data_type.value, DataType::String | DataType::Hash) {
        Strategy::CacheAside
    } else {
        Strategy::None
    };
    let strategy = spec.strategy.unwrap_or(Spanned::new(default_strategy, name.span));
    let mut tags = Vec::new();
    for template in spec.tags.iter().flat_map(|templates| &templates.value) {
        tags.push(tag(template.clone(), &key));
    }
    for template in spec.value_tags.iter().flat_map(|templates| &templates.value) {
        tags.push(Tag { is_from_value: true, ..tag(template.clone(), &key) });
    }
    Some(Keyspace { name: name.clone(), deployment, key, data_type, strategy, tags, spec: spec.clone() })
}

/// Whether a field in the keyspace's table is misspelled or invalid. Rules would wrongly treat it as unset.
fn has_errors(lowering: &Lowering<'_>, name: &str) -> bool {
    let Some(table) = raw_record(lowering.root, "keyspaces", name) else { return true };
    let is_in_table =
        |span: Span| table.entries.values().any(|entry| span == entry.key_span || span == entry.value.span);
    lowering.has_unreadable_layer || lowering.diagnostics.iter().filter_map(Diagnostic::span).any(is_in_table)
}

/// Lowers a tag. A parameter without a type gets that of the parameter of `key` with the same name.
fn tag(mut tag: Spanned<KeyTemplate>, key: &KeyTemplate) -> Tag {
    for part in &mut tag.value.0 {
        if let KeyPart::Parameter { name, kind: kind @ ParameterType::Str } = part {
            *kind = key.parameters().find(|(other, _)| other == name).map_or(*kind, |(_, kind)| kind);
        }
    }
    // The name is made from the fixed text of the template, with a separator in place of each parameter.
    Tag { name: identifier(&tag.substitute(|_, _| ":")), key: tag, is_from_value: false, family_key: None }
}

/// Reports a reference to a keyspace that is undefined or belongs to another deployment.
fn check_reference(
    spec: &Spec,
    keyspaces: &[Keyspace],
    name: &Spanned<String>,
    deployment: &str,
) -> Option<Diagnostic> {
    let written = name.escape_debug();
    if !spec.keyspaces.declares(name) {
        let title = format!("`{written}` is not a declared keyspace");
        let help = match closest_match(name, spec.keyspaces.names()) {
            Some(similar) => format!("did you mean `{similar}`?"),
            None => "declare it under [keyspaces]".to_owned(),
        };
        return Some(Diagnostic::new(builtin::UNDEFINED_KEYSPACE, name.span, title).help(help));
    }

    // A declared keyspace is missing from `keyspaces` if it has errors, which are already reported.
    let owner = &keyspaces.iter().find(|keyspace| keyspace.name.value == name.value)?.deployment;
    if owner.value == deployment {
        return None;
    }
    let title = format!("`{written}` is a keyspace of `{}`, not of `{deployment}`", owner.value);
    Some(
        Diagnostic::new(builtin::UNDEFINED_KEYSPACE, name.span, title)
            .related(owner.span, "set here")
            .help("use the keyspace only in its own deployment. A user can be declared in both under the same name, and still gets one client"),
    )
}
