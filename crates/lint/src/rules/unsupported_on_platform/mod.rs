//! Detects what a platform cannot do. Lowering reports the versions, node types and parameters of managed services.

mod containers;
mod managed;

use cachewright_diagnostic::{Diagnostic, Diagnostics, Span, builtin};
use cachewright_model::Model;

use crate::rule;

rule!(builtin::UNSUPPORTED_ON_PLATFORM);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    diagnostics.extend(containers::check(model));
    diagnostics.extend(managed::check(model));
}

fn unsupported(span: Span, title: impl Into<String>, help: impl Into<String>) -> Diagnostic {
    Diagnostic::new(RULE, span, title).help(help.into())
}
