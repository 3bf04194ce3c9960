//! The blocks and keys of a file in any format that nests by indentation, such as YAML, HCL or a script. No meaning is
//! given to them: this only finds out which lines are about a server, so that an edit of the others gets no comment.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::ops::Range;
use std::sync::LazyLock;

use cachewright_diagnostic::{MappedText, Span};
use cachewright_model::spec::secrets::mentions_secret;
use regex::Regex;

use crate::config_kind::is_directive;
use crate::format::indentation;
use crate::server::server_binary;
use crate::unsupported::names_server;
use crate::yaml::{UNICODE_LINE_BREAKS, Yaml};

/// Below these keys, a server's name belongs to one of its clients.
const CLIENT_BLOCKS: [&str; 17] = [
    "annotations",
    "data",
    "depends_on",
    "dependsOn",
    "egress",
    "env",
    "envFrom",
    "environment",
    "healthChecks",
    "labels",
    "links",
    "needs",
    "output",
    "secrets",
    "selector",
    "valueFrom",
    "volumeMounts",
];
/// Parts of the keys with which an application finds its server.
const CLIENT_WORDS: [&str; 12] = [
    "addr",
    "client",
    "connection",
    "database",
    "db",
    "dsn",
    "endpoint",
    "host",
    "prefix",
    "ttl",
    "uri",
    "url",
];
/// If one of these keys names a server, the block around it defines that.
const NAMING_KEYS: [&str; 9] =
    ["chart", "id", "image", "name", "repository", "resource", "role", "source", "type"];
/// The blocks that only have such a key for the block around them.
const NAMING_BLOCKS: [&str; 7] = ["chart", "chartRef", "config", "image", "metadata", "spec", "target"];
/// Parts of the keys that the block of a server has, and that of a client does not.
const SERVER_WORDS: [&str; 15] = [
    "architecture",
    "command",
    "config",
    "driver",
    "enabled",
    "external",
    "image",
    "master",
    "memory",
    "persistence",
    "replica",
    "resources",
    "size",
    "storage",
    "version",
];
/// Resources that have the name of a server, but neither run it nor decide who reaches it.
const BYSTANDER_KINDS: [&str; 11] = [
    "GitRepository",
    "GrafanaDashboard",
    "HelmRepository",
    "ImagePolicy",
    "ImageRepository",
    "Kustomization",
    "Namespace",
    "PodMonitor",
    "PrometheusRule",
    "ServiceMonitor",
    "VMServiceScrape",
];
/// The blocks of Terraform that only their `name` tells apart.
const REPEATED_BLOCKS: [&str; 5] = ["env", "parameter", "set", "set_sensitive", "set_string"];
const BOOKKEEPING_KEYS: [&str; 3] = ["description", "interval", "retryInterval"];
pub(super) const API_VERSION: &str = "apiVersion";
pub(super) const SECURITY_GROUP: &str = "aws_security_group.";
const MAX_KEY_BYTES: usize = 100;
const MAX_DEPTH: usize = 20;

/// A value or a helper of a chart, a variable of Terraform, of Jinja or of a shell, a security group, or a generated password.
static REFERENCE: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = r#"\.Values\.([\w.]+)|\b(?:var|local)\.([\w-]+)|\{[{%]-? *(?:(?:el)?if +)?(?:not +)?([a-z][\w.]*)|\$[{(]?(\w+)|(?:include|template) "([\w.-]+)"|\b((?:aws_security_group|random_id|random_password|random_string)\.[\w-]+)"#;
    Regex::new(pattern).expect("it is valid")
});

pub(super) struct Line<'t> {
    /// Empty for a document or an item of a list, which are only there to group their lines.
    pub(super) text: &'t str,
    /// The dotted path of its key, or of its block if it has none.
    pub(super) path: String,
    pub(super) key: &'t str,
    /// `None` if it has no key.
    pub(super) value: Option<&'t str>,
    parent: Option<usize>,
    /// The index after the last line of its block.
    end: usize,
    /// Its place in the file.
    bytes: Range<usize>,
}

pub(super) struct Outline<'t> {
    pub(super) lines: Vec<Line<'t>>,
    /// By the index of the line that stands for a Kubernetes resource.
    kinds: BTreeMap<usize, &'t str>,
}

impl<'t> Outline<'t> {
    pub(super) fn new(text: &'t str) -> Self {
        let mut outline = Outline { lines: Vec::new(), kinds: BTreeMap::new() };
        // The blocks around the current line, each with its indentation.
        let mut open: Vec<(isize, usize)> = Vec::new();
        for raw in text.lines() {
            let (start, line) = (raw.as_ptr().addr() - text.as_ptr().addr(), without_comment(raw.trim()));
            if raw.starts_with("---") {
                open.clear();
            }
            if line.is_empty()
                || line.starts_with(['#'])
                || line.starts_with("//")
                || line.chars().all(|c| "-{}[](),".contains(c))
            {
                continue;
            }
            let bytes = start..start + raw.len();
            let mut margin = indentation(raw).cast_signed();
            let is_action = line.starts_with("{{") || line.starts_with("{%") || line.starts_with("<%");
            if is_action && line.contains("define \"") {
                open.clear();
                let name = line.split('"').nth(1).unwrap_or_default();
                outline.open(&mut open, -1, (name, None), line, bytes);
                continue;
            }
            if is_action {
                // Templates may not indent their actions with the text, so one closes no block.
                let around = open.iter().rfind(|(other, _)| *other < margin).map(|(_, block)| *block);
                let path = around.map(|block| outline.lines[block].path.clone()).unwrap_or_default();
                let index = outline.lines.len();
                outline.open(&mut open, isize::MAX, ("", None), line, bytes);
                outline.lines[index].path = path;
                continue;
            }
            if open.is_empty() && (line.starts_with("apiVersion:") || line.starts_with("kind:")) {
                outline.open(&mut open, -1, ("", None), "", start..start);
            }
            let entry = line.strip_prefix("- ").map(str::trim_start);
            if let Some(entry) = entry {
                let name = entry.strip_prefix("name:").map(|name| name.trim_matches([' ', '"', '\'']));
                outline.open(&mut open, margin + 1, (name.unwrap_or_default(), None), "", start..start);
                margin += 2;
            }
            let line = entry.unwrap_or(line);
            outline.open(&mut open, margin, split(line), line, bytes);
        }
        outline.name_documents();
        outline.name_repeated_blocks();
        outline
    }

    fn open(
        &mut self,
        open: &mut Vec<(isize, usize)>,
        margin: isize,
        (key, value): (&'t str, Option<&'t str>),
        text: &'t str,
        bytes: Range<usize>,
    ) {
        while open.len() > MAX_DEPTH || open.last().is_some_and(|(other, _)| *other >= margin) {
            open.pop();
        }
        let (index, parent) = (self.lines.len(), open.last().map(|(_, index)| *index));
        let above = parent.map_or("", |parent| &self.lines[parent].path);
        // The lines of a secret may look like keys.
        let is_secret = parent.is_some_and(|parent| {
            let Line { key, value, .. } = self.lines[parent];
            value.is_some_and(|value| !["", "{", "["].contains(&value)) && mentions_secret(key)
        });
        let (key, value) = if is_secret || key.len() > MAX_KEY_BYTES { ("", None) } else { (key, value) };
        let words = std::iter::once(above).chain(key.split([' ', '"', '\'', '[', ']']));
        let path = words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join(".");
        for (_, block) in &*open {
            (self.lines[*block].end, self.lines[*block].bytes.end) = (index + 1, bytes.end);
        }
        self.lines.push(Line { text, path, key, value, parent, end: index + 1, bytes });
        open.push((margin, index));
    }

    /// Starts the paths in each Kubernetes resource with its kind and its name, so that those of a file differ.
    fn name_documents(&mut self) {
        for index in 0..self.lines.len() {
            let Some(kind) = self.kind(index) else { continue };
            self.kinds.insert(index, kind);
            let block = self.block(index);
            let name = self.name(index).filter(|name| is_key(name) && name.len() <= MAX_KEY_BYTES);
            let prefix = name.map_or_else(|| kind.to_owned(), |name| format!("{kind}/{name}"));
            for line in &mut self.lines[block] {
                line.path =
                    if line.path.is_empty() { prefix.clone() } else { format!("{prefix}.{}", line.path) };
            }
        }
    }

    /// Gives the paths in a block such as `set { name = "a" … }` its name, as those of an item of a list have.
    fn name_repeated_blocks(&mut self) {
        for index in 0..self.lines.len() {
            let Line { key: "name", value: Some(name), parent: Some(parent), .. } = self.lines[index] else {
                continue;
            };
            let Line { key, text, ref path, .. } = self.lines[parent];
            if !REPEATED_BLOCKS.contains(&key)
                || !text.ends_with('{')
                || !is_key(name)
                || name.len() > MAX_KEY_BYTES
            {
                continue;
            }
            let (end, block) = (path.len(), self.block(parent));
            for line in &mut self.lines[block] {
                line.path.insert_str(end, &format!(".{name}"));
            }
            // It may have any number of such lines.
            self.lines[parent].key = name;
        }
    }

    /// Whether an edit of a line changes no server, or shows in the paths of other lines.
    pub(super) fn is_bookkeeping(&self, index: usize) -> bool {
        let Line { text, key, value, end, parent, .. } = self.lines[index];
        let is_kind = key == "kind" && parent.is_some_and(|parent| self.lines[parent].parent.is_none());
        let opens_block = end > index + 1
            && matches!(value, Some("" | "{" | "[" | "|" | "|-"))
            && !text.ends_with(['"', '\'']);
        // The items of a list have their name in their path. Istio takes the protocol of a port from it.
        let is_in_path =
            |parent: usize| ["metadata", value.unwrap_or_default()].contains(&self.lines[parent].key);
        let is_name = key == "name"
            && parent.is_some_and(is_in_path)
            && !self.lines[index].path.contains(".spec.ports.");
        let is_reference_version = key == API_VERSION && self.api_group(index).is_none();
        is_kind || is_name || is_reference_version || opens_block || BOOKKEEPING_KEYS.contains(&key)
    }

    /// Set for the `apiVersion` of a Kubernetes resource. In another group it is another resource, and the old one may be
    /// pruned. In another version of its group it is the same one.
    pub(super) fn api_group(&self, index: usize) -> Option<&'t str> {
        let Line { key, value, parent, .. } = self.lines[index];
        let is_own = key == API_VERSION && parent.is_some_and(|parent| self.kinds.contains_key(&parent));
        let api_version = value.filter(|value| is_own && !value.is_empty())?;
        Some(api_version.split_once('/').map_or("core", |(group, _)| group))
    }

    /// Whether a line can be a password that an editor has wrapped.
    pub(super) fn is_wrapped_secret(&self, index: usize) -> bool {
        let Line { text, key, .. } = self.lines[index];
        let follows_secret =
            index.checked_sub(1).is_some_and(|above| mentions_secret(self.lines[above].text));
        key.is_empty() && !text.contains(' ') && follows_secret
    }

    /// Set if the line stands for a whole Kubernetes resource.
    fn kind(&self, index: usize) -> Option<&'t str> {
        let root = &self.lines[index];
        let block =
            if root.parent.is_none() && root.text.is_empty() { &self.lines[index..root.end] } else { &[] };
        let kind = block.iter().find(|line| line.parent == Some(index) && line.key == "kind")?.value?;
        kind.chars().all(|c| c.is_ascii_alphanumeric()).then_some(kind)
    }

    /// The lines that stand for the Kubernetes resources.
    pub(super) fn resources(&self) -> impl Iterator<Item = usize> {
        self.kinds.keys().copied()
    }

    /// The kind of the Kubernetes resource that a line is in.
    pub(super) fn kind_of(&self, index: usize) -> Option<&'t str> {
        self.kinds.get(&self.root(index)).copied()
    }

    /// The name of a Kubernetes resource.
    pub(super) fn name(&self, root: usize) -> Option<&'t str> {
        self.metadata(root, "name")
    }

    /// A value in the `metadata` of a Kubernetes resource.
    pub(super) fn metadata(&self, root: usize, key: &str) -> Option<&'t str> {
        let metadata = self
            .block(root)
            .find(|line| self.lines[*line].key == "metadata" && self.lines[*line].parent == Some(root))?;
        let is_own = |line: &usize| *line == metadata || self.lines[*line].parent == Some(metadata);
        let mut words = self.block(metadata).filter(is_own).flat_map(|line| self.own_words(line));
        words.find(|word| *word == key).and_then(|_| words.next())
    }

    /// The outermost block around a line.
    pub(super) fn root(&self, index: usize) -> usize {
        self.ancestors(index).last().unwrap_or(index)
    }

    /// The line that has this byte of the file.
    pub(super) fn line_at(&self, byte: usize) -> Option<usize> {
        self.lines.partition_point(|line| line.bytes.start <= byte).checked_sub(1)
    }

    /// The words of one line.
    pub(super) fn own_words(&self, index: usize) -> impl Iterator<Item = &'t str> + use<'t> {
        let words = self.lines[index].text.split(|c: char| !c.is_alphanumeric() && !"-_.&".contains(c));
        // An anchor, as in `name: &app shop`, is no part of the value.
        words.filter(|word| !word.is_empty() && !word.starts_with('&'))
    }

    /// The words of a block.
    pub(super) fn words(&self, index: usize) -> impl Iterator<Item = &'t str> {
        self.block(index).flat_map(|line| self.own_words(line))
    }

    /// The indexes of the lines of a block.
    pub(super) fn block(&self, index: usize) -> Range<usize> {
        index..self.lines[index].end
    }

    /// The bytes that a block covers.
    pub(super) fn bytes(&self, index: usize) -> Range<usize> {
        self.lines[index].bytes.clone()
    }

    fn ancestors(&self, index: usize) -> impl Iterator<Item = usize> {
        std::iter::successors(self.lines[index].parent, |parent| self.lines[*parent].parent)
    }

    /// The blocks that are about a server. With `is_all_about_server`, that is every block at the top.
    pub(super) fn server_blocks(&self, is_all_about_server: bool) -> BTreeSet<usize> {
        let is_bystander = |index: usize| {
            // A kustomization of Flux has a `spec`. That of Kustomize changes the resources.
            let is_overlay =
                |root: usize| self.lines[self.block(root)].iter().all(|line| line.key != "sourceRef");
            let root = self.root(index);
            match self.kind_of(root) {
                Some("Kustomization") => !is_overlay(root),
                Some(kind) => BYSTANDER_KINDS.contains(&kind),
                None => {
                    let kind = self.lines[root].path.split('.').next().unwrap_or_default();
                    ["data", "null_resource", "output", "provider", "terraform"].contains(&kind)
                        || ["_alarm", "_alert", "_dashboard", "_monitor"]
                            .iter()
                            .any(|word| kind.contains(word))
                }
            }
        };
        let block_of = |index: usize| match self.lines[index].parent {
            None if is_all_about_server => Some(index),
            _ => self.server_block(index),
        };
        let blocks: BTreeSet<usize> = (0..self.lines.len()).filter_map(block_of).collect();
        blocks.into_iter().filter(|index| !is_bystander(*index)).collect()
    }

    /// The block that a line shows to be about a server.
    fn server_block(&self, index: usize) -> Option<usize> {
        let Line { text, key, value, parent, end, .. } = self.lines[index];
        if !names_server(text)
            || self.ancestors(index).any(|above| CLIENT_BLOCKS.contains(&self.lines[above].key))
        {
            return None;
        }
        let has =
            |text: &str, words: &[&str]| words.iter().any(|word| text.to_ascii_lowercase().contains(word));
        if names_server(key) && end > index + 1 {
            let is_yaml = text.ends_with(':');
            let defines = self.block(index).skip(1).any(|line| has(self.lines[line].key, &SERVER_WORDS));
            return (!is_yaml || defines).then_some(index);
        }
        if names_server(key) {
            // A variable in capitals is usually for an application, and a bare name is a library.
            let is_for_client =
                has(key, &CLIENT_WORDS) || !key.contains(char::is_lowercase) && !has(key, &SERVER_WORDS);
            let is_bare = key.chars().all(|c| c.is_ascii_lowercase())
                && !value.is_some_and(|value| value.contains("image"));
            return (!is_for_client && !is_bare).then_some(index);
        }
        if NAMING_KEYS.contains(&key.to_ascii_lowercase().as_str())
            && value.is_some_and(|value| value.contains(char::is_lowercase))
        {
            let is_naming = |above: &usize| NAMING_BLOCKS.contains(&self.lines[*above].key);
            return self
                .ancestors(index)
                .find(|above| !is_naming(above))
                .or(self.ancestors(index).last())
                .or(Some(index));
        }
        let list = parent.and_then(|item| self.lines[item].parent).map(|list| self.lines[list].key);
        let is_listed = matches!(list, Some("bases" | "components" | "resources" | "roles"));
        let starts = text.contains("docker run")
            || text.split([' ', '"', '\'']).any(|word| server_binary(word).is_some());
        (is_listed || starts).then_some(index)
    }

    /// The names that a line refers to.
    pub(super) fn references(&self, index: usize) -> impl Iterator<Item = &'t str> {
        let Line { text, path, .. } = &self.lines[index];
        let found = REFERENCE.captures_iter(text);
        let names = found.filter_map(|groups| Some(groups.iter().skip(1).flatten().next()?.as_str()));
        // In other places, a security group is that of a client.
        let lists_own_groups = path.ends_with("security_group_ids") || path.starts_with("locals.");
        names.filter(move |name| lists_own_groups || !name.starts_with(SECURITY_GROUP))
    }

    /// The name that others refer to a line by.
    pub(super) fn defined_name(&self, index: usize) -> &str {
        let path = self.lines[index].path.as_str();
        ["variable.", "locals."].iter().find_map(|prefix| path.strip_prefix(prefix)).unwrap_or(path)
    }
}

/// The text of a file as its tools read it: they accept UTF-16, and more line breaks than Rust. Otherwise, each byte keeps
/// its place.
pub(super) fn decode(bytes: &[u8]) -> String {
    let from_utf16 = |rest: &[u8], unit: fn([u8; 2]) -> u16| {
        String::from_utf16_lossy(
            &rest.chunks_exact(2).map(|pair| unit([pair[0], pair[1]])).collect::<Vec<_>>(),
        )
    };
    let mut text = match bytes {
        [0xff, 0xfe, rest @ ..] => from_utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => from_utf16(rest, u16::from_be_bytes),
        _ => String::from_utf8_lossy(bytes).into_owned(),
    };
    for line_break in UNICODE_LINE_BREAKS {
        text = text.replace(line_break, &format!("{:>1$}", '\n', line_break.len_utf8()));
    }
    text
}

/// JSON or YAML with one key on each line, and without escapes. `None` if it is neither.
pub(super) fn indented(text: &str) -> Option<String> {
    fn add(out: &mut String, node: &Yaml, margin: usize) {
        let entries = node.entries().iter().map(|(key, value)| (format!("{}:", key.as_str()), value));
        for (start, value) in entries.chain(node.items().iter().map(|item| ("- item:".to_owned(), item))) {
            let scalar = value.as_str().unwrap_or_default().replace('\n', " ");
            // Writing to a String cannot fail.
            let _ = writeln!(out, "{:margin$}{start} {scalar}", "");
            add(out, value, margin + 4);
        }
    }
    let mut out = String::new();
    for document in Yaml::parse(&MappedText::derived(text, Span::default())).ok()? {
        out += "---\n";
        // A resource is recognized by its first line.
        if !document["kind"].is_null() {
            out += "apiVersion:\n";
        }
        add(&mut out, &document, 0);
    }
    Some(out)
}

fn is_key(text: &str) -> bool {
    text.contains(char::is_alphabetic) && text.chars().all(|c| c.is_alphanumeric() || "-_./\"'[]".contains(c))
}

/// The key and the value of a line. The key is empty if it has none.
fn split(line: &str) -> (&str, Option<&str>) {
    let line = line.strip_prefix("export ").unwrap_or(line);
    // A hash of Ruby or Puppet.
    if let Some((key, value)) = line.trim_start_matches(':').split_once("=>")
        && is_key(key.trim_end())
    {
        return (unquoted(key.trim_end()), Some(unquoted(value.trim().trim_end_matches(','))));
    }
    let pair = match line.split_once([':', '=']) {
        Some((key, value))
            if is_key(key.trim_end()) && !value.starts_with(['/', '=']) && !line.ends_with('=') =>
        {
            Some((without_collection(key.trim_end().trim_matches(['"', '\''])), value))
        }
        _ if line.ends_with('{') && line.trim_end_matches('{').split_whitespace().all(is_key) => {
            Some((line.trim_start_matches("resource ").trim_end_matches(['{', ' ']), ""))
        }
        _ => line
            .split_once(' ')
            .filter(|(word, _)| is_directive(word) || word.len() == 2 && word.starts_with('-')),
    };
    let Some((key, value)) = pair else { return ("", None) };
    (key, Some(unquoted(value.trim().trim_end_matches(','))))
}

/// `ansible.builtin.copy` is the same module as `copy`.
fn without_collection(key: &str) -> &str {
    ["ansible.builtin.", "ansible.posix.", "community.general."]
        .iter()
        .find_map(|prefix| key.strip_prefix(prefix))
        .unwrap_or(key)
}

fn unquoted(value: &str) -> &str {
    ['"', '\''].iter().find_map(|quote| value.strip_prefix(*quote)?.strip_suffix(*quote)).unwrap_or(value)
}

/// In an ACL rule, `#` starts the hash of a password.
fn without_comment(line: &str) -> &str {
    let mut quote = None;
    for (index, c) in line.char_indices() {
        let rest = &line[index..];
        match quote {
            Some(open) if c == open => quote = None,
            None if matches!(c, '"' | '\'') => quote = Some(c),
            None if rest.starts_with(" // ") || rest.starts_with(" #") && !line.starts_with("user ") => {
                return line[..index].trim_end();
            }
            _ => {}
        }
    }
    line
}
