//! Drift on real servers: a new server has none, every change is reported without anything else, and after reverting
//! it there is none again.

mod cli;
mod clusters;
mod docs;
mod faulty_nodes;
mod fixes;
mod fixture;
mod host_files;
mod memcached;
mod mutate;
mod observer;
mod plans;
mod replicated;
mod sent_commands;
mod sentinels;
mod settings;
mod state;
mod tls;
mod users;
