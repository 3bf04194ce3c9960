//! The pull request comment claims only what both sides of an edit show, and says each thing once. `review.rs` tests that
//! it misses nothing.

use std::collections::BTreeMap;

use insta::assert_snapshot;
use serde_json::Value;

use crate::review::comment_for;
use crate::support::team::Team;

const RELEASE: &str = "apiVersion: helm.toolkit.fluxcd.io/v2
kind: HelmRelease
metadata: {name: app-redis, namespace: app}
spec:
  chart:
    spec: {chart: redis, version: 22.0.1, sourceRef: {kind: HelmRepository, name: bitnami}}
  values:
    architecture: standalone
    auth: {enabled: false}
";

/// The workload of [`RELEASE`], with the names that the real chart gives it.
const WORKLOAD: &str = r#"apiVersion: apps/v1
kind: StatefulSet
metadata: {name: app-redis-master, namespace: app}
spec:
  serviceName: app-redis-headless
  selector: {matchLabels: {app: redis}}
  template:
    metadata: {labels: {app: redis}}
    spec:
      securityContext: {runAsUser: 999}
      containers:
        - name: redis
          image: docker.io/bitnami/redis:8.2.0
          command: [redis-server, --dir, /data, --appendonly, "yes", --save, "", --protected-mode, "no",
            --rename-command, FLUSHDB, "", --rename-command, FLUSHALL, ""]
          resources: {limits: {memory: 192Mi}}
          volumeMounts: [{name: redis-data, mountPath: /data}]
  volumeClaimTemplates:
    - metadata: {name: redis-data}
      spec: {resources: {requests: {storage: 8Gi}}}
"#;

const COMPOSE: &str = "services:
  cache:
    image: redis:7.2.4
    command: redis-server --save 30 1
    mem_limit: 512m
    volumes: [old:/data, logs:/logs]
";

/// The comment for a commit that replaces the text of one file.
fn comment_between(name: &str, old: &str, new: &str) -> String {
    assert_ne!(old, new);
    comment_for(&[(name, old), ("edited", new)], &format!("mv edited {name}"))
}

fn spec(name: &str, address: &str, deployment: &str) -> String {
    format!("format = 1\nname = '{name}'\nhosts.a.address = '{address}'\n{deployment}\nhosts = ['a']\n")
}

#[test]
fn a_chart_and_its_manifests_are_compared_by_settings_and_version() {
    assert_snapshot!(comment_between("app.yaml", RELEASE, WORKLOAD), @"
    ### Cache changes

    **Not compared:** `app.yaml`
    ");
    let edited = WORKLOAD.replace("8.2.0", "8.2.1").replace("--dir,", "--hz, '20', --dir,");
    assert_snapshot!(comment_between("app.yaml", RELEASE, &edited), @"
    ### Cache changes

    **Partly compared**

    - `app.yaml`: `app-redis-master`: only its settings and its version are compared, because one side is a chart or an operator, and the other is not

    <details open><summary><code>app.yaml</code></summary>

    | server | change | cost | edit |
    |---|---|---|---|
    | `app-redis-master` | `version` `redis 8.2.0 → redis 8.2.1` | restart | `app.yaml:13` |
    | `app-redis-master` | `hz` `10 → 20` | restart | `app.yaml:14` |

    </details>
    ");
    let reverse = comment_between("app.yaml", &edited, RELEASE);
    assert!(
        reverse.contains("`hz`") && !reverse.contains("volume") && !reverse.contains("manual"),
        "{reverse}"
    );
}

#[test]
fn only_a_service_that_leaves_a_network_loses_its_clients() {
    let on = |networks: &str| format!("{COMPOSE}    {networks}\nnetworks: {{a: {{}}, b: {{}}}}\n");
    for (old, new, leaves) in [
        ("networks: [a]", "networks: {a: {ipv4_address: 172.18.0.51}}", false),
        ("networks: {a: {priority: 1}}", "networks: [a, b]", false),
        ("", "networks: [default, a]", false),
        ("", "networks: [a]", true),
        ("networks: [a, b]", "networks: [b]", true),
        ("networks: [a]", "", true),
    ] {
        let comment = comment_between("compose.yaml", &on(old), &on(new));
        assert_eq!(comment.contains("a network that the server leaves"), leaves, "{old} → {new}\n{comment}");
    }
}

#[test]
fn a_new_replica_is_not_called_by_the_name_of_its_primary() {
    let replica = "  copy: {image: redis:7.2.4, command: --replicaof cache 6379}\n";
    let comment = comment_between("compose.yaml", COMPOSE, &format!("{COMPOSE}{replica}"));
    assert!(comment.contains("**New servers**\n\n- `compose.yaml`: `copy` on"), "{comment}");
}

#[test]
fn the_only_server_of_a_chart_has_no_primary_that_could_refuse_it() {
    let with_password = RELEASE.replace("enabled: false", "password: example-only");
    let comment = comment_between("app.yaml", &with_password, RELEASE);
    assert!(comment.contains("**exposure**") && !comment.contains("masterauth"), "{comment}");
}

#[test]
fn a_config_map_alone_is_no_new_server() {
    let map =
        "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: redis}\ndata: {redis.conf: 'maxmemory 1gb'}\n";
    let comment = comment_between("app.yaml", WORKLOAD, &format!("{WORKLOAD}---\n{map}"));
    assert_eq!(comment, "### Cache changes\n\n**Not compared:** `app.yaml`\n");
}

#[test]
fn nothing_that_the_model_of_a_chart_makes_up_is_shown() {
    let values =
        "    tls: {enabled: true}\n    master: {persistence: {existingClaim: kept}, podLabels: {a: b}}\n";
    assert_snapshot!(comment_between("app.yaml", RELEASE, &format!("{RELEASE}{values}")), @"
    ### Risks

    - **data-loss** in `app-redis-master` of `app.yaml`: volumes: the server then loads what is in the new place, or starts empty; check that the right data is there
    - **lockout** in `app-redis-master` of `app.yaml`: port: clients without TLS are disconnected, and can no longer connect; see who is connected
    - **manual** in `app-redis-master` of `app.yaml`: volumeClaimTemplates: create the workload again; Kubernetes refuses an edit of this field; `kubectl delete --cascade=orphan` keeps the existing volumes as they are

    <details open><summary><code>app.yaml</code></summary>

    | server | change | cost | edit |
    |---|---|---|---|
    | `app-redis-master` | `port` `6379 → 0` | restart, check first |  |
    | `app-redis-master` | `tls-port` `0 → 6379` | restart |  |
    | `app-redis-master` | `volumes` `a volume of the chart at /data → kept at /data` | restart, check first | `app.yaml:11` |
    | `app-redis-master` | other edits: `pod template` | restart, not assessed |  |

    </details>
    ");
}

#[test]
fn a_newer_chart_points_to_helm_template() {
    let newer = RELEASE.replace("22.0.1", "25.0.1");
    assert_snapshot!(comment_between("app.yaml", RELEASE, &newer), @"
    ### Cache changes

    - **unchecked** in `app-redis-master` of `app.yaml`: version: not assessed: a version is not stated or not known; make sure that the new server can load the old data

    **Partly compared**

    - `app.yaml`: `app-redis-master` is only partly checked: cachewright only knows its chart up to version 22.0.7, so check the output of `helm template`

    <details open><summary><code>app.yaml</code></summary>

    | server | change | cost | edit |
    |---|---|---|---|
    | `app-redis-master` | `version` `redis 8.2.0 → redis (version not stated)` | restart, not assessed | `app.yaml:6` |
    | `app-redis-master` | `chart version` `22.0.1 → 25.0.1` | restart, not assessed | `app.yaml:6` |

    </details>
    ");
    let team = Team::empty();
    team.write("app.yaml", &newer);
    assert!(team.run("cachewright check .", 0).contains("`helm template`"));
}

#[test]
fn a_server_and_its_sentinel_have_their_own_ports() {
    let old =
        RELEASE.replace("architecture: standalone", "sentinel: {enabled: true, service: {type: ClusterIP}}");
    let comment = comment_between("app.yaml", &old, &old.replace("ClusterIP", "LoadBalancer"));
    let rows: Vec<&str> = comment.lines().filter(|line| line.contains("`published ports`")).collect();
    assert_snapshot!(rows.join("\n"), @"
    | `app-redis-node` | `published ports` `6379 (in the cluster) → 6379 (load balancer)` | apply the Service, check first | `app.yaml:8` |
    | `app-redis-node/sentinel` | `published ports` `26379 (in the cluster) → 26379 (load balancer)` | apply the Service, check first | `app.yaml:8` |
    ");
}

#[test]
fn a_topology_needs_the_roles_of_both_sides() {
    let old = "services:\n  a: {image: redis:8.2}\n  b: {image: redis:8.2, command: --replicaof a 6379}\n";
    for (command, changes) in
        [("--hz 10", true), ("--include /unseen.conf", false), ("--replicaof $A 6379", false)]
    {
        let comment = comment_between("compose.yaml", old, &old.replace("--replicaof a 6379", command));
        assert_eq!(comment.contains("topology"), changes, "{comment}");
    }
}

#[test]
fn other_keys_share_one_row_without_their_values() {
    let keys = "securityContext: {runAsUser: 999}\n          imagePullPolicy: Always\n          volumeMounts";
    let edited = WORKLOAD.replace("volumeMounts", keys).replace("8Gi", "9Gi");
    assert_snapshot!(comment_between("app.yaml", WORKLOAD, &edited), @"
    ### Cache changes

    - **manual** in `app-redis-master` of `app.yaml`: volumeClaimTemplates: create the workload again; Kubernetes refuses an edit of this field; `kubectl delete --cascade=orphan` keeps the existing volumes as they are

    <details open><summary><code>app.yaml</code></summary>

    | server | change | cost |
    |---|---|---|
    | `app-redis-master` | other edits: `imagePullPolicy`, `securityContext` | restart, not assessed |

    </details>
    ");
}

#[test]
fn another_data_volume_is_a_risk_if_the_old_server_saves_to_it() {
    let unknown_image = COMPOSE.replace("redis:7.2.4", "example.com/valkey:latest");
    let long_syntax = COMPOSE.replace("old:/data", "{type: volume, source: new, target: /data}");
    for (old, new, is_risk) in [
        (COMPOSE, unknown_image.replace("old:", "new:"), true),
        (&unknown_image, COMPOSE.replace("old:", "new:"), true),
        (COMPOSE, long_syntax, true),
        (&unknown_image.replace("--save 30 1", ""), COMPOSE.replace("old:", "new:"), false),
        (&COMPOSE.replace("30 1", "''"), COMPOSE.replace("30 1", "''").replace("old:", "new:"), false),
        (COMPOSE, COMPOSE.replace("logs:", "other:"), false),
    ] {
        let comment = comment_between("compose.yaml", old, &new);
        assert!(comment.contains("`volumes`") && !comment.contains("type"), "{comment}");
        assert_eq!(comment.starts_with("### Risks\n\n- **data-loss**"), is_risk, "{comment}");
    }
}

#[test]
fn a_workload_is_only_replaced_if_it_leaves_its_volumes() {
    let with_claim = format!("{RELEASE}    master: {{persistence: {{existingClaim: kept}}}}\n");
    for (old, from, to, loses_data) in [
        (RELEASE, "name: app-redis", "name: kv-redis", true),
        (&with_claim, "name: app-redis", "name: kv-redis", false),
        (RELEASE, "namespace: app", "namespace: default", true),
        (RELEASE, ", namespace: app", "", false),
    ] {
        let comment = comment_between("app.yaml", old, &old.replace(from, to));
        assert_ne!(comment, "");
        assert_eq!(comment.contains("data-loss"), loses_data, "{comment}");
    }
}

#[test]
fn a_restart_only_loses_data_in_a_store_or_a_queue() {
    let redis = "[redis.kv]\nversion = '8.6'\ntopology = 'standalone'\nconfig = { save = '', databases = 4 }";
    for (deployment, is_risk) in [
        ("[memcached.kv]\nversion = '1.6'\nconfig.threads = 4".to_owned(), false),
        (redis.to_owned(), false),
        (format!("{redis}\npurpose = 'cache'"), false),
        (format!("{redis}\npurpose = 'queue'"), true),
    ] {
        let old = spec("shop", "10.0.1.11", &deployment);
        let comment = comment_between("shop.toml", &old, &old.replace("= 4", "= 8"));
        assert!(comment.contains("restarts empty"), "{comment}");
        assert_eq!(comment.starts_with("### Risks"), is_risk, "{comment}");
    }
}

#[test]
fn an_edit_of_a_shared_layer_is_shown_once() {
    let edit = "sed -i 's/^appendonly.*/&\\nhz = 20/' base.toml; cachewright diff --format markdown";
    assert_snapshot!(Team::new().run(edit, 1), @"
    ### Cache changes

    <details open><summary><code>dev.toml</code>, <code>prod.toml</code>, <code>staging.toml</code></summary>

    | server | change | cost |
    |---|---|---|
    | `sessions` | `hz` `10 → 20` | live |

    </details>
    ");
}

/// How many errors and warnings `check .` has of each rule, without those that say what it could not read.
fn findings_of_check(team: &Team) -> BTreeMap<String, usize> {
    let report: Value = serde_json::from_str(&team.run("cachewright check . --format json || :", 0)).unwrap();
    let mut counts = BTreeMap::new();
    for finding in report["findings"].as_array().unwrap() {
        let rule = finding["rule"].as_str().unwrap();
        if (finding["level"] == "error" || finding["level"] == "warning") && rule != "partly-checked" {
            *counts.entry(rule.to_owned()).or_default() += 1;
        }
    }
    counts
}

/// The same for the comment, whose lines for findings end with `[RULE]`.
fn findings_of_comment(comment: &str) -> BTreeMap<String, usize> {
    let mut counts = BTreeMap::new();
    for line in comment.lines() {
        if let Some((_, rule)) = line.strip_suffix("]`").and_then(|line| line.rsplit_once("`[")) {
            *counts.entry(rule.to_owned()).or_default() += 1;
        }
    }
    counts
}

#[test]
fn the_comment_has_exactly_the_findings_that_a_commit_adds_to_check() {
    let redis = "[redis.kv]\nversion = '7.2.4'\ntopology = 'standalone'\nconfig = { maxmemory = '1gb', requirepass.env = 'A' }";
    let team = Team::empty();
    team.write("prod.toml", &spec("prod", "10.0.1.11", redis));
    team.write("staging.toml", &spec("staging", "10.0.2.11", redis));
    team.write("compose.yaml", COMPOSE);
    team.write("app.yaml", RELEASE);
    team.write("redis.conf", "port 6379\ntimeout 60\ndatabases 4\nno-such-setting 1\n");
    team.run("git init -q; git add -A; git commit -qm first", 0);

    // Each edit builds on the ones before it. The number is how many findings it adds.
    let edits = [
        ("sed -i s/512m/2g/ compose.yaml", 0),
        ("sed -i s/7.2.4/7.2.5/ compose.yaml prod.toml", 0),
        ("sed -i s/cache:/kv:/ compose.yaml", 0),
        ("echo '    master: {resourcesPreset: small}' >>app.yaml", 0),
        ("echo '    persistence: {enabled: false}' >>app.yaml", 1),
        ("echo '    resources: {limits: {memory: 1Gi}}' >>app.yaml", 1),
        ("echo 'hz 20' >>redis.conf", 0),
        ("echo 'another-mistake 1' >>redis.conf", 1),
        ("echo '# cachewright: ignore[no-such-rule]' >>compose.yaml", 1),
        ("echo '  second: {image: redis:7.2.5, mem_limit: 1g}' >>compose.yaml", 2),
        // `check` gives no advice for production here.
        ("mkdir dev; echo 'services: {kv: {image: redis:8.10, mem_limit: 1g}}' >dev/compose.yaml", 0),
        ("sed -i s/10.0.2.11/10.0.1.11/ staging.toml", 1),
        ("sed -i s/10.0.1.11/10.0.3.11/ staging.toml prod.toml", 0),
        ("sed -i s/10.0.3.11/10.0.4.11/ prod.toml", 0),
        // The finding is in the spec that is not edited.
        ("sed -i s/10.0.4.11/10.0.3.11/ prod.toml", 1),
        (
            "sed -i \"s/standalone/replicated/; s/^hosts = .*/initial-primary = 'a'\\nreplicas = ['a']/\" prod.toml",
            2,
        ),
        ("sed -i s/1gb/2gb/ prod.toml", 0),
    ];
    for (edit, count) in edits {
        let before = findings_of_check(&team);
        let comment = team.run(&format!("{edit}; cachewright diff --format markdown || :"), 0);
        let mut added = findings_of_check(&team);
        for (rule, count) in &mut added {
            *count = count.saturating_sub(before.get(rule).copied().unwrap_or(0));
        }
        added.retain(|_, count| *count > 0);
        assert_eq!(findings_of_comment(&comment), added, "{edit}\n{comment}");
        assert_eq!(added.values().sum::<usize>(), count, "{edit}\n{comment}");
        team.run("git add -A; git commit -qm edit", 0);
    }
}

#[test]
fn an_edit_of_a_chart_is_named_in_the_terms_of_its_values() {
    let old = RELEASE.replace(
        "architecture: standalone",
        "replica: {replicaCount: 3}\n    master: {persistence: {size: 8Gi}}",
    );
    assert_snapshot!(comment_between("app.yaml", &old, &old.replace("Count: 3", "Count: 2")), @"
    ### Risks

    - **removal** in `app-redis-replicas` of `app.yaml`: replicas: make sure that no client depends on this node's address

    <details open><summary><code>app.yaml</code></summary>

    | server | change | cost |
    |---|---|---|
    | `app-redis-replicas` | `replicas` `3 → 2` | servers stop, check first |

    </details>
    ");
    let resize = comment_between("app.yaml", &old, &old.replace("8Gi", "16Gi"));
    assert!(resize.contains("`master.persistence`") && resize.contains("**manual**"), "{resize}");
}

#[test]
fn a_default_memory_limit_names_the_value_that_replaces_it() {
    let old = format!("{RELEASE}    commonConfiguration: maxmemory 1gb\n");
    let team = Team::empty();
    team.write("app.yaml", &old);
    assert!(team.run("cachewright check .", 1).contains("chart's default: its value `master.resources`"));

    let same_limit = format!("{old}    master: {{resourcesPreset: nano}}\n");
    team.write("app.yaml", &same_limit);
    assert!(!team.run("cachewright check .", 1).contains("chart's default"));
    assert!(!comment_between("app.yaml", &old, &same_limit).contains("restart"));
}

const QUEUE: &str = "apiVersion: apps/v1
kind: StatefulSet
metadata: {name: queue}
spec:
  serviceName: queue
  selector: {matchLabels: {app: queue}}
  template:
    metadata: {labels: {app: queue}}
    spec:
      containers:
        - name: redis
          image: redis:8.2.1
          args: [--appendonly, 'yes']
          ports: [{containerPort: 6379}]
          resources: {requests: {cpu: 500m}}
          volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {resources: {requests: {storage: 1Gi}}}
";

const CHART: &str = "apiVersion: v2
name: shop
version: 1.0.0
dependencies:
  - {name: redis, version: '>=19.0.0 <23.0.0', repository: 'https://charts.bitnami.com/bitnami'}
";

#[test]
fn a_change_names_its_edited_file_and_its_workload() {
    let files = [("compose.yaml", COMPOSE), ("compose.override.yaml", "services: {web: {image: nginx}}\n")];
    let comment = comment_for(&files, "sed -i s/512m/256m/ compose.yaml");
    assert!(comment.contains("| `compose.yaml:5` |") && !comment.contains("override"), "{comment}");

    let values = "redis: {fullnameOverride: queue, replica: {persistence: {storageClass: slow}}}\n";
    let comment =
        comment_for(&[("Chart.yaml", CHART), ("values.yaml", values)], "sed -i s/slow/fast/ values.yaml");
    assert!(comment.contains("**manual** in `queue-replicas` of `values.yaml`:"), "{comment}");
}

#[test]
fn only_the_identity_on_its_platform_pairs_a_server() {
    let in_shop = QUEUE.replace("{name: queue}", "{name: queue, namespace: shop}");
    for (from, to) in [("namespace: shop", "namespace: data"), ("{name: queue,", "{name: jobs,")] {
        let comment = comment_between("queue.yaml", &in_shop, &in_shop.replace(from, to));
        for text in [
            "**data-loss**",
            "no longer declared: Redis 8.2.1; saves its data on a volume",
            "**New servers**",
        ] {
            assert!(comment.contains(text), "{comment}");
        }
    }
    // The volume stays with the project.
    let comment = comment_between("compose.yaml", COMPOSE, &COMPOSE.replace("cache:", "kv:"));
    assert!(comment.contains("**removal**") && !comment.contains("data-loss"), "{comment}");

    let operator = "apiVersion: redis.redis.opstreelabs.in/v1beta2\nkind: Redis\nmetadata: {name: queue}\n\
                    spec: {kubernetesConfig: {image: quay.io/opstree/redis:v8.2.1}}\n";
    let comment = comment_for(
        &[("a/queue.yaml", QUEUE), ("edited", operator)],
        "rm -r a; mkdir b; mv edited b/queue.yaml",
    );
    assert!(comment.contains("no longer declared") && !comment.contains("(was "), "{comment}");
}

#[test]
fn a_claim_that_becomes_an_empty_dir_is_a_loss_with_any_image() {
    let old = QUEUE
        .replace("redis:8.2.1", "registry.example.com/redis:8")
        .replace("          args: [--appendonly, 'yes']\n", "");
    let (head, _) = old.split_once("  volumeClaimTemplates").unwrap();
    let comment = comment_between(
        "queue.yaml",
        &old,
        &format!("{head}      volumes: [{{name: data, emptyDir: {{}}}}]\n"),
    );
    assert!(comment.contains("**data-loss**") && comment.contains("emptyDir at /data"), "{comment}");
}

#[test]
fn a_claim_about_a_default_holds_for_every_possible_version() {
    let adding = |line: &str| {
        comment_between(
            "redis.conf",
            "port 6379\nbind 127.0.0.1\n",
            &format!("port 6379\nbind 127.0.0.1\n{line}\n"),
        )
    };
    // The default changed in 7.0, so neither value is known to be a change, or to be none.
    for value in ["yes", "no"] {
        let comment = adding(&format!("repl-diskless-sync {value}"));
        assert!(comment.contains(&format!("`(not set) → {value}`")), "{comment}");
    }
    assert!(adding("hz 20").contains("`10 → 20`"));
    assert!(!adding("hz 10").contains("hz"));
    // With a file, Redis 6.0 has no save points by default.
    let comment = adding("save \"\"");
    assert!(
        comment.contains("**data-loss** in `redis.conf`: save: if it runs Redis 6.2 or later"),
        "{comment}"
    );
}

#[test]
fn the_lock_file_says_which_chart_runs() {
    let lock = "dependencies:\n- {name: redis, version: 19.6.0}\n";
    let files = [("Chart.yaml", CHART), ("Chart.lock", lock), ("values.yaml", "redis: {}\n")];
    let comment = comment_for(&files, "sed -i s/19.6.0/22.0.7/ Chart.lock");
    assert!(
        comment.contains("**irreversible**") && comment.contains("`redis 7.2.5 → redis 8.2.1`"),
        "{comment}"
    );
    // Helm does not install from a lock that the range no longer allows.
    let comment = comment_for(&files, "sed -i \"s/'>=.*0.0'/22.0.7/\" Chart.yaml");
    assert!(comment.contains("`redis 7.2.5 → redis 8.2.1`"), "{comment}");
}

#[test]
fn a_field_that_the_api_server_stores_the_same_is_no_change() {
    let is_silent = |old: &str, new: &str| !comment_between("queue.yaml", old, new).contains("###");
    for (from, to) in [
        ("  serviceName", "  podManagementPolicy: OrderedReady\n  serviceName"),
        ("spec: {resources", "spec: {volumeMode: Filesystem, resources"),
        ("1Gi", "1024Mi"),
        ("500m", "'0.5'"),
        ("6379}", "6379, protocol: TCP}"),
        ("      containers", "      restartPolicy: Always\n      containers"),
    ] {
        assert!(is_silent(QUEUE, &QUEUE.replace(from, to)), "{to}");
    }
    let beta =
        QUEUE.replace("apps/v1", "apps/v1beta1").replace("  selector: {matchLabels: {app: queue}}\n", "");
    assert!(is_silent(&beta, QUEUE));
    assert!(!is_silent(QUEUE, &QUEUE.replace("1Gi", "1G")));
}

#[test]
fn ports_addresses_and_passwords_are_judged_together() {
    for (old, new, risk) in [
        ("protected-mode yes", "protected-mode yes\nbind 127.0.0.1 ::1", None),
        ("protected-mode no", "protected-mode no\nbind 127.0.0.1 ::1", Some("**lockout**")),
        ("requirepass a\nprotected-mode yes", "requirepass a\nprotected-mode no", None),
        ("protected-mode yes", "protected-mode no", Some("**exposure**")),
        (
            "user default off nopass\nprotected-mode no",
            "user default off nopass\nprotected-mode yes",
            Some("**lockout**"),
        ),
        (
            "port 0\nunixsocket /run/a\nunixsocketperm 700",
            "port 0\nunixsocket /run/a\nunixsocketperm 777",
            Some("**exposure**"),
        ),
    ] {
        let comment = comment_between(
            "redis.conf",
            &format!("maxmemory 1gb\n{old}\n"),
            &format!("maxmemory 1gb\n{new}\n"),
        );
        let found = ["**lockout**", "**exposure**"].into_iter().find(|risk| comment.contains(risk));
        assert_eq!(found, risk, "{comment}");
    }
}

#[test]
fn each_concern_names_only_the_file_that_it_is_from() {
    let service = |name| {
        format!(
            "  {name}: {{image: 'redis:7.2.4', command: redis-server /r.conf, volumes: ['./{name}.conf:/r.conf']}}\n"
        )
    };
    let compose = format!("services:\n{}{}", service("a"), service("b"));
    let files = [("compose.yaml", &*compose), ("a.conf", "maxmemory 2gb\n"), ("b.conf", "maxmemory 2gb\n")];
    let comment = comment_for(&files, "sed -i s/2gb/1gb/ a.conf b.conf");
    assert!(comment.contains("**eviction** in `a` of `a.conf`, `b` of `b.conf`:"), "{comment}");

    // The same edit in two projects is one row.
    let comment = comment_for(
        &[("a/compose.yaml", COMPOSE), ("b/compose.yaml", COMPOSE)],
        "sed -i s/512m/1g/ */compose.yaml",
    );
    assert!(comment.contains("| `a/compose.yaml:5` and 1 more |"), "{comment}");
}

#[test]
fn an_append_only_file_makes_up_for_snapshots() {
    let old = "bind 127.0.0.1\nappendonly yes\nsave 60 1\n";
    let comment = comment_between("redis.conf", old, &old.replace("60 1", "\"\""));
    assert!(comment.contains("`save`") && !comment.contains("data-loss"), "{comment}");
}

#[test]
fn a_line_that_older_versions_refuse_is_named_even_at_its_default() {
    let old = "port 6379\nbind 127.0.0.1\n";
    let line = "set-max-listpack-entries 128\n";
    let comment = comment_between("redis.conf", old, &format!("{old}{line}"));
    assert!(
        comment.contains("if it runs a version before Redis 7.2: the server does not start"),
        "{comment}"
    );
    // This file already needs 7.2.
    let old = format!("{old}set-max-listpack-value 64\n");
    assert!(!comment_between("redis.conf", &old, &format!("{old}{line}")).contains("does not start"));
}

#[test]
fn a_project_that_is_split_or_joined_keeps_its_servers() {
    let (image, volume) = ("    image: redis:7.2.4\n", "    volumes: [data:/data]\n");
    let whole = format!("services:\n  cache:\n{image}{volume}");
    let base = format!("services:\n  cache:\n{image}");
    let top = format!("include: [docker-compose.yml]\nservices:\n  cache:\n{volume}");
    let split = [("compose.yml", &*whole), ("base", &*base), ("top", &*top)];
    let joined = [("whole", &*whole), ("docker-compose.yml", &*base), ("docker-compose-run.yml", &*top)];
    for comment in [
        comment_for(&split, "rm compose.yml; mv base docker-compose.yml; mv top docker-compose-run.yml"),
        comment_for(&joined, "rm docker-compose*.yml; mv whole compose.yml"),
    ] {
        assert!(!comment.contains("no longer declared") && !comment.contains("New servers"), "{comment}");
    }
}

#[test]
fn a_new_override_is_not_said_to_edit_the_env_file() {
    let files =
        [("compose.yaml", COMPOSE), (".env", "A=1\n"), ("new", "services: {cache: {mem_limit: 1g}}\n")];
    let comment = comment_for(&files, "mv new compose.prod.yaml");
    assert!(comment.contains("512m → 1g") && !comment.contains(".env"), "{comment}");
}

#[test]
fn a_replaced_workload_names_only_the_file_that_declares_it() {
    let other = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: app}\ndata: {host: app-redis-master}\n";
    let files = [("k/redis.yaml", WORKLOAD), ("k/app.yaml", other)];
    let comment = comment_for(&files, "sed -i s/app-redis-master/app-redis-2/ k/*.yaml");
    assert!(comment.contains("in `app-redis-master` of `k/redis.yaml`: no longer declared"), "{comment}");
    assert!(!comment.contains("app.yaml"), "{comment}");
}

#[test]
fn protected_mode_is_no_risk_if_the_same_edit_sets_a_password() {
    for (old, new) in [("yes", "no"), ("no", "yes")] {
        let new = format!("protected-mode {new}\nrequirepass 0123456789abcdef0123456789abcdef\n");
        let comment = comment_between("redis.conf", &format!("protected-mode {old}\n"), &new);
        assert!(
            comment.contains("requirepass: clients") && !comment.contains("protected-mode:"),
            "{comment}"
        );
        let row = |name| comment.find(&format!("| `{name}`")).expect(&comment);
        assert!(row("requirepass") < row("protected-mode"), "{comment}");
    }
}

#[test]
fn a_port_on_loopback_is_no_exposure() {
    for (port, is_exposure) in [("127.0.0.1:6379:6379", false), ("6379:6379", true)] {
        let comment = comment_between("compose.yaml", COMPOSE, &format!("{COMPOSE}    ports: ['{port}']\n"));
        assert_eq!(comment.contains("**exposure**"), is_exposure, "{comment}");
    }
}

#[test]
fn a_danger_that_depends_on_what_was_not_read_is_named_with_its_condition() {
    let old = COMPOSE
        .replace("redis:7.2.4", "example/redis:1")
        .replace("    command: redis-server --save 30 1\n", "");
    let comment = comment_between("compose.yaml", &old, &old.replace("old:", "new:"));
    assert!(comment.contains("volumes: not assessed: if the server keeps data"), "{comment}");
}

#[test]
fn a_removed_value_names_the_file_that_had_it() {
    let compose = "services:\n  a:\n    image: redis:7.2.4\n    command: redis-server /r.conf\n    \
                   volumes: ['./a.conf:/r.conf']\n    ports: ['6379:6379']\n    user: '999'\n";
    let files = [("compose.yaml", compose), ("a.conf", "appendonly yes\nhz 20\n"), (".env", "A=1\n")];
    let comment =
        comment_for(&files, "sed -i '/ports/d; /appendonly/d; s/A=1/A=2/' compose.yaml a.conf .env");
    assert!(comment.contains("**lockout** in `a` of `compose.yaml`: published ports"), "{comment}");
    assert!(comment.contains("in `a` of `a.conf`: appendonly"), "{comment}");
    assert!(!comment.contains(".env"), "{comment}");

    let comment = comment_for(&files, "sed -i '/user/d; s/A=1/A=2/' compose.yaml .env");
    assert!(comment.contains("<summary><code>compose.yaml</code></summary>"), "{comment}");
}

#[test]
fn what_a_model_makes_up_is_not_printed() {
    let old = RELEASE.replace("architecture: standalone", "sentinel: {enabled: true}");
    let comment = comment_between(
        "app.yaml",
        &old,
        &format!("{old}    replica: {{persistence: {{enabled: false}}}}\n"),
    );
    assert!(comment.contains("**data-loss**") && !comment.contains("/unused"), "{comment}");

    let old = WORKLOAD.replace(", namespace: app", "");
    let comment = comment_between("app.yaml", &old, &old.replace("app-redis-headless", "other"));
    assert!(comment.contains("serviceName") && !comment.contains(".default."), "{comment}");
}

#[test]
fn an_override_that_starts_to_name_a_server_does_not_add_it() {
    let files = [
        ("compose.yaml", COMPOSE),
        ("compose.override.yaml", "services:\n  cache: {ports: ['6379:6379']}\n"),
        ("compose.staging.yaml", "services:\n  web: {image: nginx}\n"),
    ];
    let comment = comment_for(&files, "echo '  cache: {mem_limit: 1g}' >> compose.staging.yaml");
    assert!(
        comment.contains("512m → 1g") && !comment.contains("New servers") && !comment.contains("ports"),
        "{comment}"
    );
}

#[test]
fn a_file_that_is_only_newly_read_is_not_called_edited() {
    let mounted = format!(
        "{}    volumes: ['./r.conf:/r.conf']\n",
        "services:\n  a:\n    image: redis:7.2.4\n    command: redis-server /r.conf\n"
    );
    let files = [
        ("compose.yaml", "services:\n  a:\n    image: redis:7.2.4\n"),
        ("r.conf", "maxmemory 1gb\n"),
        ("new", &mounted),
    ];
    let comment = comment_for(&files, "mv new compose.yaml");
    assert!(comment.contains("**eviction** in `a` of `compose.yaml`:"), "{comment}");
}

#[test]
fn values_that_only_a_newer_chart_has_may_do_anything() {
    let old = RELEASE.replace("22.0.1", "99.0.0")
        + "    extraConfig: hz 20\n    master: {persistence: {enabled: false}}\n";
    let new = old
        .replace("hz 20", "maxmemory 100mb")
        .replace("master: {", "master: {resources: {limits: {memory: 1Gi}}, ");
    let comment = comment_between("app.yaml", &old, &new);
    assert!(comment.contains("other edits: `extraConfig`"), "{comment}");
    assert!(!comment.contains("has no `maxmemory`") && !comment.contains("restarts empty"), "{comment}");
}

#[test]
fn a_global_storage_class_is_a_part_of_the_claims() {
    let comment =
        comment_between("app.yaml", RELEASE, &format!("{RELEASE}    global: {{storageClass: fast}}\n"));
    assert!(comment.contains("volumeClaimTemplates: create the workload again"), "{comment}");
}

#[test]
fn any_edit_of_an_unread_workload_of_a_server_is_named() {
    let old = format!("{WORKLOAD}---\nkind: Deployment\nspec: {{replicas: 2}}\n");
    let of_server = comment_between("app.tmpl", &old, &old.replace("192Mi", "64Mi"));
    assert!(of_server.contains("**Not compared:** `app.tmpl`"), "{of_server}");
    assert_eq!(
        comment_between("app.tmpl", &old, &old.replace("replicas: 2", "replicas: 3")),
        "no server changes\n"
    );
}

#[test]
fn a_workload_is_known_by_the_name_that_its_kustomization_gives_it() {
    let files =
        [("k/redis.yaml", WORKLOAD), ("k/kustomization.yaml", "resources: [redis.yaml]\nnamePrefix: a-\n")];
    let moved = comment_for(&files, "sed -i '/namePrefix/d; s/app-redis-master/a-&/; s/192Mi/1Gi/' k/*.yaml");
    assert!(moved.contains("192Mi → 1Gi") && !moved.contains("no longer declared"), "{moved}");
    let renamed = comment_for(&files, "sed -i s/a-/b-/ k/kustomization.yaml");
    assert!(renamed.contains("no longer declared"), "{renamed}");
}

#[test]
fn a_workload_of_another_kind_is_new_in_its_own_file() {
    let deployment = WORKLOAD.replace("StatefulSet", "Deployment");
    let comment =
        comment_for(&[("k/a.yaml", &*deployment), ("new", WORKLOAD)], "rm k/a.yaml; mv new k/b.yaml");
    assert!(comment.contains("of `k/a.yaml`: no longer declared"), "{comment}");
    assert!(comment.contains("- `k/b.yaml`: `app-redis-master` on"), "{comment}");
}

#[test]
fn a_file_that_an_image_copies_is_read_in_the_base_too() {
    let dockerfile =
        "FROM redis:7.2.4\nCOPY redis.conf /home/\nCMD [\"redis-server\", \"/home/redis.conf\"]\n";
    let files = [
        ("compose.yaml", "services: {a: {build: r}}\n"),
        ("r/Dockerfile", dockerfile),
        ("r/redis.conf", "maxmemory 1gb\n"),
    ];
    let comment = comment_for(&files, "sed -i s/1gb/2gb/ r/redis.conf");
    assert!(comment.contains("1gb → 2gb") && !comment.contains("compared"), "{comment}");
}

#[test]
fn a_limit_that_was_not_read_is_not_called_none() {
    let comment = comment_between("app.yaml", WORKLOAD, &WORKLOAD.replace("192Mi", "1GiB"));
    assert!(comment.contains("192Mi → (not a size)"), "{comment}");

    let [old, new] = ["'>=10.0.0'", "'>=16.1.1 <17.0.0'"].map(|range| RELEASE.replace("22.0.1", range));
    let comment = comment_between("app.yaml", &old, &new);
    assert!(comment.contains("chart version") && !comment.contains("memory limit"), "{comment}");
}

#[test]
fn each_new_or_deleted_file_of_a_directory_is_named_by_itself() {
    let files =
        [("redis/a.conf", "port 7001\nmaxmemory 1gb\n"), ("redis/b.conf", "port 7002\nmaxmemory 1gb\n")];
    let comment = comment_for(&files, "rm redis/*");
    assert!(comment.contains("in `redis/a.conf`, `redis/b.conf`: no longer declared"), "{comment}");
}

#[test]
fn a_selector_that_the_api_server_never_had_is_no_old_value() {
    let bare = WORKLOAD.replace("selector: {matchLabels: {app: redis}}", "selector: {app: redis}");
    let comment = comment_between("app.yaml", &bare, WORKLOAD);
    assert!(!comment.contains("again"), "{comment}");
    let other = WORKLOAD.replace("matchLabels: {app: redis}", "matchLabels: {app: redis, a: b}");
    assert!(comment_between("app.yaml", WORKLOAD, &other).contains("again"));
}

#[test]
fn a_new_value_over_an_unread_one_is_judged_with_its_condition() {
    let old = "services:\n  a:\n    image: example/redis:1\n";
    let new = "services:\n  a:\n    image: redis:7.2.4\n    command: --requirepass ${PASSWORD:?}\n";
    let comment = comment_between("compose.yaml", old, new);
    assert!(
        comment.contains("requirepass: not assessed: if the server had the default value until now: clients")
            && !comment.contains("current password"),
        "{comment}"
    );
}

#[test]
fn a_workload_with_an_unknown_image_is_no_longer_declared() {
    let workload = |name| {
        WORKLOAD.replace("name: app-redis-master", name).replace("docker.io/bitnami", "example.org/own")
    };
    let unknown =
        |name| workload(name).lines().filter(|line| !line.contains("--")).collect::<Vec<_>>().join("\n");
    let [a, b] = ["name: a", "name: b"].map(unknown);
    let files = [("k/a.yaml", &*a), ("k/b.yaml", &*b)];
    let comment = comment_for(&files, "rm k/a.yaml");
    assert!(comment.contains("`a` of `k/a.yaml`: no longer declared"), "{comment}");
    // It still runs, but is no longer recognized.
    let comment = comment_for(&files, "sed -i s,own/redis,own/store, k/a.yaml");
    assert!(!comment.contains("no longer declared"), "{comment}");
}

#[test]
fn a_port_in_the_values_of_a_generic_chart_is_no_server() {
    let values = "controllers: {main: {containers: {main: {image: {repository: redis, tag: 7.2.3}}}}}\n\
                  service: {main: {ports: {redis: {enabled: true, port: 6379}}}}\n";
    let comment = comment_between("values.yaml", values, &values.replace("7.2.3", "7.2.4"));
    assert!(comment.contains("`RELEASE`") && !comment.contains("`redis`"), "{comment}");
}

#[test]
fn a_service_whose_image_is_not_recognized_is_neither_new_nor_removed() {
    for others in ["", "  b: {image: 'redis:7.2.4'}\n"] {
        let [known, unknown] = ["redis:7.2.4", "example/store:1"]
            .map(|image| format!("services:\n  a: {{image: '{image}'}}\n{others}"));
        for (old, new) in [(&known, &unknown), (&unknown, &known)] {
            let comment = comment_between("compose.yaml", old, new);
            assert!(comment.contains("ot compared") && !comment.contains("declared"), "{comment}");
        }
    }
}

#[test]
fn a_port_in_a_variable_may_be_the_old_one() {
    let with_port = |port: &str| format!("{COMPOSE}    ports: ['{port}:6379']\n");
    for (port, is_lockout) in [("${REDIS_PORT}", false), ("127.0.0.1:${REDIS_PORT}", true), ("6380", true)] {
        let comment = comment_between("compose.yaml", &with_port("6379"), &with_port(port));
        assert_eq!(comment.contains("**lockout**"), is_lockout, "{comment}");
    }
}

#[test]
fn an_edit_of_a_template_that_an_image_renders_is_named() {
    let files = [
        ("Dockerfile", "FROM redis:7.2.4\nCOPY templates /t/\nCOPY start.sh /\nENTRYPOINT [\"/start.sh\"]\n"),
        (
            "start.sh",
            "#!/bin/sh\nrender /t/redis.conf.tmpl > /etc/redis.conf\nexec redis-server /etc/redis.conf\n",
        ),
        ("templates/redis.conf.tmpl", "appendonly {{ getenv \"AOF\" \"no\" }}\n"),
    ];
    let comment = comment_for(&files, "sed -i s/no/yes/ templates/*");
    assert!(comment.contains("**Not compared:** `templates/redis.conf.tmpl`"), "{comment}");
}

#[test]
fn an_edit_of_a_file_that_an_image_only_holds_is_named() {
    for (command, is_loaded) in [("", false), ("CMD [\"redis-server\", \"/etc/redis.conf\"]\n", true)] {
        let dockerfile = format!("FROM redis:7.2.4\nCOPY redis.conf /etc/redis.conf\n{command}");
        let files = [("r/Dockerfile", &*dockerfile), ("r/redis.conf", "# A cache.\nmaxmemory 2gb\n")];
        let comment = comment_for(&files, "sed -i s/2gb/1gb/ r/redis.conf");
        assert_eq!(comment.contains("2gb → 1gb"), is_loaded, "{comment}");
        assert_eq!(comment.contains("**Not compared:** `r/redis.conf`"), !is_loaded, "{comment}");
    }
}

const POD: &str = "apiVersion: apps/v1
kind: Deployment
metadata: {name: store}
spec:
  strategy: {type: Recreate}
  selector: {matchLabels: {app: store}}
  template:
    metadata: {labels: {app: store}}
    spec:
      containers:
        - name: redis
          image: redis:7.2.4
          args: [--requirepass, $(PASSWORD)]
          env: [{name: PASSWORD, valueFrom: {secretKeyRef: {name: store, key: password}}}]
          volumeMounts: [{name: data, mountPath: /data}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
";

/// The comment for an edit of a resource in the directory of [`POD`].
fn comment_beside_pod(kind: &str, spec: &str, edit: &str) -> String {
    let resource = format!("apiVersion: v1\nkind: {kind}\nmetadata: {{name: data}}\nspec: {spec}\n");
    comment_for(&[("store.yaml", POD), ("other.yaml", &resource)], &format!("sed -i '{edit}' other.yaml"))
}

#[test]
fn the_resources_around_a_pod_are_compared() {
    let service = "{selector: {app: store}, type: ClusterIP, ports: [{port: 6379}]}";
    assert_snapshot!(comment_beside_pod("Service", service, "s/ClusterIP/NodePort/"), @"
    ### Risks

    - **exposure** in `store` of `other.yaml`: published ports: more clients can reach the server; check who can, and that it needs a password

    <details open><summary><code>other.yaml</code></summary>

    | server | change | cost | edit |
    |---|---|---|---|
    | `store` | `published ports` `6379 (in the cluster) → 6379 (all interfaces)` | apply the Service, check first | `other.yaml:4` |

    </details>
    ");
    assert_snapshot!(comment_beside_pod("Service", service, "s/type: ClusterIP/clusterIP: None/"), @"
    ### Cache changes

    - **manual** in `store` of `other.yaml`: Service: create it again; Kubernetes refuses an edit of `clusterIP`
    ");
    assert_snapshot!(comment_beside_pod("PersistentVolumeClaim", "{storageClassName: nfs}", "s/nfs/ssd/"), @"
    ### Risks

    - **data-loss** in `store` of `other.yaml`: PersistentVolumeClaim: Kubernetes refuses this edit of a bound claim, and a new claim may get an empty volume: copy the data first
    ");
    let policy =
        "{podSelector: {matchLabels: {app: store}}, ingress: [{from: [{ipBlock: {cidr: 10.1.0.0/16}}]}]}";
    assert_snapshot!(comment_beside_pod("NetworkPolicy", policy, "s/16/8/"), @"
    ### Cache changes

    - **check first** in `store` of `other.yaml`: NetworkPolicy: new clients may get access, or current ones may lose it; check which clients the policy allows

    <details open><summary><code>other.yaml</code></summary>

    | server | change | cost |
    |---|---|---|
    | `store` | other edits: `NetworkPolicy` | no restart, check first |

    </details>
    ");
}

#[test]
fn another_pod_with_the_same_variable_is_no_new_password() {
    assert_snapshot!(comment_for(&[("store.yaml", POD)], "sed s/store/queue/g store.yaml >queue.yaml"), @"
    ### Cache changes

    - **warning** in `queue.yaml`: Redis 7.2.4 has serious known vulnerabilities `[vulnerable-version]`

    **New servers**

    - `queue.yaml`: `queue` on the network of its containers; needs a password; Redis 7.2.4; saves its data on a volume
    ");
}

#[test]
fn a_volume_without_the_data_loses_none() {
    let old = COMPOSE.replace("old:/data", "old:/srv");
    assert_snapshot!(comment_between("compose.yaml", &old, &old.replace("old:", "new:")), @"
    ### Cache changes

    - **check first** in `cache` of `compose.yaml`: volumes: the server then sees different files; check what is mounted

    <details open><summary><code>compose.yaml</code></summary>

    | server | change | cost | edit |
    |---|---|---|---|
    | `cache` | `volumes` `old:/srv, logs:/logs → new:/srv, logs:/logs` | restart, check first | `compose.yaml:6` |

    </details>
    ");
}

#[test]
fn a_restart_that_turns_on_appendonly_loses_data() {
    assert_snapshot!(comment_between("compose.yaml", COMPOSE, &COMPOSE.replace("--save", "--appendonly yes --save")), @"
    ### Risks

    - **data-loss** in `cache` of `compose.yaml`: appendonly: a server that restarts with `appendonly yes` ignores its snapshot, and starts empty: turn the setting on with CONFIG SET first

    <details open><summary><code>compose.yaml</code></summary>

    | server | change | cost | edit |
    |---|---|---|---|
    | `cache` | `appendonly` `no → yes` (run `CONFIG SET appendonly yes` before the restart, and wait until `aof_rewrite_in_progress` in INFO persistence is 0: a server that restarts without its append-only file starts without data) | restart, check first | `compose.yaml:4` |

    </details>
    ");
}

#[test]
fn all_of_ipv4_only_locks_out_ipv6() {
    assert_snapshot!(comment_between("compose.yaml", COMPOSE, &COMPOSE.replace("--save", "--bind 0.0.0.0 --save")), @"
    ### Risks

    - **lockout** in `cache` of `compose.yaml`: bind: clients that use IPv6 may no longer connect; see who is connected

    <details open><summary><code>compose.yaml</code></summary>

    | server | change | cost | edit |
    |---|---|---|---|
    | `cache` | `bind` `* -::* → 0.0.0.0` | restart, check first | `compose.yaml:4` |

    </details>
    ");
}

#[test]
fn an_edit_below_the_name_of_a_server_is_named() {
    let files = [
        ("falco.yaml.gotmpl", "webui:\n  redis:\n    size: 1\n  replicas: 1\n"),
        ("charts.yaml", "charts:\n- version: 1\n  name: redis\n"),
        ("others.yaml", "charts:\n- name: redis\n- name: web\n  version: 1\n"),
        ("defaults.env", "REDIS_IMAGE=redis:7.1\n"),
        ("Dockerfile", "FROM debian\nRUN make -C redis-7.1\n"),
    ];
    assert_snapshot!(comment_for(&files, "sed -i s/1/2/ *"), @"
    ### Cache changes

    **Not compared:** `Dockerfile`, `charts.yaml`, `defaults.env`, `falco.yaml.gotmpl`
    ");
}

#[test]
fn a_setting_that_a_script_may_write_is_not_absent() {
    let old = "services:
  cache:
    image: redis:7.2.4
    command: sh -c 'echo cluster-enabled yes >/tmp/a.conf; exec redis-server /tmp/a.conf'
";
    let new = old.replace(
        "echo cluster-enabled yes >",
        "touch /tmp/a.conf; [ -n \"$$(hostname -d)\" ] && echo cluster-enabled yes >>",
    );
    assert_snapshot!(comment_between("compose.yaml", old, &new), @"
    ### Cache changes

    **Partly compared**

    - `compose.yaml`: `cache` is only partly checked: `cluster-enabled` depends on a condition that is only known at run time

    <details open><summary><code>compose.yaml</code></summary>

    | server | change | cost |
    |---|---|---|
    | `cache` | `cluster-enabled` `yes → (not set here)` | restart, not assessed |
    | `cache` | other edits: `command` | restart, not assessed |

    </details>
    ");
}

#[test]
fn a_password_that_moves_into_a_variable_may_stay_the_same() {
    let old = COMPOSE.replace("--save", "--requirepass hunter2 --save");
    assert_snapshot!(comment_between("compose.yaml", &old, &old.replace("hunter2", "${PASSWORD}")), @"
    ### Cache changes

    - **check first** in `cache` of `compose.yaml`: requirepass: if this changes a password, make sure that all clients have the new one
    - **warning** in `compose.yaml`: `PASSWORD` has no value in this project: unless the shell sets it, the server does not start `[unset-variable]`

    <details open><summary><code>compose.yaml</code></summary>

    | server | change | cost | edit |
    |---|---|---|---|
    | `cache` | `requirepass` new secret | restart, check first | `compose.yaml:4` |

    </details>
    ");
}
