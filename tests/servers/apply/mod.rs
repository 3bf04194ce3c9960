//! Tests of `apply`, `failover` and `up` on real servers, mostly while a client writes and checks that nothing is lost.
//!
//! A test starts a `Site` (tests/support/site.rs) with one deployment, `cache`, on the hosts `h1`, `h2` and so on. It
//! then edits `site.spec` and calls `site.apply(RISKS)`, which accepts these risks and checks that no drift is left.
//! `Site::local` runs the servers on this machine. `Site::on_hosts` runs them in containers with ssh and systemd.

mod changes;
mod clients;
mod day_two;
pub(crate) mod dead_primary;
mod debian;
mod faults;
mod handover;
mod hellos;
mod hosts;
mod interruptions;
mod judge;
mod large_data;
mod migration;
mod modules;
mod old_data;
mod order;
mod ownership;
mod refusals;
mod secrets;
mod sentinel_logins;
mod slots;
pub(crate) mod switchovers;
mod tls;
pub(crate) mod untrusted;
