//! Marks a model that has passed `check`. Only such a model can be rendered or compared with servers.

use cachewright_diagnostic::{Diagnostics, Level};

use crate::Model;

/// A model without errors.
#[derive(Debug, Clone)]
pub struct Checked<M> {
    model: M,
}

impl Checked<Model> {
    /// Accepts a model whose errors are all lints; `None` if there is another error.
    pub fn new(model: Model, diagnostics: &Diagnostics) -> Option<Self> {
        diagnostics
            .iter()
            .all(|diagnostic| diagnostic.rule.is_lint() || diagnostic.level != Level::Error)
            .then_some(Checked { model })
    }
}

impl<M> std::ops::Deref for Checked<M> {
    type Target = M;

    fn deref(&self) -> &M {
        &self.model
    }
}
