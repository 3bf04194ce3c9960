//! Keyspaces: looks up their deployments, and the names that refer to them.

use cachewright_diagnostic::{Diagnostic, Span, Spanned, builtin, closest_match};

use super::Lowering;
use crate::keyspace::{Keyspace, Tag, identifier};
use crate::spec::raw::RawValue;
use crate::spec::{DataType, KeyPart, KeyTemplate, KeyspaceSpec, ParameterType, Spec, Strategy};

/// The keyspaces without errors.
pub(super) fn keyspaces(lowering: &mut Lowering<'_>) -> Vec<Keyspace> {
    let spec = lowering.spec;
    let mut keyspaces: Vec<Keyspace> =
        spec.keyspaces.iter().filter_map(|(name, record)| keyspace(lowering, name, record)).collect();

    // If one keyspace takes a tag from its values, all keyspaces with that tag must invalidate its family key.
    let families: Vec<String> =
        keyspaces.iter().flat_map(Keyspace::value_tags).map(|tag| tag.name.clone()).collect();
    for tag in keyspaces.iter_mut().flat_map(|keyspace| &mut keyspace.tags) {
        tag.family_key =
            families.contains(&tag.name).then(|| format!("{}#{}#family", tag.key.prefix(), tag.name));
    }

    // A keyspace that looks undefined may be in the part that could not be parsed.
    if lowering.has_parse_errors {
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
    let deployment =
        spec.deployment.clone().filter(|deployment| lowering.check_deployment_declared(deployment))?;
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
    for (templates, is_from_value) in [(&spec.tags, false), (&spec.value_tags, true)] {
        let templates = templates.iter().flat_map(|templates| &templates.value);
        tags.extend(templates.map(|template| tag(template.clone(), &key, is_from_value)));
    }
    Some(Keyspace { name: name.clone(), deployment, key, data_type, strategy, tags, spec: spec.clone() })
}

/// Whether a field in the keyspace's table is misspelled or invalid. Rules would wrongly treat it as unset.
fn has_errors(lowering: &Lowering<'_>, name: &str) -> bool {
    let Some(RawValue::Table(keyspaces)) = lowering.root.get("keyspaces").map(|node| &node.value) else {
        return true;
    };
    let Some(RawValue::Table(table)) = keyspaces.get(name).map(|node| &node.value) else { return true };
    let is_in_table =
        |span: Span| table.entries.values().any(|entry| span == entry.key_span || span == entry.value.span);
    lowering.has_parse_errors || lowering.diagnostics.iter().filter_map(Diagnostic::span).any(is_in_table)
}

fn tag(mut tag: Spanned<KeyTemplate>, key: &KeyTemplate, is_from_value: bool) -> Tag {
    for part in &mut tag.value.0 {
        if let KeyPart::Parameter { name, kind: kind @ ParameterType::Str } = part {
            *kind = key.parameters().find(|(other, _)| other == name).map_or(*kind, |(_, kind)| kind);
        }
    }
    Tag { name: identifier(&tag.substitute(|_, _| ":")), key: tag, is_from_value, family_key: None }
}

/// Reports a reference to a keyspace that is undefined or belongs to another deployment.
fn check_reference(
    spec: &Spec,
    keyspaces: &[Keyspace],
    name: &Spanned<String>,
    deployment: &str,
) -> Option<Diagnostic> {
    let diagnostic = |problem: String| {
        Diagnostic::new(
            builtin::UNDEFINED_KEYSPACE,
            name.span,
            format!("`{}` is {problem}", name.escape_debug()),
        )
    };
    if !spec.keyspaces.declares(name) {
        let similar =
            closest_match(name, spec.keyspaces.names()).map(|similar| format!("did you mean `{similar}`?"));
        return Some(
            diagnostic("not a declared keyspace".to_owned())
                .help(similar.unwrap_or("declare it under [keyspaces]".to_owned())),
        );
    }
    let actual = &keyspaces
        .iter()
        .find(|keyspace| keyspace.name.value == name.value && keyspace.deployment.value != deployment)?
        .deployment;
    let diagnostic = diagnostic(format!("a keyspace of `{}`, not of `{deployment}`", actual.value))
        .related(actual.span, "set here");
    Some(diagnostic.help("name it in its own deployment; users of the same name share one client"))
}
