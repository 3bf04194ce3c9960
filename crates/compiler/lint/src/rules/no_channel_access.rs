//! Detects an ACL user who may run Pub/Sub commands but has no channel to use them on.

use cachewright_diagnostic::Diagnostic;
use cachewright_model::{ServerSet, User};
use cachewright_servers::text::acl::AclRule;

use crate::access::{format_acl_rule, handwritten_users, has_invalid_users};
use crate::{Context, checks, rule};

rule!("no-channel-access", group: Acl, level: Warning, enabled: ByDefault, needs: Users & ChannelDefault);
checks!(Servers(check));

/// The commands that take a channel.
const CHANNEL_COMMANDS: [&str; 5] = ["subscribe", "psubscribe", "ssubscribe", "publish", "spublish"];

fn check(cx: &Context<'_>, set: &ServerSet) {
    if has_invalid_users(set) {
        return;
    }
    if set.allows_all_channels_by_default() {
        return;
    }
    cx.report_all(handwritten_users(set).filter_map(|user| check_user(cx, user)));
}

fn check_user(cx: &Context<'_>, user: &User) -> Option<Diagnostic> {
    let permissions = user.permissions();
    let has_channels =
        permissions.all_selectors().any(|selector| selector.all_channels || !selector.channels.is_empty());
    // `overridden-acl-rule` reports channels that a later rule revokes.
    let had_channels =
        user.rules.iter().any(|rule| matches!(rule.value, AclRule::Channel(_) | AclRule::AllChannels));
    if has_channels || had_channels || !CHANNEL_COMMANDS.iter().any(|name| permissions.allows(name, None)) {
        return None;
    }
    // Only a rule that grants Pub/Sub in particular shows that the user needs it. `+@all` does not.
    let granting = user.rules.iter().find(|rule| match &rule.value {
        AclRule::Category { allow: true, name } => name == "pubsub",
        AclRule::Command { allow: true, name, .. } => {
            CHANNEL_COMMANDS.contains(&name.as_str()) && permissions.allows(name, None)
        }
        _ => false,
    })?;
    let name = &user.name.value;
    let rule_text = format_acl_rule(&granting.value);
    let title =
        format!("`{name}` has `{rule_text}` but cannot use any channel: its rules have no `&` pattern");
    Some(
        cx.finding(granting.span, title)
            .help("add the channels it uses, such as `&orders:*`")
            .note("since 7.0, a new user has no channels unless `acl-pubsub-default` is `allchannels`"),
    )
}

#[cfg(test)]
mod tests {
    use crate::testing::check_standalone;

    fn check_acl(version: &str, config: &str, rules: &str) -> Vec<&'static str> {
        let user = format!("[redis.s.users.app]\npassword = {{ env = \"P\" }}\nrules = \"{rules}\"");
        check_standalone("redis", version, &format!("{config}\n{user}"))
    }

    const NONE: [&str; 0] = [];
    const MUTE: [&str; 1] = ["no-channel-access"];

    #[test]
    fn channels_are_closed_from_7_0_on() {
        assert_eq!(check_acl("6.2", "", "+subscribe"), NONE);
        assert_eq!(check_acl("6.0", "", "+@pubsub"), NONE);
        for version in ["7.0", "7.2", "8.0"] {
            assert_eq!(check_acl(version, "", "+subscribe"), MUTE);
            assert_eq!(check_acl(version, "", "~a +get +@pubsub"), MUTE);
            assert_eq!(check_acl(version, "", "&a +subscribe"), NONE);
            assert_eq!(check_acl(version, "", "allchannels +publish"), NONE);
            assert_eq!(check_acl(version, "", "~* +@all"), NONE);
        }
    }

    #[test]
    fn the_default_can_be_changed() {
        assert_eq!(check_acl("7.2", "config.acl-pubsub-default = \"allchannels\"", "+subscribe"), NONE);
        assert_eq!(check_acl("6.2", "config.acl-pubsub-default = \"resetchannels\"", "+subscribe"), MUTE);
    }
}
