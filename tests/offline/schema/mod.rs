//! The JSON Schema of specs and the language reference: the committed files match the code, every valid spec
//! satisfies the schema, and it refuses typos but nothing that `check` accepts.
//!
//! `UPDATE_DOCS=1 cargo test --test offline schema` updates the files.

mod accepted;
mod examples;
mod refused;
mod settings;
mod validator;

use std::path::Path;

use cachewright::report::reference;

fn is_written(path: &str, generated: &str) {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(path);
    if std::env::var_os("UPDATE_DOCS").is_some() {
        std::fs::write(&file, generated).unwrap();
    }
    let written = std::fs::read_to_string(&file).unwrap_or_default();
    let differs = written.lines().zip(generated.lines()).position(|(a, b)| a != b);
    assert!(written == generated, "{path} is old, from line {differs:?}; write it anew with UPDATE_DOCS=1");
}

#[test]
fn the_committed_schema_matches_the_declarations() {
    is_written("schemas/spec.schema.json", &reference::schema(&[]));
}

#[test]
fn the_language_reference_matches_the_declarations() {
    is_written("docs/language.md", &reference::markdown());
}
