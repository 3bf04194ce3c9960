//! Drift on real servers: a freshly started server has none, each change is reported as exactly that difference, and
//! reverting the change removes it.

mod certificates;
mod cli;
mod clusters;
mod faulty_nodes;
mod fixes;
mod fixture;
mod memcached;
mod mutate;
mod observer;
mod pasted;
mod plans;
mod replicated;
mod sent_commands;
mod sentinels;
mod settings;
mod state;
mod tls;
mod users;
