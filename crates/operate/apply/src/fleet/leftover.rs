//! What is known about a unit that is no longer in the spec.

use std::sync::Arc;

use cachewright_live::Credentials;
use cachewright_model::{AnyNode, Model};
use cachewright_plan::takes_place_of;

use crate::host::Host;
use crate::node::secret_history::SecretHistory;
use crate::node::secrets_file::Secrets;
use crate::node::working_file::Transport;

/// A unit that an earlier version of the spec has installed, or one of another spec whose port a node takes over.
#[derive(Clone)]
pub(crate) struct Leftover {
    pub(crate) host: Arc<dyn Host>,
    pub(crate) address: String,
    pub(crate) unit: String,
    pub(crate) text: String,
    pub(crate) spec: String,
    pub(crate) group: String,
    pub(crate) node: String,
    pub(crate) ports: Vec<u16>,
    /// The logins of its admins. The spec may have other passwords by now.
    pub(crate) logins: Vec<Credentials>,
    pub(crate) history: SecretHistory,
    /// Its installed secrets. Only a node on the same host may use them.
    pub(crate) secrets: Secrets,
    /// `None` if it was stopped when we found it, or no node replaces it.
    pub(crate) transport: Option<Transport>,
}

impl Leftover {
    /// Whether a node of the spec takes its place, as after its deployment was renamed.
    pub(crate) fn has_port_of(&self, model: &Model, node: &AnyNode<'_>) -> bool {
        takes_place_of(model, node, &self.address, &self.ports)
    }

    /// Whether a node takes over from this unit: it is a server of the same group, or has the unit's port.
    pub(crate) fn is_replaced_by(&self, model: &Model, node: &AnyNode<'_>) -> bool {
        let is_server_of_group = node.group_dir() == self.group && node.deployment.is_server();
        is_server_of_group || self.has_port_of(model, node)
    }
}
