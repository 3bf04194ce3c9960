//! Loads the spec's `facts` files (written by `cachewright learn`), which extend the built-in catalog.
//!
//! A file describes either one release of a server, by how its settings and commands differ from the catalog, or one
//! *parameter family* of a managed service: the parameters that a group of the service's versions accepts.

use std::collections::BTreeMap;

use cachewright_diagnostic::{Diagnostic, Diagnostics, Span, builtin};
use cachewright_servers::catalog::managed::{ManagedService, Parameter};
use cachewright_servers::catalog::{
    Catalog, Engine, FactChanges, LearnedFacts, Version, VersionRange, supported_minors,
};
use serde_json::{Map, Value};

use super::managed::service_version;
use crate::ParameterFamily;
use crate::spec::raw::RawValue;
use crate::spec::{ConfigEntry, ConfigTable, FactsSpec, Layers};

const LEARN_HELP: &str = "write the file with `cachewright learn`";

/// What the facts files add to the built-in catalog.
#[derive(Debug, Default)]
pub(super) struct LearnedCatalogs {
    /// One catalog for each file about a server release.
    learned: Vec<(Version, Catalog)>,
    /// One parameter family for each file about a managed service.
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

    /// The parameter family from the last file that has it, or else the built-in one.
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

/// Each fact of the files as JSON, under a key such as `hz of redis 8.14.2`.
pub(super) fn as_text(files: &[FactsSpec]) -> BTreeMap<String, String> {
    let mut facts = BTreeMap::new();
    for file in files {
        let Some((engine, version)) = file.engine.zip(file.version) else { continue };
        let tables = [&file.settings, &file.commands, &file.parameters].into_iter().flatten();
        for entry in tables.flat_map(|table| &table.entries) {
            let name = format!("{} of {} {}", entry.name.value, Engine::from(engine.value), version.value);
            let text: &mut String = facts.entry(name).or_default();
            text.push_str(&json(&entry.value.value).to_string());
        }
    }
    facts
}

/// The parameters of a managed service that a file lists. `None` if the file has mistakes, which are reported.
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
    let parameters =
        parameters.entries.iter().filter_map(|entry| parameter(entry, &built_in, diagnostics)).collect();
    Some(ParameterFamily { parameters, is_complete: true, ..built_in })
}

/// Reads one entry of `parameters`. `None` if it is invalid, which is reported.
fn parameter(
    entry: &ConfigEntry,
    built_in: &ParameterFamily,
    diagnostics: &mut Diagnostics,
) -> Option<Parameter> {
    let mut fields = json(&entry.value.value);
    if let Some(fields) = fields.as_object_mut() {
        fields.insert("name".to_owned(), entry.name.value.clone().into());
    }
    match serde_json::from_value::<Parameter>(fields) {
        Ok(parameter) => {
            // Facts files do not record `keeps_default`, so it comes from the built-in table. A parameter that is not
            // in that table keeps the service's default.
            let keeps_default = built_in.get(&entry.name).is_none_or(|known| known.keeps_default);
            Some(Parameter { keeps_default, ..parameter })
        }
        Err(error) => {
            let title = format!("the facts of `{}` are invalid: {error}", entry.name.value);
            diagnostics
                .push(Diagnostic::new(builtin::INVALID_FIELD, entry.name.span, title).help(LEARN_HELP));
            None
        }
    }
}

/// The built-in facts merged with those of a file; `None` if it has mistakes, which are reported.
fn catalog(file: &FactsSpec, diagnostics: &mut Diagnostics) -> Option<(Version, Catalog)> {
    let engine = Engine::from(file.engine?.value);
    let declared = file.version?;
    let version = declared.value.first;
    if version != declared.value.last {
        let title =
            format!("a facts file describes one patch release, but {} is a minor version", declared.value);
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
    let settings = changes(file.settings.as_deref(), diagnostics, setting_fields);
    let commands = changes(file.commands.as_deref(), diagnostics, command_fields);
    match Catalog::with_learned(&LearnedFacts { engine, version, settings, commands }) {
        // `changes` reports and skips invalid entries, so the catalog may be valid although the file is not.
        Ok(catalog) => (diagnostics.len() == initial_diagnostic_count).then_some((version, catalog)),
        Err(problems) => {
            for problem in problems {
                diagnostics.push(invalid_facts(file, &problem.name, &problem.message, declared.span));
            }
            None
        }
    }
}

/// A setting is written as a table of its fields.
fn setting_fields(value: &RawValue) -> Option<Map<String, Value>> {
    json(value).as_object().cloned()
}

/// A command is written as a string of its ACL categories.
fn command_fields(value: &RawValue) -> Option<Map<String, Value>> {
    match value {
        RawValue::Text(_) => Some(Map::from_iter([("categories".to_owned(), json(value))])),
        _ => None,
    }
}

/// The error for facts about `name` that the catalog has rejected with `message`. It points at the field or the
/// setting, or else at `fallback`.
fn invalid_facts(file: &FactsSpec, name: &str, message: &str, fallback: Span) -> Diagnostic {
    let mut settings = file.settings.iter().flat_map(|settings| &settings.value.entries);
    let setting = settings.find(|entry| entry.name.value == name);
    let setting_span = setting.map_or(fallback, |entry| entry.name.span);

    // The catalog is read with serde, whose errors name the field only in their text.
    let unknown_field = message.strip_prefix("unknown field `").and_then(|rest| rest.split('`').next());
    let diagnostic = match unknown_field {
        Some(field) => {
            let field_entry = setting.and_then(|entry| entry.value.value.as_table()?.entries.get(field));
            let span = field_entry.map_or(setting_span, |entry| entry.key_span);
            Diagnostic::new(
                builtin::UNKNOWN_KEY,
                span,
                format!("the facts of `{name}` have no field `{field}`"),
            )
        }
        None => {
            let title = format!("the facts of `{name}` are invalid: {message}");
            Diagnostic::new(builtin::INVALID_FIELD, setting_span, title)
        }
    };
    diagnostic.help("facts have `kind`, `default`, `runtime` and the other fields of schemas/directives.toml")
}

/// Reads the `settings` or `commands` table. `false` means that the release does not have the entry. `fields` converts
/// any other value, and returns `None` if it has the wrong type.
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
    match value {
        RawValue::Null => Value::Null,
        RawValue::Bool(flag) => (*flag).into(),
        RawValue::Integer(number) => (*number).into(),
        RawValue::Float(number) => (*number).into(),
        RawValue::Text(text) | RawValue::Datetime(text) => text.as_str().into(),
        RawValue::List(items) => items.iter().map(|item| json(&item.value)).collect(),
        RawValue::Table(table) => Value::Object(
            table.entries.iter().map(|(key, entry)| (key.clone(), json(&entry.value.value))).collect(),
        ),
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::lower_spec;

    /// A version that the catalog does not know, so that only `FACTS` describes it. Appended text is on line 12.
    const SPEC: &str = "format = 1\nname = \"x\"\nfacts = [\"redis.toml\"]\n[hosts]\na = { address = \"127.0.0.1\" }\n\
        [redis.s]\nversion = \"99.2\"\ntopology = \"standalone\"\nhosts = [\"a\"]\n\
        users.app = { password = { env = \"APP\" }, rules = \"~a:* +frob +@read -@dangerous\" }\n[redis.s.config]\n";
    /// Adds the setting `frob-level` (line 5) and the command `frob`, and removes the setting `hz` (line 6).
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
        // This repeats the key `default`, which TOML forbids.
        assert_eq!(changed("kind = {", "default = \"low\", k = {"), [("syntax", at("5"))]);
        assert_eq!(changed("\"99.2.5\"", "\"99.2\""), [("invalid-field", at("3"))]);
        assert_eq!(changed("\"99.2.5\"", "\"5.0.1\""), [("unsupported-version", at("3"))]);
        assert_eq!(
            changed("hz = false", "hz = true\n\"a.b\" = {}"),
            [("wrong-type", at("6")), ("invalid-field", at("7"))]
        );
        // The facts file does not exist.
        assert_eq!(crate::testing::rule_names(SPEC), ["unreadable-file"]);
    }
}
