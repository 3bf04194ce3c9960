//! Helpers for unit tests: small specs, and what the compiler reports for them.

use crate::diagnostic::Diagnostic;
use crate::pipeline::example::compile_example;

/// Compiles a spec, and returns its diagnostics in source order.
pub(crate) fn diagnose(spec: &str) -> Vec<Diagnostic> {
    compile_example(spec, &[]).findings.into_iter().collect()
}

/// The names of the rules that a spec violates, in source order.
pub(crate) fn rule_names(spec: &str) -> Vec<&'static str> {
    diagnose(spec).iter().map(|diagnostic| diagnostic.rule.name).collect()
}
