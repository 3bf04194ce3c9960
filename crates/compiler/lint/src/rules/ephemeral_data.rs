//! Detects a container that is meant to keep its data, but saves it outside of any persistent volume.
//!
//! There are two findings, both only if nothing is mounted where the server saves:
//!
//! - A volume that looks meant for the data is mounted at another path.
//! - There is no such volume, although the user has turned on persistence.

use std::path::Path;

use cachewright_diagnostic::{Diagnostic, Span};
use cachewright_model::ServerConfig;
use cachewright_model::runtime::{Mount, Runtime, Storage};
use cachewright_servers::names::{
    ACLFILE, APPENDDIRNAME, APPENDFILENAME, APPENDONLY, CLUSTER_CONFIG_FILE, CLUSTER_ENABLED, DBFILENAME,
    LOGFILE, PIDFILE, REPLICAOF, SAVE, TLS_CERT_FILE, UNIXSOCKET,
};

use crate::runtime::HostedServer;
use crate::{Context, checks, rule};

rule!("ephemeral-data", group: Durability, level: Warning, enabled: ByDefault, needs: Runtime);
checks!(Hosted(check));

/// Directives that name files other than data. A volume with one of these files is not meant for the data.
const OTHER_FILES: [&str; 6] = [LOGFILE, UNIXSOCKET, ACLFILE, TLS_CERT_FILE, CLUSTER_CONFIG_FILE, PIDFILE];
/// Directives that name data files, which can be mounted one by one.
const DATA_FILES: [&str; 3] = [APPENDDIRNAME, APPENDFILENAME, DBFILENAME];

fn check(cx: &Context<'_>, server: &HostedServer<'_>) {
    cx.report_all(check_server(cx, server));
}

fn check_server(cx: &Context<'_>, server: &HostedServer<'_>) -> Option<Diagnostic> {
    let runtime = server.runtime;
    let config = server.redis()?;
    let dir = server.data_dir()?;
    let is_mounted = is_data_dir_mounted(server) || is_data_file_mounted(runtime, config, &dir);
    // Other rules report a missing directory and a configuration file that is never read. Either may be the cause.
    let has_other_finding =
        !runtime.files.missing_dirs.is_empty() || !runtime.files.unused_config_files.is_empty();
    if !runtime.is_container() || is_mounted || has_other_finding || !config.persists()? {
        return None;
    }

    // Nothing can be mounted at the root, so there the server has to move instead.
    let is_root = dir.parent().is_none();
    let dir = dir.display();
    let volume = runtime.files.mounts.iter().find(|mount| is_for_data(mount, runtime, config));
    let (diagnostic, target) = if let Some(volume) = volume {
        let title =
            format!("{server} saves its data in {dir}, but its volume is at {}", volume.path.display());
        (cx.finding(volume.span, title), "the volume")
    } else {
        let title = format!("{server} saves its data in {dir}, where no volume is mounted");
        (cx.finding(requested_persistence(server, config)?, title), "a volume")
    };
    let next_step = if is_root { "set `dir` to its path".to_owned() } else { format!("mount that at {dir}") };
    let mut diagnostic = diagnostic.help(format!("copy the data into {target}, then {next_step}"));
    diagnostic.notes.extend(runtime.platform.advice().without_volume.clone());
    Some(diagnostic)
}

/// Whether someone has chosen the storage of the data directory. A tmpfs, an `emptyDir` or a read-only root counts too:
/// it is temporary on purpose.
fn is_data_dir_mounted(server: &HostedServer<'_>) -> bool {
    let runtime = server.runtime;
    match server.data_mount() {
        // The anonymous volume of an image is lost with its container.
        // Such a mount has the span of the image, and was not chosen by the user.
        Some(mount) if runtime.platform.capabilities().creates_image_volumes => {
            runtime.image.known.is_none_or(|image| image.span != mount.span)
        }
        Some(_) => true,
        None => runtime.files.read_only_root.is_some(),
    }
}

/// Whether the snapshot or the append-only file has a mount of its own below `dir`.
fn is_data_file_mounted(runtime: &Runtime, config: &ServerConfig, dir: &Path) -> bool {
    // Every mount is below the root, so a matching file name would prove nothing there.
    if dir.parent().is_none() {
        return false;
    }
    runtime
        .files
        .mounts
        .iter()
        .filter(|mount| mount.path.starts_with(dir))
        .filter_map(|mount| mount.path.file_name())
        .any(|name| DATA_FILES.iter().any(|setting| config.text(setting) == name.to_str()))
}

/// Guesses from its path whether a volume was meant for the server's data.
fn is_for_data(mount: &Mount, runtime: &Runtime, config: &ServerConfig) -> bool {
    let files = OTHER_FILES.iter().filter_map(|name| config.text(name)).map(Path::new);
    let mut files = files.chain(runtime.files.config_file.iter().map(|file| file.as_path()));
    let path = &mount.path;
    let looks_like_data = path.starts_with("/var/lib")
        || path.ends_with("bitnami")
        || path.ends_with("redis")
        || path.to_string_lossy().contains("data");
    let has_other_purpose = path
        .iter()
        .any(|part| ["etc", "conf", "log", "logs", "run", "appendonlydir"].iter().any(|name| part == *name));
    mount.storage == Storage::Persistent
        && !(mount.is_read_only || mount.is_single_file || has_other_purpose)
        && looks_like_data
        && !files.any(|file| file.starts_with(path))
}

/// The option which shows that the user wants to keep the data. Files often start as a copy of a sample, which has `save`
/// points, and the cluster tutorial has `appendonly yes`, so those do not count. Neither do replicas, which sync again.
fn requested_persistence(server: &HostedServer<'_>, config: &ServerConfig) -> Option<Span> {
    let is_standalone = config.bool_equals(CLUSTER_ENABLED, false) && server.is_unset(REPLICAOF);
    if !is_standalone || server.runtime.placement.is_in_disposable_stack {
        return None;
    }
    if config.bool_equals(APPENDONLY, true)
        && let Some(span) = server.written_at(APPENDONLY)
    {
        return Some(span);
    }
    // Without a configuration file, `save` can only come from the command line, where it is deliberate.
    let is_chosen = config.saves_snapshots() == Some(true) && server.runtime.files.config_file.is_none();
    if is_chosen { server.written_at(SAVE) } else { None }
}
