//! Facts about the servers: directives, Sentinel directives, ACL rules, commands and memcached options, for every
//! supported version and patch. The data is in `schemas/`; this module has the types and lookups.

pub mod acl;
mod command_set;
mod directive;
mod directives;
mod handle;
mod learned;
pub mod lookup;
pub mod memcached;
mod minor;
mod reader;
pub mod sentinel;
mod suggest;
mod tables;
mod version;
mod versioned;
pub mod vulnerability;

#[cfg(test)]
mod tests;

pub use command_set::{CommandSet, VersionCommands};
pub use directive::{
    Directive, EnumWord, Facts, Group, Kind, Numeric, Owner, Repeat, Shown, Special, TextRule, Unit,
    WithoutFeature,
};
pub use directives::{directive, directives, in_group, minor, spelled, supported};
pub use handle::Catalog;
pub use learned::{Changes, Learned};
pub use minor::{Minor, UnknownDirectives};
pub use reader::{Entry, Problem};
pub use suggest::{closest, suggest};
pub use tables::secrets;
pub use version::{BadVersion, Build, Engine, Feature, Modules, Release, Target, Version, VersionRange};
pub use versioned::{Revision, Versioned};
