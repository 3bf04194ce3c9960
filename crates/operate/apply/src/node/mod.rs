//! A declared node on its host: its files, its unit, its secrets, and what the host must provide. Nothing here knows
//! the fleet, or connects to a server.
//!
//! `start.sh` runs before each start of the unit. The files involved:
//!
//! - The *rendered files* come from the spec, and are installed in the install directory.
//! - The *working file* is the copy of the configuration that `start.sh` makes, and that the server runs on and
//!   rewrites. So it also records the role of the server.
//! - A *seed* is a working file that we write before the first start, to give the server its role.
//! - The *stamp* of a unit identifies what its process was started with.

pub(crate) mod acl;
mod backup_units;
mod certificates;
mod check;
pub(crate) mod data_dir;
mod inspect;
mod install;
pub(crate) mod migration_note;
mod old_engine;
pub(crate) mod previous_files;
pub(crate) mod secret_history;
pub(crate) mod secrets;
pub(crate) mod secrets_file;
pub(crate) mod uninstall;
mod warnings;
pub(crate) mod working_file;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, PoisonError};

use cachewright_change::compatibility::Obstacle;
use cachewright_change::running::DriftContext;
use cachewright_change::running::certificate::HostCertificates;
use cachewright_change::{Action, Change, Subject};
use cachewright_model::spec::SecretRef;
use cachewright_model::{AnyNode, Model, Service};
use cachewright_plan::{ObservedNode, OnHost};
use cachewright_render::{Artifact, NodeLayout, scripts, start_stamp};
use cachewright_servers::catalog::Release;
use cachewright_servers::names::CLUSTER_CONFIG_FILE;

use self::certificates::NodeCertificates;
pub use self::inspect::parse_version;
use self::secrets::NodeSecrets;
use self::working_file::Transport;
use crate::host::{Host, HostFile};

const PRIVATE_MODE: u32 = 0o600;

/// A node of the spec, with its rendered files and what this run has learned about it.
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub(crate) struct DeclaredNode<'m> {
    pub(crate) node: AnyNode<'m>,
    pub(crate) is_selected: bool,
    /// See [`Fleet::leave_out`](crate::Fleet::leave_out).
    pub(crate) is_absent: bool,
    /// Whether `--restart` selects the node, and the request has not been recorded on its host yet.
    pub(crate) has_unsaved_restart_request: bool,
    /// Whether this run has kept a snapshot of its data.
    pub(crate) has_snapshot: AtomicBool,
    /// Whether this run has found its keys equal to its primary's.
    pub(crate) is_verified: AtomicBool,
    /// The updates that its running server has refused in this run, and that are left to its restart.
    pub(crate) refused: Mutex<Vec<Subject>>,
    /// See [`ObservedNode::obstacles`](cachewright_plan::ObservedNode::obstacles).
    pub(crate) obstacles: Result<Vec<Obstacle>, String>,
    /// A line for each warning of `check` about it.
    pub(crate) warnings: String,
    pub(crate) layout: NodeLayout,
    /// Its rendered files and its scripts, by name.
    pub(crate) files: BTreeMap<String, Artifact>,
    /// `None` without ssh, or if the node is not selected and its host is unreachable.
    pub(crate) host: Option<Arc<dyn Host>>,
    pub(crate) secrets: NodeSecrets,
    /// The version of its program, or why that is unknown.
    binary: Option<Result<Release, String>>,
    /// The path of the server binary, with symbolic links resolved. Empty if unknown.
    program_file: String,
    pub(crate) certificates: NodeCertificates,
    /// Whether its unit was not running when the run began, so that a server on its port is not ours.
    pub(crate) may_be_foreign: bool,
    /// Whether its unit was enabled then, which it only is once no other unit has the port.
    pub(crate) owns_port: bool,
    /// See [`Member::other_spec`](cachewright_plan::Member::other_spec).
    pub(crate) other_spec: Option<String>,
    /// How to connect to the old unit of ours that ran on its port when the run began.
    pub(crate) inherited_transport: Option<Transport>,
    /// The data directory of an old unit on its port, if the spec has another one.
    pub(crate) inherited_data_dir: Option<String>,
    /// Whether the new files have already passed the check for a restart that was then postponed. The check is not
    /// repeated, because on a slow host it would make the next observation too old as well.
    pub(crate) is_restart_postponed: AtomicBool,
    /// The stamp that the unit has if it was started with the current spec.
    stamp: String,
}

impl<'m> DeclaredNode<'m> {
    pub(crate) fn new(model: &Model, node: AnyNode<'m>, is_selected: bool, rendered: &[Artifact]) -> Self {
        let dir = format!("{}/", node.name());
        let own_files =
            rendered.iter().filter_map(|file| Some((file.path.strip_prefix(&dir)?.to_owned(), file.clone())));
        let scripts =
            scripts::of_node(model, &node).into_iter().map(|script| (script.file_name(), script.artifact()));
        let files = own_files.chain(scripts).collect();
        let secrets = NodeSecrets::new(model, &node, &files);
        let layout = NodeLayout::new(model, &node);
        DeclaredNode {
            node,
            is_selected,
            is_absent: false,
            has_unsaved_restart_request: false,
            has_snapshot: AtomicBool::new(false),
            is_verified: AtomicBool::new(false),
            refused: Mutex::default(),
            obstacles: Ok(Vec::new()),
            warnings: String::new(),
            layout,
            files,
            host: None,
            secrets,
            binary: None,
            program_file: String::new(),
            certificates: NodeCertificates::default(),
            may_be_foreign: false,
            owns_port: false,
            other_spec: None,
            inherited_transport: None,
            inherited_data_dir: None,
            is_restart_postponed: AtomicBool::new(false),
            stamp: start_stamp(model, &node),
        }
    }

    pub(crate) fn service(&self) -> &'m Service {
        self.node.service()
    }

    pub(crate) fn is_on(&self, host: &Arc<dyn Host>) -> bool {
        self.host.as_ref().is_some_and(|own| Arc::ptr_eq(own, host))
    }

    /// Whether `server` is the observation of this node.
    pub(crate) fn is_observed_as(&self, server: &ObservedNode<'_>) -> bool {
        server.node.is_some_and(|node| node.name() == self.node.name())
    }

    pub(crate) fn drift_context<'a>(&'a self, on_host: Option<&'a OnHost>) -> DriftContext<'a> {
        DriftContext {
            secrets: &self.secrets,
            certificates: on_host.map(|host| HostCertificates {
                on_disk: &self.certificates.on_disk,
                loaded: host.loaded_certificates.as_ref(),
            }),
            now: time::OffsetDateTime::now_utc(),
        }
    }

    pub(crate) fn secret_references(&self) -> BTreeSet<&SecretRef> {
        self.files.values().flat_map(|file| &file.secrets).map(|slot| &slot.reference).collect()
    }

    /// The spec's `cluster-config-file`: an absolute path, or one in the data directory.
    pub(crate) fn cluster_file(&self) -> &str {
        self.node.directives().and_then(|config| config.text(CLUSTER_CONFIG_FILE)).unwrap_or("nodes.conf")
    }

    /// The path of one of our own files, such as the working file.
    pub(crate) fn data_file(&self, name: &str) -> Option<String> {
        self.layout.work_dir.as_ref().map(|dir| format!("{dir}/{name}"))
    }

    /// Reads a file on the node's host. `None` if that fails for any reason.
    pub(crate) fn read(&self, path: &str) -> Option<Vec<u8>> {
        self.host.as_ref()?.read(self.service(), &[path]).ok()?.pop()?
    }

    /// The node's rendered files, with their paths in `dir`.
    fn files_in(&self, dir: &str) -> impl Iterator<Item = HostFile> {
        self.files.iter().map(move |(name, file)| HostFile {
            path: format!("{dir}/{name}"),
            mode: file.mode,
            bytes: file.bytes.to_vec(),
        })
    }

    /// Makes the next plan restart the server for what it has refused.
    pub(crate) fn leave_refused_to_restart(&self, changes: &mut [Change]) {
        let refused = self.refused.lock().unwrap_or_else(PoisonError::into_inner);
        for change in changes.iter_mut().filter(|change| refused.contains(&change.subject)) {
            if let Some(action @ Action::Commands(_)) = &mut change.action {
                *action = Action::Restart;
            }
        }
    }
}
