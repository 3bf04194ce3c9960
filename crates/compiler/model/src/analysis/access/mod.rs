//! Who can do what on a server or sentinel: from where it is reachable (`reach.rs`), whether clients must log in (`login.rs`), and
//! which dangerous things a user can do once logged in (`powers.rs`). The security rules, the risk `exposure` and the
//! report about a new server all use this module.

mod anonymous;
mod entrances;
mod login;
mod memcached;
mod powers;
mod reach;

pub use self::anonymous::{Audience, has_memcached_login, open_users};
pub use self::entrances::Entrances;
pub use self::login::{
    Authentication, authentication, default_user, has_unmanaged_users, is_non_empty, protected_mode_applies,
    refuses_other_hosts, requires_client_certificate,
};
pub use self::powers::{HELLO_CHANNEL, Power, clients_control_sentinel, is_admin, is_harmless, powers};
pub use self::reach::{Reachability, address_reachability, node_reachability};
