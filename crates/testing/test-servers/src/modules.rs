//! The modules that tests load.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::files::repo_path;
use crate::tools::{run_successfully, tool_path};

/// Debian's `redis-redisearch` 1.2, which has key types of its own, and loads on every version.
pub fn search() -> PathBuf {
    tool_path("redisearch/root/usr/lib/redis/modules/redisearch.so")
}

/// Compiles `notes.c` into a directory, and returns its file. It loads on Redis 7.4 and Valkey 8.0, and later.
pub fn notes(dir: &Path) -> PathBuf {
    compile("notes.c", dir.join("notes.so"), &[])
}

/// Compiles a stand-in for the module `name`, which only has these settings with their defaults. It loads on Redis 8.
pub fn with_settings(dir: &Path, name: &str, settings: &[(&str, &str)]) -> PathBuf {
    let rows: Vec<String> =
        settings.iter().map(|(name, default)| format!("{{{name:?}, {default:?}}}")).collect();
    let macros = [format!("-DNAME={name:?}"), format!("-DSETTINGS={}", rows.join(","))];
    compile("settings.c", dir.join(format!("{name}.so")), &macros)
}

fn compile(source: &str, file: PathBuf, macros: &[String]) -> PathBuf {
    let source = repo_path("crates/testing/test-servers/src").join(source);
    run_successfully(
        Command::new("cc").args(macros).args(["-shared", "-fPIC", "-nostdlib", "-o"]).arg(&file).arg(source),
    );
    file
}
