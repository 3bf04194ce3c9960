use crate::testing::lower_spec;
use crate::{AnyNode, Model};

const HEAD: &str = "name = 'x'\nplatform = 'files'\n";

const INVENTORY: &str = r#"{
    "_meta": {
        "hostvars": {
            "mc10": { "ansible_host": { "__ansible_unsafe": "10.0.0.10" }, "ansible_password": "hunter2" },
            "mc9": { "ansible_host": "10.0.0.9", "note": "requirepass hunter2" },
            "web 1": { "ansible_host": "10.0.1.1" }
        }
    },
    "all": { "children": ["ungrouped", "cache", "web"], "vars": { "token": "hunter2" } },
    "cache": { "children": ["pool", "cache"], "hosts": ["spare.example.org"] },
    "pool": { "hosts": ["mc10", "mc9"] },
    "web": { "hosts": ["web 1"] }
}"#;

fn model(text: &str) -> Model {
    let lowered = lower_spec(&format!("{HEAD}{text}"), &[("inventory.json", INVENTORY)]);
    assert!(lowered.diagnostics.is_empty(), "{:#?}", lowered.diagnostics);
    lowered.model.unwrap()
}

fn errors(text: &str) -> Vec<String> {
    let lowered = lower_spec(&format!("{HEAD}{text}"), &[("inventory.json", INVENTORY)]);
    lowered.diagnostics.iter().map(|diagnostic| diagnostic.title.clone()).collect()
}

/// Each node as `NAME ADDRESS:PORT`.
fn nodes(text: &str) -> Vec<String> {
    let model = model(text);
    let describe = |node: AnyNode<'_>| {
        format!("{} {}:{}", node.id(), model.host(node.host()).address.value, node.node.port)
    };
    AnyNode::all(&model).map(describe).collect()
}

/// The value of a setting on each node.
fn values(text: &str, name: &str) -> Vec<String> {
    let model = model(text);
    AnyNode::all(&model).map(|node| node.setting(name).map_or_default(crate::Setting::spelling)).collect()
}

fn pool(hosts: &str) -> String {
    format!("memcached.m = {{ version = '1.6', hosts = {hosts} }}\n")
}

#[test]
fn a_range_keeps_its_zeros_and_can_be_of_addresses_or_ports() {
    let hosts = "hosts.'mc[08-10]'.address = '${host}.example.org'\n";
    assert_eq!(
        nodes(&(pool("['mc[08-10]', '10.0.0.[1-2]', '[fd00::1]:[7000-7001]']") + hosts)),
        [
            "mc08 mc08.example.org:11211",
            "mc09 mc09.example.org:11211",
            "mc10 mc10.example.org:11211",
            "10.0.0.1 10.0.0.1:11211",
            "10.0.0.2 10.0.0.2:11211",
            "ip6-fd00--1-7000 fd00::1:7000",
            "ip6-fd00--1-7001 fd00::1:7001",
        ]
    );
}

#[test]
fn a_range_of_hosts_can_have_a_range_of_addresses_and_lose_a_range() {
    let hosts = "[hosts]\nunset = ['m[2-3]']\n'm[1-4]' = { address = '10.0.0.[21-24]', groups = ['all'] }";
    assert_eq!(nodes(&(pool("['all']") + hosts)), ["m1 10.0.0.21:11211", "m4 10.0.0.24:11211"]);
}

#[test]
fn a_smaller_range_and_a_single_host_add_to_a_range() {
    let spec = "[hosts]\nunset = ['m5']\nm4.memory = '4gb'\n'm[3-4]'.memory = '2gb'\n\
                'm[2-5]' = { address = '${host}.example.org', memory = '1gb', groups = ['all'] }\n\
                [memcached.m]\nversion = '1.6'\nhosts = ['all']\nconfig.memory-limit = '12.5%'\n";
    assert_eq!(values(spec, "memory-limit"), ["128", "256", "512"]);
}

#[test]
fn a_group_is_sorted_by_name_and_gives_each_host_one_node() {
    let hosts = "hosts.m10 = { address = '10.0.0.10', groups = ['a', 'b'] }\nhosts.m9 = { address = '10.0.0.9', groups = ['a'] }\n";
    assert_eq!(nodes(&(pool("['a', 'b']") + hosts)), ["m9 10.0.0.9:11211", "m10 10.0.0.10:11211"]);
    assert_eq!(
        nodes(&(pool("['b', 'b']") + hosts + "memcached.n = { version = '1.6', hosts = ['m9:1'] }"))[..2],
        ["m10-11211 10.0.0.10:11211", "m10-11212 10.0.0.10:11212"]
    );
    let replicated =
        "redis.r = { version = '7.4', topology = 'replicated', initial-primary = 'm10', replicas = ['a'] }";
    assert_eq!(nodes(&format!("{hosts}{replicated}")), ["m10 10.0.0.10:6379", "m9 10.0.0.9:6379"]);
}

#[test]
fn an_inventory_gives_only_the_hosts_that_are_used_and_none_of_its_variables() {
    let spec = format!("extends = 'inventory.json'\n{}", pool("['cache']"));
    assert_eq!(
        nodes(&spec),
        ["mc9 10.0.0.9:11211", "mc10 10.0.0.10:11211", "spare.example.org spare.example.org:11211"]
    );
    assert_eq!(
        nodes(&format!("{spec}hosts.mc9 = {{ address = '10.9.9.9', groups = ['x'] }}"))[0],
        "mc9 10.9.9.9:11211"
    );

    let sources = lower_spec(&spec, &[("inventory.json", INVENTORY)]).sources;
    let (id, _) = sources.with_ids().find(|(_, source)| source.name == "inventory.json").unwrap();
    let shown = sources.quote(cachewright_diagnostic::Sources::span(id, 0..INVENTORY.len()));
    assert!(shown.contains("10.0.0.9") && !shown.contains("hunter2"), "{shown}");
}

#[test]
fn profiles_merge_as_layers_do() {
    let spec = "[profiles]\n\
        base = { version = '7.2', port = 1, data-dir = '/srv/${deployment}', users.a.password.env = 'A', config.hz = 20 }\n\
        left = { profiles = ['base'], port = 2, users.a.rules = '~a:* +get', config.hz = 30 }\n\
        right = { profiles = ['base'], version = '7.4', users.b = { password.env = 'B', rules = '+ping' } }\n\
        [redis.r]\nprofiles = ['left', 'right']\nunset = ['users.b']\n";
    let model = model(spec);
    let deployment = &model.deployments[0];
    assert_eq!(deployment.target.versions.to_string(), "7.4");
    assert!(deployment.user("a").is_some() && deployment.user("b").is_none());
    assert_eq!(["port", "hz", "dir"].map(|name| values(spec, name).concat()), ["2", "30", "/srv/r"]);
}

#[test]
fn variables_have_the_values_of_each_node() {
    let spec = "hosts.'h[1-2]'.address = '${host}.example.org'\n\
        profiles.p.config = { logfile = '/${deployment}/${host}/${address}/${port}', syslog-ident = '${deployment}' }\n\
        redis.a = { version = '7.4', profiles = ['p'], hosts = ['h1', 'h1'], data-dir = '/srv/${port}' }\n\
        [redis.b]\nversion = '7.4'\nprofiles = ['p']\nhosts = ['h[1-2]']\nport = 1\nnodes.h1.config.logfile = '/${port}'\n\
        tls = { cert-file = '/${host}.pem', key-file = '/key.pem', ca-cert-file = '/${deployment}.pem' }\n";
    assert_eq!(
        values(spec, "logfile"),
        ["/a/h1/h1.example.org/6379", "/a/h1/h1.example.org/6380", "/1", "/b/h2/h2.example.org/1"]
    );
    assert_eq!(values(spec, "syslog-ident"), ["a", "a", "b", "b"]);
    assert_eq!(values(spec, "dir"), ["/srv/6379", "/srv/6380", "", ""]);
    assert_eq!(values(spec, "tls-cert-file"), ["", "", "/h1.pem", "/h2.pem"]);
    assert_eq!(values(spec, "tls-ca-cert-file"), ["", "", "/b.pem", "/b.pem"]);
}

#[test]
fn a_percentage_and_a_size_override_each_other() {
    let spec = |profile: &str, own: &str| {
        format!(
            "hosts.h = {{ address = '10.0.0.1', memory = '10gb' }}\nprofiles.p.config.maxmemory = '{profile}'\n\
             redis.r = {{ version = '7.4', hosts = ['h'], profiles = ['p'], config.maxmemory = '{own}' }}"
        )
    };
    assert_eq!(values(&spec("1gb", "50%"), "maxmemory"), ["5gb"]);
    assert_eq!(values(&spec("50%", "1gb"), "maxmemory"), ["1gb"]);
    let container = "redis.r = { version = '7.4', platform = 'compose', container.memory = '4Gi', config.maxmemory = '75%' }";
    assert_eq!(values(container, "maxmemory"), ["3gb"]);
}

#[test]
fn each_mistake_gets_one_error() {
    let redis = |keys: &str| format!("redis.r = {{ version = '7.4', {keys} }}\n");
    let host = "hosts.h = { address = '10.0.0.1', memory = '1gb', groups = ['caches'] }\n";
    let on_host = |keys: &str| redis(&format!("hosts = ['h'], {keys}")) + host;
    for (spec, error) in [
        (pool("['a[9-1].example.org']"), "the range `[9-1]` is reversed"),
        (
            pool("['g']") + "hosts.'a[9-1]' = { address = 'x', groups = ['g'] }",
            "the range `[9-1]` is reversed",
        ),
        (
            pool("['a[1-2]']") + "hosts.'a[1-2]'.address = '10.0.0.[1-3]'",
            "this range has 3 addresses for 2 hosts",
        ),
        (
            pool("['a']") + "hosts.a = { address = '10.0.0.1', zone = '${zone}' }",
            "the placeholder of `zone` is not filled in",
        ),
        (
            on_host("users.a = { password.env = 'A', rules = '~${deploymnet}:* +get' }"),
            "the placeholder `${deploymnet}` of `rules` is not filled in",
        ),
        (pool("['a[01:10]']"), "a range has `-` between its numbers"),
        (pool("['a[1-2]b[1-2]']"), "a name can have only one range"),
        (pool("['a[0-20000]']"), "the range `[0-20000]` is too large: a range has at most 20000 names"),
        (
            pool("['a[0-99999999999999999999]']"),
            "the range `[0-99999999999999999999]` is too large: a range has at most 20000 names",
        ),
        (
            pool("['a[1-2]', 'a3']")
                + "hosts.'a[1-2]'.address = '10.0.0.1'\nhosts.'a[2-3]'.address = '10.0.0.2'",
            "two ranges of the same size set `address` of `a2`",
        ),
        (
            format!("extends = 'inventory.json'\n{}", pool("['ungrouped']")),
            "the group `ungrouped` has no hosts",
        ),
        (
            format!("extends = 'inventory.json'\n{}", pool("['mc100']")),
            "`mc100` is not a declared host or group",
        ),
        (pool("['cachse']") + host, "`cachse` is not a declared host or group"),
        (pool("['h']") + &host.replace("caches", "h"), "`h` is the name of both a host and a group"),
        (
            redis("topology = 'replicated', initial-primary = 'caches'") + host,
            "`initial-primary` is one host, not a range or a group",
        ),
        (redis("profiles = ['a']") + "profiles.a.profiles = ['a']", "the profile `a` uses itself"),
        (
            "redis.r.profiles = ['bsae']\nprofiles.base.version = '7.4'".to_owned(),
            "`bsae` is not a declared profile",
        ),
        (
            "memcached.m.profiles = ['p']\nprofiles.p = { version = '1.6', data-dir = '/srv/a' }".to_owned(),
            "memcached has no key `data-dir`, but gets it from the profile `p`",
        ),
        (on_host("config.logfile = '/${hots}'"), "the placeholder `${hots}` of `logfile` is not filled in"),
        (on_host("data-dir = '/srv/${hots}'"), "the placeholder `${hots}` of `data-dir` is not filled in"),
        (
            on_host("users.a = { password.file = '/run/${host}', rules = '+ping' }"),
            "`${host}` differs between nodes, but all nodes of a deployment share `file`",
        ),
        (
            redis("hosts = ['etc'], data-dir = '/${host}'") + "hosts.etc.address = '10.0.0.1'",
            "`/etc` cannot be a data directory: it is a system directory",
        ),
        (on_host("config.maxmemory = '101%'"), "`maxmemory` cannot be `101%`"),
        (on_host("config.maxmemory = '0%'"), "`maxmemory` cannot be `0%`"),
        (on_host("config.maxmemory = '0.01%'"), "0.01% of the memory of `h` is less than a megabyte"),
        (
            redis("config.maxmemory = '50%'"),
            "`maxmemory` is 50% of the memory of `localhost`, which is not declared",
        ),
        (
            redis("platform = 'redis-cloud', config.maxmemory = '50%'"),
            "on a managed service, `maxmemory` cannot depend on a node or its host",
        ),
    ] {
        assert_eq!(errors(&spec), [error], "{spec}");
    }
}

#[test]
fn a_small_file_cannot_become_a_huge_spec() {
    let hosts = format!("[{}]", "'a[1-20000]', ".repeat(100));
    assert_eq!(
        errors(&pool(&hosts)),
        ["with this, the ranges and lists of the spec name more than 100000 hosts"]
    );
}

#[test]
fn a_misspelled_group_of_a_host_is_reported() {
    let spec = |group: &str| {
        format!(
            "hosts.a = {{ address = '10.0.0.1', groups = ['pool'] }}\nhosts.b = {{ address = '10.0.0.2', groups = ['{group}'] }}\n\
             memcached.m = {{ version = '1.6', hosts = ['pool'] }}\nmemcached.n = {{ version = '1.6', hosts = ['b:11212'] }}"
        )
    };
    assert_eq!(errors(&spec("pol")), ["nothing uses the group `pol`"]);
    assert_eq!(errors(&spec("spares")), [""; 0]);
}

#[test]
fn a_range_without_quotes_is_explained() {
    let lowered = lower_spec("[hosts]\nmc[1-3].address = 'a'", &[]);
    let error = lowered.diagnostics.iter().next().unwrap();
    assert!(format!("{:?}", error.help).contains("in quotes"), "{error:?}");
}
