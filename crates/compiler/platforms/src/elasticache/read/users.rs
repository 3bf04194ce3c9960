//! Converts ElastiCache users and their passwords, from Terraform or from AWS, into the users of a cache.

use std::ops::RangeInclusive;

use cachewright_diagnostic::{Diagnostic, Diagnostics, Spanned, builtin};
use cachewright_files::yaml::Yaml;
use cachewright_model::spec::{SecretRef, is_env_var, is_name, is_reserved_variable};
use cachewright_model::{ExistingCache, Property, Secret};
use cachewright_servers::catalog::Engine;
use cachewright_servers::text::acl::read_rules;

use super::{mistake, newest};
use crate::Reading;
use crate::elasticache::{platform, service};
use crate::terraform::{Argument, UNKNOWN, reference_path, text};

const PASSWORD_LENGTH: RangeInclusive<usize> = 16..=128;

/// Whether ACL rules add or remove a password or its hash, even with a mistake, as in `on>password`.
fn has_password(rules: &str) -> bool {
    let is_pattern = |rule: &str| rule.trim_start_matches('(').starts_with(['~', '&', '%']);
    rules.split_whitespace().any(|rule| !is_pattern(rule) && rule.contains(['>', '<', '#', '!']))
}

/// Marks the access strings that contain a password as secret, so that no finding shows them.
pub(super) fn mark_access_strings<'a>(all: impl Iterator<Item = &'a Yaml>, reading: &mut Reading<'_>) {
    let with_password = all.filter(|rules| rules.as_str().is_some_and(has_password));
    reading.sources.mark_secrets(with_password.map(|rules| rules.span));
}

/// The environment variable with which a spec refers to password number `index` of a user. `written` is its value in
/// Terraform, if any.
///
/// If Terraform takes the password from a variable or a resource, the name follows from that, so that a comparison sees
/// when the source changes. Otherwise, the name is made up, and a literal is kept in `cache` for comparisons.
pub(super) fn password_reference(
    cache: &mut ExistingCache,
    user: &str,
    index: usize,
    written: Option<&Yaml>,
) -> SecretRef {
    let path = written.and_then(Yaml::as_str).filter(|text| *text != UNKNOWN).and_then(reference_path);
    let name = path.map(|path| match path.strip_prefix("var.") {
        Some(variable) if is_env_var(variable) => variable.to_owned(),
        _ => path.replace(|c: char| !c.is_ascii_alphanumeric(), "_").to_ascii_uppercase(),
    });
    if let Some(name) = name.filter(|name| is_env_var(name) && !is_reserved_variable(name)) {
        return SecretRef::Env(name);
    }
    let reference = ExistingCache::password_variable(&cache.name, user, index);
    if let Some(literal) =
        written.and_then(|written| text(written).known()).filter(|literal| !literal.is_empty())
    {
        cache.literals.insert(reference.clone(), Secret(literal.value.as_bytes().to_vec()));
    }
    reference
}

/// What Terraform or AWS states about a user.
pub(super) struct User<'a> {
    pub id: Spanned<&'a str>,
    pub name: &'a Yaml,
    /// Its ACL rules.
    pub access: &'a Yaml,
    /// `password`, `iam`, or a word that starts with `no-password`.
    pub login: &'a Yaml,
    pub needs_no_password: bool,
    /// An item is `None` if AWS only reports that the password exists.
    pub passwords: Vec<Option<&'a Yaml>>,
}

impl User<'_> {
    /// A placeholder cache that holds only this user, so that a user who belongs to no known cache is checked too.
    pub(super) fn stand_in(&self, diagnostics: &mut Diagnostics) -> Option<ExistingCache> {
        // A Valkey cache also takes the users of Redis.
        let version = Spanned::new(newest(|version| version.engine == Engine::Valkey)?, self.id.span);
        let mut cache = ExistingCache::new(self.id, platform(), service(), version);
        cache.is_server = false;
        self.add_to(&mut cache, diagnostics);
        Some(cache)
    }

    /// Checks this user, and adds it to `cache`. Its access string is split into what a spec keeps apart: whether the
    /// user is enabled, its passwords, and its other rules.
    pub(super) fn add_to(&self, cache: &mut ExistingCache, diagnostics: &mut Diagnostics) {
        for password in self.passwords.iter().flatten() {
            check_password(password, diagnostics);
        }
        let Argument::Known(access) = text(self.access) else {
            return cache.add_unknown(
                Property::Users,
                self.access.span,
                "the permissions of a user are not known",
            );
        };
        let name = self.name_in_spec(cache);
        if self.login.as_str() == Some("iam") {
            cache.add_unknown(
                Property::Users,
                self.login.span,
                format!("`{name}` logs in with IAM, which a spec cannot express"),
            );
        }

        let is_open =
            self.needs_no_password || self.login.as_str().is_some_and(|kind| kind.starts_with("no-password"));
        // The last `on` or `off` wins.
        let is_enabled = access.split_whitespace().rfind(|word| ["on", "off"].contains(word)) == Some("on");
        let mut rules: Vec<&str> =
            access.split_whitespace().filter(|word| !["on", "off"].contains(word)).collect();
        let inline_passwords = rules.iter().filter(|rule| rule.starts_with(['>', '#'])).count();
        if has_password(access.value) {
            diagnostics.push(
                Diagnostic::new(builtin::LITERAL_SECRET, access.span, format!("a password of `{name}` is in its access string"))
                    .help("move it to `passwords`, and pass it in as a variable")
                    .note("these files are checked in and shown in reviews; change the password, it is no longer secret"),
            );
            // What is not a rule may be the rest of a password with a space in it.
            rules.retain(|rule| {
                !has_password(rule) && read_rules(rule.trim_matches(['(', ')'])).errors.is_empty()
            });
        }
        // Leave `nopass` out in the placeholder of `stand_in`, which is not a server. It runs Valkey, which would
        // wrongly reject that for a Redis user.
        if is_open && is_enabled && cache.is_server {
            rules.push("nopass");
        }
        let rules = if rules.is_empty() { "-@all".to_owned() } else { rules.join(" ") };

        let mut references = Vec::new();
        for (index, password) in self.passwords.iter().enumerate() {
            references.push(password_reference(cache, &name, index, *password));
        }
        // The passwords from the access string get the next numbers.
        for index in self.passwords.len()..self.passwords.len() + inline_passwords {
            references.push(ExistingCache::password_variable(&cache.name, &name, index));
        }
        cache.add_user(&name, Spanned::new(&rules, access.span), is_enabled, references);
    }

    /// The user's name. If a spec cannot have it, a made-up one, and the users of `cache` are marked as unknown.
    fn name_in_spec(&self, cache: &mut ExistingCache) -> String {
        if let Some(name) = text(self.name).known()
            && is_name(name.value)
        {
            return name.value.to_owned();
        }
        cache.add_unknown(
            Property::Users,
            self.id.span,
            "the name of a user is not known, or is not valid in a spec",
        );
        format!("user-{}", cache.users.entries().count() + 1)
    }
}

pub(super) fn check_password(password: &Yaml, diagnostics: &mut Diagnostics) {
    if let Some(password) =
        text(password).known().filter(|password| !PASSWORD_LENGTH.contains(&password.len()))
    {
        diagnostics.push(mistake(
            password.span,
            "a password on ElastiCache must have 16 to 128 characters",
            "generate one, and pass it in as a variable",
        ));
    }
}
