//! Who can do what: from where a server is reached (`reach.rs`), which login it asks for (`login.rs`), and what a login leads
//! to (`powers.rs`). The security rules, the risk `exposure` and the report of a new server all read this.

mod login;
mod powers;
mod reach;

pub use self::login::{
    Authentication, authentication, default_user, has_unmanaged_users, is_non_empty, is_passwordless,
    protected_mode_applies, refuses_other_hosts, requires_client_certificate,
};
pub use self::powers::{HELLO_CHANNEL, Power, is_admin, is_harmless, powers};
pub use self::reach::{Reachability, address_reachability, node_reachability};
