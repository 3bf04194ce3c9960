//! Detects a snapshot that is put into the data directory of a server that only loads its append-only file.

use std::path::Path;

use cachewright_diagnostic::{Diagnostic, Diagnostics};
use cachewright_model::{Model, ReadConfig};
use cachewright_servers::names::{APPENDDIRNAME, APPENDFILENAME, APPENDONLY, DBFILENAME};

use crate::rule;
use crate::runtime::HostedServer;

rule!("restored-snapshot-ignored", group: Durability, level: Warning, enabled: ByDefault, needs: Runtime);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    diagnostics.extend(HostedServer::new(model).as_ref().and_then(check_server));
}

fn check_server(server: &HostedServer<'_>) -> Option<Diagnostic> {
    let config = server.redis()?;
    let dir = server.data_dir()?;
    let find_placed = |name: &str| {
        let path = dir.join(Path::new(name));
        server.runtime.placed_files.iter().find(|file| file.starts_with(&path))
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
        Diagnostic::new(RULE, snapshot.span, title)
            .help("remove this, and copy the keys into the running server with `cachewright restore --from FILE`")
            .note("without an append-only file, the server starts empty, and its next save overwrites the snapshot"),
    )
}
