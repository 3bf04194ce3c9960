//! Builds connection settings (credentials, TLS, timeouts) from arguments, the environment and files.

use std::path::{Path, PathBuf};

use cachewright_files::{LocalSecrets, read_cli_file, read_unconfined};
use cachewright_live::shell::UserShell;
use cachewright_live::{Address, FleetAccess, Kubectl, LoginOverride, Timeouts, TlsSettings};
use cachewright_model::AnyNode;
use cachewright_servers::secret::Secret;
use cachewright_up::LocalFleet;

use super::super::args::{ConnectionArgs, TlsArgs, Via};
use super::super::spec::LoadedSpec;
use super::via;

/// The password in `REDISCLI_AUTH`, the variable that redis-cli uses. An empty value counts as unset.
pub(in crate::cli) fn password_from_env() -> Option<Secret> {
    secret_from_env("REDISCLI_AUTH")
}

fn secret_from_env(name: &str) -> Option<Secret> {
    let password = std::env::var_os(name).filter(|value| !value.is_empty())?;
    Some(Secret(password.into_encoded_bytes()))
}

impl ConnectionArgs {
    /// The paths of all files that the arguments name.
    pub(in crate::cli) fn file_paths_mut(&mut self) -> impl Iterator<Item = &mut PathBuf> {
        let via =
            self.via.iter_mut().filter_map(|via| if let Via::File(path) = via { Some(path) } else { None });
        [&mut self.tls.cacert, &mut self.tls.cert, &mut self.tls.key, &mut self.ssh_config]
            .into_iter()
            .flatten()
            .chain(via)
    }

    pub(in crate::cli) fn timeouts(&self) -> Timeouts {
        Timeouts { connect: self.connect_timeout, reply: self.timeout, retries: self.retries }
    }
}

/// Builds the credentials, TLS settings, address overrides and timeouts for connecting to `nodes`, and to the `trusted`
/// servers outside the spec.
pub(in crate::cli) fn access<'s>(
    args: &ConnectionArgs,
    spec: &LoadedSpec,
    nodes: &[AnyNode<'_>],
    trusted: &[Address],
    secrets: &'s LocalSecrets,
) -> anyhow::Result<FleetAccess<'s>> {
    let password = password_from_env();
    let login = (args.user.is_some() || password.is_some()).then(|| LoginOverride {
        user: args.user.clone(),
        password,
        // If servers are selected too, the password is meant for them and is not sent to sentinels.
        for_sentinels: nodes.iter().all(|node| node.deployment.is_sentinel()),
    });
    let mut tls = read_tls_settings(&args.tls)?;
    if let Some(fleet) = &spec.local {
        fleet.trust(&mut tls);
    }
    let ssh = via::ssh_tunnels(args, &spec.model);
    anyhow::ensure!(
        ssh.is_empty() || spec.local.is_none(),
        "`--local` cannot be used with `--via ssh` or `--ssh-config`"
    );
    Ok(FleetAccess {
        login,
        tls,
        tls_cli_args: redis_cli_tls_args(&args.tls),
        shell: UserShell {
            spec: spec.path().to_owned(),
            options: spec.options.iter().chain(&args.given.words).cloned().collect(),
            local_secrets_dir: spec.local.as_ref().map(LocalFleet::secrets_dir),
            variables_in_secrets_file: secrets.variables_only_in_file(),
        },
        address_overrides: via::address_overrides(&args.via, &spec.model, trusted)?,
        ssh,
        kubectl: spec.model.namespace.as_ref().and_then(|namespace| Kubectl::find(namespace)),
        // All passwords of the servers of `up` are on this machine, including the admin's.
        as_admin: spec.local.is_some(),
        secrets,
        read_file: &|path: &Path| read_unconfined(path).ok(),
        timeouts: args.timeouts(),
        concurrency: args.parallel.into(),
    })
}

/// The TLS arguments to repeat in suggested redis-cli commands.
pub(in crate::cli) fn redis_cli_tls_args(args: &TlsArgs) -> Vec<String> {
    let mut words = Vec::new();
    for (option, path) in [("--cacert", &args.cacert), ("--cert", &args.cert), ("--key", &args.key)] {
        if let Some(path) = path {
            words.extend([option.to_owned(), path.display().to_string()]);
        }
    }
    if let Some(name) = &args.sni {
        words.extend(["--sni".to_owned(), name.clone()]);
    }
    if args.insecure {
        words.push("--insecure".to_owned());
    }
    words
}

/// Reads the certificate and key files that the arguments name.
pub(in crate::cli) fn read_tls_settings(args: &TlsArgs) -> anyhow::Result<TlsSettings> {
    Ok(TlsSettings {
        ca_certs: args.cacert.as_deref().map(read_pem_file).transpose()?,
        certificate: args.cert.as_deref().map(read_pem_file).transpose()?,
        key: args.key.as_deref().map(read_pem_file).transpose()?,
        key_password: secret_from_env("CACHEWRIGHT_KEY_PASSWORD"),
        server_name: args.sni.clone(),
        skip_name_check: args.no_verify_name,
        insecure: args.insecure,
    })
}

fn read_pem_file(path: &Path) -> anyhow::Result<Vec<u8>> {
    read_cli_file(path).map_err(|error| anyhow::anyhow!("cannot read {}: {error}", path.display()))
}
