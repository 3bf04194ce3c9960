//! Access control: ACL files, `user` lines of redis.conf, and the rules themselves.
//!
//! This module has the syntax tree, its readers and its writers, based on `ACLSetUser`, `ACLSetSelector`,
//! `ACLMergeSelectorArguments` and `ACLLoadFromFile` (acl.c of 6.0.16, 6.2.14, 7.0.15, 7.2.6); `db=` and related
//! rules are based on the behaviour of Valkey 9.1.2. It does not know which version has which rules, commands and
//! categories, or which order of rules is valid.

mod file;
mod read;
mod rule;
mod write;

pub use self::file::{AclFile, AclLineKind, AclUser, read_conf_user};
pub use self::read::{SpannedRule, read_rules, read_words};
pub use self::rule::AclRule;
pub use self::write::{write_acl_line, write_rule};
