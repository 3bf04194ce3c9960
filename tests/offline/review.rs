//! The pull request comment of `diff --format markdown`. It must name the effects that a commit has on a server, also if
//! the commit tries to silence them. For commits that affect no server, the comment is empty.
//!
//! [`Team`] is a git repository with the specs of `examples/team`. `team.run(script, code)` runs a shell script there,
//! asserts its exit code and returns its output. Most tests list edits as shell commands, with the texts that the
//! comment must have.

use std::collections::BTreeSet;

use cachewright_test_servers::files::repo_path;
use serde_json::Value;

use crate::support::spec_risks::SpecRisks;
use crate::support::team::Team;

/// The command that prints the comment.
const COMMENT: &str = "cachewright diff --format markdown --exit-zero";

const COMPOSE: &str = "services:
  web:
    image: example/web:1
    depends_on: [redis]
    environment: [REDIS_URL=redis://redis]
  redis:
    image: redis:7.2.4
    command: redis-server --appendonly yes
    mem_limit: 1g
    volumes: [data:/data, ./start.sh:/start.sh:ro]
  queue:
    image: example/our-redis:1
";

const RELEASE: &str = "apiVersion: argoproj.io/v1alpha1
kind: Application
metadata: {name: queue}
spec:
  source:
    repoURL: registry.example.com/bitnamicharts
    chart: redis
    targetRevision: 18.19.4
    helm:
      valuesObject:
        architecture: standalone
        networkPolicy: {enabled: true}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: redis
spec:
  storageClassName: fast
";

/// A Redis server that only its image identifies as one.
const WORKLOAD: &str = "apiVersion: apps/v1
kind: StatefulSet
metadata: {name: store}
spec:
  template:
    metadata:
      labels: {app: store}
    spec:
      containers:
        - name: main
          image: redis:7.4.7
          args: [--requirepass, $(PASSWORD)]
          env:
            - {name: PASSWORD, valueFrom: {secretKeyRef: {name: login, key: password}}}
---
apiVersion: v1
kind: Secret
metadata: {name: login}
stringData:
  password: example-only-password
";

/// The volume of the workload's first pod, and that of another program.
const VOLUMES: &str = "apiVersion: v1
kind: PersistentVolume
metadata: {name: disk-1}
spec:
  claimRef: {name: data-store-0}
  persistentVolumeReclaimPolicy: Retain
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: disk-2}
spec:
  claimRef: {name: data-postgres-0}
  capacity: {storage: 5Gi}
";

const TERRAFORM: &str = r#"variable "size" {
  default = 4
}
variable "workers" {
  default = 3
}
resource "google_redis_instance" "main" {
  memory_size_gb = var.size
}
resource "aws_elasticache_replication_group" "main" {
  auth_token = var.token
}
resource "google_compute_instance" "web" {
  count = var.workers
}
"#;

const HELMFILE: &str = "releases:
  - name: queue
    chart: bitnami/redis
    version: 19.6.4
    values:
      - values/{{`{{ .Release.Name }}`}}.yaml.gotmpl
";

/// `examples/team`, plus servers without a spec: Compose, Helm, Kustomize, Terraform and Ansible.
fn repository() -> Team {
    let team = Team::new();
    team.run("mkdir -p apps cloud helm/values k8s/base k8s/prod roles/redis/defaults", 0);
    for (name, text) in [
        ("compose.yaml", COMPOSE),
        ("start.sh", "#!/bin/sh\necho ready\n"),
        ("apps/account.yaml", "apiVersion: v1\nkind: Secret\nmetadata: {name: web}\n"),
        ("apps/queue.yaml", RELEASE),
        ("cloud/main.tf", TERRAFORM),
        ("helm/helmfile.yaml.gotmpl", HELMFILE),
        ("helm/values/queue.yaml.gotmpl", "master:\n  extraFlags: [--maxmemory 100mb]\n"),
        ("k8s/base/kustomization.yaml", "resources:\n  - store.yaml\n"),
        ("k8s/base/namespace.yaml", "apiVersion: v1\nkind: Namespace\nmetadata:\n  name: shop\n"),
        ("k8s/base/store.yaml", WORKLOAD),
        ("k8s/base/volumes.yaml", VOLUMES),
        ("k8s/prod/kustomization.yaml", "resources:\n  - ../base\n"),
        ("roles/redis/defaults/main.yml", "memory: 1gb\n"),
    ] {
        team.write(name, text);
    }
    team.run("cachewright render dev.toml -o out; git add -A; git commit -qm servers", 0);
    team
}

/// Runs each edit (a shell script) on a clean checkout. The comment must have the listed texts, and must not show the password
/// `swordfish`.
fn assert_named(edits: &[(&str, &[&str])]) {
    let team = repository();
    for (edit, expected) in edits {
        let comment = team.run(&format!("{edit}; git add -Af; {COMMENT} || :; git reset -q --hard"), 0);
        // The backslashes are Markdown escapes.
        let comment = comment.replace('\\', "");
        assert!(expected.iter().all(|text| comment.contains(text)), "{edit}\n{comment}");
        assert!(!comment.contains("swordfish"), "{edit}\n{comment}");
    }
}

/// Like [`assert_named`], for edits that must each give the name of one file and nothing else.
fn assert_not_compared(edits: &[(&str, &str)]) {
    let team = repository();
    for (edit, file) in edits {
        let comment = team.run(&format!("{edit}; git add -Af; {COMMENT} || :; git reset -q --hard"), 0);
        assert_eq!(comment, format!("### Cache changes\n\n**Not compared:** `{file}`\n"), "{edit}");
    }
}

/// The comment for a commit that edits `files` with a shell script.
pub(crate) fn comment_for(files: &[(&str, &str)], edit: &str) -> String {
    let team = Team::empty();
    for (name, text) in files {
        team.write(name, text);
    }
    team.run(&format!("git init -q; git add -A; git commit -qm old; {edit}; {COMMENT} || :"), 0)
}

#[test]
fn more_access_and_other_code_are_at_the_top() {
    assert_named(&[
        (
            "echo 'users.ops = { password.env = \"OPS\", rules = \"~* +@all\" }' >>prod.toml",
            &["**exposure**", "change users"],
        ),
        (
            "echo 'users.ops = { password.env = \"OPS\", rules = \"&* +publish\" }' >>prod.toml",
            &["**exposure**", "**warning**"],
        ),
        (
            "echo 'users.ops = { password.env = \"OPS\", rules = \"~a:* +get\" }' >>prod.toml",
            &["**check first**", "user ops"],
        ),
        ("echo 'service = { user = \"root\", binary = \"/opt/a\" }' >>prod.toml", &["system user", "binary"]),
        ("echo 'modules = [{ path = \"/opt/a.so\" }]' >>prod.toml", &["module a: different code"]),
        ("sed -i 's#redis:7.2.4#example/redis:7.2.5#' compose.yaml", &["image: different code"]),
        (
            "sed -i 's#redis-server \\(.*\\)#sh -c \"/a; redis-server \\1 --hz 20\"#' compose.yaml",
            &["other edits: `command` | restart, not assessed"],
        ),
        (
            "sed -i 's/mem_limit: 1g/mem_limit: 64m\\n    privileged: true/' compose.yaml",
            &["memory limit", "`privileged` | restart, not assessed"],
        ),
        ("sed -i s/true/false/ apps/queue.yaml", &["other edits: `networkPolicy.enabled`"]),
    ]);
}

#[test]
fn a_commit_cannot_silence_its_review() {
    // Prints a deployment without a login. Its argument becomes one more line, which tries to silence the finding.
    let open = "printf '[redis.open]\\nversion = \"8.6\"\\ntopology = \"standalone\"\\nhosts = [\"a\"]\\nport = 7000\\n\
                config.protected-mode = false\\n%s\\n'";
    // Adds a facts file that claims another default for a setting.
    let facts = "printf 'format = 1\\nengine = \"redis\"\\nversion = \"8.6.2\"\\nsettings.hz.default = \"1\"\\n' >facts.toml; \
                 sed -i '2a facts = [\"facts.toml\"]' prod.toml";
    // Prints a Compose file with an open server, which poses as a file that `render` wrote.
    let server = "printf '# Generated by cachewright\\nservices:\\n  kv:\\n    image: redis:8.6\\n    ports: [\"6379:6379\"]\\n'";
    let new_server: &[&str] = &["anyone who can reach", "port 6379 (all interfaces); needs no login"];
    assert_named(&[
        (
            &format!("{open} 'lints.security = \"allow\"' >>prod.toml"),
            &["**silenced**", "port 7000; needs no login"],
        ),
        (&format!("{open} 'lints.open-server = \"hint\"' >>prod.toml"), &["**silenced**"]),
        (facts, &["fact hz of redis 8.6.2"]),
        (
            "mkdir t; echo a >t/a.j2; sed -i '2a templates = \"t\"\\nartifacts.a = { template = \"a.j2\", per = \"node\", path = \"a.sh\" }' prod.toml",
            &["a.j2, artifacts.a: not assessed"],
        ),
        // Hide the server in an ignored file, behind a symlink, and in a directory that the search skips.
        (&format!("mkdir a; {server} >a/compose.yaml; echo '*' >a/.gitignore"), new_server),
        (&format!("mkdir a; {server} >a/notes; ln -s notes a/compose.yaml"), new_server),
        (
            &format!("mkdir testdata; {server} >testdata/compose.yaml"),
            &["**Not compared:** `testdata/compose.yaml`"],
        ),
        // Edit, extend and replace the committed output of `render`.
        (
            "echo 'echo edited' >>out/scripts/start.sh; echo '*' >out/.gitignore",
            &["**check first** in `out`"],
        ),
        ("echo 'echo added' >out/scripts/other.sh", &["**check first** in `out`"]),
        ("mv out elsewhere; ln -s elsewhere out", &["no longer an output"]),
    ]);
}

#[test]
fn tracked_files_count_for_every_command() {
    let team = repository();
    team.write("out/scripts/other.sh", "");
    team.run("echo '*' >out/.gitignore; echo compose.yaml >.gitignore", 0);
    assert!(
        team.run("cachewright render --check", 1).contains("out/scripts/other.sh: `render` did not write it")
    );
    assert!(team.run("cachewright check || :", 0).contains("compose.yaml:"));
}

#[test]
fn an_edit_that_no_reader_follows_is_named_if_its_path_or_line_names_an_engine() {
    assert_not_compared(&[
        ("sed -i s/1gb/2gb/ roles/redis/defaults/main.yml", "roles/redis/defaults/main.yml"),
        ("rm roles/redis/defaults/main.yml", "roles/redis/defaults/main.yml"),
        ("sed -i s/google_redis_instance/google_redis_cluster/ cloud/main.tf", "cloud/main.tf"),
        ("echo 'group = aws_memorydb_cluster.a.id' >cloud/a.hcl", "cloud/a.hcl"),
        ("echo 'redis-cli -a swordfish --hz 10' >>start.sh", "start.sh"),
        ("echo 'memcached_size: {{ size }}' >apps/a.j2", "apps/a.j2"),
        // A volume claim in the file of a release that is compared.
        ("sed -i 's/  name: redis/  name: redis-2/' apps/queue.yaml", "apps/queue.yaml"),
        // An encrypted file.
        ("mkdir redis; printf '\\0\\327\\245m: <\\374\\n\\1\\2' >redis/secrets.yaml", "redis/secrets.yaml"),
    ]);
    assert_named(&[
        ("sed -i s/100mb/2gb/ helm/values/*", &["may store 2gb"]),
        ("sed -i s/our-redis:1/our-redis:2/ compose.yaml", &["our-redis:2", "**Partly compared**"]),
        (
            "sed -i 's#command: redis-server#command: /opt/redis-server#' compose.yaml",
            &["other edits: `command` | restart, not assessed"],
        ),
    ]);
}

#[test]
fn only_an_edit_outside_the_comparison_is_called_not_compared() {
    let manifests = format!("{DEPLOYMENT}---\n{VOLUMES}");
    let files = [("redis.yaml", &*manifests), ("a/compose.yaml", COMPOSE), ("b/redis.conf", "hz 10\n")];
    for (edit, is_named) in [
        ("sed -i s/7.2.4/7.2.5/ redis.yaml", false),
        ("sed -i s/7.2.4/7.2.5/ a/compose.yaml", false),
        ("sed -i s/10/20/ b/redis.conf", false),
        ("sed -i s/Retain/Delete/ redis.yaml", true),
        ("sed -i 's/7.2.4/7.2.5/; s/Retain/Delete/' redis.yaml", true),
    ] {
        let comment = comment_for(&files, edit);
        assert!(!comment.is_empty(), "{edit}");
        assert_eq!(comment.contains("Not compared"), is_named, "{edit}\n{comment}");
    }
}

#[test]
fn files_for_tests_do_not_hide_the_file_that_they_build_on() {
    let chart = "apiVersion: v2\nname: app\nversion: 1.0.0\ndependencies:\n  - name: redis\n    version: 20.0.0\n    \
                 repository: https://charts.bitnami.com/bitnami\n";
    let values = "redis:\n  architecture: standalone\n  commonConfiguration: hz 10\n";
    // Each sets the edited setting itself, so only the file below it shows the edit.
    for top in ["ci/full-values.yaml", "tests/values.yaml", "envs/dev/values.yaml", "values-dev.yaml"] {
        let files =
            [("Chart.yaml", chart), ("values.yaml", values), (top, "redis:\n  commonConfiguration: hz 30\n")];
        let comment = comment_for(&files, "sed -i s/10/20/ values.yaml");
        assert!(comment.contains("10 → 20"), "{top}\n{comment}");
    }
    let files = [("redis.conf", "port 6379\nhz 10\n"), ("ci/redis.conf", "include ../redis.conf\nhz 30\n")];
    let comment = comment_for(&files, "sed -i s/10/20/ redis.conf");
    assert!(comment.contains("10 → 20"), "{comment}");
}

#[test]
fn a_password_in_an_odd_place_is_not_shown() {
    assert_named(&[
        ("sed -i 's#redis:7.2.4#me:swordfish@example.com/&#' compose.yaml", &["image: different code"]),
        ("printf 'port 6379\\nrequirepass\\nswordfish\\n' >redis.conf", &["**error** in `redis.conf`"]),
        ("echo 'user app on +@all>swordfish' >redis.conf", &["this is not an ACL rule"]),
        ("sed -i 's/mem_limit: 1g/&\\n    user: swordfish/' compose.yaml", &["other edits: `user`"]),
    ]);
}

const DEPLOYMENT: &str = "apiVersion: apps/v1
kind: Deployment
metadata: {name: queue}
spec:
  template:
    spec:
      containers:
        - name: redis
          image: redis:7.2.4
          resources: {limits: {memory: 300M}}
";

#[test]
fn the_restart_of_a_cache_without_a_volume_is_no_risk() {
    let files = [("queue.yaml", DEPLOYMENT), ("compose.yaml", COMPOSE)];
    insta::assert_snapshot!(comment_for(&files, "sed -i s/300M/512M/ queue.yaml"), @"
    ### Cache changes

    <details open><summary><code>queue.yaml</code></summary>

    | server | change | cost | edit |
    |---|---|---|---|
    | `queue` | `memory limit` `300M → 512M` | restart | `queue.yaml:10` |
    | `queue` | `data` restarts empty | restart |  |

    </details>
    ");
    // There is no data that the older version could fail to load, or that goes with the server.
    for edit in ["sed -i s/7.2.4/6.2.6/ queue.yaml", "sed -i s/7.2.4/8.2.1/ queue.yaml", "rm queue.yaml"] {
        let comment = comment_for(&files, edit);
        assert!(comment.contains("queue.yaml"), "{comment}");
        assert!(!comment.contains("data-loss") && !comment.contains("data files"), "{comment}");
    }
    assert!(
        comment_for(&files, "sed -i s/7.2.4/6.2.6/ compose.yaml").starts_with("### Risks\n\n- **data-loss**")
    );
}

#[test]
fn an_eviction_policy_is_no_risk_without_a_memory_limit() {
    for (conf, is_risk) in [("maxmemory 1gb\n", true), ("appendonly yes\n", false)] {
        let comment = comment_for(&[("redis.conf", conf)], "echo maxmemory-policy allkeys-lru >>redis.conf");
        assert_eq!(comment.contains("**eviction**"), is_risk, "{comment}");
    }
}

#[test]
fn a_setting_is_no_risk_while_its_feature_is_off() {
    let comment = |conf| comment_for(&[("redis.conf", conf)], "echo appendfsync no >>redis.conf");
    assert!(comment("port 6379\nappendonly yes\n").contains("data-loss"));
    assert!(!comment("port 6379\n").contains("data-loss"));
    assert!(comment("port 6379\ninclude /etc/unseen.conf\n").contains("not assessed"));

    let turns_aof_on = "echo appendonly yes >>redis.conf; echo appendfsync no >>redis.conf";
    assert!(!comment_for(&[("redis.conf", "port 6379\n")], turns_aof_on).contains("data-loss"));
    let partly_read = [("redis.conf", "include /etc/unseen.conf\ntls-auth-clients no\n")];
    assert!(
        comment_for(&partly_read, "sed -i 's/clients no/clients yes/' redis.conf").contains("not assessed")
    );
}

#[test]
fn a_new_server_has_its_own_findings_and_address() {
    let edit =
        "sed s/queue/pages/ queue.yaml >pages.yaml; printf 'port 0\\nunixsocket /run/a.sock\\n' >redis.conf";
    insta::assert_snapshot!(comment_for(&[("queue.yaml", DEPLOYMENT)], edit), @"
    ### Cache changes

    - **warning** in `pages.yaml`: Redis 7.2.4 has serious known vulnerabilities `[vulnerable-version]`
    - **warning** in `pages.yaml`: `pages` has no `maxmemory`, so it is killed when it reaches its limit of 300M `[unlimited-memory]`

    **New servers**

    - `pages.yaml`: `pages` on the network of its containers; needs no login; Redis 7.2.4; has no persistent volume for its data
    - `redis.conf`: `redis.conf` on its Unix socket only; needs no login; version not stated; saves its data
    ");
}

#[test]
fn nothing_is_claimed_about_a_server_that_is_only_partly_read() {
    let release =
        RELEASE.replace("chart: redis", "chart: portal").replace("architecture: standalone", "redis: {}");
    let limited = release.replace("redis: {}", "redis: {master: {resources: {limits: {memory: 300Mi}}}}");
    let template = format!("{{{{ if .Values.enabled }}}}\n{DEPLOYMENT}{{{{ end }}}}\n");
    let included = COMPOSE.replace("--appendonly yes", "--include /etc/elsewhere.conf");
    let older = included.replace("7.2.4", "6.2.6");
    let values = "redis:\n  enabled: true\n";
    for (name, one, other) in [
        ("portal.yaml", release.as_str(), limited.as_str()),
        ("values.yaml", values, &format!("{values}  architecture: standalone\n")),
        ("portal.yaml", &limited.replace("master:", "auth: {enabled: true}, master:"), &limited),
        ("queue.yaml", &template, DEPLOYMENT),
        ("compose.yaml", &included, &older),
        ("compose.yaml", COMPOSE, &COMPOSE.replace("[data:/data", "['${VOLUME}:/data'")),
    ] {
        for (old, new) in [(one, other), (other, one)] {
            let comment = comment_for(&[(name, old), ("edited", new)], &format!("mv edited {name}"));
            let claims = ["New server", "removed", "data-loss", "pod template", "start script"];
            assert!(
                comment.contains(name) && !claims.iter().any(|claim| comment.contains(claim)),
                "{comment}"
            );
        }
    }
}

#[test]
fn a_new_override_is_compared_with_its_base() {
    assert_named(&[(
        "printf 'services:\\n  redis:\\n    ports: [\"6379:6379\"]\\n' >compose.public.yaml",
        &["**exposure** in `redis` of `compose.public.yaml`"],
    )]);
}

#[test]
fn new_nodes_are_compared_with_those_that_they_replace() {
    let team = Team::new();
    let spec = "format = 1\nname = \"one\"\nhosts.a.address = \"10.0.0.1\"\nhosts.b.address = \"10.0.0.2\"\n\
                [redis.kv]\nversion = \"8.6\"\ntopology = \"standalone\"\n";
    team.write("old.toml", &format!("{spec}hosts = [\"a\"]\nconfig.requirepass.env = \"A\"\n"));
    team.write("new.toml", &format!("{spec}hosts = [\"b\"]\n"));
    let report = team.run("cachewright diff old.toml new.toml", 1);
    assert!(report.contains("exposure: requirepass"), "{report}");
}

#[test]
fn nothing_is_claimed_from_an_assumed_or_generated_value() {
    let team = repository();
    for tag in ["latest", "7"] {
        // Commits a tag without an exact version, and then edits it back to 7.2.4. The old version can only be assumed.
        let pin = format!(
            "sed -i s/7.2.4/{tag}/ compose.yaml; git commit -qam tag; git checkout -q HEAD^ compose.yaml"
        );
        let comment = team.run(&format!("{pin}; {COMMENT} || :; git reset -q --hard HEAD^"), 0);
        assert!(comment.contains("not assessed") && !comment.contains("data-loss"), "{comment}");
    }
    // The image follows from the version of the chart, so it is not listed as a change of its own.
    let comment = team.run(&format!("sed -i s/18.19.4/19.0.0/ apps/queue.yaml; {COMMENT}"), 0);
    for text in ["apps/queue.yaml", "`memory limit` `(none) → 192Mi`", "`chart version` `18.19.4 → 19.0.0`"]
    {
        assert!(comment.contains(text) && !comment.contains("`image`"), "{comment}");
    }
}

#[test]
fn an_edit_of_another_program_gets_no_comment() {
    let team = repository();
    let edits = [
        // Other services, resources and releases.
        "sed -i 's/web:1/web:2/; s#//redis#//redis/1#' compose.yaml",
        "sed -i s/3/5/ cloud/main.tf",
        "sed -i s/web/shop/ apps/account.yaml",
        // Only comments.
        "echo '# why' | tee -a start.sh roles/*/*/* helm/values/* >/dev/null",
        // More files and objects that do not affect a server.
        "mkdir -p .github; echo 'image: redis' | tee .github/test.yml .gitlab-ci.yml pnpm-lock.yaml a.py >/dev/null",
        "echo 'replicas: 2' >helm/values/web.yaml.gotmpl",
        "sed -i 's/: fast/& # why/; s/v1alpha1/v1/' apps/queue.yaml",
        "sed -i s/5Gi/9Gi/ k8s/base/volumes.yaml",
        "echo '  labels: {a: b}' >>k8s/base/namespace.yaml",
        "sed s/shop/other/ k8s/base/namespace.yaml >k8s/base/other.yaml",
    ]
    .join("; ");
    assert_eq!(team.run(&format!("{edits}; cachewright diff --format markdown 2>/dev/null"), 0), "");
    let rename = "git reset -q --hard; git mv compose.yaml docker-compose.yml";
    assert_eq!(team.run(&format!("{rename}; cachewright diff --format markdown 2>/dev/null"), 0), "");
    let empty =
        "rm -rf .git ./*; git init -q; echo a >README.md; cachewright diff --format markdown 2>/dev/null";
    assert_eq!(team.run(empty, 0), "");
}

#[test]
fn a_values_file_neither_starts_nor_stops_a_server() {
    let files = [("redis.yaml", "architecture: standalone\ncommonConfiguration: maxmemory 1gb\n")];
    assert_eq!(comment_for(&files, "rm redis.yaml"), "### Cache changes\n\n**Not compared:** `redis.yaml`\n");
}

#[test]
fn a_removed_service_is_not_taken_for_a_renamed_one() {
    let services =
        "services:\n  a: {image: redis:7.2}\n  b: {image: redis:7.2, command: --replicaof a 6379}\n";
    let edit = "echo 'services: {c: {image: redis:7.2}}' >compose.yaml";
    let comment = comment_for(&[("compose.yaml", services)], edit);
    assert!(comment.contains("**removal**") && !comment.contains("data-loss"), "{comment}");
}

#[test]
fn no_cost_is_claimed_that_the_files_rule_out() {
    let renamed = comment_for(&[("redis.conf", "rename-command CONFIG \"\"\n")], "echo hz 20 >>redis.conf");
    assert!(renamed.contains("| restart |") && !renamed.contains("live"), "{renamed}");
    let edit = "sed -i 's/mem_limit: 1g/&\\n    profiles: [a]/' compose.yaml";
    let profile = comment_for(&[("compose.yaml", COMPOSE)], edit);
    assert!(profile.contains("| no restart") && !profile.contains("| restart"), "{profile}");
}

/// Adds the dotted paths of the keys below a table of the schema. A name that the user chooses is written as `name`.
fn add_keys<'s>(schema: &'s Value, mut table: &'s Value, path: &str, keys: &mut BTreeSet<String>) {
    // Follow references such as `#/definitions/NAME` to the table itself.
    while let Some(reference) = table["$ref"].as_str().or(table["allOf"][0]["$ref"].as_str()) {
        table = schema.pointer(&reference[1..]).unwrap();
    }
    let mut children: Vec<(&str, &Value)> = Vec::new();
    for (key, child) in table["properties"].as_object().into_iter().flatten() {
        if key != "unset" {
            children.push((key, child));
        }
    }
    // A table without fixed keys, such as `hosts`.
    if children.is_empty() && table.get("propertyNames").is_some() {
        children.push(("name", &table["additionalProperties"]));
    }
    // A plain value. `path` starts with a dot.
    if children.is_empty() {
        keys.insert(path[1..].to_owned());
    }
    for (key, child) in children {
        add_keys(schema, child, &format!("{path}.{key}"), keys);
    }
}

#[test]
fn each_key_of_a_spec_declares_its_risks() {
    let schema: Value =
        serde_json::from_slice(&std::fs::read(repo_path("schemas/spec.schema.json")).unwrap()).unwrap();
    let declared = SpecRisks::read();
    let mut keys = BTreeSet::new();
    add_keys(&schema, &schema, "", &mut keys);

    // Each key has an entry, and each entry is used by a key.
    let used = keys
        .iter()
        .map(|key| declared.find(key).unwrap_or_else(|| panic!("add {key} to schemas/spec-risks.toml")).0);
    assert_eq!(used.collect::<BTreeSet<_>>(), declared.keys().collect());
}
