//! `apply`, `failover` and `up` on real servers, while a client writes. The tests in `hosts` use ssh and systemd.

mod changes;
mod clients;
mod day_two;
pub(crate) mod dead_primary;
mod debian;
mod faults;
mod hellos;
mod hosts;
mod interruptions;
mod judge;
mod large_data;
mod migration;
mod modules;
mod old_data;
mod order;
mod refusals;
mod slots;
mod switchovers;
mod tls;
pub(crate) mod untrusted;
