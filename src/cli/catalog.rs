//! `cachewright catalog`: look up directives, options, commands and ACL rules.

use cachewright_explain::catalog as pages;
use cachewright_explain::catalog::{SearchMatch, VersionScope};
use cachewright_servers::catalog::lookup::CatalogItem;
use cachewright_servers::catalog::{Engine, Release, VersionRange, lookup, supported_minors};

use super::exit::Exit;
use super::output::Output;

const MAX_RELATED_NAMES: usize = 8;

#[derive(Debug, clap::Args)]
pub(super) struct CatalogArgs {
    /// A directive, option, command (`config|get`), category (`@dangerous`), or part of a name. Default:
    /// everything
    #[arg(value_name = "NAME", allow_hyphen_values = true)]
    name: Option<String>,

    /// Only this engine
    #[arg(long, value_name = "ENGINE")]
    engine: Option<EngineArg>,

    /// Only this version, such as 7.2, 6.2.14 or valkey-9.0
    #[arg(long, value_name = "VERSION", value_parser = Release::parse_parts)]
    version: Option<(Option<Engine>, VersionRange)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum EngineArg {
    Redis,
    Valkey,
    Memcached,
}

impl From<EngineArg> for Engine {
    fn from(engine: EngineArg) -> Self {
        match engine {
            EngineArg::Redis => Engine::Redis,
            EngineArg::Valkey => Engine::Valkey,
            EngineArg::Memcached => Engine::Memcached,
        }
    }
}

pub(super) fn run(args: &CatalogArgs, output: &mut Output) -> Exit {
    let (named_engine, version) = args.version.unzip();
    let engine = named_engine.flatten().or(args.engine.map(Engine::from));
    let scopes = match scopes(engine, version) {
        Ok(scopes) => scopes,
        Err(message) => return output.usage_error(&message),
    };
    match &args.name {
        None => list(engine, version, &scopes, output),
        Some(name) => look_up(name.trim(), &scopes, output),
    }
}

/// The scopes to search: each engine that has the version, or all versions if none is given.
fn scopes(engine: Option<Engine>, version: Option<VersionRange>) -> Result<Vec<VersionScope>, String> {
    let engines: Vec<Engine> =
        Engine::ALL.into_iter().filter(|candidate| engine.is_none_or(|only| only == *candidate)).collect();
    let Some(versions) = version else {
        return Ok(engines.into_iter().filter_map(VersionScope::all).collect());
    };
    let has_version = |engine: &Engine| {
        supported_minors(*engine)
            .iter()
            .any(|minor| minor.range.contains(versions.first) && minor.range.contains(versions.last))
    };
    let scopes: Vec<VersionScope> =
        engines.iter().copied().filter(has_version).map(|engine| VersionScope { engine, versions }).collect();
    if scopes.is_empty() {
        return Err(format!(
            "the catalogue has no version {versions}; it knows {}",
            supported_versions(&engines)
        ));
    }
    Ok(scopes)
}

/// Formats as `redis 6.0, 6.2, ...; valkey ...`.
fn supported_versions(engines: &[Engine]) -> String {
    let per_engine = engines.iter().map(|engine| {
        let minors: Vec<String> =
            supported_minors(*engine).iter().map(|minor| minor.range.to_string()).collect();
        format!("{engine} {}", minors.join(", "))
    });
    per_engine.collect::<Vec<_>>().join("; ")
}

fn list(
    engine: Option<Engine>,
    version: Option<VersionRange>,
    scopes: &[VersionScope],
    output: &mut Output,
) -> Exit {
    let Some(first) = scopes.first() else { return Exit::Clean };
    let newest = supported_minors(first.engine).last().map_or(first.versions, |minor| minor.range);
    let scope = if version.is_some() { *first } else { VersionScope { versions: newest, ..*first } };
    if engine.is_none() || version.is_none() {
        output.eprint(format!(
            "{}; choose others with --engine and --version: {}\n",
            scope.title(),
            supported_versions(&Engine::ALL)
        ));
    }
    let text = pages::settings_table(scope, output.terminal_width());
    output.print(text);
    Exit::Clean
}

fn look_up(name: &str, scopes: &[VersionScope], output: &mut Output) -> Exit {
    let width = output.terminal_width();
    let exact: Vec<(VersionScope, CatalogItem)> = scopes
        .iter()
        .flat_map(|scope| lookup::find_by_name(scope.engine, name).into_iter().map(|entry| (*scope, entry)))
        .collect();
    let in_scope: Vec<&(VersionScope, CatalogItem)> =
        exact.iter().filter(|(scope, entry)| entry.exists_in(scope.versions)).collect();
    if !in_scope.is_empty() {
        let texts: Vec<String> = in_scope.iter().map(|(scope, entry)| page(entry, *scope, width)).collect();
        output.print(texts.join("\n"));
        if let Some(related) = see_also_names(name, scopes) {
            output.print(format!("\nsee also: {related}\n"));
        }
        return Exit::Clean;
    }
    if let Some((scope, entry)) = exact.first() {
        let all = VersionScope::all(scope.engine).unwrap_or(*scope);
        return output.usage_error(&format!(
            "{} has no `{}`; `cachewright catalog {name} --engine {}` shows which versions of {} have it",
            scope.title(),
            entry.name(),
            scope.engine,
            all.engine.title(),
        ));
    }
    let found = matches(name, scopes);
    if !found.is_empty() {
        output.print(pages::search_results_table(&found, width));
        return Exit::Clean;
    }
    let engines: Vec<Engine> = scopes.iter().map(|scope| scope.engine).collect();
    let similar: Vec<String> =
        lookup::similar_names(&engines, name).iter().map(|similar| format!("`{similar}`")).collect();
    let hint = match similar.as_slice() {
        [] => "`cachewright catalog` lists all".to_owned(),
        similar => format!("did you mean {}?", similar.join(" or ")),
    };
    output.usage_error(&format!("the catalogue has nothing named `{name}`; {hint}"))
}

fn page(entry: &CatalogItem, scope: VersionScope, width: Option<usize>) -> String {
    match *entry {
        CatalogItem::Directive(directive) => pages::directive_page(directive, scope, width),
        CatalogItem::Sentinel(directive) => pages::sentinel_page(directive, scope, width),
        CatalogItem::Option(option) => pages::option_page(option, scope, width),
        CatalogItem::Command(command) => pages::command_page(command, scope, width),
        CatalogItem::Category(category) => pages::category_page(category, scope, width),
        CatalogItem::Rule(rule) => pages::rule_page(rule, scope, width),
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
            let (name, kind) = (entry.name(), entry.kind());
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
