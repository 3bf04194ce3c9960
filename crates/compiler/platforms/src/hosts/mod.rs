//! Machines with systemd: units, kernel settings, and the script that forms a cluster. `apply` installs them over ssh.

mod backup_timer;
mod memcached;
mod memcached_unit;
mod sysconfig;
mod sysctl;
#[cfg(test)]
mod tests;
mod unit;

use cachewright_model::Deployment;
use cachewright_model::spec::{Platform, command_line};
use cachewright_render::{Renderer, Template};

use crate::backend::{Backend, RenderedDir, nodes, row};
use crate::bootstrap_script;

/// This platform's entry in `schemas/platforms.toml`.
pub fn platform() -> Platform {
    row("hosts")
}

pub(crate) struct Hosts;

impl Backend for Hosts {
    fn platform(&self) -> Platform {
        platform()
    }

    fn templates(&self) -> &'static [Template] {
        &[
            ("backup.service.j2", include_str!("../../../../../templates/backup.service.j2")),
            ("backup.timer.j2", include_str!("../../../../../templates/backup.timer.j2")),
            bootstrap_script::TEMPLATE,
            ("directories.service.j2", include_str!("../../../../../templates/directories.service.j2")),
            ("hardening.service.j2", include_str!("../../../../../templates/hardening.service.j2")),
            ("memcached.conf.j2", include_str!("../../../../../templates/memcached.conf.j2")),
            ("memcached.service.j2", include_str!("../../../../../templates/memcached.service.j2")),
            ("memcached.sysconfig.j2", include_str!("../../../../../templates/memcached.sysconfig.j2")),
            ("server.service.j2", include_str!("../../../../../templates/server.service.j2")),
            ("sysctl.conf.j2", include_str!("../../../../../templates/sysctl.conf.j2")),
        ]
    }

    fn next_step(&self, output: &RenderedDir<'_>, _deployments: &[&Deployment]) -> String {
        format!(
            "next: `{}` installs the files and starts the servers\n\
             Servers start through their units, not on the rendered files: see `cachewright explain files#install-our-units-with-another-tool`.\n",
            command_line("apply", output.spec, [])
        )
    }

    fn render(&self, renderer: &mut Renderer<'_>, deployments: &[&Deployment]) {
        for deployment in deployments {
            bootstrap_script::emit(renderer, deployment);
            backup_timer::add(renderer, deployment);
        }
        let sysctl = sysctl::SysctlFiles::new(renderer.model);
        renderer.add_each(&nodes(deployments), |renderer, node| {
            match node.directives() {
                Some(config) => unit::add(renderer, node, config),
                None => memcached::add(renderer, node.deployment, node.node),
            }
            sysctl.add(renderer, &node.group_dir(), node.id(), node.host());
        });
    }
}
