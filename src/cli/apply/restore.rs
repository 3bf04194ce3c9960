//! `cachewright restore`: chooses the source (a backup, snapshot files or running servers), and copies its keys into a
//! deployment.

use std::path::PathBuf;
use std::time::{Instant, SystemTime};

use anyhow::{Context, bail, ensure};
use cachewright_apply::host::ssh::Ssh;
use cachewright_apply::report::Invocation;
use cachewright_change::Risk;
use cachewright_diagnostic::escape::escape_controls_inline;
use cachewright_live::{Protocol, select};
use cachewright_model::Deployment;
use cachewright_plan::report::key_count;
use cachewright_restore::{Mode, Repositories, Restore, RestoreError, RestoreOptions, Restored, Source};
use cachewright_servers::names::MAXMEMORY;

use super::console::Terminal;
use super::{ExecuteArgs, HostArgs, Reach, fail, with_fleet};
use crate::cli::drift::access::access;
use crate::cli::exit::Exit;
use crate::cli::output::Output;
use crate::cli::spec::{LoadedSpec, Strictness};
use crate::cli::url::{ServerUrl, seeds};

#[derive(Debug, clap::Args)]
#[command(override_usage = "cachewright restore [OPTIONS] [SPEC] <DEPLOYMENT>")]
pub(in crate::cli) struct RestoreArgs {
    /// The spec. It can be left out. Default: cachewright.toml
    #[arg(value_name = "SPEC")]
    spec: PathBuf,

    /// The deployment that gets the keys. Its servers must be running
    #[arg(value_name = "DEPLOYMENT")]
    deployment: String,

    /// List the backups of the deployment, and restore nothing
    #[arg(long, conflicts_with_all = ["backup", "from", "only_missing"])]
    list: bool,

    /// The ID of a backup, from `--list`. Default: the newest one of this deployment that has keys
    #[arg(long, value_name = "ID", conflicts_with = "from")]
    backup: Option<String>,

    /// Restore from snapshot (RDB) files or from running primaries instead of a backup: `redis://HOST:PORT`, or
    /// `rediss://` for TLS. Give one for each shard, and put this option after the deployment. With URLs, `--user` and
    /// the password in `REDISCLI_AUTH` are only used for these source servers
    #[arg(long, value_name = "FILE|URL", num_args = 1..)]
    from: Vec<String>,

    /// Only add the keys that the servers lack. Existing keys keep their values
    #[arg(long)]
    only_missing: bool,

    #[command(flatten)]
    execute: ExecuteArgs,

    #[command(flatten)]
    hosts: HostArgs,
}

pub(in crate::cli) fn run(args: &RestoreArgs, output: &mut Output) -> Exit {
    // A lint must not get in the way in an emergency.
    match LoadedSpec::load(&args.spec, &args.hosts.file_access, Strictness::AllowLints, output) {
        Ok(spec) => run_with_spec(args, spec, output).unwrap_or_else(|error| output.usage_error(&error)),
        Err(exit) => exit,
    }
}

/// Chooses the source, and restores from it or only lists the backups. An error is wrong usage, and has not been printed.
fn run_with_spec(args: &RestoreArgs, spec: LoadedSpec, output: &mut Output) -> anyhow::Result<Exit> {
    let deployment = find_deployment(args, &spec)?;

    // The source is chosen from the spec as written, because the rewrite for `--local` removes the backups.
    let source = if args.from.is_empty() {
        let repositories = match read_repositories(args, &spec, deployment, output)? {
            Ok(repositories) => repositories,
            Err(error) => return Ok(print_error(&error, output)),
        };
        if args.list {
            return Ok(list(&repositories, deployment, output));
        }
        match repositories.choose(args.backup.as_deref()) {
            Ok(source) => source,
            Err(error) => return Ok(print_error(&error, output)),
        }
    } else {
        source_from_args(args)?
    };

    if !args.hosts.local {
        let exit = restore_keys(args, &spec, &source, None, output)?;
        return Ok(spec.suggest_local(exit, output));
    }
    // The rewrite also lowers `maxmemory`, so the real limit is read first.
    let declared_memory = deployment.nodes.iter().filter_map(|node| node.config.bytes(MAXMEMORY)).min();
    match spec.into_running_local(output) {
        Ok(spec) => restore_keys(args, &spec, &source, declared_memory, output),
        Err(exit) => Ok(exit),
    }
}

/// The deployment that the arguments name. Fails if `restore` cannot work on it.
fn find_deployment<'s>(args: &RestoreArgs, spec: &'s LoadedSpec) -> anyhow::Result<&'s Deployment> {
    let name = &args.deployment;
    // A selector can also name a node or a host. Then it differs from the name of its first node's deployment.
    let deployment = select::nodes(&spec.model, std::slice::from_ref(name))?[0].deployment;
    ensure!(
        deployment.dir_name() == *name,
        "`restore` works on a whole deployment, not on a node or host: name one, such as `{}`",
        deployment.dir_name()
    );
    ensure!(
        deployment.is_server(),
        "`{name}` has no keys to restore: only Redis and Valkey servers have snapshots"
    );
    let platform = deployment.platform;
    if platform.is_managed() && !args.hosts.local {
        bail!(
            "`{name}` runs on {}, which `restore` does not support: in that service, create a cache from one of its snapshots",
            platform.title()
        );
    }
    Ok(deployment)
}

/// Reads the lists of the deployment's backups. The outer error is wrong usage, and the inner one a failure to read.
fn read_repositories(
    args: &RestoreArgs,
    spec: &LoadedSpec,
    deployment: &Deployment,
    output: &mut Output,
) -> anyhow::Result<Result<Repositories, RestoreError>> {
    let backup = deployment.backup.as_ref().with_context(|| {
        format!(
            "`{}` has no `backup` table in the spec, so there are no backups to restore: give snapshot files or a running server with `--from`",
            args.deployment
        )
    })?;
    let ssh =
        Ssh { spec: &spec.model.name, config: args.hosts.access.ssh_config.as_deref(), takes_lock: false };
    // `--local` rehearses the loss of the hosts, so it must work without them.
    let ssh = (!args.hosts.no_ssh && !args.hosts.local).then_some(&ssh);
    let repositories = Repositories::read(&spec.model, deployment, backup, &spec.secrets(output)?, ssh);
    for (host, error) in repositories.iter().flat_map(|repositories| &repositories.unread) {
        output.eprint(format!(
            "warning: could not list the backups on {host}, which may have a newer one: {error}\n"
        ));
    }
    Ok(repositories)
}

/// Prints the backups. Like `drift`, it exits with 1 if the newest is overdue, so that it can monitor a repository
/// that only the hosts can read.
fn list(repositories: &Repositories, deployment: &Deployment, output: &mut Output) -> Exit {
    let now = SystemTime::now();
    output.print(repositories.table(now, output.human_options()));
    let name = &deployment.name.value;
    let max_age = deployment.backup.as_ref().map(|backup| backup.policy.max_age());
    match repositories.newest().map(|newest| newest.age(now)) {
        Some(age) if Some(age) <= max_age => return Exit::Clean,
        Some(age) => output.eprint(format!(
            "warning: the newest backup of `{name}` is {} old, so one is overdue\n",
            age.rounded()
        )),
        None => output.eprint(format!(
            "warning: `{name}` has no backup yet. Right after `apply`, the first one may still be running\n"
        )),
    }
    Exit::Findings
}

/// The source that `--from` names.
fn source_from_args(args: &RestoreArgs) -> anyhow::Result<Source> {
    let (urls, files): (Vec<&String>, Vec<&String>) = args.from.iter().partition(|text| text.contains("://"));
    if urls.is_empty() {
        return Ok(Source::Files(files.into_iter().map(PathBuf::from).collect()));
    }
    ensure!(files.is_empty(), "`--from` takes either files or URLs, but not both");

    // Other commands ignore the database in a URL, but here the user would expect to get only that one.
    ensure!(
        !urls.iter().any(|url| names_database(url)),
        "`restore` copies all databases: remove the database number from the end of the URL"
    );
    let urls = urls
        .iter()
        .map(|url| url.parse())
        .collect::<Result<Vec<ServerUrl>, String>>()
        .map_err(anyhow::Error::msg)?;
    ensure!(
        urls.iter().all(|url| url.address.protocol == Protocol::Redis),
        "`--from` cannot read from memcached, which has no snapshots: use a Redis or Valkey server"
    );
    let seeds = seeds(&urls, args.hosts.access.user.as_ref(), &args.hosts.access.tls)?;
    Ok(Source::Servers(seeds.into_iter().map(|seed| seed.options).collect()))
}

/// Whether a URL ends with the number of a database, as in `redis://cache/2`.
fn names_database(url: &str) -> bool {
    ::url::Url::parse(url).is_ok_and(|url| url.path().trim_start_matches('/').parse::<u32>().is_ok())
}

/// Connects to the deployment and copies the keys of `source` into it. With `--local`, `declared_memory` is the lowest
/// `maxmemory` of the spec as written, in bytes.
fn restore_keys(
    args: &RestoreArgs,
    spec: &LoadedSpec,
    source: &Source,
    declared_memory: Option<u64>,
    output: &mut Output,
) -> anyhow::Result<Exit> {
    let mut selected = select::nodes(&spec.model, std::slice::from_ref(&args.deployment))?;
    args.hosts.remove_left_out(&spec.model, &mut selected)?;
    let rendered = match spec.render(output) {
        Ok(rendered) => rendered,
        Err(exit) => return Ok(exit),
    };
    let secrets = spec.secrets(output)?;
    let mut access = access(&args.hosts.access, spec, &selected, &[], &secrets)?;
    if matches!(source, Source::Servers(_)) {
        // The login from the command line is for the source servers, not for the deployment.
        access.login = None;
    }
    let deployment = find_deployment(args, spec)?;
    let options = RestoreOptions {
        mode: if args.only_missing { Mode::OnlyMissing } else { Mode::Replace },
        accepted: &args.execute.accept,
        wait: args.execute.wait,
        declared_memory,
    };
    let reach = Reach { hosts: &args.hosts, access, takes_lock: true };

    with_fleet(spec, &selected, &rendered, reach, output, |fleet, invocation, output| {
        let start = Instant::now();
        output.print(format!("Checking {}\n", escape_controls_inline(&source.to_string())));
        let checked = with_terminal(args, output, |terminal| {
            Restore::check(fleet, deployment, source, &options, terminal)
        });
        let result = checked.and_then(|restore| {
            output.print(format!("\n{}\n", restore.source_table(SystemTime::now(), output.human_options())));
            with_terminal(args, output, |terminal| restore.run(fleet, terminal))
        });
        match result {
            Ok(restored) => summarize(&restored, options.accepted, start, output),
            Err(error) => print_failure(&error, invocation, output),
        }
    })
}

fn with_terminal<T>(args: &RestoreArgs, output: &mut Output, work: impl FnOnce(&mut Terminal<'_>) -> T) -> T {
    let mut terminal = Terminal::new(output, args.execute.yes);
    let result = work(&mut terminal);
    terminal.end_line();
    result
}

fn summarize(restored: &Restored, accepted: &[Risk], start: Instant, output: &mut Output) -> Exit {
    let Restored { keys, kept, caveats } = restored;
    for caveat in caveats {
        output.eprint(format!("warning: {}\n", escape_controls_inline(&caveat.text)));
    }
    let kept = if *kept > 0 { format!(", and skipped {kept} that existed") } else { String::new() };
    let end = if caveats.is_empty() { "" } else { ", but see the warnings" };
    output.print(format!(
        "\ndone: restored {} in {}s{kept}{end}\n",
        key_count(*keys),
        start.elapsed().as_secs()
    ));
    let is_accepted = caveats.iter().all(|caveat| caveat.risk.is_some_and(|risk| accepted.contains(&risk)));
    if is_accepted { Exit::Clean } else { Exit::Findings }
}

/// Prints why the restore stopped, and whether the deployment is unchanged.
fn print_failure(error: &RestoreError, invocation: &Invocation<'_>, output: &mut Output) -> Exit {
    let exit = match error {
        RestoreError::Run(error) => fail(error, invocation, output),
        _ => print_error(error, output),
    };
    // Every other error comes before the first change.
    if !matches!(error, RestoreError::Unfinished(..)) {
        output.eprint("nothing was changed\n");
    }
    exit
}

fn print_error(error: &RestoreError, output: &mut Output) -> Exit {
    output.eprint(error.report(output.stderr_human_options()));
    if error.is_about_source() { Exit::Usage } else { Exit::Findings }
}
