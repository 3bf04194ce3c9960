//! The rules that check a model, and the compiler that runs them on a spec.
//!
//! Nothing here changes the model, connects to a server or prints. Parsing and lowering are in `cachewright-model`.
//! The rules for measurements are in `cachewright-analyze`, and those of `drift` and `diff` in `cachewright-deploy`.
//!
//! [`compile()`] loads a spec, lowers it, runs the rules and applies `[lints]`. The result is a [`Compiled`], with all
//! mistakes of the spec, once its files parse. If they are only lints, [`Compiled::checked_model`] returns the
//! [`Checked`](cachewright_model::Checked) model that can be rendered or compared with servers. For a model from another
//! source, [`check`] only runs the rules.
//!
//! ```
//! use cachewright_lint::example::compile_example;
//!
//! let spec = r#"
//! format = 1
//! name = "shop"
//!
//! [hosts]
//! cache-a = { address = "127.0.0.1" }
//!
//! [redis.sessions]
//! version = "7.2"
//! topology = "standalone"
//! hosts = ["cache-a"]
//! config = { hz = 500 }
//!
//! [lints]
//! high-hz = "warn"
//! "#;
//! let compiled = compile_example(spec, &[]);
//!
//! let rules: Vec<&str> = compiled.diagnostics.iter().map(|diagnostic| diagnostic.rule.name).collect();
//! assert_eq!(rules, ["high-hz"]);
//! assert!(compiled.checked_model().is_some(), "a lint does not prevent rendering");
//! ```
//!
//! # Modules
//!
//! | module | contains |
//! |---|---|
//! | [`rules`] | one file for each rule |
//! | `compile`, `lints`, [`silence`] | the steps from a spec to its findings, `[lints]`, and ignore comments |
//! | [`fix`] | applies safe fixes in memory, and checks the result again |
//! | [`conf`] | validates a whole redis.conf or sentinel.conf, in the order in which a server reads it |
//! | [`example`] | the failing and the fixed example on the page of a rule |
//! | `passwords` | finds passwords in files that are not specs, so that excerpts can mask them |
//! | `platform` | which rules apply on which platform |
//! | `access`, `failover`, `memcached`, `nodes`, `runtime`, `threshold` | helpers that rules share |
//!
//! # Adding a rule
//!
//! A rule is a page, `docs/rules/NAME.md`, a file in `src/rules/`, and that file's `mod` line:
//!
//! ```text
//! rule!("high-hz", group: Opinion, level: Warning, enabled: OptIn, needs: Settings);
//!
//! fn check(model: &Model, diagnostics: &mut Diagnostics) { … }
//! ```
//!
//! The macro registers the rule through the `inventory` crate, so there is no list. `needs` is what an input must
//! provide for the rule to apply: a plain redis.conf provides `Settings`, a container or unit adds `Runtime`, and servers
//! that refer to each other add `Topology`.
//!
//! - Read settings through [`EffectiveConfig`](cachewright_model::EffectiveConfig): the spec's value, else the version's
//!   default. Settings that are invalid or unknown are in `invalid_settings`. Skip whatever depends on them.
//! - A rule that compares one setting with a fixed value fills in a `Threshold`.
//! - A rule about containers or units uses `HostedServer`. A new fact for it goes into `cachewright_model::runtime`, and
//!   the observed symptom into `tests/servers/containers/symptoms.toml`.
//! - What a platform cannot do belongs in its directory of `cachewright-platforms`.
//! - A rule that an earlier stage also reports is declared in `cachewright_diagnostic::builtin`.

mod access;
mod compile;
pub mod conf;
pub mod example;
mod failover;
pub mod fix;
mod lints;
mod memcached;
mod nodes;
mod passwords;
mod platform;
pub mod rules;
mod runtime;
pub mod silence;
#[cfg(test)]
mod testing;
mod threshold;

use cachewright_diagnostic::{Diagnostics, Rule};
use cachewright_model::Model;

pub use self::compile::{
    CheckedServer, Compiled, compile, compile_layers, compile_modified, template_diagnostics,
};
pub use self::lints::{apply_lints, lint_level};

/// A rule with the function that checks it.
struct Check {
    rule: &'static Rule,
    run: fn(&Model, &mut Diagnostics),
}

inventory::collect!(Check);

/// Declares the `RULE` of a file in `rules/`, and registers the file's `check` function. The first form is for a rule
/// that an earlier stage also reports.
macro_rules! rule {
    ($declared:path) => {
        use $declared as RULE;
        inventory::submit!($crate::Check { rule: RULE, run: check });
    };
    ($($declaration:tt)*) => {
        cachewright_diagnostic::declare_rule!(RULE, $($declaration)*);
        inventory::submit!($crate::Check { rule: RULE, run: check });
    };
}
use rule;

/// Runs every rule. The diagnostics have their default levels, and are not sorted.
pub fn check(model: &Model) -> Diagnostics {
    check_where(model, |_| true)
}

/// Like [`check`], with only some of the rules.
pub fn check_where(model: &Model, applies: impl Fn(&Rule) -> bool) -> Diagnostics {
    let mut diagnostics = Diagnostics::default();
    for check in inventory::iter::<Check>().filter(|check| applies(check.rule)) {
        (check.run)(model, &mut diagnostics);
    }
    diagnostics.retain_mut(|diagnostic| platform::applies(model, diagnostic));
    diagnostics
}

/// Whether [`check`] runs this rule, rather than only an earlier or later stage.
pub fn is_model_rule(rule: &Rule) -> bool {
    inventory::iter::<Check>().any(|check| check.rule == rule)
}
