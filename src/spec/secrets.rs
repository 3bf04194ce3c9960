//! Finds possible passwords in a text that cannot be parsed. Parsed specs know their secrets.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::OnceLock;

use super::Spec;
use super::scalars::is_variable;
use super::shape::{Field, Shape};
use crate::diagnostic::nearest;
use crate::servers::catalog::{self, Engine, memcached, sentinel};

mod template;
mod tokens;

pub(crate) use template::{in_template, is_near_secret};
use tokens::{Kind, Token};

/// Parts of misspelled or similar names of secret keys.
const LIKE_SECRETS: [&str; 6] = ["pas", "auth", "secret", "pwd", "pw", "credential"];

/// Everything in a text that may be a secret, whether or not the text is valid: the values of secret keys and of
/// similar keys, except references, and passwords in ACL rules. When in doubt, a value counts as secret: it may lack
/// a quote, its key or a bracket.
pub(crate) fn written(text: &str) -> Vec<Range<usize>> {
    let tokens = tokens::read(text);
    let mut places = Vec::new();
    // How far values of each syntax are already hidden. Nested values end no later than the outer one, so every text
    // is read only once.
    let (mut toml_to, mut json_to) = (0, 0);
    // Cached, because texts repeat the same few keys.
    let mut known: BTreeMap<&str, bool> = BTreeMap::new();
    let mut may_hold = |key| *known.entry(key).or_insert_with(|| may_hold_secret(key));
    for at in 0..tokens.len() {
        if let Some((start, toml)) = value_of(text, &tokens, at, &mut may_hold) {
            let done = if toml { json_to.max(toml_to) } else { json_to };
            if start >= done {
                let end = end_of_value(&tokens, start, toml);
                hide_value(text, &tokens[start..end], &tokens, start, &mut places);
                *(if toml { &mut toml_to } else { &mut json_to }) = end;
            }
        }
        hide_rules(text, &tokens[at], &mut places);
    }
    places
}

/// If the token at this place is a key that may hold a secret: the first token of its value, and whether the syntax
/// is TOML.
fn value_of<'t>(
    text: &'t str,
    tokens: &[Token],
    key: usize,
    may_hold_secret: &mut impl FnMut(&'t str) -> bool,
) -> Option<(usize, bool)> {
    let token = tokens.get(key)?;
    let next = tokens.get(key + 1)?.kind;
    let assigns = matches!(next, Kind::Mark('=' | ':'));
    // As in configuration files (`requirepass hunter2`), or with a wrong assignment sign.
    let bare = || match next {
        Kind::Mark('.') => false,
        // A quoted name can also be an item of a list.
        Kind::Mark(_) | Kind::Break if token.kind != Kind::Word => false,
        _ => begins_entry(tokens, key),
    };
    if !token.is_name() || !may_hold_secret(token.inner(text)) || !(assigns || bare()) {
        return None;
    }
    // Values do not begin with these.
    let separates = |token: &&Token| matches!(token.kind, Kind::Mark(mark) if !"[{".contains(mark));
    let signs = tokens[key + 1..].iter().take_while(separates).count();
    Some((key + 1 + signs, next != Kind::Mark(':')))
}

/// Whether a key begins its line, comment or entry, apart from its parent tables (`config.requirepass`).
fn begins_entry(tokens: &[Token], key: usize) -> bool {
    const MAX_DEPTH: usize = 8;
    let before = tokens[..key].rchunks_exact(2).take(MAX_DEPTH);
    let tables = before.take_while(|pair| pair[0].is_name() && pair[1].kind == Kind::Mark('.')).count();
    let first = key - 2 * tables;
    first == 0 || matches!(tokens[first - 1].kind, Kind::Break | Kind::Mark('#' | '{' | ','))
}

/// Where the value that begins at a token ends. An unclosed one ends before the next line that looks like a new
/// statement.
fn end_of_value(tokens: &[Token], start: usize, toml: bool) -> usize {
    let (mut depth, mut begun) = (0usize, false);
    for (at, token) in tokens.iter().enumerate().skip(start) {
        match token.kind {
            Kind::Mark('[' | '{') => depth += 1,
            Kind::Mark(']' | '}' | '#') if depth == 0 => return at,
            Kind::Mark(',') if depth == 0 && is_entry(&tokens[at + 1..]) => return at,
            Kind::Mark(']' | '}') => depth -= 1,
            Kind::Break if depth == 0 && begun => return at,
            Kind::Break if toml && begins_statement(&tokens[at + 1..]) => return at,
            _ => {}
        }
        begun |= token.kind != Kind::Break;
    }
    tokens.len()
}

/// Whether these tokens are `key = …`, `key.key = …` or `"key": …`, as after a comma.
fn is_entry(tokens: &[Token]) -> bool {
    matches!(tokens, [key, sign, ..] if key.is_name() && matches!(sign.kind, Kind::Mark('=' | ':' | '.')))
}

/// Whether a line is `key = …`, `key.key = …` or `[header]`.
fn begins_statement(line: &[Token]) -> bool {
    let mut marks = line.iter().skip_while(|token| token.is_name() || token.kind == Kind::Mark('.'));
    match line.first().map(|token| token.kind) {
        Some(Kind::Mark('[')) => line.get(1).is_some_and(|token| token.kind == Kind::Word),
        Some(_) if line[0].is_name() => marks.next().is_some_and(|token| token.kind == Kind::Mark('=')),
        _ => false,
    }
}

/// Hides a value, except references and the keys of tables.
fn hide_value(text: &str, value: &[Token], all: &[Token], from: usize, places: &mut Vec<Range<usize>>) {
    let (mut depth, mut hidden_to) = (0usize, 0);
    for (at, token) in value.iter().enumerate() {
        let next = all.get(from + at + 1).map(|next| next.kind);
        let is_key = match token.kind {
            Kind::Word => matches!(next, Some(Kind::Mark('=' | ':'))),
            _ => next == Some(Kind::Mark(':')),
        };
        if depth > 0 && is_key && token.is_name() {
            continue;
        }
        match token.kind {
            Kind::Mark('[' | '{') => depth += 1,
            Kind::Mark(']' | '}') => depth = depth.saturating_sub(1),
            Kind::Text { .. } if refers(text, value, at) => {}
            Kind::Text { .. } => places.push(token.at.clone()),
            // Without quotes, it may continue with any characters.
            Kind::Word | Kind::Other if token.at.start < hidden_to => {}
            Kind::Word | Kind::Other => {
                let end = text[token.at.start..].find('\n').map_or(text.len(), |end| token.at.start + end);
                places.push(token.at.start..end);
                hidden_to = end;
            }
            Kind::Mark(_) | Kind::Break => {}
        }
    }
}

/// Whether a text is the source in a reference.
fn refers(text: &str, value: &[Token], at: usize) -> bool {
    let Some(key) = at.checked_sub(2).and_then(|key| value.get(key)) else { return false };
    match key.inner(text) {
        "env" => is_variable(value[at].inner(text)),
        "file" => true,
        _ => false,
    }
}

/// Hides passwords in ACL rules: `>password` and `<password`.
fn hide_rules(text: &str, token: &Token, places: &mut Vec<Range<usize>>) {
    let Kind::Text { closed } = token.kind else { return };
    let content = &text[token.at.clone()];
    for (at, _) in content.match_indices(['>', '<']) {
        let before = content[..at].chars().next_back();
        let rest = &content[at + 1..];
        if before.is_none_or(|c| c.is_whitespace() || "\"'(n".contains(c)) {
            let end = rest.find(|c: char| c.is_whitespace() || "\"')".contains(c)).filter(|_| closed);
            let start = token.at.start + at + 1;
            let place = start..end.map_or(token.at.end, |end| start + end);
            places.extend((!place.is_empty()).then_some(place));
        }
    }
}

/// Whether a key, or the key it was probably meant to be, holds a secret.
pub(crate) fn may_hold_secret(key: &str) -> bool {
    let key = key.trim().to_ascii_lowercase().replace('_', "-");
    let names = names();
    if names.secret.contains(key.as_str()) {
        return true;
    }
    if names.other.contains(key.as_str()) || catalog::directive(Engine::Redis, &key).is_some() {
        return false;
    }
    let is_like = LIKE_SECRETS.iter().any(|part| key.contains(part))
        || nearest(&key, names.secret.iter().copied()).is_some();
    // Looked up last, because that reads the data of all engines.
    let is_known = || {
        memcached::option(&key).is_some()
            || catalog::directive(Engine::Valkey, &key).is_some()
            || [Engine::Redis, Engine::Valkey].iter().any(|one| sentinel::directive(*one, &key).is_some())
    };
    is_like && !is_known()
}

/// Whether a key of the language or a directive holds a secret.
pub(super) fn holds_secret(name: &str) -> bool {
    names().secret.contains(name.to_ascii_lowercase().as_str())
}

/// The keys of the language and the directives that hold secrets, and all other keys of the language.
struct Names {
    secret: BTreeSet<&'static str>,
    other: BTreeSet<&'static str>,
}

fn names() -> &'static Names {
    static NAMES: OnceLock<Names> = OnceLock::new();
    NAMES.get_or_init(|| {
        let mut names = Names { secret: catalog::secrets().collect(), other: BTreeSet::new() };
        names.read(Spec::RECORD.fields);
        names
    })
}

impl Names {
    fn read(&mut self, fields: &'static [Field]) {
        for field in fields {
            if self.read_shape(&(field.shape)()) { &mut self.secret } else { &mut self.other }
                .insert(field.key);
        }
    }

    /// Collects the names in a shape, and returns whether the shape itself is a secret.
    fn read_shape(&mut self, shape: &Shape) -> bool {
        match shape {
            Shape::OneKey(_) => true,
            Shape::Record(record) | Shape::WithSentinelSettings(record) => {
                self.read(record.fields);
                false
            }
            Shape::List(item) | Shape::Names(item) => self.read_shape(item),
            Shape::Either(choices) => {
                // `any` would stop at the first secret, but all shapes must be read.
                let secret = choices.iter().filter(|choice| self.read_shape(choice)).count();
                secret > 0
            }
            Shape::Scalar(_) | Shape::Words(_) | Shape::Lints(_) | Shape::Config | Shape::KernelSettings => {
                false
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_are_hidden_and_references_are_not() {
        let hidden = |text: &'static str| written(text).into_iter().map(|at| &text[at]).collect::<Vec<_>>();
        assert_eq!(hidden("requirepass = \"hunter2\nport = 1\n"), ["\"hunter2"]);
        assert_eq!(hidden("users.a.passwords = [\"a\", \"b\"\n"), ["\"a\"", "\"b\""]);
        assert_eq!(hidden("x = { password = \"hunter2 }"), ["\"hunter2 }"]);
        assert_eq!(hidden("rules = \"on >hunter2 ~*"), ["hunter2 ~*"]);
        assert_eq!(hidden("rules = \"on >hunter2 ~*\""), ["hunter2"]);
        assert_eq!(hidden("passwords = [{ env = \"A\" }\nname = \"x\"\n"), Vec::<&str>::new());
        assert_eq!(hidden("masterauth = hunter2"), ["hunter2"]);
        assert_eq!(hidden("masterauth = \"hunter2\" = 1"), ["\"hunter2\"", "1"]);
        assert_eq!(hidden("masterauth hunter2 # x"), ["hunter2 # x"]);
        assert_eq!(hidden("requirepass , \"hunter2\""), ["\"hunter2\""]);
        assert_eq!(hidden("#config.requirepass hunter2"), ["hunter2"]);
        assert_eq!(hidden("requirepass\n\"hunter2\"\nport = 1"), ["\"hunter2\""]);
        assert_eq!(hidden("requirepass = , \"a\", \"b\""), ["\"a\"", "\"b\""]);
        assert_eq!(hidden("unset = [\n\"requirepass\",\n\"hz\"]"), [""; 0]);
        assert_eq!(hidden("mastrauth = [{ env = \"A\" }, \"b\"]"), ["\"b\""]);
        assert_eq!(hidden("\"password\": { \"value\": [\n\"b\"] }, \"user\": \"c\""), ["\"b\""]);
        assert_eq!(hidden("password = \"\"\"\nb\n\"\"\"\nport = 1"), ["\"\"\"\nb\n\"\"\""]);
        assert_eq!(hidden("password = { env = \"a-b\" } # why"), ["\"a-b\""]);
        assert_eq!(hidden("password = [\"b\"\nname = \"x\"\n[hosts]"), ["\"b\""]);
        assert_eq!(hidden("masteruser = \"x\"\nuser = \"y\"\nauth-user = \"z\"\nkey-file = \"/k\""), [""; 0]);
    }

    /// Unclosed values must not make reading quadratic.
    #[test]
    fn large_texts_are_read_once() {
        for piece in [
            "\"password\": [\n",
            "\"password\": {",
            "password = [\n",
            "\"password\": [1,",
            "password = {x = 1, ",
            "password x ",
        ] {
            let text = piece.repeat(2_000_000 / piece.len());
            let places = written(&text);
            assert!(places.len() <= text.len() / piece.len() + 1, "{piece}");
        }
    }
}
