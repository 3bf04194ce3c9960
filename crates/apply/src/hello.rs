//! Tells sentinels who the primary is, with the message in which they tell each other.
//!
//! A sentinel only accepts a configuration whose epoch is higher than its own (`sentinelProcessHelloMessage` in sentinel.c).
//! Ours is the observed one plus 1, and every failover since has at least that. So a late message changes nothing, whereas a
//! late `SENTINEL FAILOVER` would start a failover that loses writes.

use std::collections::BTreeMap;
use std::time::Duration;

use cachewright_live::redis::RedisClient;
use cachewright_live::{ClientError, HELLO_CHANNEL, Monitored, Timeouts};
use cachewright_model::peers::Address;
use cachewright_plan::Group;

use super::execute::{StepError, Words, words};
use super::fleet::{Fleet, in_parallel};

/// Clients may be waiting, and the sentinels that do answer tell the others within two seconds.
const SENTINEL_TIMEOUT: Duration = Duration::from_secs(1);

/// A configuration for the sentinels of one deployment.
pub(super) struct Hello<'a> {
    master_name: &'a str,
    /// As the sentinels know it.
    primary: Address,
    epoch: u64,
    /// For each sentinel, the address and ID of the others, as it knows them. It would add an unknown sender to its
    /// peers, which raises the majority that a failover needs.
    senders: BTreeMap<&'a str, Vec<String>>,
}

impl Hello<'_> {
    fn publish(&self, sender: &str) -> Words {
        let Hello { master_name, primary: Address { host, port }, epoch, .. } = self;
        words(&["PUBLISH", HELLO_CHANNEL, &format!("{sender},{epoch},{master_name},{host},{port},{epoch}")])
    }

    /// The commands with which a server tells all sentinels. Each ignores its own messages, so there are two senders.
    pub(super) fn through_server(&self) -> Vec<Words> {
        let mut senders: Vec<&String> = self.senders.values().flatten().collect();
        senders.sort_unstable_by_key(|sender| sender.rsplit(',').next());
        senders.dedup_by_key(|sender| sender.rsplit(',').next());
        senders.into_iter().take(2).map(|sender| self.publish(sender)).collect()
    }
}

impl Fleet<'_> {
    /// What each watcher that monitors a deployment has reported about it.
    pub(super) fn views<'f>(&'f self, group: &'f Group) -> Vec<(&'f str, &'f Monitored)> {
        let Some((set, master_name)) = Group::monitor(self.model, &group.name) else { return Vec::new() };
        let view =
            |name: &'f str| Some((name, self.observed(&set, name)?.state.observed()?.monitor(master_name)?));
        group.watchers.iter().filter_map(|watcher| view(&watcher.name)).collect()
    }

    /// The next configuration, with this primary. `None` unless [`Group::announcement`] has one.
    pub(super) fn hello<'f>(&'f self, group: &'f Group, primary: &str) -> Option<Hello<'f>> {
        let (address, epoch) = group.announcement(primary)?;
        let peers = |view: &Monitored| {
            let reachable = view.sentinels().filter(|peer| peer.is_reachable());
            reachable
                .filter_map(|peer| Some(format!("{},{},{}", peer.host, peer.port, peer.run_id.as_ref()?)))
                .collect()
        };
        Some(Hello {
            master_name: Group::monitor(self.model, &group.name)?.1,
            primary: address.clone(),
            epoch,
            senders: self.views(group).into_iter().map(|(name, view)| (name, peers(view))).collect(),
        })
    }

    /// Names the observed primary again after `hello` went out in vain. A sentinel that has chosen a third server keeps it.
    pub(super) fn retract(&self, group: &Group, hello: &Hello<'_>) -> Result<(), StepError> {
        let Some((_, view)) = self.views(group).pop() else { return Ok(()) };
        let previous = Hello {
            primary: view.primary.address(),
            epoch: hello.epoch + 1,
            senders: hello.senders.clone(),
            ..*hello
        };
        self.tell_sentinels(group, &previous, &[&hello.primary, &previous.primary])
    }

    /// Sends `hello` to all sentinels at once, and succeeds if one has taken it. With `expected`, only those get it that
    /// name one of these primaries.
    pub(super) fn tell_sentinels(
        &self,
        group: &Group,
        hello: &Hello<'_>,
        expected: &[&Address],
    ) -> Result<(), StepError> {
        let set = Group::monitor(self.model, &group.name).map(|(set, _)| set).unwrap_or_default();
        let mut jobs = Vec::new();
        for (name, senders) in &hello.senders {
            if let Some(sender) = senders.first() {
                jobs.push((self.options(&set, name)?, hello.publish(sender)));
            }
        }
        let timeouts = Timeouts { reply: SENTINEL_TIMEOUT, ..self.access.timeouts };
        let results = in_parallel(&jobs, usize::MAX, |(options, message)| {
            let mut sentinel = RedisClient::open((*options).clone(), timeouts)?;
            let named =
                sentinel.query_strings(&["SENTINEL", "GET-MASTER-ADDR-BY-NAME", hello.master_name])?;
            let named = match &named[..] {
                [host, port] => port.parse().ok().map(|port| Address::new(host, port)),
                _ => None,
            };
            if expected.is_empty() || named.is_some_and(|named| expected.contains(&&named)) {
                sentinel.command(message)?;
            }
            Ok::<(), ClientError>(())
        });
        Ok(results.into_iter().reduce(Result::or).unwrap_or(Ok(()))?)
    }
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
    let rules = users.iter().find_map(|line| line.strip_prefix(&format!("user {user} ")));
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
