//! The canonical form of a directive's value, and how a target treats it.
//!
//! Everything else compares the [`Value`]s of this module. It reads arguments exactly like the servers' own parsers
//! (config.c and util.c of every supported version), including their quirks, and knows what a server would print for
//! them. There is one file per kind of value. Not here: I/O, facts about single directives (they are in the
//! catalog), and opinions about valid values (they are rules in `check`).

mod atoi;
mod bind;
mod cnum;
mod config_get;
mod context;
mod defaults;
mod enumeration;
mod error;
mod file_rules;
mod float;
mod integer;
mod lines;
mod memcached;
mod memcached_rules;
mod memcached_stats;
mod memory;
mod notify;
mod octal;
mod oom;
mod output_limits;
mod percentiles;
mod primary;
mod renames;
mod resplit;
mod save;
mod sentinel;
mod server_errors;
mod spec_value;
mod text_rules;
mod units;
mod unknown;
mod validate;
#[expect(clippy::module_inception, reason = "named after the `Value` type")]
mod value;

#[cfg(test)]
mod tests;

pub use config_get::parse_config_get;
pub(crate) use defaults::Defaults;
pub use error::{FailureStage, ValueError};
pub(crate) use error::{IntegerError, Misread};
pub use file_rules::{FileSettings, StartupError, file_rules, runtime_value};
pub(crate) use file_rules::{FileValues, tls_startup_error, used_by_file_rules};
pub(crate) use integer::convert_to_unit;
pub use lines::combine_lines;
pub use memcached::validate_option;
pub(crate) use memcached_rules::NO_TLS_PREFIX;
pub use memcached_rules::option_conflicts;
pub(crate) use memcached_stats::option_value_from_stat;
pub use memcached_stats::option_value_to_stat;
pub(crate) use output_limits::{BufferLimit, OutputLimits};
pub(crate) use renames::{CommandRenames, RenameError};
pub(crate) use save::SavePoint;
pub(crate) use sentinel::to_sentinel_lines;
pub use sentinel::{HostnamePolicy, check_sentinel_rewrite, validate_sentinel};
pub(crate) use spec_value::{ShapeError, args_to_spec_string, takes_list};
pub use spec_value::{SpecValue, to_conf_lines};
pub(crate) use units::{
    format_bytes, format_size, format_size_rounded, normalize_size, parse_duration, parse_size,
};
pub use unknown::{UnknownDirectiveOutcome, unknown_directive_outcome};
pub use validate::{Validation, Verdict, validate_directive};
pub use value::Value;
