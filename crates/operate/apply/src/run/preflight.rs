//! Checks that the hosts have what the plan needs, before anything changes.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use cachewright_change::Subject;
use cachewright_model::links::PeerCredentials;
use cachewright_model::peers::Endpoint;
use cachewright_model::users::DEFAULT_USER;
use cachewright_model::{SecretSource, ServerConfig};
use cachewright_plan::{Operation, Step, UnitState};
use cachewright_servers::names::{ACLFILE, APPENDONLY};

use crate::fleet::Fleet;
use crate::fleet::command::with_password;
use crate::host::{Host, HostError};
use crate::node::DeclaredNode;
use crate::steps::backup_timer::check_backup_hosts;
use crate::steps::seed::seed;
use crate::steps::snapshot::check_room;
use crate::{Error, HostProblem};

/// Checks the hosts of all nodes that get files or are started, and returns all problems at once.
pub(crate) fn preflight(fleet: &Fleet<'_>, steps: &[Step]) -> Result<(), Error> {
    let names: BTreeSet<(&str, &str)> = steps
        .iter()
        .filter(|step| {
            matches!(step.operation, Operation::Install | Operation::Start | Operation::Restart(_))
        })
        .flat_map(|step| step.nodes.iter().map(|node| (step.group.as_str(), node.as_str())))
        .collect();
    let mut problems = check_peer_passwords(fleet, steps);
    // A plan that installs and starts nothing is not held up by a missing secret.
    if !names.is_empty() {
        problems.extend(fleet.secret_problems.iter().cloned());
    }
    for &(group, name) in &names {
        let Some(node) = fleet.declared(group, name) else { continue };
        let Some(host) = node.host.as_deref() else { continue };
        let found = check_node(fleet, node, host, steps).map_err(|error| fleet.host_error(node, &error))?;
        problems.extend(found.into_iter().map(|text| fleet.problem(node, text)));
    }
    // Plain files are installed without `apply`, so nothing has asked for an admin before.
    for node in steps.iter().filter_map(|step| fleet.declared(&step.group, step.nodes.first()?)) {
        if node.node.platform().has_plain_files() {
            problems.extend(missing_admin(fleet, node).map(|text| fleet.problem(node, text)));
        }
    }
    problems.extend(missing_passwords(fleet, steps));
    problems.extend(check_backup_hosts(fleet, steps)?);
    // The check of the disk space runs as the server's user, which may be one of the things that a host lacks.
    if problems.is_empty() && !names.is_empty() {
        problems.extend(check_room(fleet, steps)?);
    }
    problems.is_empty().ok_or_else(|| Error::NotReady(problems.into_iter().collect()))
}

/// The passwords that live changes of plain files need, and that this machine lacks.
fn missing_passwords(fleet: &Fleet<'_>, steps: &[Step]) -> Vec<HostProblem> {
    let mut problems = Vec::new();
    for step in steps {
        let Operation::Configure(updates) = &step.operation else { continue };
        let node = step.nodes.first().and_then(|name| fleet.declared(&step.group, name));
        let Some(node) = node.filter(|node| node.node.platform().has_plain_files()) else { continue };
        let errors = updates
            .iter()
            .flat_map(|update| &update.commands)
            .filter_map(|command| with_password(node, command).err());
        problems.extend(errors.map(|error| fleet.problem(node, error.to_string())));
    }
    problems
}

/// The problems that would keep one node from starting.
fn check_node(
    fleet: &Fleet<'_>,
    node: &DeclaredNode<'_>,
    host: &dyn Host,
    steps: &[Step],
) -> Result<Vec<String>, HostError> {
    let group = node.node.group_dir();
    let name = &node.node.id().0;
    let on_host = fleet.observed(&group, name).and_then(|server| server.on_host.as_ref());
    let mut found = node.check_host(host)?;

    // If the cause is a missing user, that is already among the problems.
    if let Some(error) = on_host.and_then(|on_host| on_host.data_dir_error.as_ref())
        && !found.iter().any(|problem| problem.starts_with(error))
    {
        found.push(format!("cannot tell whether {group}/{name} has data: {error}. If it has run as another user, keep that `service.user`"));
    }
    found.extend(missing_admin(fleet, node));
    // For a stopped node, the plan takes such a unit over.
    if on_host.is_some_and(|on_host| on_host.unit == UnitState::Active) {
        found.extend(check_new_ports(fleet, node, host)?);
    }

    // The server will not start with files that the plan sets aside, so those must not be checked.
    let loses_files = steps.iter().any(|step| {
        step.operation == Operation::SetAside && step.group == group && step.nodes.contains(name)
    });
    let member = fleet.group(&group).and_then(|group| group.member(name));
    let migrates = member.is_some_and(|member| member.work.migrates);
    // Only stopped servers need this check: a running one has been compared with the version in the spec.
    if let Some(on_host) = on_host
        && on_host.has_saved_data
        && on_host.foreign_unit.is_none()
        && !loses_files
        && !migrates
        && node.has_unreadable_snapshot(host, &on_host.files)
    {
        let release = node.node.target().release();
        let dir = &on_host.files.dir;
        found.push(format!(
            "{group}/{name}: {release} cannot load the snapshot in {dir}: set `version` in the spec \
                 to the version that wrote the snapshot, or move the file away if you do not need its keys"
        ));
    }

    // `start.sh` refuses a new `appendonly` until the running server has that value too. Each restart is checked again
    // later.
    let changes_aof = changes_setting(fleet, &group, name, APPENDONLY);
    let has_all_secrets = node.secret_references().len() == node.secrets.wanted.len();
    // A trial start would only repeat a problem with the host or a missing secret.
    if found.is_empty() && has_all_secrets && !changes_aof && !loses_files {
        match node.preview_start(host, seed(fleet, node).as_deref()) {
            Err(HostError::Failed(reason)) => found.push(format!("{group}/{name}: {reason}")),
            result => result?,
        }
    }
    Ok(found)
}

/// Finds other units on the ports that a running node is to open. The package's own server may still have the plain port
/// of a node that has only used TLS so far.
fn check_new_ports(
    fleet: &Fleet<'_>,
    node: &DeclaredNode<'_>,
    host: &dyn Host,
) -> Result<Vec<String>, HostError> {
    let observed = fleet.observed(&node.node.group_dir(), &node.node.id().0);
    let Some(open) = observed.and_then(|server| server.on_host.as_ref()?.listeners) else {
        return Ok(Vec::new());
    };
    let mut addresses = vec![Ipv4Addr::UNSPECIFIED];
    if Endpoint::from_node(fleet.model.host(node.node.host()), &node.node).accepts_on_loopback("127.0.0.1") {
        addresses.push(Ipv4Addr::LOCALHOST);
    }
    let mut problems = Vec::new();
    for port in
        node.node.ports().into_iter().filter(|port| ![open.plain_port, open.tls_port].contains(&Some(*port)))
    {
        for address in &addresses {
            if let Some(unit) = host.unit_on_port(*address, port)?
                && host.rendered_units()?.iter().all(|(ours, _)| *ours != unit)
            {
                problems.push(format!(
                    "{} needs port {port}, but {unit} listens there: choose another port, or stop and disable that \
                     unit if nothing uses it",
                    node.node.name()
                ));
            }
        }
    }
    Ok(problems)
}

/// The problem if the node's deployment declares users, but neither the spec nor `--user` names an admin.
fn missing_admin(fleet: &Fleet<'_>, node: &DeclaredNode<'_>) -> Option<String> {
    let deployment = node.node.deployment;
    let lacks_admin = deployment.is_server()
        && !deployment.users.is_empty()
        && deployment.admin().is_none()
        && fleet.access.login.as_ref().is_none_or(|login| login.user.is_none());
    lacks_admin.then(|| {
        format!(
            "`{}` has no admin user to log in as: declare a user with `rules = \"~* +@all\"`",
            deployment.name.value
        )
    })
}

/// Whether the spec has another value for `setting` than the running server.
fn changes_setting(fleet: &Fleet<'_>, group: &str, name: &str, setting: &str) -> bool {
    let Some(server) = fleet.observed(group, name) else { return false };
    server
        .changes
        .iter()
        .any(|change| matches!(&change.subject, Subject::Setting(changed) if changed == setting))
}

/// Finds the replicas and sentinels that would get a password which their peer does not accept. `check` cannot see
/// that, because two secrets may have the same value.
fn check_peer_passwords(fleet: &Fleet<'_>, steps: &[Step]) -> BTreeSet<HostProblem> {
    let mut problems = BTreeSet::new();
    for link in fleet.model.fleet().links() {
        let Some(client) = fleet.declared_at(link.client) else { continue };
        let Some(server) = fleet.declared_at(link.server) else { continue };
        let Some(PeerCredentials { user, password: Some(password) }) = link.credentials() else {
            continue;
        };
        let Some(value) = client.secrets.get(password.secret) else { continue };
        // A wrong password that is already in place must not hold up a failover, or an edit of something else.
        if !steps.iter().any(|step| may_change_login(step, client, server)) {
            continue;
        }
        // The passwords are then in a file that we do not read.
        if server.node.deployment.users.is_empty() && server.node.setting(ACLFILE).is_some() {
            continue;
        }
        let user = user.map_or(DEFAULT_USER, |user| user.value);
        let config =
            ServerConfig::from_node(fleet.model, &server.node, *server.node.target(), &server.secrets);
        if config.users.get(user).is_some_and(|account| account.has_only_other_passwords(&value.0)) {
            let text = format!(
                "{} would not be able to log in to `{}`: the value of the secret {} is not a password of \
                 the user `{user}` on those servers",
                client.node.name(),
                server.node.group_dir(),
                password.secret
            );
            problems.insert(fleet.problem(client, text));
        }
    }
    problems
}

/// Whether a step can change the password that `client` sends, or those that `server` accepts.
fn may_change_login(step: &Step, client: &DeclaredNode<'_>, server: &DeclaredNode<'_>) -> bool {
    let is_for_client = step.group == client.node.group_dir();
    let is_for_server = step.group == server.node.group_dir();
    match &step.operation {
        Operation::Install => is_for_client,
        Operation::Start => is_for_server,
        Operation::Configure(updates) => {
            is_for_server && updates.iter().any(|update| update.is_internal_login)
        }
        _ => false,
    }
}
