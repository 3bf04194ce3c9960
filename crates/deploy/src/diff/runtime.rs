//! Compares the containers or units of two existing servers.

use std::collections::BTreeSet;

use cachewright_diagnostic::{MappedText, Sources, Span, Spanned};
use cachewright_model::runtime::{NetworkMode, Runtime, Storage};

use crate::change::{Action, Change, ChangeClass, ComparedValue, Risk, Subject};

const DATA_MOVES: &str =
    "the server starts empty unless its data is in the new place: stop it, and copy the files";
const PASSWORD_MAY_CHANGE: &str = "if this changes a password, make sure that all clients have the new one";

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
    Tmpfs,
    #[strum(serialize = "read-only root")]
    ReadOnlyRoot,
    Secrets,
}

type Side<'a> = (&'a Runtime, &'a Sources);

impl RuntimePart {
    pub(super) const ALL: [Self; 9] = [
        Self::Image,
        Self::MemoryLimit,
        Self::OpenFilesLimit,
        Self::Ports,
        Self::Network,
        Self::Volumes,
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
            (before, after) if before == after => (ComparedValue::Unknown, ComparedValue::Unknown),
            different => different,
        };
        let change = Change::new(self.subject(), ChangeClass::Changed, after, before).action(Action::Restart);
        Some(match self {
            Self::Volumes => change.risky(Risk::DataLoss, DATA_MOVES),
            Self::Secrets => change.risky(Risk::Lockout, PASSWORD_MAY_CHANGE),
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
            Self::Volumes => mounts(Storage::Persistent)
                .filter(|mount| !mount.is_single_file && !mount.is_read_only)
                .flat_map(|mount| {
                    let path = Spanned::new(mount.path.display().to_string(), mount.span);
                    mount.source.iter().map(text).chain([path])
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
