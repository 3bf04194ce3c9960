//! Learns which settings a server has, their defaults, and which values they accept.
//!
//! The *catalog* is what cachewright already knows: a [`Directive`] for each setting, with [`DirectiveFacts`] for each
//! range of versions. Learning first compares the names that the server has with the catalog, and then probes the values
//! of each setting. Every comparison is counted in a report. Only the differences are returned, as [`FactChanges`]: for
//! each setting, the fields of its catalog entry that change, or `None` if the server lacks it. The field `shown` says
//! how `CONFIG GET` shows a setting, and `runtime` whether `CONFIG SET` can change it.

use std::collections::BTreeMap;
use std::path::Path;

use cachewright_live::ClientError;
use cachewright_live::redis::RedisClient;
use cachewright_model::spec::secrets::may_hold_secret;
use cachewright_servers::catalog::{
    ConfigGetVisibility, Directive, DirectiveFacts, Engine, FactChanges, FactTable, MissingFeatureBehavior,
    SpecialSyntax, Target, ValueKind, Version, directives,
};
use cachewright_servers::names::TLS_PORT;
use serde_json::json;

use crate::config_set::{ConfigSetProbe, ProbeResult};
use crate::report::{Aspect, CatalogComparison};
use crate::values::ValueDomain;
use crate::{config_file, config_info};

pub(crate) struct SettingsLearner<'a> {
    pub(crate) server: &'a mut RedisClient,
    pub(crate) target: Target,
    pub(crate) report: &'a mut CatalogComparison,
}

/// The visibility and current value of each setting, by name.
type ReportedSettings = BTreeMap<String, (ConfigGetVisibility, String)>;

/// What a comparison of the setting names with the catalog finds.
#[derive(Default)]
struct NameComparison {
    /// The changes that follow from the names alone.
    changes: FactChanges,
    /// The settings whose values can be probed.
    settings: Vec<ProbedSetting>,
}

/// Which names the server was asked about.
#[derive(Clone, Copy, PartialEq, Eq)]
enum NameCoverage {
    /// Only those that `CONFIG GET` shows.
    ConfigGet,
    /// Also those that are only accepted in a configuration file.
    ConfigGetAndFile,
}

struct ProbedSetting {
    name: String,
    value: String,
    /// Its catalog entry; `None` for a new setting.
    catalog_entry: Option<(&'static Directive, &'static DirectiveFacts)>,
    /// The fields that differ from the catalog.
    fields: FactTable,
}

impl SettingsLearner<'_> {
    /// Probes every setting with `CONFIG SET` or a configuration file. The `overridden` settings were set at startup,
    /// so their values are not defaults.
    pub(crate) fn learn(mut self, binary: &Path, overridden: &[&str]) -> Result<FactChanges, ClientError> {
        let mut names = self.query_settings()?;
        // Some versions accept any name in a file, because a module may define it.
        let rejects_unknown_names =
            config_file::probe(binary, "no-such-setting", "x")? == ProbeResult::Unknown;
        let coverage = if rejects_unknown_names {
            self.add_file_only_names(&mut names, binary)?;
            NameCoverage::ConfigGetAndFile
        } else {
            NameCoverage::ConfigGet
        };

        let NameComparison { mut changes, settings } = self.compare_names(names, coverage);
        for mut setting in settings {
            self.probe_values(&mut setting, binary, overridden)?;
            setting.record(&mut changes);
        }
        Ok(changes)
    }

    /// Learns which settings exist, without probing their values.
    pub(crate) fn learn_read_only(mut self) -> Result<FactChanges, ClientError> {
        let names = self.query_settings()?;
        let NameComparison { mut changes, settings } = self.compare_names(names, NameCoverage::ConfigGet);
        let mut described = config_info::query(self.server)?;
        for mut setting in settings {
            if setting.catalog_entry.is_none() {
                setting.fields.extend(described.remove(&setting.name).unwrap_or_else(undescribed_setting));
            }
            setting.record(&mut changes);
        }
        Ok(changes)
    }

    /// Queries `CONFIG GET *`, then asks for known hidden settings by name.
    fn query_settings(&mut self) -> Result<ReportedSettings, ClientError> {
        let listed = self.server.config_get("*")?.into_iter();
        let mut names: ReportedSettings =
            listed.map(|(name, value)| (name, (ConfigGetVisibility::Listed, value))).collect();
        // Before 7.0, no setting is hidden, and CONFIG GET takes only one name.
        if self.target.versions.first >= Version::new(7, 0, 0) {
            let spellings = self.all_names_and_aliases();
            let hidden = spellings.keys().copied().filter(|name| !names.contains_key(*name));
            let command: Vec<&str> = ["CONFIG", "GET"].into_iter().chain(hidden).collect();
            let hidden = self.server.query_map(&command)?.into_iter();
            names.extend(hidden.map(|(name, value)| (name, (ConfigGetVisibility::ByExactName, value))));
        }
        Ok(names)
    }

    /// `CONFIG GET` does not show every setting, so this tries the other known names in a configuration file.
    fn add_file_only_names(&self, names: &mut ReportedSettings, binary: &Path) -> Result<(), ClientError> {
        for (name, facts) in self.all_names_and_aliases() {
            // A name with a dot is always accepted at first, because a module may define it.
            if names.contains_key(name) || is_statement(facts) || name.contains('.') {
                continue;
            }
            let takes_two_args = matches!(facts.kind, ValueKind::Special(SpecialSyntax::Replicaof { .. }));
            let value = if takes_two_args { "no one" } else { "x" };
            if config_file::probe(binary, name, value)? != ProbeResult::Unknown {
                names.insert(name.to_owned(), (ConfigGetVisibility::Never, String::new()));
            }
        }
        Ok(())
    }

    /// All directive names and aliases, across all versions.
    fn all_names_and_aliases(&self) -> BTreeMap<&'static str, &'static DirectiveFacts> {
        directives(self.target).iter().copied().flat_map(names_and_aliases).collect()
    }

    /// Compares the names that the server has with the catalog.
    fn compare_names(&mut self, mut names: ReportedSettings, coverage: NameCoverage) -> NameComparison {
        let mut comparison = NameComparison::default();
        // Each directive takes its names out of `names`.
        for &directive in directives(self.target) {
            match directive.at(self.target.versions.first) {
                None => self.compare_absent_directive(directive, &mut names),
                Some(facts) if self.can_compare(facts, coverage) => {
                    self.compare_directive(directive, facts, coverage, &mut names, &mut comparison);
                }
                Some(_) => {}
            }
        }

        // The remaining names are new.
        for (name, (shown, value)) in names {
            self.report.record_if_different(Aspect::Names, &name, None, Some(shown));
            if shown == ConfigGetVisibility::Never {
                comparison.changes.insert(name, Some(ignored_setting()));
                continue;
            }
            let mut fields = FactTable::new();
            if shown != ConfigGetVisibility::Listed {
                fields.insert("shown".to_owned(), json!(shown));
            }
            if may_hold_secret(&name) {
                fields.insert("secret".to_owned(), true.into());
            }
            comparison.settings.push(ProbedSetting { name, value, catalog_entry: None, fields });
        }
        comparison
    }

    /// Whether the names that were asked for show if this server has the directive.
    fn can_compare(&self, facts: &DirectiveFacts, coverage: NameCoverage) -> bool {
        let lacks_feature = facts.needs.is_some_and(|feature| !self.target.build.has(feature));
        if lacks_feature && facts.without_feature == MissingFeatureBehavior::Unknown {
            return false;
        }
        match facts.shown {
            ConfigGetVisibility::SpecialBuilds => false,
            ConfigGetVisibility::Never => coverage == NameCoverage::ConfigGetAndFile && !is_statement(facts),
            _ => true,
        }
    }

    /// Handles a directive that this version does not have, according to the catalog. If the server has it anyway, the name
    /// stays in `names` and counts as new, unless the directive is known to be backported.
    fn compare_absent_directive(&mut self, directive: &'static Directive, names: &mut ReportedSettings) {
        for name in names_and_aliases(directive).into_keys() {
            if directive.backported {
                names.remove(name);
            } else if !names.contains_key(name) {
                // The catalog and the server agree, so this only counts the comparison.
                self.report.record_if_different(Aspect::Names, name, None::<ConfigGetVisibility>, None);
            }
        }
    }

    /// Compares the name, aliases and visibility of a directive that this version should have.
    fn compare_directive(
        &mut self,
        directive: &'static Directive,
        facts: &'static DirectiveFacts,
        coverage: NameCoverage,
        names: &mut ReportedSettings,
        comparison: &mut NameComparison,
    ) {
        // The name to look for: some versions only list a directive under an alias.
        let (name, expected_shown) = match facts.shown {
            ConfigGetVisibility::ByAlias => (facts.aliases[0], ConfigGetVisibility::Listed),
            shown => (facts.name, shown),
        };
        let found = names.remove(name);

        // If `CONFIG GET` shows only one alias and no file was probed, assume that the other names exist too.
        let assumes_aliases =
            facts.shown == ConfigGetVisibility::ByAlias && coverage == NameCoverage::ConfigGet;
        let mut aliases = Vec::new();
        let mut aliases_differ = false;
        for alias in names_and_aliases(directive).into_keys().filter(|alias| *alias != name) {
            let exists = names.remove(alias).is_some() || assumes_aliases;
            if exists {
                aliases.push(alias);
            }
            aliases_differ |=
                self.report.record_if_different(Aspect::Names, alias, facts.has_name(alias), exists);
        }
        let mut fields = FactTable::new();
        if aliases_differ {
            fields.insert("aliases".to_owned(), json!(aliases));
        }

        let found_shown = found.as_ref().map(|(shown, _)| *shown);
        let differs = self.report.record_if_different(Aspect::Names, name, Some(expected_shown), found_shown);
        match found {
            // The server reports a value, so the setting can be probed.
            Some((shown, value)) if shown != ConfigGetVisibility::Never => {
                if differs {
                    fields.insert("shown".to_owned(), json!(shown));
                }
                let catalog_entry = Some((directive, facts));
                comparison.settings.push(ProbedSetting {
                    name: name.to_owned(),
                    value,
                    catalog_entry,
                    fields,
                });
            }
            // The setting was removed, or is only accepted in files.
            found if differs => {
                comparison.changes.insert(facts.name.to_owned(), found.map(|_| ignored_setting()));
            }
            // It is only accepted in files, as the catalog says.
            _ => {}
        }
    }

    /// Learns a setting's mutability, valid values and default.
    fn probe_values(
        &mut self,
        setting: &mut ProbedSetting,
        binary: &Path,
        overridden: &[&str],
    ) -> Result<(), ClientError> {
        let ProbedSetting { name, value, catalog_entry: known, fields } = setting;
        let facts = known.map(|(_, facts)| facts);
        if name == TLS_PORT && tls_port_probe_crashes(&self.target) {
            return Ok(());
        }
        // Mutability: try to set the value that it already has.
        let mut config_set = ConfigSetProbe::new(self.server, self.target.versions.first);
        let (runtime, protected) = match config_set.probe(name, value)? {
            // The server only validates values of mutable settings.
            ProbeResult::Accepted | ProbeResult::Rejected(_) => (true, false),
            ProbeResult::Protected => (false, true),
            ProbeResult::Immutable | ProbeResult::Unknown => (false, false),
        };
        // A new setting is expected to be mutable and unprotected.
        let expected_protected = facts.is_some_and(|facts| facts.protected);
        let expected_runtime = facts.is_none_or(|facts| facts.runtime && !facts.protected);
        let expected = (expected_runtime, expected_protected);
        if self.report.record_if_different(Aspect::Runtime, name, expected, (runtime, protected)) {
            fields.insert("runtime".to_owned(), runtime.into());
            if protected != expected_protected {
                fields.insert("protected".to_owned(), protected.into());
            }
        }

        // Valid values. Known strings and special values are skipped, because error messages do not reveal their grammar.
        let expected = facts.and_then(|facts| ValueDomain::from_kind(facts.kind));
        if facts.is_none() || expected.is_some() {
            let actual = ValueDomain::infer(expected.as_ref(), |value| {
                // Use a file where CONFIG SET would skip validation or apply the value.
                if runtime && config_set.is_atomic {
                    config_set.probe(name, value)
                } else {
                    config_file::probe(binary, name, value)
                }
            })?;
            if self.report.record_if_different(actual.aspect(), name, expected.as_ref(), Some(&actual)) {
                fields.insert("kind".to_owned(), actual.to_kind_field(facts));
            }
        }

        // The default: it is the current value, unless that depends on the host or was set at startup.
        let is_overridden = overridden
            .iter()
            .any(|overridden| facts.map_or(overridden == name, |facts| facts.has_name(overridden)));
        let has_default = known
            .is_none_or(|(directive, facts)| directive.default_varies.is_none() && facts.default.is_some());
        let expected = facts.and_then(|facts| facts.default);
        if has_default
            && !is_overridden
            && self.report.record_if_different(Aspect::Defaults, name, expected, Some(value))
        {
            fields.insert("default".to_owned(), value.as_str().into());
        }
        Ok(())
    }
}

impl ProbedSetting {
    /// Adds it to the changes if it is new or differs.
    fn record(self, changes: &mut FactChanges) {
        let ProbedSetting { name, catalog_entry: known, fields, .. } = self;
        if known.is_none() || !fields.is_empty() {
            changes.insert(known.map_or(name, |(_, facts)| facts.name.to_owned()), Some(fields));
        }
    }
}

/// Maps each name and alias of a directive to the newest revision that uses it.
fn names_and_aliases(directive: &'static Directive) -> BTreeMap<&'static str, &'static DirectiveFacts> {
    let names = |facts: &'static DirectiveFacts| facts.names().map(move |name| (name, facts));
    directive.revisions.iter().flat_map(names).collect()
}

/// Whether the directive is a statement (`include`, `user`) and not a setting. These are the same in all versions.
fn is_statement(facts: &DirectiveFacts) -> bool {
    facts.shown == ConfigGetVisibility::Never && matches!(facts.kind, ValueKind::Special(_))
}

/// The fields for an obsolete setting: files may still contain it, but `CONFIG GET` never shows it.
fn ignored_setting() -> FactTable {
    FactTable::from_iter([
        ("kind".to_owned(), json!("ignored")),
        ("runtime".to_owned(), json!(false)),
        ("shown".to_owned(), json!(ConfigGetVisibility::Never)),
    ])
}

/// The fields for a new setting of which only the name is known.
fn undescribed_setting() -> FactTable {
    FactTable::from_iter([
        ("about".to_owned(), json!("Learned from a running server: which values it takes is not known")),
        ("kind".to_owned(), json!({ "text": {} })),
        // Assume that it cannot be changed at runtime: the server may reject it.
        ("runtime".to_owned(), json!(false)),
    ])
}

/// Whether a failed CONFIG SET with `tls-port` may crash the server: Redis 8.2.3 and 8.6.2 without TLS do.
fn tls_port_probe_crashes(target: &Target) -> bool {
    let affected = Version::new(8, 2, 0)..Version::new(8, 10, 0);
    target.engine == Engine::Redis && affected.contains(&target.versions.first)
}
