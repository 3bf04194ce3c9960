//! Detects a snapshot that is put into the data directory of a server that only loads its append-only file.

use std::path::Path;

use cachewright_diagnostic::Diagnostic;
use cachewright_servers::names::{APPENDDIRNAME, APPENDFILENAME, APPENDONLY, DBFILENAME};

use crate::runtime::HostedServer;
use crate::{Context, checks, rule};

rule!("restored-snapshot-ignored", group: Durability, level: Warning, enabled: ByDefault, needs: Runtime);
checks!(Hosted(check));

fn check(cx: &Context<'_>, server: &HostedServer<'_>) {
    cx.report_all(check_server(cx, server));
}

fn check_server(cx: &Context<'_>, server: &HostedServer<'_>) -> Option<Diagnostic> {
    let config = server.redis()?;
    let dir = server.data_dir()?;
    let find_placed = |name: &str| {
        let path = dir.join(Path::new(name));
        server.runtime.files.placed_files.iter().find(|file| file.starts_with(&path))
    };
    let name = config.text(DBFILENAME)?;
    let snapshot = find_placed(name)?;
    // A step that also writes the append-only file knows what it does.
    let mut aof_names =
        [APPENDDIRNAME, APPENDFILENAME].into_iter().filter_map(|setting| config.text(setting));
    if !config.boolean(APPENDONLY)? || aof_names.any(|name| find_placed(name).is_some()) {
        return None;
    }
    let title = format!("{server} never loads this {name}, because `appendonly` is on");
    Some(
        cx.finding(snapshot.span, title)
            .help("remove this, and copy the keys into the running server with `cachewright restore --from FILE`")
            .note("without an append-only file, the server starts empty, and its next save overwrites the snapshot"),
    )
}
