//! Detects limited users and clients of sentinels that can publish on the channel of the sentinels, and so send them to
//! another primary.

use std::collections::BTreeSet;

use cachewright_diagnostic::Diagnostic;
use cachewright_model::access::{
    Authentication, HELLO_CHANNEL, Power, authentication, clients_control_sentinel, default_user, is_admin,
};
use cachewright_model::links::{Link, LinkKind};
use cachewright_model::{Part, ServerSet, User};
use cachewright_servers::catalog::Version;
use cachewright_servers::names::{ACL_PUBSUB_DEFAULT, REQUIREPASS};
use cachewright_servers::text::acl::AclRule;

use crate::access::{GIVES_PASSWORDS_AWAY, handwritten_users, has_invalid_users};
use crate::{Context, checks, rule};

rule!("forgeable-hello", group: Security, level: Warning, enabled: ByDefault, needs: Links);
checks!(Fleet(check));

fn check(cx: &Context<'_>) {
    let mut seen = BTreeSet::new();
    for link in cx.fleet.links_where(|kind| matches!(kind, LinkKind::Monitoring(_))) {
        let sentinels = link.client.set;
        if !seen.contains(&std::ptr::from_ref(sentinels))
            && let Some(diagnostic) = check_clients_of_sentinel(cx, &link)
        {
            seen.insert(std::ptr::from_ref(sentinels));
            cx.report(diagnostic);
        }
        let deployment = link.server.set;
        let has_known_users = !has_invalid_users(deployment) && !link.server.is_unknown(ACL_PUBSUB_DEFAULT);
        if !has_known_users || !seen.insert(std::ptr::from_ref(deployment)) {
            continue;
        }
        for mut diagnostic in
            handwritten_users(deployment).filter_map(|user| check_user(cx, deployment, user))
        {
            diagnostic.owner = link.server.owner();
            cx.report(diagnostic);
        }
    }
}

/// Reports a sentinel whose clients' password leads to a stronger login on its servers. `open-sentinels` reports one
/// that needs no password.
fn check_clients_of_sentinel(cx: &Context<'_>, link: &Link<'_>) -> Option<Diagnostic> {
    let [sentinel, server] = [link.client, link.server];
    let set = sentinel.set;
    let Authentication::Required(span) = authentication(set, sentinel.node) else { return None };
    let needs_login = matches!(authentication(server.set, server.node), Authentication::Required(_));
    let has_no_login =
        default_user(set).is_some() && set.users.iter().all(|user| !user.permissions().enabled);
    if !needs_login
        || has_no_login
        || has_invalid_users(set)
        || set.lacks(&[Part::Auth])
        || !clients_control_sentinel(set)
        || has_one_password(link)
    {
        return None;
    }
    let title = format!("the clients of {set} can {}", Power::ForgeHellos);
    let diagnostic = Diagnostic { owner: link.client.owner(), ..cx.finding(span, title) };
    let diagnostic =
        diagnostic.label(format!("this login may publish on `{HELLO_CHANNEL}`")).note(GIVES_PASSWORDS_AWAY);
    if set.target.versions.first < Version::new(6, 2, 0) {
        return Some(diagnostic.help(
            "upgrade the sentinels: they have users from 6.2 on. Until then, protect this password like an admin's",
        ));
    }
    Some(
        diagnostic
            .help_for_spec(
                "name a `user` in `auth`, and leave `requirepass` as the only login under `config`: clients can then \
                 only look up servers and subscribe",
            )
            .help_for_files("give the sentinels a user of their own, and limit that of their clients: see `cachewright explain secrets#logins-of-sentinels`"),
    )
}

/// Whether the default users of a sentinel and its server have a password in common. Clients then have nothing to gain.
fn has_one_password(link: &Link<'_>) -> bool {
    let [own, theirs] = [link.client, link.server].map(|end| {
        let deployment = end.set;
        let of_user = default_user(deployment).and_then(|user| user.passwords.first());
        let (secret, span) = match (of_user, end.config.setting(REQUIREPASS)) {
            (Some(password), _) => (password.secret()?, Some(password.span)),
            (None, setting) => (setting?.secret()?, setting?.value_span),
        };
        Some((secret, span.and_then(|span| end.password_hash(span))))
    });
    match (own, theirs) {
        (Some((_, Some(own))), Some((_, Some(theirs)))) => own == theirs,
        // References only compare within a spec. Elsewhere, a password that cannot be read may be the same.
        (Some((own, _)), Some((theirs, _))) => own == theirs || link.client.peer().is_some(),
        _ => false,
    }
}

fn check_user(cx: &Context<'_>, deployment: &ServerSet, user: &User) -> Option<Diagnostic> {
    let permissions = user.permissions();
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
        cx.finding(all_channels.map_or(user.name.span, |rule| rule.span), title)
            .label(format!("it may publish on `{HELLO_CHANNEL}`"))
            .help(help)
            .note(GIVES_PASSWORDS_AWAY),
    )
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    #[test]
    fn the_login_of_the_sentinels_clients_must_not_lead_to_a_stronger_one() {
        let safe = Example::failing(super::RULE).spec.replace("&* ", "&web:* ");
        let client = "config.requirepass.env = \"SENTINEL_CLIENT_PASSWORD\"";
        for (old, new, expected) in [
            ("", "", &[][..]),
            (
                "[sentinels.main]\nversion = \"7.2\"",
                "[sentinels.main]\nversion = \"6.0\"",
                &["forgeable-hello"],
            ),
            (
                client,
                &format!("{client}\nconfig.sentinel-pass.env = \"SENTINEL_CLIENT_PASSWORD\""),
                &["forgeable-hello"],
            ),
            ("SENTINEL_CLIENT_PASSWORD", "SENTINEL_PASSWORD", &["same-password"]),
            (
                client,
                &format!("{client}\nobserver = {{ user = \"o\", password.env = \"SENTINEL_PASSWORD\" }}"),
                &["same-password"],
            ),
            // Applications have both anyway.
            ("SENTINEL_CLIENT_PASSWORD", "WEB_PASSWORD", &[]),
            (client, "", &["open-sentinels"]),
        ] {
            assert_eq!(rule_names(&safe.replacen(old, new, 1)), expected, "{new}");
        }
    }
}
