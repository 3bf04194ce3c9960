//! The page of a memcached option.

use std::fmt::Write;

use cachewright_servers::catalog::SettingOwner;
use cachewright_servers::catalog::memcached::{
    MemcachedOption, OptionFacts, OptionSyntax, OptionValue, StatFormat,
};

use super::page::{Page, availability_text, inline_code};
use super::{VersionScope, kinds};

pub(crate) fn option_page(
    option: &'static MemcachedOption,
    scope: VersionScope,
    width: Option<usize>,
) -> String {
    let mut page = Page::new(option, scope);
    page.row("exists in", availability_text(option, scope));
    page.versioned_row("value", |facts| long_description(&facts.value));
    page.versioned_row("default", |facts| inline_code(facts.default));
    page.versioned_row("without value", |facts| inline_code(facts.without_value));
    page.versioned_row("at runtime", |facts| match facts.runtime {
        Some(command) => format!("`{command}`"),
        None => "no, it needs a restart".to_owned(),
    });
    page.versioned_row("stats settings", |facts| match facts.stat {
        Some(stat) if stat.format == StatFormat::Unsafe => {
            format!("`{}`: if the option is set, this command crashes the server", stat.name)
        }
        Some(stat) => format!("`{}`", stat.name),
        None => "does not show it".to_owned(),
    });
    page.row("repeated", if option.accumulates { "they add up" } else { "the last one counts" });
    page.versioned_row("not with", |facts| code_list(facts.conflicts));
    page.versioned_row("only with", |facts| code_list(facts.requires));
    page.versioned_row("also sets", |facts| {
        facts.forces.iter().map(|(name, value)| format!("`{name} = {value}`")).collect::<Vec<_>>().join(", ")
    });
    page.versioned_row("turns off", |facts| inline_code(facts.negates));
    page.versioned_row("must precede", |facts| inline_code(facts.before));
    page.versioned_row("build", |facts| facts.build.map_or_default(|build| format!("needs {build}")));
    page.row(
        "written by",
        match (option.owner, option.from_spec) {
            (SettingOwner::Operator, None) => "you, under `config`".to_owned(),
            (_, from) => format!("cachewright, from {}", from.unwrap_or("the spec")),
        },
    );
    let mut text = page.render(option.name, width);
    if let Some(facts) = option.revisions_in(scope.versions).last() {
        let _ = write!(text, "\n  as an argument   {}\n", example_argument(option, facts));
    }
    text
}

/// A short label for a table column.
pub(super) fn short_label(value: &OptionValue) -> String {
    match value {
        OptionValue::Switch => "switch",
        OptionValue::Counter => "counter",
        OptionValue::Action { .. } => "action",
        OptionValue::Ignored { .. } => "ignored",
        OptionValue::Atoi(_) | OptionValue::Strtol(_) | OptionValue::Strtoul(_) => "number",
        OptionValue::Atof { .. } | OptionValue::Strtod { .. } => "fraction",
        OptionValue::Octal => "octal",
        OptionValue::Size(_) => "bytes",
        OptionValue::Char => "character",
        OptionValue::Word(words) if words.len() <= kinds::MAX_LISTED_WORDS => return words.join("/"),
        OptionValue::Word(words) => return format!("one of {} words", words.len()),
        OptionValue::List { .. } => "list",
        OptionValue::Path => "path",
        OptionValue::PathAndSize => "path:size",
        OptionValue::Text => "text",
    }
    .to_owned()
}

pub(super) fn long_description(value: &OptionValue) -> String {
    match value {
        OptionValue::Switch => "none: the option is enough".to_owned(),
        OptionValue::Counter => "none: repeat the option to raise it".to_owned(),
        OptionValue::Action { .. } => "none: it is not a setting".to_owned(),
        OptionValue::Ignored { .. } => "accepted and ignored".to_owned(),
        OptionValue::Atoi(numeric) => {
            format!(
                "a whole number, {}; anything after the digits is ignored (`1g` is 1)",
                kinds::describe_range(numeric)
            )
        }
        OptionValue::Strtol(numeric) | OptionValue::Strtoul(numeric) => {
            format!("a whole number, {}", kinds::describe_range(numeric))
        }
        OptionValue::Atof { above, max } => {
            format!("{}; anything after it is ignored", describe_fraction(*above, *max))
        }
        OptionValue::Strtod { above, max } => describe_fraction(*above, *max),
        OptionValue::Octal => "an octal number".to_owned(),
        OptionValue::Size(numeric) => {
            format!("a number of bytes, {}; units `k` = 1024 and `m`, no `g`", kinds::describe_range(numeric))
        }
        OptionValue::Char => "a character".to_owned(),
        OptionValue::Word(words) => {
            format!("one of {}", code_list(words))
        }
        OptionValue::List { separator } => format!("several, separated by `{separator}`"),
        OptionValue::Path => "a file or directory".to_owned(),
        OptionValue::PathAndSize => "a file, a colon, and a size with `m`, `g`, `t` or `p`".to_owned(),
        OptionValue::Text => "text".to_owned(),
    }
}

fn describe_fraction(above: Option<f64>, max: Option<f64>) -> String {
    let above = above.map_or_default(|above| format!(", above {above}"));
    let max = max.map_or_default(|max| format!(", {max} at most"));
    format!("a number with a fraction{above}{max}")
}

/// Joins names with commas, each as inline code.
fn code_list(names: &[&str]) -> String {
    names.iter().map(|name| format!("`{name}`")).collect::<Vec<_>>().join(", ")
}

/// The option as it is written on the command line, such as `-m 64`.
fn example_argument(option: &MemcachedOption, facts: &OptionFacts) -> String {
    let value = facts.default.filter(|default| !matches!(*default, "on" | "off")).unwrap_or("VALUE");
    match (option.syntax, facts.takes_value()) {
        (OptionSyntax::Flag { short, .. }, false) => format!("-{short}"),
        (OptionSyntax::Flag { short, .. }, true) => format!("-{short} {value}"),
        (OptionSyntax::Extended, false) => format!("-o {}", option.name),
        (OptionSyntax::Extended, true) => format!("-o {}={value}", option.name),
    }
}
