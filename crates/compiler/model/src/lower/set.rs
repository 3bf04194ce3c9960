//! The steps that give the nodes of every kind of deployment their [`ServerConfig`].

use std::collections::BTreeSet;

use cachewright_servers::names::{ACL_PUBSUB_DEFAULT, ACLFILE, REQUIREPASS, USER};

use super::nodes::BareNode;
use crate::users::{AclDialect, Users};
use crate::{Deployment, Doubts, Node, ServerConfig, Settings};

/// A node with the settings that it does not share. `base` is the empty configuration of its kind and version.
pub(super) fn new_node(bare: &BareNode, base: &ServerConfig, mut own: Settings) -> Node {
    own.shrink_to_fit();
    let mut config = base.clone();
    config.settings.own = own;
    Node { id: bare.id.clone(), host: bare.host, span: bare.span, port: bare.port, config, runtime: None }
}

/// Gives each node the shared settings, the doubts and the users of its deployment.
pub(super) fn complete(deployment: &mut Deployment, shared: Settings, mut doubts: Doubts) {
    if deployment.spec_partially_parsed {
        doubts.limit_defaults_to(BTreeSet::new());
    }
    let set = &mut deployment.set;
    set.share_settings(shared);
    set.change_doubts(|known| *known = doubts);

    let dialect = AclDialect::oldest(&set.target, set.shared_settings.get(ACL_PUBSUB_DEFAULT));
    let mut common_users = None;
    for index in 0..set.nodes.len() {
        let server = set.server(&set.nodes[index]);
        let own = &server.config.settings.own;
        let has_own_login = own.get(REQUIREPASS).is_some()
            || (set.is_sentinel() && [USER, ACLFILE].iter().any(|name| own.get(name).is_some()));
        let users = if has_own_login {
            Users::from_spec(&server, dialect)
        } else {
            common_users.get_or_insert_with(|| Users::from_spec(&server, dialect)).clone()
        };
        set.nodes[index].config.users = users;
    }
}
