//! Derives ACL rules from a user's keyspaces: the commands that `templates/clients/runtime.py` sends, or those of the
//! data type.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde::Deserialize;

use super::derived::{allow_command, supports_channel_acls};
use crate::diagnostic::Spanned;
use crate::model::Grant;
use crate::servers::catalog::{Target, Version, acl};
use crate::servers::text::acl::AclRule;
use crate::spec::{DataType, KeyTemplate};

#[derive(Deserialize)]
struct TypeCommands {
    read: String,
    write: String,
}

static COMMANDS_BY_TYPE: LazyLock<BTreeMap<String, TypeCommands>> = LazyLock::new(|| {
    toml::from_str(include_str!("../../../schemas/types.toml")).expect("tests read this file")
});

/// The permissions that a user needs for a keyspace.
#[derive(Debug)]
pub(crate) struct RequiredPermissions {
    /// Commands, with their subcommands.
    pub commands: Vec<(&'static str, Option<&'static str>)>,
    /// Key patterns, each with an example key.
    pub keys: Vec<(String, String)>,
}

impl RequiredPermissions {
    /// Computes the requirements on the oldest target version.
    pub(crate) fn new(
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
            keys.extend(keyspace.queue_key().map(|queue| (queue.clone(), queue)));
            commands.push(("get", "del exists pexpire set zadd zrem zremrangebyscore"));
            commands.extend((keyspace.data_type.value == DataType::Hash).then_some(("hgetall", "hset")));
            commands.extend(keyspace.queue_key().map(|_| ("hget", "eval hdel hscan hset time")));
        } else {
            commands.extend(
                ["any", keyspace.data_type.name()].map(|name| {
                    (COMMANDS_BY_TYPE[name].read.as_str(), COMMANDS_BY_TYPE[name].write.as_str())
                }),
            );
        }
        commands.extend(keyspace.waits_for_replica().then_some(("", "wait")));
        commands.extend(in_cluster.then_some(("asking cluster|slots command", "")));
        let names = commands
            .iter()
            .flat_map(|(read, write)| [*read, if writes { write } else { "" }])
            .flat_map(str::split_whitespace);
        let commands =
            names.map(|name| name.split_once('|').map_or((name, None), |(name, sub)| (name, Some(sub))));
        let exists = |name: &str| {
            name.contains('.')
                || acl::command(target, name, None)
                    .is_some_and(|command| command.at(target.versions.first).is_some())
        };
        RequiredPermissions { commands: commands.filter(|(name, _)| exists(name)).collect(), keys }
    }
}

/// The ACL rules for `grants`. Each has the span of the first grant that needs it.
pub(super) fn rules(grants: &[Grant<'_>], target: &Target, in_cluster: bool) -> Vec<Spanned<AclRule>> {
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
    let all = keys.clone();
    keys.retain(|pattern, (_, write)| {
        !all.iter().any(|(other, (_, other_writes))| {
            other != pattern && *other_writes >= *write && covers(other, pattern)
        })
    });
    let channels = grants
        .first()
        .filter(|_| supports_channel_acls(version))
        .map(|first| Spanned::new(AclRule::ResetChannels, first.span));
    let keys = keys.into_iter().map(|(pattern, (span, write))| {
        Spanned::new(AclRule::KeyPattern { read: true, write, pattern: pattern.into_bytes() }, span)
    });
    let commands =
        commands.into_iter().map(|((name, sub), span)| Spanned::new(allow_command(name, sub), span));
    channels.into_iter().chain(keys).chain(commands).collect()
}

/// Whether one of our patterns matches all keys of another: `page:*` covers `page:*#version`.
fn covers(wide: &str, narrow: &str) -> bool {
    glob::Pattern::new(wide)
        .is_ok_and(|wide| ["0", "1"].iter().all(|digit| wide.matches(&narrow.replace("[0-9]", digit))))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::servers::catalog::Engine;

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
