//! Prepares the two sides of `diff` and `upgrade` for servers that have no spec, such as those in a Compose file.
//!
//! A `Stack` is the files of one side with their servers, and a `Fleet` is the same as a model that can be compared.
//! A *gap* is a finding which says that something could not be read; its rule has `Tag::Unchecked`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use cachewright_compile::Compiled;
use cachewright_compile::fix::{DiagnosticKey, EditedFile, diagnostic_key};
use cachewright_diagnostic::{Diagnostic, Diagnostics, Spanned, Tag};
use cachewright_model::spec::Date;
use cachewright_scan::existing::{Fleet, check_stack, stated_release};
use cachewright_scan::{ConfigKind, ExistingServer, Stack};
use cachewright_servers::catalog::{Engine, Release, VersionRange, supported_minors};

use super::{CompareError, UpgradeRequest};
use crate::findings::finding_key;
use crate::report::DiffReport;
use crate::upgrade::{UpgradeError, is_known_version, target_engine};
use crate::{Diff, FindingState, Findings, diff_existing};

/// Two states of the same servers.
pub struct StackComparison {
    old: Fleet,
    pub new: Fleet,
    /// The gaps of the old state.
    old_findings: Compiled,
    /// The gaps of the new state, and the findings that the edit adds.
    new_findings: Compiled,
    /// Identifies all findings of the old state, including those that are not in `old_findings`.
    old_keys: BTreeSet<DiagnosticKey>,
    /// The findings that the edit hides from `check`.
    silenced: Option<Findings>,
    /// The version to assume for servers that do not state theirs.
    release: Option<Release>,
}

impl StackComparison {
    /// `release` is the version to assume for servers that do not state theirs.
    pub fn new(old: Stack, new: Stack, release: Option<Release>, today: Date) -> Self {
        // Two inputs with one server each describe the same server. Findings name their server, so the old one gets the
        // new name, or all findings would look new.
        let mut renamed = old.clone();
        if let ([old], [new]) = (renamed.servers.as_mut_slice(), new.servers.as_slice()) {
            old.declaration.value.clone_from(&new.declaration.value);
        }
        let mut old_findings = check_stack(&renamed, release, today);
        let mut new_findings = check_stack(&new, release, today);
        let assumed = assumed_release(&new_findings);
        let old_keys = old_findings.diagnostics.iter().map(diagnostic_key).collect();
        let silenced = Findings::newly_silenced(Some(&old_findings), &new_findings);
        keep_new_findings_and_gaps(&mut old_findings, &mut new_findings);

        // A server without a version gets the version of the same server on the other side. Otherwise, its defaults
        // would seem to change.
        let old_releases = stated_releases(&old, release);
        let new_releases = stated_releases(&new, release);
        let is_single_server = old.servers.len() == 1 && new.servers.len() == 1;
        let release_of = |server: &ExistingServer, other_side: &[StatedRelease]| {
            let counterpart = other_side
                .iter()
                .find(|other| other.kind == server.kind && (is_single_server || other.path == server.path()));
            stated_release(server, release)
                .or(counterpart.and_then(|other| other.release))
                .or_else(|| stated_release(server, assumed))
        };
        let old = Fleet::assuming(old, |server: &ExistingServer| release_of(server, &new_releases), today);
        let new = Fleet::assuming(new, |server: &ExistingServer| release_of(server, &old_releases), today);
        StackComparison { old, new, old_findings, new_findings, old_keys, silenced, release }
    }

    /// If no server changes, drops the "could not be read" findings that both sides have. Call this only if edits of the
    /// unread files are reported in another way.
    pub(crate) fn drop_old_gaps(&mut self) {
        let has_findings =
            !self.old_findings.diagnostics.is_empty() || !self.new_findings.diagnostics.is_empty();
        if has_findings && diff_existing(&self.old, &self.new, self.release).is_empty() {
            self.old_findings.diagnostics = Diagnostics::default();
            self.new_findings
                .diagnostics
                .retain_mut(|finding| !self.old_keys.contains(&diagnostic_key(finding)));
        }
    }

    pub fn diff(&self) -> Diff<'_> {
        let mut diagnostics = Vec::new();
        for (side, state) in
            [(&self.old_findings, FindingState::Former), (&self.new_findings, FindingState::Reported)]
        {
            diagnostics.extend(Findings::new(side.diagnostics.clone(), &side.sources, state));
        }
        diagnostics.extend(self.silenced.clone());
        Diff { diagnostics, ..diff_existing(&self.old, &self.new, self.release) }
    }

    pub fn report(&self) -> DiffReport<'_> {
        let Fleet { stack, model, .. } = &self.new;
        let servers = stack.servers.iter().map(|server| server.declaration.span);
        let default_span =
            servers.chain(stack.caches.iter().map(|cache| cache.name.span)).next().unwrap_or(model.span);
        DiffReport {
            diff: self.diff(),
            is_spec: false,
            steps: Vec::new(),
            model,
            sources: &stack.sources,
            default_span,
        }
    }

    /// The files with the new versions in their image tags. Fails for a tag whose new form is not certain.
    pub fn retagged_files(&self) -> Result<BTreeMap<PathBuf, EditedFile>, UpgradeError> {
        if self.new_findings.diagnostics.has_errors() {
            return Err(UpgradeError::HasErrors);
        }
        let sources = &self.old.stack.sources;
        let mut images = BTreeMap::new();
        for (old, new) in self.old.stack.servers.iter().zip(&self.new.stack.servers) {
            if old.release == new.release {
                continue;
            }
            let Some(target) = new.release else { continue };
            // Another engine needs another image, and not only another tag.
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
            let Some(image) = image else {
                let position = sources.locate(target.span);
                return Err(UpgradeError::CannotEditTag {
                    file: position.file.to_owned(),
                    line: position.start.line,
                    column: position.start.column,
                });
            };
            images.insert(target.span, image);
        }

        // From the end of each file to its start, so that an edit does not move the remaining spans.
        let mut files = BTreeMap::new();
        for (span, image) in images.into_iter().rev() {
            let source = sources.get(span.source);
            let file = files.entry(PathBuf::from(&source.name)).or_insert_with(|| EditedFile {
                name: source.name.clone(),
                old: source.text.clone(),
                new: source.text.clone(),
            });
            file.new.replace_range(span.range(), &image);
        }
        Ok(files)
    }
}

/// A server, and the version that its input or the command line states for it.
struct StatedRelease {
    path: PathBuf,
    kind: ConfigKind,
    release: Option<Release>,
}

fn stated_releases(stack: &Stack, default: Option<Release>) -> Vec<StatedRelease> {
    let releases = stack.servers.iter().map(|server| StatedRelease {
        path: server.path().to_owned(),
        kind: server.kind,
        release: stated_release(server, default),
    });
    releases.collect()
}

/// The image with its tag set to `release`. `None` if the new tag is not certain.
///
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

/// The version that `check` guessed for servers that state none. Both sides must use the same guess, or the edit would
/// look like an upgrade.
fn assumed_release(checked: &Compiled) -> Option<Release> {
    let assumed = checked.servers.iter().find(|server| server.is_release_assumed)?.release;
    let minor =
        supported_minors(assumed.engine).iter().find(|minor| minor.range.contains(assumed.versions.first))?;
    Some(Release { versions: minor.range, ..assumed })
}

/// Drops the "partly checked" findings of servers that were read in full. `check` reports those if it cannot count a
/// server's peers, which does not limit the comparison.
fn drop_uncounted_peers(Compiled { servers, sources, diagnostics, .. }: &mut Compiled) {
    let read_in_full = servers.iter().filter(|server| server.unknowns.is_empty());
    let spans: BTreeSet<_> = read_in_full.map(|server| sources.resolve(server.name.span)).collect();
    diagnostics.retain_mut(|found| {
        !(found.rule.has_tag(Tag::Unchecked)
            && found.span().is_some_and(|span| spans.contains(&sources.resolve(span))))
    });
}

/// Keeps only the gaps, and in `new` the findings that the edit adds. If both sides have the same gap, or gaps in the
/// same deployment, only the new side keeps them.
///
/// It also clears the owner of each finding, so that reports list it under its file.
fn keep_new_findings_and_gaps(old: &mut Compiled, new: &mut Compiled) {
    drop_uncounted_peers(old);
    drop_uncounted_peers(new);
    let old_keys: BTreeSet<_> = old.diagnostics.iter().map(finding_key).collect();
    let new_keys: BTreeSet<_> = new.diagnostics.iter().map(diagnostic_key).collect();
    let is_gap = |diagnostic: &Diagnostic| diagnostic.rule.has_tag(Tag::Unchecked);
    let owners_with_new_gaps: Vec<_> = new
        .diagnostics
        .iter()
        .filter(|found| is_gap(found))
        .filter_map(|found| found.owner.clone())
        .collect();
    old.diagnostics.retain_mut(|found| {
        let is_reported = found.owner.take().is_some_and(|owner| owners_with_new_gaps.contains(&owner));
        is_gap(found) && !is_reported && !new_keys.contains(&diagnostic_key(found))
    });
    new.diagnostics.retain_mut(|found| {
        let is_new = !old_keys.contains(&finding_key(found));
        found.owner = None;
        is_gap(found) || is_new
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
        // `Fleet::new` fails for a version that the catalog lacks. `diff` goes on with an assumed one, but `upgrade`
        // would have nothing to say.
        for side in [stack, &upgraded] {
            Fleet::new(side.clone(), self.from, today).map_err(CompareError::Fleet)?;
        }
        Ok(StackComparison::new(stack.clone(), upgraded, self.from, today))
    }

    /// Gives the selected servers the requested engine and version, in memory.
    fn apply_to(&self, mut stack: Stack) -> Result<Stack, UpgradeError> {
        let names: BTreeSet<String> = stack.servers.iter().map(server_name).collect();
        if let Some(unknown) = self.deployments.iter().find(|name| !names.contains(*name)) {
            return Err(UpgradeError::UnknownServer { name: unknown.clone(), known: Vec::from_iter(names) });
        }

        let (to, versions) = self.to;
        let selected = stack.servers.iter().filter(|server| self.selects(server));
        let engines = selected.map(|server| self.current_engine(server)).collect();
        let to = target_engine(to, versions, &engines)?;
        if !engines.into_iter().any(|engine| can_upgrade(engine, to, versions)) {
            return Err(UpgradeError::NoServerCanRun(versions));
        }

        for server in &mut stack.servers {
            if !self.selects(server) || !can_upgrade(self.current_engine(server), to, versions) {
                continue;
            }
            let current = stated_release(server, self.from)
                .ok_or_else(|| UpgradeError::UnknownCurrentVersion { server: server_name(server) })?;
            let engine = to.unwrap_or(current.engine);
            let span = server.release.map_or(server.declaration.span, |tag| tag.span);
            server.engine = Some(engine);
            server.release = Some(Spanned::new(Release { engine, versions }, span));
        }
        Ok(stack)
    }

    fn selects(&self, server: &ExistingServer) -> bool {
        !server.is_fork() && (self.deployments.is_empty() || self.deployments.contains(&server_name(server)))
    }

    fn current_engine(&self, server: &ExistingServer) -> Engine {
        stated_release(server, self.from)
            .map(|release| release.engine)
            .or(server.engine)
            .unwrap_or(Engine::Redis)
    }
}

fn server_name(server: &ExistingServer) -> String {
    server.path().to_string_lossy().into_owned()
}

/// Whether a server of the engine `from` can move to `versions` of the engine `to`, or of its own if `to` is `None`.
fn can_upgrade(from: Engine, to: Option<Engine>, versions: VersionRange) -> bool {
    match to {
        Some(to) => (from == Engine::Memcached) == (to == Engine::Memcached),
        None => is_known_version(from, versions),
    }
}
