//! Changes of keyspaces. No server reports them, but they decide what happens to stored entries and queued writes.
//!
//! A keyspace is a family of keys that the spec declares, such as `cart:{user:int}`. If it is *cached*, a rendered
//! client library manages its entries. With `write-behind`, that client keeps a *queue* of writes that the database
//! does not have yet. A *tag* names entries that are invalidated together. During a rollout, the old and the new
//! client run side by side.

use std::collections::BTreeSet;
use std::fmt;

use cachewright_change::risks::{Harm, lost_queue};
use cachewright_change::{Change, ChangeClass, ComparedValue, Risk, Subject};
use cachewright_diagnostic::Span;
use cachewright_model::spec::KeyTemplate;
use cachewright_model::{Keyspace, Model, Tag};

/// One change for each keyspace that is new, changed or removed, with the name of its deployment.
pub(super) fn changes(old: &Model, new: &Model) -> Vec<(String, Change)> {
    let old_tags: Vec<&Tag> = old.keyspaces.iter().flat_map(|keyspace| &keyspace.tags).collect();
    let mut all = Vec::new();
    for before in &old.keyspaces {
        if let Some(change) = change_of_existing(before, find(new, &before.name)) {
            all.push((before.deployment.value.clone(), change));
        }
    }
    for added in new.keyspaces.iter().filter(|keyspace| find(old, &keyspace.name).is_none()) {
        all.push((added.deployment.value.clone(), addition(added, &old_tags)));
    }
    all
}

fn find<'m>(model: &'m Model, name: &str) -> Option<&'m Keyspace> {
    model.keyspaces.iter().find(|keyspace| keyspace.name.value == name)
}

/// How many keyspaces change, and how many of their queues must be drained first.
pub(super) fn count(changes: &[(String, Change)]) -> (usize, usize) {
    let changes = changes.iter().filter(|(_, change)| matches!(change.subject, Subject::Keyspace(_)));
    let with_lost_writes = changes.clone().filter(|(_, change)| change.risk() == Some(Risk::DataLoss));
    (changes.count(), with_lost_writes.count())
}

fn addition(new: &Keyspace, old_tags: &[&Tag]) -> Change {
    let change = keyspace_change(new, ComparedValue::Absent, describe_key(new)).with_span(Some(new.key.span));
    if needs_more_from_old_tags(new, old_tags) { change.risky(Harm::SharedTags.hazard()) } else { change }
}

/// The edit or removal of a keyspace, with its risk. `None` if nothing changes that applications depend on.
fn change_of_existing(old: &Keyspace, new: Option<&Keyspace>) -> Option<Change> {
    let change = match new {
        Some(new) => edited_options(old, new)?,
        None => keyspace_change(old, describe_key(old), ComparedValue::Absent),
    };
    if let Some(queue) = old.queue_key()
        && !new.is_some_and(|new| keeps_queue(old, new))
    {
        return Some(change.risky(lost_queue(&queue)));
    }
    let Some(new) = new else { return Some(change) };
    Some(match rollout_risk(old, new) {
        Some(harm) => change.risky(harm.hazard()),
        None if restarts_empty(old, new) => change
            .note("the old and the new version of the application cannot read each other's entries, so expect more cache misses and more load on the database"),
        None => change,
    })
}

/// A change that lists the options that differ. `None` if there are none.
fn edited_options(old: &Keyspace, new: &Keyspace) -> Option<Change> {
    let pairs = options(old).into_iter().zip(options(new));
    let (before, after): (Vec<_>, Vec<_>) = pairs.filter(|(old, new)| old.value != new.value).unzip();
    if after.is_empty() {
        return None;
    }
    let span = after.iter().find_map(|option| option.span).unwrap_or(new.name.span);
    Some(keyspace_change(old, describe(&before), describe(&after)).with_span(Some(span)))
}

fn keyspace_change(keyspace: &Keyspace, old: ComparedValue, new: ComparedValue) -> Change {
    Change::new(Subject::Keyspace(keyspace.name.value.clone()), ChangeClass::Changed, new, old)
}

/// Such as `ttl=60s encoding=json`.
fn describe(options: &[KeyspaceOption<'_>]) -> ComparedValue {
    let words: Vec<String> =
        options.iter().map(|option| format!("{}={}", option.name, option.value)).collect();
    ComparedValue::Text(words.join(" "))
}

/// A new or removed keyspace is shown with only its key template.
fn describe_key(keyspace: &Keyspace) -> ComparedValue {
    ComparedValue::Text(format!("key={}", keyspace.key.value))
}

/// One key of a keyspace's table in the spec.
struct KeyspaceOption<'k> {
    name: &'static str,
    value: OptionValue<'k>,
    /// `None` if the spec does not set it.
    span: Option<Span>,
}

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

/// The options that applications depend on. Estimates such as `entries` are left out.
fn options(keyspace: &Keyspace) -> Vec<KeyspaceOption<'_>> {
    use OptionValue::{Key, LocalCache, Name, Switch, Tags, Ttl};

    let spec = &keyspace.spec;
    let key_tags = keyspace.key_tags().map(|tag| &tag.key.value).collect();
    let value_tags = keyspace.value_tags().map(|tag| &tag.key.value).collect();
    let local = spec.local_cache.as_ref().and_then(|local| Some((local.entries?.value, local.staleness?.0)));
    let option = |name, value, span| KeyspaceOption { name, value, span };
    vec![
        option("key", Key(&keyspace.key.value), Some(keyspace.key.span)),
        option("deployment", Name(&keyspace.deployment.value), Some(keyspace.deployment.span)),
        option("type", Name(keyspace.data_type.name()), Some(keyspace.data_type.span)),
        option("strategy", Name(keyspace.strategy.name()), Some(keyspace.strategy.span)),
        option("ttl", Ttl(spec.ttl.map(|ttl| ttl.0)), spec.ttl.map(|ttl| ttl.span)),
        option("tags", Tags(key_tags), spec.tags.as_ref().map(|tags| tags.span)),
        option("value-tags", Tags(value_tags), spec.value_tags.as_ref().map(|tags| tags.span)),
        option("encoding", Name(keyspace.encoding().name()), spec.encoding.map(|encoding| encoding.span)),
        option("local-cache", LocalCache(local), spec.local_cache.as_ref().map(|local| local.span)),
        option(
            "partial-updates",
            Switch(keyspace.has_partial_updates()),
            spec.partial_updates.map(|flag| flag.span),
        ),
        option(
            "wait-for-replica",
            Switch(keyspace.waits_for_replica()),
            spec.wait_for_replica.map(|flag| flag.span),
        ),
    ]
}

/// Whether two templates make the same keys, even if parameters have new names.
fn makes_same_keys(old: &KeyTemplate, new: &KeyTemplate) -> bool {
    let without_names = |key: &KeyTemplate| key.substitute(|_, kind| kind.placeholder(""));
    without_names(old) == without_names(new) && has_same_parameters(old, new)
}

/// Whether two templates have the same types of parameters in the same order. A name that moves to another
/// position changes what the values mean.
fn has_same_parameters(old: &KeyTemplate, new: &KeyTemplate) -> bool {
    let has_same_types = old.parameters().map(|(_, kind)| kind).eq(new.parameters().map(|(_, kind)| kind));
    let has_moved_name = old.parameters().zip(new.parameters()).any(|((old_name, _), (new_name, _))| {
        old_name != new_name && new.parameters().any(|(name, _)| name == old_name)
    });
    has_same_types && !has_moved_name
}

/// Whether the new client finds the old one's queued writes, which it stores by the positions of their parameters.
fn keeps_queue(old: &Keyspace, new: &Keyspace) -> bool {
    old.deployment.value == new.deployment.value
        && old.queue_key() == new.queue_key()
        && has_same_parameters(&old.key, &new.key)
}

/// Whether a new keyspace shares a tag that existing clients invalidate, and needs them to do more than they do now:
/// drain its queue, or delete the tag's `family_key`, which only exists once some keyspace has the tag in
/// `value-tags`.
fn needs_more_from_old_tags(new: &Keyspace, old_tags: &[&Tag]) -> bool {
    new.tags.iter().any(|tag| {
        let old = old_tags.iter().find(|old| old.name == tag.name);
        old.is_some_and(|old| new.queue_key().is_some() || (tag.is_from_value && old.family_key.is_none()))
    })
}

/// The tags in a form that stays equal if a parameter of the key is renamed: each such parameter is replaced with its
/// position in the key. A parameter that comes from the value keeps its name.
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
    // On at least one side, the entries are the application's own data and not a cache that refills itself.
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
        (old.waits_for_replica() && !new.waits_for_replica()).then_some(Harm::NoWait)
    }
}

fn expires_sooner(old: &Keyspace, new: &Keyspace) -> bool {
    let seconds = |keyspace: &Keyspace| keyspace.spec.ttl.map_or(u64::MAX, |ttl| ttl.0);
    seconds(new) < seconds(old)
}

/// Whether the new client cannot use the cached entries of the old one, and so starts with an empty cache.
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
        let old = compile_example(SPEC, &[]).model.unwrap();
        let mut text = String::new();
        // Each pair is a separate edit of `SPEC`. The snapshot shows what is reported for it.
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
