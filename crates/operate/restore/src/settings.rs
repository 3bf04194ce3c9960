//! The two settings that a restore changes for a while. If it is killed meanwhile, `drift` shows them.

use cachewright_apply::Fleet;
use cachewright_live::ClientError;
use cachewright_live::redis::RedisClient;
use cachewright_servers::catalog::Version;
use cachewright_servers::names::{MAXMEMORY, SANITIZE_DUMP_PAYLOAD};

use crate::RestoreError;
use crate::survey::Survey;
use crate::target::{Primary, Target};

/// Older servers exit on a payload that they cannot load.
pub(crate) const VALIDATES_SINCE: Version = Version::new(6, 2, 0);

/// Dropping it sets a setting of a primary back.
pub(crate) struct Reset<'a, 'f> {
    fleet: &'a Fleet<'f>,
    target: &'a Target,
    primary: &'a Primary,
    setting: &'static str,
    value: String,
}

impl Drop for Reset<'_, '_> {
    fn drop(&mut self) {
        // If the server cannot be reached, the restore fails at its next command.
        if let Ok(mut client) = self.fleet.connect(&self.target.deployment, &self.primary.name) {
            let _ = client.command(&["CONFIG", "SET", self.setting, &self.value]);
        }
    }
}

/// Raises `maxmemory` by the `bytes` of our own buffers, so that they take no room from the keys. Close the connections
/// before dropping the result. `None` if the server has no limit, or refuses.
pub(crate) fn add_headroom<'a, 'f>(
    fleet: &'a Fleet<'f>,
    target: &'a Target,
    primary: &'a Primary,
    bytes: u64,
) -> Result<Option<Reset<'a, 'f>>, RestoreError> {
    let mut client = target.connect_to(fleet, primary)?;
    let Some(limit @ 1..) = client.info()?.counters.integer(MAXMEMORY) else { return Ok(None) };
    match client.command(&["CONFIG", "SET", MAXMEMORY, &limit.saturating_add(bytes).to_string()]) {
        Ok(_) => Ok(Some(Reset { fleet, target, primary, setting: MAXMEMORY, value: limit.to_string() })),
        Err(ClientError::Rejected(_)) => Ok(None),
        Err(error) => Err(primary.error(error)),
    }
}

/// Makes the primaries validate each payload, until it is dropped. By default, a server stores a malformed listpack, and
/// crashes at the first read of it. So do its replicas.
pub(crate) struct Validation<'a, 'f> {
    resets: Vec<Reset<'a, 'f>>,
    /// Why a primary does not validate.
    pub(crate) gap: Option<String>,
}

impl<'a, 'f> Validation<'a, 'f> {
    pub(crate) fn start(
        fleet: &'a Fleet<'f>,
        target: &'a Target,
        survey: &Survey,
    ) -> Result<Self, RestoreError> {
        let mut validation = Validation { resets: Vec::new(), gap: None };
        if target.release.versions.first < VALIDATES_SINCE {
            validation.gap = Some(format!("{} cannot validate values", target.release));
            return Ok(validation);
        }
        if !survey.has_structures {
            return Ok(validation);
        }
        for (primary, mut client) in target.primaries.iter().zip(target.connect(fleet)?) {
            match turn_on(&mut client) {
                Ok(None) => {}
                Ok(Some(before)) => {
                    // A restore that was killed has left its own value.
                    let value = if target.has_unfinished_restore {
                        primary.declared_validation.clone()
                    } else {
                        before
                    };
                    validation.resets.push(Reset {
                        fleet,
                        target,
                        primary,
                        setting: SANITIZE_DUMP_PAYLOAD,
                        value,
                    });
                }
                Err(ClientError::Rejected(_)) if primary.declared_validation != "no" => {}
                Err(ClientError::Rejected(reply)) => {
                    let name = &primary.name;
                    validation.gap =
                        Some(format!("{name} refuses to turn on `{SANITIZE_DUMP_PAYLOAD}` ({reply})"));
                }
                Err(error) => return Err(error.into()),
            }
        }
        Ok(validation)
    }
}

/// Returns the old value. `None` from Valkey 9.1.2 on, which always validates and no longer has the setting.
fn turn_on(client: &mut RedisClient) -> Result<Option<String>, ClientError> {
    let before = client.config_get(SANITIZE_DUMP_PAYLOAD)?.into_values().next();
    if before.is_some() {
        client.command(&["CONFIG", "SET", SANITIZE_DUMP_PAYLOAD, "yes"])?;
    }
    Ok(before)
}
