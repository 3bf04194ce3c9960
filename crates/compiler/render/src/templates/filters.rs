//! Filters that quote a value for a file format.
//!
//! Auto-escaping is off, because it only supports HTML.

use cachewright_diagnostic::escape;
use cachewright_diagnostic::escape::comment_text;
use cachewright_servers::text::conf::quote_conf;
use cachewright_servers::text::shell::quote;
use cachewright_servers::text::systemd::quote_exec;
use minijinja::value::{Value, ValueKind};
use minijinja::{Environment, Error, ErrorKind};

/// A filter that templates can use, as in `{{ value|shell }}`.
pub struct QuotingFilter {
    pub name: &'static str,
    /// Its description in docs/templates.md.
    pub about: &'static str,
    run: fn(&Value) -> Result<String, Error>,
}

pub const FILTERS: &[QuotingFilter] = &[
    QuotingFilter {
        name: "shell",
        about: "One word of POSIX sh, quoted if necessary.",
        run: |value| quote_scalar("shell", value, |text| quote(text).map(std::borrow::Cow::into_owned)),
    },
    QuotingFilter {
        name: "json",
        about: "Any value as JSON on one line, which is also valid YAML.",
        run: |value| to_json("json", value),
    },
    QuotingFilter {
        name: "compose",
        about: "Like `json`, with `$` doubled: for Compose files, and for the command of a Kubernetes container.",
        run: |value| Ok(to_json("compose", value)?.replace('$', "$$")),
    },
    QuotingFilter {
        name: "hcl",
        about: "A string of Terraform, in which nothing is interpolated.",
        run: |value| quote_scalar("hcl", value, |text| Ok::<_, !>(escape::hcl(text))),
    },
    QuotingFilter {
        name: "python",
        about: "A string, number, boolean or `none` as a Python literal.",
        run: |value| match value.kind() {
            ValueKind::None => Ok("None".to_owned()),
            ValueKind::Bool => Ok(if value.is_true() { "True" } else { "False" }.to_owned()),
            ValueKind::Number => Ok(value.to_string()),
            _ => quote_scalar("python", value, |text| Ok::<_, !>(escape::string_literal(text))),
        },
    },
    QuotingFilter {
        name: "systemd",
        about: "One argument of `ExecStart=` and similar settings, with `%` and `$` doubled.",
        run: |value| quote_scalar("systemd", value, quote_exec),
    },
    QuotingFilter {
        name: "redis_conf",
        about: "One argument of a line of redis.conf, valkey.conf or sentinel.conf; true and false are `yes` and `no`.",
        run: |value| {
            let quote = |text: &str| quote_conf(text.as_bytes()).map(std::borrow::Cow::into_owned);
            match bool::try_from(value.clone()) {
                Ok(yes) if value.kind() == ValueKind::Bool => Ok(if yes { "yes" } else { "no" }.to_owned()),
                _ => quote_scalar("redis_conf", value, quote),
            }
        },
    },
    QuotingFilter {
        name: "one_line",
        about: "A single line for comments, with control characters escaped.",
        run: |value| quote_scalar("one_line", value, |text| Ok::<_, !>(comment_text(text))),
    },
];

pub(super) fn register(environment: &mut Environment<'_>) {
    for filter in FILTERS {
        environment.add_filter(filter.name, |value: &Value| (filter.run)(value));
    }
}

fn to_json(filter: &str, value: &Value) -> Result<String, Error> {
    serde_json::to_string(value).map(|json| escape::json(&json)).map_err(|error| filter_error(filter, &error))
}

/// Quotes a string, number or boolean, and rejects other values.
fn quote_scalar<E: std::fmt::Display>(
    filter: &str,
    value: &Value,
    quote: impl Fn(&str) -> Result<String, E>,
) -> Result<String, Error> {
    match value.kind() {
        ValueKind::Bool => quote(bool_text(value)).map_err(|error| filter_error(filter, &error)),
        ValueKind::String | ValueKind::Number => {
            quote(&value.to_string()).map_err(|error| filter_error(filter, &error))
        }
        kind => Err(filter_error(filter, &format!("expected a string or number, found {kind}"))),
    }
}

/// minijinja would print `True` and `False`, like Python.
pub(super) fn bool_text(value: &Value) -> &'static str {
    if value.is_true() { "true" } else { "false" }
}

fn filter_error(filter: &str, cause: &dyn std::fmt::Display) -> Error {
    Error::new(ErrorKind::InvalidOperation, format!("`|{filter}`: {cause}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn render(text: &str) -> Result<String, String> {
        let mut environment = Environment::new();
        register(&mut environment);
        let data = minijinja::context! { word => "it's 5% $x", list => ["a\"", "b"], lines => "a\nport 1" };
        environment.render_str(text, data).map_err(|error| error.detail().unwrap_or_default().to_owned())
    }

    #[test]
    fn each_filter_quotes_for_its_format() {
        assert_eq!(render("{{ word|shell }}").unwrap(), r"'it'\''s 5% $x'");
        assert_eq!(render("{{ word|json }} {{ list|json }}").unwrap(), r#""it's 5% $x" ["a\"","b"]"#);
        assert_eq!(render("{{ word|systemd }} {{ 7|systemd }}").unwrap(), "\"it's 5%% $$x\" 7");
        assert_eq!(render("{{ lines|redis_conf }}").unwrap(), r#""a\nport 1""#);
        assert_eq!(render("{{ lines|one_line }}").unwrap(), r"a\nport 1");
    }

    #[test]
    fn booleans_use_the_spelling_of_the_format() {
        assert_eq!(render("{{ true|redis_conf }} {{ false|redis_conf }}").unwrap(), "yes no");
        assert_eq!(
            render("{{ true|shell }} {{ false|systemd }} {{ true|one_line }}").unwrap(),
            "true false true"
        );
        let environment = crate::templates::custom::environment().unwrap();
        assert_eq!(environment.render_str("{{ true }} {{ 1 > 2 }}", ()).unwrap(), "true false");
    }

    #[test]
    fn templates_cannot_print_the_state_of_the_engine() {
        let environment = crate::templates::custom::environment().unwrap();
        assert!(environment.render_str("{{ debug() }}", ()).is_err());
    }

    #[test]
    fn non_scalar_values_are_rejected() {
        assert_eq!(
            render("{{ list|shell }}").unwrap_err(),
            "`|shell`: expected a string or number, found sequence"
        );
        assert!(render("{{ none|systemd }}").unwrap_err().contains("found none"));
        assert!(render("{{ \"a\\u0000\"|shell }}").unwrap_err().contains("NUL"));
    }
}
