//! `cachewright render`.

use std::path::{Path, PathBuf};

use super::args::ReadingArgs;
use super::changes::Changes;
use super::data_changes::DataChanges;
use super::exit::Exit;
use super::files::compile_spec;
use super::output::Output;
use super::secrets::Secrets;
use crate::check::Checked;
use crate::diagnostic::{counted, nearest};
use crate::model::Model;
use crate::pipeline::{Compiled, template_findings};
use crate::render::tree::{Staging, Summary, TreeError};
use crate::render::{
    Artifact, Layout, RenderError, RenderOptions, SecretSource, Stopped, emit, emit_one, emit_to, versions,
};
use crate::report::{self, Options};

/// How many files to list if one was not found.
const LISTED: usize = 20;
/// How many files changed by hand to name.
const NAMED: usize = 5;

#[derive(Debug, clap::Args)]
pub(super) struct RenderArgs {
    /// The spec; `-` reads standard input
    #[arg(value_name = "SPEC")]
    spec: PathBuf,

    /// Print only this file, by its path in the output folder: `sessions/cache-a1/redis.conf`
    #[arg(value_name = "FILE")]
    file: Option<String>,

    /// Write all files to this folder
    #[arg(short, long = "out", value_name = "DIR", conflicts_with = "file", value_parser = super::args::direct_path)]
    out: Option<PathBuf>,

    /// Write nothing: show what would change in DIR, and exit with 1 if anything would
    #[arg(long, requires = "out")]
    check: bool,

    /// How to arrange the files: as DEPLOYMENT/NODE/FILE, or as HOST/DEPLOYMENT/NODE/FILE, with one folder for each host
    #[arg(long, value_name = "LAYOUT", default_value = "deployment")]
    layout: LayoutArg,

    /// Include the secrets, in files with mode 0600; otherwise `start.sh` adds them on the hosts. Users' passwords become
    /// SHA-256 hashes without salt, which protect only long random passwords: see docs/secrets.md
    #[arg(long)]
    with_secrets: bool,

    #[command(flatten)]
    reading: ReadingArgs,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum LayoutArg {
    Deployment,
    Host,
}

impl From<LayoutArg> for Layout {
    fn from(layout: LayoutArg) -> Self {
        match layout {
            LayoutArg::Deployment => Layout::Deployment,
            LayoutArg::Host => Layout::Host,
        }
    }
}

pub(super) fn run(args: &RenderArgs, output: &mut Output) -> Exit {
    let mut compiled = compile_spec(&args.spec, &args.reading);
    let secrets = compiled.secrets();
    let options = Options { color: output.color_err(), redact: &secrets };
    output.err(report::human::render(&compiled.findings, &compiled.sources, &options));
    if compiled.unreadable {
        return Exit::Usage;
    }
    if compiled.findings.has_errors() {
        return Exit::Diagnostics;
    }
    let Some(model) = compiled.take_checked() else { return Exit::Diagnostics };
    let secrets = match args.with_secrets.then(Secrets::read).transpose() {
        Ok(secrets) => secrets,
        Err(why) => return output.usage(&why),
    };
    let secrets = secrets.as_ref().map(|secrets| secrets as &dyn SecretSource);
    let options = RenderOptions { secrets, layout: args.layout.into() };
    let rendering = Rendering { compiled: &compiled, model: &model, options: &options };
    match (&args.file, &args.out) {
        (Some(file), _) => rendering.print(file, output),
        (None, Some(folder)) if args.check => rendering.compare(folder, output),
        (None, Some(folder)) => rendering.write(folder, output),
        (None, None) => output.usage("pass `-o DIR` to write all files, or the path of one file to print it"),
    }
}

/// A checked spec, and how to render it.
struct Rendering<'r> {
    compiled: &'r Compiled,
    model: &'r Checked<Model>,
    options: &'r RenderOptions<'r>,
}

impl Rendering<'_> {
    fn print(&self, file: &str, output: &mut Output) -> Exit {
        match emit_one(self.model, self.options, file) {
            Ok(Some(artifact)) => {
                return output.file(&artifact.bytes);
            }
            Ok(None) => {}
            Err(errors) => return self.failed(&errors, output),
        }
        match emit(self.model, self.options) {
            Ok(artifacts) => no_such_file(&artifacts, file, output),
            Err(errors) => self.failed(&errors, output),
        }
    }

    /// Brings a folder up to date.
    fn write(&self, folder: &Path, output: &mut Output) -> Exit {
        let opened =
            Staging::open(folder).and_then(|staging| staging.is_for(&self.model.name).map(|()| staging));
        let mut staging = match opened {
            Ok(staging) => staging,
            Err(error) => return output.usage(&error.to_string()),
        };
        let mut data = DataChanges::of(folder);
        let written = emit_to(self.model, self.options, |artifact| {
            data.compare(&artifact);
            staging.add(&artifact)
        });
        let manifest = match written {
            Ok(manifest) => manifest,
            Err(stopped) => return self.stopped(stopped, output),
        };
        let upgrades = staging.upgrades(&versions(self.model));
        match staging.commit(&manifest) {
            Ok(summary) => {
                for path in &summary.kept {
                    output.err(format!(
                        "warning: {} is no longer in the spec, but was changed by hand: it is kept, and no longer managed by `render`\n",
                        folder.join(path).display()
                    ));
                }
                if !summary.replaced.is_empty() {
                    output.err(format!("warning: {}\n", replaced(&summary.replaced)));
                }
                data.warnings().for_each(|warning| output.err(warning));
                output.err(format!("{}\n", summary_line(&summary, folder)));
                for line in upgrades {
                    output.err(format!("{line}\n"));
                }
                Exit::Clean
            }
            Err(error) => output.usage(&error.to_string()),
        }
    }

    /// Prints what would change in a folder.
    fn compare(&self, folder: &Path, output: &mut Output) -> Exit {
        let mut changes = match Changes::of(folder, self.model) {
            Ok(changes) => changes,
            Err(error) => return output.usage(&error.to_string()),
        };
        let mut data = DataChanges::of(folder);
        let compared = emit_to(self.model, self.options, |artifact| {
            data.compare(&artifact);
            changes.compare(&artifact)
        });
        let compared =
            compared.and_then(|manifest| changes.compare(&manifest.artifact()).map_err(Stopped::Sink));
        if let Err(stopped) = compared {
            return self.stopped(stopped, output);
        }
        let report = changes.report(output.color_out());
        output.out(report.text);
        data.warnings().for_each(|warning| output.err(warning));
        if report.clean { Exit::Clean } else { Exit::Diagnostics }
    }

    fn stopped(&self, stopped: Stopped<TreeError>, output: &mut Output) -> Exit {
        match stopped {
            Stopped::Errors(errors) => self.failed(&errors, output),
            Stopped::Sink(error) => output.usage(&error.to_string()),
        }
    }

    /// Prints why rendering failed: errors in own templates as findings, others with the file that they concern.
    fn failed(&self, errors: &[RenderError], output: &mut Output) -> Exit {
        let findings = template_findings(errors);
        let secrets = self.compiled.secrets_beside(&findings);
        let options = Options { color: output.color_err(), redact: &secrets };
        output.err(report::human::render(&findings, &self.compiled.sources, &options));
        for error in errors.iter().filter(|error| error.finding().is_none()) {
            output.err(format!("error: {error}\n"));
        }
        Exit::Diagnostics
    }
}

/// What a run did, in one line.
fn summary_line(summary: &Summary, folder: &Path) -> String {
    let mut parts = Vec::new();
    if summary.unchanged > 0 {
        parts.push(format!("{} unchanged", summary.unchanged));
    }
    if summary.modes > 0 {
        parts.push(format!("the mode of {} corrected", counted(summary.modes, "file")));
    }
    if !summary.removed.is_empty() {
        parts.push(format!("{} removed", summary.removed.len()));
    }
    let more = if parts.is_empty() { String::new() } else { format!(" ({})", parts.join(", ")) };
    format!("{} written to {}{more}", counted(summary.written, "file"), folder.display())
}

/// Names files that had been changed by hand, so that an emergency fix is not lost unnoticed.
fn replaced(paths: &[String]) -> String {
    let shown: Vec<&str> = paths.iter().map(String::as_str).take(NAMED).collect();
    let more = paths.len() - shown.len();
    let more = if more > 0 { format!(" and {more} more") } else { String::new() };
    let files = counted(paths.len(), "file");
    format!(
        "{files} had been changed by hand, and these changes were overwritten: {}{more}",
        shown.join(", ")
    )
}

/// Reports an unknown file, with the files that exist.
fn no_such_file(artifacts: &[Artifact], file: &str, output: &mut Output) -> Exit {
    let near = nearest(file, artifacts.iter().map(|artifact| artifact.path.as_str()));
    let hint = match near {
        Some(near) => format!("did you mean `{near}`?"),
        None => {
            let paths: Vec<&str> =
                artifacts.iter().map(|artifact| artifact.path.as_str()).take(LISTED).collect();
            let more = match artifacts.len() - paths.len() {
                0 => String::new(),
                more => format!("\n  and {more} more, which `-o DIR` writes out"),
            };
            format!("its files are:\n  {}{more}", paths.join("\n  "))
        }
    };
    output.usage(&format!("the spec renders no file `{file}`; {hint}"))
}
