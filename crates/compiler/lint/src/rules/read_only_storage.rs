//! Detects files that a server must write on a read-only mount or root file system.

use std::collections::BTreeSet;
use std::path::Path;

use cachewright_diagnostic::{Diagnostic, Level};
use cachewright_model::links::{Link, LinkKind};
use cachewright_model::runtime::Runtime;
use cachewright_servers::names::{
    APPENDONLY, CLUSTER_CONFIG_FILE, CLUSTER_ENABLED, LOGFILE, REPL_DISKLESS_LOAD, REPLICAOF, UNIXSOCKET,
};

use crate::runtime::HostedServer;
use crate::{Context, checks, rule};

rule!("read-only-storage", group: Durability, level: Error, enabled: ByDefault, needs: Runtime | Addresses);
checks!(Hosted(check), Fleet(check_watched));

fn check(cx: &Context<'_>, server: &HostedServer<'_>) {
    if server.runtime.has_known_mounts() {
        let found = check_sentinel_file(cx, server)
            .or_else(|| check_data_dir(cx, server))
            .or_else(|| check_output(cx, server, LOGFILE))
            .or_else(|| check_output(cx, server, UNIXSOCKET));
        cx.report_all(found);
    }
}

/// Sentinels make the servers that they watch save their role with `CONFIG REWRITE`, which replaces the file.
fn check_watched(cx: &Context<'_>) {
    let mut seen = BTreeSet::new();
    for Link { server, .. } in cx.fleet.links_where(|kind| matches!(kind, LinkKind::Monitoring(_))) {
        // A script, such as that of a chart, may ask the sentinels for the role at each start.
        if let Some(runtime) =
            server.runtime().filter(|runtime| runtime.has_known_mounts() && runtime.values.is_none())
            && !server.is_unknown(REPLICAOF)
            && let Some(file) = &runtime.files.config_file
            && let Some(mount) = runtime.mount_containing(file)
            && (mount.is_read_only || mount.path == file.value)
            && seen.insert(mount.span)
        {
            let reason = if mount.is_read_only {
                "its configuration file is read-only"
            } else {
                "a file that is mounted alone cannot be replaced"
            };
            let finding = cx
                .finding(mount.span, format!("{server} cannot save its role after a failover: {reason}"))
                .help("keep the file in a writable directory, and mount that directory")
                .note("a restart then brings back the role of the first day, and the set can be left without a primary");
            cx.report(Diagnostic { level: Level::Warning, ..finding });
        }
    }
}

fn check_sentinel_file(cx: &Context<'_>, server: &HostedServer<'_>) -> Option<Diagnostic> {
    if !server.set.is_sentinel() {
        return None;
    }
    let file = server.runtime.files.config_file.as_ref()?;
    let title =
        format!("{server} does not start: a sentinel must write to {}, which is read-only", file.display());
    let diagnostic = if_read_only(cx, server.runtime, file, title)
        .or_else(|| check_single_file_mount(cx, server, file))?;
    Some(
        diagnostic.help(
            "before the first start, copy the file to a writable volume, and run the sentinel on the copy",
        ),
    )
}

/// A sentinel saves its state by replacing its file, which fails if the file itself is a mount point.
fn check_single_file_mount(cx: &Context<'_>, server: &HostedServer<'_>, file: &Path) -> Option<Diagnostic> {
    let mount = server.runtime.mount_containing(file).filter(|mount| mount.path == file)?;
    let title = format!("{server} cannot save its state: a file that is mounted alone cannot be replaced");
    let diagnostic = cx
        .finding(mount.span, title)
        .note("it logs \"Device or resource busy\", and forgets every failover when it restarts");
    Some(Diagnostic { level: Level::Warning, ..diagnostic })
}

/// Reports a read-only data directory if the server writes there: at startup (the append-only file or the cluster's
/// node file), for a sync as a replica, or for snapshots.
fn check_data_dir(cx: &Context<'_>, server: &HostedServer<'_>) -> Option<Diagnostic> {
    let config = server.redis()?;
    let dir = server.data_dir()?;
    let has_node_file_here = config.bool_equals(CLUSTER_ENABLED, true)
        && config.text(CLUSTER_CONFIG_FILE).is_some_and(|file| !file.starts_with('/'));
    let writes_at_start = config.bool_equals(APPENDONLY, true) || has_node_file_here;
    let syncs_to_disk = server.is_replica() && config.has_flag(REPL_DISKLESS_LOAD, "disabled");
    if !writes_at_start && !syncs_to_disk && config.saves_snapshots() != Some(true) {
        return None;
    }
    let title = format!("{server} cannot save its data: {} is read-only", dir.display());
    let mut diagnostic =
        if_read_only(cx, server.runtime, &dir, title)?.help("make it writable, or mount a volume there");
    if syncs_to_disk && !writes_at_start {
        diagnostic =
            diagnostic.note("a replica writes the data of its primary to a file first, so it never syncs");
    } else if !writes_at_start {
        // With snapshots alone, the server does start.
        diagnostic.level = Level::Warning;
        diagnostic =
            diagnostic.note("by default, it refuses all writes once a snapshot has failed (\"MISCONF\")");
    }
    Some(diagnostic)
}

/// Reports a `logfile` or `unixsocket` at a read-only path.
fn check_output(cx: &Context<'_>, server: &HostedServer<'_>, directive: &str) -> Option<Diagnostic> {
    let path = Path::new(server.directives()?.text(directive)?);
    let title = format!("{server} cannot create its `{directive}`: {} is read-only", path.display());
    Some(if_read_only(cx, server.runtime, path, title)?.help("use a path on a writable volume"))
}

/// If `path` is read-only, a diagnostic that points at the mount or setting that makes it so.
fn if_read_only(cx: &Context<'_>, runtime: &Runtime, path: &Path, title: String) -> Option<Diagnostic> {
    if let Some(mount) = runtime.mount_containing(path) {
        if !mount.is_read_only {
            return None;
        }
        // A drop-in on the host may add writable paths to a unit.
        let level = if runtime.is_container() { RULE.level } else { Level::Warning };
        return Some(Diagnostic { level, ..cx.finding(mount.span, title) });
    }
    let root = runtime.files.read_only_root?;
    // Kubernetes leaves an image's `VOLUME` to the container runtime, and containerd makes it writable.
    let may_be_volume = runtime.is_container()
        && !runtime.platform.capabilities().creates_image_volumes
        && (runtime.image.known.is_none()
            || runtime.image_volume().is_some_and(|volume| path.starts_with(volume)));
    // `/dev` and `/proc` are file systems of their own.
    let is_on_root =
        path.has_root() && !path.starts_with("/dev") && !path.starts_with("/proc") && !may_be_volume;
    if !is_on_root {
        return None;
    }
    // Only a warning: Podman and systemd add writable directories of their own.
    Some(Diagnostic { level: Level::Warning, ..cx.finding(root, title) })
}
