//! Reads the configuration of a server that has no spec, such as a redis.conf or the flags of a container.
//!
//! Values go through the same parsers as those of a spec, but nothing is derived: the server has exactly the settings and
//! users that it is given. The reader groups the lines by setting, decides which of them take effect ([`Repeat`]), and parses
//! those into a [`Setting`]. [`ReadLines`] says for each line whether it decides a setting or was skipped, and why.

use std::collections::BTreeMap;
use std::sync::Arc;

use cachewright_diagnostic::{Diagnostics, Owner, SourceId, Sources, Span, Spanned};
use cachewright_model::setting_parser::{
    ConfigContext, ConfigLevel, ConfigScope, MergedConfig, ParsedEntry, RawSetting, parse_lines, parse_value,
    report_conflicts, resolve,
};
use cachewright_model::spec::secrets::may_hold_secret;
use cachewright_model::users::{Users, UsersOrigin};
use cachewright_model::{
    ConfigValue, Doubt, Monitor, NodeKind, Origin, Secret, ServerConfig, Setting, SettingKey, UnknownValue,
};
use cachewright_servers::catalog::memcached::OptionValue;
use cachewright_servers::catalog::sentinel::{SentinelRepeat, SentinelScope};
use cachewright_servers::catalog::{Directive, RepeatBehavior, SettingOwner, Target};
use cachewright_servers::names::{ACLFILE, MONITOR, REQUIREPASS, USER};
use cachewright_servers::text::acl::{AclUser, read_conf_user};
use cachewright_servers::text::conf::{Arg, ConfDirective};
use cachewright_servers::value::{
    HostnamePolicy, SpecValue, Value, takes_list, validate_directive, validate_sentinel,
};
use cachewright_servers::{catalog, text};

use super::input::{FoundPassword, ReferencePassword, ServerInput};
use super::read_lines::{DecidingLines, LineKey, ReadLines, Refusal, SkipReason, SkippedLine};
use super::users::existing_users;
use crate::server::WrittenOption;

/// What the lines of one server mean.
pub(super) struct WrittenServer {
    /// Lines that the server refuses are [`UnknownValue::NotUnderstood`].
    pub config: ServerConfig,
    /// Whether the input declares any user. Otherwise, the server only has its built-in default user.
    pub declares_users: bool,
    pub monitors: Vec<Monitor>,
    pub lines: ReadLines,
}

/// Reads the settings and users of an existing server.
///
/// Reports mistakes in the values that take effect. Lines that are overridden or have the wrong number of arguments are
/// not reported: `cachewright-lint` validates whole files.
pub(super) fn read_written(
    input: &ServerInput<'_>,
    sources: &Sources,
    reference: &mut ReferencePassword<'_>,
    diagnostics: &mut Diagnostics,
) -> WrittenServer {
    let config = ServerConfig::new(input.kind, input.target);
    let name = input.name.as_str();
    let context = ConfigContext {
        owner: if input.kind == NodeKind::Sentinel {
            Owner::Sentinels(name)
        } else {
            Owner::Deployment(name)
        },
        target: &input.target,
        version_span: input.version_span,
        sources,
        scope: if input.kind == NodeKind::Memcached { ConfigScope::Memcached } else { ConfigScope::Server },
    };
    let mut reader = Reader { input, reference, diagnostics, config, lines: ReadLines::default() };

    // First the plain settings, then the users and `sentinel` lines.
    let mut declares_users = false;
    let mut monitors = Vec::new();
    if input.kind == NodeKind::Memcached {
        reader.options(context);
    } else {
        reader.directives(context);
        declares_users = reader.read_users();
    }
    if input.kind == NodeKind::Sentinel {
        monitors = reader.read_sentinel_lines(context);
    }
    WrittenServer { config: reader.config, declares_users, monitors, lines: reader.lines }
}

/// One line that sets a setting. In `sentinel NAME PRIMARY VALUE`, the name is `NAME`, and the arguments are `VALUE`.
struct Line<'a> {
    /// The whole line.
    span: Span,
    /// In lower case.
    name: Spanned<String>,
    args: &'a [Arg],
    /// All words after the name, so also `PRIMARY`.
    words: &'a [Arg],
}

impl<'a> Line<'a> {
    fn new(source: SourceId, line: &ConfDirective, name: &Arg, args: &'a [Arg]) -> Self {
        let name_span = Sources::span(source, name.span.range());
        let name = Spanned::new(name.to_string_lossy().to_ascii_lowercase(), name_span);
        Line { span: Sources::span(source, line.span().range()), name, args, words: args }
    }

    /// The span of the arguments, or of the name if there are none.
    fn value_span(&self) -> Span {
        match self.args.iter().map(|arg| arg.span).reduce(text::ByteRange::to) {
            Some(args) => Sources::span(self.span.source, args.range()),
            None => self.name.span,
        }
    }

    fn arg(&self, arg: &Arg) -> Spanned<String> {
        Spanned::new(arg.to_string_lossy().into_owned(), Sources::span(self.span.source, arg.span.range()))
    }

    /// A line without arguments counts as an empty value, as `save` does.
    fn values(&self) -> Vec<Vec<u8>> {
        if self.args.is_empty() {
            return vec![Vec::new()];
        }
        self.args.iter().map(|arg| arg.value.clone()).collect()
    }

    /// A setting that names another server. Findings about it are about the address, so they show the whole line.
    fn as_setting(&self, key: &SettingKey, target: &Target, value: &Value) -> Setting {
        Setting::new(key, target, ConfigValue::Known(value.clone()), Origin::Written(Some(self.span)))
    }

    fn text(&self) -> String {
        self.args.iter().map(Arg::to_string_lossy).collect::<Vec<_>>().join(" ")
    }
}

/// The lines of each setting in order, by name.
type LinesByName<'a> = BTreeMap<String, Vec<Line<'a>>>;

/// The `sentinel` lines about one primary.
#[derive(Default)]
struct PrimaryLines<'a> {
    monitor: Vec<Line<'a>>,
    settings: LinesByName<'a>,
}

/// How the lines of a setting combine.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Repeat {
    LastWins,
    AddUp,
}

impl Repeat {
    /// The lines that are overridden, and those that are in effect. There must be at least one.
    fn split<T>(self, lines: &[T]) -> (&[T], &[T]) {
        lines.split_at(if self == Repeat::AddUp { 0 } else { lines.len() - 1 })
    }
}

/// What the lines of a setting mean to the server.
enum Meaning {
    Accepted(Setting),
    /// A finding says that the value is probably not what the user meant.
    Suspect(Setting),
    /// The name or the value is not accepted.
    Refused(Refusal),
}

/// Reads one [`ServerInput`] into `config` and `lines`.
struct Reader<'a, 'r> {
    input: &'a ServerInput<'a>,
    reference: &'a mut ReferencePassword<'r>,
    diagnostics: &'a mut Diagnostics,
    config: ServerConfig,
    lines: ReadLines,
}

impl<'a> Reader<'a, '_> {
    /// Reads the directives of redis.conf, except for `user` and `sentinel` lines.
    fn directives(&mut self, context: ConfigContext<'_>) {
        let target = context.target;
        let mut merged = MergedConfig::default();
        for (name, lines) in &group_directives(self.input) {
            let Some(last) = lines.last() else { continue };
            let directive = catalog::directive(target, name);
            let facts = directive.and_then(|directive| directive.revisions_in(target.versions).last());
            let adds_up = facts.is_some_and(|facts| facts.repeat != RepeatBehavior::LastWins);
            let repeat = if adds_up { Repeat::AddUp } else { Repeat::LastWins };
            let is_name = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
            let meaning = match directive.zip(facts) {
                // A sentinel's own lines are left out of the groups, so this one is in the file of a plain server.
                _ if name == "sentinel" => Meaning::Refused(Refusal::Value),
                // Refused without a message: one about a misspelled password directive, or about a word that cannot be a
                // name, could show a password.
                None if !is_name || may_hold_secret(name) => Meaning::Refused(Refusal::Name),
                // `replicaof`, which the parser for specs would reject.
                Some((directive, _)) if directive.owner == SettingOwner::Server => {
                    read_role(directive, last, target, &mut merged)
                }
                // A wrong number of arguments, which `cachewright-lint` reports.
                Some((_, facts)) if !takes_list(facts) && lines.iter().any(|line| line.args.len() != 1) => {
                    Meaning::Refused(Refusal::Value)
                }
                _ => self.add_setting(&mut merged, lines, repeat, context),
            };
            if directive.is_none() && last.args.is_empty() {
                // It may be a password that slipped onto its own line.
                self.skip(lines.iter().map(|line| line.span), None, SkipReason::Unparsable);
            } else {
                self.record_lines(SettingKey::setting(target, name), lines, repeat, meaning);
            }
        }
        self.add_doubts(&merged);
    }

    fn add_doubts(&mut self, merged: &MergedConfig) {
        Arc::make_mut(&mut self.config.doubts).include(&merged.doubts());
    }

    /// Parses a setting, and adds it to `merged`. `lines` are all of its occurrences.
    fn add_setting(
        &mut self,
        merged: &mut MergedConfig,
        lines: &[Line<'_>],
        repeat: Repeat,
        context: ConfigContext<'_>,
    ) -> Meaning {
        let (overridden, effective) = repeat.split(lines);
        let last = &lines[lines.len() - 1];
        let resolved = match resolve(&last.name, context, self.diagnostics) {
            Ok(resolved) => resolved,
            Err(name) => {
                merged.invalid_settings.insert(name);
                return Meaning::Refused(Refusal::Name);
            }
        };
        let line_spans: Vec<Span> = effective.iter().map(Line::value_span).collect();
        let texts: Vec<String> = effective.iter().map(Line::text).collect();
        let raw = RawSetting {
            name: &last.name,
            span: last.value_span(),
            line_spans: &line_spans,
            texts: &texts,
            context,
        };
        let findings_before = self.diagnostics.len();
        let parsed = match last.args {
            [password] if resolved.is_secret() && !password.value.is_empty() => {
                let value = password.value.as_slice();
                let found = FoundPassword { value, is_hash: false, owner: resolved.name(), span: raw.span };
                let reference = Some((self.reference)(found));
                Some(ParsedEntry::new(ConfigValue::Secret { reference, value: Some(Secret(value.to_vec())) }))
            }
            _ => {
                let values: Vec<_> = effective.iter().map(Line::values).collect();
                parse_lines(&raw, &resolved, &values, self.diagnostics)
            }
        };
        let overridden: Vec<Span> = overridden.iter().map(|line| line.name.span).collect();
        merged.add(None, ConfigLevel::File, &raw, &overridden, &resolved, parsed);
        match merged.settings.get(resolved.name()).cloned() {
            None => Meaning::Refused(Refusal::Value),
            // A value that parses, but adds a finding, is suspect.
            Some(setting) if self.diagnostics.len() > findings_before => Meaning::Suspect(setting),
            Some(setting) => Meaning::Accepted(setting),
        }
    }

    fn skip(&mut self, spans: impl Iterator<Item = Span>, key: Option<&SettingKey>, reason: SkipReason) {
        self.lines.skipped.extend(spans.map(|span| SkippedLine { span, key: key.cloned(), reason }));
    }

    /// Adds a setting to the [`ServerConfig`]. `lines` are all of its occurrences.
    fn record_lines(&mut self, key: SettingKey, lines: &[Line<'_>], repeat: Repeat, meaning: Meaning) {
        let (overridden, effective) = repeat.split(lines);
        self.skip(overridden.iter().map(|line| line.span), Some(&key), SkipReason::Replaced);
        let mut spans = Vec::new();
        let mut words = Vec::new();
        for line in effective {
            // If the key has the name of the primary, the words do not repeat it.
            let args = if key.primary().is_some() { line.args } else { line.words };
            spans.push(line.span);
            words.push(Value::Args(args.iter().map(|arg| arg.value.clone()).collect()));
        }
        self.record(key, spans, words, meaning);
    }

    /// Adds a setting to the [`ServerConfig`], and records the lines that decide it. `spans` and `words` have one item
    /// for each line that is in effect.
    fn record(&mut self, key: SettingKey, spans: Vec<Span>, words: Vec<Value>, meaning: Meaning) {
        let last_line = spans.last().copied();
        let mut lines = DecidingLines { literal_spans: spans.clone(), spans, ..DecidingLines::default() };
        let setting = match meaning {
            Meaning::Accepted(setting) => setting,
            Meaning::Suspect(setting) => {
                lines.suspect_words = Some(words);
                setting
            }
            Meaning::Refused(refusal) => {
                lines.refusal = Some(refusal);
                let value = ConfigValue::Unknown(UnknownValue::NotUnderstood(words));
                Setting::new(&key, &self.config.target, value, Origin::Written(last_line))
            }
        };
        self.config.insert_normalized(&key, Setting { last_line, ..setting });
        // `literal_spans` are the parts that are kept as written, and a password is replaced with a reference.
        if key.is_secret() && lines.refusal.is_none() {
            lines.literal_spans.clear();
        }
        self.lines.deciding.insert(LineKey::Setting(key), lines);
    }

    /// Reads the users of the ACL file, and then those of `user` lines. Returns whether there are any.
    fn read_users(&mut self) -> bool {
        let input = self.input;
        let mut declared: Vec<(SourceId, AclUser)> = Vec::new();
        if let Some((source, file)) = input.acl_file {
            declared.extend(file.users().map(|(_, user)| (source, user.clone())));
        }
        for (source, line) in input.lines.iter().filter(|(_, line)| line.has_name(USER)) {
            if let Ok(user) = read_conf_user(line) {
                declared.push((*source, user));
            } else {
                let span = Sources::span(*source, line.span().range());
                let key = SettingKey::setting(&input.target, USER);
                self.skip(std::iter::once(span), Some(&key), SkipReason::Unparsable);
            }
        }

        for (source, user) in &declared {
            let name = user.name.to_string_lossy().into_owned();
            let lines = self.lines.deciding.entry(LineKey::User(name)).or_default();
            // Everything but the passwords is kept as written: the other rules, the invalid ones, and the name.
            let literals = user.rules.rules.iter().filter(|rule| !rule.rule.has_password());
            let errors = user.rules.errors.iter().map(|error| error.span);
            let literals = literals.map(|rule| rule.span).chain(errors).chain([user.name.span]);
            lines.literal_spans.extend(literals.map(|range| Sources::span(*source, range.range())));
            lines.spans.push(Sources::span(*source, user.name.span.range()));
            if !user.rules.errors.is_empty() {
                lines.refusal = Some(Refusal::Value);
            }
        }
        // With an ACL file, `requirepass` has no effect.
        let requirepass = if input.acl_file.is_some() { None } else { self.config.setting(REQUIREPASS) };
        let users =
            existing_users(&self.config, &declared, requirepass, input, self.reference, self.diagnostics);
        // A version that is newer than the catalog may have the commands that make a rule look invalid.
        if !input.target.is_newer_than_catalog() {
            for user in users.iter().filter(|user| !user.rules_valid) {
                let key = LineKey::User(user.name.value.clone());
                self.lines.deciding.entry(key).or_default().refusal = Some(Refusal::Value);
            }
        }
        self.config.users = Users::new(UsersOrigin::Declared(None), users);
        if input.acl_file.is_none() && self.config.setting(ACLFILE).is_some_and(|file| file.text().is_some())
        {
            // It names an ACL file that is not part of the input.
            self.config.users = Users::new(UsersOrigin::Declared(None), []);
            self.config.users.mark_incomplete("its ACL file could not be read");
        }
        !declared.is_empty()
    }

    /// Reads the `sentinel` lines, and returns how the sentinel monitors each primary.
    fn read_sentinel_lines(&mut self, context: ConfigContext<'_>) -> Vec<Monitor> {
        let input = self.input;
        let (globals, primaries) = self.group_sentinel_lines();
        let in_scope = |scope| ConfigContext { scope: ConfigScope::Sentinel(&input.name, scope), ..context };
        let globals = self.sentinel_settings(&globals, None, in_scope(SentinelScope::Global));
        Arc::make_mut(&mut self.config.doubts).add_each(globals.invalid_settings, Doubt::Invalid);

        let mut monitors = Vec::new();
        for (name, lines) in &primaries {
            let context =
                ConfigContext { owner: Owner::Deployment(name), ..in_scope(SentinelScope::Primary) };
            let Some(quorum) = self.read_monitor(name, &lines.monitor) else {
                // The `monitor` line is the one mistake to report, so findings about this primary's settings are
                // dropped.
                let earlier_findings = std::mem::take(self.diagnostics);
                self.sentinel_settings(&lines.settings, Some(name), context);
                *self.diagnostics = earlier_findings;
                continue;
            };
            let merged = self.sentinel_settings(&lines.settings, Some(name), context);
            Arc::make_mut(&mut self.config.doubts).add_each(merged.invalid_settings, Doubt::Invalid);
            monitors.push(Monitor {
                uses_certificate: false,
                sentinel_set: Spanned::new(input.name.value.clone(), input.start),
                quorum,
                master_name: name.clone(),
                settings: merged.settings,
                misread_settings: merged.misread_options.into_keys().collect(),
            });
        }
        monitors
    }

    /// Records the `monitor` lines of a primary, and returns the quorum of the last one. `None` if there is none, or it is
    /// malformed.
    fn read_monitor(&mut self, primary: &str, lines: &[Line<'_>]) -> Option<Spanned<i64>> {
        let target = self.input.target;
        let last = lines.last()?;
        let directive = catalog::sentinel::directive(target, MONITOR)?;
        let validation = validate_sentinel(directive, &last.values(), HostnamePolicy::Resolved, &target);
        let key = SettingKey::sentinel(&target, MONITOR, Some(primary));
        let meaning = match validation.value() {
            Some(value) => Meaning::Accepted(last.as_setting(&key, &target, value)),
            None => Meaning::Refused(Refusal::Value),
        };
        self.record_lines(key, lines, Repeat::LastWins, meaning);
        let [_address, port, quorum] = last.args else { return None };
        port.to_string_lossy().parse::<u16>().ok()?;
        let quorum = last.arg(quorum);
        Some(Spanned::new(quorum.parse().ok()?, quorum.span))
    }

    /// Reads the `sentinel` settings of one primary, or the global ones if `primary` is `None`.
    fn sentinel_settings(
        &mut self,
        by_name: &LinesByName<'_>,
        primary: Option<&String>,
        context: ConfigContext<'_>,
    ) -> MergedConfig {
        let target = context.target;
        let mut merged = MergedConfig::default();
        for (name, lines) in by_name {
            let directive = catalog::sentinel::directive(target, name);
            let facts = directive.and_then(|directive| directive.revisions_in(target.versions).last());
            let adds_up = facts.is_some_and(|facts| facts.repeat == SentinelRepeat::Accumulate);
            let repeat = if adds_up { Repeat::AddUp } else { Repeat::LastWins };
            let meaning = self.add_setting(&mut merged, lines, repeat, context);
            if directive.is_some() {
                let key = SettingKey::sentinel(target, name, primary.map(String::as_str));
                self.record_lines(key, lines, repeat, meaning);
            } else {
                // What was taken for the name of a primary may be a password.
                let key = SettingKey::sentinel(target, name, None);
                self.record_lines(key, lines, repeat, Meaning::Refused(Refusal::Name));
            }
        }
        merged
    }

    /// The global `sentinel` lines, and those of each primary.
    fn group_sentinel_lines(&mut self) -> (LinesByName<'a>, BTreeMap<String, PrimaryLines<'a>>) {
        let input = self.input;
        let target = &input.target;
        let mut globals = LinesByName::new();
        let mut primaries: BTreeMap<String, PrimaryLines<'a>> = BTreeMap::new();
        for (source, whole) in input.lines.iter().filter(|(_, line)| line.has_name("sentinel")) {
            let Some((name, args)) = whole.args.split_first() else { continue };
            let mut line = Line::new(*source, whole, name, args);
            let known = catalog::sentinel::directive(target, &line.name);
            let mut primary = None;
            // Most directives are about a primary, so an unknown one probably is too.
            if known.is_none_or(|known| known.scope == SentinelScope::Primary)
                && let Some((name, rest)) = args.split_first()
            {
                primary = Some(name.to_string_lossy().into_owned());
                line.args = rest;
            }
            let facts = known.and_then(|known| known.revisions_in(target.versions).last());
            let key = SettingKey::sentinel(target, &line.name, None);
            // State that the sentinel writes into its own file, such as `known-replica`.
            if known.is_some_and(|known| known.owner == SettingOwner::Server) {
                self.skip(std::iter::once(line.span), Some(&key), SkipReason::State);
                continue;
            }
            if facts.is_some_and(|facts| line.args.is_empty() || line.args.len() > facts.args.len()) {
                self.skip(std::iter::once(line.span), Some(&key), SkipReason::Unparsable);
                continue;
            }
            let settings = match primary.map(|name| primaries.entry(name).or_default()) {
                Some(primary) if line.name.value == MONITOR => {
                    primary.monitor.push(line);
                    continue;
                }
                Some(primary) => &mut primary.settings,
                None => &mut globals,
            };
            settings.entry(key.name().to_owned()).or_default().push(line);
        }
        (globals, primaries)
    }

    /// Reads the options of memcached.
    fn options(&mut self, context: ConfigContext<'_>) {
        let input = self.input;
        let mut by_name: BTreeMap<&str, Vec<&WrittenOption>> = BTreeMap::new();
        for option in &input.options {
            let name =
                catalog::memcached::option(&option.name).map_or(option.name.as_str(), |known| known.name);
            by_name.entry(name).or_default().push(option);
        }
        let mut merged = MergedConfig::default();
        for (name, occurrences) in &by_name {
            let known = catalog::memcached::option(name);
            // A counter is a flag that can be repeated, such as `-v`. An option that accumulates takes a list of values.
            let is_counter = known
                .and_then(|option| option.revisions.last())
                .is_some_and(|facts| facts.value == OptionValue::Counter);
            let accumulates = known.is_some_and(|option| option.accumulates);
            let repeat = if accumulates || is_counter { Repeat::AddUp } else { Repeat::LastWins };
            let (overridden, effective) = repeat.split(occurrences);
            let texts: Vec<String> =
                effective.iter().filter_map(|option| option.value.value.clone()).collect();
            let last = occurrences[occurrences.len() - 1];
            let value = match &last.value.value {
                // A repeated flag such as `-vv` counts its occurrences.
                None if is_counter => SpecValue::Integer(i64::try_from(effective.len()).unwrap_or(i64::MAX)),
                None => SpecValue::Bool(true),
                Some(_) if accumulates => {
                    SpecValue::List(texts.iter().map(|text| SpecValue::Text(text)).collect())
                }
                Some(text) => SpecValue::Text(text),
            };

            let raw = RawSetting {
                name: &last.name,
                span: last.value.span,
                line_spans: &[],
                texts: &texts,
                context,
            };
            let meaning = match self.add_option(&mut merged, &raw, &value) {
                // The value of an unknown option may be a password.
                Meaning::Accepted(_) if known.is_none() => Meaning::Refused(Refusal::Name),
                meaning => meaning,
            };
            let key = SettingKey::setting(context.target, name);
            self.skip(overridden.iter().map(|option| option.value.span), Some(&key), SkipReason::Replaced);
            let spans = effective.iter().map(|option| option.value.span).collect();
            let words = effective.iter().map(|option| option.words()).collect();
            self.record(key, spans, words, meaning);
        }
        report_conflicts(&merged, context, self.diagnostics);
        self.add_doubts(&merged);
    }

    /// Parses an option of memcached, and adds it to `merged`.
    fn add_option(
        &mut self,
        merged: &mut MergedConfig,
        raw: &RawSetting<'_>,
        value: &SpecValue<'_>,
    ) -> Meaning {
        let resolved = match resolve(raw.name, raw.context, self.diagnostics) {
            Ok(resolved) => resolved,
            Err(name) => {
                merged.invalid_settings.insert(name);
                return Meaning::Refused(Refusal::Name);
            }
        };
        let parsed = parse_value(raw, &resolved, value, self.diagnostics);
        merged.add(None, ConfigLevel::File, raw, &[], &resolved, parsed);
        merged
            .settings
            .get(resolved.name())
            .cloned()
            .map_or(Meaning::Refused(Refusal::Value), Meaning::Accepted)
    }
}

/// The lines of each directive, by its name in the catalog. `user` lines and Sentinel's own lines are left out.
fn group_directives<'a>(input: &ServerInput<'a>) -> LinesByName<'a> {
    let mut by_name = LinesByName::new();
    for (source, line) in &input.lines {
        // Without arguments, `sentinel` is the flag that starts a sentinel.
        let is_for_sentinel =
            line.has_name("sentinel") && (input.kind == NodeKind::Sentinel || line.args.is_empty());
        if line.has_name(USER) || is_for_sentinel {
            continue;
        }
        let line = Line::new(*source, line, &line.name, &line.args);
        let name =
            catalog::directive(input.target, &line.name).map_or(line.name.as_str(), |known| known.name);
        by_name.entry(name.to_owned()).or_default().push(line);
    }
    by_name
}

/// Parses `replicaof`, which a spec cannot set, because servers change it at every failover.
fn read_role(
    directive: &'static Directive,
    line: &Line<'_>,
    target: &Target,
    merged: &mut MergedConfig,
) -> Meaning {
    let args: Vec<&[u8]> = line.args.iter().map(|arg| arg.value.as_slice()).collect();
    let validation = validate_directive(directive, &args, target);
    let Some(value) = validation.value() else {
        merged.invalid_settings.insert(directive.name.to_owned());
        return Meaning::Refused(Refusal::Value);
    };
    Meaning::Accepted(line.as_setting(&SettingKey::setting(target, directive.name), target, value))
}
