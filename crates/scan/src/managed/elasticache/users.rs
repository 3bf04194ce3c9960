//! The users and the AUTH token of a cache.

use std::ops::RangeInclusive;

use cachewright_diagnostic::{Diagnostic, Spanned, builtin};
use cachewright_model::spec::is_name;
use cachewright_model::users::DEFAULT_USER;
use cachewright_servers::catalog::{Engine, Release};
use cachewright_servers::text::acl::read_rules;

use super::{Module, mistake, newest, reference_path};
use crate::managed::resources::{Argument, Resource, UNKNOWN, blocks, text};
use crate::managed::{ManagedCache, Property};
use crate::yaml::Yaml;

const PASSWORD_LENGTH: RangeInclusive<usize> = 16..=128;

/// Whether ACL rules add or remove a password or its hash, even with a mistake, as in `on>password`.
pub(super) fn has_password(rules: &str) -> bool {
    let is_pattern = |rule: &str| rule.trim_start_matches('(').starts_with(['~', '&', '%']);
    rules.split_whitespace().any(|rule| !is_pattern(rule) && rule.contains(['>', '<', '#', '!']))
}

impl<'a> Module<'a> {
    pub(super) fn users(&mut self, cache: &mut ManagedCache, body: &Yaml) {
        let token = [&body["auth_token"], &body["auth_token_wo"]]
            .into_iter()
            .find(|token| !token.is_null() && token.as_str() != Some(""));
        if let Some(token) = token {
            self.check_password(token);
            // Modules pass `null` if there is no TLS. A generated text only has this for a token that exists.
            let is_generated =
                token.as_str().and_then(reference_path).is_some_and(|path| path.starts_with("random_"));
            let is_certain = text(token).known().is_some() || token.as_str() == Some(UNKNOWN) || is_generated;
            if is_certain {
                cache.set(&["config", "requirepass"], cache.password(DEFAULT_USER, 0), body.span);
            } else {
                cache.unknown(Property::Password.name(), body.span, String::new());
            }
        }
        let groups = body["user_group_ids"].one_or_many();
        match groups.iter().map(|group| self.members(group)).collect::<Option<Vec<_>>>() {
            Some(users) => users.concat().into_iter().for_each(|user| self.add_user(cache, user)),
            None => {
                cache.unknown(Property::Users.name(), body["user_group_ids"].span, "its users are not known");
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
    pub(super) fn unattached_users(&mut self, caches: &[ManagedCache]) -> Vec<ManagedCache> {
        let attached: Vec<_> = caches.iter().flat_map(|cache| &cache.user_spans).collect();
        let users = self.all("user").filter(|user| !attached.contains(&&user.name.span()));
        let stand_in = |user: &'a Resource| {
            // A Valkey cache also takes the users of Redis.
            let version = newest(|version| version.engine == Engine::Valkey)?;
            let name = Spanned::new(user.name.as_str(), user.name.span());
            let mut cache = ManagedCache::new(
                name,
                cachewright_platforms::elasticache::platform(),
                Release { engine: version.engine, versions: version.version },
            );
            cache.is_server = false;
            cache.set_text(&["version"], &version.version.to_string(), name.span);
            cache.set_topology(None, Spanned::new(0, name.span));
            self.add_user(&mut cache, user);
            Some(cache)
        };
        users.filter_map(stand_in).collect()
    }

    fn add_user(&mut self, cache: &mut ManagedCache, user: &Resource) {
        cache.user_spans.push(user.name.span());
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
            return cache.unknown(
                Property::Users.name(),
                body["access_string"].span,
                "the permissions of a user are not known",
            );
        };
        let name = name.filter(|name| is_name(name)).map_or_else(
            || {
                cache.unknown(
                    Property::Users.name(),
                    user.name.span(),
                    "the name of a user is not known, or is not valid in a spec",
                );
                format!("user-{}", cache.user_spans.len())
            },
            |name| name.value.to_owned(),
        );
        if mode["type"].as_str() == Some("iam") {
            cache.unknown(
                Property::Users.name(),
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
        cache.add_user(
            &name,
            Spanned::new(&rules, access.span),
            is_enabled,
            passwords.len() + inline_passwords,
        );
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
