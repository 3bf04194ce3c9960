//! Specs of fleets, of any size.

use std::fmt::Write as _;

/// Settings of every deployment.
const SETTINGS: &str = include_str!("settings.toml");

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fleet {
    /// One deployment of independent servers.
    Plain,
    /// Like in a large company: one large cluster, medium ones, hundreds of small deployments with Sentinel and their
    /// own users, independent servers and memcached.
    Mixed,
    /// Ten clusters of equal size, so that every node has links to others.
    Clusters,
}

impl Fleet {
    /// The spec of a fleet with about this many nodes.
    pub(crate) fn spec(self, nodes: usize) -> String {
        let mut spec = Spec::new(nodes);
        match self {
            Fleet::Plain => spec.standalone("cache", nodes, 6379),
            Fleet::Mixed => {
                spec.cluster("catalog", nodes * 3 / 10, 7000);
                for number in 0..10 {
                    spec.cluster(&format!("events-{number}"), nodes * 3 / 100, 7100 + 100 * number);
                }
                spec.sentinels();
                for number in 0..nodes * 2 / 30 {
                    spec.sentinel_deployment(number);
                }
                spec.standalone("pages", nodes * 15 / 100, 6400);
                spec.memcached(nodes / 20);
            }
            Fleet::Clusters => {
                for number in 0..10 {
                    spec.cluster(&format!("events-{number}"), nodes / 10, 7000 + 100 * number);
                }
            }
        }
        spec.text
    }
}

/// A spec that is being built.
struct Spec {
    text: String,
    hosts: usize,
}

impl Spec {
    fn new(nodes: usize) -> Self {
        // About four nodes per host.
        let hosts = (nodes / 4).max(9);
        let mut text = "format = 1\nname = \"fleet\"\n".to_owned();
        text += "lints = { open-cluster-bus = \"allow\", open-memcached = \"allow\" }\n\n[hosts]\n";
        for host in 0..hosts {
            let address = format!("10.7.{}.{}", host / 250, host % 250 + 1);
            let zone = ["a", "b", "c"][host % 3];
            writeln!(text, "{} = {{ address = \"{address}\", zone = \"{zone}\" }}", host_name(host)).unwrap();
        }
        write!(text, "\n[profiles.house.config]\n{SETTINGS}").unwrap();
        Spec { text, hosts }
    }

    /// `count` quoted host names, separated by commas. Starts at index `from`, and wraps around after the last host.
    fn quoted_host_names(&self, from: usize, count: usize) -> String {
        let names: Vec<String> =
            (from..from + count).map(|index| format!("\"{}\"", host_name(index % self.hosts))).collect();
        names.join(", ")
    }

    fn deployment_header(&mut self, table: &str, version: &str, topology: &str, port: usize) {
        writeln!(
            self.text,
            "\n[{table}]\nversion = \"{version}\"\ntopology = \"{topology}\"\nport = {port}\n\
             profiles = [\"house\"]"
        )
        .unwrap();
    }

    fn standalone(&mut self, deployment: &str, nodes: usize, port: usize) {
        self.deployment_header(&format!("redis.{deployment}"), "7.2", "standalone", port);
        let hosts = self.quoted_host_names(0, nodes);
        writeln!(self.text, "hosts = [{hosts}]").unwrap();
    }

    /// Shards of three nodes.
    fn cluster(&mut self, deployment: &str, nodes: usize, port: usize) {
        self.deployment_header(&format!("redis.{deployment}"), "7.2", "cluster", port);
        let hosts = self.quoted_host_names(0, self.hosts.min(nodes));
        let shards = (nodes / 3).clamp(3, 1000);
        writeln!(
            self.text,
            "hosts = [{hosts}]\nshards = {shards}\nreplicas = 2\n\
             replication = {{ user = \"replica\", password = {{ env = \"REPLICA_PASSWORD\" }} }}"
        )
        .unwrap();
        self.add_users(&format!("redis.{deployment}"));
    }

    fn sentinels(&mut self) {
        let hosts = self.quoted_host_names(0, 3);
        write!(
            self.text,
            "\n[sentinels.main]\nversion = \"7.2\"\nhosts = [{hosts}]\n\
             auth = {{ user = \"sentinel\", password = {{ env = \"SENTINEL_PASSWORD\" }} }}\n"
        )
        .unwrap();
    }

    /// A primary and two replicas.
    fn sentinel_deployment(&mut self, number: usize) {
        let table = format!("redis.team-{number}");
        self.deployment_header(&table, "7.2", "sentinel", 20_000 + number);
        let primary = self.quoted_host_names(3 * number, 1);
        let replicas = self.quoted_host_names(3 * number + 1, 2);
        write!(
            self.text,
            "initial-primary = {primary}\nreplicas = [{replicas}]\n\
             sentinel = {{ set = \"main\", quorum = 2 }}\n\
             replication = {{ user = \"replica\", password = {{ env = \"REPLICA_PASSWORD\" }} }}\n\
             config = {{ maxmemory = \"{}gb\" }}\n",
            1 + number % 7
        )
        .unwrap();
        self.add_users(&table);
    }

    fn add_users(&mut self, table: &str) {
        write!(
            self.text,
            "\n[{table}.users.app]\npassword = [{{ env = \"APP_PASSWORD\" }}]\n\
             rules = \"~app:* +@read +@write +@connection -@dangerous\"\n\
             [{table}.users.admin]\npassword = [{{ env = \"ADMIN_PASSWORD\" }}]\nrules = \"~* +@all\"\n"
        )
        .unwrap();
    }

    fn memcached(&mut self, nodes: usize) {
        let hosts = self.quoted_host_names(0, nodes);
        write!(
            self.text,
            "\n[memcached.fragments]\nversion = \"1.6\"\nhosts = [{hosts}]\nport = 11211\n\
             config = {{ memory-limit = 1024, threads = 4 }}\n"
        )
        .unwrap();
    }
}

fn host_name(host: usize) -> String {
    format!("cache-{host:04}")
}
