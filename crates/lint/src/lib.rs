//! The rules that check a model, one file each in `rules/`. Nothing here changes the model. A model without errors
//! becomes [`Checked`], and only that can be rendered or compared with servers.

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
    CheckedServer, Compiled, compile, compile_layers, compile_modified, merge_duplicates,
    template_diagnostics,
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
