//! [`Catalog`], the cheap, copyable handle that all lookups take.

use std::fmt;
use std::hash::{Hash, Hasher};

use super::tables::Tables;
use super::version::{Engine, Target};

/// The facts about an engine: the built-in ones, optionally merged with those learned from a server. Converting from an
/// `Engine` gives the built-in catalog; converting from a `Target` gives that target's catalog.
#[derive(Clone, Copy)]
pub struct Catalog {
    pub(super) engine: Engine,
    pub(super) tables: &'static Tables,
    /// Whether its commands are those of a sentinel. All other facts are the same as for a server.
    pub(super) is_sentinel: bool,
}

impl Catalog {
    pub(super) const fn new(engine: Engine, tables: &'static Tables) -> Self {
        Catalog { engine, tables, is_sentinel: false }
    }

    /// One more than the highest `index` of a directive. Use it as the length of a list with one slot per directive.
    pub fn directive_capacity(self) -> usize {
        self.tables.directives.capacity()
    }

    pub const fn engine(self) -> Engine {
        self.engine
    }
}

impl From<Engine> for Catalog {
    fn from(engine: Engine) -> Self {
        Catalog::new(engine, Tables::built_in(engine))
    }
}

impl From<Target> for Catalog {
    fn from(target: Target) -> Self {
        target.catalog
    }
}

impl From<&Target> for Catalog {
    fn from(target: &Target) -> Self {
        target.catalog
    }
}

/// Tables are loaded once and never freed, so their address identifies a catalog.
impl PartialEq for Catalog {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self.tables, other.tables) && self.is_sentinel == other.is_sentinel
    }
}

impl Eq for Catalog {}

impl Hash for Catalog {
    fn hash<H: Hasher>(&self, state: &mut H) {
        std::ptr::hash(self.tables, state);
    }
}

impl fmt::Debug for Catalog {
    /// Leaves out the facts, because there are thousands.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Catalog({})", self.engine)
    }
}
