//! Function libraries: compares those of the source with those of the deployment, and loads them. A library that only
//! the deployment has stays.

use std::collections::{BTreeMap, BTreeSet};

use ::redis::{Value, from_redis_value_ref};
use cachewright_live::ClientError;
use cachewright_live::redis::RedisClient;

use crate::Mode;
use crate::rdb::functions_payload;

/// The code of each library, by its name.
pub(crate) type Libraries = BTreeMap<String, Vec<u8>>;

/// The names of the libraries that a restore loads on any primary.
#[derive(Default)]
pub(crate) struct Functions {
    pub(crate) to_load: BTreeSet<String>,
    /// Those among them for which the deployment has other code.
    pub(crate) replaced: BTreeSet<String>,
}

impl Functions {
    /// Adds what one primary needs. Returns an obstacle if it has no functions.
    pub(crate) fn compare(
        &mut self,
        source: &Libraries,
        name: &str,
        primary: &mut RedisClient,
        mode: Mode,
    ) -> Result<Option<String>, ClientError> {
        if source.is_empty() {
            return Ok(None);
        }
        let existing = match list(primary) {
            Err(ClientError::Rejected(reply)) => {
                return Ok(Some(format!(
                    "the source has functions, which need Redis 7.0, but {name} refuses FUNCTION: {reply}"
                )));
            }
            result => result?,
        };
        for library in needed(source, &existing, mode).into_keys() {
            if existing.contains_key(&library) {
                self.replaced.insert(library.clone());
            }
            self.to_load.insert(library);
        }
        Ok(None)
    }
}

/// Loads all libraries that the primary needs, or none. It refuses them if another library has a function of the same name.
pub(crate) fn load(source: &Libraries, primary: &mut RedisClient, mode: Mode) -> Result<(), ClientError> {
    let payload = functions_payload(needed(source, &list(primary)?, mode).values());
    primary.command(&[&b"FUNCTION"[..], b"RESTORE", &payload, b"REPLACE"]).map(drop)
}

fn needed(source: &Libraries, existing: &Libraries, mode: Mode) -> Libraries {
    let mut needed = source.clone();
    needed.retain(|name, code| existing.get(name).is_none_or(|old| old != code && mode == Mode::Replace));
    needed
}

/// The name in the first line, as in `#!lua name=tools`.
pub(crate) fn library_name(code: &[u8]) -> Option<String> {
    let code = String::from_utf8_lossy(code);
    let mut options = code.lines().next()?.split_whitespace().filter_map(|word| word.split_once('='));
    // `name` is the only option that servers allow.
    options.next().map(|(_, name)| name.trim_matches(['"', '\'']).to_owned())
}

pub(crate) fn list(client: &mut RedisClient) -> Result<Libraries, ClientError> {
    let reply = client.command(&["FUNCTION", "LIST", "WITHCODE"])?;
    let libraries = reply.as_sequence().unwrap_or_default().iter().map(read_library);
    libraries.collect::<Option<_>>().ok_or(ClientError::Malformed("FUNCTION LIST"))
}

fn read_library(reply: &Value) -> Option<(String, Vec<u8>)> {
    let fields: BTreeMap<String, Value> = from_redis_value_ref(reply).ok()?;
    let Value::BulkString(code) = fields.get("library_code")? else { return None };
    Some((from_redis_value_ref(fields.get("library_name")?).ok()?, code.clone()))
}
