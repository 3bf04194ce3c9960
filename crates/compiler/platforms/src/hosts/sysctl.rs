//! sysctl.conf: the kernel settings that the servers of a machine need, and those that the spec declares.
//!
//! All servers of a machine install their file in the same directory, and the last value of a setting wins. So the
//! files are the same for all nodes of a machine.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use cachewright_diagnostic::escape::comment_text;
use cachewright_model::{AnyNode, Host, HostId, Model, Node, NodeId};
use cachewright_render::memcached::option_value;
use cachewright_render::{
    FileLocation, InstallPolicy, RenderErrorKind, Renderer, WORLD_READABLE_MODE, number_setting,
};
use cachewright_servers::names::{DISABLE_THP, LISTEN_BACKLOG, TCP_BACKLOG};
use cachewright_servers::text::sysctl::{to_dotted_name, write_setting};
use serde::Serialize;

const FILE: &str = "sysctl.conf";
/// The kernel's default since 5.4 (`SOMAXCONN` in linux/socket.h; ip-sysctl.rst): never lowered here.
const DEFAULT_SOMAXCONN: u64 = 4096;
/// The default of `listen-backlog` (`settings_init` in memcached.c).
const MEMCACHED_BACKLOG: u64 = 1024;

/// The context of `sysctl.conf.j2`.
#[derive(Debug, Clone, Serialize)]
struct SysctlContext<'a> {
    spec: &'a str,
    host: &'a str,
    /// The settings, each with its reason above it.
    settings: &'a str,
    /// Whether a server of the machine does not disable transparent huge pages itself.
    huge_pages: bool,
}

/// What the servers of one machine need from the kernel.
#[derive(Debug, Clone, Default)]
struct KernelRequirements<'m> {
    /// The largest listen backlog, and its deployment.
    backlog: Option<(u64, &'m str)>,
    /// A deployment whose servers fork.
    forking_deployment: Option<&'m str>,
    /// Whether any server does not disable transparent huge pages itself.
    huge_pages: bool,
}

impl<'m> KernelRequirements<'m> {
    /// Keeps the largest backlog. On a tie, the first name wins, so that the file does not depend on the spec's order.
    fn require_backlog(&mut self, length: u64, deployment: &'m str) {
        let is_new_maximum = self
            .backlog
            .is_none_or(|(largest, owner)| length > largest || (length == largest && deployment <= owner));
        if is_new_maximum {
            self.backlog = Some((length, deployment));
        }
    }

    /// Records a deployment that forks. The first name in alphabetical order is kept, for the comment in the file.
    fn require_overcommit(&mut self, name: &'m str) {
        self.forking_deployment = Some(self.forking_deployment.map_or(name, |other| other.min(name)));
    }
}

/// The needs of each machine, by address.
pub(super) struct SysctlFiles<'m> {
    model: &'m Model,
    needs: BTreeMap<&'m str, KernelRequirements<'m>>,
    /// The file of each host, rendered for the first of its nodes.
    texts: Vec<OnceLock<Result<String, RenderErrorKind>>>,
}

impl<'m> SysctlFiles<'m> {
    /// Hosts with the same address are one machine.
    pub(super) fn new(model: &'m Model) -> Self {
        let mut needs: BTreeMap<&str, KernelRequirements<'_>> = BTreeMap::new();
        for node in AnyNode::all(model) {
            let name = node.deployment.name.as_str();
            let machine = needs.entry(model.machine_address(node.host())).or_default();
            // Only memcached has no config. It needs nothing but its backlog.
            let Some(server) = node.directives() else {
                machine.require_backlog(backlog(node.node), name);
                continue;
            };
            machine.require_backlog(number_setting(server, TCP_BACKLOG).unwrap_or_default(), name);
            // Sentinels have no data, so they never fork.
            if node.deployment.is_server() {
                machine.require_overcommit(name);
                machine.huge_pages |= !server.bool_equals(DISABLE_THP, true);
            }
        }
        SysctlFiles { model, needs, texts: vec![OnceLock::new(); model.hosts.len()] }
    }

    pub(super) fn add(&self, renderer: &mut Renderer<'_>, dir: &str, node: &NodeId, host: HostId) {
        let location = FileLocation { dir, node: Some(node), file: FILE };
        let text = self.texts[host.0].get_or_init(|| {
            let needs = self.needs.get(self.model.machine_address(host)).cloned().unwrap_or_default();
            render_sysctl_conf(renderer, self.model.host(host), &needs)
        });
        match text.clone() {
            Ok(text) => renderer.add(location, InstallPolicy::Replace, WORLD_READABLE_MODE, text, Vec::new()),
            Err(error) => renderer.add_error(location, error),
        }
    }
}

fn backlog(node: &Node) -> u64 {
    option_value(node, LISTEN_BACKLOG).and_then(|length| length.parse().ok()).unwrap_or(MEMCACHED_BACKLOG)
}

fn render_sysctl_conf(
    renderer: &Renderer<'_>,
    host: &Host,
    needs: &KernelRequirements<'_>,
) -> Result<String, RenderErrorKind> {
    // By name: the value, and the reason that is written above it.
    let mut settings: BTreeMap<String, (String, String)> = BTreeMap::new();
    if let Some(name) = needs.forking_deployment {
        // linuxOvercommitMemoryWarning in server.c and syscheck.c.
        let reason = format!(
            "{name} forks for snapshots and replicas, which the kernel may refuse although the copy needs little memory; the server warns without this"
        );
        settings.insert("vm.overcommit_memory".to_owned(), ("1".to_owned(), reason));
    }
    if let Some((length, name)) = needs.backlog {
        // checkTcpBacklogSettings in server.c; listen(2).
        let reason = format!(
            "This limits the listen backlog, which is {length} for {name}; the kernel's default is {DEFAULT_SOMAXCONN}"
        );
        let length = length.max(DEFAULT_SOMAXCONN).to_string();
        settings.insert("net.core.somaxconn".to_owned(), (length, reason));
    }
    // A value in the spec overrides the derived one. If they differ, the reason names what the servers want.
    for (name, value) in host.spec.sysctl.iter().flat_map(|sysctl| &sysctl.value.0) {
        let wanted = settings.get(&to_dotted_name(name)).filter(|(wanted, _)| *wanted != value.value);
        let reason = match wanted {
            Some((wanted, _)) => format!("Declared for the host in the spec; its servers want {wanted}"),
            None => "Declared for the host in the spec".to_owned(),
        };
        settings.insert(to_dotted_name(name), (value.value.clone(), reason));
    }

    let mut lines = String::new();
    for (name, (value, reason)) in &settings {
        let line = write_setting(name, value).map_err(|cause| {
            RenderErrorKind::unrepresentable(format!("sysctl {}", comment_text(name)), cause)
        })?;
        lines.extend(["\n# ", &comment_text(reason), ".\n", &line, "\n"]);
    }
    let data = SysctlContext {
        spec: &comment_text(&renderer.model.name),
        host: &comment_text(&host.name),
        settings: &lines,
        huge_pages: needs.huge_pages,
    };
    renderer.render_template("sysctl.conf.j2", data)
}
