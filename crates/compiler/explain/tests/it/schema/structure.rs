//! The schema only uses what editors understand. Tried with tombi 1.11.3 and taplo 0.9.3.

use serde_json::Value;

use super::validator::Schema;

/// Checks a schema and all that are nested in it.
fn assert_plain(schema: &Value, path: &str) {
    // With these, tombi warns about valid keys, or reports an unknown key without naming it.
    for keyword in ["if", "not", "oneOf", "patternProperties"] {
        assert!(schema.get(keyword).is_none(), "{path} has `{keyword}`");
    }
    // By default, tombi warns about every key that such a table does not list.
    if schema["type"] == "object" || schema.get("properties").is_some() {
        assert!(schema.get("additionalProperties").is_some(), "{path} lacks `additionalProperties`");
        // tombi checks each part on its own, so no part knows the keys of the others.
        assert!(
            schema.get("anyOf").or(schema.get("allOf")).is_none(),
            "{path} has its keys in several parts"
        );
    }
    for keyword in ["definitions", "properties"] {
        for (name, child) in schema[keyword].as_object().into_iter().flatten() {
            assert_plain(child, &format!("{path}/{keyword}/{name}"));
        }
    }
    for keyword in ["anyOf", "allOf"] {
        for child in schema[keyword].as_array().into_iter().flatten() {
            assert_plain(child, &format!("{path}/{keyword}"));
        }
    }
    for keyword in ["items", "additionalProperties"] {
        if let Some(child) = schema.get(keyword) {
            assert_plain(child, &format!("{path}/{keyword}"));
        }
    }
}

#[test]
fn each_table_lists_its_keys_in_one_place() {
    assert_plain(Schema::new().value_at(""), "#");
}
