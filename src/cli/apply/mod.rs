//! `cachewright plan`, `cachewright apply` and `cachewright failover`.

mod console;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use cachewright_deploy::apply::host::ssh::Ssh;
use cachewright_deploy::apply::host::{Connector, Host};
use cachewright_deploy::apply::{Error, Fleet, Options, Run};
use cachewright_deploy::change::Risk;
use cachewright_deploy::plan::{self, Goal, Operation};
use cachewright_diagnostic::output::HumanOptions;
use cachewright_diagnostic::pluralize;
use cachewright_live::{KnownSecrets, select};
use cachewright_model::AnyNode;
use cachewright_render::Artifact;
use cachewright_servers::value::parse_duration;

use self::console::Terminal;
use super::args::{AllowArgs, ConnectionArgs, DEFAULT_SPEC, ExitArgs, FileAccessArgs, PlainFormat};
use super::drift::access::access;
use super::exit::Exit;
use super::output::Output;
use super::spec::{LoadedSpec, Strictness};

#[derive(Debug, clap::Args)]
pub(super) struct PlanArgs {
    #[command(flatten)]
    selection: SelectionArgs,

    #[command(flatten)]
    report: ReportArgs,

    #[command(flatten)]
    hosts: HostArgs,
}

#[derive(Debug, clap::Args)]
pub(super) struct ApplyArgs {
    #[command(flatten)]
    selection: SelectionArgs,

    #[command(flatten)]
    execute: ExecuteArgs,

    #[command(flatten)]
    hosts: HostArgs,
}

#[derive(Debug, clap::Args)]
#[command(override_usage = "cachewright failover [OPTIONS] [SPEC] <DEPLOYMENT>")]
#[command(mut_arg("format", |format| format.requires("dry_run").help("How to print the plan of `--dry-run`")))]
pub(super) struct FailoverArgs {
    /// The spec. Default: cachewright.toml
    #[arg(value_name = "SPEC")]
    spec: PathBuf,

    /// The deployment
    #[arg(value_name = "DEPLOYMENT")]
    deployment: String,

    /// The replica that becomes the primary. Default: the one with the best `replica-priority`. A cluster needs it
    #[arg(long, value_name = "NODE")]
    to: Option<String>,

    /// Check the hosts and show the plan, but change nothing
    #[arg(long)]
    dry_run: bool,

    #[command(flatten)]
    report: ReportArgs,

    #[command(flatten)]
    execute: ExecuteArgs,

    #[command(flatten)]
    hosts: HostArgs,
}

/// What should match the spec.
#[derive(Debug, clap::Args)]
struct SelectionArgs {
    /// The spec
    #[arg(value_name = "SPEC", default_value = DEFAULT_SPEC)]
    spec: PathBuf,

    /// What to change: a deployment with its sentinels (`sessions`), a node (`sessions/cache-a1`) or a host
    /// (`@cache-a1`). Default: everything
    #[arg(value_name = "SELECTOR")]
    selectors: Vec<String>,

    #[command(flatten)]
    allow: AllowArgs,
}

/// How to show a plan.
#[derive(Debug, clap::Args)]
pub(super) struct ReportArgs {
    /// How to print the plan
    #[arg(long, value_name = "FORMAT", default_value = "human")]
    format: PlainFormat,

    #[command(flatten)]
    exit: ExitArgs,
}

/// How to carry out a plan.
#[derive(Debug, clap::Args)]
pub(super) struct ExecuteArgs {
    /// Do not ask before starting. Risks still need `--accept`
    #[arg(long, short)]
    pub(super) yes: bool,

    /// Accept these risks, separated by commas
    #[arg(long, value_name = "RISK", value_delimiter = ',')]
    pub(super) accept: Vec<Risk>,

    /// How long to wait for servers to become healthy. Copying, loading and saving data may take ten times as long
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = parse_duration)]
    pub(super) wait: Duration,
}

/// How to reach the hosts and their servers.
#[derive(Debug, Default, clap::Args)]
pub(super) struct HostArgs {
    /// Work on the servers that `up` has started on this machine
    #[arg(long, conflicts_with_all = ["no_ssh", "ssh_config"])]
    local: bool,

    /// Connect only to the servers, and change only roles, cluster members and slots. For hosts whose files another tool
    /// installs
    #[arg(long, conflicts_with = "ssh_config")]
    no_ssh: bool,

    /// Use this file instead of ~/.ssh/config
    #[arg(long, value_name = "FILE")]
    ssh_config: Option<PathBuf>,

    #[command(flatten)]
    file_access: FileAccessArgs,

    #[command(flatten)]
    access: ConnectionArgs,
}

/// What to do with the plan.
#[derive(Clone, Copy)]
pub(super) enum Mode<'a> {
    Report(&'a ReportArgs),
    Execute(&'a ExecuteArgs),
}

/// One run of `plan`, `apply`, `failover` or `up`.
pub(super) struct Job<'a> {
    pub(super) selectors: &'a [String],
    pub(super) hosts: &'a HostArgs,
    pub(super) mode: Mode<'a>,
    /// Chooses the goal once the state is known.
    pub(super) goal: &'a dyn Fn(&Fleet<'_>) -> anyhow::Result<Goal>,
}

pub(super) fn plan(args: &PlanArgs, output: &mut Output) -> Exit {
    match_spec(&args.selection, &args.hosts, Mode::Report(&args.report), output)
}

pub(super) fn apply(args: &ApplyArgs, output: &mut Output) -> Exit {
    match_spec(&args.selection, &args.hosts, Mode::Execute(&args.execute), output)
}

fn match_spec(selection: &SelectionArgs, hosts: &HostArgs, mode: Mode<'_>, output: &mut Output) -> Exit {
    let goal = if hosts.no_ssh { Goal::Topology } else { Goal::Everything };
    let job = Job { selectors: &selection.selectors, hosts, mode, goal: &|_| Ok(goal.clone()) };
    load_and_run(&selection.spec, Strictness::NoErrors { allowed: &selection.allow.rules }, &job, output)
}

pub(super) fn failover(args: &FailoverArgs, output: &mut Output) -> Exit {
    let goal = |fleet: &Fleet<'_>| {
        let group = fleet
            .group(&args.deployment)
            .with_context(|| format!("`{}` is not a deployment", args.deployment))?;
        let to = group.failover_target(args.to.as_deref())?;
        Ok(Goal::Failover { group: group.name.clone(), to })
    };
    let mode = if args.dry_run { Mode::Report(&args.report) } else { Mode::Execute(&args.execute) };
    let job =
        Job { selectors: std::slice::from_ref(&args.deployment), hosts: &args.hosts, mode, goal: &goal };
    // A lint must not get in the way in an emergency.
    load_and_run(&args.spec, Strictness::AllowLints, &job, output)
}

fn load_and_run(path: &Path, strictness: Strictness<'_>, job: &Job<'_>, output: &mut Output) -> Exit {
    let spec = LoadedSpec::load(path, &job.hosts.file_access, strictness, output);
    match spec.and_then(|spec| if job.hosts.local { spec.into_running_local(output) } else { Ok(spec) }) {
        Ok(spec) => spec.suggest_local(run(&spec, job, output), output),
        Err(exit) => exit,
    }
}

pub(super) fn run(spec: &LoadedSpec, job: &Job<'_>, output: &mut Output) -> Exit {
    try_run(spec, job, output).unwrap_or_else(|message| output.usage_error(&message))
}

fn try_run(spec: &LoadedSpec, job: &Job<'_>, output: &mut Output) -> anyhow::Result<Exit> {
    let model = &spec.model;
    let is_reachable = |node: &AnyNode<'_>| {
        node.platform().has_hosts() || job.hosts.no_ssh && node.platform().has_containers()
    };
    let (selected, others): (Vec<_>, Vec<_>) =
        select::nodes_with_sentinels(model, job.selectors)?.into_iter().partition(is_reachable);
    let rendered = match spec.render(output) {
        Ok(rendered) => rendered,
        Err(exit) => return Ok(exit),
    };
    let exit = if selected.is_empty() {
        Exit::Clean
    } else {
        run_on_hosts(spec, &selected, &rendered, job, output)?
    };
    if others.is_empty() {
        return Ok(exit);
    }
    output.eprint(cachewright_platforms::commands(model, &others, &rendered, spec.path()));
    Ok(exit.most_severe(Exit::Unchecked))
}

fn run_on_hosts(
    spec: &LoadedSpec,
    selected: &[AnyNode<'_>],
    rendered: &[Artifact],
    job: &Job<'_>,
    output: &mut Output,
) -> anyhow::Result<Exit> {
    let (model, secrets) = (&spec.model, spec.secrets()?);
    let access = access(&job.hosts.access, spec, selected, &secrets)?;
    // A report changes nothing, so it must not keep a colleague from applying.
    let takes_lock = matches!(job.mode, Mode::Execute(_));
    let _local_lock = match &spec.local {
        Some(local) if takes_lock => match local.lock() {
            Ok(lock) => Some(lock),
            Err(error) => return Ok(fail(&error, output)),
        },
        _ => None,
    };
    let ssh = Ssh { spec: &model.name, config: job.hosts.ssh_config.as_deref(), takes_lock };
    let connect = |name: &str, address: &str, may_prompt: bool, secrets: &KnownSecrets| match &spec.local {
        Some(local) => Ok(local.host(address, secrets)),
        None => ssh.connect(name, address, may_prompt, secrets).map(|host| Box::new(host) as Box<dyn Host>),
    };
    let connector = if job.hosts.no_ssh { None } else { Some(&connect as &Connector<'_>) };
    let mut fleet = match Fleet::open(model, rendered, selected, &access, connector) {
        Ok(fleet) => fleet,
        Err(error) => return Ok(fail(&error, output)),
    };
    let exit = match ((job.goal)(&fleet), job.mode) {
        (Ok(goal), Mode::Report(args)) => report(&fleet, &goal, args, output),
        (Ok(goal), Mode::Execute(args)) => {
            let options = Options { goal, accepted: args.accept.clone(), wait: args.wait };
            carry_out(&mut fleet, &options, args.yes, output)
        }
        (Err(error), _) => output.usage_error(&error),
    };
    // A run that succeeds has done its job even so, such as a failover away from a dead primary.
    let is_done = exit == Exit::Clean && takes_lock;
    Ok(if !is_done && fleet.has_unresponsive_server() { Exit::Unchecked } else { exit })
}

fn report(fleet: &Fleet<'_>, goal: &Goal, args: &ReportArgs, output: &mut Output) -> Exit {
    let steps = plan::plan(&fleet.groups, goal);
    // With the wrong program on a host, the plan is wrong too.
    if let Err(error) = fleet.preflight(&steps) {
        return fail(&error, output);
    }
    let starts_servers =
        |group: &str| steps.iter().any(|step| step.group == group && step.operation == Operation::Start);
    let unhealthy = fleet.first_unhealthy().filter(|(group, _)| !starts_servers(group));
    if let Some((group, reason)) = &unhealthy {
        output.eprint(format!("warning: `{group}` is not healthy: {reason}\n"));
    }
    output.print(match args.format {
        PlainFormat::Json => plan::report::document(&steps),
        PlainFormat::Human if steps.is_empty() => "nothing to do\n".to_owned(),
        PlainFormat::Human => {
            let plan = plan::report::human("Plan", &steps, output.human_options());
            format!("{plan}{}; nothing was changed\n", pluralize(steps.len(), "step"))
        }
    });
    match unhealthy {
        // The plan may be incomplete.
        Some(_) => Exit::Findings,
        None if steps.is_empty() => Exit::Clean,
        None => args.exit.adjust(Exit::Findings),
    }
}

fn carry_out(fleet: &mut Fleet<'_>, options: &Options, yes: bool, output: &mut Output) -> Exit {
    let mut terminal = Terminal::new(output, yes);
    let mut run = Run::new(fleet, options, &mut terminal);
    let (result, has_changed) = (run.finish(), !run.attempted.is_empty());
    let summary = terminal.finish();
    let Err(error) = result else {
        output.print(summary);
        return Exit::Clean;
    };
    let exit = fail(&error, output);
    if !has_changed {
        output.eprint("nothing was changed\n");
    } else if fleet.refresh() {
        let (remaining, style) = (plan::plan(&fleet.groups, &options.goal), output.human_options());
        output.print(format!("\n{}\n", plan::report::state(&fleet.groups, &remaining, style)));
        output.print(plan::report::human("The next run continues with", &remaining, style));
    } else {
        output.eprint("the plan is only partly done: the next run continues it\n");
    }
    exit
}

pub(super) fn fail(error: &Error, output: &mut Output) -> Exit {
    if let Error::NotAccepted(steps) = error {
        output.print(plan::report::human("Plan", steps, output.human_options()));
    }
    let style = HumanOptions { color: output.stderr_uses_color(), ..output.human_options() };
    output.eprint(plan::report::error(error, style));
    if matches!(error, Error::Unreachable(_)) { Exit::Unchecked } else { Exit::Findings }
}
