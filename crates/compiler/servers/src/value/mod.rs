//! The canonical form of a directive's value, and how a target treats it.
//!
//! Other crates compare [`Value`]s, never text. This module reads arguments exactly like the servers' own parsers
//! (config.c and util.c of every supported version), including their quirks, and knows what a server would print for
//! them. There is one file per kind of value. Not here: I/O, facts about single directives (they are in the
//! catalog), and opinions about valid values (they are rules in `cachewright-lint`).

mod atoi;
mod bind;
pub(crate) mod cnum;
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
mod spec_value;
mod text_rules;
mod units;
mod unknown;
mod validate;
#[expect(clippy::module_inception, reason = "named after the `Value` type")]
mod value;

#[cfg(test)]
mod tests;

pub use self::config_get::parse_config_get;
pub use self::defaults::Defaults;
pub use self::error::{FailureStage, IntegerError, Misread, ValueError};
pub use self::file_rules::{
    BUS_PORT_OFFSET, FileSettings, FileValues, StartupError, file_rules, runtime_value, tls_startup_error,
    used_by_file_rules,
};
pub use self::integer::convert_to_unit;
pub use self::lines::combine_lines;
pub use self::memcached::{TRIMS_VALUES_SINCE, validate_option};
pub use self::memcached_rules::{NO_TLS_PREFIX, option_conflicts};
pub use self::memcached_stats::{option_value, option_value_from_stat, option_value_to_stat};
pub use self::output_limits::{BufferLimit, OutputLimits};
pub use self::renames::{CommandRenames, RenameError};
pub use self::save::SavePoint;
pub use self::sentinel::{
    HostnamePolicy, check_sentinel_rewrite, sentinel_value, to_sentinel_lines, validate_sentinel,
};
pub use self::spec_value::{ShapeError, SpecValue, args_to_spec_string, takes_list, to_conf_lines};
pub use self::units::{
    format_bytes, format_size, format_size_rounded, normalize_size, parse_duration, parse_size,
};
pub use self::unknown::{UnknownDirectiveOutcome, unknown_directive_outcome};
pub use self::validate::{Validation, Verdict, validate_directive};
pub use self::value::{PrimaryAddress, Value};
