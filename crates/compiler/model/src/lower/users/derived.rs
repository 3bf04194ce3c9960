//! The ACL rules of derived users: replicas, sentinels and their clients, the observer, the backup job and the proxy.
//!
//! A *derived* user is one whose rules cachewright generates from the commands that it needs. The *observer* is the
//! user that `drift` and `analyze` log in as.

use cachewright_servers::catalog::{Engine, Modules, Target, Version};
use cachewright_servers::names::SLAVEOF;
use cachewright_servers::text::acl::AclRule;

use crate::access::HELLO_CHANNEL;
use crate::lower::users::UserInputs;
use crate::users::existing_commands;

/// The rules of the user that replicas log in as. It gets no keys or channels.
///
/// A replica sends PING, REPLCONF and PSYNC to its primary (`syncWithMaster` in replication.c of 6.0.16 to 7.2.6). From
/// Valkey 8.0 on, it also sends SYNC, over the second connection of dual-channel replication (`fullSyncWithReplica` in
/// replication.c of 8.0.1).
///
/// start.sh uses the same user. It sends ROLE and INFO to other nodes before it starts a primary, and in a cluster it
/// may ask a replica to take over. It does not use DBSIZE, which counts only one database, and which a replica without
/// its primary may refuse.
pub fn replication_rules(engine: Engine, version: Version, in_cluster: bool) -> Vec<AclRule> {
    let mut rules = Vec::new();
    if supports_channel_acls(version) {
        rules.push(AclRule::ResetChannels);
    }
    rules.extend(["ping", "psync", "replconf", "role"].map(|name| allow_command(name, None)));
    rules.extend(["keyspace", "replication"].map(|section| allow_command("info", Some(section))));
    if in_cluster {
        rules.extend(["bumpepoch", "failover", "nodes"].map(|sub| allow_command("cluster", Some(sub))));
    }
    if engine == Engine::Valkey && version >= Version::new(8, 0, 0) {
        rules.push(allow_command("sync", None));
    }
    rules
}

/// The rules of the user that sentinels log in as on the servers that they monitor.
///
/// The commands are those of every `redisAsyncCommand` in sentinel.c (the same in 6.0.16, 6.2.14, 7.0.15, 7.2.6 and
/// Valkey 8.0.1), plus ROLE, which the Sentinel page on redis.io also lists. The only channel is the one on which
/// sentinels find each other.
///
/// Redis 6.x has no ACL subcommands, but reads `+client|kill` as "`CLIENT` with the first argument `kill`", so the same
/// rules work there.
pub fn sentinel_rules(engine: Engine, version: Version) -> Vec<AclRule> {
    let mut rules = Vec::new();
    if supports_channel_acls(version) {
        rules.extend([AclRule::ResetChannels, AclRule::Channel(HELLO_CHANNEL.into())]);
    }
    let commands = ["exec", "info", "multi", "ping", "publish", "role", SLAVEOF, "subscribe"];
    rules.extend(commands.map(|name| allow_command(name, None)));
    let subcommands = [("client", "kill"), ("client", "setname"), ("config", "rewrite"), ("script", "kill")];
    rules.extend(subcommands.map(|(name, sub)| allow_command(name, Some(sub))));
    // A coordinated failover (`SENTINEL FAILOVER name COORDINATED`, observed on Valkey 9.1.2) sends CLIENT PAUSE and
    // FAILOVER to a healthy primary, and CLIENT UNPAUSE afterwards.
    if engine == Engine::Valkey && version >= Version::new(9, 0, 0) {
        rules.extend([
            allow_command("failover", None),
            allow_command("client", Some("pause")),
            allow_command("client", Some("unpause")),
        ]);
    }
    rules
}

/// The rules for the queries of `drift`: identity, role, all settings and users, and the nodes and state of a cluster.
/// They grant no channels, and grant keys only if `analyze` may sample them. Redis 6.x reads `+config|get` as "`CONFIG`
/// with the first argument `get`", so the same rules work there.
pub(super) fn observer_rules(inputs: &UserInputs<'_>) -> Vec<AclRule> {
    let UserInputs { target, in_cluster, samples_keys, .. } = *inputs;
    let version = target.versions.first;
    let mut rules = Vec::new();
    if supports_channel_acls(version) {
        rules.push(AclRule::ResetChannels);
    }
    rules.push(allow_command("info", None));
    rules.extend([allow_command("config", Some("get")), allow_command("acl", Some("list"))]);
    if target.build.modules != Modules::NONE && !inputs.platform.is_managed() {
        rules.push(allow_command("module", Some("list")));
    }
    if in_cluster {
        rules.extend([allow_command("cluster", Some("nodes")), allow_command("cluster", Some("info"))]);
    }
    if samples_keys {
        // None of these commands reveals a key's value. `SLOWLOG` is left out because it would.
        rules.push(AclRule::AllKeys);
        rules.extend(
            ["scan", "ttl", "type", if in_cluster { "readonly" } else { "select" }]
                .map(|name| allow_command(name, None)),
        );
        rules.extend(["encoding", "freq", "idletime"].map(|sub| allow_command("object", Some(sub))));
        rules.push(allow_command("memory", Some("usage")));
    }
    rules
}

/// The rules for what backup.sh sends: it looks for a replica that is in sync, and `redis-cli --rdb` fetches a
/// snapshot.
pub(super) fn backup_rules(inputs: &UserInputs<'_>) -> Vec<AclRule> {
    let target = inputs.target;
    let mut rules = Vec::new();
    if supports_channel_acls(target.versions.first) {
        rules.push(AclRule::ResetChannels);
    }
    rules.extend([allow_command("info", None), allow_command("sync", None)]);
    // With `REPLCONF`, the transfer needs no file on the server. But Valkey 9.1 then sends an old RDB format to a
    // client that names no version, and fails at the first hash field with a TTL (9.1.0 and 9.1.2). `redis-cli` carries
    // on if `REPLCONF` is refused.
    if target.engine != Engine::Valkey || target.versions.last < Version::new(9, 1, 0) {
        rules.push(allow_command("replconf", None));
    }
    if inputs.in_cluster {
        rules.push(allow_command("cluster", Some("nodes")));
    }
    rules
}

/// The rules for the check in haproxy.cfg of whether a server is the primary of all others.
pub(super) fn proxy_rules(version: Version) -> Vec<AclRule> {
    let mut rules = Vec::new();
    if supports_channel_acls(version) {
        rules.push(AclRule::ResetChannels);
    }
    rules.push(allow_command("info", Some("replication")));
    rules
}

/// The rules for the check in haproxy.cfg of which server a sentinel names.
pub(super) fn sentinel_proxy_rules() -> Vec<AclRule> {
    vec![AclRule::ResetChannels, allow_command("sentinel", Some("get-master-addr-by-name"))]
}

/// The rules for the queries that `drift` sends to a sentinel, which has ACL users from 6.2 on.
///
/// `SENTINEL CONFIG GET` is left out. It shows `sentinel-pass`, and no rule can allow it without `SENTINEL CONFIG SET`: a
/// rule names a command and only one word after it (7.0.15: "Allowing first-arg of a subcommand is not supported").
pub(super) fn sentinel_observer_rules() -> Vec<AclRule> {
    let mut rules =
        vec![AclRule::ResetChannels, allow_command("info", None), allow_command("acl", Some("list"))];
    let subcommands = ["ckquorum", "masters", "sentinels", "slaves"];
    rules.extend(subcommands.map(|sub| allow_command("sentinel", Some(sub))));
    rules
}

/// The rules of a sentinel's clients, who can look up servers and subscribe to events. They need all channels, because
/// libraries subscribe to patterns such as `*`. What matters is that they lack `PUBLISH`: see [`HELLO_CHANNEL`].
pub(super) fn sentinel_client_rules(target: &Target) -> Vec<AclRule> {
    const COMMANDS: &str = "auth hello ping info role command client|getname client|id client|setinfo client|setname \
        subscribe unsubscribe psubscribe punsubscribe sentinel|ckquorum sentinel|myid sentinel|sentinels \
        sentinel|get-master-addr-by-name sentinel|master sentinel|masters sentinel|replicas sentinel|slaves \
        sentinel|get-primary-addr-by-name sentinel|primary sentinel|primaries";
    let mut rules = vec![AclRule::AllChannels];
    rules.extend(existing_commands(COMMANDS, target).map(|(name, sub)| allow_command(name, sub)));
    rules
}

/// ACLs have channels from 6.2 on.
pub(super) fn supports_channel_acls(version: Version) -> bool {
    version >= Version::new(6, 2, 0)
}

pub(super) fn allow_command(name: &str, sub: Option<&str>) -> AclRule {
    AclRule::Command { allow: true, name: name.to_owned(), sub: sub.map(str::to_owned) }
}
