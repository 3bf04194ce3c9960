//! What a setting may be if the input does not set it, and does not show everything that decides its default.

use cachewright_servers::catalog::{Version, VersionRange, supported_minors};

use super::{ConfigValue, ServerConfig, SettingKey};
use crate::Origin;

/// What is assumed to give a default to the settings that an input does not set.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Assumed {
    /// The whole input was read, and it states the version.
    #[default]
    Nothing,
    /// The version. The server may run any other of its engine.
    Version,
    /// That a part of the input which could not be read sets nothing.
    UnreadPartIsEmpty,
}

/// The values that a setting may have. A claim about the setting must hold for each.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Candidates {
    /// Only the one in the configuration: it was read, or it is the default of every possible version.
    One,
    /// Each default, with the first version that has it, from old to new. It is `Unsupported` before the setting existed.
    ByVersion(Vec<(Version, ConfigValue)>),
    Any,
}

impl ServerConfig {
    pub fn candidates(&self, key: &SettingKey) -> Candidates {
        let is_set = || self.get(key).origin != Origin::Default;
        match self.assumed {
            Assumed::Nothing => Candidates::One,
            _ if is_set() => Candidates::One,
            Assumed::UnreadPartIsEmpty => Candidates::Any,
            Assumed::Version => self.defaults_by_version(key),
        }
    }

    /// Whether a directive or option certainly has the value that [`Self::in_effect`] gives it.
    pub fn is_certain(&self, name: &str) -> bool {
        self.candidates(&SettingKey::setting(&self.target, name)) == Candidates::One
    }

    fn defaults_by_version(&self, key: &SettingKey) -> Candidates {
        let written: Vec<SettingKey> = self.entries().map(|(key, _)| key).collect();
        let mut defaults = Vec::new();
        for minor in supported_minors(self.target.engine) {
            let mut config = self.clone();
            config.target.versions = VersionRange::exactly(minor.range.last);
            let config = config.on_last_version();
            // The server does not run a version that refuses one of its settings.
            let is_refused = |key: &SettingKey| {
                key.is_known(&self.target) && config.get(key).value == ConfigValue::Unsupported
            };
            if !written.iter().any(is_refused) {
                defaults.push((minor.range.first, config.get(key).value));
            }
        }
        defaults.dedup_by(|later, earlier| later.1 == earlier.1);
        if defaults.len() > 1 { Candidates::ByVersion(defaults) } else { Candidates::One }
    }
}
