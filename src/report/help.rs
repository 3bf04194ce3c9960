//! Prints help, with its suggestions in the syntax of the input.

use crate::diagnostic::{Help, Literal, Suggestion, Syntax};
use crate::servers::text::conf::write_directive;

pub(crate) fn render(help: &Help, syntax: Syntax) -> String {
    if help.suggestions.is_empty() {
        return help.text.clone();
    }
    let settings: Vec<String> =
        help.suggestions.iter().map(|one| format!("`{}`", setting(one, syntax))).collect();
    format!("{}: {}", help.text, settings.join(" and "))
}

fn setting(Suggestion::Set { name, value }: &Suggestion, syntax: Syntax) -> String {
    match (syntax, value) {
        (Syntax::Spec, Literal::Bool(flag)) => format!("{name} = {flag}"),
        (Syntax::Spec, Literal::Integer(number)) => format!("{name} = {number}"),
        (Syntax::Spec, Literal::Text(text)) => format!("{name} = {}", toml::Value::from(text.as_str())),
        (_, Literal::Bool(flag)) => format!("{name} {}", if *flag { "yes" } else { "no" }),
        (_, Literal::Integer(number)) => format!("{name} {number}"),
        (_, Literal::Text(text)) => write_directive(name, &[text]).unwrap_or_else(|_| name.clone()),
    }
}
