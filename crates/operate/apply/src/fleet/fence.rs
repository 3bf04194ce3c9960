//! Keeps a command from doing harm when it arrives late.
//!
//! Any time can pass between an observation and a command: this process may be suspended, and a frozen server reads its
//! socket when it thaws. No check on our side can cover that, so the receiver must refuse. It has three ways:
//!
//! - **The connection.** [`Fleet::client`] connects first, and then checks that the server is as it was observed. Whatever
//!   makes that untrue closes the connection: a restart, Sentinel changing its role, or a later run (`Fleet::claim`).
//! - **A lease.** A frozen primary does not know that it was replaced. So it closes the connection by itself, unless we renew
//!   the lease within the shortest time that a failover takes. See [`Leased`].
//! - **A deadline.** A host refuses to stop a unit after that time. See [`Fleet::stop_deadline`].
//!
//! ARCHITECTURE.md lists the cases that none of them covers.

use std::time::{Duration, SystemTime};

use ::redis::Value;
use cachewright_live::redis::RedisClient;
use cachewright_live::{ClientError, ConnectOptions, Observed, Timeouts, Upstream};
use cachewright_plan::{Group, Member, Operation, Step};
use cachewright_servers::names::CLUSTER_NODE_TIMEOUT;

use super::Fleet;
use super::error::StepError;
use crate::client_name::client_name;
use crate::host::{Deadline, Host};

/// No command may rest on an older observation. This is well below `CLAIM_TIMEOUT`, after which another run may
/// take over the group.
const MAX_OBSERVATION_AGE: Duration = Duration::from_secs(20);
/// For commands that move keys, drop them or write files.
const SLOW_REPLY_TIMEOUT: Duration = Duration::from_secs(30);
/// The [`Fleet::failure_timeout`] of a group without an automatic failover, where only a person changes roles.
const DEFAULT_FAILURE_TIMEOUT: Duration = Duration::from_secs(5);
/// A lease or a deadline must leave time for a few round trips.
const MIN_FAILURE_TIMEOUT: Duration = Duration::from_secs(1);
/// More than any primary has, so that `WAIT` takes its whole timeout.
const TOO_MANY_REPLICAS: &str = "1000000";

/// Whether more than `limit` has passed since `time`. Uses the wall clock, because `Instant` stops while a laptop
/// sleeps.
fn is_older(time: SystemTime, limit: Duration) -> bool {
    !time.elapsed().is_ok_and(|age| age <= limit)
}

/// The ID of a connection. Also fails if the server refuses `WAIT`, whose reply a lease never reads.
fn id_for_lease(client: &mut RedisClient) -> Result<String, ClientError> {
    match client.pipeline([&["CLIENT", "ID"][..], &["WAIT", "0", "1"][..]])?.first() {
        Some(Value::Int(id)) => Ok(id.to_string()),
        _ => Err(ClientError::Malformed("CLIENT ID")),
    }
}

/// Connections to a primary, which it closes by itself unless the lease is renewed in time.
///
/// One more connection has sent `WAIT` and `CLIENT KILL`. A server ends blocked commands before it reads from its sockets
/// (`beforeSleep` in server.c), so after a freeze it drops what has arrived meanwhile. Checked on Redis 6.0 to 8.8 and
/// Valkey 8.0 to 9.1.
pub(crate) struct Leased {
    pub(crate) clients: Vec<RedisClient>,
    /// The `CLIENT ID` of each of `clients`. Empty if the server refuses the commands of a lease. The step then runs
    /// without a lease, because failing would leave no way to change those permissions.
    ids: Vec<String>,
    options: ConnectOptions,
    timeouts: Timeouts,
    /// How long the lease lasts without a renewal.
    term: Duration,
    /// What else the server runs when the lease ends.
    on_expiry: Option<&'static [&'static str]>,
    /// The connection that waits, and since when. Closing it cancels its `CLIENT KILL`.
    timer: Option<(RedisClient, SystemTime)>,
}

impl Leased {
    pub(crate) fn client(&mut self) -> &mut RedisClient {
        &mut self.clients[0]
    }

    /// Makes the server also run a command when the lease ends, to stop what it would go on with by itself.
    pub(crate) fn run_on_expiry(&mut self, command: &'static [&'static str]) -> Result<(), ClientError> {
        self.on_expiry = Some(command);
        self.start_timer()
    }

    pub(crate) fn has_lease(&self) -> bool {
        !self.ids.is_empty()
    }

    /// Sets the reply timeout of all connections, including the one that renews the lease.
    pub(crate) fn set_reply_timeout(&mut self, limit: Duration) {
        self.timeouts.reply = limit;
        self.clients.iter_mut().for_each(|client| client.set_reply_timeout(limit));
    }

    /// Renews the lease if more than an eighth of its term has passed. Afterwards at least seven eighths are left,
    /// unless the lease had already expired and closed the connections.
    pub(crate) fn renew(&mut self) -> Result<(), ClientError> {
        match &self.timer {
            Some((_, since)) if !is_older(*since, self.term / 8) => Ok(()),
            _ => self.start_timer(),
        }
    }

    /// Starts a new term. Replacing the previous timer closes its connection, and so cancels it.
    fn start_timer(&mut self) -> Result<(), ClientError> {
        if !self.has_lease() {
            return Ok(());
        }
        let since = SystemTime::now();
        let term = self.term.as_millis().to_string();
        let mut timer = RedisClient::open(self.options.clone(), self.timeouts)?;
        let mut commands = vec![vec!["PING"], vec!["WAIT", TOO_MANY_REPLICAS, &term]];
        commands.extend(self.ids.iter().map(|id| vec!["CLIENT", "KILL", "ID", id]));
        commands.extend(self.on_expiry.map(<[&str]>::to_vec));
        // The reply to `PING` shows that the server has read them.
        timer.send(commands, 1)?;
        self.timer = Some((timer, since));
        Ok(())
    }
}

impl Fleet<'_> {
    /// A connection without any check, for commands that are harmless at any time.
    pub fn connect(&self, group: &str, name: &str) -> Result<RedisClient, StepError> {
        let mut client = RedisClient::open(self.options(group, name)?.clone(), self.access.timeouts)?;
        // The name only matters to `claim`, which reports a server without `CLIENT`.
        if let Err(error @ ClientError::ConnectionLost(_)) =
            client.command(&["CLIENT", "SETNAME", &client_name()])
        {
            return Err(error.into());
        }
        Ok(client)
    }

    pub(crate) fn options(&self, group: &str, name: &str) -> Result<&ConnectOptions, StepError> {
        let options = self.connections.get(&(group.to_owned(), name.to_owned()));
        options.ok_or_else(|| StepError::NotConnected(name.to_owned()))
    }

    /// A connection to a server that is as it was observed. Fails with [`StepError::Outdated`] otherwise.
    pub(crate) fn client(&self, group: &str, name: &str) -> Result<RedisClient, StepError> {
        let mut client = self.connect(group, name)?;
        self.check_unchanged(group, name, &mut client)?;
        client.set_reply_timeout(SLOW_REPLY_TIMEOUT.max(self.access.timeouts.reply));
        Ok(client)
    }

    /// Like [`Self::client`], for a replica that is to be promoted. A primary that was down must not be back.
    pub(crate) fn client_for_promotion(&self, group: &Group, name: &str) -> Result<RedisClient, StepError> {
        let mut client = self.client(&group.name, name)?;
        let primary = group.member(name).and_then(Member::primary).and_then(|primary| group.member(primary));
        let was_down = !primary.is_some_and(Member::is_running);
        if was_down && client.replication()?.upstream.is_some_and(|upstream| upstream.is_up) {
            return Err(StepError::Outdated(format!("the primary of {name} is back")));
        }
        Ok(client)
    }

    /// Like [`Self::client`], for `count` connections to each of these primaries.
    pub(crate) fn lease<const N: usize>(
        &self,
        group: &Group,
        names: [&str; N],
        count: usize,
    ) -> Result<[Leased; N], StepError> {
        // Connecting takes many round trips, which must not use up a lease.
        let mut all = names
            .iter()
            .map(|name| self.connect_for_lease(group, name, count))
            .collect::<Result<Vec<_>, _>>()?;
        for (leased, name) in all.iter_mut().zip(names) {
            leased.renew()?;
            self.check_unchanged(&group.name, name, leased.client())?;
        }
        Ok(all.try_into().unwrap_or_else(|_| unreachable!("there is one for each name")))
    }

    /// Why a step has to do without a lease. `None` if it gets one, or needs none.
    pub(crate) fn lease_refusal(&self, step: &Step) -> Option<String> {
        let group = self.group(&step.group)?;
        let leased = match &step.operation {
            Operation::MoveSlots { from, .. } | Operation::ReturnSlots { from, .. } => {
                vec![from, step.nodes.first()?]
            }
            // Of the switchovers, only those with Sentinel use a lease.
            Operation::SwitchOver { from, .. } if !group.watchers.is_empty() => vec![from],
            _ => return None,
        };
        leased.into_iter().find_map(|name| match id_for_lease(&mut self.connect(&group.name, name).ok()?) {
            Err(ClientError::Rejected(reply)) => Some(format!(
                "{}/{name} refuses `CLIENT ID` or `WAIT`, which `apply` needs to guard against that: {reply}",
                group.name
            )),
            _ => None,
        })
    }

    fn connect_for_lease(&self, group: &Group, name: &str, count: usize) -> Result<Leased, StepError> {
        let mut leased = Leased {
            clients: Vec::new(),
            ids: Vec::new(),
            options: self.options(&group.name, name)?.clone(),
            timeouts: self.access.timeouts,
            term: self.failure_timeout(group),
            on_expiry: None,
            timer: None,
        };
        for _ in 0..count {
            let mut client = self.connect(&group.name, name)?;
            match id_for_lease(&mut client) {
                Ok(id) => leased.ids.push(id),
                Err(ClientError::Rejected(_)) => {}
                Err(error) => return Err(error.into()),
            }
            client.set_reply_timeout(leased.term.max(self.access.timeouts.reply));
            leased.clients.push(client);
        }
        Ok(leased)
    }

    /// Fails with [`StepError::Outdated`] if the server has restarted or changed its role since the last observation,
    /// or if that observation is too old.
    pub(crate) fn check_unchanged(
        &self,
        group: &str,
        name: &str,
        client: &mut RedisClient,
    ) -> Result<(), StepError> {
        let before = self.observed(group, name).and_then(|server| server.state.observed());
        let now = client.info()?;
        if !before.is_some_and(|before| has_same_process_and_role(before, &now)) {
            return Err(StepError::Outdated(format!("{name} has restarted or changed its role")));
        }
        self.check_age(group)
    }

    /// Fails with [`StepError::Outdated`] if the last observation of a group is too old to act on.
    pub(crate) fn check_age(&self, group: &str) -> Result<(), StepError> {
        if self.observed_at.get(group).is_none_or(|time| is_older(*time, MAX_OBSERVATION_AGE)) {
            let limit = MAX_OBSERVATION_AGE.as_secs();
            return Err(StepError::Outdated(format!(
                "the state of the servers was read more than {limit} \
                seconds ago, and may have changed"
            )));
        }
        Ok(())
    }

    /// Checks that each of these members that was running is still the same process with the same role.
    pub(crate) fn confirm_roles<'n>(
        &self,
        group: &Group,
        names: impl IntoIterator<Item = &'n str>,
    ) -> Result<(), StepError> {
        for name in names {
            if self.observed(&group.name, name).is_some_and(|server| server.server().is_some()) {
                self.client(&group.name, name).map_err(|error| error.or_outdated(name))?;
            }
        }
        self.check_age(&group.name)
    }

    /// The deadline for stopping a member. The member's primary is checked after the clock has started, so no
    /// failover can promote the member before the deadline.
    pub(crate) fn stop_deadline(
        &self,
        group: &Group,
        name: &str,
        host: &dyn Host,
    ) -> Result<Deadline, StepError> {
        let deadline = host.deadline(self.failure_timeout(group))?;
        self.confirm_roles(group, [name].into_iter().chain(group.member(name).and_then(Member::primary)))?;
        Ok(deadline)
    }

    /// How long a primary must be silent before it is replaced: `cluster-node-timeout` or `down-after-milliseconds`.
    /// Nodes can have different ones, and this is the shortest.
    pub(crate) fn failure_timeout(&self, group: &Group) -> Duration {
        self.failure_timeouts(group).into_iter().min().unwrap_or(DEFAULT_FAILURE_TIMEOUT)
    }

    pub(crate) fn longest_failure_timeout(&self, group: &Group) -> Duration {
        self.failure_timeouts(group).into_iter().max().unwrap_or(DEFAULT_FAILURE_TIMEOUT)
    }

    fn failure_timeouts(&self, group: &Group) -> Vec<Duration> {
        let servers = self.observed.iter().filter(|server| group.is_cluster() && server.group == group.name);
        let of_cluster = servers.filter_map(|server| server.config()?.number_as(CLUSTER_NODE_TIMEOUT));
        let of_sentinels = self.views(group).into_iter().filter_map(|(_, view)| view.down_after_milliseconds);
        let timeouts = of_cluster.chain(of_sentinels).map(Duration::from_millis);
        timeouts.map(|timeout| timeout.max(MIN_FAILURE_TIMEOUT)).collect()
    }
}

/// Whether a server has neither restarted nor changed its primary between two observations.
pub(crate) fn has_same_process_and_role(before: &Observed, now: &Observed) -> bool {
    let upstream = |observed: &Observed| observed.upstream().map(Upstream::address);
    before.run_id == now.run_id && before.process_id == now.process_id && upstream(before) == upstream(now)
}
