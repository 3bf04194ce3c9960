//! Reads the parameters of a family, and their defaults, for `learn --aws`.

use cachewright_servers::catalog::managed::{Parameter, ParameterChange};
use serde_json::Value;

use crate::elasticache::{platform, service};
use crate::managed::major_and_minor;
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
    let items = defaults["Parameters"].as_array().into_iter().flatten();
    let parameters = items.filter_map(|item| parameter(item, &built_in)).collect();
    Ok(FamilyDefaults { platform: platform(), version, parameters })
}

/// Converts one item of the response. `built_in` has the parameters of its family in our table.
fn parameter(item: &Value, built_in: &[Parameter]) -> Option<Parameter> {
    let name = item["ParameterName"].as_str()?;
    // The response does not show what can only be set at creation.
    let is_set_once =
        built_in.iter().any(|known| known.name == name && known.change == ParameterChange::Creation);
    let change = if is_set_once {
        ParameterChange::Creation
    } else if item["IsModifiable"] == false {
        ParameterChange::Never
    } else if item["ChangeType"] == "immediate" {
        ParameterChange::Live
    } else {
        ParameterChange::Reboot
    };
    // The values of `rename-commands` are pairs of names.
    let allowed = if name == "rename-commands" { None } else { item["AllowedValues"].as_str() };
    Some(Parameter {
        name: name.to_owned(),
        default: Some(item["ParameterValue"].as_str().unwrap_or_default().to_owned()),
        allowed: allowed.map(str::to_owned),
        change,
        since: item["MinimumEngineVersion"].as_str().map(major_and_minor),
        ..Parameter::default()
    })
}
