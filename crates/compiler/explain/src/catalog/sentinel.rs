//! The page of a directive of sentinel.conf.

use std::fmt::Write;

use cachewright_servers::catalog::SettingOwner;
use cachewright_servers::catalog::sentinel::{
    SentinelArg, SentinelArgKind, SentinelDirective, SentinelFacts, SentinelQuotes, SentinelRepeat,
    SentinelRewrite, SentinelScope,
};

use super::page::{Page, availability_text, inline_code};
use super::{VersionScope, kinds};

pub(crate) fn sentinel_page(
    directive: &'static SentinelDirective,
    scope: VersionScope,
    width: Option<usize>,
) -> String {
    let facts: Vec<&'static SentinelFacts> = directive.revisions_in(scope.versions).collect();
    let mut page = Page::new(directive, scope);
    page.row("exists in", availability_text(directive, scope));
    page.row(
        "applies to",
        match directive.scope {
            SentinelScope::Primary => "a watched primary",
            SentinelScope::Global => "the Sentinel itself",
        },
    );
    page.versioned_row("value", describe_arguments);
    page.versioned_row("default", |facts| inline_code(facts.default));
    page.versioned_row("at runtime", describe_mutability);
    page.versioned_row("several lines", |facts| {
        match facts.repeat {
            SentinelRepeat::LastWins => "the last one counts",
            SentinelRepeat::Once => "Sentinel does not start with two for the same primary",
            SentinelRepeat::Accumulate => "they add up",
        }
        .to_owned()
    });
    page.versioned_row("when rewritten", describe_rewrite);
    if facts.iter().any(|facts| !facts.aliases.is_empty() || facts.renamed.is_some()) {
        page.versioned_row("called", |facts| {
            let names: Vec<String> = facts.names().map(|name| format!("`{name}`")).collect();
            names.join(", also ")
        });
    }
    page.row(
        "written by",
        match (directive.owner, directive.from_spec) {
            (SettingOwner::Server, _) => "Sentinel itself".to_owned(),
            (SettingOwner::Operator, None) if directive.scope == SentinelScope::Primary => {
                "you, under the deployment's `sentinel`".to_owned()
            }
            (SettingOwner::Operator, None) => "you, under the set's `config`".to_owned(),
            (_, from) => format!("cachewright, from {}", from.unwrap_or("the spec")),
        },
    );
    page.row("secret", if directive.secret { "yes" } else { "" });
    let mut text = page.render(&format!("sentinel {}", directive.name), width);
    if let Some(facts) = facts.last() {
        let _ = write!(text, "\n  in sentinel.conf  {}\n", example_line(directive, facts));
    }
    text
}

pub(super) fn describe_arguments(facts: &SentinelFacts) -> String {
    let is_only_arg = facts.args.len() == 1;
    facts.args.iter().map(|arg| describe_arg(arg, is_only_arg)).collect::<Vec<_>>().join("; then ")
}

fn describe_arg(arg: &SentinelArg, is_only_arg: bool) -> String {
    let kind = match arg.kind {
        SentinelArgKind::Atoi(numeric) => {
            format!(
                "a whole number, {}; anything after the digits is ignored",
                kinds::describe_range(&numeric)
            )
        }
        SentinelArgKind::Bool => "`yes` or `no`".to_owned(),
        SentinelArgKind::Host => "an address or host name".to_owned(),
        SentinelArgKind::Executable => "an executable file".to_owned(),
        SentinelArgKind::Id => "40 characters".to_owned(),
        SentinelArgKind::Epoch => "a number".to_owned(),
        SentinelArgKind::Text => "text".to_owned(),
    };
    let optional = if arg.optional { ", optional" } else { "" };
    if is_only_arg { format!("{kind}{optional}") } else { format!("{}: {kind}{optional}", arg.name) }
}

fn describe_mutability(facts: &SentinelFacts) -> String {
    match (facts.sentinel_set, facts.config_set) {
        (Some(option), _) if facts.scripts_must_be_allowed => {
            format!("`SENTINEL SET NAME {option}`, after `deny-scripts-reconfig no`")
        }
        (Some(option), _) => format!("`SENTINEL SET NAME {option}`"),
        (None, true) => format!("`SENTINEL CONFIG SET {}`", facts.name),
        (None, false) => "no, it needs a restart".to_owned(),
    }
}

fn describe_rewrite(facts: &SentinelFacts) -> String {
    let when = match facts.rewrite {
        SentinelRewrite::Always => "always written, with its current value",
        SentinelRewrite::WhenSet => "written when it is set",
        SentinelRewrite::UnlessDefault => "left out at the default",
        SentinelRewrite::KeptWherePresent => "kept in its place",
    };
    match facts.quotes {
        SentinelQuotes::Never => when.to_owned(),
        SentinelQuotes::IfNeeded => format!("{when}, in quotes if needed"),
        SentinelQuotes::Always => format!("{when}, in quotes"),
    }
}

/// A sample line of sentinel.conf. `NAME` is the placeholder for the master name.
fn example_line(directive: &SentinelDirective, facts: &SentinelFacts) -> String {
    let mut words = vec!["sentinel", facts.name];
    if directive.scope == SentinelScope::Primary {
        words.push("NAME");
    }
    for arg in facts.args {
        words.push(match arg.kind {
            SentinelArgKind::Atoi(_) if arg.name == "port" => "6379",
            SentinelArgKind::Atoi(_) => facts.default.filter(|default| *default != "0").unwrap_or("2"),
            SentinelArgKind::Bool => {
                if facts.default == Some("yes") {
                    "no"
                } else {
                    "yes"
                }
            }
            SentinelArgKind::Host => "10.0.0.1",
            SentinelArgKind::Executable => "/etc/redis/notify.sh",
            SentinelArgKind::Id => "ID",
            SentinelArgKind::Epoch => "0",
            SentinelArgKind::Text if directive.secret => "SECRET",
            SentinelArgKind::Text => "TEXT",
        });
    }
    words.join(" ")
}
