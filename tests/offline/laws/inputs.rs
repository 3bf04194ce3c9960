//! The inputs that the laws run on: specs and existing files from the examples, the cases, a corpus and generated fleets.
//!
//! The cases in `tests/data/cases` come from bug reports. A corpus is a collection of public configuration files. A
//! generated fleet is a random deployment that can be written as a spec for each platform.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use cachewright::{RenderOptions, compile_file, render_all};
use cachewright_render::MANIFEST;
use cachewright_test_fleets::generated::{self, PLATFORMS};
use cachewright_test_fleets::spec_files::format_diagnostics;
use cachewright_test_servers::corpus::Corpus;
use cachewright_test_servers::files::{repo_path, tree, write};
use cachewright_test_servers::sampling::is_sampled;
use tempfile::TempDir;

/// A file or a directory that can be given to a command. Tests must not write next to it.
pub(super) struct Input {
    /// Such as `examples/minimal.toml`, `cases/compose-variables/compose.yaml`, `corpus/redis/a.conf` or `generated/3-sentinel-compose`.
    pub(super) name: String,
    /// Absolute.
    pub(super) path: PathBuf,
    /// Holds the files of a generated input.
    generated: Option<TempDir>,
}

impl Input {
    fn on_disk(name: String, path: PathBuf) -> Self {
        Self { name, path, generated: None }
    }

    /// An input that a test made: one file in a directory of its own.
    pub(super) fn generated(name: String, file_name: &str, text: &str) -> Self {
        Self::with_files(name, &[(file_name, text)])
    }

    /// Writes several files into a new directory. The input is the first of them.
    pub(super) fn with_files(name: String, files: &[(&str, &str)]) -> Self {
        let bytes = files.iter().map(|(path, text)| (PathBuf::from(path), text.as_bytes().to_vec()));
        Self::in_temp_dir(name, Path::new(files[0].0), bytes)
    }

    fn in_temp_dir(name: String, path: &Path, files: impl IntoIterator<Item = (PathBuf, Vec<u8>)>) -> Self {
        let dir = tempfile::tempdir().unwrap();
        // Compose names a project after its directory, so two copies need the same one.
        let root = dir.path().join("shop");
        for (path, bytes) in files {
            write(&root.join(path), &bytes, 0o644);
        }
        Self { name, path: root.join(path), generated: Some(dir) }
    }

    pub(super) fn text(&self) -> String {
        String::from_utf8_lossy_owned(fs::read(&self.path).unwrap())
    }

    pub(super) fn file_name(&self) -> &str {
        self.path.file_name().unwrap().to_str().unwrap()
    }

    /// A copy of the input with new content. The files beside it are copied too, because it may refer to them.
    pub(super) fn with_text(&self, text: &str) -> Self {
        let mut files = self.neighbours();
        files.insert(self.file_name().into(), text.into());
        Self::in_temp_dir(self.name.clone(), Path::new(self.file_name()), files)
    }

    /// A copy in which a text is replaced, also in the files beside it. `None` if none of them has the text.
    pub(super) fn replaced(&self, from: &str, to: &str) -> Option<Self> {
        let mut files = self.neighbours();
        let mut is_changed = false;
        for bytes in files.values_mut() {
            let text = String::from_utf8_lossy(bytes).into_owned();
            if text.contains(from) {
                *bytes = text.replace(from, to).into_bytes();
                is_changed = true;
            }
        }
        is_changed.then(|| Self::in_temp_dir(self.name.clone(), Path::new(self.file_name()), files))
    }

    /// All files in the input's directory. For a corpus only the input itself, because its files are unrelated.
    fn neighbours(&self) -> BTreeMap<PathBuf, Vec<u8>> {
        if self.name.starts_with("corpus/") {
            return BTreeMap::from([(self.file_name().into(), fs::read(&self.path).unwrap())]);
        }
        tree(self.path.parent().unwrap())
    }

    /// What `render` writes for a spec, as files that someone else could have written: the Compose file, the Terraform
    /// file, or the whole directory. `None` if the spec has errors, or if no command reads its output.
    pub(super) fn rendered(&self) -> Option<Self> {
        let model = compile_file(&self.path).checked_model()?;
        let mut files = render_all(&model, &RenderOptions::default()).unwrap();
        files.retain(|file| file.path != MANIFEST);
        let main = ["compose.yaml", "elasticache.tf", "kustomization.yaml"]
            .into_iter()
            .find(|name| files.iter().any(|file| file.path == *name))?;
        // For Kubernetes, the input is the whole directory.
        let path = Path::new(if main == "kustomization.yaml" { "" } else { main });
        let files = files.iter().map(|file| (PathBuf::from(&file.path), file.bytes.to_vec()));
        Some(Self::in_temp_dir(format!("rendered/{}", self.name), path, files))
    }

    /// The text of a generated input, for a failure's message, because its file is gone afterwards.
    pub(super) fn generated_text(&self) -> String {
        if self.generated.is_some() && !self.name.starts_with("rendered/") {
            return format!("\n{}", self.text());
        }
        String::new()
    }
}

/// One of every `one_in` items, or all of them in a long run.
pub(super) fn sample<T>(items: impl IntoIterator<Item = T>, one_in: usize) -> Vec<T> {
    let numbered = items.into_iter().enumerate();
    numbered.filter(|(number, _)| is_sampled(*number, one_in, 0)).map(|(_, item)| item).collect()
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

/// One in `one_in` of the generated specs, rendered as Compose files, manifests or Terraform.
pub(super) fn generated_files(one_in: usize) -> Vec<Input> {
    sample(generated_specs(), one_in).iter().filter_map(Input::rendered).collect()
}

/// The directories of the cases that have only configuration files, of several servers, and a sentinel or replica among them.
pub(super) fn cases_with_several_files() -> Vec<Input> {
    let mut cases = Vec::new();
    for entry in fs::read_dir(repo_path("tests/data/cases"))
        .unwrap()
        .map(Result::unwrap)
        .filter(|entry| entry.path().is_dir())
    {
        let files = tree(&entry.path());
        let texts: Vec<_> = files
            .iter()
            .filter(|(path, _)| is_loose_file(path))
            .map(|(_, bytes)| String::from_utf8_lossy(bytes))
            .collect();
        let has_peers =
            texts.iter().any(|text| text.contains("replicaof") || text.contains("sentinel monitor"));
        if texts.len() > 1
            && has_peers
            && files.keys().all(|path| path.extension().is_none_or(|end| end != "yaml"))
        {
            cases.push(Input::on_disk(format!("cases/{}", entry.file_name().display()), entry.path()));
        }
    }
    cases
}

/// Whether a file of a case is the configuration of a server, and not its corrected twin.
pub(super) fn is_loose_file(path: &Path) -> bool {
    path.extension().is_some_and(|end| end == "conf") && !path.starts_with("fixed")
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
    let mut inputs = Vec::new();
    for file in corpus.files(kinds) {
        let name = format!("corpus/{}", file.path.strip_prefix(&corpus.root).unwrap().display());
        inputs.push(Input::on_disk(name, file.path));
    }
    inputs
}

/// Most laws say nothing about a spec with errors, so broken fleets would make them pass.
#[test]
fn generated_specs_have_no_errors() {
    super::assert_law(&generated_specs(), &[], |input| {
        let compiled = compile_file(&input.path);
        if compiled.diagnostics.has_errors() { vec![format_diagnostics(&compiled)] } else { Vec::new() }
    });
}
