//! Pages of commands, command categories and ACL rules.

use cachewright_diagnostic::output::table::TextTable;
use cachewright_servers::catalog;
use cachewright_servers::catalog::acl::{AclArg, AclKeyword, AclScope, CatalogCommand, commands};

use super::periods::{availability, describe_by_version};
use super::{VersionScope, short_version};

/// A command or subcommand: which versions have it, and its categories.
pub(crate) fn command_page(
    command: &'static CatalogCommand,
    scope: VersionScope,
    width: Option<usize>,
) -> String {
    let mut table = TextTable::new();
    let versions = availability(command, scope).unwrap_or_else(|| scope.title());
    table.row(["  exists in".to_owned(), versions]);
    let categories = describe_by_version(command, scope, |facts| {
        let names: Vec<String> = facts.categories.iter().map(|name| format!("@{name}")).collect();
        if names.is_empty() { "none".to_owned() } else { names.join(" ") }
    });
    table.row(["  categories".to_owned(), categories]);
    let children: Vec<&str> = commands(scope.engine)
        .iter()
        .filter(|other| other.name.split_once('|').is_some_and(|(parent, _)| parent == command.name))
        .filter_map(|other| other.name.split_once('|').map(|(_, name)| name))
        .collect();
    if !children.is_empty() {
        table.row(["  subcommands".to_owned(), children.join(" ")]);
    }
    format!(
        "{}  A command\n{}\n{}\n  in a rule    +{} or -{}\n",
        command.name,
        scope.title(),
        table.render(width),
        command.name,
        command.name
    )
}

/// The commands of a category.
pub(crate) fn category_page(category: &str, scope: VersionScope, width: Option<usize>) -> String {
    // Category membership differs between versions, so show only the newest.
    let newest = catalog::minor(scope.engine, scope.versions.last);
    let scope = match newest {
        Some(minor) if scope.versions.first < minor.range.first => {
            VersionScope { versions: minor.range, ..scope }
        }
        _ => scope,
    };
    let newest = scope.versions.last;
    let members: Vec<&str> = commands(scope.engine)
        .iter()
        .filter(|command| {
            command.at(newest).is_some_and(|facts| category == "all" || facts.categories.contains(&category))
        })
        .map(|command| command.name)
        .collect();
    let mut table = TextTable::new();
    table.row(["  commands".to_owned(), members.join(" ")]);
    format!(
        "@{category}  A category of {} commands\n{}\n{}\n  in a rule  +@{category} or -@{category}\n",
        members.len(),
        scope.title(),
        table.render(width)
    )
}

pub(crate) fn rule_page(rule: &'static AclKeyword, scope: VersionScope, width: Option<usize>) -> String {
    let mut table = TextTable::new();
    let since = if rule.since > scope.versions.first {
        format!("{} and later", short_version(rule.since))
    } else {
        format!("all of {}", scope.title())
    };
    table.row(["  exists in".to_owned(), since]);
    if let Some(arg) = rule.arg {
        table.row(["  followed by", describe_argument(arg)]);
    }
    if let Some(other) = rule.same_as {
        table.row(["  same as".to_owned(), format!("`{other}`")]);
    }
    table.row([
        "  allowed",
        match rule.scope {
            AclScope::User => "for the user, not in selectors",
            AclScope::Selector => "for the user and in selectors",
        },
    ]);
    format!("{}  {}\n{}, ACL rule\n{}", rule.text, rule.about, scope.title(), table.render(width))
}

fn describe_argument(arg: AclArg) -> &'static str {
    match arg {
        AclArg::Password => "a password in plain text",
        AclArg::PasswordHash => {
            "the SHA-256 of a password, 64 hexadecimal digits: `printf %s \"$PASSWORD\" | sha256sum`"
        }
        AclArg::KeyPattern => "a key pattern",
        AclArg::ChannelPattern => "a channel pattern",
        AclArg::Command => "a command, or command|subcommand",
        AclArg::Category => "a category, or `all`",
        AclArg::Databases => "database numbers, separated by commas",
        AclArg::Selector => "rules, up to a closing parenthesis",
    }
}
