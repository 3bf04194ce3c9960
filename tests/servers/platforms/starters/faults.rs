//! The faults for servers with replicas, and how many seconds of acknowledged writes each may lose.

use std::process::Command;
use std::time::Duration;

use cachewright_test_servers::wait::try_until;
use serde_json::json;

use super::install::{Fleet, cut_power};
use crate::platforms::PASSWORD;
use crate::platforms::stock_writer::StockWriter;
use crate::support::cuts::Cut;
use crate::support::hosts::TestHost;

const LOSS_IN_A_CRASH: Duration = Duration::from_secs(2);
/// After a split vote, sentinels wait twice their `failover-timeout`.
const TIMEOUT: Duration = Duration::from_mins(8);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Failover {
    Manual,
    /// With the name of the primary.
    Sentinel(&'static str),
    Cluster,
}

struct Node<'f> {
    host: &'f TestHost,
    port: u16,
}

pub(super) struct Set<'f> {
    fleet: &'f Fleet,
    nodes: Vec<Node<'f>>,
    failover: Failover,
    /// The application's user, and the prefix of its keys.
    login: (&'static str, &'static str),
    /// Whether each host has one primary again after a restart.
    pub(super) takes_roles_back: bool,
}

impl<'f> Set<'f> {
    /// Each host has a server on each of the `ports`. Without automatic failover, there are only two hosts.
    pub(super) fn new(
        fleet: &'f Fleet,
        ports: &[u16],
        failover: Failover,
        login: (&'static str, &'static str),
    ) -> Self {
        let hosts = &fleet.hosts()[..if failover == Failover::Manual { 2 } else { 3 }];
        let nodes =
            hosts.iter().flat_map(|host| ports.iter().map(move |&port| Node { host, port })).collect();
        Set { fleet, nodes, failover, login, takes_roles_back: false }
    }

    fn primary_count(&self) -> usize {
        if self.failover == Failover::Cluster { 3 } else { 1 }
    }

    /// Empty if the node does not respond. It is asked on its own host, so a cut does not matter.
    fn info(&self, node: &Node<'_>) -> String {
        let client = self.fleet.server.client.as_ref().unwrap().display();
        let tls = if self.fleet.tls_options.is_empty() {
            ""
        } else {
            "--tls --cacert /tls/ca.pem --cert /tls/cert.pem --key /tls/key.pem"
        };
        let script =
            format!("REDISCLI_AUTH={PASSWORD} timeout 5 {client} -p {} {tls} --user admin INFO", node.port);
        String::from_utf8(node.host.try_run(&script).stdout).unwrap()
    }

    fn primaries(&self) -> Vec<&Node<'f>> {
        self.nodes.iter().filter(|node| self.info(node).contains("role:master")).collect()
    }

    #[track_caller]
    fn wait_until(&self, what: &str, condition: impl Fn() -> bool) {
        let poll = || {
            // Each look starts several processes, which would slow the servers down.
            std::thread::sleep(Duration::from_secs(1));
            condition().then_some(())
        };
        assert!(try_until(TIMEOUT, poll).is_some(), "{}: {what}", self.fleet.name);
    }

    /// Waits until each primary has all of its replicas, and the sentinels agree.
    fn settle(&self) {
        self.wait_until("the servers are in sync", || {
            let infos: Vec<String> = self.nodes.iter().map(|node| self.info(node)).collect();
            let primaries: Vec<&String> = infos.iter().filter(|info| info.contains("role:master")).collect();
            let online: usize = primaries.iter().map(|info| info.matches("state=online").count()).sum();
            let linked = infos.iter().filter(|info| info.contains("master_link_status:up")).count();
            primaries.len() == self.primary_count()
                && [online, linked] == [self.nodes.len() - primaries.len(); 2]
        });
        if let Failover::Sentinel(name) = self.failover {
            self.wait_until("the sentinels know all", || {
                self.fleet.hosts().iter().all(|host| self.is_watching(host, name))
            });
        }
    }

    fn is_watching(&self, host: &TestHost, name: &str) -> bool {
        let mut client = Command::new(self.fleet.server.client.as_ref().unwrap());
        client
            .args(["-h", &host.address, "-p", "26379", "SENTINEL", "MASTER", name])
            .env("REDISCLI_AUTH", PASSWORD);
        let reply = String::from_utf8(client.output().unwrap().stdout).unwrap();
        ["flags\nmaster\n", "role-reported\nmaster\n", "num-slaves\n2\n", "num-other-sentinels\n2\n"]
            .iter()
            .all(|field| reply.contains(field))
    }

    fn writer(&self) -> StockWriter {
        let (user, prefix) = self.login;
        let mut server = json!({ "username": user, "password": PASSWORD });
        if !self.fleet.tls_options.is_empty() {
            let files = &self.fleet.certificates;
            server["ssl"] = true.into();
            for (key, path) in [
                ("ssl_ca_certs", files.ca_cert()),
                ("ssl_certfile", files.cert()),
                ("ssl_keyfile", files.key()),
            ] {
                server[key] = path.into();
            }
        }
        let addresses =
            |port: u16| self.fleet.hosts().iter().map(|host| (&host.address, port)).collect::<Vec<_>>();
        let mut settings = match self.failover {
            Failover::Sentinel(name) => {
                json!({ "sentinels": addresses(26379), "name": name, "sentinel": { "password": PASSWORD } })
            }
            Failover::Cluster => json!({ "nodes": addresses(7000) }),
            Failover::Manual => {
                server["host"] = self.nodes[0].host.address.clone().into();
                json!({})
            }
        };
        settings["server"] = server;
        settings["prefix"] = prefix.into();
        StockWriter::start(&settings)
    }

    /// Asserts that the writes which are lost since the last call were acknowledged within `limit`.
    fn assert_loss(&self, writer: &mut StockWriter, fault: &str, limit: Duration) {
        self.settle();
        let lost = writer.lost_writes();
        // A pause between two of them is no loss, as between the cuts of a flapping link.
        let runs = lost.chunk_by(|a, b| b.duration_since(*a).unwrap() < Duration::from_secs(2));
        let longest =
            runs.map(|run| run[run.len() - 1].duration_since(run[0]).unwrap()).max().unwrap_or_default();
        println!("{}: {fault}: {} writes lost, for {longest:.1?}", self.fleet.name, lost.len());
        assert!(longest <= limit && (lost.is_empty() || !limit.is_zero()), "{}: {fault}", self.fleet.name);
    }

    /// Without automatic failover, a primary that has crashed waits until a person accepts the loss.
    fn recover(&self) {
        if self.failover == Failover::Manual {
            self.wait_until("the primary has stopped", || self.primaries().is_empty());
            self.fleet.operate(&["apply", "--accept=data-loss"]);
        }
        if self.takes_roles_back {
            self.wait_until("each host has a primary", || {
                let primaries = self.primaries();
                primaries.len() == 3
                    && primaries.windows(2).all(|pair| pair[0].host.name != pair[1].host.name)
            });
        }
    }

    /// Returns the client, which goes on writing.
    pub(super) fn survive_a_crash(&self) -> StockWriter {
        self.settle();
        let mut writer = self.writer();

        let primary = self.primaries()[0];
        let info = self.info(primary);
        let process = info.lines().find_map(|line| line.strip_prefix("process_id:")).unwrap();
        primary.host.run(&format!("kill -9 {process}"));
        self.recover();
        self.assert_loss(&mut writer, "a crash", LOSS_IN_A_CRASH);
        writer
    }

    pub(super) fn survive_all_faults(&self) {
        let mut writer = self.survive_a_crash();

        cut_power(&[self.primaries()[0].host]);
        self.recover();
        self.assert_loss(&mut writer, "its host loses power", LOSS_IN_A_CRASH);

        let mut cuts = Cut::COMMON.to_vec();
        if matches!(self.failover, Failover::Sentinel(_)) {
            cuts.extend([Cut::OnlySentinels, Cut::OnlyReplicas, Cut::Minority]);
        }
        for cut in cuts {
            self.partition(cut);
            let seconds = match (self.failover, cut) {
                (Failover::Manual, _) | (_, Cut::OnlyReplicas | Cut::Minority) => 0,
                // The primary still hears the others, until their connections stall.
                (Failover::Sentinel(_), Cut::OneWay) => 6,
                (Failover::Cluster, Cut::OneWay) => 9,
                (Failover::Sentinel(_), _) => 5,
                (Failover::Cluster, _) => 7,
            };
            self.assert_loss(&mut writer, &format!("{cut:?}"), Duration::from_secs(seconds));
        }

        // This comes last, because sentinels that have tried a failover in vain wait six minutes for the next one.
        let mut hosts: Vec<&TestHost> = self.fleet.hosts().iter().collect();
        let first = &self.primaries()[0].host.name;
        hosts.sort_by_key(|host| host.name != *first);
        cut_power(&hosts);
        self.assert_loss(&mut writer, "all hosts lose power", LOSS_IN_A_CRASH);
    }

    /// A partition restarts no node, so none takes its role back. With two primaries on one host, the next cut would
    /// stop the cluster.
    fn spread_primaries(&self) {
        self.wait_until("the first node of each host is a primary", || {
            let replicas: Vec<_> = self
                .nodes
                .iter()
                .filter(|node| node.port == 7000 && self.info(node).contains("role:slave"))
                .collect();
            for node in replicas.iter().take(1) {
                let mut client = Command::new(self.fleet.server.client.as_ref().unwrap());
                client.args(["-h", &node.host.address, "-p", "7000"]).args(&self.fleet.tls_options);
                client
                    .args(["--user", "admin", "CLUSTER", "FAILOVER"])
                    .env("REDISCLI_AUTH", PASSWORD)
                    .output()
                    .unwrap();
            }
            replicas.is_empty()
        });
        self.settle();
    }

    /// Cuts the host of a primary off, and heals the cut some time after the failover.
    fn partition(&self, cut: Cut) {
        if self.failover == Failover::Cluster {
            self.spread_primaries();
        }
        let host = self.primaries()[0].host;
        let mut hosts: Vec<&TestHost> = self.fleet.hosts().iter().collect();
        hosts.sort_by_key(|other| other.name != host.name);
        let client = format!("{}.1", host.address.rsplit_once('.').unwrap().0);
        cut.happen([0, 1, 2].map(|index| hosts[index].machine()).each_ref(), &client, || {
            self.wait_until("a replica has taken over", || {
                let elsewhere = self.primaries().iter().filter(|node| node.host.name != host.name).count();
                self.failover == Failover::Manual || elsewhere == self.primary_count()
            });
        });
    }

    /// The primary and one more host lose their uplink, and the operator promotes the third. Its writes must stay.
    pub(super) fn survive_a_forced_failover(&self) {
        let primary = self.primaries()[0].host;
        let mut others = self.nodes.iter().filter(|node| node.host.name != primary.name);
        let lost = [primary, others.next().unwrap().host];
        let last = others.next().unwrap();
        for host in lost {
            let outside = format!("!= {{ {}, {}, 127.0.0.1 }}", lost[0].address, lost[1].address);
            host.machine().drop_packets(&[format!("ip saddr {outside}")], &[format!("ip daddr {outside}")]);
        }
        self.wait_until("the replica has lost its primary", || {
            self.info(last).contains("master_link_status:down")
        });
        let without =
            format!("--without={},{}", self.fleet.name_in_spec(lost[0]), self.fleet.name_in_spec(lost[1]));
        let plan = self.fleet.operate(&["failover", "sessions", "--accept=data-loss,split-brain", &without]);
        assert!(plan.contains("min-replicas-to-write"), "{plan}");

        let cli = format!(
            "REDISCLI_AUTH={PASSWORD} {} --user admin",
            self.fleet.server.client.as_ref().unwrap().display()
        );
        assert_eq!(last.host.run(&format!("{cli} SET after-failover 1")), "OK");
        for host in lost {
            host.machine().heal();
        }
        self.settle();
        assert_eq!(primary.run(&format!("{cli} GET after-failover")), "1");

        self.fleet.operate(&["apply", "--accept=downtime"]);
        assert!(last.host.run(&format!("{cli} CONFIG GET min-replicas-to-write")).ends_with('1'));
    }
}
