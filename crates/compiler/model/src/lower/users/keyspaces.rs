//! Derives ACL rules from a user's libraries and keyspaces. For a keyspace, they are the commands that
//! `templates/clients/python/_runtime` sends, or those of the data type.
//!
//! A *grant* is a user's read or write access to one keyspace. A *library* is a known application library, such as
//! Sidekiq. A keyspace is *cached* if the generated client manages it. That client also uses helper keys, whose names
//! have a `#`: templates/clients/README.md lists them.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use cachewright_diagnostic::{Span, Spanned};
use cachewright_servers::catalog::{Target, Version};
use cachewright_servers::text::acl::AclRule;
use serde::Deserialize;

use crate::lower::users::UserInputs;
use crate::lower::users::derived::{allow_command, supports_channel_acls};
use crate::spec::{DataType, KeyTemplate};
use crate::users::existing_commands;
use crate::{ClientNeed, Grant, Library};

/// What ordinary clients send when they connect or check a connection. redis-py 8 tries `MAINT_NOTIFICATIONS`, which
/// Redis 6 logs as a denial and later versions as an unknown command.
const CONNECTION_COMMANDS: &str = "client|maint_notifications client|setinfo client|setname ping select";

/// The commands for one data type, from `schemas/types.toml`. Each list is separated by spaces.
#[derive(Deserialize)]
struct TypeCommands {
    /// Another type whose commands this one needs too.
    also: Option<String>,
    read: String,
    write: String,
}

static COMMANDS_BY_TYPE: LazyLock<BTreeMap<String, TypeCommands>> = LazyLock::new(|| {
    toml::from_str(include_str!("../../../../../../schemas/types.toml")).expect("tests read this file")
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
    pub fn new(grant: Grant<'_>, target: &Target, in_cluster: bool) -> Self {
        let lists = command_lists(grant, in_cluster);
        RequiredPermissions {
            commands: lists.into_iter().flat_map(|names| existing_commands(names, target)).collect(),
            keys: required_keys(grant),
        }
    }
}

/// The patterns of the keyspace's entries and of the client's helper keys, each with an example key.
fn required_keys(Grant { keyspace, can_write, .. }: Grant<'_>) -> Vec<(String, String)> {
    let mut keys = vec![pattern_and_example(&keyspace.key, "")];
    if !keyspace.is_cached() {
        return keys;
    }

    // Each tag and each entry has a version key.
    let tags = keyspace.tags.iter().map(|tag| (&tag.key, tag.suffix()));
    for (key, suffix) in tags.chain([(&keyspace.key, "#version".to_owned())]) {
        keys.push(pattern_and_example(key, &suffix));
        if can_write {
            // The set of writers that are changing the data of this version.
            keys.push(pattern_and_example(key, &format!("{suffix}#writers")));
        }
    }
    if can_write {
        // The lock that a client holds while it loads an entry.
        keys.push(pattern_and_example(&keyspace.key, "#*#lock"));
    }

    // A family key is the version of a tag as a whole. Writers delete it, and readers need it for tags that come from
    // the value. Family keys and the queue of writes have no parameters, so each is its own pattern.
    let tags = keyspace.tags.iter().filter(|tag| can_write || tag.is_from_value);
    let family_keys = tags.filter_map(|tag| tag.family_key.clone());
    keys.extend(family_keys.chain(keyspace.queue_key()).map(|key| (key.clone(), key)));
    keys
}

fn pattern_and_example(key: &KeyTemplate, suffix: &str) -> (String, String) {
    (key.acl_pattern() + suffix, key.example() + suffix)
}

/// The commands that a grant needs, as lists that are separated by spaces.
fn command_lists(Grant { keyspace, can_write, .. }: Grant<'_>, in_cluster: bool) -> Vec<&'static str> {
    // Pairs of read commands and write commands.
    let mut pairs: Vec<(&'static str, &'static str)> = Vec::new();
    if keyspace.is_cached() {
        pairs.push(("mget", "del pexpire set zadd zcount zrem zremrangebyscore"));
        if keyspace.data_type.value == DataType::Hash {
            pairs.push(("hgetall", "hset"));
        }
        if keyspace.has_partial_updates() {
            pairs.push(("", "getset pttl"));
        }
        if keyspace.queue_key().is_some() {
            pairs.push(("hmget", "eval hdel hget hscan hset time"));
        }
    } else {
        let type_name = keyspace.data_type.name();
        let related_type = COMMANDS_BY_TYPE[type_name].also.as_deref();
        // `any` has the commands that apply to every type, such as `TTL`.
        for name in related_type.into_iter().chain(["any", type_name]) {
            let commands = &COMMANDS_BY_TYPE[name];
            pairs.push((&commands.read, &commands.write));
        }
    }
    if keyspace.waits_for_replica() {
        pairs.push(("", "wait"));
    }
    if in_cluster {
        // Cluster clients need these to find the node of a key.
        pairs.push(("asking cluster|slots command", ""));
    }

    pairs.into_iter().flat_map(|(read, write)| [read, if can_write { write } else { "" }]).collect()
}

/// How a user needs a key pattern, and the first place in the spec that needs it.
#[derive(Clone, Copy)]
struct KeyAccess {
    span: Span,
    write: bool,
}

/// The ACL rules for `grants` and `libraries`. Each has the span of the first one that needs it.
///
/// It collects the key patterns, channels and commands of each, adds the commands that every connection needs, and
/// drops patterns that a wider one covers. The rules are ordered as channels, keys, categories, commands.
pub(super) fn rules(
    grants: &[Grant<'_>],
    libraries: impl Iterator<Item = Spanned<&'static Library>>,
    inputs: &UserInputs<'_>,
) -> Vec<Spanned<AclRule>> {
    let UserInputs { target, in_cluster, is_watched, .. } = *inputs;
    let version = target.versions.first;
    let mut keys = BTreeMap::new();
    let mut commands = BTreeMap::new();
    for grant in grants {
        let required = RequiredPermissions::new(*grant, target, in_cluster);
        for (pattern, _) in required.keys {
            // Patterns that only allow reading exist from 7.0 on.
            let write = grant.can_write || version < Version::new(7, 0, 0);
            let access = keys.entry(pattern).or_insert(KeyAccess { span: grant.span, write });
            access.write |= write;
        }
        for command in required.commands {
            commands.entry(command).or_insert(grant.span);
        }
    }

    let mut channels = BTreeMap::new();
    let mut categories = Vec::new();
    let mut needs = Vec::new();
    for Spanned { value: library, span } in libraries {
        for (allow, names) in [(true, &library.categories), (false, &library.denied_categories)] {
            categories.extend(
                names.iter().map(|name| Spanned::new(AclRule::Category { allow, name: name.clone() }, span)),
            );
        }
        for (name, sub) in existing_commands(&library.denied_commands, target) {
            let rule = AclRule::Command { allow: false, name: name.to_owned(), sub: sub.map(str::to_owned) };
            categories.push(Spanned::new(rule, span));
        }
        if library.is_general() {
            needs.extend(ClientNeed::EVERYWHERE.map(|need| (need, span)));
        }
        keys.extend(library.keys.iter().map(|pattern| (pattern.clone(), KeyAccess { span, write: true })));
        channels.extend(library.channels().map(|pattern| (pattern, span)));
        let mut lists = vec![&library.commands];
        if in_cluster {
            lists.extend(&library.cluster);
        }
        for command in lists.into_iter().flat_map(|names| existing_commands(names, target)) {
            commands.entry(command).or_insert(span);
        }
    }

    // Rules that every user needs point at the earliest grant or library.
    let Some(first_span) = commands.values().min().copied() else { return Vec::new() };
    for command in existing_commands(CONNECTION_COMMANDS, target) {
        commands.entry(command).or_insert(first_span);
    }
    // An exporter has no keys, and connects to each server by its address.
    if !keys.is_empty() || !needs.is_empty() {
        needs.extend(ClientNeed::for_topology(in_cluster, is_watched).map(|need| (need, first_span)));
    }
    for (need, span) in needs {
        for command in need.commands(target) {
            commands.entry(command).or_insert(span);
        }
    }

    remove_redundant_patterns(&mut keys);

    let mut rules = Vec::new();
    if supports_channel_acls(version) {
        // Up to 6.2, a new user has all channels by default (`acl-pubsub-default`).
        rules.push(Spanned::new(AclRule::ResetChannels, first_span));
        for (pattern, span) in channels {
            rules.push(Spanned::new(AclRule::Channel(pattern.into_bytes()), span));
        }
    }
    for (pattern, KeyAccess { span, write }) in keys {
        let rule = if pattern == "*" {
            AclRule::AllKeys
        } else {
            AclRule::KeyPattern { read: true, write, pattern: pattern.into_bytes() }
        };
        rules.push(Spanned::new(rule, span));
    }
    rules.extend(categories);
    for ((name, sub), span) in commands {
        rules.push(Spanned::new(allow_command(name, sub), span));
    }
    rules
}

/// A pattern is redundant if a wider one allows at least as much.
fn remove_redundant_patterns(keys: &mut BTreeMap<String, KeyAccess>) {
    // A pattern only covers those that begin with its plain start.
    let mut by_start: BTreeMap<String, Vec<(String, bool)>> = BTreeMap::new();
    for (pattern, access) in &*keys {
        let start = pattern.split(['*', '?', '[']).next().unwrap_or_default();
        by_start.entry(start.to_owned()).or_default().push((pattern.clone(), access.write));
    }
    keys.retain(|pattern, access| {
        let starts = (0..=pattern.len()).filter_map(|length| by_start.get(pattern.get(..length)?));
        !starts
            .flatten()
            .any(|(other, write)| other != pattern && *write >= access.write && covers(other, pattern))
    });
}

/// Whether one of our patterns matches all keys of another: `page:*` covers `page:*#version`.
fn covers(wide: &str, narrow: &str) -> bool {
    // `narrow` is matched as if it were a key. Trying two digits for `[0-9]` rules out a match with one literal digit.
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
            // No read command may be in the category `@write`, and no write command in `@dangerous`.
            for (names, forbidden) in
                [(&COMMANDS_BY_TYPE[*kind].read, "write"), (&COMMANDS_BY_TYPE[*kind].write, "dangerous")]
            {
                for name in names.split_whitespace().filter(|name| !name.starts_with("json.")) {
                    let facts = cachewright_servers::catalog::acl::command(Engine::Redis, name, None)
                        .expect(name)
                        .revisions;
                    assert!(facts.iter().all(|facts| !facts.categories.contains(&forbidden)), "{name}");
                }
            }
        }
    }
}
