//! The rule `peers-lack-rights`.

use super::undone_rule;
use crate::check::access::{
    DEFAULT_USER, format_acl_rule, has_invalid_auth_settings, has_unmanaged_users, short_list,
};
use crate::check::rule;
use crate::diagnostic::{At, Diagnostic, Diagnostics, Span};
use crate::model::users::Rights;
use crate::model::{Assigned, Deployment, Model, Topology, User};
use crate::servers::catalog::{Engine, Version};
use crate::servers::text::acl::AclRule;
use crate::servers::value::Value;

rule!("peers-lack-rights", group: Security, level: Error, enabled: ByDefault, needs: Topology);

/// A command that a peer needs, with its subcommand.
type Need = (&'static str, Option<&'static str>);

/// Without any of these, replication does not work, or sentinels do not find the replicas.
const REPLICA: [Need; 2] = [("psync", None), ("replconf", None)];

/// Without any of these, sentinels do not find the servers or each other, or cannot fail over.
const SENTINEL: [Need; 8] = [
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
const HELLO: &str = "__sentinel__:hello";

/// Replicas or sentinels that log in to the servers of a deployment.
struct Peer<'m> {
    /// With the verb: "the replicas of `s` log".
    who: String,
    /// The user they log in as, and where it is set.
    user: At<&'m str>,
    needs: &'static [Need],
    hello: bool,
    /// How to let cachewright add the rights.
    help: String,
}

fn check(model: &Model, findings: &mut Diagnostics) {
    for deployment in model.deployments.iter().filter(|deployment| !has_invalid_auth_settings(deployment)) {
        findings.extend(peers(model, deployment).filter_map(|peer| lacks(deployment, &peer)));
    }
}

/// The peers that log in to the servers of a deployment, as far as their users are known.
fn peers<'m>(model: &'m Model, deployment: &'m Deployment) -> impl Iterator<Item = Peer<'m>> {
    let by_hand = deployment.nodes.iter().any(|node| has_unmanaged_users(deployment, node));
    let known = !matches!(deployment.topology, Topology::Standalone) && !by_hand;
    let both = known.then(|| [replicas(deployment), sentinels(model, deployment)]);
    both.into_iter().flatten().flatten()
}

/// Whether this rule reports that a user lacks a command that one of its rules allows and a later one revokes.
pub(super) fn is_reported(model: &Model, deployment: &Deployment, user: &User, rule: &AclRule) -> bool {
    let AclRule::Command { allow: true, name, sub } = rule else { return false };
    let rights = deployment.rights(user);
    let is_it = |(needed, needed_sub): &Need| {
        name == needed && (sub.is_none() || sub.as_deref() == *needed_sub) && !rights.may(needed, *needed_sub)
    };
    let mut its = peers(model, deployment).filter(|peer| peer.user.value == user.name.value);
    rights.enabled && its.any(|peer| peer.needs.iter().any(is_it))
}

fn replicas(deployment: &Deployment) -> Option<Peer<'_>> {
    if deployment.nodes.len() < 2 || deployment.invalid.iter().any(|name| name.ends_with("user")) {
        return None;
    }
    let name = &deployment.name.value;
    let written = |name: &str| deployment.nodes.iter().find_map(|node| deployment.setting(node, name));
    let password = written("masterauth").or_else(|| written("primaryauth"))?;
    let user = written("masteruser").or_else(|| written("primaryuser"));
    let user = match user.map(|setting| (&setting.value, setting.origin.span())) {
        Some((Assigned::Value(Value::Text(text)), Some(span))) if !text.is_empty() => {
            At::new(std::str::from_utf8(text).ok()?, span)
        }
        Some((Assigned::Value(Value::Text(text)), _)) if !text.is_empty() => return None,
        _ => At::new(DEFAULT_USER, password.origin.span()?),
    };
    Some(Peer {
        who: format!("the replicas of `{name}` log"),
        user,
        needs: &REPLICA,
        hello: false,
        help: "name it in `replication = { user = …, password = … }` and leave out its `rules`: cachewright adds them"
            .to_owned(),
    })
}

fn sentinels<'m>(model: &'m Model, deployment: &'m Deployment) -> Option<Peer<'m>> {
    let Topology::Sentinel { watch, .. } = &deployment.topology else { return None };
    let set = model.sentinels.iter().find(|set| set.name.value == watch.set.value)?;
    if set.invalid.iter().any(|name| name.starts_with("auth")) {
        return None;
    }
    let written = |option: &str| watch.settings.get(option);
    let by_hand =
        written("auth-user").and_then(|setting| Some(At::new(setting.text()?, setting.origin.span()?)));
    let named = || {
        let auth = set.auth.as_ref()?;
        let default = At::new(DEFAULT_USER, auth.password.span);
        Some(auth.user.as_ref().map_or(default, |user| At::new(user.value.as_str(), user.span)))
    };
    let password = || Some(At::new(DEFAULT_USER, written("auth-pass")?.origin.span()?));
    Some(Peer {
        who: format!("the sentinels `{}` log", set.name.value),
        user: by_hand.or_else(named).or_else(password)?,
        needs: &SENTINEL,
        hello: true,
        help: format!(
            "name it in `auth = {{ user = …, password = … }}` of `[sentinels.{}]` and leave out its `rules`: cachewright adds them",
            set.name.value
        ),
    })
}

fn lacks(deployment: &Deployment, peer: &Peer<'_>) -> Option<Diagnostic> {
    let Peer { who, user: At { value: name, span }, needs, hello, help } = peer;
    let finding = |title: String, place: Span, because: &str| {
        let finding = Diagnostic::new(RULE, *span, title).of(&deployment.name);
        if place == *span { finding } else { finding.related(place, because) }
    };
    let Some(user) = deployment.users.iter().find(|user| user.name.value == **name) else {
        // The built-in default user has all rights.
        return (*name != DEFAULT_USER).then(|| {
            let title = format!("{who} in as `{name}`, which does not exist");
            finding(title, *span, "").help(help).note("the login fails: \"WRONGPASS …\"")
        });
    };
    // Another rule reports a default user that is off because others are declared.
    if !user.complete || (user.derived.is_some() && user.name.value == DEFAULT_USER) {
        return None;
    }
    let rights = deployment.rights(user);
    if !rights.enabled {
        let title = format!("{who} in as `{name}`, which is disabled");
        let declared = deployment.spec.users.get(name).and_then(|spec| Some(spec.value.enabled?.span));
        return Some(
            finding(title, declared.unwrap_or(user.name.span), "it is disabled here")
                .help(format!("remove `enabled = false` of `{name}`, or let them log in as another user"))
                .note("the login fails: \"WRONGPASS invalid username-password pair or user is disabled.\""),
        );
    }
    let mut missing: Vec<String> = needs
        .iter()
        .filter(|(name, sub)| !rights.may(name, *sub))
        .map(|(name, sub)| sub.map_or_else(|| format!("+{name}"), |sub| format!("+{name}|{sub}")))
        .collect();
    if *hello && has_channels(deployment) && !has_hello(rights) {
        missing.push(format!("&{HELLO}"));
    }
    if missing.is_empty() {
        return None;
    }
    let title = format!("{who} in as `{name}`, which lacks {}", short_list(&missing));
    let note = if *hello {
        "servers start anyway, but there is no failover when you need it"
    } else {
        "servers start anyway, but without `psync` replicas stay empty, and without `replconf` no sentinel finds them"
    };
    let undoing = undoing(deployment, user, needs);
    let finding = match undoing {
        Some(by) => finding(title, by.span, &format!("`{}` revokes them", format_acl_rule(&by.value))),
        None => finding(title, rules_of(deployment, user), "these are its rights"),
    };
    let place = if undoing.is_some() { "after that" } else { "to its rules" };
    Some(finding.help(help).help(format!("or add `{}` {place}", missing.join(" "))).note(note))
}

/// The rule that revokes a needed command which another rule allows.
fn undoing<'m>(deployment: &Deployment, user: &'m User, needs: &[Need]) -> Option<&'m At<AclRule>> {
    let gives = |rule: &AclRule| match rule {
        AclRule::Command { allow: true, name, .. } => needs.iter().any(|(needed, _)| name == needed),
        _ => false,
    };
    let at = (0..user.rules.len()).filter(|at| gives(&user.rules[*at].value));
    at.filter_map(|at| undone_rule::undoes(deployment, user, at)).map(|by| &user.rules[by]).next()
}

fn rules_of(deployment: &Deployment, user: &User) -> Span {
    let spec = deployment.spec.users.get(&user.name);
    spec.and_then(|spec| spec.value.rules.as_ref()).map_or(user.name.span, |rules| rules.span)
}

/// ACLs cover channels since 6.2.
fn has_channels(deployment: &Deployment) -> bool {
    deployment.target.engine == Engine::Valkey || deployment.target.versions.first >= Version::new(6, 2, 0)
}

/// Whether the user has the channel of the sentinels. Patterns other than a prefix with a star are assumed to match.
fn has_hello(rights: &Rights) -> bool {
    let matches = |pattern: &Vec<u8>| {
        let text = String::from_utf8_lossy(pattern).into_owned();
        match text.strip_suffix('*') {
            Some(start) if !start.contains(['*', '?', '[', '\\']) => HELLO.starts_with(start),
            _ if text.contains(['*', '?', '[', '\\']) => true,
            _ => text == HELLO,
        }
    };
    rights.all().any(|access| access.all_channels || access.channels.iter().any(matches))
}

#[cfg(test)]
mod tests {
    use crate::testing::{diagnose, rule_names};

    const NONE: [&str; 0] = [];
    const LACKS: [&str; 1] = ["peers-lack-rights"];

    fn spec(set: &str, rest: &str, table: &str) -> String {
        format!(
            "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\nb = {{ address = \"127.0.0.2\" }}\n\
             c = {{ address = \"127.0.0.3\" }}\n[sentinels.m]\nversion = \"7.2\"\nhosts = [\"a\", \"b\", \"c\"]\n{set}\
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
    fn derived_rights_are_enough() {
        assert_eq!(rule_names(&spec(AUTH, LOGIN, "")), NONE);
        assert_eq!(rule_names(&spec(AUTH, &format!("{LOGIN}{}", user("app", "~* +get")), "")), NONE);
        assert_eq!(rule_names(&spec("", "", "")), NONE);
        let one = "replication = { password = { env = \"R\" } }\n";
        assert_eq!(rule_names(&spec("auth = { password = { env = \"R\" } }\n", one, "")), NONE);
    }

    #[test]
    fn users_by_hand_need_everything() {
        let hand = "config.masteruser = \"hand\"\nconfig.masterauth = { env = \"U_hand\" }\n";
        let of = |rules: &str| rule_names(&spec(AUTH, &format!("{hand}{}", user("hand", rules)), ""));
        assert_eq!(of("+psync +replconf +ping"), NONE);
        assert_eq!(of("+@all"), NONE);
        assert_eq!(of("~* +@all -@dangerous"), LACKS);
        assert_eq!(of("+psync +ping"), LACKS);
        assert_eq!(rule_names(&spec(AUTH, &format!("{hand}{}", user("app", "~* +get")), "")), LACKS);
    }

    #[test]
    fn rights_that_a_later_rule_revokes_are_reported_once() {
        let hand = "config.masteruser = \"hand\"\nconfig.masterauth = { env = \"U_hand\" }\n";
        let of = |rules: &str| diagnose(&spec(AUTH, &format!("{hand}{}", user("hand", rules)), ""));
        let found = of("+psync +replconf +ping -@dangerous");
        assert_eq!(found.len(), 1, "{found:?}");
        assert_eq!(
            found[0].title,
            "the replicas of `s` log in as `hand`, which lacks `+psync` and `+replconf`"
        );
        assert_eq!(found[0].related[0].label, "`-@dangerous` revokes them");
        // `undone-rule` still reports what no peer needs.
        let codes: Vec<_> = of("+psync +replconf +info -@dangerous").iter().map(|f| f.rule.name).collect();
        assert_eq!(codes, ["peers-lack-rights", "undone-rule"]);
    }

    #[test]
    fn sentinels_by_hand_need_everything() {
        let table = ", auth-user = \"hand\", auth-pass = { env = \"U_hand\" }";
        let of = |rules: &str| rule_names(&spec("", &format!("{LOGIN}{}", user("hand", rules)), table));
        let enough = "+multi +exec +info +ping +publish +subscribe +slaveof +client|kill +config|rewrite";
        assert_eq!(of(&format!("&* {enough}")), NONE);
        assert_eq!(of(&format!("&__sentinel__:* {enough}")), NONE);
        assert_eq!(of(&format!("&other:* {enough}")), LACKS);
        assert_eq!(of("~* &* +@all -@dangerous"), LACKS);
        let found = diagnose(&spec("", &format!("{LOGIN}{}", user("hand", "~* +@all")), table));
        assert_eq!(found.len(), 1);
        assert_eq!(found[0].title, "the sentinels `m` log in as `hand`, which lacks `&__sentinel__:hello`");
    }

    #[test]
    fn a_disabled_user_cannot_log_in() {
        assert_eq!(rule_names(&spec(AUTH, &format!("{LOGIN}users.r.enabled = false\n"), "")), LACKS);
        let default = "replication = { password = { env = \"D\" } }\n\
                       users.default = { passwords = { env = \"D\" }, rules = \"~* +@read\" }\n";
        assert_eq!(rule_names(&spec(AUTH, default, "")), LACKS);
    }

    #[test]
    fn rules_of_a_derived_user_are_reported_once() {
        let found = rule_names(&spec(AUTH, &format!("{LOGIN}{}", user("r", "+ping")), ""));
        assert_eq!(found, ["derived-by-hand"]);
    }
}
