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
    Directive, DirectiveFacts, DirectiveGroup, EnumWord, NumericRange, Repeat, SettingOwner, SpecialSyntax,
    TextRule, ValueKind, ValueUnit, Visibility, WithoutFeature,
};
pub use directives::{directive, directive_and_spelling, directives, in_group, minor, supported_minors};
pub use handle::Catalog;
pub use learned::{FactChanges, LearnedFacts};
pub use minor::{MinorVersion, UnknownDirectives};
pub use reader::{CatalogError, FactTable};
pub use suggest::{closest, suggest};
pub use tables::secret_setting_names;
pub use version::{
    Build, Engine, Feature, Modules, ParseVersionError, Release, Target, Version, VersionRange,
};
pub use versioned::{Revision, Versioned};
