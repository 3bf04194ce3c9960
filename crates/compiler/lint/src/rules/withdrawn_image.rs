//! Detects an image that its registry no longer has.

use cachewright_diagnostic::Spanned;
use cachewright_model::{Model, ServerSet};
use cachewright_servers::catalog::image::Retirement;

use super::unmaintained_image::{diagnostic, retired_images};
use crate::runtime::HostedServer;
use crate::{Context, checks, rule};

rule!("withdrawn-image", group: Operations, level: Warning, enabled: ByDefault, needs: Spec | Runtime);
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
    if image.is_withdrawn {
        let found = diagnostic(cx, "a new machine cannot pull this image", set, image);
        cx.report(found.note("`bitnamilegacy` has most of the old tags, but gets no more fixes"));
    }
}
