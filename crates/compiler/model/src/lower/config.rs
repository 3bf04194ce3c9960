//! Turns `config` tables into settings: profiles in order, then the deployment, then the node. Later ones override,
//! `unset` removes, and each setting remembers what it overrode.
//!
//! A table may itself be merged from several *layers*, the files of a spec. That has happened before it gets here.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_diagnostic::{Diagnostic, Diagnostics, Owner, Sources, Span, Spanned, Syntax, builtin};
use cachewright_servers::catalog::Target;
use cachewright_servers::catalog::sentinel::SentinelScope;
use cachewright_servers::names::REQUIREPASS;

use super::resolve::{self, ResolvedName};
use super::setting::{self, ParsedEntry, RawSetting};
use crate::spec::{ConfigEntry, ConfigTable, SecretRef};
use crate::{Doubt, Doubts, Origin, Setting, SettingKey, Settings};

/// Which `config` table a setting comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConfigLevel {
    Profile,
    Deployment,
    Node,
    /// The own files or flags of a server that has no spec.
    File,
}

impl ConfigLevel {
    pub(super) fn origin(self, span: Span) -> Origin {
        match self {
            ConfigLevel::Profile => Origin::Profile(span),
            ConfigLevel::Deployment => Origin::Deployment(span),
            ConfigLevel::Node => Origin::Node(span),
            ConfigLevel::File => Origin::Written(Some(span)),
        }
    }
}

/// The kind of settings in a `config` table.
#[derive(Debug, Clone, Copy)]
pub enum ConfigScope<'a> {
    /// Directives of redis.conf.
    Server,
    /// `sentinel` directives of one scope, for the named sentinel set.
    Sentinel(&'a str, SentinelScope),
    /// Options of memcached.
    Memcached,
}

/// The deployment and target version that a `config` table is validated against.
#[derive(Debug, Clone, Copy)]
pub struct ConfigContext<'a> {
    pub owner: Owner<&'a str>,
    pub target: &'a Target,
    pub version_span: Span,
    pub sources: &'a Sources,
    pub scope: ConfigScope<'a>,
}

impl ConfigContext<'_> {
    /// The key of a setting in this scope, without the name of a primary.
    pub(super) fn key(&self, name: &str) -> SettingKey {
        match self.scope {
            ConfigScope::Sentinel(..) => SettingKey::sentinel(self.target, name, None),
            ConfigScope::Server | ConfigScope::Memcached => SettingKey::setting(self.target, name),
        }
    }

    /// False for the configuration of an existing server, whose messages must not mention keys of a spec.
    pub(super) fn uses_spec_syntax(&self) -> bool {
        self.sources.syntax(Some(self.version_span)) == Syntax::Spec
    }

    /// How to get a feature that the build lacks. `declaration` is its line in a spec.
    pub(super) fn feature_help(&self, declaration: &str) -> String {
        if self.uses_spec_syntax() {
            format!("set `{declaration}` if the build has it")
        } else {
            "use a build or load a module that has it".to_owned()
        }
    }

    /// The product that reads the settings, for messages.
    pub(super) fn product(&self) -> &'static str {
        match self.scope {
            ConfigScope::Sentinel(..) => "Sentinel",
            ConfigScope::Server | ConfigScope::Memcached => self.target.engine.title(),
        }
    }

    /// The product's term for a setting.
    pub(super) fn setting_noun(&self) -> &'static str {
        match self.scope {
            ConfigScope::Server => "directive",
            ConfigScope::Sentinel(..) => "setting",
            ConfigScope::Memcached => "option",
        }
    }

    /// The diagnostic label for `version_span`.
    pub(super) fn version_label(&self) -> &'static str {
        match self.scope {
            ConfigScope::Sentinel(..) => "the version of the sentinels is set here",
            ConfigScope::Server | ConfigScope::Memcached => "the version is set here",
        }
    }
}

/// The result of merging one or more `config` tables.
#[derive(Debug, Clone, Default)]
pub struct MergedConfig {
    pub settings: Settings,
    /// Names set with `{ override = … }`, which take precedence over derived values.
    pub(super) forced_settings: Vec<String>,
    /// Names with invalid values.
    pub invalid_settings: BTreeSet<String>,
    /// Settings whose value memcached or Sentinel misinterprets. They are still checked for conflicts with other options.
    pub misread_options: BTreeMap<String, Span>,
}

impl MergedConfig {
    /// Adds a setting, or marks it as invalid if `parsed` is `None`. `overridden_spans` are the places that set it before, oldest
    /// first. For a setting of a node, `parent` has the settings of its deployment.
    pub fn add(
        &mut self,
        parent: Option<&Settings>,
        level: ConfigLevel,
        raw: &RawSetting<'_>,
        overridden_spans: &[Span],
        resolved: &ResolvedName,
        parsed: Option<ParsedEntry>,
    ) {
        let name = resolved.name().to_owned();
        let Some(parsed) = parsed else {
            self.settings.record_dropped(&name, raw.span);
            self.invalid_settings.insert(name);
            return;
        };
        let removed = self.settings.remove(&name);
        let previous = removed.as_deref().or_else(|| parent.and_then(|parent| parent.get(&name)));
        // Highest precedence first: lower layers of the same table, then earlier tables.
        let layers = overridden_spans.iter().rev().map(|span| level.origin(*span));
        let overridden = layers.chain(previous.into_iter().flat_map(Setting::origins)).collect();

        // A value that was reported as probably unintended is kept, but rules must not draw conclusions from it.
        if parsed.is_suspect {
            self.invalid_settings.insert(name.clone());
        }
        // The new value also replaces the marks of the previous one.
        self.forced_settings.retain(|other| *other != name);
        if parsed.is_override {
            self.forced_settings.push(name.clone());
        }
        self.misread_options.remove(&name);
        self.misread_options.extend(parsed.misread_span.map(|span| (name.clone(), span)));

        // A memcached flag set to `false` is left off the command line.
        if parsed.words.as_ref().is_some_and(Vec::is_empty) {
            return;
        }
        let key = raw.context.key(&name);
        let origin = level.origin(raw.name.span);
        let setting = match parsed.words {
            Some(words) => Setting::from_words(&key, raw.context.target, words, origin),
            None => Setting::new(&key, raw.context.target, parsed.value, origin),
        };
        self.settings.set(Setting {
            name,
            directive: resolved.directive(),
            value_span: Some(raw.span),
            line_spans: raw.line_spans.into(),
            overridden,
            ..setting
        });
    }

    /// The settings that rules must not draw conclusions from.
    pub fn doubts(&self) -> Doubts {
        let mut doubts = Doubts::default();
        doubts.add_each(self.invalid_settings.iter().cloned(), Doubt::Invalid);
        doubts.add_each(self.misread_options.keys().cloned(), Doubt::Misread);
        doubts
    }

    pub fn requirepass(&self) -> Option<Spanned<SecretRef>> {
        let setting = self.settings.get(REQUIREPASS)?;
        Some(Spanned::new(setting.secret()?.clone(), setting.value_span?))
    }
}

/// Merges a `config` table into `merged`: first its `unset` list, then its entries. For the table of a node, `parent` has
/// the settings of its deployment.
pub(super) fn merge_config(
    merged: &mut MergedConfig,
    parent: Option<&Settings>,
    level: ConfigLevel,
    config: &ConfigTable,
    context: ConfigContext<'_>,
    diagnostics: &mut Diagnostics,
) {
    for unset in &config.unset {
        let known = resolve::canonical_name(&unset.name, context);
        let name = known.unwrap_or(&unset.name);
        let removed = merged.settings.remove(name).is_some();
        let inherited = parent.is_some_and(|parent| parent.get(name).is_some());
        // `removed_entry` means that it already took effect when the layers were merged.
        if !removed && !inherited && !unset.removed_entry {
            let title = format!("`unset` removes `{}`, but nothing sets it", unset.name.value);
            let diagnostic = Diagnostic::new(builtin::UNSET_WITHOUT_EFFECT, unset.name.span, title)
                .help("remove the name, or correct its spelling")
                .owned_by(context.owner);
            // An unknown name may be a typo, and removing it would hide the mistake.
            let is_known = known.is_some();
            diagnostics.push(if is_known { diagnostic.fix_by_removing(unset.name.span) } else { diagnostic });
        }
    }

    let mut seen: BTreeMap<String, &ConfigEntry> = BTreeMap::new();
    for entry in &config.entries {
        let resolved = match resolve::resolve(&entry.name, context, diagnostics) {
            Ok(resolved) => resolved,
            Err(name) => {
                merged.settings.record_dropped(&name, entry.name.span);
                merged.invalid_settings.insert(name);
                continue;
            }
        };
        if let Some(other) = seen.insert(resolved.name().to_owned(), entry) {
            // Two names of one directive are set. Drop the lint findings at both: their advice to rename the old name
            // would lead to a duplicate key.
            let both = [Some(entry.name.span), Some(other.name.span)];
            diagnostics
                .retain_mut(|diagnostic| !diagnostic.rule.is_lint() || !both.contains(&diagnostic.span()));
            diagnostics.push(alias_conflict(entry, other, context));
            merged.invalid_settings.insert(resolved.name().to_owned());
            continue;
        }
        let (line_spans, texts) = setting::items_and_texts(entry);
        let raw = RawSetting {
            name: &entry.name,
            span: entry.value.span,
            line_spans: &line_spans,
            texts: &texts,
            context,
        };
        let parsed = setting::parse_entry(entry, &raw, &resolved, diagnostics);
        merged.add(parent, level, &raw, &entry.overridden_spans, &resolved, parsed);
    }
}

/// The error for a table that sets one directive under two of its names.
fn alias_conflict(entry: &ConfigEntry, other: &ConfigEntry, context: ConfigContext<'_>) -> Diagnostic {
    let title = format!("`{}` and `{}` are the same directive", other.name.value, entry.name.value);
    let canonical = resolve::canonical_name(&entry.name, context).unwrap_or(&entry.name);
    let diagnostic = Diagnostic::new(builtin::CONFLICTING_ALIASES, entry.name.span, title)
        .related(other.name.span, "also set here")
        .help(format!("keep one of them, preferably `{canonical}`"))
        .note("in a file, the last line would win, but a table has no order")
        .owned_by(context.owner);
    // Only the user can choose between different values.
    if entry.value.value != other.value.value {
        return diagnostic;
    }
    match [entry, other].into_iter().find(|candidate| candidate.name.value != canonical) {
        Some(redundant) => diagnostic.fix_by_removing(redundant.name.span),
        None => diagnostic,
    }
}
