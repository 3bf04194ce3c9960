//! Facts about the servers: directives, Sentinel directives, ACL rules, commands and memcached options, for every
//! supported version and patch. The data is in `schemas/`; this module has the types and lookups.

pub mod acl;
mod command_set;
mod directive;
mod directive_table;
mod directives;
mod handle;
pub mod image;
mod learned;
pub(crate) mod lookup;
pub mod managed;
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
    ConfigGetVisibility, Directive, DirectiveFacts, DirectiveGroup, EnumWord, MissingFeatureBehavior,
    NumericRange, SettingOwner, SpecialSyntax, ValueKind,
};
pub(crate) use directive::{RepeatBehavior, StringValidator, ValueUnit};
pub(crate) use directive_table::secret_setting_names;
pub(crate) use directives::directive_and_spelling;
pub use directives::{directive, directives, minor, supported_minors};
pub use handle::Catalog;
pub use learned::{FactChanges, LearnedFacts};
pub use minor::MinorVersion;
pub(crate) use minor::UnknownDirectivePolicy;
pub(crate) use reader::FactTable;
pub(crate) use suggest::{closest_names, suggest};
pub(crate) use version::Feature;
pub use version::{Build, Engine, Modules, Release, Target, Version, VersionRange};
pub(crate) use versioned::{Revision, Versioned};
