//! Dockerfiles. Each stage becomes a container with the files, variables and command that its instructions leave.

mod copy;
mod heredoc;
mod stage;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use cachewright_diagnostic::{Diagnostic, MappedText, Span, builtin};
use cachewright_model::{Fingerprints, Unknown, UnknownScope};
use cachewright_platforms::compose;
use cachewright_servers::text::code_lines;

use self::stage::Builder;
use crate::glance::{first_word, mentions_server};
use crate::loader::InputFile;
use crate::process::Container;
use crate::readers::interpolation::{Budget, LimitExceeded};
use crate::{ExistingServer, Loader};

const UNPARSED: &str = "cannot parse its Dockerfile";

pub(super) fn read(inputs: &[InputFile], loader: &mut Loader<'_>) -> Vec<ExistingServer> {
    let mut servers = Vec::new();
    for file in inputs {
        let build = Build {
            name: MappedText::derived(file.path.to_string_lossy(), file.text.span().shrink_to_start()),
            dockerfile: file.text.clone(),
            // Nothing says where it is built, so any directory above it may be the context.
            contexts: file.dir().ancestors().map(Path::to_owned).collect(),
            ..Build::default()
        };
        match build.run(&Budget::default(), loader) {
            Ok(mut container) => {
                container.name = build.name.located_at(container.image.span());
                // Until something else runs it, `docker run` does.
                container.runtime.platform = compose::platform();
                container.runtime.is_image_only = true;
                container.env.is_incomplete = true;
                let unparsed = container
                    .unknowns
                    .iter()
                    .find(|unknown| unknown.reason == UNPARSED)
                    .map(|unknown| unknown.span);
                let found = container.servers(loader);
                // It may install a server into another base image.
                if let Some(span) = unparsed
                    && found.is_empty()
                    && mentions_server(file.text.as_str())
                {
                    let title = "cannot check this file: it is not a valid Dockerfile";
                    loader.diagnostics.push(Diagnostic::new(builtin::PARTLY_CHECKED, span, title));
                }
                servers.extend(found);
            }
            Err(limit) => loader.diagnostics.push(limit.into()),
        }
    }
    servers
}

/// The arguments of `docker build`.
#[derive(Default)]
pub(super) struct Build {
    pub name: MappedText,
    pub dockerfile: MappedText,
    /// The directories that may be the build context, the most likely first.
    pub contexts: Vec<PathBuf>,
    pub args: BTreeMap<String, MappedText>,
    /// The stage to build, in lower case. `None` for the last one.
    pub target: Option<String>,
}

impl Build {
    /// The container that the built image gives.
    pub(super) fn run(&self, budget: &Budget, loader: &mut Loader<'_>) -> Result<Container, LimitExceeded> {
        // The parser's offsets start after a byte order mark.
        let text = self.dockerfile.slice_ref(self.dockerfile.trim_start_matches('\u{feff}'));
        budget.spend(text.len(), self.name.span())?;
        let (masked, heredocs) = heredoc::extract(&text);
        let parsed = match parse_dockerfile::parse(&masked) {
            Ok(parsed) => parsed,
            Err(error) => {
                let line = text.lines().nth(error.line().saturating_sub(1)).unwrap_or_default();
                return Ok(self.unparsed(text.slice_ref(line).span().shrink_to_start()));
            }
        };
        // Most Dockerfiles build applications, and following their `RUN` and `COPY` would take most of our time.
        let tracks_files = [&text, &self.name]
            .into_iter()
            .chain(self.args.values())
            .any(|text| mentions_server(text.as_str()));
        let mut container = Builder::new(self, &text, heredocs, budget, tracks_files).run(&parsed, loader)?;
        add_instructions(&mut container.runtime.other_keys, &text);
        Ok(container)
    }

    /// The container for a Dockerfile that cannot be parsed. A template or newer syntax is not an error.
    /// Its base image still shows whether it is a server.
    fn unparsed(&self, span: Span) -> Container {
        let base = self
            .dockerfile
            .lines()
            .rev()
            .find_map(|line| line.strip_prefix("FROM ")?.split_whitespace().next());
        Container {
            image: base.map_or_else(
                || MappedText::unknown(&self.name, span),
                |base| self.dockerfile.slice_ref(base),
            ),
            is_built: true,
            unknowns: vec![Unknown::new(UnknownScope::AnyLine, span, UNPARSED)],
            ..Container::default()
        }
    }
}

/// Records the instructions that put other code into the image or change how it runs, so that `diff` notices edits to
/// them. The `INTERPRETED` ones are not recorded: they only show where a recorded one ends.
fn add_instructions(keys: &mut Fingerprints, text: &MappedText) {
    const INTERPRETED: [&str; 9] =
        ["ARG", "CMD", "ENTRYPOINT", "ENV", "EXPOSE", "FROM", "LABEL", "MAINTAINER", "WORKDIR"];
    const RECORDED: [&str; 8] =
        ["ADD", "COPY", "HEALTHCHECK", "RUN", "SHELL", "STOPSIGNAL", "USER", "VOLUME"];

    // A `# syntax=` comment chooses the program that builds the image.
    if let Some(syntax) = text.lines().take(3).find(|line| line.starts_with('#') && line.contains("syntax="))
    {
        keys.add("Dockerfile.syntax", syntax, text.slice_ref(syntax).span());
    }

    // The instruction that the line belongs to, if it is a recorded one.
    let mut current = None;
    let mut is_continued = false;
    for line in code_lines(text) {
        let word = first_word(line).to_ascii_uppercase();
        if !is_continued && (INTERPRETED.contains(&word.as_str()) || RECORDED.contains(&word.as_str())) {
            current = RECORDED.into_iter().find(|name| *name == word);
        }
        is_continued = line.trim_end().ends_with('\\');
        if let Some(name) = current {
            let words: Vec<&str> = line.split_whitespace().collect();
            keys.add(&format!("Dockerfile.{name}"), words, text.slice_ref(line).span());
        }
    }
}

/// The arguments with which Docker runs a command in shell form.
pub(super) fn shell_command(script: &MappedText) -> Vec<MappedText> {
    let start = script.span().shrink_to_start();
    vec![MappedText::derived("/bin/sh", start), MappedText::derived("-c", start), script.clone()]
}
