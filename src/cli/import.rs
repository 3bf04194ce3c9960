//! `cachewright import`.

use std::fmt::Write as _;
use std::path::PathBuf;

use super::args::{ReadingArgs, TlsArgs};
use super::exit::Exit;
use super::files::{read_configurations, today, write_whole};
use super::output::Output;
use crate::diagnostic::counted;
use crate::live::Address;
use crate::pipeline::import::import;
use crate::report::table::Table;
use crate::servers::catalog::Release;

#[derive(Debug, clap::Args)]
#[allow(clippy::struct_excessive_bools, reason = "flags of a command")]
pub(super) struct ImportArgs {
    /// Configuration files (redis.conf, sentinel.conf, ACL files, memcached.conf), manifests of Kubernetes or compose files;
    /// `-` reads standard input
    #[arg(required_unless_present = "live", value_name = "FILE")]
    pub(super) files: Vec<PathBuf>,

    /// Read a running server: HOST:PORT, or memcached://HOST:PORT. Can be repeated
    #[arg(long, value_name = "ADDRESS")]
    pub(super) live: Vec<Address>,

    /// Also read the replicas, cluster nodes and sentinels that the servers report
    #[arg(long, requires = "live")]
    pub(super) follow: bool,

    /// Log in to running servers as this user. The password is in `REDISCLI_AUTH`
    #[arg(long, value_name = "USER", requires = "live")]
    pub(super) user: Option<String>,

    /// Confirm that no memcached was started with -N: before 1.6.40, reading its settings would crash it
    #[arg(long, requires = "live")]
    pub(super) without_napi_ids: bool,

    /// Connect to running servers with TLS
    #[arg(long = "tls", requires = "live")]
    pub(super) with_tls: bool,

    #[command(flatten)]
    pub(super) tls: TlsArgs,

    /// Write to this file, which must not exist, instead of standard output
    #[arg(short, long = "out", value_name = "FILE")]
    pub(super) out: Option<PathBuf>,

    /// The version of the servers, such as 8.2 or valkey-9.0. Default: the newest one that starts with each file
    #[arg(long = "version", value_name = "VERSION")]
    pub(super) release: Option<Release>,

    /// Write the passwords that were found to this file, which only you can read. Default: only list their names
    #[arg(long, value_name = "FILE")]
    pub(super) secrets: Option<PathBuf>,

    /// Also show what became of every line of the files
    #[arg(long)]
    pub(super) report: bool,

    #[command(flatten)]
    pub(super) reading: ReadingArgs,
}

pub(super) fn run(args: &ImportArgs, output: &mut Output) -> Exit {
    for path in args.out.iter().chain(&args.secrets) {
        if path.exists() {
            return output.usage(&format!("{} already exists: choose another path", path.display()));
        }
    }
    let mut files = match read_configurations(&args.files, &args.reading) {
        Ok(files) => files,
        Err(why) => return output.usage(&why),
    };
    let complete = match super::import_live::read(args, &mut files, output) {
        Ok(complete) => complete,
        Err(why) => return output.usage(&why),
    };
    if files.is_empty() {
        return output.usage("no server could be read");
    }
    let name = args.out.as_deref().and_then(|path| path.file_stem()).map(|name| name.to_string_lossy());
    let imported = match import(name.as_deref().unwrap_or("imported"), &files, args.release, today()) {
        Ok(imported) => imported,
        Err(why) => return output.usage(&why),
    };
    if args.report {
        let mut table = Table::with_header(["LINE", "SETTING", "OUTCOME"]);
        for line in &imported.lines {
            table.row([line.place.as_str(), line.name.as_str(), line.outcome.text()]);
        }
        output.err(table.render(output.width()));
    }
    for (span, why) in files.iter().flat_map(|files| &files.missing) {
        // All files have different places, but each only knows its own texts.
        let known = files.iter().find(|files| files.docs.iter().any(|(id, _)| *id == span.source));
        let place =
            known.map(|files| files.sources.locate(*span)).map(|at| format!("{}:{}", at.file, at.at.line));
        let place = place.unwrap_or_default();
        output.err(format!("{place} includes a file that could not be read, and so does the spec: {why}\n"));
    }
    for note in &imported.notes {
        output.err(format!("warning: {note}\n"));
    }
    let mut names = imported.secrets.names();
    if let Some(path) = &args.secrets {
        let mut text = String::new();
        for (name, value) in imported.secrets.variables() {
            // start.sh takes the rest of the line as it is.
            let value = std::str::from_utf8(value).ok().filter(|value| !value.contains(['\n', '\r']));
            let Some(value) = value else {
                return output
                    .usage(&format!("the password for {name} has a line break or is not UTF-8 text"));
            };
            let _ = writeln!(text, "{name}={value}");
            names.remove(name);
        }
        if let Err(why) = write_whole(path, text.as_bytes(), 0o600) {
            return output.usage(&why);
        }
        output.err(format!("wrote {} to {}\n", counted(text.lines().count(), "password"), path.display()));
    }
    if !names.is_empty() {
        let names: Vec<&str> = names.into_iter().collect();
        output.err(format!("the servers need these variables: {}\n", names.join(", ")));
    }
    let Some(path) = &args.out else {
        output.exact(imported.text);
        return if complete { Exit::Clean } else { Exit::Unchecked };
    };
    match write_whole(path, imported.text.as_bytes(), 0o644) {
        Ok(()) => {
            let path: PathBuf = path.clone();
            output.err(format!("wrote {0}; try `cachewright check {0}`\n", path.display()));
            if complete { Exit::Clean } else { Exit::Unchecked }
        }
        Err(why) => output.usage(&why),
    }
}
