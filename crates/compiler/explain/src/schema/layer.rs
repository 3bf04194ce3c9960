//! The JSON Schema of a layer of a spec.
//!
//! It validates one file, which may be one of several layers, so no key is required. Everything that depends on
//! versions or other layers is left to `check`.
//!
//! Each table has plain `properties` and `additionalProperties`. With `if`, `not` or `patternProperties`, tombi warns
//! about valid keys, or does not name an unknown one.
//!
//! The schema is generated from the spec's own description: a [`Record`] is a table with fixed keys, each a [`Field`], and
//! a [`Shape`] is the type of a value. A [`Dialect`] says which server's settings a `config` table takes. Keys under
//! `x-taplo` are hints for taplo, the TOML language server.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use cachewright_diagnostic::{Rule, RuleGroup};
use cachewright_model::spec::shape::{Field, Presence, Record, ScalarSyntax, Shape, join_doc_lines};
use cachewright_model::spec::{
    EXTENDS, HostSpec, NAME_OR_RANGE_PATTERN, NAME_PATTERN, NodeSpec, Spec, UNSET,
};
use cachewright_servers::catalog::Catalog;
use serde_json::{Map, Value, json};

use super::settings::Dialect;
use super::value_hint::Form;

const TITLE: &str = "A layer of a cachewright spec";
const KERNEL_SETTINGS: &str = "kernel-settings";

/// The schema of one layer as JSON, with the built-in settings and those in `learned`.
pub fn schema(learned: &[Catalog]) -> String {
    let mut builder = SchemaBuilder { learned, definitions: BTreeMap::new() };
    builder.definitions.extend(Form::ALL.map(|form| (form.definition_name().to_owned(), form.definition())));
    let mut root = json!({
        "$schema": "http://json-schema.org/draft-07/schema#",
        "title": TITLE,
    });
    merge(&mut root, builder.table(Spec::RECORD, SchemaContext::default(), &[&EXTENDS]));
    root["definitions"] = Value::Object(builder.definitions.into_iter().collect());
    format!("{root:#}\n")
}

pub(super) fn definition_ref(name: &str) -> Value {
    json!({ "$ref": format!("#/definitions/{name}") })
}

/// Whether a string is a schema from any version of cachewright.
pub fn is_schema(text: &[u8]) -> bool {
    serde_json::from_slice::<Value>(text).is_ok_and(|schema| schema["title"] == TITLE)
}

/// Adds the entries of one object to another.
fn merge(object: &mut Value, extra: Value) {
    if let (Value::Object(object), Value::Object(extra)) = (object, extra) {
        object.extend(extra);
    }
}

#[derive(Debug, Clone, Copy, Default)]
struct SchemaContext {
    /// Which settings a `config` table accepts here.
    dialect: Option<Dialect>,
    /// Whether it is in a list. Layers replace lists as a whole, so required keys are really required, and nothing
    /// can be unset.
    in_list: bool,
}

struct SchemaBuilder<'a> {
    learned: &'a [Catalog],
    definitions: BTreeMap<String, Value>,
}

impl SchemaBuilder<'_> {
    fn shape(&mut self, shape: &Shape, context: SchemaContext) -> Value {
        match shape {
            Shape::Scalar(scalar) => any_of(&scalar.forms.iter().map(form).collect::<Vec<_>>()),
            Shape::Keywords(words) => {
                let (words, docs): (Vec<_>, Vec<_>) =
                    words.keywords.iter().map(|(word, doc)| (*word, join_doc_lines(doc))).unzip();
                json!({ "enum": words, "x-taplo": { "docs": { "enumValues": docs } } })
            }
            Shape::Record(record)
            | Shape::ExactlyOneKey(record)
            | Shape::WithSentinelSettings(record)
            | Shape::Profile(record) => self.record(shape, record, context),
            Shape::List(item) => {
                let items = self.shape(item, SchemaContext { in_list: true, ..context });
                json!({ "type": "array", "items": items })
            }
            Shape::NameMap(item) => self.named_entries_table(item, context),
            Shape::Lints(item) => self.lints(item, context),
            Shape::Config => self.settings(context.dialect.unwrap_or(Dialect::Any)),
            Shape::KernelSettings => self.kernel_settings(),
            Shape::AnyOf(shapes) => {
                any_of(&shapes.iter().map(|shape| self.shape(shape, context)).collect::<Vec<_>>())
            }
        }
    }

    /// A reference to the definition of a record. Creates the definition if needed.
    fn record(&mut self, shape: &Shape, record: &'static Record, context: SchemaContext) -> Value {
        // A record without settings is the same for every engine, so it needs only one definition.
        let context =
            if contains_config(shape) { context } else { SchemaContext { dialect: None, ..context } };
        let name = definition_name(record, context);
        if !self.definitions.contains_key(&name) {
            let mut table = self.table(record, context, &[]);
            // Sentinel's settings share this table with the record's keys.
            if let Shape::WithSentinelSettings(_) = shape {
                self.add_settings(&mut table, Dialect::Monitor);
            }
            self.definitions.insert(name.clone(), table);
        }
        definition_ref(&name)
    }

    /// A reference to the definition of a `config` table. Creates the definition if needed.
    fn settings(&mut self, dialect: Dialect) -> Value {
        let name = format!("{}-settings", dialect.prefix());
        if !self.definitions.contains_key(&name) {
            let properties = json!({ UNSET.key: self.unset() });
            let mut table =
                json!({ "type": "object", "properties": properties, "additionalProperties": false });
            self.add_settings(&mut table, dialect);
            self.definitions.insert(name.clone(), table);
        }
        definition_ref(&name)
    }

    /// Adds the settings of a dialect to the schema of a table. The table's own keys take precedence.
    fn add_settings(&self, table: &mut Value, dialect: Dialect) {
        for (name, setting) in dialect.all_settings(self.learned) {
            if table["properties"].get(name).is_none() {
                table["properties"][name] = with_description(&setting.hover_text, setting.hint.schema());
            }
        }
    }

    /// A table with the keys of a record.
    fn table(&mut self, record: &Record, context: SchemaContext, extra: &[&Field]) -> Value {
        let mut properties = Map::new();
        for field in record.fields.iter().chain(extra.iter().copied()) {
            // The name of a table of deployments decides which settings they have.
            let dialect = context.dialect.or_else(|| field.key.parse().ok().map(Dialect::Engine));
            properties.insert(field.key.to_owned(), self.field(field, SchemaContext { dialect, ..context }));
        }
        if !context.in_list {
            properties.insert(UNSET.key.to_owned(), self.unset());
        }
        let mut table = json!({
            "type": "object",
            "description": join_doc_lines(record.doc),
            "properties": properties,
            "additionalProperties": false,
        });
        let required = record.fields.iter().filter(|field| field.presence == Presence::Required);
        let required: Vec<&str> = required.map(|field| field.key).collect();
        if !required.is_empty() {
            // Any layer can have these keys, so editors offer them together but do not require them.
            table["x-taplo"] = json!({ "initKeys": required });
        }
        if context.in_list && !required.is_empty() {
            table["required"] = json!(required);
        }
        table
    }

    /// The schema of a key's value, with a description.
    fn field(&mut self, field: &Field, context: SchemaContext) -> Value {
        let mut value = self.shape(&(field.shape)(), context);
        if let Some((min, max)) = field.bounds {
            merge(&mut value, json!({ "minimum": min, "maximum": max }));
        }
        if value.get("$ref").is_some() {
            // JSON Schema draft 7 ignores keywords next to `$ref`, so wrap it before adding a description.
            value = json!({ "allOf": [value] });
        }
        with_description(&description(field), value)
    }

    /// The list of keys that a layer removes.
    fn unset(&mut self) -> Value {
        if !self.definitions.contains_key(UNSET.key) {
            let list = self.field(&UNSET, SchemaContext::default());
            self.definitions.insert(UNSET.key.to_owned(), list);
        }
        definition_ref(UNSET.key)
    }

    /// A table whose keys are names that the user chooses, such as `hosts`.
    fn named_entries_table(&mut self, item: &Shape, context: SchemaContext) -> Value {
        let with_ranges = [HostSpec::RECORD.expecting, NodeSpec::RECORD.expecting];
        let pattern = match item {
            Shape::Record(record) if with_ranges.contains(&record.expecting) => NAME_OR_RANGE_PATTERN,
            _ => NAME_PATTERN,
        };
        let item = self.shape(item, context);
        json!({
            "type": "object",
            "properties": { UNSET.key: self.unset() },
            "propertyNames": { "pattern": pattern },
            "additionalProperties": item,
        })
    }

    /// The `lints` table: a key for each group and for each lint. `item` is the shape of a level.
    fn lints(&mut self, item: &Shape, context: SchemaContext) -> Value {
        const LINTS: &str = "lints";
        if !self.definitions.contains_key(LINTS) {
            let level = self.shape(item, context);
            let mut properties = Map::new();
            for group in RuleGroup::iter() {
                let about = format!("Every lint of the group `{}`.", group.name());
                properties.insert(group.name().to_owned(), with_description(&about, level.clone()));
            }
            for rule in Rule::all().filter(|rule| rule.is_lint()) {
                let lint = with_description(&format!("{}.", rule.summary()), level.clone());
                properties.insert(rule.name.to_owned(), lint);
            }
            properties.insert(UNSET.key.to_owned(), self.unset());
            // As in `check`, a name that is no rule is accepted, because a release may have removed that rule.
            let fixed: Vec<&str> = Rule::all().filter(|rule| !rule.is_lint()).map(|rule| rule.name).collect();
            let table = json!({
                "type": "object",
                "properties": properties,
                "propertyNames": { "not": { "enum": fixed } },
                "additionalProperties": with_description("No rule has this name, so it has no effect.", level),
            });
            self.definitions.insert(LINTS.to_owned(), table);
        }
        definition_ref(LINTS)
    }

    /// The `sysctl` table. It refers to itself, because TOML reads a key such as `vm.swappiness` as nested tables.
    fn kernel_settings(&mut self) -> Value {
        let value = json!({ "anyOf": [{ "type": ["integer", "string"] }, definition_ref(KERNEL_SETTINGS)] });
        let table = json!({
            "type": "object",
            "properties": { UNSET.key: self.unset() },
            "additionalProperties": value,
        });
        self.definitions.insert(KERNEL_SETTINGS.to_owned(), table);
        definition_ref(KERNEL_SETTINGS)
    }
}

/// Adds a description. For `anyOf`, it goes into the first alternative, where editors look for it.
fn with_description(about: &str, mut schema: Value) -> Value {
    let mut described = json!({ "description": about });
    if let Some(first) = schema.get_mut("anyOf").and_then(|choices| choices.get_mut(0))
        && first.get("$ref").is_none()
    {
        merge(&mut described, first.take());
        *first = described;
        return schema;
    }
    merge(&mut described, schema);
    described
}

/// Derives a name from the record's description in messages: "a reference to a secret" becomes `reference-to-a-secret`.
/// The context adds prefixes, because the same record has another schema in a list, and for each dialect.
fn definition_name(record: &Record, context: SchemaContext) -> String {
    let words: Vec<&str> = record.expecting.split(' ').collect();
    let base_name = match words.as_slice() {
        ["a" | "an", rest @ ..] => rest.join("-"),
        all => all.join("-"),
    };
    let base_name = base_name.replace('\'', "");
    let list = if context.in_list { "listed-" } else { "" };
    match context.dialect {
        // The names of some records already contain the dialect.
        Some(dialect) if !base_name.starts_with(dialect.prefix()) => {
            format!("{list}{}-{base_name}", dialect.prefix())
        }
        _ => format!("{list}{base_name}"),
    }
}

fn contains_config(shape: &Shape) -> bool {
    match shape {
        Shape::Config => true,
        Shape::Record(record) | Shape::Profile(record) => {
            record.fields.iter().any(|field| contains_config(&(field.shape)()))
        }
        Shape::NameMap(item) | Shape::List(item) => contains_config(item),
        _ => false,
    }
}

/// Merges alternatives of different types into one schema, because editors show no descriptions inside `anyOf`. This
/// is safe because each keyword only applies to its own type.
fn any_of(schemas: &[Value]) -> Value {
    let mut types = Vec::new();
    let mut all = Map::new();
    for schema in schemas {
        let Some(keyword) = schema.get("type").and_then(Value::as_str) else {
            return json!({ "anyOf": schemas });
        };
        types.push(keyword);
        all.extend(schema.as_object().cloned().unwrap_or_default());
    }
    all["type"] = match types.as_slice() {
        [only] => json!(only),
        several => json!(several),
    };
    Value::Object(all)
}

fn form(form: &ScalarSyntax) -> Value {
    match *form {
        ScalarSyntax::Bool => json!({ "type": "boolean" }),
        ScalarSyntax::Integer(i64::MIN, i64::MAX) => json!({ "type": "integer" }),
        ScalarSyntax::Integer(min, i64::MAX) => json!({ "type": "integer", "minimum": min }),
        ScalarSyntax::Integer(min, max) => json!({ "type": "integer", "minimum": min, "maximum": max }),
        ScalarSyntax::Text(None) => json!({ "type": "string", "minLength": 1 }),
        ScalarSyntax::Text(Some(pattern)) => json!({ "type": "string", "pattern": pattern }),
        ScalarSyntax::Date => json!({ "type": "string", "format": "date" }),
    }
}

/// The description of a key in editors.
fn description(field: &Field) -> String {
    let mut text = join_doc_lines(field.doc);
    if field.presence == Presence::Required {
        text.push_str(" Required, in one of the layers.");
    }
    if let Shape::Keywords(words) = (field.shape)() {
        for (word, doc) in words.keywords {
            // Writing to a String cannot fail.
            let _ = write!(text, " `{word}`: {}", join_doc_lines(doc));
        }
    }
    text
}
