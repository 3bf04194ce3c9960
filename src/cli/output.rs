//! The only module that prints. Results go to standard output, everything else to standard error. By default, colours
//! are used only on terminals. Text from specs and servers is sanitized, so that it cannot inject terminal escape
//! sequences or CI runner commands.
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "all output goes through this module")]

use std::io::{self, IsTerminal, Write};
use std::process::ExitCode;

use anstream::AutoStream;
use anstream::stream::RawStream;
use cachewright_compile::Compiled;
use cachewright_diagnostic::escape::{has_ci_command, sanitize_output};
use cachewright_diagnostic::output::{HumanOptions, human};
use clap::ColorChoice;
use rustix::fs::{FileType, fstat};
use terminal_size::{Height, Width};

use super::exit::Exit;
use super::pager;

/// Standard output and error of one run.
#[derive(Debug)]
pub(super) struct Output {
    color: ColorChoice,
    /// The first error on standard output. Nothing is written after it.
    stdout_error: Option<io::ErrorKind>,
    /// The text of both streams, if it is collected instead of printed.
    pub(super) captured: Option<String>,
    /// Whether standard output is kept free for a JSON document, so that [`Self::print`] writes to standard error.
    pub(super) is_for_document: bool,
}

impl Output {
    pub(super) fn new(color: ColorChoice) -> Self {
        Output { color, stdout_error: None, captured: None, is_for_document: false }
    }

    /// Collects the text of both streams in [`Self::captured`] instead of printing it, for `mcp`.
    pub(super) fn capturing() -> Self {
        Output { captured: Some(String::new()), ..Output::new(ColorChoice::Never) }
    }

    /// Clears the terminal, if standard output is one.
    pub(super) fn clear_screen(&mut self) {
        if io::stdout().is_terminal() {
            self.write(b"\x1b[H\x1b[2J");
        }
    }

    /// Whether standard output can no longer be written to.
    pub(super) fn is_stdout_closed(&self) -> bool {
        self.stdout_error.is_some()
    }

    /// Whether to use colours on standard output.
    pub(super) fn stdout_uses_color(&self) -> bool {
        self.use_color(&io::stdout())
    }

    /// Whether to use colours on standard error.
    pub(super) fn stderr_uses_color(&self) -> bool {
        self.use_color(&io::stderr())
    }

    fn use_color(&self, stream: &impl RawStream) -> bool {
        match self.color {
            ColorChoice::Always => true,
            ColorChoice::Never => false,
            ColorChoice::Auto => AutoStream::choice(stream) != anstream::ColorChoice::Never,
        }
    }

    /// The width of the terminal, if standard output is one.
    pub(super) fn terminal_width(&self) -> Option<usize> {
        self.terminal_size().map(|(width, _)| usize::from(width.0))
    }

    fn terminal_size(&self) -> Option<(Width, Height)> {
        if self.captured.is_some() || !io::stdout().is_terminal() {
            return None;
        }
        terminal_size::terminal_size()
    }

    /// The colour and width of reports on standard output.
    pub(super) fn human_options(&self) -> HumanOptions {
        HumanOptions { color: self.stdout_uses_color(), width: self.terminal_width(), verbose: false }
    }

    /// Like [`Self::human_options`], for reports on standard error.
    pub(super) fn stderr_human_options(&self) -> HumanOptions {
        HumanOptions { color: self.stderr_uses_color(), ..self.human_options() }
    }

    /// Prints sanitized text to standard output.
    pub(super) fn print(&mut self, text: impl AsRef<str>) {
        if self.is_for_document {
            return self.eprint(text);
        }
        let text = sanitize_output(text.as_ref(), self.stdout_uses_color());
        self.write(text.as_bytes());
    }

    /// Prints the document that standard output was kept free for.
    pub(super) fn print_document(&mut self, json: &str) {
        self.write(sanitize_output(json, false).as_bytes());
    }

    /// Like [`Self::print`], but text that does not fit the terminal goes to the pager.
    pub(super) fn print_paged(&mut self, text: &str) {
        let text = sanitize_output(text, self.stdout_uses_color());
        let is_long = self.terminal_size().is_some_and(|(_, height)| text.lines().count() >= height.0.into());
        if !is_long || !pager::show(&text) {
            self.write(text.as_bytes());
        }
    }

    /// Prints a generated file that contains untrusted text. Escaping would corrupt it, so a file with a CI command is
    /// printed only if standard output is redirected to a regular file.
    #[must_use]
    pub(super) fn print_file(&mut self, bytes: impl AsRef<[u8]>) -> Exit {
        let is_redirected =
            fstat(io::stdout()).is_ok_and(|stat| FileType::from_raw_mode(stat.st_mode).is_file());
        if !is_redirected && has_ci_command(&String::from_utf8_lossy(bytes.as_ref())) {
            return self.usage_error(
                "the output was not printed, because a CI runner would read some of its text as a command: write it to a file with `-o` or `>`",
            );
        }
        self.print_verbatim(bytes);
        Exit::Clean
    }

    /// Prints trusted or already escaped text, unchanged unless standard output is a terminal.
    pub(super) fn print_verbatim(&mut self, bytes: impl AsRef<[u8]>) {
        if io::stdout().is_terminal() {
            self.write(sanitize_output(&String::from_utf8_lossy(bytes.as_ref()), false).as_bytes());
        } else {
            self.write(bytes.as_ref());
        }
    }

    fn write(&mut self, bytes: &[u8]) {
        if let Some(text) = &mut self.captured {
            text.push_str(&String::from_utf8_lossy(bytes));
        } else if self.stdout_error.is_none() {
            let mut stdout = io::stdout().lock();
            let written = stdout.write_all(bytes).and_then(|()| stdout.flush());
            self.stdout_error = written.err().map(|error| error.kind());
        }
    }

    /// Prints sanitized text to standard error.
    pub(super) fn eprint(&mut self, text: impl AsRef<str>) {
        let text = sanitize_output(text.as_ref(), self.stderr_uses_color());
        if self.captured.is_some() {
            return self.write(text.as_bytes());
        }
        // If standard error is closed, there is nowhere to report it.
        let _ = io::stderr().lock().write_all(text.as_bytes());
    }

    /// Prints the diagnostics of a spec to standard error.
    pub(super) fn print_diagnostics(&mut self, compiled: &Compiled) {
        let options = self.stderr_human_options();
        self.eprint(human::render(&compiled.diagnostics, &compiled.sources, &options));
    }

    /// Reports wrong usage, in one line.
    pub(super) fn usage_error(&mut self, text: impl std::fmt::Display) -> Exit {
        self.eprint(format!("error: {text}\n"));
        Exit::Usage
    }

    /// The exit code of the process.
    pub(super) fn finish(mut self, exit: Exit) -> ExitCode {
        let exit = match self.stdout_error {
            // A closed pipe, as in `cachewright explain | head`, is not an error.
            None | Some(io::ErrorKind::BrokenPipe) => exit,
            Some(kind) => {
                self.eprint(format!("error: cannot write to standard output: {kind}\n"));
                exit.most_severe(Exit::Usage)
            }
        };
        ExitCode::from(exit as u8)
    }
}
