//! Detects replicas and sentinels that log in as a user who is missing, disabled or lacks the permissions they need.
//!
//! A [`Link`] is a connection that one server or sentinel (its `client`) opens to another (its `server`). A
//! [`PeerLogin`] adds the user that the client logs in as, and the tasks for which that user needs commands. Wrong or
//! missing passwords are left to `peers-locked-out`.

use std::collections::BTreeSet;

use cachewright_diagnostic::{Diagnostic, Level, Span, Spanned};
use cachewright_model::access::{Authentication, HELLO_CHANNEL, authentication, has_unmanaged_users};
use cachewright_model::failover::{ObstacleKind, ObstacleRule, PeerCommand, PeerTask};
use cachewright_model::links::{Link, LinkKind, PeerCredentials};
use cachewright_model::users::{DEFAULT_USER, Permissions};
use cachewright_model::{Fleet, ServerSet, User};
use cachewright_servers::catalog::{Engine, Version};
use cachewright_servers::names::ACL_PUBSUB_DEFAULT;
use cachewright_servers::text::acl::AclRule;

use super::overridden_acl_rule;
use crate::access::{abbreviated_quoted_list, format_acl_rule, has_invalid_users};
use crate::{Context, checks, rule};

rule!("peers-lack-permissions", group: Security, level: Error, enabled: ByDefault, needs: Links);
checks!(Fleet(check));
inventory::submit!(ObstacleRule { rule: RULE, covers: |kind| matches!(kind, ObstacleKind::PeerPermission) });

/// The login of a replica or a sentinel at another node.
pub(super) struct PeerLogin<'m> {
    link: Link<'m>,
    /// The user that it logs in as, and where that is set.
    user: Spanned<&'m str>,
    /// What the client does on the server. Each task needs certain commands.
    tasks: &'static [PeerTask],
    /// Whether cachewright derived the login from the spec's `replication` or `auth`.
    is_derived: bool,
}

fn check(cx: &Context<'_>) {
    cx.report_all(peer_logins(cx.fleet).iter().filter_map(|item| check_login(cx, item)));
}

/// The logins whose users are known. Links that log in to the same users in the same way count once.
pub(super) fn peer_logins<'m>(fleet: &Fleet<'m>) -> Vec<PeerLogin<'m>> {
    let mut seen = BTreeSet::new();
    // The cluster bus has no login.
    let links = fleet.links_where(|kind| !matches!(kind, LinkKind::Cluster));
    let mut logins: Vec<PeerLogin<'_>> = links.into_iter().filter_map(PeerLogin::new).collect();
    logins.retain(|login| seen.insert((std::ptr::from_ref(login.server()), login.user.span, login.tasks)));
    logins
}

impl<'m> PeerLogin<'m> {
    /// `None` if the login or the server's users are unknown, or if there is no user to check.
    fn new(link: Link<'m>) -> Option<Self> {
        let PeerCredentials { user, password } = link.credentials()?;
        let server = link.server.set;
        let node = link.server.node;
        if has_invalid_users(server)
            || has_unmanaged_users(server, node)
            || link.server.is_unknown(ACL_PUBSUB_DEFAULT)
        {
            return None;
        }
        let is_open = authentication(server, node) == Authentication::NotRequired;
        let user = match password {
            Some(password) => user.unwrap_or(Spanned::new(DEFAULT_USER, password.origin)),
            None if is_open => Spanned::new(DEFAULT_USER, link.span),
            // `peers-locked-out` reports the missing password.
            None => return None,
        };
        let tasks: &[PeerTask] = match link.kind {
            kind if kind.is_replication() => &[PeerTask::Replicate],
            // After a failed login, a sentinel goes on as the default user.
            _ if is_open && server.user(user.value).is_none() => return None,
            LinkKind::Monitoring(_) => &PeerTask::OF_SENTINELS,
            _ => &[PeerTask::Vote],
        };
        let is_derived = password.is_some_and(|password| password.is_derived);
        Some(PeerLogin { link, user, tasks, is_derived })
    }

    fn server(&self) -> &'m ServerSet {
        self.link.server.set
    }

    /// Whether it needs a command that `rule` grants to its user, and that a later ACL rule revokes. `peers-lack-permissions`
    /// reports that case, so `overridden-acl-rule` skips it.
    pub(super) fn needs_revoked(&self, set: &ServerSet, user: &User, rule: &AclRule) -> bool {
        let AclRule::Command { allow: true, name, sub } = rule else { return false };
        let permissions = user.permissions();
        let is_same_user = std::ptr::eq(self.server(), set) && self.user.value == user.name.value;
        if !is_same_user || !permissions.enabled {
            return false;
        }
        let denied = self.denied_commands(permissions);
        denied.iter().any(|needed| name == needed.name && (sub.is_none() || sub.as_deref() == needed.sub))
    }

    fn denied_commands(&self, permissions: &Permissions) -> Vec<PeerCommand> {
        self.tasks.iter().flat_map(|task| task.denied_commands(permissions)).collect()
    }

    /// `problem` completes "logs in as `NAME`, which …".
    fn diagnostic(&self, cx: &Context<'_>, span: Span, problem: &str) -> Diagnostic {
        let Link { client, server, kind, .. } = self.link;
        // A link to itself stands for the nodes that have the same file.
        let is_itself = std::ptr::eq(client.node, server.node);
        let client = if is_itself { "another node".to_owned() } else { client.to_string() };
        let title = format!("on {server}, {client} logs in as `{}`, which {problem}", self.user.value);
        let mut diagnostic = Diagnostic { owner: server.owner(), ..cx.finding(span, title) };
        if span != self.user.span {
            diagnostic = diagnostic.related(self.user.span, "the login");
        }
        if matches!(kind, LinkKind::LikelyReplication) {
            diagnostic.level = Level::Warning;
        }
        diagnostic
    }

    /// How to have cachewright create the user.
    fn spec_help(&self) -> String {
        let sentinels = &self.link.client.declaration().value;
        let place = match self.link.kind {
            LinkKind::Voting { .. } => return "remove `sentinel-user`".to_owned(),
            LinkKind::Monitoring(_) => {
                format!("`auth = {{ user = …, password = … }}` of `[sentinels.{sentinels}]`")
            }
            _ => "`replication = { user = …, password = … }`".to_owned(),
        };
        format!("name a user in {place} and leave out its `rules`: cachewright adds them")
    }
}

/// Reports a user that does not exist, is disabled, or lacks commands or the sentinels' channel, in this order.
fn check_login(cx: &Context<'_>, login: &PeerLogin<'_>) -> Option<Diagnostic> {
    let set = login.server();
    let name = login.user.value;
    let Some(user) = set.user(name) else {
        // The built-in default user has all permissions.
        if name == DEFAULT_USER {
            return None;
        }
        return Some(
            login
                .diagnostic(cx, login.user.span, "does not exist")
                .help_for_files("declare the user on every server")
                .help_for_spec(login.spec_help())
                .note("the login fails: \"WRONGPASS …\""),
        );
    };
    if !user.rules_valid {
        return None;
    }
    let permissions = user.permissions();
    if !permissions.enabled {
        return check_disabled(cx, login, user);
    }

    let is_sentinel = matches!(login.link.kind, LinkKind::Monitoring(_));
    let denied = login.denied_commands(permissions);
    let mut missing: Vec<String> = denied.iter().map(PeerCommand::acl_rule).collect();
    if is_sentinel && supports_channel_acls(set) && !allows_hello_channel(permissions) {
        missing.push(format!("&{HELLO_CHANNEL}"));
    }
    if missing.is_empty() {
        return None;
    }
    let problem = format!("lacks {}", abbreviated_quoted_list(&missing));
    // `position` says where to add the missing rules. If a rule revokes them, they only work after that rule.
    let (diagnostic, position) = match revoking_rule(set, user, &denied) {
        Some(revoking) => {
            let label = format!("`{}` revokes them", format_acl_rule(&revoking.value));
            (login.diagnostic(cx, revoking.span, &problem).label(label), "after that")
        }
        None => (login.diagnostic(cx, user.rules_span, &problem), "to its rules"),
    };
    let note = if login.link.kind.is_replication() {
        "servers start anyway, but without `psync` replicas stay empty, and without `replconf` no sentinel finds them"
    } else {
        "servers start anyway, but a failover can fail when you need it"
    };
    Some(
        diagnostic
            .help(format!("add `{}` {position}", missing.join(" ")))
            .help_for_spec(format!("or {}", login.spec_help()))
            .note(note),
    )
}

/// Reports a login as a user that is off: either the default user, which cachewright turns off once a spec declares
/// users, or a user that was turned off by hand.
fn check_disabled(cx: &Context<'_>, login: &PeerLogin<'_>, user: &User) -> Option<Diagnostic> {
    let name = &user.name.value;
    let diagnostic = if name == DEFAULT_USER && user.derived_from.is_some() {
        // If the login is derived too, `cachewright-model` has already reported that it contradicts the declared users.
        if login.is_derived {
            return None;
        }
        login
            .diagnostic(cx, login.user.span, "is disabled")
            .related(user.name.span, "with users declared, the default user is off")
            .help(login.spec_help())
    } else {
        let declared = user.rules.first().filter(|rule| rule.value == AclRule::Off).map(|rule| rule.span);
        login
            .diagnostic(cx, declared.unwrap_or(user.name.span), "is disabled")
            .help_for_files(format!("add `on` to the rules of `{name}`, or let them log in as another user"))
            .help_for_spec(format!(
                "remove `enabled = false` of `{name}`, or let them log in as another user"
            ))
    };
    Some(
        diagnostic.note("the login fails: \"WRONGPASS invalid username-password pair or user is disabled.\""),
    )
}

/// The rule that revokes a needed command which another rule allows.
fn revoking_rule<'m>(
    set: &ServerSet,
    user: &'m User,
    denied: &[PeerCommand],
) -> Option<&'m Spanned<AclRule>> {
    for (index, rule) in user.rules.iter().enumerate() {
        if let AclRule::Command { allow: true, name, .. } = &rule.value
            && denied.iter().any(|needed| name == needed.name)
            && let Some(revoking) = overridden_acl_rule::cancelling_rule(set, user, index)
        {
            return Some(&user.rules[revoking]);
        }
    }
    None
}

/// ACLs cover channels since 6.2.
fn supports_channel_acls(set: &ServerSet) -> bool {
    set.target.engine == Engine::Valkey || set.target.versions.first >= Version::new(6, 2, 0)
}

/// Whether the user may access the channel on which sentinels find each other.
fn allows_hello_channel(permissions: &Permissions) -> bool {
    permissions.all_selectors().any(|selector| {
        selector.all_channels || selector.channels.iter().any(|pattern| may_match_hello_channel(pattern))
    })
}

/// Globs more complex than `prefix*` are assumed to match.
fn may_match_hello_channel(pattern: &[u8]) -> bool {
    const GLOB_CHARS: [char; 4] = ['*', '?', '[', '\\'];
    let pattern = String::from_utf8_lossy(pattern);
    match pattern.strip_suffix('*') {
        Some(prefix) if !prefix.contains(GLOB_CHARS) => HELLO_CHANNEL.starts_with(prefix),
        _ => pattern.contains(GLOB_CHARS) || pattern == HELLO_CHANNEL,
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::{diagnose, rule_names};

    const NONE: [&str; 0] = [];
    const LACKS: [&str; 1] = ["peers-lack-permissions"];

    /// A primary with two replicas and three sentinels. `sentinel_set` and `rest` are further lines for the tables of
    /// the sentinels and of the deployment. `table` continues the deployment's inline `sentinel` table.
    fn spec(sentinel_set: &str, rest: &str, table: &str) -> String {
        format!(
            "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\nb = {{ address = \"127.0.0.2\" }}\n\
             c = {{ address = \"127.0.0.3\" }}\n[sentinels.m]\nversion = \"7.2\"\nhosts = [\"a\", \"b\", \"c\"]\n{sentinel_set}\
             [redis.s]\nversion = \"7.2\"\ntopology = \"sentinel\"\ninitial-primary = \"a\"\nreplicas = [\"b\", \"c\"]\n\
             sentinel = {{ set = \"m\", quorum = 2{table} }}\n{rest}"
        )
    }

    const AUTH: &str = "auth = { user = \"watcher\", password = { env = \"S\" } }\n";
    const LOGIN: &str = "replication = { user = \"r\", password = { env = \"R\" } }\n";

    fn user(name: &str, rules: &str) -> String {
        format!("users.{name} = {{ password = {{ env = \"U_{name}\" }}, rules = \"{rules}\" }}\n")
    }

    #[test]
    fn derived_permissions_are_enough() {
        assert_eq!(rule_names(&spec(AUTH, LOGIN, "")), NONE);
        assert_eq!(rule_names(&spec(AUTH, &format!("{LOGIN}{}", user("app", "~* +get +role")), "")), NONE);
        assert_eq!(rule_names(&spec("", "", "")), NONE);
        let shared_password = "replication = { password = { env = \"R\" } }\n";
        assert_eq!(rule_names(&spec("auth = { password = { env = \"R\" } }\n", shared_password, "")), NONE);
    }

    #[test]
    fn an_explicit_replication_user_needs_every_command() {
        let explicit = "config.masteruser = \"hand\"\nconfig.masterauth = { env = \"U_hand\" }\n";
        let check = |rules: &str| rule_names(&spec(AUTH, &format!("{explicit}{}", user("hand", rules)), ""));
        assert_eq!(check("+psync +replconf +ping"), NONE);
        assert_eq!(check("+@all"), NONE);
        assert_eq!(check("~* +@all -@dangerous +role"), LACKS);
        assert_eq!(check("+psync +ping"), LACKS);
        assert_eq!(
            rule_names(&spec(AUTH, &format!("{explicit}{}", user("app", "~* +get +role")), "")),
            LACKS
        );
    }

    #[test]
    fn revoked_permissions_are_reported_once() {
        let explicit = "config.masteruser = \"hand\"\nconfig.masterauth = { env = \"U_hand\" }\n";
        let check = |rules: &str| diagnose(&spec(AUTH, &format!("{explicit}{}", user("hand", rules)), ""));
        let found = check("+psync +replconf +ping -@dangerous");
        assert_eq!(found.len(), 1, "{found:?}");
        assert_eq!(found[0].title, "on `s/a`, `s/b` logs in as `hand`, which lacks `+psync` and `+replconf`");
        assert_eq!(found[0].label.as_deref(), Some("`-@dangerous` revokes them"));
        // `overridden-acl-rule` still reports what no peer needs.
        let names: Vec<_> = check("+psync +replconf +info -@dangerous").iter().map(|f| f.rule.name).collect();
        assert_eq!(names, ["overridden-acl-rule", "peers-lack-permissions"]);
    }

    #[test]
    fn an_explicit_sentinel_user_needs_every_command() {
        let table = ", auth-user = \"hand\", auth-pass = { env = \"U_hand\" }";
        let check = |rules: &str| rule_names(&spec("", &format!("{LOGIN}{}", user("hand", rules)), table));
        let enough = "+multi +exec +info +ping +publish +subscribe +slaveof +client|kill +config|rewrite";
        assert_eq!(check(&format!("&* {enough}")), NONE);
        assert_eq!(check(&format!("&__sentinel__:* {enough}")), NONE);
        assert_eq!(check(&format!("&other:* {enough}")), LACKS);
        assert_eq!(check("~* &* +@all -@dangerous -publish +role"), LACKS);
        let found = diagnose(&spec("", &format!("{LOGIN}{}", user("hand", "~* +@all")), table));
        assert_eq!(found.len(), 1);
        assert_eq!(
            found[0].title,
            "on `s/a`, `sentinels-m/a` logs in as `hand`, which lacks `&__sentinel__:hello`"
        );
    }

    #[test]
    fn a_disabled_user_cannot_log_in() {
        assert_eq!(rule_names(&spec(AUTH, &format!("{LOGIN}users.r.enabled = false\n"), "")), LACKS);
        let default_login = "replication = { password = { env = \"D\" } }\n\
                       users.default = { password = { env = \"D\" }, rules = \"~* +@read +role\" }\n";
        assert_eq!(rule_names(&spec(AUTH, default_login, "")), LACKS);
        let by_hand = format!("config.masterauth = {{ env = \"D\" }}\n{}", user("app", "~* +get +role"));
        assert_eq!(rule_names(&spec(AUTH, &by_hand, "")), LACKS, "declared users turn the default user off");
    }

    #[test]
    fn rules_of_a_derived_user_are_reported_once() {
        let found = rule_names(&spec(AUTH, &format!("{LOGIN}{}", user("r", "+ping")), ""));
        assert_eq!(found, ["derived-setting-conflict"]);
    }
}
