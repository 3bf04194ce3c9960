//! Lowering sentinel sets, from spec to settings.

use cachewright_diagnostic::builtin;

use super::*;
use crate::testing::{lower_spec, rule_names};
use crate::{Model, Setting};

/// Two sentinels of `version` that monitor one Redis 7.2 deployment. `set` is appended to `[sentinels.main]`, and
/// `monitor` to the deployment's `sentinel` table.
fn spec(version: &str, set: &str, monitor: &str) -> String {
    format!(
        "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"10.0.0.1\" }}\nb = {{ address = \"10.0.0.2\" }}\n\
         [sentinels.main]\nversion = \"{version}\"\nhosts = [\"a\", \"b\"]\n{set}\n\
         [redis.s]\nversion = \"7.2\"\ntopology = \"sentinel\"\ninitial-primary = \"a\"\nreplicas = [\"b\"]\nconfig.protected-mode = false\nsurvives = \"nothing\"\nlints.open-server = \"allow\"\n\
         [redis.s.sentinel]\nset = \"main\"\nquorum = 2\n{monitor}\n"
    )
}

/// The model of [`spec`], which must have no findings.
fn model(version: &str, set: &str, monitor: &str) -> Model {
    let compiled = lower_spec(&spec(version, set, monitor), &[]);
    let titles: Vec<_> = compiled.diagnostics.iter().map(|diagnostic| &diagnostic.title).collect();
    assert!(titles.is_empty(), "{titles:?}");
    compiled.model.unwrap()
}

#[test]
fn sentinels_announce_the_address_of_their_host_by_default() {
    let announced = |set: &str| {
        let model = model("7.2", set, "");
        let set = model.sentinel_sets().next().unwrap();
        set.nodes.iter().flat_map(|node| lines(node.config.sentinel_directives())).collect::<Vec<_>>()
    };
    assert_eq!(announced(""), ["announce-ip 10.0.0.1", "announce-ip 10.0.0.2"]);
    assert_eq!(announced("config.announce-ip = \"1.2.3.4\""), ["announce-ip 1.2.3.4", "announce-ip 1.2.3.4"]);
    let per_node = "nodes.b.config.announce-ip = \"1.2.3.4\"";
    assert_eq!(announced(per_node), ["announce-ip 10.0.0.1", "announce-ip 1.2.3.4"]);
}

/// Each line of the settings, as `name arguments`.
fn lines<'s>(settings: impl IntoIterator<Item = &'s Setting>) -> Vec<String> {
    let lines = |setting: &'s Setting| {
        setting.words.iter().map(move |line| format!("{} {}", setting.name, line.join(" ")))
    };
    settings.into_iter().flat_map(lines).collect()
}

#[test]
fn a_set_has_nodes_plain_directives_and_sentinel_settings() {
    let set = "[sentinels.main.config]\nloglevel = \"verbose\"\ndeny-scripts-reconfig = true\n\
               sentinel-pass = { env = \"P\" }\n[sentinels.main.nodes.b.config]\nannounce-ip = \"1.2.3.4\"";
    let model = model("7.0", set, "");
    let set = model.sentinel_sets().next().unwrap();
    assert_eq!(
        set.nodes.iter().map(|node| (node.id.0.as_str(), node.port)).collect::<Vec<_>>(),
        [("a", 26379), ("b", 26379)]
    );
    let names: Vec<_> = set.nodes[0].config.list().map(|setting| setting.name.as_str()).collect();
    assert_eq!(names, ["bind", "dir", "loglevel", "port"]);
    assert_eq!(
        lines(set.nodes[0].config.sentinel_directives()),
        ["announce-ip 10.0.0.1", "deny-scripts-reconfig yes"]
    );
    assert!(set.nodes[0].config.sentinel_directive("sentinel-pass").unwrap().secret().is_some());
    let per_node: Vec<_> =
        set.nodes[1].config.sentinel_directives().map(|setting| setting.name.as_str()).collect();
    assert_eq!(per_node, ["announce-ip", "deny-scripts-reconfig", "sentinel-pass"]);
}

#[test]
fn deployment_settings_depend_on_the_version_of_the_sentinels() {
    let monitor = "down-after-milliseconds = 5000\nrename-command = [\"CONFIG c1\", \"SLAVEOF s1\"]";
    let model = model("7.0", "", monitor);
    let Topology::Sentinel { monitor, .. } = &model.deployments[0].topology else { panic!() };
    assert_eq!(
        lines(monitor.settings.list()),
        ["down-after-milliseconds 5000", "rename-command CONFIG c1", "rename-command SLAVEOF s1"]
    );
}

#[test]
fn each_mistake_is_reported_once() {
    let monitor_errors = |text| rule_names(&spec("7.0", "", text));
    assert_eq!(monitor_errors("down-after-milliseconds = \"30s\""), ["reinterpreted-value"]);
    assert_eq!(monitor_errors("down-after-milliseconds = 0"), ["invalid-value"]);
    assert_eq!(monitor_errors("down-after-miliseconds = 5"), ["unknown-directive"]);
    assert_eq!(monitor_errors("resolve-hostnames = true"), ["misplaced-key"]);
    assert_eq!(monitor_errors("loglevel = \"verbose\""), ["misplaced-key"]);
    assert_eq!(monitor_errors("auth-pass = \"x\""), ["literal-secret"]);
    assert_eq!(monitor_errors("auth-user = \"my app\""), ["unrepresentable"]);
    assert_eq!(monitor_errors("monitor = \"x\""), ["derived-setting-conflict"]);
    assert_eq!(monitor_errors("rename-command = [\"CONFIG a\", \"config b\"]"), ["contradictory-settings"]);
    assert_eq!(
        rule_names(&spec("6.2", "", "master-reboot-down-after-period = 5")),
        ["unavailable-directive"]
    );
    let sentinel_set_errors =
        |text: &str| rule_names(&spec("7.0", &format!("[sentinels.main.config]\n{text}"), ""));
    assert_eq!(sentinel_set_errors("resolve-hostname = true"), ["unknown-directive"]);
    assert_eq!(sentinel_set_errors("parallel-syncs = 2"), ["misplaced-key"]);
    assert_eq!(sentinel_set_errors("port = 26380"), ["derived-setting-conflict"]);
    assert_eq!(sentinel_set_errors("announce-hostnames = \"on\""), ["invalid-value"]);
    assert_eq!(sentinel_set_errors("current-epoch = 3"), ["derived-setting-conflict"]);
}

#[test]
fn host_names_need_resolve_hostnames() {
    let with_hostname =
        |version, set| lower_spec(&spec(version, set, "").replace("10.0.0.1", "cache-a.example"), &[]);
    let set = with_hostname("7.0", "").model.unwrap().deployments.pop().unwrap();
    assert_eq!(
        lines(set.nodes[0].config.sentinel_directives()),
        ["announce-hostnames yes", "announce-ip cache-a.example", "resolve-hostnames yes"]
    );
    let announced = spec("7.0", "", "")
        .replace("topology", "config.replica-announce-ip.override = \"b.example\"\ntopology");
    let set = lower_spec(&announced, &[]).model.unwrap().deployments.pop().unwrap();
    assert_eq!(
        lines(set.nodes[0].config.sentinel_directives()),
        ["announce-hostnames yes", "announce-ip 10.0.0.1", "resolve-hostnames yes"]
    );
    let explicit = with_hostname("7.0", "[sentinels.main.config]\nresolve-hostnames = false");
    assert_eq!(
        explicit.diagnostics.iter().map(|f| f.rule).collect::<Vec<_>>(),
        [builtin::DERIVED_SETTING_CONFLICT]
    );
    let old = with_hostname("6.0", "");
    assert!(old.diagnostics.iter().any(|f| f.rule == builtin::REINTERPRETED_VALUE));
    assert!(
        old.model.unwrap().sentinel_set("main").unwrap().nodes[0]
            .config
            .sentinel_directives()
            .next()
            .is_none()
    );
}

#[test]
fn an_observer_creates_an_acl_file() {
    let observer = "observer = { user = \"o\", password = { env = \"O\" } }";
    // Each user with its number of passwords, and whether the sentinels get an ACL file.
    let users_and_has_aclfile = |version: &str, rest: &str| {
        let model = model(version, &format!("{observer}\n{rest}"), "");
        let set = model.sentinel_sets().next().unwrap().clone();
        let users: Vec<_> =
            set.users.iter().map(|user| (user.name.value.clone(), user.passwords.len())).collect();
        let file = set.nodes[0].config.setting("aclfile").is_some();
        (users, file)
    };
    let expected = |default_user_passwords: usize| {
        vec![("default".to_owned(), default_user_passwords), ("o".to_owned(), 1)]
    };
    assert_eq!(users_and_has_aclfile("6.2", ""), (expected(0), true));
    assert_eq!(users_and_has_aclfile("7.2", "config.requirepass = { env = \"P\" }"), (expected(1), true));
    // An observer conflicts with a version without ACL users, a password for one sentinel, and `user` lines.
    for (version, rest) in [
        ("6.0", ""),
        ("7.2", "nodes.a.config.requirepass = { env = \"P\" }"),
        ("7.2", "config.user = \"x on nopass +ping\""),
    ] {
        let rules = rule_names(&spec(version, &format!("{observer}\n{rest}"), ""));
        assert_eq!(rules, ["contradictory-settings"], "{version} {rest}");
    }
}
