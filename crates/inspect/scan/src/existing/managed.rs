//! Checks the caches of managed services, each alone.

use cachewright_compile::{CheckedServer, Compiled};
use cachewright_diagnostic::{ArgLayout, Diagnostics, Fact, Notation};
use cachewright_lint::{Gap, apply_lints, gaps};
use cachewright_model::audit::Audit;
use cachewright_model::spec::Date;
use cachewright_model::{ExistingCache, Knowledge, Model, Property, Unknown, UnknownScope, lower_cache};
use cachewright_platforms::backend;
use cachewright_servers::names::REQUIREPASS;

use super::partial;
use crate::Stack;

/// Adds the findings about the caches of a stack to `all`, and a row for each cache that is a server.
pub(super) fn check(stack: &Stack, today: Date, all: &mut Compiled) {
    for cache in &stack.caches {
        let mut found = Diagnostics::default();
        let mut model = lower_cache(cache, &stack.sources, &mut found);
        model.knowledge = knowledge(cache);
        run_rules(cache, &model, today, &mut found);
        all.diagnostics.append(found);
        if cache.is_server {
            let row = checked_server(cache, &model);
            all.diagnostics.extend(partial::diagnostic(&row));
            all.servers.push(row);
        }
    }
}

fn run_rules(cache: &ExistingCache, model: &Model, today: Date, found: &mut Diagnostics) {
    let mut rule_findings = cachewright_lint::check(model);
    // A parameter group or a user alone can be invalid, but there is no server to give advice about.
    rule_findings.retain_mut(|diagnostic| cache.is_server || !diagnostic.rule.is_lint());
    found.append(rule_findings);
    apply_lints(model, today, found);

    let files = backend(cache.platform).files();
    let notation =
        files.map(|files| Notation { syntax: files.syntax(), layout: ArgLayout::Inline, place: None });
    found.retain_mut(|diagnostic| {
        // Fixes are edits of a spec, and cannot be applied to the files of a service.
        diagnostic.fix = None;
        diagnostic.notation = notation;
        diagnostic.rule.applies(model.knowledge.known)
    });
}

/// The summary of how far a cache could be checked.
fn checked_server(cache: &ExistingCache, model: &Model) -> CheckedServer {
    let mut row = CheckedServer {
        name: cache.name.clone(),
        copies: 1,
        release: cache.release(),
        is_release_assumed: !model.knowledge.known.has(Fact::Version),
        gaps: model
            .deployments
            .iter()
            .flat_map(|deployment| gaps(model.knowledge, deployment, false))
            .collect(),
        is_fork: false,
        audit: model.deployments.first().map_or_default(Audit::of_managed),
        unknowns: cache.unknowns.iter().filter(|unknown| !unknown.reason.is_empty()).cloned().collect(),
    };
    // As for any server, a password from a variable counts as set.
    if cache.is_unknown(Property::Password) {
        row.gaps.remove(&Gap::Setting(REQUIREPASS.to_owned()));
    }
    if let Some(fewest) = cache.fewest_replicas {
        let most = cache.replicas.value;
        let reason = format!("its shards have {fewest} to {most} replicas, and the rules assume {most}");
        row.unknowns.push(Unknown::new(UnknownScope::Property(Property::Replicas), cache.name.span, reason));
    }
    row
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
