//! Detects a secret that two logins share, or that one user lists twice.

use std::collections::BTreeMap;

use cachewright_diagnostic::{Diagnostic, Span};
use cachewright_model::access::Power;
use cachewright_model::spec::UserPassword;
use cachewright_model::users::DEFAULT_USER;
use cachewright_model::{Derivation, ServerSet, User};
use cachewright_servers::names::REQUIREPASS;

use crate::access::has_invalid_users;
use crate::{Context, checks, rule};

rule!("same-password", group: Security, level: Warning, enabled: ByDefault, needs: Settings & Users);
checks!(Fleet(check));

/// The users that have each secret, and where.
type Owners<'a> = BTreeMap<&'a UserPassword, Vec<(&'a User, Span)>>;

fn check(cx: &Context<'_>) {
    cx.report_all(cx.fleet.sentinel_sets().filter_map(|set| check_sentinels(cx, set)));
    for deployment in cx.fleet.servers().filter(|deployment| !has_invalid_users(deployment)) {
        let mut earlier = Owners::new();
        for user in deployment.users.iter() {
            cx.report_all(check_duplicate(cx, deployment, user));
            // A user that is off cannot log in, so its passwords do not matter.
            if !user.permissions().enabled {
                continue;
            }
            cx.report_all(check_shared(cx, deployment, user, &earlier));
            for password in user.password_references() {
                earlier.entry(password.value).or_default().push((user, password.span));
            }
        }
    }
}

/// Reports a password of the sentinels' clients or observer with which a named user can change roles on their servers.
fn check_sentinels(cx: &Context<'_>, set: &ServerSet) -> Option<Diagnostic> {
    let of_clients =
        set.shared_settings.get(REQUIREPASS).and_then(|setting| setting.secret().zip(setting.origin.span()));
    let of_observer =
        set.users.iter().filter(|user| user.derived_from == Some(Derivation::Observer)).find_map(|user| {
            user.passwords.first().and_then(|password| Some((password.secret()?, password.span)))
        });
    for (deployment, ..) in cx.fleet.monitored_by(set) {
        let users = deployment.users.iter().filter(|user| user.name.value != DEFAULT_USER);
        for user in users.filter(|user| Power::ChangeRoles.is_given_by(user.permissions())) {
            for (secret, span) in of_clients.into_iter().chain(of_observer) {
                if let Some(other) = user.passwords.iter().find(|password| password.secret() == Some(secret))
                {
                    let title = format!("a limited login of {set} has the password of `{}`", user.name.value);
                    return Some(shared(cx, span, title, user, other.span).owned_by(set.owner()));
                }
            }
        }
    }
    None
}

/// Reports a secret that a user lists twice.
fn check_duplicate(cx: &Context<'_>, deployment: &ServerSet, user: &User) -> Option<Diagnostic> {
    let (index, duplicate) = user
        .passwords
        .iter()
        .enumerate()
        .find(|(index, password)| user.passwords[..*index].iter().any(|earlier| earlier == *password))?;
    let first = user.passwords[..index].iter().find(|earlier| *earlier == duplicate)?;
    let title = format!("two passwords of `{}` use the same secret", user.name.value);
    Some(
        cx.finding(duplicate.span, title)
            .related(first.span, "first used here")
            .help("write the secret of the other password, or remove this one")
            .owned_by(&deployment.name),
    )
}

/// Reports a secret that `user` shares with one of the `earlier` users, unless only servers and scripts log in
/// as either.
fn check_shared(
    cx: &Context<'_>,
    deployment: &ServerSet,
    user: &User,
    earlier: &Owners<'_>,
) -> Option<Diagnostic> {
    let (password, (other, other_span)) = user.password_references().find_map(|password| {
        let owners = earlier.get(password.value)?;
        let owner = owners.iter().find(|(other, _)| !is_internal(other) || !is_internal(user))?;
        Some((password, *owner))
    })?;
    let title = format!("`{}` and `{}` have the same password", other.name.value, user.name.value);
    Some(shared(cx, password.span, title, other, other_span).owned_by(&deployment.name))
}

fn is_internal(user: &User) -> bool {
    user.derived_from.is_some_and(|source| source != Derivation::Observer)
}

fn shared(cx: &Context<'_>, span: Span, title: String, other: &User, other_span: Span) -> Diagnostic {
    cx.finding(span, title)
        .related(other_span, format!("`{}` has it here", other.name.value))
        .help("give each user its own secret")
        .note("anyone who can log in as one can also log in as the other")
}

#[cfg(test)]
mod tests {
    use crate::testing::rule_names;

    fn check_replicated(rest: &str) -> Vec<&'static str> {
        rule_names(&format!(
            "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\nb = {{ address = \"127.0.0.2\" }}\n\
             [redis.s]\nversion = \"7.2\"\ntopology = \"replicated\"\ninitial-primary = \"a\"\nreplicas = [\"b\"]\n{rest}"
        ))
    }

    #[test]
    fn each_pair_is_reported_once() {
        let none: [&str; 0] = [];
        let user =
            |name: &str, env: &str| format!("users.{name} = {{ password = [{env}], rules = \"~* +get\" }}\n");
        let login = "replication = { user = \"r\", password = { env = \"R\" } }\n";
        let a = "{ env = \"A\" }";
        let b = "{ env = \"B\" }";
        let r = "{ env = \"R\" }";
        assert_eq!(check_replicated(&format!("{login}{}{}", user("one", a), user("two", b))), none);
        assert_eq!(
            check_replicated(&format!("{login}{}{}", user("one", a), user("two", a))),
            ["same-password"]
        );
        assert_eq!(
            check_replicated(&format!("{login}{}", user("one", &format!("{a}, {a}")))),
            ["same-password"]
        );
        assert_eq!(check_replicated(&format!("{login}{}", user("one", r))), ["same-password"]);
        let three = format!("{login}{}{}{}", user("one", a), user("two", a), user("three", a));
        assert_eq!(check_replicated(&three), ["same-password", "same-password"]);
        // The user is only declared to keep its old password.
        assert_eq!(check_replicated(&format!("{login}users.r = {{ password = [{b}] }}\n")), none);
    }
}
