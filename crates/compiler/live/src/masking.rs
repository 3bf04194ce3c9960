//! Masks secrets in what a server or a host prints.
//!
//! Secrets in such text are not marked, so the text must be searched for their values. This is the only code that does so, and it runs
//! where the text is read: in a connection for error replies, and in a host of `apply` for logs and failed commands.

use std::collections::BTreeSet;
use std::fmt;
use std::ops::{Deref, Range};
use std::sync::{Arc, PoisonError, RwLock};

use cachewright_model::users::password_hash;
use cachewright_servers::secret::{MASK, Secret};
use cachewright_servers::text::conf::force_quote;

/// Servers cut off what they echo, so this much of the start of a longer secret counts too.
const MIN_PREFIX_BYTES: usize = 16;
/// A shorter secret only counts as a whole word. Otherwise a password such as `e` would garble every message.
const MIN_BYTES_INSIDE_WORD: usize = 8;

/// The secrets that a run has read so far. Its clones share them.
#[derive(Debug, Clone, Default)]
pub struct KnownSecrets {
    spellings: Arc<RwLock<BTreeSet<Secret<String>>>>,
}

/// Text from a server or a host that may go into a message. Only [`KnownSecrets::mask`] makes one.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Masked(String);

impl KnownSecrets {
    /// Adds a secret, in each spelling in which a server or a script may print it.
    pub fn add(&self, secret: &Secret) {
        if secret.0.is_empty() {
            return;
        }
        let text = String::from_utf8_lossy(&secret.0);
        let mut spellings = vec![
            text.to_string(),
            // An error reply has only one line.
            text.replace(['\r', '\n'], " "),
            // A server that refuses its file logs the line, as `start.sh` or `render` has written it.
            text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n"),
            password_hash(&secret.0),
        ];
        if let Ok(quoted) = force_quote(&secret.0) {
            // The escaped text, without the quotes around it.
            spellings.push(quoted[1..quoted.len() - 1].to_owned());
        }
        let trimmed = spellings.iter().map(|text| text.trim()).filter(|text| !text.is_empty());
        let mut known = self.spellings.write().unwrap_or_else(PoisonError::into_inner);
        known.extend(trimmed.map(|text| Secret(text.to_owned())));
    }

    /// Replaces every known secret in `output` with a mask, and trims the text.
    pub fn mask(&self, output: impl AsRef<[u8]>) -> Masked {
        let output = String::from_utf8_lossy(output.as_ref());
        let text = output.trim();
        let known = self.spellings.read().unwrap_or_else(PoisonError::into_inner);
        // All are found before any is replaced, because one secret can be a part of another.
        let mut found: Vec<Range<usize>> =
            known.iter().flat_map(|secret| occurrences(&secret.0, text)).collect();
        found.sort_unstable_by_key(|range| range.start);

        let mut masked = String::new();
        let mut position = 0;
        for range in found {
            // A range that overlaps the previous one only extends its mask.
            if range.start >= position {
                masked.push_str(&text[position..range.start]);
                masked.push_str(MASK);
            }
            position = position.max(range.end);
        }
        Masked(masked + &text[position..])
    }
}

/// The byte ranges of `text` that hold `secret`, or a long enough start of it.
fn occurrences(secret: &str, text: &str) -> Vec<Range<usize>> {
    let prefix = &secret[..secret.ceil_char_boundary(MIN_PREFIX_BYTES)];
    let mut found = Vec::new();
    for (start, _) in text.match_indices(prefix) {
        let equal = text[start..].chars().zip(secret.chars()).take_while(|(a, b)| a == b);
        let end = start + equal.map(|(c, _)| c.len_utf8()).sum::<usize>();
        let is_inside_word =
            text[..start].ends_with(char::is_alphanumeric) || text[end..].starts_with(char::is_alphanumeric);
        if !is_inside_word || secret.len() >= MIN_BYTES_INSIDE_WORD {
            found.push(start..end);
        }
    }
    found
}

impl Deref for Masked {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Masked {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_secret_is_masked_in_every_form_that_a_server_echoes() {
        let hashed = format!(">>> 'user a on #{}'", password_hash(b"hunter2"));
        for (secrets, text, masked) in [
            (&["hunter2"][..], "bad password 'hunter2'", "bad password '•••'"),
            (&["hunter2"], hashed.as_str(), ">>> 'user a on #•••'"),
            (&["a\"b\\c ä"], r#">>> 'requirepass "a\"b\\c ä"'"#, ">>> 'requirepass \"•••\"'"),
            (&["two\nlines"], "no such option two lines", "no such option •••"),
            (&["0123456789abcdefghijklmnop"], "got '0123456789abcdefgh'", "got '•••'"),
            (&["password", "password-next"], "password-next, xpasswordx", "•••, x•••x"),
            (&["e", ""], "the server refuses e", "the server refuses •••"),
        ] {
            let known = KnownSecrets::default();
            for secret in secrets {
                known.clone().add(&Secret(secret.as_bytes().to_vec()));
            }
            assert_eq!(&*known.mask(text), masked);
        }
    }
}
