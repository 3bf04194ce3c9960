//! Detects containers that save to the same directory of a volume.

use cachewright_diagnostic::Diagnostic;
use cachewright_model::ServerConfig;
use cachewright_model::runtime::{Mount, Runtime};
use cachewright_servers::names::{APPENDDIRNAME, APPENDFILENAME, DBFILENAME};

use crate::runtime::HostedServer;
use crate::{Context, checks, rule};

rule!("shared-volume", group: Durability, level: Warning, enabled: ByDefault, needs: Runtime);
checks!(Hosted(check));

fn check(cx: &Context<'_>, server: &HostedServer<'_>) {
    cx.report_all(check_server(cx, server));
}

fn check_server(cx: &Context<'_>, server: &HostedServer<'_>) -> Option<Diagnostic> {
    let config = server.redis()?;
    let mount = server.data_mount()?;
    if mount.is_read_only {
        return None;
    }
    let Some(other) = mount.shared_with else { return check_rollout(cx, mount, server.runtime) };
    let dir = server.data_dir()?;
    // The copies of one declaration have the same paths, unless those come from the numbered name of the pod.
    let are_identical_copies = other == mount.span
        && is_unnumbered(dir.to_str())
        && is_unnumbered(config.text(DBFILENAME))
        && is_unnumbered(config.text(APPENDFILENAME))
        && has_default(config, APPENDDIRNAME);
    // A subdirectory or another file name probably differs between the servers.
    let has_default_paths = dir == mount.path
        && [DBFILENAME, APPENDFILENAME, APPENDDIRNAME].iter().all(|name| has_default(config, name));
    let has_same_paths = are_identical_copies || has_default_paths;
    if !has_same_paths || !config.persists()? {
        return None;
    }
    // Both servers report the same diagnostic, so it is printed once.
    let first = mount.span.min(other);
    let last = mount.span.max(other);
    let diagnostic = cx
        .finding(last, "several servers keep their data in this volume")
        .help("give each its own volume, and copy its data there")
        .note("they overwrite each other's files, and a restart loads the data of whichever saved last");
    Some(if first == last { diagnostic } else { diagnostic.related(first, "also mounted here") })
}

fn has_default(config: &ServerConfig, name: &str) -> bool {
    config.setting(name).is_none_or(|setting| config.is_default(setting))
}

/// Whether a path is known, and has no digits.
fn is_unnumbered(path: Option<&str>) -> bool {
    path.is_some_and(|path| !path.contains(|c: char| c.is_ascii_digit()))
}

/// Reports a volume that two pods use during a rolling update. This does not depend on what the server saves: a claim
/// that only one node can use holds up the new pod anyway.
fn check_rollout(cx: &Context<'_>, mount: &Mount, runtime: &Runtime) -> Option<Diagnostic> {
    if !mount.is_shared_in_rollout {
        return None;
    }
    let help = match runtime.values.as_ref().and_then(|values| values.strategy_field.as_ref()) {
        Some(field) => format!("set the chart's value `{field}` to `Recreate`"),
        None => "set `strategy: {type: Recreate}`, or use a StatefulSet".to_owned(),
    };
    let diagnostic = cx.finding(mount.span, "in a rollout, the old and the new pod both use this volume")
        .help(help)
        .note("the new pod waits for a ReadWriteOnce claim on another node, or loads the data before the old one saves it");
    Some(diagnostic)
}
