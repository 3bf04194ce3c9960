//! Announces a primary to the sentinels, with the *hello* message that sentinels use among themselves.
//!
//! A sentinel only accepts a configuration whose epoch is higher than its own (`sentinelProcessHelloMessage` in sentinel.c).
//! Ours is the observed one plus 1, and every failover since has at least that. So a late message changes nothing, whereas a
//! late `SENTINEL FAILOVER` would start a failover that loses writes.
//! [`retract`] and [`restart_failover_timers`] are exceptions: their second message has the observed epoch plus 2.
//! So is [`outrank_silent_sentinels`], which is meant to overrule others.
//!
//! The message has no reply, and Valkey has begun to restrict it (CVE-2026-125944 in schemas/vulnerabilities.toml).
//! So success is judged by the primary that a sentinel reports afterwards, and [`convince_sentinels`] falls
//! back to `SENTINEL MONITOR`.
//!
//! An *epoch* is the version number that sentinels give the configuration of a primary. A *watcher* is a sentinel of
//! the deployment, and a sentinel *names* the server that it reports as the primary.

use std::collections::BTreeMap;
use std::time::{Duration, Instant, UNIX_EPOCH};

use cachewright_live::redis::RedisClient;
use cachewright_live::{ClientError, HELLO_CHANNEL, Instance, Monitored, Timeouts};
use cachewright_model::peers::Address;
use cachewright_plan::Group;

use super::sentinels::{monitor, reset_if_about_to_fail_over};
use crate::Console;
use crate::fleet::Fleet;
use crate::fleet::addresses::replication_address;
use crate::fleet::command::{Words, words};
use crate::fleet::error::StepError;
use crate::fleet::parallel::in_parallel;
use crate::fleet::poll::poll;
use crate::node::acl::listed_rules;

/// Clients may be waiting, and the sentinels that do answer tell the others within two seconds.
pub(super) const SENTINEL_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a sentinel gets to take the message, from us or from another sentinel. They send theirs every two seconds.
/// Sentinels undo a promotion after eight seconds at the earliest (`sentinelRefreshInstanceInfo` in sentinel.c).
const HELLO_TIMEOUT: Duration = Duration::from_secs(3);
/// As Unix time. Counting from here keeps an epoch below 2^31, above which some versions of awk round it in our scripts.
const START_OF_2026: Duration = Duration::from_hours(490_896);
const REPEAT_INTERVAL: Duration = Duration::from_millis(100);

/// How the sentinels have learned of a primary.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Notice {
    /// As planned. Also without Sentinel.
    Usual,
    /// They ignored the message, and were reconfigured with `SENTINEL REMOVE` and `SENTINEL MONITOR`.
    Reconfigured,
}

impl Notice {
    pub(super) fn report(self, group: &Group, console: &mut dyn Console) {
        if self == Notice::Reconfigured {
            console.warn(&format!(
                "the sentinels ignored the announcement of the primary of {}, so they were reconfigured with \
                 `SENTINEL REMOVE` and `SENTINEL MONITOR`, and now monitor that primary",
                group.name
            ));
        }
    }
}

/// Which server a sentinel reports as the primary.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Named {
    Wanted,
    /// One that the message is meant to replace.
    Previous,
    /// A third one or none, so something has happened since the observation.
    Other,
}

/// What a sentinel says after it got the message.
struct Answer {
    named: Named,
    refuses_message: bool,
}

fn any_names(answers: &[Answer], named: Named) -> bool {
    answers.iter().any(|answer| answer.named == named)
}

/// A hello message that announces a primary to the sentinels of one deployment.
pub(super) struct Hello<'a> {
    master_name: &'a str,
    /// The announced primary, at the address under which the sentinels know it.
    primary: Address,
    /// The primaries that this message replaces. Only a sentinel that reports one of them gets the message directly.
    /// A sentinel that has chosen a third server keeps that one.
    previous: Vec<Address>,
    epoch: u64,
    /// For each sentinel, its peers as `HOST,PORT,RUN_ID`. The message must seem to come from one of them: a sentinel
    /// would add an unknown sender to its peers, which raises the majority that a failover needs.
    senders: BTreeMap<&'a str, Vec<String>>,
}

impl Hello<'_> {
    /// The command that sends the message. The epoch appears twice: as the sender's own, and as that of the configuration.
    fn publish(&self, sender: &str) -> Words {
        let Hello { master_name, primary: Address { host, port }, epoch, .. } = self;
        words(&["PUBLISH", HELLO_CHANNEL, &format!("{sender},{epoch},{master_name},{host},{port},{epoch}")])
    }

    /// The commands with which a server tells all sentinels. Each ignores its own messages, so there are two senders.
    pub(super) fn through_server(&self) -> Vec<Words> {
        let mut senders: Vec<&String> = self.senders.values().flatten().collect();
        // Keep one entry for each run ID, which is the last field.
        senders.sort_unstable_by_key(|sender| sender.rsplit(',').next());
        senders.dedup_by_key(|sender| sender.rsplit(',').next());
        senders.into_iter().take(2).map(|sender| self.publish(sender)).collect()
    }

    /// The address that a sentinel reports for the primary.
    fn named_by(&self, sentinel: &mut RedisClient) -> Result<Option<Address>, ClientError> {
        Ok(match &sentinel.query_strings(&["SENTINEL", "GET-MASTER-ADDR-BY-NAME", self.master_name])?[..] {
            [host, port] => port.parse().ok().map(|port| Address::new(host, port)),
            _ => None,
        })
    }

    /// Sends the message to a sentinel if it still reports a previous primary, and returns what it reports
    /// afterwards.
    fn tell(&self, sentinel: &mut RedisClient, sender: &str) -> Result<Answer, ClientError> {
        let mut address = self.named_by(sentinel)?;
        let mut refuses_message = false;
        if address.as_ref().is_some_and(|address| self.previous.contains(address)) {
            match sentinel.command(&self.publish(sender)) {
                Ok(_) => address = self.named_by(sentinel)?,
                Err(ClientError::Rejected(_)) => refuses_message = true,
                Err(error) => return Err(error),
            }
        }
        let named = match address {
            Some(address) if address == self.primary => Named::Wanted,
            Some(address) if self.previous.contains(&address) => Named::Previous,
            _ => Named::Other,
        };
        Ok(Answer { named, refuses_message })
    }
}

/// The message that announces `primary` with the next epoch. `None` unless [`Group::announcement`] has one.
pub(super) fn hello<'f>(fleet: &'f Fleet<'_>, group: &'f Group, primary: &str) -> Option<Hello<'f>> {
    let (address, epoch) = group.announcement(primary)?;
    hello_with_address(fleet, group, address.clone(), epoch)
}

fn hello_with_address<'f>(
    fleet: &'f Fleet<'_>,
    group: &'f Group,
    primary: Address,
    epoch: u64,
) -> Option<Hello<'f>> {
    Some(Hello {
        master_name: Group::monitor(fleet.model, &group.name)?.1,
        primary,
        previous: fleet.views(group).into_iter().map(|(_, view)| view.primary.address()).collect(),
        epoch,
        senders: fleet.views(group).into_iter().map(|(name, view)| (name, reachable_peers(view))).collect(),
    })
}

/// Announces the observed primary again, after `hello` was sent for a switchover that then failed.
pub(super) fn retract(
    fleet: &Fleet<'_>,
    group: &Group,
    hello: &Hello<'_>,
    primary: &str,
) -> Result<(), StepError> {
    let Some(observed) = hello.previous.last() else { return Ok(()) };
    let retraction = Hello {
        primary: observed.clone(),
        // A sentinel that has not got `hello` yet must ignore it when it arrives.
        previous: vec![hello.primary.clone(), observed.clone()],
        epoch: hello.epoch + 1,
        senders: hello.senders.clone(),
        ..*hello
    };
    convince_sentinels(fleet, group, &retraction, primary).map(drop)
}

/// Announces `replica` with an epoch that the sentinels which do not respond cannot reach. They may be the majority, and
/// would otherwise put their own primary back when they return. Returns whether a sentinel has accepted the epoch.
///
/// Their epoch grows by one with each attempt at a failover, which takes seconds. So ours is the time in seconds, and of
/// two forced failovers the later one wins.
pub(super) fn outrank_silent_sentinels(
    fleet: &Fleet<'_>,
    group: &Group,
    replica: &str,
) -> Result<bool, StepError> {
    let views = fleet.views(group);
    let Some(observed) = views.iter().filter_map(|(_, view)| view.epoch).max() else { return Ok(false) };
    let seconds = (UNIX_EPOCH + START_OF_2026).elapsed().map_or(0, |time| time.as_secs());
    // `restart_failover_timers` may follow, with the observed epoch plus 2.
    let epoch = seconds.max(observed + 3);
    let known = group.watchers.iter().find_map(|watcher| watcher.view.as_ref()?.replicas.get(replica));
    let address = match known {
        Some(address) => address.clone(),
        None => {
            let (host, port) = replication_address(fleet, group, replica)?;
            Address::new(&host, port.parse().map_err(|_| ClientError::Malformed("a port"))?)
        }
    };
    let Some(mut hello) = hello_with_address(fleet, group, address, epoch) else { return Ok(false) };
    // The sentinels that are left may have no other peers than the silent ones.
    hello.senders = views.iter().map(|(name, view)| (*name, senders(view.sentinels()))).collect();
    if hello.senders.values().all(Vec::is_empty) {
        return Ok(false);
    }
    let has_epoch = |sentinel: &mut RedisClient| {
        let primary = sentinel.query_map(&["SENTINEL", "MASTER", hello.master_name])?;
        Ok(primary.get("config-epoch").and_then(|epoch| epoch.parse().ok()) >= Some(epoch))
    };
    let accepted = ask_sentinels(fleet, group, &hello, |sentinel, sender| {
        match sentinel.command(&hello.publish(sender)) {
            Ok(_) | Err(ClientError::Rejected(_)) => has_epoch(sentinel),
            Err(error) => Err(error),
        }
    })?;
    if accepted.contains(&true) {
        return Ok(true);
    }
    // The server may refuse it too, which the sentinels then show.
    let _ = publish_on_server(fleet, group, &hello, replica);
    poll(HELLO_TIMEOUT, || {
        Ok(ask_sentinels(fleet, group, &hello, |sentinel, _| has_epoch(sentinel))?.contains(&true))
    })
}

/// Keeps the sentinels that name `replica` from replacing it before they have seen its promotion.
///
/// They replace a primary that has reported the role of a replica for 20 seconds plus `down-after-milliseconds`
/// (`sentinelCheckSubjectivelyDown` in sentinel.c), and only ask for its role every ten seconds. A change of the
/// primary's address restarts that time, and ends a failover that is under way (`sentinelResetMaster`). So this
/// announces another server, and then `replica` again.
///
/// A lone sentinel has no peer that the messages could come from, and others may refuse or ignore them. Those get
/// `SENTINEL RESET`, which has the same effect. It is only the fallback, because it also makes a sentinel forget the
/// other servers and its peers, until it discovers them again.
pub(super) fn restart_failover_timers(
    fleet: &Fleet<'_>,
    group: &Group,
    replica: &str,
) -> Result<(), StepError> {
    send_round_trip(fleet, group, replica)?;
    for watcher in group.watchers.iter().filter(|watcher| watcher.names(replica)) {
        reset_if_about_to_fail_over(fleet, group, &watcher.name)?;
    }
    Ok(())
}

/// Sends [`round_trip`] straight to the sentinels. Through a server, the second message would get lost, because the
/// first makes the sentinel reconnect.
fn send_round_trip(fleet: &Fleet<'_>, group: &Group, replica: &str) -> Result<(), StepError> {
    let Some([away, back]) = round_trip(fleet, group, replica) else { return Ok(()) };
    ask_sentinels(fleet, group, &back, |sentinel, sender| {
        if back.named_by(sentinel)?.as_ref() != Some(&back.primary) {
            return Ok(());
        }
        // In one write, so that no interruption leaves the sentinel with the other server.
        match sentinel.pipeline([away.publish(sender), back.publish(sender)]) {
            Ok(_) | Err(ClientError::Rejected(_)) => Ok(()),
            Err(error) => Err(error),
        }
    })
    .map(drop)
}

/// A message that announces another server in place of `named`, and one that announces `named` again. `None` unless
/// a sentinel names that member, and lists another server.
fn round_trip<'f>(fleet: &'f Fleet<'_>, group: &'f Group, named: &str) -> Option<[Hello<'f>; 2]> {
    let views = fleet.views(group);
    let watcher = group.watchers.iter().find(|watcher| watcher.names(named))?;
    let (_, view) = views.iter().find(|(name, _)| *name == watcher.name)?;
    let epoch = views.iter().filter_map(|(_, view)| view.epoch).max()?;
    Some([
        hello_with_address(fleet, group, view.replicas().next()?.address(), epoch + 1)?,
        hello_with_address(fleet, group, view.primary.address(), epoch + 2)?,
    ])
}

/// Makes the sentinels name the primary of `hello`. Sends them the message, also through the server if they refuse
/// it, and repeats it for [`HELLO_TIMEOUT`]. After that, it reconfigures them.
///
/// Returns when no sentinel that responds names a previous primary, or when one of them has chosen a third server.
/// `primary` is the member in `hello`, and has that role already.
///
/// Fails with [`StepError::SentinelsUnchanged`] if all that respond still name a previous primary.
pub(super) fn convince_sentinels(
    fleet: &Fleet<'_>,
    group: &Group,
    hello: &Hello<'_>,
    primary: &str,
) -> Result<Notice, StepError> {
    let mut answers = tell_sentinels(fleet, group, hello)?;
    if answers.iter().any(|answer| answer.refuses_message) && !any_names(&answers, Named::Other) {
        // The server may refuse it too. The answers below show whether it has worked.
        let _ = publish_on_server(fleet, group, hello, primary);
    }
    let start = Instant::now();
    loop {
        if any_names(&answers, Named::Other) || !any_names(&answers, Named::Previous) {
            return Ok(Notice::Usual);
        }
        if start.elapsed() > HELLO_TIMEOUT {
            break;
        }
        std::thread::sleep(REPEAT_INTERVAL);
        answers = tell_sentinels(fleet, group, hello)?;
    }

    let Err(error) = monitor_again(fleet, group, primary, answers.len()) else {
        return Ok(Notice::Reconfigured);
    };
    // The fallback has failed too. The caller needs to know whether any sentinel has changed.
    if tell_sentinels(fleet, group, hello)?.iter().all(|answer| answer.named == Named::Previous) {
        return Err(StepError::SentinelsUnchanged(Box::new(error)));
    }
    Err(error)
}

/// The fallback for sentinels that ignore the message: makes all of them forget the deployment and monitor it
/// again. `responding` is the number of sentinels that have just answered.
fn monitor_again(
    fleet: &Fleet<'_>,
    group: &Group,
    primary: &str,
    responding: usize,
) -> Result<(), StepError> {
    // Their epoch starts again at 0. A sentinel that was left out would bring the previous primary back.
    let set = fleet.deployment(&group.name).and_then(|deployment| fleet.model.sentinels_of(deployment));
    if set.is_none_or(|set| responding < set.nodes.len()) {
        return Err(StepError::NotConnected("one of the sentinels".to_owned()));
    }
    if !fleet.connect(&group.name, primary)?.replication()?.is_primary() {
        return Err(StepError::Outdated(format!("{primary} is no longer the primary")));
    }
    monitor_on_all(fleet, group, primary)
}

pub(super) fn monitor_on_all(fleet: &Fleet<'_>, group: &Group, primary: &str) -> Result<(), StepError> {
    let watchers: Vec<String> = group.watchers.iter().map(|watcher| watcher.name.clone()).collect();
    monitor(fleet, group, &watchers, primary)
}

fn publish_on_server(
    fleet: &Fleet<'_>,
    group: &Group,
    hello: &Hello<'_>,
    name: &str,
) -> Result<(), StepError> {
    let mut server = fleet.connect(&group.name, name)?;
    let mut commands = hello.through_server();
    // Channel permissions came in the same version as `FAILOVER`.
    if group.member(name).is_some_and(|member| member.has_failover_command) {
        commands = with_hello_channel(&mut server, commands)?;
    }
    Ok(server.pipeline(commands).map(drop)?)
}

/// Sends `hello` to all sentinels at once. Fails if none responds.
fn tell_sentinels(fleet: &Fleet<'_>, group: &Group, hello: &Hello<'_>) -> Result<Vec<Answer>, StepError> {
    ask_sentinels(fleet, group, hello, |sentinel, sender| hello.tell(sentinel, sender))
}

/// Runs `request` on each sentinel that `hello` has a sender for, all at once. It gets a connection and that sender.
/// Has the results of the sentinels that respond, and fails if none does.
fn ask_sentinels<T: Send>(
    fleet: &Fleet<'_>,
    group: &Group,
    hello: &Hello<'_>,
    request: impl Fn(&mut RedisClient, &str) -> Result<T, ClientError> + Sync,
) -> Result<Vec<T>, StepError> {
    let set = group.sentinel_group.clone().unwrap_or_default();
    let mut jobs = Vec::new();
    for (name, senders) in &hello.senders {
        if let Some(sender) = senders.first() {
            jobs.push((fleet.options(&set, name)?, sender));
        }
    }
    let timeouts = Timeouts { reply: SENTINEL_TIMEOUT, ..fleet.access.timeouts };
    let results = in_parallel(&jobs, usize::MAX, |(options, sender)| {
        request(&mut RedisClient::open((*options).clone(), timeouts)?, sender)
    });
    if results.iter().any(Result::is_ok) {
        return Ok(results.into_iter().flatten().collect());
    }
    Ok(results.into_iter().collect::<Result<_, ClientError>>()?)
}

/// The other sentinels that a sentinel can reach, as senders.
fn reachable_peers(view: &Monitored) -> Vec<String> {
    senders(view.sentinels().filter(|peer| peer.is_reachable()))
}

/// Each of these sentinels as `HOST,PORT,RUN_ID`.
fn senders<'a>(peers: impl Iterator<Item = &'a Instance>) -> Vec<String> {
    peers.filter_map(|peer| Some(format!("{},{},{}", peer.host, peer.port, peer.run_id.as_ref()?))).collect()
}

/// Wraps a transaction that publishes on the sentinels' channel, for a server that has channel permissions (6.2 and later).
///
/// Since 7.0, `~* +@all` includes no channel. Such a user gives itself this one, and drops it again in the same write.
pub(super) fn with_hello_channel(
    client: &mut RedisClient,
    commands: Vec<Words>,
) -> Result<Vec<Words>, ClientError> {
    let user = client.query_strings(&["ACL", "WHOAMI"])?.concat();
    let users = client.query_strings(&["ACL", "LIST"])?;
    let rules = listed_rules(users.iter().map(String::as_str), &user);
    // Selectors come last, and `resetchannels` leaves them alone.
    let rules =
        rules.ok_or(ClientError::Malformed("ACL LIST"))?.split(' ').take_while(|rule| !rule.starts_with('('));
    let channels: Vec<&str> = rules.filter(|rule| rule.starts_with('&') || *rule == "allchannels").collect();
    let needed = format!("&{HELLO_CHANNEL}");
    if channels.iter().any(|rule| ["&*", "allchannels", &needed].contains(rule)) {
        return Ok(commands);
    }
    let grant = words(&["ACL", "SETUSER", &user, &needed]);
    let revoke = words(&[&["ACL", "SETUSER", &user, "resetchannels"], &channels[..]].concat());
    Ok([vec![grant], commands, vec![revoke]].concat())
}
