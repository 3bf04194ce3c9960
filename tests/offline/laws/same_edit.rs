//! The same edit has the same changes and risks on every platform, and in files without a spec. Only the cost differs.
//! If two inputs start different servers, their diff is not empty.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::fs;
use std::path::Path;

use cachewright_deploy::change::{Change, Subject};
use cachewright_deploy::diff::sides::StackComparison;
use cachewright_deploy::diff::{Diff, DiffSide, diff};
use cachewright_lint::example::compile_example;
use cachewright_model::{Checked, Model};
use cachewright_platforms::render_all;
use cachewright_render::RenderOptions;
use cachewright_scan::ConfigKind;
use cachewright_scan::files::AccessPolicy;
use cachewright_scan::input::read_stack;
use cachewright_servers::catalog::{Engine, Release, ValueKind, VersionRange, directives};
use cachewright_test_fleets::generated::{self, Fleet, PLATFORMS};
use cachewright_test_fleets::mutations::specs::TODAY;
use cachewright_test_fleets::passwords::Passwords;
use cachewright_test_servers::corpus::Corpus;
use cachewright_test_servers::files::temp_dir_with;
use cachewright_test_servers::sampling::is_exhaustive;

use super::assert_law;
use super::inputs::{Input, corpus_files, existing_files};

/// The name of a setting of a generated fleet, and its old and new value in TOML. An empty value leaves it out. The edits
/// of users are in `user_edits`.
#[derive(Clone, Copy)]
struct Edit(&'static str, &'static str, &'static str);

const EDITS: [Edit; 13] = [
    Edit("maxmemory", r#""1gb""#, r#""512mb""#),
    Edit("maxmemory-policy", r#""allkeys-lru""#, r#""volatile-lru""#),
    Edit("maxmemory-policy", r#""allkeys-lru""#, r#""allkeys-lfu""#),
    Edit("notify-keyspace-events", r#""KEA""#, r#""Ex""#),
    Edit("timeout", "600", "300"),
    Edit("slowlog-max-len", "128", "256"),
    Edit("client-output-buffer-limit", r#""pubsub 64mb 16mb 60""#, r#""pubsub 32mb 16mb 60""#),
    Edit("appendfsync", r#""always""#, r#""no""#),
    Edit("databases", "16", "8"),
    Edit("maxclients", "2000", "500"),
    Edit("io-threads", "", "2"),
    Edit("loadmodule", r#"["/opt/graph.so"]"#, ""),
    Edit("loadmodule", "", r#"["/opt/graph.so"]"#),
];

impl Edit {
    /// The spec before and after the edit. `None` if the platform cannot have the fleet.
    fn specs(self, fleet: &Fleet, platform: &str) -> Option<[String; 2]> {
        let (Edit(name, old, new), mut fleet) = (self, fleet.clone());
        fleet.settings.retain(|line| !line.starts_with(name));
        let mut spec = fleet.spec(platform)?;
        if name == "maxmemory" {
            spec = spec.replace("maxmemory = \"256mb\"\n", "");
        }
        let header = ".cache.config]\n";
        Some([old, new].map(|value| {
            let line = if value.is_empty() { String::new() } else { format!("{name} = {value}\n") };
            spec.replace(header, &format!("{header}{line}"))
        }))
    }
}

/// What a diff says about settings, modules and users, without what it costs.
fn changes_and_risks(diff: &Diff<'_>) -> BTreeSet<String> {
    let of_nodes = diff.nodes.iter().flat_map(|node| &node.changes);
    let changes = of_nodes.chain(diff.deployments.iter().map(|(_, change)| change));
    let describe = |change: &Change| {
        let Change { subject, live, wanted, access, .. } = change;
        let values =
            access.as_ref().map_or_else(|| format!("{live} -> {wanted}"), |access| format!("{access:?}"));
        // A hazard without a kind is advice on how to make the change, which depends on its cost.
        let hazard = change.hazard.as_ref().filter(|hazard| hazard.kind.is_some());
        format!("{subject}: {values}, {hazard:?}")
    };
    changes
        .filter(|change| {
            matches!(change.subject, Subject::Setting(_) | Subject::Module(_) | Subject::User(_))
        })
        .map(describe)
        .collect()
}

/// `None` if the platform does not have a setting, or if a rule rejects it for this fleet.
fn checked(specs: &[String; 2]) -> Option<[Checked<Model>; 2]> {
    let [old, new] = specs.each_ref().map(|spec| compile_example(spec, &[]).checked_model());
    Some([old?, new?])
}

fn spec_changes(models: &[Checked<Model>; 2]) -> BTreeSet<String> {
    let [old, new] = models.each_ref().map(|model| DiffSide { model, files: &[] });
    changes_and_risks(&diff(old, new))
}

/// The rendered configuration of the first server as one file, with its users and passwords.
fn as_plain_file(model: &Checked<Model>) -> String {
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

/// Compares two states of a file. `None` if `diff` refuses them, and says so.
fn compare_files(name: &str, texts: [&str; 2], release: Option<Release>) -> Option<StackComparison> {
    let [old, new] = texts.map(|text| {
        let dir = temp_dir_with(&[(name, text)]);
        read_stack(&[dir.path().join(name)], AccessPolicy::Repository { allowed: &[] }).ok()
    });
    StackComparison::new(old?, new?, release, TODAY).ok()
}

#[test]
#[ignore = "is slow: run scripts/test"]
fn an_edit_has_the_same_changes_and_risks_everywhere() {
    // Each edit meets one fleet, or all of them in a long run.
    let fleets = generated::sample();
    let (mut violations, mut compared) = (Vec::new(), BTreeSet::new());
    for (number, edit) in EDITS.into_iter().enumerate() {
        let count = if is_exhaustive() { fleets.len() } else { 1 };
        for fleet in fleets.iter().cycle().skip(number).take(count) {
            let specs = edit.specs(fleet, "hosts").unwrap();
            let Some(on_hosts) = checked(&specs) else { continue };
            let expected = spec_changes(&on_hosts);
            let mut results = Vec::new();
            for platform in &PLATFORMS[1..] {
                let models = edit.specs(fleet, platform).and_then(|specs| checked(&specs));
                results.extend(models.map(|models| (*platform, spec_changes(&models))));
            }
            let [old, new] = on_hosts.each_ref().map(as_plain_file);
            let release = on_hosts[0].deployments[0].target.release();
            let files = compare_files("redis.conf", [&old, &new], Some(release))
                .expect("our own files can be compared");
            results.push(("files", changes_and_risks(&files.diff())));
            for (platform, found) in results {
                compared.insert(platform);
                if found != expected && !is_exception(edit, platform) {
                    violations.push(format!("{platform}: {found:#?}\nhosts: {expected:#?}\n{}", specs[1]));
                }
            }
        }
    }
    assert!(violations.is_empty(), "{}", violations.join("\n"));
    assert_eq!(compared.len(), PLATFORMS.len(), "only compared with {compared:?}");
}

/// On ElastiCache the node type decides `maxmemory`. The value in the spec is only the least that it must have.
fn is_exception(edit: Edit, platform: &str) -> bool {
    (edit.0, platform) == ("maxmemory", "elasticache")
}

/// Lines that give any server another configuration, of each kind that `CONFIG GET` shows in another way or not at all.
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

/// Adds a line to a file, and removes it again. Neither diff may be empty, and the file must not differ from itself.
fn missed_edits(input: &Input) -> Vec<String> {
    let Ok(text) = fs::read_to_string(&input.path) else { return Vec::new() };
    let name = input.path.file_name().unwrap().to_str().unwrap();
    let Some(unedited) = compare_files(name, [&text, &text], None) else { return Vec::new() };
    let mut violations = Vec::new();
    if !unedited.diff().nodes.is_empty() {
        violations.push(format!("differs from itself: {:?}", changes_and_risks(&unedited.diff())));
    }
    let lines: &[&str] = match unedited.new.stack.servers[0].kind {
        ConfigKind::Server => &SERVER_LINES,
        ConfigKind::Sentinel => &SENTINEL_LINES,
        ConfigKind::Memcached | ConfigKind::Acl => return violations,
    };
    let count = if is_exhaustive() { lines.len() } else { 1 };
    for line in lines.iter().cycle().skip(text.len()).take(count) {
        let edited = format!("{text}\n{line}\n");
        for (texts, verb) in [([&*text, &*edited], "adding"), ([&*edited, &*text], "removing")] {
            if compare_files(name, texts, None).is_some_and(|files| files.diff().nodes.is_empty()) {
                violations.push(format!("{verb} `{line}` changes nothing"));
            }
        }
    }
    violations
}

/// Each input is imported six times, so only a long run takes all of them.
fn sample(inputs: Vec<Input>) -> Vec<Input> {
    let step = if is_exhaustive() { 1 } else { inputs.len().div_ceil(6) };
    inputs.into_iter().step_by(step).collect()
}

fn is_conf(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "conf")
}

#[test]
fn an_edit_of_an_example_is_never_missed() {
    let mut inputs = existing_files();
    inputs.retain(|input| is_conf(&input.path));
    assert_law(&sample(inputs), &[], missed_edits);
}

fn an_edit_of_a_public_file_is_never_missed(corpus: &Corpus) {
    assert_law(&sample(corpus_files(corpus, &["redis", "sentinel"])), &[], missed_edits);
}

cachewright_test_servers::corpus_tests!(an_edit_of_a_public_file_is_never_missed);

/// Also those that no server reports, and those that `import` cannot write into a spec.
#[test]
fn every_switch_that_is_flipped_in_a_file_is_reported() {
    for (engine, version) in [(Engine::Redis, "6.2"), (Engine::Redis, "8.0"), (Engine::Valkey, "9.0")] {
        let versions: VersionRange = version.parse().unwrap();
        let (mut text, mut flipped) = (String::new(), BTreeSet::new());
        for facts in directives(engine).iter().filter_map(|directive| directive.at(versions.last)) {
            if let (ValueKind::Bool, Some(default), None) = (facts.kind, facts.default, facts.needs)
                && facts.since <= versions.first
            {
                writeln!(text, "{} {}", facts.name, if default == "yes" { "no" } else { "yes" }).unwrap();
                flipped.insert(facts.name);
            }
        }
        let files =
            compare_files("redis.conf", ["port 6379\n", &text], Some(Release { engine, versions })).unwrap();
        let diff = files.diff();
        for change in diff.nodes.iter().flat_map(|node| &node.changes) {
            flipped.remove(change.subject.name().unwrap_or_default());
        }
        assert_eq!(flipped, BTreeSet::new(), "{engine} {version}");
    }
}
