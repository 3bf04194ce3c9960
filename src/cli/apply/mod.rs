//! `cachewright apply` and `cachewright failover`.

mod console;

use std::path::{Path, PathBuf};
use std::time::Duration;

use cachewright_deploy::apply::host::ssh::Ssh;
use cachewright_deploy::apply::host::{Connector, Host};
use cachewright_deploy::apply::{Error, Fleet, Options, Run};
use cachewright_deploy::change::Risk;
use cachewright_deploy::local::LocalFleet;
use cachewright_deploy::plan::{Goal, Operation, plan};
use cachewright_diagnostic::pluralize;
use cachewright_live::select;
use cachewright_model::AnyNode;
use cachewright_model::spec::Platform;
use cachewright_render::Artifact;
use cachewright_servers::value::parse_duration;

use self::console::Terminal;
use super::args::{ConnectionArgs, DEFAULT_SPEC, ExitArgs, FileAccessArgs, PlainFormat};
use super::drift::access::access;
use super::exit::Exit;
use super::output::Output;
use super::spec::{LoadedSpec, Strictness};

#[derive(Debug, clap::Args)]
pub(super) struct ApplyArgs {
    /// The spec
    #[arg(value_name = "SPEC", default_value = DEFAULT_SPEC)]
    spec: PathBuf,

    /// What to change: a deployment with its sentinels (`sessions`), a node (`sessions/cache-a1`) or a host
    /// (`@cache-a1`). Default: everything
    #[arg(value_name = "SELECTOR")]
    selectors: Vec<String>,

    #[command(flatten)]
    run: RunArgs,
}

#[derive(Debug, clap::Args)]
#[command(override_usage = "cachewright failover [OPTIONS] [SPEC] <DEPLOYMENT>")]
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

    #[command(flatten)]
    run: RunArgs,
}

#[derive(Debug, clap::Args)]
#[expect(clippy::struct_excessive_bools, reason = "they are flags")]
pub(super) struct RunArgs {
    /// Check the hosts and show the plan, but change nothing
    #[arg(long)]
    pub(super) dry_run: bool,

    /// How to print the plan of `--dry-run`
    #[arg(long, value_name = "FORMAT", default_value = "human", requires = "dry_run")]
    pub(super) format: PlainFormat,

    #[command(flatten)]
    pub(super) exit: ExitArgs,

    /// Do not ask before starting. Risks still need `--allow`
    #[arg(long, short)]
    pub(super) yes: bool,

    /// Accept these risks, separated by commas
    #[arg(long, value_name = "RISK", value_delimiter = ',')]
    pub(super) allow: Vec<Risk>,

    /// How long to wait for servers to become healthy. Copying, loading and saving data may take ten times as long
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = parse_duration)]
    pub(super) wait: Duration,

    /// Work on the servers that `up` has started on this machine
    #[arg(long, conflicts_with_all = ["no_ssh", "ssh_config"])]
    pub(super) local: bool,

    /// Connect only to the servers, and change only roles, cluster members and slots. For hosts whose files another tool
    /// installs
    #[arg(long, conflicts_with = "ssh_config")]
    pub(super) no_ssh: bool,

    /// Use this file instead of ~/.ssh/config
    #[arg(long, value_name = "FILE")]
    pub(super) ssh_config: Option<PathBuf>,

    #[command(flatten)]
    pub(super) file_access: FileAccessArgs,

    #[command(flatten)]
    pub(super) access: ConnectionArgs,
}

/// Chooses the goal once the state is known.
type ChooseGoal<'a> = &'a dyn Fn(&Fleet<'_>) -> Result<Goal, String>;

pub(super) fn apply(args: &ApplyArgs, output: &mut Output) -> Exit {
    let goal = if args.run.no_ssh { Goal::Topology } else { Goal::Everything };
    load_and_run(&args.spec, &args.selectors, &args.run, &|_| Ok(goal.clone()), Strictness::NoErrors, output)
}

pub(super) fn failover(args: &FailoverArgs, output: &mut Output) -> Exit {
    let goal = |fleet: &Fleet<'_>| {
        let group = fleet
            .group(&args.deployment)
            .ok_or_else(|| format!("`{}` is not a deployment", args.deployment))?;
        let to = group.failover_target(args.to.as_deref()).map_err(|error| error.to_string())?;
        Ok(Goal::Failover { group: group.name.clone(), to })
    };
    // A lint must not get in the way in an emergency.
    load_and_run(
        &args.spec,
        std::slice::from_ref(&args.deployment),
        &args.run,
        &goal,
        Strictness::AllowLints,
        output,
    )
}

fn load_and_run(
    path: &Path,
    selectors: &[String],
    args: &RunArgs,
    goal: ChooseGoal<'_>,
    strictness: Strictness,
    output: &mut Output,
) -> Exit {
    let spec = LoadedSpec::load(path, &args.file_access, strictness, output);
    let spec = spec.and_then(|spec| if args.local { spec.into_running_local(output) } else { Ok(spec) });
    spec.map_or_else(
        |exit| exit,
        |spec| spec.suggest_local(run(&spec, selectors, args, goal, output), output),
    )
}

pub(super) fn run(
    spec: &LoadedSpec,
    selectors: &[String],
    args: &RunArgs,
    goal: ChooseGoal<'_>,
    output: &mut Output,
) -> Exit {
    try_run(spec, selectors, args, goal, output).unwrap_or_else(|message| output.usage_error(&message))
}

fn try_run(
    spec: &LoadedSpec,
    selectors: &[String],
    args: &RunArgs,
    goal: ChooseGoal<'_>,
    output: &mut Output,
) -> Result<Exit, String> {
    let model = &spec.model;
    let is_reachable = |node: &AnyNode<'_>| {
        node.platform() == Platform::Hosts || args.no_ssh && node.platform().has_containers()
    };
    let (selected, others): (Vec<_>, Vec<_>) =
        select::nodes_with_sentinels(model, selectors)?.into_iter().partition(is_reachable);
    let rendered = match spec.render(output) {
        Ok(rendered) => rendered,
        Err(exit) => return Ok(exit),
    };
    let exit = if selected.is_empty() {
        Exit::Clean
    } else {
        run_on_hosts(spec, &selected, &rendered, args, goal, output)?
    };
    if others.is_empty() {
        return Ok(exit);
    }
    output.eprint(cachewright_render::platform_commands::render(model, &others, &rendered, spec.path()));
    Ok(exit.most_severe(Exit::Unchecked))
}

fn run_on_hosts(
    spec: &LoadedSpec,
    selected: &[AnyNode<'_>],
    rendered: &[Artifact],
    args: &RunArgs,
    goal: ChooseGoal<'_>,
    output: &mut Output,
) -> Result<Exit, String> {
    let (model, secrets) = (&spec.model, spec.secrets()?);
    let access = access(&args.access, spec, selected, &secrets)?;
    let ssh = Ssh { spec: &model.name, config: args.ssh_config.as_deref(), takes_lock: !args.dry_run };
    let connect = |name: &str, address: &str, may_prompt: bool| match &spec.local {
        Some(local) => Ok(local.host(address)),
        None => ssh.connect(name, address, may_prompt).map(|host| Box::new(host) as Box<dyn Host>),
    };
    let lock = spec.local.as_ref().filter(|_| !args.dry_run).map(LocalFleet::lock).transpose();
    let connector = (!args.no_ssh).then_some(&connect as &Connector<'_>);
    let (_lock, mut fleet) =
        match lock.and_then(|lock| Ok((lock, Fleet::open(model, rendered, selected, &access, connector)?))) {
            Ok(opened) => opened,
            Err(error) => return Ok(fail(&error, output)),
        };
    let options = Options { goal: goal(&fleet)?, allowed: args.allow.clone(), wait: args.wait };
    Ok(if args.dry_run {
        dry_run(&fleet, &options.goal, args, output)
    } else {
        carry_out(&mut fleet, &options, args.yes, output)
    })
}

fn dry_run(fleet: &Fleet<'_>, goal: &Goal, args: &RunArgs, output: &mut Output) -> Exit {
    let steps = plan(&fleet.groups, goal);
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
        PlainFormat::Json => cachewright_deploy::plan::report::document(&steps),
        PlainFormat::Human if steps.is_empty() => "nothing to do\n".to_owned(),
        PlainFormat::Human => {
            let plan = cachewright_deploy::plan::report::human("Plan", &steps, output.human_options());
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
        let (remaining, style) = (plan(&fleet.groups, &options.goal), output.human_options());
        output.print(format!(
            "\n{}\n",
            cachewright_deploy::plan::report::state(&fleet.groups, &remaining, style)
        ));
        output.print(cachewright_deploy::plan::report::human(
            "The next run continues with",
            &remaining,
            style,
        ));
    } else {
        output.eprint("the plan is only partly done: the next run continues it\n");
    }
    exit
}

pub(super) fn fail(error: &Error, output: &mut Output) -> Exit {
    if let Error::NotAllowed(steps) = error {
        output.print(cachewright_deploy::plan::report::human("Plan", steps, output.human_options()));
    }
    let style = cachewright_diagnostic::output::HumanOptions {
        color: output.stderr_uses_color(),
        ..output.human_options()
    };
    output.eprint(cachewright_deploy::plan::report::error(error, style));
    if matches!(error, Error::Unreachable(_)) { Exit::Unchecked } else { Exit::Findings }
}
