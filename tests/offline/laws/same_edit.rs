//! The same edit has the same changes and risks on every platform, and in files without a spec. Only the cost differs.
//! If two inputs start different servers, their diff is not empty.
//!
//! A fleet is a generated deployment that can be written as a spec for each platform. Its forms are those specs, and the
//! files that they render.
//!
//! `assert_partial_law(min_percent, inputs, exceptions, law)` runs a law on each input. The law returns its violations,
//! or `None` if it does not apply to the input. It must apply to at least `min_percent` of them.
//! `sample(items, n)` keeps one item in `n`, except in a long run (`scripts/test --long`).

use std::cell::Cell;
use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::Path;

use cachewright::{RenderOptions, compile_file, render_all};
use cachewright_scan::ConfigKind;
use cachewright_servers::catalog::{Engine, ValueKind, VersionRange, directives};
use cachewright_test_fleets::generated::{self, Fleet, PLATFORMS};
use cachewright_test_fleets::passwords::Passwords;
use cachewright_test_servers::corpus::Corpus;
use cachewright_test_servers::sampling::is_exhaustive;
use serde_json::Value;

use super::diffs::{Diff, list, risk};
use super::inputs::{Input, corpus_files, existing_files, sample};
use super::{Exception, assert_partial_law};
use crate::support::cli::run_in;

/// An edit of one setting of a generated fleet. Values are TOML, and an empty value leaves the setting out. Edits of
/// users are in `user_edits`.
#[derive(Clone, Copy)]
struct Edit {
    setting: &'static str,
    old: &'static str,
    new: &'static str,
}

const fn edit(setting: &'static str, old: &'static str, new: &'static str) -> Edit {
    Edit { setting, old, new }
}

const EDITS: [Edit; 13] = [
    edit("maxmemory", r#""1gb""#, r#""512mb""#),
    edit("maxmemory-policy", r#""allkeys-lru""#, r#""volatile-lru""#),
    edit("maxmemory-policy", r#""allkeys-lru""#, r#""allkeys-lfu""#),
    edit("notify-keyspace-events", r#""KEA""#, r#""Ex""#),
    edit("timeout", "600", "300"),
    edit("slowlog-max-len", "128", "256"),
    edit("client-output-buffer-limit", r#""pubsub 64mb 16mb 60""#, r#""pubsub 32mb 16mb 60""#),
    edit("appendfsync", r#""always""#, r#""no""#),
    edit("databases", "16", "8"),
    edit("maxclients", "2000", "500"),
    edit("io-threads", "", "2"),
    edit("loadmodule", r#"["/opt/graph.so"]"#, ""),
    edit("loadmodule", "", r#"["/opt/graph.so"]"#),
];

impl Edit {
    /// The spec before and after the edit. `None` if the platform cannot have the fleet.
    fn specs(self, fleet: &Fleet, platform: &str) -> Option<[Input; 2]> {
        let Edit { setting: name, old, new } = self;
        let mut fleet = fleet.clone();
        fleet.settings.retain(|line| !line.starts_with(name));
        let mut spec = fleet.spec(platform)?;
        // Every generated spec has this line, which is not among `fleet.settings`.
        if name == "maxmemory" {
            spec = spec.replace("maxmemory = \"256mb\"\n", "");
        }
        let header = ".cache.config]\n";
        // Otherwise the edit of a policy also changes the default persistence, which depends on the platform.
        let is_managed = !["files", "hosts", "compose", "kubernetes"].contains(&platform);
        if name == "maxmemory-policy" && !is_managed && !spec.contains("\nsave = ") {
            spec = spec.replace(header, &format!("{header}save = [\"3600 1\"]\n"));
        }
        // Without an append-only file, this edit has no risk to compare.
        if name == "appendfsync" {
            spec = spec.replace("appendonly = true\n", "");
            spec = spec.replace(header, &format!("{header}appendonly = true\n"));
        }
        Some([old, new].map(|value| {
            let line = if value.is_empty() { String::new() } else { format!("{name} = {value}\n") };
            Input::generated(String::new(), "spec.toml", &spec.replace(header, &format!("{header}{line}")))
        }))
    }
}

/// A change and its risk, without its cost.
fn describe(change: &Value) -> String {
    let [kind, name, old, new, effect] = ["kind", "name", "old", "new", "effect"].map(|key| &change[key]);
    // A risk without a name is advice on how to make the change, which depends on its cost.
    let risk = risk(change).map(|risk| format!("{risk}: {}", change["risk"]["reason"]));
    format!("{kind} {name}: {old} -> {new}, {effect}, {risk:?}")
}

/// What a diff reports about settings, modules and users.
fn changes_and_risks(diff: &Diff) -> BTreeSet<String> {
    diff.changes()
        .filter(|change| matches!(change["kind"].as_str(), Some("setting" | "module" | "user")))
        .map(describe)
        .collect()
}

/// The rendered configuration of the first server as one file, with its users and passwords.
fn as_plain_file(spec: &Input) -> String {
    let model = &compile_file(&spec.path).checked_model().unwrap();
    let options = RenderOptions { secrets: Some(&Passwords::default()), ..RenderOptions::default() };
    let files = render_all(model, &options).unwrap();
    let mut text = String::new();
    for names in [&["/redis.conf", "/valkey.conf"][..], &["/users.acl"]] {
        if let Some(file) = files.iter().find(|file| names.iter().any(|name| file.path.ends_with(name))) {
            for line in
                String::from_utf8_lossy(&file.bytes).lines().filter(|line| !line.starts_with("aclfile "))
            {
                writeln!(text, "{line}").unwrap();
            }
        }
    }
    text
}

/// The diffs of an edit in each form that a fleet can have, beginning with its spec for hosts. A platform is missing if
/// it does not have the setting, and all are if a rule rejects the edit for this fleet.
fn diffs(edit: Edit, fleet: &Fleet) -> Vec<(String, Diff)> {
    let mut diffs = Vec::new();
    for platform in PLATFORMS {
        let Some([old, new]) = edit.specs(fleet, platform) else { continue };
        if [&old, &new].iter().any(|spec| compile_file(&spec.path).diagnostics.has_errors()) {
            // The diff for hosts comes first, and the others are compared with it.
            if platform == "hosts" {
                break;
            }
            continue;
        }
        diffs.push((platform.to_owned(), Diff::run(&old, &new, &[]).unwrap()));
        let of_files = if matches!(platform, "hosts" | "files") {
            let release = format!("--version={}-{}", fleet.engine, fleet.version);
            Diff::of_texts("redis.conf", [&as_plain_file(&old), &as_plain_file(&new)], &[&release])
        } else {
            let Some((old, new)) = old.rendered().zip(new.rendered()) else { continue };
            Diff::run(&old, &new, &[]).unwrap()
        };
        diffs.push((format!("{platform}, as files"), of_files));
    }
    diffs
}

#[test]
#[ignore = "is slow: run scripts/test --gate"]
fn gate_an_edit_has_the_same_changes_and_risks_everywhere() {
    let fleets = generated::sample();
    let mut violations = Vec::new();
    let mut forms = BTreeSet::new();
    for (number, edit) in EDITS.into_iter().enumerate() {
        // Each edit is tried on one fleet. A long run tries 11, taking every ninth fleet to cover each topology.
        let rotated = fleets.iter().cycle().skip(number).step_by(9).take(fleets.len());
        // A cluster node has one database, whatever `databases` says.
        let rotated = rotated.filter(|fleet| edit.setting != "databases" || fleet.topology != "cluster");
        let accepted = rotated.map(|fleet| (fleet, diffs(edit, fleet))).filter(|(_, all)| !all.is_empty());
        let mut judged = 0;
        for (fleet, all) in accepted.take(if is_exhaustive() { 11 } else { 1 }) {
            let (_, on_hosts) = &all[0];
            let expected = changes_and_risks(on_hosts);
            assert!(!expected.is_empty(), "an edit of {} changes nothing in {fleet:?}", edit.setting);
            for (form, diff) in &all {
                let found = changes_and_risks(diff);
                if found != expected && !is_exception(edit, form) {
                    violations.push(format!("{form}: {found:#?}\nhosts: {expected:#?}\n{fleet:?}"));
                }
                forms.insert(form.clone());
            }
            judged += 1;
        }
        assert!(judged > 0, "no fleet accepts the edit of {}", edit.setting);
    }
    assert!(violations.is_empty(), "{}", violations.join("\n"));
    // Each platform has two forms, except for Redis Cloud: no command reads the request bodies that we render for it.
    assert_eq!(forms.len(), 2 * PLATFORMS.len() - 1, "only compared {forms:?}");
}

/// On ElastiCache the node type decides `maxmemory`. The value in the spec is only a minimum.
fn is_exception(edit: Edit, form: &str) -> bool {
    edit.setting == "maxmemory" && form.starts_with("elasticache")
}

/// Lines that change the configuration of any server. `CONFIG GET` shows each kind differently, or not at all.
const SERVER_LINES: [&str; 7] = [
    "loadmodule /opt/probe.so",
    "rename-command lolwut probe",
    "hz 73",
    "requirepass probe-password",
    "user probe on >probe-password ~probe:* +get",
    "client-output-buffer-limit pubsub 73mb 37mb 73",
    "logfile ${PROBE}",
];
const SENTINEL_LINES: [&str; 3] =
    ["sentinel deny-scripts-reconfig no", "sentinel announce-port 7373", "logfile /var/log/probe.log"];

/// Adds a line to a file, and removes it again. Neither diff may be empty.
///
/// Each call tries the next line, counted by `turn`. A long run tries all lines.
fn missed_edits(input: &Input, turn: &Cell<usize>) -> Option<Vec<String>> {
    let text = input.text();
    let lines: &[&str] = match ConfigKind::detect(&input.path, &text)? {
        ConfigKind::Server => &SERVER_LINES,
        ConfigKind::Sentinel => &SENTINEL_LINES,
        ConfigKind::Memcached | ConfigKind::Acl => return None,
    };
    let original = input.with_text(&text);
    let mut violations = Vec::new();
    let count = if is_exhaustive() { lines.len() } else { 1 };
    let first = turn.replace(turn.get() + 1);
    let has_acl_file = text.lines().any(|line| line.trim_start().starts_with("aclfile"));
    for line in lines.iter().cycle().skip(first).take(count).filter(|line| !text.contains(**line)) {
        // No server starts with both `aclfile` and `user`. `diff` reports that error, and cannot compare the users.
        if has_acl_file && line.starts_with("user ") {
            continue;
        }
        let edited = input.with_text(&format!("{text}\n{line}\n"));
        for (old, new, verb) in [(&original, &edited, "adding"), (&edited, &original, "removing")] {
            // `diff` may refuse a file that no server accepts. The law does not apply to such a file.
            if Diff::run(old, new, &[]).ok()?.is_empty() {
                violations.push(format!("{verb} `{line}` changes nothing"));
            }
        }
    }
    Some(violations)
}

fn assert_no_edit_is_missed(inputs: &[Input]) {
    let turn = Cell::new(0);
    assert_partial_law(50, inputs, &[], |input| missed_edits(input, &turn));
}

#[test]
fn an_edit_of_an_example_is_never_missed() {
    let mut inputs = existing_files();
    inputs.retain(|input| input.path.extension() == Some("conf".as_ref()));
    assert_no_edit_is_missed(&sample(inputs, 8));
}

fn an_edit_of_a_public_file_is_never_missed(corpus: &Corpus) {
    let inputs = corpus_files(corpus, &["redis", "sentinel"]);
    // About 6 files, whatever the size of the corpus.
    let one_in = inputs.len().div_ceil(6);
    assert_no_edit_is_missed(&sample(inputs, one_in));
}

cachewright_test_servers::corpus_tests!(an_edit_of_a_public_file_is_never_missed);

/// Flips every yes/no setting, including those that no server reports and those that `import` cannot write into a spec.
#[test]
fn every_switch_that_is_flipped_in_a_file_is_reported() {
    for (engine, version) in [(Engine::Redis, "6.2"), (Engine::Redis, "8.0"), (Engine::Valkey, "9.0")] {
        let versions: VersionRange = version.parse().unwrap();
        let mut text = String::new();
        let mut flipped = BTreeSet::new();
        for facts in directives(engine).iter().filter_map(|directive| directive.at(versions.last)) {
            // A yes/no setting with a known default, which needs no build feature and exists in every patch release.
            if let (ValueKind::Bool, Some(default), None) = (facts.kind, facts.default, facts.needs)
                && facts.since <= versions.first
            {
                writeln!(text, "{} {}", facts.name, if default == "yes" { "no" } else { "yes" }).unwrap();
                flipped.insert(facts.name);
            }
        }
        assert!(flipped.len() > 30, "{engine} {version} has only {flipped:?}");
        let release = format!("--version={}-{version}", engine.name());
        let diff = Diff::of_texts("redis.conf", ["port 6379\n", &text], &[&release]);
        let mut unreported = flipped;
        unreported.retain(|name| diff.changes().all(|change| change["name"] != *name));
        assert_eq!(unreported, BTreeSet::new(), "{engine} {version}");
    }
}

/// The rules that `check` reports.
fn rules(input: &Input) -> BTreeSet<String> {
    let run = run_in(Path::new("."), &["check", input.path.to_str().unwrap(), "--format=json"]);
    let report: Value = serde_json::from_str(&run.out).unwrap();
    list(&report["findings"]).iter().map(|finding| finding["rule"].to_string()).collect()
}

/// A case and its corrected copy in `fixed/` make a realistic edit. If `check` sees a difference, so must `diff`.
#[test]
#[ignore = "is slow: run scripts/test --gate"]
fn gate_a_fix_is_a_change() {
    let exceptions = [
        Exception {
            input: "cases/misspelled-ignore-comment/fixed/compose.yaml",
            why: "only a comment changes",
        },
        Exception {
            input: "cases/rolling-update-on-one-claim/fixed/store.yaml",
            why: "only later rollouts change",
        },
    ];
    let (fixed_copies, cases): (Vec<Input>, Vec<Input>) =
        existing_files().into_iter().partition(|input| input.name.contains("/fixed/"));
    assert_partial_law(60, &fixed_copies, &exceptions, |fixed| {
        let case = cases.iter().find(|case| case.name == fixed.name.replace("/fixed/", "/"))?;
        // The copies are in directories of the same name, so that Compose sees one project.
        let [old, new] = [case, fixed].map(|input| input.with_text(&input.text()));
        let diff = Diff::run(&old, &new, &[]).ok()?;
        if !diff.is_empty() {
            return Some(Vec::new());
        }
        let mut before = rules(&old);
        let mut after = rules(&new);
        // If a side cannot be read, `diff` can only say so.
        if diff.is_partial() {
            let rule = Value::from("partly-checked").to_string();
            before.remove(&rule);
            after.remove(&rule);
        }
        (before != after).then(|| vec![format!("`diff` is empty, but {before:?} becomes {after:?}")])
    });
}

/// The names that `--accept` has for the risks of all changes.
fn risks(diff: &Diff) -> BTreeSet<&str> {
    let further = diff.changes().filter_map(|change| change["risk"]["also"].as_array()).flatten();
    diff.changes().filter_map(risk).chain(further.filter_map(Value::as_str)).collect()
}

/// The diff of two specs for a platform, and that of their rendered files if a command reads those.
fn diffs_of_specs(platform: &str, bodies: [&str; 2]) -> Vec<Diff> {
    let hosts = if platform == "hosts" { "hosts.a.address = '10.0.0.1'\n" } else { "" };
    let [old, new] = bodies.map(|body| {
        let text = format!("format = 1\nname = 'x'\n{hosts}{body}\nplatform = '{platform}'\n");
        Input::generated(String::new(), "spec.toml", &text)
    });
    let mut diffs = vec![Diff::run(&old, &new, &[]).unwrap()];
    if platform != "hosts"
        && let Some((old, new)) = old.rendered().zip(new.rendered())
    {
        diffs.push(Diff::run(&old, &new, &[]).unwrap());
    }
    diffs
}

/// `off` is the diff that turns TLS off, and `on` is the reverse. Both lock clients out, but only `off` exposes data.
fn assert_tls_risks(form: &str, off: &Diff, on: &Diff) {
    assert!(risks(off).is_superset(&["exposure", "lockout"].into()), "{form}: {:?}", risks(off));
    assert!(risks(on).contains("lockout") && !risks(on).contains("exposure"), "{form}: {:?}", risks(on));
}

#[test]
fn turning_tls_off_is_exposure_and_lockout_everywhere() {
    let table = "tls = { cert-file = '/tls/a.crt', key-file = '/tls/a.key', ca-cert-file = '/tls/ca.crt' }";
    for platform in PLATFORMS {
        // The keys of both specs, those that turn TLS on, and those that turn it off. Managed services have TLS by
        // default.
        let (common, with, without) = match platform {
            "hosts" => ("version = '7.2'\nhosts = ['a']", table, ""),
            "elasticache" => {
                ("version = '7.1'\nmanaged.node-type = 'cache.m7g.large'", "", "managed.tls = false")
            }
            "redis-cloud" => ("version = '7.2'", "", "managed.tls = false"),
            _ => ("version = '7.2'", table, ""),
        };
        let [with, without] = [with, without].map(|tls| {
            format!("[redis.s]\ntopology = 'standalone'\nconfig.maxmemory = '256mb'\n{common}\n{tls}")
        });
        let off = diffs_of_specs(platform, [&with, &without]);
        let on = diffs_of_specs(platform, [&without, &with]);
        for (off, on) in off.iter().zip(&on) {
            assert_tls_risks(platform, off, on);
        }
        // Only hosts have steps.
        if platform == "hosts" {
            let step_risks: BTreeSet<&str> = off[0].step_risks().collect();
            assert!(step_risks.is_superset(&["exposure", "lockout"].into()), "{step_risks:?}");
        }
    }

    for (file, with, without) in [
        (
            "redis.conf",
            "port 0\ntls-port 6379\ntls-auth-clients no\ntls-cert-file /a\ntls-key-file /b\n",
            "port 6379\n",
        ),
        ("memcached.conf", "-m 64\n-Z\n-o ssl_chain_cert=/a,ssl_key=/b\n", "-m 64\n"),
    ] {
        let off = Diff::of_texts(file, [with, without], &[]);
        let on = Diff::of_texts(file, [without, with], &[]);
        assert_tls_risks(file, &off, &on);
    }
}

fn cluster(shards: usize) -> String {
    format!("[redis.c]\nversion = '7.2'\ntopology = 'cluster'\nshards = {shards}\nconfig.appendonly = true")
}

/// Hosts are left out, because there `apply` moves the slots before it removes a shard.
#[test]
fn fewer_shards_lose_data_where_nothing_moves_their_slots() {
    for platform in ["compose", "kubernetes"] {
        let diffs = diffs_of_specs(platform, [&cluster(4), &cluster(3)]);
        assert_eq!(diffs.len(), 2);
        for diff in diffs {
            assert_eq!(diff.summary()["risk"], "data-loss", "{platform}");
        }
        for diff in diffs_of_specs(platform, [&cluster(3), &cluster(4)]) {
            assert!(!risks(&diff).contains("data-loss"), "{platform}");
        }
    }
}
