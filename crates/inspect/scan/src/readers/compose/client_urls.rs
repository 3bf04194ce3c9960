//! Finds the Redis URLs in the environment of applications, and the server that each one means.
//!
//! We cannot see what an application does with a variable. So only literal URLs count, and only those of their parts
//! that nothing else in the service may override.

use cachewright_diagnostic::{MappedText, Provenance, Sources, Span};
use cachewright_model::Secret;
use cachewright_model::peers::{Address, is_host, same_host};
use cachewright_model::runtime::{ClientHost, ClientLogin, ClientUrl};
use percent_encoding::percent_decode_str;
use url::Url;

use super::network::{Links, extra_hosts};
use super::project::{Project, Service};
use crate::yaml::Yaml;
use crate::{ConfigKind, ExistingServer};

const DEFAULT_PORT: u16 = 6379;
/// Bounds the work for a hostile file: each URL is compared with all variables of its service.
const MAX_URLS: usize = 200;

type Servers<'s> = [(&'s Service, ExistingServer)];

/// Adds each URL to the runtime of its server.
pub(super) fn attach(project: &Project, links: &Links<'_>, sources: &Sources, servers: &mut Servers<'_>) {
    let variables = project.services.values().flat_map(|service| {
        let entries = service.definition["environment"].entries().iter();
        entries.filter_map(move |(name, value)| {
            Some(Variable { service, name, url: literal_url(name, value.text()?, sources)? })
        })
    });
    for variable in variables.take(MAX_URLS) {
        if let Some((index, host)) = variable.find_server(links, servers)
            && let (service, ExistingServer { runtime: Some(runtime), .. }) = &mut servers[index]
        {
            let mut url = variable.to_client_url(host);
            // A variable can give the server another password than its default.
            if ["command", "environment"]
                .iter()
                .any(|key| sources.slice(service.definition[key].span).contains('$'))
            {
                url.login = None;
            }
            runtime.network.client_urls.push(url);
        }
    }
}

fn literal_url(name: &MappedText, value: &MappedText, sources: &Sources) -> Option<Url> {
    let [name, end] = [name.span(), value.span()];
    if !value.starts_with("redis")
        || value.provenance() != Provenance::Verbatim
        || name.source != end.source
        || name.start > end.end
    {
        return None;
    }
    // The default in `${URL:-redis://…}` is verbatim too, and other tools fill in the other placeholders. A list of
    // URLs is for sentinels or a cluster.
    if sources.slice(Span { end: end.end, ..name }).contains(['$', '{', '<', ',', ';']) {
        return None;
    }
    Url::parse(value)
        .ok()
        .filter(|url| matches!(url.scheme(), "redis" | "rediss") && url.fragment().is_none())
}

/// A variable of an application that holds a URL.
struct Variable<'p> {
    service: &'p Service,
    name: &'p MappedText,
    url: Url,
}

impl Variable<'_> {
    /// The index of the server that the URL means, and where it really leads.
    fn find_server(&self, links: &Links<'_>, servers: &Servers<'_>) -> Option<(usize, ClientHost)> {
        let definition = &self.service.definition;
        let host = self.url.host_str()?.trim_matches(['[', ']']);
        let networks = links.own_networks(self.service)?;
        // A service without an image is completed by another file.
        let is_complete = self.service.unknowns.is_empty()
            && ["image", "build"].iter().any(|key| !definition[key].is_null());
        let is_server = servers.iter().any(|(service, _)| std::ptr::eq(*service, self.service));
        let is_redirected =
            extra_hosts(&definition["extra_hosts"]).iter().any(|(name, _)| same_host(name, host));
        if !is_complete || is_server || is_redirected || !is_host(host) {
            return None;
        }

        if let Some(index) =
            servers.iter().position(|(_, server)| server.addresses.iter().any(|name| same_host(name, host)))
        {
            if links.own_networks(servers[index].0)?.iter().any(|network| networks.contains(network)) {
                return Some((index, ClientHost::Server));
            }
            // On a network that other projects share, one of their containers may have that name.
            return servers[index]
                .1
                .runtime
                .as_ref()?
                .network
                .project_hosts
                .as_ref()
                .and(Some((index, ClientHost::OtherNetwork)));
        }
        if self.may_not_be_used() {
            return None;
        }
        let index = servers.iter().position(|(_, server)| server.kind == ConfigKind::Server)?;
        if Address::new(host, 0).is_loopback() {
            return Some((index, ClientHost::Loopback));
        }
        links.lacks_host(host).then_some((index, ClientHost::Nowhere))
    }

    fn to_client_url(&self, host: ClientHost) -> ClientUrl {
        let is_tls = self.url.scheme() == "rediss";
        let default_port = (!self.may_be_set_elsewhere(&["PORT"])).then_some(DEFAULT_PORT);
        ClientUrl {
            application: self.service.name.masked(),
            span: self.name.span(),
            host,
            port: self.url.port().or(default_port),
            uses_tls: (is_tls || !self.may_be_set_elsewhere(&["TLS", "SSL"])).then_some(is_tls),
            login: self.login(),
        }
    }

    fn login(&self) -> Option<ClientLogin> {
        if self.may_be_set_elsewhere(&["PASS", "PW", "AUTH", "SECRET", "TOKEN", "USER"]) {
            return None;
        }
        match (self.url.username(), self.url.password()) {
            ("", None) => Some(ClientLogin::Anonymous),
            // Some libraries read a single word as the user, and others as the password.
            (_, None) => None,
            (user, Some(password)) => Some(ClientLogin::Password {
                user: Secret(percent_decode_str(user).decode_utf8_lossy().into_owned()),
                password: Secret(percent_decode_str(password).collect()),
            }),
        }
    }

    /// Whether the URL may only be a fallback: beside `REDIS_HOST` or `REDIS_ENABLED`, or if the command sets another
    /// one, forwards the port or starts a server.
    fn may_not_be_used(&self) -> bool {
        let stem = self.name.rsplit_once('_').map_or(self.name.as_str(), |(stem, _)| stem);
        self.other_names().any(|name| {
            mentions(name, &["REDIS", "VALKEY", stem])
                && mentions(name, &["HOST", "ENABLE", "DISABLE", "USE_"])
        }) || self.arguments().any(|text| mentions(text, &["REDIS", "VALKEY", "6379"]))
    }

    /// Whether the service may have an option beside the URL whose name has one of these words.
    ///
    /// `REDIS_PASSWORD` and `QUEUE_PASSWORD` may belong to `QUEUE_URL`, but `POSTGRES_PASSWORD` does not.
    fn may_be_set_elsewhere(&self, words: &[&str]) -> bool {
        let prefix = self.name.split(['_', '.']).next().unwrap_or_default();
        let mut texts = self.other_names().chain(self.arguments());
        self.url.query().is_some()
            || ["env_file", "secrets", "configs"].iter().any(|key| !self.service.definition[key].is_null())
            || texts
                .any(|text| mentions(text, &["REDIS", "VALKEY", "CACHE", prefix]) && mentions(text, words))
    }

    fn other_names(&self) -> impl Iterator<Item = &str> {
        let names = self.service.definition["environment"].entries().iter().map(|(name, _)| name.as_str());
        names.filter(|name| *name != self.name.as_str())
    }

    fn arguments(&self) -> impl Iterator<Item = &str> {
        ["entrypoint", "command"]
            .iter()
            .flat_map(|key| self.service.definition[key].one_or_many())
            .filter_map(Yaml::as_str)
    }
}

fn mentions(text: &str, words: &[&str]) -> bool {
    let text = text.to_ascii_uppercase();
    words.iter().any(|word| text.contains(&word.to_ascii_uppercase()))
}
