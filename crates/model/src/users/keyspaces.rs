//! Derives ACL rules from a user's libraries and keyspaces. For a keyspace, they are the commands that
//! `templates/clients/python/_runtime` sends, or those of the data type.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use cachewright_diagnostic::Spanned;
use cachewright_servers::catalog::{Target, Version, acl};
use cachewright_servers::text::acl::AclRule;
use serde::Deserialize;

use super::derived::{allow_command, supports_channel_acls};
use crate::spec::{DataType, KeyTemplate};
use crate::{Grant, Library};

/// What ordinary clients send when they connect or check a connection. redis-py 8 tries `MAINT_NOTIFICATIONS`, which
/// Redis 6 logs as a denial and later versions as an unknown command.
const CONNECTION_COMMANDS: &str = "client|maint_notifications client|setinfo client|setname ping select";

#[derive(Deserialize)]
struct TypeCommands {
    also: Option<String>,
    read: String,
    write: String,
}

static COMMANDS_BY_TYPE: LazyLock<BTreeMap<String, TypeCommands>> = LazyLock::new(|| {
    toml::from_str(include_str!("../../../../schemas/types.toml")).expect("tests read this file")
});

/// The permissions that a user needs for a keyspace.
#[derive(Debug)]
pub struct RequiredPermissions {
    /// Commands, with their subcommands.
    pub commands: Vec<(&'static str, Option<&'static str>)>,
    /// Key patterns, each with an example key.
    pub keys: Vec<(String, String)>,
}

impl RequiredPermissions {
    /// Computes the requirements on the oldest target version.
    pub fn new(
        Grant { keyspace, can_write: writes, .. }: Grant<'_>,
        target: &Target,
        in_cluster: bool,
    ) -> Self {
        let pattern_and_example =
            |key: &KeyTemplate, suffix: &str| (key.acl_pattern() + suffix, key.example() + suffix);
        let mut keys = vec![pattern_and_example(&keyspace.key, "")];
        // Pairs of read commands and write commands.
        let mut commands: Vec<(&'static str, &'static str)> = Vec::new();
        if keyspace.is_cached() {
            let tags = keyspace.tags.iter().map(|tag| (&tag.key, tag.suffix()));
            for (key, suffix) in tags.chain([(&keyspace.key, "#version".to_owned())]) {
                keys.push(pattern_and_example(key, &suffix));
                keys.extend(writes.then(|| pattern_and_example(key, &format!("{suffix}#writers"))));
            }
            keys.extend(writes.then(|| pattern_and_example(&keyspace.key, "#*#lock")));
            let families = keyspace.tags.iter().filter(|tag| writes || tag.is_from_value);
            let families = families.filter_map(|tag| tag.family_key.clone());
            keys.extend(families.chain(keyspace.queue_key()).map(|key| (key.clone(), key)));
            commands.push(("mget", "del pexpire set zadd zcount zrem zremrangebyscore"));
            commands.extend((keyspace.data_type.value == DataType::Hash).then_some(("hgetall", "hset")));
            commands.extend(keyspace.has_partial_updates().then_some(("", "getset pttl")));
            commands.extend(keyspace.queue_key().map(|_| ("hmget", "eval hdel hget hscan hset time")));
        } else {
            let own = &COMMANDS_BY_TYPE[keyspace.data_type.name()];
            let others = own.also.as_deref().into_iter().chain(["any"]).map(|name| &COMMANDS_BY_TYPE[name]);
            commands.extend(
                others.chain([own]).map(|commands| (commands.read.as_str(), commands.write.as_str())),
            );
        }
        commands.extend(keyspace.waits_for_replica().then_some(("", "wait")));
        commands.extend(in_cluster.then_some(("asking cluster|slots command", "")));
        let names = commands.iter().flat_map(|(read, write)| [*read, if writes { write } else { "" }]);
        RequiredPermissions {
            commands: names.flat_map(|names| existing_commands(names, target)).collect(),
            keys,
        }
    }
}

/// Splits names such as `get client|setname`, and leaves out what the oldest target version lacks.
fn existing_commands(
    names: &'static str,
    target: &Target,
) -> impl Iterator<Item = (&'static str, Option<&'static str>)> {
    let version = target.versions.first;
    let commands = names
        .split_whitespace()
        .map(|name| name.split_once('|').map_or((name, None), |(name, sub)| (name, Some(sub))));
    commands.filter(move |(name, sub)| {
        // Before 7.0, a rule can name any first argument.
        let sub = sub.filter(|_| version >= Version::new(7, 0, 0));
        name.contains('.')
            || acl::command(target, name, sub).is_some_and(|command| command.at(version).is_some())
    })
}

/// The ACL rules for `grants` and `libraries`. Each has the span of the first one that needs it.
pub(super) fn rules(
    grants: &[Grant<'_>],
    libraries: impl Iterator<Item = Spanned<&'static Library>>,
    target: &Target,
    in_cluster: bool,
) -> Vec<Spanned<AclRule>> {
    let version = target.versions.first;
    let (mut keys, mut commands) = (BTreeMap::new(), BTreeMap::new());
    for grant in grants {
        let required = RequiredPermissions::new(*grant, target, in_cluster);
        for (pattern, _) in required.keys {
            // Patterns that only allow reading exist from 7.0 on.
            keys.entry(pattern).or_insert((grant.span, false)).1 |=
                grant.can_write || version < Version::new(7, 0, 0);
        }
        for command in required.commands {
            commands.entry(command).or_insert(grant.span);
        }
    }
    let mut channels = BTreeMap::new();
    for Spanned { value: library, span } in libraries {
        keys.extend(library.keys.iter().map(|pattern| (pattern.clone(), (span, true))));
        channels.extend(library.channels().map(|pattern| (pattern, span)));
        let lists = library.cluster.iter().filter(|_| in_cluster).chain([&library.commands]);
        for command in lists.flat_map(|names| existing_commands(names, target)) {
            commands.entry(command).or_insert(span);
        }
    }
    let Some(first) = commands.values().min().copied() else { return Vec::new() };
    for command in existing_commands(CONNECTION_COMMANDS, target) {
        commands.entry(command).or_insert(first);
    }
    let all = keys.clone();
    keys.retain(|pattern, (_, write)| {
        !all.iter().any(|(other, (_, other_writes))| {
            other != pattern && *other_writes >= *write && covers(other, pattern)
        })
    });
    let channels = channels
        .into_iter()
        .map(|(pattern, span)| Spanned::new(AclRule::Channel(pattern.into_bytes()), span));
    let channels = [Spanned::new(AclRule::ResetChannels, first)]
        .into_iter()
        .chain(channels)
        .filter(|_| supports_channel_acls(version));
    let keys = keys.into_iter().map(|(pattern, (span, write))| match pattern.as_str() {
        "*" => Spanned::new(AclRule::AllKeys, span),
        _ => Spanned::new(AclRule::KeyPattern { read: true, write, pattern: pattern.into_bytes() }, span),
    });
    let commands =
        commands.into_iter().map(|((name, sub), span)| Spanned::new(allow_command(name, sub), span));
    channels.chain(keys).chain(commands).collect()
}

/// Whether one of our patterns matches all keys of another: `page:*` covers `page:*#version`.
fn covers(wide: &str, narrow: &str) -> bool {
    glob::Pattern::new(wide)
        .is_ok_and(|wide| ["0", "1"].iter().all(|digit| wide.matches(&narrow.replace("[0-9]", digit))))
}

#[cfg(test)]
mod tests {
    use cachewright_servers::catalog::Engine;

    use super::*;

    #[test]
    fn commands_of_types_exist_and_are_harmless() {
        for kind in DataType::WORDS.iter().chain(&["any"]) {
            for (names, forbidden) in
                [(&COMMANDS_BY_TYPE[*kind].read, "write"), (&COMMANDS_BY_TYPE[*kind].write, "dangerous")]
            {
                for name in names.split_whitespace().filter(|name| !name.starts_with("json.")) {
                    let facts = acl::command(Engine::Redis, name, None).expect(name).revisions;
                    assert!(facts.iter().all(|facts| !facts.categories.contains(&forbidden)), "{name}");
                }
            }
        }
    }
}
