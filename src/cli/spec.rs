//! Loads the spec for a command that works on running servers.
//!
//! For `up` and `--local`, the spec is then rewritten to run on this machine: on loopback, with throw-away secrets and
//! the server binaries that are installed here.

use std::path::Path;

use cachewright_compile::silence::allow_lints;
use cachewright_compile::{Compiled, MainFile};
use cachewright_diagnostic::Rule;
use cachewright_files::{LocalSecrets, SecretsFileError};
use cachewright_model::spec::command_line;
use cachewright_model::{Checked, Model};
use cachewright_platforms::render_all;
use cachewright_render::{Artifact, RenderOptions};
use cachewright_up::{Binaries, Deviation, LocalFleet, compile};

use super::args::FileAccessArgs;
use super::exit::Exit;
use super::output::Output;
use crate::cli::clock::today;

/// Which errors keep a command from using a spec.
#[derive(Clone, Copy)]
pub(super) enum Strictness<'a> {
    /// Refuse a spec with any error, as `render` does, except for the findings of the `allowed` lints.
    NoErrors { allowed: &'a [&'static Rule] },
    /// Refuse a spec only for errors that are not lints, such as an invalid value. The findings of an accepted spec are
    /// not printed.
    AllowLints,
}

/// A compiled spec that a command can work with.
pub(super) struct LoadedSpec {
    pub(super) model: Checked<Model>,
    /// The findings and sources. Its model has been moved to the field above.
    pub(super) compiled: Compiled,
    /// Set if the model was rewritten to run on this machine, for `up` and `--local`.
    pub(super) local: Option<LocalFleet>,
    /// What the rewrite has changed.
    pub(super) deviations: Vec<Deviation>,
    /// The options with which another command loads the spec in the same way: `--allow-path` and `--local`.
    pub(super) options: Vec<String>,
    /// The findings from before the rewrite.
    original: Option<Compiled>,
    file: MainFile,
}

impl LoadedSpec {
    /// Compiles a spec, or prints its errors.
    pub(super) fn load(
        path: &Path,
        file_access: &FileAccessArgs,
        strictness: Strictness<'_>,
        output: &mut Output,
    ) -> Result<Self, Exit> {
        Self::from_file(MainFile::new(path, file_access.policy()), file_access, strictness, output)
    }

    pub(super) fn from_file(
        file: MainFile,
        file_access: &FileAccessArgs,
        strictness: Strictness<'_>,
        output: &mut Output,
    ) -> Result<Self, Exit> {
        let compiled = file.compile(today());
        let spec = Self::new(file, compiled, strictness, output)?;
        Ok(LoadedSpec { options: file_access.options(), ..spec })
    }

    /// Loads a spec for a command that changes nothing, and so ignores lints. `is_local` is its `--local` flag.
    pub(super) fn for_reading(
        path: &Path,
        file_access: &FileAccessArgs,
        is_local: bool,
        output: &mut Output,
    ) -> Result<Self, Exit> {
        let spec = Self::load(path, file_access, Strictness::AllowLints, output)?;
        if is_local { spec.into_running_local(output) } else { Ok(spec) }
    }

    /// Takes the checked model out of `compiled`, or prints the findings if `strictness` refuses the spec.
    fn new(
        file: MainFile,
        mut compiled: Compiled,
        strictness: Strictness<'_>,
        output: &mut Output,
    ) -> Result<Self, Exit> {
        let is_refused = match strictness {
            Strictness::NoErrors { allowed } => {
                allow_lints(&mut compiled, allowed);
                compiled.diagnostics.has_errors()
            }
            Strictness::AllowLints => false,
        };
        if !is_refused && let Some(model) = compiled.take_checked_model() {
            return Ok(LoadedSpec {
                model,
                compiled,
                local: None,
                deviations: Vec::new(),
                options: Vec::new(),
                original: None,
                file,
            });
        }
        output.print_diagnostics(&compiled);
        if !compiled.unreadable {
            output.eprint("no server was contacted: fix the errors in the spec first\n");
        }
        Err(Exit::Usage)
    }

    /// Rewrites the spec to run on this machine, and warns of each version that is not installed here.
    pub(super) fn into_local(self, output: &mut Output) -> Result<Self, Exit> {
        let fleet =
            LocalFleet::new(&self.model.name, self.path()).map_err(|error| output.usage_error(&error))?;
        let rewritten = compile::compile(
            &self.file.name,
            &self.file.reader,
            &self.model,
            &self.compiled.diagnostics,
            &fleet,
            &Binaries::find(),
            today(),
        )
        .map_err(|error| output.usage_error(&error))?;

        let mut version_notes: Vec<_> = rewritten.notes.iter().collect();
        version_notes.dedup_by_key(|note| (note.found, note.wanted));
        for note in version_notes {
            let wanted = note.wanted;
            let found = note.found.map_or_default(|found| found.to_string());
            output.eprint(format!(
                "warning: {wanted} is not installed on this machine, so {found} runs instead; to use {wanted}, {}\n",
                note.advice()
            ));
        }
        Ok(LoadedSpec {
            local: Some(fleet),
            deviations: rewritten.deviations,
            options: [self.options, vec!["--local".to_owned()]].concat(),
            original: Some(self.compiled),
            ..Self::new(self.file, rewritten.compiled, Strictness::AllowLints, output)?
        })
    }

    /// Like [`Self::into_local`], but fails unless `up` has started the servers.
    pub(super) fn into_running_local(self, output: &mut Output) -> Result<Self, Exit> {
        if LocalFleet::new(&self.model.name, self.path()).is_ok_and(|fleet| !fleet.exists()) {
            return Err(output.usage_error(format!(
                "the servers of {} are not running on this machine: start them with `{}`",
                self.path().display(),
                command_line("up", self.path(), [])
            )));
        }
        self.into_local(output)
    }

    /// Mentions `--local` if the real servers were out of reach, and those of `up` are running. Returns `exit` unchanged.
    pub(super) fn suggest_local(&self, exit: Exit, output: &mut Output) -> Exit {
        let runs_here = || LocalFleet::new(&self.model.name, self.path()).is_ok_and(|fleet| fleet.exists());
        if exit == Exit::Unchecked && self.local.is_none() && runs_here() {
            output.eprint(
                "note: to use the servers that `up` has started on this machine instead, add `--local`\n",
            );
        }
        exit
    }

    /// What `check` finds in the spec as it is written, also if it was rewritten for this machine.
    pub(super) fn as_written(&self) -> &Compiled {
        self.original.as_ref().unwrap_or(&self.compiled)
    }

    pub(super) fn path(&self) -> &Path {
        &self.file.name
    }

    /// The throw-away secrets of `up` for a rewritten spec, and otherwise the user's own.
    pub(super) fn secrets(&self, output: &mut Output) -> Result<LocalSecrets, SecretsFileError> {
        match &self.local {
            Some(local) => Ok(LocalSecrets::in_dir(local.secrets_dir())),
            None => read_secrets(output),
        }
    }

    pub(super) fn render(&self, output: &mut Output) -> Result<Vec<Artifact>, Exit> {
        render_all(&self.model, &RenderOptions::default())
            .map_err(|errors| super::render::print_errors(&errors, &self.compiled, output))
    }
}

/// Reads the user's secrets, and warns of lines in the secrets file that may not mean what they seem to.
pub(super) fn read_secrets(output: &mut Output) -> Result<LocalSecrets, SecretsFileError> {
    let secrets = LocalSecrets::read()?;
    for warning in secrets.warnings() {
        output.eprint(format!("warning: {warning}\n"));
    }
    Ok(secrets)
}
