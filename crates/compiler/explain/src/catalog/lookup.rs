//! Finds settings, commands and ACL rules by name, in the versions that the user asked for.

use cachewright_servers::catalog::lookup::CatalogItem;
use cachewright_servers::catalog::{Engine, VersionRange, lookup, supported_minors};
use cachewright_servers::names::MAXMEMORY_POLICY;

use super::{SearchMatch, VersionScope};
use crate::LookupError;

/// Keeps the "see also" line within about two lines of a terminal.
const MAX_RELATED_NAMES: usize = 8;

/// Limits a look-up to one engine, to one version, or both. The default is no limit.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct VersionFilter {
    pub engine: Option<Engine>,
    pub versions: Option<VersionRange>,
}

impl VersionFilter {
    pub fn is_set(self) -> bool {
        self != Self::default()
    }

    /// The scopes to search: each engine that has the version, or all versions if none is given.
    pub(crate) fn scopes(self) -> Result<Vec<VersionScope>, LookupError> {
        let engines = self.engine.map_or(Engine::ALL.to_vec(), |engine| vec![engine]);
        let Some(versions) = self.versions else {
            return Ok(engines.into_iter().filter_map(VersionScope::all).collect());
        };
        let has_version = |engine: &Engine| {
            supported_minors(*engine)
                .iter()
                .any(|minor| minor.range.contains(versions.first) && minor.range.contains(versions.last))
        };
        let scopes: Vec<VersionScope> = engines
            .iter()
            .copied()
            .filter(has_version)
            .map(|engine| VersionScope { engine, versions })
            .collect();
        if scopes.is_empty() {
            return Err(LookupError::UnknownVersion { versions, engines });
        }
        Ok(scopes)
    }
}

/// Formats as `redis 6.0, 6.2, ...; valkey ...`.
pub(crate) fn supported_versions(engines: &[Engine]) -> String {
    let per_engine = engines.iter().map(|engine| {
        let minors: Vec<String> =
            supported_minors(*engine).iter().map(|minor| minor.range.to_string()).collect();
        format!("{engine} {}", minors.join(", "))
    });
    per_engine.collect::<Vec<_>>().join("; ")
}

/// The table of all settings of one version: that of the filter, or else the newest.
pub(crate) fn list(filter: VersionFilter, width: Option<usize>) -> Result<String, LookupError> {
    let mut scope = *filter.scopes()?.first().ok_or(LookupError::NotFound)?;
    if filter.versions.is_none()
        && let Some(newest) = supported_minors(scope.engine).last()
    {
        scope.versions = newest.range;
    }
    let table = super::settings_table(scope, width);
    if filter.engine.is_some() && filter.versions.is_some() {
        return Ok(table);
    }
    let others = supported_versions(&Engine::ALL).replace("; ", "\n  ");
    Ok(format!(
        "{table}\nThis is {}. Choose another with `--engine` and `--version`:\n  {others}\n",
        scope.title()
    ))
}

/// The pages of everything with exactly this name. `None` if no version has it, and an error if only versions outside
/// the scopes do.
pub(crate) fn describe(
    name: &str,
    scopes: &[VersionScope],
    width: Option<usize>,
) -> Result<Option<String>, LookupError> {
    let mut pages = Vec::new();
    let mut elsewhere = None;
    for scope in scopes {
        for entry in lookup::find_by_name(scope.engine, name) {
            if entry.exists_in(scope.versions) {
                pages.push(page(&entry, *scope, width));
            } else if elsewhere.is_none() {
                let VersionScope { engine, versions } = *scope;
                elsewhere = Some(LookupError::NotInVersion { name: entry.name(), engine, versions });
            }
        }
    }
    if pages.is_empty() {
        return elsewhere.map_or(Ok(None), Err);
    }
    if name.eq_ignore_ascii_case(MAXMEMORY_POLICY) {
        pages.push(super::eviction::policies_page(width));
    }
    if let Some(related) = see_also_names(name, scopes) {
        pages.push(format!("see also: {related}\n"));
    }
    Ok(Some(pages.join("\n")))
}

/// The first engine that has something with exactly this name.
pub(crate) fn engine_with(name: &str, scopes: &[VersionScope]) -> Option<Engine> {
    scopes.iter().map(|scope| scope.engine).find(|engine| !lookup::find_by_name(*engine, name).is_empty())
}

/// The table of the names that contain `part`, if there are any.
pub(crate) fn search(part: &str, scopes: &[VersionScope], width: Option<usize>) -> Option<String> {
    let found = matches(part, scopes);
    if found.is_empty() { None } else { Some(super::search_results_table(&found, width)) }
}

pub(crate) fn similar_names(name: &str, scopes: &[VersionScope]) -> Vec<String> {
    let engines: Vec<Engine> = scopes.iter().map(|scope| scope.engine).collect();
    lookup::similar_names(&engines, name).iter().map(ToString::to_string).collect()
}

fn page(entry: &CatalogItem, scope: VersionScope, width: Option<usize>) -> String {
    match *entry {
        CatalogItem::Directive(directive) => super::directive_page(directive, scope, width),
        CatalogItem::Sentinel(directive) => super::sentinel_page(directive, scope, width),
        CatalogItem::Option(option) => super::option_page(option, scope, width),
        CatalogItem::Command(command) => super::command_page(command, scope, width),
        CatalogItem::Category(category) => super::category_page(category, scope, width),
        CatalogItem::Rule(rule) => super::rule_page(rule, scope, width),
    }
}

/// Names that contain `part`. If several engines have the same name, it is one match.
fn matches(part: &str, scopes: &[VersionScope]) -> Vec<SearchMatch> {
    let mut found: Vec<SearchMatch> = Vec::new();
    for scope in scopes {
        for entry in lookup::find_by_substring(scope.engine, part) {
            if !entry.exists_in(scope.versions) {
                continue;
            }
            let name = entry.name();
            let kind = entry.kind();
            match found.iter_mut().find(|hit| hit.name == name && hit.kind == kind) {
                Some(hit) => hit.engines = format!("{}, {}", hit.engines, scope.engine),
                None => found.push(SearchMatch {
                    name,
                    kind,
                    engines: scope.engine.to_string(),
                    about: entry.about().to_owned(),
                }),
            }
        }
    }
    found
}

/// A comma-separated list of the names that start with `name` and a hyphen, such as `maxmemory-policy` for `maxmemory`.
fn see_also_names(name: &str, scopes: &[VersionScope]) -> Option<String> {
    let prefix = format!("{}-", name.to_ascii_lowercase());
    let mut names: Vec<String> = matches(&prefix, scopes)
        .into_iter()
        .map(|hit| hit.name)
        .filter(|name| name.starts_with(&prefix))
        .collect();
    names.sort();
    names.dedup();
    names.truncate(MAX_RELATED_NAMES);
    (!names.is_empty()).then(|| names.join(", "))
}
