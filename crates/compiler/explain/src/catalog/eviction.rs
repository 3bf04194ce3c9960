//! What the values of `maxmemory-policy` mean. The text comes from the table in the guide, so that it exists once.

use cachewright_diagnostic::output::table::TextTable;

const GUIDE: &str = include_str!("../../../../../docs/language.md");

/// Each policy with its meaning, from the table in the guide.
fn policies() -> impl Iterator<Item = (&'static str, &'static str)> {
    let section = GUIDE.lines().skip_while(|line| *line != "### The policies").skip(1);
    let rows = section.take_while(|line| !line.starts_with('#'));
    rows.filter_map(|line| line.strip_circumfix("| `", " |")?.split_once("` | "))
}

/// The end of the page of `maxmemory-policy`, wrapped to `width` columns.
pub(super) fn policies_page(width: Option<usize>) -> String {
    let mut table = TextTable::with_header(["POLICY", "WHEN MEMORY IS FULL, THE SERVER"]);
    for (name, meaning) in policies() {
        table.row([name, meaning]);
    }
    table.render(width) + "\nTo choose one, see `cachewright explain eviction`.\n"
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use cachewright_servers::catalog::lookup::{CatalogItem, find_by_name};
    use cachewright_servers::catalog::{Engine, ValueKind};
    use cachewright_servers::names::MAXMEMORY_POLICY;

    use super::policies;
    use crate::catalog::VersionScope;

    #[test]
    fn the_guide_explains_the_policies_of_every_version() {
        let mut in_catalog = BTreeSet::new();
        for engine in [Engine::Redis, Engine::Valkey] {
            let [CatalogItem::Directive(directive)] = find_by_name(engine, MAXMEMORY_POLICY)[..] else {
                panic!("{engine} has one directive of this name");
            };
            for facts in directive.revisions_in(VersionScope::all(engine).unwrap().versions) {
                let ValueKind::Enum(words) = &facts.kind else { panic!("it is one of several words") };
                in_catalog.extend(words.iter().map(|word| word.word));
            }
        }
        assert_eq!(policies().map(|(name, _)| name).collect::<BTreeSet<_>>(), in_catalog);
    }
}
