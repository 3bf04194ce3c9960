//! Converts redis.conf and valkey.conf directives into `config` and `users` tables.

use std::collections::BTreeMap;

use cachewright_diagnostic::{SourceId, Span};
use cachewright_model::spec::raw::{RawEntry, RawNode, RawTable, RawValue};
use cachewright_model::spec::secrets::may_hold_secret;
use cachewright_model::users::DEFAULT_USER;
use cachewright_servers::catalog::{Directive, DirectiveFacts, RepeatBehavior, Target, Version};
use cachewright_servers::text::acl::{AclRule, AclUser, read_conf_user, write_rule};
use cachewright_servers::text::conf::ConfDirective;
use cachewright_servers::value::{args_to_spec_string, format_size, takes_list};
use cachewright_servers::{catalog, text};

use super::secrets::ImportedSecrets;
use super::{ConfigKind, ExistingServer, args_span, same_value, source_span};

/// The `config` and `users` tables of a deployment.
#[derive(Debug, Default)]
pub(super) struct ServerTables {
    /// The settings, by their names as written, in lower case.
    pub config: RawTable,
    pub users: RawTable,
}

/// A line and the file that it is in.
pub(super) type SourceLine<'s> = (SourceId, &'s ConfDirective);

pub(super) fn read_server(
    server: &ExistingServer,
    target: &Target,
    secrets: &mut ImportedSecrets,
) -> ServerTables {
    // The lines of an ACL file are also in `acl_file`, and are read from there.
    let lines: Vec<SourceLine<'_>> =
        if server.kind == ConfigKind::Acl { Vec::new() } else { server.lines().collect() };
    let mut tables = ServerTables::default();
    if let Some((source, file)) = &server.acl_file {
        for (_, user) in file.users() {
            tables.add_user(*source, user, secrets);
        }
    }
    let mut settings: BTreeMap<String, Vec<SourceLine<'_>>> = BTreeMap::new();
    for (source, line) in &lines {
        if line.has_name("user") {
            if let Ok(user) = read_conf_user(line) {
                tables.add_user(*source, &user, secrets);
            }
        } else if !line.has_name("sentinel") {
            let name = line.lowercase_name().into_owned();
            let name = catalog::directive(target, &name).map_or(name, |directive| directive.name.to_owned());
            settings.entry(name).or_default().push((*source, line));
        }
    }
    for lines in settings.values() {
        tables.add_setting(lines, target, secrets);
    }
    if !tables.users.entries.is_empty() {
        // With an ACL file, `requirepass` has no effect.
        let password =
            if server.acl_file.is_some() { None } else { tables.config.get("requirepass").cloned() };
        tables.add_implicit_default_user(server.start_span(), password, target);
    }
    tables
}

impl ServerTables {
    /// Adds one setting. `lines` are all occurrences of its directive, in order.
    fn add_setting(&mut self, lines: &[SourceLine<'_>], target: &Target, secrets: &mut ImportedSecrets) {
        let Some((source, last)) = lines.last() else { return };
        let known = catalog::directive(target, &last.lowercase_name());
        let known =
            known.and_then(|directive| Some((directive, directive.revisions_in(target.versions).last()?)));
        let Some(value) = spec_value(lines, known, secrets) else { return };
        let overrode = match known {
            Some((_, facts)) if facts.repeat != RepeatBehavior::LastWins => Vec::new(),
            _ => lines[..lines.len() - 1]
                .iter()
                .map(|(source, line)| source_span(*source, line.name.span))
                .collect(),
        };
        let entry =
            RawEntry { key_span: source_span(*source, last.name.span), value, overridden_spans: overrode };
        self.config.entries.insert(last.lowercase_name().into_owned(), Box::new(entry));
    }

    /// Unless it is declared, the default user has all permissions.
    fn add_implicit_default_user(&mut self, span: Span, password: Option<RawNode>, target: &Target) {
        if self.users.get(DEFAULT_USER).is_some() {
            return;
        }
        let password = password.filter(|password| matches!(password.value, RawValue::Table(_)));
        let nopass = if password.is_none() { "nopass " } else { "" };
        let mut user = RawTable::default();
        // Versions before 6.2 have no rules for channels.
        let channels = if target.versions.first < Version::new(6, 2, 0) { "" } else { "&* " };
        user.set("rules", RawValue::Text(format!("{nopass}~* {channels}+@all")), span);
        if let Some(password) = password {
            user.set("passwords", password.value, password.span);
        }
        self.users.set(DEFAULT_USER, RawValue::Table(user), span);
    }

    /// A later declaration replaces an earlier one, as in Redis 6.
    pub(super) fn add_user(&mut self, source: SourceId, user: &AclUser, secrets: &mut ImportedSecrets) {
        let name = user.name.to_string_lossy().into_owned();
        let mut record = RawTable::default();
        let (mut enabled, mut rules, mut passwords) = (None, Vec::new(), Vec::new());
        for rule in &user.rules.rules {
            let span = source_span(source, rule.span);
            match &rule.rule {
                AclRule::On | AclRule::Off => enabled = Some((rule.rule == AclRule::On, span)),
                AclRule::AddPassword(password) => {
                    passwords.push(secrets.reference(&password.0, &password_variable(&name), span));
                }
                AclRule::RemovePassword(password) => {
                    let removed = secrets.reference(&password.0, &password_variable(&name), span);
                    passwords.retain(|other: &RawNode| !same_value(&other.value, &removed.value));
                }
                AclRule::AddHash(hash) => passwords.push(hash_reference(&hash.0, &name, span, secrets)),
                rule => {
                    if matches!(rule, AclRule::ResetPass | AclRule::Reset | AclRule::NoPass) {
                        passwords.clear();
                    }
                    if *rule == AclRule::Reset {
                        enabled = None;
                    }
                    let text = write_rule(rule).unwrap_or_default();
                    rules.push(RawNode {
                        value: RawValue::Text(String::from_utf8_lossy(&text).into_owned()),
                        span,
                    });
                }
            }
        }
        let key = source_span(source, user.name.span);
        // Users are disabled unless they have the rule `on`.
        match enabled {
            Some((true, _)) => {}
            Some((false, span)) => record.set("enabled", RawValue::Bool(false), span),
            None => record.set("enabled", RawValue::Bool(false), key),
        }
        if !passwords.is_empty() {
            record.set("passwords", RawValue::List(passwords), key);
        }
        if !rules.is_empty() {
            record.set("rules", RawValue::List(rules), key);
        }
        self.users.set(&name, RawValue::Table(record), key);
    }
}

fn hash_reference(hash: &str, user: &str, span: Span, secrets: &mut ImportedSecrets) -> RawNode {
    let mut reference =
        secrets.reference(hash.as_bytes(), &format!("{}_SHA256", password_variable(user)), span);
    if let RawValue::Table(table) = &mut reference.value {
        table.set("hashed", RawValue::Bool(true), span);
    }
    reference
}

/// Converts all occurrences of a directive into one value. `None` if a line has the wrong number of arguments, or is an
/// unknown directive that may hold a password.
fn spec_value(
    lines: &[SourceLine<'_>],
    known: Option<(&Directive, &DirectiveFacts)>,
    secrets: &mut ImportedSecrets,
) -> Option<RawNode> {
    let (source, last) = lines.last()?;
    let span = |source: SourceId, line: &ConfDirective| args_span(source, &line.args, line);
    let last_span = span(*source, last);
    let Some((directive, facts)) = known else {
        // Probably a misspelled password directive: keep its value out of the spec.
        let is_name =
            last.lowercase_name().bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._-".contains(&byte));
        if may_hold_secret(&last.lowercase_name()) || !is_name {
            return None;
        }
        let items = last.args.iter().map(|arg| string_node(&arg_text(arg), source_span(*source, arg.span)));
        let mut items: Vec<RawNode> = items.collect();
        return if items.len() == 1 {
            items.pop()
        } else {
            Some(RawNode { value: RawValue::List(items), span: last_span })
        };
    };
    if directive.secret {
        let [password] = last.args.as_slice() else { return None };
        return Some(match password.value.as_slice() {
            b"" => string_node("", last_span),
            password => secrets.reference(password, &password_variable(directive.name), last_span),
        });
    }
    let takes_one_arg = !takes_list(facts);
    if takes_one_arg && lines.iter().any(|(_, line)| line.args.len() != 1) {
        return None;
    }
    let node = |(source, line): &SourceLine<'_>| {
        let args: Vec<&[u8]> = line.args.iter().map(|arg| arg.value.as_slice()).collect();
        let text = args_to_spec_string(facts, &args);
        let number = text.parse::<i64>().ok().filter(|number| number.to_string() == text);
        let value = match (facts.kind, text.as_str()) {
            (catalog::ValueKind::Bool, "yes" | "no") => RawValue::Bool(text == "yes"),
            (catalog::ValueKind::Memory(_), _) => match number {
                Some(bytes) if bytes > 0 => RawValue::Text(format_size(bytes.unsigned_abs())),
                _ => number.map_or(RawValue::Text(text), RawValue::Integer),
            },
            (catalog::ValueKind::Integer(_), _) => number.map_or(RawValue::Text(text), RawValue::Integer),
            _ => RawValue::Text(text),
        };
        RawNode { value, span: span(*source, line) }
    };
    if facts.repeat == RepeatBehavior::LastWins || lines.len() == 1 {
        return lines.last().map(node);
    }
    Some(RawNode { value: RawValue::List(lines.iter().map(node).collect()), span: last_span })
}

fn string_node(text: &str, span: Span) -> RawNode {
    RawNode { value: RawValue::Text(text.to_owned()), span }
}

fn arg_text(arg: &text::conf::Arg) -> String {
    arg.to_string_lossy().into_owned()
}

/// The name of the environment variable that replaces a password.
pub(super) fn password_variable(user_or_directive: &str) -> String {
    let name: String = user_or_directive
        .chars()
        .map(|c| if c.is_ascii_alphanumeric() { c.to_ascii_uppercase() } else { '_' })
        .collect();
    match name.as_str() {
        "REQUIREPASS" | "MASTERAUTH" | "PRIMARYAUTH" | "AUTH_PASS" | "DEFAULT" => "REDIS_PASSWORD".to_owned(),
        _ => format!("{name}_PASSWORD"),
    }
}
