//! Finds what differs from a spec, plans the steps that fix it, and carries them out. This is the work behind
//! `diff`, `upgrade`, `drift`, `plan`, `apply`, `failover` and `up`.
//!
//! The clients for running servers are in `cachewright-live`, and the files come from `cachewright-render`.
//! Reports are returned as text; only the binary prints.
//!
//! # From configurations to changes
//!
//! A [`ServerConfig`](cachewright_model::ServerConfig) has the settings, users and modules of one server, from a
//! spec, a file, a running server or a managed service. [`compare`](cachewright_model::compare) finds how two of
//! them differ, and `change/config.rs` turns that into [`Change`](change::Change)s, for every command:
//!
//! - [`drift`] compares each running server with its node in the model.
//! - [`diff`] compares each server before and after an edit, and adds what changes around it.
//!
//! A change can have a [`Hazard`](change::Hazard), which is the same on every platform, and an
//! [`Action`](change::Action), which is its cost there: commands for the running server, a restart, or a manual
//! step. `change/group/` compares what servers share: which is the primary, which shard has which slots, what each
//! sentinel monitors. `change/managed.rs` adds the properties of a cache on a managed service.
//!
//! # From changes to steps
//!
//! [`plan::plan`] is a pure function from what is known about the servers of each deployment to
//! [`Step`](plan::Step)s. `plan/observed/` builds its input from real servers, for `apply` and `drift`.
//! `plan/predicted.rs` builds it from two specs, for `diff` and `upgrade`. `Phase` in `plan/step.rs` orders
//! the steps across deployments.
//!
//! An [`apply::Run`] takes only the first step, observes again, and plans again. So there is no state file,
//! and a run after an interruption is an ordinary run. The later steps that it shows come from a simulation
//! of the earlier ones. Only [`apply`] carries out steps, and it never chooses one.
//!
//! [`Host`](apply::host::Host) has two implementations: `apply/host/ssh.rs` with systemd, and
//! `apply/host/process.rs` for `up`, which runs the commands of the same rendered units. [`local`] turns a
//! spec into one for this machine. [`output`] shows what `render` changes in its output directory.
//!
//! # Where to change what
//!
//! - A kind of change: `Subject` in `change/types.rs`, and where it is found: `change/settings.rs`,
//!   `change/users/`, `change/group/` or `diff/`. Its rule is in `change/rules.rs`.
//! - Which changes are risky: `change/hazards/`. Which need a restart: `change/cost.rs`. Their words in
//!   reports: `change/wording.rs`. Their layout and their JSON, for all commands: `report/`.
//! - What an edit costs on a platform: `diff/platforms.rs`, or `cost` in `change/managed.rs`.
//! - A step: `Operation` in `plan/step.rs`, when it is due in a sibling file, what it does in
//!   `apply/execute.rs`, and its text in `plan/report.rs`.
//!
//! # Example
//!
//! The steps for an edit of a spec, without any server:
//!
//! ```
//! use cachewright_deploy::diff::{diff, sides::RenderedSpec};
//! use cachewright_deploy::plan;
//! use cachewright_compile::example::compile_example;
//!
//! let before = r#"
//!     format = 1
//!     name = "shop"
//!     hosts.a.address = "127.0.0.1"
//!
//!     [redis.cache]
//!     version = "7.2"
//!     topology = "standalone"
//!     hosts = ["a"]
//!     config.maxmemory = "1gb"
//! "#;
//! let after = before.replace("1gb", "2gb");
//! let render = |spec: &str| RenderedSpec::new(compile_example(spec, &[]));
//! let (Ok(old), Ok(new)) = (render(before), render(&after)) else { panic!("invalid spec") };
//!
//! let changes = diff(old.as_diff_side(), new.as_diff_side());
//! let steps = plan::for_diff(&old.model, &new.model, &changes);
//! let lines: Vec<String> = steps.iter().map(plan::report::describe).collect();
//! assert_eq!(lines, ["install files for a", "set maxmemory to 2gb on a"]);
//! ```

pub mod apply;
pub mod change;
pub mod diff;
pub mod drift;
pub mod local;
pub mod output;
pub mod plan;
mod report;
mod upgrade;
