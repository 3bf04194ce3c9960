//! Parses `CONFIG INFO` (Valkey 9.2 and later), which describes every setting. Based on valkey-io/valkey#3050 and its
//! documentation; not tested against a real server.

use std::collections::BTreeMap;

use cachewright_live::ClientError;
use cachewright_live::redis::RedisClient;
use cachewright_servers::catalog::FactTable;
use redis::Value;
use serde_json::json;

/// The server's own description of its settings, by name; empty if it does not have the command.
pub(crate) fn query(server: &mut RedisClient) -> Result<BTreeMap<String, FactTable>, ClientError> {
    match server.command(&["CONFIG", "INFO", "*"]) {
        Ok(Value::Array(settings)) => Ok(settings.iter().filter_map(parse_setting).collect()),
        Ok(_) | Err(ClientError::Rejected(_)) => Ok(BTreeMap::new()),
        Err(error) => Err(error),
    }
}

/// Parses a flat array of alternating field names and values.
fn parse_setting(setting: &Value) -> Option<(String, FactTable)> {
    let Value::Array(parts) = setting else { return None };
    let flags = list_field(parts, "flags");
    let words = list_field(parts, "values");
    let range = list_field(parts, "range");
    let kind = match (text(field(parts, "type")?)?, &range[..]) {
        ("bool", _) => json!("bool"),
        ("enum", _) if flags.contains(&"multi-arg") => json!({ "flags": words }),
        ("enum", _) => json!({ "enum": words }),
        ("numeric", [min, max]) => json!({ "integer": format!("{min}..{max}") }),
        _ => json!({ "text": {} }),
    };
    let mut fields = FactTable::from_iter([("kind".to_owned(), kind)]);
    if flags.contains(&"immutable") {
        fields.insert("runtime".to_owned(), false.into());
    }
    if flags.contains(&"protected") {
        fields.insert("protected".to_owned(), true.into());
    }
    if flags.contains(&"sensitive") {
        fields.insert("secret".to_owned(), true.into());
    }
    Some((text(field(parts, "name")?)?.to_owned(), fields))
}

/// The value that follows `name` in an array of alternating names and values.
fn field<'v>(parts: &'v [Value], name: &str) -> Option<&'v Value> {
    let (pairs, _) = parts.as_chunks::<2>();
    pairs.iter().find(|[field, _]| text(field) == Some(name)).map(|[_, value]| value)
}

/// The strings in a field that holds a list. Empty if there is no such field.
fn list_field<'v>(parts: &'v [Value], name: &str) -> Vec<&'v str> {
    match field(parts, name) {
        Some(Value::Array(items) | Value::Set(items)) => items.iter().filter_map(text).collect(),
        _ => Vec::new(),
    }
}

fn text(value: &Value) -> Option<&str> {
    match value {
        Value::BulkString(text) => std::str::from_utf8(text).ok(),
        Value::SimpleString(text) => Some(text),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Converts JSON arrays and strings to a RESP reply.
    fn value(json: &serde_json::Value) -> Value {
        match json {
            serde_json::Value::Array(items) => Value::Array(items.iter().map(value).collect()),
            other => Value::BulkString(other.as_str().unwrap().as_bytes().to_vec()),
        }
    }

    #[test]
    fn settings_are_typed_as_the_server_describes_them() {
        let read = |json| serde_json::to_value(parse_setting(&value(&json)).unwrap().1).unwrap();
        let words = json!(["name", "mode", "type", "enum", "flags", ["immutable"], "values", ["no", "yes"]]);
        assert_eq!(read(words), json!({ "kind": { "enum": ["no", "yes"] }, "runtime": false }));
        let number = json!(["name", "size", "type", "numeric", "flags", [], "range", ["0", "500"]]);
        assert_eq!(read(number), json!({ "kind": { "integer": "0..500" } }));
        let secret =
            json!(["name", "pass", "type", "string", "flags", ["sensitive", "protected"], "alias", ""]);
        assert_eq!(read(secret), json!({ "kind": { "text": {} }, "secret": true, "protected": true }));
    }
}
