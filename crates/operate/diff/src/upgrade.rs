//! Computes the spec edits that move deployments to a different engine or version.
//!
//! A spec consists of *layers*: its main file, and the files that this file `extends`. A new version only changes a
//! `version` key. A new engine also renames the deployment's table in each layer, as in `[redis.x]` to `[valkey.x]`.

use std::collections::BTreeSet;
use std::path::PathBuf;

use cachewright_compile::Compiled;
use cachewright_compile::fix::{FixOutcome, is_template};
use cachewright_diagnostic::edits::{is_json, resolve};
use cachewright_diagnostic::{
    Diagnostic, Diagnostics, Edit, Level, Source, SourceId, Sources, Span, quoted_list,
};
use cachewright_model::spec::UNSET;
use cachewright_model::spec::parse::{parse, root_key_occurrences};
use cachewright_model::spec::raw::RawValue;
use cachewright_model::{Deployment, Topology};
use cachewright_servers::catalog::{Engine, VersionRange, supported_minors};
use toml_edit::{DocumentMut, Item, Table, value};

use crate::{FindingState, Findings};

/// Why an upgrade cannot be previewed or written.
#[derive(Debug, thiserror::Error)]
pub enum UpgradeError {
    #[error("the spec has no deployment `{name}`; it has {}", quoted(.known))]
    UnknownDeployment { name: String, known: Vec<String> },
    #[error("the input has no server `{name}`; it has {}", quoted(.known))]
    UnknownServer { name: String, known: Vec<String> },
    #[error("no deployment of the spec can run {0}")]
    NoDeploymentCanRun(VersionRange),
    #[error("none of the servers can run {0}")]
    NoServerCanRun(VersionRange),
    #[error("{versions} is a version of {}: write `--to {engine}-{versions}`", .engine.title())]
    VersionOfOtherEngine { engine: Engine, versions: VersionRange },
    #[error("cannot tell which product {0} is a version of: name it, as in `--to redis-{0}`")]
    AmbiguousEngine(VersionRange),
    #[error("the input does not say which version `{server}` runs now: pass it, for example `--version 7.2`")]
    UnknownCurrentVersion { server: String },
    #[error("sentinels and the deployments that they monitor must switch to {} together: name all of {} on the command line", .engine.title(), quoted(.names))]
    MustSwitchTogether { engine: Engine, names: Vec<String> },
    #[error(
        "cannot edit {file}, because it has all deployments in one table `{from}`: move the deployments to upgrade into a table `{to}` by hand"
    )]
    SharedTable { file: String, from: Engine, to: Engine },
    #[error(
        "nothing was written: the upgrade would edit {layer}, and so also upgrade {other}, which extends it. To upgrade only one environment, first move the \
         deployment from that layer into each spec"
    )]
    SharedLayer { layer: String, other: PathBuf },
    #[error(
        "cannot edit this spec automatically: set `version` by hand, then run `cachewright diff` to see what changes"
    )]
    CannotEditSpec,
    #[error(
        "{file}:{line}:{column}: change this image by hand. `--write` only edits a plain version tag such as `7.2` or `7.2-alpine`, and only if the product stays the same and all servers that use the tag get the same version"
    )]
    CannotEditTag { file: String, line: usize, column: usize },
    #[error("nothing was written: fix the errors first")]
    HasErrors,
}

fn quoted(names: &[String]) -> String {
    quoted_list(&names.iter().map(String::as_str).collect::<Vec<_>>())
}

/// The edits that upgrade the deployments in `names`, or all compatible ones if `names` is empty.
pub(crate) fn upgrade_edits(
    compiled: &Compiled,
    (to, versions): (Option<Engine>, VersionRange),
    names: &[String],
) -> Result<Vec<Edit>, UpgradeError> {
    let Some(model) = &compiled.model else { return Ok(Vec::new()) };
    let all = &model.deployments;
    if let Some(unknown) =
        names.iter().find(|name| !all.iter().any(|deployment| deployment.dir_name() == **name))
    {
        let known = all.iter().map(|deployment| deployment.dir_name()).collect();
        return Err(UpgradeError::UnknownDeployment { name: unknown.clone(), known });
    }
    let mut selected: Vec<&Deployment> =
        all.iter().filter(|deployment| names.is_empty() || names.contains(&deployment.dir_name())).collect();
    let engine =
        target_engine(to, versions, &selected.iter().map(|deployment| deployment.target.engine).collect())?;
    // Keep the compatible ones. Redis and Valkey can replace each other, but neither can replace memcached.
    selected.retain(|deployment| match engine {
        Some(engine) => deployment.is_memcached() == (engine == Engine::Memcached),
        None => is_known_version(deployment.target.engine, versions),
    });
    if selected.is_empty() {
        return Err(UpgradeError::NoDeploymentCanRun(versions));
    }
    let main = model.span.source;

    // A version from a profile must not change for the deployments that are left out.
    let names: BTreeSet<_> = selected.iter().map(|deployment| deployment.owner()).collect();
    let left_out = all.iter().filter(|deployment| !names.contains(&deployment.owner()));
    let must_stay: BTreeSet<Span> = left_out.map(|deployment| deployment.version_span).collect();

    let mut replaced = BTreeSet::new();
    // Other specs may share a layer, so a version from a layer is overridden in the main file, not edited in place.
    let mut overrides = BTreeSet::new();
    for deployment in selected.iter().filter(|deployment| deployment.target.versions != versions) {
        let span = deployment.version_span;
        // A change of engine has to edit every layer anyway, and `override_versions` can only write TOML.
        let keeps_engine = engine.is_none_or(|engine| engine == deployment.target.engine);
        if must_stay.contains(&span) {
            overrides.insert([engine.map_or(deployment.section(), Engine::name), &deployment.name]);
        } else if span.source != main && keeps_engine && !is_json(compiled.sources.get(main)) {
            overrides.insert(match model.shorthands.profile_at(span) {
                Some(profile) => ["profiles", profile],
                None => [deployment.section(), &deployment.name],
            });
        } else {
            replaced.insert(span);
        }
    }
    let mut edits: Vec<Edit> =
        replaced.into_iter().map(|span| Edit::Replace { span, text: format!("\"{versions}\"") }).collect();
    if let Some(engine) = engine {
        edits.extend(engine_edits(compiled, all, selected, engine)?);
    }
    if !overrides.is_empty() {
        // The overrides rewrite the whole main file, so its other edits must become part of that one edit.
        let main_edits = edits.extract_if(.., |edit| edit.span().source == main).collect();
        let edit = override_versions(&compiled.sources, main, main_edits, &overrides, versions);
        edits.push(edit.ok_or(UpgradeError::CannotEditSpec)?);
    }
    Ok(edits)
}

/// Rewrites the main file with its `edits`, and with a `version` in each of `tables`: deployments or profiles.
fn override_versions(
    sources: &Sources,
    main: SourceId,
    mut edits: Vec<Edit>,
    tables: &BTreeSet<[&str; 2]>,
    versions: VersionRange,
) -> Option<Edit> {
    let old = &sources.get(main).text;
    let mut text = old.clone();
    // Apply the edits from the end, so that the earlier offsets stay valid.
    edits.sort_by_key(Edit::span);
    for edit in edits.iter().rev() {
        let edit = resolve(edit, sources)?;
        text.replace_range(edit.range, &edit.text);
    }

    let mut document: DocumentMut = text.parse().ok()?;
    for path in tables {
        // Descend to the table, and create what is missing. An inline table can only hold inline tables.
        let mut item = document.as_item_mut();
        for key in path {
            let mut table = Table::new();
            table.set_implicit(true);
            let empty =
                if item.is_inline_table() { value(table.into_inline_table()) } else { Item::Table(table) };
            item = item.as_table_like_mut()?.entry(key).or_insert(empty);
        }
        item.as_table_like_mut()?.insert("version", value(versions.to_string()));
    }

    // Keep the line endings of the file.
    let mut text = document.to_string();
    if old.contains("\r\n") {
        text = text.replace("\r\n", "\n").replace('\n', "\r\n");
    }
    Some(Edit::Replace { span: Sources::span(main, 0..old.len()), text })
}

/// The edits that switch the `selected` deployments to `engine`. Sentinels and the deployments that they monitor can only
/// switch together.
fn engine_edits(
    compiled: &Compiled,
    all: &[Deployment],
    mut selected: Vec<&Deployment>,
    engine: Engine,
) -> Result<Vec<Edit>, UpgradeError> {
    let mut edits = Vec::new();
    let must_switch_together = |deployment: &&Deployment| {
        let uses_sentinel =
            deployment.is_sentinel() || matches!(deployment.topology, Topology::Sentinel { .. });
        deployment.target.engine != engine && uses_sentinel
    };
    let (included, excluded): (Vec<&Deployment>, Vec<&Deployment>) = all
        .iter()
        .filter(must_switch_together)
        .partition(|deployment| selected.iter().any(|other| other.owner() == deployment.owner()));
    if !included.is_empty() && !excluded.is_empty() {
        let names = included.into_iter().chain(excluded).map(|deployment| deployment.dir_name()).collect();
        return Err(UpgradeError::MustSwitchTogether { engine, names });
    }
    selected.retain(|deployment| deployment.target.engine != engine);

    // A set of sentinels names its engine in a key. Other deployments are in the table of their engine.
    for span in selected.iter().filter_map(|deployment| deployment.engine_span) {
        edits.push(Edit::Replace { span, text: format!("\"{engine}\"") });
    }
    for from in Engine::ALL {
        let in_table = |deployment: &&Deployment| deployment.section() == from.name();
        let keys: Vec<&str> =
            selected.iter().copied().filter(in_table).map(|deployment| deployment.name.as_str()).collect();
        if !keys.is_empty() {
            let moves_all = keys.len() == all.iter().filter(in_table).count();
            edits.extend(move_deployments(compiled, &keys, moves_all, from, engine)?);
        }
    }
    Ok(edits)
}

/// Moves deployments to another engine's table in every layer: `[redis.KEY]` becomes `[valkey.KEY]`.
///
/// `moves_all` says that `keys` are all the deployments in the table of `from`.
fn move_deployments(
    compiled: &Compiled,
    keys: &[&str],
    moves_all: bool,
    from: Engine,
    to: Engine,
) -> Result<Vec<Edit>, UpgradeError> {
    let mut edits = Vec::new();
    for (id, source) in compiled.sources.with_ids().filter(|(id, _)| !is_template(compiled, *id)) {
        let text = if is_json(source) { format!("\"{to}\"") } else { to.to_string() };
        edits.extend(move_unsets(id, source, keys, from, to));
        for (span, key) in root_key_occurrences(id, source, from.name()) {
            // Without a key, this is a table such as `[redis]`, and renaming it moves every deployment in it.
            if key.is_none() && !moves_all {
                return Err(UpgradeError::SharedTable { file: source.name.clone(), from, to });
            }
            if key.is_none_or(|key| keys.contains(&key.as_str())) {
                edits.push(Edit::Replace { span, text: text.clone() });
            }
        }
    }
    Ok(edits)
}

/// Renames the paths in a layer's top `unset`. Otherwise, what they remove would come back.
fn move_unsets(id: SourceId, source: &Source, keys: &[&str], from: Engine, to: Engine) -> Vec<Edit> {
    let Ok(root) = parse(id, source) else { return Vec::new() };
    let Some(RawValue::List(items)) = root.get(UNSET.key).map(|node| &node.value) else { return Vec::new() };
    let mut edits = Vec::new();
    for item in items {
        // Matches `redis.KEY` and `redis.KEY.…`, but not a longer name that starts with `KEY`.
        if let RawValue::Text(path) = &item.value
            && let Some(rest) = path.strip_prefix(from.name())
            && keys.iter().any(|key| format!("{rest}.").starts_with(&format!(".{key}.")))
        {
            // A JSON string literal is also valid in TOML.
            let text = serde_json::Value::from(format!("{to}{rest}")).to_string();
            edits.push(Edit::Replace { span: item.span, text });
        }
    }
    edits
}

/// The diagnostics that appear only after an upgrade, including those that it fixes.
pub(crate) fn new_diagnostics(old: &Diagnostics, new: &FixOutcome) -> Vec<Findings> {
    let mut all = Vec::new();
    for spec in &new.compiled {
        let added = added_diagnostics(old, &spec.diagnostics);
        all.extend(Findings::new(added.collect(), &spec.sources, FindingState::Reported));
    }
    for spec in &new.fixed {
        let added = added_diagnostics(old, &spec.diagnostics);
        let as_info = added.map(|diagnostic| Diagnostic { level: Level::Info, ..diagnostic });
        all.extend(Findings::new(as_info.collect(), &spec.sources, FindingState::Fixed));
    }
    all
}

/// The diagnostics that only `new` has. Their fixes are dropped, because those refer to the upgraded text, which is not
/// the file on disk. Titles count here: an upgrade from one vulnerable version to another must say so.
pub(crate) fn added_diagnostics(old: &Diagnostics, new: &Diagnostics) -> impl Iterator<Item = Diagnostic> {
    let key = |diagnostic: &Diagnostic| (diagnostic.rule, diagnostic.title.clone(), diagnostic.owner.clone());
    let known: BTreeSet<_> = old.iter().map(key).collect();
    let added = new.iter().filter(move |diagnostic| !known.contains(&key(diagnostic)));
    added.map(|diagnostic| Diagnostic { fix: None, ..diagnostic.clone() })
}

pub(crate) fn is_known_version(engine: Engine, versions: VersionRange) -> bool {
    supported_minors(engine).iter().any(|minor| minor.range.contains(versions.first))
}

/// The engine to change to; `None` if all keep theirs. `to` is the engine that the user named, if any, and `engines` are
/// those that run now.
pub(crate) fn target_engine(
    to: Option<Engine>,
    versions: VersionRange,
    engines: &BTreeSet<Engine>,
) -> Result<Option<Engine>, UpgradeError> {
    if to.is_some() || engines.iter().any(|engine| is_known_version(*engine, versions)) {
        return Ok(to);
    }
    if let Some(other) = Engine::ALL.into_iter().find(|engine| is_known_version(*engine, versions)) {
        return Err(UpgradeError::VersionOfOtherEngine { engine: other, versions });
    }
    // The version is newer than the catalog, which `check` will report.
    match engines.first() {
        Some(engine) if engines.len() == 1 => Ok(Some(*engine)),
        _ => Err(UpgradeError::AmbiguousEngine(versions)),
    }
}
