//! The schema, used by an independent validator.

use jsonschema::{Draft, Validator};
use serde_json::{Map, Value, json};

/// The schema of a layer.
pub(crate) struct Schema {
    document: Value,
    validator: Validator,
}

impl Schema {
    pub(crate) fn new() -> Self {
        let document: Value = serde_json::from_str(&cachewright_explain::schema::schema(&[])).unwrap();
        jsonschema::draft7::meta::validate(&document).unwrap();
        Schema { validator: build_validator(&document), document }
    }

    /// Builds a validator for the subschema at `#/definitions/{pointer}`.
    pub(crate) fn validator_for_definition(&self, pointer: &str) -> Validator {
        assert!(
            self.document.pointer(&format!("/definitions/{pointer}")).is_some(),
            "no definition {pointer}"
        );
        let mut schema =
            json!({ "$schema": self.document["$schema"], "$ref": format!("#/definitions/{pointer}") });
        schema["definitions"] = self.document["definitions"].clone();
        build_validator(&schema)
    }

    /// The value at a JSON pointer.
    pub(crate) fn value_at(&self, pointer: &str) -> &Value {
        self.document.pointer(pointer).unwrap_or_else(|| panic!("nothing at {pointer}"))
    }

    /// The errors of a layer, each with its path.
    pub(crate) fn errors(&self, layer: &Value) -> Vec<String> {
        let shown = |error: jsonschema::ValidationError<'_>| format!("{}: {error}", error.instance_path());
        self.validator.iter_errors(layer).map(shown).collect()
    }

    pub(crate) fn accepts(&self, layer: &Value) -> bool {
        self.validator.is_valid(layer)
    }
}

fn build_validator(schema: &Value) -> Validator {
    jsonschema::options().with_draft(Draft::Draft7).should_validate_formats(true).build(schema).unwrap()
}

/// A layer as JSON, like editors pass it to validators: dates are strings. `None` if it cannot be read.
pub(crate) fn layer_as_json(path: &str, text: &str) -> Option<Value> {
    let is_json = std::path::Path::new(path).extension().is_some_and(|extension| extension == "json");
    if is_json { serde_json::from_str(text).ok() } else { Some(table(&text.parse().ok()?)) }
}

fn table(table: &toml::Table) -> Value {
    Value::Object(table.iter().map(|(key, value)| (key.clone(), to_json(value))).collect::<Map<_, _>>())
}

fn to_json(value: &toml::Value) -> Value {
    match value {
        toml::Value::String(text) => text.as_str().into(),
        toml::Value::Integer(number) => (*number).into(),
        toml::Value::Float(number) => (*number).into(),
        toml::Value::Boolean(flag) => (*flag).into(),
        toml::Value::Datetime(date) => date.to_string().into(),
        toml::Value::Array(items) => items.iter().map(to_json).collect(),
        toml::Value::Table(inner) => table(inner),
    }
}
