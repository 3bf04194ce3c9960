//! Facts about the servers: directives, Sentinel directives, ACL rules, commands and memcached options, for every
//! supported version and patch. The data is in `schemas/`; this module has the types and lookups.

pub mod acl;
mod command_set;
mod directive;
mod directives;
mod handle;
mod learned;
pub(crate) mod lookup;
pub mod memcached;
mod minor;
mod reader;
pub mod sentinel;
mod suggest;
mod tables;
mod version;
mod versioned;
pub(crate) mod vulnerability;

#[cfg(test)]
mod tests;

pub(crate) use command_set::{CommandSet, VersionCommands};
pub use directive::{
    Directive, DirectiveFacts, DirectiveGroup, EnumWord, NumericRange, SettingOwner, SpecialSyntax,
    ValueKind, Visibility, WithoutFeature,
};
pub(crate) use directive::{Repeat, TextRule, ValueUnit};
pub use directives::{directive, directives, minor, supported_minors};
pub(crate) use directives::{directive_and_spelling, in_group};
pub use handle::Catalog;
pub use learned::{FactChanges, LearnedFacts};
pub use minor::MinorVersion;
pub(crate) use minor::UnknownDirectives;
pub(crate) use reader::FactTable;
pub(crate) use suggest::{closest, suggest};
pub(crate) use tables::secret_setting_names;
pub(crate) use version::Feature;
pub use version::{Build, Engine, Modules, Release, Target, Version, VersionRange};
pub(crate) use versioned::{Revision, Versioned};
