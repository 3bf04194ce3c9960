//! What an edit of the spec, or the state of a unit, means for one node.
//!
//! `described` gives each step as the user sees it. `lines` gives its operation, its nodes, and each risk after a `!`.
//! Updates that may lock someone out go to the replica first, so their nodes are `b, a`.

use std::assert_matches;

use cachewright_compile::example::compile_example;
use cachewright_diagnostic::output::HumanOptions;
use cachewright_live::{Error, NodeState};
use cachewright_model::{AnyNode, Checked, Model};
use cachewright_platforms::render_all;
use cachewright_render::RenderOptions;

use super::*;

const SPEC: &str = r#"format = 1
name = "shop"
hosts = { a.address = "10.0.0.1", b.address = "10.0.0.2" }
memcached.pages = { version = "1.6", hosts = ["a"] }

[redis.cache]
version = "7.2"
topology = "replicated"
initial-primary = "a"
replicas = ["b"]
replication = { user = "replica", password = { env = "REPLICA" } }
users.app = { password = [{ env = "APP" }], rules = "~* +@read" }

[redis.cache.config]
maxmemory = "1gb"
"#;

fn model(text: &str) -> Checked<Model> {
    let mut compiled = compile_example(text, &[]);
    compiled.take_checked_model().unwrap_or_else(|| panic!("{:#?}", compiled.diagnostics))
}

/// The steps for replacing `from` with `to` in [`SPEC`].
fn edit(from: &str, to: &str) -> Vec<Step> {
    assert!(SPEC.contains(from), "{from}");
    between(SPEC, &SPEC.replace(from, to))
}

/// The steps that `diff` shows for going from one spec to another.
fn between(old: &str, new: &str) -> Vec<Step> {
    let models = [old, new].map(model);
    let files = models.each_ref().map(|model| render_all(model, &RenderOptions::default()).unwrap());
    let [old, new] = [0, 1].map(|index| DiffSide { model: &models[index], files: &files[index] });
    for_diff(old, new)
}

fn described(steps: &[Step]) -> Vec<String> {
    steps.iter().map(report::describe).collect()
}

/// The steps for replacing the `config` table of [`SPEC`] with these settings.
fn with_settings(settings: &str) -> Vec<String> {
    described(&edit("maxmemory = \"1gb\"", settings))
}

#[test]
fn a_setting_changes_live_even_if_a_restart_is_due() {
    let live = ["install files for a, b", "set maxmemory to 2gb on a, b"];
    assert_eq!(with_settings("maxmemory = \"2gb\""), live);
    let steps = with_settings("maxmemory = \"2gb\"\ndatabases = 4");
    assert_eq!(steps[..3], [live[0], live[1], "restart b for databases"]);
}

#[test]
fn a_server_that_keeps_its_tls_port_is_taken_over() {
    let tls = r#"tls = { cert-file = "/c", key-file = "/k", ca-cert-file = "/a", port = 9500 }"#;
    let both_ports = SPEC.replace("users.app", &format!("{tls}\ndata-dir = \"/srv/cache\"\nusers.app"));
    let only_tls = both_ports.replace("port = 9500", "port = 9500, plain-port = false");
    for old in [both_ports, only_tls] {
        let steps = between(&old, &old.replace("users.app", "port = 8600\nusers.app"));
        let steps = described(&steps);
        let is_takeover = |step: &&String| step.ends_with("the takeover from redis-cache-6379.service");
        assert_eq!(steps.iter().filter(is_takeover).count(), 2, "{steps:#?}");
    }
}

#[test]
fn an_upgrade_only_sets_live_what_the_running_version_accepts() {
    let old = SPEC.replace("7.2", "6.2");
    // 6.2 lacks the first setting, the last flag of the second, and selectors.
    let settings = "maxmemory-clients = \"100mb\"\nnotify-keyspace-events = \"En\"\nhz = 20\n";
    let user = "users.new = { password = [{ env = \"NEW\" }], rules = \"~a +get (~b +set)\" }\nusers.app";
    let new = SPEC.replace("users.app", user) + settings;
    let steps = described(&between(&old, &new));
    assert_eq!(steps[..2], ["install files for a, b", "set hz to 20 on a, b"]);
    let steps = described(&between(&old, &new.replace(" (~b +set)", "")));
    assert_eq!(steps[0], "grant new access to user new on a, b");
}

#[test]
fn a_change_that_is_left_to_the_restart_keeps_its_risk() {
    // The user `app` is replaced, and `databases` needs a restart, which also removes `app`.
    let new = SPEC.replace("users.app", "users.other") + "databases = 20";
    assert_eq!(
        lines(&between(SPEC, &new))[..3],
        ["configure a,b !exposure", "install a,b", "restart b !lockout"]
    );
}

/// [`SPEC`] with other logins, and these settings.
fn with_logins(logins: &str, settings: &str) -> String {
    let (start, _) = SPEC.split_once("replication =").unwrap();
    format!(
        "{start}{logins}\n[redis.cache.config]\nmaxmemory = \"1gb\"\n{settings}\n[lints]\nopen-server = \"allow\""
    )
}

#[test]
fn protected_mode_is_only_on_while_there_is_a_password() {
    let open = with_logins("", "protected-mode = false");
    // `databases` needs a restart. The order of the live updates is the same with and without one.
    for restart in ["", "databases = 20"] {
        let closed = with_logins("replication.password.env = \"PW\"", restart);
        assert_eq!(
            described(&between(&open, &closed))[..3],
            [
                "install files for a, b",
                "change masterauth on b, a",
                "change requirepass, set protected-mode to yes on b, a"
            ]
        );
        assert_eq!(
            described(&between(&closed, &open))[..3],
            [
                "set protected-mode to no, change requirepass on b, a",
                "install files for a, b",
                "change masterauth on b, a"
            ]
        );
    }
    // The default user is only turned off by the restart that loads the ACL file.
    let steps = described(&between(&open, SPEC));
    assert!(steps.iter().all(|step| !step.contains("protected-mode")), "{steps:?}");
}

#[test]
fn the_last_copy_of_keys_only_goes_as_a_loss() {
    let (start, _) = SPEC.split_once("[redis.cache]").unwrap();
    let single =
        "[redis.one]\nversion = \"7.2\"\ntopology = \"standalone\"\nconfig.requirepass.env = \"PW\"\n";
    let old = format!("{start}{single}hosts = [\"a\"]\nport = 6400\n");
    // The server gets another port, gets another host, or leaves the spec.
    for new in [old.replace("6400", "6401"), old.replace("\"a\"]\nport", "\"b\"]\nport"), start.to_owned()] {
        assert!(lines(&between(&old, &new)).last().unwrap().ends_with(" !removal !data-loss"), "{new}");
    }
    // This comments out the memcached pool, whose items are no loss of data.
    assert_eq!(lines(&edit("memcached.pages", "# ")).last().unwrap(), "remove a !removal");
}

#[test]
fn a_set_with_replicas_keeps_its_keys_under_a_new_name_or_port() {
    let renamed = SPEC.replace("replicas =", "data-dir = \"/var/lib/redis/cache-6379\"\nreplicas =");
    for to in [
        renamed.replace("redis.cache", "redis.renamed"),
        SPEC.replace("replicas =", "port = 6400\nreplicas ="),
    ] {
        let steps = between(SPEC, &to);
        assert!(steps.iter().any(|step| matches!(step.operation, Operation::SwitchOver { .. })), "{to}");
        assert!(steps.iter().all(|step| !step.has_risk(Risk::DataLoss)), "{to}");
    }
}

#[test]
fn persistence_is_turned_on_before_the_restart() {
    let steps = described(&between(&format!("{SPEC}appendonly = false"), &format!("{SPEC}databases = 20")));
    assert_eq!(steps[2..4], ["set appendonly to yes on a, b", "restart b for databases"]);
}

#[test]
fn more_clients_need_a_restart_only_for_more_open_files() {
    assert_eq!(with_settings("maxmemory = \"1gb\"\nmaxclients = 5000")[1], "set maxclients to 5000 on b, a");
    assert_eq!(with_settings("maxmemory = \"1gb\"\nmaxclients = 900000")[1], "restart b for maxclients");
}

#[test]
fn a_new_internal_password_is_accepted_before_it_is_sent_and_the_old_one_goes_last() {
    // The password comes from another environment variable.
    let steps = edit("REPLICA", "REPLICA_2");
    // Replicas are the only clients of that user, so this is no lockout.
    assert_eq!(lines(&steps), ["configure b,a", "install a,b", "configure b,a", "configure b,a"]);
    assert_eq!(
        described(&steps),
        [
            "grant new access to user replica on b, a",
            "install files for a, b",
            "change masterauth on b, a",
            "revoke old access of user replica on b, a"
        ]
    );
    assert_eq!(lines(&edit("\"APP\"", "\"APP_2\"")).last().unwrap(), "configure a,b !lockout");
}

#[test]
fn an_internal_password_changes_on_all_nodes_or_on_none() {
    let Operation::Configure(updates) = edit("REPLICA", "REPLICA_2").remove(0).operation else { panic!() };
    let mut group = replicated();
    group.members.iter_mut().for_each(|member| member.work.updates.clone_from(&updates));
    group.members[2].is_selected = false;
    assert_eq!(first_operation(&group), Operation::Manual(Blocker::PartialLoginChange));
    group.members[2] = Member { is_selected: false, is_absent: true, ..replica("c", "a") };
    assert_eq!(first_operation(&group), Operation::Manual(Blocker::AbsentDuringLoginChange));
}

#[test]
fn another_version_is_irreversible_or_refused_if_the_data_format_differs() {
    assert_eq!(lines(&edit("7.2", "8.0"))[1..4], ["snapshot a", "snapshot b", "restart b !irreversible"]);
    assert_matches!(edit("7.2", "7.0")[0].operation, Operation::Manual(Blocker::IncompatibleData { .. }));
}

#[test]
fn replication_does_not_move_to_tls_one_node_at_a_time() {
    let tls =
        "tls = { port = 6390, cert-file = \"/c\", key-file = \"/k\", ca-cert-file = \"/a\" }\nreplicas =";
    let steps = edit("replicas =", tls);
    let switch = steps.last().unwrap();
    assert_eq!((switch.operation.name(), switch.nodes.join(" ")), ("switch-tls", "b a".to_owned()));
}

#[test]
fn an_edit_that_takes_two_runs_is_refused_with_its_parts() {
    let tls = "tls = { cert-file = \"/c\", key-file = \"/k\", ca-cert-file = \"/a\" }\nreplicas =";
    let moved = SPEC.replace("replicas =", "port = 6400\nreplicas =");
    let edits = [
        moved.replace("REPLICA", "REPLICA_2"),
        moved.replace("[redis.", "[valkey."),
        SPEC.replace("replicas =", tls).replace("7.2", "8.0"),
    ];
    let steps: Vec<String> = edits.iter().flat_map(|new| described(&between(SPEC, new))).collect();
    insta::assert_snapshot!(steps.join("\n"));
}

#[test]
fn a_server_of_a_plain_file_only_leaves_a_directory_without_saved_keys() {
    let is_refused = |old: &str| {
        let old = old.replace("replicas =", "platform = \"files\"\nreplicas =");
        matches!(between(&old, SPEC)[0].operation, Operation::Manual(Blocker::NewDataDir(_)))
    };
    let with_dir = SPEC.replace("replicas =", "data-dir = \"/var/lib/redis\"\nreplicas =");
    assert!(is_refused(&with_dir));
    assert!(!is_refused(&(with_dir + "save = []")));
    // It is unknown where such a server runs.
    assert!(!is_refused(SPEC));
}

#[test]
fn a_cluster_replica_that_could_take_over_without_keys_is_a_risk() {
    let cluster = SPEC.replace(
        "\"replicated\"\ninitial-primary = \"a\"\nreplicas = [\"b\"]",
        "\"cluster\"\nhosts = [\"a\", \"b\"]\nshards = 3\nreplicas = 1\nsurvives = \"nothing\"",
    );
    for factor in [0, 10] {
        let old = format!("{cluster}save = []\ncluster-replica-validity-factor = {factor}\n");
        let pairs = [
            (old.replace("replicas = 1", "replicas = 0"), old.clone()),
            (old.clone(), old.clone() + "tcp-backlog = 255"),
        ];
        for (old, new) in pairs {
            let steps = between(&old, &new);
            assert_eq!(
                steps.iter().any(|step| step.has_risk(Risk::DataLoss)),
                factor == 0,
                "{:?}",
                lines(&steps)
            );
        }
    }
}

#[test]
fn common_pairs_share_a_run() {
    let upgraded = SPEC.replace("7.2", "8.0").replace("1gb", "2gb").replace("\"APP\"", "\"APP_2\"");
    for new in
        [upgraded.replace("REPLICA", "REPLICA_2"), upgraded.replace("replicas =", "port = 6400\nreplicas =")]
    {
        let steps = lines(&between(SPEC, &new));
        assert!(steps.iter().any(|step| step.starts_with("switch-over")), "{steps:?}");
    }
}

/// A memcached for which we only know what its host reports, and this error.
fn memcached(error: Error, on_host: OnHost) -> Member {
    let model = model(SPEC);
    let node = AnyNode::all(&model).find(|node| node.deployment.is_memcached()).unwrap();
    let server = ObservedNode::new(&model, node, NodeState::Unknown(error), Vec::new());
    groups(&model, &[ObservedNode { on_host: Some(on_host), ..server }])[0].members[0].clone()
}

#[test]
fn a_server_only_counts_as_stopped_if_its_unit_is() {
    let status = |error, unit| memcached(error, OnHost { unit, ..OnHost::default() }).status;
    let refused = || Error::NoConnection("refused".to_owned());
    assert_eq!(status(refused(), UnitState::Stopped), Status::Stopped);
    assert_eq!(status(refused(), UnitState::Changing), Status::Busy(Activity::StartingOrStopping));
    assert_eq!(status(Error::Loading(String::new()), UnitState::Active), Status::Busy(Activity::Loading));
    assert_matches!(status(refused(), UnitState::Active), Status::Unresponsive(_));
    assert_matches!(status(Error::Timeout, UnitState::Stopped), Status::Unresponsive(_));
}

#[test]
fn the_host_shows_reasons_for_a_restart_that_the_server_does_not() {
    let active = || OnHost { unit: UnitState::Active, ..OnHost::default() };
    for (on_host, reason) in [
        (OnHost { has_old_stamp: true, ..active() }, RestartReason::Startup),
        (OnHost { has_old_secrets: true, ..active() }, RestartReason::Secrets),
        (OnHost { has_old_program: true, ..active() }, RestartReason::Program),
        // The request replaces the stamp.
        (OnHost { has_old_stamp: true, is_restart_requested: true, ..active() }, RestartReason::Requested),
    ] {
        // It runs, but only speaks the binary protocol.
        assert_eq!(memcached(Error::Unsupported(String::new()), on_host).work.restart, [reason]);
    }
}

#[test]
fn a_host_that_leaves_the_spec_hides_no_other_step() {
    // The old spec has a second memcached on the host `c`. The new one drops both, and changes the other memcached.
    let old = SPEC
        .replace("hosts = [\"a\"] }", "hosts = [\"a\", \"c\"] }")
        .replace("hosts = { ", "hosts = { c.address = \"10.0.0.3\", ");
    let new = SPEC.replace("hosts = [\"a\"] }", "hosts = [\"a\"], config.threads = 2 }");
    let steps = between(&old, &new);
    let operations: Vec<&str> = steps.iter().map(|step| step.operation.name()).collect();
    assert_eq!(operations, ["manual", "install", "restart", "remove"]);
}

#[test]
fn a_restart_names_longer_ttls_if_a_replica_of_redis_6_may_resume() {
    let is_named = |spec: &str| {
        let steps = between(spec, &format!("{spec}tcp-backlog = 100"));
        steps.iter().any(|step| step.remarks.contains(&Remark::LongerTtls))
    };
    let old = SPEC.replace("7.2", "6.2");
    for (settings, expected) in [
        ("appendonly = false", true),
        ("save = []", true),
        ("save = []\nrdb-del-sync-files = true", false),
        ("appendonly = true", false),
    ] {
        assert_eq!(is_named(&format!("{old}{settings}\n")), expected, "{settings}");
    }
    assert!(!is_named(&SPEC.replace("7.2", "7.0")));

    let [old, new] = [&old, SPEC].map(|spec| format!("{spec}appendonly = false\n"));
    let upgrade = report::human("Plan", &between(&old, &new), HumanOptions::default());
    assert_eq!(upgrade.matches("keys can expire late").count(), 1, "{upgrade}");
}

#[test]
fn a_slot_move_from_redis_6_0_can_bring_back_a_deleted_key() {
    let cluster = |version: &str, shards: usize| {
        format!(
            "format = 1\nname = 'shop'\nhosts.a.address = '127.0.0.1'\n[redis.cache]\nversion = '{version}'\n\
             topology = 'cluster'\nhosts = ['a']\nreplicas = 0\nshards = {shards}\nsurvives = 'nothing'"
        )
    };
    // An upgrade comes before the move.
    for (old, new, expected) in [("6.0", "6.0", true), ("6.2", "6.2", false), ("6.0", "6.2", false)] {
        let mut moves = between(&cluster(old, 3), &cluster(new, 4));
        moves.retain(|step| matches!(step.operation, Operation::MoveSlots { .. }));
        let risks: Vec<bool> = moves.iter().map(|step| step.has_risk(Risk::DataLoss)).collect();
        assert_eq!(risks, [expected; 3], "{old} to {new}");
    }
}
