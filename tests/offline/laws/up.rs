//! What works under `up` works in production, or `up` says how the two differ.
//!
//! Some things always differ, and every report says so: addresses, paths, the service's user, passwords and certificates.
//! `tests/servers/laws/up.rs` has the same law on real servers.
//!
//! `assert_partial_law(min_percent, inputs, exceptions, law)` runs a law on each input. The law returns its violations,
//! or `None` if it does not apply to the input. It must apply to at least `min_percent` of them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use cachewright::{Checked, Model, RenderOptions, render_all};
use cachewright_compile::MainFile;
use cachewright_files::AccessPolicy;
use cachewright_test_fleets::mutations::specs::TODAY;
use cachewright_test_servers::files::repo_path;
use cachewright_test_servers::sampling::is_exhaustive;
use cachewright_up::compile::compile;
use cachewright_up::{Binaries, LocalFleet};

use super::assert_partial_law;
use super::inputs::specs;

/// Parts of the names of directives that the spec derives from addresses, paths and secrets.
const ALWAYS_DIFFERENT: [&str; 7] = ["aclfile", "bind", "dir", "monitor", "pass", "-file", "announce-ip"];

/// A spec as declared, and as `up` rewrites it to run on this machine.
struct Rehearsal {
    declared: Checked<Model>,
    local: Checked<Model>,
    /// The differences that `up` reports, one line each.
    deviations: Vec<String>,
}

impl Rehearsal {
    fn mentions(&self, text: &str) -> bool {
        self.deviations.iter().any(|line| line.contains(text))
    }
}

/// Rewrites a spec as `up` does, and starts nothing. `None` if `up` refuses it.
fn rehearse(path: &Path) -> Option<Rehearsal> {
    let dir = tempfile::tempdir().unwrap();
    let file = MainFile::new(path, AccessPolicy::Repository { allowed: &[] });
    let mut compiled = file.compile(TODAY);
    let declared = compiled.take_checked_model()?;
    // Pretend that every version of the spec is installed, so that the result does not depend on this machine.
    let releases = declared.deployments.iter().map(|deployment| deployment.target.release());
    let binaries = Binaries(releases.map(|release| (release, PathBuf::from("/usr/bin/server"))).collect());
    let fleet = LocalFleet { dir: dir.path().to_owned(), spec: "spec.toml".into() };
    let mut spec =
        compile(&file.name, &file.reader, &declared, &compiled.diagnostics, &fleet, &binaries, TODAY).ok()?;
    let local = spec.compiled.take_checked_model()?;
    Some(Rehearsal { declared, local, deviations: spec.deviations.iter().map(ToString::to_string).collect() })
}

/// The lines of all rendered server configurations, by file and directive.
fn directives(model: &Checked<Model>) -> BTreeMap<(String, String), Vec<String>> {
    let mut all: BTreeMap<_, Vec<String>> = BTreeMap::new();
    for file in render_all(model, &RenderOptions::default()).unwrap() {
        if !["/redis.conf", "/valkey.conf", "/sentinel.conf"].iter().any(|name| file.path.ends_with(name)) {
            continue;
        }
        for line in String::from_utf8_lossy(&file.bytes).lines().filter(|line| !line.starts_with('#')) {
            // The name of a directive is its first word, or the second after `sentinel`.
            if let Some(name) = line.split(' ').find(|word| !["", "sentinel"].contains(word)) {
                all.entry((file.path.clone(), name.to_owned())).or_default().push(line.to_owned());
            }
        }
    }
    all
}

/// The differences between the declared and the local fleet that `up` does not report.
fn silent_differences(rehearsal: &Rehearsal) -> Vec<String> {
    let mut found = silent_deployment_differences(rehearsal);
    // Only hosts have configuration files that can be compared with the local ones.
    if rehearsal.declared.deployments.iter().all(|deployment| deployment.platform.has_units()) {
        found.extend(silent_directive_differences(rehearsal));
    }
    found.into_iter().collect()
}

/// Added users, an added admin login, and a change of the platform, unless `up` reports them.
fn silent_deployment_differences(rehearsal: &Rehearsal) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for (declared, local) in rehearsal.declared.deployments.iter().zip(&rehearsal.local.deployments) {
        for user in local.users.iter() {
            let name = user.name.as_str();
            let is_added = name != "default" && declared.users.iter().all(|user| user.name.value != name);
            if is_added && !rehearsal.mentions(name) {
                found.insert(format!("adds the user {name}"));
            }
        }
        let needs_admin = declared.managed.is_none() && !declared.users.is_empty();
        let gains_admin = declared.admin().is_none() && local.admin().is_some();
        if needs_admin && gains_admin && !rehearsal.mentions("can run `apply`") {
            found.insert(format!("only `apply --local` can log in to {declared}"));
        }
        if !declared.platform.has_units() && !rehearsal.mentions(declared.platform.title()) {
            found.insert(format!("moves {declared} to hosts"));
        }
    }
    found
}

/// The directives whose rendered lines differ, unless `up` reports them or they always differ.
fn silent_directive_differences(rehearsal: &Rehearsal) -> BTreeSet<String> {
    let declared = directives(&rehearsal.declared);
    let local = directives(&rehearsal.local);
    let mut found = BTreeSet::new();
    for key @ (_, name) in declared.keys().chain(local.keys()) {
        let always_differs = ALWAYS_DIFFERENT.iter().any(|part| name.contains(part));
        let is_login = name.ends_with("user") && rehearsal.mentions("not with certificates");
        if declared.get(key) != local.get(key) && !always_differs && !is_login && !rehearsal.mentions(name) {
            found.insert(format!("changes {name}: {:?} to {:?}", declared.get(key), local.get(key)));
        }
    }
    found
}

#[test]
#[ignore = "is slow: run scripts/test"]
fn up_names_what_it_changes() {
    let mut inputs = specs();
    if !is_exhaustive() {
        inputs.retain(|input| !input.name.starts_with("cases/") || input.name.contains("no-admin-user"));
    }
    assert_partial_law(80, &inputs, &[], |input| rehearse(&input.path).as_ref().map(silent_differences));
}

#[test]
fn up_says_that_apply_and_drift_have_no_login() {
    let rehearsal = rehearse(&repo_path("tests/data/cases/no-admin-user/cachewright.toml")).unwrap();
    insta::assert_snapshot!(rehearsal.deviations.join("\n"), @r#"
    `jobs` has extra users here that are not in the spec: local-admin
    in production, no user of `jobs` can run `apply`: declare an admin user with `rules = "~* +@all"`
    in production, `drift` and `analyze` have no login for `jobs`: declare an `observer`, or pass `--user`
    `jobs` runs here with other values than in the spec for these settings: maxmemory
    "#);
}
