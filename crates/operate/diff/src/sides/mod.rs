//! Prepares the two sides of a comparison: two inputs for `diff`, or one input before and after an `upgrade`.

mod existing;

use std::collections::BTreeMap;
use std::path::PathBuf;

use cachewright_change::safeguards::lint_subject;
use cachewright_compile::Compiled;
use cachewright_compile::fix::EditedFile;
use cachewright_diagnostic::{Diagnostics, Sources};
use cachewright_lint::is_model_rule;
use cachewright_model::spec::Date;
use cachewright_model::{Checked, Model};
use cachewright_platforms::render_all;
use cachewright_render::{Artifact, RenderError, RenderOptions};
use cachewright_scan::existing::FleetError;
use cachewright_scan::input::{Input, InputError};
use cachewright_servers::catalog::{Engine, Release, VersionRange};

pub use self::existing::StackComparison;
use crate::report::DiffReport;
pub use crate::upgrade::UpgradeError;
use crate::upgrade::{new_diagnostics, upgrade_edits};
use crate::{Diff, DiffSide, FindingState, Findings, diff};

/// Why the two sides of a comparison could not be prepared.
pub enum CompareError {
    Input(InputError),
    Fleet(FleetError),
    Upgrade(UpgradeError),
    /// Its diagnostics say why it cannot be rendered.
    InvalidSpec(Box<Compiled>),
    /// Its diagnostics say why an existing server refuses its configuration.
    DoesNotStart(Box<Compiled>),
    Render(Box<Compiled>, Vec<RenderError>),
}

/// A valid spec with the files that it renders.
pub struct RenderedSpec {
    pub sources: Sources,
    pub model: Checked<Model>,
    artifacts: Vec<Artifact>,
}

impl RenderedSpec {
    pub fn new(compiled: Compiled) -> Result<Self, CompareError> {
        let Some(model) = compiled.checked_model() else {
            return Err(CompareError::InvalidSpec(Box::new(compiled)));
        };
        match render_all(&model, &RenderOptions::default()) {
            Ok(artifacts) => Ok(RenderedSpec { sources: compiled.sources, model, artifacts }),
            Err(errors) => Err(CompareError::Render(Box::new(compiled), errors)),
        }
    }

    /// Renders a spec even if the rules of `check` reject it. Servers that already run on it must still be comparable.
    pub fn ignoring_rules(mut compiled: Compiled) -> Result<Self, CompareError> {
        compiled.diagnostics.retain_mut(|diagnostic| !is_model_rule(diagnostic.rule));
        Self::new(compiled)
    }

    /// The same spec before it existed, or after it was deleted.
    pub(crate) fn without_servers(&self) -> Self {
        let model = Model::new(self.model.name.clone(), self.model.span);
        let model = Checked::new(model, &Diagnostics::default()).expect("there are no errors");
        RenderedSpec { sources: self.sources.clone(), model, artifacts: Vec::new() }
    }

    /// The report of a `diff` that leads from `old` to this spec.
    pub fn report<'a>(&'a self, old: &RenderedSpec, diff: Diff<'a>) -> DiffReport<'a> {
        let steps = cachewright_plan::for_diff(old.as_diff_side(), self.as_diff_side());
        DiffReport {
            edited_lines: None,
            diff,
            is_spec: true,
            steps,
            model: &self.model,
            sources: &self.sources,
            default_span: self.model.span,
        }
    }

    pub fn as_diff_side(&self) -> DiffSide<'_> {
        DiffSide { model: &self.model, files: &self.artifacts }
    }
}

/// Two states of a spec.
pub struct SpecComparison {
    old: RenderedSpec,
    new: RenderedSpec,
    findings: Vec<Findings>,
}

/// The side of a [`SpecComparison`] that cannot be rendered, and why.
pub enum InvalidSide {
    Old(CompareError),
    New(CompareError),
}

impl SpecComparison {
    /// `old` is `None` for a spec that is new. The old spec is compared even if rules reject it, because servers may
    /// already run on it.
    pub fn new(mut old: Option<Compiled>, new: Compiled) -> Result<Self, InvalidSide> {
        let findings = Findings::of_spec(old.as_ref(), &new);
        // An old file that cannot be read is reported before any error in the new spec.
        if let Some(old) = old.take_if(|old| old.unreadable) {
            return Err(InvalidSide::Old(CompareError::InvalidSpec(Box::new(old))));
        }
        let new = RenderedSpec::new(new).map_err(InvalidSide::New)?;
        let old = match old {
            Some(old) => RenderedSpec::ignoring_rules(old).map_err(InvalidSide::Old)?,
            None => new.without_servers(),
        };
        Ok(SpecComparison { old, new, findings })
    }

    /// Compares a spec that was deleted with an empty one, so that all of its servers show as removed.
    pub(crate) fn deleted(old: Compiled) -> Result<Self, InvalidSide> {
        let old = RenderedSpec::ignoring_rules(old).map_err(InvalidSide::Old)?;
        Ok(SpecComparison { new: old.without_servers(), old, findings: Vec::new() })
    }

    pub fn report(&self) -> DiffReport<'_> {
        let mut changes = diff(self.old.as_diff_side(), self.new.as_diff_side());
        // A finding that is now silenced says more than the entry in `lints` that silences it.
        let silenced = self.findings.iter().filter(|findings| findings.state == FindingState::Silenced);
        for finding in silenced.flat_map(|findings| findings.diagnostics.iter()) {
            changes.deployments.retain(|(_, change)| change.subject != lint_subject(finding.rule.name));
        }
        let mut diagnostics = self.findings.clone();
        // An old error only matters if there is something to apply.
        if changes.is_empty() {
            diagnostics.retain(|findings| findings.state != FindingState::Remaining);
        }
        self.new.report(&self.old, Diff { diagnostics, ..changes })
    }
}

/// What the user has asked `upgrade` to do.
pub struct UpgradeRequest<'a> {
    /// The current release, for configuration files that do not state it.
    pub from: Option<Release>,
    /// The engine and version to upgrade to. Without an engine, each deployment keeps its own.
    pub to: (Option<Engine>, VersionRange),
    /// The deployments to upgrade. Empty means all of them.
    pub deployments: &'a [String],
}

/// An input before and after an upgrade, which was applied in memory.
pub struct UpgradePreview {
    /// `None` if the input already has the requested version.
    pub old: Option<RenderedSpec>,
    pub new: RenderedSpec,
    /// What `check` reports only after the upgrade.
    pub diagnostics: Vec<Findings>,
    pub edited_files: BTreeMap<PathBuf, EditedFile>,
}

impl UpgradeRequest<'_> {
    /// Upgrades a spec in memory, and renders it before and after. No file is written.
    pub fn preview(&self, input: &Input, today: Date) -> Result<UpgradePreview, CompareError> {
        let compiled = input.file.compile(today);
        let edits = upgrade_edits(&compiled, self.to, self.deployments).map_err(CompareError::Upgrade)?;
        if edits.is_empty() {
            let new = RenderedSpec::ignoring_rules(compiled)?;
            return Ok(UpgradePreview {
                old: None,
                new,
                diagnostics: Vec::new(),
                edited_files: BTreeMap::new(),
            });
        }
        let cannot_edit = || CompareError::Upgrade(UpgradeError::CannotEditSpec);
        let mut edited = input.file.edit(compiled, &edits, today).ok_or_else(cannot_edit)?;
        let diagnostics = new_diagnostics(&edited.old.diagnostics, &edited.new);
        // A spec with settings that the new version lacks cannot be rendered, so the preview leaves those out.
        let new =
            edited.without_unsupported_settings.or(edited.new.compiled.pop()).ok_or_else(cannot_edit)?;
        let old = RenderedSpec::ignoring_rules(edited.old)?;
        let new = RenderedSpec::ignoring_rules(new)?;
        Ok(UpgradePreview { old: Some(old), new, diagnostics, edited_files: edited.new.files })
    }
}

impl UpgradePreview {
    /// The edited files. Fails if another spec of the repository reads one of them, and so would be upgraded too.
    pub fn into_own_files(
        self,
        input: &Input,
        today: Date,
    ) -> Result<BTreeMap<PathBuf, EditedFile>, UpgradeError> {
        let layers = self.edited_files.iter().filter(|(_, file)| input.file.name != file.name);
        for (path, layer) in layers {
            if let Some(other) = input.other_specs_reading(path, today).into_iter().next() {
                return Err(UpgradeError::SharedLayer { layer: layer.name.clone(), other });
            }
        }
        Ok(self.edited_files)
    }

    /// What changes on the servers.
    pub fn diff(&self) -> Diff<'_> {
        self.old.as_ref().map_or_default(|old| diff(old.as_diff_side(), self.new.as_diff_side()))
    }
}
