//! Keeps an application from listing the keys of another one. Names such as `session:TOKEN` are secrets.

use std::collections::BTreeSet;

use cachewright_diagnostic::Spanned;
use cachewright_servers::catalog::Version;
use cachewright_servers::text::acl::AclRule;

use crate::User;
use crate::lower::users::{UserInputs, is_blocked};
use crate::users::{Permissions, evaluate_rules, existing_commands};

/// These commands show the names of all keys, whatever the key patterns of their user.
const LISTING_COMMANDS: &str = "client|tracking clusterscan randomkey scan";
/// Before this version, a rule cannot forbid a subcommand. All of `CLIENT` is in `@dangerous` there.
const SUBCOMMAND_RULES_SINCE: Version = Version::new(7, 0, 0);

/// Forbids the listing commands for each declared user that has them from the categories of a library, if another
/// application has other keys. A later rule, derived or written, allows them again.
pub(super) fn hide_key_names(users: &mut [User], inputs: &UserInputs<'_>) {
    let version = inputs.target.versions.first;
    let has_general_library = |user: &User| {
        let spec = inputs.declared_users.get(&user.name)?;
        Some(spec.libraries().find(|library| library.is_general())?.span)
    };
    if !users.iter().any(|user| has_general_library(user).is_some()) {
        return;
    }
    let all_channels = inputs.dialect.channels_open;
    let evaluate = |user: &User| {
        evaluate_rules(user.rules.iter().map(|rule| &rule.value), inputs.target, version, all_channels)
    };
    let permissions: Vec<Permissions> = users.iter().map(evaluate).collect();
    // An admin has all keys, but none of its own.
    let applications = permissions.iter().filter(|user| user.enabled && !user.allows("acl", Some("setuser")));
    let all_patterns: BTreeSet<&[u8]> = applications.flat_map(key_patterns).collect();

    for (user, permissions) in users.iter_mut().zip(&permissions) {
        let Some(span) = has_general_library(user) else { continue };
        let own: Vec<&[u8]> = key_patterns(permissions).collect();
        if all_patterns.iter().all(|pattern| own.iter().any(|own| includes(own, pattern))) {
            continue;
        }
        let denials = existing_commands(LISTING_COMMANDS, inputs.target)
            .filter(|(_, sub)| sub.is_none() || version >= SUBCOMMAND_RULES_SINCE)
            .map(|(name, sub)| AclRule::Command {
                allow: false,
                name: name.to_owned(),
                sub: sub.map(str::to_owned),
            })
            .filter(|rule| !is_blocked(rule, inputs.platform));
        let is_category =
            |rule: &Spanned<AclRule>| rule.span == span && matches!(rule.value, AclRule::Category { .. });
        if let Some(last) = user.rules.iter().rposition(is_category) {
            let next = last + 1;
            user.rules.splice(next..next, denials.map(|rule| Spanned::new(rule, span)));
        }
    }
}

fn key_patterns(permissions: &Permissions) -> impl Iterator<Item = &[u8]> {
    std::iter::once(&permissions.root).chain(&permissions.selectors).flat_map(|selector| {
        let patterns = selector.keys.iter().map(|(.., pattern)| pattern.as_slice());
        patterns.chain(selector.all_keys.then_some(&b"*"[..]))
    })
}

/// Whether `wide` is known to match every key that `narrow` matches.
fn includes(wide: &[u8], narrow: &[u8]) -> bool {
    let prefix = wide.strip_suffix(b"*").filter(|prefix| !prefix.iter().any(|byte| b"*?[\\".contains(byte)));
    wide == narrow || prefix.is_some_and(|prefix| narrow.starts_with(prefix))
}

#[cfg(test)]
mod tests {
    use crate::testing::lower_spec;

    /// Whether the user `web`, with these rules, may send `SCAN` beside another user.
    fn may_scan(rules: &str, other: &str) -> bool {
        let spec = format!(
            "[redis.s]\nversion = '8.0'\nusers.web = {{ password.env = 'A', library = 'client', rules = '{rules}' }}\n\
             users.other = {{ password.env = 'B', {other} }}"
        );
        let model = lower_spec(&spec, &[]).model.unwrap();
        let deployment = &model.deployments[0];
        let web = deployment.user("web").unwrap().permissions();
        assert!(
            web.allows("get", None) && web.allows("geosearchstore", None) && !web.allows("georadius", None)
        );
        web.allows("scan", None)
    }

    #[test]
    fn only_the_keys_of_another_application_are_hidden() {
        for other in
            ["rules = '~shop:* +get'", "rules = '~* +get'", "library = 'rq'", "rules = '(%R~shop:* +get)'"]
        {
            assert!(!may_scan("~web:*", other), "{other}");
            assert!(may_scan("~web:* +scan", other), "{other}");
            assert!(may_scan("~*", other), "{other}");
        }
        for other in [
            "rules = '~* +@all'",
            "rules = '~web:carts:* +get'",
            "library = 'redis-exporter'",
            "rules = '~shop:* +get', enabled = false",
        ] {
            assert!(may_scan("~web:*", other), "{other}");
        }
    }
}
