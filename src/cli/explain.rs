//! `cachewright explain`.

use super::exit::Exit;
use super::output::Output;
use crate::diagnostic::{Rule, closest_match};
use crate::servers::errors;

#[derive(Debug, clap::Args)]
pub(super) struct ExplainArgs {
    /// The name of a rule, as findings show it, or an error of a server. Default: a list of all
    #[arg(value_name = "RULE")]
    rule: Option<String>,
}

pub(super) fn run(args: &ExplainArgs, output: &mut Output) -> Exit {
    let Some(name) = &args.rule else {
        let summary = |page: &'static str| page.lines().nth(2).unwrap_or_default().trim_end_matches('.');
        let mut table = crate::report::rules::rule_table();
        for (name, page) in errors::PAGES {
            table.row([name, "errors", "", summary(page)]);
        }
        let text = table.render(output.terminal_width());
        output.print(text);
        return Exit::Clean;
    };
    let pages = Rule::all().map(|rule| (rule.name, rule.page)).chain(errors::PAGES.iter().copied());
    match pages.clone().find(|(known, _)| known == name).or_else(|| errors::find(name)) {
        Some((_, page)) => {
            output.print(page);
            Exit::Clean
        }
        None => {
            let suggestion = closest_match(name, pages.map(|(name, _)| name));
            let hint = match suggestion {
                Some(suggestion) => format!("did you mean `{suggestion}`?"),
                None => "`cachewright explain` lists them".to_owned(),
            };
            output.usage_error(&format!("there is no rule `{name}`; {hint}"))
        }
    }
}
