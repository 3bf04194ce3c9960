//! Detects an image that its registry no longer has.

use cachewright_diagnostic::Diagnostics;
use cachewright_model::Model;

use super::unmaintained_image::{diagnostic, retired_images};
use crate::rule;

rule!("withdrawn-image", group: Operations, level: Warning, enabled: ByDefault, needs: Spec | Runtime);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for (deployment, image) in retired_images(model).filter(|(_, image)| image.is_withdrawn) {
        let found = diagnostic(RULE, "a new machine cannot pull this image", deployment, image);
        diagnostics.push(found.note("`bitnamilegacy` has most of the old tags, but gets no more fixes"));
    }
}
