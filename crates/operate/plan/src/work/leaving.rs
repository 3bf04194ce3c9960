//! What it means that a server leaves the spec. It gets no changes, so its differences only give blockers and risks.
//!
//! A *successor* is a node of the spec that may take over from it.

use cachewright_change::compatibility::{DataFormat, can_share_cluster};
use cachewright_change::risks::no_way_back;
use cachewright_change::{Change, ComparedValue, REPLICATION_LOGIN, Risk, Subject};
use cachewright_model::users::DEFAULT_USER;
use cachewright_model::{AnyNode, Model};
use cachewright_servers::catalog::Release;
use cachewright_servers::names::{
    APPENDDIRNAME, APPENDFILENAME, BIND, BIND_SOURCE_ADDR, DBFILENAME, DIR, RDB_DEL_SYNC_FILES, REPLICAOF,
    REQUIREPASS,
};

use super::access::{
    internal_users, is_about_listeners, is_internal_user, makes_user_fit_for_peers, opens_server,
};
use super::{Work, has_no_way_back, warnings};
use crate::combinations::ChangeKind;
use crate::step::{Blocker, Warning};

/// Besides ports and announced addresses, the settings that only concern a server's own addresses and files.
const PER_NODE_SETTINGS: [&str; 8] =
    [APPENDDIRNAME, APPENDFILENAME, BIND, BIND_SOURCE_ADDR, DBFILENAME, DIR, RDB_DEL_SYNC_FILES, REPLICAOF];

impl Work {
    /// The blockers and risks of a server that leaves its deployment. It runs the release `from`, and `successor` is one of
    /// the nodes that take over. No restart covers this change of version, so it is checked here.
    pub(crate) fn for_leaving(from: Release, successor: &AnyNode<'_>) -> Self {
        let mut work = Work::default();
        let to = successor.target().release();
        // Only replicas and shards get data from the leaving server.
        if !successor.deployment.is_server() || successor.deployment.is_standalone() {
            return work;
        }
        if successor.deployment.in_cluster() && !can_share_cluster(from, to) {
            work.blockers.push(Blocker::MixedCluster { from, to });
        }
        match DataFormat::between(from, to) {
            Some(DataFormat::Unreadable) => work.copy_blocker = Some(Blocker::IncompatibleData { from, to }),
            Some(DataFormat::Foreign) => work.kinds.push(ChangeKind::Engine),
            Some(DataFormat::Native) | None => {}
        }
        if has_no_way_back(from, to) {
            work.removal_risks.push(Warning::new(Risk::Irreversible, no_way_back(from, to)));
        }
        work
    }

    /// Records the risks for the clients of a leaving server if `successor` takes over. `changes` are the differences
    /// between the two.
    pub(crate) fn add_handover_risks(&mut self, model: &Model, successor: &AnyNode<'_>, changes: &[Change]) {
        for change in changes {
            // Addresses and files differ on any new server, and internal logins only concern its peers.
            let is_server_side = match &change.subject {
                Subject::Setting(name) => {
                    is_about_listeners(&change.subject)
                        || name.contains("-announce-")
                        || PER_NODE_SETTINGS.contains(&name.as_str())
                        || REPLICATION_LOGIN.contains(&name.as_str())
                }
                Subject::User(name) => {
                    name != DEFAULT_USER && internal_users(model, successor).any(|user| user == name)
                }
                _ => continue,
            };
            // Such a difference only matters if it lets more clients in.
            let mut risks = warnings(change);
            risks.retain(|warning| !is_server_side || warning.risk == Risk::Exposure);
            self.handover_risks.entry(successor.id().to_string()).or_default().extend(risks);
        }
    }
}

/// Whether a server without this change, and the servers and sentinels of the spec, may be unable to log in to each other.
/// A revocation does not count, and neither do the permissions that a derived user gains with a new version.
pub(crate) fn changes_peer_login(model: &Model, node: &AnyNode<'_>, change: &Change) -> bool {
    let login = node.deployment.replication_user();
    let uses_default_user = login.is_none() || internal_users(model, node).any(|user| user == DEFAULT_USER);
    let gains_password = change.access.as_ref().is_some_and(|access| !access.added_passwords.is_empty());
    let gains_login =
        change.live == ComparedValue::Absent || gains_password || makes_user_fit_for_peers(change);
    match &change.subject {
        _ if !change.class.is_drift() => false,
        // The login may leave together with the last replica.
        Subject::Setting(name) if REPLICATION_LOGIN.contains(&name.as_str()) => {
            login.is_some() || node.deployment.has_replicas()
        }
        Subject::Setting(name) if name == REQUIREPASS => uses_default_user,
        _ if opens_server(change) => login.is_none(),
        subject => is_internal_user(model, node, subject) && gains_login,
    }
}
