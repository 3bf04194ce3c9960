//! Detects a privileged user's password that a limited user can read with `CONFIG GET`.
//!
//! `CONFIG GET` shows `masterauth` and `requirepass` in plain text. A *reader* is a user who may run it without being
//! an admin. The password is only reported if it belongs to a user who can do more than replicate.

use cachewright_diagnostic::Diagnostic;
use cachewright_model::access::{Power, is_admin};
use cachewright_model::spec::SecretRef;
use cachewright_model::users::{DEFAULT_USER, evaluate_rules};
use cachewright_model::{Origin, ServerSet, Setting, Topology, User, replication_rules};
use cachewright_servers::names::{MASTERAUTH, PRIMARYAUTH, REQUIREPASS};

use crate::access::has_invalid_users;
use crate::{Context, checks, rule};

rule!("readable-password", group: Security, level: Warning, enabled: ByDefault, needs: Intent);
checks!(Servers(check));

/// The settings that hold a user's password. `primaryauth` is Valkey's name for `masterauth`.
const PASSWORD_DIRECTIVES: [&str; 3] = [MASTERAUTH, PRIMARYAUTH, REQUIREPASS];

fn check(cx: &Context<'_>, set: &ServerSet) {
    if has_invalid_users(set) {
        return;
    }
    let readers: Vec<&User> = set.users.iter().filter(|user| is_limited_reader(user)).collect();
    let mut reported: Vec<&SecretRef> = Vec::new();
    for setting in PASSWORD_DIRECTIVES.iter().filter_map(|name| setting_on_any_node(set, name)) {
        let Some(password) = setting.secret() else { continue };
        let mut users = set.users.iter().filter(|user| has_password(user, password));
        let Some(user) = users.find(|user| exceeds_replication_permissions(set, user)) else {
            continue;
        };
        if !reported.contains(&password) {
            reported.push(password);
            // A reader that has this password itself learns nothing new.
            let others = readers.iter().filter(|reader| !has_password(reader, password));
            cx.report_all(others.filter_map(|reader| diagnostic(cx, reader, setting, user)));
        }
    }
}

/// Whether a user can read passwords with `CONFIG GET`, although it is not an admin.
fn is_limited_reader(user: &User) -> bool {
    let permissions = user.permissions();
    permissions.enabled
        && user.rules_valid
        && Power::ReadPasswords.is_given_by(permissions)
        && !is_admin(permissions)
}

fn setting_on_any_node<'m>(set: &'m ServerSet, name: &str) -> Option<&'m Setting> {
    set.nodes.iter().find_map(|node| node.config.setting(name))
}

fn has_password(user: &User, password: &SecretRef) -> bool {
    user.passwords.iter().any(|candidate| candidate.secret() == Some(password))
}

/// Whether the user may run a command that the user which cachewright generates for replication may not.
fn exceeds_replication_permissions(set: &ServerSet, user: &User) -> bool {
    let target = set.target;
    let version = set.target.versions.first;
    let in_cluster = matches!(set.topology, Topology::Cluster { .. });
    let rules = replication_rules(target.engine, version, in_cluster);
    // Only commands are compared, so the default for channels does not matter.
    let channels_open = false;
    let needed = evaluate_rules(&rules, target, version, channels_open);
    let granted = user.permissions();
    granted.enabled
        && granted.all_selectors().any(|selector| needed.root.missing_commands(selector).next().is_some())
}

/// The finding that `reader` can read the password of `user` from `setting`.
fn diagnostic(cx: &Context<'_>, reader: &User, setting: &Setting, user: &User) -> Option<Diagnostic> {
    // A running server does not show its platform, so this goes by the permissions.
    let is_only_for_replicas = setting.name != REQUIREPASS && !user.permissions().allows("get", None);
    let user = &user.name.value;
    let name = &reader.name.value;
    let title = format!("`{name}` can read the password of `{user}`, a user that can do more than replicate");
    let explicit = setting.name == REQUIREPASS && !matches!(setting.origin, Origin::Derived(..));
    let help = if explicit && user == DEFAULT_USER {
        "declare the user `default` with this password instead: servers then store only its hash"
    } else if is_only_for_replicas {
        "take `CONFIG GET` from the user that can read it. Or protect that user's password like an admin's, and write `lints.readable-password = \"allow\"`. In containers, the replication user needs its extra permissions for the switchover before a primary stops"
    } else {
        "give replicas their own user: `replication = { user = \"replica\", password = … }`"
    };
    Some(
        cx.finding(setting.origin.span()?, title)
            .related(
                reader.passwords.first().map_or(reader.name.span, |password| password.span),
                "anyone with this password can read the other one",
            )
            .help(help)
            .note(format!("`CONFIG GET {}` shows it in plain text", setting.name)),
    )
}

#[cfg(test)]
mod tests {
    use crate::testing::rule_names;

    #[test]
    fn passwords_for_replication_alone_may_be_read() {
        let check = |rest: &str| {
            rule_names(&format!(
                "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\nb = {{ address = \"127.0.0.2\" }}\n\
                 [redis.s]\nversion = \"7.2\"\ntopology = \"replicated\"\ninitial-primary = \"a\"\nreplicas = [\"b\"]\n{rest}"
            ))
        };
        let observer = "observer = { user = \"o\", password = { env = \"O\" } }\n";
        let dedicated = "replication = { user = \"r\", password = { env = \"R\" } }\n";
        let shared = "replication = { password = { env = \"R\" } }\n";
        let default_user_toml = "users.default = { password = { env = \"D\" }, rules = \"~* &* +@all\" }\n";
        let none: [&str; 0] = [];
        assert_eq!(check(&format!("{observer}{dedicated}{default_user_toml}")), none);
        assert_eq!(check(shared), none, "there is no observer");
        assert_eq!(
            check(&format!("{observer}{shared}")),
            ["readable-password"],
            "two settings, one password"
        );
        assert_eq!(
            check(&format!("{observer}{dedicated}config.requirepass = {{ env = \"P\" }}\n")),
            ["readable-password"]
        );
        let exporter = "users.metrics = { password.env = \"M\", rules = \"+info +config|get\" }\n";
        let password = "config.requirepass = { env = \"D\" }\n";
        assert!(
            check(&format!("{dedicated}{default_user_toml}{exporter}{password}"))
                .contains(&"readable-password")
        );
        let app = "users.app = { password = { env = \"A\" }, rules = \"~* &* +@all\" }\n";
        let explicit = "config.masteruser = \"app\"\nconfig.masterauth = { env = \"A\" }\n";
        assert_eq!(check(&format!("{observer}{explicit}{app}")), ["readable-password"]);
    }
}
