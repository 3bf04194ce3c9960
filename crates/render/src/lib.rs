//! Turns a checked model into files, and writes them to an output directory.
//!
//! Validating settings is the job of `cachewright-lint`, and installing the files that of `cachewright-deploy`.
//! Rendering fails only for custom templates, missing secrets, conflicting paths, and values that a file format cannot
//! represent.
//!
//! [`render_all`] and [`render_file`] take a [`Checked`] model and [`RenderOptions`], and return [`Artifact`]s or
//! [`RenderError`]s. [`NodeLayout`] says where the files of a node are on its host.
//!
//! ```
//! use std::path::Path;
//!
//! use cachewright_diagnostic::Diagnostics;
//! use cachewright_model::spec::{self, MemoryFiles};
//! use cachewright_model::{Checked, lower_layers};
//! use cachewright_render::{RenderOptions, render_file};
//!
//! let text = r#"
//! format = 1
//! name = "shop"
//!
//! [hosts]
//! cache-a = { address = "127.0.0.1" }
//!
//! [redis.sessions]
//! version = "7.2"
//! topology = "standalone"
//! hosts = ["cache-a"]
//! config = { hz = 20 }
//! "#;
//! // Commands get their model from `cachewright_lint::compile`, which also runs the rules.
//! let files = MemoryFiles::new(&[("shop.toml", text)]);
//! let mut diagnostics = Diagnostics::default();
//! let mut layers = spec::load(Path::new("shop.toml"), &files, &mut diagnostics);
//! let model = lower_layers(&mut layers, None, |_| (), &mut diagnostics).unwrap();
//! let model = Checked::new(model, &diagnostics).unwrap();
//!
//! let conf = render_file(&model, &RenderOptions::default(), "sessions/cache-a/redis.conf").unwrap().unwrap();
//! assert!(String::from_utf8_lossy(&conf.bytes).lines().any(|line| line == "hz 20"));
//! ```
//!
//! # Invariants
//!
//! - **Same input, same bytes.** The output depends only on the model and the secrets. No time, local host name or local
//!   path gets into a file.
//! - **All files or none.** Only [`tree`] does I/O. It stages the output and then moves it into place, and only replaces
//!   or removes files that a manifest lists.
//! - **Servers run on a working file**, a copy that `start.sh` makes and the server rewrites. See `docs/rollout.md`.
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
//! | `start_script` | the variables of `templates/start.sh`, which is a plain script |
//! | `unit`, `memcached_unit`, `sysconfig`, `sysctl` | systemd units, and the other files that a host needs |
//! | `cluster_script` | `bootstrap.sh`, which forms a new cluster |
//! | `containers` | Compose and Kubernetes, which run on the usual node files through `templates/container.sh` |
//! | `managed` | Terraform for ElastiCache, and request bodies for Redis Cloud |
//! | [`platform_commands`] | the commands that apply the output of those platforms |
//! | `clients`, `integrations` | the Python client, whose modules are listed there; monitoring and `.mcp.json` |
//! | `templates`, `artifacts`, `data` | the template engine, a spec's own templates, and what those can see |
//! | [`tree`] | the output directory |

mod artifact;
mod artifacts;
mod block;
mod bytes;
mod clients;
mod cluster_script;
mod conflicts;
mod containers;
mod data;
mod endpoint;
mod error;
#[cfg(test)]
mod host_tests;
mod integrations;
mod managed;
mod manifest;
mod memcached;
mod memcached_unit;
mod node_layout;
pub mod platform_commands;
mod renderer;
mod secret;
mod sentinel_conf;
mod sentinel_lines;
mod server_conf;
mod start_script;
mod sysconfig;
mod sysctl;
mod templates;
#[cfg(test)]
mod tests;
pub mod tree;
mod unit;
mod unit_dirs;
mod users_acl;

use cachewright_diagnostic::Diagnostics;
use cachewright_model::spec::Platform;
use cachewright_model::{Checked, Model, SecretSource};

pub use self::artifact::{Artifact, InstallPolicy};
pub use self::bytes::{Bytes, sha256_hex};
pub use self::clients::{PYTHON_DIR, local_clients};
pub(crate) use self::containers::{COMPOSE_FILE, workloads};
pub use self::containers::{image, project_name};
pub use self::data::{RECORDS, RecordDoc};
pub use self::endpoint::{client_binary, meet_address, port_setting, text_setting};
pub use self::error::RenderError;
pub use self::managed::dataset_gigabytes;
pub(crate) use self::managed::{CLOUD_DIR, terraform_variable};
pub use self::node_layout::{NodeLayout, client_files, start_stamp};
use self::renderer::Renderer;
pub use self::secret::password_hash;
pub use self::server_conf::conf_file_name;
pub use self::templates::{FILTERS, environment};
pub use self::users_acl::password_index;

/// The path of the manifest, which lists every other file.
pub const MANIFEST: &str = "manifest.json";

#[derive(Clone, Copy, Default)]
pub struct RenderOptions<'a> {
    /// With `None`, files are rendered without secrets, and `start.sh` adds them on the host.
    pub secrets: Option<&'a dyn SecretSource>,
    pub layout: Layout,
}

/// How files are arranged in the output directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Layout {
    /// `DEPLOYMENT/NODE/FILE`.
    #[default]
    Deployment,
    /// `HOST/DEPLOYMENT/NODE/FILE`. Files of a whole deployment stay at `DEPLOYMENT/FILE`.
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

/// Renders all files, including the manifest, sorted by path. On failure, returns all errors.
pub fn render_all(
    model: &Checked<Model>,
    options: &RenderOptions<'_>,
) -> Result<Vec<Artifact>, Vec<RenderError>> {
    let mut files = render_selected(model, options, |_| true)?;
    let index = files.partition_point(|file| file.path.as_str() < MANIFEST);
    files.insert(index, manifest::render(model, &files));
    Ok(files)
}

/// Renders the file with this path, if there is one. Other deployments are skipped, so their secrets are not needed.
pub fn render_file(
    model: &Checked<Model>,
    options: &RenderOptions<'_>,
    path: &str,
) -> Result<Option<Artifact>, Vec<RenderError>> {
    let files = match path.split_once('/') {
        None => render_all(model, options)?,
        Some((first, rest)) => {
            // In the host layout, the deployment comes after the host, except for files of the whole deployment.
            let second = match options.layout {
                Layout::Host => rest.split('/').next(),
                Layout::Deployment => None,
            };
            render_selected(model, options, |name| name == first || Some(name) == second)?
        }
    };
    Ok(files.into_iter().find(|file| file.path == path))
}

/// `is_selected` filters deployments and Sentinel sets by their directory.
fn render_selected<'a>(
    model: &'a Model,
    options: &RenderOptions<'a>,
    is_selected: impl Fn(&str) -> bool,
) -> Result<Vec<Artifact>, Vec<RenderError>> {
    let mut renderer = Renderer::new(model, options)?;
    let servers = model.servers().filter(|deployment| is_selected(&deployment.name));
    for deployment in servers.filter(|deployment| deployment.managed.is_none()) {
        renderer.set_platform(deployment.platform());
        server_conf::emit(&mut renderer, deployment);
        users_acl::emit(&mut renderer, deployment);
        if deployment.platform() == Platform::Hosts {
            cluster_script::emit(&mut renderer, deployment);
            unit::emit(&mut renderer, deployment);
        }
    }
    for set in model.sentinel_sets().filter(|set| is_selected(&set.dir_name())) {
        renderer.set_platform(set.platform());
        sentinel_conf::emit(&mut renderer, set);
        users_acl::emit(&mut renderer, set);
        if set.platform() == Platform::Hosts {
            unit::emit(&mut renderer, set);
        }
    }
    renderer.set_platform(Platform::Hosts);
    for deployment in model.memcached().filter(|deployment| is_selected(&deployment.name)) {
        memcached::emit(&mut renderer, deployment);
    }
    sysctl::SysctlFiles::new(model).emit(&mut renderer, &is_selected);
    // This reads the node files that are rendered above, for their checksums and secrets.
    containers::emit(&mut renderer, &is_selected);
    managed::emit(&mut renderer);
    clients::emit(&mut renderer);
    integrations::emit(&mut renderer);
    artifacts::emit(&mut renderer, &is_selected);
    renderer.finish()
}

/// Finds syntax errors, forbidden features and unused files in custom templates, without rendering them.
pub fn check_templates(model: &Model) -> Diagnostics {
    templates::check(model)
}
