//! Caches merged profiles, so that deployments with the same target validate them only once.

use cachewright_diagnostic::Diagnostics;
use cachewright_servers::catalog::Target;

use super::config::{ConfigContext, ConfigLevel, MergedConfig, merge_config, names_deployment};
use crate::spec::ConfigTable;

#[derive(Debug, Default)]
pub(super) struct ProfileCache<'a> {
    // A list is enough: in large specs, many deployments share the same profiles and version.
    cached: Vec<CachedProfiles<'a>>,
}

#[derive(Debug)]
struct CachedProfiles<'a> {
    profiles: Vec<&'a ConfigTable>,
    target: Target,
    merged: MergedConfig,
}

impl CachedProfiles<'_> {
    /// Profiles are compared by address: each is one table of the spec.
    fn is_for(&self, profiles: &[&ConfigTable], target: &Target) -> bool {
        self.target == *target
            && self.profiles.len() == profiles.len()
            && self.profiles.iter().zip(profiles).all(|(cached, wanted)| std::ptr::eq(*cached, *wanted))
    }
}

impl<'a> ProfileCache<'a> {
    /// Merges profiles. Only results without findings are cached, because findings are repeated for every deployment
    /// that uses the profiles. Nor are those with the name of the deployment.
    pub(super) fn merge(
        &mut self,
        profiles: &[&'a ConfigTable],
        context: ConfigContext<'_>,
        diagnostics: &mut Diagnostics,
    ) -> MergedConfig {
        if let Some(cached) = self.cached.iter().find(|cached| cached.is_for(profiles, context.target)) {
            return cached.merged.clone();
        }
        let mut merged = MergedConfig::default();
        let mut new_findings = Diagnostics::default();
        for profile in profiles {
            merge_config(&mut merged, None, ConfigLevel::Profile, profile, context, &mut new_findings);
        }
        if new_findings.is_empty()
            && !profiles.iter().flat_map(|profile| &profile.entries).any(names_deployment)
        {
            self.cached.push(CachedProfiles {
                profiles: profiles.to_vec(),
                target: *context.target,
                merged: merged.clone(),
            });
        }
        diagnostics.append(new_findings);
        merged
    }
}

#[cfg(test)]
mod tests {
    use crate::Setting;
    use crate::testing::lower_spec;

    /// Deployments share the settings of a profile only if they are the same.
    #[test]
    fn only_equal_settings_are_shared() {
        let deployment = |name: &str, port: u16, version: &str, more: &str| {
            format!(
                "[redis.{name}]\nversion = \"{version}\"\ntopology = \"standalone\"\nhosts = [\"a\"]\n\
                 port = {port}\nprofiles = [\"p\"]\n{more}"
            )
        };
        let spec = format!(
            "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"10.0.0.1\" }}\n\
             [profiles.p.config]\nhz = 20\ntimeout = 30\n{}{}{}{}",
            deployment("a", 1, "7.2", ""),
            deployment("b", 2, "7.2", "config.hz = 50\n"),
            deployment("c", 3, "7.2", ""),
            deployment("d", 4, "7.0", "")
        );
        let model = lower_spec(&spec, &[]).model.unwrap();
        let setting = |index: usize, name: &str| -> &Setting {
            model.deployments[index].shared_settings.get(name).unwrap()
        };
        let shared = |first: usize, second: usize, name: &str| {
            std::ptr::eq(setting(first, name), setting(second, name))
        };
        assert!(shared(0, 1, "timeout") && shared(0, 2, "timeout") && shared(0, 2, "hz"));
        assert!(!shared(0, 3, "timeout"), "another version has its own settings");
        assert_ne!(setting(0, "hz").value, setting(1, "hz").value);
        assert_eq!(*setting(1, "hz").overridden, [setting(0, "hz").origin]);
    }
}
