//! `cachewright diff`.

use std::path::PathBuf;

use super::args::ReadingArgs;
use super::exit::Exit;
use super::files::compile_spec;
use super::output::Output;
use super::revision;
use crate::change::{Diff, Rendered, diff};
use crate::check::{Checked, is_model_rule};
use crate::diagnostic::Diagnostic;
use crate::model::Model;
use crate::pipeline::{Compiled, template_findings};
use crate::render::{Artifact, RenderOptions, emit};
use crate::report::diff::{Format, Report};
use crate::report::{self, Options};

#[derive(Debug, clap::Args)]
pub(super) struct DiffArgs {
    /// The spec that the servers run on: a file, or one in a git revision (`main:shop.toml`)
    #[arg(value_name = "OLD")]
    old: PathBuf,

    /// The edited spec; `-` reads standard input
    #[arg(value_name = "NEW")]
    new: PathBuf,

    #[command(flatten)]
    changes: ChangesArgs,

    #[command(flatten)]
    reading: ReadingArgs,
}

/// How changes are reported.
#[derive(Debug, clap::Args)]
pub(super) struct ChangesArgs {
    /// How to print the changes
    #[arg(long, value_name = "FORMAT", default_value = "human")]
    format: Format,

    /// Exit with 0 even if something changes, for jobs that only comment
    #[arg(long)]
    exit_zero: bool,
}

pub(super) fn run(args: &DiffArgs, output: &mut Output) -> Exit {
    let mut specs = Vec::new();
    for path in [&args.old, &args.new] {
        let compiled = match revision::parse(path, args.reading.confined) {
            Ok(Some(revision)) => revision.compile(),
            Ok(None) => compile_spec(path, &args.reading),
            Err(why) => return output.usage(&why),
        };
        match Side::of(compiled, !specs.is_empty(), output) {
            Ok(side) => specs.push(side),
            Err(exit) => {
                output.err(format!("cannot compare {}\n", path.display()));
                return exit;
            }
        }
    }
    let [old, new] = specs.as_slice() else { return Exit::Unchecked };
    let diff = diff(old.rendered(), new.rendered());
    print(&diff, new, &args.changes, output)
}

pub(super) fn print(diff: &Diff<'_>, new: &Side, args: &ChangesArgs, output: &mut Output) -> Exit {
    let report = Report { diff, model: &new.model, sources: &new.compiled.sources };
    let text = report::diff::emit(&report, args.format, output.color_out());
    match args.format {
        // GitHub must see the commands.
        Format::Github => output.exact(text),
        _ => output.out(text),
    }
    if diff.is_empty() || args.exit_zero { Exit::Clean } else { Exit::Diagnostics }
}

/// One of the two specs.
pub(super) struct Side {
    compiled: Compiled,
    pub(super) model: Checked<Model>,
    files: Vec<Artifact>,
}

impl Side {
    /// Renders a spec. Rules for the whole model may object to it if `is_judged` is false: the servers run with the old
    /// spec, whatever the rules say now.
    pub(super) fn of(mut compiled: Compiled, is_judged: bool, output: &mut Output) -> Result<Self, Exit> {
        if !is_judged {
            let is_judgement = |finding: &Diagnostic| is_model_rule(finding.rule);
            let findings = std::mem::take(&mut compiled.findings);
            compiled.findings = findings.into_iter().filter(|finding| !is_judgement(finding)).collect();
        }
        let rendered = compiled.take_checked().map(|model| (emit(&model, &RenderOptions::default()), model));
        let findings = match rendered {
            Some((Ok(files), model)) => return Ok(Side { compiled, model, files }),
            Some((Err(errors), _)) => template_findings(&errors),
            None => std::mem::take(&mut compiled.findings),
        };
        let secrets = compiled.secrets_beside(&findings);
        let options = Options { color: output.color_err(), redact: &secrets };
        output.err(report::human::render(&findings, &compiled.sources, &options));
        Err(if compiled.unreadable { Exit::Usage } else { Exit::Unchecked })
    }

    pub(super) fn rendered(&self) -> Rendered<'_> {
        Rendered { model: &self.model, files: &self.files }
    }
}
