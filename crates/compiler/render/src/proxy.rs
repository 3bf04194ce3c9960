//! Renders haproxy.cfg, which gives a deployment behind Sentinel one address. The template explains how it finds the
//! primary.

use std::fmt::Write as _;

use cachewright_diagnostic::escape::comment_text;
use cachewright_model::spec::SecretRef;
use cachewright_model::{AnyNode, Checked, Deployment, Model, Node, PROXY_USER, Proxy, Setting, Topology};
use cachewright_servers::names::{
    REQUIREPASS, TLS_AUTH_CLIENTS, TLS_CA_CERT_DIR, TLS_CA_CERT_FILE, TLS_CERT_FILE, TLS_CLIENT_CERT_FILE,
    TLS_CLIENT_KEY_FILE, TLS_KEY_FILE,
};
use serde::Serialize;

use crate::artifact::{Artifact, InstallPolicy, WORLD_READABLE_MODE};
use crate::endpoint::uses_tls;
use crate::renderer::{FileLocation, Renderer};
use crate::{RenderError, RenderOptions, client_files, scripts};

pub const FILE_NAME: &str = "haproxy.cfg";

/// What the checks of a proxy need from outside its file.
pub struct ProxyInputs<'m> {
    deployment: &'m Deployment,
    sentinels: &'m Deployment,
    pub proxy: Proxy,
    /// The password of the sentinels' clients, if they cannot have the user `proxy`.
    sentinel_password: Option<&'m SecretRef>,
    /// The file with the certificate authorities, or else their directory. `None` without TLS.
    authority: Option<(&'static str, String)>,
    /// The paths of a certificate and its key. `None` unless the servers or the sentinels ask for one.
    pub identity: Option<[String; 2]>,
}

impl<'m> ProxyInputs<'m> {
    /// `None` if the deployment has no proxy.
    pub fn new(model: &'m Model, deployment: &'m Deployment) -> Option<Self> {
        let proxy = deployment.proxy()?;
        let sentinels = model.sentinels_of(deployment)?;
        let sentinel_password = match sentinels.user(PROXY_USER) {
            Some(_) => None,
            None => sentinels.shared_settings.get(REQUIREPASS).and_then(Setting::secret),
        };

        // The checks connect as a replica would, so they use the files of a server, also for the sentinels.
        let config = &deployment.nodes.first()?.config;
        let first_path = |names: [&'static str; 2]| {
            let mut paths = names.into_iter().filter_map(|name| Some((name, config.text(name)?.to_owned())));
            paths.find(|(_, path)| !path.is_empty())
        };
        let mut authority = None;
        let mut identity = None;
        for checked in [deployment, sentinels].into_iter().filter(|checked| uses_tls(checked)) {
            authority = first_path([TLS_CA_CERT_FILE, TLS_CA_CERT_DIR]);
            if checked.nodes.iter().any(|node| node.config.has_flag(TLS_AUTH_CLIENTS, "yes"))
                && let Some((_, certificate)) = first_path([TLS_CLIENT_CERT_FILE, TLS_CERT_FILE])
                && let Some((_, key)) = first_path([TLS_CLIENT_KEY_FILE, TLS_KEY_FILE])
            {
                identity = Some([certificate, key]);
            }
        }
        Some(ProxyInputs { deployment, sentinels, proxy, sentinel_password, authority, identity })
    }

    /// Whether some checks use TLS, but have no authority to verify with.
    pub fn lacks_authority(&self) -> bool {
        self.authority.is_none() && (uses_tls(self.deployment) || uses_tls(self.sentinels))
    }

    /// Each password, and the environment variable in which HAProxy expects it. HAProxy cannot read one from a file.
    pub fn passwords(&self) -> Vec<(&str, &SecretRef)> {
        let own = &self.proxy.login.password.value;
        let mut passwords = vec![(variable(own, "CACHEWRIGHT_PROXY_PASSWORD"), own)];
        if let Some(secret) = self.sentinel_password {
            passwords.push((variable(secret, "CACHEWRIGHT_SENTINEL_PASSWORD"), secret));
        }
        passwords
    }

    /// The arguments of proxy.sh that follow the path of the configuration.
    pub fn script_arguments(&self) -> Vec<String> {
        let mut arguments = Vec::new();
        for (name, secret) in self.passwords() {
            if let SecretRef::File(path) = secret {
                arguments.push(format!("{name}={path}"));
            }
        }
        if let Some((TLS_CA_CERT_FILE, path)) = &self.authority {
            arguments.push(format!("--ca={path}"));
        }
        arguments.extend(self.identity.iter().flatten().map(|path| format!("--pem={path}")));
        arguments
    }

    /// The files with certificates and keys that it reads.
    pub fn tls_files(&self) -> Vec<&String> {
        let authority = self.authority.iter().filter(|(setting, _)| *setting == TLS_CA_CERT_FILE);
        authority.map(|(_, path)| path).chain(self.identity.iter().flatten()).collect()
    }

    /// The port on which its container answers HTTP requests with whether it knows the primary.
    pub fn readiness_port(&self) -> u16 {
        // The usual one for the statistics of HAProxy.
        if self.proxy.listen.port() == 8404 { 8405 } else { 8404 }
    }
}

fn variable<'s>(secret: &'s SecretRef, for_file: &'static str) -> &'s str {
    match secret {
        SecretRef::Env(name) => name,
        SecretRef::File(_) => for_file,
    }
}

/// The context of `haproxy.cfg.j2`. Text that ends up between double quotes is already escaped.
#[derive(Serialize)]
struct Context<'a> {
    deployment: &'a str,
    has_containers: bool,
    bind: String,
    port: u16,
    readiness_port: u16,
    max_clients: u64,
    variables: Vec<Variable<'a>>,
    master_name: String,
    master_name_bytes: usize,
    majority: usize,
    servers: Checks<'a>,
    sentinels: Checks<'a>,
    authority: Option<String>,
    has_identity: bool,
}

#[derive(Serialize)]
struct Variable<'a> {
    name: &'a str,
    /// The file that the spec names for this password.
    file: Option<String>,
}

/// How the checks reach the servers, or the sentinels.
#[derive(Serialize)]
struct Checks<'a> {
    nodes: Vec<CheckedNode<'a>>,
    uses_tls: bool,
    /// `None` for the default user.
    user: Option<&'a str>,
    /// The variable with the password. `None` without a login.
    password: Option<&'a str>,
}

#[derive(Serialize)]
struct CheckedNode<'a> {
    name: &'a str,
    /// As sentinels report it.
    host: String,
    is_name: bool,
    /// As HAProxy looks it up.
    full_host: String,
    port: u16,
}

impl<'a> CheckedNode<'a> {
    fn new(model: &Model, deployment: &Deployment, node: &'a Node) -> Self {
        let declared = model.host(node.host);
        let mut host = declared.ip().map_or_else(|| escape(&declared.address), |ip| ip.to_string());
        let mut domain = "";
        // Like the servers, a pod stays in its own namespace: see container-namespace.sh. HAProxy has no search path.
        if deployment.platform.has_pods()
            && let Some(namespace) = &model.namespace
        {
            host = host.replace(&format!(".{}.svc", namespace.value), ".${CACHEWRIGHT_NAMESPACE}.svc");
            domain = ".${CACHEWRIGHT_DOMAIN}";
        }
        CheckedNode {
            name: &node.id.0,
            full_host: format!("{host}{domain}"),
            host,
            is_name: declared.ip().is_none(),
            port: deployment.replication_port(node),
        }
    }
}

/// Escapes text for double quotes, between which HAProxy expands variables.
fn escape(text: &str) -> String {
    let mut escaped = String::new();
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() || b"-_./:".contains(&byte) {
            escaped.push(byte.into());
        } else {
            let _ = write!(escaped, "\\x{byte:02x}");
        }
    }
    escaped
}

/// Adds the file, if the deployment has a proxy.
pub(super) fn emit(renderer: &mut Renderer<'_>, deployment: &Deployment) {
    let model = renderer.model;
    let Topology::Sentinel { monitor, .. } = &deployment.topology else { return };
    let Some(inputs) = ProxyInputs::new(model, deployment) else { return };
    let passwords = inputs.passwords();
    let [servers, mut sentinels] = [deployment, inputs.sentinels].map(|checked| Checks {
        nodes: checked.nodes.iter().map(|node| CheckedNode::new(model, checked, node)).collect(),
        uses_tls: uses_tls(checked),
        user: Some(PROXY_USER),
        password: Some(passwords[0].0),
    });
    if inputs.sentinels.user(PROXY_USER).is_none() {
        sentinels.user = None;
        sentinels.password = passwords.get(1).map(|(name, _)| *name);
    }
    let variables = passwords.iter().map(|(name, secret)| match secret {
        SecretRef::Env(_) => Variable { name, file: None },
        SecretRef::File(path) => Variable { name, file: Some(escape(path)) },
    });
    let has_containers = deployment.platform.has_containers();
    let context = Context {
        deployment: &comment_text(&deployment.name),
        has_containers,
        bind: inputs.proxy.listen.ip().to_string(),
        port: inputs.proxy.listen.port(),
        readiness_port: inputs.readiness_port(),
        max_clients: client_files(&AnyNode::new(deployment, &deployment.nodes[0])),
        variables: variables.collect(),
        master_name: escape(&monitor.master_name),
        master_name_bytes: monitor.master_name.len(),
        majority: sentinels.nodes.len() / 2 + 1,
        servers,
        sentinels,
        authority: inputs.authority.as_ref().map(|(_, path)| escape(path)),
        has_identity: inputs.identity.is_some(),
    };

    let location = FileLocation { dir: &deployment.name, node: None, file: FILE_NAME };
    match renderer.render_template("haproxy.cfg.j2", &context) {
        Ok(text) => renderer.add(location, InstallPolicy::Replace, WORLD_READABLE_MODE, text, Vec::new()),
        Err(error) => renderer.add_error(location, error),
    }
    if has_containers {
        renderer.add_scripts(location, [scripts::PROXY]);
    }
}

/// Renders only the files of the proxies, for `up`.
pub fn local_proxies(model: &Checked<Model>) -> Result<Vec<Artifact>, Vec<RenderError>> {
    let mut renderer = Renderer::new(model, &RenderOptions::default(), &[])?;
    for deployment in model.servers() {
        emit(&mut renderer, deployment);
    }
    renderer.finish()
}
