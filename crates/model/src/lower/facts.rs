//! Loads the spec's `facts` files (written by `cachewright learn`), which extend the built-in catalog.

use std::collections::BTreeMap;

use cachewright_diagnostic::{Diagnostic, Diagnostics, builtin};
use cachewright_servers::catalog::managed::{ManagedService, Parameter};
use cachewright_servers::catalog::{
    Catalog, Engine, FactChanges, LearnedFacts, Version, VersionRange, supported_minors,
};
use serde_json::{Map, Value};

use super::managed::service_version;
use crate::ParameterFamily;
use crate::spec::raw::{RawNode, RawValue};
use crate::spec::{ConfigEntry, ConfigTable, FactsSpec, Layers};

const LEARN_HELP: &str = "write the file with `cachewright learn`";

/// One catalog for each facts file.
#[derive(Debug, Default)]
pub(super) struct LearnedCatalogs {
    learned: Vec<(Version, Catalog)>,
    families: Vec<ParameterFamily>,
    /// Some files were unreadable or invalid.
    pub(super) incomplete: bool,
}

impl LearnedCatalogs {
    /// Merges each file into the built-in facts.
    pub(super) fn read(layers: &Layers, diagnostics: &mut Diagnostics) -> Self {
        let initial_diagnostic_count = diagnostics.len();
        let (families, releases): (Vec<_>, Vec<_>) =
            layers.facts.iter().partition(|file| file.platform.is_some() || file.parameters.is_some());
        LearnedCatalogs {
            learned: releases.into_iter().filter_map(|file| catalog(file, diagnostics)).collect(),
            families: families.into_iter().filter_map(|file| family(file, diagnostics)).collect(),
            incomplete: layers.has_invalid_facts || diagnostics.len() > initial_diagnostic_count,
        }
    }

    pub(super) fn family(&self, service: &'static ManagedService, name: &str) -> ParameterFamily {
        let learned =
            self.families.iter().rfind(|family| std::ptr::eq(family.service, service) && family.name == name);
        learned.cloned().unwrap_or_else(|| ParameterFamily::built_in(service, name))
    }

    /// The catalog of the newest learned release in `versions`, or else the built-in one.
    pub(super) fn catalog_for(&self, engine: Engine, versions: VersionRange) -> Catalog {
        let matching = self
            .learned
            .iter()
            .filter(|(release, catalog)| catalog.engine() == engine && versions.contains(*release));
        matching.max_by_key(|(release, _)| *release).map_or_else(|| engine.into(), |(_, catalog)| *catalog)
    }
}

/// Each fact of the files as JSON, by its name and its release.
pub(super) fn as_text(files: &[FactsSpec]) -> BTreeMap<String, String> {
    let mut all = BTreeMap::new();
    for file in files {
        let Some((engine, version)) = file.engine.zip(file.version) else { continue };
        let tables = [&file.settings, &file.commands, &file.parameters].into_iter().flatten();
        for entry in tables.flat_map(|table| &table.entries) {
            let name = format!("{} of {} {}", entry.name.value, Engine::from(engine.value), version.value);
            let text: &mut String = all.entry(name).or_default();
            text.push_str(&json(&entry.value.value).to_string());
        }
    }
    all
}

fn family(file: &FactsSpec, diagnostics: &mut Diagnostics) -> Option<ParameterFamily> {
    let service = file.platform.and_then(|platform| platform.service());
    let (Some(service), Some(parameters)) = (service, &file.parameters) else {
        let span = file
            .platform
            .map(|platform| platform.span)
            .or(file.parameters.as_ref().map(|table| table.span))?;
        let title = "facts about a managed service need its `platform` and its `parameters`";
        diagnostics.push(Diagnostic::new(builtin::INVALID_FIELD, span, title).help(LEARN_HELP));
        return None;
    };
    let version = service_version(service, file.engine?.value.into(), file.version?)
        .map_err(|error| diagnostics.push(*error))
        .ok()?;
    let built_in = ParameterFamily::built_in(service, &version.family);
    let parameter = |entry: &ConfigEntry| {
        let mut fields = json(&entry.value.value);
        fields
            .as_object_mut()
            .map(|fields| fields.insert("name".to_owned(), entry.name.value.clone().into()));
        let parameter = serde_json::from_value::<Parameter>(fields).map_err(|error| {
            let title = format!("the facts of `{}` are invalid: {error}", entry.name.value);
            diagnostics
                .push(Diagnostic::new(builtin::INVALID_FIELD, entry.name.span, title).help(LEARN_HELP));
        });
        let keeps_default = built_in.get(&entry.name).is_none_or(|known| known.keeps_default);
        parameter.ok().map(|parameter| Parameter { keeps_default, ..parameter })
    };
    let parameters = parameters.entries.iter().filter_map(parameter).collect();
    Some(ParameterFamily { parameters, is_complete: true, ..built_in })
}

/// The built-in facts merged with those of a file; `None` if it has mistakes, which are reported.
fn catalog(file: &FactsSpec, diagnostics: &mut Diagnostics) -> Option<(Version, Catalog)> {
    let (engine, declared) = (Engine::from(file.engine.as_ref()?.value), file.version.as_ref()?);
    let version = declared.value.first;
    if version != declared.value.last {
        let title = format!("facts are about one release, but {} has several", declared.value);
        let diagnostic = Diagnostic::new(builtin::INVALID_FIELD, declared.span, title);
        diagnostics
            .push(diagnostic.help(format!("write the version with its patch, such as `\"{version}\"`")));
        return None;
    }
    let oldest = supported_minors(engine).first().map(|minor| minor.range);
    if let Some(oldest) = oldest.filter(|oldest| version < oldest.first) {
        let title = format!("{} {version} is older than all supported versions", engine.title());
        let diagnostic = Diagnostic::new(builtin::UNSUPPORTED_VERSION, declared.span, title);
        diagnostics.push(diagnostic.help(format!("the oldest supported version is {oldest}")));
        return None;
    }
    let initial_diagnostic_count = diagnostics.len();
    let settings =
        changes(file.settings.as_ref().map(|table| &table.value), diagnostics, |value| match value {
            RawValue::Table(_) => json(value).as_object().cloned(),
            _ => None,
        });
    let commands =
        changes(file.commands.as_ref().map(|table| &table.value), diagnostics, |value| match value {
            RawValue::Text(_) => Some(Map::from_iter([("categories".to_owned(), json(value))])),
            _ => None,
        });

    match Catalog::with_learned(&LearnedFacts { engine, version, settings, commands }) {
        Ok(catalog) => (diagnostics.len() == initial_diagnostic_count).then_some((version, catalog)),
        Err(problems) => {
            for problem in problems {
                let entries = file.settings.iter().flat_map(|settings| &settings.value.entries);
                let entry = entries.clone().find(|entry| entry.name.value == problem.name);
                // The catalog is read with serde, whose errors name the field only in their text.
                let unknown_field = problem.message.strip_prefix("unknown field `");
                let unknown_field = unknown_field.and_then(|rest| rest.split('`').next());
                let key = entry.and_then(|entry| match &entry.value.value {
                    RawValue::Table(table) => table.entries.get(unknown_field?).map(|field| field.key_span),
                    _ => None,
                });
                let span = key.or(entry.map(|entry| entry.name.span)).unwrap_or(declared.span);
                let rule =
                    if unknown_field.is_some() { builtin::UNKNOWN_KEY } else { builtin::INVALID_FIELD };
                let title = match unknown_field {
                    Some(field) => format!("the facts of `{}` have no field `{field}`", problem.name),
                    None => format!("the facts of `{}` are invalid: {}", problem.name, problem.message),
                };
                let help =
                    "facts have `kind`, `default`, `runtime` and the other fields of schemas/directives.toml";
                diagnostics.push(Diagnostic::new(rule, span, title).help(help));
            }
            None
        }
    }
}

/// The differences by name; `false` means that the release does not have it.
fn changes(
    entries: Option<&ConfigTable>,
    diagnostics: &mut Diagnostics,
    fields: impl Fn(&RawValue) -> Option<Map<String, Value>>,
) -> FactChanges {
    let mut changes = FactChanges::new();
    for entry in entries.iter().flat_map(|config| &config.entries) {
        let change = match &entry.value.value {
            RawValue::Bool(false) => None,
            value => match fields(value) {
                Some(fields) => Some(fields),
                None => {
                    let title = format!("`{}` cannot be {}", entry.name.value, value.type_name());
                    let help = "write the differences, or `false` if the release does not have it";
                    diagnostics
                        .push(Diagnostic::new(builtin::WRONG_TYPE, entry.value.span, title).help(help));
                    continue;
                }
            },
        };
        changes.insert(entry.name.value.clone(), change);
    }
    changes
}

fn json(value: &RawValue) -> Value {
    let convert = |node: &RawNode| json(&node.value);
    match value {
        RawValue::Null => Value::Null,
        RawValue::Bool(flag) => (*flag).into(),
        RawValue::Integer(number) => (*number).into(),
        RawValue::Float(number) => (*number).into(),
        RawValue::Text(text) | RawValue::Datetime(text) => text.as_str().into(),
        RawValue::List(items) => items.iter().map(convert).collect(),
        RawValue::Table(table) => Value::Object(
            table.entries.iter().map(|(key, entry)| (key.clone(), convert(&entry.value))).collect(),
        ),
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::lower_spec;

    const SPEC: &str = "format = 1\nname = \"x\"\nfacts = [\"redis.toml\"]\n[hosts]\na = { address = \"127.0.0.1\" }\n\
        [redis.s]\nversion = \"99.2\"\ntopology = \"standalone\"\nhosts = [\"a\"]\n\
        users.app = { passwords = { env = \"APP\" }, rules = \"~a:* +frob +@read -@dangerous\" }\n[redis.s.config]\n";
    const FACTS: &str = "format = 1\nengine = \"redis\"\nversion = \"99.2.5\"\n[settings]\n\
        frob-level = { kind = { enum = [\"low\", \"high\"] }, default = \"low\" }\nhz = false\n[commands]\nfrob = \"fast read\"\n";

    fn rules_and_lines(config: &str, facts: &str) -> Vec<(&'static str, String)> {
        let compiled = lower_spec(&format!("{SPEC}{config}"), &[("redis.toml", facts)]);
        let location = |diagnostic: &cachewright_diagnostic::Diagnostic| {
            let location = compiled.sources.locate(diagnostic.span().unwrap());
            format!("{}:{}", location.file, location.start.line)
        };
        compiled.diagnostics.iter().map(|diagnostic| (diagnostic.rule.name, location(diagnostic))).collect()
    }

    #[test]
    fn settings_and_commands_from_fact_files_are_known() {
        assert_eq!(rules_and_lines("frob-level = \"high\"\n", FACTS), []);
        let at = |line: &str| format!("shop.toml:{line}");
        assert_eq!(rules_and_lines("frob-level = \"hihg\"\n", FACTS), [("invalid-value", at("12"))]);
        assert_eq!(rules_and_lines("frob-levle = \"high\"\n", FACTS), [("unknown-directive", at("12"))]);
        assert_eq!(rules_and_lines("hz = 10\n", FACTS), [("unavailable-directive", at("12"))]);
    }

    #[test]
    fn errors_in_facts_files_point_at_their_line() {
        let changed =
            |from: &str, to: &str| rules_and_lines("frob-level = \"low\"\n", &FACTS.replace(from, to));
        let at = |line: &str| format!("redis.toml:{line}");
        assert_eq!(changed("default =", "defualt ="), [("unknown-key", at("5"))]);
        assert_eq!(changed("kind = {", "default = \"low\", k = {"), [("syntax", at("5"))]);
        assert_eq!(changed("\"99.2.5\"", "\"99.2\""), [("invalid-field", at("3"))]);
        assert_eq!(changed("\"99.2.5\"", "\"5.0.1\""), [("unsupported-version", at("3"))]);
        assert_eq!(
            changed("hz = false", "hz = true\n\"a.b\" = {}"),
            [("wrong-type", at("6")), ("invalid-field", at("7"))]
        );
        assert_eq!(crate::testing::rule_names(SPEC), ["unreadable-layer"]);
    }
}
