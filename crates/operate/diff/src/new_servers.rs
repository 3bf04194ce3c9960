//! Lists the addresses of the servers that an edit adds, and which login they require. A reviewer should see this even
//! if no rule objects to it.

use std::fmt;

use cachewright_change::{Change, ComparedValue, Subject};
use cachewright_model::access::{Authentication, authentication, requires_client_certificate};
use cachewright_model::{AnyNode, Model, User};

use crate::NodeDiff;

/// The new nodes of a deployment that ask for the same login.
#[derive(Debug)]
pub struct NewServers {
    pub deployment: String,
    /// What a comment calls them: the deployment, or without a spec their service, workload, unit or file.
    pub name: String,
    pub addresses: Vec<String>,
    pub login: RequiredLogin,
    /// `None` for a spec, whose edit shows that.
    pub outline: Option<Outline>,
}

/// What a server is, in a few words.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outline {
    /// With its engine. `None` if the input does not state it.
    pub version: Option<String>,
    /// `None` for sentinels and memcached.
    pub data: Option<KeptData>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::Display)]
pub enum KeptData {
    #[strum(to_string = "saves nothing")]
    InMemory,
    #[strum(to_string = "has no persistent volume for its data")]
    Temporary,
    #[strum(to_string = "saves its data on an anonymous volume")]
    OnAnonymousVolume,
    #[strum(to_string = "saves its data on a volume")]
    OnVolume,
    #[strum(to_string = "saves its data")]
    InFiles,
    #[strum(to_string = "whether it saves its data is not known")]
    Unknown,
}

impl fmt::Display for Outline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.version.as_deref().unwrap_or("version not stated"))?;
        self.data.map_or(Ok(()), |data| write!(f, "; {data}"))
    }
}

/// What a client needs in order to use a server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::Display, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum RequiredLogin {
    None,
    Password,
    Certificate,
    Unknown,
}

impl RequiredLogin {
    pub(crate) fn describe(self) -> &'static str {
        match self {
            RequiredLogin::None => "needs no login",
            RequiredLogin::Password => "needs a password",
            RequiredLogin::Certificate => "needs a certificate",
            RequiredLogin::Unknown => "whether it needs a login is not known",
        }
    }

    pub(super) fn for_node(node: &AnyNode<'_>) -> Self {
        match authentication(node.deployment, node.node) {
            _ if node.platform().capabilities().always_has_password => RequiredLogin::Password,
            Authentication::Unknown => RequiredLogin::Unknown,
            // One user without a password is enough to get in without one.
            Authentication::Required(_) if !node.deployment.users.iter().any(User::is_open) => {
                RequiredLogin::Password
            }
            _ if requires_client_certificate(node.node) => RequiredLogin::Certificate,
            _ => RequiredLogin::None,
        }
    }
}

/// The new servers among `nodes`, with the addresses that the spec gives them.
pub(super) fn from_spec(model: &Model, nodes: &[NodeDiff<'_>]) -> Vec<NewServers> {
    collect(nodes, |node| {
        let mut addresses =
            vec![format!("{} port {}", model.host(node.host()).address.value, node.first_port())];
        addresses
            .extend(node.deployment.published_port.map(|port| format!("port {} of its host", port.value)));
        let deployment = node.group_dir();
        NewServers {
            name: deployment.clone(),
            deployment,
            addresses,
            login: RequiredLogin::for_node(node),
            outline: None,
        }
    })
}

/// Groups the new servers among `nodes` by name and login. `describe` describes one node.
pub(super) fn collect<'m>(
    nodes: &[NodeDiff<'m>],
    describe: impl Fn(&AnyNode<'m>) -> NewServers,
) -> Vec<NewServers> {
    let mut all: Vec<NewServers> = Vec::new();
    for NodeDiff { node, .. } in nodes.iter().filter(|entry| is_new(entry)) {
        let new = describe(node);
        match all.last_mut() {
            Some(last) if last.name == new.name && last.login == new.login => {
                last.addresses.extend(new.addresses);
            }
            _ => all.push(new),
        }
    }
    for servers in &mut all {
        servers.addresses.sort();
        servers.addresses.dedup();
    }
    all
}

fn is_new(entry: &NodeDiff<'_>) -> bool {
    matches!(entry.changes[..], [Change { subject: Subject::Server, live: ComparedValue::Absent, .. }])
}
