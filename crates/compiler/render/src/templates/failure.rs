//! Turns errors of minijinja into diagnostics.

use std::error::Error as _;
use std::ops::Range;

use cachewright_diagnostic::{Diagnostic, Sources, Span, builtin, closest_match, quoted_list};
use cachewright_model::spec::{TemplateDir, TemplateFile, secrets};
use minijinja::{Error, ErrorKind, Value};

use super::forbidden::{is_forbidden_use, is_printed_none_error, with_escaping_help};

/// Limits the "included here" labels, of which recursion would produce dozens.
const MAX_INCLUDE_LABELS: usize = 3;

/// Returns `None` if the error is not in a custom template. `data` is the context that was rendered.
pub(super) fn diagnostic(custom: &TemplateDir, error: &Error, data: Option<&Value>) -> Option<Diagnostic> {
    let chain = chain(error);
    // With includes, the chain has one error for each template, the outermost first.
    let frames: Vec<(&Error, &TemplateFile)> =
        chain.iter().filter_map(|error| Some((*error, custom.get(error.name()?)?))).collect();
    // The last error in a template says where the problem is. The last error of all says what it is.
    let (innermost, file) = *frames.last()?;
    let cause = chain.last().copied().unwrap_or(error);
    let span = error_span(file, innermost);
    let mut diagnostic = describe(file, span, cause, data);
    for (outer, outer_file) in frames.iter().rev().skip(1).take(MAX_INCLUDE_LABELS) {
        let outer_span = error_span(outer_file, outer);
        if outer_span != span {
            diagnostic = diagnostic.related(outer_span, "included here");
        }
    }
    Some(diagnostic)
}

/// The error, followed by those of its sources that are also minijinja errors.
fn chain(error: &Error) -> Vec<&Error> {
    let mut chain = vec![error];
    let mut source = error.source();
    while let Some(next) = source {
        if let Some(inner) = next.downcast_ref::<Error>() {
            chain.push(inner);
        }
        source = next.source();
    }
    chain
}

/// The failing expression if it is known, otherwise its line or the start of the file.
fn error_span(file: &TemplateFile, error: &Error) -> Span {
    let is_valid = |range: &Range<usize>| file.text.get(range.clone()).is_some_and(|text| !text.is_empty());
    let range =
        error.range().filter(is_valid).or_else(|| error.line().map(|line| line_range(&file.text, line)));
    Sources::span(file.source, first_line(&file.text, range.unwrap_or(0..0)))
}

/// The part of a range on its first line, without spaces at its ends.
fn first_line(text: &str, range: Range<usize>) -> Range<usize> {
    let Some(part) = text.get(range.clone()) else { return range };
    let start = range.start + (part.len() - part.trim_start().len());
    let line = part.trim_start().lines().next().unwrap_or_default().trim_end();
    start..start + line.len()
}

/// The byte range of the line with this 1-based number, without trailing whitespace.
pub(super) fn line_range(text: &str, number: usize) -> Range<usize> {
    let mut start = 0;
    for (index, line) in text.split_inclusive('\n').enumerate() {
        if index + 1 == number {
            return start..start + line.trim_end().len();
        }
        start += line.len();
    }
    text.len()..text.len()
}

/// Words the innermost error, `cause`, for the user. Never quotes a template that mentions a secret.
fn describe(file: &TemplateFile, span: Span, cause: &Error, data: Option<&Value>) -> Diagnostic {
    let name = &file.name;
    let detail = cause.detail().unwrap_or_default();
    let new = |title: String| Diagnostic::new(builtin::INVALID_TEMPLATE, span, title);
    if cause.kind() == ErrorKind::SyntaxError {
        // These messages only name token types. Others, such as "unknown statement", quote the template.
        let reason = if detail.starts_with("unexpected") { detail } else { "invalid tag or expression" };
        return Diagnostic::new(builtin::SYNTAX, span, format!("`{name}` has a syntax error: {reason}"))
            .help("templates use Jinja syntax");
    }
    // Details can quote the template. The messages for a forbidden feature and for printing none are our own, and
    // safe to show.
    if !is_forbidden_use(detail) && secrets::mentions_secret(&file.text) {
        let reason = if is_printed_none_error(detail) { detail.to_owned() } else { cause.kind().to_string() };
        return new(format!("cannot render `{name}`: {reason}"))
            .note("details are hidden, because the template mentions a secret");
    }
    match cause.kind() {
        _ if is_forbidden_use(detail) => with_escaping_help(new(detail.to_owned())),
        ErrorKind::UndefinedError => undefined_variable_diagnostic(file, span, detail, data),
        ErrorKind::OutOfFuel => new(format!("`{name}` exceeds the limit of instructions"))
            .help("look for very long or nested loops"),
        ErrorKind::TemplateNotFound => {
            new(format!("`{name}` includes a template that does not exist: {detail}"))
                .help("the name must end in `.j2` and be relative to the templates directory")
        }
        ErrorKind::UnknownFilter | ErrorKind::UnknownTest | ErrorKind::UnknownFunction => new(format!(
            "`{name}` uses an unknown name: {detail}"
        ))
        .help("`cachewright explain templates#filters` lists the filters of cachewright; those of minijinja work too"),
        _ if detail.contains("recursion limit") => new(format!("`{name}` exceeds the recursion limit"))
            .help("look for templates that include each other, or a macro that calls itself"),
        _ if is_printed_none_error(detail) => {
            let expression = file.text.get(span.range()).unwrap_or_default();
            new(format!("`{name}` prints `{expression}`, which is none")).help(format!(
                "test it with `{{% if {expression} %}}`, or add a fallback: `{{{{ {expression} or \"-\" }}}}`"
            ))
        }
        _ => new(format!("`{name}` cannot be rendered: {}", detail_or_kind(cause))),
    }
}

fn detail_or_kind(error: &Error) -> String {
    error.detail().map_or_else(|| error.kind().to_string(), str::to_owned)
}

/// Reports an undefined variable or field.
fn undefined_variable_diagnostic(
    file: &TemplateFile,
    span: Span,
    detail: &str,
    data: Option<&Value>,
) -> Diagnostic {
    let expression = file.text.get(span.range()).unwrap_or_default();
    let what = if expression.is_empty() { "something".to_owned() } else { format!("`{expression}`") };
    let title = format!("{what} is undefined in `{}`", file.name);
    let diagnostic = Diagnostic::new(builtin::INVALID_TEMPLATE, span, title);
    let Some((word, known)) = data.and_then(|data| first_undefined_segment(expression, data)) else {
        return diagnostic
            .help("`cachewright explain templates#what-templates-see` lists all variables; test optional ones with `is defined`");
    };
    let names: Vec<&str> = known.iter().map(String::as_str).collect();
    let diagnostic = match closest_match(word, names.iter().copied()) {
        Some(similar) => diagnostic.help(format!("did you mean `{similar}`?")),
        None => diagnostic.help(format!("the available names are {}", quoted_list(&names))),
    };
    // minijinja's own message is only added if it says more than the title.
    if detail.is_empty() || detail.contains(expression) {
        diagnostic
    } else {
        diagnostic.note(detail.to_owned())
    }
}

/// The first undefined part of `a.b.c`, and the names that are defined at that level.
fn first_undefined_segment<'w>(expression: &'w str, data: &Value) -> Option<(&'w str, Vec<String>)> {
    let mut current = data.clone();
    for word in expression.split('.').map(str::trim) {
        let next = current.get_attr(word).ok()?;
        if next.is_undefined() {
            let known: Vec<String> = current.try_iter().ok()?.map(|key| key.to_string()).collect();
            return (!known.is_empty()).then_some((word, known));
        }
        current = next;
    }
    None
}
