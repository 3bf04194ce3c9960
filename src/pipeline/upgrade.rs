//! The edits that give deployments another engine or version.

use std::collections::BTreeSet;

use crate::change::{Action, Change, Diff, Subject, UpgradeDiagnostics};
use crate::diagnostic::{Diagnostic, Diagnostics, Edit, Level, Span, listed};
use crate::import::{Files, Kind, PLACES};
use crate::model::{AnyNode, Model, SentinelSet, Topology};
use crate::pipeline::Compiled;
use crate::pipeline::existing::as_directives;
use crate::pipeline::fix::{Outcome, is_template, kind};
use crate::servers::catalog::{Engine, Target, VersionRange, supported};
use crate::spec::parse::{is_json, root_key_occurrences};

/// A deployment or a set of sentinels.
struct Group<'m> {
    /// Its name in reports.
    name: String,
    /// Its name in the spec.
    own: &'m str,
    is_sentinels: bool,
    engine: Engine,
    versions: VersionRange,
    /// Where the version is set.
    span: Span,
}

fn groups(model: &Model) -> Vec<Group<'_>> {
    let group = |own, is_sentinels, target: Target, span| Group {
        name: if is_sentinels { SentinelSet::folder(own) } else { String::from(own) },
        own,
        is_sentinels,
        engine: target.engine,
        versions: target.versions,
        span,
    };
    let servers =
        model.deployments.iter().map(|one| group(&one.name.value, false, one.target, one.version_span));
    let sentinels =
        model.sentinels.iter().map(|one| group(&one.name.value, true, one.target, one.version_span));
    let memcached =
        model.memcached.iter().map(|one| group(&one.name.value, false, one.target, one.version_span));
    servers.chain(sentinels).chain(memcached).collect()
}

/// The edits after which the named deployments, or all that can, run a release.
pub fn edits(
    compiled: &Compiled,
    (to, versions): (Option<Engine>, VersionRange),
    names: &[String],
) -> Result<Vec<Edit>, String> {
    let Some(model) = &compiled.model else { return Ok(Vec::new()) };
    let all = groups(model);
    if let Some(unknown) = names.iter().find(|name| !all.iter().any(|group| group.name == **name)) {
        let known: Vec<&str> = all.iter().map(|group| group.name.as_str()).collect();
        return Err(format!("the spec has no deployment `{unknown}`; it has {}", listed(&known)));
    }
    let is_named = |group: &&Group<'_>| names.is_empty() || names.contains(&group.name);
    let chosen: Vec<&Group<'_>> = all.iter().filter(is_named).collect();
    let engine = engine_of(to, versions, &chosen)?;
    let can_run = |group: &&&Group<'_>| match engine {
        Some(engine) => (group.engine == Engine::Memcached) == (engine == Engine::Memcached),
        None => has(group.engine, versions),
    };
    let chosen: Vec<&Group<'_>> = chosen.iter().filter(can_run).copied().collect();
    if chosen.is_empty() {
        return Err(format!("no deployment of the spec can run {versions}"));
    }
    let mut edits = Vec::new();
    for group in chosen.iter().filter(|group| group.versions != versions) {
        edits.push(Edit::Replace { span: group.span, text: format!("\"{versions}\"") });
    }
    let Some(engine) = engine else { return Ok(edits) };
    let moves =
        |group: &&Group<'_>| group.engine != engine && (group.is_sentinels || watched(model, group.own));
    let is_chosen = |group: &Group<'_>| chosen.iter().any(|one| one.name == group.name);
    let (together, left): (Vec<&Group<'_>>, Vec<&Group<'_>>) =
        all.iter().filter(moves).partition(|group| is_chosen(group));
    if !together.is_empty() && !left.is_empty() {
        let names: Vec<&str> = together.iter().chain(&left).map(|group| group.name.as_str()).collect();
        return Err(format!(
            "sentinels and what they watch change to {} together: name {}",
            engine.title(),
            listed(&names)
        ));
    }
    let moved: Vec<&&Group<'_>> = chosen.iter().filter(|group| group.engine != engine).collect();
    let sets = model.sentinels.iter().filter(|set| moved.iter().any(|group| group.span == set.version_span));
    for span in sets.filter_map(|set| Some(set.spec.engine?.span)) {
        edits.push(Edit::Replace { span, text: format!("\"{engine}\"") });
    }
    let moved: Vec<&&&Group<'_>> = moved.iter().filter(|group| !group.is_sentinels).collect();
    let tables: BTreeSet<Engine> = moved.iter().map(|group| group.engine).collect();
    for table in tables {
        let moves = |own: &str| moved.iter().any(|group| group.engine == table && group.own == own);
        let all_move =
            all.iter().all(|group| group.is_sentinels || group.engine != table || moves(group.own));
        for (id, source) in compiled.sources.with_ids().filter(|(id, _)| !is_template(compiled, *id)) {
            let key = if is_json(source) { format!("\"{engine}\"") } else { engine.to_string() };
            for (span, own) in root_key_occurrences(id, source, table.name()) {
                match own {
                    Some(own) if !moves(&own) => {}
                    None if !all_move => {
                        return Err(format!(
                            "{} has all deployments in one table `{table}`: move those that change to `{engine}` by hand",
                            source.name
                        ));
                    }
                    _ => edits.push(Edit::Replace { span, text: key.clone() }),
                }
            }
        }
    }
    Ok(edits)
}

/// Whether sentinels watch a deployment.
fn watched(model: &Model, name: &str) -> bool {
    let deployment = model.deployments.iter().find(|one| one.name.value == name);
    deployment.is_some_and(|one| matches!(one.topology, Topology::Sentinel { .. }))
}

/// The diagnostics that appear only after an upgrade, including those that it fixes.
pub fn new_diagnostics(old: &Diagnostics, new: &Outcome) -> Vec<UpgradeDiagnostics> {
    let known: BTreeSet<_> = old.iter().map(kind).collect();
    let remaining = new.compiled.iter().map(|spec| (&spec.findings, &spec.sources, spec.secrets(), false));
    let fixed = new.fixed.iter().map(|spec| (&spec.findings, &spec.sources, spec.secrets.clone(), true));
    let batches = remaining.chain(fixed).map(|(diagnostics, sources, secrets, is_fixed)| {
        let new = diagnostics.iter().filter(|diagnostic| !known.contains(&kind(diagnostic)));
        let diagnostics = new.map(|diagnostic| Diagnostic {
            level: if is_fixed { Level::Info } else { diagnostic.level },
            // The edits refer to the upgraded text, which is not the file on disk.
            fix: None,
            ..diagnostic.clone()
        });
        UpgradeDiagnostics { diagnostics: diagnostics.collect(), sources: sources.clone(), secrets, is_fixed }
    });
    batches.filter(|batch| !batch.diagnostics.is_empty()).collect()
}

/// Keeps what the configuration files are about, with advice in their syntax. The spec that was made from them also has
/// folders, and servers that sentinels watch.
pub fn only_in_files(diff: &mut Diff<'_>, files: &[Files]) {
    let has = |kind: Kind| files.iter().any(|files| files.kind == kind);
    let (has_servers, only_users) = (!has(Kind::Sentinel) || has(Kind::Server), !has(Kind::Server));
    diff.nodes.retain(|node| has_servers || !matches!(node.node, AnyNode::Server(..)));
    for node in &mut diff.nodes {
        let is_kept = |change: &Change| match &change.subject {
            Subject::Setting(name) => !PLACES.contains(&name.as_str()),
            Subject::User(_) => true,
            _ => !(only_users && matches!(node.node, AnyNode::Server(..))),
        };
        node.changes.retain(is_kept);
        for change in &mut node.changes {
            if let Some(Action::ByHand(text)) = &mut change.action {
                *text = as_directives(text);
            }
        }
    }
    diff.nodes.retain(|node| !node.changes.is_empty());
}

fn has(engine: Engine, versions: VersionRange) -> bool {
    supported(engine).iter().any(|minor| minor.range.contains(versions.first))
}

/// The engine to change to; `None` if all keep theirs.
fn engine_of(
    to: Option<Engine>,
    versions: VersionRange,
    chosen: &[&Group<'_>],
) -> Result<Option<Engine>, String> {
    if to.is_some() || chosen.iter().any(|group| has(group.engine, versions)) {
        return Ok(to);
    }
    if let Some(other) = Engine::ALL.into_iter().find(|engine| has(*engine, versions)) {
        return Err(format!("{versions} is a version of {}: write `--to {other}-{versions}`", other.title()));
    }
    // A version that is newer than the catalogue. `check` says so.
    let engines: BTreeSet<Engine> = chosen.iter().map(|group| group.engine).collect();
    match engines.first() {
        Some(engine) if engines.len() == 1 => Ok(Some(*engine)),
        _ => Err(format!("say which product you mean: `--to redis-{versions}`")),
    }
}
