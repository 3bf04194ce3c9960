//! Detects what a platform cannot do, which each platform knows itself. Lowering reports the versions, node types and
//! parameters of managed services.

use cachewright_diagnostic::builtin;
use cachewright_model::Model;

use crate::{Context, checks, rule};

rule!(builtin::UNSUPPORTED_ON_PLATFORM);
checks!(Spec(check));

fn check(cx: &Context<'_>, model: &Model) {
    cx.report_all(cachewright_platforms::check(model));
}
