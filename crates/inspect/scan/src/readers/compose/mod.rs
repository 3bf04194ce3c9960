//! Compose projects. `project` merges the files into one definition per service, and `service` turns that into a
//! container. Services of all profiles are read.

mod client_urls;
mod dotenv;
mod grouping;
mod merge;
mod mounts;
mod network;
mod project;
mod service;
#[cfg(test)]
mod tests;
mod unset_variable;

use cachewright_diagnostic::{Diagnostic, builtin};

pub(crate) use self::grouping::{compose_projects, is_compose_override, is_default_compose_file};
use self::project::{Project, Service};
use crate::loader::InputFile;
use crate::readers::interpolation::{LimitExceeded, SERVER_BYTES};
use crate::{ExistingServer, FileKind, Loader, ReadError};

/// Reads the inputs like `docker compose -f a -f b`. The default file alone gets its override file.
pub(super) fn read(inputs: &[InputFile], loader: &mut Loader<'_>) -> Vec<ExistingServer> {
    let mut files = inputs.to_vec();
    if let [file] = inputs {
        files.extend(load_override_file(file, loader));
    }
    let servers = Project::load(&files, loader).and_then(|project| servers(&project, loader));
    servers.unwrap_or_else(|limit| {
        loader.stop_at_limit(limit.into());
        Vec::new()
    })
}

fn load_override_file(file: &InputFile, loader: &mut Loader<'_>) -> Option<InputFile> {
    let start = file.text.span().shrink_to_start();
    for path in grouping::override_files(&file.path) {
        match loader.load(&path, FileKind::Manifest, start) {
            Ok(file) => return Some(file),
            // An override file that has only comments does not look like a Compose file.
            Err(ReadError::NotFound | ReadError::WrongKind(_)) => {}
            Err(error) => {
                let title = format!("cannot read {}: {error}", path.display());
                loader.diagnostics.push(Diagnostic::new(builtin::PARTLY_CHECKED, start, title));
                break;
            }
        }
    }
    None
}

/// The servers of all services, in the order of their declarations.
fn servers(project: &Project, loader: &mut Loader<'_>) -> Result<Vec<ExistingServer>, LimitExceeded> {
    let mut services: Vec<&Service> =
        project.services.values().filter(|service| service.can_affect_server()).collect();
    services.sort_by_key(|service| service.name.span());
    let mounts = mounts::Mounts::new(project)?;
    let links = network::Links::new(project);

    let mut servers = Vec::new();
    let mut provided = unset_variable::ProvidedVariables::new();
    for service in services {
        let found = service.to_container(project, &mounts, &links, loader)?.servers(loader);
        if !found.is_empty() {
            project.budget.spend(found.len() * SERVER_BYTES, service.name.span())?;
            unset_variable::check(service, project, &mut provided, loader)?;
        }
        servers.extend(found.into_iter().map(|server| (service, server)));
    }

    // These facts depend on the other services of the project.
    mounts.mark_shared(&mut servers);
    mark_inactive(&mut servers);
    client_urls::attach(project, &links, &loader.sources, &mut servers);
    let is_disposable = project.services.values().any(Service::is_disposable_database);
    for runtime in servers.iter_mut().flat_map(|(_, server)| &mut server.runtime) {
        runtime.placement.is_in_disposable_stack = is_disposable;
    }
    Ok(servers.into_iter().map(|(_, server)| server).collect())
}

/// Compose starts the services without a profile, and those of `COMPOSE_PROFILES`. If that leaves no server, the first
/// profile is taken to be the usual one.
fn mark_inactive(servers: &mut [(&Service, ExistingServer)]) {
    let Some(&(first, _)) = servers.first() else { return };
    let listed = first.variables.values.get("COMPOSE_PROFILES");
    let mut active: Vec<&str> =
        listed.iter().flat_map(|list| list.as_str().split(',')).map(str::trim).collect();
    if !servers.iter().any(|(service, _)| service.runs_with(&active)) {
        active.extend(first.profiles().first());
    }
    for (service, server) in servers {
        server.has_inactive_profile = !service.runs_with(&active);
    }
}
