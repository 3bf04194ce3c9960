//! Rejects HTML escaping and printing `none` in custom templates.
//!
//! Most uses are found before rendering. Indirect ones, such as `map("safe")`, fail during rendering.

use cachewright_diagnostic::{Diagnostic, Span, builtin};
use minijinja::value::{Value, ValueKind};
use minijinja::{AutoEscape, Environment, Error, ErrorKind, escape_formatter};

use super::filters::bool_text;
use super::uses::TemplateUses;

/// Filters that escape for HTML or mark a string as already escaped.
const HTML_FILTERS: [&str; 3] = ["safe", "escape", "e"];
/// The tag that switches escaping.
const AUTOESCAPE_TAG: &str = "autoescape";

pub(super) fn diagnostics(uses: &TemplateUses<'_>) -> Vec<Diagnostic> {
    let filters = uses.filters.iter().filter(|used| HTML_FILTERS.contains(&used.value));
    let tags = uses.tags.iter().filter(|used| used.value == AUTOESCAPE_TAG);
    let filters = filters.map(|used| forbidden_use(used.span, &format!("the filter `{}`", used.value)));
    filters.chain(tags.map(|used| forbidden_use(used.span, "`{% autoescape %}`"))).collect()
}

fn forbidden_use(span: Span, what: &str) -> Diagnostic {
    let title = format!("templates cannot use {what}");
    with_escaping_help(Diagnostic::new(builtin::INVALID_TEMPLATE, span, title))
}

pub(super) fn with_escaping_help(diagnostic: Diagnostic) -> Diagnostic {
    diagnostic
        .help("remove it; to quote a value, use `|shell`, `|json`, `|systemd` or `|redis_conf`")
        .note("it controls HTML escaping, and rendered files are not HTML")
}

/// Makes forbidden uses fail during rendering.
pub(super) fn install_runtime_checks(environment: &mut Environment<'_>) {
    for name in HTML_FILTERS {
        let fail = move |_: &Value| Err::<Value, _>(error(&format!("the filter `{name}`")));
        environment.add_filter(name, fail);
    }
    environment.set_formatter(|out, state, value| match state.auto_escape() {
        // minijinja would print `none` as a word, which would look like a real value in the rendered file.
        AutoEscape::None if value.is_none() => Err(Error::new(ErrorKind::InvalidOperation, NONE_MESSAGE)),
        AutoEscape::None if value.kind() == ValueKind::Bool => Ok(out.write_str(bool_text(value))?),
        AutoEscape::None => escape_formatter(out, state, value),
        _ => Err(error("`{% autoescape %}`")),
    });
}

/// Identifies the errors of [`install_runtime_checks`] about escaping.
const FORBIDDEN_PREFIX: &str = "templates cannot use ";

/// Identifies the error of [`install_runtime_checks`] about `none`.
const NONE_MESSAGE: &str = "cannot print none";

pub(super) fn is_printed_none_error(detail: &str) -> bool {
    detail == NONE_MESSAGE
}

fn error(what: &str) -> Error {
    Error::new(ErrorKind::InvalidOperation, format!("{FORBIDDEN_PREFIX}{what}"))
}

pub(super) fn is_forbidden_use(detail: &str) -> bool {
    detail.starts_with(FORBIDDEN_PREFIX)
}
