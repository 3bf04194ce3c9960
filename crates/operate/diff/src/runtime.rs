//! Compares what surrounds a server that has no spec: the image, limits, ports and mounts of its container or
//! systemd unit. The server's own settings are compared in `existing/server.rs`, and all other keys in `keys.rs`.
//!
//! In a `Runtime`, `values` is the input of the chart or operator that creates the pod, if any. `is_managed` means
//! that the pod itself could not be seen, so that its mounts and ports are unknown.

use std::cmp::Ordering;
use std::path::{Path, PathBuf};

use cachewright_change::risks::Harm;
use cachewright_change::wording::HIDDEN_NAME;
use cachewright_change::{Action, Change, ChangeClass, ComparedValue, Hazard, Subject};
use cachewright_diagnostic::{MappedText, Provenance, Sources, Span, Spanned};
use cachewright_model::runtime::{
    Mount, NetworkMode, PortScope, ProjectName, PublishedPort, Runtime, Storage,
};
use cachewright_scan::ExistingServer;

/// A property of a container or unit that is compared as a set of entries. Reports show its serialized name.
#[derive(Clone, Copy, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub(super) enum RuntimePart {
    #[strum(serialize = "memory limit")]
    MemoryLimit,
    #[strum(serialize = "open files limit")]
    OpenFilesLimit,
    #[strum(serialize = "published ports")]
    Ports,
    Network,
    Volumes,
    #[strum(serialize = "other mounts")]
    OtherMounts,
    #[strum(serialize = "read-only root")]
    ReadOnlyRoot,
    Secrets,
}

/// The old or the new container, and the files that its spans point into.
type Side<'a> = (&'a Runtime, &'a Sources);

/// One entry of a [`RuntimePart`], such as a port. It may be confidential, so print it only through [`shown`].
#[derive(PartialEq)]
enum RuntimeValue<'a> {
    /// The name of a Secret, or of a key in one.
    Name(&'a str),
    Limit(u64),
    /// A limit that is not a size.
    UnreadLimit,
    Port {
        scope: PortScope,
        published: Option<u16>,
        target: u16,
        is_udp: bool,
    },
    Network(NetworkMode),
    Mount {
        source: Vec<&'a Path>,
        path: &'a Path,
        storage: Storage,
    },
    /// A volume that a chart creates. Our model of the chart makes up its name.
    VolumeOfChart(&'a Path),
    Enabled,
}

/// A value, and the places that it is written in.
struct Entry<'a> {
    value: RuntimeValue<'a>,
    spans: Vec<Span>,
}

impl<'a> Entry<'a> {
    fn new(value: RuntimeValue<'a>, span: Span) -> Self {
        Entry { value, spans: vec![span] }
    }

    fn mount(mount: &'a Mount, runtime: &Runtime) -> Self {
        let is_made_up = |name: &MappedText| name.provenance() == Provenance::Derived;
        if runtime.values.is_some() && matches!(mount.source.as_slice(), [name] if is_made_up(name)) {
            return Entry::new(RuntimeValue::VolumeOfChart(&mount.path), mount.span);
        }
        // As a path, `./data/` is the same as `./data`.
        let source = mount.source.iter().map(|name| Path::new(name.as_str())).collect();
        let spans = mount.source.iter().map(MappedText::span).chain([mount.span]).collect();
        Entry { value: RuntimeValue::Mount { source, path: &mount.path, storage: mount.storage }, spans }
    }
}

impl RuntimePart {
    pub(super) const ALL: [Self; 8] = [
        Self::MemoryLimit,
        Self::OpenFilesLimit,
        Self::Ports,
        Self::Network,
        Self::Volumes,
        Self::OtherMounts,
        Self::ReadOnlyRoot,
        Self::Secrets,
    ];

    /// How this part differs between two containers. `None` if it is the same, or only known for one of them.
    pub(super) fn change(self, old: Side<'_>, new: Side<'_>) -> Option<Change> {
        let (old_runtime, _) = old;
        let (new_runtime, _) = new;
        // Without known mounts, the other parts are unknown too. Only the memory limit is always compared.
        let is_known = |runtime: &Runtime| runtime.has_known_mounts() || matches!(self, Self::MemoryLimit);
        let old_entries = self.entries(old_runtime);
        let new_entries = self.entries(new_runtime);
        let is_same = has_all(&old_entries, &new_entries) && has_all(&new_entries, &old_entries);
        let is_guessed = matches!(self, Self::MemoryLimit) && has_guessed_limits([old_runtime, new_runtime]);
        if is_same || is_guessed || is_known(old_runtime) != is_known(new_runtime) {
            return None;
        }

        let (before, after) = unknown_if_equal(shown(&old_entries, old), shown(&new_entries, new));
        // An entry that both sides have is not what the edit is about.
        let [old_span, span] =
            [(&old_entries, &new_entries), (&new_entries, &old_entries)].map(|(own, others)| {
                let differing =
                    own.iter().rfind(|entry| others.iter().all(|other| other.value != entry.value));
                differing.or(own.last())?.spans.last().copied()
            });
        let change =
            Change::new(Subject::Runtime(self.into()), ChangeClass::Changed, after, before).with_span(span);
        // The ports of a pod are those of its Services, which change without it.
        let change = if matches!(self, Self::Ports) && new_runtime.platform.has_pods() {
            change.action(Action::Manual("apply the Service".to_owned()))
        } else {
            change.action(Action::Restart)
        };
        Some(Change {
            old_span,
            hazard: self.harms(old, new).into_iter().map(Harm::hazard).reduce(Hazard::and),
            ..change
        })
    }

    /// The risks of a change of this part.
    fn harms(self, old_side: Side<'_>, new_side: Side<'_>) -> Vec<Harm> {
        let (old, _) = old_side;
        let (new, _) = new_side;
        match self {
            Self::MemoryLimit if self.entries(old).is_empty() => vec![Harm::LessMemory],
            Self::MemoryLimit if old.limits.unread_memory.or(new.limits.unread_memory).is_some() => {
                vec![Harm::UnknownValue]
            }
            Self::MemoryLimit if is_lowered(old.limits.memory, new.limits.memory) => vec![Harm::LessMemory],
            // The default depends on the host, so a first limit is not known to be lower.
            Self::OpenFilesLimit
                if old.limits.open_files.is_some()
                    && is_lowered(old.limits.open_files, new.limits.open_files) =>
            {
                vec![Harm::FewerFiles]
            }
            Self::ReadOnlyRoot if new.files.read_only_root.is_none() => vec![Harm::WritableRoot],
            Self::MemoryLimit | Self::OpenFilesLimit | Self::ReadOnlyRoot => Vec::new(),
            Self::Ports => port_harms(old, new, has_unread_port(old_side) || has_unread_port(new_side)),
            Self::Network => match reach(new).cmp(&reach(old)) {
                Ordering::Greater => vec![Harm::WiderReach],
                Ordering::Less => vec![Harm::LostPort],
                Ordering::Equal => vec![Harm::NotAssessed],
            },
            Self::Volumes if loses_persistence(old, new) => vec![Harm::TemporaryVolume],
            Self::Volumes if has_unknown_source(old) || has_unknown_source(new) => vec![Harm::UnknownData],
            Self::Volumes => {
                // If all old volumes stay, the data stays too, and the added volume is for other files.
                let old_volumes = self.entries(old);
                let only_adds = !old_volumes.is_empty() && has_all(&self.entries(new), &old_volumes);
                vec![if only_adds { Harm::OtherMount } else { Harm::OtherVolume }]
            }
            Self::OtherMounts => vec![Harm::OtherMount],
            Self::Secrets => vec![Harm::OtherSecret],
        }
    }

    fn entries(self, runtime: &Runtime) -> Vec<Entry<'_>> {
        use RuntimeValue::{Enabled, Limit, Name, Network, Port, UnreadLimit};

        let mounts = |storage| runtime.files.mounts.iter().filter(move |mount| mount.storage == storage);
        let is_for_data = |mount: &&Mount| !mount.is_single_file && !mount.is_read_only;
        match self {
            Self::MemoryLimit => {
                let known = runtime.limits.memory.map(|limit| Entry::new(Limit(limit.value), limit.span));
                known
                    .into_iter()
                    .chain(runtime.limits.unread_memory.map(|span| Entry::new(UnreadLimit, span)))
                    .collect()
            }
            Self::OpenFilesLimit => runtime
                .limits
                .open_files
                .iter()
                .map(|limit| Entry::new(Limit(limit.value), limit.span))
                .collect(),
            Self::Ports => {
                let entry = |&PublishedPort { scope, published, target, is_udp, span }: &PublishedPort| {
                    Entry::new(Port { scope, published, target, is_udp }, span)
                };
                runtime.network.ports.iter().map(entry).collect()
            }
            Self::Network => {
                let networks =
                    runtime.network.mode.iter().filter(|network| network.value != NetworkMode::Shared);
                networks.map(|network| Entry::new(Network(network.value), network.span)).collect()
            }
            Self::Volumes => mounts(Storage::Persistent)
                .filter(is_for_data)
                .map(|mount| Entry::mount(mount, runtime))
                .collect(),
            Self::OtherMounts => {
                let files = mounts(Storage::Persistent).filter(|mount| !is_for_data(mount));
                let mut all: Vec<&Mount> = files.chain(mounts(Storage::Memory)).collect();
                // In Compose, these come with the image. A chart has its own, which change with its version.
                if runtime.platform.has_pods() && runtime.values.is_none() {
                    all.extend(mounts(Storage::Ephemeral));
                }
                all.into_iter().map(|mount| Entry::mount(mount, runtime)).collect()
            }
            Self::ReadOnlyRoot => {
                runtime.files.read_only_root.iter().map(|span| Entry::new(Enabled, *span)).collect()
            }
            Self::Secrets => {
                let names = mounts(Storage::Config)
                    .flat_map(|mount| &mount.source)
                    .chain(&runtime.start.secret_references);
                names.map(|name| Entry::new(Name(name.as_str()), name.span())).collect()
            }
        }
    }
}

/// Whether an `emptyDir` or a tmpfs takes the place of a persistent volume.
fn loses_persistence(old: &Runtime, new: &Runtime) -> bool {
    let mut volumes =
        old.files.mounts.iter().filter(|mount| {
            mount.storage == Storage::Persistent && !mount.is_read_only && !mount.is_single_file
        });
    let is_temporary = |mount: &Mount| {
        mount.storage == Storage::Memory || (mount.storage == Storage::Ephemeral && new.platform.has_pods())
    };
    volumes.any(|volume| new.mount_containing(&volume.path).is_some_and(is_temporary))
}

fn has_unknown_source(runtime: &Runtime) -> bool {
    let mut sources =
        runtime.files.mounts.iter().filter(|mount| !mount.is_read_only).flat_map(|mount| &mount.source);
    sources.any(|source| source.has(Provenance::Unknown))
}

/// Whether neither side writes a memory limit, and the default of a chart is not known on one of them.
fn has_guessed_limits(sides: [&Runtime; 2]) -> bool {
    let is_default = |side: &&Runtime| side.limits.memory.is_none() || side.limits.memory_field.is_some();
    let is_guess = |side: &&Runtime| side.values.as_ref().is_some_and(|values| !values.has_known_defaults);
    sides.iter().all(|side| is_default(side) && side.limits.unread_memory.is_none())
        && sides.iter().any(is_guess)
}

/// Whether a limit is new, or lower than before.
fn is_lowered(old: Option<Spanned<u64>>, new: Option<Spanned<u64>>) -> bool {
    new.is_some_and(|new| old.is_none_or(|old| new.value < old.value))
}

/// Whether the number of a published port is in a variable whose value is not known.
fn has_unread_port((runtime, sources): Side<'_>) -> bool {
    runtime
        .network
        .ports
        .iter()
        .any(|port| port.published.is_none() && sources.quote(port.span).contains('$'))
}

fn port_harms(old: &Runtime, new: &Runtime, has_unread_port: bool) -> Vec<Harm> {
    if old.network.ports.iter().chain(&new.network.ports).any(|port| port.scope == PortScope::Unknown) {
        return vec![Harm::UnknownValue];
    }
    let mut harms = Vec::new();
    if gains_port(old, new) {
        harms.push(Harm::WiderReach);
    }
    if loses_port(old, new) {
        // The variable may have the old number, but no number makes up for fewer ports or a narrower address.
        let may_stay =
            has_unread_port && new.network.ports.len() >= old.network.ports.len() && reach(new) >= reach(old);
        harms.push(if may_stay { Harm::UnknownValue } else { Harm::LostPort });
    }
    harms
}

/// Two different values can look the same, for example if both are written as a variable. Then neither is shown.
fn unknown_if_equal(old: ComparedValue, new: ComparedValue) -> (ComparedValue, ComparedValue) {
    if old == new { (ComparedValue::Unknown, ComparedValue::Unknown) } else { (old, new) }
}

/// Whether `entries` has every value in `others`.
fn has_all<'a>(entries: &[Entry<'a>], others: &[Entry<'a>]) -> bool {
    others.iter().all(|other| entries.iter().any(|entry| entry.value == other.value))
}

/// Formats entries for a report. Those of a pod are formatted from their values, because a chart often generates them.
/// All others are quoted from the file, which does not reveal the value of a variable.
fn shown(entries: &[Entry<'_>], (runtime, sources): Side<'_>) -> ComparedValue {
    let is_public = |span: &Span| !sources.slice(*span).contains('$') && !sources.mapped(*span).is_secret();
    // `64m` is 0.064 bytes, which has no other name.
    let is_fraction = |entry: &Entry<'_>| matches!(entry.value, RuntimeValue::Limit(..1024));
    if entries.is_empty()
        || entries.iter().any(is_fraction)
        || !runtime.platform.has_pods()
        || !entries.iter().flat_map(|entry| &entry.spans).all(is_public)
    {
        return written(entries, sources);
    }
    let mut texts: Vec<String> = entries.iter().map(|entry| entry.value.in_pod()).collect();
    // Several Services often have the same port.
    texts.dedup();
    ComparedValue::Text(texts.join(", "))
}

impl RuntimeValue<'_> {
    /// Formats the value as Kubernetes would, such as `512Mi`.
    fn in_pod(&self) -> String {
        match self {
            RuntimeValue::Name(name) => (*name).to_owned(),
            RuntimeValue::Limit(bytes) => quantity(*bytes),
            RuntimeValue::UnreadLimit => "(not a size)".to_owned(),
            RuntimeValue::Port { scope, published, target, .. } => port_text(*scope, *published, *target),
            RuntimeValue::Network(NetworkMode::Host) => "host".to_owned(),
            RuntimeValue::Network(_) | RuntimeValue::Enabled => "set".to_owned(),
            RuntimeValue::VolumeOfChart(path) => format!("a volume of the chart at {}", path.display()),
            RuntimeValue::Mount { path, storage: Storage::Ephemeral, .. } => {
                format!("emptyDir at {}", path.display())
            }
            RuntimeValue::Mount { path, storage: Storage::Memory, .. } => {
                format!("emptyDir in memory at {}", path.display())
            }
            RuntimeValue::Mount { source, path, .. } if source.is_empty() => path.display().to_string(),
            RuntimeValue::Mount { source, path, .. } => {
                let source: PathBuf = source.iter().collect();
                format!("{} at {}", source.display(), path.display())
            }
        }
    }
}

/// The shortest way to write a size in Kubernetes, such as `512Mi` or `300M`.
fn quantity(bytes: u64) -> String {
    let units = [("Gi", 1 << 30), ("Mi", 1 << 20), ("G", 1_000_000_000), ("M", 1_000_000), ("Ki", 1 << 10)];
    let exact = units.into_iter().filter(|(_, unit)| bytes.is_multiple_of(*unit));
    let texts = exact.map(|(name, unit)| format!("{}{name}", bytes / unit));
    texts.min_by_key(String::len).unwrap_or_else(|| bytes.to_string())
}

/// Such as `6380:6379 (load balancer)`.
pub(super) fn port_text(scope: PortScope, published: Option<u16>, target: u16) -> String {
    let scope = match scope {
        PortScope::Unknown => "unknown reach",
        PortScope::Cluster => "in the cluster",
        PortScope::Loopback => "loopback",
        PortScope::Restricted => "one network",
        PortScope::AllInterfaces => "all interfaces",
        PortScope::LoadBalancer => "load balancer",
    };
    match published.filter(|published| *published != target) {
        Some(published) => format!("{published}:{target} ({scope})"),
        None => format!("{target} ({scope})"),
    }
}

/// Quotes the entries from their files, on one line. A span inside another one is not repeated.
fn written(entries: &[Entry<'_>], sources: &Sources) -> ComparedValue {
    let mut spans: Vec<Span> = entries.iter().flat_map(|entry| &entry.spans).copied().collect();
    spans.sort_by_key(|span| (span.source, span.start, std::cmp::Reverse(span.end)));
    spans.dedup_by(|inner, outer| inner.source == outer.source && inner.end <= outer.end);
    let one_line =
        |span| sources.quote(span).trim_matches(['"', '\'']).split_whitespace().collect::<Vec<_>>().join(" ");
    let texts: Vec<String> = spans.into_iter().map(one_line).map(without_login).collect();
    if texts.is_empty() { ComparedValue::Absent } else { ComparedValue::Text(texts.join(", ")) }
}

/// The first host name of `server` that `other` does not have.
fn first_name_only_in(server: &ExistingServer, other: &ExistingServer, is_pod: bool) -> ComparedValue {
    // Each DNS name of a pod has a form with its domain. Names without a dot only distinguish the pod from its copies.
    let mut names = server.addresses.iter().filter(|name| !is_pod || name.contains('.'));
    match names.find(|name| !other.addresses.contains(name)) {
        Some(name) if server.is_public(name) => {
            ComparedValue::Text(without_assumed_domain(name, server).to_owned())
        }
        Some(_) => ComparedValue::Text(HIDDEN_NAME.to_owned()),
        None => ComparedValue::Absent,
    }
}

/// A DNS name without its namespace and domain, if the input does not state the namespace.
fn without_assumed_domain<'a>(name: &'a str, server: &ExistingServer) -> &'a str {
    let is_assumed = server.runtime.as_ref().is_some_and(|runtime| {
        runtime.placement.is_namespace_assumed || runtime.placement.namespace.is_none()
    });
    name.split_once(".default.svc").filter(|_| is_assumed).map_or(name, |(own, _)| own)
}

/// A change of the host names under which clients find a container. It shows the first lost and the first new name.
pub(super) fn names_change(old: &ExistingServer, new: &ExistingServer) -> Option<Change> {
    let is_pod = new.runtime.as_ref().is_some_and(|runtime| runtime.platform.has_pods());
    let lost = first_name_only_in(old, new, is_pod);
    let gained = first_name_only_in(new, old, is_pod);
    let hazard = match (&lost, &gained) {
        (ComparedValue::Absent, ComparedValue::Absent) => return None,
        (ComparedValue::Absent, _) => None,
        _ => Some(Harm::LostName.hazard()),
    };
    let action = if is_pod { Action::Manual("apply the Service".to_owned()) } else { Action::Restart };
    let change = Change::new(Subject::Runtime("host name or address"), ChangeClass::Changed, gained, lost);
    Some(Change { hazard, ..change.action(action) })
}

/// The widest group of clients that can reach a container from outside. `None` if it publishes nothing.
fn reach(runtime: &Runtime) -> Option<PortScope> {
    let is_on_host = runtime.network.mode.is_some_and(|network| network.value == NetworkMode::Host);
    runtime
        .network
        .ports
        .iter()
        .map(|port| port.scope)
        .chain(is_on_host.then_some(PortScope::AllInterfaces))
        .max()
}

/// Whether a port is no longer published, or only to fewer clients.
fn loses_port(old: &Runtime, new: &Runtime) -> bool {
    // A Service of any type still has its port in the cluster.
    let stays_in_cluster = |port: &PublishedPort| {
        let mut kept = new.network.services.iter().flat_map(|service| &service.ports);
        port.scope == PortScope::Cluster
            && kept.any(|(own, target)| Some(*own) == port.published && *target == port.target)
    };
    !old.network.ports.iter().all(|before| {
        stays_in_cluster(before)
            || new.network.ports.iter().any(|after| {
                after.published == before.published
                    && after.is_udp == before.is_udp
                    && after.scope >= before.scope
            })
    })
}

/// Whether a port is published to more clients. Another number for the same clients does not count.
fn gains_port(old: &Runtime, new: &Runtime) -> bool {
    let is_only_port_moved =
        old.network.ports.len() == 1 && new.network.ports.len() == 1 && reach(new) <= reach(old);
    // Pods reach each other without a Service, and the users of a host reach its containers without a published port.
    let adds_clients =
        |port: &&PublishedPort| ![PortScope::Cluster, PortScope::Loopback].contains(&port.scope);
    !is_only_port_moved && new.network.ports.iter().filter(adds_clients).any(|port| !publishes(old, port))
}

/// Whether a container publishes this port, to at least the same clients.
fn publishes(runtime: &Runtime, port: &PublishedPort) -> bool {
    runtime.network.ports.iter().any(|existing| {
        let is_same_port = existing.target == port.target || existing.published == port.published;
        is_same_port && existing.is_udp == port.is_udp && existing.scope >= port.scope
    })
}

/// Formats the name of an image without revealing confidential parts.
fn shown_image(image: &MappedText, sources: &Sources) -> ComparedValue {
    let is_public = !image.has(Provenance::Confidential) && !image.is_secret();
    let text = if is_public { image.as_str().to_owned() } else { sources.quote(image.span()) };
    ComparedValue::Text(without_login(text))
}

/// The change of a container's image. If `has_new_version`, a change of only the tag is left out, because the change of
/// the version already reports it.
pub(super) fn image_change(old: Side<'_>, new: Side<'_>, has_new_version: bool) -> Option<Change> {
    let (before, after) = old.0.image.name.as_ref().zip(new.0.image.name.as_ref())?;
    // For an unknown chart, the image is a guess from the values, which are compared separately. So is `latest` for a chart
    // whose version we do not know.
    let is_guess = |image: &MappedText, (runtime, sources): Side<'_>| {
        let is_default = image.ends_with(":latest") && !sources.slice(image.span()).contains("latest");
        runtime.is_managed || (runtime.values.is_some() && is_default)
    };
    if is_guess(before, old) || is_guess(after, new) || before.as_str() == after.as_str() {
        return None;
    }
    let [(old_repository, old_tag), (repository, tag)] =
        [before, after].map(|image| repository_and_tag(image));
    if has_new_version && old_repository == repository {
        return None;
    }
    let (live, wanted) = unknown_if_equal(shown_image(before, old.1), shown_image(after, new.1));
    let change = Change::new(Subject::Runtime("image"), ChangeClass::Changed, wanted, live);
    let is_same = (old_repository, old_tag) == (repository, tag) || has_same_digest(before, after);
    let harm = if old_repository == repository { Harm::NotAssessed } else { Harm::OtherCode };
    let hazard = if is_same { None } else { Some(harm.hazard()) };
    Some(Change { hazard, ..change.action(Action::Restart).with_span(Some(after.span())) })
}

/// Hides the login in `user:password@host/name`, as in a network share. The `@` of an image digest has no slash after it.
fn without_login(image: String) -> String {
    let at_signs = image.rmatch_indices('@');
    let mut rests = at_signs.map(|(start, _)| &image[start..]);
    match rests.find(|rest| rest.contains('/')) {
        Some(rest) => format!("…{rest}"),
        None => image,
    }
}

/// Whether two images are the same one, whatever their tags say.
pub(super) fn has_same_digest(image: &str, other: &str) -> bool {
    image.split_once('@').is_some_and(|(_, digest)| {
        other.split_once('@').is_some_and(|(_, other_digest)| other_digest == digest)
    })
}

/// Splits `docker.io/library/redis:7.2` into `redis` and `7.2`. The second part includes any digest.
pub(super) fn repository_and_tag(image: &str) -> (&str, &str) {
    let image = image.trim_start_matches("docker.io/").trim_start_matches("library/");
    let name_start = image.rfind('/').unwrap_or(0);
    let end = image[name_start..].find([':', '@']).map_or(image.len(), |end| name_start + end);
    (&image[..end], image.get(end + 1..).unwrap_or("latest"))
}

/// The name that Compose uses: the declared `name`, or else that of the directory.
fn effective_name(project: &ProjectName) -> Option<String> {
    match &project.declared {
        Some(name) => Some(name.as_str().to_owned()),
        None => project.directory.as_ref().map(|directory| directory.to_lowercase()),
    }
}

fn declared_name(project: &ProjectName, sources: &Sources) -> ComparedValue {
    match &project.declared {
        Some(name) => ComparedValue::Text(sources.quote(name.span())),
        None => ComparedValue::Absent,
    }
}

/// A change of the name of a Compose project, which gives it new volumes.
pub(super) fn project_change(old: Side<'_>, new: Side<'_>) -> Option<Change> {
    let before = old.0.placement.project.as_ref()?;
    let after = new.0.placement.project.as_ref()?;
    // Two versions of a file are often kept in different directories, so two directory names are not compared.
    let has_declared_name = before.declared.is_some() || after.declared.is_some();
    if !has_declared_name || effective_name(before) == effective_name(after) {
        return None;
    }
    let live = declared_name(before, old.1);
    let wanted = declared_name(after, new.1);
    let change = Change::new(Subject::Runtime("project name"), ChangeClass::Changed, wanted, live);
    let change = change.action(Action::Restart).with_span(after.declared.as_ref().map(MappedText::span));
    Some(Change { hazard: Some(Harm::OtherProject.hazard()), ..change })
}
