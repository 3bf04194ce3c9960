//! The parts of start.sh that read secrets on the host and add them to the working files.

use std::fmt::Write as _;

use serde::Serialize;

use crate::spec::SecretRef;

use super::artifact::{SecretLocation, SecretSlot};
use super::bootstrap::quote_for_assignment;
use super::error::RenderErrorKind;
use super::server_conf::RewriteQuoting;

/// Each string consists of whole lines of sh, or is empty.
#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct StartSecrets {
    /// Whether the script has to add any secret.
    any: bool,
    /// Whether any secret is an `env` reference.
    from_environment: bool,
    /// Whether any secret is a `file` reference.
    from_file: bool,
    /// Moves secrets from the environment to variables that are not exported.
    taken: String,
    /// The arms of the shell `case` that reads a secret, given its number, from a variable or a file.
    sources: String,
    /// One call of the shell function `line` for each secret directive of the configuration file.
    lines: String,
    /// The arms of the shell `case` that adds the password hashes of an ACL user, given its name.
    passwords: String,
}

impl StartSecrets {
    /// Builds the shell code for the secrets in `slots`, except those whose values are already in the rendered files.
    pub(super) fn new(slots: &[SecretSlot], rewrite: RewriteQuoting) -> Result<Self, RenderErrorKind> {
        let mut numbered: Vec<&SecretRef> = Vec::new();
        let mut users: Vec<(&str, Vec<String>)> = Vec::new();
        let mut parts = StartSecrets::default();
        for slot in slots.iter().filter(|slot| !slot.filled) {
            let number = secret_number(&mut numbered, &slot.reference);
            match &slot.location {
                SecretLocation::User(name) | SecretLocation::UserHash(name) => {
                    let is_hash = matches!(slot.location, SecretLocation::UserHash(_));
                    let call = format!("{} {number}", if is_hash { "as_hash" } else { "hashed" });
                    match users.iter_mut().find(|(user, _)| user == name) {
                        Some((_, calls)) => calls.push(call),
                        None => users.push((name, vec![call])),
                    }
                }
                location => {
                    let (quoting, words) =
                        (quoting(location, rewrite), quote_for_assignment(&location.to_string())?);
                    // Writing to a String cannot fail, here and below.
                    let _ = writeln!(parts.lines, "    line {quoting} {words} {number}");
                }
            }
        }
        for (name, calls) in users {
            let _ =
                writeln!(parts.passwords, "        {}) {} ;;", quote_for_assignment(name)?, calls.join("; "));
        }
        parts.add_sources(&numbered)?;
        Ok(parts)
    }

    /// Adds where each secret comes from.
    fn add_sources(&mut self, numbered: &[&SecretRef]) -> Result<(), RenderErrorKind> {
        let (mut taken, mut internal_names, mut variables) = (String::new(), String::new(), String::new());
        for (index, secret) in numbered.iter().enumerate() {
            let number = index + 1;
            self.any = true;
            match secret {
                SecretRef::Env(name) => {
                    self.from_environment = true;
                    let _ = writeln!(taken, "cachewright_secret_{number}=${{{name}-}}");
                    let _ = write!(internal_names, " cachewright_secret_{number}");
                    let _ = write!(variables, " {name}");
                    let _ = writeln!(
                        self.sources,
                        "        {number}) from_environment {name} \"$cachewright_secret_{number}\" ;;"
                    );
                }
                SecretRef::File(path) => {
                    self.from_file = true;
                    let _ = writeln!(
                        self.sources,
                        "        {number}) from_file {} ;;",
                        quote_for_assignment(path)?
                    );
                }
            }
        }
        if !variables.is_empty() {
            // An inherited variable stays exported when it is assigned, so unset the internal names first.
            self.taken = format!("unset -v{internal_names}\n{taken}unset -v{variables}\n");
        }
        Ok(())
    }
}

/// The 1-based position of `secret` in `numbered`, by which the script refers to it. Appends it if it is new.
fn secret_number<'s>(numbered: &mut Vec<&'s SecretRef>, secret: &'s SecretRef) -> usize {
    let index = numbered.iter().position(|known| *known == secret).unwrap_or_else(|| {
        numbered.push(secret);
        numbered.len() - 1
    });
    index + 1
}

/// How the server quotes the secret when it rewrites its file. This limits the characters that it may contain.
fn quoting(location: &SecretLocation, rewrite: RewriteQuoting) -> &'static str {
    match (location, rewrite) {
        (SecretLocation::Sentinel(_), _) => "bare",
        (SecretLocation::Directive(name), RewriteQuoting::UnquotedRequirepass) if name == "requirepass" => {
            "bare"
        }
        (_, RewriteQuoting::Unescaped) => "unescaped",
        (_, RewriteQuoting::Correct | RewriteQuoting::UnquotedRequirepass) => "quoted",
    }
}
