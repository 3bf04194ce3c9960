//! Generates copies of a spec file in which one token is changed so that the spec is certain to be invalid.
//!
//! Tests compile each copy, and expect an error on the right line. So a change is only made where it cannot give
//! another valid spec, which is the reason for most conditions here.
//!
//! A `path: &[&str]` is the path of a TOML key, such as `["redis", "sessions", "port"]`, with `"[]"` for an item of a
//! list. A `path: &str` is a file. A spec consists of a main file and the *layers* that it extends.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use cachewright_model::spec as language;
use cachewright_servers::catalog;
use cachewright_servers::catalog::Engine;
use cachewright_test_servers::random::Random;

use super::specs::Spec;
use super::tokens::{HeaderPart, TomlEntry, ValueType, entries, headers, token_offsets};

/// A spec file with one invalid token.
#[derive(Debug, Clone)]
pub struct Mutation {
    /// The category of the mistake, such as "misspelt key".
    pub kind: &'static str,
    /// The file that was mutated.
    pub path: String,
    pub text: String,
    /// A description of the change, for messages.
    pub description: String,
    /// The 1-based lines where the error may be reported, by file. A diagnostic must cover at least one of them.
    pub expected_lines: BTreeMap<String, BTreeSet<usize>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum KeyKind {
    /// A built-in key or the name of a setting.
    BuiltIn,
    /// A name that others refer to: of a host, a profile, a sentinel set.
    ReferencedName,
    /// The name of a deployment.
    Deployment,
    /// The name of a node, which must be one of the deployment's nodes.
    Node,
    /// Any name, with no restrictions.
    ArbitraryName,
}

fn key_kind(path: &[&str]) -> KeyKind {
    match path {
        ["hosts" | "profiles" | "sentinels", _] => KeyKind::ReferencedName,
        ["redis" | "valkey" | "memcached", _] => KeyKind::Deployment,
        [_, _, "nodes", _] => KeyKind::Node,
        [_, _, "users", _] | ["artifacts", _] => KeyKind::ArbitraryName,
        _ => KeyKind::BuiltIn,
    }
}

/// Whether a value names a host, a profile, a sentinel set, a deployment or a template.
fn is_reference(path: &[&str]) -> bool {
    matches!(
        path,
        [_, _, "hosts" | "profiles" | "replicas", "[]"]
            | [_, _, "initial-primary"]
            | ["templates"]
            | ["artifacts", _, "template"]
            | ["artifacts", _, "deployments", "[]"]
            | [_, _, "sentinel", "set"]
    )
}

/// Every mutation of one file of a spec. Letters and stray characters differ in each round.
pub fn mutations(spec: &Spec, path: &str, random: &mut Random) -> Vec<Mutation> {
    let text = &spec.files[path];
    let mut mutator =
        Mutator { spec, path, text, random, mutations: Vec::new(), existing_names: names(spec) };
    mutator.mutate_punctuation();
    if !is_json(path) {
        for entry in &entries(text) {
            mutator.mutate_entry(entry);
        }
        let parts = headers(text);
        for part in &parts {
            mutator.mutate_header_part(part, &parts);
        }
    }
    mutator.mutations
}

/// Every word in the files of the spec, which includes all names that it declares.
fn names(spec: &Spec) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for text in spec.files.values() {
        let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '-' && c != '_');
        names.extend(words.map(str::to_owned));
    }
    names
}

/// Whether any version knows the word, so that it is not a misspelling.
fn is_known_key(word: &str) -> bool {
    let records = [
        language::Spec::RECORD,
        language::HostSpec::RECORD,
        language::ProfileSpec::RECORD,
        language::SentinelsSpec::RECORD,
        language::DeploymentSpec::RECORD,
        language::MemcachedSpec::RECORD,
        language::BuildSpec::RECORD,
        language::CredentialsSpec::RECORD,
        language::ReplicationSpec::RECORD,
        language::TlsSpec::RECORD,
        language::NodeSpec::RECORD,
        language::UserSpec::RECORD,
        language::PinSpec::RECORD,
        language::MonitorSpec::RECORD,
        language::SecretTable::RECORD,
        language::LintSpec::RECORD,
    ];
    ["extends", "unset"].contains(&word)
        || records.iter().flat_map(|record| record.fields).any(|field| field.key == word)
        || [Engine::Redis, Engine::Valkey].into_iter().any(|engine| {
            catalog::directive(engine, word).is_some() || catalog::sentinel::directive(engine, word).is_some()
        })
        || catalog::memcached::option(word).is_some()
}

/// Collects the mutations of one file of a spec.
struct Mutator<'a> {
    spec: &'a Spec,
    path: &'a str,
    text: &'a str,
    random: &'a mut Random,
    mutations: Vec<Mutation>,
    existing_names: BTreeSet<String>,
}

impl Mutator<'_> {
    /// Adds the mutation that replaces the bytes in `range`. Its error is expected on the lines of the replacement.
    fn push(&mut self, kind: &'static str, range: Range<usize>, replacement: &str) {
        let mut text = self.text.to_owned();
        text.replace_range(range.clone(), replacement);
        let line = |at: usize| text[..at].matches('\n').count() + 1;
        let lines = line(range.start)..=line(range.start + replacement.len());
        let description = format!("`{}` -> `{replacement}`", &self.text[range.clone()]);
        let expected_lines = BTreeMap::from([(self.path.to_owned(), lines.collect())]);
        self.mutations.push(Mutation { kind, path: self.path.to_owned(), text, description, expected_lines });
    }

    /// Adds the headers of `table` in every file to the latest mutation's `expected_lines`. For the root table, which
    /// has no header, adds the first lines of the main file.
    fn allow_table_headers(&mut self, table: &[&str]) {
        let Some(last) = self.mutations.last_mut() else { return };
        for (path, text) in &self.spec.files {
            let text = if *path == last.path { &last.text } else { text };
            let lines = last.expected_lines.entry(path.clone()).or_default();
            for (number, line) in text.lines().enumerate() {
                let header = line.strip_prefix('[').and_then(|rest| rest.split(']').next());
                if header.is_some_and(|header| header.split('.').eq(table.iter().copied())) {
                    lines.insert(number + 1);
                }
            }
            if table.is_empty() && path == self.spec.main_path {
                lines.extend(1..=4);
            }
        }
    }

    /// Adds every line that mentions `word` to the latest mutation's `expected_lines`.
    fn allow_mentions(&mut self, word: &str) {
        let Some(last) = self.mutations.last_mut() else { return };
        for (path, text) in &self.spec.files {
            let text = if *path == last.path { &last.text } else { text };
            let lines = last.expected_lines.entry(path.clone()).or_default();
            for (number, line) in text.lines().enumerate() {
                if line.split(|c: char| !c.is_ascii_alphanumeric() && c != '-').any(|other| other == word) {
                    lines.insert(number + 1);
                }
            }
        }
    }

    /// A misspelling of a word that is not another valid name. `None` if eight attempts find none.
    fn misspelt(&mut self, word: &str) -> Option<String> {
        for _ in 0..8 {
            // Drop a letter, swap two, insert one or replace one.
            let mut letters: Vec<char> = word.chars().collect();
            let index = self.random.below(letters.len());
            let letter = char::from(b'a' + u8::try_from(self.random.below(26)).unwrap());
            match self.random.below(4) {
                0 if letters.len() > 2 => {
                    letters.remove(index);
                }
                1 if index + 1 < letters.len() => letters.swap(index, index + 1),
                2 => letters.insert(index, letter),
                _ => letters[index] = letter,
            }
            let other: String = letters.into_iter().collect();
            let is_valid_name = other.starts_with(|c: char| c.is_ascii_alphanumeric());
            if is_valid_name
                && other != word
                && !is_known_key(&other)
                && !self.existing_names.contains(&other)
            {
                return Some(other);
            }
        }
        None
    }

    /// Adds all mutations of one key or list item: of its key, its line, the name that it refers to, its value, and its
    /// ACL rules.
    fn mutate_entry(&mut self, entry: &TomlEntry) {
        let path = entry.path();
        if let Some(key) = &entry.key {
            self.mutate_key(&path, key.clone());
            if !entry.inline {
                self.duplicate_or_remove_line(&path, key.start, entry.value.end);
            }
        }
        if is_reference(&path) {
            // Without the quotes.
            let name = &self.text[entry.value.start + 1..entry.value.end - 1];
            if let Some(other) = self.misspelt(name) {
                self.push("reference", entry.value.clone(), &format!("\"{other}\""));
            }
        }
        // Values that an upper layer replaces are not checked.
        if !self.is_overridden(&path) {
            for (kind, bad) in bad_values(&path, entry.value_type) {
                self.push(kind, entry.value.clone(), bad);
            }
        }
        if path.last() == Some(&"rules") && entry.value_type == ValueType::Text {
            let span = entry.value.clone();
            let text = &self.text[span.clone()];
            let offset = ["+@read", "+get", "+@all", "~"].iter().find_map(|rule| text.find(rule)).unwrap();
            let start = span.start + offset;
            // Turn the start of a valid rule into an unknown category.
            self.push("acl", start..start + "+@rx".len(), "+@rx");
        }
    }

    /// Whether this file is a layer, and the main file sets the same key.
    fn is_overridden(&self, path: &[&str]) -> bool {
        let main_text = &self.spec.files[self.spec.main_path];
        self.path != self.spec.main_path
            && entries(main_text)
                .iter()
                .any(|entry| entry.path() == path && entry.value_type != ValueType::Table)
    }

    /// Misspells a key, if that is certain to be an error.
    fn mutate_key(&mut self, path: &[&str], span: Range<usize>) {
        let word = self.text[span.clone()].to_owned();
        let Some(other) = self.misspelt(&word) else { return };
        match key_kind(path) {
            KeyKind::BuiltIn => self.push("misspelt key", span, &other),
            // The references to the old name now dangle, so the error may be reported at any of them.
            KeyKind::ReferencedName if self.declared_once(path) => {
                self.push("misspelt declaration", span, &other);
                self.allow_mentions(&word);
            }
            KeyKind::Node => self.push("misspelt node", span, &other),
            // The new name could be valid too.
            _ => {}
        }
    }

    /// Whether only one header or key in all files declares the name.
    fn declared_once(&self, path: &[&str]) -> bool {
        self.spec.files.values().map(|text| count_declarations(text, path)).sum::<usize>() == 1
    }

    /// Misspells one part of a table header, and repeats the header. `all` has the parts of all headers in the file.
    fn mutate_header_part(&mut self, part: &HeaderPart, all: &[HeaderPart]) {
        let word = self.text[part.span.clone()].to_owned();
        let path = part.path();
        match key_kind(&path) {
            KeyKind::Deployment => {
                // A misspelled deployment name is only an error if another header or layer still has the original name.
                // The keys under this header then form a new, incomplete deployment.
                let has_several_headers = all.iter().filter(|other| other.path == part.path).count() > 1;
                let has_layers = self.spec.files.len() > 1;
                if (has_several_headers || has_layers)
                    && let Some(other) = self.misspelt(&word)
                {
                    self.push("deployment", part.span.clone(), &other);
                    self.allow_mentions(&word);
                }
            }
            _ => self.mutate_key(&path, part.span.clone()),
        }
        if part.is_last {
            // Repeat the header's line at the end of the file.
            let end =
                self.text[part.span.end..].find('\n').map_or(self.text.len(), |at| part.span.end + at + 1);
            let start = self.text[..part.span.start].rfind('\n').map_or(0, |at| at + 1);
            let line = self.text[start..end].to_owned();
            let text_end = self.text.len();
            self.push("header twice", text_end..text_end, &format!("\n{line}"));
        }
    }

    /// Adds a mutation that repeats the `key = value` at `start..end`, and one that removes it if the key is required
    /// and no other file sets it.
    fn duplicate_or_remove_line(&mut self, path: &[&str], start: usize, end: usize) {
        let line = format!("{}\n", &self.text[start..end]);
        self.push("key twice", start..start, &line);
        let (key, table) = path.split_last().unwrap();
        let is_required = match table {
            [] => *key == "name",
            ["redis" | "valkey", _] if *key == "topology" => !line.contains("standalone"),
            ["redis" | "valkey", _] => {
                matches!(*key, "version" | "initial-primary" | "hosts" | "shards" | "sentinel")
            }
            ["memcached", _] => matches!(*key, "version" | "hosts"),
            ["sentinels", _] => matches!(*key, "version" | "hosts"),
            ["artifacts", _] => matches!(*key, "template" | "per" | "path"),
            _ => false,
        };
        let elsewhere = self.spec.files.iter().filter(|(path, _)| *path != self.path);
        let is_set_elsewhere = elsewhere
            .filter(|(path, _)| !is_json(path))
            .any(|(_, text)| entries(text).iter().any(|entry| entry.key.is_some() && entry.path() == path));
        if is_required && !is_set_elsewhere {
            self.push("required key missing", start..end, "");
            self.allow_table_headers(table);
        }
    }

    /// Deletes and doubles each punctuation mark, and inserts a stray character at each token boundary.
    fn mutate_punctuation(&mut self) {
        let is_toml = !is_json(self.path);
        let token_offsets = token_offsets(self.text);
        for &offset in &token_offsets.punctuation {
            let mark = &self.text[offset..=offset];
            let line_start = self.text[..offset].rfind('\n').map_or(0, |offset| offset + 1);
            let line_end = self.text[offset..].find('\n').map_or(self.text.len(), |end| offset + end);
            let comment = self.text[line_start..line_end].split_once('#').map_or("", |(_, comment)| comment);
            if comment.contains(['"', ']', '}']) && is_toml {
                // A bracket in the comment may close an open one.
                continue;
            }
            let before_closing = self.text[offset + 1..].trim_start().starts_with([']', '}']);
            // TOML is valid with and without a trailing comma.
            let is_optional = is_toml && mark == "," && before_closing;
            if !is_optional {
                self.push("deleted mark", offset..offset + 1, "");
            }
            self.push("doubled mark", offset..offset, mark);
        }
        for offset in token_offsets.boundaries {
            let stray = *self.random.pick(&[
                "@", "$", ";", "!", "?", "%", "^", "&", "*", "(", ")", "~", "|", "/", "\\", "<", ">",
            ]);
            self.push("stray character", offset..offset, stray);
        }
    }
}

/// How many headers and keys of a file declare the name at `path`. JSON files are not counted.
fn count_declarations(text: &str, path: &[&str]) -> usize {
    if text.starts_with('{') {
        return 0;
    }
    // The header of a nested table declares its parents too.
    let in_headers =
        headers(text).iter().filter(|part| part.is_last && part.path().starts_with(path)).count();
    let in_keys = entries(text).iter().filter(|entry| entry.key.is_some() && entry.path() == path).count();
    in_headers + in_keys
}

/// Values that are wrong for the key at a path, as pairs of `Mutation::kind` and TOML text.
fn bad_values(path: &[&str], value_type: ValueType) -> Vec<(&'static str, &'static str)> {
    const NEVER_A_SETTING: &[&str] = &["1979-05-27", "{ x = 1 }"];
    if let [.., "config", name] = path {
        return [with_kind("wrong type", NEVER_A_SETTING), with_kind("bad setting", bad_settings(name))]
            .concat();
    }
    // The parts of a setting's value, such as list items, are not mutated.
    if path.contains(&"config") {
        return Vec::new();
    }
    // These are Sentinel settings, although they are not in a `config` table.
    if let [_, _, "sentinel", "down-after-milliseconds" | "failover-timeout"] = path {
        return [with_kind("wrong type", NEVER_A_SETTING), with_kind("bad setting", &["0", "\"abc\""])]
            .concat();
    }
    let key = path.iter().rev().find(|part| **part != "[]").copied().unwrap_or_default();
    [
        with_kind("wrong type", values_of_other_types(value_type)),
        with_kind("out of range", values_out_of_range(key, value_type)),
    ]
    .concat()
}

fn with_kind(kind: &'static str, values: &[&'static str]) -> Vec<(&'static str, &'static str)> {
    values.iter().map(|value| (kind, *value)).collect()
}

fn values_of_other_types(value_type: ValueType) -> &'static [&'static str] {
    match value_type {
        ValueType::Text => &["true", "1979-05-27", "[[1]]"],
        ValueType::Integer => &["\"seven\"", "true", "1.5", "1979-05-27"],
        ValueType::Bool => &["\"perhaps\"", "7", "[]"],
        ValueType::List => &["true", "1979-05-27"],
        ValueType::Table => &["true", "7", "[7]"],
        ValueType::Other => &[],
    }
}

fn values_out_of_range(key: &str, value_type: ValueType) -> &'static [&'static str] {
    match (key, value_type) {
        ("port", _) => &["0", "70000", "-1", "99999999999999999999"],
        ("shards", _) => &["0", "2", "1001", "-3"],
        ("replicas", ValueType::Integer) => &["-1", "101"],
        ("quorum", _) => &["0", "99", "-1"],
        ("cpus", _) => &["0", "-1"],
        ("format", _) => &["0", "2"],
        ("version", _) => &["\"5.0\"", "\"99.1\"", "\"new\"", "\"7.2.\""],
        ("topology", _) => &["\"ring\"", "\"Cluster\"", "\"\""],
        ("survives" | "purpose", _) => &["\"planet\"", "\"\""],
        ("per" | "engines", ValueType::Text) => &["\"each\"", "\"\""],
        ("path", _) => &["\"../up\"", "\"/etc/motd\"", "\"\""],
        ("mode", _) => &["\"0888\"", "\"0777\"", "644"],
        ("memory", _) => &["\"lots\"", "\"8 gb\"", "-1"],
        ("initial-primary" | "set" | "env" | "name" | "address", ValueType::Text) => &["\"\""],
        _ => &[],
    }
}

/// Values of a setting that every server version either rejects or silently reinterprets.
fn bad_settings(name: &str) -> &'static [&'static str] {
    match name {
        "maxmemory" => &["\"4qb\"", "-1", "\"99999999999gb\"", "\"${MEMORY}\""],
        "maxmemory-policy" => &["\"lru\"", "\"\"", "5"],
        "appendonly" => &["\"perhaps\"", "2"],
        "appendfsync" => &["\"sometimes\"", "true"],
        "save" => &["[\"900\"]", "[\"a b\"]", "\"900 1 300\""],
        "notify-keyspace-events" => &["\"Q!\""],
        "replica-priority" | "conn-limit" => &["-1", "\"x\""],
        "memory-limit" => &["\"x\""],
        "max-item-size" => &["\"2q\"", "-1"],
        "threads" => &["0", "-1", "\"x\""],
        _ => &[],
    }
}

fn is_json(path: &str) -> bool {
    std::path::Path::new(path).extension().is_some_and(|extension| extension == "json")
}
