//! Writes to one key, and checks that the key holds what the writes so far must have left there.
//!
//! Most writes add a unique number. An acknowledged write has happened, a refused one has not, and one without a reply
//! may have. A key may also have the numbers of an earlier writer, which are ignored.
//!
//! A [`Kind`] says how a key is used. A register is a string that each write overwrites, a counter is incremented,
//! and a session is a set that is created and deleted in turn. The other kinds collect their numbers. The end of this
//! file handles [`Ballast`]: large keys that are written once, to make a server slow to load or full.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use redis::{Cmd, FromRedisValue, Value};

use super::client::{Client, Failure};
use super::load::{Ballast, Kind};

const TTL: Duration = Duration::from_hours(24);
/// `MIGRATE` sends the time that is left, so a key gains the time that its move takes.
const TTL_TOLERANCE: Duration = Duration::from_mins(1);
const MEMBERS_PER_COMMAND: usize = 10_000;
/// A count for `SPOP` and `XPENDING` that is higher than the size of any key.
const ALL: usize = 100_000_000;

/// Shared by all writers, because one may find the keys of another.
static NEXT_NUMBER: AtomicUsize = AtomicUsize::new(1);

/// When an acknowledged write was sent, and when its reply arrived.
#[derive(Debug, Clone, Copy)]
struct Receipt {
    sent: Instant,
    acknowledged: Instant,
}

/// An acknowledged write whose effect the servers no longer have.
#[derive(Debug, Clone)]
pub(crate) struct Write {
    /// As `DATABASE/NAME`.
    pub(crate) key: String,
    pub(crate) has_ttl: bool,
    pub(crate) damage: Damage,
    pub(crate) sent: Instant,
    pub(crate) acknowledged: Instant,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Damage {
    Missing,
    /// A deleted key is back.
    Revived,
    /// The TTL is gone, or is another one.
    Ttl,
    /// A consumer group is gone, or has forgotten a delivery.
    Group,
    /// The key has a value that no client wrote, or has one twice.
    Corrupt,
}

/// A key, with the history of its writes.
#[derive(Clone)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub(super) struct Key {
    name: Vec<u8>,
    pub(super) database: u8,
    kind: Kind,
    /// The numbers that a collection must have. For a register or a counter: the values that it has had.
    written: BTreeMap<usize, Receipt>,
    /// The numbers that were deleted with the key.
    deleted: BTreeMap<usize, Receipt>,
    /// The numbers of the writes without a reply.
    uncertain: BTreeSet<usize>,
    /// The write that gave it its TTL or its consumer group.
    setup: Option<Receipt>,
    /// The entries that the consumer group has handed out, by their IDs.
    delivered: BTreeMap<String, Receipt>,
    /// Whether the last write added a number. Some kinds do something else in between.
    has_added: bool,
    /// Whether the last `SPOP` of a session with members got no reply.
    has_unanswered_pop: bool,
    /// Whether a write without a reply turned out to have run.
    has_run_without_reply: bool,
    /// Whether the client has given up on a reply, which is not the server's doing.
    has_timed_out: bool,
    pub(super) lost: Vec<Write>,
}

/// Converts a reply. Panics if it has another type, which cannot happen for a command that the server has accepted.
fn parse<T: FromRedisValue>(reply: Value) -> T {
    redis::from_redis_value(reply).unwrap()
}

impl Key {
    pub(super) fn new(prefix: &[u8], database: u8, kind: Kind) -> Self {
        Key {
            name: [prefix, format!(":{kind:?}").as_bytes()].concat(),
            database,
            kind,
            written: BTreeMap::new(),
            deleted: BTreeMap::new(),
            uncertain: BTreeSet::new(),
            setup: None,
            delivered: BTreeMap::new(),
            has_added: false,
            has_unanswered_pop: false,
            has_run_without_reply: false,
            has_timed_out: false,
            lost: Vec::new(),
        }
    }

    /// As `DATABASE/NAME`.
    pub(super) fn label(&self) -> String {
        format!("{}/{}", self.database, self.name.escape_ascii())
    }

    /// Whether a server ran a write, and closed the connection instead of replying.
    pub(super) fn has_lost_reply(&self) -> bool {
        self.has_run_without_reply && !self.has_timed_out
    }

    /// Sends the next write, and checks its reply.
    ///
    /// Most kinds always add a number. A session alternates between adding and deleting. An expiring key gets its TTL
    /// after its first number. A stream first gets its consumer group, and then alternates between adding and
    /// consuming.
    pub(super) fn write(&mut self, client: &mut Client) -> Result<(), Failure> {
        match self.kind {
            Kind::Session if self.has_added => self.delete(client)?,
            Kind::Expiring if self.has_added && self.setup.is_none() => {
                // Redis 6 replicates `EXPIRE` as a duration, so a replica that resumes from an old snapshot would start
                // the TTL again. The check would then depend on how fast the test runs.
                let deadline = SystemTime::now().duration_since(UNIX_EPOCH).unwrap() + TTL;
                let (_, receipt) = self.send(client, self.command("EXPIREAT").arg(deadline.as_secs()))?;
                self.setup = Some(receipt);
            }
            Kind::Stream if self.setup.is_none() => self.create_group(client)?,
            Kind::Stream if self.has_added => self.consume(client)?,
            _ => return self.add(client),
        }
        self.has_added = false;
        Ok(())
    }

    /// Compares the key with all writes so far, and records the damage in `lost`. Afterwards the key exists, because
    /// the check adds a number too.
    pub(super) fn check(&mut self, client: &mut Client) -> Result<(), Failure> {
        if self.kind == Kind::Session {
            self.delete(client)?;
        }
        // A replica would answer the reads below, but refuses this write.
        self.add(client)?;
        let read = |command: &mut Cmd, client: &mut Client| client.query(self.database, &self.name, command);
        let values: Vec<String> = match self.kind {
            // The replies to their writes have shown all that they hold.
            Kind::Session | Kind::Register | Kind::Counter => return Ok(()),
            Kind::Set | Kind::Expiring => parse(read(&mut self.command("SMEMBERS"), client)?),
            Kind::Hash => parse(read(&mut self.command("HVALS"), client)?),
            Kind::List => parse(read(self.command("LRANGE").arg(0).arg(-1), client)?),
            Kind::SortedSet => parse(read(self.command("ZRANGE").arg(0).arg(-1), client)?),
            Kind::Text => {
                let text: Option<String> = parse(read(&mut self.command("GET"), client)?);
                text.iter().flat_map(|text| text.split_whitespace()).map(str::to_owned).collect()
            }
            Kind::Stream => {
                // Each entry is `[ID, ["number", NUMBER]]`.
                let entries = rows(read(self.command("XRANGE").arg("-").arg("+"), client)?);
                entries.into_iter().map(|mut entry| parse::<(String, String)>(entry.remove(1)).1).collect()
            }
        };
        match self.kind {
            Kind::Stream => self.check_group(client)?,
            _ => self.check_ttl(client)?,
        }
        self.compare(&values);
        Ok(())
    }

    pub(super) fn remove(&self, client: &mut Client) -> Result<(), Failure> {
        self.send(client, &self.command("DEL")).map(drop)
    }

    fn command(&self, name: &str) -> Cmd {
        let mut command = redis::cmd(name);
        command.arg(&self.name);
        command
    }

    fn send(&self, client: &mut Client, command: &Cmd) -> Result<(Value, Receipt), Failure> {
        let sent = Instant::now();
        let reply = client.query(self.database, &self.name, command)?;
        Ok((reply, Receipt { sent, acknowledged: Instant::now() }))
    }

    /// Records these writes as lost.
    fn report(&mut self, damage: Damage, receipts: impl IntoIterator<Item = Receipt>) {
        for Receipt { sent, acknowledged } in receipts {
            let key = self.label();
            self.lost.push(Write { key, has_ttl: self.kind == Kind::Expiring, damage, sent, acknowledged });
        }
    }

    /// Writes the next number, with the command that suits the kind of the key.
    fn add(&mut self, client: &mut Client) -> Result<(), Failure> {
        let number = NEXT_NUMBER.fetch_add(1, Ordering::Relaxed);
        let (name, arguments) = match self.kind {
            Kind::Set | Kind::Session | Kind::Expiring => ("SADD", vec![number.to_string()]),
            Kind::Register => ("GETSET", vec![number.to_string()]),
            Kind::Hash => ("HSET", vec![format!("field {number}"), number.to_string()]),
            Kind::Counter => ("INCR", Vec::new()),
            Kind::List => ("RPUSH", vec![number.to_string()]),
            Kind::SortedSet => ("ZADD", vec![number.to_string(), number.to_string()]),
            Kind::Stream => ("XADD", vec!["*".to_owned(), "number".to_owned(), number.to_string()]),
            Kind::Text => ("APPEND", vec![format!(" {number}")]),
        };
        let (reply, receipt) = match self.send(client, self.command(name).arg(arguments)) {
            Ok(result) => result,
            Err(failure) => {
                if failure.is_ambiguous() {
                    self.uncertain.insert(number);
                    self.has_timed_out |= failure.error.is_timeout();
                }
                return Err(failure);
            }
        };
        self.has_added = true;
        if self.kind == Kind::Counter {
            self.check_counter(parse(reply), receipt);
            return Ok(());
        }
        if self.kind == Kind::Register {
            self.check_previous(parse::<Option<String>>(reply).as_deref(), receipt);
        }
        self.written.insert(number, receipt);
        Ok(())
    }

    /// Checks the reply to `GETSET`, which is the register's previous value. If that is an old value, all
    /// acknowledged writes after it were lost. No value counts as number 0, which is older than every write.
    fn check_previous(&mut self, value: Option<&str>, receipt: Receipt) {
        let Ok(number) = value.map_or(Ok(0), str::parse::<usize>) else {
            return self.report(Damage::Corrupt, [receipt]);
        };
        // A write without a reply can arrive after later ones, but only once.
        if self.uncertain.remove(&number) {
            self.has_run_without_reply = true;
        } else {
            let later = self.written.split_off(&(number + 1));
            self.report(Damage::Missing, later.into_values());
        }
    }

    /// Checks the reply to `INCR`. A counter that reaches a value twice has lost the increments since the first time.
    fn check_counter(&mut self, value: usize, receipt: Receipt) {
        if let Some((&last, _)) = self.written.last_key_value() {
            // Each skipped value must be an increment without a reply.
            let skipped = value.saturating_sub(last + 1);
            if (0..skipped).any(|_| self.uncertain.pop_first().is_none()) {
                self.report(Damage::Corrupt, [receipt]);
            } else if skipped > 0 {
                self.has_run_without_reply = true;
            }
        }
        let repeated = self.written.split_off(&value);
        self.report(Damage::Missing, repeated.into_values());
        self.written.insert(value, receipt);
    }

    /// Deletes a session, and checks what it held. Unlike `DEL`, `SPOP` shows that. `GETDEL` would need Redis 6.2.
    fn delete(&mut self, client: &mut Client) -> Result<(), Failure> {
        let (reply, receipt) = match self.send(client, self.command("SPOP").arg(ALL)) {
            Ok(result) => result,
            Err(failure) => {
                // The key may have been deleted, so its numbers can no longer be required.
                if failure.is_ambiguous() {
                    self.has_unanswered_pop |= !self.written.is_empty();
                    self.has_timed_out |= failure.error.is_timeout();
                    self.written.clear();
                }
                return Err(failure);
            }
        };
        let values: Vec<String> = parse(reply);
        self.has_run_without_reply |= std::mem::take(&mut self.has_unanswered_pop) && values.is_empty();
        self.compare(&values);
        self.written.clear();
        self.deleted.extend(values.iter().filter_map(|value| Some((value.parse().ok()?, receipt))));
        Ok(())
    }

    /// Compares `values`, the whole content of a collection, with the numbers that were written and deleted.
    fn compare(&mut self, values: &[String]) {
        let numbers: BTreeSet<usize> = values.iter().filter_map(|value| value.parse().ok()).collect();
        // A value is not a number, or is there twice. The write that caused it is unknown, so the newest one is
        // reported.
        if numbers.len() != values.len() {
            self.report(Damage::Corrupt, self.written.values().next_back().copied());
        }
        self.has_run_without_reply |= !self.uncertain.is_disjoint(&numbers);
        let missing: Vec<_> = self.written.extract_if(.., |number, _| !numbers.contains(number)).collect();
        self.report(Damage::Missing, missing.into_iter().map(|(_, receipt)| receipt));
        let revived: Vec<_> = numbers.iter().filter_map(|number| self.deleted.remove(number)).collect();
        self.report(Damage::Revived, revived);
    }

    /// A key that got a TTL must still have it, and other kinds must have none. An expiring key without an
    /// acknowledged `EXPIREAT` may have either.
    fn check_ttl(&mut self, client: &mut Client) -> Result<(), Failure> {
        let (reply, now) = self.send(client, &self.command("TTL"))?;
        // `TTL` is negative for a key without one.
        let left = u64::try_from(parse::<i64>(reply)).ok().map(Duration::from_secs);
        if let Some(setup) = self.setup {
            let expected = TTL.saturating_sub(setup.sent.elapsed());
            if left.is_none_or(|left| left.abs_diff(expected) > TTL_TOLERANCE) {
                self.report(Damage::Ttl, [setup]);
            }
        } else if left.is_some() && self.kind != Kind::Expiring {
            self.report(Damage::Ttl, [now]);
        }
        Ok(())
    }

    fn create_group(&mut self, client: &mut Client) -> Result<(), Failure> {
        let mut command = redis::cmd("XGROUP");
        command.arg("CREATE").arg(&self.name).arg(&["workers", "$", "MKSTREAM"]);
        let sent = Instant::now();
        match self.send(client, &command) {
            // `BUSYGROUP` means that the group already exists, which is as good as creating it.
            Err(failure) if failure.error.code() != Some("BUSYGROUP") => return Err(failure),
            _ => self.setup = Some(Receipt { sent, acknowledged: Instant::now() }),
        }
        Ok(())
    }

    /// Sends a command about the consumer group. `None` if the group is gone.
    fn send_to_group(
        &mut self,
        client: &mut Client,
        command: &Cmd,
    ) -> Result<Option<(Value, Receipt)>, Failure> {
        match self.send(client, command) {
            Err(failure) if failure.error.code() == Some("NOGROUP") => {
                let setup = self.setup.take();
                self.report(Damage::Group, setup);
                self.delivered.clear();
                Ok(None)
            }
            result => result.map(Some),
        }
    }

    /// Reads the new entries as a consumer, and leaves them pending. An entry that comes twice was forgotten by the group.
    fn consume(&mut self, client: &mut Client) -> Result<(), Failure> {
        let mut command = redis::cmd("XREADGROUP");
        command.arg(&["GROUP", "workers", "worker", "STREAMS"]).arg(&self.name).arg(">");
        let Some((reply, receipt)) = self.send_to_group(client, &command)? else { return Ok(()) };
        // The reply is `[[STREAM, [[ID, FIELDS], …]]]`.
        for mut entry in rows(reply).into_iter().flat_map(|mut stream| rows(stream.remove(1))) {
            let earlier = self.delivered.insert(parse(entry.remove(0)), receipt);
            self.report(Damage::Group, earlier);
        }
        Ok(())
    }

    /// Checks that every delivered entry is still pending.
    fn check_group(&mut self, client: &mut Client) -> Result<(), Failure> {
        let mut command = self.command("XPENDING");
        command.arg(&["workers", "-", "+"]).arg(ALL);
        let Some((reply, _)) = self.send_to_group(client, &command)? else { return Ok(()) };
        let mut forgotten = std::mem::take(&mut self.delivered);
        for mut entry in rows(reply) {
            forgotten.remove(&parse::<String>(entry.remove(0)));
        }
        self.report(Damage::Group, forgotten.into_values());
        Ok(())
    }
}

/// An array of arrays. Nil is empty.
fn rows(reply: Value) -> Vec<Vec<Value>> {
    reply.into_sequence().unwrap().into_iter().map(|row| row.into_sequence().unwrap()).collect()
}

impl Ballast {
    /// The commands that write this ballast. Each can be repeated after an error.
    pub(super) fn commands(&self) -> Vec<Cmd> {
        match self {
            Ballast::Members { key, count } => {
                let batch = |first: usize| {
                    let mut command = redis::cmd("SADD");
                    command.arg(key);
                    for number in first..(first + MEMBERS_PER_COMMAND).min(*count) {
                        command.arg(number);
                    }
                    command
                };
                (0..*count).step_by(MEMBERS_PER_COMMAND).map(batch).collect()
            }
            Ballast::Bytes { key, count } => vec![
                redis::cmd("SETRANGE").arg(key).arg(count - 1).arg("x").clone(),
                redis::cmd("EXPIRE").arg(key).arg(TTL.as_secs()).clone(),
            ],
        }
    }

    pub(super) fn key(&self) -> &str {
        let (Ballast::Members { key, .. } | Ballast::Bytes { key, .. }) = self;
        key
    }

    /// Whether the servers have all of it.
    pub(super) fn is_complete(&self, client: &mut Client) -> Result<bool, Failure> {
        let (command, count) = match self {
            Ballast::Members { count, .. } => ("SCARD", count),
            Ballast::Bytes { count, .. } => ("STRLEN", count),
        };
        let reply = client.query(0, self.key().as_bytes(), redis::cmd(command).arg(self.key()))?;
        Ok(parse::<usize>(reply) == *count)
    }
}
