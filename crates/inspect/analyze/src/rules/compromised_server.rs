//! Detects the settings that attackers use to write files on the host.

use std::path::Path;

use cachewright_diagnostic::Diagnostic;
use cachewright_servers::names::{DBFILENAME, DIR};

use super::rule;
use crate::MeasuredNode;

rule!("compromised-server", group: Health, level: Error, category: "security");

/// Directories whose files the host runs. They are relative, because a container may mount them anywhere.
const SYSTEM_DIRS: [&str; 4] = ["spool/cron", "etc/cron.d", "etc/cron.daily", "etc/cron.hourly"];
const SYSTEM_FILES: [&str; 6] =
    ["authorized_keys", "authorized_keys2", ".bashrc", ".profile", "crontab", "ld.so.preload"];
/// A web shell, or a module that is loaded next.
const CODE_EXTENSIONS: [&str; 4] = ["php", "phtml", "jsp", "so"];

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    let config = node.config()?;
    let dir = config.text(DIR)?;
    let dir = Path::new(&dir);
    let name = config.text(DBFILENAME)?;
    if !is_suspicious(dir, name) {
        return None;
    }
    let path = dir.join(name);
    let title = format!(
        "this server saves its data to {}, which is typical of an attack that takes over the host",
        path.display().to_string().escape_debug()
    );
    let help = "cut the host off from the network, and treat the host and its secrets as compromised";
    Some(node.diagnostic(RULE, title).help(help))
}

fn is_suspicious(dir: &Path, name: &str) -> bool {
    SYSTEM_DIRS.iter().any(|system| dir.ancestors().any(|parent| parent.ends_with(system)))
        || dir.ends_with(".ssh")
        || SYSTEM_FILES.contains(&name)
        || name.rsplit_once('.').is_some_and(|(_, extension)| CODE_EXTENSIONS.contains(&extension))
}

#[test]
fn only_files_that_the_host_acts_on_are_suspicious() {
    for (dir, name) in [
        ("/var/spool/cron/crontabs", "root"),
        ("/srv/app/.ssh", "a"),
        ("/etc", "crontab"),
        ("/tmp", "exp.so"),
    ] {
        assert!(is_suspicious(Path::new(dir), name), "{dir} {name}");
    }
    for (dir, name) in [("/var/lib/cron-jobs", "root"), ("/data", "dump.rdb"), ("/etc/redis", "so")] {
        assert!(!is_suspicious(Path::new(dir), name), "{dir} {name}");
    }
}
