//! Reads the environments of a git revision and of the working tree.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use cachewright_files::{AccessPolicy, ConfinedReader, Excludes};
use cachewright_model::spec::{Date, FileReader};

use super::environment::environments;
use super::not_compared::{Revision, has_uncompared_edit};
use super::outputs::{EditedOutput, edited_outputs};
use super::pairing::{EnvironmentPair, pair};
use crate::discover::discover;
use crate::input::InputError;
use crate::normalize;

/// The differences between a git revision and the working tree.
pub struct Revisions {
    pub environments: Vec<EnvironmentPair>,
    /// The files with edits that seem to be about a server, but that are not compared.
    pub unread: BTreeSet<PathBuf>,
    pub outputs: Vec<EditedOutput>,
    /// The files that git reports as changed, sorted.
    pub changed: Vec<PathBuf>,
}

impl Revisions {
    /// Reads the repository of the current directory. `only` keeps the environments that read this file, or one below it.
    ///
    /// Searches both revisions, sets the edits of rendered files aside, reads the environments, finds the edits that
    /// are not compared, and pairs the environments.
    ///
    /// # Errors
    /// If git does not know `base`, or nothing reads `only`.
    pub fn read(
        base: &str,
        only: Option<&Path>,
        policy: AccessPolicy<'_>,
        today: Date,
    ) -> Result<Self, InputError> {
        let readers = ConfinedReader::for_repository(base, policy).map_err(InputError::Revision)?;
        let [old_reader, reader] = &readers;
        let mut old = discover(old_reader, &[".".into()], &Excludes::default());
        let mut new = discover(reader, &[".".into()], &Excludes::default());
        old.read_templates(old_reader);
        new.read_templates(reader);
        let mut changed = old_reader.changed_files().map_err(InputError::Revision)?;
        changed.sort();

        // Edits of rendered files are reported by output directory, and not as edits of an environment.
        let old_outputs = std::mem::take(&mut old.output_dirs);
        let new_outputs = std::mem::take(&mut new.output_dirs);
        let output_dirs = old_outputs.iter().chain(&new_outputs).map(|dir| normalize(dir));
        let outputs = edited_outputs(output_dirs.clone().collect(), &changed, reader);
        changed.retain(|file| !output_dirs.clone().any(|dir| file.starts_with(dir)));

        let old_unread = std::mem::take(&mut old.unread);
        let new_unread = std::mem::take(&mut new.unread);
        let old = environments(old, &[], old_reader, today);
        // A spec that an edit has broken may no longer look like one, but must not count as deleted.
        let specs = old.iter().filter(|old| old.is_spec()).map(|old| old.path.clone());
        let former_specs: Vec<_> =
            specs.filter(|path| !reader.read_bytes(path).is_err_and(|error| error.is_not_found())).collect();
        new.found_specs.retain(|path| !former_specs.contains(path));
        new.found_specs.extend(former_specs.iter().cloned());
        let new = environments(new, &former_specs, reader, today);

        let before = Revision { reader: old_reader, environments: &old, unread: &old_unread };
        let after = Revision { reader, environments: &new, unread: &new_unread };
        let mut unread: BTreeSet<PathBuf> =
            changed.iter().filter(|file| has_uncompared_edit(file, &before, &after)).cloned().collect();
        let mut environments = pair(old, new, &readers);
        environments.retain(|pair| {
            let (environment, other_reader, other_unread) = match pair {
                EnvironmentPair::New(environment) => (environment, old_reader, &old_unread),
                EnvironmentPair::Deleted(environment) => (environment, reader, &new_unread),
                EnvironmentPair::Kept { .. } => return true,
            };
            if !environment.may_be_unseen_in(other_reader, other_unread, &changed) {
                return true;
            }
            let main_file = changed.iter().find(|file| **file == environment.path);
            unread.extend(main_file.or(changed.iter().find(|file| environment.has_file(file))).cloned());
            false
        });
        let mut revisions = Revisions { environments, unread, outputs, changed };
        if let Some(path) = only {
            revisions.select(path, reader)?;
        }
        Ok(revisions)
    }

    /// Keeps only what concerns the file or directory at `path`.
    fn select(&mut self, path: &Path, reader: &ConfinedReader) -> Result<(), InputError> {
        let real_path = std::path::absolute(path).map_err(Into::into).and_then(|path| reader.resolve(&path));
        let real_path = real_path.map_err(|error| InputError::Read { path: path.to_owned(), error })?;
        self.environments.retain(|pair| match pair {
            EnvironmentPair::New(environment) | EnvironmentPair::Deleted(environment) => {
                environment.depends_on(&real_path, reader)
            }
            EnvironmentPair::Kept { old, new } => {
                old.depends_on(&real_path, reader) || new.depends_on(&real_path, reader)
            }
        });
        self.unread.retain(|file| reader.canonical_path(file).starts_with(&real_path));
        self.outputs.retain(|output| reader.canonical_path(&output.dir).starts_with(&real_path));
        if self.environments.is_empty() && self.unread.is_empty() && self.outputs.is_empty() {
            return Err(InputError::NotInRepository(path.to_owned()));
        }
        Ok(())
    }
}
