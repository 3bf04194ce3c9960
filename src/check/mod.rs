//! The rules that check a model, one file each in `rules/`. Nothing here changes the model. A model without errors
//! becomes [`Checked`], and only that can be rendered or compared with servers.

mod access;
pub mod conf;
mod example;
mod failover;
mod footprint;
mod lints;
mod memcached;
mod nodes;
mod platform;
pub(crate) mod rules;
mod runtime;
mod threshold;

pub(crate) use example::Example;
pub(crate) use footprint::container_memory;
pub(crate) use lints::{apply_lints, lint_level};

use crate::diagnostic::{Diagnostics, Rule};
use crate::model::Model;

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
        inventory::submit!($crate::check::Check { rule: RULE, run: check });
    };
    ($($declaration:tt)*) => {
        $crate::diagnostic::declare_rule!(RULE, $($declaration)*);
        inventory::submit!($crate::check::Check { rule: RULE, run: check });
    };
}
use rule;

/// Runs every rule. The diagnostics have their default levels, and are not sorted.
pub fn check(model: &Model) -> Diagnostics {
    check_where(model, |_| true)
}

/// Like [`check`], with only some of the rules.
pub(crate) fn check_where(model: &Model, applies: impl Fn(&Rule) -> bool) -> Diagnostics {
    let mut diagnostics = Diagnostics::default();
    for check in inventory::iter::<Check>().filter(|check| applies(check.rule)) {
        (check.run)(model, &mut diagnostics);
    }
    diagnostics.retain_mut(|diagnostic| platform::applies(model, diagnostic));
    diagnostics
}

/// Whether [`check`] runs this rule, rather than only an earlier or later stage.
pub(crate) fn is_model_rule(rule: &Rule) -> bool {
    inventory::iter::<Check>().any(|check| check.rule == rule)
}

/// A model without errors.
#[derive(Debug, Clone)]
pub struct Checked<M> {
    model: M,
}

impl Checked<Model> {
    /// Accepts a model whose findings are all lints; `None` if there is an error.
    pub fn new(model: Model, diagnostics: &Diagnostics) -> Option<Self> {
        diagnostics.iter().all(|diagnostic| diagnostic.rule.is_lint()).then_some(Checked { model })
    }
}

impl<M> std::ops::Deref for Checked<M> {
    type Target = M;

    fn deref(&self) -> &M {
        &self.model
    }
}
