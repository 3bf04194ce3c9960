//! `cachewright explain`: prints a page about a topic, or the settings of a node and where they come from.

use std::io::Read as _;
use std::path::{Path, PathBuf};

use cachewright_compile::{MainFile, compile_layers};
use cachewright_diagnostic::{Diagnostics, Sources};
use cachewright_explain::origin::{NodeOrigins, node_error, report, setting_error};
use cachewright_explain::{Page, VersionFilter, explain, list, markdown};
use cachewright_live::select;
use cachewright_model::spec::raw::RawTable;
use cachewright_model::spec::{self, is_name};
use cachewright_model::{AnyNode, Model, NodeLookupError};
use cachewright_servers::catalog::{Engine, Release, VersionRange};

use super::args::{DEFAULT_SPEC, FileAccessArgs, NO_DEFAULT_SPEC, PlainFormat, is_spec_name};
use super::clock::today;
use super::exit::Exit;
use super::output::Output;

#[derive(Debug, clap::Args)]
#[command(override_usage = "cachewright explain [OPTIONS] [TOPIC]\n       \
    cachewright explain [OPTIONS] [SPEC] <DEPLOYMENT/NODE> [KEY]\n       \
    cachewright explain [OPTIONS] <SPEC> <DEPLOYMENT | @HOST> [KEY]")]
pub(super) struct ExplainArgs {
    /// A rule, an error of a server or client library, a setting, a command (`config|get`), an ACL category (`@dangerous`),
    /// or a page of the documentation (`reboots`, `reboots#data-files`). Default: a list of all pages
    ///
    /// It can be a whole stack trace or log; `-` reads that from standard input. With a node, a deployment or a host, it shows the value of a setting or of a key such as `version`, and each step that leads to it.
    #[arg(value_name = "TOPIC", allow_hyphen_values = true)]
    first_word: Option<String>,

    // Separate from the first word, because a list that allows hyphens would also swallow the options after it.
    #[arg(hide = true)]
    other_words: Vec<String>,

    /// Describe settings and commands only for this engine. Without a topic, list its settings
    #[arg(long, value_name = "ENGINE")]
    engine: Option<EngineArg>,

    /// Describe settings and commands only for this version, such as 7.2, 6.2.14 or valkey-9.0
    #[arg(long, value_name = "VERSION", value_parser = Release::parse_parts)]
    version: Option<(Option<Engine>, VersionRange)>,

    /// How to print the settings of a node
    #[arg(long, value_name = "FORMAT", default_value = "human")]
    format: PlainFormat,

    #[command(flatten)]
    file_access: FileAccessArgs,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum EngineArg {
    Redis,
    Valkey,
    Memcached,
}

impl From<EngineArg> for Engine {
    fn from(engine: EngineArg) -> Self {
        match engine {
            EngineArg::Redis => Engine::Redis,
            EngineArg::Valkey => Engine::Valkey,
            EngineArg::Memcached => Engine::Memcached,
        }
    }
}

/// A question about the nodes that a selector names.
#[derive(Debug, PartialEq, Eq)]
struct NodeQuery<'a> {
    spec: Option<PathBuf>,
    node: &'a str,
    setting: Option<&'a str>,
}

impl<'a> NodeQuery<'a> {
    /// Recognizes `[SPEC] NODE [SETTING]` by its syntax alone. Anything else is a topic, such as a log line.
    fn parse(words: &'a [String]) -> Option<Self> {
        let (spec, rest) = match words {
            [first, rest @ ..] if !rest.is_empty() && is_spec_name(Path::new(first)) => {
                (Some(first.into()), rest)
            }
            _ => (None, words),
        };
        // The setting may also come before the node. The words after a spec cannot be a topic, so there a node can be
        // written without its deployment.
        let (node, setting) = match rest {
            [setting, node] if is_node(node) => (node, Some(setting)),
            [node, setting] if is_node(node) || spec.is_some() => (node, Some(setting)),
            [node] if is_node(node) || spec.is_some() => (node, None),
            _ => return None,
        };
        Some(NodeQuery { spec, node, setting: setting.map(String::as_str) })
    }
}

/// Whether a word has the form `DEPLOYMENT/NODE`.
fn is_node(word: &str) -> bool {
    word.split_once('/').is_some_and(|(deployment, node)| is_name(deployment) && is_name(node))
}

pub(super) fn run(args: &ExplainArgs, output: &mut Output) -> Exit {
    // An engine in `--version`, as in `valkey-9.0`, takes precedence over `--engine`.
    let (named_engine, versions) = args.version.unzip();
    let filter = VersionFilter { engine: named_engine.flatten().or(args.engine.map(Engine::from)), versions };
    let words: Vec<String> = args.first_word.iter().chain(&args.other_words).cloned().collect();
    match NodeQuery::parse(&words) {
        Some(_) if filter.is_set() => {
            output.usage_error("`--engine` and `--version` cannot be used with a node, whose version comes from the spec: remove them")
        }
        Some(query) => explain_node(&query, args, output),
        None if args.format == PlainFormat::Json => {
            output.usage_error("`--format json` only works for the settings of a node: add `DEPLOYMENT/NODE`, or remove `--format`")
        }
        None if words == ["-"] => {
            let mut bytes = Vec::new();
            match std::io::stdin().read_to_end(&mut bytes) {
                Ok(_) => explain_topic(String::from_utf8_lossy(&bytes).trim(), filter, output),
                Err(error) => output.usage_error(format!("cannot read standard input: {error}")),
            }
        }
        None => explain_topic(words.join(" ").trim(), filter, output),
    }
}

fn explain_topic(topic: &str, filter: VersionFilter, output: &mut Output) -> Exit {
    let width = output.terminal_width();
    let page =
        if topic.is_empty() { list(filter, width).map(Page::Text) } else { explain(topic, filter, width) };
    let text = match (page, width) {
        (Ok(Page::Markdown(text)), Some(width)) => {
            markdown::for_terminal(&text, width, output.stdout_uses_color())
        }
        // In a pipe or a file, Markdown is the more useful form.
        (Ok(Page::Markdown(text) | Page::Text(text)), _) => text,
        (Err(error), _) => return output.usage_error(error),
    };
    output.print_paged(&text);
    Exit::Clean
}

fn explain_node(query: &NodeQuery<'_>, args: &ExplainArgs, output: &mut Output) -> Exit {
    let path = query.spec.as_deref().unwrap_or(Path::new(DEFAULT_SPEC));
    if query.spec.is_none() && !path.exists() {
        return output.usage_error(NO_DEFAULT_SPEC);
    }
    let file = MainFile::new(path, args.file_access.policy());
    let mut diagnostics = Diagnostics::default();
    let layers = spec::load(&file.name, &file.reader, &mut diagnostics);
    let root = layers.root.clone();
    let compiled = compile_layers(layers, diagnostics, Some(&file.reader), today(), |_| ());
    let exit = match &compiled.model {
        Some(model) => match origins(query, args.format, model, &root, &compiled.sources) {
            Ok(text) => {
                output.print_paged(&text);
                Exit::Clean
            }
            Err(message) => output.usage_error(message),
        },
        None => Exit::Usage,
    };
    // Even a spec with errors gets its answer first, because the answer often shows where an error comes from.
    if compiled.diagnostics.has_errors() {
        output.print_diagnostics(&compiled);
        return Exit::Usage;
    }
    exit
}

/// The values of the queried settings and where they come from, or the message of a usage error.
fn origins(
    query: &NodeQuery<'_>,
    format: PlainFormat,
    model: &Model,
    root: &RawTable,
    sources: &Sources,
) -> Result<String, String> {
    let named = AnyNode::find(model, query.node);
    let nodes = match &named {
        Ok(node) => vec![*node],
        Err(error) => selected_nodes(model, query.node, error)?,
    };
    let mut answers = Vec::new();
    let mut first_error = None;
    for node in nodes {
        let origins = NodeOrigins { model, root, sources, node };
        match query.setting {
            None => answers.push((node, origins.all())),
            // A host can have both Redis and memcached, and only one of them has the setting.
            Some(name) => match origins.answers(name) {
                Ok(found) => answers.push((node, found)),
                Err(error) => first_error = first_error.or_else(|| Some(setting_error(name, &error))),
            },
        }
    }
    Ok(match (format, &answers[..]) {
        (_, []) => return Err(first_error.unwrap_or_default()),
        (PlainFormat::Human, all) => report::human(all),
        (PlainFormat::Json, [only]) if named.is_ok() => report::node_json(only, sources),
        (PlainFormat::Json, all) => report::selection_json(all, sources),
    })
}

/// The nodes of a deployment or a host, as `drift` selects them. `as_node` says why the selector names no single node.
fn selected_nodes<'m>(
    model: &'m Model,
    selector: &str,
    as_node: &NodeLookupError,
) -> Result<Vec<AnyNode<'m>>, String> {
    select::nodes(model, &[selector.to_owned()]).map_err(|error| match as_node {
        NodeLookupError::NotFound(_) if !is_node(selector) => error.to_string(),
        NodeLookupError::Misspelled(_) if selector.starts_with('@') => error.to_string(),
        _ => node_error(selector, as_node),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_syntax_decides_whether_words_name_a_node() {
        for (line, expected) in [
            ("s/a", Some((None, "s/a", None))),
            ("s/a hz", Some((None, "s/a", Some("hz")))),
            ("hz s/a", Some((None, "s/a", Some("hz")))),
            ("prod/shop.toml a", Some((Some("prod/shop.toml"), "a", None))),
            ("- s/a hz", Some((Some("-"), "s/a", Some("hz")))),
            ("hz", None),
            ("sentinel auth-pass", None),
            ("I/O error reading bulk count", None),
        ] {
            let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
            let expected = expected.map(|(spec, node, setting)| NodeQuery {
                spec: spec.map(PathBuf::from),
                node,
                setting,
            });
            assert_eq!(NodeQuery::parse(&words), expected, "{line}");
        }
    }
}
