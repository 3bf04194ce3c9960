//! [`Side`]: what the old or the new input shows of one server.
//!
//! A *managed* container is one that a chart or an operator creates, so that its mounts and ports are unknown. A
//! *modeled* server is our model of such a container. Its labels, volume names and paths are made up.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use cachewright_change::{Change, Subject};
use cachewright_diagnostic::{MappedText, Provenance, Sources, Span, Syntax};
use cachewright_model::runtime::{
    DEFAULT_PORTS, Mount, NetworkMode, PublishedPort, Runtime, Storage, Values,
};
use cachewright_model::{AnyNode, Candidates, Origin, ServerConfig, SettingKey, UnknownScope};
use cachewright_scan::existing::{Fleet, FleetMember, stated_release};
use cachewright_scan::{ConfigKind, ExistingServer};
use cachewright_servers::catalog::Release;
use cachewright_servers::names::{APPENDONLY, DIR, LOADMODULE, PORT, SAVE, UNIX_SOCKET, USER};

use crate::new_servers::{KeptData, Outline, RequiredLogin};
use crate::runtime::{port_text, repository_and_tag};

/// The namespace that is assumed for a pod that states none. The tool that installs the pod may choose another.
const DEFAULT_NAMESPACE: &str = "default";

/// One server in the old or in the new input.
pub(super) struct Side<'m> {
    pub(super) node: AnyNode<'m>,
    pub(super) server: &'m ExistingServer,
    pub(super) config: &'m ServerConfig,
    /// Which copy of its service or workload this server is.
    pub(super) ordinal: usize,
    /// How many copies the service or workload has.
    pub(super) copies: usize,
    fleet: &'m Fleet,
    users: OnceCell<UserIndex>,
}

impl<'m> Side<'m> {
    pub(super) fn new(fleet: &'m Fleet, node: &AnyNode<'m>) -> Self {
        let FleetMember { server, config, ordinal, copies, .. } = fleet.member(node);
        Side { node: *node, server, config, ordinal, copies, fleet, users: OnceCell::new() }
    }

    pub(super) fn sources(&self) -> &Sources {
        &self.fleet.stack.sources
    }

    /// The server's Compose service or pod. `None` for a bare image, which does not say where it runs.
    pub(super) fn container(&self) -> Option<&Runtime> {
        self.server.runtime.as_ref().filter(|runtime| runtime.is_container() && !runtime.is_image_only)
    }

    pub(super) fn hides_settings(&self) -> bool {
        self.server.hides_settings()
    }

    /// Whether the value of `subject` is only assumed to be the default, because the input could not be read in full.
    pub(super) fn assumes_default(&self, subject: &Subject) -> bool {
        match subject {
            Subject::Setting(name) => {
                self.config.candidates(&SettingKey::setting(&self.config.target, name)) == Candidates::Any
            }
            Subject::User(name) => self.hides_settings() && self.user_spans(name).is_empty(),
            _ => false,
        }
    }

    /// Whether a setting looks unset, but a script or a client may set it.
    pub(super) fn is_conditional(&self, name: &str) -> bool {
        !self.hides_settings()
            && self.server.may_set_unseen(name)
            && self.config.in_effect(name).origin == Origin::Default
    }

    /// Whether this is known to be the only server of its deployment. A bare image or an unknown chart may run any
    /// number of copies.
    pub(super) fn is_alone(&self) -> bool {
        let has_unknown_copies =
            self.server.runtime.as_ref().is_some_and(|runtime| !runtime.has_known_mounts());
        self.node.deployment.is_server()
            && self.node.deployment.is_standalone()
            && self.copies == 1
            && !has_unknown_copies
    }

    pub(super) fn is_managed(&self) -> bool {
        self.container().is_some_and(|runtime| runtime.is_managed)
    }

    pub(super) fn is_modeled(&self) -> bool {
        self.values().is_some()
    }

    /// Whether both are modeled, or neither is.
    pub(super) fn is_like(&self, other: &Side<'_>) -> bool {
        self.is_modeled() == other.is_modeled()
    }

    /// Whether a setting comes from the image, and not from the user.
    pub(super) fn is_from_image(&self, subject: &Subject) -> bool {
        let (Subject::Setting(name), Some(runtime)) = (subject, &self.server.runtime) else { return false };
        let Some(span) = self.config.in_effect(name).place() else { return true };
        let line = self.sources().line_span(span);
        runtime.image.directives.iter().any(|name| self.sources().line_span(*name) == line)
    }

    /// Whether only the names of some values suggest this server, in a chart that we do not know.
    pub(super) fn is_guess(&self) -> bool {
        self.hides_settings() && self.is_managed()
    }

    /// Whether its keys outlive a restart, in its files or on a peer. `None` if that could not be read.
    pub(super) fn keeps_data(&self) -> Option<bool> {
        if self.hides_settings() || self.is_managed() {
            None
        } else if !self.node.deployment.is_standalone() {
            Some(true)
        } else if self.has_no_volume() {
            Some(false)
        } else {
            self.config.persists()
        }
    }

    /// Like [`Side::keeps_data`], but a server that is only partly read is taken at its word if it asks to save its keys.
    pub(super) fn saves_to_volume(&self) -> Option<bool> {
        let has_volume = self.container().is_some_and(|runtime| {
            runtime.has_known_mounts()
                && runtime.files.mounts.iter().any(|mount| mount.storage == Storage::Persistent)
        });
        self.keeps_data().or((self.asks_to_save() && has_volume).then_some(true))
    }

    /// Whether its own lines turn on persistence. The default snapshots say nothing about what its data is worth.
    pub(super) fn asks_to_save(&self) -> bool {
        self.config.boolean(APPENDONLY) == Some(true)
            || (self.config.saves_snapshots() == Some(true)
                && self.config.in_effect(SAVE).origin != Origin::Default)
    }

    /// The mount with its data directory. `None` if it has none, or if that is unknown.
    pub(super) fn data_mount(&self) -> Option<&Mount> {
        self.container()?.mount_containing(self.config.text(DIR)?.as_ref())
    }

    /// Whether this server may find the files that `other` has saved. Claims and volumes belong to one platform and
    /// namespace, and those that a `StatefulSet` claims to its name.
    pub(super) fn may_load_data_of(&self, other: &Side<'_>) -> bool {
        let (Some(own), Some(theirs)) = (self.container(), other.container()) else { return true };
        let namespaces = self.stated_namespace().zip(other.stated_namespace());
        if own.platform != theirs.platform || namespaces.is_some_and(|(own, theirs)| own != theirs) {
            return false;
        }
        let volumes = |side: &Side<'_>, runtime: &Runtime| -> Vec<String> {
            let mounts = runtime.files.mounts.iter().filter(|mount| {
                mount.storage == Storage::Persistent && !mount.is_read_only && !mount.is_single_file
            });
            let name = |mount: &Mount| {
                let name = mount.source.first()?.as_str();
                Some(if mount.claim.is_some() {
                    format!("{name}-{}-{}", side.workload(), side.ordinal)
                } else {
                    name.to_owned()
                })
            };
            mounts.filter_map(name).collect()
        };
        let old_volumes = volumes(other, theirs);
        !own.has_known_mounts() || volumes(self, own).iter().any(|name| old_volumes.contains(name))
    }

    /// The name of its service, workload, unit or file.
    pub(super) fn workload(&self) -> String {
        self.server.path().to_string_lossy().into_owned()
    }

    /// Its version and its storage. `release` applies if it states no version.
    pub(super) fn outline(&self, release: Option<Release>) -> Outline {
        let on_volume = self.data_mount().is_some_and(|mount| mount.storage == Storage::Persistent);
        let data = match self.config.persists() {
            _ if !self.node.deployment.is_server() => None,
            _ if self.has_no_volume() => Some(KeptData::Temporary),
            _ if self.hides_settings() || self.is_managed() => Some(KeptData::Unknown),
            Some(false) => Some(KeptData::InMemory),
            Some(true) if on_volume => Some(KeptData::OnVolume),
            Some(true) if self.has_anonymous_volume() => Some(KeptData::OnAnonymousVolume),
            Some(true) if self.container().is_none() => Some(KeptData::InFiles),
            _ => Some(KeptData::Unknown),
        };
        let version = match (stated_release(self.server, release), self.floating_major()) {
            _ if self.server.is_fork() => None,
            (Some(release), Some(major)) => Some(format!("{} {major}", release.engine.title())),
            (release, _) => release.map(|release| format!("{} {}", release.engine.title(), release.versions)),
        };
        Outline { version, data }
    }

    /// The name of the volume with its data directory, followed by the path in that volume.
    pub(super) fn data_location(&self) -> Option<PathBuf> {
        let mount = self.data_mount().filter(|mount| !mount.source.is_empty())?;
        let volume: PathBuf = mount.source.iter().map(MappedText::as_str).collect();
        Some(volume.join(PathBuf::from(self.config.text(DIR)?).strip_prefix(&mount.path).ok()?))
    }

    /// Whether it may listen on a port. A server that is only partly read is assumed to leave the default ports of other
    /// kinds of servers to those.
    fn may_listen_on(&self, port: u16) -> bool {
        match self.server.endpoint(self.config).ports {
            Some(ports) => ports.contains(&port),
            None if self.server.kind == ConfigKind::Memcached && !self.server.may_set_unseen(PORT) => {
                port == self.node.node.port
            }
            None => port == self.node.node.port || !DEFAULT_PORTS.contains(&port),
        }
    }

    /// Its runtime, with only the ports that lead to this server or to `other`, its counterpart. The Services of a pod also
    /// have those of its other containers, such as a sentinel.
    pub(super) fn runtime_with_ports_of(&self, other: &Side<'_>) -> Option<Runtime> {
        let mut runtime = self.server.runtime.clone()?;
        if runtime.platform.has_pods() {
            runtime
                .network
                .ports
                .retain(|port| self.may_listen_on(port.target) || other.may_listen_on(port.target));
        }
        Some(runtime)
    }

    /// Whether it is a container whose data directory does not outlive it.
    pub(super) fn has_no_volume(&self) -> bool {
        let Some((runtime, dir)) = self.container_and_data_dir() else {
            // Wherever that directory is, a pod only has the volumes that it declares.
            return self.is_pod_without_volume();
        };
        let is_pod = runtime.platform.has_pods();
        match runtime.mount_containing(&dir).map(|mount| mount.storage) {
            // An image that we do not know may declare a volume.
            None => is_pod || runtime.image.known.is_some(),
            Some(Storage::Ephemeral) => is_pod,
            Some(storage) => storage == Storage::Memory,
        }
    }

    /// Whether it is a pod that certainly has no persistent volume, whatever its settings are.
    pub(super) fn is_pod_without_volume(&self) -> bool {
        let Some(runtime) = self.container() else { return false };
        runtime.platform.has_pods()
            && runtime.has_known_mounts()
            && self.server.unknowns.iter().all(|unknown| unknown.scope != UnknownScope::Runtime)
            && runtime.files.mounts.iter().all(|mount| mount.storage != Storage::Persistent)
    }

    pub(super) fn has_anonymous_volume(&self) -> bool {
        let mount = self.container_and_data_dir().and_then(|(runtime, dir)| runtime.mount_containing(&dir));
        mount.is_some_and(|mount| mount.storage == Storage::Ephemeral)
    }

    /// `None` unless its mounts are known.
    fn container_and_data_dir(&self) -> Option<(&Runtime, PathBuf)> {
        let runtime = self.container().filter(|runtime| runtime.has_known_mounts())?;
        Some((runtime, self.config.text(DIR).filter(|dir| dir.starts_with('/'))?.into()))
    }

    pub(super) fn values(&self) -> Option<&'m Values> {
        self.server.runtime.as_ref()?.values.as_deref()
    }

    pub(super) fn image(&self) -> Option<&str> {
        Some(self.server.runtime.as_ref()?.image.name.as_ref()?.as_str())
    }

    /// The `7` of a tag such as `7-alpine`.
    pub(super) fn floating_major(&self) -> Option<&str> {
        let version = repository_and_tag(self.image()?).1.split(['-', '@']).next()?;
        version.parse::<u8>().is_ok().then_some(version)
    }

    pub(super) fn loads_own_modules(&self) -> bool {
        self.server.lines().any(|(_, line)| line.has_name(LOADMODULE))
    }

    /// Where it is reached, and which login it asks for.
    pub(super) fn addresses_and_login(&self) -> (Vec<String>, RequiredLogin) {
        let login = if self.server.may_set_unseen(USER) {
            RequiredLogin::Unknown
        } else {
            RequiredLogin::for_node(&self.node)
        };
        let container = self.container().and(self.runtime_with_ports_of(self));
        let addresses = match container {
            _ if self.has_only_socket() => vec!["its Unix socket only".to_owned()],
            Some(runtime)
                if runtime.network.mode.is_some_and(|network| network.value == NetworkMode::Host) =>
            {
                vec!["the network of its host".to_owned()]
            }
            Some(runtime) if !runtime.network.ports.is_empty() => {
                let text = |port: &PublishedPort| {
                    format!("port {}", port_text(port.scope, port.published, port.target))
                };
                runtime.network.ports.iter().map(text).collect()
            }
            Some(runtime) if !runtime.is_managed => vec!["the network of its containers".to_owned()],
            Some(_) => Vec::new(),
            None if self.server.may_set_unseen(PORT) || self.config.in_effect(PORT).is_confidential => {
                Vec::new()
            }
            None => vec![format!("port {}", self.node.node.port)],
        };
        (addresses, login)
    }

    fn has_only_socket(&self) -> bool {
        if self.server.kind == ConfigKind::Memcached {
            // With a socket, memcached opens no port.
            return self.config.text(UNIX_SOCKET).is_some();
        }
        self.server.endpoint(self.config).ports.is_some_and(|ports| ports.is_empty())
    }

    /// Its file, and for a container its namespace and its name.
    pub(super) fn location(&self) -> PathBuf {
        if self.container().is_none() {
            return self.server.path().to_owned();
        }
        let file = self.sources().locate(self.server.declaration.span).file;
        PathBuf::from(file).join(self.namespace()).join(self.server.path())
    }

    /// The file with its declaration, and for a chart those with its values.
    pub(super) fn declaring_files(&self) -> BTreeSet<&str> {
        let values = self.values().into_iter().flat_map(|values| values.read.paths()).map(|(_, span)| span);
        let spans = values.chain([self.server.declaration.span]);
        spans.map(|span| &*self.sources().get(self.sources().resolve(span).source).name).collect()
    }

    /// The last `depth` parts of its location, but at least the whole name of a container, and which copy it is.
    pub(super) fn identity(&self, depth: usize) -> String {
        let depth =
            if self.container().is_some() { depth.max(self.server.path().iter().count()) } else { depth };
        let location = self.location();
        let end: PathBuf = location.iter().skip(location.iter().count().saturating_sub(depth)).collect();
        format!("{} {}", end.display(), self.ordinal)
    }

    pub(super) fn runtime(&self) -> Option<(&Runtime, &Sources)> {
        Some((self.server.runtime.as_ref()?, self.sources()))
    }

    pub(super) fn stated_namespace(&self) -> Option<&str> {
        let runtime = self.server.runtime.as_ref()?;
        if runtime.placement.is_namespace_assumed { None } else { runtime.placement.namespace.as_deref() }
    }

    pub(super) fn namespace(&self) -> &str {
        self.stated_namespace().unwrap_or(DEFAULT_NAMESPACE)
    }

    /// Where a user is named in its declarations. The spans are not resolved.
    fn user_spans(&self, name: &str) -> &[Span] {
        self.users().spans.get(name.as_bytes()).map_or(&[], Vec::as_slice)
    }

    fn users(&self) -> &UserIndex {
        self.users.get_or_init(|| UserIndex::new(self.server, self.sources()))
    }

    /// Whether the name of a user is written literally in a file that is not confidential.
    pub(super) fn has_public_name(&self, name: &str) -> bool {
        let is_public = |text: MappedText| text.provenance() == Provenance::Verbatim && !text.is_secret();
        self.user_spans(name).iter().any(|span| is_public(self.sources().mapped(*span)))
    }

    pub(super) fn has_confidential_user(&self, name: &str) -> bool {
        let UserIndex { spans, has_confidential_text } = self.users();
        *has_confidential_text
            && (spans.len() > UserIndex::MAX_SEARCHED
                || self.server.has_confidential_user(name, self.sources()))
    }

    /// Whether the command line sets it, rather than a file.
    pub(super) fn is_flag(&self, subject: &Subject) -> bool {
        let spans = match subject {
            Subject::Setting(name) => Vec::from_iter(self.config.in_effect(name).place()),
            Subject::User(name) => self.user_spans(name).to_vec(),
            _ => Vec::new(),
        };
        spans.iter().any(|span| match self.sources().get(span.source).syntax {
            Syntax::ServerFlags => true,
            // memcached.conf has the same syntax as the command line.
            Syntax::MemcachedFlags => {
                self.runtime().is_some_and(|(runtime, _)| runtime.files.config_file.is_none())
            }
            _ => false,
        })
    }

    /// Where a setting or user is written. The span is not resolved.
    pub(super) fn place_of(&self, subject: &Subject) -> Option<Span> {
        match subject {
            Subject::Setting(name) => self.config.in_effect(name).place(),
            Subject::User(name) => self.user_spans(name).last().copied(),
            _ => None,
        }
    }

    /// Where a change of the configuration is written. The span is not resolved.
    pub(super) fn span_of(&self, change: &Change) -> Option<Span> {
        match &change.subject {
            Subject::Version | Subject::Default(_) => self.server.release.map(|release| release.span),
            Subject::User(_) => self.place_of(&change.subject),
            _ => change.span,
        }
    }
}

/// Where each ACL user of a server is declared. With thousands of users, searching the files for each would be too slow.
struct UserIndex {
    spans: BTreeMap<Vec<u8>, Vec<Span>>,
    /// Whether any of its configuration is from an env file or a Secret.
    has_confidential_text: bool,
}

impl UserIndex {
    /// If a server has confidential text and more users than this, all of its users are treated as confidential.
    const MAX_SEARCHED: usize = 200;

    fn new(server: &ExistingServer, sources: &Sources) -> Self {
        let in_lines = server.lines().filter(|(_, line)| line.has_name(USER));
        let in_lines = in_lines.filter_map(|(source, line)| {
            line.args.first().map(|name| (source, &name.value[..], name.span.range()))
        });
        let in_file = server.acl_file.iter().flat_map(|(source, file)| {
            file.users().map(|(_, user)| (*source, &user.name.value[..], user.name.span.range()))
        });
        let mut spans: BTreeMap<Vec<u8>, Vec<Span>> = BTreeMap::new();
        for (source, name, range) in in_lines.chain(in_file) {
            spans.entry(name.to_vec()).or_default().push(Sources::span(source, range));
        }
        let mut texts = server
            .docs
            .iter()
            .map(|(source, _)| source)
            .chain(server.acl_file.iter().map(|(source, _)| source));
        let has_confidential_text =
            texts.any(|source| sources.mapped_source(*source).has(Provenance::Confidential));
        UserIndex { spans, has_confidential_text }
    }
}
