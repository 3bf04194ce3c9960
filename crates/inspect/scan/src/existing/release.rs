//! Chooses the release that a server is checked against.

use std::collections::BTreeSet;

use cachewright_diagnostic::{Diagnostic, Level, Sources, Spanned, builtin};
use cachewright_model::{Unknown, UnknownScope};
use cachewright_servers::catalog::{Engine, MinorVersion, Release, Target, VersionRange, supported_minors};

use super::server::{ServerCheck, ServerResult};
use crate::{ConfigKind, ExistingServer};

#[derive(Clone, Copy)]
pub(super) struct ReleaseChoice {
    pub release: Release,
    pub certainty: Certainty,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Certainty {
    /// From an image tag or `--version`.
    Stated,
    /// Nothing names a version, so a current one is meant.
    Assumed,
    /// A variable or a custom image hides it.
    Unknown,
    /// It replaces a release that is not in the catalog.
    Substitute,
}

/// The release in a server's image tag, or else `requested` if that can mean this server.
pub fn stated_release(server: &ExistingServer, requested: Option<Release>) -> Option<Release> {
    if let Some(tag) = server.release {
        return Some(tag.value);
    }
    let requested = requested?;
    // `--version` defaults to Redis, so a bare number can mean another engine: `1.6` is a version of memcached.
    let as_memcached = if requested.engine == Engine::Memcached {
        Some(requested)
    } else {
        with_engine(requested, Engine::Memcached)
    };
    match (server.kind, server.engine) {
        (ConfigKind::Memcached, _) => as_memcached,
        // A version of memcached says nothing about other servers.
        _ if as_memcached.is_some() => None,
        (_, Some(Engine::Valkey)) if requested.engine == Engine::Redis => {
            with_engine(requested, Engine::Valkey)
        }
        _ => Some(requested),
    }
}

/// The same version of another engine, if that engine has such a version.
fn with_engine(release: Release, engine: Engine) -> Option<Release> {
    Some(Release { engine, ..release }).filter(|release| minor(*release).is_some())
}

/// The target for the stated release, or else for the most likely minor version with the fewest errors. Fails with the
/// release if it is not supported.
pub fn target_for_import(
    sources: &Sources,
    server: &ExistingServer,
    requested: Option<Release>,
) -> Result<Target, Release> {
    let check = ServerCheck::new(sources, server);
    let release = stated_release(server, requested).unwrap_or_else(|| {
        // An image without a version runs a current release, whatever its files were written for.
        let is_current = server.runtime.iter().any(|runtime| runtime.image.known.is_some())
            && !check.has_unknown(&UnknownScope::Version);
        let candidates = Candidates::new(server);
        let releases = if is_current { candidates.current } else { candidates.all() };
        let best = check.run_best(&releases, Certainty::Assumed).choice.release;
        // `run_best` has narrowed the release to its newest patches. Widen it to the whole minor version again.
        minor(best).map_or(best, |minor| Release { versions: minor.range, ..best })
    });
    if unsupported_error(release, server).is_some() {
        return Err(release);
    }
    Ok(check.target(release))
}

/// The supported minor version that a release belongs to.
fn minor(release: Release) -> Option<&'static MinorVersion> {
    supported_minors(release.engine).iter().find(|minor| minor.range.contains(release.versions.first))
}

/// The next supported release, if `release` is too old or between two supported ones. Otherwise `None`.
pub fn substitute(release: Release) -> Option<Release> {
    let next =
        supported_minors(release.engine).iter().find(|minor| minor.range.last >= release.versions.first)?;
    (next.range.first > release.versions.first).then_some(Release { versions: next.range, ..release })
}

/// Narrows a minor version to what a floating tag such as `7.0` runs.
fn newest_patches(release: Release) -> Release {
    match minor(release).filter(|minor| minor.range == release.versions) {
        Some(minor) => {
            Release { versions: VersionRange { first: minor.last_known, ..minor.range }, ..release }
        }
        None => release,
    }
}

/// The error for a release that the user asked for, if the catalog cannot describe it.
pub(super) fn unsupported_error(release: Release, server: &ExistingServer) -> Option<Diagnostic> {
    substitute(release)?;
    let known: Vec<String> =
        supported_minors(release.engine).iter().map(|minor| minor.range.to_string()).collect();
    let title = format!("{release} is not supported");
    let diagnostic = Diagnostic::new(builtin::UNSUPPORTED_VERSION, server.declaration.span, title);
    Some(diagnostic.help(format!("the supported versions are {}", known.join(", "))))
}

/// The releases that a server may run, the most likely first.
struct Candidates {
    /// For each engine, the newest release that was measured on a real server, and later ones.
    current: Vec<Release>,
    older: Vec<Release>,
}

impl Candidates {
    fn new(server: &ExistingServer) -> Self {
        let engines = match (server.kind, server.engine) {
            (ConfigKind::Memcached, _) => vec![Engine::Memcached],
            (_, Some(engine)) => vec![engine],
            _ if server.name().contains("valkey") => vec![Engine::Valkey, Engine::Redis],
            _ => vec![Engine::Redis, Engine::Valkey],
        };
        let mut candidates = Candidates { current: Vec::new(), older: Vec::new() };
        for engine in engines {
            let minors = supported_minors(engine);
            let measured = minors.iter().rposition(|minor| !minor.measured.is_empty()).unwrap_or(0);
            let release = |minor: &MinorVersion| Release { engine, versions: minor.range };
            candidates.current.extend(minors[measured..].iter().map(release));
            candidates.older.extend(minors[..measured].iter().rev().map(release));
        }
        candidates
    }

    fn all(self) -> Vec<Release> {
        [self.current, self.older].concat()
    }
}

impl ServerCheck<'_> {
    /// Checks the server against its own release, else the requested one, else a current one.
    pub(super) fn run_with_default(&self, requested: Option<Release>) -> ServerResult {
        if let Some(live) = &self.server.live {
            let release = live.target().release();
            return self.run_stated(substitute(release).unwrap_or(release));
        }
        match (self.server.release, stated_release(self.server, requested)) {
            (Some(tag), _) => self.run_tagged(tag),
            (None, Some(release)) => {
                let mut result = self.run_stated(release);
                result.unknowns.retain(|unknown| unknown.scope != UnknownScope::Version);
                result
            }
            (None, None) if self.has_unknown(&UnknownScope::Version) => {
                self.run_best(&Candidates::new(self.server).all(), Certainty::Unknown)
            }
            (None, None) => self.run_current(),
        }
    }

    fn run_stated(&self, release: Release) -> ServerResult {
        self.run(ReleaseChoice { release, certainty: Certainty::Stated })
    }

    /// Checks against the release in the image tag, or against a substitute if the catalog lacks that release.
    fn run_tagged(&self, tag: Spanned<Release>) -> ServerResult {
        let Some(release) = substitute(tag.value) else { return self.run_stated(newest_patches(tag.value)) };
        let mut result =
            self.run(ReleaseChoice { release: newest_patches(release), certainty: Certainty::Substitute });
        let reason = format!("cachewright does not know {}, and checked it as {release}", tag.value);
        result.unknowns.push(Unknown::new(UnknownScope::Version, tag.span, reason));
        // The summary shows the release that the server runs, and not the substitute.
        result.choice.release = tag.value;
        result
    }

    /// Checks against a current release. If an older release accepts a rejected line, the error gets a note that names
    /// that release. In a file that may be outdated, such a line is reported as unknown instead.
    fn run_current(&self) -> ServerResult {
        let Candidates { current, older } = Candidates::new(self.server);
        let mut result = self.run_best(&current, Certainty::Assumed);
        if result.error_count() == 0 || older.is_empty() {
            return result;
        }
        let old = self.run_best(&older, Certainty::Assumed);
        let assumed = result.choice.release;
        let old_release = old.choice.release;
        let note = format!(
            "no version is given, so {assumed} is assumed; {old_release} accepts this (`--version {}-{}`)",
            old_release.engine, old_release.versions
        );
        let old_errors = old.diagnostics.iter().filter(|diagnostic| diagnostic.level == Level::Error);
        let rejected_by_old: BTreeSet<_> = old_errors.filter_map(|error| self.line_of(error)).collect();
        result.diagnostics.retain_mut(|diagnostic| {
            let Some(line) = self.line_of(diagnostic) else { return true };
            if diagnostic.rule.is_lint() || rejected_by_old.contains(&line) {
                return true;
            }
            if self.server.may_be_outdated && diagnostic.level == Level::Error {
                let reason =
                    format!("{old_release} accepts this line, but {assumed} refuses to start with it");
                let unknown = Unknown::new(UnknownScope::Version, line, reason);
                result
                    .unknowns
                    .push(unknown.help("pass `--version`, or check this file alone to see the error"));
                return false;
            }
            diagnostic.notes.push(note.clone());
            true
        });
        result
    }

    /// The result for the first of the releases with the fewest errors. There must be at least one.
    fn run_best(&self, releases: &[Release], certainty: Certainty) -> ServerResult {
        let run = |release: Release| self.run(ReleaseChoice { release: newest_patches(release), certainty });
        let mut best = run(releases[0]);
        for release in &releases[1..] {
            if best.error_count() == 0 {
                break;
            }
            let result = run(*release);
            if result.error_count() < best.error_count() {
                best = result;
            }
        }
        best
    }
}
