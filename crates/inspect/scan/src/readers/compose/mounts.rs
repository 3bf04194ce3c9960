//! A service's volumes, tmpfs mounts, configs and secrets.
//!
//! `Mounts::new` parses the mounts of all services, `add_to` gives a container its mounts and their files, and
//! `mark_shared` finds the servers that write to the same storage. The *target* of a mount is its path in the
//! container.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use cachewright_diagnostic::{MappedText, Span};
use cachewright_model::runtime::{Mount, Storage};
use cachewright_model::{Unknown, UnknownScope};

use super::project::{Project, Service};
use crate::loader::normalize;
use crate::process::{Container, FileEntry};
use crate::readers::interpolation::LimitExceeded;
use crate::yaml::Yaml;
use crate::{ExistingServer, FileKind, Loader, ReadError};

/// The attributes of a service that mount something, with the directory for relative targets.
const SECTIONS: [(&str, &str); 5] =
    [("volumes", "/"), ("mounts", "/"), ("tmpfs", "/"), ("configs", "/"), ("secrets", "/run/secrets")];

/// What is mounted. A bind mount has its path on the host, a volume its key, and a config or secret its definition.
enum MountSource {
    Bind(MappedText),
    Volume(MappedText),
    Anonymous,
    Tmpfs,
    Config(Yaml),
    Secret(Yaml),
}

/// One mount as a service declares it.
struct MountSpec {
    source: MountSource,
    target: MappedText,
    is_read_only: bool,
    span: Span,
}

/// Equal for two mounts of the same storage.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum StorageId<'a> {
    /// A relative path, which files in different directories write differently.
    Resolved(PathBuf),
    /// The name of a volume, or a path on the host.
    AsWritten(&'a str),
}

/// The mounts of all services.
pub(super) struct Mounts<'p> {
    project: &'p Project,
    /// By service and target.
    specs: BTreeMap<&'p str, BTreeMap<PathBuf, MountSpec>>,
    /// How often each named volume is mounted.
    volume_users: BTreeMap<String, usize>,
}

impl<'p> Mounts<'p> {
    pub(super) fn new(project: &'p Project) -> Result<Self, LimitExceeded> {
        let mut mounts = Mounts { project, specs: BTreeMap::new(), volume_users: BTreeMap::new() };
        for (name, service) in &project.services {
            let specs = parse_service(service, project)?;
            for spec in specs.values() {
                if let MountSource::Volume(volume) = &spec.source {
                    *mounts.volume_users.entry(volume.to_string()).or_default() += 1;
                }
            }
            mounts.specs.insert(name, specs);
        }
        Ok(mounts)
    }

    /// Adds the mounts of a service to its container, with the files that they provide.
    pub(super) fn add_to(&self, container: &mut Container, service: &Service, loader: &mut Loader<'_>) {
        let specs = &self.specs[service.name.as_str()];
        // A mount of the service replaces a `VOLUME` of the Dockerfile at the same path.
        container.runtime.files.mounts.retain(|from_image| !specs.contains_key(&from_image.path));
        for (path, spec) in specs {
            if spec.target.known().is_none() {
                let reason = "cannot tell at which path in the container this is mounted";
                container.unknowns.push(Unknown::new(UnknownScope::Runtime, spec.span, reason));
                continue;
            }
            // Docker fills a new volume with the image's files. Other mounts hide them.
            let is_volume = matches!(spec.source, MountSource::Volume(_) | MountSource::Anonymous);
            if !is_volume || container.files.entries_below(path).next().is_none() {
                let content = self
                    .content(spec, service, loader)
                    .unwrap_or_else(|error| FileEntry::Unknown(error.to_string()));
                container.files.mount(path, content, spec.span);
            }
            // Compose prefixes the name of a volume with that of the project, unless it has a name of its own. So the
            // data then depends on the name of the project.
            if let MountSource::Volume(key) = &spec.source {
                let volume = self.project.resource("volumes", key);
                if volume["name"].is_null() && volume["external"].is_null() {
                    container.runtime.placement.project = Some(self.project.name.clone());
                }
            }
            container.runtime.files.mounts.push(Mount {
                claim: None,
                path: path.clone(),
                storage: self.storage(&spec.source),
                is_read_only: spec.is_read_only,
                is_single_file: spec.is_single_file(),
                shared_with: None,
                is_shared_in_rollout: false,
                source: self.source_names(&spec.source),
                span: spec.span,
            });
        }
    }

    /// What the container sees at the target of a mount.
    fn content(
        &self,
        spec: &MountSpec,
        service: &Service,
        loader: &mut Loader<'_>,
    ) -> Result<FileEntry, ReadError> {
        let unknown = |reason: &str| FileEntry::Unknown(reason.to_owned());
        Ok(match &spec.source {
            MountSource::Bind(path) => FileEntry::Repository(self.project.resolve_path(path)?),
            MountSource::Volume(name) if self.volume_users[name.as_str()] > 1 => {
                unknown("it is on a volume that another service may fill")
            }
            // The image, an earlier run or the user may have put files there.
            MountSource::Volume(_) | MountSource::Anonymous if !self.is_new_data_volume(spec) => {
                unknown("it is on a volume")
            }
            MountSource::Volume(_) | MountSource::Anonymous | MountSource::Tmpfs => FileEntry::Directory,
            MountSource::Config(resource) | MountSource::Secret(resource) => {
                // A config or secret has one of these keys. The file of a secret is read now, to mark its text as
                // confidential.
                match ["file", "content", "environment"].map(|key| resource[key].text()) {
                    [Some(path), ..] if matches!(spec.source, MountSource::Secret(_)) => {
                        FileEntry::File(self.project.read(path, FileKind::Confidential, loader)?.text)
                    }
                    [Some(path), ..] => FileEntry::Repository(self.project.resolve_path(path)?),
                    [_, Some(content), _] => FileEntry::File(content.clone()),
                    [.., Some(name)] => FileEntry::File(service.variables.get(name, name.span())),
                    _ => unknown("it is defined outside the project"),
                }
            }
        })
    }

    /// Whether Compose creates this volume, and it is mounted at a directory called `data`. Such a volume starts out empty.
    fn is_new_data_volume(&self, spec: &MountSpec) -> bool {
        let volume = match &spec.source {
            MountSource::Volume(name) => self.project.resource("volumes", name),
            _ => Yaml::default(),
        };
        let is_new = volume["external"].is_null() && volume["driver_opts"].is_null();
        is_new && Path::new(spec.target.as_str()).ends_with("data")
    }

    /// The names that identify the storage behind a mount: a path on the host, or a volume and its device.
    fn source_names(&self, source: &MountSource) -> Vec<MappedText> {
        match source {
            MountSource::Bind(path) => vec![path.clone()],
            MountSource::Volume(key) => {
                let volume = self.project.resource("volumes", key);
                let name = volume["name"].text().unwrap_or(key);
                std::iter::once(name).chain(volume["driver_opts"]["device"].text()).cloned().collect()
            }
            _ => Vec::new(),
        }
    }

    fn storage(&self, source: &MountSource) -> Storage {
        match source {
            MountSource::Volume(name) if self.is_tmpfs_volume(name) => Storage::Memory,
            MountSource::Bind(_) | MountSource::Volume(_) => Storage::Persistent,
            MountSource::Anonymous => Storage::Ephemeral,
            MountSource::Tmpfs => Storage::Memory,
            MountSource::Config(_) | MountSource::Secret(_) => Storage::Config,
        }
    }

    fn is_tmpfs_volume(&self, name: &str) -> bool {
        self.project.resource("volumes", name)["driver_opts"]["type"].as_str() == Some("tmpfs")
    }

    /// Sets `shared_with` where servers that run at the same time mount the same storage.
    pub(super) fn mark_shared(&self, servers: &mut [(&Service, ExistingServer)]) {
        // The first service that mounts each storage, with the span of that mount. By storage and profiles.
        let mut first_users = BTreeMap::new();
        for (service, server) in servers {
            let Some(runtime) = &mut server.runtime else { continue };
            // Services with different profiles are usually alternatives.
            let profiles = service.profiles();
            for mount in &mut runtime.files.mounts {
                let Some(spec) = self.specs[service.name.as_str()].get(&mount.path) else { continue };
                let storage = match &spec.source {
                    MountSource::Bind(path) | MountSource::Volume(path) if !mount.is_read_only => path,
                    _ => continue,
                };
                let id = match self.project.resolve_path(storage) {
                    Ok(path) if storage.starts_with('.') => StorageId::Resolved(path),
                    _ => StorageId::AsWritten(storage.as_str()),
                };
                let key = (id, profiles.clone());
                let (user, span) = *first_users.entry(key).or_insert((service.name.as_str(), mount.span));
                // The replicas of one service also share its storage.
                let has_replicas = runtime.placement.replicas.is_some_and(|replicas| replicas.value > 1);
                mount.shared_with = (has_replicas || user != service.name.as_str()).then_some(span);
            }
        }
    }
}

/// The mounts of a service, by their targets. The last mount of a target wins.
fn parse_service(
    service: &Service,
    project: &Project,
) -> Result<BTreeMap<PathBuf, MountSpec>, LimitExceeded> {
    let mut specs = BTreeMap::new();
    let mut add = |dir: &str, spec: MountSpec| {
        project.budget.spend(spec.target.len(), spec.span)?;
        specs.insert(normalize(&Path::new(dir).join(spec.target.as_str())), spec);
        Ok(())
    };
    for entry in service.definition["volumes_from"].items() {
        for spec in volumes_from(entry, project) {
            add("/", spec)?;
        }
    }
    for (section, dir) in SECTIONS {
        for entry in service.definition[section].one_or_many() {
            let spec = match section {
                "tmpfs" => MountSpec::tmpfs(entry),
                "configs" | "secrets" => MountSpec::resource(section, entry, project),
                _ => MountSpec::volume(entry),
            };
            if let Some(spec) = spec {
                add(dir, spec)?;
            }
        }
    }
    Ok(specs)
}

/// The mounts that one entry of `volumes_from`, such as `data:ro`, takes from another service.
fn volumes_from(entry: &Yaml, project: &Project) -> Vec<MountSpec> {
    let text = entry.as_str().unwrap_or_default();
    let Some(other) = text.split(':').next().and_then(|name| project.services.get(name)) else {
        // The volumes of a container outside the project could be mounted anywhere.
        let target = MappedText::unknown("target", entry.span);
        return vec![MountSpec {
            source: MountSource::Anonymous,
            target,
            is_read_only: false,
            span: entry.span,
        }];
    };
    let specs = other.definition["volumes"].items().iter().filter_map(MountSpec::volume);
    specs.map(|spec| MountSpec { is_read_only: spec.is_read_only || text.ends_with(":ro"), ..spec }).collect()
}

impl MountSpec {
    /// Parses the long syntax of a volume, which is a mapping.
    fn long_volume(entry: &Yaml) -> Option<Self> {
        let source = match (entry["type"].as_str(), entry["source"].text().cloned()) {
            (Some("tmpfs"), _) => MountSource::Tmpfs,
            // Coolify creates the file from this extension.
            _ if !entry["content"].is_null() => MountSource::Config(entry.clone()),
            (Some("bind"), Some(path)) => MountSource::Bind(path),
            (_, Some(mut name)) => {
                if let Some(subpath) = entry["volume"]["subpath"].as_str() {
                    name.push_str(&format!("/{subpath}"));
                }
                MountSource::Volume(name)
            }
            (_, None) => MountSource::Anonymous,
        };
        let target = entry["target"].text()?.clone();
        // The span of a mapping is only its first key, which says nothing about the mount.
        let span = entry["target"].span;
        Some(MountSpec { source, target, is_read_only: entry["read_only"].is_true(), span })
    }

    /// Parses `[SOURCE:]TARGET[:OPTIONS]` or the long syntax.
    fn volume(entry: &Yaml) -> Option<Self> {
        let Some(text) = entry.text() else { return Self::long_volume(entry) };
        let (source, target, options) = match text.split(':').collect::<Vec<_>>()[..] {
            [target] => ("", target, ""),
            [target, options @ ("ro" | "rw")] => ("", target, options),
            // A Windows path such as `C:\data` has a colon of its own.
            [drive, path, target, ref options @ ..] if drive.len() == 1 && target.starts_with('/') => {
                (&text[.."C:".len() + path.len()], target, options.first().copied().unwrap_or_default())
            }
            [source, target] => (source, target, ""),
            [source, target, options, ..] => (source, target, options),
            [] => return None,
        };
        let source = match text.slice_ref(source) {
            source if source.is_empty() => MountSource::Anonymous,
            // A leading `$` is the placeholder of an unknown variable, which is taken for a path.
            source if source.starts_with(['.', '/', '~', '$']) || source.contains(':') => {
                MountSource::Bind(source)
            }
            source => MountSource::Volume(source),
        };
        let is_read_only = options.split(',').any(|option| option == "ro");
        Some(MountSpec { source, target: text.slice_ref(target), is_read_only, span: entry.span })
    }

    fn tmpfs(entry: &Yaml) -> Option<Self> {
        let text = entry.text()?;
        let target = text.slice_ref(text.split(':').next()?);
        Some(MountSpec { source: MountSource::Tmpfs, target, is_read_only: false, span: entry.span })
    }

    /// Parses an entry of `configs` or `secrets`. Compose mounts a file read-only, but copies inline content into the
    /// container.
    fn resource(section: &'static str, entry: &Yaml, project: &Project) -> Option<Self> {
        let name = entry.shorthand_for("source").text()?;
        let resource = project.resource(section, name);
        Some(MountSpec {
            is_read_only: resource["content"].is_null() && resource["environment"].is_null(),
            source: if section == "secrets" {
                MountSource::Secret(resource)
            } else {
                MountSource::Config(resource)
            },
            target: entry["target"].text().unwrap_or(name).clone(),
            span: entry.span,
        })
    }

    /// Whether a file is mounted, rather than a directory. Goes by the name, because the source may only exist on the
    /// user's host.
    fn is_single_file(&self) -> bool {
        // A name such as `conf.d` is a directory.
        let has_file_name =
            |path: &str| Path::new(path).extension().is_some_and(|extension| extension != "d");
        match &self.source {
            MountSource::Bind(source) => has_file_name(source) && has_file_name(&self.target),
            // These are read-only exactly if they are mounted from a file, and not copied: see `resource`.
            MountSource::Config(_) | MountSource::Secret(_) => self.is_read_only,
            _ => false,
        }
    }
}
