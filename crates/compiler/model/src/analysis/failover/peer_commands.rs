//! The commands that replicas and sentinels cannot do without, as tested on real servers.

use cachewright_servers::names::SLAVEOF;

use crate::users::Permissions;

/// What a replica or a sentinel does on a server or on another sentinel.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum PeerTask {
    /// The handshake and the acknowledgements of a replica (`syncWithMaster` in replication.c).
    Replicate,
    /// A sentinel checks on a server, and reads its role and its replicas.
    Monitor,
    /// Sentinels find each other.
    Discover,
    /// A sentinel gives a server another role (`sentinelSendSlaveOf`).
    Reconfigure,
    /// A sentinel asks another one whether a primary is down, and for its vote.
    Vote,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PeerCommand {
    /// In lower case.
    pub name: &'static str,
    /// The subcommand, such as `kill` for `CLIENT KILL`.
    pub sub: Option<&'static str>,
}

impl PeerCommand {
    /// The ACL rule that allows it.
    pub fn acl_rule(&self) -> String {
        match self.sub {
            Some(sub) => format!("+{}|{sub}", self.name),
            None => format!("+{}", self.name),
        }
    }
}

impl PeerTask {
    pub const OF_SENTINELS: [PeerTask; 3] = [PeerTask::Monitor, PeerTask::Discover, PeerTask::Reconfigure];

    pub fn commands(self) -> impl Iterator<Item = PeerCommand> {
        let commands: &[(&str, Option<&str>)] = match self {
            PeerTask::Replicate => &[("ping", None), ("psync", None), ("replconf", None)],
            PeerTask::Monitor => &[("info", None), ("ping", None)],
            PeerTask::Discover => &[("publish", None), ("subscribe", None)],
            PeerTask::Reconfigure => {
                &[("exec", None), (SLAVEOF, None), ("client", Some("kill")), ("config", Some("rewrite"))]
            }
            PeerTask::Vote => &[("ping", None), ("sentinel", Some("is-master-down-by-addr"))],
        };
        commands.iter().map(|&(name, sub)| PeerCommand { name, sub })
    }

    /// Whether the task needs the command `name`. Ignores case.
    pub fn sends(self, name: &str) -> bool {
        self.commands().any(|command| command.name.eq_ignore_ascii_case(name))
    }

    /// The commands that a user with these permissions lacks for the task.
    pub fn denied_commands(self, permissions: &Permissions) -> Vec<PeerCommand> {
        self.commands()
            .filter(|command| {
                self.must_be_allowed(*command, permissions) && !permissions.allows(command.name, command.sub)
            })
            .collect()
    }

    /// Whether the task fails if the server refuses `command`.
    fn must_be_allowed(self, command: PeerCommand, permissions: &Permissions) -> bool {
        match self {
            // A replica accepts NOPERM as the reply to its `PING`.
            PeerTask::Replicate => command.name != "ping",
            // One refused command aborts the transaction. If `MULTI` itself is refused, each command runs on its own.
            PeerTask::Reconfigure => command.name == SLAVEOF || permissions.allows("multi", None),
            PeerTask::Monitor | PeerTask::Discover | PeerTask::Vote => true,
        }
    }
}
