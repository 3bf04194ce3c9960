//! Detects keyspaces on memcached that need features of Redis.

use cachewright_model::spec::{DataType, Strategy};
use cachewright_model::{Keyspace, Model};

use crate::{Context, checks, rule};

rule!("keyspace-on-memcached", group: Keyspaces, level: Error, enabled: Always, needs: Keyspaces);
checks!(Spec(check));

fn check(cx: &Context<'_>, model: &Model) {
    for keyspace in model.memcached().flat_map(|deployment| model.keyspaces_in(&deployment.name)) {
        let Keyspace { data_type, strategy, spec, .. } = keyspace;
        let mut unsupported = Vec::new();
        if data_type.value != DataType::String {
            unsupported.push((data_type.span, "only stores strings"));
        }
        if strategy.value == Strategy::WriteBehind {
            unsupported.push((strategy.span, "would lose queued writes"));
        }
        if let Some(names) = &spec.atomic_with {
            unsupported.push((names.span, "has no transactions"));
        }
        if let Some(waits) = spec.wait_for_replica
            && waits.value
        {
            unsupported.push((waits.span, "has no replicas"));
        }
        for (span, limitation) in unsupported {
            let title = format!("`{}` is on memcached, which {limitation}", keyspace.name.value);
            let help = "remove this line, or move the keyspace to Redis or Valkey";
            cx.report(cx.finding(span, title).help(help).owned_by(&keyspace.deployment));
        }
    }
}
