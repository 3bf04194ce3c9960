//! Renders the parts of a spec that its errors do not affect. Some mistakes only show when files are rendered, and one run
//! should report those too.

use cachewright_diagnostic::{Diagnostic, Diagnostics, Tag};
use cachewright_model::spec::{ArtifactScope, UserSpec};
use cachewright_model::{Checked, CustomTemplates, Deployment, Model, Topology};
use cachewright_platforms::render_errors;
use cachewright_render::{PYTHON_DIR, RenderError, RenderErrorKind};

/// The rendering errors of a model that already has `diagnostics`. Errors that may only follow from those are left out.
pub(crate) fn render_diagnostics(model: &Model, diagnostics: &Diagnostics) -> Vec<Diagnostic> {
    let spec =
        BrokenSpec { model, errors: diagnostics.iter().filter(|error| !error.rule.is_lint()).collect() };
    let mut part = Model { templates: spec.templates(), ..model.clone() };
    part.deployments.retain(|deployment| spec.can_render(deployment));
    if part.deployments.is_empty() {
        return Vec::new();
    }
    // The parts with errors are gone, so the rest counts as checked without any diagnostics.
    let Some(part) = Checked::new(part, &Diagnostics::default()) else { return Vec::new() };
    let errors = render_errors(&part);
    errors.iter().filter(|error| !spec.may_cause(error)).map(|error| error.to_diagnostic(&part)).collect()
}

/// A model, with the errors that keep it from being rendered as a whole.
struct BrokenSpec<'a> {
    model: &'a Model,
    errors: Vec<&'a Diagnostic>,
}

impl BrokenSpec<'_> {
    /// Whether the built-in templates can render a deployment: it has all of its nodes, and its platform supports it. Invalid
    /// settings are not in the model, and those templates do not need them.
    fn can_render(&self, deployment: &Deployment) -> bool {
        let is_unsupported = self.errors.iter().any(|error| {
            error.rule.has_tag(Tag::Platform)
                // An error without an owner is about the whole spec.
                && error.owner.as_ref().is_none_or(|owner| owner.as_deref() == deployment.owner())
        });
        deployment.all_nodes_resolved
            && !deployment.nodes.is_empty()
            && !deployment.spec_partially_parsed
            && !is_unsupported
    }

    /// Whether the model has everything that the spec declares for a deployment.
    fn is_complete(&self, deployment: &Deployment) -> bool {
        let has_error = self
            .errors
            .iter()
            .any(|error| error.owner.as_ref().is_some_and(|owner| owner.as_deref() == deployment.owner()));
        let is_known = |name: &str| self.model.keyspaces.iter().any(|keyspace| keyspace.name.value == name);
        self.can_render(deployment)
            && !deployment.has_gaps()
            && !has_error
            && deployment.spec.users.iter().all(|(_, user)| keyspace_names(user).all(is_known))
    }

    /// Whether a custom template gets all the data about a deployment. That includes its sentinels, or for a set of sentinels,
    /// the deployments that they monitor.
    fn has_all_data(&self, deployment: &Deployment) -> bool {
        let has_sentinels = !matches!(deployment.topology, Topology::Sentinel { .. })
            || self.model.sentinels_of(deployment).is_some_and(|set| self.is_complete(set));
        self.is_complete(deployment)
            && has_sentinels
            && self.model.monitored_deployments(deployment).all(|(monitored, ..)| self.is_complete(monitored))
    }

    /// The custom templates that can run.
    fn templates(&self) -> CustomTemplates {
        let mut templates = self.model.templates.clone();
        // Any template may include any other, and one that is too complex or uses a forbidden tag must never run.
        let mut spans = self.errors.iter().filter_map(|error| error.span());
        if templates.dir.has_unreadable_file
            || spans.any(|span| templates.dir.files.iter().any(|file| file.source == span.source))
        {
            return CustomTemplates::default();
        }
        // An artifact for a user is a client for its keyspaces, so it needs the deployments that have those.
        let are_clients_complete = self
            .model
            .servers()
            .filter(|deployment| uses_keyspaces(deployment))
            .all(|deployment| self.has_all_data(deployment));
        templates.artifacts.retain(|artifact| match artifact.scope {
            ArtifactScope::Node | ArtifactScope::Deployment => true,
            ArtifactScope::User => are_clients_complete,
            // It gets the whole spec, so any error may be why it fails.
            ArtifactScope::Architecture => false,
        });
        templates
    }

    /// Whether a rendering error may only be a consequence of the spec's other errors.
    fn may_cause(&self, error: &RenderError) -> bool {
        match error.kind {
            RenderErrorKind::Custom(_) => {
                let mut deployments = self.model.deployments.iter();
                deployments.any(|deployment| {
                    deployment.dir_name() == error.deployment && !self.has_all_data(deployment)
                })
            }
            // A rule already reports two users whose Python packages have the same name.
            RenderErrorKind::DuplicatePath => error.artifact.starts_with(PYTHON_DIR),
            _ => false,
        }
    }
}

fn uses_keyspaces(deployment: &Deployment) -> bool {
    deployment.spec.users.iter().any(|(_, user)| keyspace_names(user).next().is_some())
}

/// The keyspaces that a user writes or reads.
fn keyspace_names(user: &UserSpec) -> impl Iterator<Item = &str> {
    [&user.keyspaces, &user.reads]
        .into_iter()
        .flatten()
        .flat_map(|names| names.iter())
        .map(|name| name.value.as_str())
}
