//! `diff` and `upgrade` for servers that have no spec.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use cachewright_compile::Compiled;
use cachewright_compile::fix::{DiagnosticKey, EditedFile, diagnostic_key};
use cachewright_diagnostic::{Diagnostic, Diagnostics, Span, Spanned, Tag};
use cachewright_model::AnyNode;
use cachewright_model::spec::Date;
use cachewright_scan::existing::{Fleet, check_stack, stated_release};
use cachewright_scan::{ConfigKind, ExistingServer, Stack};
use cachewright_servers::catalog::{Engine, Release, supported_minors};

use super::{CompareError, UpgradeRequest};
use crate::report::DiffReport;
use crate::upgrade::{UpgradeError, is_known_version, target_engine};
use crate::{Diff, FindingState, Findings, diff_existing};

/// Two states of the same servers.
pub struct StackComparison {
    old: Fleet,
    pub new: Fleet,
    /// The findings that only the new state has, and what could not be read in either.
    findings: [Compiled; 2],
    /// Those of the old state.
    known: BTreeSet<DiagnosticKey>,
    silenced: Option<Findings>,
    release: Option<Release>,
}

impl StackComparison {
    /// `release` applies to the servers that do not state theirs.
    pub fn new(old: Stack, new: Stack, release: Option<Release>, today: Date) -> Self {
        // Findings name their server, and two inputs with one server each describe the same one.
        let mut renamed = old.clone();
        if let ([old], [new]) = (renamed.servers.as_mut_slice(), new.servers.as_slice()) {
            old.declaration.value.clone_from(&new.declaration.value);
        }
        let mut findings = [&renamed, &new].map(|stack| check_stack(stack, release, today));
        let assumed = assumed_release(&findings[1]);
        let known = findings[0].diagnostics.iter().map(diagnostic_key).collect();
        let silenced = Findings::newly_silenced(Some(&findings[0]), &findings[1]);
        keep_new_and_unknown(&mut findings);

        // A server without a version is read as the same one on the other side, or its defaults would seem to change.
        let stated = |stack: &Stack| -> Vec<_> {
            stack
                .servers
                .iter()
                .map(|server| (server.path().to_owned(), server.kind, stated_release(server, release)))
                .collect()
        };
        let [old_releases, new_releases] = [&old, &new].map(stated);
        let is_one = old.servers.len() == 1 && new.servers.len() == 1;
        let read = |stack, others: &[(PathBuf, ConfigKind, Option<Release>)]| {
            let release_of = |server: &ExistingServer| {
                let other = others
                    .iter()
                    .find(|(path, kind, _)| *kind == server.kind && (is_one || path == server.path()));
                let of_other = other.and_then(|(.., release)| *release);
                stated_release(server, release).or(of_other).or_else(|| stated_release(server, assumed))
            };
            Fleet::assuming(stack, release_of, today)
        };
        let (old, new) = (read(old, &new_releases), read(new, &old_releases));
        StackComparison { old, new, findings, known, silenced, release }
    }

    /// Drops what both sides leave unread if no server changes. Only for a caller that knows which other files have changed.
    pub(crate) fn drop_old_gaps(&mut self) {
        if self.findings.iter().all(|side| side.diagnostics.is_empty()) {
            return;
        }
        let diff = diff_existing(&self.old, &self.new, self.release);
        let nodes = diff.nodes.iter().map(|entry| entry.node.deployment.name.value.clone());
        let changed: BTreeSet<String> =
            nodes.chain(diff.deployments.into_iter().map(|(name, _)| name)).collect();
        let [old, new] = &mut self.findings;
        if changed.is_empty() {
            old.diagnostics = Diagnostics::default();
            new.diagnostics.retain_mut(|finding| !self.known.contains(&diagnostic_key(finding)));
            return;
        }
        // The gaps of one server say nothing about the changes of another.
        let is_unchanged = |node: &AnyNode<'_>| {
            !changed.contains(&node.deployment.name.value) && !changed.contains(&node.group_dir())
        };
        let unchanged =
            AnyNode::all(&self.new.model).filter(is_unchanged).map(|node| self.new.member(&node).server);
        let caches = self.new.stack.caches.iter().filter(|cache| !changed.contains(&cache.name.value));
        let gaps =
            unchanged.flat_map(|server| &server.unknowns).chain(caches.flat_map(|cache| &cache.unknowns));
        let gaps: BTreeSet<Span> = gaps.map(|unknown| self.new.stack.sources.resolve(unknown.span)).collect();
        let Compiled { diagnostics, sources, .. } = new;
        diagnostics.retain_mut(|finding| {
            !self.known.contains(&diagnostic_key(finding))
                || finding.span().is_none_or(|span| !gaps.contains(&sources.resolve(span)))
        });
    }

    pub fn diff(&self) -> Diff<'_> {
        let of_side = |(checked, state): (&Compiled, FindingState)| {
            Findings::new(checked.diagnostics.clone(), &checked.sources, state)
        };
        let sides = self.findings.iter().zip([FindingState::Former, FindingState::Reported]);
        let diagnostics = sides.filter_map(of_side).chain(self.silenced.clone()).collect();
        Diff { diagnostics, ..diff_existing(&self.old, &self.new, self.release) }
    }

    pub fn report(&self) -> DiffReport<'_> {
        let Fleet { stack, model, .. } = &self.new;
        let servers = stack.servers.iter().map(|server| server.declaration.span);
        let default_span =
            servers.chain(stack.caches.iter().map(|cache| cache.name.span)).next().unwrap_or(model.span);
        DiffReport { diff: self.diff(), steps: Vec::new(), model, sources: &stack.sources, default_span }
    }

    /// The files with the new versions in their image tags. Fails for a tag whose new form is not certain.
    pub fn retagged_files(&self) -> Result<BTreeMap<PathBuf, EditedFile>, UpgradeError> {
        if self.findings[1].diagnostics.has_errors() {
            return Err(UpgradeError::HasErrors);
        }
        let (sources, mut images) = (&self.old.stack.sources, BTreeMap::new());
        for (old, new) in self.old.stack.servers.iter().zip(&self.new.stack.servers) {
            if old.release == new.release {
                continue;
            }
            let Some(target) = new.release else { continue };
            let tag = old.release.filter(|tag| tag.engine == target.engine);
            // Servers that get different versions may take their image from the same place in a file.
            let is_shared = self
                .new
                .stack
                .servers
                .iter()
                .filter_map(|server| server.release)
                .any(|other| other.span == target.span && other.value != target.value);
            let image = match tag {
                Some(tag) if !is_shared => retag(sources.slice(tag.span), target.value),
                _ => None,
            };
            let manual = || {
                let position = sources.locate(target.span);
                UpgradeError::CannotEditTag {
                    file: position.file.to_owned(),
                    line: position.start.line,
                    column: position.start.column,
                }
            };
            images.insert(target.span, image.ok_or_else(manual)?);
        }
        let mut files = BTreeMap::new();
        for (span, image) in images.into_iter().rev() {
            let source = sources.get(span.source);
            let unedited = || EditedFile {
                name: source.name.clone(),
                old: source.text.clone(),
                new: source.text.clone(),
            };
            files
                .entry(PathBuf::from(&source.name))
                .or_insert_with(unedited)
                .new
                .replace_range(span.range(), &image);
        }
        Ok(files)
    }
}

/// Digests and suffixes such as `-alpine3.18` or `-debian-12-r4` do not carry over to another version.
fn retag(image: &str, release: Release) -> Option<String> {
    let has_digest_or_variable = image.contains(['@', '$']);
    if has_digest_or_variable {
        return None;
    }
    let (name, tag) = image.rsplit_once(':')?;
    let suffix = tag.trim_start_matches(|c: char| c.is_ascii_digit() || c == '.');
    matches!(suffix, "" | "-alpine").then(|| format!("{name}:{}{suffix}", release.versions))
}

/// Both sides must have the same guess, or it would look like an upgrade.
fn assumed_release(checked: &Compiled) -> Option<Release> {
    let assumed = checked.servers.iter().find(|server| server.is_release_assumed)?.release;
    let minor =
        supported_minors(assumed.engine).iter().find(|minor| minor.range.contains(assumed.versions.first))?;
    Some(Release { versions: minor.range, ..assumed })
}

/// A server that was read in full is compared in full, even if `check` could not count its peers.
fn drop_uncounted_peers(Compiled { servers, sources, diagnostics, .. }: &mut Compiled) {
    let read_in_full = servers.iter().filter(|server| server.unknowns.is_empty());
    let spans: BTreeSet<_> = read_in_full.map(|server| sources.resolve(server.name.span)).collect();
    diagnostics.retain_mut(|found| {
        !(found.rule.has_tag(Tag::Unchecked)
            && found.span().is_some_and(|span| spans.contains(&sources.resolve(span))))
    });
}

fn keep_new_and_unknown([old, new]: &mut [Compiled; 2]) {
    drop_uncounted_peers(old);
    drop_uncounted_peers(new);
    let keys = |checked: &Compiled| checked.diagnostics.iter().map(diagnostic_key).collect::<BTreeSet<_>>();
    let (old_keys, new_keys) = (keys(old), keys(new));
    let is_unknown = |diagnostic: &Diagnostic| diagnostic.rule.has_tag(Tag::Unchecked);
    let reported: Vec<_> = new
        .diagnostics
        .iter()
        .filter(|found| is_unknown(found))
        .filter_map(|found| found.owner.clone())
        .collect();
    old.diagnostics.retain_mut(|found| {
        let is_reported = found.owner.take().is_some_and(|owner| reported.contains(&owner));
        is_unknown(found) && !is_reported && !new_keys.contains(&diagnostic_key(found))
    });
    new.diagnostics.retain_mut(|found| {
        // Without an owner, reports list it under its file.
        found.owner = None;
        is_unknown(found) || !old_keys.contains(&diagnostic_key(found))
    });
}

impl UpgradeRequest<'_> {
    /// Compares the servers with themselves on the new version. Fails if they do not start as they are.
    pub fn preview_stack(&self, stack: &Stack, today: Date) -> Result<StackComparison, CompareError> {
        let upgraded = self.apply_to(stack.clone()).map_err(CompareError::Upgrade)?;
        let mut current = check_stack(stack, self.from, today);
        current.diagnostics.retain_mut(|diagnostic| !diagnostic.rule.is_lint());
        if current.diagnostics.has_errors() {
            return Err(CompareError::DoesNotStart(Box::new(current)));
        }
        // Unlike `diff`, this has nothing to say about a version that the catalog lacks.
        for side in [stack, &upgraded] {
            Fleet::new(side.clone(), self.from, today).map_err(CompareError::Fleet)?;
        }
        Ok(StackComparison::new(stack.clone(), upgraded, self.from, today))
    }

    fn apply_to(&self, mut stack: Stack) -> Result<Stack, UpgradeError> {
        let name = |server: &ExistingServer| server.path().to_string_lossy().into_owned();
        let names: BTreeSet<String> = stack.servers.iter().map(name).collect();
        if let Some(unknown) = self.deployments.iter().find(|name| !names.contains(*name)) {
            return Err(UpgradeError::UnknownServer { name: unknown.clone(), known: Vec::from_iter(names) });
        }
        let is_selected = |server: &ExistingServer| {
            !server.is_fork() && (self.deployments.is_empty() || self.deployments.contains(&name(server)))
        };
        let engine_of = |server: &ExistingServer| {
            stated_release(server, self.from)
                .map(|release| release.engine)
                .or(server.engine)
                .unwrap_or(Engine::Redis)
        };
        let (to, versions) = self.to;
        let engines = stack.servers.iter().filter(|server| is_selected(server)).map(engine_of).collect();
        let to = target_engine(to, versions, &engines)?;
        let can_run = |engine: Engine| match to {
            Some(to) => (engine == Engine::Memcached) == (to == Engine::Memcached),
            None => is_known_version(engine, versions),
        };
        if !engines.into_iter().any(can_run) {
            return Err(UpgradeError::NoServerCanRun(versions));
        }
        for server in
            stack.servers.iter_mut().filter(|server| is_selected(server) && can_run(engine_of(server)))
        {
            let current = stated_release(server, self.from)
                .ok_or_else(|| UpgradeError::UnknownCurrentVersion { server: name(server) })?;
            let (engine, span) = (
                to.unwrap_or(current.engine),
                server.release.map_or(server.declaration.span, |tag| tag.span),
            );
            (server.engine, server.release) =
                (Some(engine), Some(Spanned::new(Release { engine, versions }, span)));
        }
        Ok(stack)
    }
}
