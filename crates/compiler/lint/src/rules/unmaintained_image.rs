//! Detects an image that its makers no longer update.

use cachewright_diagnostic::{Diagnostic, Diagnostics, Rule, Spanned};
use cachewright_model::{Deployment, Model};
use cachewright_servers::catalog::Engine;
use cachewright_servers::catalog::image::{ImageReference, Retirement};

use crate::rule;

rule!("unmaintained-image", group: Security, level: Warning, enabled: ByDefault, needs: Spec | Runtime, tag: Production);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for (deployment, image) in retired_images(model).filter(|(_, image)| !image.is_withdrawn) {
        diagnostics.push(diagnostic(RULE, "this image gets no more security fixes", deployment, image));
    }
}

/// The deployments whose image is no longer updated or no longer available, each with the facts about that image.
pub(super) fn retired_images(
    model: &Model,
) -> impl Iterator<Item = (&Deployment, Spanned<&'static Retirement>)> {
    model.deployments.iter().filter_map(|deployment| {
        if let Some(runtime) = &model.runtime {
            // The model of a sentinel also has the servers that it monitors, which run elsewhere.
            let is_in_container = deployment.is_sentinel() || model.sentinel_sets().next().is_none();
            return is_in_container.then_some((deployment, runtime.retired_image?));
        }
        let image = deployment.spec.container.as_ref()?.image.as_ref()?;
        Some((deployment, Spanned::new(ImageReference::parse(image).retirement()?, image.span)))
    })
}

/// A finding about a retired image. `effect` starts the title.
pub(super) fn diagnostic(
    rule: &'static Rule,
    effect: &str,
    deployment: &Deployment,
    image: Spanned<&Retirement>,
) -> Diagnostic {
    let successor = match deployment.target.engine {
        Engine::Valkey => "valkey/valkey",
        engine => engine.name(),
    };
    // With only the name replaced, the server would ignore its variables, and start without its password and its data.
    let help = format!(
        "move to the official `{successor}`, which is configured differently: see `cachewright explain {}`",
        image.guide
    );
    Diagnostic::new(rule, image.span, format!("{effect}: {}", image.reason))
        .help(help)
        .owned_by(deployment.owner())
}
