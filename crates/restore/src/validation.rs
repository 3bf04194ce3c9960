//! Makes the primaries validate each payload, for as long as they get any.
//!
//! By default, a server stores a malformed listpack, and crashes at the first read of it. So do its replicas.

use cachewright_apply::Fleet;
use cachewright_live::ClientError;
use cachewright_live::redis::RedisClient;
use cachewright_servers::catalog::Version;
use cachewright_servers::names::SANITIZE_DUMP_PAYLOAD;

use crate::RestoreError;
use crate::survey::Survey;
use crate::target::Target;

/// Older servers exit on a payload that they cannot load.
pub(crate) const VALIDATES_SINCE: Version = Version::new(6, 2, 0);

/// Dropping it sets `sanitize-dump-payload` back.
pub(crate) struct Validation<'a, 'f> {
    fleet: &'a Fleet<'f>,
    target: &'a Target,
    /// The name of each changed primary, and the value to go back to.
    changed: Vec<(&'a str, String)>,
    /// Why a primary does not validate.
    pub(crate) gap: Option<String>,
}

impl<'a, 'f> Validation<'a, 'f> {
    pub(crate) fn start(
        fleet: &'a Fleet<'f>,
        target: &'a Target,
        survey: &Survey,
    ) -> Result<Self, RestoreError> {
        let mut validation = Validation { fleet, target, changed: Vec::new(), gap: None };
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
                // A restore that was killed has left its own value.
                Ok(Some(_)) if target.has_unfinished_restore => {
                    validation.changed.push((&primary.name, primary.declared_validation.clone()));
                }
                Ok(Some(before)) => validation.changed.push((&primary.name, before)),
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

impl Drop for Validation<'_, '_> {
    fn drop(&mut self) {
        for (name, value) in &self.changed {
            // A server that keeps validating is only a little slower, and `drift` shows it.
            if let Ok(mut client) = self.fleet.connect(&self.target.deployment, name) {
                let _ = client.command(&["CONFIG", "SET", SANITIZE_DUMP_PAYLOAD, value]);
            }
        }
    }
}
