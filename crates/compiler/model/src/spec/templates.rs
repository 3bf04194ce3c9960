//! Loads the spec's custom templates. `cachewright-render` validates them.

use std::fmt;
use std::path::Path;
use std::sync::Arc;

use cachewright_diagnostic::{Diagnostic, Diagnostics, SourceId, Sources, Span, Spanned, builtin};

use super::Spec;
use super::load::{self, FileReader, Layers, normalize, unreadable_help};
use super::secrets::mentions_secret;

/// The extension of templates. Other files in the directory are ignored.
const EXTENSION: &str = ".j2";

/// The templates in the directory that `templates` names.
#[derive(Debug, Clone, Default)]
pub struct TemplateDir {
    /// The directory as written in the spec, if it has one.
    pub path: Option<Spanned<String>>,
    /// Sorted by name.
    pub files: Vec<TemplateFile>,
    /// A file was unreadable, so a template that seems to be missing may exist.
    pub has_unreadable_file: bool,
}

#[derive(Clone)]
pub struct TemplateFile {
    /// Its path in the directory with `/` separators: the name that other templates use for it.
    pub name: String,
    /// The source of its text, for spans.
    pub source: SourceId,
    pub text: Arc<str>,
}

impl fmt::Debug for TemplateFile {
    /// Hides the text: it may contain a secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TemplateFile({:?}, {} bytes)", self.name, self.text.len())
    }
}

impl TemplateDir {
    pub fn get(&self, name: &str) -> Option<&TemplateFile> {
        let index = self.files.binary_search_by(|file| file.name.as_str().cmp(name)).ok()?;
        self.files.get(index)
    }
}

/// Reads the template directory into the layers, if the spec has one: all `.j2` files.
/// The path is relative to the layer that sets it.
pub(crate) fn read_templates(
    spec: &Spec,
    layers: &mut Layers,
    reader: &dyn FileReader,
    diagnostics: &mut Diagnostics,
) {
    let Some(declared) = &spec.templates else { return };
    let layer_dir =
        Path::new(&layers.sources.get(declared.span.source).name).parent().unwrap_or(Path::new(""));
    let dir = normalize(&layer_dir.join(&declared.value));
    let mut templates = TemplateDir { path: Some(declared.clone()), ..TemplateDir::default() };
    match reader.list(if dir.is_empty() { Path::new(".") } else { &dir }) {
        Err(reason) => {
            templates.has_unreadable_file = true;
            let title =
                format!("cannot read the template directory `{}`: {reason}", declared.value.escape_debug());
            diagnostics.push(
                Diagnostic::new(builtin::UNREADABLE_TEMPLATE, declared.span, title)
                    .help(unreadable_help(&dir, reader))
                    .note("the path is relative to the file that contains it"),
            );
        }
        Ok(mut names) => {
            names.sort();
            for name in names {
                if name.ends_with(EXTENSION) && !is_hidden(&name) {
                    templates.add_file(&dir, name, declared.span, layers, reader, diagnostics);
                }
            }
        }
    }
    layers.templates = templates;
}

impl TemplateDir {
    fn add_file(
        &mut self,
        dir: &Path,
        name: String,
        span: Span,
        layers: &mut Layers,
        reader: &dyn FileReader,
        diagnostics: &mut Diagnostics,
    ) {
        let path = dir.join(&name);
        match load::read(&path, reader, &mut layers.sources) {
            Ok(source) => {
                let text: Arc<str> = layers.sources.get(source).text.as_str().into();
                // A template has no structure that shows where the secret is.
                if mentions_secret(&text) {
                    layers.sources.mark_secrets([Sources::span(source, 0..text.len())]);
                }
                self.files.push(TemplateFile { name, source, text });
            }
            Err(reason) => {
                self.has_unreadable_file = true;
                let title = format!("cannot read the template `{}`: {reason}", name.escape_debug());
                let mut diagnostic = Diagnostic::new(builtin::UNREADABLE_TEMPLATE, span, title);
                diagnostic.help.extend(reader.access_help(&path).map(Into::into));
                diagnostics.push(diagnostic);
            }
        }
    }
}

/// Whether any path component starts with a dot, as in files that editors and version control leave behind.
fn is_hidden(name: &str) -> bool {
    name.split('/').any(|part| part.starts_with('.'))
}
