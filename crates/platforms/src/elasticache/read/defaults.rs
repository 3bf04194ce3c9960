//! Reads the parameters of a family, and their defaults, for `learn --aws`.

use cachewright_servers::catalog::managed::{Parameter, ParameterChange};
use serde_json::Value;

use crate::elasticache::{platform, service};
use crate::{FamilyDefaults, FamilyError};

/// Reads the output of `describe-engine-default-parameters`. `None` for any other text.
pub(crate) fn engine_defaults(
    text: &str,
    family: Option<&str>,
) -> Option<Result<FamilyDefaults, FamilyError>> {
    let response: Value = serde_json::from_str(text).ok()?;
    let defaults = &response["EngineDefaults"];
    defaults["Parameters"].is_array().then(|| family_defaults(defaults, family))
}

fn family_defaults(defaults: &Value, family: Option<&str>) -> Result<FamilyDefaults, FamilyError> {
    let family = family.or(defaults["CacheParameterGroupFamily"].as_str()).ok_or(FamilyError::Missing)?;
    let version = service().versions.iter().rfind(|version| version.family == family);
    let version = version.ok_or_else(|| FamilyError::Unsupported(family.to_owned()))?;
    let built_in = service().family(family);
    let parameter = |item: &Value| {
        let name = item["ParameterName"].as_str()?;
        // The response does not show what can only be set at creation.
        let is_set_once =
            built_in.iter().any(|known| known.name == name && known.change == ParameterChange::Creation);
        // The values of `rename-commands` are pairs of names.
        let allowed = if name == "rename-commands" { None } else { item["AllowedValues"].as_str() };
        Some(Parameter {
            name: name.to_owned(),
            default: Some(item["ParameterValue"].as_str().unwrap_or_default().to_owned()),
            allowed: allowed.map(str::to_owned),
            change: match item["ChangeType"].as_str() {
                _ if is_set_once => ParameterChange::Creation,
                _ if item["IsModifiable"] == false => ParameterChange::Never,
                Some("immediate") => ParameterChange::Live,
                _ => ParameterChange::Reboot,
            },
            since: item["MinimumEngineVersion"]
                .as_str()
                .map(|since| since.split('.').take(2).collect::<Vec<_>>().join(".")),
            ..Parameter::default()
        })
    };
    let parameters = defaults["Parameters"].as_array().into_iter().flatten().filter_map(parameter).collect();
    Ok(FamilyDefaults { platform: platform(), version, parameters })
}
