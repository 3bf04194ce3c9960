//! `cachewright drift` for several specs, or for all specs in a directory.

use std::path::{Path, PathBuf};

use cachewright_check::find_specs;
use cachewright_files::ConfinedReader;
use cachewright_live::select;

use super::{DriftArgs, Selection, run_with_specs};
use crate::cli::clock::today;
use crate::cli::exit::Exit;
use crate::cli::output::Output;
use crate::cli::spec::LoadedSpec;

/// The specs of a run, and the selectors that follow them. `None` if `first` is the only spec.
pub(super) fn specs<'a>(
    args: &'a DriftArgs,
    first: &Path,
) -> anyhow::Result<Option<(Vec<PathBuf>, &'a [String])>> {
    // A deployment can have the name of a directory, but not that of a TOML file.
    let is_spec = |word: &&String| Path::new(word).extension().is_some_and(|extension| extension == "toml");
    let (others, selectors) = args.selectors.split_at(args.selectors.iter().take_while(is_spec).count());
    if others.is_empty() && !first.is_dir() {
        return Ok(None);
    }
    anyhow::ensure!(
        args.baseline.is_none() && args.write_baseline.is_none(),
        "a baseline belongs to one spec: run `drift` for each spec that has one"
    );
    let mut paths = vec![first.to_owned()];
    paths.extend(others.iter().map(PathBuf::from));
    let specs = find_specs(&ConfinedReader::for_inputs(&paths, args.file_access.policy()), &paths, today());
    anyhow::ensure!(!specs.is_empty(), "found no spec in {}", first.display());
    Ok(Some((specs, selectors)))
}

/// No server is contacted unless all specs can be loaded.
pub(super) fn run(args: &DriftArgs, paths: &[PathBuf], selectors: &[String], output: &mut Output) -> Exit {
    let load = |path: &PathBuf| LoadedSpec::for_reading(path, &args.file_access, args.local, output);
    let specs = match paths.iter().map(load).collect::<Result<Vec<_>, _>>() {
        Ok(specs) => specs,
        Err(exit) => return exit,
    };
    // A selector must fit one of the specs. The others are left out.
    let select = |spec: &LoadedSpec, selector: &String| {
        select::nodes(&spec.model, std::slice::from_ref(selector)).map(drop)
    };
    for selector in selectors {
        if specs.iter().all(|spec| select(spec, selector).is_err())
            && let Err(error) = select(&specs[0], selector)
        {
            return output.usage_error(&error);
        }
    }
    let mut selections = Vec::new();
    for spec in &specs {
        let own: Vec<String> =
            selectors.iter().filter(|selector| select(spec, selector).is_ok()).cloned().collect();
        if selectors.is_empty() || !own.is_empty() {
            selections.push(Selection {
                spec,
                selectors: own,
                environment: Some(spec.path().to_string_lossy().into_owned()),
            });
        }
    }
    run_with_specs(args, &selections, output)
}
