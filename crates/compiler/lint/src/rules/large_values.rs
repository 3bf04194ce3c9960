//! Detects keyspaces with values so large that each read delays other clients.

use cachewright_model::Model;
use cachewright_model::spec::DataType;

use crate::{Context, checks, rule};

rule!("large-values", group: Keyspaces, level: Warning, enabled: ByDefault, needs: Keyspaces);
checks!(Spec(check));

/// Sending this much takes about a millisecond at 1 Gbit/s.
const MAX_VALUE_BYTES: u64 = 100 << 10;

fn check(cx: &Context<'_>, model: &Model) {
    for keyspace in model
        .keyspaces
        .iter()
        .filter(|keyspace| keyspace.is_cached() || keyspace.data_type.value == DataType::String)
    {
        if let Some(size) = keyspace.spec.value_size.as_ref().filter(|size| size.mean() > MAX_VALUE_BYTES) {
            let title = format!("each read of `{}` moves more than 100 KB", keyspace.name.value);
            let help = "cache the parts that are needed separately, or compress the value";
            cx.report(cx.finding(size.span, title).help(help).owned_by(&keyspace.deployment));
        }
    }
}
