//! Turns a checked model into files. The output depends only on the model and the secrets, and only [`tree`] does I/O.
//!
//! Validating settings is the job of `check`. Rendering fails only for custom templates, missing secrets, conflicting
//! paths, and values that a file format cannot represent.

mod artifact;
mod artifacts;
mod block;
mod bootstrap;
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
mod replicas_script;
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
pub use self::bootstrap::client_binary;
pub use self::bytes::{Bytes, sha256_hex};
pub use self::clients::{PYTHON_DIR, local_clients};
pub(crate) use self::containers::{COMPOSE_FILE, workloads};
pub use self::containers::{image, project_name};
pub use self::data::{RECORDS, RecordDoc};
pub use self::endpoint::{meet_address, port_setting, text_setting};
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
            let second = rest.split('/').next().filter(|_| options.layout == Layout::Host);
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
    let servers = model.deployments.iter().filter(|deployment| is_selected(&deployment.name));
    for deployment in servers.filter(|deployment| deployment.managed.is_none()) {
        renderer.set_platform(deployment.platform());
        server_conf::emit(&mut renderer, deployment);
        users_acl::emit(&mut renderer, deployment);
        if deployment.platform() == Platform::Hosts {
            bootstrap::emit(&mut renderer, deployment);
            unit::emit(&mut renderer, deployment);
        }
    }
    for set in model.sentinels.iter().filter(|set| is_selected(&sentinel_conf::dir_name(set))) {
        renderer.set_platform(set.platform());
        sentinel_conf::emit(&mut renderer, set);
        users_acl::emit_sentinels(&mut renderer, set);
        if set.platform() == Platform::Hosts {
            unit::emit_sentinels(&mut renderer, set);
        }
    }
    renderer.set_platform(Platform::Hosts);
    for deployment in model.memcached.iter().filter(|deployment| is_selected(&deployment.name)) {
        memcached::emit(&mut renderer, deployment);
    }
    sysctl::SysctlFiles::new(model).emit(&mut renderer, &is_selected);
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
