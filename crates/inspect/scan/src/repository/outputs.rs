//! Finds the directories that `render` has written, the spec of each, and those that were edited since a git revision.
//!
//! Such a directory has a *manifest*: a file that records the name of its spec, and its layout.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use cachewright_files::{AccessPolicy, ConfinedReader, Excludes};
use cachewright_model::spec::{Date, FileReader};
use cachewright_render::output_dir::spec_and_layout;
use cachewright_render::{Layout, MANIFEST};

use super::compile_specs;
use crate::discover::discover;
use crate::discover::layers::SplitInputs;
use crate::input::InputError;
use crate::normalize;

/// The arguments of `render` that write a directory again.
#[derive(Clone)]
pub struct RenderedOutput {
    pub spec: PathBuf,
    pub dir: PathBuf,
    pub layout: Layout,
}

/// An output directory that differs from the base revision.
pub struct EditedOutput {
    pub dir: PathBuf,
    /// The name of its spec, and its layout. `None` if it no longer has a valid manifest.
    pub manifest: Option<(String, Layout)>,
    /// The changed files by their paths in it, with their new content unless they are gone.
    pub files: Vec<(String, Option<Vec<u8>>)>,
}

/// The output directories that have some of the `changed` files.
///
/// `dirs` are the output directories of both revisions. One that is removed with all of its files is left out.
pub(super) fn edited_outputs(
    dirs: BTreeSet<PathBuf>,
    changed: &[PathBuf],
    reader: &ConfinedReader,
) -> Vec<EditedOutput> {
    dirs.into_iter().filter_map(|dir| edited_output(dir, changed, reader)).collect()
}

fn edited_output(dir: PathBuf, changed: &[PathBuf], reader: &ConfinedReader) -> Option<EditedOutput> {
    let mut files = Vec::new();
    for path in changed {
        if let Ok(name) = path.strip_prefix(&dir) {
            files.push((name.to_string_lossy().into_owned(), reader.read_bytes(path).ok()));
        }
    }
    let listing = reader.listing.as_deref().unwrap_or_default();
    let exists = listing.iter().any(|path| path.starts_with(&dir));
    if !exists || files.is_empty() {
        return None;
    }
    // A manifest that is reached through a symlink is not listed. It belongs to another directory, with other edits.
    let has_manifest = listing.contains(&dir.join(MANIFEST));
    let manifest = if has_manifest { spec_and_layout(&reader.canonical_path(&dir)) } else { None };
    Some(EditedOutput { dir, manifest, files })
}

/// Why the spec of an output directory is not known.
#[derive(Debug, thiserror::Error)]
pub enum OutputError {
    #[error(transparent)]
    Search(InputError),
    #[error("cannot read {0}: run `cachewright render` for its directory again")]
    InvalidManifest(PathBuf),
    #[error("{dir} is the output of `{}`, but no valid spec below this directory has that name: run `cachewright check`, and remove the directory if its spec is gone", .name.escape_debug())]
    NoSpec { dir: PathBuf, name: String },
    #[error(
        "{dir} is the output of `{name}`, but several specs have that name: name the directory after its spec's file, or pass `SPEC -o DIR`"
    )]
    SeveralSpecs { dir: PathBuf, name: String },
    #[error(
        "cannot tell whether {dir} is the output of {spec}, because {other} also belongs to a spec with that name: name each \
         directory after its spec's file, pass `SPEC -o DIR`, or remove {dir} if its spec is gone"
    )]
    SeveralOutputs { dir: PathBuf, spec: PathBuf, other: PathBuf },
}

/// The output directories below the current one, unless git ignores them and does not track them.
pub fn find_outputs(policy: AccessPolicy<'_>, today: Date) -> Vec<Result<RenderedOutput, OutputError>> {
    let reader = ConfinedReader::for_inputs(&["."], policy);
    let found = discover(&reader, &[".".into()], &Excludes::default());
    let specs = compile_specs(found.found_specs, &[], &reader, today);
    let errors = found.errors.into_iter().map(|error| Err(OutputError::Search(error)));
    let outputs: Vec<_> = found.output_dirs.into_iter().map(|dir| find_spec(dir, &specs)).collect();
    let matched: Vec<RenderedOutput> = outputs.iter().flatten().cloned().collect();
    errors.chain(outputs.into_iter().map(|output| reject_if_contested(output?, &matched))).collect()
}

/// Fails if another directory has as good a claim to the same spec. Environments can share a name, so once `prod.toml` is
/// deleted, `out/prod` would otherwise pass for an output of `staging.toml`, and get its files.
fn reject_if_contested(
    output: RenderedOutput,
    all: &[RenderedOutput],
) -> Result<RenderedOutput, OutputError> {
    let nearness = shared_components(&output.spec, &output.dir);
    let rival = all.iter().find(|other| {
        let is_same_output = other.spec == output.spec && other.layout == output.layout;
        // Two directories that are both named after the spec are simply two copies.
        let has_claim = nearness == 0 || shared_components(&other.spec, &other.dir) > nearness;
        other.dir != output.dir && is_same_output && has_claim
    });
    match rival {
        Some(other) => {
            Err(OutputError::SeveralOutputs { dir: output.dir, spec: output.spec, other: other.dir.clone() })
        }
        None => Ok(output),
    }
}

/// Finds the spec that an output directory was rendered from, by the name in its manifest.
fn find_spec(dir: PathBuf, specs: &SplitInputs) -> Result<RenderedOutput, OutputError> {
    // Normalizing `.` would leave an empty path.
    let dir = if dir.file_name().is_some() { normalize(&dir) } else { dir };
    let (name, layout) =
        spec_and_layout(&dir).ok_or_else(|| OutputError::InvalidManifest(dir.join(MANIFEST)))?;
    let mut candidates = Vec::new();
    let mut unreadable = Vec::new();
    for (path, spec) in specs.specs.iter().zip(&specs.compiled) {
        match &spec.model {
            Some(model) if model.name == name => candidates.push(path.as_path()),
            Some(_) => {}
            None => unreadable.push(path.as_path()),
        }
    }
    // A spec that cannot be read may have this name too. If it is nearer than the others, `render` must show its errors,
    // and not fill its directory from another spec.
    let best = candidates.iter().map(|spec| shared_components(spec, &dir)).max().unwrap_or(0);
    candidates.extend(unreadable.into_iter().filter(|spec| shared_components(spec, &dir) > best));
    match nearest(&candidates, &dir)[..] {
        [] => Err(OutputError::NoSpec { dir, name }),
        [spec] => Ok(RenderedOutput { spec: spec.to_owned(), dir, layout }),
        _ => Err(OutputError::SeveralSpecs { dir, name }),
    }
}

/// The specs whose paths have the most components in common with `dir`: `out/prod` belongs to `prod.toml` or
/// `prod/shop.toml`. A manifest only has the name of its spec, and environments can share a name.
fn nearest<'p>(specs: &[&'p Path], dir: &Path) -> Vec<&'p Path> {
    let most = specs.iter().map(|spec| shared_components(spec, dir)).max();
    specs.iter().copied().filter(|spec| Some(shared_components(spec, dir)) == most).collect()
}

fn shared_components(spec: &Path, dir: &Path) -> usize {
    spec.with_extension("").iter().filter(|component| dir.iter().any(|other| other == *component)).count()
}
