//! Reports of `analyze`, in the formats of `drift`. One file per format.

mod github;
mod human;
mod json;
mod junit;
mod prometheus;

use super::drift::advice::advice;
use super::drift::{Format, HumanOptions};
use crate::analyze::{Analysis, Finding, Node, NodeAnalysis};
use crate::diagnostic::Sources;
use crate::live::Error;
use crate::pipeline::existing::as_directives;

/// What a report is about.
#[derive(Debug, Clone, Copy)]
pub struct Report<'a> {
    /// The name of the spec; empty without one.
    pub name: &'a str,
    /// The texts of the spec.
    pub sources: Option<&'a Sources>,
    /// The results.
    pub deployments: &'a [Analysis<'a>],
}

/// Writes a report. Without `verbose`, the one for people leaves out the predictions.
pub fn emit(report: &Report<'_>, format: Format, options: HumanOptions) -> String {
    match format {
        Format::Human => human::render(report, options),
        Format::Json => json::render(report),
        Format::Junit => junit::render(report),
        Format::Github => github::render(report),
        Format::Prometheus => prometheus::render(report),
    }
}

impl<'a> Report<'a> {
    /// The nodes of all deployments.
    pub fn nodes(&self) -> impl Iterator<Item = &'a NodeAnalysis<'a>> + use<'a> {
        self.deployments.iter().flat_map(|deployment| &deployment.nodes)
    }

    /// The file and the line of a setting, or else of the node's deployment.
    fn place(&self, node: &Node<'_>, setting: Option<&str>) -> Option<(&'a str, usize)> {
        let place = self.sources?.locate(node.place(setting)?);
        Some((place.file, place.at.line))
    }

    /// What to do: with the line of the spec, or in the syntax of redis.conf if there is no spec.
    fn action(&self, node: &Node<'_>, finding: &Finding) -> String {
        match self.place(node, finding.setting.as_deref()) {
            Some((file, line)) if finding.setting.is_some() => format!("{} ({file}:{line})", finding.action),
            Some(_) => finding.action.clone(),
            None => as_directives(&finding.action),
        }
    }
}

fn full_name(node: &Node<'_>) -> String {
    node.declared.map_or_else(|| node.name.clone(), |declared| declared.name())
}

/// Why a node could not be checked, and what to do.
fn failure(node: &Node<'_>) -> Option<(String, String)> {
    let error = node.error()?;
    let next = match error {
        Error::NeedsLogin | Error::WrongLogin(_) if node.declared.is_none() => {
            format!("put the password into REDISCLI_AUTH, and the user into `--user`{}", error.see_page())
        }
        Error::NoConnection(_) | Error::Lost(_) | Error::NoAnswer | Error::UnknownServer(_)
            if node.declared.is_none() =>
        {
            "check that it is running, and the scheme: `redis://`, `rediss://` for TLS, or `memcached://`"
                .to_owned()
        }
        _ => advice(error, &node.route),
    };
    Some((error.to_string(), next))
}

/// What could not be measured on a node, and why.
fn not_measured(node: &Node<'_>) -> Vec<String> {
    let why = |error: &Error, help: &str| match error {
        Error::Forbidden(right) => format!("the user lacks {right}{help}"),
        Error::Unsupported(why) => why.clone(),
        error => error.to_string(),
    };
    let help = if node.declared.is_some() { "; `analyze = true` gives it to the `observer`" } else { "" };
    let keys =
        node.samples.as_ref().err().map(|error| format!("sizes and ages of keys: {}", why(error, help)));
    let hot = node.tracked.as_ref().err().map(|error| format!("hot keys: {}", why(error, "")));
    let others =
        node.unanswered().into_iter().map(|(right, refusal)| format!("what needs `+{right}`: {refusal}"));
    others.chain(keys).chain(hot).collect()
}
