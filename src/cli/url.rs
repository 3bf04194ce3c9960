//! The `--url` of a running server. `credentials` has rejected those with a password.

use std::str::FromStr;

use cachewright_analyze::measure::MeasureTarget;
use cachewright_live::{Address, ConnectOptions, Credentials, TlsClient};

use super::args::ConnectionArgs;
use super::drift::access::{password_from_env, read_tls_settings};

#[derive(Debug, Clone)]
pub(super) struct ServerUrl {
    pub(super) address: Address,
    pub(super) user: Option<String>,
    pub(super) has_tls: bool,
}

/// Builds one endpoint per URL. They are treated as a single deployment, named after the first address.
pub(super) fn endpoints(
    urls: &[ServerUrl],
    args: &ConnectionArgs,
) -> anyhow::Result<Vec<MeasureTarget<'static>>> {
    let mut endpoints: Vec<MeasureTarget<'_>> = Vec::new();
    for ServerUrl { address, user, has_tls } in urls.iter().cloned() {
        let user = user.or(args.user.clone());
        let server = ConnectOptions {
            login: password_from_env().map(|password| Credentials { user: user.clone(), password }),
            tls: if has_tls { Some(TlsClient::new(&read_tls_settings(&args.tls)?)?) } else { None },
            ..ConnectOptions::new(&address)
        };
        endpoints.push(MeasureTarget::without_spec(urls[0].address.to_string(), server, user));
    }
    Ok(endpoints)
}

impl FromStr for ServerUrl {
    type Err = String;

    fn from_str(url: &str) -> Result<Self, String> {
        let (scheme, rest) = url.split_once("://").unwrap_or(("redis", url));
        let (user, rest) = rest.rsplit_once('@').map_or((None, rest), |(user, rest)| (Some(user), rest));
        let has_tls = matches!(scheme, "rediss" | "valkeys");
        let (scheme, host) =
            (if has_tls { "redis" } else { scheme }, rest.split('/').next().unwrap_or_default());
        let port = match scheme {
            "memcached" => 11211,
            "sentinel" => 26379,
            _ => 6379,
        };
        let address = format!("{scheme}://{host}")
            .parse::<Address>()
            .or_else(|_| format!("{scheme}://{host}:{port}").parse());
        let user = user.map(|user| user.trim_end_matches(':')).filter(|user| !user.is_empty());
        Ok(ServerUrl {
            address: address.map_err(|error| error.to_string())?,
            user: user.map(str::to_owned),
            has_tls,
        })
    }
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
}
