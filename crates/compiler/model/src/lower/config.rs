//! Turns `config` tables into settings: profiles in order, then the deployment, then the node. Later ones override,
//! `unset` removes, and each setting remembers what it overrode.
//!
//! A table may itself be merged from several *layers*, the files of a spec. That has happened before it gets here.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cachewright_diagnostic::{Diagnostic, Diagnostics, Owner, Sources, Span, Spanned, Syntax, builtin};
use cachewright_servers::catalog::Target;
use cachewright_servers::catalog::sentinel::SentinelScope;
use cachewright_servers::names::REQUIREPASS;

use super::per_node::needs_node;
use super::resolve::{self, ResolvedName};
use super::setting::{self, ParsedEntry, RawSetting};
use crate::spec::variables::{DEPLOYMENT, fill_in};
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
    /// The settings that wait for a node. They are not in `settings`.
    pub(super) per_node: BTreeMap<String, Arc<PerNodeSetting>>,
}

/// A setting that [`super::per_node::fill`] parses for each node.
#[derive(Debug)]
pub(super) struct PerNodeSetting {
    pub entry: ConfigEntry,
    pub resolved: ResolvedName,
    pub level: ConfigLevel,
    /// See [`Setting::overridden`].
    pub overridden: Box<[Origin]>,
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
        let overridden = self.origins_before(parent, level, overridden_spans, resolved.name());
        self.insert(level, raw, overridden, resolved, parsed);
    }

    /// Where a setting was set before, highest precedence first: lower layers of the same table, then earlier tables.
    fn origins_before(
        &self,
        parent: Option<&Settings>,
        level: ConfigLevel,
        overridden_spans: &[Span],
        name: &str,
    ) -> Box<[Origin]> {
        let mut origins: Vec<Origin> =
            overridden_spans.iter().rev().map(|span| level.origin(*span)).collect();
        if let Some(previous) = self.per_node.get(name) {
            origins.push(previous.level.origin(previous.entry.name.span));
            origins.extend(&previous.overridden);
        } else if let Some(previous) = self.settings.get(name).or_else(|| parent?.get(name)) {
            origins.extend(previous.origins());
        }
        origins.into()
    }

    /// Parses an entry of a spec, and adds it.
    pub(super) fn add_entry(
        &mut self,
        level: ConfigLevel,
        entry: &ConfigEntry,
        resolved: &ResolvedName,
        overridden: Box<[Origin]>,
        context: ConfigContext<'_>,
        diagnostics: &mut Diagnostics,
    ) {
        let (line_spans, texts) = setting::items_and_texts(entry);
        let raw = RawSetting {
            name: &entry.name,
            span: entry.value.span,
            line_spans: &line_spans,
            texts: &texts,
            context,
        };
        let parsed = setting::parse_entry(entry, &raw, resolved, diagnostics);
        self.insert(level, &raw, overridden, resolved, parsed);
    }

    pub(super) fn mark_invalid(&mut self, name: String, span: Span) {
        self.settings.record_dropped(&name, span);
        self.invalid_settings.insert(name);
    }

    /// The start of a node's own settings: those that wait for it.
    pub(super) fn for_node(&self) -> MergedConfig {
        MergedConfig { per_node: self.per_node.clone(), ..MergedConfig::default() }
    }

    fn insert(
        &mut self,
        level: ConfigLevel,
        raw: &RawSetting<'_>,
        overridden: Box<[Origin]>,
        resolved: &ResolvedName,
        parsed: Option<ParsedEntry>,
    ) {
        let name = resolved.name().to_owned();
        self.per_node.remove(&name);
        let Some(parsed) = parsed else { return self.mark_invalid(name, raw.span) };
        self.settings.remove(&name);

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
        let removed = merged.settings.remove(name).is_some() || merged.per_node.remove(name).is_some();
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
                merged.mark_invalid(name, entry.name.span);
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
        let overridden = merged.origins_before(parent, level, &entry.overridden_spans, resolved.name());
        let entry = with_deployment(entry, context);
        // All sentinels have the same settings for a primary.
        let has_nodes = !matches!(context.scope, ConfigScope::Sentinel(_, SentinelScope::Primary));
        if has_nodes && needs_node(resolved.name(), &entry) {
            let name = resolved.name().to_owned();
            merged.settings.remove(&name);
            merged.forced_settings.retain(|other| *other != name);
            let setting = PerNodeSetting { entry: entry.into_owned(), resolved, level, overridden };
            merged.per_node.insert(name, Arc::new(setting));
        } else {
            merged.add_entry(level, &entry, &resolved, overridden, context, diagnostics);
        }
    }
}

/// Whether an entry has `${deployment}`. Only those of profiles still do.
pub(super) fn names_deployment(entry: &ConfigEntry) -> bool {
    entry.value.has_text(|text| text.contains(DEPLOYMENT))
}

fn with_deployment<'e>(entry: &'e ConfigEntry, context: ConfigContext<'_>) -> Cow<'e, ConfigEntry> {
    let mut entry = Cow::Borrowed(entry);
    if names_deployment(&entry) {
        fill_in(&mut entry.to_mut().value, DEPLOYMENT, context.owner.name());
    }
    entry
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
