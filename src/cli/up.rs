//! `cachewright up` and `cachewright down`: start and stop the servers of a spec on this machine.

use std::path::PathBuf;
use std::time::Duration;

use cachewright_apply::report::Invocation;
use cachewright_change::Risk;
use cachewright_diagnostic::pluralize;
use cachewright_plan::Goal;
use cachewright_render::local_clients;
use cachewright_render::proxy::local_proxies;
use cachewright_up::{LocalFleet, report};
use clap::ValueEnum;

use super::apply::{self, ExecuteArgs, HostArgs, Job, Mode};
use super::args::{DEFAULT_SPEC, FileAccessArgs};
use super::exit::Exit;
use super::output::Output;
use super::spec::{LoadedSpec, Strictness};

/// How long `up` waits for the servers to become healthy.
const WAIT: Duration = Duration::from_mins(1);

#[derive(Debug, clap::Args)]
pub(super) struct LocalArgs {
    /// The spec
    #[arg(value_name = "SPEC", default_value = DEFAULT_SPEC)]
    spec: PathBuf,

    #[command(flatten)]
    file_access: FileAccessArgs,
}

pub(super) fn up(args: &LocalArgs, output: &mut Output) -> Exit {
    let spec = LoadedSpec::load(&args.spec, &args.file_access, Strictness::AllowLints, output);
    let spec = match spec.and_then(|spec| spec.into_local(output)) {
        Ok(spec) => spec,
        Err(exit) => return exit,
    };
    // The local servers hold only throw-away data, so every risk is accepted.
    let execute = ExecuteArgs { yes: true, accept: Risk::value_variants().to_vec(), wait: WAIT };
    let hosts = HostArgs::default();
    let job = Job {
        only_changes_roles: false,
        selectors: &[],
        hosts: &hosts,
        mode: Mode::Execute(&execute),
        restart: false,
        goal: &|_| Ok(Goal::Everything),
    };
    let exit = apply::run(&spec, &job, output);
    if let (Exit::Clean, Some(fleet)) = (exit, &spec.local) {
        let client_files = match local_clients(&spec.model, &fleet.secrets_dir()) {
            Ok(files) => files,
            Err(errors) => return super::render::print_errors(&errors, &spec.compiled, output),
        };
        if let Err(error) = fleet.write_clients(&client_files) {
            return output.usage_error(&error);
        }
        let proxy_files = match local_proxies(&spec.model) {
            Ok(files) => files,
            Err(errors) => return super::render::print_errors(&errors, &spec.compiled, output),
        };
        if let Err(error) = fleet.run_proxies(&spec.model, &proxy_files) {
            return output.usage_error(&error);
        }
        output.print(report::how_to_connect(&spec.model, fleet, &args.spec));
        output.print(report::differences(&spec.deviations, output.human_options()));
    }
    exit
}

pub(super) fn down(args: &LocalArgs, output: &mut Output) -> Exit {
    // The name is enough, so an edit that broke the spec does not keep its servers running.
    let compiled = args.file_access.compile_spec(&args.spec);
    let Some(name) = compiled.model.as_ref().map(|model| &model.name).filter(|name| !name.is_empty()) else {
        output.print_diagnostics(&compiled);
        return Exit::Usage;
    };
    let fleet = match LocalFleet::new(name, &args.spec) {
        Ok(fleet) if fleet.exists() => fleet,
        Ok(_) => {
            output.print(format!(
                "nothing to stop: the servers of {} are not running on this machine\n",
                args.spec.display()
            ));
            return Exit::Clean;
        }
        Err(error) => return output.usage_error(&error),
    };
    let _lock = match fleet.lock() {
        Ok(lock) => lock,
        Err(error) => {
            let options = vec!["--local".to_owned()];
            let invocation = Invocation {
                spec: &args.spec,
                drift_options: options.clone(),
                options,
                controls_units: true,
            };
            return apply::fail(&error, &invocation, output);
        }
    };
    let dir = fleet.dir.display();
    match fleet.destroy() {
        Ok(count) => {
            output.print(format!("stopped {}, and deleted {dir}\n", pluralize(count, "server")));
            Exit::Clean
        }
        Err(error) => output.usage_error(format!("cannot remove {dir}: {error}")),
    }
}
