//! The settings and users of an existing server. They are read from its lines, and not from the tables that become the
//! spec, so that a mistake in the conversion shows up as a difference.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_diagnostic::{Provenance, SourceId, Sources, Span};
use cachewright_model::spec::raw::RawValue;
use cachewright_model::spec::secrets::may_hold_secret;
use cachewright_servers::catalog;
use cachewright_servers::catalog::memcached::OptionValue;
use cachewright_servers::catalog::sentinel::{SentinelRepeat, SentinelScope};
use cachewright_servers::catalog::{Modules, RepeatBehavior, SettingOwner, memcached, sentinel};
use cachewright_servers::text::acl::{AclRule, AclUser, read_conf_user};
use cachewright_servers::text::conf::{Arg, ConfDirective};
use cachewright_servers::value::{HostnamePolicy, Value, combine_lines, validate_option, validate_sentinel};

use super::lines::LineOutcome;
use super::snapshot::{Key, Snapshot, untyped};
use crate::{ConfigKind, ExistingServer, ImportedInstance, as_text, read_memcached_options, source_span};

pub(super) struct Original<'s> {
    pub(super) snapshot: Snapshot,
    /// The lines that are in effect.
    pub(super) spans: BTreeMap<Key, Vec<Span>>,
    /// What must not be copied into the spec, and why.
    pub(super) withheld: BTreeMap<Key, LineOutcome>,
    /// The lines that set nothing. One that cannot be parsed has no key.
    pub(super) skipped: Vec<(Span, Option<Key>, LineOutcome)>,
    pub(super) sources: &'s Sources,
}

/// The span of a line, and the arguments after its key.
type Line<'a> = (Span, Vec<&'a [u8]>);

impl<'s> Original<'s> {
    pub(super) fn read(instance: &ImportedInstance<'_>, sources: &'s Sources) -> Self {
        let mut original = Original {
            snapshot: Snapshot::new(instance.target),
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
        original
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
        let mut by_key: BTreeMap<Key, Vec<Line<'_>>> = BTreeMap::new();
        for (source, line) in server.lines() {
            let span = source_span(source, line.span());
            if line.has_name("user")
                && let Ok(user) = read_conf_user(line)
            {
                self.add_user(source, &user);
            } else if line.args.is_empty()
                && catalog::directive(self.snapshot.target, &line.lowercase_name()).is_none()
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
                Key::Sentinel { .. } => self.add_sentinel_directive(key, &lines),
                _ => self.add_directive(key, &lines),
            }
        }
        for (source, doc) in &server.docs {
            doc.errors().for_each(|error| self.reject(source_span(*source, error.span)));
        }
    }

    fn split_key<'l>(&self, line: &'l ConfDirective) -> (Key, &'l [Arg]) {
        let target = self.snapshot.target;
        let (name, args) = match line.args.split_first() {
            Some(split) if line.has_name("sentinel") => split,
            _ => return (Key::setting(target, &line.lowercase_name()), &line.args),
        };
        let name = name.to_string_lossy().to_ascii_lowercase();
        let has_primary =
            sentinel::directive(target, &name).is_some_and(|known| known.scope == SentinelScope::Primary);
        match args.split_first() {
            Some((primary, args)) if has_primary => {
                (Key::sentinel(target, &name, Some(&primary.to_string_lossy())), args)
            }
            _ => (Key::sentinel(target, &name, None), args),
        }
    }

    /// Records the spans of the lines, and returns the arguments of those that are in effect.
    fn in_effect<'l>(&mut self, key: &Key, lines: &[Line<'l>], accumulates: bool) -> Vec<Vec<&'l [u8]>> {
        let (replaced, lines) = lines.split_at(if accumulates { 0 } else { lines.len() - 1 });
        self.skipped
            .extend(replaced.iter().map(|(span, _)| (*span, Some(key.clone()), LineOutcome::Replaced)));
        let (spans, args) = lines.iter().cloned().unzip();
        self.spans.insert(key.clone(), spans);
        args
    }

    fn add_directive(&mut self, key: Key, lines: &[Line<'_>]) {
        let target = self.snapshot.target;
        let directive = catalog::directive(target, key.name());
        let facts = directive.and_then(|directive| directive.revisions_in(target.versions).last());
        let args =
            self.in_effect(&key, lines, facts.is_some_and(|facts| facts.repeat != RepeatBehavior::LastWins));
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
        self.add(key, values);
    }

    fn add_sentinel_directive(&mut self, key: Key, lines: &[Line<'_>]) {
        let target = self.snapshot.target;
        let directive = sentinel::directive(target, key.name());
        if directive.is_some_and(|directive| directive.owner == SettingOwner::Server) {
            return self
                .skipped
                .extend(lines.iter().map(|(span, _)| (*span, Some(key.clone()), LineOutcome::Generated)));
        }
        let facts = directive.and_then(|directive| directive.revisions_in(target.versions).last());
        let args = self.in_effect(
            &key,
            lines,
            facts.is_some_and(|facts| facts.repeat == SentinelRepeat::Accumulate),
        );
        let values = args.iter().map(|args| {
            let validation = validate_sentinel(
                directive.ok_or(LineOutcome::Unknown)?,
                args,
                HostnamePolicy::Resolved,
                &target,
            );
            validation.value().cloned().ok_or(LineOutcome::Rejected)
        });
        self.add(key, values.collect());
    }

    fn read_memcached(&mut self, server: &ExistingServer) {
        let target = self.snapshot.target;
        let (options, errors) = read_memcached_options(server.start_span().source, server.text());
        for (span, _) in errors {
            self.reject(span);
        }
        for (source, line) in server.lines().filter(|(_, line)| line.has_name("logfile")) {
            let key = Key::setting(target, "logfile");
            self.skipped.push((source_span(source, line.span()), Some(key), LineOutcome::WrapperOnly));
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
            let key = Key::setting(target, name);
            self.spans.insert(key.clone(), items.iter().map(|item| item.span).collect());
            self.add(key, values.collect());
        }
    }

    fn provenance(&self, spans: &[Span]) -> Option<Provenance> {
        spans.iter().map(|span| self.sources.mapped(*span).provenance()).max()
    }

    fn add(&mut self, key: Key, values: Result<Vec<Value>, LineOutcome>) {
        let reason = match (&values, self.provenance(&self.spans[&key])) {
            // It becomes a reference, wherever it comes from.
            (Ok(_), _) if key.is_secret() => None,
            (_, Some(Provenance::Unknown)) => Some(LineOutcome::Unreadable),
            (Err(reason), _) => Some(*reason),
            (Ok(_), Some(Provenance::Confidential)) => Some(LineOutcome::Confidential),
            (Ok(values), _) if values.iter().any(|value| may_have_password(&key, value)) => {
                Some(LineOutcome::MayBeSecret)
            }
            (Ok(_), _) => None,
        };
        self.withheld.extend(reason.map(|reason| (key.clone(), reason)));
        self.snapshot.settings.extend(values.map(|values| (key, values)));
    }

    fn add_user(&mut self, source: SourceId, user: &AclUser) {
        let (name, span) = (user.name.to_string_lossy().into_owned(), source_span(source, user.name.span));
        let (key, mut literals, mut is_valid) = (Key::User(name.clone()), vec![span], true);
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
        self.snapshot.users.insert(name, rules);
    }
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
fn may_have_password(key: &Key, value: &Value) -> bool {
    let is_tuning = |pair: &[Vec<u8>]| matches!(pair, [name, value] if !may_hold_secret(&String::from_utf8_lossy(name)) && is_number_or_boolean(value));
    match value {
        Value::Args(args) if key.name() == "loadmodule" => {
            !args.get(1..).unwrap_or_default().chunks(2).all(is_tuning)
        }
        _ => value.to_string().split_once(':').is_some_and(|(_, rest)| rest.contains('@')),
    }
}
