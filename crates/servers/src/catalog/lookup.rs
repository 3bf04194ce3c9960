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
    let bare = name
        .split_once(' ')
        .filter(|(first, _)| first.eq_ignore_ascii_case("sentinel"))
        .map_or(name, |(_, rest)| rest);
    found.extend(sentinel::directive(engine, bare.trim()).map(CatalogItem::Sentinel));
    if engine == Engine::Memcached {
        found.extend(option(name).map(CatalogItem::Option));
    }
    match name.strip_prefix('@') {
        Some(category) => {
            found
                .extend(acl::category(engine, category).map(|category| CatalogItem::Category(category.name)));
        }
        None => {
            let (command, sub) = name.split_once('|').map_or((name, None), |(name, sub)| (name, Some(sub)));
            found.extend(acl::command(engine, command, sub).map(CatalogItem::Command));
        }
    }
    let rules = acl::rules(engine).iter();
    found.extend(rules.filter(|rule| rule.text.eq_ignore_ascii_case(name)).map(CatalogItem::Rule));
    found
}

/// An option by its name, its letter (`-m`), its long form (`--memory-limit`) or its row of `stats settings`.
fn option(name: &str) -> Option<&'static MemcachedOption> {
    let lower = name.to_ascii_lowercase();
    let bare = lower.trim_start_matches('-');
    let letter =
        name.strip_prefix('-').filter(|rest| rest.chars().count() == 1).and_then(|rest| rest.chars().next());
    letter
        .and_then(memcached::option_by_short_flag)
        .or_else(|| memcached::option(name))
        .or_else(|| memcached::option(bare))
        .or_else(|| memcached::option(&bare.replace('_', "-")))
        .or_else(|| memcached::option_by_stat_name(bare))
}

/// Finds items whose name contains `part`.
pub fn find_by_substring(engine: Engine, part: &str) -> Vec<CatalogItem> {
    let part = part.to_ascii_lowercase();
    let matches = |name: &str| name.contains(&part);
    let mut found = Vec::new();
    found.extend(
        directives(engine)
            .iter()
            .copied()
            .filter(|item| item.names().any(matches))
            .map(CatalogItem::Directive),
    );
    found.extend(
        sentinel::directives(engine)
            .iter()
            .filter(|item| item.names().any(matches))
            .map(CatalogItem::Sentinel),
    );
    if engine == Engine::Memcached {
        found.extend(
            memcached::options()
                .iter()
                .filter(|item| {
                    let stat =
                        item.revisions.iter().any(|facts| facts.stat.is_some_and(|stat| matches(stat.name)));
                    stat || matches(&item.name.to_ascii_lowercase())
                })
                .map(CatalogItem::Option),
        );
    }
    found.extend(acl::commands(engine).iter().filter(|item| matches(item.name)).map(CatalogItem::Command));
    found.extend(
        acl::categories(engine)
            .iter()
            .filter(|category| format!("@{}", category.name).contains(&part))
            .map(|category| CatalogItem::Category(category.name)),
    );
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
