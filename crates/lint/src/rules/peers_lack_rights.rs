//! Detects replicas and sentinels that log in as a user who is missing, disabled or lacks the permissions they need.

use cachewright_diagnostic::{Diagnostic, Diagnostics, Location, Span, Spanned};
use cachewright_model::peers::{Link, LinkKind};
use cachewright_model::users::{DEFAULT_USER, Permissions};
use cachewright_model::{Deployment, Model, SettingValue, Topology, User};
use cachewright_servers::catalog::{Engine, Version};
use cachewright_servers::text::acl::AclRule;
use cachewright_servers::value::Value;

use super::undone_rule;
use crate::access::{
    Authentication, abbreviated_quoted_list, authentication, format_acl_rule, has_invalid_peer_password,
    has_invalid_users, has_unmanaged_users,
};
use crate::rule;

rule!("peers-lack-rights", group: Security, level: Error, enabled: ByDefault, checks: [check_links => Links, check_deployments => SharedLogins]);

/// A command that a peer needs, with its subcommand.
type RequiredCommand = (&'static str, Option<&'static str>);

/// If any of these is missing, replication does not work, or sentinels do not find the replicas.
const REPLICA_COMMANDS: [RequiredCommand; 2] = [("psync", None), ("replconf", None)];

/// If any of these is missing, sentinels do not find the servers or each other, or cannot fail over.
const SENTINEL_COMMANDS: [RequiredCommand; 8] = [
    ("info", None),
    ("ping", None),
    ("publish", None),
    ("subscribe", None),
    ("exec", None),
    ("slaveof", None),
    ("client", Some("kill")),
    ("config", Some("rewrite")),
];

/// The channel on which the sentinels of a primary find each other (sentinel.c).
const HELLO_CHANNEL: &str = "__sentinel__:hello";

/// Replicas or sentinels that log in to the servers of a deployment.
struct PeerLogin<'m> {
    /// The start of a message, such as "the replicas of `s` log". Callers continue it with "in as" and the user name.
    message_prefix: String,
    /// The user they log in as, and where it is set.
    user: Spanned<&'m str>,
    required_commands: &'static [RequiredCommand],
    needs_hello_channel: bool,
    /// Help text that explains how to have cachewright generate the user's ACL rules. `None` if it does not generate them.
    help: Option<String>,
}

fn check_links(model: &Model, diagnostics: &mut Diagnostics) {
    diagnostics.extend(model.peers.links().filter_map(|link| check_link(&link)));
}

fn check_deployments(model: &Model, diagnostics: &mut Diagnostics) {
    for deployment in model
        .servers()
        .filter(|deployment| !has_invalid_users(deployment) && !has_invalid_peer_password(deployment))
    {
        diagnostics
            .extend(logins_of_peers(model, deployment).filter_map(|peer| check_login(deployment, &peer)));
    }
}

/// The peers that log in to the servers of a deployment, as far as their users are known.
fn logins_of_peers<'m>(model: &'m Model, deployment: &'m Deployment) -> impl Iterator<Item = PeerLogin<'m>> {
    let unmanaged_users = deployment.nodes.iter().any(|node| has_unmanaged_users(deployment, node));
    let has_known_peers = !deployment.is_standalone() && !unmanaged_users;
    let mut logins = Vec::new();
    if has_known_peers {
        logins.extend(login_of_replicas(deployment));
        logins.extend(login_of_sentinels(model, deployment));
    }
    logins.into_iter()
}

/// Whether the ACL rule `rule` grants a command that replicas or sentinels need, and a later ACL rule revokes it.
/// `peers-lack-rights` reports that case, so `undone-rule` skips it.
pub(super) fn is_revoked_peer_command(
    model: &Model,
    deployment: &Deployment,
    user: &User,
    rule: &AclRule,
) -> bool {
    let AclRule::Command { allow: true, name, sub } = rule else { return false };
    let permissions = deployment.permissions(user);
    let is_revoked = |(needed, needed_sub): &RequiredCommand| {
        name == needed
            && (sub.is_none() || sub.as_deref() == *needed_sub)
            && !permissions.allows(needed, *needed_sub)
    };
    let mut logins = logins_of_peers(model, deployment).filter(|peer| peer.user.value == user.name.value);
    permissions.enabled && logins.any(|peer| peer.required_commands.iter().any(is_revoked))
}

fn login_of_replicas(deployment: &Deployment) -> Option<PeerLogin<'_>> {
    if deployment.nodes.len() < 2 || deployment.invalid_settings.iter().any(|name| name.ends_with("user")) {
        return None;
    }
    let name = &deployment.name.value;
    let lookup = |name: &str| deployment.nodes.iter().find_map(|node| deployment.setting(node, name));
    let password = lookup("masterauth").or_else(|| lookup("primaryauth"))?;
    let user = lookup("masteruser").or_else(|| lookup("primaryuser"));
    let user = match user.map(|setting| (&setting.value, setting.origin.span())) {
        Some((SettingValue::Value(Value::Text(text)), Some(span))) if !text.is_empty() => {
            Spanned::new(std::str::from_utf8(text).ok()?, span)
        }
        Some((SettingValue::Value(Value::Text(text)), _)) if !text.is_empty() => return None,
        _ => Spanned::new(DEFAULT_USER, password.origin.span()?),
    };
    Some(PeerLogin {
        message_prefix: format!("the replicas of `{name}` log"),
        user,
        required_commands: &REPLICA_COMMANDS,
        needs_hello_channel: false,
        help: Some("name it in `replication = { user = …, password = … }` and leave out its `rules`: cachewright adds them"
            .to_owned()),
    })
}

fn login_of_sentinels<'m>(model: &'m Model, deployment: &'m Deployment) -> Option<PeerLogin<'m>> {
    let Topology::Sentinel { monitor, .. } = &deployment.topology else { return None };
    let sentinel_set = model.sentinel_set(&monitor.sentinel_set)?;
    if sentinel_set.invalid_settings.iter().any(|name| name.starts_with("auth")) {
        return None;
    }
    let lookup = |option: &str| monitor.settings.get(option);
    let explicit = lookup("auth-user")
        .and_then(|setting| Some(Spanned::new(setting.first_arg()?, setting.origin.span()?)));
    let from_auth = || {
        let auth = sentinel_set.auth.as_ref()?;
        let default_login = Spanned::new(DEFAULT_USER, auth.password.span);
        Some(auth.user.as_ref().map_or(default_login, |user| Spanned::new(user.value.as_str(), user.span)))
    };
    let password = || Some(Spanned::new(DEFAULT_USER, lookup("auth-pass")?.origin.span()?));
    Some(PeerLogin {
        message_prefix: format!("the sentinels `{}` log", sentinel_set.name.value),
        user: explicit.or_else(from_auth).or_else(password)?,
        required_commands: &SENTINEL_COMMANDS,
        needs_hello_channel: true,
        help: Some(format!(
            "name it in `auth = {{ user = …, password = … }}` of `[sentinels.{}]` and leave out its `rules`: cachewright adds them",
            sentinel_set.name.value
        )),
    })
}

fn check_login(deployment: &Deployment, peer: &PeerLogin<'_>) -> Option<Diagnostic> {
    let PeerLogin {
        message_prefix: subject,
        user: Spanned { value: name, span },
        required_commands,
        needs_hello_channel,
        help,
    } = peer;
    let diagnostic = |title: String, related: Span, label: &str| {
        let diagnostic = Diagnostic::new(RULE, *span, title).owned_by(&deployment.name);
        if related == *span { diagnostic } else { diagnostic.related(related, label) }
    };
    let Some(user) = deployment.users.iter().find(|user| user.name.value == **name) else {
        // The built-in default user has all permissions.
        if *name == DEFAULT_USER {
            return None;
        }
        let title = format!("{subject} in as `{name}`, which does not exist");
        return Some(
            diagnostic(title, *span, "")
                .help(help.as_deref().unwrap_or("declare the user on every server"))
                .note("the login fails: \"WRONGPASS …\""),
        );
    };
    // Another rule reports a default user that is off because others are declared.
    if !user.rules_valid || (user.derived_from.is_some() && user.name.value == DEFAULT_USER) {
        return None;
    }
    let permissions = deployment.permissions(user);
    if !permissions.enabled {
        let title = format!("{subject} in as `{name}`, which is disabled");
        let enable = if help.is_some() { "remove `enabled = false` of" } else { "add `on` to the rules of" };
        let declared = user.rules.first().filter(|rule| rule.value == AclRule::Off).map(|rule| rule.span);
        return Some(
            diagnostic(title, declared.unwrap_or(user.name.span), "it is disabled here")
                .help(format!("{enable} `{name}`, or let them log in as another user"))
                .note("the login fails: \"WRONGPASS invalid username-password pair or user is disabled.\""),
        );
    }

    let mut missing: Vec<String> = required_commands
        .iter()
        .filter(|(name, sub)| !permissions.allows(name, *sub))
        .map(|(name, sub)| sub.map_or_else(|| format!("+{name}"), |sub| format!("+{name}|{sub}")))
        .collect();
    if *needs_hello_channel && supports_channel_acls(deployment) && !allows_hello_channel(permissions) {
        missing.push(format!("&{HELLO_CHANNEL}"));
    }
    if missing.is_empty() {
        return None;
    }
    let title = format!("{subject} in as `{name}`, which lacks {}", abbreviated_quoted_list(&missing));
    let note = if *needs_hello_channel {
        "servers start anyway, but there is no failover when you need it"
    } else {
        "servers start anyway, but without `psync` replicas stay empty, and without `replconf` no sentinel finds them"
    };
    let revoked_by = revoking_rule(deployment, user, required_commands);
    let diagnostic = match revoked_by {
        Some(revoking) => {
            diagnostic(title, revoking.span, &format!("`{}` revokes them", format_acl_rule(&revoking.value)))
        }
        None => diagnostic(title, rules_span(deployment, user), "these are its rights"),
    };
    let position = if revoked_by.is_some() { "after that" } else { "to its rules" };
    let add = format!("add `{}` {position}", missing.join(" "));
    let diagnostic = match help {
        Some(help) => diagnostic.help(help).help(format!("or {add}")),
        None => diagnostic.help(add),
    };
    Some(diagnostic.note(note))
}

/// The rule that revokes a needed command which another rule allows.
fn revoking_rule<'m>(
    deployment: &Deployment,
    user: &'m User,
    required_commands: &[RequiredCommand],
) -> Option<&'m Spanned<AclRule>> {
    let grants = |rule: &AclRule| match rule {
        AclRule::Command { allow: true, name, .. } => {
            required_commands.iter().any(|(needed, _)| name == needed)
        }
        _ => false,
    };
    let granting = (0..user.rules.len()).filter(|index| grants(&user.rules[*index].value));
    granting
        .filter_map(|index| undone_rule::cancelling_rule(deployment, user, index))
        .map(|revoking| &user.rules[revoking])
        .next()
}

fn rules_span(deployment: &Deployment, user: &User) -> Span {
    let spec = deployment.spec.users.get(&user.name);
    spec.and_then(|spec| spec.value.rules.as_ref()).map_or(user.name.span, |rules| rules.span)
}

/// ACLs cover channels since 6.2.
fn supports_channel_acls(deployment: &Deployment) -> bool {
    deployment.target.engine == Engine::Valkey || deployment.target.versions.first >= Version::new(6, 2, 0)
}

/// Whether the user may access `__sentinel__:hello`. Globs more complex than `prefix*` are assumed to match it.
fn allows_hello_channel(permissions: &Permissions) -> bool {
    let matches = |pattern: &Vec<u8>| {
        let text = String::from_utf8_lossy(pattern).into_owned();
        match text.strip_suffix('*') {
            Some(prefix) if !prefix.contains(['*', '?', '[', '\\']) => HELLO_CHANNEL.starts_with(prefix),
            _ if text.contains(['*', '?', '[', '\\']) => true,
            _ => text == HELLO_CHANNEL,
        }
    };
    permissions.all_selectors().any(|selector| selector.all_channels || selector.channels.iter().any(matches))
}

/// The same for a connection between two existing servers.
fn check_link(link: &Link<'_>) -> Option<Diagnostic> {
    let (server, credentials) = (&link.server.deployment, link.credentials()?);
    let is_open = authentication(server, link.server.node()) == Authentication::NotRequired;
    let user = match credentials.password {
        Some(password) => credentials.user.unwrap_or(Spanned::new(DEFAULT_USER, password.origin.span()?)),
        None if is_open => Spanned::new(DEFAULT_USER, link.span),
        // `peers-locked-out` reports the missing password.
        None => return None,
    };
    let required_commands: &[RequiredCommand] = match link.kind {
        LinkKind::Replication | LinkKind::FutureReplication => &REPLICA_COMMANDS,
        // After a failed login, a sentinel goes on as the default user.
        _ if is_open && server.user(user.value).is_none() => return None,
        LinkKind::Monitoring(_) => &SENTINEL_COMMANDS,
        LinkKind::Voting { .. } => &[],
    };
    if has_invalid_users(server) || link.server.is_unknown("acl-pubsub-default") {
        return None;
    }
    let login = PeerLogin {
        message_prefix: format!("on `{}`, `{}` logs", link.server.name.value, link.client.name.value),
        user,
        required_commands,
        needs_hello_channel: matches!(link.kind, LinkKind::Monitoring(_)),
        help: None,
    };
    let mut diagnostic = Diagnostic { owner: None, ..check_login(server, &login)? };
    // The line to change is the user's.
    if let Some(rules) = diagnostic.related.pop() {
        diagnostic.location = Location::Span(rules.span);
        diagnostic = diagnostic.related(user.span, "the login");
    }
    Some(diagnostic)
}

#[cfg(test)]
mod tests {
    use crate::testing::{diagnose, rule_names};

    const NONE: [&str; 0] = [];
    const LACKS: [&str; 1] = ["peers-lack-rights"];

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
        format!("users.{name} = {{ passwords = {{ env = \"U_{name}\" }}, rules = \"{rules}\" }}\n")
    }

    #[test]
    fn derived_permissions_are_enough() {
        assert_eq!(rule_names(&spec(AUTH, LOGIN, "")), NONE);
        assert_eq!(rule_names(&spec(AUTH, &format!("{LOGIN}{}", user("app", "~* +get")), "")), NONE);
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
        assert_eq!(check("~* +@all -@dangerous"), LACKS);
        assert_eq!(check("+psync +ping"), LACKS);
        assert_eq!(rule_names(&spec(AUTH, &format!("{explicit}{}", user("app", "~* +get")), "")), LACKS);
    }

    #[test]
    fn revoked_permissions_are_reported_once() {
        let explicit = "config.masteruser = \"hand\"\nconfig.masterauth = { env = \"U_hand\" }\n";
        let check = |rules: &str| diagnose(&spec(AUTH, &format!("{explicit}{}", user("hand", rules)), ""));
        let found = check("+psync +replconf +ping -@dangerous");
        assert_eq!(found.len(), 1, "{found:?}");
        assert_eq!(
            found[0].title,
            "the replicas of `s` log in as `hand`, which lacks `+psync` and `+replconf`"
        );
        assert_eq!(found[0].related[0].label, "`-@dangerous` revokes them");
        // `undone-rule` still reports what no peer needs.
        let names: Vec<_> = check("+psync +replconf +info -@dangerous").iter().map(|f| f.rule.name).collect();
        assert_eq!(names, ["peers-lack-rights", "undone-rule"]);
    }

    #[test]
    fn an_explicit_sentinel_user_needs_every_command() {
        let table = ", auth-user = \"hand\", auth-pass = { env = \"U_hand\" }";
        let check = |rules: &str| rule_names(&spec("", &format!("{LOGIN}{}", user("hand", rules)), table));
        let enough = "+multi +exec +info +ping +publish +subscribe +slaveof +client|kill +config|rewrite";
        assert_eq!(check(&format!("&* {enough}")), NONE);
        assert_eq!(check(&format!("&__sentinel__:* {enough}")), NONE);
        assert_eq!(check(&format!("&other:* {enough}")), LACKS);
        assert_eq!(check("~* &* +@all -@dangerous"), LACKS);
        let found = diagnose(&spec("", &format!("{LOGIN}{}", user("hand", "~* +@all")), table));
        assert_eq!(found.len(), 1);
        assert_eq!(found[0].title, "the sentinels `m` log in as `hand`, which lacks `&__sentinel__:hello`");
    }

    #[test]
    fn a_disabled_user_cannot_log_in() {
        assert_eq!(rule_names(&spec(AUTH, &format!("{LOGIN}users.r.enabled = false\n"), "")), LACKS);
        let default_login = "replication = { password = { env = \"D\" } }\n\
                       users.default = { passwords = { env = \"D\" }, rules = \"~* +@read\" }\n";
        assert_eq!(rule_names(&spec(AUTH, default_login, "")), LACKS);
    }

    #[test]
    fn rules_of_a_derived_user_are_reported_once() {
        let found = rule_names(&spec(AUTH, &format!("{LOGIN}{}", user("r", "+ping")), ""));
        assert_eq!(found, ["derived-by-hand"]);
    }
}
