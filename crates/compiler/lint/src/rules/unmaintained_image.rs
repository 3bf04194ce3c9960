//! Detects an image that its makers no longer update.

use cachewright_diagnostic::{Diagnostic, Spanned};
use cachewright_model::{Model, ServerSet};
use cachewright_servers::catalog::Engine;
use cachewright_servers::catalog::image::{ImageReference, Retirement};

use crate::runtime::HostedServer;
use crate::{Context, checks, rule};

rule!("unmaintained-image", group: Security, level: Warning, enabled: ByDefault, needs: Spec | Runtime, tag: Production);
checks!(Spec(check_spec), Hosted(check_hosted));

fn check_spec(cx: &Context<'_>, model: &Model) {
    for (set, image) in retired_images(model) {
        check(cx, set, image);
    }
}

fn check_hosted(cx: &Context<'_>, server: &HostedServer<'_>) {
    if let Some(image) = server.runtime.image.retirement {
        check(cx, server.set, image);
    }
}

fn check(cx: &Context<'_>, set: &ServerSet, image: Spanned<&Retirement>) {
    if !image.is_withdrawn {
        cx.report(diagnostic(cx, "this image gets no more security fixes", set, image));
    }
}

/// The retired images that a spec names.
pub(super) fn retired_images(
    model: &Model,
) -> impl Iterator<Item = (&ServerSet, Spanned<&'static Retirement>)> {
    model.deployments.iter().filter_map(|deployment| {
        let image = deployment.spec.container.as_ref()?.image.as_ref()?;
        Some((&deployment.set, Spanned::new(ImageReference::parse(image).retirement()?, image.span)))
    })
}

/// A finding about a retired image. `effect` starts the title.
pub(super) fn diagnostic(
    cx: &Context<'_>,
    effect: &str,
    set: &ServerSet,
    image: Spanned<&Retirement>,
) -> Diagnostic {
    let successor = match set.target.engine {
        Engine::Valkey => "valkey/valkey",
        engine => engine.name(),
    };
    // With only the name replaced, the server would ignore its variables, and start without its password and its data.
    let help = format!(
        "move to the official `{successor}`, which is configured differently: see `cachewright explain {}`",
        image.guide
    );
    cx.finding(image.span, format!("{effect}: {}", image.reason)).help(help).owned_by(set.owner())
}
