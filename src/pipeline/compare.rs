//! Prepares the two sides of a comparison: two specs for `diff`, or one input before and after an `upgrade`.

use std::collections::BTreeMap;
use std::path::PathBuf;

use super::Compiled;
use super::existing::check_config_files;
use super::fix::{EditedFile, FixOutcome};
use super::input::Input;
use super::upgrade::{new_diagnostics, restrict_to_config_files, upgrade_edits};
use crate::change::{Diff, DiffSide, UpgradeDiagnostics, diff};
use crate::check::{Checked, is_model_rule};
use crate::diagnostic::Sources;
use crate::import::ExistingServer;
use crate::model::Model;
use crate::render::{Artifact, RenderError, RenderOptions, render_all};
use crate::servers::catalog::{Engine, Release, VersionRange};
use crate::spec::Date;

pub(crate) enum CompareError {
    Usage(String),
    /// Its diagnostics say why it cannot be rendered.
    InvalidSpec(Box<Compiled>),
    Render(Box<Compiled>, Vec<RenderError>),
}

pub(crate) struct RenderedSpec {
    pub(crate) sources: Sources,
    pub(crate) model: Checked<Model>,
    artifacts: Vec<Artifact>,
}

impl RenderedSpec {
    pub(crate) fn new(compiled: Compiled) -> Result<Self, CompareError> {
        let Some(model) = compiled.checked_model() else {
            return Err(CompareError::InvalidSpec(Box::new(compiled)));
        };
        match render_all(&model, &RenderOptions::default()) {
            Ok(artifacts) => Ok(RenderedSpec { sources: compiled.sources, model, artifacts }),
            Err(errors) => Err(CompareError::Render(Box::new(compiled), errors)),
        }
    }

    /// Renders a spec even if the rules of `check` reject it. Servers that already run on it must still be comparable.
    pub(crate) fn ignoring_rules(mut compiled: Compiled) -> Result<Self, CompareError> {
        compiled.diagnostics.retain_mut(|diagnostic| !is_model_rule(diagnostic.rule));
        Self::new(compiled)
    }

    pub(crate) fn as_diff_side(&self) -> DiffSide<'_> {
        DiffSide { model: &self.model, files: &self.artifacts }
    }
}

pub(crate) struct UpgradeRequest<'a> {
    /// The current release, for configuration files that do not state it.
    pub(crate) from: Option<Release>,
    /// The engine and version to upgrade to. Without an engine, each deployment keeps its own.
    pub(crate) to: (Option<Engine>, VersionRange),
    /// The deployments to upgrade. Empty means all of them.
    pub(crate) deployments: &'a [String],
}

/// An input before and after an upgrade, which was applied in memory.
pub(crate) struct UpgradePreview {
    /// `None` if the input already has the requested version.
    old: Option<RenderedSpec>,
    pub(crate) new: RenderedSpec,
    /// What `check` reports only after the upgrade.
    pub(crate) diagnostics: Vec<UpgradeDiagnostics>,
    pub(crate) edited_files: BTreeMap<PathBuf, EditedFile>,
}

impl UpgradeRequest<'_> {
    pub(crate) fn preview(&self, input: &mut Input, today: Date) -> Result<UpgradePreview, CompareError> {
        if !input.stack.servers.is_empty() {
            input.import_servers(self.from, today).map_err(CompareError::Usage)?;
        }
        let compiled = input.compile(today);
        let edits = upgrade_edits(&compiled, self.to, self.deployments).map_err(CompareError::Usage)?;
        if edits.is_empty() {
            let new = RenderedSpec::ignoring_rules(compiled)?;
            return Ok(UpgradePreview {
                old: None,
                new,
                diagnostics: Vec::new(),
                edited_files: BTreeMap::new(),
            });
        }
        let cannot_edit = || {
            CompareError::Usage(
                "cannot edit the spec: set `version` by hand, and use `cachewright diff`".to_owned(),
            )
        };
        let mut edited = input.edit(compiled, &edits, today).ok_or_else(cannot_edit)?;
        let diagnostics = if input.stack.servers.is_empty() {
            new_diagnostics(&edited.old.diagnostics, &edited.new)
        } else {
            input
                .stack
                .servers
                .iter()
                .flat_map(|server| self.new_server_diagnostics(&input.stack.sources, server, today))
                .collect()
        };
        let new =
            edited.without_unsupported_settings.or(edited.new.compiled.pop()).ok_or_else(cannot_edit)?;
        let old = RenderedSpec::ignoring_rules(edited.old)?;
        let mut new = RenderedSpec::ignoring_rules(new)?;
        if let Some(server) = input.stack.servers.first() {
            // The imported spec is not a file, so annotations go to the top of the configuration file.
            new.sources.rename(
                new.model.span.source,
                input.stack.sources.get(server.start_span().source).name.clone(),
            );
        }
        Ok(UpgradePreview { old: Some(old), new, diagnostics, edited_files: edited.new.files })
    }

    /// Checks the server's own files rather than the imported spec, so that diagnostics point into them.
    fn new_server_diagnostics(
        &self,
        sources: &Sources,
        server: &ExistingServer,
        today: Date,
    ) -> Vec<UpgradeDiagnostics> {
        let Some(current) = self.from.or(server.release.map(|release| release.value)) else {
            return Vec::new();
        };
        let (engine, versions) = self.to;
        let target = Release { engine: engine.unwrap_or(current.engine), versions };
        let check = |release| check_config_files(sources, server, Some(release), today);
        let upgraded = FixOutcome { compiled: vec![check(target)], ..FixOutcome::default() };
        let mut batches = new_diagnostics(&check(current).diagnostics, &upgraded);
        for batch in &mut batches {
            batch.diagnostics.retain_mut(|diagnostic| {
                diagnostic.owner = None;
                true
            });
        }
        batches
    }
}

impl UpgradePreview {
    /// What changes on the servers of the previewed input.
    pub(crate) fn diff(&self, input: &Input) -> Diff<'_> {
        let Some(old) = &self.old else { return Diff::default() };
        let (old, new) = (old.as_diff_side(), self.new.as_diff_side());
        if input.stack.servers.is_empty() {
            return diff(old, new);
        }
        // Existing servers do not run on rendered files.
        let mut diff = diff(DiffSide { files: &[], ..old }, DiffSide { files: &[], ..new });
        restrict_to_config_files(&mut diff, &input.stack.servers);
        diff
    }
}
