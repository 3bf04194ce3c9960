//! Runs HAProxy for the deployments that ask for a proxy, if it is installed.
//!
//! Each gets a small unit, so that the host of `apply` starts and stops it. These units have a directory of their own,
//! where `apply` does not take them for servers.

use std::fs;
use std::net::{SocketAddr, TcpStream};
use std::path::PathBuf;
use std::time::Duration;

use cachewright_apply::host::Host as _;
use cachewright_apply::host::process::ProcessHost;
use cachewright_live::KnownSecrets;
use cachewright_model::Model;
use cachewright_model::spec::SecretRef;
use cachewright_plan::UnitState;
use cachewright_render::proxy::{FILE_NAME, ProxyInputs};
use cachewright_render::{Artifact, scripts, sha256_hex};

use super::binaries::find_program;
use super::credentials::write;
use super::{LocalError, LocalFleet};

pub(super) const DIR: &str = "proxies";
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// `None` outside Linux, because the rendered haproxy.cfg uses abstract Unix sockets, which only Linux has.
pub(super) fn find_haproxy() -> Option<PathBuf> {
    if cfg!(target_os = "linux") { find_program("haproxy") } else { None }
}

impl LocalFleet {
    pub(super) fn proxy_host(&self) -> ProcessHost {
        ProcessHost { dir: self.path(DIR), ..self.process_host(DIR, KnownSecrets::default()) }
    }

    /// Starts the proxies of the rewritten `model`, restarts those whose file in `files` has changed, and stops all others.
    pub fn run_proxies(&self, model: &Model, files: &[Artifact]) -> Result<(), LocalError> {
        let host = self.proxy_host();
        let mut leftovers = host.rendered_units()?;
        for deployment in model.servers() {
            let Some(inputs) = ProxyInputs::new(model, deployment) else { continue };
            let Some(haproxy) = find_haproxy() else { break };
            let name = &inputs.proxy.name;
            let path = format!("{}/{FILE_NAME}", deployment.name.value);
            let Some(config) = files.iter().find(|file| file.path == path) else { continue };
            let base = host.dir.join(name).display().to_string();
            write(format!("{base}.cfg").as_ref(), &String::from_utf8_lossy(&config.bytes))?;
            write(format!("{base}.sh").as_ref(), scripts::PROXY.text)?;

            let mut arguments = inputs.script_arguments();
            for (variable, secret) in inputs.passwords() {
                // In a local fleet, such a secret is a file too.
                if let SecretRef::Env(name) = secret {
                    arguments.push(format!("{variable}={}", self.secrets_dir().join(name).display()));
                }
            }
            let text = format!(
                "# {}\nExecStart=env \"CACHEWRIGHT_HAPROXY={}\" CACHEWRIGHT_PEM={base}.pem sh {base}.sh {base}.cfg {}\n",
                sha256_hex(&config.bytes),
                haproxy.display(),
                arguments.join(" ")
            );
            let unit = format!("{name}.service");
            let is_current = leftovers.contains(&(unit.clone(), text.clone()));
            leftovers.retain(|(other, _)| *other != unit);
            if !is_current || host.unit(&unit)?.state == UnitState::Stopped {
                write(&host.dir.join(&unit), &text)?;
                host.start(&unit, None, None)?;
                wait_until_listening(&host, &unit, inputs.proxy.listen)?;
            }
        }
        for (unit, _) in leftovers {
            host.retire(&unit, "")?;
            // A unit that stays is stopped again next time.
            let _ = fs::remove_file(host.dir.join(unit));
        }
        Ok(())
    }
}

fn wait_until_listening(host: &ProcessHost, unit: &str, address: SocketAddr) -> Result<(), LocalError> {
    while TcpStream::connect(address).is_err() {
        if host.unit(unit)?.state == UnitState::Stopped {
            return Err(LocalError::ProxyExited(host.log(unit).to_string()));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(())
}
