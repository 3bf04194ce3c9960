//! ACL users.
//!
//! [`Users`] holds the users of one server from any source, and [`compare_users`] compares two of them.
//! [`validate_rules`] checks whether a version accepts a list of rules, and [`evaluate_rules`] computes the resulting
//! [`Permissions`]. `lower/users/` builds the users of a spec, and ACL files are written elsewhere.

mod across_versions;
mod dialect;
mod difference;
mod list;
mod permissions;
pub(crate) mod problem;
pub(crate) mod user;
pub(crate) mod validate;

pub use self::dialect::AclDialect;
pub(crate) use self::dialect::existing_commands;
pub use self::difference::{AccessDifference, UserDifference, compare_users};
pub use self::list::{Users, UsersOrigin};
pub(crate) use self::permissions::split_command;
pub use self::permissions::{AclSelector, Permissions, evaluate_rules};
pub use self::problem::AclRuleError;
pub use self::user::{DEFAULT_USER, NamePassword, Password, User};
pub use self::validate::{password_hash, validate_rules};
