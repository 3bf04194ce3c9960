//! Carries out one step of a plan: dispatches on its [`Operation`], and implements the operations that have no file
//! of their own, such as starts, restarts and changes to the members of a cluster.
//!
//! A *group* is a deployment or a set of sentinels. The *working file* is the copy of the configuration that a server
//! runs on; `start.sh` builds it at a start. A *takeover* replaces a systemd unit that cachewright has not installed.
//! Commands that change a server go through [`Fleet::client`], which first checks that the server is as it was observed.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use cachewright_change::Risk;
use cachewright_change::running::monitor_commands;
use cachewright_live::ClientError;
use cachewright_live::redis::RedisClient;
use cachewright_model::peers::Address;
use cachewright_model::{AnyNode, NodeKind, ReadConfig, Topology};
use cachewright_plan::{
    Group, GroupKind, Member, ObservedNode, Operation, Problem, RestartReason, Status, Step, UnitState,
};
use cachewright_servers::names::{
    APPENDDIRNAME, APPENDFILENAME, APPENDONLY, CLUSTER_CONFIG_FILE, CLUSTER_DATABASES, DATABASES, DBFILENAME,
    DIR, REPLICA_PRIORITY, SAVE, SHUTDOWN_ON_SIGTERM,
};
use cachewright_servers::text::conf::write_directive;
use cachewright_servers::value::Value;

use crate::Console;
use crate::fleet::Fleet;
use crate::fleet::addresses::node_id;
use crate::fleet::command::{Words, with_password, words};
use crate::fleet::error::StepError;
use crate::fleet::parallel::in_parallel;
use crate::host::{Host, HostError};
use crate::node::DeclaredNode;
use crate::node::data_dir::Aside;

/// How many nodes introduce themselves to a new one. The others learn of it by gossip, which takes seconds.
const MAX_INTRODUCTIONS: usize = 16;
/// The settings from which `start.sh` learns where the data of a server is.
const DATA_SETTINGS: [&str; 8] = [
    APPENDDIRNAME,
    APPENDFILENAME,
    APPENDONLY,
    CLUSTER_CONFIG_FILE,
    CLUSTER_DATABASES,
    DATABASES,
    DBFILENAME,
    SAVE,
];

impl<'a> Fleet<'a> {
    /// Carries out the operations that treat the nodes of a step together, and passes the others to
    /// [`Self::execute_on`] node by node. `console` gets the warnings and the progress of the step.
    pub(super) fn execute(&self, step: &Step, console: &mut dyn Console) -> Result<(), StepError> {
        let Some(group) = self.group(&step.group) else { return Ok(()) };
        match &step.operation {
            Operation::Verify { primary, ends_trial } => {
                if let Some(warning) = self.verify(group, &step.nodes[0], primary, *ends_trial)? {
                    console.warn(&warning);
                }
                Ok(())
            }
            Operation::ScheduleBackups { starts_one } => {
                self.schedule_backups(group, &step.nodes, *starts_one)
            }
            Operation::CancelSlotMigration => self.cancel_slot_migrations(group, &step.nodes),
            Operation::Install => self.install(&group.name, &step.nodes),
            Operation::Configure(updates) => self.configure(group, &step.nodes, updates, console),
            Operation::StopSentinels => self.stop_sentinels(group, &step.nodes),
            Operation::SwitchTls(_) => self.switch_tls(group, &step.nodes),
            Operation::Monitor { primary } => {
                self.confirm_roles(group, [primary.as_str()])?;
                self.monitor(group, &step.nodes, primary)?;
                self.disconnect_misled_clients(group, primary)
            }
            // The operator has accepted the loss, so `start.sh` must not refuse this start.
            Operation::Start if step.risks.iter().any(|warning| warning.risk == Risk::DataLoss) => {
                step.nodes.iter().try_for_each(|name| {
                    let (node, host) = self.on_host(&group.name, name)?;
                    node.accept_loss_at_next_start(host)?;
                    self.execute_on(group, name, &step.operation, console)
                })
            }
            operation => {
                step.nodes.iter().try_for_each(|name| self.execute_on(group, name, operation, console))
            }
        }
    }

    /// Installs the files of these nodes in parallel, after keeping their previous files for a rollback.
    fn install(&self, group: &str, names: &[String]) -> Result<(), StepError> {
        let mut jobs = Vec::new();
        for name in names {
            let (node, host) = self.on_host(group, name)?;
            // While another unit has the port, enabling ours would make both start at boot.
            let enable = self.is_own_process(group, name);
            jobs.push((node, host, enable));
        }
        for (node, host, _) in &jobs {
            self.keep_previous_files(node, *host)?;
        }
        let results =
            in_parallel(&jobs, self.access.concurrency, |(node, host, enable)| node.install(*host, *enable));
        Ok(results.into_iter().collect::<Result<(), _>>()?)
    }

    /// Carries out an operation on the single node `name`.
    fn execute_on(
        &self,
        group: &Group,
        name: &str,
        operation: &Operation,
        console: &mut dyn Console,
    ) -> Result<(), StepError> {
        let on_host = || self.on_host(&group.name, name);
        match operation {
            // These are not carried out node by node.
            Operation::Manual(_)
            | Operation::Wait
            | Operation::Install
            | Operation::Configure(_)
            | Operation::StopSentinels
            | Operation::SwitchTls(_)
            | Operation::Monitor { .. }
            | Operation::CancelSlotMigration
            | Operation::ScheduleBackups { .. }
            | Operation::Restore(_)
            | Operation::Verify { .. } => Ok(()),
            Operation::StopBackups => {
                let (node, host) = on_host()?;
                Ok(host.remove_backup_units(&node.layout.unit)?)
            }
            Operation::EndMigration => {
                on_host().and_then(|(node, host)| self.end_migration(group, node, host, console))
            }
            Operation::SetPriority { priority, .. } => self.set_priority(group, name, *priority),
            Operation::Start => {
                on_host().and_then(|(node, host)| self.start(group, node, host, None, console))
            }
            Operation::Snapshot => {
                on_host().and_then(|(node, host)| self.keep_snapshot(group, node, host, console))
            }
            Operation::SetAside => {
                on_host().and_then(|(node, host)| Ok(node.set_files_aside(host, Aside::Everything)?))
            }
            Operation::Retire(unit) => {
                let (node, host) = on_host()?;
                Ok(host.retire(unit, &node.layout.unit)?)
            }
            Operation::Restart(reasons) => {
                on_host().and_then(|(node, host)| self.restart(group, node, host, reasons, console))
            }
            Operation::Remove => match self.leftovers.get(&(group.name.clone(), name.to_owned())) {
                Some((host, unit)) => Ok(host.remove(unit, self.stop_deadline(group, name, &**host)?)?),
                None => Err(StepError::NotConnected(name.to_owned())),
            },
            Operation::SwitchOver { from, is_temporary } => {
                self.switch_over(group, from, name, *is_temporary).map(|notice| notice.report(group, console))
            }
            Operation::Announce => self.announce(group, name).map(|notice| notice.report(group, console)),
            Operation::Promote if group.is_cluster() => self.elect(group, name),
            Operation::PromoteWithoutVote => Ok(self
                .client_for_promotion(group, name)?
                .command(&["CLUSTER", "FAILOVER", "TAKEOVER"])
                .map(drop)?),
            Operation::Promote => self.promote(group, name),
            Operation::Replicate { primary } if group.is_cluster() => {
                self.leave_shard(group, name, &["CLUSTER", "REPLICATE", node_id(group, primary)?])
            }
            Operation::Replicate { primary } => self.replicate(group, name, primary),
            Operation::SaveRole => self.send_and_save(&group.name, name, Vec::new()),
            Operation::ResetSentinel => {
                let (mut sentinel, master_name) = self.sentinel(group, name)?;
                Ok(sentinel.command(&["SENTINEL", "RESET", master_name]).map(drop)?)
            }
            Operation::Meet => self.meet(group, name),
            Operation::AssignSlots(slots) => {
                let slots: Vec<String> = slots.iter().map(|slot| slot.to_string()).collect();
                let mut command = vec!["CLUSTER", "ADDSLOTS"];
                command.extend(slots.iter().map(String::as_str));
                self.send(group, name, &command)
            }
            Operation::MoveSlots { from, slots } => self
                .move_slots(group, [from, name], slots, console)
                .map_err(|error| error.or_outdated(&format!("{from} or {name}"))),
            Operation::ReturnSlots { from, slots } => self.return_slots(group, from, name, slots),
            Operation::CloseSlots(slots) => self.close_slots(group, name, slots),
            Operation::ResetNode => self.send(group, name, &["CLUSTER", "RESET", "HARD"]),
            Operation::Detach => self.leave_shard(group, name, &["CLUSTER", "RESET", "SOFT"]),
            Operation::Forget => self.forget(group, name),
        }
    }

    /// Sends a command that takes a cluster replica out of its shard. The replica drops its keys, so this first checks
    /// that its primary is still up, and that the replica is not about to take over.
    fn leave_shard(&self, group: &Group, name: &str, command: &[&str]) -> Result<(), StepError> {
        self.confirm_roles(group, group.member(name).and_then(Member::primary))?;
        self.send(group, name, command)
    }

    /// A connection to one of a deployment's sentinels, and the master name under which it monitors the deployment.
    fn sentinel(&self, group: &Group, name: &str) -> Result<(RedisClient, &'a str), StepError> {
        let (set, master_name) = Group::monitor(self.model, &group.name)
            .ok_or_else(|| StepError::NotConnected(name.to_owned()))?;
        Ok((self.client(&set, name)?, master_name))
    }

    pub(super) fn set_priority(&self, group: &Group, name: &str, priority: u32) -> Result<(), StepError> {
        self.send_and_save(
            &group.name,
            name,
            vec![words(&["CONFIG", "SET", REPLICA_PRIORITY, &priority.to_string()])],
        )
    }

    pub(super) fn replicate(&self, group: &Group, name: &str, primary: &str) -> Result<(), StepError> {
        let (host, port) = self.replication_address(group, primary)?;
        // In this order: a failover after the check makes Sentinel close the connection.
        let mut client = self.client(&group.name, name)?;
        if !self.connect(&group.name, primary)?.replication()?.is_primary() {
            return Err(StepError::Outdated(format!("{primary} is no longer the primary")));
        }
        self.send_and_save_on(&mut client, &group.name, name, vec![words(&["REPLICAOF", &host, &port])])
    }

    /// The *seed* of a node: the initial working file for its first start in our unit. It carries what the rendered
    /// files cannot know, such as the current primary. `None` if the node needs no seed.
    pub(super) fn seed(&self, node: &DeclaredNode<'_>) -> Option<String> {
        let server = self.observed(&node.node.group_dir(), &node.node.id().0)?;
        let on_host = server.on_host.as_ref()?;
        let group = self.group(&server.group)?;

        // A server keeps its state if its data directory stays the same. A sentinel always does, or the others would
        // remember its old ID for ever.
        let keeps_state = node.node.deployment.is_sentinel()
            || server.config().and_then(|config| config.text(DIR)) == node.layout.data_dir;
        // With the same data directory, this means that `data-dir-shared` was turned on or off.
        let moves_working_file = keeps_state
            && server.config_file().and_then(|path| Some(path.rsplit_once('/')?.0))
                != node.layout.work_dir.as_deref();
        // As in a takeover, the server must keep its role, and find the data files that it has now.
        if (on_host.foreign_unit.is_some() || moves_working_file) && group.member(&server.name)?.is_running()
        {
            return seed_from_running_server(node, server, group);
        }

        // The rendered files name the initial primary. A new node must start with the current one.
        if !on_host.is_new {
            return None;
        }
        if matches!(node.node.kind(), NodeKind::Sentinel) {
            return self.seed_for_new_sentinel(node);
        }
        if let Some((host, port)) = self.primary_address(group) {
            return Some(format!("replicaof {host} {port}\n"));
        }
        // `start.sh` treats even an empty snapshot as data, and would then ask the operator for the role.
        if let GroupKind::Replicated { initial_primary } = &group.kind
            && on_host.has_empty_snapshot
        {
            let (host, port) = self.replication_address(group, initial_primary).ok()?;
            let role =
                if *initial_primary == server.name { "no one".to_owned() } else { format!("{host} {port}") };
            return Some(format!("replicaof {role}\n"));
        }
        None
    }

    /// A `sentinel monitor` line for each deployment that has a primary now. `None` if none has.
    fn seed_for_new_sentinel(&self, node: &DeclaredNode<'_>) -> Option<String> {
        let mut lines = Vec::new();
        for (deployment, _, monitor) in self.model.monitored_deployments(node.node.deployment) {
            let Some(group) = self.group(&deployment.name) else { continue };
            let Some((host, port)) = self.primary_address(group) else { continue };
            lines.push(format!(
                "sentinel monitor {} {host} {port} {}\n",
                monitor.master_name, monitor.quorum.value
            ));
        }
        if lines.is_empty() { None } else { Some(lines.concat()) }
    }

    /// Checks the new files of a running node, and restarts it with them. If the observation turns out to be outdated,
    /// the restart is *postponed*: the next attempt skips the check.
    fn restart(
        &self,
        group: &Group,
        node: &DeclaredNode<'_>,
        host: &dyn Host,
        reasons: &[RestartReason],
        console: &mut dyn Console,
    ) -> Result<(), StepError> {
        let name = &node.node.id().0;
        let member = group.member(name).ok_or_else(|| StepError::NotConnected(name.clone()))?;
        // Check first, so that the server keeps running if the new files are refused.
        if !node.is_restart_postponed.swap(false, Ordering::Relaxed) {
            // An old working file would win over the seed in the check, so replace it first.
            if node.layout.working_file().is_some_and(|path| node.read(&path).is_some()) {
                self.write_seed(node, host)?;
            }
            node.check_start(host, self.seed(node).as_deref())?;
        }
        node.renew_at_next_start(host)?;
        if member.work.migrates {
            self.hand_over_files(group, member, node, host)?;
        }
        let result = self.start(group, node, host, replaced_unit(reasons), console);
        node.is_restart_postponed.store(matches!(result, Err(StepError::Outdated(_))), Ordering::Relaxed);
        result
    }

    /// Makes a replica stop without saving. It then starts from an earlier snapshot, whose offset is true, and gets all
    /// later writes again. See [`Group::may_have_skipped_writes`].
    fn keep_skipped_writes_out_of_snapshot(
        &self,
        group: &Group,
        node: &DeclaredNode<'_>,
        host: &dyn Host,
    ) -> Result<(), StepError> {
        let mut client = self.client(&group.name, &node.node.id().0)?;
        client.command(&["CONFIG", "SET", SAVE, ""])?;
        // Versions before 7.0 lack this setting, and only go by `save`.
        let _ = client.command(&["CONFIG", "SET", SHUTDOWN_ON_SIGTERM, "default"]);
        // The last snapshot may have been written after the first skipped write, and then has a wrong offset too.
        if client.info()?.counters.integer("unexpected_error_replies") != Some(0) {
            node.set_files_aside(host, Aside::OnlyData)?;
        }
        Ok(())
    }

    /// Removes the flag `safe` from `shutdown-on-sigterm` of a primary.
    ///
    /// With that flag, a Valkey primary with slots ignores SIGTERM, and systemd would kill it without a snapshot. A plan
    /// only restarts such a primary with the risk `downtime`. The restart brings the flag back.
    fn allow_shutdown(&self, group: &Group, name: &str) -> Result<(), StepError> {
        const SAFE: &str = "safe";
        let config = self.observed(&group.name, name).and_then(ObservedNode::config);
        let Some(Value::Flags(flags)) = config.and_then(|config| config.value(SHUTDOWN_ON_SIGTERM)) else {
            return Ok(());
        };
        if !flags.contains(&SAFE) || !group.member(name).is_some_and(Member::is_primary) {
            return Ok(());
        }
        let others: Vec<&str> = flags.iter().copied().filter(|flag| *flag != SAFE).collect();
        let value = if others.is_empty() { "default".to_owned() } else { others.join(" ") };
        Ok(self
            .client(&group.name, name)?
            .command(&["CONFIG", "SET", SHUTDOWN_ON_SIGTERM, &value])
            .map(drop)?)
    }

    /// Writes the [`Self::seed`] of a node, unless its server already runs on the working file, which is more
    /// complete.
    fn write_seed(&self, node: &DeclaredNode<'_>, host: &dyn Host) -> Result<(), HostError> {
        let server = self.observed(&node.node.group_dir(), &node.node.id().0);
        if server.and_then(ObservedNode::config_file) == node.layout.working_file().as_deref() {
            return Ok(());
        }
        self.seed(node).map_or(Ok(()), |seed| node.seed(host, &seed))
    }

    /// Starts or restarts the unit of a node. In a takeover, `replaces` is the unit that must stop first.
    fn start(
        &self,
        group: &Group,
        node: &DeclaredNode<'_>,
        host: &dyn Host,
        replaces: Option<&str>,
        console: &mut dyn Console,
    ) -> Result<(), StepError> {
        let name = &node.node.id().0;
        // Without commands, this only sends `CONFIG REWRITE`, which saves the server's state in its old config file.
        if replaces.is_some() && node.node.deployment.is_server() {
            self.send_and_save(&group.name, name, Vec::new())?;
        }
        self.write_seed(node, host)?;
        let deadline = self.stop_deadline(group, name, host)?;
        // systemd may have started the server since the observation, and by now it may have any role.
        let was_stopped = group.member(name).is_some_and(|member| member.status == Status::Stopped);
        if was_stopped && host.unit(&node.layout.unit)?.state != UnitState::Stopped {
            return Err(StepError::Outdated(format!("{name} was stopped, but has started in the meantime")));
        }
        // This comes last, so that no file gets these settings, and a postponed restart leaves a replica that still
        // saves. A replica that loses its offset (with an AOF, or without its files) does a full sync anyway.
        if let Some(member) = group.member(name)
            && member.is_running()
            && group.may_have_skipped_writes(member)
            && !member.data.loses_offset
        {
            self.keep_skipped_writes_out_of_snapshot(group, node, host)?;
        }
        self.allow_shutdown(group, name)?;
        // A shutdown saves the last writes, but drops their replies. A server that does not respond restarts anyway.
        if node.node.deployment.is_server()
            && group.member(name).is_some_and(|member| member.is_running() && member.is_primary())
            && let Ok(mut primary) = self.connect(&group.name, name)
        {
            let _ = self.pause_writes(group, &mut primary);
        }
        let unit = &node.layout.unit;
        self.watch_stop(group, name, console, || host.start(unit, replaces, Some(deadline)))?;
        // For Redis and Valkey, `start.sh` records the certificates.
        if node.node.deployment.is_memcached() {
            node.record_certificates(host)?;
        }
        Ok(())
    }

    /// Points these sentinels at `primary`. All of them forget the old address first, because otherwise one with a
    /// higher epoch would spread that address again.
    pub(super) fn monitor(&self, group: &Group, watchers: &[String], primary: &str) -> Result<(), StepError> {
        let (host, port) = self.replication_address(group, primary)?;
        let set = group.sentinel_group.clone().unwrap_or_default();
        // Build all commands first, because a missing secret must not leave the sentinels without any primary.
        let mut jobs = Vec::new();
        for node in watchers.iter().filter_map(|name| self.declared(&set, name)) {
            let AnyNode { deployment: sentinels, node: sentinel } = node.node;
            if let Some(Topology::Sentinel { monitor, .. }) =
                self.deployment(&group.name).map(|deployment| &deployment.topology)
            {
                let commands = monitor_commands(sentinels, sentinel, monitor, &host, &port);
                let commands: Vec<Words> =
                    commands.iter().map(|command| with_password(node, command)).collect::<Result<_, _>>()?;
                jobs.push((&sentinel.id.0, commands));
            }
        }

        for watcher in
            group.watchers.iter().filter(|watcher| watchers.contains(&watcher.name) && watcher.view.is_some())
        {
            let (mut sentinel, master_name) = self.sentinel(group, &watcher.name)?;
            sentinel.command(&["SENTINEL", "REMOVE", master_name])?;
        }

        let mut outcome = Ok(());
        for (name, commands) in jobs {
            // One that fails must not keep the others from monitoring the primary.
            let result = self.client(&set, name).and_then(|mut client| Ok(client.pipeline(commands)?));
            outcome = outcome.and(result.map(drop));
        }
        outcome
    }

    /// Introduces the new node `name` to the other nodes of its cluster.
    fn meet(&self, group: &Group, name: &str) -> Result<(), StepError> {
        // A node that is already in the cluster.
        let Some(contact) = group.seed() else { return Ok(()) };
        if !matches!(group.kind, GroupKind::Cluster(_)) {
            return Ok(());
        }

        let position = group.members.iter().position(|member| member.name == name).unwrap_or_default();
        let views = group
            .members
            .iter()
            .filter_map(|member| member.cluster.as_ref())
            .flat_map(|cluster| cluster.view.values());
        // Adding the position gives each of the nodes that join in one step a different epoch.
        let epoch = views.map(|peer| peer.epoch).max().unwrap_or_default() + position as u64 + 1;
        // Equal epochs take seconds to resolve. A node that already has an epoch refuses this command, and keeps its
        // own.
        let _ = self.client(&group.name, name)?.command(&["CLUSTER", "SET-CONFIG-EPOCH", &epoch.to_string()]);
        let command = self.meet_command(group, name)?;
        let introducers = group.members.iter().enumerate().filter(|(index, member)| {
            // A node that has just got its epoch must not meet others that still need theirs.
            let has_epoch = *index < position || contact.knows(member);
            let is_available = (member.is_running() && member.is_declared) || member.name == contact.name;
            member.name != name && has_epoch && is_available
        });
        for (_, member) in introducers.take(MAX_INTRODUCTIONS) {
            self.connect(&group.name, &member.name)?.command(&command)?;
        }
        Ok(())
    }

    /// Makes the node `name` send its role and slots to all peers now, with `CLUSTER MEET`. Gossip alone may take
    /// half of `cluster-node-timeout`.
    pub(super) fn hasten_gossip(&self, group: &str, name: &str) -> Result<(), StepError> {
        let Some(group) = self.group(group) else { return Ok(()) };
        let Some(member) = group.member(name) else { return Ok(()) };
        let peers =
            group.running().filter(|peer| peer.name != name && peer.knows(member) && member.knows(peer));
        let commands =
            peers.map(|peer| self.meet_command(group, &peer.name)).collect::<Result<Vec<_>, _>>()?;
        Ok(self.connect(&group.name, name)?.pipeline(commands).map(drop)?)
    }

    /// Like [`Self::hasten_gossip`], between exactly those nodes that were seen to disagree.
    pub(super) fn resolve_disagreements(&self, group: &str) -> Result<(), StepError> {
        let Some(group) = self.group(group) else { return Ok(()) };
        // The `CLUSTER MEET` commands for each node about which its peers have outdated information.
        let mut meetings: BTreeMap<String, Vec<Vec<String>>> = BTreeMap::new();
        for unmet in group.disagreements() {
            let Problem::Disagrees(name) = unmet.problem else { continue };
            let pair = group.member(&name).zip(group.member(&unmet.node));
            if pair.is_some_and(|(member, peer)| member.knows(peer)) {
                meetings.entry(name).or_default().push(self.meet_command(group, &unmet.node)?);
            }
        }
        for (name, commands) in meetings {
            self.connect(&group.name, &name)?.pipeline(commands)?;
        }
        Ok(())
    }

    fn meet_command(&self, group: &Group, name: &str) -> Result<Vec<String>, StepError> {
        Ok([vec!["CLUSTER".to_owned(), "MEET".to_owned()], self.cluster_address(group, name)?].concat())
    }

    /// Removes a node from its cluster. The node is reset first, because once the others have forgotten it, a later
    /// run could no longer find it.
    fn forget(&self, group: &Group, name: &str) -> Result<(), StepError> {
        let id = node_id(group, name)?;
        let Some(member) = group.member(name) else { return Ok(()) };
        // A node lists itself whenever its `CLUSTER NODES` could be read.
        if member.is_running() && member.knows(member) {
            self.confirm_roles(group, member.primary())?;
            self.client(&group.name, name)?.command(&["CLUSTER", "RESET", "HARD"])?;
        }
        for other in group.running().filter(|other| other.name != name && other.knows(member)) {
            match self.client(&group.name, &other.name)?.command(&["CLUSTER", "FORGET", id]) {
                // Since 7.2, nodes tell each other what to forget.
                Err(ClientError::Rejected(reply)) if reply.starts_with("Unknown node") => {}
                result => _ = result?,
            }
        }
        Ok(())
    }
}

/// The seed for a server that already runs: its role and the names of its data files, or a sentinel's whole configuration.
fn seed_from_running_server(
    node: &DeclaredNode<'_>,
    server: &ObservedNode<'_>,
    group: &Group,
) -> Option<String> {
    if node.node.deployment.is_sentinel() {
        return String::from_utf8(node.read(server.config_file()?)?).ok();
    }
    let mut text = String::new();
    for name in DATA_SETTINGS {
        let Some(value) = server.config().and_then(|config| config.value(name)) else { continue };
        for args in value.to_lines() {
            text.extend(write_directive(name, &args).map(|line| line + "\n"));
        }
    }
    // A cluster node has its role in `nodes.conf`, and refuses to start with `replicaof`.
    if !group.is_cluster()
        && let Some(Address { host, port }) = server.upstream()
    {
        let role = format!("replicaof {host} {port}\n");
        text.push_str(&role);
    }
    Some(text)
}

/// The unit that a restart takes over from, if any.
pub(super) fn replaced_unit(reasons: &[RestartReason]) -> Option<&str> {
    reasons.iter().find_map(|reason| {
        if let RestartReason::Takeover(unit) = reason { Some(unit.as_str()) } else { None }
    })
}
