//! The dangerous things that an ACL user can do, beyond using the keys and channels that its rules name.
//!
//! A *selector* is one set of commands with the keys and channels that they may use. A user has a main one, and one more
//! for each rule in parentheses.

use std::collections::BTreeSet;

use cachewright_servers::names::{REPLICAOF, SLAVEOF};
use strum::VariantArray;

use crate::ServerSet;
use crate::users::{AclSelector, Permissions};

/// Sentinels trust each message on this channel to come from another sentinel (`sentinelProcessHelloMessage`,
/// sentinel.c).
pub const HELLO_CHANNEL: &str = "__sentinel__:hello";

/// An ability that goes beyond the user's own data. The worst comes first. Its `Display` text completes "can …".
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, strum::Display, strum::VariantArray)]
pub enum Power {
    #[strum(to_string = "change users")]
    ChangeUsers,
    #[strum(to_string = "change settings")]
    ChangeSettings,
    #[strum(to_string = "send the sentinels to another primary")]
    ForgeHellos,
    #[strum(to_string = "change which server is the primary")]
    ChangeRoles,
    /// `CONFIG GET` shows `requirepass` and `masterauth` in plain text.
    #[strum(to_string = "read the passwords in the settings")]
    ReadPasswords,
    #[strum(to_string = "read all keys")]
    ReadAllKeys,
    #[strum(to_string = "change or delete all keys")]
    WriteAllKeys,
    #[strum(to_string = "stop the server")]
    Stop,
}

impl Power {
    /// The commands that give this power whatever keys and channels the user has, each with its subcommand.
    pub fn commands(self) -> &'static [(&'static str, Option<&'static str>)] {
        match self {
            Power::ChangeUsers => &[("acl", Some("setuser")), ("acl", Some("deluser"))],
            Power::ChangeSettings => &[
                ("config", Some("set")),
                ("module", Some("load")),
                ("sentinel", Some("config")),
                ("sentinel", Some("set")),
            ],
            Power::ForgeHellos => &[],
            Power::ChangeRoles => &[
                (REPLICAOF, None),
                (SLAVEOF, None),
                ("cluster", Some("reset")),
                ("failover", None),
                ("sentinel", Some("failover")),
                ("sentinel", Some("monitor")),
                ("sentinel", Some("remove")),
            ],
            Power::ReadPasswords => &[("config", Some("get")), ("sentinel", Some("config"))],
            Power::ReadAllKeys => &[("psync", None), ("sync", None), ("monitor", None)],
            Power::WriteAllKeys => &[("flushall", None), ("flushdb", None), ("swapdb", None)],
            Power::Stop => &[("shutdown", None), ("debug", None), ("sentinel", Some("simulate-failure"))],
        }
    }

    /// Whether these permissions give it. [`Power::ForgeHellos`] only has an effect on a sentinel, and where sentinels monitor the server.
    pub fn is_given_by(self, permissions: &Permissions) -> bool {
        self.commands().iter().any(|(name, sub)| permissions.allows(name, *sub))
            || permissions.all_selectors().any(|selector| self.is_given_by_patterns(selector))
    }

    /// Whether a selector's key or channel patterns are so wide that ordinary commands give this power.
    fn is_given_by_patterns(self, selector: &AclSelector) -> bool {
        match self {
            Power::ForgeHellos => selector.allows("publish", None) && selector.allows_channel(HELLO_CHANNEL),
            Power::ReadAllKeys => has_all_keys(selector, false) && has_command_in(selector, "read"),
            Power::WriteAllKeys => has_all_keys(selector, true) && has_command_in(selector, "write"),
            _ => false,
        }
    }
}

/// The powers that these permissions give, whether or not the user can log in. `is_monitored` says whether its server is a
/// sentinel, or is monitored by sentinels.
pub fn powers(permissions: &Permissions, is_monitored: bool) -> BTreeSet<Power> {
    let applies = |power: &Power| is_monitored || *power != Power::ForgeHellos;
    Power::VARIANTS.iter().copied().filter(|power| applies(power) && power.is_given_by(permissions)).collect()
}

/// Whether the clients of a sentinel have a [`Power`] there, because no user can look up servers without one.
pub fn clients_control_sentinel(set: &ServerSet) -> bool {
    !set.users.iter().map(crate::server::users::user::User::permissions).any(|permissions| {
        permissions.enabled
            && permissions.allows("sentinel", Some("get-master-addr-by-name"))
            && powers(permissions, true).is_empty()
    })
}

/// Whether a user can give itself any permission, so that no other one matters.
pub fn is_admin(permissions: &Permissions) -> bool {
    permissions.allows("acl", Some("setuser"))
}

/// Whether a selector may write every key if `to_write` is set, and otherwise whether it may read every key.
fn has_all_keys(selector: &AclSelector, to_write: bool) -> bool {
    selector.all_keys || selector.key_patterns(to_write).any(is_only_wildcards)
}

/// Whether a pattern is like `*` or `?*`, and so matches practically every key.
fn is_only_wildcards(pattern: &[u8]) -> bool {
    pattern.iter().all(|byte| b"*?".contains(byte)) && pattern.contains(&b'*')
}

fn has_command_in(selector: &AclSelector, category: &str) -> bool {
    let mut newest = selector.commands().filter_map(|command| command.revisions.last());
    newest.any(|facts| facts.categories.contains(&category))
}

/// Whether a user can only use harmless commands, such as `+ping` or `+client|setname`.
pub fn is_harmless(permissions: &Permissions) -> bool {
    const SENSITIVE_CATEGORIES: [&str; 6] = ["read", "write", "admin", "dangerous", "pubsub", "scripting"];
    // Monitoring uses these without a login. They change nothing and show no data.
    const MONITORING_COMMANDS: [&str; 4] = ["info", "role", "cluster|info", "lastsave"];
    permissions.all_selectors().flat_map(AclSelector::commands).all(|command| {
        let newest = command.revisions.last();
        let is_sensitive = newest.is_some_and(|facts| {
            facts.categories.iter().any(|category| SENSITIVE_CATEGORIES.contains(category))
        });
        !is_sensitive || MONITORING_COMMANDS.contains(&command.name)
    })
}

#[cfg(test)]
mod tests {
    use cachewright_servers::catalog::Engine;
    use cachewright_servers::text::acl::read_rules;

    use super::*;
    use crate::users::evaluate_rules;

    #[test]
    fn a_login_leads_to_what_one_selector_allows() {
        let cases: [(&str, &[Power]); 8] = [
            ("~web:* &web:* +@read +@write +@pubsub -@dangerous", &[]),
            ("%R~* +get +set", &[Power::ReadAllKeys]),
            ("~?* +del", &[Power::WriteAllKeys]),
            ("~web:* +flushdb +config|get", &[Power::ReadPasswords, Power::WriteAllKeys]),
            ("&* +publish", &[Power::ForgeHellos]),
            // This pattern also matches `__sentinel__:hello`.
            ("&_*o +publish", &[Power::ForgeHellos]),
            ("&* +subscribe (&web:* +publish)", &[]),
            ("~* &* +@all", Power::VARIANTS),
        ];
        for (rules, expected) in cases {
            let read = read_rules(rules).without_spans();
            let channels_open = false;
            let permissions = evaluate_rules(&read, Engine::Redis, "7.2.6".parse().unwrap(), channels_open);
            assert_eq!(Vec::from_iter(powers(&permissions, true)), expected, "{rules}");
            // On a server that no sentinel monitors, hello messages have no effect.
            assert!(!powers(&permissions, false).contains(&Power::ForgeHellos));
        }
    }
}
