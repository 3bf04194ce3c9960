//! Canaries are unique fake secrets. Tests search output for them, in many encodings, to detect leaks.

use std::collections::BTreeMap;
use std::sync::{Mutex, OnceLock};

use sha2::{Digest, Sha256};

/// The start and end of every canary. Neither occurs in normal output, so that parts of a canary are found too.
const PREFIX: &str = "c4n4ry";
const SUFFIX: &str = "b1rd";
/// A suffix that needs quoting. It has no spaces or quotes, which old servers mangle.
const SPECIAL_CHARS: &str = "$HOME#%&;|x";

/// A secret that occurs nowhere else.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Canary(pub(crate) usize);

impl Canary {
    /// The part that does not change with quoting.
    pub(crate) fn marker(self) -> String {
        format!("{PREFIX}{:04}{SUFFIX}", self.0)
    }

    /// The whole secret.
    pub(crate) fn value(self) -> String {
        self.marker() + SPECIAL_CHARS
    }

    /// Its SHA-256, as ACL files have it.
    pub(crate) fn hash(self) -> String {
        static CACHE: Mutex<BTreeMap<usize, String>> = Mutex::new(BTreeMap::new());
        let mut cache = CACHE.lock().unwrap();
        cache.entry(self.0).or_insert_with(|| hex(&Sha256::digest(self.value()))).clone()
    }

    /// Whether a text contains the secret, apart from quoting.
    pub(crate) fn is_in(self, text: &[u8]) -> bool {
        String::from_utf8_lossy(text).contains(&self.marker())
    }
}

pub(crate) fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Searches `text` for the start or end of any canary, in many encodings, and describes the first hit.
///
/// `hashed` is only for one more search: a hash has no recognizable part, so only the SHA-256 hashes of these
/// canaries are found. With an empty list, every other form is still found.
pub(crate) fn find_leak(text: &[u8], hashed: &[Canary]) -> Option<String> {
    static BASE64: OnceLock<Vec<String>> = OnceLock::new();
    static FORMS: OnceLock<Vec<(&str, String)>> = OnceLock::new();
    let text = String::from_utf8_lossy(text);
    let lower = text.to_ascii_lowercase();

    // Quotes and backslashes could split a canary, so remove them.
    let unquoted: String = lower.chars().filter(|c| !"\\'\"`".contains(*c)).collect();
    let text_forms = FORMS.get_or_init(|| [PREFIX, SUFFIX].into_iter().flat_map(forms).collect());
    if let Some((name, form)) = text_forms.iter().find(|(_, form)| unquoted.contains(form)) {
        return Some(format!("{form}, {name}"));
    }

    // Base64 is case-sensitive, so it is searched in the original text.
    let base64_forms =
        BASE64.get_or_init(|| [PREFIX, SUFFIX].iter().flat_map(|part| base64(part.as_bytes())).collect());
    if let Some(form) = base64_forms.iter().find(|form| text.contains(form.as_str())) {
        return Some(format!("{form}, in base64"));
    }

    let hash = hashed.iter().find(|canary| lower.contains(&canary.hash()));
    hash.map(|canary| format!("the SHA-256 of {canary:?}"))
}

/// The encoded forms of a part of a canary, in lower case and without backslashes.
fn forms(part: &str) -> Vec<(&'static str, String)> {
    vec![
        ("as it is", part.to_owned()),
        ("backwards", part.chars().rev().collect()),
        ("in hexadecimal", encode(part, |byte| format!("{byte:02x}"), "")),
        ("in hexadecimal with blanks", encode(part, |byte| format!("{byte:02x}"), " ")),
        ("with percent signs", encode(part, |byte| format!("%{byte:02x}"), "")),
        ("in escapes", encode(part, |byte| format!("x{byte:02x}"), "")),
        ("in octal escapes", encode(part, |byte| format!("{byte:03o}"), "")),
        ("in short octal escapes", encode(part, |byte| format!("{byte:o}"), "")),
        ("in Unicode escapes", encode(part, |byte| format!("u00{byte:02x}"), "")),
        ("as numbers", encode(part, |byte| byte.to_string(), ", ")),
        ("as numbers", encode(part, |byte| byte.to_string(), ",")),
    ]
}

/// Encodes each byte of `part`, and joins the results.
fn encode(part: &str, encode_byte: impl Fn(u8) -> String, separator: &str) -> String {
    part.bytes().map(encode_byte).collect::<Vec<_>>().join(separator)
}

/// The base64 forms of a part of a text, for every alignment. Digits that depend on neighbouring bytes are left out.
fn base64(part: &[u8]) -> [String; 3] {
    let bits: Vec<bool> =
        part.iter().flat_map(|byte| (0..8).rev().map(move |bit| byte >> bit & 1 == 1)).collect();
    [0, 1, 2].map(|bytes_before| {
        // The number of bits of the first byte that belong to the digit of the byte before it.
        let skip = (6 - bytes_before * 8 % 6) % 6;
        bits[skip..].as_chunks().0.iter().copied().map(base64_digit).collect()
    })
}

fn base64_digit(six_bits: [bool; 6]) -> char {
    const DIGITS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let value = six_bits.iter().fold(0usize, |value, bit| value << 1 | usize::from(*bit));
    char::from(DIGITS[value])
}
