//! The findings for existing servers, alone and together.

use cachewright_diagnostic::{Level, Rule};
use cachewright_lint::Gap;
use cachewright_lint::example::Example;

use crate::example::check_example;

/// Each finding as `RULE FILE:LINE`, separated by commas.
fn findings(files: &[(&str, &str)]) -> String {
    let checked = check_example(files);
    let mut found = Vec::new();
    for diagnostic in checked.diagnostics.iter() {
        let position = checked.sources.locate(diagnostic.span().unwrap());
        found.push(format!("{} {}:{}", diagnostic.rule.name, position.file, position.start.line));
    }
    found.join(", ")
}

/// The `(path, text)` pairs of three servers and three sentinels without a mistake. `n1` is the primary.
fn working_replica_set() -> Vec<(String, String)> {
    let sentinel = "sentinel monitor m 10.0.0.1 6379 2\nsentinel auth-pass m a\nrequirepass a\n";
    let mut files = Vec::new();
    for n in 1..=3 {
        let role = if n == 1 { "" } else { "replicaof 10.0.0.1 6379\n" };
        let server = format!("bind 10.0.0.{n}\nrequirepass a\nmasterauth a\nhz 10\n{role}");
        files.push((format!("n{n}/redis.conf"), server));
        files.push((format!("n{n}/sentinel.conf"), sentinel.to_owned()));
    }
    files
}

#[test]
fn one_mistake_in_a_replica_set_gives_one_finding() {
    // Each row replaces `old` with `new` in the files of `working_replica_set` whose path contains `edited_files`. So
    // an empty `edited_files` selects all files, and the first row changes nothing. An empty `expected` means no
    // finding.
    for (edited_files, old, new, expected) in [
        ("", "", "", ""),
        ("n2", "masterauth a", "", "peers-locked-out n2/redis.conf:5"),
        ("n1", "masterauth a", "", "peers-locked-out n1/redis.conf:1"),
        ("n2", "masterauth a", "masterauth b", "peers-locked-out n2/redis.conf:3"),
        ("n2", "masterauth a", "masterauth ${OTHER}", ""),
        ("n2", "masterauth a", "include /missing.conf", "partly-checked n2/redis.conf:3"),
        ("n2", "hz 10", "masteruser nobody", "peers-lack-permissions n2/redis.conf:4"),
        ("", "sentinel auth-pass m a", "", "peers-locked-out n1/sentinel.conf:1"),
        ("n3", "auth-pass m a", "auth-pass m b", "peers-locked-out n3/sentinel.conf:2"),
        ("sentinel", "requirepass a", "user default off", "peers-locked-out n1/sentinel.conf:1"),
        ("sentinel", "requirepass a", "requirepass s", "forgeable-hello n1/sentinel.conf:3"),
        (
            "n2/sentinel",
            "requirepass a",
            "",
            "open-sentinels n2/sentinel.conf:1, peers-locked-out n2/sentinel.conf:1",
        ),
        ("sentinel", "requirepass a", "requirepass a\nuser u on >p +sentinel|masters", ""),
        ("", "6379 2", "6379 4", "impossible-quorum n1/sentinel.conf:1"),
        ("", "6379 2", "6379 1", "quorum-of-one n1/sentinel.conf:1"),
        ("n2", "6379 2", "6379 3", "sentinels-disagree n2/sentinel.conf:1"),
        ("n2", "m 10.0.0.1", "m 10.0.0.9", "sentinels-disagree n2/sentinel.conf:1"),
        ("n2", "m 10.0.0.1", "m 10.0.0.2", "wrong-primary n2/sentinel.conf:1"),
        ("n2/redis", "6379", "6380", "wrong-primary n2/redis.conf:5"),
        (
            "",
            "hz 10",
            "rename-command CONFIG x\nrename-command KEYS y",
            "required-command-renamed n1/redis.conf:4",
        ),
        ("", "hz 10", "min-replicas-to-write 3", "impossible-writes n1/redis.conf:4"),
        ("n3", "bind 10.0.0.3", "bind 10.0.0.2", "port-clash n3/redis.conf:1"),
        ("n3", "bind 10.0.0.3", "bind 10.0.0.1\nport 6380", "replica-placement n3/redis.conf:1"),
        (
            "n1",
            "hz 10",
            "replicaof 10.0.0.2 6379",
            "wrong-primary n1/redis.conf:4, wrong-primary n1/sentinel.conf:1",
        ),
        (
            "n1",
            "hz 10",
            "tls-port 1\ntls-cert-file /a\ntls-key-file /b\ntls-ca-cert-file /c",
            "plaintext-links n2/redis.conf:5",
        ),
        (
            "n2",
            "hz 10",
            "tls-replication yes\ntls-cert-file /a\ntls-key-file /b\ntls-ca-cert-file /c",
            "incomplete-tls n2/redis.conf:8",
        ),
        ("", "hz 10", "dir /srv\npidfile /run/a", ""),
        ("n2", "hz 10", "maxmemory 1gb", "unequal-maxmemory n2/redis.conf:4"),
    ] {
        let mut edited = working_replica_set();
        for (path, text) in &mut edited {
            if path.contains(edited_files) {
                *text = text.replace(old, new);
            }
        }
        let files: Vec<_> = edited.iter().map(|(path, text)| (path.as_str(), text.as_str())).collect();
        assert_eq!(findings(&files), expected, "{old} -> {new}");
    }
}

#[test]
fn a_lone_sentinel_is_only_compared_with_itself_for_its_login() {
    let file = format!(
        "sentinel monitor m 10.0.0.1 6379 2\nsentinel announce-ip 10.0.0.1\nsentinel myid {:040}\nuser default off\n\
         user peer on >p allchannels +@all\nsentinel sentinel-user peer\nsentinel sentinel-pass p\n",
        1
    );
    assert_eq!(findings(&[("sentinel.conf", &file)]), "");
    assert_eq!(
        findings(&[("sentinel.conf", &file.replace("+@all", "+ping"))]),
        "peers-lack-permissions sentinel.conf:5"
    );
}

#[test]
fn templates_and_variants_are_not_counted_or_compared() {
    let primary = ("redis.conf", "bind 127.0.0.1\nmin-replicas-to-write 1\n");
    let production = ("sentinel-prod.conf", "sentinel monitor m 127.0.0.1 6379 2\n");
    let development = ("sentinel-dev.conf", "sentinel monitor m 127.0.0.1 6379 1\n");
    assert_eq!(findings(&[primary, production]), "");
    assert_eq!(findings(&[primary, production, development]), "");
}

#[test]
fn files_on_one_machine_are_counted_with_and_without_tls() {
    let tls = "tls-cert-file /a\ntls-key-file /b\ntls-ca-cert-file /c\ntls-replication yes\nport 0\ntls-port";
    for port_setting in ["port", tls] {
        let file = |first_line: &str, port: u16| {
            format!("{first_line}\nbind 127.0.0.1\n{port_setting} {port}\ndir /srv/{port}\n")
        };
        let primary = file("min-replicas-to-write 3", 7000);
        let left = file("replicaof 127.0.0.1 7000", 7001);
        let right = file("replicaof 127.0.0.1 7000", 7002);
        let files = [("main.conf", &*primary), ("left.conf", &*left), ("right.conf", &*right)];
        for count in [2, 3] {
            assert_eq!(
                findings(&files[..count]),
                "impossible-writes main.conf:1",
                "{count} files with {port_setting}"
            );
        }
    }
}

#[test]
fn only_certain_errors_are_reported() {
    for (text, expected) in [
        ("tls-port 1\n", "incomplete-tls a.conf:1"),
        ("tls-port 1\ninclude /missing.conf\n", "partly-checked a.conf:2"),
        ("hz many\ninclude /missing.conf\n", "invalid-value a.conf:1, partly-checked a.conf:2"),
        ("cluster-enabled yes\nreplicaof other 1\n", "contradictory-settings a.conf:2"),
        ("user default on #${HASH} ~* &* +@all\n", ""),
        ("requirepass a\naclfile /missing.acl\n", "partly-checked a.conf:2"),
        ("maxmemory-policy allkeys-lru\nmaxmemory 1gb 2\n", "invalid-value a.conf:2"),
        ("bind 10.0.0.1\nprotected-mode no\nrequirepass \"a\n", "syntax a.conf:3"),
        ("cluster-enabled yes\nreplica-priority 0\n", "ineffective-setting a.conf:2"),
        ("port REDIS_PORT\n", "partly-checked a.conf:1"),
        // Redis 6.0 accepts these.
        ("maxmemory 2 # gb\n", "invalid-value a.conf:1"),
        ("sentinel monitor m host 1 2\nsentinel parallel-syncs m 1\n", "invalid-value a.conf:1"),
    ] {
        assert_eq!(findings(&[("a.conf", text)]), expected, "{text}");
    }
}

#[test]
fn an_image_is_only_judged_by_what_is_known() {
    for (image, command, expected) in [
        ("redis:7.2", "--maxmemory ${LIMIT:?}", "partly-checked compose.yaml:4"),
        ("redis:7.2", "--requirepass ${WORD:?} --replica-announce-ip ${IP:?}", ""),
        ("redis:7.2", "--replicaof localhost 6380", "wrong-primary compose.yaml:4"),
        ("redis:7.0", "--hz 10", "vulnerable-version compose.yaml:3"),
        ("redis:5", "--hz 10", "partly-checked compose.yaml:3, vulnerable-version compose.yaml:3"),
        ("redis:99.0", "--new-setting 1", "partly-checked compose.yaml:4"),
        ("redis:8.2", "--maxmemroy 1gb", "unknown-directive compose.yaml:4"),
        ("memcached:1.6", "-m 256M", ""),
    ] {
        let text = format!("services:\n  kv:\n    image: {image}\n    command: {command}\n");
        assert_eq!(findings(&[("compose.yaml", &text)]), expected, "{image} {command}");
    }
}

#[test]
fn files_are_only_shared_on_one_machine() {
    // Both servers have `line`. Only a `replicaof` with a loopback address shows that they are on one machine.
    for (line, role, expected) in [
        ("dir /srv", "replicaof 127.0.0.1 6379", "shared-data-dir b.conf:2"),
        ("pidfile /run/a", "replicaof 127.0.0.1 6379", "shared-file b.conf:2"),
        ("dir ./", "replicaof 127.0.0.1 6379", ""),
        ("dir /srv", "", ""),
    ] {
        let first = format!("bind 127.0.0.1\n{line}\n");
        let second = format!("{first}port 6380\n{role}\n");
        assert_eq!(findings(&[("a.conf", &first), ("b.conf", &second)]), expected, "{line} {role}");
    }
}

#[test]
fn a_port_clash_on_the_host_network_is_an_error_unless_the_services_may_run_apart() {
    for (keys, is_error) in [("", true), (", profiles: [other]", false)] {
        let service = "image: redis:8.2, network_mode: host, command: --bind 127.0.0.1";
        let compose = format!("services:\n  a: {{{service}{keys}}}\n  b: {{{service}}}\n");
        let found = check_example(&[("compose.yaml", &compose)]).diagnostics;
        assert!(found.iter().any(|diagnostic| diagnostic.rule.name == "port-clash"), "{compose}");
        assert_eq!(found.has_errors(), is_error, "{compose}");
    }
}

#[test]
fn services_that_run_together_cannot_publish_one_port() {
    for (keys, expected) in [
        ("ports: ['6379:6379']", "port-clash compose.yaml:3"),
        ("ports: ['127.0.0.1:6379:6379']", "port-clash compose.yaml:3"),
        ("ports: ['6380:6379']", ""),
        ("ports: ['6379:6379'], profiles: [other]", ""),
    ] {
        let service = "image: redis:8.2, command: --requirepass x";
        let compose =
            format!("services:\n  a: {{{service}, ports: ['6379:6379']}}\n  b: {{{service}, {keys}}}\n");
        assert_eq!(findings(&[("compose.yaml", &compose)]), expected, "{compose}");
    }
}

#[test]
fn sentinels_that_bind_one_address_fail_together() {
    let sentinel = |host, port| {
        format!("bind 10.0.0.{host}\nport {port}\nrequirepass s\nsentinel monitor m 10.0.0.1 6379 2\n")
    };
    // The third sentinel is either on the host of the first one, or on a host of its own.
    for host in [1, 3] {
        let found = findings(&[
            ("r1.conf", "bind 10.0.0.1\n"),
            ("r2.conf", "bind 10.0.0.2\nreplicaof 10.0.0.1 6379\n"),
            ("s1.conf", &sentinel(1, 26379)),
            ("s2.conf", &sentinel(2, 26379)),
            ("s3.conf", &sentinel(host, 26380)),
        ]);
        assert_eq!(found.contains("majority-in-one-place"), host == 1, "{found}");
    }
}

#[test]
fn a_mistake_has_one_finding_and_a_normal_service_has_none() {
    for (image, keys, expected) in [
        ("redis:7.4", "ports: ['127.0.0.1:6379:6379', '10.0.0.1:6379:6379']", ""),
        ("redis:7.4", "network_mode: host", "open-server"),
        ("redis:7.4", "network_mode: host, command: --bind 127.0.0.1", ""),
        ("redis:7.4", "ports: [6379], environment: [REDIS_PASSWORD=x]", "open-server"),
        ("redis:7.4", "environment: [REDIS_PASSWORD=x]", "ignored-variable"),
        ("redis:7.4", "environment: [REDIS_PASSWORD=x], command: --requirepass x", ""),
        ("redis:7.4", "ports: [6379], mem_limit: 1g, command: /unread.sh", "partly-checked"),
        ("redis:7.4", "command: --bind 127.0.0.1 --unixsocket /tmp/s", ""),
        ("redis:7.4", "command: sh -c 'redis-server --daemonize yes; sleep infinity'", ""),
        ("redis:7.4", "command: sh -c redis-server, volumes: [./d:/data]", "swallowed-sigterm"),
        ("redis:7.4-alpine", "command: sh -c redis-server, volumes: [./d:/data]", ""),
        ("redis:7.4", "read_only: true", ""),
        ("redis:7.4", "read_only: true, command: --dir /tmp", "read-only-storage"),
        ("redis:7.4", "command: --appendonly yes, tmpfs: /data", ""),
        ("redis:7.4", "command: --dir /var/lib/redis", "missing-directory"),
        ("redis:7.4", "command: --dir /var/lib/redis, volumes: [./d:/var/lib]", ""),
        ("redis:7.4", "command: sh -c 'mkdir /run/redis; exec redis-server --dir /run/redis'", ""),
        ("redis:7.4", "command: --port 7000, healthcheck: {test: redis-cli -h other ping}", ""),
        (
            "redis:7.4",
            "command: --port 7000, healthcheck: {test: redis-cli -h $$(hostname) ping}",
            "failing-probe",
        ),
        ("redis:7.4", "command: --port 7000, healthcheck: {test: redis-cli ping || true}", ""),
        ("redis:7.4", "command: --requirepass $$REDIS_PASSWORD", "unexpanded-variable"),
        ("redis:7.4", "command: --requirepass $$ECRET", ""),
        (
            "redis:7.4",
            "command: [--user, a, on, '>${A}', +ping, --user, b, on, '>${A}', +ping, --user, default, off]",
            "same-password",
        ),
        (
            "redis:7.4",
            "command: [sh, -c, 'exec redis-server --user a on \">$$(vault a)\" +ping --user b on \">$$(vault b)\" +ping --user default off']",
            "",
        ),
        ("bitnami/redis", "environment: [REDIS_PASSWORD=x], ports: [6379]", ""),
        ("bitnami/redis", "environment: [REDIS_PASSWORD=x], volumes: [./d:/data]", "ephemeral-data"),
        ("bitnami/redis-sentinel", "ports: [26379]", "partly-checked open-server"),
        (
            "redis/redis-stack",
            "command: redis-server",
            "clients-locked-out unmaintained-image unused-config-file",
        ),
        ("memcached:1.6", "command: -l 0.0.0.0 -U 11211", ""),
        ("memcached:1.6", "command: -m 512, mem_limit: 256m", "memory-overcommitted"),
    ] {
        let compose = format!("services:\n  kv: {{image: {image}, {keys}}}\n");
        let found = check_example(&[("compose.yaml", &compose)]).diagnostics;
        let rules: Vec<_> = found.iter().map(|diagnostic| diagnostic.rule.name).collect();
        assert_eq!(rules.join(" "), expected, "{compose}");
    }
}

fn rule_names(example: &Example) -> Vec<&'static str> {
    check_example(&example.files()).diagnostics.iter().map(|diagnostic| diagnostic.rule.name).collect()
}

/// The examples that are specs are tested with the rules.
#[test]
fn the_examples_on_rule_pages_have_their_finding_until_they_are_fixed() {
    let rules: Vec<_> = Rule::offline().filter(|rule| !Example::failing(rule).is_spec()).collect();
    assert_ne!(rules.len(), 0);
    for rule in rules {
        assert_eq!(rule_names(&Example::failing(rule)), [rule.name]);
        assert_eq!(rule_names(&Example::passing(rule)), [""; 0], "{}", rule.name);
    }
}

/// The rules that a Compose file violates. Beside an address that leads nowhere, a server is also only partly checked.
fn mistakes(compose: &str) -> String {
    let found = check_example(&[("compose.yaml", compose)]).diagnostics;
    let rules = found.iter().map(|diagnostic| diagnostic.rule.name);
    rules.filter(|rule| *rule != "partly-checked").collect::<Vec<_>>().join(" ")
}

#[test]
fn an_address_means_what_it_does_inside_the_container() {
    // The replica has no `masterauth`. So `peers-locked-out` shows that its address leads to `main`, and
    // `wrong-primary` that it certainly does not. Without a finding, the address may be that of a server outside the
    // project.
    for (primary, keys, expected) in [
        ("main 6379", "", "peers-locked-out"),
        ("MAIN. 6379", "", "peers-locked-out"),
        ("main 7001", "", "wrong-primary"),
        ("main 6379", "network_mode: host", "wrong-primary"),
        ("shop-main-1 6379", "", "peers-locked-out"),
        ("main.shop_default 6379", "", "peers-locked-out"),
        ("main 6379", "networks: [other]", "wrong-primary"),
        ("main 6379", "networks: [other, default]", "peers-locked-out"),
        ("host.docker.internal 7001", "", "peers-locked-out"),
        ("host.docker.internal 6379", "", ""),
        ("box 7001", "extra_hosts: ['box:host-gateway']", "peers-locked-out"),
        ("box 7001", "", "wrong-primary"),
        ("mian 6379", "", "wrong-primary"),
        ("copy-main 6379", "", "wrong-primary"),
        ("main.example.com 6379", "", ""),
        ("shop_main 6379", "", ""),
        ("box 6379", "extra_hosts: ['box:10.0.0.1']", ""),
        ("box 6379", "external_links: [box]", ""),
        ("box 6379", "container_name: '${NAME}'", ""),
        ("127.0.0.1 7001", "", "wrong-primary"),
        ("127.0.0.1 7001", "network_mode: host", "peers-locked-out"),
        ("127.0.0.1 6379", "network_mode: 'service:main'", "peers-locked-out"),
    ] {
        let compose = format!(
            "services:\n  main: {{image: redis:7.4, command: --requirepass a, ports: ['7001:6379']}}\n  \
             copy: {{image: redis:7.4, command: --port 6380 --requirepass a --replicaof {primary}, {keys}}}\n"
        );
        assert_eq!(mistakes(&compose), expected, "{compose}");
    }
}

#[test]
fn a_name_may_be_that_of_a_proxy_or_of_another_project() {
    for (more_yaml, expected) in [
        ("", "wrong-primary"),
        ("  proxy: {image: haproxy}\n", ""),
        ("  other: {image: haproxy, networks: {default: {aliases: [proxy]}}}\n", ""),
        ("networks: {default: {external: true}}\n", ""),
    ] {
        let compose = format!(
            "services:\n  main: {{image: redis:7.4}}\n  \
             copy: {{image: redis:7.4, command: --replicaof proxy 6379}}\n{more_yaml}"
        );
        assert_eq!(mistakes(&compose), expected, "{compose}");
    }
}

#[test]
fn a_finding_about_an_assumed_primary_is_a_warning() {
    let replica = ("b.conf", "replicaof 10.0.0.1 6379\n");
    for (primary, level) in
        [("requirepass a\n", Level::Warning), ("requirepass a\nbind 10.0.0.1\n", Level::Error)]
    {
        let found = check_example(&[("a.conf", primary), replica]).diagnostics;
        let found: Vec<_> = found.iter().map(|diagnostic| (diagnostic.rule.name, diagnostic.level)).collect();
        assert_eq!(found, [("peers-locked-out", level)]);
    }
}

fn pod(name: &str, args: &str) -> String {
    format!(
        "---\napiVersion: v1\nkind: Pod\nmetadata: {{name: {name}, labels: {{app: {name}}}}}\n\
         spec: {{containers: [{{name: kv, image: redis:7.4, args: [{args}]}}]}}\n"
    )
}

#[test]
fn only_a_headless_service_leads_to_ports_that_it_does_not_list() {
    // The replica has no `masterauth`, so `peers-locked-out` shows that it reaches the primary.
    for (keys, port, expected) in [
        ("", 6379, "wrong-primary"),
        ("", 6400, "peers-locked-out"),
        (", clusterIP: None", 6379, "peers-locked-out"),
    ] {
        let manifests = format!(
            "apiVersion: v1\nkind: Service\nmetadata: {{name: db}}\n\
             spec: {{selector: {{app: main}}, ports: [{{port: 6400, targetPort: 6379}}]{keys}}}\n{}{}",
            pod("main", "--requirepass, a"),
            pod("copy", &format!("--replicaof, db.default.svc, '{port}'"))
        );
        let found = check_example(&[("pods.yaml", &manifests)]).diagnostics;
        let rules: Vec<_> = found.iter().map(|diagnostic| diagnostic.rule.name).collect();
        assert_eq!(rules, [expected], "{manifests}");
    }
}

#[test]
fn a_name_can_reach_another_network_through_a_proxy_or_a_second_key() {
    for (more_yaml, expected) in [
        ("", "wrong-primary"),
        ("  proxy: {image: haproxy, networks: {a: {}, b: {aliases: [main]}}}\n", ""),
        ("networks: {a: {name: shared}, b: {name: shared}}\n", ""),
    ] {
        // The server splits the one argument.
        let compose = format!(
            "services:\n  main: {{image: redis:7.4, networks: [a]}}\n  \
             copy: {{image: redis:7.4, command: [--replicaof, main 6379], networks: [b]}}\n{more_yaml}"
        );
        assert_eq!(mistakes(&compose), expected, "{compose}");
    }
}

#[test]
fn a_server_is_not_fully_checked_if_a_neighbor_may_be_its_replica() {
    for (primary, gaps) in
        [("main", &[][..]), ("${PRIMARY:?}", &["replicas"]), ("192.168.1.5", &["replicas"])]
    {
        let compose = format!(
            "services:\n  main: {{image: redis:8.2}}\n  copy: {{image: redis:8.2, command: '--replicaof {primary} 6379'}}\n"
        );
        let checked = check_example(&[("compose.yaml", &compose)]);
        let main = checked.servers.iter().find(|server| server.name.value == "main").unwrap();
        assert_eq!(main.gaps.iter().map(Gap::name).collect::<Vec<_>>(), gaps);
    }
}

#[test]
fn a_sentinel_is_not_fully_checked_if_its_quorum_needs_others() {
    for (quorum, gaps) in [(1, &[][..]), (2, &["roles"])] {
        let compose = format!(
            "services:\n  main: {{image: redis:7.4}}\n  watch:\n    image: bitnami/redis-sentinel\n    \
             environment: {{REDIS_MASTER_HOST: main, REDIS_SENTINEL_QUORUM: {quorum}}}\n"
        );
        let checked = check_example(&[("compose.yaml", &compose)]);
        let watch = checked.servers.iter().find(|server| server.name.value == "watch").unwrap();
        assert_eq!(watch.gaps.iter().map(Gap::name).collect::<Vec<_>>(), gaps);
    }
}
