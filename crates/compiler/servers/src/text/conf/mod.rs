//! redis.conf and valkey.conf: the line syntax of `loadServerConfigFromString` (config.c) and
//! `sdssplitargs` (sds.c), which are the same in 6.0.16, 6.2.14, 7.0.15, 7.2.6, 7.4.1 and Valkey 8.0.1.
//!
//! This module splits and quotes. It treats names and values of directives as bytes.
//!
//! Not covered: `include`, command line arguments, and how 7.0 and later split a single argument of a directive with
//! several values again (callers have [`split_args`] for it).

mod doc;
mod quote;
mod split;

pub use self::doc::{ConfDirective, ConfDoc, ConfLineKind};
pub use self::quote::{force_quote, push_directive, quote_conf, survives_unescaped, write_directive};
pub use self::split::{Arg, split_args};
