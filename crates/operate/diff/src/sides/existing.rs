//! Prepares the two sides of `diff` and `upgrade` for servers that have no spec, such as those in a Compose file.
//!
//! A `Stack` is the files of one side with their servers, and a `Fleet` is the same as a model that can be compared.
//! A *gap* is a finding which says that something could not be read; its rule has `Tag::Unchecked`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use cachewright_compile::Compiled;
use cachewright_compile::fix::EditedFile;
use cachewright_compile::silence::unknown_rules;
use cachewright_diagnostic::{Diagnostic, Diagnostics, Spanned, Tag};
use cachewright_model::spec::Date;
use cachewright_scan::existing::{Fleet, check_stack, stated_release};
use cachewright_scan::{ConfigKind, ExistingServer, Stack};
use cachewright_servers::catalog::{Engine, Release, VersionRange, supported_minors};

use super::{CompareError, UpgradeRequest};
use crate::existing::paired_names;
use crate::findings::CheckedSide;
use crate::report::{DiffReport, EditedLines};
use crate::upgrade::{UpgradeError, added_diagnostics, is_known_version, target_engine};
use crate::{Diff, FindingState, Findings, diff_existing};

/// Two states of the same servers.
pub struct StackComparison {
    old: Fleet,
    pub new: Fleet,
    old_checked: CheckedSide,
    new_checked: CheckedSide,
    /// The findings that the edit adds, without gaps.
    added: Diagnostics,
    /// The version to assume for servers that do not state theirs.
    release: Option<Release>,
}

impl StackComparison {
    /// `release` is the version to assume for servers that do not state theirs.
    pub fn new(old: Stack, new: Stack, release: Option<Release>, today: Date) -> Self {
        let results = [&old, &new].map(|stack| check_stack(stack, release, today));
        Self::from_checked([old, new], results, release)
    }

    /// Like [`StackComparison::new`], with the results of `check` for both stacks.
    pub(crate) fn from_checked(
        [old, new]: [Stack; 2],
        [mut old_result, mut new_result]: [Compiled; 2],
        release: Option<Release>,
    ) -> Self {
        let assumed = assumed_release(&new_result);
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
        let old = Fleet::assuming(old, release, |server: &ExistingServer| release_of(server, &new_releases));
        let new = Fleet::assuming(new, release, |server: &ExistingServer| release_of(server, &old_releases));

        for result in [&mut old_result, &mut new_result] {
            drop_uncounted_peers(result);
            result.diagnostics.append(unknown_rules(&mut result.sources));
        }
        let [old_names, new_names] = paired_names(&old, &new);
        let old_checked = CheckedSide::new(old_result, old_names);
        let new_checked = CheckedSide::new(new_result, new_names);
        let added =
            new_checked.added_since(&old_checked).into_iter().filter(|found| !is_gap(found)).collect();
        StackComparison { old, new, old_checked, new_checked, added, release }
    }

    /// Whether no server changes, and the edit adds no finding and no gap.
    pub(crate) fn is_unchanged(&self) -> bool {
        diff_existing(&self.old, &self.new, self.release).is_empty()
            && self.new_checked.added_since(&self.old_checked).is_empty()
            && self.new_checked.silenced_since(&self.old_checked).is_none()
    }

    /// The changes, the findings that the edit adds or silences, and the gaps. Those of the old state only count if the
    /// new one has none.
    pub fn diff(&self) -> Diff<'_> {
        let mut diagnostics = Vec::new();
        let new_result = &self.new_checked.result;
        let old_result = &self.old_checked.result;
        let mut reported: Diagnostics =
            new_result.diagnostics.iter().filter(|found| is_gap(found)).cloned().collect();
        if reported.is_empty() {
            let gaps = old_result.diagnostics.iter().filter(|found| is_gap(found)).cloned().collect();
            diagnostics.extend(Findings::new(by_file(gaps), &old_result.sources, FindingState::Former));
        }
        reported.append(self.added.clone());
        diagnostics.extend(Findings::new(by_file(reported), &new_result.sources, FindingState::Reported));
        diagnostics.extend(self.new_checked.silenced_since(&self.old_checked));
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
            edited_lines: Some(EditedLines::new(&self.old.stack.sources, &stack.sources)),
            steps: Vec::new(),
            model,
            sources: &stack.sources,
            default_span,
        }
    }

    /// The files with the new versions in their image tags. Fails for a tag whose new form is not certain.
    pub fn retagged_files(&self) -> Result<BTreeMap<PathBuf, EditedFile>, UpgradeError> {
        if self.added.has_errors() {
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
        !(is_gap(found) && found.span().is_some_and(|span| spans.contains(&sources.resolve(span))))
    });
}

fn is_gap(finding: &Diagnostic) -> bool {
    finding.rule.has_tag(Tag::Unchecked)
}

/// Clears the owner of each finding, so that reports list it under its file.
fn by_file(findings: Diagnostics) -> Diagnostics {
    findings.into_iter().map(|finding| Diagnostic { owner: None, ..finding }).collect()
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
            Fleet::new(side.clone(), self.from).map_err(CompareError::Fleet)?;
        }
        let mut comparison = StackComparison::new(stack.clone(), upgraded, self.from, today);
        let [old, new] =
            [&comparison.old_checked, &comparison.new_checked].map(|side| &side.result.diagnostics);
        comparison.added = added_diagnostics(old, new).filter(|found| !is_gap(found)).collect();
        Ok(comparison)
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
