//! Computes the spec edits that move deployments to a different engine or version.

use std::collections::BTreeSet;

use cachewright_diagnostic::edits::is_json;
use cachewright_diagnostic::{Diagnostic, Diagnostics, Edit, Level, Span, quoted_list};
use cachewright_lint::Compiled;
use cachewright_lint::fix::{FixOutcome, diagnostic_key, is_template};
use cachewright_model::spec::parse::root_key_occurrences;
use cachewright_model::{Model, SentinelSet, Topology};
use cachewright_servers::catalog::{Engine, Target, VersionRange, supported_minors};

use crate::diff::UpgradeDiagnostics;

/// Why an upgrade cannot be previewed or written.
#[derive(Debug, thiserror::Error)]
pub enum UpgradeError {
    #[error("the spec has no deployment `{name}`; it has {}", quoted(.known))]
    UnknownDeployment { name: String, known: Vec<String> },
    #[error("there is no server `{name}`, only {}", quoted(.known))]
    UnknownServer { name: String, known: Vec<String> },
    #[error("no deployment of the spec can run {0}")]
    NoDeploymentCanRun(VersionRange),
    #[error("none of the servers can run {0}")]
    NoServerCanRun(VersionRange),
    #[error("{versions} is a version of {}: write `--to {engine}-{versions}`", .engine.title())]
    VersionOfOtherEngine { engine: Engine, versions: VersionRange },
    #[error("say which product you mean: `--to redis-{0}`")]
    AmbiguousEngine(VersionRange),
    #[error("which version does `{server}` run now? Add it, for example `--version 7.2`")]
    UnknownCurrentVersion { server: String },
    #[error("sentinels and what they watch change to {} together: name {}", .engine.title(), quoted(.names))]
    MustSwitchTogether { engine: Engine, names: Vec<String> },
    #[error("{file} has all deployments in one table `{from}`: move those that change to `{to}` by hand")]
    SharedTable { file: String, from: Engine, to: Engine },
    #[error("cannot edit the spec: set `version` by hand, and use `cachewright diff`")]
    CannotEditSpec,
    #[error(
        "{file}:{line}:{column}: `--write` only edits a plain tag of the same image that no other server uses; change this by hand"
    )]
    CannotEditTag { file: String, line: usize, column: usize },
    #[error("nothing was written: fix the errors first")]
    HasErrors,
}

fn quoted(names: &[String]) -> String {
    quoted_list(&names.iter().map(String::as_str).collect::<Vec<_>>())
}

/// A deployment or a sentinel set.
struct VersionedGroup<'m> {
    /// Its name in reports.
    name: String,
    /// Its name in the spec.
    spec_key: &'m str,
    is_sentinel_set: bool,
    engine: Engine,
    versions: VersionRange,
    /// Where the version is set.
    version_span: Span,
}

fn groups(model: &Model) -> Vec<VersionedGroup<'_>> {
    let group = |key, is_sentinels, target: Target, span| VersionedGroup {
        name: if is_sentinels { SentinelSet::dir_name(key) } else { String::from(key) },
        spec_key: key,
        is_sentinel_set: is_sentinels,
        engine: target.engine,
        versions: target.versions,
        version_span: span,
    };
    let servers = model
        .deployments
        .iter()
        .map(|deployment| group(&deployment.name.value, false, deployment.target, deployment.version_span));
    let sentinels =
        model.sentinels.iter().map(|set| group(&set.name.value, true, set.target, set.version_span));
    let memcached = model
        .memcached
        .iter()
        .map(|deployment| group(&deployment.name.value, false, deployment.target, deployment.version_span));
    servers.chain(sentinels).chain(memcached).collect()
}

/// The edits that upgrade the deployments in `names`, or all compatible ones if `names` is empty.
pub(crate) fn upgrade_edits(
    compiled: &Compiled,
    (to, versions): (Option<Engine>, VersionRange),
    names: &[String],
) -> Result<Vec<Edit>, UpgradeError> {
    let Some(model) = &compiled.model else { return Ok(Vec::new()) };
    let all = groups(model);
    if let Some(unknown) = names.iter().find(|name| !all.iter().any(|group| group.name == **name)) {
        let known = all.iter().map(|group| group.name.clone()).collect();
        return Err(UpgradeError::UnknownDeployment { name: unknown.clone(), known });
    }
    let mut selected: Vec<_> =
        all.iter().filter(|group| names.is_empty() || names.contains(&group.name)).collect();
    let engine = target_engine(to, versions, &selected.iter().map(|group| group.engine).collect())?;
    selected.retain(|group| match engine {
        Some(engine) => (group.engine == Engine::Memcached) == (engine == Engine::Memcached),
        None => is_known_version(group.engine, versions),
    });
    if selected.is_empty() {
        return Err(UpgradeError::NoDeploymentCanRun(versions));
    }
    let mut edits = Vec::new();
    for group in selected.iter().filter(|group| group.versions != versions) {
        edits.push(Edit::Replace { span: group.version_span, text: format!("\"{versions}\"") });
    }
    let Some(engine) = engine else { return Ok(edits) };
    let must_switch_together = |group: &&VersionedGroup<'_>| {
        group.engine != engine && (group.is_sentinel_set || has_sentinels(model, group.spec_key))
    };
    let is_selected = |group: &VersionedGroup<'_>| selected.iter().any(|other| other.name == group.name);
    let (included, excluded): (Vec<&VersionedGroup<'_>>, Vec<&VersionedGroup<'_>>) =
        all.iter().filter(must_switch_together).partition(|group| is_selected(group));
    if !included.is_empty() && !excluded.is_empty() {
        let names = included.iter().chain(&excluded).map(|group| group.name.clone()).collect();
        return Err(UpgradeError::MustSwitchTogether { engine, names });
    }
    selected.retain(|group| group.engine != engine);
    let sets = model
        .sentinels
        .iter()
        .filter(|set| selected.iter().any(|group| group.version_span == set.version_span));
    for span in sets.filter_map(|set| Some(set.spec.engine?.span)) {
        edits.push(Edit::Replace { span, text: format!("\"{engine}\"") });
    }
    for from in Engine::ALL {
        let in_table = |group: &&VersionedGroup<'_>| !group.is_sentinel_set && group.engine == from;
        let keys: Vec<&str> = selected.iter().copied().filter(in_table).map(|group| group.spec_key).collect();
        if !keys.is_empty() {
            let moves_all = keys.len() == all.iter().filter(in_table).count();
            edits.extend(move_deployments(compiled, &keys, moves_all, from, engine)?);
        }
    }
    Ok(edits)
}

/// Moves deployments to another engine's table in every layer: `[redis.KEY]` becomes `[valkey.KEY]`.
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
        for (span, key) in root_key_occurrences(id, source, from.name()) {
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

fn has_sentinels(model: &Model, name: &str) -> bool {
    let deployment = model.deployments.iter().find(|deployment| deployment.name.value == name);
    deployment.is_some_and(|deployment| matches!(deployment.topology, Topology::Sentinel { .. }))
}

/// The diagnostics that appear only after an upgrade, including those that it fixes.
pub(crate) fn new_diagnostics(old: &Diagnostics, new: &FixOutcome) -> Vec<UpgradeDiagnostics> {
    let known: BTreeSet<_> = old.iter().map(diagnostic_key).collect();
    let remaining =
        new.compiled.iter().map(|spec| (&spec.diagnostics, &spec.sources, spec.secret_spans(), false));
    let fixed =
        new.fixed.iter().map(|spec| (&spec.diagnostics, &spec.sources, spec.secret_spans.clone(), true));
    let batches = remaining.chain(fixed).map(|(diagnostics, sources, secrets, is_fixed)| {
        let new = diagnostics.iter().filter(|diagnostic| !known.contains(&diagnostic_key(diagnostic)));
        let diagnostics = new.map(|diagnostic| Diagnostic {
            level: if is_fixed { Level::Info } else { diagnostic.level },
            // The edits refer to the upgraded text, which is not the file on disk.
            fix: None,
            ..diagnostic.clone()
        });
        UpgradeDiagnostics {
            diagnostics: diagnostics.collect(),
            sources: sources.clone(),
            secrets,
            is_auto_fixable: is_fixed,
        }
    });
    batches.filter(|batch| !batch.diagnostics.is_empty()).collect()
}

pub(crate) fn is_known_version(engine: Engine, versions: VersionRange) -> bool {
    supported_minors(engine).iter().any(|minor| minor.range.contains(versions.first))
}

/// The engine to change to; `None` if all keep theirs.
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
