//! `cachewright why`: the value of a setting, where it was set, what it overrode, and the server's default.

use std::path::PathBuf;

use cachewright_diagnostic::Redaction;
use cachewright_diagnostic::output::PrintOptions;
use cachewright_explain::why::{WhyReport, node_error, setting_error};
use cachewright_lint::Compiled;
use cachewright_model::{AnyNode, Explainer, Model};

use super::args::{FileAccessArgs, PlainFormat};
use super::exit::Exit;
use super::output::Output;

#[derive(Debug, clap::Args)]
#[command(override_usage = "cachewright why [OPTIONS] [SPEC] <NODE> [DIRECTIVE]")]
pub(super) struct WhyArgs {
    /// The spec; `-` reads standard input. Default: cachewright.toml
    #[arg(value_name = "SPEC")]
    spec: PathBuf,

    /// The node: its name, or `DEPLOYMENT/NODE` if several deployments have a node of that name
    #[arg(value_name = "NODE")]
    node: String,

    /// The directive or option. Default: everything that is set for the node
    #[arg(value_name = "DIRECTIVE")]
    directive: Option<String>,

    /// How to print it
    #[arg(long, value_name = "FORMAT", default_value = "human")]
    format: PlainFormat,

    #[command(flatten)]
    file_access: FileAccessArgs,
}

pub(super) fn run(args: &WhyArgs, output: &mut Output) -> Exit {
    let compiled = args.file_access.compile_spec(&args.spec);
    let secrets = compiled.secret_spans();
    let redaction = Redaction::new(&compiled.sources, &secrets);
    let exit = match compiled.model.as_ref().map(|model| explain(args, &compiled, model, &redaction)) {
        Some(Ok(text)) => {
            output.print(text);
            Exit::Clean
        }
        Some(Err(message)) => output.usage_error(&redaction.redact_message(&message)),
        None => Exit::Usage,
    };
    if !compiled.diagnostics.has_errors() {
        return exit;
    }
    // The requested setting may be one of those with an error.
    let options = PrintOptions { color: output.stderr_uses_color(), redact: &secrets };
    output.eprint(cachewright_diagnostic::output::human::render(
        &compiled.diagnostics,
        &compiled.sources,
        &options,
    ));
    if compiled.unreadable { Exit::Usage } else { exit.most_severe(Exit::Findings) }
}

fn explain(
    args: &WhyArgs,
    compiled: &Compiled,
    model: &Model,
    redaction: &Redaction,
) -> Result<String, String> {
    let node = AnyNode::find(model, &args.node).map_err(|error| node_error(&args.node, &error))?;
    let explainer = Explainer { model, node, diagnostics: &compiled.diagnostics };
    let explanations = match &args.directive {
        Some(name) => explainer.setting(name).map_err(|error| setting_error(name, &error))?,
        None => explainer.all(),
    };
    let report = WhyReport { node, sources: &compiled.sources, redaction };
    Ok(match args.format {
        PlainFormat::Human => report.render(&explanations),
        PlainFormat::Json => report.json(&explanations),
    })
}
