//! Finds the gaps in a check: the parts of an input that rules need, but that are unreadable or invalid. A server
//! without gaps has had all of its settings checked.

use std::collections::BTreeSet;

use cachewright_diagnostic::{Fact, Rule};
use cachewright_model::{Knowledge, Part, ServerSet};
use cachewright_servers::catalog::{memcached, sentinel};

/// Something that a rule needs, and that is in the input but could not be read or has an error.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Gap {
    Fact(Fact),
    /// A setting of the catalog, by its canonical name.
    Setting(String),
}

impl Gap {
    pub fn name(&self) -> &str {
        match self {
            Gap::Fact(fact) => fact.name(),
            Gap::Setting(name) => name,
        }
    }
}

/// The gaps of one set. `knowledge` is that of its fleet. `is_partly_parsed` says whether a file of its spec has a syntax
/// error.
pub fn gaps(knowledge: Knowledge, set: &ServerSet, is_partly_parsed: bool) -> BTreeSet<Gap> {
    let mut knowledge = knowledge.on(set.platform);
    let has_no_settings = set.doubts.about_all().is_some() || is_partly_parsed;
    let has_invalid_user = set.users.iter().any(|user| !user.rules_valid);
    // A fact whose part of the spec has errors counts as unreadable.
    let has_errors = [
        (Fact::Settings, has_no_settings),
        (Fact::Users, has_invalid_user || set.lacks(&[Part::Users])),
        (Fact::Links, set.lacks(&[Part::Replication, Part::Observer, Part::Auth])),
        (Fact::Replicas, !set.all_nodes_resolved || set.lacks(&[Part::Replicas])),
        (Fact::Intent, set.lacks(&[Part::Survives])),
    ];
    for (fact, has_error) in has_errors {
        if has_error && knowledge.known.has(fact) {
            knowledge.add_unreadable(fact);
        }
    }

    let mut gaps = BTreeSet::new();
    // Only count the rules that would run if everything in the input were readable.
    let present = knowledge.known.with(knowledge.unreadable);
    for needs in Rule::offline().flat_map(|rule| rule.needs).filter(|needs| present.includes(**needs)) {
        gaps.extend(needs.without(knowledge.known).iter().map(Gap::Fact));
    }
    if !has_no_settings {
        let names = set.doubts.iter().map(|(name, _)| name);
        gaps.extend(names.filter(|name| is_setting(set, name)).map(|name| Gap::Setting(name.to_owned())));
    }
    gaps
}

/// Whether the catalog has a setting of this name. Other names are not gaps: no rule reads them, and printing one could
/// reveal a misplaced password.
fn is_setting(set: &ServerSet, name: &str) -> bool {
    if set.is_memcached() {
        return memcached::option(name).is_some();
    }
    set.lookup_directive(name).is_some() || sentinel::directive(set.target, name).is_some()
}
