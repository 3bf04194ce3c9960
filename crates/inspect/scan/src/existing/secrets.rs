//! Replaces the passwords in configuration files with references to environment variables, as a spec has them.
//!
//! Equal passwords get the same variable. It keeps the name that the input has for the password, if there is one, and
//! is otherwise named after the user or directive. A password that is only known at run time is a *placeholder* such as
//! `${NAME}`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::LazyLock;

use cachewright_diagnostic::{Provenance, Sources, Span};
use cachewright_model::spec::secrets::may_hold_secret;
use cachewright_model::spec::{SecretRef, is_env_var, is_reserved_variable};
use cachewright_model::users::password_hash;
use cachewright_model::{Secret, SecretSource, UnknownScope};
use regex::Regex;

use super::FoundPassword;
use crate::ExistingServer;
use crate::conceal::PublicWords;
use crate::process::Environment;

/// Maps each password found to the environment variable that replaces it.
#[derive(Default)]
pub struct ImportedSecrets {
    /// Shows where each password comes from. Without it, all of them count as literals.
    sources: Option<Sources>,
    /// The variables of the server that is being read.
    env: Environment,
    /// Decides which names of variables may be copied into the spec.
    public_words: PublicWords,
    /// Whether a script may edit that server's lines, so that a literal password may be a placeholder.
    may_be_edited: bool,
    /// The variables with a plain password that were returned for the hash of that password.
    unhashed: BTreeSet<String>,
    /// By password and [`Self::producer`].
    variables: BTreeMap<(Vec<u8>, Option<String>), Variable>,
    /// The password of each variable. This and `names_by_hash` are indexes of `variables`, because a file can have
    /// thousands of users.
    passwords_by_name: BTreeMap<String, Vec<u8>>,
    /// The first variable for each SHA-256 hash of a password.
    names_by_hash: BTreeMap<Vec<u8>, String>,
    /// How many variables have asked for each name.
    name_counts: BTreeMap<String, usize>,
}

struct Variable {
    name: String,
    /// False if we only have a placeholder for the password.
    is_known: bool,
}

impl fmt::Debug for ImportedSecrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.names()).finish()
    }
}

impl ImportedSecrets {
    /// Sets the sources that the spans of the passwords refer to.
    #[must_use]
    pub fn for_sources(self, sources: &Sources) -> Self {
        ImportedSecrets { sources: Some(sources.clone()), ..self }
    }

    /// Sets the server that the following passwords belong to.
    pub fn begin_server(&mut self, server: &ExistingServer) {
        self.env = server.env.clone();
        self.public_words = server.public_words.clone();
        self.may_be_edited = server.unknowns.iter().any(|unknown| unknown.scope == UnknownScope::AnyLine);
    }

    /// The reference that replaces a password. The first use of a password names its variable.
    pub(crate) fn reference(&mut self, password: FoundPassword<'_>) -> SecretRef {
        // `CONFIG REWRITE` repeats `requirepass` as a hash, with which `apply` and `drift` could not log in.
        if password.is_hash
            && let Some(name) = self.names_by_hash.get(password.value).cloned()
        {
            self.unhashed.insert(name.clone());
            return SecretRef::Env(name);
        }
        let suffix = if password.is_hash { "_SHA256" } else { "" };
        let name = password_variable(password.owner) + suffix;
        SecretRef::Env(self.variable(password.value, &name, password.span))
    }

    /// Adds a variable for a password that the old servers do not have, and that the user must choose. Returns its name.
    pub fn add_new(&mut self, owner: &str) -> String {
        let base = password_variable(owner);
        let name = self.unused_name(if is_env_var(&base) { &base } else { "PASSWORD" });
        let placeholder = format!("${{{name}}}").into_bytes();
        self.passwords_by_name.insert(name.clone(), placeholder.clone());
        self.variables.insert((placeholder, None), Variable { name: name.clone(), is_known: false });
        name
    }

    /// Whether this reference replaces a hash, although its variable holds the plain password.
    pub fn is_unhashed(&self, reference: &SecretRef) -> bool {
        matches!(reference, SecretRef::Env(name) if self.unhashed.contains(name))
    }

    /// The name of the variable for a password. `name` is used for a new variable if the input suggests no other.
    fn variable(&mut self, password: &[u8], name: &str, span: Span) -> String {
        let key = (password.to_vec(), self.producer(span));
        if !self.variables.contains_key(&key) {
            let mut variable = self.new_variable(&String::from_utf8_lossy(password), name, span);
            variable.name = self.unused_name(&variable.name);
            self.passwords_by_name.insert(variable.name.clone(), password.to_vec());
            self.names_by_hash
                .entry(password_hash(password).into_bytes())
                .or_insert_with(|| variable.name.clone());
            self.variables.insert(key.clone(), variable);
        }
        self.variables[&key].name.clone()
    }

    /// The command or path that an unknown password comes from. `$(vault read a)` and `$(vault read b)` have the same
    /// placeholder, but are two passwords. `None` for the upper-case name of a variable, which says enough.
    fn producer(&self, span: Span) -> Option<String> {
        let sources = self.sources.as_ref()?;
        let placeholder = sources.mapped(span).parts().find(|part| part.has(Provenance::Unknown))?;
        if !placeholder.contains(|c: char| c.is_ascii_lowercase()) {
            return None;
        }
        Some(sources.slice(sources.resolve(placeholder.span())).to_owned())
    }

    /// Names the variable for a new password. It takes the first valid name of these: the variable that the password
    /// was expanded from, a variable of the server with the same value, and `fallback`.
    fn new_variable(&self, password: &str, fallback: &str, span: Span) -> Variable {
        let is_known = self.sources.iter().all(|sources| !sources.mapped(span).has(Provenance::Unknown));
        let written_name = if is_known {
            self.sources.as_ref().and_then(|sources| variable_at(sources, span, password))
        } else {
            password.strip_circumfix("${", '}')
        };
        // Prefer a name with `PASS`, and then a short one: of `REDIS_PASSWORD` and `REDIS_MASTER_PASSWORD`, the shorter
        // name fits both uses.
        let in_env = self
            .env
            .names_with_value(password)
            .filter(|name| may_hold_secret(name))
            .min_by_key(|name| (!name.contains("PASS"), name.len()));
        let found =
            written_name.into_iter().chain(in_env).filter(|name| self.public_words.allows_variable(name));
        let base = found
            .chain([fallback])
            .find(|name| is_env_var(name) && !is_reserved_variable(name))
            .unwrap_or("PASSWORD");
        Variable { name: base.to_owned(), is_known: is_known && !self.may_be_edited }
    }

    /// `base`, or else `base_2` and so on.
    fn unused_name(&mut self, base: &str) -> String {
        let count = self.name_counts.entry(base.to_owned()).or_default();
        loop {
            *count += 1;
            let name = if *count == 1 { base.to_owned() } else { format!("{base}_{count}") };
            if !self.passwords_by_name.contains_key(&name) {
                return name;
            }
        }
    }

    /// The names of all variables.
    pub fn names(&self) -> BTreeSet<&str> {
        self.variables.values().map(|variable| variable.name.as_str()).collect()
    }

    /// Each variable with its password, if that is known: a placeholder only has a name.
    pub fn variables(&self) -> impl Iterator<Item = (&str, &[u8])> {
        let known = self.variables.iter().filter(|(_, variable)| variable.is_known);
        known.map(|((password, _), variable)| (variable.name.as_str(), password.as_slice()))
    }
}

/// Gives the password or placeholder that a reference replaces.
impl SecretSource for ImportedSecrets {
    fn get(&self, reference: &SecretRef) -> Option<Secret> {
        let SecretRef::Env(name) = reference else { return None };
        self.passwords_by_name.get(name).cloned().map(Secret)
    }
}

/// The name of the environment variable that replaces a password.
fn password_variable(user_or_directive: &str) -> String {
    let name: String = user_or_directive
        .chars()
        .map(|c| if c.is_ascii_alphanumeric() { c.to_ascii_uppercase() } else { '_' })
        .collect();
    match name.as_str() {
        "REQUIREPASS" | "MASTERAUTH" | "PRIMARYAUTH" | "AUTH_PASS" | "DEFAULT" => "REDIS_PASSWORD".to_owned(),
        _ => format!("{name}_PASSWORD"),
    }
}

/// The variable that a known password was expanded from, or is the default of.
fn variable_at<'s>(sources: &'s Sources, span: Span, password: &str) -> Option<&'s str> {
    /// Matches a whole `$NAME`, `$(NAME)` or `${NAME…}`. Names are ASCII, and a Unicode `\w` is slow to compile.
    static EXPANSION: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r#"^["'>]*\$+(?:((?-u:\w)+)|\(((?-u:\w)+)\)|\{((?-u:\w)+)[^}]*\})["']*$"#)
            .expect("the pattern is valid")
    });
    /// Matches the `${NAME:-` before a default.
    static DEFAULT: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r#"(?-u)\$\{(\w+):?-["']?$"#).expect("the pattern is valid"));

    let written = sources.resolve(span);
    let captures = EXPANSION.captures(sources.slice(written)).or_else(|| {
        let before = sources.slice(Span { start: 0, end: written.start, ..written });
        DEFAULT.captures(before.rsplit('\n').next()?)
    })?;
    let name = captures.iter().flatten().last()?.as_str();
    // A password can look like a variable.
    (!password.contains(name)).then_some(name)
}
