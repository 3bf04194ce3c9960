//! Finds what the platforms of a model cannot do.

use cachewright_diagnostic::{Diagnostic, Span, builtin};
use cachewright_model::{Deployment, Model, Topology};

use crate::backend::by_platform;

/// The findings of the rule `unsupported-on-platform`, apart from those that lowering reports.
pub fn check(model: &Model) -> Vec<Diagnostic> {
    let mut found = Vec::new();
    for (backend, deployments) in by_platform(&model.deployments) {
        found.extend(backend.check_spec(model));
        for deployment in deployments {
            let own = backend.check(model, deployment).into_iter().chain(sentinels(model, deployment));
            found.extend(own.map(|diagnostic| diagnostic.owned_by(deployment.owner())));
        }
    }
    found
}

pub(crate) fn unsupported(span: Span, title: impl Into<String>, help: impl Into<String>) -> Diagnostic {
    Diagnostic::new(builtin::UNSUPPORTED_ON_PLATFORM, span, title).help(help.into())
}

/// The addresses of one platform mean nothing on another.
fn sentinels(model: &Model, deployment: &Deployment) -> Option<Diagnostic> {
    let Topology::Sentinel { monitor, .. } = &deployment.topology else { return None };
    let (own, other) = (deployment.platform(), model.sentinels_of(deployment)?.platform());
    if own == other || own.is_managed() || other.is_managed() {
        return None;
    }
    let title = format!(
        "`{}` runs on {}, but its sentinels on {}",
        deployment.name.value,
        own.title(),
        other.title()
    );
    Some(unsupported(monitor.sentinel_set.span, title, "give both the same `platform`"))
}
