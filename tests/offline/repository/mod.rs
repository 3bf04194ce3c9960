//! `check` on a directory tree: what it finds, and how it says it.

mod discovery;
mod help;
mod noise;
mod redaction;
mod silencing;

use serde_json::Value;
use tempfile::TempDir;

use crate::support::cli::{Run, run_in};

/// A Compose file. Appended lines with four spaces of indentation belong to its server.
const COMPOSE: &str = "services:\n  kv:\n    image: redis:7.4\n";

struct Repository(TempDir);

impl Repository {
    fn new(files: &[(&str, &str)]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        for (name, text) in files {
            let path = dir.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }
        Repository(dir)
    }

    fn run(&self, args: &str) -> Run {
        run_in(self.0.path(), &args.split_whitespace().collect::<Vec<_>>())
    }

    fn json(&self, args: &str) -> Value {
        serde_json::from_str(&self.run(&format!("check --format json {args}")).out).unwrap()
    }

    /// One field of each entry of a list in the JSON document.
    fn column(&self, args: &str, list: &str, field: &str) -> Vec<Value> {
        self.json(args)[list].as_array().unwrap().iter().map(|entry| entry[field].clone()).collect()
    }
}
