//! Drift on real servers: a new server has none, every change is reported without anything else, and after reverting
//! it there is none again.

mod allowed;
mod cli;
mod clusters;
mod copies;
mod docs;
mod fixes;
mod memcached;
mod mutate;
mod neighbours;
mod observed;
mod observer;
mod plans;
mod replicated;
mod sentinels;
mod settings;
mod state;
mod tls;
mod users;
