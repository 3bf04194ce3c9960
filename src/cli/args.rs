//! The list of commands, and the arguments that several of them share.
//!
//! The functions after the list inspect the raw command line, before or after clap parses it. They make the spec
//! optional in front of other positional arguments, and replace some of clap's errors with more helpful ones.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::Duration;

use cachewright_change::Risk;
use cachewright_check::audit::AuditFormat;
use cachewright_compile::{Compiled, MainFile};
use cachewright_diagnostic::output::human;
use cachewright_diagnostic::{Diagnostics, Location, Rule, Sources, UnknownRule};
use cachewright_files::{AccessPolicy, FileError, is_stdin, reject_checkout_symlinks};
use cachewright_live::Address;
pub(super) use cachewright_model::spec::DEFAULT_SPEC;
use cachewright_servers::value::parse_duration;
use clap::{Args, ColorChoice, Command, CommandFactory, Parser, Subcommand, ValueEnum};

use super::exit::Exit;
use super::given::GivenOptions;
use super::output::Output;
use crate::cli::clock::today;

pub(super) const NO_DEFAULT_SPEC: &str =
    "there is no cachewright.toml here: pass the path of a spec, or write one with `cachewright init`";
pub(super) const DIFF_WITH_SERVER: &str = "`diff` compares two versions of a spec, and connects to no server: to compare \
    running servers with a spec, use `cachewright drift SPEC`, or `cachewright drift SPEC --url URL` for one server";
pub(super) const FROM_BEFORE_DEPLOYMENT: &str = "the deployment is missing, because `--from` reads all words after it as \
    files or URLs: put the deployment first, as in `cachewright restore DEPLOYMENT --from FILE`";

/// Compile one TOML spec into checked files for Redis, Valkey and memcached.
#[derive(Debug, Parser)]
#[command(name = "cachewright", version = env!("CACHEWRIGHT_VERSION"), arg_required_else_help = true, max_term_width = 80)]
#[command(
    after_help = "The default spec is cachewright.toml. `cachewright COMMAND --help` has examples.\n\n\
    Exit codes: 0 clean, 1 findings, differences or steps to do, 2 wrong usage or an input that the command cannot use, \
    3 something could not be read."
)]
pub(super) struct Cli {
    /// When to use colour
    #[arg(long, global = true, value_name = "WHEN", default_value = "auto", help_heading = None, display_order = 900)]
    pub(super) color: ColorChoice,

    /// Log each file read, each ssh call and each command sent to a server, with its duration. `-vv` also logs the
    /// files that are skipped when a directory is searched
    #[arg(long, short, global = true, action = clap::ArgAction::Count, help_heading = None, display_order = 901)]
    pub(super) verbose: u8,

    #[command(subcommand)]
    pub(super) command: CliCommand,
}

#[derive(Debug, Subcommand)]
pub(super) enum CliCommand {
    /// Check a spec or existing files against what each version accepts
    Check(super::check::CheckArgs),
    /// Write a spec for existing servers
    Import(super::import::ImportArgs),
    /// Write the files of a spec: redis.conf, sentinel.conf and others
    Render(super::render::RenderArgs),
    /// Check the hosts, and show the steps that `apply` would take
    ///
    /// Also shows the role and state of each server, and the warnings of `check` that are new since the last `apply`.
    /// Changes nothing. Exit codes: 0 nothing to do, 1 there are steps, 2 wrong usage or a spec with errors, 3 a host
    /// or server could not be read.
    Plan(Box<super::apply::PlanArgs>),
    /// Make the hosts and servers match the spec, without losing a write
    ///
    /// Shows its plan and asks first. You can stop it at any time, and the next run continues. Exit codes: 0 done, 1 refused
    /// or failed, 2 wrong usage or a spec with errors, 3 a host or server could not be read.
    Apply(Box<super::apply::ApplyArgs>),
    /// Make a replica the primary, without losing a write
    ///
    /// Exit codes: as for `apply`.
    Failover(Box<super::apply::FailoverArgs>),
    /// Restore keys from a backup, snapshot files or another server
    ///
    /// It reads the whole source, tries it on the servers, shows its plan and asks for confirmation. If it is
    /// interrupted, run it again. Exit codes: 0 done, 1 refused, failed, or done with a loss that you have not accepted,
    /// 2 wrong usage or a source that cannot be used, 3 a host could not be reached.
    Restore(Box<super::apply::restore::RestoreArgs>),
    /// Run all servers of the spec on this machine
    ///
    /// The servers listen on loopback and get throw-away secrets. Large memory limits are scaled down. This needs the
    /// servers' binaries, but neither root nor ssh. If the servers already run, `up` applies the spec to them and
    /// accepts all risks.
    Up(super::up::LocalArgs),
    /// Stop the servers that `up` has started, and delete their data
    Down(super::up::LocalArgs),
    /// Compare running servers with the spec
    ///
    /// Changes nothing: `cachewright explain drift#commands-that-drift-sends` lists the commands that it sends. Exit codes: 0 no drift, 1 drift, 2 wrong usage or a spec with errors,
    /// 3 something could not be checked (takes precedence over 1).
    Drift(Box<super::drift::DriftArgs>),
    /// Show whether running servers are healthy, and what should change
    ///
    /// Changes nothing: `cachewright explain monitoring#what-analyze-sends` lists the commands that it sends. Exit codes: 0 no problems, 1 something is
    /// wrong now, or would be after a failover, 2 wrong usage or a spec with errors, 3 something could not be checked (takes precedence over 1).
    Analyze(Box<super::analyze::AnalyzeArgs>),
    /// Draw the topology, as Mermaid or SVG
    Graph(Box<super::graph::GraphArgs>),
    /// Compare an edited spec with its last commit: changes and risks
    ///
    /// Connects to no server. Exit codes: 0 nothing changes, 1 something does, 2 wrong usage or a spec with errors, 3 a
    /// server is only partly compared.
    Diff(super::diff::DiffArgs),
    /// Show what a new server version changes, and how to roll back
    ///
    /// Connects to no server. Exit codes: as for `diff`.
    Upgrade(super::upgrade::UpgradeArgs),
    /// Explain a rule, a setting, an error or log line, or a topic
    Explain(super::explain::ExplainArgs),
    /// Learn the settings and commands of an unknown server version
    ///
    /// Starts the binary on loopback in a temporary directory, and stops it afterwards. With `--url`, it only reads
    /// from the running server, so it does not learn which values a new setting accepts.
    Learn(super::learn::LearnArgs),
    /// Show which host each cluster node is on, or pin it there
    Place(super::place::PlaceArgs),
    /// Write a commented starter spec
    Init(super::init::InitArgs),
    /// Propose a keyspace for a use case, such as a leaderboard
    Design(super::design::DesignArgs),
    /// Serve coding assistants over the Model Context Protocol, on standard input and output
    Mcp(Box<super::mcp::McpArgs>),
    /// Print the JSON Schema of specs, for editors: see `cachewright explain editor`
    Schema(super::schema::SchemaArgs),
    /// Print a script that completes arguments in a shell
    Completions(super::completions::CompletionsArgs),
    /// Print the manual page, or write one for every command
    Man(super::man::ManArgs),
}

/// The whole command line, with its help.
pub(super) fn command() -> Command {
    super::help::add_to(Cli::command())
}

/// Whether an argument looks like a spec, whether or not the file exists.
pub(super) fn is_spec_name(path: &Path) -> bool {
    is_stdin(path) || path.extension().is_some_and(|extension| extension == "toml" || extension == "json")
}

/// What to use instead of a command or flag that was removed, or that only other tools have. clap would suggest a similar
/// name with another meaning.
pub(super) fn suggest_alternative(args: &[OsString]) -> Option<&'static str> {
    let has = |word: &str| args.iter().any(|arg| arg == word);
    let command = args.iter().skip(1).filter_map(|arg| arg.to_str()).find(|arg| !arg.starts_with('-'))?;
    match command {
        "why" | "catalog" => Some(
            "use `cachewright explain`: `explain SETTING` describes a setting, and `explain DEPLOYMENT/NODE SETTING` shows its value on a node",
        ),
        "validate" | "lint" | "verify" | "test" => Some("to find mistakes, use `cachewright check`"),
        "status" | "health" | "doctor" => Some(
            "use `cachewright analyze` for the health of servers, and `cachewright drift` to compare them with the spec",
        ),
        "build" | "compile" | "generate" => Some("to write the files, use `cachewright render -o DIR`"),
        "backup" | "backups" => Some(
            "a `backup` table in the spec makes backups, and `cachewright restore --list` shows them. To make one now, see `cachewright explain backup#back-up-now`",
        ),
        "version" => Some("to see the version, use `cachewright --version`"),
        "diff" if has("--live") || args.iter().any(|arg| arg.to_string_lossy().starts_with("--url")) => {
            Some(DIFF_WITH_SERVER)
        }
        "deploy" => Some("to see the steps, use `cachewright plan`; `cachewright apply` carries them out"),
        "apply" if has("--dry-run") => {
            Some("to see the steps without carrying them out, use `cachewright plan`")
        }
        "drift" if has("--files") => {
            Some("to compare the files on the hosts with the spec, use `cachewright plan`")
        }
        "failover"
            if args.iter().any(|arg| arg == "--allow" || arg.to_string_lossy().starts_with("--allow=")) =>
        {
            Some("to accept a risk, use `--accept`")
        }
        _ => None,
    }
}

/// Inserts [`DEFAULT_SPEC`] if something else is in the place of the spec, as in `cachewright drift sessions`. The spec
/// is the first positional argument, so clap would otherwise take `sessions` for its path.
pub(super) fn with_default_spec(mut args: Vec<OsString>) -> Vec<OsString> {
    let matches = parse_leniently(&args);
    let Some((command, matches)) = matches.subcommand() else { return args };
    let Ok(Some(spec)) = matches.try_get_one::<PathBuf>("spec") else { return args };
    // A spec may have any name, as long as there is no default spec that the file could displace.
    let is_only_spec =
        (spec.is_file() || (command == "drift" && spec.is_dir())) && !Path::new(DEFAULT_SPEC).exists();
    if looks_like_file(spec) || is_only_spec || has_url(matches) {
        return args;
    }
    if let Some(command_index) = (1..args.len()).find(|index| args[*index] == command) {
        args.insert(command_index + 1, DEFAULT_SPEC.into());
    }
    args
}

/// Whether `--from`, which takes several values, has also taken the deployment, as in `restore --from dump.rdb sessions`.
pub(super) fn from_took_deployment(args: &[OsString]) -> bool {
    let matches = parse_leniently(args);
    let Some(("restore", restore)) = matches.subcommand() else { return false };
    let source_count = restore.get_many::<String>("from").map_or(0, Iterator::count);
    source_count > 1 && !restore.contains_id("deployment")
}

/// Parses as much as possible of a command line that may be wrong.
fn parse_leniently(args: &[OsString]) -> clap::ArgMatches {
    Cli::command().ignore_errors(true).try_get_matches_from(args).unwrap_or_default()
}

/// Whether an argument is the path of a file, and not the name of a deployment.
///
/// Only the syntax decides, because a committed file with the name of a deployment must not replace the spec.
fn looks_like_file(path: &Path) -> bool {
    let text = path.to_string_lossy();
    is_spec_name(path) || text.ends_with('/') || matches!(text.split('/').next(), Some("" | "." | ".."))
}

/// Whether the command needs [`DEFAULT_SPEC`], and that does not exist.
pub(super) fn lacks_spec(matches: &clap::ArgMatches) -> bool {
    let Some((_, matches)) = matches.subcommand() else { return false };
    let Ok(Some(spec)) = matches.try_get_one::<PathBuf>("spec") else { return false };
    spec == Path::new(DEFAULT_SPEC) && !has_url(matches) && !spec.exists()
}

/// With `--url`, a command works without a spec.
fn has_url(matches: &clap::ArgMatches) -> bool {
    matches.try_contains_id("url").unwrap_or(false)
}

/// For the commands that exit with 1 if they find something.
#[derive(Debug, Default, Args)]
pub(super) struct ExitArgs {
    /// Exit with 0 instead of 1 if something is found, for CI jobs that only report. Exit codes 2 and 3 stay as they
    /// are
    #[arg(long)]
    pub(super) exit_zero: bool,
}

impl ExitArgs {
    /// Applies `--exit-zero` to an exit code.
    pub(super) fn adjust(&self, exit: Exit) -> Exit {
        if self.exit_zero && exit == Exit::Findings { Exit::Clean } else { exit }
    }
}

/// For the commands that can print the table for an audit.
#[derive(Debug, Args)]
pub(super) struct AuditArgs {
    /// Only print a table of all servers: version, known vulnerabilities, who gets in, TLS, persistence and failover
    #[arg(long, value_name = "FORMAT", num_args = 0..=1, require_equals = true, default_missing_value = "human", conflicts_with = "format")]
    audit: Option<AuditFormat>,
}

impl AuditArgs {
    pub(super) fn format(&self) -> Option<AuditFormat> {
        self.audit
    }
}

/// For the commands that report the findings of rules, or stop at them.
#[derive(Debug, Default, Args)]
pub(super) struct AllowArgs {
    /// Silence the findings of these rules, separated by commas
    #[arg(long = "allow", value_name = "RULE", value_delimiter = ',', value_parser = parse_rule_name)]
    names: Vec<String>,
}

impl AllowArgs {
    /// The rules to silence. Warns of each name that is not a rule.
    pub(super) fn rules(&self, output: &mut Output) -> Vec<&'static Rule> {
        let rules: Vec<_> = self.names.iter().filter_map(|name| Rule::from_name(name)).collect();
        let mut warnings = Diagnostics::default();
        for name in self.names.iter().filter(|name| Rule::from_name(name).is_none()) {
            let unknown = UnknownRule::new(name, Rule::all().map(|rule| rule.name));
            warnings.push(unknown.diagnostic(Location::Named("--allow".to_owned())));
        }
        warnings.retain_mut(|warning| !rules.contains(&warning.rule));
        output.eprint(human::messages(&warnings, &Sources::default(), &output.stderr_human_options()));
        rules
    }
}

fn parse_rule_name(name: &str) -> Result<String, String> {
    if Rule::from_name(name).is_none() && Risk::from_str(name, false).is_ok() {
        return Err(format!("`{name}` is a risk, not a rule: use `--accept {name}` with `apply`"));
    }
    Ok(name.to_owned())
}

/// For the commands whose output has no findings.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum PlainFormat {
    #[default]
    Human,
    Json,
}

/// Which files a spec or another input may refer to.
#[derive(Debug, Default, Args)]
pub(super) struct FileAccessArgs {
    /// Also let specs and configuration files refer to this directory or file. By default, they can only refer to files
    /// in their repository, or in their own directory if they are not in a repository. Can be repeated
    #[arg(long, value_name = "DIR", value_parser = canonical_path)]
    allow_path: Vec<PathBuf>,

    /// Read only files in the current directory. `mcp` uses this
    #[arg(long, hide = true)]
    confined: bool,
}

impl FileAccessArgs {
    pub(super) fn compile_spec(&self, path: &Path) -> Compiled {
        MainFile::new(path, self.policy()).compile(today())
    }

    /// The options that another command needs to read the same files.
    pub(super) fn options(&self) -> Vec<String> {
        self.allow_path.iter().map(|path| format!("--allow-path={}", path.display())).collect()
    }

    pub(super) fn policy(&self) -> AccessPolicy<'_> {
        if self.confined {
            AccessPolicy::CurrentDir
        } else {
            AccessPolicy::Repository { allowed: &self.allow_path }
        }
    }
}

/// Parses a path that does not pass through a symlink in the checkout.
pub(super) fn direct_path(text: &str) -> Result<PathBuf, FileError> {
    reject_checkout_symlinks(text.as_ref())?;
    Ok(text.into())
}

/// Like [`direct_path`], for a path that must exist.
pub(super) fn canonical_path(text: &str) -> Result<PathBuf, FileError> {
    Ok(direct_path(text)?.canonicalize()?)
}

/// Certificates for connections with TLS. The options have the names that redis-cli uses.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Connections")]
pub(super) struct TlsArgs {
    /// The certificate authorities to trust, in PEM. Default: the file in the spec if this machine has it, else the
    /// system's
    #[arg(long, value_name = "FILE")]
    pub(super) cacert: Option<PathBuf>,

    /// The client certificate, in PEM
    #[arg(long, value_name = "FILE", requires = "key")]
    pub(super) cert: Option<PathBuf>,

    /// The key of the client certificate, in PEM. If it is encrypted, set `CACHEWRIGHT_KEY_PASSWORD`
    #[arg(long, value_name = "FILE", requires = "cert")]
    pub(super) key: Option<PathBuf>,

    /// The server name to request, for which certificates must be valid. Default: `tls.server-name` in the spec, or the
    /// host's `address`
    #[arg(long, value_name = "NAME")]
    pub(super) sni: Option<String>,

    /// Do not check the name in a server's certificate, as long as your own certificate authority issued it
    #[arg(long)]
    pub(super) no_verify_name: bool,

    /// Accept any certificate. Any server that answers then gets the password
    #[arg(long)]
    pub(super) insecure: bool,
}

/// How to reach servers. Options that redis-cli has too have the same names.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Connections")]
pub(super) struct ConnectionArgs {
    #[command(flatten)]
    pub(super) given: GivenOptions<ConnectionArgs>,

    /// Log in as this user. The password comes from `REDISCLI_AUTH`, or else from the spec. Default: the spec's login
    #[arg(long, value_name = "USER")]
    pub(super) user: Option<String>,

    #[command(flatten)]
    pub(super) tls: TlsArgs,

    /// With `ssh`, reach each node through its host, as `apply` does. Or reach a node at another address, through a tunnel
    /// or NAT: `10.0.1.11:6379=127.0.0.1:16379`, or `@FILE` with a line for each node. Can be repeated
    #[arg(long, value_name = "ROUTE", value_parser = parse_via)]
    pub(super) via: Vec<Via>,

    /// Use this file instead of ~/.ssh/config. Implies `--via ssh`
    #[arg(long, value_name = "FILE")]
    pub(super) ssh_config: Option<PathBuf>,

    /// How many servers to check at the same time
    #[arg(long, value_name = "NUMBER", default_value = "64", value_parser = clap::value_parser!(u16).range(1..=4096))]
    pub(super) parallel: u16,

    /// How long to wait for a connection to be established
    #[arg(long, value_name = "TIME", default_value = "3s", value_parser = parse_duration)]
    pub(super) connect_timeout: Duration,

    /// How long a server may take to answer
    #[arg(long, value_name = "TIME", default_value = "5s", value_parser = parse_duration)]
    pub(super) timeout: Duration,

    /// How many times to retry a refused connection
    #[arg(long, value_name = "NUMBER", default_value = "1")]
    pub(super) retries: u32,
}

impl Default for ConnectionArgs {
    /// Parses an empty command line, so that the defaults are only written once.
    fn default() -> Self {
        let matches = Self::augment_args(clap::Command::default()).get_matches_from([""]);
        clap::FromArgMatches::from_arg_matches(&matches).unwrap_or_else(|error| error.exit())
    }
}

/// A `--via` argument, which overrides the address at which nodes are reached.
#[derive(Debug, Clone)]
pub(super) enum Via {
    /// Through the host of each node that has no other override.
    Ssh,
    /// For one node: its address in the spec, and the one to use.
    Pair(Box<(Address, Address)>),
    /// A file with one `ADDRESS=ADDRESS` line per node.
    File(PathBuf),
}

/// Parses `ssh`, `ADDRESS=ADDRESS` or `@FILE`.
fn parse_via(text: &str) -> Result<Via, String> {
    match text.strip_prefix('@') {
        Some(path) => Ok(Via::File(PathBuf::from(path))),
        None if text == "ssh" => Ok(Via::Ssh),
        None => parse_address_pair(text).map(|pair| Via::Pair(Box::new(pair))),
    }
}

/// Parses `ADDRESS=ADDRESS`.
pub(super) fn parse_address_pair(text: &str) -> Result<(Address, Address), String> {
    let (from, to) = text.split_once('=').ok_or("write it as `10.0.1.11:6379=127.0.0.1:16379`")?;
    let parse = |text: &str| text.trim().parse().map_err(|error| format!("`{}`: {error}", text.trim()));
    Ok((parse(from)?, parse(to)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deployment_after_from_is_detected() {
        for (line, expected) in [
            ("restore --from dump.rdb sessions", true),
            ("restore shop.toml --from dump.rdb sessions", true),
            ("restore --from dump.rdb", false),
            ("restore sessions --from a.rdb b.rdb", false),
            ("restore shop.toml sessions --from a.rdb b.rdb", false),
            ("failover", false),
        ] {
            let args: Vec<OsString> = format!("cachewright {line}").split(' ').map(OsString::from).collect();
            assert_eq!(from_took_deployment(&with_default_spec(args)), expected, "{line}");
        }
    }
}
