//! Detects a limited user that can publish on the channel of the sentinels, and so send them to another primary.

use std::collections::BTreeSet;

use cachewright_diagnostic::{Diagnostic, Diagnostics};
use cachewright_model::access::{HELLO_CHANNEL, Power, is_admin};
use cachewright_model::peers::LinkKind;
use cachewright_model::{Deployment, Model, User};
use cachewright_servers::catalog::Version;
use cachewright_servers::names::ACL_PUBSUB_DEFAULT;
use cachewright_servers::text::acl::AclRule;

use crate::access::{handwritten_users, has_invalid_users};
use crate::rule;

rule!("forgeable-hello", group: Security, level: Warning, enabled: ByDefault, needs: Links);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    let mut seen = BTreeSet::new();
    for link in model.links_where(|kind| matches!(kind, LinkKind::Monitoring(_))) {
        let deployment = link.server.config.deployment;
        let has_known_users = !has_invalid_users(deployment) && !link.server.is_unknown(ACL_PUBSUB_DEFAULT);
        if !has_known_users || !seen.insert(std::ptr::from_ref(deployment)) {
            continue;
        }
        for mut diagnostic in handwritten_users(deployment).filter_map(|user| check_user(deployment, user)) {
            diagnostic.owner = link.server.owner();
            diagnostics.push(diagnostic);
        }
    }
}

fn check_user(deployment: &Deployment, user: &User) -> Option<Diagnostic> {
    let permissions = deployment.permissions(user);
    // A user that can change roles gains nothing by forging messages. That includes the user of the sentinels, which
    // needs the channel.
    let can_do_it_anyway = is_admin(permissions) || Power::ChangeRoles.is_given_by(permissions);
    if !permissions.enabled || can_do_it_anyway || !Power::ForgeHellos.is_given_by(permissions) {
        return None;
    }
    let all_channels = user.rules.iter().rfind(|rule| rule.value == AclRule::AllChannels);
    let help = if deployment.target.versions.first < Version::new(6, 2, 0) {
        "add `-publish` to its rules, or upgrade: rules can only name channels from 6.2 on"
    } else if deployment.allows_all_channels_by_default() {
        "start its rules with `resetchannels`, and name only the channels that it uses, such as `&orders:*`"
    } else {
        "name only the channels that it uses, such as `&orders:*`"
    };
    let title = format!("`{}` can {}", user.name.value, Power::ForgeHellos);
    Some(
        Diagnostic::new(RULE, all_channels.map_or(user.name.span, |rule| rule.span), title)
            .label(format!("it may publish on `{HELLO_CHANNEL}`"))
            .help(help)
            .note("one forged message makes all servers log in to a host that the sender chooses, and replicate its data"),
    )
}
