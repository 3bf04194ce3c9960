//! An edit of a user has the same changes and risks on every platform, and in files without a spec.
//!
//! A fleet is a generated deployment that can be written as a spec for each platform. The tests add a user named `edited`
//! to it, or to a file, and compare what `diff` reports with the changes that `EDITS` lists.

use std::collections::BTreeSet;

use cachewright_test_fleets::generated::{self, Fleet, PLATFORMS};
use cachewright_test_servers::sampling::is_exhaustive;
use serde_json::Value;

use super::diffs::{Diff, risk};

/// An edit of the user `edited`. Rules are written as in an ACL file. Empty rules mean that the user does not exist.
struct Edit {
    old: &'static str,
    new: &'static str,
    /// What `diff` must report, each as `EFFECT` or `EFFECT: RISK`.
    changes: &'static [&'static str],
}

const fn edit(old: &'static str, new: &'static str, changes: &'static [&'static str]) -> Edit {
    Edit { old, new, changes }
}

const EDITS: [Edit; 20] = [
    edit("on >A ~a:* +get +set", "on >A +set +get ~a:*", &[]),
    edit("on >A ~a:* +@read -get", "on >A ~a:* -get +@read", &["gains get"]),
    edit("on >A ~a:* +get +set", "on >A ~a:* +get", &["loses set: lockout"]),
    edit("on >A ~a:* +get +set", "on >A ~a:* +get +del", &["gains del; loses set: lockout"]),
    edit("on >A ~a:* +get", "on >A ~a:* +get +client|setname", &["gains client|setname"]),
    edit("on >A ~a:* +get", "on >A ~a:* +get +@transaction", &["gains discard, exec, multi, unwatch, watch"]),
    edit("on >A ~a:* +get", "on >A ~a:* ~b:* +get", &["gains ~b:*"]),
    edit("on >A ~a:* +get", "on >A ~* +get", &["gains all keys: exposure"]),
    edit("on >A ~* +get", "on >A ~a:* +get", &["loses all keys except ~a:*: lockout"]),
    edit("on >A ~a:* +get +set", "on >A %R~a:* +get +set", &["loses %W~a:*: lockout"]),
    edit("on >A &* +publish", "on >A resetchannels &a +publish", &["loses all channels except &a: lockout"]),
    edit("on >A ~a:* +get", "on >A ~a:* +get (~b:* +set)", &["gains (~b:* +set)"]),
    edit("on >A ~a:* +get (~b:* +set)", "on >A ~a:* +get", &["loses (~b:* +set): lockout"]),
    edit("on >A ~a:* +get", "on >A >B ~a:* +get", &["gains 1 password"]),
    edit("on >A ~a:* +get", "on >B ~a:* +get", &["gains 1 password", "loses 1 password: lockout"]),
    edit("on >A ~a:* +get", "on nopass ~a:* +get", &["accepts any password: exposure"]),
    edit("on >A ~a:* +get", "off >A ~a:* +get", &["disabled: lockout"]),
    edit("off >A ~a:* +get", "on >A ~a:* +get", &["enabled"]),
    edit("", "on >A ~a:* +get", &["added"]),
    edit("on >A ~a:* +get", "", &["removed: lockout"]),
];

impl Edit {
    /// Whether `check` rejects the old or the new user on this platform, so that there is nothing to compare.
    fn is_impossible(&self, fleet: &Fleet, platform: &str) -> bool {
        let has = |text: &str| self.old.contains(text) || self.new.contains(text);
        // Selectors and `%R~` key permissions were added in Redis 7.0.
        let lacks_syntax = fleet.version == "6.2" && (has("(") || has("%"));
        let is_refused = match platform {
            "redis-cloud" => has("nopass") || has(">A >B"),
            "elasticache" => has("nopass") && fleet.engine == "valkey",
            _ => false,
        };
        lacks_syntax || is_refused
    }

    fn expected(&self) -> BTreeSet<String> {
        self.changes.iter().map(|change| format!("edited: {change}")).collect()
    }
}

/// The spec of a fleet with the user `edited`. `None` if the platform cannot have the fleet.
///
/// It converts the ACL `rules` to a spec's keys: `on` or `off` becomes `enabled`, and `>A` a password in the variable
/// `A`.
fn spec(fleet: &Fleet, platform: &str, rules: &str) -> Option<String> {
    // The user is appended to the text. With these fields, the spec ends with its table of users.
    let spec =
        Fleet { app_rules: Some("~app:* +get"), has_memcached: false, ..fleet.clone() }.spec(platform)?;
    let Some((state, rules)) = rules.split_once(' ') else { return Some(spec) };
    let (passwords, rules): (Vec<&str>, Vec<&str>) = rules.split(' ').partition(|rule| rule.starts_with('>'));
    let mut keys = vec![format!("enabled = {}", state == "on"), format!("rules = \"{}\"", rules.join(" "))];
    if !passwords.is_empty() {
        let references: Vec<String> =
            passwords.iter().map(|rule| format!("{{ env = \"{}\" }}", &rule[1..])).collect();
        keys.push(format!("password = [{}]", references.join(", ")));
    }
    Some(format!("{spec}edited = {{ {} }}\n", keys.join(", ")))
}

/// A change in the JSON report as `NAME: EFFECT` or `NAME: EFFECT: RISK`.
fn describe(change: &Value) -> String {
    let effect = match change["effect"].as_str() {
        // Only a spec names the secret of a password, so that part is cut off.
        Some(effect) => effect.split(" (env").next().unwrap(),
        None if change["kind"] == "setting" => "changed",
        None if change["old"]["kind"] == "absent" => "added",
        None => "removed",
    };
    let parts = [change["name"].as_str(), Some(effect), risk(change)];
    parts.into_iter().flatten().collect::<Vec<_>>().join(": ")
}

/// The reported changes of users and of `requirepass`.
fn reported(diff: &Diff) -> BTreeSet<String> {
    diff.changes()
        .filter(|change| change["kind"] == "user" || change["name"] == "requirepass")
        .map(describe)
        .collect()
}

fn changes_of_specs(specs: [&str; 2]) -> BTreeSet<String> {
    reported(&Diff::of_texts("spec.toml", specs, &[]))
}

#[test]
#[ignore = "is slow: run scripts/test --gate"]
fn gate_an_edit_of_a_user_is_the_same_on_every_platform() {
    let fleets = generated::sample();
    let mut violations = Vec::new();
    let mut judged = 0;
    for (number, edit) in EDITS.iter().enumerate() {
        for platform in PLATFORMS {
            // Each edit starts at another fleet. A long run tries 11, taking every ninth to cover each topology.
            let rotated = fleets.iter().cycle().skip(number).step_by(9).take(fleets.len());
            let specs = rotated
                .filter(|fleet| !edit.is_impossible(fleet, platform))
                .filter_map(|fleet| spec(fleet, platform, edit.old).zip(spec(fleet, platform, edit.new)));
            for (old, new) in specs.take(if is_exhaustive() { 11 } else { 1 }) {
                judged += 1;
                let found = changes_of_specs([&old, &new]);
                if found != edit.expected() {
                    violations.push(format!("`{}` to `{}`: {found:?}\n{new}", edit.old, edit.new));
                }
            }
        }
    }
    assert!(violations.is_empty(), "{}", violations.join("\n"));
    assert!(judged >= EDITS.len() * (PLATFORMS.len() - 1), "only {judged} edits were compared");
}

/// The name and the text of each kind of file that can have the user.
fn files(rules: &str) -> [(&'static str, String); 3] {
    let line = if rules.is_empty() { String::new() } else { format!("user edited {rules}") };
    let mut command = vec!["redis-server".to_owned(), "--requirepass".to_owned(), "P".to_owned()];
    if !line.is_empty() {
        command.extend(format!("--{line}").split(' ').map(str::to_owned));
    }
    [
        ("redis.conf", format!("requirepass P\n{line}\n")),
        ("users.acl", format!("user default on >P ~* &* +@all\n{line}\n")),
        ("compose.yaml", format!("services:\n  cache:\n    image: redis:7.2\n    command: {command:?}\n")),
    ]
}

#[test]
#[ignore = "is slow: run scripts/test"]
fn an_edit_of_a_user_is_the_same_in_files() {
    let mut violations = Vec::new();
    for edit in &EDITS {
        for ((name, old), (_, new)) in files(edit.old).into_iter().zip(files(edit.new)) {
            let found = changes_of_files(name, [&old, &new]);
            if found != edit.expected() {
                violations.push(format!("{name}, `{}` to `{}`: {found:?}", edit.old, edit.new));
            }
        }
    }
    assert!(violations.is_empty(), "{}", violations.join("\n"));
}

fn changes_of_files(name: &str, texts: [&str; 2]) -> BTreeSet<String> {
    reported(&Diff::of_texts(name, texts, &["--version=7.2"]))
}

#[test]
#[ignore = "is slow: run scripts/test"]
fn an_edit_of_requirepass_is_the_same_everywhere() {
    let fleet = Fleet {
        topology: "standalone",
        engine: "redis",
        version: "7.2",
        replicas: 0,
        settings: Vec::new(),
        app_rules: None,
        has_memcached: false,
    };
    for (old, new, risk) in
        [(Some("A"), Some("B"), "lockout"), (None, Some("A"), "lockout"), (Some("A"), None, "exposure")]
    {
        let expected = BTreeSet::from([format!("requirepass: changed: {risk}")]);
        // Redis Cloud generates a password if the spec has none, so nothing is exposed there.
        for platform in PLATFORMS.into_iter().filter(|platform| *platform != "redis-cloud" || new.is_some()) {
            // `config` is the last table.
            let [old, new] = [old, new].map(|name| {
                let line = name.map_or_default(|name| format!("requirepass.env = \"{name}\"\n"));
                fleet.spec(platform).unwrap() + &line
            });
            assert_eq!(changes_of_specs([&old, &new]), expected, "{old}\n{new}");
        }
        let [old, new] =
            [old, new].map(|password| format!("port 6379\nrequirepass \"{}\"\n", password.unwrap_or("")));
        assert_eq!(changes_of_files("redis.conf", [&old, &new]), expected, "{old}\n{new}");
    }
}
