//! The deployment or set of sentinels that a finding belongs to.

use std::fmt;

use crate::Spanned;

/// A deployment or a set of sentinels. Both may have the same name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Owner<N> {
    Deployment(N),
    Sentinels(N),
}

impl<N> Owner<N> {
    /// The name in the spec.
    pub const fn name(&self) -> &N {
        match self {
            Owner::Deployment(name) | Owner::Sentinels(name) => name,
        }
    }

    pub fn map<M>(self, f: impl FnOnce(N) -> M) -> Owner<M> {
        match self {
            Owner::Deployment(name) => Owner::Deployment(f(name)),
            Owner::Sentinels(name) => Owner::Sentinels(f(name)),
        }
    }
}

impl Owner<String> {
    pub fn as_deref(&self) -> Owner<&str> {
        match self {
            Owner::Deployment(name) => Owner::Deployment(name),
            Owner::Sentinels(name) => Owner::Sentinels(name),
        }
    }
}

impl<N: fmt::Display> fmt::Display for Owner<N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.name().fmt(f)
    }
}

impl<'n> From<&'n str> for Owner<&'n str> {
    fn from(deployment: &'n str) -> Self {
        Owner::Deployment(deployment)
    }
}

impl<'n> From<&'n String> for Owner<&'n str> {
    fn from(deployment: &'n String) -> Self {
        Owner::Deployment(deployment)
    }
}

impl<'n> From<&'n Spanned<String>> for Owner<&'n str> {
    fn from(deployment: &'n Spanned<String>) -> Self {
        Owner::Deployment(&deployment.value)
    }
}
