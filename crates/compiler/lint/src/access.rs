//! Helpers for the rules about passwords and ACL users: whether the users could be read, and wording for messages.
//! Who can do what is computed in [`cachewright_model::access`].

use cachewright_diagnostic::{Span, Spanned};
use cachewright_model::access::default_user;
use cachewright_model::{Part, ServerSet, User};
use cachewright_servers::names::{ACLFILE, BIND, PROTECTED_MODE, REQUIREPASS, USER};
use cachewright_servers::text::acl::{AclRule, write_rule};

/// What follows from a forged message on the channel of the sentinels.
pub(super) const GIVES_PASSWORDS_AWAY: &str = "one forged message makes all servers log in to a host that the sender chooses, and replicate its data and users";

/// Whether a setting that the users or their passwords come from could not be read. The strings are keys of a
/// deployment in the spec, and the constants are directives.
pub(super) fn has_invalid_users(set: &ServerSet) -> bool {
    set.lacks(&[Part::Replication, Part::Observer, Part::Users])
        || set.is_unknown(&[REQUIREPASS, ACLFILE, USER])
}

/// Whether a setting that affects who gets in could not be read.
pub(super) fn has_invalid_auth_settings(deployment: &ServerSet) -> bool {
    has_invalid_users(deployment) || deployment.is_unknown(&[BIND, PROTECTED_MODE])
}

/// The users whose ACL rules were written by hand, rather than derived by cachewright, and have no errors.
pub(super) fn handwritten_users(deployment: &ServerSet) -> impl Iterator<Item = &User> {
    deployment.users.iter().filter(|user| user.derived_from.is_none() && user.rules_valid)
}

/// The empty span after one of a user's ACL rules, for a fix. `None` unless the rule's span is exact, which it is not
/// if the rule is derived, or in a TOML string with escapes.
pub(super) fn end_of_rule(user: &User, rule: &Spanned<AclRule>) -> Option<Span> {
    let is_derived = user.general_library_span == Some(rule.span);
    let width = usize::try_from(rule.span.end - rule.span.start).ok()?;
    (!is_derived && format_acl_rule(&rule.value).len() == width)
        .then_some(Span { start: rule.span.end, ..rule.span })
}

/// Help text on how to require a password, for a server that is configured by its own files instead of a spec.
pub(super) fn password_step(deployment: &ServerSet) -> &'static str {
    // `requirepass` does nothing if the default user has ACL rules, or if there is an ACL file.
    if has_written_nopass(deployment) {
        "replace `nopass` in the rules of `default` with `>PASSWORD`"
    } else if has_acl_file(deployment) {
        "add `user default on >PASSWORD ~* &* +@all` to its ACL file, which overrides `requirepass`"
    } else {
        "set `requirepass`"
    }
}

fn has_acl_file(deployment: &ServerSet) -> bool {
    deployment.servers().any(|server| server.config.text(ACLFILE).is_some_and(|path| !path.is_empty()))
}

/// Whether the rules of the default user spell out `nopass`.
pub(super) fn has_written_nopass(deployment: &ServerSet) -> bool {
    let nopass = default_user(deployment)
        .and_then(|user| user.rules.iter().rfind(|rule| rule.value == AclRule::NoPass));
    // A rule that is implied, and not written, has an empty span.
    nopass.is_some_and(|rule| rule.span.start < rule.span.end)
}

/// Formats an ACL rule as it is written in an ACL file. Passwords and hashes are described instead of printed.
pub(super) fn format_acl_rule(rule: &AclRule) -> String {
    match rule {
        AclRule::AddPassword(_) | AclRule::RemovePassword(_) => "a password".to_owned(),
        AclRule::AddHash(_) | AclRule::RemoveHash(_) => "a password's hash".to_owned(),
        // Print `~*`, which is better known than its alias `allkeys`.
        AclRule::AllKeys => "~*".to_owned(),
        other => write_rule(other).map_or_default(String::from_utf8_lossy_owned),
    }
}

/// Names in backticks: all of them, or the first three and the number of others.
pub(super) fn abbreviated_quoted_list(names: &[String]) -> String {
    let quoted: Vec<String> = names.iter().map(|name| format!("`{name}`")).collect();
    match quoted.as_slice() {
        [] => String::new(),
        [one] => one.clone(),
        [a, b] => format!("{a} and {b}"),
        [a, b, c] => format!("{a}, {b} and {c}"),
        [a, b, c, rest @ ..] => format!("{a}, {b}, {c} and {} more", rest.len()),
    }
}

/// Whether any setting for TLS is invalid or could not be read.
pub(super) fn has_unknown_tls(set: &ServerSet) -> bool {
    set.doubts.about_all().is_some() || set.doubts.iter().any(|(name, _)| name.starts_with("tls-"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_stay_short() {
        let names = |count: usize| (0..count).map(|index| format!("c{index}")).collect::<Vec<_>>();
        assert_eq!(abbreviated_quoted_list(&names(1)), "`c0`");
        assert_eq!(abbreviated_quoted_list(&names(3)), "`c0`, `c1` and `c2`");
        assert_eq!(abbreviated_quoted_list(&names(5)), "`c0`, `c1`, `c2` and 2 more");
    }
}
