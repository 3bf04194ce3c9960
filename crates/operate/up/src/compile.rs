//! Compiles a spec for the fleet that `up` runs on this machine.

use std::collections::BTreeSet;
use std::path::Path;

use cachewright_compile::{Compiled, compile_layers};
use cachewright_diagnostic::{Diagnostics, Level};
use cachewright_model::spec::{Date, FileReader, Layers};
use cachewright_model::{Model, spec};

use super::deviation::deviations;
use super::modules;
use super::rewrite::check_confined;
use crate::{Binaries, Deviation, LocalError, LocalFleet, VersionNote};

/// A spec that was rewritten to run on this machine.
pub struct LocalSpec {
    pub compiled: Compiled,
    /// The groups that run another version than they declare.
    pub notes: Vec<VersionNote>,
    /// The other differences from production.
    pub deviations: Vec<Deviation>,
}

/// Loads the spec at `path` again, rewrites it for `fleet` and compiles the result. `model` and `findings` are from the
/// spec as it is written. Fails if an engine is not installed in any version.
pub fn compile(
    path: &Path,
    reader: &dyn FileReader,
    model: &Model,
    findings: &Diagnostics,
    fleet: &LocalFleet,
    binaries: &Binaries,
    today: Date,
) -> Result<LocalSpec, LocalError> {
    let notes = binaries.differences(model);
    let missing: Vec<_> = notes.iter().filter(|note| note.found.is_none()).cloned().collect();
    if !missing.is_empty() {
        return Err(LocalError::NotInstalled(missing));
    }
    fleet.check_addresses(model)?;

    let mut diagnostics = Diagnostics::default();
    let mut layers: Layers = spec::load(path, reader, &mut diagnostics);
    fleet.rewrite(&mut layers.root, model, binaries)?;
    let compiled = compile_layers(layers, diagnostics, Some(reader), today, |_| ());
    if let Some(local) = &compiled.model {
        check_confined(local, fleet)?;
        fleet.create_memcached_logins(local)?;
    }

    // Without its modules, a spec that uses their settings, commands or types has errors that it lacks in production.
    let missing: BTreeSet<String> = model.deployments.iter().flat_map(modules::missing).collect();
    let has_new_errors = compiled
        .diagnostics
        .iter()
        .any(|found| found.level == Level::Error && !findings.iter().any(|known| known.rule == found.rule));
    if !missing.is_empty() && has_new_errors {
        return Err(LocalError::MissingModules(missing.into_iter().collect()));
    }

    // Without a model, the diagnostics say why nothing can start.
    let deviations = compiled.model.as_ref().map_or_default(|local| deviations(model, findings, local));
    Ok(LocalSpec { compiled, notes, deviations })
}
