//! Finds the lines that are about a server without saying `redis`: those that use its own names, such as a Service in
//! another directory, an overlay that patches it, or a container that mounts its volume.
//!
//! Such lines are *attached* to the server. They are found by heuristics on words, and the files are not interpreted.
//! [`Names::of_stack`] collects the names, and [`Names::blocks`] searches a file for them.
//!
//! - A *home* is a file that declares one of the servers, or the output directory that has them.
//! - A `line` or a `root` is an index into the lines of an [`Outline`]. A root is the top of a resource or of another block.
//! - A line's `path` is its dotted key, such as `Service/cache.spec.selector` or `services.cache.image`.
//! - A line without text represents a whole item of a list.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use cachewright_files::ConfinedReader;
use cachewright_model::runtime::DEFAULT_PORTS;

use super::outline::{Line, Outline};
use crate::format::{extension, file_name};
use crate::unsupported::names_server;
use crate::{Stack, normalize};

/// Resources that lead to a workload, or decide who may reach it.
const ROUTING_KINDS: [&str; 6] =
    ["CiliumNetworkPolicy", "IngressRouteTCP", "NetworkPolicy", "Service", "TCPRoute", "TLSRoute"];
const SCALING_KINDS: [&str; 3] = ["HorizontalPodAutoscaler", "ScaledObject", "VerticalPodAutoscaler"];
const WORKLOAD_KINDS: [&str; 4] = ["DaemonSet", "Deployment", "HelmRelease", "StatefulSet"];
/// With these, another container shares the network, the name or the files of a service.
const SHARING_KEYS: [&str; 4] = ["aliases", "network_mode", "pid", "volumes_from"];
/// The keys of a kustomization that affect all of its resources.
const OVERLAY_KEYS: [&str; 4] = ["components", "namePrefix", "nameSuffix", "namespace"];
const VOLUME_NAME: &str = "volumeName";
const MAX_OVERLAY_DEPTH: usize = 4;

/// The names by which other files can refer to the servers of one environment.
#[derive(Default)]
pub(super) struct Names {
    /// Where the servers are declared.
    homes: BTreeSet<PathBuf>,
    /// All files that the environment was read from.
    sources: BTreeSet<PathBuf>,
    /// The names of the Compose services and Kubernetes workloads, and of the Services that lead to them.
    servers: BTreeSet<String>,
    /// The namespaces that the servers' resources declare.
    namespaces: BTreeSet<String>,
    /// The volumes and claims that hold the servers' data.
    volumes: BTreeSet<String>,
    /// Every word of the servers' declarations, which includes the names of their networks, `ConfigMap`s and Secrets.
    words: BTreeSet<String>,
    /// Whether a chart or an operator runs the servers. In that case, no reader has read their Secrets.
    has_values: bool,
}

impl Names {
    /// Collects the names from the declarations of the servers, and from their Services and mounts.
    pub(super) fn of_stack(stack: &Stack) -> Self {
        let sources = stack.sources.iter().map(|source| normalize(source.name.as_ref())).collect();
        let mut names = Names { sources, ..Names::default() };
        let declarations: BTreeSet<_> =
            stack.servers.iter().map(|server| stack.sources.resolve(server.declaration.span)).collect();
        for span in declarations {
            let source = stack.sources.get(span.source);
            names.homes.insert(normalize(source.name.as_ref()));
            let outline = Outline::new(&source.text);
            let Some(line) = outline.line_at(span.range().start) else { continue };
            // In a manifest, the declaration is the whole resource. Elsewhere it is the block of that line, such as a service.
            let block = if outline.kind_of(line).is_some() { outline.root(line) } else { line };
            names.words.extend(outline.words(block).map(str::to_owned));
            names.namespaces.extend(outline.metadata(block, "namespace").map(str::to_owned));
        }
        names.has_values = stack
            .servers
            .iter()
            .any(|server| server.runtime.as_ref().is_some_and(|runtime| runtime.values.is_some()));

        for server in &stack.servers {
            // A sidecar has a path such as `shop/redis`. Its workload is named after the application, so those names do not
            // refer to the server.
            let has_own_name = server.is_named_container() && server.path().iter().count() == 1;
            if !has_own_name {
                continue;
            }
            names.servers.insert(server.path().to_string_lossy().into_owned());
            let Some(runtime) = &server.runtime else { continue };
            names.servers.extend(runtime.services.iter().flat_map(|service| service.names.iter().cloned()));
            for mount in &runtime.mounts {
                // Data volumes only. Those from a claim template are matched by the workload's name: see `is_own_claim`.
                if !mount.is_read_only && !mount.is_single_file && mount.claim.is_none() {
                    names.volumes.extend(mount.source.first().map(|name| name.as_str().to_owned()));
                }
            }
        }
        // Most selectors have these words, so a server with such a name would match them all.
        names.servers.retain(|name| !["app", "name"].contains(&name.as_str()));
        names.add_bound_volumes(stack);
        names
    }

    /// The names for an output directory of `render`, which labels its pods with `cachewright`.
    pub(super) fn of_output(dir: &Path) -> Self {
        let words = ["Deployment", "StatefulSet"].map(str::to_owned).into();
        Names {
            homes: [normalize(dir)].into(),
            servers: ["cachewright".to_owned()].into(),
            words,
            ..Names::default()
        }
    }

    /// The first line of each block of a file that refers to the servers. There are three kinds of file: a kustomization,
    /// Kubernetes resources, and other YAML such as a Compose file.
    pub(super) fn blocks(&self, file: &Path, outline: &Outline<'_>, reader: &ConfinedReader) -> Vec<usize> {
        let lines = 0..outline.lines.len();
        let dir = file.parent().unwrap_or(file);
        if file_name(file).starts_with("kustomization.") {
            if !self.is_included_by(dir, outline, reader, MAX_OVERLAY_DEPTH) {
                return Vec::new();
            }
            return lines.filter(|line| self.is_overlay_line(dir, outline, *line, reader)).collect();
        }

        let is_in_project = self.has_home_beside(file) || self.sources.contains(file);
        lines
            .filter(|&line| match outline.kind_of(line) {
                Some(kind) if outline.root(line) == line => {
                    self.is_attached_resource(kind, file, outline, line)
                }
                Some(kind) => self.is_attached_line(kind, file, outline, line),
                None => is_in_project && self.is_attached_in_project(outline, line),
            })
            .collect()
    }

    /// Whether a server that is declared in this directory has the variable in its declaration.
    pub(super) fn uses_variable(&self, dir: &Path, name: &str) -> bool {
        self.homes.iter().any(|home| home.parent() == Some(dir)) && self.words.contains(name)
    }

    /// Whether the file belongs to a chart that has the servers as a dependency.
    pub(super) fn has_chart_around(&self, file: &Path) -> bool {
        file.ancestors().skip(1).any(|dir| self.sources.contains(&dir.join("Chart.yaml")))
    }

    /// Whether `root` is the top of a block that is for a server's port, such as a rule of a firewall.
    pub(super) fn opens_port(outline: &Outline<'_>, root: usize) -> bool {
        let is_firewall = ["firewall", "security"].iter().any(|word| outline.lines[root].key.contains(word));
        is_firewall && has_server_port(outline, root)
    }

    /// Whether a whole Kubernetes resource is about the servers.
    fn is_attached_resource(&self, kind: &str, file: &Path, outline: &Outline<'_>, root: usize) -> bool {
        let is_near = self.is_near(file);
        match kind {
            "NetworkPolicy" if self.has_home_beside(file) && selects_all_pods(outline, root) => true,
            // The labels of a chart's pods are not in its values, so go by the port.
            "Service" if is_near && self.has_values && has_server_port(outline, root) => true,
            _ if ROUTING_KINDS.contains(&kind) => outline.block(root).any(|line| {
                let path = &outline.lines[line].path;
                // These lines name the other end of a connection, and not the pods that the resource applies to.
                let is_about_peer = path.contains("egress") || path.contains(".from");
                !is_about_peer && mentions(outline, line, &self.servers)
            }),
            // The key is `targetRef` or `scaleTargetRef`.
            _ if SCALING_KINDS.contains(&kind) => outline.block(root).any(|line| {
                outline.lines[line].path.contains("argetRef") && mentions(outline, line, &self.servers)
            }),
            _ if WORKLOAD_KINDS.contains(&kind) => {
                // A workload with the kind and the name of a server, as in a patch.
                self.words.contains(kind) && is_named(outline, root, &self.servers)
            }
            "PersistentVolumeClaim" => is_near && is_named(outline, root, &self.volumes),
            "PersistentVolume" => {
                is_named(outline, root, &self.volumes) || self.is_bound_to_own_claim(outline, root)
            }
            // A ConfigMap that a server names, in a file that was not read with the server.
            "ConfigMap" => is_near && !self.sources.contains(file) && is_named(outline, root, &self.words),
            _ => false,
        }
    }

    /// Whether one line inside a Kubernetes resource is about the servers.
    fn is_attached_line(&self, kind: &str, file: &Path, outline: &Outline<'_>, line: usize) -> bool {
        let root = outline.root(line);
        let Line { path, text, key, .. } = &outline.lines[line];

        // Only the existence of a Namespace counts, because the servers and their volumes are deleted with it. Its
        // `apiVersion` line represents that.
        if kind == "Namespace" && outline.api_group(line).is_some() {
            let is_close = self.is_near(file) || self.has_home_below(file);
            if self.has_home_beside(file) || (is_close && is_named(outline, root, &self.namespaces)) {
                return true;
            }
        }

        let shares_claim = text.contains("claimName") && mentions(outline, line, &self.volumes);
        let holds_secret =
            is_named(outline, root, &self.words) && self.is_own_secret(kind, file, outline, line);
        if (shares_claim || holds_secret) && self.is_near(file) {
            return true;
        }

        // As in the `tcp-services` of an ingress controller: `6379: shop/cache:6379`. A port in quotes is not recognized as
        // a key, so its line has the path of `data`.
        let forwards_port = (kind == "ConfigMap" && key.parse::<u16>().is_ok())
            || (text.starts_with('"') && path.ends_with("data"));
        forwards_port && mentions(outline, line, &self.servers)
    }

    /// Whether the `claimRef` of a `PersistentVolume` names a claim of the servers.
    fn is_bound_to_own_claim(&self, outline: &Outline<'_>, root: usize) -> bool {
        let claim_lines = outline.block(root).filter(|line| outline.lines[*line].path.contains(".claimRef"));
        claim_lines.flat_map(|line| outline.own_words(line)).any(|word| self.is_own_claim(word))
    }

    /// The claims of a `StatefulSet` are called `TEMPLATE-WORKLOAD-ORDINAL`.
    fn is_own_claim(&self, name: &str) -> bool {
        let without_ordinal = name.trim_end_matches(|c: char| c.is_ascii_digit());
        self.volumes.contains(name)
            || self.servers.iter().any(|server| without_ordinal.ends_with(&format!("-{server}-")))
    }

    /// Adds the `PersistentVolume`s that the claims of the servers ask for by name.
    fn add_bound_volumes(&mut self, stack: &Stack) {
        for source in stack.sources.iter().filter(|source| source.text.contains(VOLUME_NAME)) {
            let outline = Outline::new(&source.text);
            for resource in outline.resources() {
                if outline
                    .name(resource)
                    .is_some_and(|name| self.is_own_claim(name) || self.servers.contains(name))
                {
                    // The word after the key is its value.
                    let mut words = outline.words(resource).skip_while(|word| *word != VOLUME_NAME);
                    self.volumes.extend(words.nth(1).map(str::to_owned));
                }
            }
        }
    }

    /// Whether a line of a Secret that the servers use has one of their keys. A Secret may have the passwords of other
    /// programs too.
    fn is_own_secret(&self, kind: &str, file: &Path, outline: &Outline<'_>, line: usize) -> bool {
        let Line { path, text, key, value, .. } = &outline.lines[line];
        // An edit of a Secret that was read shows in the server's settings. An empty value does not: the reader assumes that
        // it is filled in later.
        let is_read =
            kind == "Secret" && self.sources.contains(file) && !self.has_values && *value != Some("");
        if !kind.ends_with("Secret") || is_read || path.contains("metadata") {
            return false;
        }

        // `ata` matches both `data` and `stringData`.
        if path.contains("ata.") && self.is_own_secret_key(key) {
            return true;
        }
        // The same on one line: `data: {password: …}`.
        let is_inline_mapping = path.ends_with("ata") && value.is_some_and(|value| value.starts_with('{'));
        if is_inline_mapping
            && kind == "Secret"
            && outline.own_words(line).any(|word| self.is_own_secret_key(word))
        {
            return true;
        }
        // An entry of an `ExternalSecret`, which says where the value comes from.
        let is_entry = path.ends_with(".spec.data") && (text.is_empty() || outline.block(line).len() == 1);
        let secret_key = outline.words(line).skip_while(|word| *word != "secretKey").nth(1);
        is_entry && secret_key.is_some_and(|key| self.is_own_secret_key(key))
    }

    /// Whether a server's declaration has this key. A chart chooses the keys itself, so one such as `redis-password` counts too.
    fn is_own_secret_key(&self, key: &str) -> bool {
        self.words.contains(key) || (self.has_values && names_server(key))
    }

    /// Whether a file is where overlays and shared resources usually are: beside the directory of a server, or below it.
    fn is_near(&self, file: &Path) -> bool {
        self.homes.iter().any(|home| file.starts_with(home.ancestors().nth(2).unwrap_or("".as_ref())))
    }

    /// Whether a server is declared in the file's directory or below it. Another cluster in the same repository has other
    /// directories, but often the same namespaces.
    fn has_home_below(&self, file: &Path) -> bool {
        file.parent().is_some_and(|dir| self.homes.iter().any(|home| home.starts_with(dir)))
    }

    fn has_home_beside(&self, file: &Path) -> bool {
        self.homes.iter().any(|home| home.parent() == file.parent())
    }

    /// Whether a line of a Compose file or a helmfile in the directory of the servers is about them.
    fn is_attached_in_project(&self, outline: &Outline<'_>, line: usize) -> bool {
        let Line { text, path, .. } = &outline.lines[line];
        match path.split('.').collect::<Vec<_>>()[..] {
            // The block of a server itself, as in an override file.
            ["services", name] => self.servers.contains(name) && !text.is_empty(),
            ["volumes", name] => self.volumes.contains(name),
            ["networks", name] => self.words.contains(name),
            // Any service that mounts a server's volume.
            ["services", _, "volumes", ..] => {
                text.split_once(':')
                    .is_some_and(|(source, _)| self.volumes.contains(source.trim_matches(['"', '\''])))
                    || (text.starts_with("volumes: [") && mentions(outline, line, &self.volumes))
            }
            // A command that names a server counts if it looks like a proxy, but not if it is only a client with its URL.
            ["services", _, "command" | "entrypoint"] => {
                ["listen", "tcp "].iter().any(|word| text.to_ascii_lowercase().contains(word))
                    && mentions(outline, line, &self.servers)
            }
            // These apply to all releases of a helmfile, or to all files that a Compose file includes.
            ["helmDefaults", "args"] | ["include", "project_directory"] => true,
            ["services", ..] => {
                SHARING_KEYS.iter().any(|key| path.ends_with(key) || text.contains(key))
                    && mentions(outline, line, &self.servers)
            }
            _ => false,
        }
    }

    /// Whether a line affects the servers, in a kustomization in `dir` that includes them.
    fn is_overlay_line(
        &self,
        dir: &Path,
        outline: &Outline<'_>,
        line: usize,
        reader: &ConfinedReader,
    ) -> bool {
        let path = outline.lines[line].path.trim_start_matches("Kustomization.");
        let is_item = outline.lines[line].text.is_empty();
        match path {
            _ if OVERLAY_KEYS.contains(&path) => true,
            "bases" | "resources" => {
                self.leads_here(dir, outline.lines[line].text, reader, MAX_OVERLAY_DEPTH)
            }
            "patches" | "patchesJson6902" if is_item => {
                let target = outline.block(line).find(|line| outline.lines[*line].key == "target");
                outline.words(line).any(|word| self.servers.contains(word))
                    || target.is_some_and(|target| self.targets_own_kind(outline, target))
            }
            _ if is_item
                && (path.starts_with("configMapGenerator") || path.starts_with("secretGenerator")) =>
            {
                // With `behavior`, a generator merges into an existing resource or replaces it.
                outline.words(line).any(|word| word == "behavior")
                    && outline
                        .words(line)
                        .any(|word| self.words.contains(word) && !["name", "namespace"].contains(&word))
            }
            _ => false,
        }
    }

    /// Whether the `target` of a patch selects all resources of a kind that the servers have, or those that match a pattern.
    fn targets_own_kind(&self, outline: &Outline<'_>, target: usize) -> bool {
        let has_own_kind = outline
            .words(target)
            .any(|word| word == "Service" || (WORKLOAD_KINDS.contains(&word) && self.words.contains(word)));
        let is_narrowed = outline.words(target).any(|word| word == "name" || word.ends_with("Selector"));
        let is_pattern = outline.block(target).any(|line| outline.lines[line].text.contains('*'));
        has_own_kind && (!is_narrowed || is_pattern)
    }

    /// Whether the kustomization in `dir` includes the servers, through at most `depth` further kustomizations.
    fn is_included_by(
        &self,
        dir: &Path,
        kustomization: &Outline<'_>,
        reader: &ConfinedReader,
        depth: usize,
    ) -> bool {
        let mut resources = kustomization
            .lines
            .iter()
            .filter(|line| line.path.ends_with("resources") || line.path.ends_with("bases"));
        resources.any(|line| self.leads_here(dir, line.text, reader, depth))
    }

    /// Whether one of the paths in a line of a kustomization is a home of the servers, or a directory whose kustomization
    /// includes one.
    fn leads_here(&self, dir: &Path, line: &str, reader: &ConfinedReader, depth: usize) -> bool {
        let paths = line
            .split([' ', ',', '[', ']', '"', '\''])
            .filter(|word| !word.is_empty() && !word.ends_with(':'));
        paths.map(|path| normalize(&dir.join(path))).any(|path| {
            if self.homes.contains(&path) {
                return true;
            }
            if matches!(extension(&path), "yaml" | "yml") || path == dir || depth == 0 {
                return false;
            }
            let Ok(bytes) = reader.read_bytes(&path.join("kustomization.yaml")) else { return false };
            self.is_included_by(&path, &Outline::new(&String::from_utf8_lossy(&bytes)), reader, depth - 1)
        })
    }
}

/// Whether one of the words of a line is among `names`.
fn mentions(outline: &Outline<'_>, line: usize, names: &BTreeSet<String>) -> bool {
    outline.own_words(line).any(|word| names.contains(word))
}

/// Whether the name of a Kubernetes resource is among `names`.
fn is_named(outline: &Outline<'_>, root: usize, names: &BTreeSet<String>) -> bool {
    outline.name(root).is_some_and(|name| names.contains(name))
}

/// Whether a `NetworkPolicy` applies to every pod of its namespace.
fn selects_all_pods(outline: &Outline<'_>, root: usize) -> bool {
    let lines = &outline.lines[outline.block(root)];
    lines.iter().any(|line| line.path.ends_with(".spec.podSelector") && line.value == Some("{}"))
}

/// Whether a block has the usual port of a server, and not for outgoing connections.
fn has_server_port(outline: &Outline<'_>, root: usize) -> bool {
    let mut incoming = outline.block(root).filter(|line| !outline.lines[*line].path.contains("egress"));
    incoming.any(|line| {
        outline.own_words(line).any(|word| word.parse().is_ok_and(|port| DEFAULT_PORTS.contains(&port)))
    })
}
