//! `cachewright explain`.

use super::exit::Exit;
use super::output::Output;

#[derive(Debug, clap::Args)]
pub(super) struct ExplainArgs {
    /// A rule, a page of the documentation (`rollout`, `rollout#data-files`), or an error or log line of a server.
    /// Default: a list of all
    #[arg(value_name = "TOPIC", allow_hyphen_values = true)]
    words: Vec<String>,
}

pub(super) fn run(args: &ExplainArgs, output: &mut Output) -> Exit {
    if args.words.is_empty() {
        output.print(cachewright_explain::pages::list(output.terminal_width()));
        return Exit::Clean;
    }
    match cachewright_explain::pages::page(args.words.join(" ").trim()) {
        Ok(page) => {
            output.print(page);
            Exit::Clean
        }
        Err(error) => output.usage_error(&error),
    }
}
