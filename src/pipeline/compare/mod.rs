//! Prepares the two sides of a comparison: two inputs for `diff`, or one input before and after an `upgrade`.

mod existing;

pub(crate) use existing::StackComparison;

use std::collections::BTreeMap;
use std::path::PathBuf;

use super::Compiled;
use super::fix::EditedFile;
use super::input::Input;
use super::upgrade::{new_diagnostics, upgrade_edits};
use crate::change::{Diff, DiffSide, UpgradeDiagnostics, diff};
use crate::check::{Checked, is_model_rule};
use crate::diagnostic::Sources;
use crate::model::Model;
use crate::render::{Artifact, RenderError, RenderOptions, render_all};
use crate::servers::catalog::{Engine, Release, VersionRange};
use crate::spec::Date;

pub(crate) enum CompareError {
    Usage(String),
    /// Its diagnostics say why it cannot be rendered.
    InvalidSpec(Box<Compiled>),
    /// Its diagnostics say why an existing server refuses its configuration.
    DoesNotStart(Box<Compiled>),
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
    pub(crate) old: Option<RenderedSpec>,
    pub(crate) new: RenderedSpec,
    /// What `check` reports only after the upgrade.
    pub(crate) diagnostics: Vec<UpgradeDiagnostics>,
    pub(crate) edited_files: BTreeMap<PathBuf, EditedFile>,
}

impl UpgradeRequest<'_> {
    pub(crate) fn preview(&self, input: &Input, today: Date) -> Result<UpgradePreview, CompareError> {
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
        let diagnostics = new_diagnostics(&edited.old.diagnostics, &edited.new);
        let new =
            edited.without_unsupported_settings.or(edited.new.compiled.pop()).ok_or_else(cannot_edit)?;
        let old = RenderedSpec::ignoring_rules(edited.old)?;
        let new = RenderedSpec::ignoring_rules(new)?;
        Ok(UpgradePreview { old: Some(old), new, diagnostics, edited_files: edited.new.files })
    }
}

impl UpgradePreview {
    /// What changes on the servers.
    pub(crate) fn diff(&self) -> Diff<'_> {
        self.old.as_ref().map(|old| diff(old.as_diff_side(), self.new.as_diff_side())).unwrap_or_default()
    }
}
