//! Reads the spec's template folder. Their content is checked elsewhere.

use std::fmt;
use std::path::Path;
use std::sync::Arc;

use super::Spec;
use super::load::{self, Layers, ReadText, help, normal};
use crate::diagnostic::{At, Diagnostic, Diagnostics, SourceId, Span, builtin};

/// The extension of templates. Other files in the folder are ignored.
const ENDING: &str = ".j2";

/// A folder of templates.
#[derive(Debug, Clone, Default)]
pub struct TemplateFolder {
    /// The folder as written in the spec, if it has one.
    pub place: Option<At<String>>,
    /// Its templates by name.
    pub files: Vec<TemplateFile>,
    /// Something in it could not be read, so a missing template proves nothing.
    pub lossy: bool,
}

/// A template.
#[derive(Clone)]
pub struct TemplateFile {
    /// Its path in the folder with `/` separators: the name that other templates use for it.
    pub name: String,
    /// The source of its text, for spans.
    pub source: SourceId,
    /// Its text.
    pub text: Arc<str>,
}

impl fmt::Debug for TemplateFile {
    /// Hides the text: it may contain a secret.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TemplateFile({:?}, {} bytes)", self.name, self.text.len())
    }
}

impl TemplateFolder {
    /// The template of a name.
    pub fn get(&self, name: &str) -> Option<&TemplateFile> {
        let at = self.files.binary_search_by(|file| file.name.as_str().cmp(name)).ok()?;
        self.files.get(at)
    }
}

/// Reads the template folder into the layers, if the spec has one: all `.j2` files.
/// The path is relative to the layer that sets it.
pub fn read_templates(spec: &Spec, layers: &mut Layers, reader: &dyn ReadText, findings: &mut Diagnostics) {
    let Some(place) = &spec.templates else { return };
    let layer = Path::new(&layers.sources.get(place.span.source).name).parent().unwrap_or(Path::new(""));
    let folder = normal(&layer.join(&place.value));
    let mut read = TemplateFolder { place: Some(place.clone()), ..TemplateFolder::default() };
    match reader.list(if folder.as_os_str().is_empty() { Path::new(".") } else { &folder }) {
        Err(why) => {
            read.lossy = true;
            let title =
                format!("cannot read the folder of templates `{}`: {why}", place.value.escape_debug());
            findings.push(
                Diagnostic::new(builtin::UNREADABLE_TEMPLATE, place.span, title)
                    .help(help(&folder, reader))
                    .note("the path is relative to the file that contains it"),
            );
        }
        Ok(mut names) => {
            names.sort();
            for name in names.into_iter().filter(|name| !is_hidden(name)) {
                if name.ends_with(ENDING) {
                    read.file(&folder, name, place.span, layers, reader, findings);
                }
            }
        }
    }
    layers.templates = read;
}

impl TemplateFolder {
    fn file(
        &mut self,
        folder: &Path,
        name: String,
        span: Span,
        layers: &mut Layers,
        reader: &dyn ReadText,
        findings: &mut Diagnostics,
    ) {
        let path = folder.join(&name);
        match load::read(&path, reader, &mut layers.sources) {
            Ok(source) => {
                let text = layers.sources.get(source).text.as_str().into();
                self.files.push(TemplateFile { name, source, text });
            }
            Err(why) => {
                self.lossy = true;
                let title = format!("cannot read the template `{}`: {why}", name.escape_debug());
                let mut finding = Diagnostic::new(builtin::UNREADABLE_TEMPLATE, span, title);
                finding.help.extend(reader.way_out(&path).map(Into::into));
                findings.push(finding);
            }
        }
    }
}

/// Editors and version control leave such files behind.
fn is_hidden(name: &str) -> bool {
    name.split('/').any(|part| part.starts_with('.'))
}
