//! Finds the parts of input files that diagnostics must not quote.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::OnceLock;

use toml_parser::lexer::TokenKind;

use super::Spec;
use super::names::is_env_var;
use super::parse::parse;
use super::raw::{RawNode, RawTable, RawValue};
use super::shape::{Field, Shape};
use crate::diagnostic::{Source, SourceId, Sources, Span, closest_match};
use crate::servers::catalog::{self, Engine, memcached, sentinel};
use crate::servers::text::conf::split_args;

/// An unknown key that contains one of these is treated as a misspelled secret key.
const SECRET_KEY_FRAGMENTS: [&str; 6] = ["pas", "auth", "secret", "pwd", "pw", "credential"];
/// The name of every secret key and directive contains one of these.
const SECRET_WORDS: [&str; 5] = ["pass", "masterauth", "primaryauth", "secret", "pwd"];

/// The spans to redact in a TOML or JSON file. If it does not parse, that is the whole file.
pub(crate) fn in_layer(id: SourceId, source: &Source) -> Vec<Span> {
    let text = &source.text;
    let Ok(root) = parse(id, source) else { return vec![Sources::span(id, 0..text.len())] };
    let mut finder = SecretFinder { text, ranges: Vec::new() };
    finder.visit_table("", &root, false);
    for comment in toml_parser::Source::new(text).lex().filter(|token| token.kind() == TokenKind::Comment) {
        finder.visit_line(comment.span().start()..comment.span().end());
    }
    finder.into_spans(id)
}

/// The spans to redact in a server's configuration file, in addition to the passwords that `import` reads from its
/// directives: commented-out or malformed passwords, and whole lines that do not parse.
pub(crate) fn in_conf(id: SourceId, source: &Source) -> Vec<Span> {
    let mut finder = SecretFinder { text: &source.text, ranges: Vec::new() };
    for (index, line) in source.text.lines().enumerate() {
        let range = source.line_range(index + 1);
        if line.trim_start().starts_with('#') || split_args(line.as_bytes(), 0).is_ok() {
            finder.visit_line(range);
        } else {
            finder.ranges.push(range);
        }
    }
    finder.into_spans(id)
}

/// Whether a template names a secret or has an ACL password. Such a template is never quoted.
pub(crate) fn mentions_secret(text: &str) -> bool {
    let text = text.to_ascii_lowercase();
    SECRET_WORDS.iter().any(|word| text.contains(word))
        || text.lines().any(|line| line.trim_start().starts_with("user ") && line.contains('>'))
}

struct SecretFinder<'a> {
    text: &'a str,
    ranges: Vec<Range<usize>>,
}

impl SecretFinder<'_> {
    fn visit_table(&mut self, table_key: &str, table: &RawTable, in_secret: bool) {
        for (key, entry) in &table.entries {
            let is_secret = match (key.as_str(), &entry.value.value) {
                ("env", RawValue::Text(name)) if is_env_var(name) => false,
                ("file", RawValue::Text(_)) => false,
                // A host named `auth-1` or the lint `shared-password` is not a misspelled secret key.
                (_, RawValue::Table(_)) if key_index().maps.contains(table_key) => in_secret,
                _ => in_secret || (table_key != "lints" && may_hold_secret(key)),
            };
            self.visit_value(key, &entry.value, is_secret);
        }
    }

    fn visit_value(&mut self, key: &str, node: &RawNode, is_secret: bool) {
        match &node.value {
            RawValue::Table(table) => self.visit_table(key, table, is_secret),
            RawValue::List(items) => items.iter().for_each(|item| self.visit_value(key, item, is_secret)),
            _ if is_secret => self.ranges.push(node.span.range()),
            _ => self.add_acl_passwords(node.span.range()),
        }
    }

    /// Redacts the rest of a line or comment that starts like `requirepass …` or contains `password = …`.
    fn visit_line(&mut self, range: Range<usize>) {
        let is_separator = |c: char| c.is_whitespace() || "#=:".contains(c);
        let line = &self.text[range.clone()];
        let mut rest = line.trim_start_matches(is_separator).trim_start_matches("sentinel ");
        let mut is_first = true;
        while let Some(end) = rest.find(is_separator) {
            let (word, tail) = rest.split_at(end);
            rest = tail.trim_start_matches(is_separator);
            if (is_first || tail.trim_start().starts_with(['=', ':'])) && mentions_secret(word) {
                self.ranges.push(range.end - rest.len()..range.end);
                break;
            }
            is_first = false;
        }
        self.add_acl_passwords(range);
    }

    /// Redacts the passwords in the ACL rules `>password` and `<password`.
    fn add_acl_passwords(&mut self, range: Range<usize>) {
        let mut start = range.start;
        for word in self.text[range].split_inclusive(char::is_whitespace) {
            let rule = word.trim_end().trim_end_matches(['"', '\'', ')']);
            if let Some((before, password)) = rule.split_once(['>', '<'])
                && (before.is_empty()
                    || ["\"", "'", "(", "\\n", "\\t"].iter().any(|end| before.ends_with(end)))
                && !password.is_empty()
            {
                self.ranges.push(start + before.len() + 1..start + rule.len());
            }
            start += word.len();
        }
    }

    fn into_spans(self, id: SourceId) -> Vec<Span> {
        self.ranges.into_iter().map(|range| Sources::span(id, range)).collect()
    }
}

/// The strings in `value`, the value of the key `name`, that are certainly secrets.
pub(crate) fn literal_secrets(name: &str, value: &RawNode) -> Vec<Span> {
    match &value.value {
        RawValue::Table(table) => {
            let entries = table.entries.iter();
            entries.flat_map(|(name, entry)| literal_secrets(name, &entry.value)).collect()
        }
        RawValue::List(items) => items.iter().flat_map(|item| literal_secrets(name, item)).collect(),
        RawValue::Text(text) if is_literal_secret(name, text) => vec![value.span],
        _ => Vec::new(),
    }
}

fn is_literal_secret(name: &str, text: &str) -> bool {
    match name {
        // ACL rules: `>password` adds a password, `<password` removes one.
        "user" | "rules" => {
            text.split_whitespace().any(|rule| rule.trim_start_matches('(').starts_with(['>', '<']))
        }
        _ => !text.is_empty() && is_secret_key(name),
    }
}

/// Whether a key, or the key it was probably meant to be, holds a secret.
pub(crate) fn may_hold_secret(key: &str) -> bool {
    let key = key.trim().to_ascii_lowercase().replace('_', "-");
    let key_index = key_index();
    if key_index.secret.contains(key.as_str()) {
        return true;
    }
    if key_index.public.contains(key.as_str()) || catalog::directive(Engine::Redis, &key).is_some() {
        return false;
    }
    let is_similar = SECRET_KEY_FRAGMENTS.iter().any(|part| key.contains(part))
        || closest_match(&key, key_index.secret.iter().copied()).is_some();
    // Looked up last, because that reads the data of all engines.
    let is_known = || {
        memcached::option(&key).is_some()
            || catalog::directive(Engine::Valkey, &key).is_some()
            || [Engine::Redis, Engine::Valkey]
                .iter()
                .any(|engine| sentinel::directive(*engine, &key).is_some())
    };
    is_similar && !is_known()
}

/// Whether a key of the language or a directive holds a secret.
fn is_secret_key(name: &str) -> bool {
    key_index().secret.contains(name.to_ascii_lowercase().as_str())
}

/// The keys of the language and the directives that hold secrets, and all other keys of the language.
struct KeyIndex {
    secret: BTreeSet<&'static str>,
    public: BTreeSet<&'static str>,
    /// Keys of tables whose entries the user names, such as `hosts`.
    maps: BTreeSet<&'static str>,
}

fn key_index() -> &'static KeyIndex {
    static INDEX: OnceLock<KeyIndex> = OnceLock::new();
    INDEX.get_or_init(|| {
        let mut key_index = KeyIndex {
            secret: catalog::secret_setting_names().collect(),
            public: BTreeSet::new(),
            maps: BTreeSet::new(),
        };
        key_index.add_fields(Spec::RECORD.fields);
        key_index
    })
}

impl KeyIndex {
    fn add_fields(&mut self, fields: &'static [Field]) {
        for field in fields {
            let shape = (field.shape)();
            if matches!(shape, Shape::Names(_)) {
                self.maps.insert(field.key);
            }
            if self.add_shape(&shape) { &mut self.secret } else { &mut self.public }.insert(field.key);
        }
    }

    /// Collects the names in a shape, and returns whether the shape itself is a secret.
    fn add_shape(&mut self, shape: &Shape) -> bool {
        match shape {
            Shape::OneKey(_) => true,
            Shape::Record(record) | Shape::WithSentinelSettings(record) => {
                self.add_fields(record.fields);
                false
            }
            Shape::List(item) | Shape::Names(item) => self.add_shape(item),
            Shape::Either(choices) => {
                // `any` would stop at the first secret, but all shapes must be read.
                let secret = choices.iter().filter(|choice| self.add_shape(choice)).count();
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

    fn redacted(find: fn(SourceId, &Source) -> Vec<Span>, text: &str) -> Vec<&str> {
        let mut sources = Sources::default();
        let id = sources.add("file", text);
        find(id, sources.get(id)).into_iter().map(|span| &text[span.range()]).collect()
    }

    #[test]
    fn passwords_in_a_layer_are_redacted() {
        for (text, secret) in [
            ("users.a.passwords = ['b']", "'b'"),
            ("mastrauth = [{ env = 'A' }, 'b']", "'b'"),
            ("[password]\nvalue = 1234", "1234"),
            ("password = { env = 'a-b' } # why", "'a-b'"),
            ("rules = 'on >hunter2 ~*'", "hunter2"),
            ("hz = 1 #config.requirepass hunter2", "hunter2"),
            ("# was: password = 'hunter2'\r\n", "'hunter2'"),
        ] {
            assert_eq!(redacted(in_layer, text), [secret]);
        }
    }

    #[test]
    fn references_and_names_are_not_redacted() {
        let text = "passwords = [{ env = 'A' }, { file = '/a' }] # the passwords rotate\nunset = ['requirepass', 'hz']\n\
                    auth-user = 'z'\nlints.shared-password = 'allow'\n[redis.passports]\nversion = '7.2'";
        assert_eq!(redacted(in_layer, text), [""; 0]);
    }

    #[test]
    fn a_layer_that_does_not_parse_is_redacted_entirely() {
        let text = "a = 1\nTOKEN=hunter2\n";
        assert_eq!(redacted(in_layer, text), [text]);
    }

    #[test]
    fn commented_and_malformed_conf_lines_are_redacted() {
        let text =
            "hz 10\n# it's fine\n# sentinel auth-pass m a\nrequirepass=b\nmastrauth \"c\n# user u on >d\n";
        assert_eq!(redacted(in_conf, text), ["m a", "b", "mastrauth \"c", "d"]);
    }

    #[test]
    fn every_secret_key_counts_as_a_mention() {
        for key in &key_index().secret {
            assert!(mentions_secret(key), "{key}");
        }
        assert!(mentions_secret("user a on >b") && !mentions_secret("{% if a > b %}"));
    }
}
