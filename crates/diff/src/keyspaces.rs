//! Changes of keyspaces. No server reports them, but they decide what happens to stored entries and queued writes.

use std::collections::BTreeSet;
use std::fmt;

use cachewright_change::risks::{Harm, lost_queue};
use cachewright_change::{Change, ChangeClass, ComparedValue, Risk, Subject};
use cachewright_diagnostic::Span;
use cachewright_model::spec::KeyTemplate;
use cachewright_model::{Keyspace, Model, Tag};

/// One change for each keyspace that is new, changed or removed, with the name of its deployment.
pub(super) fn changes(old: &Model, new: &Model) -> Vec<(String, Change)> {
    let find =
        |model: &'_ Model, name: &str| model.keyspaces.iter().position(|other| other.name.value == name);
    let old_tags: Vec<&Tag> = old.keyspaces.iter().flat_map(|keyspace| &keyspace.tags).collect();
    let kept_or_removed =
        old.keyspaces.iter().map(|old| (Some(old), find(new, &old.name).map(|index| &new.keyspaces[index])));
    let added =
        new.keyspaces.iter().filter(|new| find(old, &new.name).is_none()).map(|new| (None, Some(new)));
    let with_deployment = |(old, new): (Option<&Keyspace>, Option<&Keyspace>)| {
        Some((old.or(new)?.deployment.value.clone(), change(old, new, &old_tags)?))
    };
    kept_or_removed.chain(added).filter_map(with_deployment).collect()
}

/// How many keyspaces change, and how many of their queues must be drained first.
pub(super) fn count(changes: &[(String, Change)]) -> (usize, usize) {
    let changes = changes.iter().filter(|(_, change)| matches!(change.subject, Subject::Keyspace(_)));
    let loses_writes = |(_, change): &&(String, Change)| change.risk() == Some(Risk::DataLoss);
    (changes.clone().count(), changes.filter(loses_writes).count())
}

fn change(old: Option<&Keyspace>, new: Option<&Keyspace>, old_tags: &[&Tag]) -> Option<Change> {
    let (mut before, mut after) = (old.map(options), new.map(options));
    match (&mut before, &mut after) {
        (Some(before), Some(after)) => {
            let differing = before.drain(..).zip(after.drain(..)).filter(|(old, new)| old.1 != new.1);
            (*before, *after) = differing.unzip();
        }
        (only, None) | (None, only) => only.iter_mut().for_each(|options| options.truncate(1)),
    }
    let span = after.iter().flatten().find_map(|option| option.2).or(new.map(|new| new.name.span));
    let describe = |options: Option<Vec<KeyspaceOption<'_>>>| match options {
        Some(options) if options.is_empty() => None,
        Some(options) => {
            let words: Vec<String> =
                options.into_iter().map(|(key, value, _)| format!("{key}={value}")).collect();
            Some(ComparedValue::Text(words.join(" ")))
        }
        None => Some(ComparedValue::Absent),
    };
    let subject = Subject::Keyspace(old.or(new)?.name.value.clone());
    let change =
        Change::new(subject, ChangeClass::Changed, describe(after)?, describe(before)?).with_span(span);
    let Some(old) = old else {
        let needs_new_clients = new.is_some_and(|new| needs_more_from_old_tags(new, old_tags));
        return Some(if needs_new_clients { change.risky(Harm::SharedTags.hazard()) } else { change });
    };
    let is_queue_kept = new.is_some_and(|new| keeps_queue(old, new));
    Some(match (old.queue_key(), new) {
        (Some(queue), _) if !is_queue_kept => change.risky(lost_queue(&queue)),
        (_, None) => change,
        (_, Some(new)) => match rollout_risk(old, new) {
            Some(harm) => change.risky(harm.hazard()),
            None if restarts_empty(old, new) => change.note(
                "old and new processes cannot read each other's entries, so the database gets more loads",
            ),
            None => change,
        },
    })
}

/// A key of the spec, its value, and where it is set.
type KeyspaceOption<'k> = (&'static str, OptionValue<'k>, Option<Span>);

#[derive(PartialEq)]
enum OptionValue<'k> {
    Key(&'k KeyTemplate),
    Tags(Vec<&'k KeyTemplate>),
    /// A deployment, or a keyword of the spec.
    Name(&'k str),
    Ttl(Option<u64>),
    /// The number of entries, and their staleness in seconds.
    LocalCache(Option<(i64, u64)>),
    Switch(bool),
}

impl fmt::Display for OptionValue<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Key(key) => write!(f, "{key}"),
            Self::Tags(tags) => {
                write!(f, "[{}]", tags.iter().map(ToString::to_string).collect::<Vec<_>>().join(","))
            }
            Self::Name(name) => f.write_str(name),
            Self::Ttl(Some(seconds)) => write!(f, "{seconds}s"),
            Self::LocalCache(Some((entries, seconds))) => write!(f, "{entries}/{seconds}s"),
            Self::Ttl(None) | Self::LocalCache(None) => f.write_str("none"),
            Self::Switch(is_on) => write!(f, "{is_on}"),
        }
    }
}

/// What applications depend on, with `key` first. Estimates such as `entries` are not among it.
fn options(keyspace: &Keyspace) -> Vec<KeyspaceOption<'_>> {
    use OptionValue::{Key, LocalCache, Name, Switch, Tags, Ttl};

    let spec = &keyspace.spec;
    let key_tags = keyspace.key_tags().map(|tag| &tag.key.value).collect();
    let value_tags = keyspace.value_tags().map(|tag| &tag.key.value).collect();
    let local = spec.local_cache.as_ref().and_then(|local| Some((local.entries?.value, local.staleness?.0)));
    vec![
        ("key", Key(&keyspace.key.value), Some(keyspace.key.span)),
        ("deployment", Name(&keyspace.deployment.value), Some(keyspace.deployment.span)),
        ("type", Name(keyspace.data_type.name()), Some(keyspace.data_type.span)),
        ("strategy", Name(keyspace.strategy.name()), Some(keyspace.strategy.span)),
        ("ttl", Ttl(spec.ttl.map(|ttl| ttl.0)), spec.ttl.map(|ttl| ttl.span)),
        ("tags", Tags(key_tags), spec.tags.as_ref().map(|tags| tags.span)),
        ("value-tags", Tags(value_tags), spec.value_tags.as_ref().map(|tags| tags.span)),
        ("encoding", Name(keyspace.encoding().name()), spec.encoding.map(|encoding| encoding.span)),
        ("local-cache", LocalCache(local), spec.local_cache.as_ref().map(|local| local.span)),
        ("partial-updates", Switch(keyspace.has_partial_updates()), spec.partial_updates.map(|one| one.span)),
        ("wait-for-replica", Switch(keyspace.waits_for_replica()), spec.wait_for_replica.map(|one| one.span)),
    ]
}

/// Whether two templates make the same keys, even if parameters have new names.
fn makes_same_keys(old: &KeyTemplate, new: &KeyTemplate) -> bool {
    let without_names = |key: &KeyTemplate| key.substitute(|_, kind| kind.placeholder(""));
    without_names(old) == without_names(new) && has_same_parameters(old, new)
}

/// The same types in the same order. A name that moves to another position changes what the values mean.
fn has_same_parameters(old: &KeyTemplate, new: &KeyTemplate) -> bool {
    let has_moved =
        |(name, other): (&str, &str)| name != other && new.parameters().any(|(one, _)| one == name);
    old.parameters().map(|(_, kind)| kind).eq(new.parameters().map(|(_, kind)| kind))
        && !old.parameters().zip(new.parameters()).any(|(old, new)| has_moved((old.0, new.0)))
}

/// Whether the new client finds the old one's queued writes, which it stores by the positions of their parameters.
fn keeps_queue(old: &Keyspace, new: &Keyspace) -> bool {
    old.deployment.value == new.deployment.value
        && old.queue_key() == new.queue_key()
        && has_same_parameters(&old.key, &new.key)
}

/// Whether a new keyspace needs those who invalidate an existing tag to drain its queue, or to delete a family version.
fn needs_more_from_old_tags(new: &Keyspace, old_tags: &[&Tag]) -> bool {
    new.tags.iter().any(|tag| {
        let old = old_tags.iter().find(|old| old.name == tag.name);
        old.is_some_and(|old| new.queue_key().is_some() || (tag.is_from_value && old.family_key.is_none()))
    })
}

/// Each tag with the positions of its parameters in the key, or the names of their fields in the value.
fn tag_shapes(keyspace: &Keyspace) -> Vec<String> {
    let origin = |name: &str| {
        let position = keyspace.key.parameters().position(|(other, _)| other == name);
        position.map_or(name.to_owned(), |position| position.to_string())
    };
    keyspace.tags.iter().map(|tag| tag.key.substitute(|name, kind| kind.placeholder(&origin(name)))).collect()
}

fn has_same_tags(old: &Keyspace, new: &Keyspace) -> bool {
    BTreeSet::from_iter(tag_shapes(old)) == BTreeSet::from_iter(tag_shapes(new))
}

/// What can go wrong while processes with the old and the new client run side by side.
fn rollout_risk(old: &Keyspace, new: &Keyspace) -> Option<Harm> {
    let has_moved = old.deployment.value != new.deployment.value || !makes_same_keys(&old.key, &new.key);
    if !old.is_cached() || !new.is_cached() {
        let changes_format = old.data_type.value != new.data_type.value || old.is_cached() != new.is_cached();
        return match (has_moved, changes_format) {
            (true, _) => Some(Harm::MovedKeys),
            (false, true) => Some(Harm::OtherFormat),
            (false, false) => expires_sooner(old, new).then_some(Harm::ShorterTtl),
        };
    }
    if has_moved {
        Some(Harm::MovedCache)
    } else if !has_same_tags(old, new) {
        Some(Harm::OtherTags)
    } else if old.queue_key().is_none() && new.queue_key().is_some() {
        Some(Harm::NewQueue)
    } else {
        None
    }
}

fn expires_sooner(old: &Keyspace, new: &Keyspace) -> bool {
    let seconds = |keyspace: &Keyspace| keyspace.spec.ttl.map_or(u64::MAX, |ttl| ttl.0);
    seconds(new) < seconds(old)
}

fn restarts_empty(old: &Keyspace, new: &Keyspace) -> bool {
    new.is_cached()
        && (old.data_type.value != new.data_type.value
            || old.encoding() != new.encoding()
            || tag_shapes(old) != tag_shapes(new)
            || !old.value_tags().map(|tag| &tag.key.value).eq(new.value_tags().map(|tag| &tag.key.value)))
}

#[cfg(test)]
mod tests {
    use std::fmt::Write as _;

    use cachewright_compile::example::compile_example;

    use super::*;

    const SPEC: &str = r#"format = 1
name = "shop"
hosts.a.address = "127.0.0.1"
redis.main = { version = "7.2", topology = "standalone", hosts = ["a"], config.appendonly = true }
[keyspaces]
cart = { deployment = "main", key = "cart:{shop:int}:{user:int}", ttl = "1h", strategy = "write-behind" }
page = { deployment = "main", key = "page:{path}", ttl = "2h", tags = ["site:{path}"], entries = 10 }
scores = { deployment = "main", key = "scores", type = "zset" }
"#;

    #[test]
    fn each_edit_says_what_happens_to_entries_and_queued_writes() {
        let (old, mut text) = (compile_example(SPEC, &[]).model.unwrap(), String::new());
        for (from, to) in [
            ("{user:int}", "{user_id:int}"),
            ("{shop:int}:{user:int}", "{user:int}:{shop:int}"),
            ("{user:int}", "{user:uuid}"),
            ("cart:", "basket:"),
            ("cart = ", "basket = "),
            ("write-behind", "write-through"),
            ("\"1h\"", "\"1h\", encoding = \"msgpack\""),
            ("{path}", "{url}"),
            ("page:{path}", "page:{path}:v2"),
            ("[\"site:{path}\"]", "[]"),
            ("\"2h\"", "\"1m\", local-cache = { entries = 9, staleness = \"1s\" }"),
            ("\"2h\"", "\"2h\", strategy = \"write-behind\""),
            ("\"1h\"", "\"1h\", tags = [\"site:{shop}\"]"),
            ("scores =", "b = { deployment = 'main', key = 'b', value-tags = ['site:{path}'] }\nscores ="),
            ("scores =", "b = { deployment = 'main', key = 'b:{path}', tags = ['site:{path}'] }\nscores ="),
            ("entries = 10", "entries = 99"),
            ("zset", "set"),
            ("\"zset\"", "\"zset\", ttl = \"1d\""),
            ("\"scores\"", "\"ranks\""),
            ("scores = ", "# "),
        ] {
            let found = changes(&old, &compile_example(&SPEC.replace(from, to), &[]).model.unwrap());
            writeln!(text, "{from:?} => {to:?}: {:?}", count(&found)).unwrap();
            for (_, Change { subject, live, wanted, hazard, note, .. }) in found {
                writeln!(text, "    {subject}: {live} -> {wanted}").unwrap();
                let risk = hazard.map(|hazard| hazard.warning);
                risk.iter().chain(&note).for_each(|line| writeln!(text, "        {line}").unwrap());
            }
        }
        insta::assert_snapshot!(text);
    }
}
