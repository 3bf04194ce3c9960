//! The [`Renderer`], to which every module and platform adds its files and errors during one rendering.

use std::collections::BTreeMap;

use cachewright_diagnostic::Span;
use cachewright_model::spec::Platform;
use cachewright_model::{Checked, Deployment, Model, NodeId, NodeKind};
use serde::Serialize;

use super::artifact::{Artifact, InstallPolicy, PRIVATE_MODE, SecretSlot, WORLD_READABLE_MODE};
use super::bytes::Bytes;
use super::error::{RenderError, RenderErrorKind};
use super::scripts::Script;
use super::secret::SecretResolver;
use super::templates::{BuiltInTemplates, CustomRenderer, Template};
use super::{
    Layout, RenderOptions, artifacts, clients, conflicts, integrations, memcached, proxy, sentinel_conf,
    server_conf, users_acl,
};

const GIT_ATTRIBUTES: &str = include_str!("../../../../templates/gitattributes");

/// Collects the output while the files of a model are rendered.
pub struct Renderer<'a> {
    pub model: &'a Model,
    pub(super) templates: BuiltInTemplates,
    pub(super) custom_templates: CustomRenderer<'a>,
    /// The resolver for the current platform. It has no source where files must not contain secrets.
    pub(super) secret_resolver: SecretResolver<'a>,
    /// The resolver for files on hosts.
    host_secret_resolver: SecretResolver<'a>,
    /// The platform of the deployment that is being rendered.
    platform: Platform,
    files: Vec<Artifact>,
    /// The scripts that any node needs, by name.
    scripts: BTreeMap<&'static str, Script>,
    /// `None` unless the host layout is used.
    hosts: Option<NodeHosts<'a>>,
    errors: Vec<RenderError>,
    /// The paths of declared artifacts, and where each is declared.
    custom_paths: Vec<(String, Span)>,
}

/// The host of each node, by deployment directory and node. Only used for the host layout.
#[derive(Debug)]
struct NodeHosts<'a>(BTreeMap<(String, &'a NodeId), &'a str>);

/// The parts of a file's output path.
#[derive(Debug, Clone, Copy)]
pub struct FileLocation<'a> {
    /// The directory of the deployment or sentinel set.
    pub dir: &'a str,
    /// The node, for files of one node.
    pub node: Option<&'a NodeId>,
    pub file: &'a str,
}

impl<'a> Renderer<'a> {
    /// `templates` are the built-in templates of the platforms, for [`Self::render_template`].
    pub fn new(
        model: &'a Checked<Model>,
        options: &RenderOptions<'a>,
        templates: &[Template],
    ) -> Result<Self, Vec<RenderError>> {
        let failed = |kind| {
            vec![RenderError { artifact: "*".to_owned(), deployment: String::new(), node: None, kind }]
        };
        Ok(Renderer {
            model,
            templates: BuiltInTemplates::new(templates).map_err(failed)?,
            custom_templates: CustomRenderer::new(&model.templates.dir).map_err(failed)?,
            secret_resolver: SecretResolver(options.secrets),
            host_secret_resolver: SecretResolver(options.secrets),
            platform: Platform::default(),
            files: Vec::new(),
            scripts: BTreeMap::new(),
            hosts: (options.layout == Layout::Host).then(|| NodeHosts::new(model)),
            custom_paths: Vec::new(),
            errors: Vec::new(),
        })
    }

    /// Adds the files of a deployment's nodes that every platform needs, such as redis.conf and users.acl.
    pub fn add_node_files(&mut self, deployment: &'a Deployment) {
        self.set_platform(deployment.platform());
        match deployment.kind {
            NodeKind::Server => {
                server_conf::emit(self, deployment);
                users_acl::emit(self, deployment);
                proxy::emit(self, deployment);
            }
            NodeKind::Sentinel => {
                sentinel_conf::emit(self, deployment);
                users_acl::emit(self, deployment);
            }
            NodeKind::Memcached => memcached::emit(self, deployment),
        }
        self.set_platform(Platform::default());
    }

    /// Adds clients, integrations and the spec's own artifacts. `is_selected` filters deployments by their directory.
    pub fn add_other_files(&mut self, is_selected: impl Fn(&str) -> bool) {
        self.add_global(".gitattributes", WORLD_READABLE_MODE, GIT_ATTRIBUTES);
        clients::emit(self);
        integrations::emit(self);
        artifacts::emit(self, is_selected);
    }

    /// Renders a built-in template. An error is a bug.
    pub fn render_template(&self, name: &str, data: impl Serialize) -> Result<String, RenderErrorKind> {
        self.templates.render(name, data)
    }

    /// Sets the platform of the following files. Only those for hosts may contain secrets.
    fn set_platform(&mut self, platform: Platform) {
        self.platform = platform;
        self.secret_resolver =
            if platform.has_hosts() { self.host_secret_resolver } else { SecretResolver(None) };
    }

    /// The files so far, in the order in which they were added.
    pub fn files(&self) -> &[Artifact] {
        &self.files
    }

    /// The path of a file below the output directory.
    pub(super) fn path(&self, location: FileLocation<'_>) -> String {
        let FileLocation { dir, file, .. } = location;
        match (self.host(location), location.node) {
            (Some(host), Some(node)) => [host, dir, &node.0, file].join("/"),
            (None, Some(node)) => [dir, &node.0, file].join("/"),
            (_, None) => [dir, file].join("/"),
        }
    }

    /// `None` unless the host layout is used.
    fn host(&self, location: FileLocation<'_>) -> Option<&'a str> {
        self.hosts.as_ref()?.get(location.dir, location.node?)
    }

    /// Adds a file. If it contains a secret, it gets mode 0600 instead of `mode`.
    pub fn add(
        &mut self,
        location: FileLocation<'_>,
        install: InstallPolicy,
        mode: u32,
        bytes: impl Into<Bytes>,
        secrets: Vec<SecretSlot>,
    ) {
        let names = [Some(location.dir), location.node.map(|node| node.0.as_str()), self.host(location)];
        for name in names.into_iter().flatten() {
            if !is_safe_name(name) {
                return self.add_error(location, RenderErrorKind::UnsafeName { name: name.to_owned() });
            }
        }
        let mode = if secrets.iter().any(|slot| slot.filled) {
            PRIVATE_MODE
        } else if self.platform.has_containers() {
            // The user of a container is in none of the host's groups.
            WORLD_READABLE_MODE
        } else {
            mode
        };
        self.files.push(Artifact {
            path: self.path(location),
            bytes: bytes.into(),
            install,
            mode,
            deployment: location.dir.to_owned(),
            node: location.node.cloned(),
            secrets,
        });
    }

    /// Adds the scripts that read the file at `location`. In the host layout they go beside it, so that the directory of
    /// a host is complete. Otherwise the output has each script once.
    pub fn add_scripts(&mut self, location: FileLocation<'_>, scripts: impl IntoIterator<Item = Script>) {
        for script in scripts {
            if self.host(location).is_some() {
                let Artifact { install, mode, bytes, .. } = script.artifact();
                self.add(
                    FileLocation { file: &script.file_name(), ..location },
                    install,
                    mode,
                    bytes,
                    Vec::new(),
                );
            } else {
                self.scripts.insert(script.name, script);
            }
        }
    }

    /// Adds a file that belongs to no deployment.
    pub fn add_global(&mut self, path: &str, mode: u32, bytes: impl Into<Bytes>) {
        self.files.push(Artifact {
            path: path.to_owned(),
            bytes: bytes.into(),
            install: InstallPolicy::Replace,
            mode,
            deployment: String::new(),
            node: None,
            secrets: Vec::new(),
        });
    }

    /// Like [`Self::add_global`], but for the result of a template.
    pub fn try_add_global(&mut self, path: &str, mode: u32, rendered: Result<String, RenderErrorKind>) {
        match rendered {
            Ok(text) => self.add_global(path, mode, text),
            Err(kind) => self.add_global_error(path, kind),
        }
    }

    pub(super) fn add_global_error(&mut self, path: &str, kind: RenderErrorKind) {
        self.errors.push(RenderError {
            artifact: path.to_owned(),
            deployment: String::new(),
            node: None,
            kind,
        });
    }

    /// Records where the spec declares a path, for reporting conflicts.
    pub(super) fn record_custom_path(&mut self, path: String, span: Span) {
        self.custom_paths.push((path, span));
    }

    /// Records that a file cannot be rendered. Rendering goes on, so that one run reports all errors.
    pub fn add_error(&mut self, location: FileLocation<'_>, kind: RenderErrorKind) {
        self.errors.push(RenderError {
            artifact: self.path(location),
            deployment: location.dir.to_owned(),
            node: location.node.cloned(),
            kind,
        });
    }

    /// Adds an error in a file that every node of a deployment has, once.
    pub(super) fn add_error_for_all_nodes(&mut self, location: FileLocation<'_>, kind: RenderErrorKind) {
        self.errors.push(RenderError {
            artifact: match self.hosts {
                Some(_) => format!("*/{}/*/{}", location.dir, location.file),
                None => format!("{}/*/{}", location.dir, location.file),
            },
            deployment: location.dir.to_owned(),
            node: None,
            kind,
        });
    }

    /// Returns the files sorted by path, or all errors.
    pub fn finish(mut self) -> Result<Vec<Artifact>, Vec<RenderError>> {
        self.files.extend(self.scripts.values().map(|script| script.artifact()));
        self.files.sort_by(|a, b| a.path.cmp(&b.path));
        // Empty unless the host layout is used.
        let host_dirs = self.hosts.iter().flat_map(|hosts| hosts.0.values().copied()).collect();
        self.errors.extend(conflicts::find(&self.files, &self.custom_paths, &host_dirs));
        if self.errors.is_empty() { Ok(self.files) } else { Err(self.errors) }
    }
}

impl<'a> NodeHosts<'a> {
    fn new(model: &'a Model) -> Self {
        let mut hosts = BTreeMap::new();
        for deployment in &model.deployments {
            let dir = deployment.dir_name();
            for node in &deployment.nodes {
                let host = model.host(node.host);
                if host.platform.has_hosts() {
                    hosts.insert((dir.clone(), &node.id), host.name.value.as_str());
                }
            }
        }
        NodeHosts(hosts)
    }

    fn get(&self, dir: &str, node: &NodeId) -> Option<&'a str> {
        self.0.get(&(dir.to_owned(), node)).copied()
    }
}

/// Whether a name is a single, visible path component on any file system.
fn is_safe_name(name: &str) -> bool {
    !name.is_empty()
        && !name.starts_with('.')
        && !name.contains(|c: char| c.is_control() || matches!(c, '/' | '\\' | ':'))
}
