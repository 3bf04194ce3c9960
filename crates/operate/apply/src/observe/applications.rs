//! What an application needs to connect to a deployment. `up` and the first `apply` end with this.

use anstyle::Style;
use cachewright_diagnostic::output::HumanOptions;
use cachewright_diagnostic::output::terminal::{BOLD, TerminalText};
use cachewright_live::{Address, declared_address};
use cachewright_model::spec::SecretRef;
use cachewright_model::users::DEFAULT_USER;
use cachewright_model::{AnyNode, Deployment, Node, Topology, User};
use cachewright_plan::Group;
use cachewright_servers::names::{ENABLE_SSL, REQUIREPASS, TLS_AUTH_CLIENTS};

use crate::fleet::Fleet;

impl Fleet<'_> {
    /// The names of the groups that are still being set up: they have new servers, and no keys.
    pub fn new_groups(&self) -> Vec<String> {
        let is_new = |group: &&Group| {
            group.members.iter().any(|member| member.is_selected && member.is_new)
                && !group.members.iter().any(|member| member.data.has_keys)
        };
        self.groups.iter().filter(is_new).map(|group| group.name.clone()).collect()
    }

    /// The addresses and logins of the deployments among `groups`. Empty if there are none. It only names secrets.
    pub fn for_applications(&self, groups: &[String], options: HumanOptions) -> String {
        let mut page = TerminalText::new(options);
        let deployments = self.model.stores().filter(|deployment| groups.contains(&deployment.name));
        for deployment in deployments.clone() {
            page.line("");
            page.paragraph("", &format!("Applications connect to `{}` with:", deployment.name.value), BOLD);
            for (label, value) in [self.route(deployment), logins(deployment)].concat() {
                page.paragraph(&format!("  {label:<19}"), &value, Style::new());
            }
        }
        if deployments.clone().any(|deployment| deployment.is_server()) {
            page.line("For code, and settings for retries, see `cachewright explain connect`.");
        }
        page.text
    }

    /// How a client finds its server, as labels and values.
    fn route(&self, deployment: &Deployment) -> Vec<(&'static str, String)> {
        let nodes = deployment.nodes.iter();
        if let Topology::Sentinel { monitor, .. } = &deployment.topology
            && let Some(sentinels) = self.model.sentinels_of(deployment)
        {
            let mut rows = vec![
                ("sentinels", self.client_addresses(sentinels, sentinels.nodes.iter())),
                ("master name", monitor.master_name.clone()),
            ];
            rows.extend(requirepass(sentinels).map(|secret| ("sentinel password", describe(secret))));
            if let Some(address) = self.model.proxy_address(deployment) {
                let place =
                    if deployment.platform.has_hosts() { ", where HAProxy runs its haproxy.cfg" } else { "" };
                rows.push(("or only the proxy", format!("{address}{place}")));
            }
            return rows;
        }
        if deployment.in_cluster() {
            let mut rows = vec![("cluster nodes", self.client_addresses(deployment, nodes))];
            rows.extend(self.plain_addresses(deployment).map(|addresses| ("or without TLS", addresses)));
            return rows;
        }
        if deployment.has_replicas()
            && let Some(primary) = self.group(&deployment.name).and_then(Group::primary)
        {
            let (primary, replicas): (Vec<_>, Vec<_>) = nodes.partition(|node| node.id.0 == primary.name);
            return vec![
                ("primary", self.client_addresses(deployment, primary)),
                ("replicas", self.client_addresses(deployment, replicas)),
            ];
        }
        vec![(
            if nodes.len() == 1 { "address" } else { "addresses" },
            self.client_addresses(deployment, nodes),
        )]
    }

    /// `None` unless the nodes have a port for TLS and another one without it. A cluster may only need TLS for its bus.
    fn plain_addresses(&self, deployment: &Deployment) -> Option<String> {
        let addresses = deployment.nodes.iter().map(|node| {
            let node = AnyNode::new(deployment, node);
            let port = node.ports().into_iter().find(|port| *port != node.client_port())?;
            Some(Address { port, ..declared_address(self.model, &node) }.to_string())
        });
        Some(addresses.collect::<Option<Vec<_>>>()?.join(" "))
    }

    fn client_addresses<'d>(
        &self,
        deployment: &'d Deployment,
        nodes: impl IntoIterator<Item = &'d Node>,
    ) -> String {
        let nodes = nodes.into_iter().map(|node| AnyNode::new(deployment, node));
        let addresses = nodes.map(|node| match node.only_socket() {
            Some(path) => path.to_owned(),
            None => declared_address(self.model, &node).to_string(),
        });
        addresses.collect::<Vec<_>>().join(" ")
    }
}

/// How a client gets in, as labels and values. The admin is only listed if there is no other user.
fn logins(deployment: &Deployment) -> Vec<(&'static str, String)> {
    let mut users: Vec<&User> =
        deployment.users.iter().filter(|user| is_for_applications(deployment, user)).collect();
    let admin = deployment.admin().map(|admin| &admin.name.value);
    if users.len() > 1 {
        users.retain(|user| Some(&user.name.value) != admin);
    }
    let mut rows: Vec<_> = users.iter().map(|user| ("user", describe_user(user))).collect();
    if rows.is_empty() {
        rows.extend(requirepass(deployment).map(|secret| ("password", describe(secret))));
    }
    let Some(node) = deployment.nodes.first().map(|node| AnyNode::new(deployment, node)) else { return rows };
    if node.has_memcached_login() {
        rows.push(("user", "one from the server's password file".to_owned()));
    }
    if let Some(tls) = node.tls() {
        let needs_certificate =
            node.directives().is_some_and(|config| config.has_flag(TLS_AUTH_CLIENTS, "yes"));
        rows.push(("TLS", if needs_certificate { "on, with a client certificate" } else { "on" }.to_owned()));
        rows.extend(tls.ca_cert_file.as_ref().map(|path| ("CA on the servers", path.value.clone())));
        rows.extend(tls.server_name.as_ref().map(|name| ("server name", name.value.clone())));
    } else if node.setting(ENABLE_SSL).is_some() {
        rows.push(("TLS", "on".to_owned()));
    }
    rows
}

fn is_for_applications(deployment: &Deployment, user: &User) -> bool {
    let is_internal = user.derived_from.is_some() && user.name.value != DEFAULT_USER;
    user.permissions().enabled && !is_internal && deployment.exporter_user() != Some(&user.name.value)
}

fn describe_user(user: &User) -> String {
    let name = &user.name.value;
    match user.plain_password() {
        Some(secret) => format!("{name}, with the password {}", describe(secret)),
        None => name.clone(),
    }
}

fn requirepass(deployment: &Deployment) -> Option<&SecretRef> {
    deployment.nodes.first()?.config.setting(REQUIREPASS)?.secret()
}

fn describe(secret: &SecretRef) -> String {
    let (SecretRef::Env(name) | SecretRef::File(name)) = secret;
    format!("in {name}")
}
