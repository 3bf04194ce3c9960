//! Detects servers on one machine that would overwrite each other's files in a shared data directory.
//!
//! The rule groups all servers and sentinels by machine and directory, and then looks for pairs that conflict. It
//! covers the servers of a spec, which cachewright starts, and existing servers that were read from their own files
//! (`model.peers.declares(node)`).

use std::borrow::Cow;
use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::path::Path;

use cachewright_diagnostic::{Diagnostic, Fact, Level, Owner, Span, quoted_list};
use cachewright_model::spec::{DeploymentSpec, normalize};
use cachewright_model::{ConfigValue, Fleet, Node, ServerSet};
use cachewright_servers::catalog::Version;
use cachewright_servers::names::{
    ACLFILE, APPENDDIRNAME, APPENDFILENAME, APPENDONLY, CLUSTER_CONFIG_FILE, CLUSTER_ENABLED, DBFILENAME,
    DIR, PORT, TLS_PORT,
};
use cachewright_servers::value::Value;

use crate::nodes::filesystem_id;
use crate::{Context, checks, rule};

rule!("shared-data-dir", group: Topology, level: Error, enabled: Always, needs: Roles);
checks!(Fleet(check));

/// The directives that decide which files a server writes.
const FILE_DIRECTIVES: [&str; 8] = [
    DIR,
    DBFILENAME,
    APPENDONLY,
    APPENDDIRNAME,
    APPENDFILENAME,
    CLUSTER_CONFIG_FILE,
    ACLFILE,
    CLUSTER_ENABLED,
];

/// The only file that a sentinel writes.
const SENTINEL_FILE: &str = "sentinel.conf";

/// `.` in the form of [`normalize_path`]: the directory in which the user starts a server.
const WORKING_DIR: &str = "";

/// A server and the directory that it writes to.
struct DataDirClaim<'m> {
    /// Identifies the file system. All loopback addresses share one.
    machine: &'m str,
    /// The host's address, which tells different loopback addresses apart.
    address: &'m str,
    dir: String,
    servers: &'m ServerSet,
    node: &'m Node,
    /// A claim is compared with all others in its directory, so these are only worked out once.
    files: OnceCell<Vec<String>>,
    writes_files: OnceCell<bool>,
}

fn check(cx: &Context<'_>) {
    let mut claims: Vec<DataDirClaim<'_>> = Vec::new();
    for servers in cx.fleet.servers_and_sentinels() {
        if !servers.is_unknown(&FILE_DIRECTIVES) {
            claims.extend(servers.nodes.iter().filter_map(|node| data_dir_claim(cx.fleet, servers, node)));
        }
    }
    // Sorted by node too, so that the first of several is the same on every run.
    claims.sort_by(|a, b| {
        (a.machine, &a.dir, a.servers.owner(), &a.node.id).cmp(&(
            b.machine,
            &b.dir,
            b.servers.owner(),
            &b.node.id,
        ))
    });

    // Group by pair of deployments, so that a clash that repeats on several hosts is reported only once.
    let mut shared: BTreeMap<[Owner<&str>; 2], Vec<(&DataDirClaim<'_>, &DataDirClaim<'_>)>> = BTreeMap::new();
    for same in claims.chunk_by(|a, b| (a.machine, &a.dir) == (b.machine, &b.dir)) {
        for (first, other) in conflicts(cx.fleet, same) {
            let owners = [first.servers.owner(), other.servers.owner()];
            shared.entry(owners).or_default().push((first, other));
        }
    }
    for pairs in shared.values() {
        if let Some(((first, other), further_clashes)) = pairs.split_first() {
            cx.report(if cx.fleet.peers.declares(other.node) {
                diagnostic_for_files(cx, first, other)
            } else if !other.dir.starts_with('/') {
                diagnostic_for_working_dir(cx, first, other)
            } else {
                diagnostic(cx, first, other, further_clashes)
            });
        }
    }
}

/// Each of the claims on one directory that conflicts with an earlier one, after the first such one.
///
/// Thousands of servers can share a directory on loopback addresses. So a claim is only compared with those that have one of
/// its keys: addresses or files where nothing else can clash, and otherwise the directory itself.
fn conflicts<'c, 'm>(
    fleet: &Fleet<'_>,
    claims: &'c [DataDirClaim<'m>],
) -> Vec<(&'c DataDirClaim<'m>, &'c DataDirClaim<'m>)> {
    let [first, _, ..] = claims else { return Vec::new() };
    let only_files_clash = first.dir == WORKING_DIR
        || claims.iter().all(|claim| can_share_dir(fleet, claim) && !claim.servers.is_sentinel());
    let only_addresses_clash = claims.iter().all(uses_default_dir);

    let mut found = Vec::new();
    let mut by_key: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    for (index, claim) in claims.iter().enumerate() {
        let keys: Vec<&str> = if only_files_clash {
            claim.files.get_or_init(|| files(claim)).iter().map(String::as_str).collect()
        } else if only_addresses_clash {
            vec![claim.address]
        } else {
            vec![&claim.dir]
        };
        let first_conflict = |key: &&str| {
            by_key.get(key)?.iter().copied().find(|other| claims_conflict(fleet, &claims[*other], claim))
        };
        found.extend(keys.iter().filter_map(first_conflict).min().map(|other| (&claims[other], claim)));
        for key in keys {
            by_key.entry(key).or_default().push(index);
        }
    }
    found
}

/// `None` if it is not certain which directory of which machine the node writes to.
fn data_dir_claim<'m>(fleet: &Fleet<'m>, servers: &'m ServerSet, node: &'m Node) -> Option<DataDirClaim<'m>> {
    let is_plain = servers.platform.has_plain_files();
    let dir = match text(node, DIR) {
        // It only writes to its own configuration file, wherever that is.
        _ if is_plain && servers.is_sentinel() => return None,
        Some(dir) => normalize_path(&dir),
        None if is_plain => WORKING_DIR.into(),
        None => return None,
    };
    let machine = filesystem_id(fleet, node.host);
    let address = fleet.machine_address(node.host);
    // Unless we start the server, a relative path depends on where it starts, and `/data` is a container's own volume.
    let is_certain = fleet.knowledge.known.has(Fact::Rendered)
        || (fleet.is_host_known(node) && servers.is_server() && dir.starts_with('/') && dir != "/data");
    is_certain.then_some(DataDirClaim {
        machine,
        address,
        dir,
        servers,
        node,
        files: OnceCell::new(),
        writes_files: OnceCell::new(),
    })
}

/// The files that a server writes, as paths relative to its directory.
fn files(server: &DataDirClaim<'_>) -> Vec<String> {
    let DataDirClaim { servers, node, dir, .. } = server;
    if servers.is_sentinel() {
        return vec![SENTINEL_FILE.to_owned()];
    }
    let name = |name, default: &str| text(node, name).map_or_else(|| default.to_owned(), Cow::into_owned);
    let mut files = vec![name(DBFILENAME, "dump.rdb")];
    if node.config.bool_equals(APPENDONLY, true) {
        // Before 7.0, the append-only file is a single file in the data directory (aof.c).
        let is_multi_part = servers.target.versions.first >= Version::new(7, 0, 0);
        let file = name(APPENDFILENAME, "appendonly.aof");
        let aof_dir = name(APPENDDIRNAME, "appendonlydir");
        files.push(if is_multi_part { format!("{aof_dir}/{file}") } else { file });
    }
    if servers.in_cluster() {
        files.push(name(CLUSTER_CONFIG_FILE, "nodes.conf"));
    }
    if let Some(path) = text(node, ACLFILE) {
        let path = normalize_path(&path);
        files.extend(path.strip_prefix(&format!("{dir}/")).map(str::to_owned));
    }
    // In a shared directory, cachewright keeps its own files in a subdirectory that is named after the port.
    if servers.shares_data_dir {
        files.push(format!("{}{}", DeploymentSpec::WORK_DIR_PREFIX, node.port));
    }
    files.retain(|file| !file.is_empty());
    files
}

/// The value of the text setting `name`, if it is set.
fn text<'m>(node: &'m Node, name: &str) -> Option<Cow<'m, str>> {
    match &node.config.setting(name)?.value {
        ConfigValue::Known(Value::Text(text)) => Some(String::from_utf8_lossy(text)),
        _ => None,
    }
}

/// A path in its shortest form: `/srv//redis/./a/` becomes `/srv/redis/a`.
pub(super) fn normalize_path(path: &str) -> String {
    normalize(Path::new(path)).to_string_lossy().into_owned()
}

/// Whether two servers with the same directory get in each other's way.
fn claims_conflict(fleet: &Fleet<'_>, a: &DataDirClaim<'_>, b: &DataDirClaim<'_>) -> bool {
    if a.dir == WORKING_DIR {
        let writes_files = |server: &DataDirClaim<'_>| {
            *server
                .writes_files
                .get_or_init(|| server.servers.has_peers() || server.node.config.persists() != Some(false))
        };
        return (writes_files(a) || writes_files(b)) && !common_files(a, b).is_empty();
    }
    // Default directories are only equal if name and port are, which `port-clash` reports. Different loopback
    // addresses simulate different machines.
    if uses_default_dir(a) && uses_default_dir(b) && (a.address != b.address || ports(a) == ports(b)) {
        return false;
    }
    let both_can_share = can_share_dir(fleet, a) && can_share_dir(fleet, b);
    is_sentinel_and_server(a, b) || !common_files(a, b).is_empty() || !both_can_share
}

/// Whether cachewright chose the directory. A derived `dir` has the span of the deployment's name.
fn uses_default_dir(server: &DataDirClaim<'_>) -> bool {
    dir_span(server) == server.servers.name.span
}

/// The plain-text port and the TLS port, with 0 for one that is not set.
fn ports(server: &DataDirClaim<'_>) -> [i128; 2] {
    [PORT, TLS_PORT].map(|name| server.node.config.configured_integer(name).unwrap_or(0))
}

/// Whether only the names of its data files can clash. A server of a spec also keeps cachewright's own files in its
/// directory, which clash unless it sets `data-dir-shared` or has plain files.
fn can_share_dir(fleet: &Fleet<'_>, server: &DataDirClaim<'_>) -> bool {
    server.servers.shares_data_dir
        || server.servers.platform.has_plain_files()
        || fleet.peers.declares(server.node)
}

/// The files that both write.
fn common_files(a: &DataDirClaim<'_>, b: &DataDirClaim<'_>) -> Vec<String> {
    let files_of_a = a.files.get_or_init(|| files(a));
    b.files.get_or_init(|| files(b)).iter().filter(|file| files_of_a.contains(file)).cloned().collect()
}

/// Whether one is a sentinel and the other a data server. They write different files, but start.sh refuses to start
/// either in a directory that contains the other's files.
fn is_sentinel_and_server(a: &DataDirClaim<'_>, b: &DataDirClaim<'_>) -> bool {
    a.servers.is_sentinel() != b.servers.is_sentinel()
}

fn dir_span(server: &DataDirClaim<'_>) -> Span {
    server.node.setting_or_node_span(DIR)
}

/// The finding for existing servers. It is only a warning, because a flag may override `dir`.
fn diagnostic_for_files(cx: &Context<'_>, first: &DataDirClaim<'_>, other: &DataDirClaim<'_>) -> Diagnostic {
    let title = format!("`{}` and `{}` share a directory on one machine", first.node.id, other.node.id);
    let diagnostic = cx
        .finding(dir_span(other), title)
        .related(dir_span(first), "the same directory")
        .help("give each its own `dir`, and copy its data there")
        .note(format!("they overwrite each other's `{}`", common_files(first, other).join("`, `")));
    Diagnostic { level: Level::Warning, ..diagnostic }
}

/// The finding for plain files without an absolute `dir`. It is only a warning, because the servers may start in different directories.
fn diagnostic_for_working_dir(
    cx: &Context<'_>,
    first: &DataDirClaim<'_>,
    other: &DataDirClaim<'_>,
) -> Diagnostic {
    let [first_name, other_name] = [first, other].map(|server| server.servers.server(server.node).name());
    let title = format!(
        "`{first_name}` and `{other_name}` overwrite each other's `{}` if they start in the same directory",
        common_files(first, other).join("`, `")
    );
    let name = &other.servers.name;
    let diagnostic = cx
        .finding(name.span, title)
        .help(format!(
            "give one its own directory, such as `data-dir = \"data/{}\"`, and move its data there",
            name.value
        ))
        .owned_by(name);
    Diagnostic { level: Level::Warning, ..diagnostic }
}

/// The finding for servers of a spec. `further_clashes` are between the same two deployments, and only add their hosts
/// to a note.
fn diagnostic(
    cx: &Context<'_>,
    first: &DataDirClaim<'_>,
    other: &DataDirClaim<'_>,
    further_clashes: &[(&DataDirClaim<'_>, &DataDirClaim<'_>)],
) -> Diagnostic {
    let first_deployment = first.servers;
    let other_deployment = other.servers;
    let same_deployment = first_deployment.owner() == other_deployment.owner();
    let host = &cx.fleet.host(other.node.host).name.value;
    let files = common_files(first, other);
    let files: Vec<&str> = files.iter().map(String::as_str).collect();
    let title = if same_deployment {
        format!("two servers of {first_deployment} share the directory {} of `{host}`", other.dir)
    } else {
        format!("{first_deployment} and {other_deployment} share the directory {} of `{host}`", other.dir)
    };
    let mut diagnostic = cx.finding(dir_span(other), title).owned_by(other_deployment.owner());
    if dir_span(first) != dir_span(other) {
        diagnostic = diagnostic
            .label(format!("the directory of {other_deployment}"))
            .related(dir_span(first), format!("the directory of {first_deployment}"));
    }
    diagnostic = diagnostic.note(if is_sentinel_and_server(first, other) {
        "a sentinel and a server in the same directory mistake each other's files for their own, and refuse to start"
            .to_owned()
    } else if files.is_empty() {
        "their data files differ, but they overwrite each other's working file and secrets".to_owned()
    } else {
        format!("they overwrite each other's {}", quoted_list(&files))
    });
    let first_host = &cx.fleet.host(first.node.host);
    if first_host.name.value != *host {
        let same = format!("`{}` and `{host}` are one machine, {}", first_host.name.value, first.machine);
        diagnostic = diagnostic.related(first_host.address.span, same);
    }
    let mut hosts: Vec<&str> =
        further_clashes.iter().map(|(_, other)| cx.fleet.host(other.node.host).name.value.as_str()).collect();
    hosts.sort_unstable();
    hosts.dedup();
    hosts.retain(|other| other != host);
    if !hosts.is_empty() {
        diagnostic = diagnostic.note(format!("the same happens on {}", quoted_list(&hosts)));
    }
    diagnostic.help(if files.is_empty() && !is_sentinel_and_server(first, other) {
        "set `data-dir-shared = true` in the deployment of each".to_owned()
    } else if same_deployment {
        let table = other_deployment.section();
        format!(
            "write a `data-dir` for each under `[{table}.{}.nodes.{}]`, or leave it out",
            other_deployment.name.value, other.node.id
        )
    } else {
        "give each its own `data-dir`, or leave it out".to_owned()
    })
}

#[cfg(test)]
mod tests {
    use crate::testing::rule_names;

    const NONE: [&str; 0] = [];
    const SHARED: [&str; 1] = ["shared-data-dir"];

    fn check_on_hosts(hosts: &str, rest: &str) -> Vec<&'static str> {
        rule_names(&format!("format = 1\nname = \"x\"\n[hosts]\n{hosts}\n{rest}"))
    }

    /// Two standalone deployments, with the further lines `one` and `other`. The first is on the host `a`. The second
    /// is on `b` if `hosts` declares it, and otherwise on `a` too.
    fn two_deployments(hosts: &str, one: &str, other: &str) -> Vec<&'static str> {
        let host_or_default =
            |name: &str| if hosts.contains(&format!("{name} =")) { name.to_owned() } else { "a".to_owned() };
        let server = "version = \"7.2\"\ntopology = \"standalone\"";
        check_on_hosts(
            hosts,
            &format!(
                "[redis.s]\n{server}\nhosts = [\"a\"]\n{one}\n[redis.t]\n{server}\nhosts = [\"{}\"]\nport = 6380\n{other}\n",
                host_or_default("b")
            ),
        )
    }

    const ONE_HOST: &str = "a = { address = \"127.0.0.1\" }";
    const DATA_DIR: &str = "data-dir = \"/srv\"";

    #[test]
    fn paths_are_compared_in_their_shortest_form() {
        assert_eq!(two_deployments(ONE_HOST, DATA_DIR, "data-dir = \"/srv/./\""), SHARED);
        assert_eq!(two_deployments(ONE_HOST, DATA_DIR, "data-dir = \"/srv/t\""), NONE);
        assert_eq!(two_deployments(ONE_HOST, DATA_DIR, ""), NONE);
        assert_eq!(two_deployments(ONE_HOST, "", "data-dir = \"/var/lib/redis/s-6379\""), SHARED);
    }

    #[test]
    fn a_sentinel_needs_its_own_directory() {
        let check_with = |sentinels: &str| {
            let rest = format!(
                "[redis.s]\nversion = \"7.2\"\ntopology = \"sentinel\"\ninitial-primary = \"a\"\nreplicas = [\"b\"]\n\
                 survives = \"nothing\"\ndata-dir = \"/srv/r\"\nsentinel = {{ set = \"m\", quorum = 2 }}\n\
                 [sentinels.m]\nversion = \"7.2\"\nhosts = [\"a\", \"b\", \"c\"]\n{sentinels}"
            );
            let hosts = [("a", 1), ("b", 2), ("c", 3)];
            let hosts = hosts.map(|(name, index)| format!("{name} = {{ address = \"10.0.0.{index}\" }}"));
            let mut found = check_on_hosts(&hosts.join("\n"), &rest);
            found.retain(|name| *name == SHARED[0]);
            found
        };
        assert_eq!(check_with("data-dir = \"/srv/r/\""), SHARED);
        assert_eq!(check_with("data-dir = \"/srv/sentinel\""), NONE);
        assert_eq!(check_with(""), NONE);
    }

    #[test]
    fn machines_are_identified_by_address() {
        let same = "\nb = { address = \"127.0.0.1\" }";
        let other = "\nb = { address = \"127.0.0.2\" }";
        assert_eq!(two_deployments(&format!("{ONE_HOST}{same}"), DATA_DIR, DATA_DIR), SHARED);
        assert_eq!(
            two_deployments(&format!("{ONE_HOST}{other}"), DATA_DIR, DATA_DIR),
            SHARED,
            "loopback addresses have one disk"
        );
        let hosts = "a = { address = \"10.0.0.1\" }\nb = { address = \"10.0.0.2\" }";
        assert!(!two_deployments(hosts, DATA_DIR, DATA_DIR).contains(&SHARED[0]));
    }

    #[test]
    fn files_with_different_names_do_not_clash_in_a_directory_that_is_declared_as_shared() {
        let shared = format!("{DATA_DIR}\ndata-dir-shared = true\nconfig.save = [\"60 1\"]");
        let name = "\nconfig.dbfilename = \"s.rdb\"";
        let named = format!("{shared}{name}");
        assert_eq!(two_deployments(ONE_HOST, &named, &shared), NONE);
        assert_eq!(two_deployments(ONE_HOST, &shared, &shared), SHARED);
        assert_eq!(
            two_deployments(ONE_HOST, &format!("{DATA_DIR}{name}"), DATA_DIR),
            SHARED,
            "one working file"
        );
        assert_eq!(
            two_deployments(ONE_HOST, &named, DATA_DIR),
            SHARED,
            "the other takes every file for its own"
        );
        let aof = "\nconfig.appendonly = true";
        let with_aof = format!("{named}{aof}");
        assert_eq!(two_deployments(ONE_HOST, &with_aof, &shared), NONE, "only one has an append-only file");
        assert_eq!(two_deployments(ONE_HOST, &with_aof, &format!("{shared}{aof}")), SHARED);
        let elsewhere = "\nconfig.appenddirname = \"t\"";
        assert_eq!(two_deployments(ONE_HOST, &with_aof, &format!("{shared}{aof}{elsewhere}")), NONE);
        let users = "\nusers.app = { password = [{ env = \"P\" }], rules = \"~* +get\" }";
        assert_eq!(two_deployments(ONE_HOST, &format!("{named}{users}"), &format!("{shared}{users}")), NONE);
    }

    #[test]
    fn nodes_of_one_deployment_need_separate_directories() {
        let cluster = |rest: &str| {
            check_on_hosts(
                ONE_HOST,
                &format!(
                    "[redis.c]\nversion = \"7.2\"\ntopology = \"cluster\"\nhosts = [\"a\"]\nport = 7000\n\
                     shards = 3\nreplicas = 0\nsurvives = \"nothing\"\n{rest}"
                ),
            )
        };
        assert_eq!(cluster(""), NONE);
        assert_eq!(cluster(DATA_DIR), NONE, "each has its own directory in it");
        let all = ["7000", "7001", "7002"].map(|port| format!("nodes.a-{port}.data-dir = \"/srv/1\"\n"));
        assert_eq!(cluster(&all.concat()), SHARED, "one finding for three nodes");
        assert_eq!(cluster(&all[1]), NONE);
    }

    #[test]
    fn one_port_twice_is_a_port_clash() {
        let hosts = format!("{ONE_HOST}\nb = {{ address = \"127.0.0.1\" }}");
        let rest = "[redis.s]\nversion = \"7.2\"\ntopology = \"standalone\"\nhosts = [\"a\", \"b\"]\n";
        assert_eq!(check_on_hosts(&hosts, rest), ["port-clash"]);
    }
}
