//! `cachewright import`: writes a spec from configuration files, running servers or a managed service.

use std::ffi::OsStr;
use std::io::IsTerminal;
use std::path::{Path, PathBuf};

use cachewright_analyze::keyspaces;
use cachewright_diagnostic::output::table::TextTable;
use cachewright_diagnostic::pluralize;
use cachewright_files::{check_can_create, write_atomic, write_secrets};
use cachewright_import::{ImportedSpec, Note, Severity, import, import_caches};
use cachewright_live::api::ApiClient;
use cachewright_live::{DiscoverOptions, Discovery, FoundServer, PeerSearch, Protocol, Timeouts, discover};
use cachewright_scan::input::read_stack;
use cachewright_scan::running::add_servers_for_import;
use cachewright_scan::stack_from_api;
use cachewright_servers::catalog::Release;

use super::args::{FileAccessArgs, TlsArgs};
use super::drift::access::password_from_env;
use super::exit::Exit;
use super::output::Output;
use super::service_flags::{SERVICE, ServiceFlags};
use super::url::{self, ServerUrl};
use crate::cli::clock::today;

/// How many servers are read at the same time.
const CONCURRENCY: usize = 64;
/// The `name` of a spec on standard output.
const DEFAULT_NAME: &str = "imported";

#[derive(Debug, clap::Args)]
pub(super) struct ImportArgs {
    /// Configuration files (redis.conf, sentinel.conf, ACL files, memcached.conf), Kubernetes manifests, Compose files,
    /// Terraform, or the output of `aws elasticache describe-*`; `-` reads standard input
    #[arg(required_unless_present_any = ["url", SERVICE], conflicts_with = SERVICE, value_name = "FILE")]
    files: Vec<PathBuf>,

    /// Write to this file, which must not exist, instead of standard output
    #[arg(short, long = "out", value_name = "FILE")]
    out: Option<PathBuf>,

    /// The version of the servers, such as 8.2 or valkey-9.0. Default: for each file, the newest version that accepts
    /// it
    #[arg(long = "version", value_name = "VERSION")]
    release: Option<Release>,

    /// Write the passwords that were found to this file, which only you can read. Default: only list their names
    #[arg(long, value_name = "FILE")]
    secrets: Option<PathBuf>,

    /// Also show what became of every line of the files
    #[arg(long)]
    report: bool,

    #[command(flatten)]
    file_access: FileAccessArgs,

    /// Read a running server: `redis://HOST:PORT`, `memcached://HOST:PORT`, `rediss://` or `memcacheds://` for TLS, or
    /// the path of a socket. Can be repeated
    #[arg(long, value_name = "URL", conflicts_with = SERVICE, help_heading = "Connections")]
    url: Vec<ServerUrl>,

    #[command(flatten)]
    service: ServiceFlags,

    /// Also read the replicas, cluster nodes and sentinels that the servers report. They do not get the password
    #[arg(long, requires = "url", help_heading = "Connections")]
    follow: bool,

    /// Also propose keyspaces, from the names of a sample of the keys
    #[arg(long, requires = "url", help_heading = "Connections")]
    keyspaces: bool,

    /// Log in as this user, with the password in `REDISCLI_AUTH`
    #[arg(long, value_name = "USER", requires = "url", help_heading = "Connections")]
    user: Option<String>,

    #[command(flatten)]
    tls: TlsArgs,
}

pub(super) fn run(args: &ImportArgs, output: &mut Output) -> Exit {
    try_run(args, output).unwrap_or_else(|error| output.usage_error(&error))
}

/// Reads the inputs, converts them, and writes the spec. An error is wrong usage, and has not been printed yet.
///
/// All inputs end up in one `Stack`. Its `servers` come from configuration files and `--url`, and its `caches` are those
/// of a managed service. The caches are imported here only if there are no servers.
fn try_run(args: &ImportArgs, output: &mut Output) -> anyhow::Result<Exit> {
    // Fail before any work is done if an output file is in the way.
    for path in args.out.iter().chain(&args.secrets) {
        check_can_create(path)?;
    }

    let mut stack = read_stack(&args.files, args.file_access.policy())?;
    let discovery = find_servers(args)?;
    let failures = add_servers_for_import(&mut stack, &discovery);
    for (server, reason) in &failures {
        // Peers that only lack the password get one error together, below.
        if !needs_confirmation(server, &discovery) {
            output.eprint(format!("could not read {}: {reason}\n", server.options.address));
        }
    }
    if !args.url.is_empty() {
        print_discovery(args, &discovery, discovery.servers.len() - failures.len(), output);
    }
    let unconfirmed: Vec<_> =
        discovery.servers.iter().filter(|server| needs_confirmation(server, &discovery)).collect();
    // A spec of only some nodes would be of no use, and its file would be in the way of the next run.
    if !unconfirmed.is_empty() {
        output.eprint(format!(
            "error: some reported servers require a login, and only those in `--url` get the password\n\
             help: if all of them are yours, add `{}`\n\
             help: otherwise add only yours, and remove `--follow`\n",
            url::options_for(&unconfirmed, &args.url)
        ));
        return Ok(Exit::Unchecked);
    }
    let exit = if failures.is_empty() { Exit::Clean } else { Exit::Unchecked };

    // The flag of a managed service excludes files and `--url`, so the stack is still empty and can be replaced.
    if let Some((platform, api)) = args.service.selected {
        let client = ApiClient::from_environment(platform)?.ok_or_else(|| {
            anyhow::anyhow!("to read from {}, set {}", platform.title(), api.both_login_variables())
        })?;
        match stack_from_api(&client) {
            Ok(reported) => stack = reported,
            Err(error) => {
                output.eprint(format!("error: {error}\n"));
                return Ok(Exit::Unchecked);
            }
        }
    }

    // A spec is named after its file.
    let name =
        args.out.as_deref().and_then(Path::file_stem).map_or(DEFAULT_NAME.into(), OsStr::to_string_lossy);
    if stack.servers.is_empty() {
        // Only caches of a managed service are left to import. One that is declared but not created does not count.
        if !stack.caches.iter().any(|cache| cache.is_server) {
            anyhow::bail!("no server could be read");
        }
        let imported = import_caches(&name, &stack, today());
        let exit = exit.most_severe(print_notes(&imported.notes, args, output));
        return write_spec(args, &imported.text, imported.variables.iter().map(String::as_str), exit, output);
    }
    let imported = import(&name, &stack, args.release, today())?;
    write_imported_servers(args, &imported, &discovery, exit, output)
}

/// Whether the password in `REDISCLI_AUTH` is probably meant for this peer too, because it is in the same replica set or
/// cluster as a server in `--url`. A peer only gets the password once the user confirms it, by naming it in `--url` too.
fn needs_confirmation(server: &FoundServer, discovery: &Discovery) -> bool {
    server.is_unconfirmed() && password_from_env().is_some() && discovery.shares_set_with_named(server)
}

/// Writes the spec and the secrets, and prints the notes and next steps. `exit` is the result of reading the servers.
fn write_imported_servers(
    args: &ImportArgs,
    imported: &ImportedSpec,
    discovery: &Discovery,
    mut exit: Exit,
    output: &mut Output,
) -> anyhow::Result<Exit> {
    if args.report {
        print_line_report(imported, output);
    }
    exit = exit.most_severe(print_notes(&imported.notes, args, output));

    let mut missing_variables = imported.secrets.names();
    if let Some(path) = &args.secrets {
        let variables: Vec<_> = imported.secrets.variables().collect();
        write_secrets(path, &variables)?;
        missing_variables.retain(|missing| variables.iter().all(|(name, _)| name != missing));
        output.eprint(format!(
            "wrote {} to {}: keep that file out of git\n",
            pluralize(variables.len(), "password"),
            path.display()
        ));
    }

    let mut text = imported.text.clone();
    if args.keyspaces {
        let (tables, failures) = keyspaces::propose(&imported.text, discovery);
        text.push_str(&tables);
        for failure in failures {
            output.eprint(format!("{failure}\n"));
            exit = exit.most_severe(Exit::Unchecked);
        }
    }
    exit = write_spec(args, &text, missing_variables.into_iter(), exit, output)?;

    print_addresses(imported, output);
    if let Some(step) = imported.next_step {
        output.eprint(format!("\n{step}"));
    }
    Ok(exit)
}

fn print_addresses(imported: &ImportedSpec, output: &mut Output) {
    if imported.addresses.is_empty() {
        return;
    }
    let mut table = TextTable::with_header(["OLD ADDRESS", "NEW ADDRESS"]);
    for change in &imported.addresses {
        table.row([change.old.to_string(), change.new.to_string()]);
    }
    output.eprint(format!("\n{}", table.render(output.terminal_width())));
}

/// Prints the table of `--report`: what became of each line of the files.
fn print_line_report(imported: &ImportedSpec, output: &mut Output) {
    let mut table = TextTable::with_header(["LINE", "SETTING", "OUTCOME"]);
    for line in &imported.lines {
        table.row([line.place.to_string().as_str(), line.name.as_str(), &line.outcome.to_string()]);
    }
    output.eprint(table.render(output.terminal_width()));
}

/// Returns the exit code for the most severe note, which is the last one.
fn print_notes(notes: &[Note], args: &ImportArgs, output: &mut Output) -> Exit {
    // The spec begins with the same notes, so a terminal that shows it needs no second copy.
    if args.out.is_some() || !std::io::stdout().is_terminal() {
        for note in notes {
            output.eprint(format!("{note}\n"));
        }
    }
    match notes.last().map(|note| note.severity) {
        None | Some(Severity::Warning) => Exit::Clean,
        Some(Severity::Error) => Exit::Findings,
        Some(Severity::Unknown) => Exit::Unchecked,
    }
}

/// Writes the spec to `--out` or to standard output. `variables` are the environment variables that the user must still
/// set, and `exit` is the result so far.
fn write_spec<'v>(
    args: &ImportArgs,
    text: &str,
    variables: impl Iterator<Item = &'v str>,
    exit: Exit,
    output: &mut Output,
) -> anyhow::Result<Exit> {
    let variables: Vec<_> = variables.collect();
    if !variables.is_empty() {
        output.eprint(format!("the servers need these variables: {}\n", variables.join(", ")));
    }
    let Some(path) = &args.out else { return Ok(exit.most_severe(output.print_file(text))) };
    write_atomic(path, text.as_bytes(), 0o644)?;
    output.eprint(format!(
        "wrote {}; try `{}`\n",
        path.display(),
        cachewright_model::spec::command_line("check", path, [])
    ));
    Ok(exit)
}

fn find_servers(args: &ImportArgs) -> anyhow::Result<Discovery> {
    // A user name in one URL applies to all URLs without one. TLS in one URL applies to all Redis and Valkey servers.
    let user = args.url.iter().find_map(|url| url.user.as_ref()).or(args.user.as_ref());
    let has_tls = args.url.iter().any(|url| url.has_tls);
    let mut urls = args.url.clone();
    for url in urls.iter_mut().filter(|url| url.address.protocol == Protocol::Redis) {
        url.has_tls = has_tls;
    }
    let options = DiscoverOptions {
        peers: if args.follow { PeerSearch::Follow } else { PeerSearch::List },
        timeouts: Timeouts::default(),
        concurrency: CONCURRENCY,
    };
    Ok(discover(&url::seeds(&urls, user, &args.tls)?, options))
}

fn print_discovery(args: &ImportArgs, discovery: &Discovery, read_count: usize, output: &mut Output) {
    output.eprint(format!("read {}\n", pluralize(read_count, "running server")));
    if !discovery.skipped_peers.is_empty() {
        let skipped: Vec<String> = discovery.skipped_peers.iter().map(ToString::to_string).collect();
        let help = if args.follow { "add them with --url" } else { "add --follow to include them" };
        output
            .eprint(format!("found more servers, but did not import them: {}; {help}\n", skipped.join(", ")));
    }
    if args.follow && discovery.may_lack_sentinels {
        output.eprint("could not look for sentinels; if there are any, add one with --url\n");
    }
}
