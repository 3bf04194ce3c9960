//! The lines of sentinel.conf that begin with `sentinel`.
//!
//! Sentinel rewrites them without quotes at its first start, so values that need quotes are rejected.

use cachewright_model::Setting;
use cachewright_model::spec::SecretRef;
use cachewright_servers::text::Unrepresentable;
use cachewright_servers::text::sentinel::survives_rewrite;

use super::artifact::{SecretLocation, SecretSlot};
use super::block::push_line;
use super::error::RenderErrorKind;
use super::server_conf::WriteOptions;

/// Accumulates `sentinel` directives and the secrets that they need.
#[derive(Debug, Default)]
pub(super) struct SentinelLines {
    /// The lines, newline-terminated.
    pub(super) text: String,
    /// The secrets, in the order of their lines.
    pub(super) secrets: Vec<SecretSlot>,
}

impl SentinelLines {
    /// Adds the lines of a setting. `name` is the master name, for settings of one deployment.
    pub(super) fn push_setting(
        &mut self,
        options: WriteOptions<'_>,
        setting: &Setting,
        name: Option<&str>,
    ) -> Result<(), RenderErrorKind> {
        let prefix: Vec<&str> = std::iter::once(setting.name.as_str()).chain(name).collect();
        if let Some(secret) = setting.secret() {
            return self.push_secret(options, &prefix, secret);
        }
        // Skip an empty global setting: that is its default, and Sentinel could not rewrite it without quotes.
        if name.is_none() && *setting.words == [[""]] {
            return Ok(());
        }
        for args in &setting.words {
            let words: Vec<&str> = prefix.iter().copied().chain(args.iter().map(String::as_str)).collect();
            self.push_args(&words)?;
        }
        Ok(())
    }

    /// Adds the line `sentinel WORDS…`.
    pub(super) fn push_args(&mut self, words: &[&str]) -> Result<(), RenderErrorKind> {
        let args: Vec<Vec<u8>> = words.iter().map(|word| word.as_bytes().to_vec()).collect();
        let option = words.first().copied().unwrap_or_default();
        self.push_checked_line(&args, &format!("sentinel {option}"), None)
    }

    /// Adds the directive with its secret, or a placeholder.
    pub(super) fn push_secret(
        &mut self,
        options: WriteOptions<'_>,
        prefix: &[&str],
        reference: &SecretRef,
    ) -> Result<(), RenderErrorKind> {
        let location = SecretLocation::Sentinel(prefix.join(" "));
        let what = location.to_string();
        let (secret, slot) = options.resolver.resolve(reference, location)?;
        self.secrets.push(slot);
        let Some(secret) = secret else {
            options.push_missing_secret(&mut self.text, &what, reference);
            return Ok(());
        };
        let mut args: Vec<Vec<u8>> = prefix.iter().map(|word| word.as_bytes().to_vec()).collect();
        args.push(secret.0);
        self.push_checked_line(&args, &what, Some(reference))
    }

    /// Adds a line, unless Sentinel's rewrite would corrupt it. `what` and `secret` only name the line in the error.
    fn push_checked_line(
        &mut self,
        args: &[Vec<u8>],
        what: &str,
        secret: Option<&SecretRef>,
    ) -> Result<(), RenderErrorKind> {
        for arg in args {
            survives_rewrite(arg).map_err(|cause| unrepresentable(what, secret, cause))?;
        }
        push_line(&mut self.text, "sentinel", args).map_err(|cause| unrepresentable(what, secret, cause))
    }
}

fn unrepresentable(what: &str, secret: Option<&SecretRef>, cause: Unrepresentable) -> RenderErrorKind {
    RenderErrorKind::Unrepresentable { what: what.to_owned(), secret: secret.cloned(), cause }
}
