//! The volumes of a pod: what is in them, what init containers leave there, and where containers see it.
//!
//! Each volume is modelled as a small file system. Mounting copies its entries into the container's file system, and what an
//! init container writes is copied back.
//!
//! The `budget` limits the work that hostile manifests can cause. Its `add_…` methods return false once it is spent.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use cachewright_diagnostic::{MappedText, Span};
use cachewright_model::runtime::{Mount, Storage, VolumeClaim};

use super::manifests::Resource;
use super::pod::Pod;
use crate::Loader;
use crate::process::{Container, FileEntry, FileSystem};
use crate::readers::quantity::milli_units;
use crate::yaml::Yaml;

pub(super) struct Volumes<'a> {
    pod: &'a Pod<'a>,
    by_name: BTreeMap<&'a str, Volume<'a>>,
}

struct Volume<'a> {
    storage: Storage,
    /// The content, with the top of the volume at `/`.
    files: FileSystem,
    is_read_only: bool,
    /// Whether all pods of the workload get the same storage.
    is_shared: bool,
    /// The `ConfigMap`s and Secrets whose keys are its files.
    sources: Vec<&'a Resource>,
    /// The name of the claim or Secret behind it, or its path on the node or the NFS server.
    backing: Option<&'a MappedText>,
    /// Set if the volume comes from `volumeClaimTemplates`.
    claim: Option<VolumeClaim>,
}

impl<'a> Volumes<'a> {
    pub(super) fn new(pod: &'a Pod<'a>) -> Self {
        let mut by_name = BTreeMap::new();
        for yaml in pod.spec["volumes"].items() {
            let Some(name) = yaml["name"].as_str() else { continue };
            by_name.insert(name, Volume { backing: backing_name(yaml), ..Volume::parse(yaml, pod) });
        }
        for template in pod.workload.spec()["volumeClaimTemplates"].items() {
            let Some(name) = template["metadata"]["name"].text() else { continue };
            let size = template["spec"]["resources"]["requests"]["storage"].as_str().and_then(milli_units);
            let claim = VolumeClaim {
                bytes: size.map(|millibytes| millibytes.div_ceil(1000)),
                storage_class: template["spec"]["storageClassName"].text().cloned(),
            };
            let empty = Volume::empty(Storage::Persistent, template.span);
            by_name.insert(name.as_str(), Volume { backing: Some(name), claim: Some(claim), ..empty });
        }
        Volumes { pod, by_name }
    }

    /// Adds the `volumeMounts` in `yaml` to the container, with the files in their volumes.
    pub(super) fn mount(&self, yaml: &Yaml, container: &mut Container) {
        let has_replicas = self.pod.has_replicas();
        for (path, mount) in mounts(yaml) {
            let span = mount["mountPath"].span;
            let undeclared = Volume::opaque(Storage::Unknown, span);
            let volume =
                mount["name"].as_str().and_then(|name| self.by_name.get(name)).unwrap_or(&undeclared);
            let sub_path = self.sub_path(mount, container);
            let root = volume.files.lookup(&sub_path).map_or(FileEntry::Directory, |entry| entry.value);
            let is_single_file = match root {
                FileEntry::Directory => false,
                // The content is unknown, so guess from the name, as in `subPath: redis.conf`.
                FileEntry::Unknown(_) => sub_path.extension().is_some(),
                _ => true,
            };
            container.files.mount(&path, root, span);
            for (name, entry) in volume.files.entries_below(&sub_path) {
                if !self.pod.manifests.budget.add_items(1) {
                    break;
                }
                // A file on a persistent volume comes from an init container, so it keeps the span of the command that
                // wrote it.
                let is_written = volume.storage == Storage::Persistent && !name.is_empty();
                container.files.insert(
                    &path.join(name),
                    entry.value.clone(),
                    if is_written { entry.span } else { span },
                );
            }

            // What identifies the storage: its claim, Secret or host path, and then the `subPath` in it.
            let mut source = Vec::new();
            if let Some(backing) = volume.backing {
                source.push(backing.clone());
                source.extend(mount["subPath"].text().cloned());
            }
            // `subPathExpr` can give each pod a directory of its own.
            let is_shared = volume.is_shared && mount["subPathExpr"].is_null();
            container.runtime.files.mounts.push(Mount {
                path,
                storage: volume.storage,
                source,
                claim: volume.claim.clone(),
                is_read_only: volume.is_read_only || mount["readOnly"].is_true(),
                is_single_file,
                shared_with: (is_shared && has_replicas).then_some(span),
                is_shared_in_rollout: is_shared && self.pod.overlaps_in_rollout(),
                span,
            });
        }
    }

    /// Keeps what the container writes to its volumes.
    pub(super) fn run_init_container(&mut self, yaml: &Yaml, container: &Container, loader: &mut Loader<'_>) {
        if container.runtime.files.mounts.iter().all(|mount| mount.is_read_only) {
            return;
        }
        let finished = container.run_to_completion(loader);
        let mounts = mounts(yaml);
        for (path, mount) in mounts.iter().filter(|(_, mount)| !mount["readOnly"].is_true()) {
            let sub_path = self.sub_path(mount, container);
            let volume = mount["name"].as_str().and_then(|name| self.by_name.get_mut(name));
            let Some(volume) = volume.filter(|volume| !volume.is_read_only) else { continue };
            for (name, entry) in finished.files.entries_below(path) {
                let file = path.join(name);
                // A file below a nested mount belongs to that mount's volume.
                if file.ancestors().find(|dir| mounts.contains_key(*dir)) == Some(path) {
                    volume.files.mount(&sub_path.join(name), entry.value.clone(), entry.span);
                }
            }
        }
    }

    /// Records that a server mounts these `ConfigMap`s, so that they are not also checked by themselves.
    pub(super) fn mark_used(&self) {
        for source in self.by_name.values().flat_map(|volume| &volume.sources) {
            source.is_used.set(true);
        }
    }

    /// The path in the volume that a mount shows. `/` for all of it.
    fn sub_path(&self, mount: &Yaml, container: &Container) -> PathBuf {
        let expanded =
            mount["subPathExpr"].text().map(|path| self.pod.expand(path, &mut container.env.clone()));
        Path::new("/").join(expanded.as_deref().or(mount["subPath"].as_str()).unwrap_or_default())
    }
}

/// See [`Volume::backing`].
fn backing_name(volume: &Yaml) -> Option<&MappedText> {
    let sources = volume.entries().iter().map(|(_, source)| source);
    sources
        .flat_map(|source| ["claimName", "path", "secretName"].map(|key| &source[key]))
        .find_map(Yaml::text)
}

/// A container's mounts by their path, so that outer ones come first.
fn mounts(container: &Yaml) -> BTreeMap<PathBuf, &Yaml> {
    let mounts = container["volumeMounts"].items().iter();
    mounts.filter_map(|mount| Some((Path::new("/").join(mount["mountPath"].as_str()?), mount))).collect()
}

impl<'a> Volume<'a> {
    fn empty(storage: Storage, span: Span) -> Self {
        let mut files = FileSystem::default();
        files.insert(Path::new("/"), FileEntry::Directory, span);
        Volume {
            storage,
            files,
            is_read_only: storage == Storage::Config,
            is_shared: false,
            sources: Vec::new(),
            backing: None,
            claim: None,
        }
    }

    /// A volume whose content is unknown.
    fn opaque(storage: Storage, span: Span) -> Self {
        let mut volume = Self::empty(storage, span);
        let reason = "the content of its volume is not in these manifests".to_owned();
        volume.files.insert(Path::new("/"), FileEntry::Unknown(reason), span);
        volume
    }

    /// Reads an entry of `volumes`. Its one key besides `name` is its type, and Kubernetes defaults to `emptyDir`.
    fn parse(yaml: &Yaml, pod: &Pod<'a>) -> Self {
        let span = yaml.span;
        let source = yaml.entries().iter().find(|(key, value)| key.as_str() != "name" && !value.is_null());
        let Some((kind, source)) = source else { return Self::empty(Storage::Ephemeral, span) };
        match kind.as_str() {
            "emptyDir" if source["medium"].as_str() == Some("Memory") => Self::empty(Storage::Memory, span),
            "emptyDir" | "ephemeral" => Self::empty(Storage::Ephemeral, span),
            "configMap" | "secret" | "projected" => {
                let mut volume = Self::empty(Storage::Config, span);
                // A `projected` volume lists its sources. A plain volume has the same keys as one such source.
                for projection in source["sources"].items().iter().chain([yaml]) {
                    volume.project("ConfigMap", &projection["configMap"], pod);
                    volume.project("Secret", &projection["secret"], pod);
                }
                volume
            }
            "persistentVolumeClaim" | "nfs" => Volume {
                is_shared: true,
                is_read_only: source["readOnly"].is_true(),
                ..Self::opaque(Storage::Persistent, span)
            },
            "hostPath" => Self::opaque(Storage::Persistent, span),
            _ => Self::opaque(Storage::Unknown, span),
        }
    }

    /// Adds the keys of a `ConfigMap` or Secret as files.
    fn project(&mut self, kind: &str, source: &Yaml, pod: &Pod<'a>) {
        let Some(name) = source["name"].text().or(source["secretName"].text()) else { return };
        let resource = pod.manifests.find(kind, name, pod.workload);
        let items = source["items"].items().iter();
        // Pairs of a key and the path of its file. Without `items`, every key becomes a file of the same name.
        let mut paths: Vec<_> =
            items.filter_map(|item| item["key"].as_str().zip(item["path"].as_str())).collect();
        match resource {
            _ if !paths.is_empty() || pod.manifests.budget.is_exceeded() => {}
            Some(resource) => paths.extend(resource.data.keys().map(|key| (key.as_str(), key.as_str()))),
            // We have not seen the resource, so the top of the volume, at the empty path, becomes unknown.
            None => paths.push(("", "")),
        }
        pod.manifests.budget.add_items(paths.len());
        for (key, path) in paths {
            let entry =
                resource.map_or_else(|| absent(kind, name), |resource| resource.file(key, name.span()));
            self.files.insert(&Path::new("/").join(path), entry, name.span());
        }
        self.sources.extend(resource);
    }
}

/// A file from a `ConfigMap` or Secret that we have not seen.
pub(super) fn absent(kind: &str, name: &str) -> FileEntry {
    FileEntry::Unknown(format!("the {kind} `{name}` is not in these manifests"))
}
