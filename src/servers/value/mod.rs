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
    FileProblem, FileSettings, FileValues, file_rules, runtime_value, tls_problem, used_by_file_rules,
};
pub use integer::in_unit;
pub use lines::{Folded, fold_lines};
pub use memcached::judge_option;
pub use memcached_rows::{option_of_row, printed_option};
pub use memcached_rules::{OptionProblem, WITHOUT_TLS, option_rules};
pub use notify::Events;
pub use observed::observed;
pub use output_limits::{Limit, OutputLimits};
pub use percentiles::Percentile;
pub use reason::{IntegerFault, Misread, Reason, Stage};
pub use renames::{RenameProblem, Renames};
pub use save::SavePoint;
pub use sentinel::{HostNames, judge_sentinel, sentinel_rewrite, written_sentinel_lines};
pub use units::{BadDuration, BadSize, parse_duration, parse_size, rounded, size_meant, size_text};
pub use unknown::{Unknown, unknown_directive};
pub use validate::{Judgement, Verdict, judge};
pub use value::{Primary, Value};
pub use written::{BadShape, Written, line_text, takes_list, written_lines};
