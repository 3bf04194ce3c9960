//! The configuration of an existing server. It is read from its lines, and not from the tables that become the
//! spec, so that a mistake in the conversion shows up as a difference.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_diagnostic::{Provenance, SourceId, Sources, Span};
use cachewright_model::spec::raw::RawValue;
use cachewright_model::spec::secrets::may_hold_secret;
use cachewright_model::users::{Users, UsersOrigin, compare_users};
use cachewright_model::{
    ConfigEntry, ConfigValue, NodeKind, ServerConfig, SettingKey, UnknownScope, UnknownValue, ValueOrigin,
};
use cachewright_servers::catalog;
use cachewright_servers::catalog::memcached::OptionValue;
use cachewright_servers::catalog::sentinel::{SentinelRepeat, SentinelScope};
use cachewright_servers::catalog::{Modules, RepeatBehavior, SettingOwner, memcached, sentinel};
use cachewright_servers::text::acl::{AclRule, AclUser, read_conf_user};
use cachewright_servers::text::conf::{Arg, ConfDirective};
use cachewright_servers::value::{HostnamePolicy, Value, combine_lines, validate_option, validate_sentinel};

use super::lines::{LineKey, LineOutcome};
use crate::{ConfigKind, ExistingServer, ImportedInstance, as_text, read_memcached_options, source_span};

pub(super) struct Original<'s> {
    /// Holds passwords, so it is never printed.
    pub(super) config: ServerConfig,
    /// The users that its lines declare.
    users: BTreeMap<String, Vec<AclRule>>,
    /// The lines that are in effect.
    pub(super) spans: BTreeMap<LineKey, Vec<Span>>,
    /// What must not be copied into the spec, and why.
    pub(super) withheld: BTreeMap<LineKey, LineOutcome>,
    /// The lines that set nothing. One that cannot be parsed has no key.
    pub(super) skipped: Vec<(Span, Option<LineKey>, LineOutcome)>,
    pub(super) sources: &'s Sources,
}

/// The span of a line, and the arguments after its key.
type Line<'a> = (Span, Vec<&'a [u8]>);

impl<'s> Original<'s> {
    pub(super) fn read(instance: &ImportedInstance<'_>, sources: &'s Sources) -> Self {
        let mut original = Original {
            config: ServerConfig::new(instance.endpoint.kind, instance.target),
            users: BTreeMap::new(),
            spans: BTreeMap::new(),
            withheld: BTreeMap::new(),
            skipped: Vec::new(),
            sources,
        };
        match instance.server.kind {
            ConfigKind::Server | ConfigKind::Sentinel => original.read_conf(instance.server),
            ConfigKind::Memcached => original.read_memcached(instance.server),
            ConfigKind::Acl => {}
        }
        if let Some((source, file)) = &instance.server.acl_file {
            file.users().for_each(|(_, user)| original.add_user(*source, user));
            // Errors in rules are reported for their user.
            let mut errors: BTreeSet<Span> =
                file.errors().map(|error| source_span(*source, error.span)).collect();
            for error in file.users().flat_map(|(_, user)| &user.rules.errors) {
                errors.remove(&source_span(*source, error.span));
            }
            errors
                .into_iter()
                .filter(|span| !sources.line(*span).starts_with('#'))
                .for_each(|span| original.reject(span));
        }
        if instance.endpoint.kind != NodeKind::Memcached {
            original.config.users = original.effective_users(instance.server);
        }
        original
    }

    fn effective_users(&self, server: &ExistingServer) -> Users {
        let has_acl_file = self.config.text("aclfile").is_some();
        if has_acl_file && server.acl_file.is_none() {
            let mut users = Users::unknown("its ACL file could not be read");
            users.origin = UsersOrigin::Declared(None);
            return users;
        }
        // With an ACL file, `requirepass` has no effect.
        let requirepass = self.config.setting("requirepass").value;
        let password = if has_acl_file { None } else { requirepass.password() };
        Users::from_rules(self.users.clone(), password, self.config.acl_dialect())
    }

    /// The configuration for `diff`: that of the server's own lines, before `import` adds what it assumes.
    pub(super) fn own_config(&self, server: &ExistingServer) -> ServerConfig {
        let mut config = self.config.clone();
        if server.unknowns.iter().any(|unknown| unknown.scope == UnknownScope::AnySetting) {
            config.bundled_modules = None;
        } else {
            // The lines of the included files are compared instead.
            config.remove(&SettingKey::Setting("include".to_owned()));
        }
        // After an `upgrade` to another engine, the image is another one.
        if let Some(image) = server.module_image.filter(|image| image.engine == config.target.engine) {
            let names = image.modules(Some(config.target.versions.first));
            config.bundled_modules = Some(names.map(str::to_owned).collect());
        }
        config
    }

    /// Whether a line that we understand sets the setting or user.
    pub(super) fn has(&self, key: &LineKey) -> bool {
        match key {
            LineKey::Setting(key) => {
                self.config.entry(key).is_some_and(|entry| !matches!(entry.value, ConfigValue::Unknown(_)))
            }
            LineKey::User(name) => self.users.contains_key(name),
        }
    }

    /// The value of a setting, if a line sets it.
    pub(super) fn value(&self, name: &str) -> Option<&Value> {
        self.config.entry(&SettingKey::setting(&self.config.target, name))?.value.lines().last()
    }

    /// Whether the setting or user has the same effect on another server.
    pub(super) fn agrees_with(&self, other: &ServerConfig, key: &LineKey) -> bool {
        match key {
            LineKey::Setting(key) => other.difference(&self.config, key).is_none(),
            LineKey::User(name) => compare_users(&self.config.users, &other.users)
                .iter()
                .all(|difference| difference.name() != Some(name.as_str())),
        }
    }

    fn reject(&mut self, span: Span) {
        let is_unknown = self.sources.mapped(span).has(Provenance::Unknown);
        self.skipped.push((
            span,
            None,
            if is_unknown { LineOutcome::Unreadable } else { LineOutcome::Rejected },
        ));
    }

    fn read_conf(&mut self, server: &ExistingServer) {
        let mut by_key: BTreeMap<SettingKey, Vec<Line<'_>>> = BTreeMap::new();
        for (source, line) in server.lines() {
            let span = source_span(source, line.span());
            if line.has_name("user")
                && let Ok(user) = read_conf_user(line)
            {
                self.add_user(source, &user);
            } else if line.args.is_empty()
                && catalog::directive(self.config.target, &line.lowercase_name()).is_none()
            {
                // It may be a password that slipped onto its own line.
                self.reject(span);
            } else {
                let (key, args) = self.split_key(line);
                by_key
                    .entry(key)
                    .or_default()
                    .push((span, args.iter().map(|arg| arg.value.as_slice()).collect()));
            }
        }
        for (key, lines) in by_key {
            match key {
                SettingKey::Sentinel { .. } => self.add_sentinel_directive(&key, &lines),
                SettingKey::Setting(_) => self.add_directive(&key, &lines),
            }
        }
        for (source, doc) in &server.docs {
            doc.errors().for_each(|error| self.reject(source_span(*source, error.span)));
        }
    }

    fn split_key<'l>(&self, line: &'l ConfDirective) -> (SettingKey, &'l [Arg]) {
        let target = self.config.target;
        let (name, args) = match line.args.split_first() {
            Some(split) if line.has_name("sentinel") => split,
            _ => return (SettingKey::setting(&target, &line.lowercase_name()), &line.args),
        };
        let name = name.to_string_lossy().to_ascii_lowercase();
        let has_primary =
            sentinel::directive(target, &name).is_some_and(|known| known.scope == SentinelScope::Primary);
        match args.split_first() {
            Some((primary, args)) if has_primary => {
                (SettingKey::sentinel(&target, &name, Some(&primary.to_string_lossy())), args)
            }
            _ => (SettingKey::sentinel(&target, &name, None), args),
        }
    }

    /// Records the spans of the lines, and returns the arguments of those that are in effect.
    fn in_effect<'l>(
        &mut self,
        key: &SettingKey,
        lines: &[Line<'l>],
        accumulates: bool,
    ) -> Vec<Vec<&'l [u8]>> {
        let (replaced, lines) = lines.split_at(if accumulates { 0 } else { lines.len() - 1 });
        self.skipped.extend(
            replaced
                .iter()
                .map(|(span, _)| (*span, Some(LineKey::Setting(key.clone())), LineOutcome::Replaced)),
        );
        let (spans, args) = lines.iter().cloned().unzip();
        self.spans.insert(LineKey::Setting(key.clone()), spans);
        args
    }

    fn add_directive(&mut self, key: &SettingKey, lines: &[Line<'_>]) {
        let target = self.config.target;
        let directive = catalog::directive(target, key.name());
        let facts = directive.and_then(|directive| directive.revisions_in(target.versions).last());
        let args =
            self.in_effect(key, lines, facts.is_some_and(|facts| facts.repeat != RepeatBehavior::LastWins));
        let values = match directive {
            Some(directive) if facts.is_some() => {
                let values = combine_lines(directive, &args, &target).values;
                if values.is_empty() { Err(LineOutcome::Rejected) } else { Ok(values) }
            }
            None if target.build.modules != Modules::NONE || target.is_newer_than_catalog() => {
                let values: Vec<Value> = args.iter().map(untyped).collect();
                let is_harmless = !may_hold_secret(key.name()) && values.iter().all(is_scalar);
                if is_harmless { Ok(values) } else { Err(LineOutcome::MayBeSecret) }
            }
            _ => Err(LineOutcome::Unknown),
        };
        self.add(key, &args, values);
    }

    fn add_sentinel_directive(&mut self, key: &SettingKey, lines: &[Line<'_>]) {
        let target = self.config.target;
        let directive = sentinel::directive(target, key.name());
        if directive.is_some_and(|directive| directive.owner == SettingOwner::Server) {
            return self.skipped.extend(
                lines
                    .iter()
                    .map(|(span, _)| (*span, Some(LineKey::Setting(key.clone())), LineOutcome::Generated)),
            );
        }
        let facts = directive.and_then(|directive| directive.revisions_in(target.versions).last());
        let args =
            self.in_effect(key, lines, facts.is_some_and(|facts| facts.repeat == SentinelRepeat::Accumulate));
        let values = args.iter().map(|args| {
            let validation = validate_sentinel(
                directive.ok_or(LineOutcome::Unknown)?,
                args,
                HostnamePolicy::Resolved,
                &target,
            );
            validation.value().cloned().ok_or(LineOutcome::Rejected)
        });
        self.add(key, &args, values.collect());
    }

    fn read_memcached(&mut self, server: &ExistingServer) {
        let target = self.config.target;
        let (options, errors) = read_memcached_options(server.start_span().source, server.text());
        for (span, _) in errors {
            self.reject(span);
        }
        for (source, line) in server.lines().filter(|(_, line)| line.has_name("logfile")) {
            let key = SettingKey::setting(&target, "logfile");
            self.skipped.push((
                source_span(source, line.span()),
                Some(LineKey::Setting(key)),
                LineOutcome::WrapperOnly,
            ));
        }
        for (name, entry) in &options.entries {
            let option = memcached::option(name);
            let kind = option.and_then(|option| Some(option.revisions.last()?.value));
            let is_switch =
                matches!(kind, Some(OptionValue::Switch | OptionValue::Ignored { takes_value: false }));
            let items = match &entry.value.value {
                RawValue::List(items) => items.as_slice(),
                _ => std::slice::from_ref(&entry.value),
            };
            // `true` stands for an option that was given without an argument.
            let argument =
                |value: &RawValue| if *value == RawValue::Bool(true) { None } else { as_text(value) };
            let mut occurrences: Vec<_> = items.iter().map(|item| argument(&item.value)).collect();
            if let Some(OptionValue::List { separator }) = kind {
                let parts: Vec<String> = occurrences.into_iter().flatten().collect();
                occurrences = vec![Some(parts.join(&separator.to_string()))];
            }
            let values = occurrences.iter().map(|text| {
                let validation =
                    validate_option(option.ok_or(LineOutcome::Unknown)?, text.as_deref(), &target);
                let value = validation.value().ok_or(LineOutcome::Rejected)?;
                Ok(if is_switch { Value::Args(Vec::new()) } else { untyped([value.to_string()]) })
            });
            let key = SettingKey::setting(&target, name);
            self.spans.insert(LineKey::Setting(key.clone()), items.iter().map(|item| item.span).collect());
            let args: Vec<Vec<&[u8]>> =
                occurrences.iter().map(|text| text.iter().map(String::as_bytes).collect()).collect();
            self.add(&key, &args, values.collect());
        }
    }

    fn provenance(&self, spans: &[Span]) -> Option<Provenance> {
        spans.iter().map(|span| self.sources.mapped(*span).provenance()).max()
    }

    /// `args` has the arguments of each line, and `values` what they mean.
    fn add(&mut self, key: &SettingKey, args: &[Vec<&[u8]>], values: Result<Vec<Value>, LineOutcome>) {
        let line_key = LineKey::Setting(key.clone());
        let (spans, is_known) = (&self.spans[&line_key], key.is_known(&self.config.target));
        let (origin, provenance) = (ValueOrigin::Written(spans.last().copied()), self.provenance(spans));
        let has_confidential_text =
            spans.iter().any(|span| self.sources.mapped(*span).has(Provenance::Confidential));
        let reason = match (&values, provenance) {
            // It becomes a reference, wherever it comes from.
            (Ok(_), _) if key.is_secret() => None,
            (_, Some(Provenance::Unknown)) => Some(LineOutcome::Unreadable),
            (Err(reason), _) => Some(*reason),
            (Ok(_), Some(Provenance::Confidential)) => Some(LineOutcome::Confidential),
            (Ok(values), _) if values.iter().any(|value| may_have_password(key, value)) => {
                Some(LineOutcome::MayBeSecret)
            }
            (Ok(_), _) => None,
        };
        self.withheld.extend(reason.map(|reason| (line_key, reason)));
        match values {
            Ok(values) if reason != Some(LineOutcome::Unreadable) => {
                self.config.set(key.clone(), values, origin);
            }
            _ => {
                let words = UnknownValue::NotUnderstood(args.iter().map(untyped).collect());
                self.config.insert(key.clone(), ConfigEntry::new(ConfigValue::Unknown(words), origin));
            }
        }
        let is_confidential = match key.name() {
            // The new name of a command is a kind of password.
            "rename-command" => true,
            // Reports only show the names of modules, and of the settings that are not in the catalog.
            name if name == "loadmodule" || !is_known => has_confidential_text,
            _ => matches!(reason, Some(LineOutcome::Confidential | LineOutcome::MayBeSecret)),
        };
        if is_confidential {
            self.config.mark_confidential(key);
        }
    }

    fn add_user(&mut self, source: SourceId, user: &AclUser) {
        let (name, span) = (user.name.to_string_lossy().into_owned(), source_span(source, user.name.span));
        let (key, mut literals, mut is_valid) = (LineKey::User(name.clone()), vec![span], true);
        let mut rules = Vec::new();
        for rule in &user.rules.rules {
            // Passwords become references, so it does not matter where they come from.
            if !matches!(rule.rule, AclRule::AddPassword(_) | AclRule::AddHash(_)) {
                literals.push(source_span(source, rule.span));
            }
            rules.push(rule.rule.clone());
        }
        for span in user.rules.errors.iter().map(|error| source_span(source, error.span)) {
            literals.push(span);
            is_valid = false;
        }
        let reason = match self.provenance(&literals) {
            Some(Provenance::Unknown) => Some(LineOutcome::Unreadable),
            Some(Provenance::Confidential) => Some(LineOutcome::Confidential),
            _ if is_valid => None,
            _ => Some(LineOutcome::Rejected),
        };
        self.withheld.extend(reason.map(|reason| (key.clone(), reason)));
        self.spans.entry(key).or_default().push(span);
        self.users.insert(name, rules);
    }
}

pub(super) fn untyped(args: impl IntoIterator<Item = impl AsRef<[u8]>>) -> Value {
    Value::Args(args.into_iter().map(|arg| arg.as_ref().to_vec()).collect())
}

/// Whether a value is made of numbers and keywords only, and so cannot carry a secret.
fn is_scalar(value: &Value) -> bool {
    match value {
        Value::Text(text) => text.is_empty(),
        Value::Addresses(_) | Value::ReplicaOf(Some(_)) => false,
        Value::Args(args) => args.iter().all(|arg| is_number_or_boolean(arg)),
        _ => true,
    }
}

fn is_number_or_boolean(word: &[u8]) -> bool {
    let word = String::from_utf8_lossy(word).to_ascii_lowercase();
    matches!(word.as_str(), "yes" | "no" | "true" | "false")
        || word.trim_end_matches(['k', 'm', 'g', 'b']).parse::<f64>().is_ok()
}

/// True for a URL with credentials, and for module arguments other than pairs like `THREADS 4`.
fn may_have_password(key: &SettingKey, value: &Value) -> bool {
    let is_tuning = |pair: &[Vec<u8>]| matches!(pair, [name, value] if !may_hold_secret(&String::from_utf8_lossy(name)) && is_number_or_boolean(value));
    match value {
        Value::Args(args) if key.name() == "loadmodule" => {
            !args.get(1..).unwrap_or_default().chunks(2).all(is_tuning)
        }
        _ => value.to_string().split_once(':').is_some_and(|(_, rest)| rest.contains('@')),
    }
}
