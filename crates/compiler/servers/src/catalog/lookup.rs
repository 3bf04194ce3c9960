//! Finds anything with a name: directives, options, commands, categories and ACL rules.

use std::collections::BTreeSet;

use super::acl::{self, AclKeyword, CatalogCommand};
use super::directive::Directive;
use super::memcached::{self, MemcachedOption, OptionSyntax};
use super::sentinel::{self, SentinelDirective};
use super::{Engine, VersionRange, closest_names, directives};

/// A named catalog item. Converts to a label for its kind, such as `directive`.
#[derive(Debug, Clone, Copy, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum CatalogItem {
    Directive(&'static Directive),
    Sentinel(&'static SentinelDirective),
    /// A memcached option.
    Option(&'static MemcachedOption),
    Command(&'static CatalogCommand),
    /// An ACL category, without `@`.
    Category(&'static str),
    #[strum(serialize = "ACL rule")]
    Rule(&'static AclKeyword),
}

impl CatalogItem {
    pub fn kind(&self) -> &'static str {
        self.into()
    }

    /// Its name, in a form that [`find_by_name`] finds.
    pub fn name(&self) -> String {
        match self {
            CatalogItem::Directive(directive) => directive.name.to_owned(),
            CatalogItem::Sentinel(directive) => format!("sentinel {}", directive.name),
            CatalogItem::Option(option) => option.name.to_owned(),
            CatalogItem::Command(command) => command.name.to_owned(),
            CatalogItem::Category(name) => format!("@{name}"),
            CatalogItem::Rule(rule) => rule.text.to_owned(),
        }
    }

    /// A one-line description; empty for commands and categories, which have none in the catalog.
    pub fn about(&self) -> &'static str {
        match self {
            CatalogItem::Directive(directive) => directive.about,
            CatalogItem::Sentinel(directive) => directive.about,
            CatalogItem::Option(option) => option.about,
            CatalogItem::Rule(rule) => rule.about,
            CatalogItem::Command(_) | CatalogItem::Category(_) => "",
        }
    }

    /// Whether some version of the range has it.
    pub fn exists_in(&self, versions: VersionRange) -> bool {
        match self {
            CatalogItem::Directive(directive) => directive.revisions_in(versions).next().is_some(),
            CatalogItem::Sentinel(directive) => directive.revisions_in(versions).next().is_some(),
            CatalogItem::Option(option) => option.revisions_in(versions).next().is_some(),
            CatalogItem::Command(command) => command.revisions_in(versions).next().is_some(),
            CatalogItem::Rule(rule) => rule.since <= versions.last,
            CatalogItem::Category(_) => true,
        }
    }
}

/// Finds items by name, alias or old name, ignoring case. Also accepts `sentinel NAME`, `--option` and
/// `command|subcommand`.
pub fn find_by_name(engine: Engine, name: &str) -> Vec<CatalogItem> {
    let mut found = Vec::new();
    found.extend(super::directive(engine, name).map(CatalogItem::Directive));

    let sentinel_name = match name.split_once(' ') {
        Some((prefix, directive)) if prefix.eq_ignore_ascii_case("sentinel") => directive,
        _ => name,
    };
    found.extend(sentinel::directive(engine, sentinel_name.trim()).map(CatalogItem::Sentinel));

    if engine == Engine::Memcached {
        found.extend(find_memcached_option(name).map(CatalogItem::Option));
    }

    if let Some(category_name) = name.strip_prefix('@') {
        let category = acl::category(engine, category_name);
        found.extend(category.map(|category| CatalogItem::Category(category.name)));
    } else {
        let (command, subcommand) = acl::split_subcommand(name);
        found.extend(acl::command(engine, command, subcommand).map(CatalogItem::Command));
    }

    let rules = acl::rules(engine).iter();
    found.extend(rules.filter(|rule| rule.text.eq_ignore_ascii_case(name)).map(CatalogItem::Rule));
    found
}

/// Finds an option by its name, its letter (`-m`), its long form (`--memory-limit`) or its row of `stats settings`.
fn find_memcached_option(name: &str) -> Option<&'static MemcachedOption> {
    let lowercase = name.to_ascii_lowercase();
    let without_dashes = lowercase.trim_start_matches('-');
    let short_flag = name.strip_prefix('-').and_then(|letter| letter.parse::<char>().ok());
    short_flag
        .and_then(memcached::option_by_short_flag)
        .or_else(|| memcached::option(name))
        .or_else(|| memcached::option(without_dashes))
        .or_else(|| memcached::option(&without_dashes.replace('_', "-")))
        .or_else(|| memcached::option_by_stat_name(without_dashes))
}

/// Finds items whose name contains `part`.
pub fn find_by_substring(engine: Engine, part: &str) -> Vec<CatalogItem> {
    let part = part.to_ascii_lowercase();
    let mut found = Vec::new();
    for directive in directives(engine) {
        if directive.names().any(|name| name.contains(&part)) {
            found.push(CatalogItem::Directive(directive));
        }
    }
    for directive in sentinel::directives(engine) {
        if directive.names().any(|name| name.contains(&part)) {
            found.push(CatalogItem::Sentinel(directive));
        }
    }
    if engine == Engine::Memcached {
        for option in memcached::options() {
            let mut stats = option.revisions.iter().filter_map(|facts| facts.stat);
            if stats.any(|stat| stat.name.contains(&part)) || option.name.to_ascii_lowercase().contains(&part)
            {
                found.push(CatalogItem::Option(option));
            }
        }
    }
    for command in acl::commands(engine) {
        if command.name.contains(&part) {
            found.push(CatalogItem::Command(command));
        }
    }
    for category in acl::categories(engine) {
        if format!("@{}", category.name).contains(&part) {
            found.push(CatalogItem::Category(category.name));
        }
    }
    found
}

/// Suggestions for a misspelled name.
pub fn similar_names(engines: &[Engine], name: &str) -> Vec<&'static str> {
    let mut names = BTreeSet::new();
    for engine in engines {
        names.extend(directives(*engine).iter().copied().flat_map(Directive::names));
        names.extend(sentinel::directives(*engine).iter().map(|item| item.name));
        names.extend(acl::commands(*engine).iter().map(|item| item.name));
        if *engine == Engine::Memcached {
            // An option with only a letter, such as `-D`, is too short to be a useful suggestion.
            names.extend(
                memcached::options()
                    .iter()
                    .filter(|item| item.syntax == OptionSyntax::Extended || item.name.len() > 1)
                    .map(|item| item.name),
            );
        }
    }
    closest_names(name, names.into_iter())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(engine: Engine, name: &str) -> Vec<(&'static str, String)> {
        find_by_name(engine, name).iter().map(|entry| (entry.kind(), entry.name())).collect()
    }

    #[test]
    fn every_kind_of_name_is_found() {
        let redis = |name| found(Engine::Redis, name);
        assert_eq!(redis("SlaveOf")[0], ("directive", "replicaof".to_owned()));
        assert_eq!(redis("slaveof")[1], ("command", "slaveof".to_owned()));
        assert_eq!(redis("@Dangerous"), [("category", "@dangerous".to_owned())]);
        assert_eq!(redis("CONFIG|get"), [("command", "config|get".to_owned())]);
        assert_eq!(redis("sentinel monitor")[0], ("sentinel", "sentinel monitor".to_owned()));
        assert_eq!(redis("allkeys"), [("ACL rule", "allkeys".to_owned())]);
        assert_eq!(redis("frobnicate"), []);
        let memcached = |name| found(Engine::Memcached, name);
        for name in ["memory-limit", "-m", "--memory-limit", "MEMORY_LIMIT", "maxbytes"] {
            assert_eq!(memcached(name), [("option", "memory-limit".to_owned())], "{name}");
        }
    }

    #[test]
    fn every_name_finds_its_entry() {
        for engine in Engine::ALL {
            for entry in find_by_substring(engine, "") {
                let again = find_by_name(engine, &entry.name());
                assert!(again.iter().any(|other| other.name() == entry.name()), "{engine} {}", entry.name());
            }
        }
    }

    #[test]
    fn suggests_names_for_substrings_and_typos() {
        let names: Vec<String> =
            find_by_substring(Engine::Redis, "maxmem").iter().map(CatalogItem::name).collect();
        assert!(names.contains(&"maxmemory-policy".to_owned()), "{names:?}");
        assert_eq!(similar_names(&Engine::ALL, "maxmemmory").first(), Some(&"maxmemory"));
        assert_eq!(similar_names(&Engine::ALL, "qqqqqqqq"), Vec::<&str>::new());
    }
}
