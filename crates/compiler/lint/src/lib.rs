//! The rules that check servers and specs. `cachewright-compile` runs them on a spec, and `cachewright-scan` on other files.
//!
//! Nothing here changes the model, connects to a server or prints. Parsing and lowering are in `cachewright-model`.
//! The rules for measurements are in `cachewright-analyze`, and those of `drift` and `diff` in their crates.
//!
//! [`check`] runs the rules on a spec, and [`check_servers`] on any other input. [`apply_lints`] gives their findings the
//! levels of `[lints]`.
//!
//! # Modules
//!
//! | module | contains |
//! |---|---|
//! | `rules` | one file for each rule |
//! | `context` | what a rule runs on, and how it reports |
//! | `lints` | the table `[lints]` |
//! | [`example`] | the failing and the fixed example on the page of a rule |
//! | `gaps` | the unreadable or invalid parts of an input that keep rules from running |
//! | `fault_tolerance` | what can fail at once, and what a set survives |
//! | `access`, `nodes`, `runtime`, `threshold` | helpers that rules share |
//!
//! # Adding a rule
//!
//! A rule is a page, `docs/rules/NAME.md`, a file in `src/rules/`, and that file's `mod` line:
//!
//! ```text
//! rule!("high-hz", group: Operations, level: Warning, enabled: ByDefault, needs: Settings);
//!
//! checks!(Servers(check));
//!
//! fn check(cx: &Context<'_>, set: &ServerSet) { … }
//! ```
//!
//! `checks!` registers the function through the `inventory` crate, so there is no list. It names a `Subject` from
//! `context.rs`; choose `Spec` only for a rule about what no server has. `needs` lists the [`Fact`]s that the
//! rule reads, and it runs on every input that shows them. No other file decides that, and the rule does not ask what kind
//! of input it has: advice that names keys of a spec goes into `help_for_spec`, and the same advice for other files into `help_for_files`.
//!
//! - Read settings through [`ServerConfig`](cachewright_model::ServerConfig), and name them with the constants in
//!   [`cachewright_servers::names`]. Skip whatever depends on a setting for which `is_unknown` holds.
//! - A rule that compares one setting with a fixed value fills in a `Threshold`.
//! - A rule about what servers need from each other reads [`Fleet::links`], which every input has in the same form.
//! - A rule about containers or units uses `HostedServer`. A new fact for it goes into `cachewright_model::runtime`, and
//!   the observed symptom into `tests/servers/containers/symptoms.toml`.
//! - What a platform cannot do belongs in its directory of `cachewright-platforms`.
//! - A rule that an earlier stage also reports is declared in `cachewright_diagnostic::builtin`.

mod access;
mod context;
pub mod example;
mod fault_tolerance;
mod gaps;
mod lints;
mod nodes;
mod rules;
mod runtime;
#[cfg(test)]
mod testing;
mod threshold;

use cachewright_diagnostic::{Audience, Diagnostic, Diagnostics, Fact, Facts, Owner, Rule};
use cachewright_model::{Fleet, Model};
use rayon::prelude::*;

use self::context::{Context, Subject};
pub use self::gaps::{Gap, gaps};
pub use self::lints::{apply_lints, drop_consequences, is_entry_lowered, lint_level, lowered_by_lints};
pub use self::rules::{check_running_release, first_outage, refusing_peers};

/// For a smaller fleet, starting threads takes longer than it saves.
const MIN_NODES_FOR_THREADS: usize = 100;

/// A rule with one of the functions that check it.
struct Check {
    rule: &'static Rule,
    subject: Subject,
}

inventory::collect!(Check);

/// Declares the `RULE` of a file in `rules/`. The first form is for a rule that an earlier stage also reports.
macro_rules! rule {
    ($declared:path) => {
        use $declared as RULE;
    };
    ($($declaration:tt)*) => {
        cachewright_diagnostic::declare_rule!(RULE, $($declaration)*);
    };
}
use rule;

/// Registers the functions that check the file's `RULE`, each in its [`Subject`].
macro_rules! checks {
    ($($subject:ident($function:ident)),+) => {
        $(inventory::submit!($crate::Check { rule: RULE, subject: $crate::Subject::$subject($function) });)+
    };
}
use checks;

/// Runs every rule whose facts a spec has. The diagnostics have their default levels, and are not sorted.
pub fn check(model: &Model) -> Diagnostics {
    run(&model.fleet(), Some(model))
}

/// Like [`check`], for servers that have no spec.
pub fn check_servers(fleet: &Fleet<'_>) -> Diagnostics {
    run(fleet, None)
}

fn run(fleet: &Fleet<'_>, spec: Option<&Model>) -> Diagnostics {
    let known = fleet.knowledge.known;
    let audience = if known.has(Fact::Spec) { Audience::Spec } else { Audience::Files };
    let run_check = |check: &&Check| {
        let mut found = check.subject.run(check.rule, fleet, spec);
        // Drop the help that is meant for the other kind of input, and then the findings about sets for which the
        // rule's facts are not known.
        found.retain_mut(|diagnostic| {
            diagnostic.help.retain(|help| help.audience.is_none_or(|only| only == audience));
            check.rule.applies(facts_about_owner(fleet, diagnostic))
        });
        found
    };
    let checks: Vec<&Check> = inventory::iter::<Check>().filter(|check| check.rule.applies(known)).collect();
    let found: Vec<Diagnostics> =
        if fleet.sets.iter().map(|set| set.nodes.len()).sum::<usize>() < MIN_NODES_FOR_THREADS {
            checks.iter().map(run_check).collect()
        } else {
            checks.par_iter().with_max_len(1).map(run_check).collect()
        };
    found.into_iter().flatten().collect()
}

/// What is known about the set of a finding. One fleet can have sets on several platforms, and less is known on some of them.
fn facts_about_owner(fleet: &Fleet<'_>, diagnostic: &Diagnostic) -> Facts {
    let owner = match &diagnostic.owner {
        Some(Owner::Sentinels(name)) => fleet.sentinel_set(name),
        Some(Owner::Deployment(name)) => fleet.store(name),
        None => None,
    };
    owner.map_or(fleet.knowledge, |set| fleet.knowledge.on(set.platform)).known
}

/// Whether [`check`] runs this rule, rather than only an earlier or later stage.
pub fn is_model_rule(rule: &Rule) -> bool {
    inventory::iter::<Check>().any(|check| check.rule == rule)
}
