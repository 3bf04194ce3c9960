//! Detects keys that lack the TTL or the type that their keyspace declares.

use cachewright_diagnostic::{Diagnostic, Location};
use cachewright_live::KeyType;
use cachewright_model::spec::DataType;

use super::rule;
use crate::MeasuredNode;

rule!("keyspace-mismatch", group: Tuning, level: Warning, category: "keys");

/// A key can be seen between the command that writes it and its EXPIRE.
const MAX_RACING_KEYS: f64 = 2.0;

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    let usage = node.key_usage.as_ref()?;
    let about = if usage.is_sample { "about " } else { "" };
    // The tallies are extrapolated from the sample, so the tolerance must be too.
    let keys_per_counted = if usage.is_sample { usage.total_keys / usage.counted_keys.max(1.0) } else { 1.0 };
    let tolerated = (MAX_RACING_KEYS * keys_per_counted).ceil();

    let mut mismatches = Vec::new();
    for (keyspace, tally) in usage.rows.iter().filter_map(|row| Some((row.keyspace?, &row.tally))) {
        let name = &keyspace.name.value;
        let permanent = (tally.keys - tally.expiring).round();
        if permanent > tolerated
            && let Some(ttl) = keyspace.spec.ttl
        {
            mismatches.push((ttl.span, format!("{about}{permanent} keys of `{name}` have no TTL")));
        }
        let declared = stored_as(keyspace.data_type.value);
        for (found, keys) in tally.types.iter().filter(|(found, _)| **found != declared) {
            let text = format!(
                "the keyspace `{name}` is declared as a {}, but has {about}{keys:.0} keys of type {found}",
                keyspace.data_type.name()
            );
            mismatches.push((keyspace.data_type.span, text));
        }
    }

    let location = Location::Span(mismatches.first()?.0);
    let title = mismatches.into_iter().map(|(_, text)| text).collect::<Vec<_>>().join("; ");
    Some(
        Diagnostic { location, ..node.diagnostic(RULE, title) }
            .help("fix the code that writes these keys, or correct the keyspace in the spec"),
    )
}

/// What `TYPE` returns for a key of this data type.
fn stored_as(data_type: DataType) -> KeyType {
    match data_type {
        DataType::String | DataType::Bitmap | DataType::Hyperloglog => KeyType::String,
        DataType::Hash => KeyType::Hash,
        DataType::List => KeyType::List,
        DataType::Set => KeyType::Set,
        DataType::Zset | DataType::Geo => KeyType::Zset,
        DataType::Stream => KeyType::Stream,
        DataType::Json => KeyType::Json,
    }
}
