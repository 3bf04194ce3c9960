//! Facts about the servers: directives, Sentinel directives, ACL rules, commands and memcached options, for every
//! supported version and patch. The data is in `schemas/`; this module has the types and lookups.

pub mod acl;
pub mod api;
mod command_set;
mod directive;
mod directive_table;
mod directives;
mod handle;
pub mod image;
mod learned;
pub mod lookup;
pub mod managed;
pub mod memcached;
mod minor;
pub mod module;
mod reader;
pub mod sentinel;
mod suggest;
mod tables;
mod version;
mod versioned;
pub mod vulnerability;

#[cfg(test)]
mod tests;

pub use self::command_set::{CommandSet, VersionCommands};
pub use self::directive::{
    ConfigGetVisibility, Directive, DirectiveFacts, DirectiveGroup, EnumWord, MissingFeatureBehavior,
    NumericRange, ParseRangeError, RepeatBehavior, SettingOwner, SpecialSyntax, StringValidator, ValueKind,
    ValueUnit,
};
pub use self::directive_table::secret_setting_names;
pub use self::directives::{directive, directive_and_spelling, directives, minor, supported_minors};
pub use self::handle::Catalog;
pub use self::learned::{FactChanges, LearnedFacts};
pub use self::minor::MinorVersion;
pub(crate) use self::minor::UnknownDirectivePolicy;
pub use self::reader::FactTable;
pub use self::suggest::{closest_names, suggest};
pub use self::version::{Build, Engine, Feature, Modules, Release, Target, Version, VersionRange};
pub use self::versioned::{Revision, Versioned};
