//! `cachewright plan`, `cachewright apply` and `cachewright failover`, and what `restore` shares with them.
//!
//! Each command describes its work as a [`Job`]. [`run`] then selects the nodes, connects to them, and either reports the
//! plan or carries it out.
//!
//! A [`Fleet`] holds the connections and the last observed state, as groups: a group is a deployment or a sentinel set.
//! A [`Goal`] says what a plan is to achieve. [`Remaining`] is what still differs from the spec, or could not be
//! checked, once the plan is done.

mod console;
pub(super) mod restore;
mod vacate;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use cachewright_apply::host::ssh::Ssh;
use cachewright_apply::host::{Connector, Host, HostError};
use cachewright_apply::report::Invocation;
use cachewright_apply::{Error, Fleet, Options, Outcome};
use cachewright_change::Risk;
use cachewright_compile::Compiled;
use cachewright_diagnostic::output::human;
use cachewright_diagnostic::pluralize;
use cachewright_live::{Address, FleetAccess, KnownSecrets, TrustedServers, select};
use cachewright_model::{AnyNode, Model};
use cachewright_plan::{Goal, Operation, Remaining, Step};
use cachewright_render::Artifact;
use cachewright_servers::value::parse_duration;
use cachewright_up::LocalFleet;

use self::console::Terminal;
use super::args::{AllowArgs, ConnectionArgs, DEFAULT_SPEC, ExitArgs, FileAccessArgs, PlainFormat};
use super::drift::access::access;
use super::exit::Exit;
use super::given::GivenOptions;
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

    /// With `json`, print the steps that were taken and what is left, as `plan` does. All other text goes to standard error
    #[arg(long, value_name = "FORMAT", default_value = "human")]
    format: PlainFormat,

    #[command(flatten)]
    hosts: HostArgs,
}

#[derive(Debug, clap::Args)]
#[command(override_usage = "cachewright failover [OPTIONS] [SPEC] <DEPLOYMENT|@HOST>")]
#[command(mut_arg("format", |format| format.requires("dry_run").help("How to print the plan of `--dry-run`")))]
pub(super) struct FailoverArgs {
    /// The spec. It can be left out. Default: cachewright.toml
    #[arg(value_name = "SPEC")]
    spec: PathBuf,

    /// The deployment, or a host (`@cache-a1`) to move all primaries off it
    #[arg(value_name = "DEPLOYMENT|@HOST")]
    deployment: String,

    /// The replica that becomes the primary. Default: the one with the best `replica-priority`, or with the most data
    /// if the primary is down. Required for a cluster whose primaries are all up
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

/// The part of the fleet that `plan` and `apply` work on.
#[derive(Debug, clap::Args)]
struct SelectionArgs {
    /// The spec
    #[arg(value_name = "SPEC", default_value = DEFAULT_SPEC)]
    spec: PathBuf,

    /// What to change: a deployment with its sentinels (`sessions`), a node (`sessions/cache-a1`) or a host
    /// (`@cache-a1`). Default: everything
    #[arg(value_name = "SELECTOR")]
    selectors: Vec<String>,

    /// Also restart the servers that already match the spec, one at a time. If the run is interrupted, `apply` without
    /// this flag restarts the remaining servers
    #[arg(long, conflicts_with = "no_ssh")]
    restart: bool,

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

    /// Allow steps with these risks, separated by commas. The plan shows the risks of each step
    #[arg(long, value_name = "RISK", value_delimiter = ',')]
    pub(super) accept: Vec<Risk>,

    /// How long to wait for servers to become healthy. The time starts again whenever copying, loading or saving data makes
    /// progress
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = parse_duration)]
    pub(super) wait: Duration,
}

/// How to reach the hosts and their servers.
#[derive(Debug, Default, clap::Args)]
pub(super) struct HostArgs {
    #[command(flatten)]
    given: GivenOptions<HostArgs>,

    /// Work on the servers that `up` has started on this machine
    #[arg(long, conflicts_with_all = ["no_ssh", "ssh_config"])]
    local: bool,

    /// Do not use ssh: connect only to the servers, and change roles, cluster members and slots. With plain files, also
    /// change the settings and users that need no restart. Use this if another tool installs the files
    #[arg(long, conflicts_with = "ssh_config")]
    no_ssh: bool,

    /// Skip these hosts because they are down, and work on the others. Separate them by commas
    #[arg(long, value_name = "HOST", value_delimiter = ',')]
    without: Vec<String>,

    /// Confirm that a server that is not in the spec is yours, such as one on a host that you have removed. cachewright
    /// then sends it the admin's password, and connects to its host over ssh. Can be repeated
    #[arg(long, value_name = "HOST:PORT")]
    trust: Vec<Address>,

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
    /// Whether every selected server is to restart.
    pub(super) restart: bool,
    /// Whether the job installs no files. Such a job also works on containers.
    pub(super) only_changes_roles: bool,
    /// Chooses the goal, once the state of the servers has been read.
    pub(super) goal: &'a dyn Fn(&Fleet<'_>) -> anyhow::Result<Goal>,
}

impl Job<'_> {
    /// Whether the job may change servers, and so must keep other runs out.
    fn takes_lock(&self) -> bool {
        matches!(self.mode, Mode::Execute(_))
    }

    /// Whether this job can work on the node itself. For other nodes, it prints the commands of their platform.
    ///
    /// Files can only be installed for our units, so any other server is in reach only for a job that just sends it
    /// commands. A managed service is never in reach.
    fn can_reach(&self, node: &AnyNode<'_>) -> bool {
        let needs_only_servers = self.hosts.no_ssh || self.only_changes_roles;
        node.platform().has_units() || (needs_only_servers && !node.platform().is_managed())
    }
}

pub(super) fn plan(args: &PlanArgs, output: &mut Output) -> Exit {
    converge_to_spec(&args.selection, &args.hosts, Mode::Report(&args.report), output)
}

pub(super) fn apply(args: &ApplyArgs, output: &mut Output) -> Exit {
    output.is_for_document = args.format == PlainFormat::Json;
    converge_to_spec(&args.selection, &args.hosts, Mode::Execute(&args.execute), output)
}

/// The job of `plan` and `apply`: make the selected nodes match the spec.
fn converge_to_spec(
    selection: &SelectionArgs,
    hosts: &HostArgs,
    mode: Mode<'_>,
    output: &mut Output,
) -> Exit {
    let goal = if hosts.no_ssh { Goal::WithoutHosts } else { Goal::Everything };
    let SelectionArgs { spec, selectors, restart, allow } = selection;
    let job = Job {
        selectors,
        hosts,
        mode,
        restart: *restart,
        only_changes_roles: false,
        goal: &|_| Ok(goal.clone()),
    };
    let strictness = Strictness::NoErrors { allowed: &allow.rules(output) };
    with_spec(spec, strictness, hosts, output, |spec, output| run(spec, &job, output))
}

pub(super) fn failover(args: &FailoverArgs, output: &mut Output) -> Exit {
    let mode = if args.dry_run { Mode::Report(&args.report) } else { Mode::Execute(&args.execute) };
    let hosts = &args.hosts;
    let names_host = args.deployment.starts_with('@');
    if names_host && args.to.is_some() {
        return output
            .usage_error("`--to` names the replica of one deployment, so it cannot be used with a host");
    }
    // A lint must not get in the way in an emergency.
    with_spec(&args.spec, Strictness::AllowLints, hosts, output, |spec, output| {
        if names_host {
            return vacate::vacate(spec, &args.deployment, hosts, mode, output);
        }
        let job = Job {
            selectors: std::slice::from_ref(&args.deployment),
            hosts,
            mode,
            restart: false,
            only_changes_roles: true,
            goal: &|fleet| failover_goal(args, fleet),
        };
        run(spec, &job, output)
    })
}

/// A promotion if the primary is down, and otherwise a switchover from the running primary.
fn failover_goal(args: &FailoverArgs, fleet: &Fleet<'_>) -> anyhow::Result<Goal> {
    let group = fleet.group(&args.deployment).with_context(|| {
        format!("`{}` is not a deployment: use `DEPLOYMENT --to NODE`, or `@HOST`", args.deployment)
    })?;
    if let Some(goal) = group.promotion_goal(args.to.as_deref()) {
        return Ok(goal);
    }
    let to = group.failover_target(args.to.as_deref())?;
    Ok(Goal::Failover { group: group.name.clone(), to })
}

/// Loads the spec, rewrites it for this machine if `--local` is given, and calls `work` with it.
fn with_spec(
    path: &Path,
    strictness: Strictness<'_>,
    hosts: &HostArgs,
    output: &mut Output,
    work: impl FnOnce(&LoadedSpec, &mut Output) -> Exit,
) -> Exit {
    let spec = LoadedSpec::load(path, &hosts.file_access, strictness, output);
    match spec.and_then(|spec| if hosts.local { spec.into_running_local(output) } else { Ok(spec) }) {
        Ok(spec) => spec.suggest_local(work(&spec, output), output),
        Err(exit) => exit,
    }
}

impl HostArgs {
    /// The addresses of the hosts in `--without`.
    fn left_out<'m>(&self, model: &'m Model) -> anyhow::Result<Vec<&'m str>> {
        let mut addresses = Vec::new();
        for name in &self.without {
            let host = model.hosts.iter().find(|host| host.name.value == name.trim_start_matches('@'));
            let host = host.with_context(|| format!("the spec has no host `{name}`"))?;
            addresses.push(host.address.as_str());
        }
        Ok(addresses)
    }

    /// Removes the nodes on the hosts in `--without`, and returns their names. Fails if no node is left.
    fn remove_left_out(&self, model: &Model, nodes: &mut Vec<AnyNode<'_>>) -> anyhow::Result<Vec<String>> {
        let left_out = self.left_out(model)?;
        let removed =
            nodes.extract_if(.., |node| left_out.contains(&model.host(node.host()).address.as_str()));
        let names = removed.map(|node| node.name()).collect();
        anyhow::ensure!(!nodes.is_empty(), "`--without` leaves no node to work on");
        Ok(names)
    }
}

pub(super) fn run(spec: &LoadedSpec, job: &Job<'_>, output: &mut Output) -> Exit {
    try_run(spec, job, output).unwrap_or_else(|message| output.usage_error(&message))
}

/// Selects the nodes, renders their files, and runs the job on those that it can reach. For the other nodes, it prints
/// the commands that deploy them. An error is wrong usage, and has not been printed yet.
fn try_run(spec: &LoadedSpec, job: &Job<'_>, output: &mut Output) -> anyhow::Result<Exit> {
    let model = &spec.model;
    let mut nodes = select::nodes_with_sentinels(model, job.selectors)?;
    let skipped = job.hosts.remove_left_out(model, &mut nodes)?;
    let (selected, out_of_reach): (Vec<_>, Vec<_>) = nodes.into_iter().partition(|node| job.can_reach(node));
    let rendered = match spec.render(output) {
        Ok(rendered) => rendered,
        Err(exit) => return Ok(exit),
    };

    let exit = if selected.is_empty() {
        Exit::Clean
    } else {
        let secrets = spec.secrets(output)?;
        let access = access(&job.hosts.access, spec, &selected, &job.hosts.trust, &secrets)?;
        let reach = Reach { hosts: job.hosts, access, takes_lock: job.takes_lock() };
        with_fleet(spec, &selected, &rendered, reach, output, |fleet, invocation, output| {
            run_on_fleet(fleet, spec, &skipped, job, invocation, output)
        })?
    };

    if out_of_reach.is_empty() {
        return Ok(exit);
    }
    output.eprint(cachewright_platforms::commands(model, &out_of_reach, &rendered, spec.path()));
    Ok(exit.most_severe(Exit::Unchecked))
}

/// How a run reaches the servers.
struct Reach<'a> {
    hosts: &'a HostArgs,
    access: FleetAccess<'a>,
    /// False for a report: it changes nothing, so it must not keep a colleague from applying.
    takes_lock: bool,
}

/// Connects to the hosts and servers of the selected nodes, and calls `work` with their state.
fn with_fleet<'a>(
    spec: &'a LoadedSpec,
    selected: &[AnyNode<'a>],
    rendered: &[Artifact],
    Reach { hosts, access, takes_lock }: Reach<'_>,
    output: &mut Output,
    work: impl for<'f> FnOnce(&mut Fleet<'f>, &Invocation<'_>, &mut Output) -> Exit,
) -> anyhow::Result<Exit> {
    let model = &spec.model;
    // Suggested commands repeat the user's options. After `up`, they need `--local` to reach the same servers.
    let options = if is_up(spec, hosts) { vec!["--local".to_owned()] } else { hosts.given.words.clone() };
    let controls_units = !hosts.no_ssh && selected.iter().all(|node| node.platform().has_units());
    let invocation = Invocation {
        spec: spec.path(),
        options,
        drift_options: access.shell.options.clone(),
        controls_units,
    };
    // Held until `work` returns. Real hosts are locked through ssh instead.
    let _local_lock = match &spec.local {
        Some(local) if takes_lock => match local.lock() {
            Ok(lock) => Some(lock),
            Err(error) => return Ok(fail(&error, &invocation, output)),
        },
        _ => None,
    };

    let ssh = Ssh { spec: &model.name, config: hosts.access.ssh_config.as_deref(), takes_lock };
    let left_out = hosts.left_out(model)?;
    // `Fleet::open` calls this for each host that it needs.
    let connect = |name: &str, address: &str, may_prompt: bool, secrets: &KnownSecrets| match &spec.local {
        _ if left_out.contains(&address) => {
            Err(HostError::Unreachable("it is excluded by `--without`".to_owned()))
        }
        Some(local) => Ok(local.host(address, secrets)),
        None => ssh.connect(name, address, may_prompt, secrets).map(|host| Box::new(host) as Box<dyn Host>),
    };
    // Without a connector, the fleet opens no host and talks only to the servers.
    let lacks_units = selected.iter().any(|node| !node.platform().has_units());
    let connector = if hosts.no_ssh || lacks_units { None } else { Some(&connect as &Connector<'_>) };

    // A server outside the spec gets the admin's password only if `--trust` names it, or if `up` has installed it.
    let installed = spec.local.iter().flat_map(LocalFleet::installed_servers);
    let trusted: TrustedServers = hosts.trust.iter().cloned().chain(installed).collect();
    let mut fleet = match Fleet::open(model, rendered, selected, &access, &trusted, connector) {
        Ok(fleet) => fleet,
        Err(error) => return Ok(fail(&error, &invocation, output)),
    };
    if !left_out.is_empty()
        && let Err(error) = fleet.leave_out(&left_out)
    {
        return Ok(fail(&error, &invocation, output));
    }
    Ok(work(&mut fleet, &invocation, output))
}

/// Whether the command is `up`, and not another one with `--local`.
fn is_up(spec: &LoadedSpec, hosts: &HostArgs) -> bool {
    spec.local.is_some() && !hosts.local
}

/// Reports or carries out the plan for a connected fleet. `skipped` are the names of the nodes that `--without` removed
/// from the selection.
fn run_on_fleet(
    fleet: &mut Fleet<'_>,
    spec: &LoadedSpec,
    skipped: &[String],
    job: &Job<'_>,
    invocation: &Invocation<'_>,
    output: &mut Output,
) -> Exit {
    if job.restart
        && let Err(error) = fleet.request_restart()
    {
        return fail(&error, invocation, output);
    }
    output.eprint(cachewright_plan::report::unknown_servers(&fleet.groups, fleet.trusted));
    let goal = (job.goal)(fleet);
    if let Ok(goal) = &goal {
        for (group, reason) in fleet.skip_unhealthy_replicas(goal) {
            output.eprint(format!("warning: not waiting for an unhealthy replica of `{group}`: {reason}\n"));
        }
    }
    // Only this goal installs files.
    if matches!(goal, Ok(Goal::Everything)) {
        print_install_warnings(fleet, spec, job.hosts, output);
    }

    let exit = match (goal, job.mode) {
        (Ok(goal), Mode::Report(args)) => report(fleet, &goal, skipped, spec, args, invocation, output),
        (Ok(goal), Mode::Execute(args)) => {
            let introduced = match goal {
                _ if is_up(spec, job.hosts) => fleet.groups.iter().map(|group| group.name.clone()).collect(),
                Goal::Everything => fleet.new_groups(),
                _ => Vec::new(),
            };
            let options = Options { goal, accepted: args.accept.clone(), wait: args.wait };
            let exit = carry_out(fleet, spec, &options, skipped, args.yes, invocation, output);
            if exit == Exit::Clean {
                output.print(fleet.for_applications(&introduced, output.human_options()));
            }
            exit
        }
        (Err(error), _) => output.usage_error(&error),
    };

    // A run that succeeds has done its job even if a server does not respond, as in a failover away from a dead primary.
    let is_done = exit == Exit::Clean && matches!(job.mode, Mode::Execute(_));
    if is_done && !job.hosts.without.is_empty() {
        let hosts = job.hosts.without.join(", ");
        output.eprint(format!(
            "note: because of `--without`, this run has skipped {hosts}: run `apply` again once all hosts are up\n"
        ));
    }
    if !is_done && fleet.has_unresponsive_server() { Exit::Unchecked } else { exit }
}

/// Warns of users that lack permissions, of what `--local` leaves out, and of the warnings of `check` that are new since
/// the files were installed.
fn print_install_warnings(fleet: &mut Fleet<'_>, spec: &LoadedSpec, hosts: &HostArgs, output: &mut Output) {
    for missing in fleet.missing_permissions() {
        output.eprint(format!("warning: {missing}\n"));
    }
    // `up` lists all deviations at its end.
    if hosts.local {
        for deviation in spec.deviations.iter().filter(|deviation| deviation.omits_part_of_spec()) {
            output.eprint(format!("note: {deviation}\n"));
        }
    }
    let Compiled { diagnostics, sources, .. } = spec.as_written();
    let new_warnings = fleet.compare_warnings(diagnostics);
    // `up` only records the warnings, so that a later `--local` shows what an edit adds.
    if !new_warnings.is_empty() && !is_up(spec, hosts) {
        let text = human::render(&new_warnings, sources, &output.stderr_human_options());
        output.eprint(format!("New since the files on the hosts were installed:\n\n{text}\n"));
    }
}

/// Prints the state of the servers and the plan, and changes nothing.
fn report(
    fleet: &mut Fleet<'_>,
    goal: &Goal,
    skipped: &[String],
    spec: &LoadedSpec,
    args: &ReportArgs,
    invocation: &Invocation<'_>,
    output: &mut Output,
) -> Exit {
    if args.format == PlainFormat::Human {
        output
            .print(format!("{}\n", cachewright_apply::report::state(&fleet.groups, output.human_options())));
    }
    let steps = fleet.plan(goal);
    // With the wrong binary on a host, the plan is wrong too.
    if let Err(error) = fleet.preflight(&steps) {
        return fail(&error, invocation, output);
    }

    // A group whose servers the plan starts is expected to be unhealthy until then.
    let starts_servers =
        |group: &str| steps.iter().any(|step| step.group == group && step.operation == Operation::Start);
    let unhealthy = fleet.first_unhealthy().filter(|(group, _)| !starts_servers(group));
    if let Some((group, reason)) = &unhealthy {
        output.eprint(format!("warning: `{group}` is not healthy: {reason}\n"));
    }

    let remaining = fleet.remaining(goal, skipped).after(&steps, goal);
    let remaining_text = cachewright_plan::report::remaining(&remaining, goal, output.human_options());
    output.print(match args.format {
        PlainFormat::Json => cachewright_plan::report::document(&steps, &remaining, &spec.compiled.sources),
        PlainFormat::Human
            if steps.is_empty() && unhealthy.is_some() && exit_for(&remaining) == Exit::Clean =>
        {
            format!("{remaining_text}no steps, but the servers are not healthy\n")
        }
        PlainFormat::Human if steps.is_empty() => {
            remaining_text + &cachewright_plan::report::no_steps(&remaining)
        }
        PlainFormat::Human => {
            let plan = cachewright_plan::report::human("Plan", &steps, output.human_options());
            format!("{plan}{remaining_text}{}; nothing was changed\n", pluralize(steps.len(), "step"))
        }
    });
    // Suggests the `failover` commands, if any, that would make some of the steps unnecessary.
    output.eprint(invocation.failovers(&steps));

    let exit = match unhealthy {
        // The plan for an unhealthy group may be incomplete, so `--exit-zero` does not apply.
        Some(_) => Exit::Findings,
        None if steps.is_empty() => Exit::Clean,
        None => args.exit.adjust(Exit::Findings),
    };
    exit.most_severe(args.exit.adjust(exit_for(&remaining)))
}

/// The exit code that `drift` has for the same state.
fn exit_for(remaining: &Remaining<'_>) -> Exit {
    if remaining.has_unchecked() {
        Exit::Unchecked
    } else if remaining.has_differences() {
        Exit::Findings
    } else {
        Exit::Clean
    }
}

/// Runs the plan, and prints a summary or how far it got. `yes` is `--yes`, which skips the confirmation.
fn carry_out(
    fleet: &mut Fleet<'_>,
    spec: &LoadedSpec,
    options: &Options,
    skipped: &[String],
    yes: bool,
    invocation: &Invocation<'_>,
    output: &mut Output,
) -> Exit {
    let mut terminal = Terminal::new(output, yes);
    let Outcome { result, attempted, losses, is_current: was_read_after_failure } =
        cachewright_apply::run(fleet, options, &mut terminal);
    let remaining = match result {
        Ok(()) if attempted.is_empty() => fleet.remaining(&options.goal, skipped),
        // Servers and sentinels need some time to learn of the last step.
        Ok(()) => fleet.remaining_once_settled(options, skipped),
        Err(_) => Remaining::default(),
    };
    let has_losses = !losses.is_empty();
    let summary = terminal.finish(&remaining, has_losses);
    output.eprint(cachewright_apply::report::losses(&losses, output.stderr_human_options()));

    if let Err(error) = result {
        let exit = fail(&error, invocation, output);
        if attempted.is_empty() {
            output.eprint("nothing was changed\n");
        } else if was_read_after_failure {
            show_unfinished_plan(fleet, &options.goal, output);
            show_undo_instructions(fleet, &attempted, output);
        } else {
            // The state in `fleet` is out of date, so the steps that are left cannot be shown.
            output.eprint("the plan is only partly done: run the command again to continue it\n");
        }
        return exit;
    }

    show_undo_instructions(fleet, &attempted, output);
    let remaining_text =
        cachewright_plan::report::remaining(&remaining, &options.goal, output.human_options());
    if attempted.is_empty() || remaining_text.is_empty() {
        output.print(remaining_text + &summary);
    } else {
        output.print(format!("\n{}\n{summary}", remaining_text.trim_end()));
    }
    if output.is_for_document {
        output.print_document(&cachewright_plan::report::document(
            &attempted,
            &remaining,
            &spec.compiled.sources,
        ));
    }
    let exit_for_losses = if has_losses { Exit::Findings } else { Exit::Clean };
    exit_for(&remaining).most_severe(exit_for_losses)
}

/// After a run that failed halfway, prints the state of the servers and the steps that are left.
fn show_unfinished_plan(fleet: &mut Fleet<'_>, goal: &Goal, output: &mut Output) {
    let steps = fleet.plan(goal);
    let style = output.human_options();
    output.print(format!("\n{}\n", cachewright_apply::report::unfinished(&fleet.groups, &steps, style)));
    output.print(cachewright_plan::report::human("The next run continues with", &steps, style));
}

/// Prints how to roll back each deployment in which one of the attempted steps was irreversible.
fn show_undo_instructions(fleet: &Fleet<'_>, attempted: &[Step], output: &mut Output) {
    for how_to_undo in fleet.undo_instructions(attempted) {
        output.print(format!(
            "\n{}",
            cachewright_apply::report::how_to_undo(&how_to_undo, output.human_options())
        ));
    }
}

/// Prints the error of a run, and returns its exit code.
pub(super) fn fail(error: &Error, invocation: &Invocation<'_>, output: &mut Output) -> Exit {
    // Show the plan, so that the user sees which steps have the risks that need `--accept`.
    if let Error::NotAccepted(steps) = error {
        output.print(cachewright_plan::report::human("Plan", steps, output.human_options()));
    }
    output.eprint(cachewright_apply::report::error(error, invocation, output.stderr_human_options()));
    if matches!(error, Error::Unreachable(_) | Error::HostsDown(_)) {
        Exit::Unchecked
    } else {
        Exit::Findings
    }
}
