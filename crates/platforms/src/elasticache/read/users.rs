//! The users and the AUTH token of a cache.

use std::ops::RangeInclusive;

use cachewright_diagnostic::{Diagnostic, Spanned, builtin};
use cachewright_model::spec::{SecretRef, is_env_var, is_name, is_reserved_variable};
use cachewright_model::users::DEFAULT_USER;
use cachewright_model::{ExistingCache, Property, Secret};
use cachewright_servers::catalog::Engine;
use cachewright_servers::text::acl::read_rules;

use super::{Module, mistake, newest};
use crate::elasticache::{platform, service};
use crate::terraform::{Argument, Resource, UNKNOWN, blocks, is_required_variable, reference_path, text};
use crate::yaml::Yaml;

const PASSWORD_LENGTH: RangeInclusive<usize> = 16..=128;

/// Whether ACL rules add or remove a password or its hash, even with a mistake, as in `on>password`.
pub(super) fn has_password(rules: &str) -> bool {
    let is_pattern = |rule: &str| rule.trim_start_matches('(').starts_with(['~', '&', '%']);
    rules.split_whitespace().any(|rule| !is_pattern(rule) && rule.contains(['>', '<', '#', '!']))
}

/// The variable for a password of a user. If Terraform takes it from a variable or a resource, it is named after that, so
/// that a comparison sees when it comes from another one.
fn password_reference(cache: &mut ExistingCache, user: &str, index: usize, written: &Yaml) -> SecretRef {
    let path = written.as_str().filter(|text| *text != UNKNOWN).and_then(reference_path);
    let name = path.map(|path| match path.strip_prefix("var.") {
        Some(variable) if is_env_var(variable) => variable.to_owned(),
        _ => path.replace(|c: char| !c.is_ascii_alphanumeric(), "_").to_ascii_uppercase(),
    });
    if let Some(name) = name.filter(|name| is_env_var(name) && !is_reserved_variable(name)) {
        return SecretRef::Env(name);
    }
    let reference = ExistingCache::password_variable(&cache.name, user, index);
    if let Some(literal) = text(written).known().filter(|literal| !literal.is_empty()) {
        cache.literals.insert(reference.clone(), Secret(literal.value.as_bytes().to_vec()));
    }
    reference
}

impl<'a> Module<'a> {
    pub(super) fn users(&mut self, cache: &mut ExistingCache, body: &Yaml) {
        let token = [&body["auth_token"], &body["auth_token_wo"]]
            .into_iter()
            .find(|token| !token.is_null() && token.as_str() != Some(""));
        if let Some(token) = token {
            self.check_password(token);
            // Modules pass `null` if there is no TLS. A generated text only has this for a token that exists.
            let is_set =
                token.as_str().and_then(reference_path).is_some_and(|path| match path.strip_prefix("var.") {
                    Some(variable) => {
                        body["transit_encryption_enabled"].is_true()
                            && is_required_variable(self.resources, variable)
                    }
                    None => path.starts_with("random_"),
                });
            if text(token).known().is_some() || token.as_str() == Some(UNKNOWN) || is_set {
                cache.password =
                    Some(Spanned::new(password_reference(cache, DEFAULT_USER, 0, token), body.span));
            } else {
                cache.add_unknown(Property::Password, token.span, String::new());
            }
        }
        let groups = body["user_group_ids"].one_or_many();
        match groups.iter().map(|group| self.members(group)).collect::<Option<Vec<_>>>() {
            Some(users) => users.concat().into_iter().for_each(|user| self.add_user(cache, user)),
            None => {
                cache.add_unknown(Property::Users, body["user_group_ids"].span, "its users are not known");
            }
        }
    }

    /// `None` unless all are known.
    fn members(&self, reference: &Yaml) -> Option<Vec<&'a Resource>> {
        let group = self.resolve(reference, "user_group", "user_group_id")?;
        let users =
            group.body["user_ids"].one_or_many().iter().map(|user| self.resolve(user, "user", "user_id"));
        users
            .collect::<Option<Vec<_>>>()
            .filter(|users| !users.is_empty() && self.all("user_group_association").next().is_none())
    }

    /// A stand-in cache for each user of no known cache.
    pub(super) fn unattached_users(&mut self) -> Vec<ExistingCache> {
        // A Valkey cache also takes the users of Redis.
        let Some(version) = newest(|version| version.engine == Engine::Valkey) else { return Vec::new() };
        let mut caches = Vec::new();
        for user in self.all("user") {
            if !self.attached_users.contains(&user.name.span()) {
                let name = Spanned::new(user.name.as_str(), user.name.span());
                let mut cache =
                    ExistingCache::new(name, platform(), service(), Spanned::new(version, name.span));
                cache.is_server = false;
                self.add_user(&mut cache, user);
                caches.push(cache);
            }
        }
        caches
    }

    fn add_user(&mut self, cache: &mut ExistingCache, user: &Resource) {
        self.attached_users.insert(user.name.span());
        let body = &user.body;
        let mode = blocks(&body["authentication_mode"]).first().unwrap_or(body);
        let passwords =
            [&body["passwords"], &mode["passwords"], &body["passwords_wo"]].map(Yaml::one_or_many);
        let passwords = passwords.into_iter().find(|list| !list.is_empty()).unwrap_or_default();
        for password in passwords {
            self.check_password(password);
        }
        let (Argument::Known(access), name) =
            (text(&body["access_string"]), text(&body["user_name"]).known())
        else {
            return cache.add_unknown(
                Property::Users,
                body["access_string"].span,
                "the permissions of a user are not known",
            );
        };
        let name = name.filter(|name| is_name(name)).map_or_else(
            || {
                cache.add_unknown(
                    Property::Users,
                    user.name.span(),
                    "the name of a user is not known, or is not valid in a spec",
                );
                format!("user-{}", cache.users.entries().count() + 1)
            },
            |name| name.value.to_owned(),
        );
        if mode["type"].as_str() == Some("iam") {
            cache.add_unknown(
                Property::Users,
                mode["type"].span,
                format!("`{name}` logs in with IAM, which a spec cannot express"),
            );
        }
        let is_open = body["no_password_required"].is_true()
            || mode["type"].as_str().is_some_and(|kind| kind.starts_with("no-password"));
        let is_enabled = access.split_whitespace().rfind(|word| ["on", "off"].contains(word)) == Some("on");
        let mut rules: Vec<&str> =
            access.split_whitespace().filter(|word| !["on", "off"].contains(word)).collect();
        let inline_passwords = rules.iter().filter(|rule| rule.starts_with(['>', '#'])).count();
        if has_password(access.value) {
            self.diagnostics.push(
                Diagnostic::new(builtin::LITERAL_SECRET, access.span, format!("a password of `{name}` is in its access string"))
                    .help("move it to `passwords`, and pass it in as a variable")
                    .note("these files are checked in and shown in reviews; change the password, it is no longer secret"),
            );
            // What is not a rule may be the rest of a password with a space in it.
            rules.retain(|rule| {
                !has_password(rule) && read_rules(rule.trim_matches(['(', ')'])).errors.is_empty()
            });
        }
        // A stand-in has the wrong engine for a user without a password.
        if is_open && is_enabled && cache.is_server {
            rules.push("nopass");
        }
        let rules = if rules.is_empty() { "-@all".to_owned() } else { rules.join(" ") };
        let mut references = Vec::new();
        for (index, password) in passwords.iter().enumerate() {
            references.push(password_reference(cache, &name, index, password));
        }
        for index in passwords.len()..passwords.len() + inline_passwords {
            references.push(ExistingCache::password_variable(&cache.name, &name, index));
        }
        cache.add_user(&name, Spanned::new(&rules, access.span), is_enabled, references);
    }

    fn check_password(&mut self, password: &Yaml) {
        if let Some(password) =
            text(password).known().filter(|password| !PASSWORD_LENGTH.contains(&password.len()))
        {
            self.diagnostics.push(mistake(
                password.span,
                "a password on ElastiCache has 16 to 128 characters",
                "generate one, and pass it in as a variable",
            ));
        }
    }
}
