//! Tables of settings: everything that a version has, and the matches of a search.

use cachewright_diagnostic::output::table::{Overflow, TextTable, truncate};
use cachewright_servers::catalog::memcached::{OptionFacts, OptionSyntax, OptionValue, options};
use cachewright_servers::catalog::sentinel::{SentinelArgKind, SentinelFacts};
use cachewright_servers::catalog::{
    ConfigGetVisibility, Directive, DirectiveFacts, DirectiveGroup, Engine, ValueKind, directives, sentinel,
};

use super::directive::group_title;
use super::{VersionScope, kinds};

/// Longer values and defaults are truncated; the setting's page shows them in full.
const MAX_CELL_WIDTH: usize = 20;

/// Everything that these versions have, in the order of the configuration file.
pub(crate) fn settings_table(scope: VersionScope, width: Option<usize>) -> String {
    let mut table =
        TextTable::with_header(["NAME", "VALUE", "DEFAULT", "RUNTIME", "ABOUT"]).overflow(Overflow::Truncate);
    if scope.engine == Engine::Memcached {
        list_options(scope, &mut table);
        return table.render(width);
    }
    for group in groups(scope.engine) {
        heading(&mut table, &group_title(group));
        for directive in directives(scope.engine).iter().filter(|directive| directive.group == group) {
            if let Some(facts) = newest_listed_facts(directive, scope) {
                directive_row(directive, facts, &mut table);
            }
        }
    }
    heading(&mut table, "sentinel.conf, after the word `sentinel`");
    for directive in sentinel::directives(scope.engine) {
        if let Some(facts) = directive.revisions_in(scope.versions).last() {
            table.row([
                facts.name,
                &sentinel_value(facts),
                facts.default.unwrap_or_default(),
                if facts.config_set || facts.sentinel_set.is_some() { "yes" } else { "no" },
                directive.about,
            ]);
        }
    }
    table.render(width)
}

/// The groups that have directives, in the order of the file.
fn groups(engine: Engine) -> Vec<DirectiveGroup> {
    let mut groups: Vec<DirectiveGroup> =
        directives(engine).iter().map(|directive| directive.group).collect();
    groups.sort_unstable();
    groups.dedup();
    groups
}

fn heading(table: &mut TextTable, title: &str) {
    table.row([""]);
    table.row([format!("# {title}")]);
}

/// The newest facts in the scope, unless the directive is ignored or only for test builds.
fn newest_listed_facts(
    directive: &'static Directive,
    scope: VersionScope,
) -> Option<&'static DirectiveFacts> {
    let facts = directive.revisions_in(scope.versions).last()?;
    (facts.kind != ValueKind::Ignored && facts.shown != ConfigGetVisibility::SpecialBuilds).then_some(facts)
}

fn directive_row(directive: &Directive, facts: &DirectiveFacts, table: &mut TextTable) {
    let default = facts.default.map_or("-", |default| if default.is_empty() { "\"\"" } else { default });
    table.row([
        facts.name,
        &truncate(&kinds::short_label(&facts.kind), MAX_CELL_WIDTH),
        &truncate(default, MAX_CELL_WIDTH),
        if facts.protected {
            "protected"
        } else if facts.runtime {
            "yes"
        } else {
            "no"
        },
        directive.about,
    ]);
}

fn sentinel_value(facts: &SentinelFacts) -> String {
    match facts.args {
        [only] => match only.kind {
            SentinelArgKind::Bool => "yes/no".to_owned(),
            _ => only.name.to_owned(),
        },
        several => format!("{} arguments", several.len()),
    }
}

/// Adds the options of memcached: first flags such as `-m`, then the extended options that follow `-o`.
fn list_options(scope: VersionScope, table: &mut TextTable) {
    let is_setting = |facts: &OptionFacts| !matches!(facts.value, OptionValue::Action { .. });
    for (title, extended) in [("options", false), ("after -o", true)] {
        heading(table, title);
        for option in options().iter().filter(|option| (option.syntax == OptionSyntax::Extended) == extended)
        {
            if let Some(facts) = option.revisions_in(scope.versions).last().filter(|facts| is_setting(facts))
            {
                table.row([
                    option.name,
                    &super::memcached::short_label(&facts.value),
                    facts.default.unwrap_or("-"),
                    if facts.runtime.is_some() { "yes" } else { "no" },
                    option.about,
                ]);
            }
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SearchMatch {
    /// Its name, as `explain NAME` takes it.
    pub name: String,
    /// For example `directive`, `sentinel`, `option` or `command`.
    pub kind: &'static str,
    /// The engines that have it, separated by commas.
    pub engines: String,
    pub about: String,
}

pub(crate) fn search_results_table(found: &[SearchMatch], width: Option<usize>) -> String {
    let mut table = TextTable::with_header(["NAME", "WHAT", "WHERE", "ABOUT"]).overflow(Overflow::Truncate);
    for SearchMatch { name, kind, engines, about } in found {
        table.row([name.as_str(), *kind, engines, about]);
    }
    table.render(width)
}
