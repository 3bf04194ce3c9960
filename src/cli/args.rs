//! The list of commands, and the arguments that several of them share.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Args, ColorChoice, Parser, Subcommand};

use crate::files::{AccessPolicy, FileError, reject_checkout_symlinks};
use crate::live::Address;
use crate::pipeline::Compiled;
use crate::pipeline::clock::today;
use crate::pipeline::input::Input;
use crate::servers::value::parse_duration;

/// Checks one TOML spec of your Redis, Valkey, Sentinel and memcached servers, and renders every file
/// that they need.
///
/// Exit codes: 0 clean, 1 findings, 2 wrong usage or an unreadable spec, 3 something could not be
/// checked.
#[derive(Debug, Parser)]
#[command(name = "cachewright", version, arg_required_else_help = true, max_term_width = 100)]
pub(crate) struct Cli {
    /// When to use colour
    #[arg(long, global = true, value_name = "WHEN", default_value = "auto")]
    pub(super) color: ColorChoice,

    #[command(subcommand)]
    pub(super) command: CliCommand,
}

#[derive(Debug, Subcommand)]
pub(super) enum CliCommand {
    /// Check a repository, specs or configuration files: will every server start, and do the settings make sense?
    Check(super::check::CheckArgs),
    /// Write a spec for servers that exist already, from their configuration files
    Import(super::import::ImportArgs),
    /// Render the files of every node
    Render(super::render::RenderArgs),
    /// Make the hosts and servers match the spec, without losing a write
    ///
    /// Shows its plan and asks first. You can stop it at any time, and the next run continues. Exit codes: 0 done, 1 refused
    /// or failed (with `--dry-run`: there are steps), 2 wrong usage, 3 a host is unreachable.
    Apply(Box<super::apply::ApplyArgs>),
    /// Make a replica the primary, without losing a write
    ///
    /// Exit codes: as for `apply`.
    Failover(Box<super::apply::FailoverArgs>),
    /// Run all servers of the spec on this machine, on loopback, with throw-away secrets
    Up(super::up::LocalArgs),
    /// Stop the servers of `up`, and delete their data
    Down(super::up::LocalArgs),
    /// Compare running servers with the spec
    ///
    /// Changes nothing: docs/drift.md lists the commands that it sends. Exit codes: 0 no drift, 1 drift, 2 wrong usage,
    /// 3 something could not be checked (takes precedence over 1).
    Drift(Box<super::drift::DriftArgs>),
    /// Show whether running servers are healthy, what should change, and what more memory would buy
    ///
    /// Changes nothing: docs/analyze.md lists the commands that it sends. Exit codes: 0 nothing is wrong, 1 something is
    /// wrong now, 2 wrong usage, 3 something could not be checked (takes precedence over 1).
    Analyze(Box<super::analyze::AnalyzeArgs>),
    /// Draw the topology, as Mermaid or SVG
    Graph(Box<super::graph::GraphArgs>),
    /// Show what an edit of the spec changes on the servers, and what it takes
    ///
    /// Connects to no server. Exit codes: 0 nothing changes, 1 something does, 2 wrong usage, 3 a spec has errors.
    Diff(super::diff::DiffArgs),
    /// Show what changes if the servers run another version, and how to go back
    ///
    /// Connects to no server. Exit codes: as for `diff`.
    Upgrade(super::upgrade::UpgradeArgs),
    /// Show where a node's setting comes from
    Why(super::why::WhyArgs),
    /// Explain a rule, or an error of a server such as OOM
    Explain(super::explain::ExplainArgs),
    /// Look up directives and options of the servers
    Catalog(super::catalog::CatalogArgs),
    /// Learn the settings and commands of a server that cachewright does not know
    ///
    /// Starts the binary on loopback in a temporary directory, and stops it afterwards. From a running server it only
    /// reads, so it does not learn which values a new setting accepts.
    Learn(super::learn::LearnArgs),
    /// Show on which hosts the nodes of clusters are, or pin them there
    Place(super::place::PlaceArgs),
    /// Print a commented starter spec
    Init(super::init::InitArgs),
    /// Propose a keyspace for a use case, such as a leaderboard or a rate limit
    Design(super::design::DesignArgs),
    /// Serve coding assistants over the Model Context Protocol, on standard input and output
    Mcp(Box<super::mcp::McpArgs>),
    /// Print the JSON Schema of specs, for editors: see docs/editor.md
    Schema(super::schema::SchemaArgs),
    /// Print a script that completes arguments in a shell
    Completions(super::completions::CompletionsArgs),
    /// Print the manual page, or write one for every command
    Man(super::man::ManArgs),
}

/// What specs may read.
#[derive(Debug, Default, Args)]
pub(super) struct FileAccessArgs {
    /// Also let inputs read this directory or file. By default, an input can read only its repository, or its own
    /// directory if it is not in one. Can be repeated
    #[arg(long, value_name = "DIR", value_parser = canonical_path)]
    allow_path: Vec<PathBuf>,

    /// Read only files in the current directory. `mcp` uses this
    #[arg(long, hide = true)]
    confined: bool,
}

impl FileAccessArgs {
    pub(super) fn compile_spec(&self, path: &Path) -> Compiled {
        Input::spec(path, self.policy()).compile(today())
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

    /// The key of the client certificate, in PEM
    #[arg(long, value_name = "FILE", requires = "cert")]
    pub(super) key: Option<PathBuf>,

    /// The server name to request, for which certificates must be valid. Default: `tls.server-name` in the spec, or the
    /// host's `address`
    #[arg(long, value_name = "NAME")]
    pub(super) sni: Option<String>,

    /// Accept certificates for any name if your own authority issued them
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
    /// Log in as this user, with the password in `REDISCLI_AUTH` or the one that the spec declares for it
    #[arg(long, value_name = "USER")]
    pub(super) user: Option<String>,

    #[command(flatten)]
    pub(super) tls: TlsArgs,

    /// Reach a node at another address, through a tunnel or NAT: `10.0.1.11:6379=127.0.0.1:16379`, or `@FILE` with a
    /// line for each node. Can be repeated
    #[arg(long, value_name = "ADDRESS=ADDRESS", value_parser = parse_via)]
    pub(super) via: Vec<Via>,

    /// Confirm that no memcached was started with -N. Before 1.6.40, reading all settings would crash one that was, so
    /// `drift` reads only a few without this option
    #[arg(long)]
    pub(super) without_napi_ids: bool,

    /// How many servers to check at the same time
    #[arg(long, value_name = "NUMBER", default_value = "64", value_parser = clap::value_parser!(u16).range(1..=4096))]
    pub(super) parallel: u16,

    /// How long a connection may take
    #[arg(long, value_name = "TIME", default_value = "3s", value_parser = parse_duration)]
    pub(super) connect_timeout: Duration,

    /// How long a server may take to answer
    #[arg(long, value_name = "TIME", default_value = "5s", value_parser = parse_duration)]
    pub(super) timeout: Duration,

    /// How often to retry a refused connection
    #[arg(long, value_name = "NUMBER", default_value = "1")]
    pub(super) retries: u32,
}

impl Default for ConnectionArgs {
    fn default() -> Self {
        let matches = Self::augment_args(clap::Command::default()).get_matches_from([""]);
        clap::FromArgMatches::from_arg_matches(&matches).unwrap_or_else(|error| error.exit())
    }
}

/// A `--via` argument, which overrides the address at which nodes are reached.
#[derive(Debug, Clone)]
pub(super) enum Via {
    /// For one node: its address in the spec, and the one to use.
    Pair(Box<(Address, Address)>),
    /// A file with one `ADDRESS=ADDRESS` line per node.
    File(PathBuf),
}

/// Parses `ADDRESS=ADDRESS` or `@FILE`.
fn parse_via(text: &str) -> Result<Via, String> {
    match text.strip_prefix('@') {
        Some(path) => Ok(Via::File(PathBuf::from(path))),
        None => parse_address_pair(text).map(|pair| Via::Pair(Box::new(pair))),
    }
}

/// Parses `ADDRESS=ADDRESS`.
pub(super) fn parse_address_pair(text: &str) -> Result<(Address, Address), String> {
    let (from, to) = text.split_once('=').ok_or("write it as `10.0.1.11:6379=127.0.0.1:16379`")?;
    let parse = |text: &str| text.trim().parse().map_err(|error| format!("`{}`: {error}", text.trim()));
    Ok((parse(from)?, parse(to)?))
}
