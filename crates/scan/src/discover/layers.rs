//! `check specs/*.toml` also matches files that are only layers of other specs. They are incomplete, so they are checked
//! only as part of those specs.

use std::path::{Path, PathBuf};

use cachewright_compile::Compiled;
use cachewright_model::spec::FileReader;

use crate::format::mentions_server;

#[derive(Default)]
pub struct SplitInputs {
    pub specs: Vec<PathBuf>,
    /// In the same order as `specs`.
    pub compiled: Vec<Compiled>,
    /// Each layer, with the specs that extend it.
    pub layers: Vec<(PathBuf, Vec<PathBuf>)>,
}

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
    let extends = |spec: usize, layer: usize| source_paths[spec].contains(&real_paths[layer]);
    // Files that extend each other remain specs, so that the cycle is reported.
    let dependents_of = |layer: usize| {
        let specs = (0..inputs.len()).filter(move |spec| extends(*spec, layer) && !extends(layer, *spec));
        if compiled[layer].looks_like_layer() { specs.collect() } else { Vec::new() }
    };
    let dependents: Vec<Vec<usize>> = (0..inputs.len()).map(dependents_of).collect();
    // In a chain of layers, only the last one is a spec.
    let is_spec = |index: &usize| dependents[*index].is_empty();
    dependents.iter().map(|indexes| indexes.iter().copied().filter(is_spec).collect()).collect()
}

/// Baselines, facts and the files of other tools also have `format` or `extends`, but they have no deployments.
pub fn is_spec(compiled: &Compiled) -> bool {
    // After a syntax error, the layers with the deployments are not read.
    let may_extend =
        |line: &str| compiled.model.is_none() && line.starts_with("extends") && line.contains(".toml");
    let starts_deployment = |line: &str| line.starts_with('[') && mentions_server(line);
    compiled.model.as_ref().is_some_and(|model| !model.deployments.is_empty())
        || compiled
            .sources
            .iter()
            .any(|source| source.text.lines().any(|line| starts_deployment(line) || may_extend(line)))
}
