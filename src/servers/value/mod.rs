//! The canonical form of a directive's value, and how a target treats it.
//!
//! Everything else compares the [`Value`]s of this module. It reads arguments exactly like the servers' own parsers
//! (config.c and util.c of every supported version), including their quirks, and knows what a server would print for
//! them. There is one file per kind of value. Not here: I/O, facts about single directives (they are in the
//! catalog), and opinions about valid values (they are rules in `check`).

mod atoi;
mod bind;
mod cnum;
mod context;
mod defaults;
mod enumeration;
mod file_rules;
mod float;
mod integer;
mod lines;
mod memcached;
mod memcached_rows;
mod memcached_rules;
mod memory;
mod notify;
mod observed;
mod octal;
mod oom;
mod output_limits;
mod percentiles;
mod primary;
mod reason;
mod renames;
mod resplit;
mod save;
mod sentinel;
mod server_errors;
mod text_rules;
mod units;
mod unknown;
mod validate;
#[expect(clippy::module_inception, reason = "named after the `Value` type")]
mod value;
mod written;

#[cfg(test)]
mod tests;

pub use defaults::Defaults;
pub use file_rules::{
    FileSettings, FileValues, StartupError, file_rules, runtime_value, tls_problem, used_by_file_rules,
};
pub use integer::convert_to_unit;
pub use lines::{FoldedLines, fold_lines};
pub use memcached::validate_option;
pub use memcached_rows::{option_value_from_stat, printed_option};
pub use memcached_rules::{NO_TLS_PREFIX, OptionConflict, option_conflicts};
pub use notify::KeyspaceEvents;
pub use observed::parse_config_get;
pub use output_limits::{BufferLimit, OutputLimits};
pub use percentiles::Percentile;
pub use reason::{FailureStage, IntegerError, Misread, ValueError};
pub use renames::{CommandRenames, RenameError};
pub use save::SavePoint;
pub use sentinel::{HostNames, check_sentinel_rewrite, to_sentinel_lines, validate_sentinel};
pub use units::{
    ParseDurationError, ParseSizeError, format_size, format_size_rounded, normalize_size, parse_duration,
    parse_size,
};
pub use unknown::{UnknownDirectiveOutcome, unknown_directive};
pub use validate::{Validation, Verdict, validate_directive};
pub use value::{PrimaryAddress, Value};
pub use written::{ShapeError, SpecValue, line_text, takes_list, to_conf_lines};
