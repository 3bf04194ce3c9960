//! The JSON Schema of a layer of a spec.
//!
//! It validates one file, which may be one of several layers, so no key is required. Everything that depends on
//! versions or other layers is left to `check`.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use serde_json::{Map, Value, json};

use super::layout::laid_out;
use super::modules;
use super::settings::Dialect;
use super::value_forms::{self, reference};
use crate::diagnostic::{Rule, RuleGroup};
use crate::servers::catalog::{Catalog, Engine};
use crate::spec::shape::{Field, Form as ScalarForm, Presence, Record, Shape, prose};
use crate::spec::{EXTENDS, NAME_PATTERN, Spec, UNSET, WatchSpec};

/// The name of the definition of a reference to a secret.
pub(super) const SECRET: &str = "reference-to-a-secret";
/// The name of a definition that nothing satisfies. `false` would mean the same, but editors based on taplo would
/// then mark the whole table. This marks only the entry, and they show its description.
pub(super) const NO_SUCH_KEY: &str = "no-such-key";
const TITLE: &str = "A layer of a cachewright spec";
const KERNEL_SETTINGS: &str = "kernel-settings";

/// The schema of a layer, as a text. It knows our own settings, and those that were learned.
pub fn schema(learned: &[Catalog]) -> String {
    let mut writer = Writer::default();
    for dialect in Dialect::ALL {
        writer.definitions.extend(dialect.definitions(&keys_beside(dialect), learned));
    }
    writer.definitions.extend(value_forms::definitions());
    let no_such_key = json!({ "not": { "description": "the table has no such key" } });
    writer.definitions.insert(NO_SUCH_KEY.to_owned(), no_such_key);
    let mut root = json!({
        "$schema": "http://json-schema.org/draft-07/schema#",
        "title": TITLE,
    });
    let table = writer.table(Spec::RECORD, Context::default(), &[&EXTENDS]);
    for part in [table, modules::in_profiles()] {
        merge(&mut root, part);
    }
    root["definitions"] = Value::Object(writer.definitions.into_iter().collect());
    laid_out(&root)
}

/// Whether a text is a schema from any version of cachewright.
pub fn is_schema(text: &[u8]) -> bool {
    serde_json::from_slice::<Value>(text).is_ok_and(|schema| schema["title"] == TITLE)
}

/// Adds the entries of one object to another.
fn merge(object: &mut Value, more: Value) {
    if let (Value::Object(object), Value::Object(more)) = (object, more) {
        object.extend(more);
    }
}

/// The context of a place in the spec.
#[derive(Debug, Clone, Copy, Default)]
struct Context {
    /// Whose settings `config` holds.
    dialect: Option<Dialect>,
    /// Whether it is in a list. Layers replace lists as a whole, so required keys are really required, and nothing
    /// can be unset.
    in_list: bool,
}

#[derive(Default)]
struct Writer {
    definitions: BTreeMap<String, Value>,
}

impl Writer {
    /// The schema for one place.
    fn shape(&mut self, shape: &Shape, context: Context) -> Value {
        match shape {
            Shape::Scalar(scalar) => any_of(&scalar.forms.iter().map(form).collect::<Vec<_>>()),
            Shape::Words(words) => {
                let (words, docs): (Vec<_>, Vec<_>) =
                    words.words.iter().map(|(word, doc)| (*word, prose(doc))).unzip();
                json!({ "enum": words, "x-taplo": { "docs": { "enumValues": docs } } })
            }
            Shape::Record(record) | Shape::OneKey(record) | Shape::WithSentinelSettings(record) => {
                self.record(shape, record, context)
            }
            Shape::List(item) => {
                let items = self.shape(item, Context { in_list: true, ..context });
                json!({ "type": "array", "items": items })
            }
            Shape::Names(item) => self.names(item, context),
            Shape::Lints(item) => self.lints(item, context),
            Shape::Config => reference(&context.dialect.unwrap_or(Dialect::Any).settings()),
            Shape::KernelSettings => self.kernel_settings(),
            Shape::Either(shapes) => {
                any_of(&shapes.iter().map(|shape| self.shape(shape, context)).collect::<Vec<_>>())
            }
        }
    }

    /// A reference to the definition of a record. Creates the definition if needed.
    fn record(&mut self, shape: &Shape, record: &'static Record, context: Context) -> Value {
        let context = Context { dialect: context.dialect.filter(|_| holds_config(shape)), ..context };
        let name = definition_name(record, context);
        if !self.definitions.contains_key(&name) {
            let mut table = self.table(record, context, &[]);
            match shape {
                Shape::OneKey(_) if context.in_list => {
                    merge(
                        &mut table,
                        json!({ "oneOf": [{ "required": ["env"] }, { "required": ["file"] }] }),
                    );
                }
                Shape::OneKey(_) => {
                    merge(&mut table, json!({ "not": { "required": ["env", "file"] } }));
                }
                Shape::WithSentinelSettings(_) => {
                    if let Value::Object(table) = &mut table {
                        table.remove("additionalProperties");
                    }
                    Dialect::Watch.offer_and_accept(&mut table);
                }
                _ => {}
            }
            merge(&mut table, modules::in_record(record, context.dialect));
            self.definitions.insert(name.clone(), table);
        }
        reference(&name)
    }

    /// A table with the keys of a record.
    fn table(&mut self, record: &Record, context: Context, more: &[&Field]) -> Value {
        let mut properties = Map::new();
        for field in record.fields.iter().chain(more.iter().copied()) {
            // The name of a table of deployments decides which settings they have.
            let dialect = context.dialect.or_else(|| dialect(field.key));
            properties.insert(field.key.to_owned(), self.field(field, Context { dialect, ..context }));
        }
        if !context.in_list {
            properties.insert(UNSET.key.to_owned(), self.unset());
        }
        let mut table = json!({
            "type": "object",
            "description": prose(record.doc),
            "properties": properties,
            "additionalProperties": reference(NO_SUCH_KEY),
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
    fn field(&mut self, field: &Field, context: Context) -> Value {
        let mut value = self.shape(&(field.shape)(), context);
        if let Some((min, max)) = field.bounds {
            merge(&mut value, json!({ "minimum": min, "maximum": max }));
        }
        if value.get("$ref").is_some() {
            // This draft ignores keywords next to a reference.
            value = json!({ "allOf": [value] });
        }
        described(&description(field), value)
    }

    /// The list of keys that a layer removes.
    fn unset(&mut self) -> Value {
        if !self.definitions.contains_key(UNSET.key) {
            let list = self.field(&UNSET, Context::default());
            self.definitions.insert(UNSET.key.to_owned(), list);
        }
        reference(UNSET.key)
    }

    fn names(&mut self, item: &Shape, context: Context) -> Value {
        let item = self.shape(item, context);
        json!({
            "type": "object",
            "properties": { UNSET.key: self.unset() },
            "propertyNames": { "pattern": NAME_PATTERN },
            "additionalProperties": item,
        })
    }

    fn lints(&mut self, item: &Shape, context: Context) -> Value {
        const LINTS: &str = "lints";
        if !self.definitions.contains_key(LINTS) {
            let level = self.shape(item, context);
            let mut properties = Map::new();
            for group in RuleGroup::iter() {
                let about = format!("Every lint of the group `{}`.", group.name());
                properties.insert(group.name().to_owned(), described(&about, level.clone()));
            }
            for rule in Rule::all().filter(|rule| rule.is_lint()) {
                let lint = described(&format!("{}.", rule.summary()), level.clone());
                properties.insert(rule.name.to_owned(), lint);
            }
            properties.insert(UNSET.key.to_owned(), self.unset());
            let table = json!({ "type": "object", "properties": properties, "additionalProperties": reference(NO_SUCH_KEY) });
            self.definitions.insert(LINTS.to_owned(), table);
        }
        reference(LINTS)
    }

    fn kernel_settings(&mut self) -> Value {
        let value = json!({ "anyOf": [{ "type": ["integer", "string"] }, reference(KERNEL_SETTINGS)] });
        let table = json!({
            "type": "object",
            "properties": { UNSET.key: self.unset() },
            "additionalProperties": value,
        });
        self.definitions.insert(KERNEL_SETTINGS.to_owned(), table);
        reference(KERNEL_SETTINGS)
    }
}

/// The keys of the language that share a table with settings.
fn keys_beside(dialect: Dialect) -> Vec<&'static str> {
    match dialect {
        Dialect::Watch => WatchSpec::RECORD.fields.iter().map(|field| field.key).collect(),
        _ => Vec::new(),
    }
}

/// The schema with its description in the first choice, where editors look for it.
fn described(about: &str, mut schema: Value) -> Value {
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

/// Which settings the tables under a key of the root have.
pub(super) fn dialect(key: &str) -> Option<Dialect> {
    let engine = Engine::ALL.into_iter().find(|engine| engine.name() == key).map(Dialect::Of);
    engine.or_else(|| (key == "sentinels").then_some(Dialect::Sentinel))
}

fn definition_name(record: &Record, context: Context) -> String {
    let words: Vec<&str> = record.what.split(' ').collect();
    let plain = match words.as_slice() {
        ["a" | "an", rest @ ..] => rest.join("-"),
        all => all.join("-"),
    };
    let plain = plain.replace('\'', "");
    let list = if context.in_list { "listed-" } else { "" };
    match context.dialect {
        // The names of some records already contain the dialect.
        Some(dialect) if !plain.starts_with(dialect.prefix()) => {
            format!("{list}{}-{plain}", dialect.prefix())
        }
        _ => format!("{list}{plain}"),
    }
}

/// Whether it contains a `config` table.
fn holds_config(shape: &Shape) -> bool {
    match shape {
        Shape::Config => true,
        Shape::Record(record) => record.fields.iter().any(|field| holds_config(&(field.shape)())),
        Shape::Names(item) | Shape::List(item) => holds_config(item),
        _ => false,
    }
}

/// A choice. Choices with different types are merged into one schema: other keywords only apply to their own type,
/// and editors only show descriptions outside of choices.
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

fn form(form: &ScalarForm) -> Value {
    match *form {
        ScalarForm::Bool => json!({ "type": "boolean" }),
        ScalarForm::Integer(i64::MIN, i64::MAX) => json!({ "type": "integer" }),
        ScalarForm::Integer(min, i64::MAX) => json!({ "type": "integer", "minimum": min }),
        ScalarForm::Integer(min, max) => json!({ "type": "integer", "minimum": min, "maximum": max }),
        ScalarForm::Text(None) => json!({ "type": "string", "minLength": 1 }),
        ScalarForm::Text(Some(pattern)) => json!({ "type": "string", "pattern": pattern }),
        ScalarForm::Date => json!({ "type": "string", "format": "date" }),
    }
}

/// The description of a key in editors.
fn description(field: &Field) -> String {
    let mut text = prose(field.doc);
    if field.presence == Presence::Required {
        text.push_str(" Required, in one of the layers.");
    }
    if let Shape::Words(words) = (field.shape)() {
        for (word, doc) in words.words {
            // Writing to a String cannot fail.
            let _ = write!(text, " `{word}`: {}", prose(doc));
        }
    }
    text
}
