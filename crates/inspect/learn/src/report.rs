//! Counts the facts that were compared with a server, and collects the mismatches.

use std::collections::BTreeMap;
use std::fmt::Debug;

use cachewright_live::Identity;

/// The kind of fact that was compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, strum::Display)]
#[strum(serialize_all = "lowercase")]
pub enum Aspect {
    /// Setting names, and whether `CONFIG GET` lists them.
    Names,
    Defaults,
    #[strum(to_string = "runtime changes")]
    Runtime,
    /// Whether a value is a boolean or a string.
    Kinds,
    Ranges,
    Enums,
    Commands,
    #[strum(to_string = "ACL rules")]
    AclRules,
    #[strum(to_string = "Sentinel facts")]
    Sentinel,
}

#[derive(Debug)]
pub struct CatalogComparison {
    pub identity: Identity,
    /// How many facts were compared, by aspect.
    pub compared: BTreeMap<Aspect, usize>,
    pub mismatches: Vec<String>,
}

impl CatalogComparison {
    pub fn new(identity: Identity) -> Self {
        CatalogComparison { identity, compared: BTreeMap::new(), mismatches: Vec::new() }
    }

    /// Records a comparison, and returns whether the server differs from the catalog.
    pub fn record_if_different<T: Copy + PartialEq + Debug>(
        &mut self,
        aspect: Aspect,
        subject: &str,
        expected: T,
        found: T,
    ) -> bool {
        *self.compared.entry(aspect).or_default() += 1;
        let differs = expected != found;
        if differs {
            self.mismatches.push(format!("{aspect}: `{subject}`: expected {expected:?}, found {found:?}"));
        }
        differs
    }
}
