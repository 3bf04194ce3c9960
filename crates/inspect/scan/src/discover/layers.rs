//! Separates specs from their layers.
//!
//! `check specs/*.toml` also matches files that are only layers of other specs. Layers are incomplete, so they are
//! checked only as part of those specs.

use std::path::{Path, PathBuf};

use cachewright_compile::Compiled;
use cachewright_diagnostic::characters;
use cachewright_files::ConfinedReader;
use cachewright_model::spec::{FileReader, looks_like_spec};

use crate::glance::mentions_server;

/// The result of [`split_layers`].
#[derive(Default)]
pub struct SplitInputs {
    pub specs: Vec<PathBuf>,
    /// In the same order as `specs`.
    pub compiled: Vec<Compiled>,
    /// Each layer, with the specs that extend it.
    pub layers: Vec<(PathBuf, Vec<PathBuf>)>,
}

/// Splits compiled files into specs, and layers that one of those specs extends.
pub fn split_layers(inputs: Vec<(PathBuf, Compiled)>, files: &dyn FileReader) -> SplitInputs {
    let (paths, compiled): (Vec<_>, Vec<_>) = inputs.into_iter().unzip();
    let dependents = extended_by(&paths, &compiled, files);
    let mut split = SplitInputs::default();
    for ((path, compiled), dependents) in paths.iter().zip(compiled).zip(dependents) {
        if dependents.is_empty() {
            split.specs.push(path.clone());
            split.compiled.push(compiled);
        } else {
            split.layers.push((path.clone(), dependents.iter().map(|index| paths[*index].clone()).collect()));
        }
    }
    split
}

/// For each input that is only a layer, the indexes of the specs that extend it. Empty for all other inputs.
fn extended_by(inputs: &[PathBuf], compiled: &[Compiled], files: &dyn FileReader) -> Vec<Vec<usize>> {
    let real_paths: Vec<PathBuf> = inputs.iter().map(|path| files.canonical_path(path)).collect();
    let source_paths: Vec<Vec<PathBuf>> = compiled
        .iter()
        .map(|spec| spec.sources.iter().map(|source| files.canonical_path(Path::new(&source.name))).collect())
        .collect();
    // A spec extends each file that was read to compile it.
    let extends = |spec: usize, layer: usize| source_paths[spec].contains(&real_paths[layer]);

    let mut dependents: Vec<Vec<usize>> = vec![Vec::new(); inputs.len()];
    for layer in 0..inputs.len() {
        // Files that extend each other remain specs, so that the cycle is reported.
        let specs: Vec<usize> =
            (0..inputs.len()).filter(|spec| extends(*spec, layer) && !extends(layer, *spec)).collect();
        if specs.iter().any(|spec| compiled[layer].is_only_layer_of(&compiled[*spec])) {
            dependents[layer] = specs;
        }
    }

    // In a chain of layers, only the last one is a spec, so drop the dependents that are layers themselves.
    let is_spec = |index: &usize| dependents[*index].is_empty();
    dependents.iter().map(|indexes| indexes.iter().copied().filter(is_spec).collect()).collect()
}

/// Whether a file is really a spec. Baselines, facts and the files of other tools also have `format` or `extends`, but they
/// have no deployments.
pub fn is_spec(path: &Path, compiled: &Compiled, reader: &ConfinedReader) -> bool {
    if compiled.model.as_ref().is_some_and(|model| !model.deployments.is_empty()) {
        return true;
    }
    let is_spec_text = |name: &str, text: &str| {
        looks_like_spec(name, text)
            || text.lines().any(|line| {
                let starts_deployment = line.starts_with('[') && mentions_server(line);
                // After a syntax error, the layers with the deployments are not read.
                let extends_unread_layer =
                    compiled.model.is_none() && line.starts_with("extends") && line.contains(".toml");
                starts_deployment || extends_unread_layer
            })
    };
    // A spec that cannot be compiled has no sources, and must not pass for the file of another tool.
    if compiled.unreadable {
        return reader.read_bytes(path).is_err() || is_spec_text(&path.to_string_lossy(), &reader.peek(path));
    }
    compiled.sources.iter().any(|source| is_spec_text(&source.name, &characters::as_seen(&source.text)))
}
