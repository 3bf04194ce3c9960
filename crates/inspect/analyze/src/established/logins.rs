//! Whether replicas, sentinels and clients could log in to a running server, and do their work there.
//!
//! Each check returns a [`Condition`]: `Ok` if it holds, and otherwise a [`Doubt`]. That is an obstacle which is
//! `certain()` or only `possible()`, or `Doubt::Unseen` if the data is missing. The *peers* of a server are its
//! replicas and sentinels, and an account is *open* if it needs no password.

use std::collections::BTreeSet;

use cachewright_diagnostic::{Help, quoted_list};
use cachewright_live::RequestError;
use cachewright_model::failover::{
    Condition, Doubt, Effect, Obstacle, ObstacleKind, PeerCommand, PeerTask, all, client_losses, is_client,
    whichever, works_with_keys,
};
use cachewright_model::users::{DEFAULT_USER, User, Users};
use cachewright_model::{ConfigValue, Setting, SettingKey};
use cachewright_servers::catalog::{Engine, sentinel};
use cachewright_servers::names::{
    MASTERAUTH, MASTERUSER, MIN_REPLICAS_TO_WRITE, RENAME_COMMAND, SENTINEL_USER,
};

use crate::{MeasuredNode, MeasuredSet};

const SAME_USERS: &str =
    "give all servers the same users, because ACL users are not replicated; `drift` shows the differences";

/// The ACL users of a server. Fails unless all of them could be read.
fn users<'n>(server: &'n MeasuredNode<'_>) -> Result<&'n Users, Doubt> {
    if let Ok(config) = server.last_reading.state.config()
        && config.users.incomplete_reason().is_none()
        && config.users.iter().all(|(_, account)| account.is_ok())
    {
        return Ok(&config.users);
    }
    Err(Doubt::Unseen(format!("the users of {} could not be read", server.full_name())))
}

/// `None` if the user does not exist on `server`, or if the users are unknown.
fn find_user<'n>(server: &'n MeasuredNode<'_>, name: &str) -> Option<&'n User> {
    users(server).ok()?.get(name)
}

fn is_writer(account: &User) -> bool {
    works_with_keys(account, "write")
}

/// Whether any user may write. True if the users are unknown.
pub(crate) fn has_writers(server: &MeasuredNode<'_>) -> bool {
    let Ok(users) = users(server) else { return true };
    users.iter().any(|(_, account)| account.is_ok_and(is_writer))
}

/// Whether a connection must log in before it can do anything. True if the users are unknown.
pub(super) fn needs_password(server: &MeasuredNode<'_>) -> bool {
    find_user(server, DEFAULT_USER).is_none_or(|account| !account.is_open())
}

/// A user that may write on a replica, and not on its primary. Someone has then changed it on one of them only.
pub(super) fn locked_out_writer<'a>(set: &MeasuredSet<'a>, primary: &MeasuredNode<'_>) -> Option<&'a str> {
    let on_primary = users(primary).ok()?;
    let replicas = set.replicas_of(primary).into_iter();
    let accounts = replicas.filter_map(|replica| users(replica).ok()).flat_map(Users::iter);
    let mut writers = accounts.filter(|(_, account)| account.is_ok_and(is_writer)).map(|(name, _)| name);
    writers.find(|name| !on_primary.get(name).is_some_and(is_writer))
}

/// Whether each user that works with keys on `primary` could keep working on `successor`.
pub(super) fn clients_log_in(
    set: &MeasuredSet<'_>,
    successor: &MeasuredNode<'_>,
    primary: &MeasuredNode<'_>,
) -> Condition {
    // A loss that only limits a user does not break the failover. `lost_permission` reports it.
    let losses = client_losses(users(primary)?, users(successor)?).into_iter();
    all(losses.filter(|loss| loss.effect != Effect::Limits).map(|loss| {
        let reason = format!("{} would take over, but {loss} there", successor.full_name());
        let obstacle = Obstacle::new(set.index_of(successor), ObstacleKind::ClientLogin, reason, SAME_USERS);
        Err(if loss.effect == Effect::Stops { obstacle.certain() } else { obstacle.possible() })
    }))
}

/// What a user could not do on `successor`, although the failover works.
pub(super) fn lost_permission(
    set: &MeasuredSet<'_>,
    successor: &MeasuredNode<'_>,
    primary: &MeasuredNode<'_>,
) -> Option<Obstacle> {
    let loss = client_losses(users(primary).ok()?, users(successor).ok()?).into_iter().next()?;
    let reason = format!("{loss} on {}", successor.full_name());
    Some(Obstacle::new(set.index_of(successor), ObstacleKind::ClientLogin, reason, SAME_USERS))
}

/// Whether `replica` could log in to `source` and replicate from it. Follows `syncWithMaster` in replication.c.
pub(super) fn replica_logs_in(
    set: &MeasuredSet<'_>,
    replica: &MeasuredNode<'_>,
    source: &MeasuredNode<'_>,
) -> Condition {
    let config = replica.settings()?;
    let secret = config.in_effect(MASTERAUTH).value;
    if matches!(secret, ConfigValue::Unknown(_)) {
        return Err(Doubt::Unseen(format!("the `masterauth` of {} could not be read", replica.full_name())));
    }
    // A replica only sends `masteruser` together with a password.
    let named_user = secret.password().and(config.text(MASTERUSER));
    let name = named_user.unwrap_or(DEFAULT_USER);
    let refusal = |problem: String| {
        let help = "give all servers of the set the same users, `masteruser` and `masterauth`";
        Err(Obstacle::new(set.index_of(replica), ObstacleKind::PeerLogin, problem, help).certain())
    };
    let server = source.full_name();
    let account = users(source)?.get(name).filter(|account| account.can_log_in());
    let account = match (account, secret.password()) {
        (Some(account), None) if account.is_open() => account,
        (_, None) => return refusal("it has no `masterauth`".to_owned()),
        (None, Some(_)) => return refusal(format!("its user `{name}` is missing or disabled on {server}")),
        // `AUTH` without a user name is an error if the default user has no password.
        (Some(account), Some(_)) if account.is_open() && named_user.is_none() => {
            return refusal(format!("it has a `masterauth`, but {server} has no password"));
        }
        (Some(account), Some(password)) if account.is_open() || account.has_password(password) => account,
        (Some(_), Some(_)) => return refusal(format!("{server} does not accept its `masterauth`")),
    };

    may_replicate_as(set, source, name, account)
}

/// Whether a replica that has logged in to `source` as the user `name` could send the commands of replication.
fn may_replicate_as(
    set: &MeasuredSet<'_>,
    source: &MeasuredNode<'_>,
    name: &str,
    account: &User,
) -> Condition {
    let may_send = |command: &str| account.permissions().allows(command, None);
    let exists =
        |command: &str| source.peer_access.missing_commands.iter().flatten().all(|name| *name != command);
    // Without `REPLCONF`, it gets the data, but its primary gets no acknowledgements. Only `min-replicas-to-write`
    // needs those.
    let gets_data = exists("ping") && exists("psync") && may_send("psync");
    if gets_data && source.settings()?.number_as(MIN_REPLICAS_TO_WRITE) == Some(0u64) {
        return Ok(());
    }
    // Without `PSYNC`, it falls back to `SYNC`. On Redis 8.0, that got no further writes in 2 of 8 tries.
    let may_work = may_send("psync") || may_send("sync");
    let denied = PeerTask::Replicate.denied_commands(account.permissions());
    let permitted = has_permissions(set, source, name, &denied)
        .map_err(|doubt| if may_work { doubt.uncertain() } else { doubt });
    all([permitted, has_commands(set, source, PeerTask::Replicate)])
}

/// Whether the sentinels of the set may do something on one of its servers.
pub(super) fn sentinels_may(set: &MeasuredSet<'_>, server: &MeasuredNode<'_>, task: PeerTask) -> Condition {
    all([sentinel_user_may(set, server, task), has_commands(set, server, task)])
}

/// Whether the user that the sentinels log in as is allowed to do `task` on `server`.
fn sentinel_user_may(set: &MeasuredSet<'_>, server: &MeasuredNode<'_>, task: PeerTask) -> Condition {
    let users = users(server)?;
    let known = sentinel_users(set, server);
    if !known.is_empty() {
        return whichever(known.into_iter().map(|name| sentinel_may_as(set, server, name, task)));
    }

    // The user is unknown, but it must be one that may send the commands with which sentinels monitor a server.
    let outcomes: Vec<Condition> = users
        .iter()
        .filter(|(_, account)| account.is_ok_and(may_monitor))
        .map(|(name, _)| sentinel_may_as(set, server, name, task))
        .collect();
    as_unknown_user(outcomes, "+client|list")
}

/// Combines the outcomes for each user that the sentinels may log in as. With `permission`, we would know which it is.
fn as_unknown_user(outcomes: Vec<Condition>, permission: &str) -> Condition {
    if outcomes.iter().any(Result::is_ok) && outcomes.iter().any(Result::is_err) {
        return Err(Doubt::Unseen(format!(
            "could not find out which user the sentinels log in as; that needs the permission `{permission}`"
        )));
    }
    whichever(outcomes)
}

fn may_monitor(account: &User) -> bool {
    account.can_log_in() && PeerTask::Monitor.denied_commands(account.permissions()).is_empty()
}

/// Whether a sentinel that logs in as `user` could do `task` on `server`.
fn sentinel_may_as(
    set: &MeasuredSet<'_>,
    server: &MeasuredNode<'_>,
    user: &str,
    task: PeerTask,
) -> Condition {
    let Some(account) = find_user(server, user).filter(|account| account.can_log_in()) else {
        // A connection that is open stays logged in, until the failover closes it.
        let reason = format!("the sentinels' user `{user}` is missing or disabled on {}", server.full_name());
        let help = "give all servers of the set the same users";
        return Err(Obstacle::new(set.index_of(server), ObstacleKind::PeerLogin, reason, help).possible());
    };
    all([
        has_permissions(set, server, user, &task.denied_commands(account.permissions())),
        has_password_of_peers(set, server, user, account),
    ])
}

/// The users that the sentinels log in as: on this server, else on another one, else in the spec.
fn sentinel_users<'s>(set: &'s MeasuredSet<'_>, server: &'s MeasuredNode<'_>) -> BTreeSet<&'s str> {
    let seen_on = |node: &'s MeasuredNode<'_>| node.peer_access.sentinel_users.iter().map(String::as_str);
    let mut users: BTreeSet<&str> = seen_on(server).collect();
    if users.is_empty() {
        users.extend(set.nodes.iter().flat_map(seen_on));
    }
    if users.is_empty() {
        let logins =
            set.sentinel_views.iter().filter_map(|view| view.sentinel.spec_node?.deployment.auth.as_ref());
        users
            .extend(logins.map(|login| login.user.as_ref().map_or(DEFAULT_USER, |user| user.value.as_str())));
    }
    users
}

/// Whether the sentinels' user shares a password between `server` and each other server.
///
/// A sentinel has one password for all servers of a set, and reconnects to each of them in a failover.
fn has_password_of_peers(
    set: &MeasuredSet<'_>,
    server: &MeasuredNode<'_>,
    name: &str,
    account: &User,
) -> Condition {
    let Some(other) = set.nodes.iter().find(|other| has_other_passwords(other, name, account)) else {
        return Ok(());
    };
    if account.permissions().nopass {
        return Ok(());
    }
    let reason = format!(
        "the sentinels' user `{name}` has different passwords on {} and {}",
        server.full_name(),
        other.full_name()
    );
    let help = "give all servers of the set the same users";
    let obstacle = Obstacle::new(set.index_of(server), ObstacleKind::PeerLogin, reason, help);
    // To demote the old primary, one sentinel must log in both there and at the new one.
    let is_certain = server.is_primary()
        && set.nodes.iter().all(|node| {
            let requires_login =
                find_user(node, name).is_some_and(|account| !account.is_open()) && needs_password(node);
            requires_login && (node.is(server) || has_other_passwords(node, name, account))
        });
    Err(if is_certain { obstacle.certain() } else { obstacle.possible() })
}

/// Whether the user `name` exists on `server`, but has none of the passwords of `account` there.
fn has_other_passwords(server: &MeasuredNode<'_>, name: &str, account: &User) -> bool {
    let Some(theirs) = find_user(server, name) else { return false };
    !account.passwords.iter().any(|password| theirs.passwords.contains(password))
}

/// Holds if `denied` is empty. Otherwise, the obstacle says how to grant these commands to `user` on all servers.
fn has_permissions(
    set: &MeasuredSet<'_>,
    server: &MeasuredNode<'_>,
    user: &str,
    denied: &[PeerCommand],
) -> Condition {
    if denied.is_empty() {
        return Ok(());
    }
    let rules: Vec<String> = denied.iter().map(PeerCommand::acl_rule).collect();
    let rules: Vec<&str> = rules.iter().map(String::as_str).collect();
    let reason = format!(
        "on {}, the user `{user}`, which replicas or sentinels log in as, lacks {}",
        server.full_name(),
        quoted_list(&rules)
    );

    let lacks_them = |account: &User| {
        denied.iter().any(|command| !account.permissions().allows(command.name, command.sub))
    };
    let accounts = set.nodes.iter().filter_map(|node| Some((node, find_user(node, user)?)));
    let affected: Vec<_> = accounts.filter(|(_, account)| lacks_them(account)).collect();
    // These commands control a server, so they must not go to a user that is open, or that applications share.
    let help = if affected.iter().any(|(_, account)| account.is_open() || is_client(account)) {
        Help::from(
            "give replicas and sentinels a user of their own; see `cachewright explain peers-lack-permissions`",
        )
    } else {
        let arguments = [&["ACL", "SETUSER", user], rules.as_slice()].concat();
        Help::with_commands(
            "grant the missing permissions, also in the ACL or config files",
            affected.iter().filter_map(|(node, _)| node.command(&arguments)),
        )
    };
    Err(Obstacle::new(set.index_of(server), ObstacleKind::PeerPermission, reason, help).certain())
}

/// Whether `server` still has the commands of `task`. No server shows its `rename-command` lines,
/// but it shows which commands it lacks.
fn has_commands(set: &MeasuredSet<'_>, server: &MeasuredNode<'_>, task: PeerTask) -> Condition {
    // A spec shows both the new names and whether the sentinels know them, and `check` judges that.
    if server.spec_node.is_some_and(|declared| declared.setting(RENAME_COMMAND).is_some()) {
        return Ok(());
    }
    let mut missing: BTreeSet<&str> = server.peer_access.missing_commands.iter().flatten().copied().collect();
    let config_error = server.server().and_then(|state| state.settings_error.as_ref());
    if config_error.is_some_and(RequestError::is_unknown_command) {
        missing.insert("config");
    }

    // A replica gives up if its `PING` is unknown. It can work around the other commands.
    // But it continues after NOAUTH, which Valkey 9.0 replies before it looks up the command.
    let is_valkey = server.server().is_some_and(|state| state.identity.engine == Engine::Valkey);
    let is_certain =
        task == PeerTask::Replicate && missing.contains("ping") && !(is_valkey && needs_password(server));
    let missing: Vec<String> =
        missing.into_iter().filter(|name| task.sends(name)).map(str::to_uppercase).collect();
    if missing.is_empty() {
        return Ok(());
    }

    let commands = quoted_list(&missing.iter().map(String::as_str).collect::<Vec<_>>());
    let reason = format!("{} has renamed or disabled {commands}", server.full_name());
    let (reason, help) = match task {
        PeerTask::Replicate => (
            format!("{reason}, which replicas send"),
            "restore the command's original name, and restrict it with ACLs instead",
        ),
        _ => (
            format!("{reason}, which sentinels need unless they are configured with the new name"),
            "a running sentinel does not report renamed commands: look for `sentinel rename-command` in the sentinels' config files. If it is there, pass `--allow required-command-renamed`",
        ),
    };
    let obstacle = Obstacle::new(set.index_of(server), ObstacleKind::RenamedCommand, reason, help);
    Err(if is_certain { obstacle.certain() } else { obstacle.possible() })
}

/// Whether the sentinel `voter` permits `candidate` to ask for its vote. The login itself needs no check here, because
/// `voter` would not answer the pings of `candidate` otherwise.
pub(super) fn sentinel_may_ask(
    set: &MeasuredSet<'_>,
    candidate: &MeasuredNode<'_>,
    voter: &MeasuredNode<'_>,
) -> Condition {
    let config = candidate.settings()?;
    let target = voter.settings()?.target;
    // In this version, sentinels have no ACL users.
    if sentinel::behaviour(target, target.versions.last).is_some_and(|behaviour| !behaviour.users) {
        return Ok(());
    }
    let users = users(voter)?;
    let may_ask_as = |name: &str| {
        // After a failed login, a sentinel goes on as the default user.
        let name = if users.get(name).is_some() { name } else { DEFAULT_USER };
        let denied = users.get(name).map(|account| PeerTask::Vote.denied_commands(account.permissions()));
        let Some(command) = denied.as_ref().and_then(|denied| denied.first()) else { return Ok(()) };
        let reason = format!(
            "on {}, the user `{name}` of the other sentinels lacks `{}`",
            voter.full_name(),
            command.acl_rule()
        );
        let help = "on each sentinel, grant that permission to the user that the other sentinels log in as";
        Err(Obstacle::new(set.index_of(voter), ObstacleKind::PeerPermission, reason, help).certain())
    };
    if config.hidden_reason().is_none() {
        let key = SettingKey::sentinel(&config.target, SENTINEL_USER, None);
        return may_ask_as(&config.get(&key).value.words().concat());
    }
    // Only an admin sees `sentinel-user`, so the spec has to say who it is.
    if let Some(declared) = candidate.spec_node {
        let mut directives = declared.node.config.sentinel_directives();
        let name = directives.find(|setting| setting.name == SENTINEL_USER).and_then(Setting::first_word);
        return may_ask_as(name.unwrap_or(DEFAULT_USER));
    }
    as_unknown_user(users.iter().map(|(name, _)| may_ask_as(name)).collect(), "+sentinel|config")
}
