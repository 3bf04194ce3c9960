//! Reads an account from the REST API of Redis Cloud. It only sends GET requests.
//!
//! Responses contain passwords. No type here has a field for them, and no error quotes a response.

use std::time::Duration;

use cachewright_model::is_loopback;
use cachewright_servers::text::acl::Sensitive;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use ureq::http::{StatusCode, Uri};
use ureq::tls::{Certificate, RootCerts, TlsConfig, TlsProvider};

pub const KEY_VARIABLE: &str = "REDIS_CLOUD_API_KEY";
pub const SECRET_VARIABLE: &str = "REDIS_CLOUD_API_SECRET";
const URL_VARIABLE: &str = "REDIS_CLOUD_BASE_URL";
const DEFAULT_URL: &str = "https://api.redislabs.com/v1";
/// For each request. The API is slower than a cache.
pub const API_TIMEOUT: Duration = Duration::from_secs(30);
const PAGE_SIZE: usize = 100;
/// Ends the paging if a server keeps sending new databases.
const MAX_DATABASES: usize = 10_000;
/// The limit is 400 requests a minute, so these waits together outlast it.
const RETRY_SECONDS: [u64; 6] = [1, 2, 4, 8, 16, 32];
/// After a server error, only the first few apply.
const MAX_ERROR_WAIT_SECONDS: u64 = 4;
const MAX_RETRY_AFTER_SECONDS: u64 = 60;

#[derive(Debug, Default)]
pub struct Account {
    pub databases: Vec<Database>,
    pub users: Vec<AclUser>,
    pub roles: Vec<AclRole>,
    pub rules: Vec<AclRule>,
}

/// Pro and Essentials have different fields.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Database {
    #[serde(skip)]
    pub subscription_id: i64,
    #[serde(skip)]
    pub is_essentials: bool,
    pub database_id: i64,
    pub name: String,
    pub protocol: Option<String>,
    pub redis_version: Option<String>,
    pub dataset_size_in_gb: Option<f64>,
    /// Includes the replica, as does `plan_memory_limit`.
    pub memory_limit_in_gb: Option<f64>,
    pub plan_dataset_size: Option<f64>,
    pub plan_memory_limit: Option<f64>,
    /// `MB` or `GB`, for the sizes of the plan.
    pub memory_limit_measurement_unit: Option<String>,
    pub data_persistence: Option<String>,
    pub data_eviction_policy: Option<String>,
    pub replication: Option<bool>,
    #[serde(rename = "supportOSSClusterApi")]
    pub support_oss_cluster_api: Option<bool>,
    pub public_endpoint: Option<String>,
    pub private_endpoint: Option<String>,
    pub clustering: Option<Clustering>,
    pub security: Option<Security>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Clustering {
    pub number_of_shards: Option<u16>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Security {
    #[serde(alias = "defaultUserEnabled")]
    pub enable_default_user: Option<bool>,
    pub enable_tls: Option<bool>,
}

#[derive(Debug, Deserialize)]
pub struct AclUser {
    pub name: String,
    pub role: String,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AclRole {
    pub name: String,
    #[serde(default)]
    pub redis_rules: Vec<AclGrant>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AclGrant {
    pub rule_name: String,
    #[serde(default)]
    pub databases: Vec<DatabaseId>,
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DatabaseId {
    pub database_id: i64,
}

#[derive(Debug, Deserialize)]
pub struct AclRule {
    pub name: String,
    pub acl: String,
}

#[derive(Deserialize)]
struct Subscription {
    id: i64,
}

/// Why an account could not be read. A rejected base URL is not kept, because it may contain a login.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CloudError {
    #[error("set both {KEY_VARIABLE} and {SECRET_VARIABLE}")]
    MissingKey,
    #[error("{URL_VARIABLE} is not a URL")]
    InvalidUrl,
    #[error("{URL_VARIABLE} must not contain a login")]
    LoginInUrl,
    #[error("{URL_VARIABLE} must begin with https://, because the requests contain the keys")]
    InsecureUrl,
    /// `message` comes from the HTTP client.
    #[error("GET {url}: {message}")]
    Transport { url: String, message: String },
    #[error("GET {url}: {status}; check {KEY_VARIABLE} and {SECRET_VARIABLE}")]
    Unauthorized { url: String, status: StatusCode },
    #[error("GET {url}: {status}")]
    Status { url: String, status: StatusCode },
    #[error("GET {url}: the response is not a JSON object")]
    NotJson { url: String },
    #[error("GET {path}: the response does not have the documented form")]
    UnexpectedResponse { path: String },
    #[error("GET {path}: it lists more than {MAX_DATABASES} databases")]
    TooManyDatabases { path: String },
}

pub struct CloudClient {
    agent: ureq::Agent,
    url: String,
    keys: Sensitive<[String; 2]>,
}

impl CloudClient {
    /// `None` if neither key is set. `timeout` limits each request.
    pub fn from_environment(timeout: Duration) -> Result<Option<Self>, CloudError> {
        let variable = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
        let keys = match [KEY_VARIABLE, SECRET_VARIABLE].map(variable) {
            [None, None] => return Ok(None),
            [Some(key), Some(secret)] => Sensitive([key, secret]),
            _ => return Err(CloudError::MissingKey),
        };
        let url = variable(URL_VARIABLE).unwrap_or_else(|| DEFAULT_URL.to_owned());
        let uri: Uri = url.parse().map_err(|_| CloudError::InvalidUrl)?;
        if url.contains('@') {
            return Err(CloudError::LoginInUrl);
        }
        let is_local = uri.host().is_some_and(is_loopback);
        if uri.scheme_str() != Some("https") && !is_local {
            return Err(CloudError::InsecureUrl);
        }
        let roots = rustls_native_certs::load_native_certs().certs;
        let tls = TlsConfig::builder()
            .provider(TlsProvider::Rustls)
            .unversioned_rustls_crypto_provider(super::crypto_provider())
            .root_certs(RootCerts::from(roots.iter().map(|root| Certificate::from_der(root).to_owned())));
        // A local address may use plain HTTP, and a proxy would then see the keys.
        let proxy = if is_local { None } else { ureq::Proxy::try_from_env() };
        let config = ureq::Agent::config_builder()
            .tls_config(tls.build())
            .proxy(proxy)
            .timeout_global(Some(timeout))
            // A redirect would take the keys along.
            .max_redirects(0)
            .http_status_as_error(false)
            .user_agent(concat!("cachewright/", env!("CARGO_PKG_VERSION")));
        Ok(Some(CloudClient {
            agent: config.build().into(),
            url: url.trim_end_matches('/').to_owned(),
            keys,
        }))
    }

    pub fn account(&self) -> Result<Account, CloudError> {
        let mut databases = Vec::new();
        for (prefix, is_essentials) in [("", false), ("/fixed", true)] {
            for Subscription { id } in self.list(&format!("{prefix}/subscriptions"), "subscriptions")? {
                let own = self.databases(&format!("{prefix}/subscriptions/{id}/databases"))?;
                databases.extend(own.into_iter().map(|database| Database {
                    subscription_id: id,
                    is_essentials,
                    ..database
                }));
            }
        }
        Ok(Account {
            databases,
            users: self.list("/acl/users", "users")?,
            roles: self.list("/acl/roles", "roles")?,
            rules: self.list("/acl/redisRules", "redisRules")?,
        })
    }

    /// Asks until a page has nothing new, because the server may send fewer than it is asked for.
    fn databases(&self, path: &str) -> Result<Vec<Database>, CloudError> {
        let mut all: Vec<Database> = Vec::new();
        while all.len() < MAX_DATABASES {
            let response = self.get(&format!("{path}?offset={}&limit={PAGE_SIZE}", all.len()))?;
            // It is a list in Pro.
            let subscription = response["subscription"].get(0).unwrap_or(&response["subscription"]);
            let mut page: Vec<Database> = parse(&subscription["databases"], path)?;
            page.retain(|new| all.iter().all(|old| old.database_id != new.database_id));
            if page.is_empty() {
                return Ok(all);
            }
            all.append(&mut page);
        }
        Err(CloudError::TooManyDatabases { path: path.to_owned() })
    }

    fn list<T: DeserializeOwned>(&self, path: &str, field: &str) -> Result<Vec<T>, CloudError> {
        parse(&self.get(path)?[field], path)
    }

    fn get(&self, path: &str) -> Result<Value, CloudError> {
        let url = format!("{}{path}", self.url);
        let failed =
            |error: ureq::Error| CloudError::Transport { url: url.clone(), message: error.to_string() };
        let mut waits = RETRY_SECONDS.into_iter();
        loop {
            let [key, secret] = &self.keys.0;
            let request = self.agent.get(&url).header("x-api-key", key).header("x-api-secret-key", secret);
            let start = std::time::Instant::now();
            let response = request.header("accept", "application/json").call();
            let code = response.as_ref().ok().map(|response| response.status().as_u16());
            tracing::debug!(status = code, elapsed = ?start.elapsed(), "Redis Cloud: GET {path}");
            let mut response = response.map_err(failed)?;
            let status = response.status();
            let is_limited = status == StatusCode::TOO_MANY_REQUESTS;
            let is_retried =
                |seconds: &u64| is_limited || status.is_server_error() && *seconds <= MAX_ERROR_WAIT_SECONDS;
            if let Some(seconds) = waits.next().filter(is_retried) {
                let retry_after = if is_limited { response.headers().get("retry-after") } else { None };
                let asked = retry_after.and_then(|value| value.to_str().ok()?.parse::<u64>().ok());
                std::thread::sleep(Duration::from_secs(
                    asked.unwrap_or(seconds).min(MAX_RETRY_AFTER_SECONDS),
                ));
                continue;
            }
            if matches!(status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) {
                return Err(CloudError::Unauthorized { url, status });
            } else if !status.is_success() {
                return Err(CloudError::Status { url, status });
            }
            let body = response.body_mut().read_to_vec().map_err(failed)?;
            return serde_json::from_slice(&body)
                .ok()
                .filter(Value::is_object)
                .ok_or(CloudError::NotJson { url });
        }
    }
}

/// The API leaves out empty lists. The parser's message is not used, because it quotes values.
fn parse<T: DeserializeOwned>(list: &Value, path: &str) -> Result<Vec<T>, CloudError> {
    let parsed = Option::<Vec<T>>::deserialize(list);
    parsed
        .map(Option::unwrap_or_default)
        .map_err(|_| CloudError::UnexpectedResponse { path: path.to_owned() })
}
