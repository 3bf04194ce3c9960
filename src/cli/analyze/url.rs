//! Parses the `--url` arguments of `analyze`. Error messages never quote a URL, because it may contain a password.

use crate::cli::args::ConnectionArgs;
use crate::cli::drift::access::{password_from_env, read_tls_settings};
use crate::live::{
    Address, ConnectOptions, ConnectionDetails, Credentials, LoginSource, PasswordSource, TlsClient,
};
use crate::pipeline::measure::Endpoint;

/// Builds one endpoint per URL. They are treated as a single deployment, named after the first address.
pub(super) fn endpoints(urls: &[String], args: &ConnectionArgs) -> Result<Vec<Endpoint<'static>>, String> {
    let mut endpoints: Vec<Endpoint<'_>> = Vec::new();
    for url in urls {
        let (address, user, has_tls) = parse(url)?;
        let user = user.map(str::to_owned).or(args.user.clone());
        let server = ConnectOptions {
            login: password_from_env().map(|password| Credentials { user: user.clone(), password }),
            tls: if has_tls { Some(TlsClient::new(&read_tls_settings(&args.tls)?)?) } else { None },
            ..ConnectOptions::new(&address)
        };
        let login = Some(LoginSource { user, password: PasswordSource::Override });
        endpoints.push(Endpoint {
            group: endpoints.first().map_or(address.to_string(), |first| first.group.clone()),
            name: address.to_string(),
            spec_node: None,
            connection_details: ConnectionDetails {
                address,
                address_override: None,
                login,
                tls_cli_args: Vec::new(),
            },
            connect_options: Ok(server),
        });
    }
    Ok(endpoints)
}

/// The address, the user, and whether to use TLS.
fn parse(url: &str) -> Result<(Address, Option<&str>, bool), String> {
    let (scheme, rest) = url.split_once("://").unwrap_or(("redis", url));
    let (user, rest) = rest.rsplit_once('@').map_or((None, rest), |(user, rest)| (Some(user), rest));
    // redis-cli reads `redis://WORD@host` as a password.
    if user.is_some_and(|user| !user.ends_with(':') || user.matches(':').count() > 1)
        || rest.contains("password=")
    {
        return Err("other users of this machine can see a password in a URL: \
                    put it into REDISCLI_AUTH, and the user into `--user`"
            .to_owned());
    }
    let has_tls = matches!(scheme, "rediss" | "valkeys");
    let (scheme, host) = (if has_tls { "redis" } else { scheme }, rest.split('/').next().unwrap_or_default());
    let port = match scheme {
        "memcached" => 11211,
        "sentinel" => 26379,
        _ => 6379,
    };
    let address = format!("{scheme}://{host}")
        .parse::<Address>()
        .or_else(|_| format!("{scheme}://{host}:{port}").parse());
    let user = user.map(|user| user.trim_end_matches(':')).filter(|user| !user.is_empty());
    Ok((address.map_err(|error| error.to_string())?, user, has_tls))
}

#[cfg(test)]
mod tests {
    use super::parse;

    #[test]
    fn urls_have_default_ports_and_no_passwords() {
        let (address, user, has_tls) = parse("rediss://ops:@cache/0").unwrap();
        assert_eq!((address.to_string().as_str(), user, has_tls), ("cache:6379", Some("ops"), true));
        for url in [
            "redis://:hunter2@a",
            "redis://ops:hunter2@a:1",
            "redis://hunter2@a",
            "redis://a?password=hunter2",
        ] {
            let error = parse(url).unwrap_err();
            assert!(error.contains("REDISCLI_AUTH") && !error.contains("hunter2"), "{error}");
        }
    }
}
