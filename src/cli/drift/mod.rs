//! `cachewright drift`: compares running servers with the spec. `without_spec` has the other inputs, and `access` builds the
//! connection settings for all commands that talk to servers.

pub(super) mod access;
mod baseline;
mod via;
mod without_spec;

use std::collections::BTreeSet;
use std::io::IsTerminal;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use cachewright_diagnostic::output::{HumanOptions, LiveFormat};
use cachewright_drift::report::{AppliedBaseline, ApplySteps, DriftReport};
use cachewright_drift::{Drift, DriftOptions, DriftTotals, ReportedCaches, ServiceReport, detect, report};
use cachewright_files::repository_path;
use cachewright_live::api::ApiClient;
use cachewright_live::{declared_address, select};
use cachewright_model::spec::Platform;
use cachewright_model::{AnyNode, Model};
use cachewright_plan::Operation;
use cachewright_scan::input::{Input, read_stack};
use cachewright_scan::{Stack, stack_from_api};

use self::baseline::Abort;
use super::args::{ConnectionArgs, DEFAULT_SPEC, ExitArgs, FileAccessArgs, NO_DEFAULT_SPEC, Via};
use super::exit::Exit;
use super::output::Output;
use super::progress::Progress;
use super::spec::{LoadedSpec, Strictness};
use super::url::ServerUrl;
use crate::cli::clock::today;

#[derive(Debug, clap::Args)]
pub(super) struct DriftArgs {
    /// The spec; `-` reads standard input. With `--url`, also a redis.conf, a Compose file, or anything else that `check` reads.
    /// Default: cachewright.toml, unless there is a `--url`
    #[arg(value_name = "SPEC")]
    spec: Option<PathBuf>,

    /// What to check: a deployment (`sessions`), a node (`sessions/cache-a1`) or a host (`@cache-a1`). Without a spec,
    /// the name of a service or workload. Default: everything
    #[arg(value_name = "SELECTOR")]
    selectors: Vec<String>,

    /// Compare only this running server: with its node of the spec, with a configuration file, or without SPEC, with its
    /// peers. Write `redis://HOST:PORT`, `memcached://HOST:PORT`, `rediss://` or `memcacheds://` for TLS, or the path
    /// of a socket. Can be repeated. Only the servers in `--url` get the password in `REDISCLI_AUTH`
    #[arg(long, value_name = "URL", conflicts_with_all = ["via", "ssh_config", "local", "aws", "baseline", "write_baseline"])]
    url: Vec<ServerUrl>,

    /// How to print the differences
    #[arg(long, value_name = "FORMAT", default_value = "human")]
    format: LiveFormat,

    /// Also list expected changes that need no action, such as a new primary after a failover, what was not compared,
    /// and the vulnerabilities of a version
    #[arg(long)]
    all: bool,

    /// With `expected`, also count expected changes as drift, such as a new primary after a failover
    #[arg(long, value_name = "WHAT", value_parser = ["expected"])]
    deny: Option<String>,

    /// Do not count the known drift that is listed in this file. Each entry has a reason and an expiry date
    #[arg(long, value_name = "FILE")]
    baseline: Option<PathBuf>,

    /// Write all current drift to this file as a baseline, for you to fill in the reasons. If the file exists, the
    /// entries that still apply keep their reasons
    #[arg(long, value_name = "FILE", conflicts_with_all = ["baseline", "format"])]
    write_baseline: Option<PathBuf>,

    /// For ElastiCache: a file or directory with the output of `aws elasticache describe-*`. Can be repeated
    #[arg(long, value_name = "PATH")]
    aws: Vec<PathBuf>,

    /// Check the servers that `up` has started on this machine
    #[arg(long)]
    local: bool,

    #[command(flatten)]
    exit: ExitArgs,

    #[command(flatten)]
    file_access: FileAccessArgs,

    #[command(flatten)]
    pub(super) access: ConnectionArgs,
}

pub(super) fn run(args: &DriftArgs, output: &mut Output) -> Exit {
    let path = args.spec.as_deref().unwrap_or(Path::new(DEFAULT_SPEC));
    if args.selectors.iter().map(String::as_str).chain(path.to_str()).any(|text| text.contains("://")) {
        return output.usage_error("to check one server, write `--url` before its URL");
    }
    if !args.url.is_empty() {
        return run_with_urls(args, output).unwrap_or_else(|error| output.usage_error(&error));
    }
    if args.spec.is_none() && !path.exists() {
        return output.usage_error(NO_DEFAULT_SPEC);
    }
    // Only regular files are inspected here, because standard input can only be read once.
    if path.is_file() && Input::detect(path, args.file_access.policy()).is_ok_and(|input| !input.is_spec()) {
        let path = path.display();
        return output.usage_error(format!(
            "{path} does not say where its server runs: add `--url redis://HOST:PORT`"
        ));
    }
    match LoadedSpec::for_reading(path, &args.file_access, args.local, output) {
        Ok(spec) => run_with_spec(args, &spec, output),
        Err(exit) => exit,
    }
}

fn run_with_urls(args: &DriftArgs, output: &mut Output) -> anyhow::Result<Exit> {
    let Some(path) = &args.spec else { return without_spec::with_peers(args, output) };
    let input = Input::detect(path, args.file_access.policy())?;
    if !input.is_spec() {
        return without_spec::with_files(args, input.stack, output);
    }
    Ok(match LoadedSpec::from_file(input.file, &args.file_access, Strictness::AllowLints, output) {
        Ok(spec) => run_with_spec(args, &spec, output),
        Err(exit) => exit,
    })
}

/// The nodes that run at the URLs. Adds to `connection` what it takes to reach them there.
fn nodes_at_urls<'m>(
    model: &Model,
    candidates: &[AnyNode<'m>],
    urls: &[ServerUrl],
    connection: &mut ConnectionArgs,
) -> anyhow::Result<Vec<AnyNode<'m>>> {
    let mut nodes: Vec<AnyNode<'m>> = Vec::new();
    for url in urls {
        let node = select::node_at(model, candidates, &url.address)?;
        let name = node.name();
        anyhow::ensure!(
            nodes.iter().all(|other| other.name() != name),
            "several URLs are for the node `{name}`: pass one at a time"
        );
        // The spec decides about TLS, but a password must not travel in clear text against the user's wish.
        anyhow::ensure!(
            node.client_uses_tls() || !url.has_tls,
            "the URL asks for TLS, but `{name}` has no `tls` table in the spec"
        );
        if !select::listens_at(model, &node, &url.address) {
            connection.via.push(Via::Pair(Box::new((declared_address(model, &node), url.address.clone()))));
        }
        if url.user.is_some() {
            connection.user.clone_from(&url.user);
        }
        nodes.push(node);
    }
    Ok(nodes)
}

pub(super) fn run_with_spec(args: &DriftArgs, spec: &LoadedSpec, output: &mut Output) -> Exit {
    match compare(args, spec, output) {
        Ok(exit) | Err(Abort::Reported(exit)) => exit,
        Err(Abort::Usage(message)) => output.usage_error(&message),
    }
}

/// Queries the servers and prints the report. Usage errors are detected before connecting.
fn compare(args: &DriftArgs, spec: &LoadedSpec, output: &mut Output) -> Result<Exit, Abort> {
    let model = &spec.model;
    let mut selected = select::nodes(model, &args.selectors)?;
    let mut connection = args.access.clone();
    if !args.url.is_empty() {
        selected = nodes_at_urls(model, &selected, &args.url, &mut connection)?;
    }
    let secrets = spec.secrets(output)?;
    let access = access::access(&connection, spec, &selected, &[], &secrets)?;
    let baseline = baseline::read(args, output)?;

    let queried_at = unix_time();
    let services = read_services(args, &selected)?;
    let drift_options = DriftOptions {
        services: &services,
        baseline: baseline.as_ref().map(|(_, baseline)| baseline),
        today: today(),
    };
    let progress = Progress::start("checking servers", selected.len(), std::io::stderr().is_terminal());
    let drift = detect(model, &selected, &access, drift_options, || progress.step());
    progress.finish();

    // `expected` is the only value of `--deny`.
    let deny_expected = args.deny.is_some();
    let report = DriftReport {
        model,
        sources: &spec.compiled.sources,
        nodes: &drift.nodes,
        connections: &drift.connection_details,
        labels: &[],
        version_warnings: &drift.version_warnings,
        baseline: baseline.as_ref().map(|(name, baseline)| AppliedBaseline {
            name,
            sources: &baseline.sources,
            diagnostics: &drift.baseline_warnings,
        }),
        steps: &apply_steps(model, &drift, output.human_options()),
        deny_expected,
        queried_at,
    };
    let totals = DriftTotals::new(&drift.nodes, deny_expected);
    spec.suggest_local(exit_code_for_totals(&totals), output);
    // The new baseline accepts all drift, so only what could not be checked is printed and decides the exit code.
    if let Some(path) = &args.write_baseline {
        output.print(report::render_unchecked(&report, output.human_options()));
        baseline::write(path, drift_options.baseline, &report, output)?;
        return Ok(if totals.unchecked_or_unreadable() > 0 { Exit::Unchecked } else { Exit::Clean });
    }
    Ok(print_report(args, &report, output))
}

fn apply_steps<'m>(model: &'m Model, drift: &Drift<'m>, options: HumanOptions) -> ApplySteps {
    let steps = cachewright_plan::for_drift(model, &drift.states, &drift.server_reports);
    let restarts = steps.iter().filter(|step| matches!(step.operation, Operation::Restart(_)));
    ApplySteps {
        human: cachewright_plan::report::human("Steps of `apply`", &steps, options),
        json: cachewright_plan::report::json(&steps).iter().map(|step| serde_json::json!(step)).collect(),
        restarted: restarts.map(|step| step.group.clone()).collect(),
    }
}

fn print_report(args: &DriftArgs, report: &DriftReport<'_>, output: &mut Output) -> Exit {
    // The warnings come first, so that the verdict is the last line.
    output.eprint(report::warnings(report, args.format, args.all));
    let text = report::emit(
        report,
        args.format,
        HumanOptions { verbose: args.all, ..output.human_options() },
        repository_path,
    );
    match args.format {
        // `print` would escape the GitHub Actions commands (`::error`) that this format consists of.
        LiveFormat::Github => output.print_verbatim(text),
        _ => output.print(text),
    }
    args.exit.adjust(exit_code_for_totals(&DriftTotals::new(report.nodes, report.deny_expected)))
}

/// The current time, in seconds since 1970.
fn unix_time() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_secs()
}

/// Reads the state of the managed services that the selected nodes are on: from the files of `--aws`, or else from the
/// service's API if its keys are in the environment.
fn read_services(args: &DriftArgs, selected: &[AnyNode<'_>]) -> anyhow::Result<Vec<ServiceReport>> {
    let mut aws_output = Stack::default();
    if !args.aws.is_empty() {
        aws_output = read_stack(&args.aws, args.file_access.policy())?;
        anyhow::ensure!(
            !aws_output.caches.is_empty(),
            "found no cache in the files of `--aws`: pass the output of `aws elasticache describe-*`"
        );
    }
    let caches_of = |stack: Stack| ReportedCaches { caches: stack.caches, sources: stack.sources };
    let mut services = Vec::new();
    for platform in selected.iter().map(|node| node.platform()).collect::<BTreeSet<Platform>>() {
        if aws_output.caches.iter().any(|cache| cache.platform == platform) {
            services.push(ServiceReport { platform, caches: Ok(caches_of(aws_output.clone())) });
        } else if let Some(client) = ApiClient::from_environment(platform)? {
            services.push(ServiceReport { platform, caches: stack_from_api(&client).map(caches_of) });
        }
    }
    Ok(services)
}

fn exit_code_for_totals(totals: &DriftTotals) -> Exit {
    match (totals.unchecked_or_unreadable(), totals.differences) {
        (1.., _) => Exit::Unchecked,
        (0, 1..) => Exit::Findings,
        (0, 0) => Exit::Clean,
    }
}
