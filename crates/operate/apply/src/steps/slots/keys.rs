//! Lists the keys in slots.

use ::redis::{FromRedisValue, Value, from_redis_value};
use cachewright_live::ClientError;
use cachewright_live::redis::RedisClient;

pub(super) fn decode<T: FromRedisValue>(reply: Value) -> Result<T, ClientError> {
    from_redis_value(reply).map_err(|_| ClientError::Malformed("a command about slots"))
}

/// The numbers of the databases that have keys now, for `SELECT`. Only Valkey 9 has more than one in a cluster, but every
/// version accepts `SELECT 0`.
pub(super) fn databases(client: &mut RedisClient) -> Result<Vec<String>, ClientError> {
    Ok(client.info()?.counters.databases.keys().map(u32::to_string).collect())
}

/// Up to the given number of keys from each of these slots, in the selected database.
pub(super) fn list_keys(
    client: &mut RedisClient,
    slots: impl IntoIterator<Item = (u16, u64)>,
) -> Result<Vec<Vec<Vec<u8>>>, ClientError> {
    let requests = slots.into_iter().map(|(slot, count)| {
        ["CLUSTER".to_owned(), "GETKEYSINSLOT".to_owned(), slot.to_string(), count.to_string()]
    });
    client.pipeline(requests)?.into_iter().map(decode).collect()
}
