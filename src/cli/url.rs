//! Parses the `--url` of a running server, and searches for its peers. URLs with a password never get here: `credentials`
//! rejects them first.

use std::path::Path;
use std::str::FromStr;

use cachewright_live::shell::UserShell;
use cachewright_live::{
    Address, AddressOrigin, ConnectOptions, ConnectionDetails, Credentials, DiscoverOptions, Discovery,
    FoundServer, LoginSource, ParseAddressError, PasswordSource, PeerSearch, Protocol, Seed, TlsClient,
};
use cachewright_servers::text::shell::printable_word;
use percent_encoding::{AsciiSet, CONTROLS, percent_decode_str, utf8_percent_encode};
use url::{Host, Url};

use super::args::{ConnectionArgs, TlsArgs};
use super::drift::access::{password_from_env, read_tls_settings, redis_cli_tls_args};

/// The characters that would end the user name in a URL, or start a percent escape.
const ESCAPED_IN_USER: &AsciiSet = &CONTROLS.add(b'%').add(b'/').add(b':').add(b'?').add(b'#');

#[derive(Debug, Clone)]
pub(super) struct ServerUrl {
    pub(super) address: Address,
    pub(super) user: Option<String>,
    pub(super) has_tls: bool,
}

/// The connection settings of each URL, from which discovery starts. `user` applies to the URLs that name none.
pub(super) fn seeds(urls: &[ServerUrl], user: Option<&String>, tls: &TlsArgs) -> anyhow::Result<Vec<Seed>> {
    let mut seeds = Vec::new();
    for url in urls {
        let user = url.user.as_ref().or(user).cloned();
        let mut options = ConnectOptions::new(&url.address);
        options.login = password_from_env().map(|password| Credentials { user: user.clone(), password });
        let mut tls_cli_args = Vec::new();
        if url.has_tls {
            options.tls = Some(TlsClient::new(&read_tls_settings(tls)?)?);
            tls_cli_args = [vec!["--tls".to_owned()], redis_cli_tls_args(tls)].concat();
        }
        let details = ConnectionDetails {
            address: url.address.clone(),
            origin: AddressOrigin::Url,
            address_override: None,
            login: Some(LoginSource { user, password: PasswordSource::Override }),
            tls_cli_args,
            shell: UserShell::default(),
        };
        seeds.push(Seed { options, details });
    }
    Ok(seeds)
}

/// Connects to the servers of `urls`. `peers` says whether to go on to the servers that they report.
pub(super) fn discover(
    urls: &[ServerUrl],
    args: &ConnectionArgs,
    peers: PeerSearch,
) -> anyhow::Result<Discovery> {
    Ok(discover_from(&seeds(urls, args.user.as_ref(), &args.tls)?, args, peers))
}

pub(super) fn discover_from(seeds: &[Seed], args: &ConnectionArgs, peers: PeerSearch) -> Discovery {
    let options = DiscoverOptions { peers, timeouts: args.timeouts(), concurrency: args.parallel.into() };
    cachewright_live::discover(seeds, options)
}

/// The `--url` options that name these peers, with the user from `urls`. It is written as `USER:@`, because `USER@`
/// would be rejected as a possible password.
pub(super) fn options_for(peers: &[&FoundServer], urls: &[ServerUrl]) -> String {
    let user = match urls.iter().find_map(|url| url.user.as_ref()) {
        Some(user) => format!("{}:@", utf8_percent_encode(user, ESCAPED_IN_USER)),
        None => String::new(),
    };
    let mut options = Vec::new();
    for peer in peers {
        let scheme = if peer.options.tls.is_some() { "rediss://" } else { "" };
        let url = format!("{scheme}{user}{}", peer.options.address);
        options.push(format!("--url {}", printable_word(&url)));
    }
    options.join(" ")
}

/// A hint that repeats this command line with a `--url` for each peer that needs a login. Empty if there is no such peer.
pub(super) fn offer_to_name_peers(discovery: &Discovery, urls: &[ServerUrl]) -> String {
    let peers: Vec<&FoundServer> = discovery.unconfirmed_peers().collect();
    if peers.is_empty() {
        return String::new();
    }
    let arguments: Vec<String> =
        std::env::args_os().map(|argument| printable_word(&argument.to_string_lossy())).collect();
    let password =
        if password_from_env().is_some() { "" } else { "put the password into REDISCLI_AUTH, and " };
    let mut text = format!(
        "\nSome peers need a login. If all of them are yours, {password}run:\n{} {}\n",
        arguments.join(" "),
        options_for(&peers, urls)
    );
    if password_from_env().is_some() && peers.iter().any(|peer| !discovery.shares_set_with_named(peer)) {
        text += "Some of these peers are sentinels or belong to another deployment. If they have another password, run the command separately for them.\n";
    }
    text
}

impl FromStr for ServerUrl {
    type Err = String;

    /// Accepts a URL, a bare `HOST:PORT`, or the path of a Unix socket with or without a scheme.
    fn from_str(text: &str) -> Result<Self, String> {
        let (scheme, rest) = text.split_once("://").unwrap_or(("redis", text));
        // Clients write `unix://USER:@/PATH`, which is not a valid URL, because it has a user but no host.
        let is_path = |text: &str| text.starts_with(['/', '.']);
        // So the user is split off by hand. An `@` inside a path does not end a user name.
        let (user, path) = match rest.rsplit_once('@') {
            Some((user, path)) if !is_path(user) => (user.trim_end_matches(':'), path),
            _ => ("", rest),
        };
        if is_path(path) || matches!(scheme, "unix" | "redis+unix") {
            let address = socket_address(scheme, path)?;
            return Ok(ServerUrl { address, user: decode(user), has_tls: false });
        }
        let url = Url::parse(&format!("{scheme}://{rest}")).ok();
        url.and_then(|url| network_url(&url)).ok_or_else(|| ParseAddressError.to_string())
    }
}

/// Ignores the path and the query, where clients have their database and their options. `None` without a host, or for
/// another program's scheme.
fn network_url(url: &Url) -> Option<ServerUrl> {
    let (protocol, default_port) = match url.scheme() {
        "redis" | "rediss" | "valkey" | "valkeys" => (Protocol::Redis, 6379),
        "sentinel" => (Protocol::Redis, 26379),
        "memcached" | "memcacheds" => (Protocol::Memcached, 11211),
        _ => return None,
    };
    let host = match url.host()? {
        Host::Domain(name) => decode(name)?,
        Host::Ipv4(address) => address.to_string(),
        Host::Ipv6(address) => address.to_string(),
    };
    Some(ServerUrl {
        address: Address { protocol, host, port: url.port().unwrap_or(default_port) },
        user: decode(url.username()),
        has_tls: matches!(url.scheme(), "rediss" | "valkeys" | "memcacheds"),
    })
}

/// A part of a URL without its percent-encoding. `None` if it is empty.
fn decode(part: &str) -> Option<String> {
    if part.is_empty() {
        return None;
    }
    Some(percent_decode_str(part).decode_utf8_lossy().into_owned())
}

/// The address of a Unix socket, which has the path as its host and port 0. Ignores the query, where clients put the
/// database.
fn socket_address(scheme: &str, path: &str) -> Result<Address, String> {
    let protocol = match scheme {
        "memcached" => Protocol::Memcached,
        "redis" | "valkey" | "sentinel" | "unix" | "redis+unix" => Protocol::Redis,
        _ => return Err("a Unix socket is written as `unix:///PATH` or `memcached:///PATH`".to_owned()),
    };
    let path = Path::new(path.split('?').next().unwrap_or_default());
    let path = std::path::absolute(path).map_err(|error| error.to_string())?;
    Ok(Address { protocol, host: path.to_string_lossy().into_owned(), port: 0 })
}

#[cfg(test)]
mod tests {
    use super::ServerUrl;

    #[test]
    fn urls_have_default_ports() {
        let ServerUrl { address, user, has_tls } = "rediss://ops:@cache/0".parse().unwrap();
        assert_eq!(
            (address.to_string().as_str(), user.as_deref(), has_tls),
            ("cache:6379", Some("ops"), true)
        );
    }

    #[test]
    fn the_path_and_the_query_are_ignored() {
        for (start, address) in [
            ("redis://127.0.0.1:1", "127.0.0.1:1"),
            ("valkeys://ops:@cache", "cache:6379"),
            ("sentinel://[::1]", "[::1]:26379"),
            ("memcached://cache_1", "cache_1:11211"),
            ("cache:7000", "cache:7000"),
        ] {
            for end in ["", "/", "/0", "?protocol=3", "/0?protocol=3", "?ca=/etc/ca.pem", "#insecure"] {
                let url: ServerUrl = format!("{start}{end}").parse().unwrap();
                assert_eq!(url.address.to_string(), address, "{start}{end}");
            }
        }
    }

    #[test]
    fn the_user_is_percent_decoded() {
        for url in ["redis://ops%40shop:@cache", "ops@shop:@cache", "unix://ops%40shop:@/run/a.sock"] {
            assert_eq!(url.parse::<ServerUrl>().unwrap().user.as_deref(), Some("ops@shop"), "{url}");
        }
    }

    #[test]
    fn other_text_is_refused() {
        for url in ["", "redis://", "redis://?db=1", "http://cache", "cache:70000", "cache:x", "::1:6379"] {
            assert!(url.parse::<ServerUrl>().is_err(), "{url}");
        }
    }

    #[test]
    fn a_path_is_a_socket() {
        for url in
            ["/run/a.sock", "unix:///run/a.sock?db=1", "unix://ops:@/run/a.sock", "memcached:///run/a.sock"]
        {
            let address = url.parse::<ServerUrl>().unwrap().address;
            assert_eq!(address.socket_path(), Some("/run/a.sock".as_ref()), "{url}");
        }
    }
}
