//! What the laws run on.

use std::fs;
use std::path::{Path, PathBuf};

use cachewright_test_fleets::generated::{self, PLATFORMS};
use cachewright_test_fleets::spec_files::format_diagnostics;
use cachewright_test_servers::corpus::Corpus;
use cachewright_test_servers::files::{repo_path, temp_dir_with, tree};
use tempfile::TempDir;

/// A file or a directory that can be given to a command. Tests must not write next to it.
pub(super) struct Input {
    /// Such as `examples/minimal.toml`, `cases/compose-variables/compose.yaml`, `corpus/redis/a.conf` or `generated/3-sentinel-compose`.
    pub(super) name: String,
    /// Absolute.
    pub(super) path: PathBuf,
    /// Holds the file of a generated input.
    generated: Option<TempDir>,
}

impl Input {
    fn on_disk(name: String, path: PathBuf) -> Self {
        Self { name, path, generated: None }
    }

    /// An input that a test made: one file in a directory of its own.
    pub(super) fn generated(name: String, file_name: &str, text: &str) -> Self {
        let dir = temp_dir_with(&[(file_name, text)]);
        Self { name, path: dir.path().join(file_name), generated: Some(dir) }
    }

    /// The text of a generated input, for a failure's message, because its file is gone afterwards.
    pub(super) fn generated_text(&self) -> String {
        match self.generated {
            Some(_) => format!("\n{}", fs::read_to_string(&self.path).unwrap()),
            None => String::new(),
        }
    }
}

/// The specs among the examples and the cases, and the generated ones. Some have errors, or are only a layer.
pub(super) fn specs() -> Vec<Input> {
    let mut specs = specs_in("examples", &repo_path("examples"));
    specs.extend(specs_in("cases", &repo_path("tests/data/cases")));
    specs.extend(generated_specs());
    specs
}

fn specs_in(name: &str, dir: &Path) -> Vec<Input> {
    let mut specs = Vec::new();
    for (path, bytes) in tree(dir) {
        let is_toml = path.extension().is_some_and(|extension| extension == "toml");
        if is_toml && String::from_utf8_lossy(&bytes).lines().any(|line| line == "format = 1") {
            specs.push(Input::on_disk(format!("{name}/{}", path.display()), dir.join(path)));
        }
    }
    specs
}

/// Each generated fleet on each platform that has its topology.
pub(super) fn generated_specs() -> Vec<Input> {
    let mut specs = Vec::new();
    for (number, fleet) in generated::sample().iter().enumerate() {
        for platform in PLATFORMS {
            if let Some(text) = fleet.spec(platform) {
                let name = format!("generated/{number}-{}-{platform}", fleet.topology);
                specs.push(Input::generated(name, "spec.toml", &text));
            }
        }
    }
    specs
}

/// Other people's files among the examples and the cases: redis.conf, Compose files, manifests, units and so on.
pub(super) fn existing_files() -> Vec<Input> {
    let mut files = Vec::new();
    for (name, dir) in [("examples/existing", "examples/existing"), ("cases", "tests/data/cases")] {
        let dir = repo_path(dir);
        for path in tree(&dir).into_keys() {
            let extension = path.extension().and_then(|extension| extension.to_str());
            if matches!(extension, Some("conf" | "yaml" | "yml" | "service" | "tf")) {
                files.push(Input::on_disk(format!("{name}/{}", path.display()), dir.join(path)));
            }
        }
    }
    files
}

/// The files of these kinds in a corpus. Use it with `corpus_tests!`, which runs a law on both corpora.
pub(super) fn corpus_files(corpus: &Corpus, kinds: &[&str]) -> Vec<Input> {
    let input = |path: PathBuf| {
        let name = format!("corpus/{}", path.strip_prefix(&corpus.root).unwrap().display());
        Input::on_disk(name, path)
    };
    corpus.files(kinds).into_iter().map(|file| input(file.path)).collect()
}

/// Most laws say nothing about a spec with errors, so broken fleets would make them pass.
#[test]
fn generated_specs_have_no_errors() {
    super::assert_law(&generated_specs(), &[], |input| {
        let compiled = cachewright::compile_file(&input.path);
        if compiled.diagnostics.has_errors() { vec![format_diagnostics(&compiled)] } else { Vec::new() }
    });
}
