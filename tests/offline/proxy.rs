//! One address for the primary: what is rendered for it, what is refused, and what an edit of it costs.

use cachewright_test_servers::files::temp_dir_with;

use crate::support::cli::{Run, run_in};

const SPEC: &str = "name = 'shop'\nplatform = 'kubernetes'\n\
    [sentinels.main]\nversion = '8.6'\nconfig.requirepass.env = 'CLIENTS'\n\
    auth = { user = 'sentinel', password.env = 'SENTINEL' }\n\
    [redis.sessions]\nversion = '8.6'\ntopology = 'sentinel'\nreplicas = 2\nreplication.password.env = 'PASSWORD'\n\
    config = { maxmemory = '128mb', appendonly = true }\n\
    sentinel = { set = 'main', quorum = 2, proxy.password.env = 'PROXY' }\n";
const ON_HOSTS: &str = "name = 'shop'\nplatform = 'hosts'\n[sentinels.main]\nversion = '8.0'\nhosts = ['127.0.0.1', '127.0.0.2', '127.0.0.3']\n\
        [redis.shop]\nversion = '8.0'\ntopology = 'sentinel'\ninitial-primary = '127.0.0.1'\nreplicas = ['127.0.0.2']\n\
        sentinel = { set = 'main', quorum = 2 }\n";

fn run(spec: &str, args: &[&str]) -> Run {
    let dir = temp_dir_with(&[("old.toml", SPEC), ("cachewright.toml", spec)]);
    run_in(dir.path(), args)
}

#[track_caller]
fn rendered(spec: &str, path: &str) -> String {
    let run = run(spec, &["render", "cachewright.toml", path]);
    assert_eq!(run.code, Some(0), "{}", run.combined_output());
    run.out
}

fn without_sentinels(topology: &str) -> String {
    let (start, rest) = SPEC.split_once("[sentinels.main]").unwrap();
    let deployment = &rest[rest.find("[redis").unwrap()..];
    start.to_owned() + &deployment.replace("'sentinel'", topology).replace("set = 'main', quorum = 2, ", "")
}

#[test]
fn one_key_is_enough_on_kubernetes() {
    assert!(run(SPEC, &["check"]).out.ends_with("no findings\n"));
    let manifest = rendered(SPEC, "sessions/kubernetes.yaml");
    insta::assert_snapshot!(manifest[manifest.find("# Leads to").unwrap()..]);
    insta::assert_snapshot!(rendered(SPEC, "sentinels-main/sentinels-main-0/users.acl").lines().nth(1).unwrap(), @"user proxy on resetchannels +sentinel|get-master-addr-by-name");
    insta::assert_snapshot!(rendered(SPEC, "sessions/sessions-0/users.acl"), @r"
    user default on ~* &* +@all
    user proxy on resetchannels +info|replication
    user sentinel on resetchannels &__sentinel__:hello +exec +info +multi +ping +publish +role +slaveof +subscribe +client|kill +client|setname +config|rewrite +script|kill
    ");
}

#[test]
fn the_primary_of_a_replicated_set_has_a_service() {
    let spec = without_sentinels("'replicated'").replace("sentinel = ", "# ");
    let manifest = rendered(&spec, "sessions/kubernetes.yaml");
    let selectors: Vec<&str> = manifest.lines().filter(|line| line.contains("pod-name")).collect();
    assert_eq!(selectors, [r#"  selector: { statefulset.kubernetes.io/pod-name: "sessions-0" }"#]);
}

#[test]
fn a_proxy_that_cannot_work_is_refused_with_the_reason() {
    let tls = "tls = { cert-file = '/tls/c', key-file = '/tls/k', ca-cert-file = '/tls/a', key-file-password.env = 'KEY' }\nversion";
    let on_one_machine = SPEC
        .replace("kubernetes", "files")
        .replace("replicas = 2", "initial-primary = '127.0.0.1'\nreplicas = ['127.0.0.2', '127.0.0.3']")
        .replace("auth =", "hosts = ['127.0.0.1', '127.0.0.2', '127.0.0.3']\nauth =");
    let specs = [
        without_sentinels("'cluster'\nshards = 3\nlints.open-cluster-bus = 'allow'"),
        without_sentinels("'replicated'"),
        SPEC.replace("version", tls),
        format!("{SPEC}[memcached.sessions-primary]\nversion = '1.6'\nconfig.auth-file = '/users'"),
        format!(
            "{SPEC}users.default = {{ password.env = 'PASSWORD', rules = '~* +@all' }}\nusers.proxy.rules = '+get'"
        ),
        on_one_machine
            .replace("auth =", "config.aclfile = '/etc/users.acl'\nauth =")
            .replace("'PROXY'", "'PROXY', proxy.port = 7000"),
        format!("{on_one_machine}nodes.'127.0.0.2'.config.replica-announce-port = 7000"),
    ];
    let mut errors = Vec::new();
    for spec in specs {
        let output = run(&spec, &["check"]).combined_output();
        errors.extend(output.lines().filter(|line| line.starts_with("error[")).map(str::to_owned));
    }
    insta::assert_snapshot!(errors.join("\n"));
}

#[test]
fn diff_names_a_proxy_that_moves_or_needs_other_nodes() {
    let diff = |spec: String| run(&spec, &["diff", "old.toml", "cachewright.toml"]).out;
    let moved = diff(SPEC.replace("'PROXY'", "'PROXY', proxy.port = 7000"));
    assert!(moved.contains("sessions-primary.shop.svc:7000") && moved.contains("old address"), "{moved}");
    let grown = diff(SPEC.replace("replicas = 2", "replicas = 3"));
    assert!(grown.contains("only finds a primary that its file lists"), "{grown}");
}

/// Teams with a virtual address use this script in place of a proxy.
#[test]
fn a_switchover_says_that_no_sentinel_calls_the_script_as_leader() {
    for (script, has_note) in [("", false), (", client-reconfig-script = '/usr/local/bin/move'", true)] {
        let old = ON_HOSTS.replace("quorum = 2", &format!("quorum = 2{script}"));
        let dir = temp_dir_with(&[("old.toml", &old), ("new.toml", &format!("{old}config.io-threads = 2"))]);
        let steps = run_in(dir.path(), &["diff", "old.toml", "new.toml", "--format=json"]).combined_output();
        assert!(steps.contains("switch-over"), "{steps}");
        assert_eq!(steps.contains("none as `leader`"), has_note, "{steps}");
    }
}

#[test]
fn a_switchover_to_a_server_that_the_proxies_do_not_know_is_downtime() {
    let old = ON_HOSTS.replace("quorum = 2", "quorum = 2, proxy = { password.env = 'PROXY', port = 7000 }");
    let new = old
        .replace("primary = '127.0.0.1'", "primary = '127.0.0.4'")
        .replace("replicas = ['127.0.0.2']", "replicas = ['127.0.0.5']");
    let dir = temp_dir_with(&[("old.toml", &old), ("new.toml", &new)]);
    let steps = run_in(dir.path(), &["diff", "old.toml", "new.toml", "--format=json"]).combined_output();
    assert!(steps.contains("a proxy finds no primary until"), "{steps}");
}
