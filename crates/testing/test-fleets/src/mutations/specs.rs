//! The specs to mutate, in memory, and how to compile them with a changed text.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use cachewright_compile::{Compiled, compile};
use cachewright_model::spec::{Date, FileReader};
use cachewright_test_servers::files::repo_path;

pub const TODAY: Date = time::macros::date!(2026 - 11 - 22);

/// A spec and its layers.
#[derive(Clone)]
pub struct Spec {
    pub main_path: &'static str,
    pub files: BTreeMap<String, String>,
}

/// The main file of each spec, and its layers.
const SPECS: [(&str, &[&str]); 9] = [
    ("examples/minimal.toml", &[]),
    ("examples/local/local.toml", &[]),
    ("examples/shop/staging.toml", &["examples/shop/base.toml"]),
    ("examples/shop/production.toml", &["examples/shop/base.toml", "examples/shop/hosts.json"]),
    ("examples/templates/shop.toml", &[]),
    ("templates/init/standalone.toml", &[]),
    ("templates/init/replicated.toml", &[]),
    ("templates/init/sentinel.toml", &[]),
    ("templates/init/memcached.toml", &[]),
];

/// The template directory of the only example that has custom templates.
const TEMPLATES: &str = "examples/templates/templates";

/// Reads the example specs and starters from the repository.
pub fn all() -> Vec<Spec> {
    let mut specs = Vec::new();
    for (main_path, layers) in SPECS {
        let mut files = BTreeMap::new();
        for path in layers.iter().copied().chain([main_path]) {
            files.insert(path.to_owned(), std::fs::read_to_string(repo_path(path)).unwrap());
        }
        specs.push(Spec { main_path, files });
    }
    specs
}

impl FileReader for Spec {
    fn read(&self, path: &Path) -> io::Result<String> {
        if let Some(text) = path.to_str().and_then(|path| self.files.get(path)) {
            return Ok(text.clone());
        }
        // Templates are not mutated, so they come from the disk.
        if path.starts_with(TEMPLATES)
            && let Ok(text) = std::fs::read_to_string(repo_path("").join(path))
        {
            return Ok(text);
        }
        Err(io::Error::other("No such file or directory"))
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        if dir != Path::new(TEMPLATES) {
            return Err(io::Error::other("No such file or directory"));
        }
        let names = ["motd.j2", "parts/header.j2", "targets.json.j2"];
        Ok(names.map(str::to_owned).into())
    }
}

impl Spec {
    pub fn compile(&self) -> Compiled {
        compile(Path::new(self.main_path), self, TODAY)
    }

    pub fn with_file(&self, path: &str, text: String) -> Spec {
        let mut spec = self.clone();
        spec.files.insert(path.to_owned(), text);
        spec
    }
}

/// Compiles a spec without layers.
pub fn compile_text(text: String) -> Compiled {
    let texts = BTreeMap::from([("a.toml".to_owned(), text)]);
    Spec { main_path: "a.toml", files: texts }.compile()
}
