//! Finds the secrets in a file as it is read, so that diagnostics do not show them.
//!
//! To *mark* a secret is to record its span in [`Sources`]. Source excerpts in diagnostics then mask that span. The
//! search is a heuristic that also covers typos and malformed lines, and would rather mark too much than too little.
//!
//! - `conceal` handles a TOML or JSON file of a spec, and [`secret_spans_in_conf`] a redis.conf. Both use a
//!   `SecretFinder`.
//! - The other functions say whether a key, a word or the arguments of a module can be or name a secret.
//!
//! A *misplaced* password is one inside an unrelated string, as in `hosts = ["requirepass hunter2"]`. Any message
//! about that string could quote it. So it is an error, and is cut out of the tree before anything is decoded.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::OnceLock;

use cachewright_diagnostic::{Diagnostics, MASK, Source, SourceId, Sources, Span, Spanned, closest_match};
use cachewright_servers::catalog;
use cachewright_servers::catalog::{Engine, memcached, sentinel};
use cachewright_servers::names::{LOADMODULE, MASTERAUTH, PRIMARYAUTH, RENAME_COMMAND, USER};
use cachewright_servers::text::acl::read_rules;
use cachewright_servers::text::conf::split_args;
use toml_parser::lexer::TokenKind;

use super::Spec;
use super::names::is_env_var;
use super::raw::{RawNode, RawTable, RawValue};
use super::scalars::literal_secret_error;
use super::secret_file::looks_like_a_path;
use super::shape::{Field, Shape};

/// An unknown key that contains one of these is treated as a misspelled secret key.
const SECRET_KEY_FRAGMENTS: [&str; 6] = ["pas", "auth", "secret", "pwd", "pw", "credential"];
/// Words for searching free text: the name of every secret key and directive contains one of these.
const SECRET_WORDS: [&str; 8] =
    ["access-key", "pass", "pasw", MASTERAUTH, PRIMARYAUTH, "secret", "pwd", "setuser"];
/// Keys that are expected in a reference to a secret. Any other key may be the secret itself.
const REFERENCE_KEYS: [&str; 6] = ["env", "file", "hashed", "override", "unset", "value"];
/// Keys whose strings may legitimately mention a secret directive: prose, a value that a server reported, and ACL
/// rules. No message quotes them.
const FREE_TEXT_KEYS: [&str; 6] = ["about", "description", "reason", "subject", "live", "rules"];
const QUOTES: [char; 2] = ['"', '\''];

/// Marks the secrets in a TOML or JSON file. Passwords inside other strings are also reported, and removed from the
/// tree. `root` is `None` if the file does not parse.
pub(super) fn conceal(
    id: SourceId,
    root: Option<&mut RawTable>,
    sources: &mut Sources,
    diagnostics: &mut Diagnostics,
) {
    let text = &sources.get(id).text;
    let Some(root) = root.filter(|root| !root.entries.is_empty()) else {
        // There is no structure that shows where the secrets are.
        let whole_file = Sources::span(id, 0..text.len());
        return sources.mark_secrets([whole_file]);
    };
    let mut finder = SecretFinder { text, ranges: Vec::new() };
    finder.visit_table("", root, false);
    for comment in toml_parser::Source::new(text).lex().filter(|token| token.kind() == TokenKind::Comment) {
        finder.visit_comment(comment.span().start()..comment.span().end());
    }
    let secrets = finder.into_spans(id);
    // The finder also marks misplaced passwords, so without a mark there are none to remove.
    if secrets.is_empty() {
        return;
    }
    sources.mark_secrets(secrets);
    let mut misplaced = Vec::new();
    remove_misplaced_passwords("", root, &mut misplaced);
    diagnostics.extend(misplaced.iter().map(|span| literal_secret_error(Spanned::new("a password", *span))));
    sources.mark_secrets(misplaced);
}

/// Cuts each key and string of `table` off at a password in it, and adds its span to `misplaced`. `table_key` is the
/// key that has this table as its value.
fn remove_misplaced_passwords(table_key: &str, table: &mut RawTable, misplaced: &mut Vec<Span>) {
    for (mut key, mut entry) in std::mem::take(&mut table.entries) {
        // Tables are always searched: a deployment or a user can have any name, even `rules` or `password`.
        let is_table = entry.is_table();
        // A password under these keys gets its own error later, which does not quote it.
        let expects_password = is_secret_key(&key) || (table_key, key.as_str()) == ("config", USER);
        let is_free_text = FREE_TEXT_KEYS.contains(&key.as_str());
        if is_table || !(is_free_text || expects_password) {
            remove_from_value(&key, &mut entry.value, misplaced);
        }
        if cut_at_password(&mut key) {
            misplaced.push(entry.key_span);
        }
        table.entries.insert(key, entry);
    }
}

fn remove_from_value(key: &str, node: &mut RawNode, misplaced: &mut Vec<Span>) {
    match &mut node.value {
        RawValue::Table(table) => remove_misplaced_passwords(key, table, misplaced),
        RawValue::List(items) => {
            for item in items {
                remove_from_value(key, item, misplaced);
            }
        }
        RawValue::Text(text) => {
            let had_password = cut_at_password(text);
            if had_password {
                misplaced.push(node.span);
            }
        }
        _ => {}
    }
}

/// Replaces the text with a mask from its first password on, and returns whether there was one. A password is the word
/// after a secret directive, or a `>password` or `<password` among ACL rules.
fn cut_at_password(text: &mut String) -> bool {
    let has_acl_rules = text.split_whitespace().any(|word| word == "on" || word.starts_with("+@"));
    // After the loop, this is where the password starts, or the end of the text.
    let mut start = 0;
    let mut follows_directive = false;
    for chunk in text.split_inclusive(|c: char| c.is_whitespace() || c == '=') {
        let word = chunk.trim_end().trim_end_matches(['=', ':']);
        let is_acl_password = has_acl_rules && word.starts_with(['>', '<']);
        if !word.is_empty() && (follows_directive || is_acl_password) {
            break;
        }
        follows_directive |= is_secret_directive(word);
        start += chunk.len();
    }
    let has_password = start < text.len();
    if has_password {
        text.replace_range(start.., MASK);
    }
    has_password
}

/// The secrets in a server's configuration file, in addition to the passwords that `cachewright-scan` reads from its
/// directives: commented-out or malformed passwords, and whole lines that do not parse and may hold one.
pub fn secret_spans_in_conf(id: SourceId, source: &Source) -> Vec<Span> {
    let mut finder = SecretFinder { text: &source.text, ranges: Vec::new() };
    for (index, line) in source.text.lines().enumerate() {
        let range = source.line_range(index + 1);
        let name = line.split_whitespace().next().unwrap_or_default();
        if name.starts_with('#') {
            finder.visit_comment(range);
        } else if split_args(line.as_bytes(), 0).is_ok() || is_directive_without_secrets(name) {
            if name.eq_ignore_ascii_case(USER) {
                finder.add_malformed_acl_passwords(range.clone());
            }
            finder.visit_line(range);
        } else {
            // The line does not parse, so any part of it may be a password.
            finder.ranges.push(range);
        }
    }
    finder.into_spans(id)
}

/// Whether Redis or Valkey has a directive with this name that never takes a secret.
fn is_directive_without_secrets(name: &str) -> bool {
    [Engine::Redis, Engine::Valkey]
        .into_iter()
        .any(|engine| catalog::directive(engine, name).is_some_and(|known| !may_take_secret(known)))
}

/// Whether any argument of a directive can be a secret.
pub fn may_take_secret(directive: &catalog::Directive) -> bool {
    directive.secret || matches!(directive.name, USER | "sentinel" | LOADMODULE | RENAME_COMMAND)
}

/// Whether a template or comment names a secret or has an ACL password. If so, diagnostics never show it.
pub fn mentions_secret(text: &str) -> bool {
    let text = text.to_ascii_lowercase();
    SECRET_WORDS.iter().any(|word| text.contains(word))
        || text.split(is_separator).any(|word| word.ends_with("auth"))
        || text.lines().any(|line| line.trim_start().starts_with("user ") && line.contains('>'))
}

/// Whether an argument of a module says that the next one is a password.
fn is_password_option(word: &str) -> bool {
    !word.contains(['/', ' ']) && mentions_secret(word)
}

fn is_separator(c: char) -> bool {
    c.is_whitespace() || QUOTES.contains(&c) || "#=:".contains(c)
}

/// Whether a word names a directive whose value is a secret. Prefixes are ignored, as in `--requirepass` and
/// `config.requirepass`.
pub fn is_secret_directive(word: &str) -> bool {
    let word = word.to_ascii_lowercase();
    key_index().secret_directives.iter().any(|name| word.ends_with(name))
}

/// Collects the byte ranges of the secrets in one file.
struct SecretFinder<'a> {
    text: &'a str,
    ranges: Vec<Range<usize>>,
}

impl SecretFinder<'_> {
    /// Visits `table`, the value of `table_key`. `in_secret` says that the table is, or is inside, the value of a
    /// secret.
    fn visit_table(&mut self, table_key: &str, table: &RawTable, in_secret: bool) {
        for (key, entry) in &table.entries {
            // In `requirepass = { hunter2 = true }`, the key is the password.
            if in_secret
                && is_secret_key(table_key)
                && closest_match(key, REFERENCE_KEYS.into_iter()).is_none()
            {
                self.ranges.push(entry.key_span.range());
            }
            self.add_after_secret_name(entry.key_span.range(), |word, _| is_secret_directive(word));

            let is_secret = match (key.as_str(), &entry.value.value) {
                // A valid reference only says where the secret is. An invalid one may be the password itself.
                ("env", RawValue::Text(name)) if is_env_var(name) => false,
                ("file", RawValue::Text(path)) => {
                    in_secret && !path.starts_with('/') && !looks_like_a_path(path)
                }
                // `auth` should be a table with a user and a reference. Text in its place is probably the password.
                ("auth", RawValue::Text(_) | RawValue::List(_)) => true,
                // A host named `auth-1` or the lint `shared-password` is not a misspelled secret key.
                (_, RawValue::Table(_)) if key_index().name_map_keys.contains(table_key) => in_secret,
                _ => in_secret || (table_key != "lints" && may_hold_secret(key)),
            };
            self.visit_value(key, &entry.value, is_secret);
        }
    }

    /// Marks the value of `key` as a whole if `is_secret`, and otherwise the passwords inside it.
    fn visit_value(&mut self, key: &str, node: &RawNode, is_secret: bool) {
        match &node.value {
            RawValue::Table(table) => self.visit_table(key, table, is_secret),
            RawValue::List(items) => {
                // Every item after one that names a secret is secret too: `["PASSWORD", "hunter2"]`.
                let mut is_secret = is_secret;
                for item in items {
                    self.visit_value(key, item, is_secret);
                    is_secret |= match (key, &item.value) {
                        ("config", RawValue::Text(name)) => is_secret_key(name),
                        (LOADMODULE | "args", RawValue::Text(word)) => is_password_option(word),
                        _ => false,
                    };
                }
            }
            _ if is_secret => self.ranges.push(node.span.range()),
            _ => self.visit_ordinary_scalar(key, node),
        }
    }

    /// Marks the passwords inside a scalar whose key is not a secret.
    fn visit_ordinary_scalar(&mut self, key: &str, node: &RawNode) {
        let range = node.span.range();
        // In the arguments of a module, an option such as `PASSWORD` also precedes a secret.
        let is_module_args = matches!(key, LOADMODULE | "args");
        self.add_after_secret_name(range.clone(), |word, _| {
            is_secret_directive(word) || (is_module_args && is_password_option(word))
        });
        self.add_acl_passwords(range.clone());
        self.add_url_login(range.clone());
        if matches!(key, "rules" | "user") {
            self.add_malformed_acl_passwords(range.clone());
            // With escapes, the text in the file does not show where the password is.
            if self.text[range].contains('\\') {
                self.ranges.extend(literal_secrets(key, node).into_iter().map(Span::range));
            }
        }
    }

    /// Marks `USER:PASSWORD` in a URL, such as that of an S3 server.
    fn add_url_login(&mut self, range: Range<usize>) {
        let text = &self.text[range.clone()];
        if let Some((before, rest)) = text.split_once("://")
            && let Some((login, _)) = rest.rsplit_once('@')
            && login.contains(':')
        {
            let start = range.start + before.len() + "://".len();
            self.ranges.push(start..start + login.len());
        }
    }

    /// Marks a whole comment if it mentions a secret, and otherwise only the ACL passwords in it.
    fn visit_comment(&mut self, range: Range<usize>) {
        if mentions_secret(&self.text[range.clone()]) {
            self.ranges.push(range);
        } else {
            self.add_acl_passwords(range);
        }
    }

    /// Marks the rest of a line that starts like `password …`, or contains `password = …` or a secret directive.
    fn visit_line(&mut self, range: Range<usize>) {
        let line = &self.text[range.clone()];
        // The name of the directive. In `sentinel auth-pass …`, that is the second word.
        let name = line.split(is_separator).find(|word| !matches!(*word, "" | "sentinel"));
        self.add_after_secret_name(range.clone(), |word, tail| {
            // A word before `=` or `:` names a setting, unless it is part of an ACL pattern such as `~auth:*`.
            let is_key = name == Some(word)
                || (tail.trim_start().starts_with(['=', ':']) && !word.contains(['~', '&']));
            is_secret_directive(word) || (is_key && mentions_secret(word))
        });
        // A comment at the end of the line.
        if let Some(offset) = line.find(" #") {
            self.visit_comment(range.start + offset + 1..range.end);
        }
        self.add_acl_passwords(range);
    }

    /// Marks everything after the first word that `names_secret` accepts, given the word and the text after it.
    fn add_after_secret_name(&mut self, range: Range<usize>, names_secret: impl Fn(&str, &str) -> bool) {
        let mut rest = self.text[range.clone()].trim_end_matches(QUOTES);
        let end = range.start + rest.len();
        while let Some(word_len) = rest.find(is_separator) {
            let (word, tail) = rest.split_at(word_len);
            rest = tail.trim_start_matches(is_separator);
            if !word.is_empty() && names_secret(word, tail) {
                self.ranges.push(end - rest.len()..end);
                break;
            }
        }
    }

    /// Marks every invalid ACL rule from the first `>`, `<` or `#` on, as in `on>password` and `> password`.
    fn add_malformed_acl_passwords(&mut self, range: Range<usize>) {
        let mut start = range.start;
        let mut after_marker = false;
        for word in self.text[range].split_inclusive(char::is_whitespace) {
            let unquoted = word.trim_start_matches(['"', '\'', '(']);
            let rule = unquoted.trim_end().trim_end_matches(['"', '\'', ')']);
            after_marker |= rule.contains(['>', '<', '#']);
            if after_marker && !read_rules(rule).errors.is_empty() {
                let rule_start = start + word.len() - unquoted.len();
                self.ranges.push(rule_start..rule_start + rule.len());
            }
            start += word.len();
        }
    }

    /// Marks the passwords in the ACL rules `>password` and `<password`.
    fn add_acl_passwords(&mut self, range: Range<usize>) {
        let mut start = range.start;
        for word in self.text[range].split_inclusive(char::is_whitespace) {
            let rule = word.trim_end().trim_end_matches(['"', '\'', ')']);
            if let Some((before, password)) = rule.split_once(['>', '<'])
                && can_precede_acl_rule(before)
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

/// Whether an ACL rule can start right after this part of a word: at its start, or after a quote, the `(` of a
/// selector, or an escaped line break or tab.
fn can_precede_acl_rule(before: &str) -> bool {
    before.is_empty() || ["\"", "'", "(", "\\n", "\\t"].iter().any(|end| before.ends_with(end))
}

/// The spans of the strings in `value` that are certainly secrets. `name` is the key that has this value.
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
pub fn may_hold_secret(key: &str) -> bool {
    let key = key.trim().to_ascii_lowercase().replace('_', "-");
    let key_index = key_index();
    if key_index.secret_keys.contains(key.as_str()) {
        return true;
    }
    // A name that really exists is not a typo of a secret one.
    if key_index.non_secret_keys.contains(key.as_str()) || catalog::directive(Engine::Redis, &key).is_some() {
        return false;
    }
    let is_similar = SECRET_KEY_FRAGMENTS.iter().any(|part| key.contains(part))
        || closest_match(&key, key_index.secret_keys.iter().copied()).is_some();
    // Checked last, because it loads the catalogs of all engines.
    is_similar && !is_valkey_sentinel_or_memcached_setting(&key)
}

fn is_valkey_sentinel_or_memcached_setting(key: &str) -> bool {
    memcached::option(key).is_some()
        || catalog::directive(Engine::Valkey, key).is_some()
        || [Engine::Redis, Engine::Valkey].iter().any(|engine| sentinel::directive(*engine, key).is_some())
}

/// Whether a key of the language or a directive holds a secret.
fn is_secret_key(name: &str) -> bool {
    key_index().secret_keys.contains(name.to_ascii_lowercase().as_str())
}

/// The keys of the language and the directives that hold secrets, and all other keys of the language.
struct KeyIndex {
    secret_keys: BTreeSet<&'static str>,
    secret_directives: Vec<&'static str>,
    non_secret_keys: BTreeSet<&'static str>,
    /// Keys of tables whose entries the user names, such as `hosts`.
    name_map_keys: BTreeSet<&'static str>,
}

fn key_index() -> &'static KeyIndex {
    static INDEX: OnceLock<KeyIndex> = OnceLock::new();
    INDEX.get_or_init(|| {
        let mut key_index = KeyIndex {
            secret_keys: catalog::secret_setting_names().collect(),
            secret_directives: catalog::secret_setting_names().collect(),
            non_secret_keys: BTreeSet::new(),
            name_map_keys: BTreeSet::new(),
        };
        key_index.add_fields(Spec::RECORD.fields);
        key_index
    })
}

impl KeyIndex {
    fn add_fields(&mut self, fields: &'static [Field]) {
        for field in fields {
            let shape = (field.shape)();
            if matches!(shape, Shape::NameMap(_)) {
                self.name_map_keys.insert(field.key);
            }
            if self.add_shape(&shape) {
                self.secret_keys.insert(field.key);
            } else {
                self.non_secret_keys.insert(field.key);
            }
        }
    }

    /// Collects the names in a shape, and returns whether the shape itself is a secret.
    fn add_shape(&mut self, shape: &Shape) -> bool {
        match shape {
            // Only references to secrets have this shape.
            Shape::ExactlyOneKey(_) => true,
            Shape::Record(record) | Shape::WithSentinelSettings(record) => {
                self.add_fields(record.fields);
                false
            }
            Shape::List(item) | Shape::NameMap(item) => self.add_shape(item),
            Shape::AnyOf(choices) => {
                // `any` would stop at the first secret, but all shapes must be read.
                let secret = choices.iter().filter(|choice| self.add_shape(choice)).count();
                secret > 0
            }
            // The keys of a profile are collected with those of a deployment.
            Shape::Profile(_)
            | Shape::Scalar(_)
            | Shape::Keywords(_)
            | Shape::Lints(_)
            | Shape::Config
            | Shape::KernelSettings => false,
        }
    }
}

/// Whether the arguments of a module are only pairs of a name and a number or boolean, such as `TIMEOUT 500`. They
/// then have no password and no path.
pub fn is_tuning(args: &[Vec<u8>]) -> bool {
    args.chunks(2).all(|pair| match pair {
        [name, value] => {
            name.iter().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(byte))
                && !may_hold_secret(&String::from_utf8_lossy(name))
                && is_number_or_boolean(value)
        }
        _ => false,
    })
}

/// Whether a word is a boolean, or a number with an optional size unit such as `10mb`.
pub fn is_number_or_boolean(word: &[u8]) -> bool {
    let word = String::from_utf8_lossy(word).to_ascii_lowercase();
    matches!(word.as_str(), "yes" | "no" | "true" | "false")
        || word.trim_end_matches(['k', 'm', 'g', 'b']).parse::<f64>().is_ok()
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use cachewright_diagnostic::Level;

    use super::*;
    use crate::spec::{MemoryFiles, load};
    use crate::testing::diagnose;

    /// The parts of a spec file that are marked as secret.
    fn marked_in_layer(text: &str) -> Vec<&str> {
        let layers = load(Path::new("a"), &MemoryFiles::new(&[("a", text)]), &mut Diagnostics::default());
        let secrets = layers.sources.get(SourceId::default()).secrets();
        secrets.iter().map(|secret| &text[secret.clone()]).collect()
    }

    fn found_in_conf(text: &str) -> Vec<&str> {
        let mut sources = Sources::default();
        let id = sources.add("file", text);
        secret_spans_in_conf(id, sources.get(id)).into_iter().map(|span| &text[span.range()]).collect()
    }

    #[test]
    fn no_message_quotes_a_password_inside_another_string() {
        let head = "format = 1\nname = 'x'\nhosts.a.address = '127.0.0.1'\n\
                    [redis.s]\nversion = '7.2'\ntopology = 'standalone'\n";
        for line in [
            "hosts = ['requirepass hunter2']",
            "hosts = ['a']\npurpose = 'on >hunter2 ~*'",
            "hosts = ['a']\n'masterauth=hunter2' = 1",
            "hosts = ['a']\nconfig.hz = \"1\\nrequirepass hunter2\"",
            "hosts = ['a']\nconfig.proc-title-template = 'requirepass hunter2'",
            "hosts = ['a']\nconfig.requirepass = { env = 'A', hunter2 = true }",
        ] {
            let diagnostics = diagnose(&format!("{head}{line}\n"));
            assert!(diagnostics.iter().any(|found| found.level == Level::Error), "{line}");
            assert!(!format!("{diagnostics:?}").contains("hunter2"), "{diagnostics:#?}");
        }
    }

    #[test]
    fn passwords_in_a_layer_are_marked() {
        for (text, secret) in [
            ("users.a.passwords = ['b']", "b"),
            ("mastrauth = [{ env = 'A' }, 'b']", "b"),
            ("[password]\nvalue = 1234", "1234"),
            ("password = { env = 'a-b' } # why", "a-b"),
            ("password = { file = 'hunter2' }", "hunter2"),
            (r#"rules = "\u003ehunter2""#, r"\u003ehunter2"),
            ("rules = 'on >hunter2 ~*'", "hunter2"),
            ("loadmodule = ['/a.so password hunter2']", "hunter2"),
            ("modules = [{ path = '/a.so', args = ['PASSWORD', 'hunter2'] }]", "hunter2"),
            ("loadmodule = [['/a.so', 'PASSWORD', 'hunter2']]", "hunter2"),
            ("hz = 1 #config.requirepass hunter2", "#config.requirepass hunter2"),
            ("# was: password = 'hunter2'\r\nhz = 1", "# was: password = 'hunter2'"),
        ] {
            assert_eq!(marked_in_layer(text), [secret]);
        }
    }

    #[test]
    fn references_and_names_are_not_marked() {
        let text = "passwords = [{ env = 'A' }, { file = '/a' }] # ask the author\nunset = ['requirepass', 'hz']\n\
                    auth-user = 'z'\nlints.shared-password = 'allow'\n[redis.passports]\nversion = '7.2'";
        assert_eq!(marked_in_layer(text), [""; 0]);
    }

    #[test]
    fn a_layer_that_does_not_parse_is_marked_entirely() {
        let text = "a = 1\nTOKEN=hunter2\n";
        assert_eq!(marked_in_layer(text), [text]);
    }

    #[test]
    fn commented_and_malformed_conf_lines_are_marked() {
        let text =
            "hz 10\n# it's fine\n# sentinel auth-pass m a\nrequirepass=b\nmastrauth \"c\n# user u on >d\n";
        assert_eq!(found_in_conf(text), ["# sentinel auth-pass m a", "b", "mastrauth \"c", "d"]);
    }

    #[test]
    fn ordinary_conf_lines_are_not_marked() {
        let text = "dir \"/var/lib\ntls-auth-clients no\ntls-key-file /run/secrets/key # a > b\nuser a nopass ~auth:* +auth bad\n";
        assert_eq!(found_in_conf(text), [""; 0]);
    }

    #[test]
    fn every_secret_key_counts_as_a_mention() {
        for key in &key_index().secret_keys {
            assert!(mentions_secret(key), "{key}");
        }
        assert!(mentions_secret("user a on >b") && !mentions_secret("{% if a > b %}"));
    }
}
