//! Follows `extends` to collect the layers of a spec and merges them. The caller reads the files, through
//! [`FileReader`].

use std::collections::BTreeSet;
use std::io;
use std::path::{Component, Path, PathBuf};

use cachewright_diagnostic::edits::is_json;
use cachewright_diagnostic::{
    Diagnostic, Diagnostics, Location, SourceId, Sources, Span, Spanned, builtin, characters, closest_match,
};

use super::expand::{Inventory, Shorthands, expand, is_inventory};
use super::merge::{extract_unset, merge_into};
use super::parse::parse;
use super::raw::{RawEntry, RawTable, RawValue};
use super::scalars::{OneOrMany, literal_secret_error};
use super::secrets::conceal;
use super::shape::{DescribeSyntax, Field, Presence};
use super::templates::TemplateDir;
use super::unknown_key::unknown_key;
use super::{FactsSpec, Spec, migration};

/// The key that lists the base layers; every layer may have it.
pub const EXTENDS: Field = Field {
    key: "extends",
    doc: "The layers below this one, TOML or JSON, later ones over earlier ones, or the output of \
          `ansible-inventory --list`. Paths start at this file. \
          A file that several layers extend is merged once, at its first place.",
    presence: Presence::Optional,
    bounds: None,
    shape: OneOrMany::<String>::shape,
};

/// How many files a spec can have: layers and templates.
const MAX_FILES: usize = 1000;
/// How many bytes these files can have in total: several times what 10,000 nodes need.
pub const MAX_SPEC_BYTES: usize = 4 << 20;
/// The maximum length of an `extends` chain, which bounds the recursion.
const MAX_DEPTH: usize = 50;

/// Reads files for the spec.
pub trait FileReader {
    /// The text at a path, or why there is none (`No such file or directory`).
    fn read(&self, path: &Path) -> io::Result<String>;

    /// The files below a directory as relative paths with `/` separators, in any order, or why they cannot be listed.
    /// Only template directories are listed, so readers without directories can keep this default.
    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        let message = format!("{} cannot be listed, because this input has no directories", dir.display());
        Err(io::Error::new(io::ErrorKind::Unsupported, message))
    }

    /// The same path for every name of a file, so that a shared layer is edited once.
    fn canonical_path(&self, path: &Path) -> PathBuf {
        path.to_owned()
    }

    /// Help text for a path that the spec is not allowed to read; `None` if the read failed for another reason.
    fn access_help(&self, _: &Path) -> Option<String> {
        None
    }
}

/// Why a file did not become part of a spec.
#[derive(Debug, thiserror::Error)]
pub(super) enum LoadError {
    #[error("a spec has at most {MAX_FILES} layers and templates")]
    TooManyFiles,
    #[error("the files of a spec have at most {} MiB together", MAX_SPEC_BYTES >> 20)]
    TooLarge,
    #[error("at most {MAX_DEPTH} layers extend each other in a row")]
    TooDeep,
    #[error(transparent)]
    Read(#[from] io::Error),
}

/// Reads a file into `sources`, enforcing [`MAX_FILES`] and [`MAX_SPEC_BYTES`].
pub(super) fn read(
    path: &Path,
    reader: &dyn FileReader,
    sources: &mut Sources,
) -> Result<SourceId, LoadError> {
    if sources.iter().len() == MAX_FILES {
        return Err(LoadError::TooManyFiles);
    }
    let text = reader.read(path)?;
    if sources.iter().map(|source| source.text.len()).sum::<usize>() + text.len() > MAX_SPEC_BYTES {
        return Err(LoadError::TooLarge);
    }
    Ok(sources.add(path.to_string_lossy(), text))
}

/// The help text for a file that could not be read.
pub(super) fn unreadable_help(path: &Path, reader: &dyn FileReader) -> String {
    reader
        .access_help(path)
        .unwrap_or_else(|| format!("correct the path, or make `{}` readable", path.display()))
}

/// The merged layers of one spec, still untyped.
#[derive(Debug, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent traits")]
pub struct Layers {
    pub sources: Sources,
    /// With profiles, ranges and groups written out.
    pub root: RawTable,
    pub shorthands: Shorthands,
    /// The span of the whole main file.
    pub main_file_span: Option<Span>,
    /// A layer or a range could not be read, so a key that seems to be missing may be set there.
    pub has_missing_layer: bool,
    pub has_syntax_error: bool,
    /// Its ranges and profiles are past a limit.
    pub is_too_large: bool,
    /// The main file itself could not be read.
    pub main_file_unreadable: bool,
    /// The spec's custom templates; `read_templates` puts them here.
    pub templates: TemplateDir,
    /// The fact files that the spec names; `read_facts` puts them here.
    pub facts: Vec<FactsSpec>,
    /// A facts file was unreadable or had errors.
    pub has_invalid_facts: bool,
}

/// Reads the layer at `path` and all layers that it extends.
pub fn load(path: &Path, reader: &dyn FileReader, diagnostics: &mut Diagnostics) -> Layers {
    let mut loader = Loader {
        reader,
        diagnostics,
        layers: Layers::default(),
        inventory: Inventory::default(),
        stack: Vec::new(),
        merged: BTreeSet::new(),
    };
    match read(path, reader, &mut loader.layers.sources) {
        Err(reason) => {
            loader.layers.main_file_unreadable = true;
            let name = path.to_string_lossy().into_owned();
            let title = format!("cannot read `{name}`: {reason}");
            let mut diagnostic = Diagnostic::at(builtin::UNREADABLE_FILE, Location::Named(name), title);
            diagnostic.help.extend(reader.access_help(path).map(Into::into));
            loader.diagnostics.push(diagnostic);
        }
        Ok(id) => {
            let end = loader.layers.sources.get(id).text.len();
            loader.layers.main_file_span = Some(Sources::span(id, 0..end));
            loader.merge_layer(path, id);
        }
    }
    let Loader { mut layers, inventory, diagnostics, .. } = loader;
    if !layers.has_syntax_error {
        let expansion = expand(&mut layers.root, &inventory, layers.has_missing_layer, diagnostics);
        layers.shorthands = expansion.shorthands;
        layers.has_missing_layer = expansion.is_incomplete;
        layers.is_too_large = expansion.is_too_large;
    }
    layers
}

/// A layer whose base layers are being read.
struct OpenLayer {
    path: PathBuf,
    /// The item of its `extends` that is being followed.
    extends_span: Option<Span>,
}

struct Loader<'a> {
    reader: &'a dyn FileReader,
    diagnostics: &'a mut Diagnostics,
    layers: Layers,
    inventory: Inventory,
    /// The layers being read, outermost first.
    stack: Vec<OpenLayer>,
    /// The layers already merged. Merging one a second time would undo the overrides of later layers.
    merged: BTreeSet<PathBuf>,
}

impl Loader<'_> {
    /// Merges what a layer extends, and then the layer itself.
    fn merge_layer(&mut self, path: &Path, id: SourceId) {
        let mut parsed = parse(id, self.layers.sources.get(id));
        if let Ok(file) = &parsed
            && is_json(self.layers.sources.get(id))
            && is_inventory(file)
        {
            self.merged.insert(normalize(path));
            return self.layers.sources.mark_secrets(self.inventory.read(file));
        }
        conceal(id, parsed.as_mut().ok(), &mut self.layers.sources, self.diagnostics);
        for stray in characters::find(&self.layers.sources.get(id).text, |_| true) {
            self.diagnostics.push(stray.diagnostic(id, builtin::SYNTAX));
        }
        let mut table = match parsed {
            Ok(table) => table,
            Err(error) => {
                self.layers.has_syntax_error = true;
                self.merged.insert(normalize(path));
                return self.diagnostics.push(*error);
            }
        };
        extract_unset(&mut table, self.diagnostics);
        migration::report(&mut table, self.diagnostics);

        self.stack.push(OpenLayer { path: normalize(path), extends_span: None });
        for (base, span) in self.take_extended_paths(&mut table) {
            self.load_base(path, &base, span);
        }
        self.merged.extend(self.stack.pop().map(|layer| layer.path));

        let mut secrets = Vec::new();
        merge_into(&mut self.layers.root, table, &mut secrets);
        for span in secrets {
            self.diagnostics
                .push(literal_secret_error(Spanned::new("a password that a later layer overrides", span)));
        }
    }

    /// Takes `extends` out of a layer.
    fn take_extended_paths(&mut self, table: &mut RawTable) -> Vec<(String, Span)> {
        let Some(entry) = self.take_extends_entry(table) else { return Vec::new() };
        let items = match entry.value.value {
            RawValue::List(items) => items,
            RawValue::Text(_) => vec![entry.value],
            other => {
                self.layers.has_missing_layer = true;
                let title = format!("`extends` is a list of paths, not {}", other.type_name());
                self.diagnostics.push(
                    Diagnostic::new(builtin::WRONG_TYPE, entry.value.span, title)
                        .help("write `extends = [\"../base.toml\"]`"),
                );
                return Vec::new();
            }
        };
        let mut paths = Vec::new();
        for item in items {
            match item.value {
                RawValue::Text(path) => paths.push((path, item.span)),
                other => {
                    self.layers.has_missing_layer = true;
                    let title = format!("`extends` lists paths, but {} is not a path", other.type_name());
                    self.diagnostics.push(Diagnostic::new(builtin::WRONG_TYPE, item.span, title));
                }
            }
        }
        paths
    }

    /// Also accepts a misspelled `extends`, and reports it: missing base layers would cause many follow-up errors.
    fn take_extends_entry(&mut self, table: &mut RawTable) -> Option<RawEntry> {
        if let Some(entry) = table.entries.remove(EXTENDS.key) {
            return Some(*entry);
        }
        let key = table.entries.keys().find(|key| is_misspelled_extends(key))?.clone();
        let entry = table.entries.remove(&key)?;
        self.diagnostics.push(unknown_key(&key, entry.key_span, "a spec", &[EXTENDS.key]));
        Some(*entry)
    }

    /// Reads and merges `base`, which the layer at `from` extends at `span`.
    fn load_base(&mut self, from: &Path, base: &str, span: Span) {
        let path = normalize(&from.parent().unwrap_or(Path::new("")).join(base));
        if let Some(start) = self.stack.iter().position(|layer| layer.path == path) {
            return self.report_cycle(start, &path, span);
        }
        if self.merged.contains(&path) {
            return;
        }
        let source = if self.stack.len() < MAX_DEPTH {
            read(&path, self.reader, &mut self.layers.sources)
        } else {
            Err(LoadError::TooDeep)
        };
        match source {
            Err(reason) => {
                self.layers.has_missing_layer = true;
                let title = format!("cannot read the layer `{base}`: {reason}");
                self.diagnostics.push(
                    Diagnostic::new(builtin::UNREADABLE_FILE, span, title)
                        .help(unreadable_help(&path, self.reader))
                        .note("paths in `extends` are relative to the file that contains them. A layer may be an empty file"),
                );
            }
            Ok(id) => {
                if let Some(last) = self.stack.last_mut() {
                    last.extends_span = Some(span);
                }
                self.merge_layer(&path, id);
            }
        }
    }

    /// Reports that the layers on the stack from index `start` on extend each other.
    fn report_cycle(&mut self, start: usize, path: &Path, span: Span) {
        self.layers.has_missing_layer = true;
        let title = format!("`{}` extends itself", path.display());
        let mut diagnostic =
            Diagnostic::new(builtin::CYCLIC_EXTENDS, span, title).label("this closes the cycle");
        for layer in &self.stack[start..] {
            if let Some(extends_span) = layer.extends_span
                && extends_span != span
            {
                diagnostic =
                    diagnostic.related(extends_span, format!("`{}` extends this", layer.path.display()));
            }
        }
        self.diagnostics.push(diagnostic.help("move what both need into a separate layer"));
    }
}

fn is_misspelled_extends(key: &str) -> bool {
    !Spec::RECORD.has_key(key) && closest_match(key, [EXTENDS.key].into_iter()).is_some()
}

/// The path without `.` and, as far as possible without reading the disk, without `..`.
pub fn normalize(path: &Path) -> PathBuf {
    let mut out = PathBuf::new();
    for component in path.components() {
        match component {
            Component::CurDir => {}
            Component::ParentDir if out.file_name().is_some() || out.has_root() => {
                out.pop();
            }
            other => out.push(other),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::MemoryFiles;

    fn loaded(texts: &[(&'static str, &'static str)]) -> (Layers, Diagnostics) {
        let mut diagnostics = Diagnostics::default();
        let reader = MemoryFiles::new(texts);
        let layers = load(Path::new(texts[0].0), &reader, &mut diagnostics);
        (layers, diagnostics)
    }

    fn integer(table: &RawTable, path: &[&str]) -> Option<i64> {
        let (last, tables) = path.split_last()?;
        let mut table = table;
        for key in tables {
            let RawValue::Table(inner) = &table.get(key)?.value else { return None };
            table = inner;
        }
        match table.get(last)?.value {
            RawValue::Integer(number) => Some(number),
            _ => None,
        }
    }

    #[test]
    fn layers_merge_from_left_to_right_and_this_file_last() {
        let (layers, diagnostics) = loaded(&[
            ("prod/shop.toml", "extends = [\"../base.toml\", \"hosts.json\"]\n[a]\nx = 1\n"),
            ("base.toml", "[a]\nx = 3\ny = 3\nz = 3\n"),
            ("prod/hosts.json", "{\"a\": {\"x\": 2, \"y\": 2}}"),
        ]);
        assert!(diagnostics.is_empty(), "{diagnostics:?}");
        let values: Vec<_> = ["x", "y", "z"].map(|key| integer(&layers.root, &["a", key])).into();
        assert_eq!(values, [Some(1), Some(2), Some(3)]);
        let RawValue::Table(a) = &layers.root.get("a").unwrap().value else { panic!() };
        let history: Vec<_> = a.entries["x"]
            .overridden_spans
            .iter()
            .map(|span| layers.sources.locate(*span).to_string())
            .collect();
        assert_eq!(history, ["base.toml:2:1", "prod/hosts.json:1:8"]);
    }

    #[test]
    fn literal_secrets_are_reported_even_if_a_later_layer_replaces_them() {
        let (_, diagnostics) = loaded(&[
            (
                "a.toml",
                "extends = [\"b.toml\"]\n[c]\nrequirepass = { env = \"A\" }\nunset = [\"masterauth\"]\n",
            ),
            ("b.toml", "[c]\nrequirepass = \"hunter2\"\nmasterauth = \"hunter3\"\nmaxmemory = \"1gb\"\n"),
        ]);
        let codes: Vec<_> = diagnostics.iter().map(|diagnostic| diagnostic.rule).collect();
        assert_eq!(codes, [builtin::LITERAL_SECRET, builtin::LITERAL_SECRET]);
    }

    #[test]
    fn unset_removes_what_a_layer_below_set() {
        let (layers, diagnostics) = loaded(&[
            ("a.toml", "extends = [\"b.toml\"]\n[c]\nunset = [\"x\", \"w\"]\n"),
            ("b.toml", "[c]\nx = 1\ny = 2\n"),
        ]);
        assert!(diagnostics.is_empty());
        assert_eq!((integer(&layers.root, &["c", "x"]), integer(&layers.root, &["c", "y"])), (None, Some(2)));
        let RawValue::Table(c) = &layers.root.get("c").unwrap().value else { panic!() };
        let unset: Vec<_> =
            c.unset.iter().map(|unset| (unset.name.value.as_str(), unset.removed_entry)).collect();
        assert_eq!(unset, [("x", true), ("w", false)]);
    }

    #[test]
    fn a_cycle_is_reported_once_with_every_step() {
        let (_, diagnostics) =
            loaded(&[("a.toml", "extends = [\"b.toml\"]"), ("b.toml", "extends = [\"./a.toml\"]")]);
        let list: Vec<_> = diagnostics.into_iter().collect();
        assert_eq!(list.len(), 1);
        assert_eq!((list[0].rule, list[0].related.len()), (builtin::CYCLIC_EXTENDS, 1));
    }

    #[test]
    fn a_layer_extended_twice_is_merged_once() {
        let (layers, diagnostics) = loaded(&[
            ("a.toml", "extends = [\"b.toml\", \"c.toml\"]"),
            ("b.toml", "extends = [\"d.toml\"]\nx = 2\nunset = [\"z\"]"),
            ("c.toml", "extends = [\"./d.toml\"]\ny = 2"),
            ("d.toml", "x = 1\ny = 1\nz = 1"),
        ]);
        assert!(diagnostics.is_empty());
        assert_eq!(["x", "y", "z"].map(|key| integer(&layers.root, &[key])), [Some(2), Some(2), None]);
    }

    #[test]
    fn the_number_of_layers_is_limited() {
        /// Each layer extends the next one, and the first one many more.
        struct Endless;

        impl FileReader for Endless {
            fn read(&self, path: &Path) -> io::Result<String> {
                let number: usize = path.to_string_lossy().parse().map_err(io::Error::other)?;
                let others: Vec<String> = (1..2000).map(|other| format!("\"{}\"", 10_000 * other)).collect();
                let others = if number == 0 { others.join(", ") } else { String::new() };
                Ok(format!("extends = [\"{}\", {others}]", number + 1))
            }
        }

        let mut diagnostics = Diagnostics::default();
        let layers = load(Path::new("0"), &Endless, &mut diagnostics);
        assert_eq!(layers.sources.iter().len(), MAX_FILES);
        let reported = |part: &str| diagnostics.iter().any(|diagnostic| diagnostic.title.contains(part));
        assert!(
            reported("at most 50 layers extend each other") && reported("at most 1000 layers and templates")
        );
    }

    #[test]
    fn each_invalid_layer_is_one_error_and_nothing_is_decoded() {
        let (layers, mut diagnostics) = loaded(&[
            ("a.toml", "extends = [\"b.toml\", \"c.json\", \"b.toml\"]"),
            ("b.toml", "x = \ny = 2\nz = [1,\n"),
            ("c.json", "{"),
        ]);
        assert!(crate::spec::decode(&layers, &mut diagnostics).is_none());
        assert_eq!(
            diagnostics.iter().map(|diagnostic| diagnostic.rule.name).collect::<Vec<_>>(),
            ["syntax"; 2]
        );
    }
}
