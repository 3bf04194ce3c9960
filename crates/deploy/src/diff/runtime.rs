//! Compares the containers or units of two existing servers.

use std::collections::BTreeSet;

use cachewright_diagnostic::{MappedText, Sources, Span, Spanned};
use cachewright_model::runtime::{NetworkMode, PortScope, ProjectName, PublishedPort, Runtime, Storage};

use crate::change::{Action, Change, ChangeClass, ComparedValue, Risk, Subject};

const DATA_MOVES: &str =
    "the server starts empty unless its data is in the new place: stop it, and copy the files";
const PASSWORD_MAY_CHANGE: &str = "if this changes a password, make sure that all clients have the new one";
const WIDER_REACH: &str = "more clients can reach the server; check who can, and that it needs a password";
const OTHER_NETWORKS: &str =
    "clients on a network that it leaves can no longer connect; check which networks they are on";
const LOST_PORT: &str =
    "clients that use the old port or address can no longer connect; see who is connected";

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

impl RuntimePart {
    pub(super) const ALL: [Self; 10] = [
        Self::Image,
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

    pub(super) fn subject(self) -> Subject {
        Subject::Runtime(self.into())
    }

    /// Compares values, but shows what was written, so that no variable's value is printed.
    pub(super) fn change(self, old: Side<'_>, new: Side<'_>) -> Option<Change> {
        let values = |side| self.values(side).into_iter().map(|item| item.value).collect::<BTreeSet<_>>();
        if values(old) == values(new) {
            return None;
        }
        let (before, after) = match (self.written(old), self.written(new)) {
            // The place of a Service's port does not have both of its numbers.
            (before, after) if before == after && matches!(self, Self::Ports) => {
                (port_numbers(old.0), port_numbers(new.0))
            }
            (before, after) if before == after => (ComparedValue::Unknown, ComparedValue::Unknown),
            different => different,
        };
        let change = Change::new(self.subject(), ChangeClass::Changed, after, before);
        // The ports of a pod are those of its Services, which change without it.
        let change = if matches!(self, Self::Ports) && new.0.platform.has_pods() {
            change.action(Action::Manual("apply the Service".to_owned()))
        } else {
            change.action(Action::Restart)
        };
        Some(match self {
            Self::Volumes => change.risky(Risk::DataLoss, DATA_MOVES),
            Self::Secrets => change.risky(Risk::Lockout, PASSWORD_MAY_CHANGE),
            Self::Ports | Self::Network if reach(new.0) > reach(old.0) => {
                change.risky(Risk::Exposure, WIDER_REACH)
            }
            Self::Ports if loses_port(old.0, new.0) => change.risky(Risk::Lockout, LOST_PORT),
            Self::Network if reach(new.0) < reach(old.0) => change.risky(Risk::Lockout, LOST_PORT),
            _ => change,
        })
    }

    /// Only for comparing: they may be confidential.
    pub(super) fn values(self, (runtime, sources): Side<'_>) -> Vec<Spanned<String>> {
        let as_written = |span| Spanned::new(sources.slice(span).to_owned(), span);
        let number = |limit: &Spanned<u64>| Spanned::new(limit.value.to_string(), limit.span);
        let text = |text: &MappedText| Spanned::new(text.as_str().to_owned(), text.span());
        let mounts = |storage| runtime.mounts.iter().filter(move |mount| mount.storage == storage);
        match self {
            Self::Image if runtime.is_managed => Vec::new(),
            Self::Image => runtime.image.iter().map(|image| as_written(image.span)).collect(),
            Self::MemoryLimit => runtime.memory_limit.iter().map(number).collect(),
            Self::OpenFilesLimit => runtime.open_files_limit.iter().map(number).collect(),
            Self::Ports => runtime
                .ports
                .iter()
                .map(|port| {
                    Spanned::new(
                        format!("{:?}", (port.scope, port.published, port.target, port.is_udp)),
                        port.span,
                    )
                })
                .collect(),
            Self::Network => runtime
                .network
                .iter()
                .filter(|network| network.value != NetworkMode::Shared)
                .map(|network| Spanned::new(format!("{:?}", network.value), network.span))
                .collect(),
            Self::Volumes | Self::OtherMounts => mounts(Storage::Persistent)
                .filter(|mount| {
                    (mount.is_single_file || mount.is_read_only) == matches!(self, Self::OtherMounts)
                })
                .flat_map(|mount| {
                    let path = Spanned::new(mount.path.display().to_string(), mount.span);
                    // `./data/` is the same directory as `./data`.
                    let source =
                        |name: &MappedText| Spanned::new(name.trim_end_matches('/').to_owned(), name.span());
                    mount.source.iter().map(source).chain([path])
                })
                .collect(),
            Self::Tmpfs => mounts(Storage::Memory)
                .map(|mount| Spanned::new(mount.path.display().to_string(), mount.span))
                .collect(),
            Self::ReadOnlyRoot => {
                runtime.read_only_root.iter().map(|span| Spanned::new(String::new(), *span)).collect()
            }
            Self::Secrets => mounts(Storage::Config)
                .flat_map(|mount| &mount.source)
                .chain(&runtime.secret_references)
                .map(text)
                .collect(),
        }
    }

    fn written(self, side @ (_, sources): Side<'_>) -> ComparedValue {
        let mut spans: Vec<Span> = self.values(side).iter().map(|item| item.span).collect();
        spans.sort_by_key(|span| (span.source, span.start, std::cmp::Reverse(span.end)));
        spans.dedup_by(|inner, outer| inner.source == outer.source && inner.end <= outer.end);
        let one_line = |span| {
            sources.quote(span).trim_matches(['"', '\'']).split_whitespace().collect::<Vec<_>>().join(" ")
        };
        let texts: Vec<String> = spans.into_iter().map(one_line).collect();
        if texts.is_empty() { ComparedValue::Absent } else { ComparedValue::Text(texts.join(", ")) }
    }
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
/// named.
pub(super) fn other_keys_change(old: &Runtime, new: &Runtime) -> Option<Change> {
    let fingerprint = |runtime: &Runtime, key: &str| runtime.other_keys.get(key).map(|hash| hash.value);
    let mut keys: BTreeSet<&str> =
        old.other_keys.keys().chain(new.other_keys.keys()).map(String::as_str).collect();
    keys.retain(|key| fingerprint(old, key) != fingerprint(new, key));
    if keys.is_empty() {
        return None;
    }
    let leaves_network = keys.contains("networks") && old.other_keys.contains_key("networks");
    let span = keys.iter().find_map(|key| new.other_keys.get(*key)).map(|hash| hash.span);
    let names = ComparedValue::Text(Vec::from_iter(keys).join(", "));
    let change =
        Change::new(Subject::Runtime("other keys"), ChangeClass::Changed, names, ComparedValue::Unknown);
    let change = change.action(Action::Restart).with_span(span);
    Some(if leaves_network { change.risky(None, OTHER_NETWORKS) } else { change })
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
    Some(
        change.risky(
            Risk::DataLoss,
            "its volumes get new names, so the server starts empty: copy the data first",
        ),
    )
}
