//! Files that define a server, but that we cannot read.

use std::path::{Path, PathBuf};

use cachewright_diagnostic::{Diagnostic, Sources, Syntax, builtin};
use cachewright_files::{ConfinedReader, FileError};

use super::{FileSet, parent};
use crate::{Stack, UnsupportedFormat, normalize};

/// How many further servers of one file its finding points to.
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
    /// The path of the file, or of the whole chart or module that it is a part of.
    pub(crate) fn unit(&self) -> &Path {
        match self.reason {
            UnreadReason::Unsupported(format) => format.unit(&self.path),
            UnreadReason::Error(_) => &self.path,
        }
    }

    /// The path to show: that of the file's chart or module if that is more than `.`, or else that of the file.
    pub fn name(&self) -> &Path {
        if self.unit().file_name().is_some() { self.unit() } else { &self.path }
    }

    /// Whether this is an unsupported Helm chart that contains `values_file`.
    pub fn is_chart_of(&self, values_file: &Path) -> bool {
        matches!(self.reason, UnreadReason::Unsupported(UnsupportedFormat::Chart))
            && values_file.starts_with(normalize(self.unit()))
    }

    /// Whether this file is mounted into a server of `stack` that is already reported as partly checked. `file_set` has
    /// the files that `stack` was read from.
    pub(super) fn is_template_of(&self, file_set: &FileSet, stack: &Stack) -> bool {
        let Ok(relative) = self.path.strip_prefix(parent(file_set.name())) else { return false };
        // How a Compose volume starts, as in `./redis.conf.j2:/etc/redis.conf`.
        let source = format!("./{}:", relative.display());
        let servers = stack.servers.iter().filter(|server| !server.unknowns.is_empty());
        let mut mounts = servers.flat_map(|server| &server.runtime).flat_map(|runtime| &runtime.files.mounts);
        mounts.any(|mount| stack.sources.slice(mount.span).contains(&source))
    }

    /// The finding that says that this file is not checked. Adds the file to `sources`.
    pub fn diagnose(&self, reader: &ConfinedReader, sources: &mut Sources) -> Diagnostic {
        let id =
            sources.add_with_syntax(self.path.to_string_lossy(), reader.peek(&self.path), Syntax::RedisConf);
        let text = sources.mapped_source(id);
        // We do not know where this format keeps its passwords.
        sources.mark_secrets([text.span()]);

        let name = self.name().file_name().unwrap_or_default().display();
        let start = text.span().shrink_to_start();
        // A file that could not be read gets a finding at its start. One in an unsupported format gets it at its
        // servers.
        let format = match &self.reason {
            UnreadReason::Unsupported(format) => *format,
            UnreadReason::Error(error) => {
                let finding = Diagnostic::new(
                    builtin::PARTLY_CHECKED,
                    start,
                    format!("`{name}` is not checked: {error}"),
                );
                let finding = match error {
                    FileError::UnexpectedContent(_) => {
                        finding.help("to see its mistakes, pass the file itself to `check`")
                    }
                    _ => finding,
                };
                return finding.help("if it defines no server, leave it out with `--exclude GLOB`");
            }
        };

        let span =
            format.server_line(&self.path, &text).map_or(start, |line| text.slice_ref(line.trim()).span());
        let title = format!("`{name}` is not checked: cannot read {format}");
        let mut diagnostic =
            Diagnostic::new(builtin::PARTLY_CHECKED, span, title).help(format.help(&self.path));
        for line in format.other_server_lines(&self.path, &text).take(MAX_SERVERS) {
            diagnostic = diagnostic.related(text.slice_ref(line.trim()).span(), "another server");
        }
        diagnostic
    }
}
