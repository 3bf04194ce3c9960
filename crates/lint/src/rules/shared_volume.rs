//! Detects containers that save to the same directory of a volume.

use cachewright_diagnostic::{Diagnostic, Diagnostics};
use cachewright_model::runtime::Mount;
use cachewright_model::{Model, ReadConfig};
use cachewright_servers::names::{APPENDDIRNAME, APPENDFILENAME, DBFILENAME};

use crate::rule;
use crate::runtime::HostedServer;

rule!("shared-volume", group: Durability, level: Warning, enabled: ByDefault, needs: Runtime);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    diagnostics.extend(HostedServer::new(model).as_ref().and_then(check_server));
}

fn check_server(server: &HostedServer<'_>) -> Option<Diagnostic> {
    let (config, mount) = (server.redis()?, server.data_mount()?);
    if mount.is_read_only {
        return None;
    }
    let Some(other) = mount.shared_with else { return check_rollout(mount) };
    // A subdirectory or another file name probably differs between the servers.
    let has_default = |name| config.setting(name).is_none_or(|setting| config.deployment.is_default(setting));
    let has_default_names = [DBFILENAME, APPENDFILENAME, APPENDDIRNAME].into_iter().all(has_default);
    // The copies of one declaration have the same paths, unless those come from the numbered name of the pod.
    let is_fixed = |path: Option<&str>| path.is_some_and(|path| !path.contains(|c: char| c.is_ascii_digit()));
    let are_copies = other == mount.span
        && is_fixed(server.data_dir()?.to_str())
        && [DBFILENAME, APPENDFILENAME].into_iter().all(|name| is_fixed(config.text(name)))
        && has_default(APPENDDIRNAME);
    let may_differ = !are_copies && (server.data_dir()? != mount.path || !has_default_names);
    if may_differ || !config.persists()? {
        return None;
    }
    // Both servers report the same diagnostic, so it is printed once.
    let (first, last) = (mount.span.min(other), mount.span.max(other));
    let diagnostic = Diagnostic::new(RULE, last, "several servers keep their data in this volume")
        .help("give each its own volume, and copy its data there")
        .note("they overwrite each other's files, and a restart loads the data of whichever saved last");
    Some(if first == last { diagnostic } else { diagnostic.related(first, "also mounted here") })
}

/// This does not depend on what the server saves: a claim that only one node can use holds up the new pod anyway.
fn check_rollout(mount: &Mount) -> Option<Diagnostic> {
    mount.is_shared_in_rollout.then(|| {
        Diagnostic::new(RULE, mount.span, "in a rollout, the old and the new pod both use this volume")
            .help("set `strategy: {type: Recreate}`, or use a StatefulSet")
            .note("the new pod waits for a ReadWriteOnce claim on another node, or loads the data before the old one saves it")
    })
}
