//! Files that define a server, but that we cannot read.

use std::path::{Path, PathBuf};

use cachewright_diagnostic::{Diagnostic, Sources, Syntax, builtin};
use cachewright_files::{ConfinedReader, FileError};

use super::{Group, parent};
use crate::{Stack, UnsupportedFormat, normalize};

/// How many more servers of one file are named.
const MAX_SERVERS: usize = 20;

/// A file in a directory that probably defines a server.
pub struct UnreadFile {
    pub path: PathBuf,
    pub reason: UnreadReason,
}

pub enum UnreadReason {
    Unsupported(UnsupportedFormat),
    Error(FileError),
}

impl UnreadFile {
    /// The file, or the chart or module that it stands for.
    pub(crate) fn unit(&self) -> &Path {
        match self.reason {
            UnreadReason::Unsupported(format) => format.unit(&self.path),
            UnreadReason::Error(_) => &self.path,
        }
    }

    /// Like `unit`, but never a mere `.`.
    pub fn name(&self) -> &Path {
        if self.unit().file_name().is_some() { self.unit() } else { &self.path }
    }

    pub fn is_chart_of(&self, values_file: &Path) -> bool {
        matches!(self.reason, UnreadReason::Unsupported(UnsupportedFormat::Chart))
            && values_file.starts_with(normalize(self.unit()))
    }

    /// Whether it is mounted into a server that is already reported as partly checked.
    pub(super) fn is_template_of(&self, group: &Group, stack: &Stack) -> bool {
        let Ok(relative) = self.path.strip_prefix(parent(group.name())) else { return false };
        let source = format!("./{}:", relative.display());
        let servers = stack.servers.iter().filter(|server| !server.unknowns.is_empty());
        let mut mounts = servers.flat_map(|server| &server.runtime).flat_map(|runtime| &runtime.mounts);
        mounts.any(|mount| stack.sources.slice(mount.span).contains(&source))
    }

    pub fn diagnose(&self, reader: &ConfinedReader, sources: &mut Sources) -> Diagnostic {
        let bytes = reader.read_bytes(&self.path).unwrap_or_default();
        let text = String::from_utf8_lossy(&bytes);
        let id = sources.add_with_syntax(self.path.to_string_lossy(), &*text, Syntax::RedisConf);
        let text = sources.mapped_source(id);
        // We do not know where this format keeps its passwords.
        sources.mark_secrets([text.span()]);
        let (line, reason, help) = match &self.reason {
            UnreadReason::Unsupported(format) => (
                format.server_line(&self.path, &text),
                format!("cannot read {format}"),
                format.help(&self.path),
            ),
            UnreadReason::Error(error) => (
                None,
                error.to_string(),
                "if it defines no server, leave it out with `--exclude GLOB`".to_owned(),
            ),
        };
        let span = line.map_or(text.span().shrink_to_start(), |line| text.slice_ref(line.trim()).span());
        let title =
            format!("`{}` is not checked: {reason}", self.name().file_name().unwrap_or_default().display());
        let diagnostic = Diagnostic::new(builtin::PARTLY_CHECKED, span, title).help(help);
        let UnreadReason::Unsupported(format) = self.reason else { return diagnostic };
        format.other_server_lines(&self.path, &text).take(MAX_SERVERS).fold(diagnostic, |diagnostic, line| {
            diagnostic.related(text.slice_ref(line.trim()).span(), "another server")
        })
    }
}
