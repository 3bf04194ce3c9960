//! Detects what a platform cannot do, which each platform knows itself. Lowering reports the versions, node types and
//! parameters of managed services.

use cachewright_diagnostic::{Diagnostics, builtin};
use cachewright_model::Model;

use crate::rule;

rule!(builtin::UNSUPPORTED_ON_PLATFORM);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    diagnostics.extend(cachewright_platforms::check(model));
}
