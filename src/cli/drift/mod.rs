//! `cachewright drift`: compares running servers with the spec. `environments` and `without_spec` have the other inputs, and `access` builds the
//! connection settings for all commands that talk to servers.

pub(super) mod access;
mod audit;
mod baseline;
mod environments;
mod via;
mod without_spec;

use std::collections::BTreeSet;
use std::io::IsTerminal;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use cachewright_analyze::failover_answers;
use cachewright_change::Severity;
use cachewright_diagnostic::output::{HumanOptions, LiveFormat};
use cachewright_drift::report::{AppliedBaseline, ApplySteps, DriftReport};
use cachewright_drift::{Drift, DriftOptions, ReportedCaches, ServiceReport, detect, report};
use cachewright_files::repository_path;
use cachewright_live::api::ApiClient;
use cachewright_live::{NodeState, declared_address, select};
use cachewright_model::spec::Platform;
use cachewright_model::{AnyNode, Model};
use cachewright_plan::Operation;
use cachewright_scan::input::{Input, read_stack};
use cachewright_scan::{Stack, stack_from_api};

use self::baseline::Abort;
use super::args::{AuditArgs, ConnectionArgs, DEFAULT_SPEC, ExitArgs, FileAccessArgs, NO_DEFAULT_SPEC, Via};
use super::exit::Exit;
use super::output::Output;
use super::progress::Progress;
use super::spec::{LoadedSpec, Strictness};
use super::url::ServerUrl;
use crate::cli::clock::today;

#[derive(Debug, clap::Args)]
pub(super) struct DriftArgs {
    /// The spec, several specs, or a directory for all specs in it; `-` reads standard input. With `--url`, also a
    /// redis.conf, a Compose file, or anything else that `check` reads. Default: cachewright.toml, unless there is a `--url`
    #[arg(value_name = "SPEC")]
    spec: Option<PathBuf>,

    /// What to check: a deployment (`sessions`), a node (`sessions/cache-a1`) or a host (`@cache-a1`). Without a spec,
    /// the name of a service or workload. Default: everything
    #[arg(value_name = "SELECTOR")]
    selectors: Vec<String>,

    /// Compare only this running server: with its node of the spec, with a configuration file, or without SPEC, with its
    /// peers. Write `redis://HOST:PORT`, `memcached://HOST:PORT`, `rediss://` or `memcacheds://` for TLS, or the path
    /// of a socket. Can be repeated. Only the servers in `--url` get the password in `REDISCLI_AUTH`
    #[arg(long, value_name = "URL", conflicts_with_all = ["via", "ssh_config", "local", "aws", "baseline", "write_baseline", "audit"])]
    url: Vec<ServerUrl>,

    /// How to print the differences
    #[arg(long, value_name = "FORMAT", default_value = "human")]
    format: LiveFormat,

    /// Show the nodes and the fix of each difference, however many there are. Also list expected changes that need no
    /// action, such as a new primary after a failover, what was not compared, and the vulnerabilities of a version
    #[arg(long)]
    all: bool,

    /// Exit with 1 only for drift of this severity, or of a worse one
    #[arg(long, value_name = "SEVERITY", default_value = "other")]
    fail_on: Severity,

    #[command(flatten)]
    audit: AuditArgs,

    /// With `expected`, also count expected changes as drift, such as a new primary after a failover
    #[arg(long, value_name = "WHAT", value_parser = ["expected"])]
    deny: Option<String>,

    /// Do not count the known drift that is listed in this file. Each entry has a reason and an expiry date
    #[arg(long, value_name = "FILE")]
    baseline: Option<PathBuf>,

    /// Write all current drift to this file as a baseline, for you to fill in the reasons. If the file exists, the
    /// entries that still apply keep their reasons
    #[arg(long, value_name = "FILE", conflicts_with_all = ["baseline", "format", "audit"])]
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
    match environments::specs(args, path) {
        Ok(None) => {}
        Ok(Some((paths, selectors))) => return environments::run(args, &paths, selectors, output),
        Err(error) => return output.usage_error(&error),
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
    let Some(path) = &args.spec else {
        return without_spec::with_peers(args, output);
    };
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
    run_with_specs(args, &[Selection { spec, selectors: args.selectors.clone(), environment: None }], output)
}

/// The part of one spec that a run compares.
struct Selection<'s> {
    spec: &'s LoadedSpec,
    selectors: Vec<String>,
    /// See [`DriftReport::environment`].
    environment: Option<String>,
}

fn run_with_specs(args: &DriftArgs, selections: &[Selection<'_>], output: &mut Output) -> Exit {
    match compare(args, selections, output) {
        Ok(exit) | Err(Abort::Reported(exit)) => exit,
        Err(Abort::Usage(message)) => output.usage_error(&message),
    }
}

/// Queries the servers and prints the report. Usage errors are detected before connecting.
fn compare(args: &DriftArgs, selections: &[Selection<'_>], output: &mut Output) -> Result<Exit, Abort> {
    let secrets =
        selections.iter().map(|selection| selection.spec.secrets(output)).collect::<Result<Vec<_>, _>>()?;
    let mut targets = Vec::new();
    for (Selection { spec, selectors, .. }, secrets) in selections.iter().zip(&secrets) {
        let mut nodes = select::nodes(&spec.model, selectors)?;
        let mut connection = args.access.clone();
        if !args.url.is_empty() {
            nodes = nodes_at_urls(&spec.model, &nodes, &args.url, &mut connection)?;
        }
        let access = access::access(&connection, spec, &nodes, &[], secrets)?;
        targets.push((*spec, nodes, access));
    }
    let baseline = baseline::read(args, output)?;
    let previous_baseline = baseline.as_ref().map(|(_, baseline)| baseline);

    let queried_at = unix_time();
    let node_count = targets.iter().map(|(_, nodes, _)| nodes.len()).sum();
    let progress = Progress::start("checking servers", node_count, std::io::stderr().is_terminal());
    let mut results = Vec::new();
    let mut audit_rows = Vec::new();
    for (spec, nodes, access) in &targets {
        let model = &spec.model;
        let failover_answers = &|states: &[(AnyNode<'_>, NodeState)]| failover_answers(model, states, access);
        let services = &read_services(args, nodes)?;
        let options =
            DriftOptions { services, baseline: previous_baseline, today: today(), failover_answers };
        let drift = detect(model, nodes, access, options, || progress.step());
        if args.audit.format().is_some() {
            audit_rows.extend(audit::rows(spec, &drift, failover_answers));
        }
        results.push((apply_steps(model, &drift, output.human_options()), drift));
    }
    progress.finish();
    // Freeing the settings of a large fleet takes a sixth of the run, and only `mcp` goes on afterwards.
    let results: &[_] = if output.captured.is_some() { &results } else { results.leak() };

    let mut reports = Vec::new();
    for (Selection { spec, environment, .. }, (steps, drift)) in selections.iter().zip(results) {
        let report = reports.push_mut(DriftReport {
            model: &spec.model,
            environment: environment.as_deref(),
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
            steps,
            // `expected` is the only value of `--deny`.
            deny_expected: args.deny.is_some(),
            fail_on: args.fail_on,
            queried_at,
        });
        spec.suggest_local(exit_code(args, std::slice::from_ref(report)), output);
    }

    // An audit and a new baseline accept all drift, so only what could not be checked decides their exit code.
    let unchecked: String =
        reports.iter().map(|report| report::render_unchecked(report, output.human_options())).collect();
    if let Some(format) = args.audit.format() {
        output.print(cachewright_check::audit::render(&audit_rows, format));
        output.eprint(&unchecked);
    } else if let Some(path) = &args.write_baseline {
        output.print(&unchecked);
        baseline::write(path, previous_baseline, &reports[0], output)?;
    } else {
        return Ok(print_reports(args, &reports, output));
    }
    Ok(if unchecked.is_empty() { Exit::Clean } else { Exit::Unchecked })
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

fn print_reports(args: &DriftArgs, reports: &[DriftReport<'_>], output: &mut Output) -> Exit {
    // The warnings come first, so that the verdict is the last line.
    let mut warnings: Vec<String> =
        reports.iter().map(|report| report::warnings(report, args.format, args.all)).collect();
    warnings.dedup();
    output.eprint(warnings.concat());
    let text = report::emit(
        reports,
        args.format,
        HumanOptions { verbose: args.all, ..output.human_options() },
        repository_path,
    );
    match args.format {
        // `print` would escape the GitHub Actions commands (`::error`) that this format consists of.
        LiveFormat::Github => output.print_verbatim(text),
        _ => output.print(text),
    }
    args.exit.adjust(exit_code(args, reports))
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

fn exit_code(args: &DriftArgs, reports: &[DriftReport<'_>]) -> Exit {
    let totals = report::totals(reports);
    if totals.unchecked_or_unreadable() > 0 {
        Exit::Unchecked
    } else if totals.reaches(args.fail_on) {
        Exit::Findings
    } else {
        Exit::Clean
    }
}
