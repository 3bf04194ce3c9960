//! Compares the containers or units of two existing servers.

use std::collections::BTreeSet;
use std::path::Path;

use cachewright_change::risks::Harm;
use cachewright_change::wording::HIDDEN_NAME;
use cachewright_change::{Action, Change, ChangeClass, ComparedValue, Subject};
use cachewright_diagnostic::{MappedText, Sources, Span};
use cachewright_model::runtime::{
    Mount, NetworkMode, PortScope, ProjectName, PublishedPort, Runtime, Storage,
};
use cachewright_scan::ExistingServer;

/// An edit of these mostly shows as a change of settings.
const START_KEYS: [&str; 2] = [Runtime::COMMAND, Runtime::ENVIRONMENT];

#[derive(Clone, Copy, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub(super) enum RuntimePart {
    Image,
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
    Tmpfs,
    #[strum(serialize = "read-only root")]
    ReadOnlyRoot,
    Secrets,
}

type Side<'a> = (&'a Runtime, &'a Sources);

/// One entry of a part. It is only for comparing, because it may be confidential.
#[derive(PartialEq)]
enum RuntimeValue<'a> {
    /// An image as it is written, or the name of a Secret or of one of its keys.
    Name(&'a str),
    Limit(u64),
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
    },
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

    fn mount(mount: &'a Mount) -> Self {
        // As a path, `./data/` is the same as `./data`.
        let source = mount.source.iter().map(|name| Path::new(name.as_str())).collect();
        let spans = mount.source.iter().map(MappedText::span).chain([mount.span]).collect();
        Entry { value: RuntimeValue::Mount { source, path: &mount.path }, spans }
    }
}

impl RuntimePart {
    /// A new version comes with another image, and says more.
    pub(super) const BESIDES_IMAGE: [Self; 9] = [
        Self::MemoryLimit,
        Self::OpenFilesLimit,
        Self::Ports,
        Self::Network,
        Self::Volumes,
        Self::OtherMounts,
        Self::Tmpfs,
        Self::ReadOnlyRoot,
        Self::Secrets,
    ];

    /// Compares values, but shows what was written, so that no variable's value is printed.
    pub(super) fn change(self, old: Side<'_>, new: Side<'_>) -> Option<Change> {
        let (old_entries, new_entries) = (self.entries(old), self.entries(new));
        if has_all(&old_entries, &new_entries) && has_all(&new_entries, &old_entries) {
            return None;
        }
        let (before, after) = match (written(&old_entries, old.1), written(&new_entries, new.1)) {
            // The place of a Service's port does not have both of its numbers.
            (before, after) if before == after && matches!(self, Self::Ports) => {
                (port_numbers(old.0), port_numbers(new.0))
            }
            (before, after) if before == after => (ComparedValue::Unknown, ComparedValue::Unknown),
            different => different,
        };
        let span = new_entries.last().and_then(|entry| entry.spans.last().copied());
        let change =
            Change::new(Subject::Runtime(self.into()), ChangeClass::Changed, after, before).with_span(span);
        // The ports of a pod are those of its Services, which change without it.
        let change = if matches!(self, Self::Ports) && new.0.platform.has_pods() {
            change.action(Action::Manual("apply the Service".to_owned()))
        } else {
            change.action(Action::Restart)
        };
        let harm = match self {
            Self::Volumes => Some(Harm::OtherVolume),
            Self::Secrets => Some(Harm::OtherSecret),
            Self::Ports | Self::Network if reach(new.0) > reach(old.0) => Some(Harm::WiderReach),
            Self::Ports if loses_port(old.0, new.0) => Some(Harm::LostPort),
            Self::Network if reach(new.0) < reach(old.0) => Some(Harm::LostPort),
            _ => None,
        };
        Some(Change { hazard: harm.map(Harm::hazard), ..change })
    }

    fn entries(self, (runtime, sources): Side<'_>) -> Vec<Entry<'_>> {
        use RuntimeValue::{Enabled, Limit, Name, Network, Port};

        let mounts = |storage| runtime.mounts.iter().filter(move |mount| mount.storage == storage);
        let is_for_data = |mount: &&Mount| !mount.is_single_file && !mount.is_read_only;
        match self {
            Self::Image if runtime.is_managed => Vec::new(),
            Self::Image => runtime
                .image
                .iter()
                .map(|image| Entry::new(Name(sources.slice(image.span)), image.span))
                .collect(),
            Self::MemoryLimit => {
                runtime.memory_limit.iter().map(|limit| Entry::new(Limit(limit.value), limit.span)).collect()
            }
            Self::OpenFilesLimit => runtime
                .open_files_limit
                .iter()
                .map(|limit| Entry::new(Limit(limit.value), limit.span))
                .collect(),
            Self::Ports => {
                let entry = |&PublishedPort { scope, published, target, is_udp, span }: &PublishedPort| {
                    Entry::new(Port { scope, published, target, is_udp }, span)
                };
                runtime.ports.iter().map(entry).collect()
            }
            Self::Network => {
                let own = runtime.network.iter().filter(|network| network.value != NetworkMode::Shared);
                own.map(|network| Entry::new(Network(network.value), network.span)).collect()
            }
            Self::Volumes => mounts(Storage::Persistent).filter(is_for_data).map(Entry::mount).collect(),
            Self::OtherMounts => {
                mounts(Storage::Persistent).filter(|mount| !is_for_data(mount)).map(Entry::mount).collect()
            }
            Self::Tmpfs => mounts(Storage::Memory).map(Entry::mount).collect(),
            Self::ReadOnlyRoot => {
                runtime.read_only_root.iter().map(|span| Entry::new(Enabled, *span)).collect()
            }
            Self::Secrets => {
                let names =
                    mounts(Storage::Config).flat_map(|mount| &mount.source).chain(&runtime.secret_references);
                names.map(|name| Entry::new(Name(name.as_str()), name.span())).collect()
            }
        }
    }
}

fn has_all<'a>(entries: &[Entry<'a>], others: &[Entry<'a>]) -> bool {
    others.iter().all(|other| entries.iter().any(|entry| entry.value == other.value))
}

fn written(entries: &[Entry<'_>], sources: &Sources) -> ComparedValue {
    let mut spans: Vec<Span> = entries.iter().flat_map(|entry| &entry.spans).copied().collect();
    spans.sort_by_key(|span| (span.source, span.start, std::cmp::Reverse(span.end)));
    spans.dedup_by(|inner, outer| inner.source == outer.source && inner.end <= outer.end);
    let one_line =
        |span| sources.quote(span).trim_matches(['"', '\'']).split_whitespace().collect::<Vec<_>>().join(" ");
    let texts: Vec<String> = spans.into_iter().map(one_line).collect();
    if texts.is_empty() { ComparedValue::Absent } else { ComparedValue::Text(texts.join(", ")) }
}

/// The names under which clients no longer find a container, and those that it gets. Each side shows its first one.
pub(super) fn names_change(old: &ExistingServer, new: &ExistingServer) -> Option<Change> {
    let is_pod = new.runtime.as_ref().is_some_and(|runtime| runtime.platform.has_pods());
    let only_in = |server: &ExistingServer, other: &ExistingServer| {
        // Each DNS name of a pod has a form with its domain. Its other names only tell it from its copies.
        let mut names = server.addresses.iter().filter(|name| !is_pod || name.contains('.'));
        match names.find(|name| !other.addresses.contains(name)) {
            Some(name) if server.is_public(name) => ComparedValue::Text(name.clone()),
            Some(_) => ComparedValue::Text(HIDDEN_NAME.to_owned()),
            None => ComparedValue::Absent,
        }
    };
    let (lost, gained) = (only_in(old, new), only_in(new, old));
    let hazard = match (&lost, &gained) {
        (ComparedValue::Absent, ComparedValue::Absent) => return None,
        (ComparedValue::Absent, _) => None,
        _ => Some(Harm::LostName.hazard()),
    };
    let action = if is_pod { Action::Manual("apply the Service".to_owned()) } else { Action::Restart };
    let change = Change::new(Subject::Runtime("host name"), ChangeClass::Changed, gained, lost);
    Some(Change { hazard, ..change.action(action) })
}

/// The widest group of clients that can reach a container from outside. `None` if it publishes nothing.
fn reach(runtime: &Runtime) -> Option<PortScope> {
    let is_on_host = runtime.network.is_some_and(|network| network.value == NetworkMode::Host);
    runtime.ports.iter().map(|port| port.scope).chain(is_on_host.then_some(PortScope::AllInterfaces)).max()
}

/// Whether a port is no longer published, or only to fewer clients.
fn loses_port(old: &Runtime, new: &Runtime) -> bool {
    let is_kept = |old: &PublishedPort| {
        new.ports
            .iter()
            .any(|new| (new.published, new.is_udp) == (old.published, old.is_udp) && new.scope >= old.scope)
    };
    !old.ports.iter().all(is_kept)
}

/// An edit of anything else in a container or unit, such as its user. Its values may be secret, so only the keys are
/// named. That covers images that we do not know, and tags from variables, unless `is_image_reported`.
pub(super) fn other_keys_change(old: &Runtime, new: &Runtime, is_image_reported: bool) -> Option<Change> {
    let mut keys: BTreeSet<&str> =
        old.other_keys.keys().chain(new.other_keys.keys()).map(String::as_str).collect();
    keys.retain(|key| {
        !START_KEYS.contains(key) && !Runtime::FIXED_KEYS.contains(key) && has_changed(old, new, key)
    });
    if is_image_reported {
        keys.remove("image");
    }
    if keys.is_empty() {
        return None;
    }
    let leaves_network = keys.contains("networks") && old.other_keys.contains_key("networks");
    let span = keys.iter().find_map(|key| new.other_keys.get(*key)).map(|hash| hash.span);
    let names = ComparedValue::Text(Vec::from_iter(keys).join(", "));
    let change =
        Change::new(Subject::Runtime("other keys"), ChangeClass::Changed, names, ComparedValue::Unknown);
    let change = change.action(Action::Restart).with_span(span);
    Some(Change { hazard: leaves_network.then(|| Harm::LeftNetwork.hazard()), ..change })
}

/// An edit that an existing workload refuses, such as another size of its volumes.
pub(super) fn fixed_keys_change(old: &Runtime, new: &Runtime) -> Option<Change> {
    let keys: Vec<&str> = Runtime::FIXED_KEYS.into_iter().filter(|key| has_changed(old, new, key)).collect();
    if keys.is_empty() {
        return None;
    }
    let span = keys.iter().find_map(|key| new.other_keys.get(*key)).map(|hash| hash.span);
    let names = ComparedValue::Text(keys.join(", "));
    let change =
        Change::new(Subject::Runtime("workload"), ChangeClass::Changed, names, ComparedValue::Unknown);
    let note = "an existing workload refuses this, so it must be created again; its volumes stay as they are";
    Some(change.action(Action::Manual("by hand".to_owned())).note(note).with_span(span))
}

fn has_changed(old: &Runtime, new: &Runtime, key: &str) -> bool {
    old.other_keys.get(key).map(|hash| hash.value) != new.other_keys.get(key).map(|hash| hash.value)
}

/// An edit of how the server is started. It needs a new container or process even if all settings stay the same.
pub(super) fn start_change(old: &Runtime, new: &Runtime) -> Option<Change> {
    let mut parts: Vec<&str> = START_KEYS.into_iter().filter(|key| has_changed(old, new, key)).collect();
    let span = parts.iter().find_map(|key| new.other_keys.get(*key)).map(|hash| hash.span);
    let has_mounts_of = |one: &Runtime, other: &Runtime| {
        let is_same = |a: &Mount, b: &Mount| {
            (&a.path, a.storage, a.is_read_only) == (&b.path, b.storage, b.is_read_only)
        };
        other.mounts.iter().all(|mount| one.mounts.iter().any(|own| is_same(own, mount)))
    };
    if !has_mounts_of(old, new) || !has_mounts_of(new, old) {
        parts.push("mounts");
    }
    let process = |runtime: &Runtime| {
        let file = runtime.config_file.as_ref().map(|file| file.value.clone());
        (file, runtime.is_last_command, runtime.shell_parent.is_some())
    };
    if parts.is_empty() && process(old) != process(new) {
        parts.push("script");
    }
    if parts.is_empty() {
        return None;
    }
    let parts = ComparedValue::Text(format!("new {}", parts.join(", ")));
    let change =
        Change::new(Subject::Runtime("startup"), ChangeClass::Changed, parts, ComparedValue::Unknown);
    Some(change.action(Action::Restart).with_span(span))
}

/// Each as `PUBLISHED:TARGET`.
fn port_numbers(runtime: &Runtime) -> ComparedValue {
    let numbers = |port: &PublishedPort| match port.published {
        Some(published) => format!("{published}:{}", port.target),
        None => port.target.to_string(),
    };
    ComparedValue::Text(runtime.ports.iter().map(numbers).collect::<Vec<_>>().join(", "))
}

/// A Compose project with another name has other volumes. Two versions of a file are often in different directories, so
/// a directory only counts against a `name`.
pub(super) fn project_change(old: Side<'_>, new: Side<'_>) -> Option<Change> {
    let (before, after) = (old.0.project.as_ref()?, new.0.project.as_ref()?);
    let name = |project: &ProjectName| match &project.declared {
        Some(name) => Some(name.as_str().to_owned()),
        None => project.directory.as_ref().map(|directory| directory.to_lowercase()),
    };
    if before.declared.is_none() && after.declared.is_none() || name(before) == name(after) {
        return None;
    }
    let written = |project: &ProjectName, sources: &Sources| match &project.declared {
        Some(name) => ComparedValue::Text(sources.quote(name.span())),
        None => ComparedValue::Absent,
    };
    let (live, wanted) = (written(before, old.1), written(after, new.1));
    let change = Change::new(Subject::Runtime("project name"), ChangeClass::Changed, wanted, live);
    let change = change.action(Action::Restart).with_span(after.declared.as_ref().map(MappedText::span));
    Some(Change { hazard: Some(Harm::OtherProject.hazard()), ..change })
}
