//! Converts existing servers into the tables of a spec. Nothing here reads files or lines: each server comes as the
//! `ServerConfig` that `check` and `diff` get too.

mod fleet;
mod groups;
mod hosts;
mod instance;
mod modules;
mod names;
mod pins;
mod tables;
mod values;

pub(crate) use self::fleet::{SpecDraft, build_skeleton};
pub(crate) use self::instance::ImportedInstance;
pub(crate) use self::tables::{same_value, set_path, set_path_with_span};
pub(crate) use self::values::{lines_value, password_value, user_record};
