//! Turns a checked model into files, and writes them to an output directory.
//!
//! Validating settings is the job of `cachewright-lint`, and installing the files that of `cachewright-apply`.
//! Rendering fails only for custom templates, missing secrets, conflicting paths, and values that a file format cannot
//! represent.
//!
//! A [`Renderer`] takes a [`Checked`](cachewright_model::Checked) model and [`RenderOptions`], and collects [`Artifact`]s
//! or [`RenderError`]s. It renders the files that are the same on every platform. `cachewright-platforms` adds the others,
//! and has `render_all`. [`NodeLayout`] says where the files of a node are on its host.
//!
//! # Invariants
//!
//! - **Same input, same bytes.** The output depends only on the model and the secrets. No time, local host name or local
//!   path gets into a file.
//! - **All files or none.** Only [`output_dir`] does I/O. It stages the output and then moves it into place, and only replaces
//!   or removes files that a manifest lists.
//! - **A file runs as declared, or refuses to start.** See `incomplete`.
//! - **Servers run on a working file**, a copy that `start.sh` makes and the server rewrites. See `docs/reboots.md`. Plain
//!   files have no `start.sh`, so they contain the users and the first role themselves.
//! - **Secrets are references**, unless [`RenderOptions::secrets`] has a source. Even then, only files for hosts get
//!   their values. See `docs/secrets.md`.
//!
//! # Modules
//!
//! The text of the files is in `templates/`, at the root of the repository. The modules provide the data for it.
//!
//! | module | contains |
//! |---|---|
//! | `renderer`, `artifact`, `conflicts`, `manifest` | collects the files and errors of one run, and lists the files |
//! | `server_conf`, `sentinel_conf`, `users_acl`, `memcached` | the configuration of the servers |
//! | [`proxy`] | haproxy.cfg |
//! | [`scripts`], `start_script` | the plain scripts in `templates/scripts/`, which of them a node needs, and their variables |
//! | `node_layout`, `node_dirs`, `unit_dirs`, `backup_units` | where the files of a node are, and which directories it needs |
//! | `clients`, `integrations` | the Python client, whose modules are listed there; monitoring and `.mcp.json` |
//! | `templates`, `artifacts`, `data` | the template engine, a spec's own templates, and what those can see |
//! | [`output_dir`] | the output directory |

mod artifact;
mod artifacts;
mod backup_units;
mod block;
mod bytes;
mod clients;
mod conflicts;
mod data;
mod endpoint;
mod error;
pub mod handover;
mod incomplete;
mod integrations;
mod manifest;
pub mod memcached;
mod node_dirs;
mod node_layout;
pub mod output_dir;
pub mod proxy;
mod renderer;
pub mod scripts;
mod secret;
mod sentinel_conf;
mod sentinel_lines;
mod server_conf;
pub mod start_script;
mod templates;
mod unit_dirs;
mod users_acl;

use cachewright_diagnostic::Diagnostics;
use cachewright_model::{Model, SecretSource};

pub use self::artifact::{
    Artifact, InstallPolicy, SCRIPT_MODE, SecretLocation, SecretSlot, WORLD_READABLE_MODE,
};
pub use self::backup_units::BackupUnits;
pub use self::bytes::{Bytes, sha256_hex};
pub use self::clients::{PYTHON_DIR, URLS_FILE, local_clients};
pub use self::data::{RECORDS, RecordDoc};
pub use self::endpoint::{
    client_binary, meet_address, port_setting, replica_address, text_setting, uses_tls,
};
pub use self::error::{RenderError, RenderErrorKind};
pub use self::incomplete::START_GUARD;
pub use self::manifest::render_manifest;
pub use self::node_dirs::{backup_dirs, node_dirs, required_dirs, secrets};
pub use self::node_layout::{
    CertificateRole, NodeLayout, certificate_dirs, certificate_paths, client_files, has_certificates,
    number_setting, required_files, service_type, start_stamp,
};
pub use self::renderer::{FileLocation, Renderer};
pub use self::server_conf::conf_file_name;
pub use self::templates::{FILTERS, Template, environment, untrusted_environment};
pub use self::unit_dirs::{UnitDirs, normalize};
pub use self::users_acl::password_index;

/// The path of the manifest, which lists every other file.
pub const MANIFEST: &str = "manifest.json";

/// The choices of the `render` command that affect the files.
#[derive(Clone, Copy, Default)]
pub struct RenderOptions<'a> {
    /// With `None`, files are rendered without secrets. `start.sh` or the user's own tool adds them.
    pub secrets: Option<&'a dyn SecretSource>,
    pub layout: Layout,
}

/// How files are arranged in the output directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Layout {
    /// `DEPLOYMENT/NODE/FILE`.
    #[default]
    Deployment,
    /// `HOST/DEPLOYMENT/NODE/FILE`, with the scripts of each node beside its files. Files of a whole deployment stay at `DEPLOYMENT/FILE`.
    Host,
}

impl std::fmt::Debug for RenderOptions<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RenderOptions")
            .field("secrets", &self.secrets.is_some())
            .field("layout", &self.layout)
            .finish()
    }
}

/// Finds syntax errors, forbidden features and unused files in custom templates, without rendering them.
/// `platform_templates` are the built-in templates of all platforms, which a custom one cannot replace.
pub fn check_templates(model: &Model, platform_templates: &[Template]) -> Diagnostics {
    templates::check(model, platform_templates)
}
