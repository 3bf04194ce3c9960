//! Checks the caches of managed services, each alone.

use cachewright_compile::{CheckedServer, Compiled};
use cachewright_diagnostic::{ArgLayout, Diagnostics, Fact, Notation};
use cachewright_lint::{Gap, apply_lints, gaps};
use cachewright_model::spec::Date;
use cachewright_model::{ExistingCache, Knowledge, Property, Unknown, UnknownScope, lower_cache};
use cachewright_platforms::backend;
use cachewright_servers::names::REQUIREPASS;

use super::partial;
use crate::Stack;

pub(super) fn check(stack: &Stack, today: Date, all: &mut Compiled) {
    for cache in &stack.caches {
        let mut found = Diagnostics::default();
        let mut model = lower_cache(cache, &stack.sources, &mut found);
        model.knowledge = knowledge(cache);
        let missing =
            model.deployments.iter().flat_map(|deployment| gaps(model.knowledge, deployment)).collect();
        let mut of_rules = cachewright_lint::check(&model);
        // A parameter group or a user alone can be invalid, but there is no server to give advice about.
        of_rules.retain_mut(|diagnostic| cache.is_server || !diagnostic.rule.is_lint());
        found.append(of_rules);
        apply_lints(&model, today, &mut found);
        let files = backend(cache.platform).files();
        let notation =
            files.map(|files| Notation { syntax: files.syntax(), layout: ArgLayout::Inline, place: None });
        let known = model.knowledge.known;
        found.retain_mut(|diagnostic| {
            // Fixes are edits of a spec, and cannot be applied to the files of a service.
            (diagnostic.fix, diagnostic.notation) = (None, notation);
            diagnostic.rule.applies(known)
        });
        all.diagnostics.append(found);
        if cache.is_server {
            let mut row = CheckedServer {
                name: cache.name.clone(),
                copies: 1,
                release: cache.release(),
                is_release_assumed: !known.has(Fact::Version),
                gaps: missing,
                is_fork: false,
                unknowns: cache
                    .unknowns
                    .iter()
                    .filter(|unknown| !unknown.reason.is_empty())
                    .cloned()
                    .collect(),
            };
            // As for any server, a password from a variable counts as set.
            if cache.is_unknown(Property::Password) {
                row.gaps.remove(&Gap::Setting(REQUIREPASS.to_owned()));
            }
            if let Some(fewest) = cache.fewest_replicas {
                let most = cache.replicas.value;
                let reason =
                    format!("its shards have {fewest} to {most} replicas, and the rules assume {most}");
                row.unknowns.push(Unknown::new(
                    UnknownScope::Property(Property::Replicas),
                    cache.name.span,
                    reason,
                ));
            }
            all.diagnostics.extend(partial::diagnostic(&row));
            all.servers.push(row);
        }
    }
}

fn knowledge(cache: &ExistingCache) -> Knowledge {
    let mut knowledge = Knowledge::of(&[
        Fact::Resource,
        Fact::Settings,
        Fact::Users,
        Fact::DefaultUserRules,
        Fact::ProtectedMode,
    ]);
    if !cache.is_unknown(Property::Version) {
        knowledge.add(Fact::Version);
        knowledge.add(Fact::ChannelDefault);
    }
    if [Property::Replicas, Property::Shards].iter().all(|count| !cache.is_unknown(*count)) {
        knowledge.add(Fact::Replicas);
        knowledge.add(Fact::Shards);
    }
    knowledge
}
