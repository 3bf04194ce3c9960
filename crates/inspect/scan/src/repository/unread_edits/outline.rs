//! The blocks and keys of a file in any format that nests by indentation, such as YAML, HCL or a script. No meaning is
//! given to them: this only finds out which lines are about a server, so that an edit of the others gets no comment.
//!
//! A *block* is a line together with the lines that are indented below it. Both are identified by the line's index.
//!
//! [`Outline::new`] splits a file into [`Line`]s, and gives each a dotted path such as `services.cache.image`.
//! [`Outline::server_blocks`] then guesses from the word lists below which blocks define a server, as opposed to those that
//! only configure one of its clients. A text *names a server* if it has a word such as `redis` or `elasticache`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::ops::Range;
use std::sync::LazyLock;

use cachewright_diagnostic::{MappedText, Span};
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
/// If one of these keys names a server, the block around it defines that server.
const NAMING_KEYS: [&str; 9] =
    ["chart", "id", "image", "name", "repository", "resource", "role", "source", "type"];
/// A naming key in one of these blocks describes the block further out, as `metadata.name` does.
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
/// Keys whose values change no server.
const BOOKKEEPING_KEYS: [&str; 3] = ["description", "interval", "retryInterval"];
pub(super) const API_VERSION: &str = "apiVersion";
pub(super) const SECURITY_GROUP: &str = "aws_security_group.";
/// Together, these two bound the length of a path.
const MAX_KEY_BYTES: usize = 100;
const MAX_DEPTH: usize = 20;

/// The indentation of a block that contains every following line, until it is closed explicitly.
const OUTERMOST: isize = -1;

/// A reference to something that is defined elsewhere. The group that matches has its name.
static REFERENCE: LazyLock<Regex> = LazyLock::new(|| {
    let pattern = concat!(
        // A value of a chart.
        r"\.Values\.([\w.]+)",
        // A variable of Terraform.
        r"|\b(?:var|local)\.([\w-]+)",
        // A variable of Jinja.
        r"|\{[{%]-? *(?:(?:el)?if +)?(?:not +)?([a-z][\w.]*)",
        // A variable of a shell.
        r"|\$[{(]?(\w+)",
        // A helper of a chart.
        r#"|(?:include|template) "([\w.-]+)""#,
        // A security group or a generated password.
        r"|\b((?:aws_security_group|random_id|random_password|random_string)\.[\w-]+)",
    );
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
    /// The bytes of the file that its block covers.
    bytes: Range<usize>,
}

/// The lines of a file, without comments and lines that only have punctuation.
pub(super) struct Outline<'t> {
    pub(super) lines: Vec<Line<'t>>,
    /// The kind of each Kubernetes resource, by the index of the line that groups the resource.
    kinds: BTreeMap<usize, &'t str>,
}

/// A block around the line that is being parsed.
struct OpenBlock {
    /// A line closes the block unless it is indented further than this.
    margin: isize,
    index: usize,
}

impl<'t> Outline<'t> {
    /// Builds the outline line by line. It accepts any text.
    pub(super) fn new(text: &'t str) -> Self {
        let mut outline = Outline { lines: Vec::new(), kinds: BTreeMap::new() };
        // The blocks around the current line, outermost first.
        let mut open: Vec<OpenBlock> = Vec::new();
        for raw in text.lines() {
            if raw.starts_with("---") {
                open.clear();
            }
            let line = without_comment(raw.trim());
            let is_comment = line.starts_with('#') || line.starts_with("//");
            if is_comment || line.chars().all(|c| "-{}[](),".contains(c)) {
                continue;
            }
            // `raw` borrows from `text`, so this is its byte offset.
            let start = raw.as_ptr().addr() - text.as_ptr().addr();
            let bytes = start..start + raw.len();
            let mut margin = indentation(raw).cast_signed();

            if line.starts_with("{{") || line.starts_with("{%") || line.starts_with("<%") {
                outline.push_template_action(&mut open, margin, line, bytes);
                continue;
            }
            // A Kubernetes resource and an item of a list each get a line without text, which groups their lines.
            if open.is_empty() && (line.starts_with("apiVersion:") || line.starts_with("kind:")) {
                outline.push_group(&mut open, OUTERMOST, "", start);
            }
            let item = line.strip_prefix("- ").map(str::trim_start);
            if let Some(item) = item {
                let name = item.strip_prefix("name:").map(|name| name.trim_matches([' ', '"', '\'']));
                // The item's lines start two columns in, after `- `. Its group sits one column in, so that it contains them, and
                // is inside the list's key even if the dash is not indented.
                outline.push_group(&mut open, margin + 1, name.unwrap_or_default(), start);
                margin += 2;
            }
            let line = item.unwrap_or(line);
            outline.push(&mut open, margin, key_and_value(line), line, bytes);
        }
        outline.name_documents();
        outline.name_repeated_blocks();
        outline
    }

    /// Adds a line without text at the byte `start`, to group the lines after it. A non-empty `key` becomes part of their paths.
    fn push_group(&mut self, open: &mut Vec<OpenBlock>, margin: isize, key: &'t str, start: usize) {
        self.push(open, margin, (key, None), "", start..start);
    }

    /// Adds a line such as `{{ if … }}`, `{% for … %}` or `<% … %>`.
    fn push_template_action(
        &mut self,
        open: &mut Vec<OpenBlock>,
        margin: isize,
        text: &'t str,
        bytes: Range<usize>,
    ) {
        // A helper of a chart is a block at the top, with the helper's name as its key.
        if text.contains("define \"") {
            open.clear();
            let name = text.split('"').nth(1).unwrap_or_default();
            self.push(open, OUTERMOST, (name, None), text, bytes);
            return;
        }
        // An action is often indented less than the text around it, so it must close no block, which the largest margin
        // ensures. Its path still follows its real indentation.
        let around = open.iter().rfind(|block| block.margin < margin);
        let path = around.map(|block| self.lines[block.index].path.clone()).unwrap_or_default();
        let index = self.lines.len();
        self.push(open, isize::MAX, ("", None), text, bytes);
        self.lines[index].path = path;
    }

    /// Closes the blocks that a line at `margin` ends, adds the line to the remaining ones, and opens its own block.
    fn push(
        &mut self,
        open: &mut Vec<OpenBlock>,
        margin: isize,
        (key, value): (&'t str, Option<&'t str>),
        text: &'t str,
        bytes: Range<usize>,
    ) {
        while open.len() > MAX_DEPTH || open.last().is_some_and(|block| block.margin >= margin) {
            open.pop();
        }
        let index = self.lines.len();
        let parent = open.last().map(|block| block.index);

        let (key, value) = if key.len() > MAX_KEY_BYTES { ("", None) } else { (key, value) };
        let parent_path = parent.map_or("", |parent| &self.lines[parent].path);
        let words = std::iter::once(parent_path).chain(key.split([' ', '"', '\'', '[', ']']));
        let path = words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join(".");

        for block in &*open {
            self.lines[block.index].end = index + 1;
            self.lines[block.index].bytes.end = bytes.end;
        }
        self.lines.push(Line { text, path, key, value, parent, end: index + 1, bytes });
        open.push(OpenBlock { margin, index });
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
            let end = path.len();
            let block = self.block(parent);
            for line in &mut self.lines[block] {
                line.path.insert_str(end, &format!(".{name}"));
            }
            // The block may have more `name` lines. With its new key, it is not renamed again.
            self.lines[parent].key = name;
        }
    }

    /// Whether an edit of a line changes no server, or shows in the paths of other lines.
    pub(super) fn is_bookkeeping(&self, index: usize) -> bool {
        let Line { text, key, value, end, parent, .. } = self.lines[index];
        // The `kind` of a resource is at the start of all its paths.
        let is_kind = key == "kind" && parent.is_some_and(|parent| self.lines[parent].parent.is_none());
        // A line such as `env:` has no value of its own. Its key is in the paths below it.
        let opens_block = end > index + 1
            && matches!(value, Some("" | "{" | "[" | "|" | "|-"))
            && !text.ends_with(['"', '\'']);
        // The name of a resource or of a list item is in the paths of its lines too. The name of a port still counts, because
        // Istio takes the protocol from it.
        let is_in_path = parent
            .is_some_and(|parent| ["metadata", value.unwrap_or_default()].contains(&self.lines[parent].key));
        let is_name = key == "name" && is_in_path && !self.lines[index].path.contains(".spec.ports.");
        // An `apiVersion` inside a reference to another resource.
        let is_reference_version = key == API_VERSION && self.api_group(index).is_none();
        is_kind || is_name || is_reference_version || opens_block || BOOKKEEPING_KEYS.contains(&key)
    }

    /// The API group, if the line is the `apiVersion` of a Kubernetes resource. Only the group matters: changing it makes
    /// another resource, and the old one may be pruned, while changing the version does not.
    pub(super) fn api_group(&self, index: usize) -> Option<&'t str> {
        let Line { key, value, parent, .. } = self.lines[index];
        let is_own = key == API_VERSION && parent.is_some_and(|parent| self.kinds.contains_key(&parent));
        if !is_own {
            return None;
        }
        let api_version = value.filter(|value| !value.is_empty())?;
        Some(api_version.split_once('/').map_or("core", |(group, _)| group))
    }

    /// The kind, if the line groups a whole Kubernetes resource.
    fn kind(&self, index: usize) -> Option<&'t str> {
        let root = &self.lines[index];
        if root.parent.is_some() || !root.text.is_empty() {
            return None;
        }
        let block = &self.lines[index..root.end];
        let kind = block.iter().find(|line| line.parent == Some(index) && line.key == "kind")?.value?;
        kind.chars().all(|c| c.is_ascii_alphanumeric()).then_some(kind)
    }

    /// The top line of each Kubernetes resource.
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
        // Going by words also covers `metadata: {name: cache}`. The word after the key is its value.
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
        let mut blocks = BTreeSet::new();
        for (index, line) in self.lines.iter().enumerate() {
            if is_all_about_server && line.parent.is_none() {
                blocks.insert(index);
            } else {
                blocks.extend(self.server_block(index));
            }
        }
        blocks.retain(|block| !self.is_bystander(self.root(*block)));
        blocks
    }

    /// Whether a top-level block cannot affect a server even if it names one, as a dashboard or an alert does.
    fn is_bystander(&self, root: usize) -> bool {
        match self.kind_of(root) {
            // Only the Kustomization of Flux has a `sourceRef`. That of Kustomize changes the resources.
            Some("Kustomization") => self.lines[self.block(root)].iter().any(|line| line.key == "sourceRef"),
            Some(kind) => BYSTANDER_KINDS.contains(&kind),
            None => {
                let terraform_type = self.lines[root].path.split('.').next().unwrap_or_default();
                ["data", "null_resource", "output", "provider", "terraform"].contains(&terraform_type)
                    || ["_alarm", "_alert", "_dashboard", "_monitor"]
                        .iter()
                        .any(|word| terraform_type.contains(word))
            }
        }
    }

    /// If this line shows that a block defines a server: that block. It is the line's own block, or one around it.
    fn server_block(&self, index: usize) -> Option<usize> {
        let Line { text, key, value, parent, end, .. } = self.lines[index];
        if !names_server(text)
            || self.ancestors(index).any(|above| CLIENT_BLOCKS.contains(&self.lines[above].key))
        {
            return None;
        }

        // A block such as `redis:`. In YAML, that may also hold the settings of a client.
        if names_server(key) && end > index + 1 {
            let is_yaml = text.ends_with(':');
            let has_server_keys =
                self.block(index).skip(1).any(|line| contains_any(self.lines[line].key, &SERVER_WORDS));
            return (!is_yaml || has_server_keys).then_some(index);
        }

        // A single value such as `redis_version: 7`.
        if names_server(key) {
            // A variable in capitals is usually for an application, and a bare name is a library.
            let is_in_capitals = !key.contains(char::is_lowercase);
            let is_for_client =
                contains_any(key, &CLIENT_WORDS) || (is_in_capitals && !contains_any(key, &SERVER_WORDS));
            let is_bare = key.chars().all(|c| c.is_ascii_lowercase())
                && !value.is_some_and(|value| value.contains("image"));
            return (!is_for_client && !is_bare).then_some(index);
        }

        // A line such as `image: redis`, which describes the block around it.
        if NAMING_KEYS.contains(&key.to_ascii_lowercase().as_str())
            && value.is_some_and(|value| value.contains(char::is_lowercase))
        {
            let described =
                self.ancestors(index).find(|above| !NAMING_BLOCKS.contains(&self.lines[*above].key));
            return Some(described.unwrap_or_else(|| self.root(index)));
        }

        // An item in a list of things to deploy, or a command that starts a server.
        let list = parent.and_then(|item| self.lines[item].parent).map(|list| self.lines[list].key);
        let is_listed = matches!(list, Some("bases" | "components" | "resources" | "roles"));
        let starts_server = text.contains("docker run")
            || text.split([' ', '"', '\'']).any(|word| server_binary(word).is_some());
        (is_listed || starts_server).then_some(index)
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

/// Whether `text` contains one of the lower-case `words`, in any case.
fn contains_any(text: &str, words: &[&str]) -> bool {
    let text = text.to_ascii_lowercase();
    words.iter().any(|word| text.contains(word))
}

fn from_utf16(bytes: &[u8], to_code_unit: fn([u8; 2]) -> u16) -> String {
    let units: Vec<u16> = bytes.chunks_exact(2).map(|pair| to_code_unit([pair[0], pair[1]])).collect();
    String::from_utf16_lossy(&units)
}

/// The text of a file as its tools read it: they accept UTF-16, and more kinds of line breaks than Rust does.
pub(super) fn decode(bytes: &[u8]) -> String {
    let mut text = match bytes {
        [0xff, 0xfe, rest @ ..] => from_utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => from_utf16(rest, u16::from_be_bytes),
        _ => String::from_utf8_lossy(bytes).into_owned(),
    };
    for line_break in UNICODE_LINE_BREAKS {
        // Pad with spaces, so that each byte keeps its offset.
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
fn key_and_value(line: &str) -> (&str, Option<&str>) {
    let line = line.strip_prefix("export ").unwrap_or(line);
    // A hash of Ruby or Puppet.
    if let Some((key, value)) = line.trim_start_matches(':').split_once("=>")
        && is_key(key.trim_end())
    {
        return (unquoted(key.trim_end()), Some(unquoted(value.trim().trim_end_matches(','))));
    }
    let pair = match line.split_once([':', '=']) {
        // `key: value` or `key = value`, but not a URL, a comparison or the padding of base64.
        Some((key, value))
            if is_key(key.trim_end()) && !value.starts_with(['/', '=']) && !line.ends_with('=') =>
        {
            Some((without_collection(key.trim_end().trim_matches(['"', '\''])), value))
        }
        // The start of an HCL block.
        _ if line.ends_with('{') && line.trim_end_matches('{').split_whitespace().all(is_key) => {
            Some((line.trim_start_matches("resource ").trim_end_matches(['{', ' ']), ""))
        }
        // A directive of redis.conf, or an option such as `-m 64`.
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

/// Removes a trailing `#` or `//` comment. In an ACL rule, `#` starts the hash of a password instead.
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
