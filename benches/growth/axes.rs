//! The ways in which an input can be large. Most have a spec, `old.toml`, and an edit of it, `new.toml`.

/// Names and texts.
pub(crate) type Files = Vec<(String, String)>;

pub(crate) struct Axis {
    pub name: &'static str,
    pub usual: usize,
    pub files: fn(usize) -> Files,
    pub commands: &'static [&'static str],
    pub has_errors: bool,
}

const CHECK: &str = "check old.toml";
const RENDER: &str = "render old.toml -o out";
const DIFF: &str = "diff old.toml new.toml";
const COMMENT: &str = "diff old.toml new.toml --format markdown";
const UPGRADE: &str = "upgrade old.toml --to 8.2";
const GRAPH: &str = "graph old.toml";
const AUDIT: &str = "check old.toml --audit";
const EXPLAIN: &str = "explain old.toml r version";
const SPEC: &[&str] = &[CHECK, AUDIT, RENDER, DIFF, COMMENT, UPGRADE, GRAPH, EXPLAIN];

pub(crate) const fn axis(
    name: &'static str,
    usual: usize,
    files: fn(usize) -> Files,
    commands: &'static [&'static str],
) -> Axis {
    Axis { name, usual, files, commands, has_errors: false }
}

pub(crate) const AXES: &[Axis] = &[
    axis("deployments", 100, deployments, SPEC),
    axis(
        "deployments",
        100,
        deployments,
        &["schema old.toml", "diff old.toml new.toml --format json", "check old.toml --format sarif"],
    ),
    axis("nodes", 500, nodes, SPEC),
    axis("loopback-hosts", 1000, loopback_hosts, &[CHECK, RENDER]),
    axis("nodes-on-one-host", 100, nodes_on_one_host, &[CHECK, RENDER, DIFF]),
    axis("memcached-servers", 200, pool, &[CHECK, RENDER, DIFF, GRAPH]),
    axis("shards", 70, shards, SPEC),
    axis("added-shards", 60, added_shards, &[DIFF, "place new.toml"]),
    axis("replicas", 10, replicas, SPEC),
    axis("watched-sets", 50, watched_sets, SPEC),
    axis("users", 100, users, SPEC),
    axis("keyspaces", 30, keyspaces, &[CHECK, RENDER, DIFF, GRAPH]),
    axis("users-with-keyspaces", 50, users_with_keyspaces, &[CHECK, RENDER, DIFF]),
    axis("layers", 90, layers, &[CHECK]),
    axis("profiles", 100, profiles, &[CHECK]),
    axis("inventory-hosts", 1000, inventory, &[CHECK, RENDER]),
    axis("environments", 30, environments, &["check ."]),
    axis("helm-releases", 30, helm_releases, &["check ."]),
    axis("other-files", 1000, other_files, &["check ."]),
    axis("acl-users", 40, acl_users, &["check redis.conf", "import redis.conf users.acl"]),
    axis("compose-services", 25, compose, &["check old.yaml", "diff old.yaml new.yaml", "import old.yaml"]),
    Axis { has_errors: true, ..axis("undefined-hosts", 200, undefined_hosts, &[CHECK]) },
    Axis { has_errors: true, ..axis("mistakes", 100, mistakes, &[CHECK, "check old.toml --fix"]) },
];

const HEAD: &str = r#"
name = "fleet"
lints.open-cluster-bus = "allow"
lints.open-memcached = "allow"

[profiles.base]
version = "8.0"
users.admin = { password.env = "ADMIN_PASSWORD", rules = "~* +@all" }
config = { maxmemory = "1gb", maxmemory-policy = "allkeys-lru", appendonly = true, hz = 10, databases = 1 }

[profiles.copies]
profiles = ["base"]
replication = { user = "replica", password.env = "REPLICA_PASSWORD" }
"#;

/// The spec, and an edit with one live change and one that needs a restart.
fn edited(body: &str) -> Files {
    let old = format!("{HEAD}{body}");
    let new = old.replace("hz = 10", "hz = 20, tcp-backlog = 1024");
    vec![("old.toml".to_owned(), old), ("new.toml".to_owned(), new)]
}

pub(crate) fn repeat(count: usize, text: impl Fn(usize) -> String) -> String {
    (0..count).map(text).collect()
}

/// `[hosts]` with `h0`, `h1` and so on, all in the group `all`.
fn hosts(network: &str, count: usize) -> String {
    let host = |index: usize| {
        let address = format!("{network}.{}.{}", index / 250, index % 250 + 1);
        format!("h{index} = {{ address = '{address}', zone = 'z{}', groups = ['all'] }}\n", index % 3)
    };
    format!("[hosts]\n{}", repeat(count, host))
}

/// The first of several deployments is `r`, which [`EXPLAIN`] names.
fn name(index: usize) -> String {
    if index == 0 { "r".to_owned() } else { format!("r{index}") }
}

fn deployments(count: usize) -> Files {
    let deployment = |index| format!("[redis.{}]\nprofiles = ['base']\nhosts = ['h{index}']\n", name(index));
    edited(&(hosts("10.1", count) + &repeat(count, deployment)))
}

fn nodes(count: usize) -> Files {
    edited(
        &(hosts("10.1", count)
            + "[redis.r]\nprofiles = ['base']\nhosts = ['all']\nconfig.logfile = '/var/log/${host}.log'"),
    )
}

fn loopback_hosts(count: usize) -> Files {
    edited(&(hosts("127.1", count) + "[redis.r]\nprofiles = ['base']\nplatform = 'files'\nhosts = ['all']"))
}

fn nodes_on_one_host(count: usize) -> Files {
    edited(&format!(
        "{}[redis.r]\nprofiles = ['base']\nhosts = ['h0:[10001-{}]']",
        hosts("10.1", 1),
        10_000 + count
    ))
}

fn pool(count: usize) -> Files {
    edited(&(hosts("10.1", count) + "[memcached.r]\nversion = '1.6'\nhosts = ['all']"))
        .into_iter()
        .zip([64, 128])
        .map(|((file, text), limit)| (file, format!("{text}\nconfig.memory-limit = {limit}")))
        .collect()
}

fn cluster(host_count: usize, shards: usize) -> String {
    let keys = "profiles = ['copies']\ntopology = 'cluster'\nsurvives = 'zone'\nreplicas = 1";
    format!(
        "{}[redis.r]\n{keys}\nhosts = ['h[0-{}]']\nshards = {shards}",
        hosts("10.1", host_count),
        host_count - 1
    )
}

fn shards(count: usize) -> Files {
    edited(&cluster(count / 2 / 3 * 3, count))
}

fn added_shards(count: usize) -> Files {
    let spec = |shards| format!("{HEAD}{}", cluster(count / 2, shards));
    vec![("old.toml".to_owned(), spec(count)), ("new.toml".to_owned(), spec(count * 4 / 3))]
}

fn replicas(count: usize) -> Files {
    let keys = "profiles = ['copies']\ntopology = 'replicated'\ninitial-primary = 'h0'\nreplicas = ['all']";
    edited(&format!("{}[redis.r]\n{keys}", hosts("10.1", count + 1)))
}

fn watched_sets(count: usize) -> Files {
    let sentinels = "[sentinels.main]\nversion = '8.0'\nhosts = ['h[0-2]']\n\
                     auth = { user = 'sentinel', password.env = 'SENTINEL_PASSWORD' }\n";
    let set = |index| {
        format!(
            "[redis.{}]\nprofiles = ['copies']\ntopology = 'sentinel'\nsentinel = {{ set = 'main', quorum = 2 }}\n\
             initial-primary = 'h{}'\nreplicas = ['h{}']\n",
            name(index),
            2 * index,
            2 * index + 1
        )
    };
    edited(&(hosts("10.1", 2 * count) + sentinels + &repeat(count, set)))
}

const ONE_SERVER: &str = "[redis.r]\nprofiles = ['base']\nhosts = ['10.1.0.1']\n";

fn users(count: usize) -> Files {
    let user = |index| {
        format!(
            "users.u{index} = {{ password.env = 'P{index}', library = 'client', rules = '~u{index}:*' }}\n"
        )
    };
    edited(&format!("{ONE_SERVER}{}", repeat(count, user)))
}

fn keyspace(index: usize) -> String {
    format!(
        "[keyspaces.k{index}]\ndeployment = 'r'\nkey = 'k{index}:{{id:int}}'\nttl = '1h'\ntags = ['tag{index}:{{id}}']\n"
    )
}

fn keyspaces(count: usize) -> Files {
    let names = repeat(count, |index| format!("'k{index}', "));
    edited(&format!(
        "{ONE_SERVER}users.app = {{ password.env = 'P', keyspaces = [{names}] }}\n{}",
        repeat(count, keyspace)
    ))
}

fn users_with_keyspaces(count: usize) -> Files {
    let user = |index| {
        format!("users.u{index} = {{ password.env = 'P{index}', keyspaces = ['k{index}'], pool-size = 2 }}\n")
    };
    edited(&format!("{ONE_SERVER}{}{}", repeat(count, user), repeat(count, keyspace)))
}

fn layers(count: usize) -> Files {
    let layer = |index| {
        (
            format!("{index}.toml"),
            format!("redis.r{index} = {{ profiles = ['base'], hosts = ['10.1.0.1:{}'] }}", 7000 + index),
        )
    };
    let main = format!("extends = [{}]\n{HEAD}", repeat(count, |index| format!("'{index}.toml', ")));
    (0..count).map(layer).chain([("old.toml".to_owned(), main)]).collect()
}

fn profiles(count: usize) -> Files {
    let deployment = |index| {
        format!(
            "[profiles.p{index}]\nprofiles = ['base']\nconfig.timeout = {}\n[redis.r{index}]\nprofiles = ['p{index}']\nhosts = ['h{index}']\n",
            300 + index
        )
    };
    edited(&(hosts("10.1", count) + &repeat(count, deployment)))
}

fn inventory(count: usize) -> Files {
    let names: Vec<String> = (0..count).map(|index| format!("h{index}.example.org")).collect();
    let variables = serde_json::json!({ "ansible_user": "deploy", "token": "secret" });
    let hostvars: serde_json::Map<_, _> =
        names.iter().map(|name| (name.clone(), variables.clone())).collect();
    let json = serde_json::json!({ "_meta": { "hostvars": hostvars }, "cache": { "hosts": names } });
    let spec = format!(
        "extends = 'hosts.json'\nplatform = 'files'\n{HEAD}[redis.r]\nprofiles = ['base']\nhosts = ['cache']"
    );
    vec![("hosts.json".to_owned(), json.to_string()), ("old.toml".to_owned(), spec)]
}

fn environments(count: usize) -> Files {
    let environment = |index| {
        let hosts = format!("redis.r.hosts = ['10.1.{}.{}']", index / 250, index % 250 + 1);
        (format!("e{index}.toml"), format!("extends = 'base.toml'\nname = 'e{index}'\n{hosts}"))
    };
    let base = format!("{HEAD}[redis.r]\nprofiles = ['base']").replace("name = \"fleet\"", "");
    (0..count).map(environment).chain([("base.toml".to_owned(), base)]).collect()
}

fn acl_users(count: usize) -> Files {
    let user = |index| format!("user u{index} on #{index:064x} ~t{index}:* +@read +@write -@dangerous\n");
    vec![
        ("redis.conf".to_owned(), "bind 127.0.0.1\naclfile users.acl\nappendonly yes\n".to_owned()),
        ("users.acl".to_owned(), format!("user default off\n{}", repeat(count, user))),
    ]
}

fn compose(count: usize) -> Files {
    let service = |index| {
        format!(
            "  r{index}:\n    image: redis:8.0\n    command: redis-server --maxmemory 1gb --maxmemory-policy allkeys-lru --save ''\n"
        )
    };
    let old = format!("services:\n{}", repeat(count, service));
    vec![("new.yaml".to_owned(), old.replace("1gb", "2gb")), ("old.yaml".to_owned(), old)]
}

fn helm_releases(count: usize) -> Files {
    let release = |index| {
        let chart = "chart: { spec: { chart: redis, version: 20.6.0, sourceRef: { kind: HelmRepository, name: bitnami } } }";
        let text = format!(
            "apiVersion: helm.toolkit.fluxcd.io/v2\nkind: HelmRelease\nmetadata: {{ name: r{index} }}\nspec:\n  {chart}\n  values: {{ architecture: standalone }}\n"
        );
        (format!("r{index}.yaml"), text)
    };
    (0..count).map(release).collect()
}

fn other_files(count: usize) -> Files {
    let file = |index| (format!("{index}.yaml"), format!("name: app{index}\n"));
    (0..count).map(file).chain(edited(ONE_SERVER).pop()).collect()
}

fn undefined_hosts(count: usize) -> Files {
    let names = repeat(count, |index| format!("'g{index}', "));
    edited(&format!("{}[redis.r]\nprofiles = ['base']\nhosts = [{names}]", hosts("10.1", count)))
}

fn mistakes(count: usize) -> Files {
    let deployment = |index| {
        format!(
            "[redis.r{index}]\nprofiles = ['base']\nhosts = ['h{index}']\nconfig = {{ tcp_backlog = 100, nonsense = 1 }}\n"
        )
    };
    edited(&(hosts("10.1", count) + &repeat(count, deployment)))
}
