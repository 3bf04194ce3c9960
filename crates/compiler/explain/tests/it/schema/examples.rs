//! Every layer of every example satisfies the schema.

use std::path::{Path, PathBuf};

use cachewright_diagnostic::Rule;
use cachewright_lint::example::Example;
use cachewright_test_servers::files::repo_path;

use super::validator::{Schema, layer_as_json};

fn is_layer(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "toml" || extension == "json")
}

/// Every TOML and JSON file under `examples` and `templates/init`.
fn layers() -> Vec<PathBuf> {
    let mut dirs = vec![repo_path("examples"), repo_path("templates/init")];
    let mut layers = Vec::new();
    while let Some(dir) = dirs.pop() {
        for entry in std::fs::read_dir(dir).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                dirs.push(path);
            } else if is_layer(&path) {
                layers.push(path);
            }
        }
    }
    layers
}

#[test]
fn every_layer_satisfies_the_schema() {
    let schema = Schema::new();
    let layers = layers();
    assert!(layers.len() >= 11, "{layers:?}");
    for path in layers {
        let text = std::fs::read_to_string(&path).unwrap();
        let layer = layer_as_json(&path.to_string_lossy(), &text).unwrap();
        let errors = schema.errors(&layer);
        assert!(errors.is_empty(), "{}: {errors:#?}", path.display());
    }
}

#[test]
fn every_passing_example_of_a_rule_satisfies_the_schema() {
    let schema = Schema::new();
    for rule in Rule::offline().filter(|rule| !Example::failing(rule).spec.is_empty()) {
        let example = Example::passing(rule);
        let texts = example.layers.into_iter().chain([("shop.toml".to_owned(), example.spec)]);
        // An example's files can include templates, to which the schema does not apply.
        for (path, text) in texts.filter(|(path, _)| is_layer(Path::new(path))) {
            let errors = schema.errors(&layer_as_json(&path, &text).unwrap());
            assert!(errors.is_empty(), "{} {path}: {errors:#?}", rule.name);
        }
    }
}
