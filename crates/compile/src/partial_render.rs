//! Renders what the errors of a spec leave intact, so that they do not hide those that only rendering finds.

use cachewright_diagnostic::{Diagnostic, Diagnostics, Tag};
use cachewright_model::spec::{ArtifactScope, UserSpec};
use cachewright_model::{Checked, CustomTemplates, Deployment, Model, Topology};
use cachewright_platforms::render_errors;
use cachewright_render::{PYTHON_DIR, RenderError, RenderErrorKind};

/// What cannot be rendered in a model with these diagnostics, apart from what only follows from them.
pub(crate) fn render_diagnostics(model: &Model, diagnostics: &Diagnostics) -> Vec<Diagnostic> {
    let spec =
        BrokenSpec { model, errors: diagnostics.iter().filter(|error| !error.rule.is_lint()).collect() };
    let mut part = Model { templates: spec.templates(), ..model.clone() };
    part.deployments.retain(|deployment| spec.can_render(deployment));
    if part.deployments.is_empty() {
        return Vec::new();
    }
    let Some(part) = Checked::new(part, &Diagnostics::default()) else { return Vec::new() };
    let errors = render_errors(&part);
    errors.iter().filter(|error| !spec.may_cause(error)).map(|error| error.to_diagnostic(&part)).collect()
}

struct BrokenSpec<'a> {
    model: &'a Model,
    errors: Vec<&'a Diagnostic>,
}

impl BrokenSpec<'_> {
    /// Whether it has all of its nodes. Invalid settings are not in the model, and built-in templates do without them.
    fn can_render(&self, deployment: &Deployment) -> bool {
        let is_unsupported = self.errors.iter().any(|error| {
            error.rule.has_tag(Tag::Platform)
                && error.owner.as_ref().is_none_or(|owner| owner.as_deref() == deployment.owner())
        });
        deployment.all_nodes_resolved
            && !deployment.nodes.is_empty()
            && !deployment.spec_partially_parsed
            && !is_unsupported
    }

    /// Whether nothing of it is missing from the model.
    fn is_complete(&self, deployment: &Deployment) -> bool {
        let has_error = self
            .errors
            .iter()
            .any(|error| error.owner.as_ref().is_some_and(|owner| owner.as_deref() == deployment.owner()));
        let is_known = |name: &str| self.model.keyspaces.iter().any(|keyspace| keyspace.name.value == name);
        self.can_render(deployment)
            && deployment.invalid_settings.is_empty()
            && !has_error
            && deployment.spec.users.iter().all(|(_, user)| keyspace_names(user).all(is_known))
    }

    /// Whether a custom template gets all the data about it. That includes its sentinels, or what it monitors.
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
        let has_clients = |deployment: &&Deployment| {
            deployment.spec.users.iter().any(|(_, user)| keyspace_names(user).next().is_some())
        };
        let are_clients_complete =
            self.model.servers().filter(has_clients).all(|used| self.has_all_data(used));
        templates.artifacts.retain(|artifact| match artifact.scope {
            ArtifactScope::Node | ArtifactScope::Deployment => true,
            ArtifactScope::User => are_clients_complete,
            // It gets the whole spec, so any error may be why it fails.
            ArtifactScope::Architecture => false,
        });
        templates
    }

    fn may_cause(&self, error: &RenderError) -> bool {
        match error.kind {
            RenderErrorKind::Custom(_) => {
                let mut deployments = self.model.deployments.iter();
                deployments.any(|deployment| {
                    deployment.dir_name() == error.deployment && !self.has_all_data(deployment)
                })
            }
            // A rule reports two users whose packages have one name.
            RenderErrorKind::DuplicatePath => error.artifact.starts_with(PYTHON_DIR),
            _ => false,
        }
    }
}

fn keyspace_names(user: &UserSpec) -> impl Iterator<Item = &str> {
    [&user.keyspaces, &user.reads]
        .into_iter()
        .flatten()
        .flat_map(|names| names.iter())
        .map(|name| name.value.as_str())
}
