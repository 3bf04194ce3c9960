//! Finds how the fleet of `up` differs from its spec, so that users do not rely on what only works on this machine.
//!
//! It compares the two models, and does not ask `rewrite`. So a new kind of rewrite is reported without a change here.

use std::collections::BTreeSet;

use cachewright_diagnostic::{Diagnostics, Level, pluralize};
use cachewright_model::spec::Platform;
use cachewright_model::users::DEFAULT_USER;
use cachewright_model::{Deployment, Model, Origin, Setting, Settings, Topology};
use cachewright_servers::names::{ENABLE_SASL, SSL_CA_CERT, SSL_CHAIN_CERT, SSL_KEY};

use super::memcached::{FILE_OPTIONS, SASL_PASSWD};
use super::modules::{self, MODULES_VARIABLE};
use super::proxy::find_haproxy;

/// The commands and subcommands that `drift` must be allowed to run.
const DRIFT_COMMANDS: [(&str, Option<&str>); 3] =
    [("info", None), ("config", Some("get")), ("acl", Some("list"))];

/// Something that holds under `up`, but not in production. Addresses, paths and secrets always differ, and are not
/// listed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Deviation {
    /// The spec has this many errors. `up` still runs it, because it ignores lints.
    #[error("this spec runs here, but `apply` and `render` refuse it: `cachewright check` shows {}", pluralize(*.0, "error"))]
    Errors(usize),
    #[error(
        "{deployment} runs as plain processes here, without the limits and the failover of {}",
        .platform.title()
    )]
    Platform { deployment: String, platform: Platform },
    #[error(
        "{deployment} starts through start.sh here, which keeps roles and guards data. Its plain files do not"
    )]
    PlainFiles { deployment: String },
    #[error(
        "{deployment} makes no backups here. To test a backup of the real servers on this machine, use `restore --local`"
    )]
    NoBackups { deployment: String },
    #[error("{deployment} runs without its proxy. To try it, install `haproxy` (Linux only)")]
    NoProxy { deployment: String },
    #[error("{deployment} takes writes here, and does not replicate from the primary in `replica-of`")]
    NoOutsidePrimary { deployment: String },
    #[error("replicas and sentinels log in to {deployment} with passwords here, and not with certificates")]
    NoCertificateLogins { deployment: String },
    #[error("{deployment} has extra users here that are not in the spec: {}", .users.join(", "))]
    AddedUsers { deployment: String, users: Vec<String> },
    #[error(
        "in production, no user of {deployment} can run `apply`: declare an admin user with `rules = \"~* +@all\"`"
    )]
    NoAdmin { deployment: String },
    /// This goes unnoticed locally, because with `--local` these commands log in as an admin.
    #[error(
        "in production, `drift` and `analyze` have no login for {deployment}: declare an `observer`, or pass `--user`"
    )]
    NoObserver { deployment: String },
    #[error("{deployment} runs without these settings of the spec: {}", .names.join(", "))]
    DroppedSettings { deployment: String, names: Vec<String> },
    #[error("{deployment} runs here with other values than in the spec for these settings: {}", .names.join(", "))]
    ChangedSettings { deployment: String, names: Vec<String> },
    #[error(
        "{deployment} runs without SASL, so clients need no login. To try SASL, install `{SASL_PASSWD}` (Debian: sasl2-bin)"
    )]
    NoSasl { deployment: String },
    #[error("{deployment} runs without these modules: {}. To load them, list their files in {MODULES_VARIABLE}", .names.join(", "))]
    Modules { deployment: String, names: Vec<String> },
    #[error("{deployment} loads these modules without their arguments, because those could name files on this machine: {}", .names.join(", "))]
    ModuleArguments { deployment: String, names: Vec<String> },
}

impl Deviation {
    /// Whether a part of the spec is left out here, so that an edit of that part gives `apply --local` nothing to do.
    pub fn omits_part_of_spec(&self) -> bool {
        matches!(
            self,
            Self::NoBackups { .. }
                | Self::NoProxy { .. }
                | Self::NoOutsidePrimary { .. }
                | Self::DroppedSettings { .. }
                | Self::NoSasl { .. }
                | Self::Modules { .. }
                | Self::ModuleArguments { .. }
        )
    }
}

/// `declared` is the model of a spec and `findings` its diagnostics. `local` is the same spec after the rewrite.
pub(super) fn deviations(declared: &Model, findings: &Diagnostics, local: &Model) -> Vec<Deviation> {
    let mut found = Vec::new();
    let errors = findings.iter().filter(|finding| finding.level == Level::Error).count();
    if errors > 0 {
        found.push(Deviation::Errors(errors));
    }
    for deployment in &declared.deployments {
        if let Some(local) = local.deployments.iter().find(|local| local.dir_name() == deployment.dir_name())
        {
            add_deviations(deployment, local, &mut found);
        }
    }
    found
}

/// Compares one deployment before and after the rewrite: its platform, backups, users, settings and modules.
fn add_deviations(declared: &Deployment, local: &Deployment, found: &mut Vec<Deviation>) {
    let deployment = || declared.to_string();
    if declared.platform.has_plain_files() {
        if !declared.is_memcached() {
            found.push(Deviation::PlainFiles { deployment: deployment() });
        }
    } else if declared.platform != local.platform {
        found.push(Deviation::Platform { deployment: deployment(), platform: declared.platform });
    }
    if declared.proxy().is_some() && find_haproxy().is_none() {
        found.push(Deviation::NoProxy { deployment: deployment() });
    }
    if declared.certificate_user.is_some() {
        found.push(Deviation::NoCertificateLogins { deployment: deployment() });
    }
    if declared.backup.is_some() {
        found.push(Deviation::NoBackups { deployment: deployment() });
    }
    if declared.replica_of.is_some() {
        found.push(Deviation::NoOutsidePrimary { deployment: deployment() });
    }

    let is_declared = |name: &String| declared.users.iter().any(|user| user.name.value == *name);
    let names = local.users.iter().map(|user| user.name.value.clone());
    let users: Vec<String> = names.filter(|name| name != DEFAULT_USER && !is_declared(name)).collect();
    if !users.is_empty() {
        found.push(Deviation::AddedUsers { deployment: deployment(), users });
    }
    // Report logins that production lacks. `apply` does not change managed services, and logs in to sentinels as their
    // default user, so those need none. The `observer` is the login that a spec declares for `drift` and `analyze`.
    if declared.is_server() && declared.managed.is_none() && !declared.users.is_empty() {
        if declared.admin().is_none() {
            found.push(Deviation::NoAdmin { deployment: deployment() });
        }
        if declared.observer.is_none() && !default_user_can_observe(declared) {
            found.push(Deviation::NoObserver { deployment: deployment() });
        }
    }

    let local_settings = all_settings(local);
    let is_set_here = |name: &String| local_settings.iter().any(|setting| setting.name == *name);
    let (changed, mut dropped): (Vec<_>, Vec<_>) =
        changed_settings(declared, local).into_iter().partition(is_set_here);
    // SASL has a message of its own, which says what to install.
    if dropped.extract_if(.., |name| name == ENABLE_SASL).count() > 0 {
        found.push(Deviation::NoSasl { deployment: deployment() });
    }
    if !dropped.is_empty() {
        found.push(Deviation::DroppedSettings { deployment: deployment(), names: dropped });
    }
    if !changed.is_empty() {
        found.push(Deviation::ChangedSettings { deployment: deployment(), names: changed });
    }

    let names = modules::missing(declared);
    if !names.is_empty() {
        found.push(Deviation::Modules { deployment: deployment(), names });
    }
    let names = modules::without_args(declared);
    if !names.is_empty() {
        found.push(Deviation::ModuleArguments { deployment: deployment(), names });
    }
}

fn default_user_can_observe(deployment: &Deployment) -> bool {
    let Some(user) = deployment.users.iter().find(|user| user.name.value == DEFAULT_USER) else {
        return false;
    };
    let permissions = user.permissions();
    permissions.enabled
        && DRIFT_COMMANDS.iter().all(|(command, subcommand)| permissions.root.allows(command, *subcommand))
}

/// The settings that the spec sets itself, and that are dropped or have another value here. Those that cachewright
/// derives from hosts, topology and users are left out.
fn changed_settings(declared: &Deployment, local: &Deployment) -> BTreeSet<String> {
    let local = all_settings(local);
    let written =
        all_settings(declared).into_iter().filter(|setting| !matches!(setting.origin, Origin::Derived(..)));
    written.filter(|setting| !is_kept(setting, &local)).map(|setting| setting.name.clone()).collect()
}

/// Whether the local fleet has a declared setting too. Paths and secrets always differ, so any value counts for them.
fn is_kept(declared: &Setting, local: &[&Setting]) -> bool {
    let mut path_settings = FILE_OPTIONS.iter().chain(&[SSL_CA_CERT, SSL_CHAIN_CERT, SSL_KEY]);
    let is_path = path_settings.any(|name| declared.name == *name);
    local.iter().any(|setting| {
        setting.name == declared.name
            && (is_path || setting.value == declared.value || setting.secret().is_some())
    })
}

/// The settings of a deployment and of all its nodes, including the directives for sentinels.
pub(super) fn all_settings(deployment: &Deployment) -> Vec<&Setting> {
    let mut tables: Vec<&Settings> = vec![&*deployment.shared_settings];
    tables.extend(deployment.nodes.iter().map(|node| &node.config.settings.own));
    if let Topology::Sentinel { monitor, .. } = &deployment.topology {
        tables.push(&monitor.settings);
    }
    let of_sentinels = deployment.nodes.iter().flat_map(|node| node.config.sentinel_directives());
    tables.into_iter().flat_map(Settings::list).chain(of_sentinels).collect()
}
