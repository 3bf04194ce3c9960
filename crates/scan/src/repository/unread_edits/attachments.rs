//! Finds the lines that are about a server without saying `redis`: those that use its own names, such as a Service in
//! another directory, an overlay that patches it, or a container that mounts its volume.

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
    /// The files that declare the servers, or the output directory that has them.
    homes: BTreeSet<PathBuf>,
    /// All files that the environment was read from.
    sources: BTreeSet<PathBuf>,
    /// Those of the services and workloads, and of the Services that lead to them.
    servers: BTreeSet<String>,
    /// The namespaces that their resources state.
    namespaces: BTreeSet<String>,
    /// The volumes and claims with their data.
    volumes: BTreeSet<String>,
    /// Every word of their declarations, which includes the names of their networks, `ConfigMap`s and Secrets.
    words: BTreeSet<String>,
    /// Whether a chart or an operator runs them. Its Secrets are then not read.
    has_values: bool,
}

impl Names {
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
            let block = if outline.kind_of(line).is_some() { outline.root(line) } else { line };
            names.words.extend(outline.words(block).map(str::to_owned));
            names.namespaces.extend(outline.metadata(block, "namespace").map(str::to_owned));
        }
        names.has_values = stack
            .servers
            .iter()
            .any(|server| server.runtime.as_ref().is_some_and(|runtime| runtime.values.is_some()));
        // A server beside an application has the names of that.
        for server in stack
            .servers
            .iter()
            .filter(|server| server.is_named_container() && server.path().iter().count() == 1)
        {
            names.servers.insert(server.path().to_string_lossy().into_owned());
            let Some(runtime) = &server.runtime else { continue };
            names.servers.extend(runtime.services.iter().flat_map(|service| service.names.iter().cloned()));
            let for_data = runtime
                .mounts
                .iter()
                .filter(|mount| !mount.is_read_only && !mount.is_single_file && mount.claim.is_none());
            names
                .volumes
                .extend(for_data.filter_map(|mount| Some(mount.source.first()?.as_str().to_owned())));
        }
        // Most selectors have these words.
        names.servers.retain(|name| !["app", "name"].contains(&name.as_str()));
        names.add_bound_volumes(stack);
        names
    }

    /// `render` labels its pods with the name of this program.
    pub(super) fn of_output(dir: &Path) -> Self {
        let words = ["Deployment", "StatefulSet"].map(str::to_owned).into();
        Names {
            homes: [normalize(dir)].into(),
            servers: ["cachewright".to_owned()].into(),
            words,
            ..Names::default()
        }
    }

    /// The blocks of a file that refer to the servers.
    pub(super) fn blocks(&self, file: &Path, outline: &Outline<'_>, reader: &ConfinedReader) -> Vec<usize> {
        let lines = 0..outline.lines.len();
        let dir = file.parent().unwrap_or(file);
        // Overlays and shared resources are beside the directory of a server, or below it.
        let is_near =
            self.homes.iter().any(|home| file.starts_with(home.ancestors().nth(2).unwrap_or("".as_ref())));
        if file_name(file).starts_with("kustomization.") {
            let is_overlay = self.is_included_by(dir, outline, reader, MAX_OVERLAY_DEPTH);
            return lines
                .filter(|line| is_overlay && self.is_overlay_line(dir, outline, *line, reader))
                .collect();
        }
        let refers = |line: &usize| match outline.kind_of(*line) {
            Some(kind) => self.is_attached_resource(kind, file, outline, *line, is_near),
            None => {
                (self.has_home_beside(file) || self.sources.contains(file))
                    && self.is_attached_in_project(outline, *line)
            }
        };
        lines.filter(refers).collect()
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

    fn is_attached_resource(
        &self,
        kind: &str,
        file: &Path,
        outline: &Outline<'_>,
        line: usize,
        is_near: bool,
    ) -> bool {
        let root = outline.root(line);
        let has_name = |names: &BTreeSet<String>| outline.name(root).is_some_and(|name| names.contains(name));
        let says =
            |line: usize, names: &BTreeSet<String>| outline.own_words(line).any(|word| names.contains(word));
        let Line { path, text, key, .. } = &outline.lines[line];
        if line != root {
            let shares_claim = text.contains("claimName") && says(line, &self.volumes);
            // As in the `tcp-services` of an ingress controller.
            let forwards_port = kind == "ConfigMap" && key.parse::<u16>().is_ok()
                || text.starts_with('"') && path.ends_with("data");
            // Only its existence counts, because the servers and their volumes are deleted with it.
            let is_own_namespace = kind == "Namespace"
                && outline.api_group(line).is_some()
                && (has_name(&self.namespaces) && (is_near || self.has_home_below(file))
                    || self.has_home_beside(file));
            let is_own_data =
                shares_claim || has_name(&self.words) && self.is_own_secret(kind, file, outline, line);
            return is_own_namespace || is_near && is_own_data || forwards_port && says(line, &self.servers);
        }
        let is_for_all_pods = |line: usize| {
            outline.lines[line].path.ends_with(".spec.podSelector") && outline.lines[line].value == Some("{}")
        };
        match kind {
            "NetworkPolicy" if self.has_home_beside(file) && outline.block(root).any(is_for_all_pods) => true,
            // The labels of a chart's pods are not in its values.
            "Service" if is_near && self.has_values && has_server_port(outline, root) => true,
            _ if ROUTING_KINDS.contains(&kind) => outline.block(root).any(|line| {
                !outline.lines[line].path.contains("egress")
                    && !outline.lines[line].path.contains(".from")
                    && says(line, &self.servers)
            }),
            _ if SCALING_KINDS.contains(&kind) => outline
                .block(root)
                .any(|line| outline.lines[line].path.contains("argetRef") && says(line, &self.servers)),
            _ if WORKLOAD_KINDS.contains(&kind) => self.words.contains(kind) && has_name(&self.servers),
            "PersistentVolumeClaim" => is_near && has_name(&self.volumes),
            "PersistentVolume" => {
                let names_claim = |line: usize| {
                    outline.lines[line].path.contains(".claimRef")
                        && outline.own_words(line).any(|word| self.is_own_claim(word))
                };
                has_name(&self.volumes) || outline.block(root).any(names_claim)
            }
            "ConfigMap" => is_near && !self.sources.contains(file) && has_name(&self.words),
            _ => false,
        }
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
                let is_own = |name: &str| self.is_own_claim(name) || self.servers.contains(name);
                if outline.name(resource).is_some_and(is_own) {
                    let mut words = outline.words(resource).skip_while(|word| *word != VOLUME_NAME);
                    self.volumes.extend(words.nth(1).map(str::to_owned));
                }
            }
        }
    }

    /// For a line of a resource that the servers name. A Secret may have the passwords of other programs too.
    fn is_own_secret(&self, kind: &str, file: &Path, outline: &Outline<'_>, line: usize) -> bool {
        let Line { path, key, value, .. } = &outline.lines[line];
        // One that was read shows in the server's settings, unless it is empty: that is taken for a value that is filled
        // in later.
        let is_read =
            kind == "Secret" && self.sources.contains(file) && !self.has_values && *value != Some("");
        if !kind.ends_with("Secret") || is_read || path.contains("metadata") {
            return false;
        }
        let is_own_key = |key: &str| self.words.contains(key) || self.has_values && names_server(key);
        // An entry of an `ExternalSecret`, which says where the value comes from.
        let is_entry = path.ends_with(".spec.data")
            && (outline.lines[line].text.is_empty() || outline.block(line).len() == 1);
        let target = outline.words(line).skip_while(|word| *word != "secretKey").nth(1);
        let is_on_one_line = path.ends_with("ata") && value.is_some_and(|value| value.starts_with('{'));
        let has_own_key = is_on_one_line && kind == "Secret" && outline.own_words(line).any(is_own_key);
        has_own_key || path.contains("ata.") && is_own_key(key) || is_entry && target.is_some_and(is_own_key)
    }

    /// Another cluster in the same repository has other directories, but often the same namespaces.
    fn has_home_below(&self, file: &Path) -> bool {
        file.parent().is_some_and(|dir| self.homes.iter().any(|home| home.starts_with(dir)))
    }

    fn has_home_beside(&self, file: &Path) -> bool {
        self.homes.iter().any(|home| home.parent() == file.parent())
    }

    /// For a Compose file or a chart in the directory of the servers.
    fn is_attached_in_project(&self, outline: &Outline<'_>, line: usize) -> bool {
        let (text, path) = (outline.lines[line].text, outline.lines[line].path.as_str());
        let says = |names: &BTreeSet<String>| outline.own_words(line).any(|word| names.contains(word));
        match path.split('.').collect::<Vec<_>>()[..] {
            ["services", name] => self.servers.contains(name) && !text.is_empty(),
            ["volumes", name] => self.volumes.contains(name),
            ["networks", name] => self.words.contains(name),
            ["services", _, "volumes", ..] => {
                text.split_once(':')
                    .is_some_and(|(source, _)| self.volumes.contains(source.trim_matches(['"', '\''])))
                    || text.starts_with("volumes: [") && says(&self.volumes)
            }
            // A proxy, rather than a client with its URL.
            ["services", _, "command" | "entrypoint"] => {
                ["listen", "tcp "].iter().any(|word| text.to_ascii_lowercase().contains(word))
                    && says(&self.servers)
            }
            ["helmDefaults", "args"] | ["include", "project_directory"] => true,
            ["services", ..] => {
                SHARING_KEYS.iter().any(|key| path.ends_with(key) || text.contains(key))
                    && says(&self.servers)
            }
            _ => false,
        }
    }

    fn is_overlay_line(
        &self,
        dir: &Path,
        outline: &Outline<'_>,
        line: usize,
        reader: &ConfinedReader,
    ) -> bool {
        let path = outline.lines[line].path.trim_start_matches("Kustomization.");
        let is_item = outline.lines[line].text.is_empty();
        let says = |names: &BTreeSet<String>| outline.words(line).any(|word| names.contains(word));
        match path {
            _ if OVERLAY_KEYS.contains(&path) => true,
            "bases" | "resources" => {
                self.leads_here(dir, outline.lines[line].text, reader, MAX_OVERLAY_DEPTH)
            }
            "patches" | "patchesJson6902" if is_item => {
                // A patch without a name is for all resources of its kind.
                let target = outline.block(line).find(|line| outline.lines[*line].key == "target");
                let is_for_kind = |target: usize| {
                    let is_ours = |word: &str| {
                        word == "Service" || WORKLOAD_KINDS.contains(&word) && self.words.contains(word)
                    };
                    let names_one =
                        outline.words(target).any(|word| word == "name" || word.ends_with("Selector"));
                    let is_pattern = outline.block(target).any(|line| outline.lines[line].text.contains('*'));
                    outline.words(target).any(is_ours) && (!names_one || is_pattern)
                };
                says(&self.servers) || target.is_some_and(is_for_kind)
            }
            _ if is_item
                && (path.starts_with("configMapGenerator") || path.starts_with("secretGenerator")) =>
            {
                let is_ours =
                    |word: &str| self.words.contains(word) && !["name", "namespace"].contains(&word);
                outline.words(line).any(|word| word == "behavior") && outline.words(line).any(is_ours)
            }
            _ => false,
        }
    }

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

    /// Whether one of the paths in a line of a kustomization has the servers.
    fn leads_here(&self, dir: &Path, line: &str, reader: &ConfinedReader, depth: usize) -> bool {
        let paths = line
            .split([' ', ',', '[', ']', '"', '\''])
            .filter(|word| !word.is_empty() && !word.ends_with(':'));
        paths.map(|path| normalize(&dir.join(path))).any(|path| {
            if self.homes.contains(&path) {
                return true;
            }
            let is_dir = !matches!(extension(&path), "yaml" | "yml") && path != dir && depth > 0;
            let text = is_dir.then(|| reader.read_bytes(&path.join("kustomization.yaml")).ok()).flatten();
            text.is_some_and(|text| {
                self.is_included_by(&path, &Outline::new(&String::from_utf8_lossy(&text)), reader, depth - 1)
            })
        })
    }
}

/// Whether a block has the usual port of a server, and not for outgoing connections.
fn has_server_port(outline: &Outline<'_>, root: usize) -> bool {
    let mut incoming = outline.block(root).filter(|line| !outline.lines[*line].path.contains("egress"));
    incoming.any(|line| {
        outline.own_words(line).any(|word| word.parse().is_ok_and(|port| DEFAULT_PORTS.contains(&port)))
    })
}
