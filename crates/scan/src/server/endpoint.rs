//! What a server's lines say about where it listens and which servers it connects to.

use cachewright_diagnostic::{Sources, Spanned};
use cachewright_model::peers::{Address, ClusterKey, Endpoint};
use cachewright_model::{NodeKind, UnknownScope};
use cachewright_servers::text::conf::Arg;

use super::ExistingServer;
use crate::{ConfigKind, as_text, cluster_name, read_memcached_options};

impl ExistingServer {
    /// Its lines are taken as written, even if a file that could not be read may override them.
    pub(crate) fn endpoint(&self) -> Endpoint {
        let kind = match self.kind {
            ConfigKind::Server | ConfigKind::Acl => NodeKind::Server,
            ConfigKind::Sentinel => NodeKind::Sentinel,
            ConfigKind::Memcached => NodeKind::Memcached,
        };
        let mut endpoint = Endpoint::new(self.declaration.clone(), kind, self.runtime.as_ref());
        endpoint.project = self.project;
        endpoint.addresses.clone_from(&self.addresses);
        if kind == NodeKind::Memcached {
            let (options, _) = read_memcached_options(self.start_span().source, self.text());
            let listen = options.get("listen").and_then(|option| as_text(&option.value));
            endpoint.bind =
                listen.iter().flat_map(|list| list.split([' ', ','])).map(str::to_owned).collect();
            return endpoint;
        }
        let bind = self.last_line(&["bind"]).map(|(_, line)| words(&line.args)).unwrap_or_default();
        endpoint.bind = bind.iter().map(|address| address.trim_start_matches('-').to_owned()).collect();
        endpoint.ports = self.open_ports();
        if kind == NodeKind::Sentinel {
            let announced = self.sentinel_lines("announce-ip").last().and_then(|(_, args)| args.first());
            endpoint.announced_hosts.extend(announced.map(text).filter(|host| !host.is_empty()));
            for (span, args) in self.sentinel_lines("monitor") {
                if let [name, host, port, _quorum] = args
                    && let Some(address) = address(&text(host), &text(port))
                {
                    endpoint.monitored.insert(text(name), Spanned::new(address, span));
                }
            }
            return endpoint;
        }
        endpoint.add_announced(|name| self.last_value(&[name, &name.replace("replica-", "slave-")]));
        if let Some((source, line)) = self.last_line(&["replicaof", "slaveof"])
            && let [host, port] = words(&line.args).as_slice()
        {
            let span = Sources::span(source, line.span().range());
            endpoint.replicaof = address(host, port).map(|address| Spanned::new(address, span));
        }
        if self.last_value(&["cluster-enabled"]).is_some_and(|word| word.eq_ignore_ascii_case("yes")) {
            let id = self.live.as_ref().and_then(|live| Some(live.cluster_id()?.to_owned()));
            endpoint.cluster = Some(ClusterKey { name: cluster_name(self), id });
        }
        endpoint
    }

    /// Whether something that could not be read may set this directive or option.
    pub(crate) fn may_set_unseen(&self, name: &str) -> bool {
        self.unknowns.iter().any(|unknown| match &unknown.scope {
            UnknownScope::AnySetting | UnknownScope::AnyLine => true,
            UnknownScope::Setting(other) => other == name,
            _ => false,
        })
    }

    /// `None` if they are unknown.
    fn open_ports(&self) -> Option<Vec<u16>> {
        // A running server has answered on its port.
        if self.live.is_none() && (self.may_set_unseen("port") || self.may_set_unseen("tls-port")) {
            return None;
        }
        let default = if self.kind == ConfigKind::Sentinel { 26379 } else { 6379 };
        let mut ports = Vec::new();
        for (name, default) in [("port", default), ("tls-port", 0)] {
            let port = self.last_value(&[name]).map_or(Some(default), |port| port.parse::<u16>().ok())?;
            if port != 0 {
                ports.push(port);
            }
        }
        Some(ports)
    }

    /// The first argument of the last line with one of these names, unless it is empty.
    fn last_value(&self, names: &[&str]) -> Option<String> {
        self.last_line(names)?.1.args.first().map(text).filter(|value| !value.is_empty())
    }
}

fn text(arg: &Arg) -> String {
    arg.to_string_lossy().into_owned()
}

/// Since 7.0, servers split a single argument of a directive that takes several, as in `--replicaof "main 6379"`.
fn words(args: &[Arg]) -> Vec<String> {
    match args {
        [only] => text(only).split_whitespace().map(str::to_owned).collect(),
        _ => args.iter().map(text).collect(),
    }
}

/// `None` for `replicaof no one`.
fn address(host: &str, port: &str) -> Option<Address> {
    Some(Address { host: host.to_owned(), port: port.parse().ok()? })
}
