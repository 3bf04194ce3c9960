//! Detects keyspaces on memcached that need features of Redis.

use cachewright_diagnostic::{Diagnostic, Diagnostics};
use cachewright_model::Model;
use cachewright_model::spec::{DataType, Strategy};

use crate::rule;

rule!("keyspace-on-memcached", group: Keyspaces, level: Error, enabled: Always, needs: Spec);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for keyspace in model.memcached.iter().flat_map(|deployment| model.keyspaces_in(&deployment.name)) {
        let (data_type, strategy, spec) = (keyspace.data_type, keyspace.strategy, &keyspace.spec);
        let unsupported = [
            (data_type.value != DataType::String).then_some((data_type.span, "only stores strings")),
            (strategy.value == Strategy::WriteBehind).then_some((strategy.span, "would lose queued writes")),
            spec.atomic_with.as_ref().map(|names| (names.span, "has no transactions")),
            spec.wait_for_replica.filter(|waits| waits.value).map(|waits| (waits.span, "has no replicas")),
        ];
        for (span, limitation) in unsupported.into_iter().flatten() {
            let title = format!("`{}` is on memcached, which {limitation}", keyspace.name.value);
            let help = "remove this line, or move the keyspace to Redis or Valkey";
            diagnostics.push(Diagnostic::new(RULE, span, title).help(help).owned_by(&keyspace.deployment));
        }
    }
}
