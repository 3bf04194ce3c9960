//! Where new servers are reached, and which login they ask for. No rule has to object to that for a reviewer to see it.

use cachewright_change::{Change, ComparedValue, Subject};
use cachewright_model::access::{Authentication, authentication, requires_client_certificate};
use cachewright_model::{AnyNode, Model};

use crate::NodeDiff;

/// The new nodes of a deployment that ask for the same login.
#[derive(Debug)]
pub struct NewServers {
    pub deployment: String,
    pub addresses: Vec<String>,
    pub login: RequiredLogin,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::Display, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum RequiredLogin {
    None,
    Password,
    Certificate,
    Unknown,
}

impl RequiredLogin {
    pub(super) fn of(node: &AnyNode<'_>) -> Self {
        let is_open = |user| cachewright_model::access::is_passwordless(node.deployment, user);
        match authentication(node.deployment, node.node) {
            _ if node.platform().capabilities().always_has_password => RequiredLogin::Password,
            Authentication::Unknown => RequiredLogin::Unknown,
            Authentication::Required(_) if !node.deployment.users.iter().any(is_open) => {
                RequiredLogin::Password
            }
            _ if requires_client_certificate(node.deployment, node.node) => RequiredLogin::Certificate,
            _ => RequiredLogin::None,
        }
    }
}

pub(super) fn of_spec(model: &Model, nodes: &[NodeDiff<'_>]) -> Vec<NewServers> {
    collect(nodes, |node| {
        let mut addresses =
            vec![format!("{} port {}", model.host(node.host()).address.value, node.first_port())];
        addresses
            .extend(node.deployment.published_port().map(|port| format!("port {} of its host", port.value)));
        (addresses, RequiredLogin::of(node))
    })
}

/// `describe` gives the addresses and the login of one node.
pub(super) fn collect<'m>(
    nodes: &[NodeDiff<'m>],
    describe: impl Fn(&AnyNode<'m>) -> (Vec<String>, RequiredLogin),
) -> Vec<NewServers> {
    let is_new = |entry: &&NodeDiff<'m>| {
        matches!(entry.changes[..], [Change { subject: Subject::Server, live: ComparedValue::Absent, .. }])
    };
    let mut all: Vec<NewServers> = Vec::new();
    for NodeDiff { node, .. } in nodes.iter().filter(is_new) {
        let (deployment, (addresses, login)) = (node.group_dir(), describe(node));
        match all.last_mut().filter(|last| (&last.deployment, last.login) == (&deployment, login)) {
            Some(last) => last.addresses.extend(addresses),
            None => all.push(NewServers { deployment, addresses, login }),
        }
    }
    for servers in &mut all {
        servers.addresses.sort();
        servers.addresses.dedup();
    }
    all
}
