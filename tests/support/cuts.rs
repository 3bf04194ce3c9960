//! Network partitions with real dropped packets, between test hosts or between pods.

use std::process::Command;
use std::time::Duration;

use cachewright_test_servers::tools::{run_successfully, tool};

/// How long a cut goes on after the failover. Without a limit, its loss would grow by this much.
const CUT_AFTER_FAILOVER: Duration = Duration::from_secs(10);

/// What a partition separates from the machine of a primary.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Cut {
    /// The other machines. The client reaches all.
    Peers,
    /// The other machines, which the client cannot reach either.
    PeersWithClientInside,
    PeersAndClient,
    /// The other machines get nothing from it.
    OneWay,
    /// The other machines, three times, with a moment in between.
    Flapping,
    OnlySentinels,
    OnlyReplicas,
    /// One other machine, which is cut off from everything.
    Minority,
}

/// A host or a pod.
pub(crate) struct Machine {
    pub(crate) address: String,
    /// The ID of a process in its network namespace.
    pub(crate) process: String,
}

impl Machine {
    /// Drops the packets that match any of these nftables expressions, in place of those that it has dropped so far.
    pub(crate) fn drop_packets(&self, incoming: &[String], outgoing: &[String]) {
        let mut rules = "table ip cut; delete table ip cut; table ip cut {\n".to_owned();
        for (hook, matches) in [("input", incoming), ("output", outgoing)] {
            rules.extend(["chain ", hook, " { type filter hook ", hook, " priority 0;\n"]);
            rules.extend(matches.iter().flat_map(|expression| [expression, " drop\n"]));
            rules += "}\n";
        }
        run_successfully(
            Command::new("nsenter")
                .args(["--net", "--target", &self.process])
                .arg(tool("nft"))
                .arg(rules + "}"),
        );
    }

    pub(crate) fn heal(&self) {
        self.drop_packets(&[], &[]);
    }

    fn drop_links(&self, addresses: &[&str]) {
        let addresses = addresses.join(", ");
        self.drop_packets(&[format!("ip saddr {{ {addresses} }}")], &[format!("ip daddr {{ {addresses} }}")]);
    }

    /// The ports from which the sentinel or the server here is connected to the server at `address`, separated by commas.
    fn client_ports(&self, of_sentinel: bool, address: &str) -> String {
        let octets: Vec<u8> = address.split('.').map(|octet| octet.parse().unwrap()).collect();
        let remote = format!("{:08X}:18EB", u32::from_le_bytes(octets.try_into().unwrap()));
        let port = if of_sentinel { 26379 } else { 6379 };
        let script = format!(
            "sockets=$(ls -l /proc/$(pgrep -f '^[^ ]*-server [^ ]*:{port}( |$)')/fd)
            awk '$3 == \"{remote}\" {{ print $2, $10 }}' /proc/net/tcp | while read -r local inode; do
                case $sockets in *\"[$inode]\"*) echo $((0x${{local#*:}})) ;; esac
            done"
        );
        let mut shell = Command::new("nsenter");
        shell.args(["--net", "--mount", "--pid", "--target", &self.process, "sh", "-ec", &script]);
        run_successfully(&mut shell).lines().collect::<Vec<_>>().join(", ")
    }
}

impl Cut {
    /// Those that need no sentinels.
    pub(crate) const COMMON: [Cut; 5] =
        [Cut::Peers, Cut::PeersWithClientInside, Cut::PeersAndClient, Cut::OneWay, Cut::Flapping];

    /// Cuts `primary` off, and heals the cut some time after `wait_for_failover`. `client` is an address.
    pub(crate) fn happen(
        self,
        [primary, first, second]: [&Machine; 3],
        client: &str,
        wait_for_failover: impl FnOnce(),
    ) {
        let others = [first, second];
        let peers = [&first.address[..], &second.address];
        match self {
            Cut::Peers => primary.drop_links(&peers),
            Cut::PeersWithClientInside => {
                for other in others {
                    other.drop_links(&[&primary.address, client]);
                }
            }
            Cut::PeersAndClient => primary.drop_links(&[peers[0], peers[1], client]),
            Cut::OneWay => {
                for other in others {
                    other.drop_packets(&[format!("ip saddr {}", primary.address)], &[]);
                }
            }
            Cut::Flapping => {
                for _ in 0..3 {
                    primary.drop_links(&peers);
                    hold(Duration::from_secs(8));
                    primary.heal();
                    hold(Duration::from_secs(4));
                }
                return;
            }
            Cut::OnlySentinels | Cut::OnlyReplicas => {
                // Sentinels and replicas connect to the same port, so only their process tells them apart.
                for other in others {
                    let ports = other.client_ports(self == Cut::OnlySentinels, &primary.address);
                    let known = format!("ip daddr {} tcp sport {{ {ports} }}", primary.address);
                    // A connection that is opened again must fail too.
                    let new = format!("ip daddr {} tcp dport 6379 tcp flags syn", primary.address);
                    other.drop_packets(&[], &[known, new]);
                }
            }
            Cut::Minority => first.drop_links(&[&primary.address, &second.address, client]),
        }
        if !matches!(self, Cut::OnlyReplicas | Cut::Minority) {
            wait_for_failover();
        }
        hold(CUT_AFTER_FAILOVER);
        for machine in [primary, first, second] {
            machine.heal();
        }
    }
}

/// The length of a fault is its input, and nothing to wait for.
fn hold(duration: Duration) {
    std::thread::sleep(duration);
}
