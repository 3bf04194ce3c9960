//! The answers of `cachewright explain NODE`: the value of a setting or a key, where it was set, and what it overrides.

mod keys;
pub mod report;
mod settings;

use cachewright_diagnostic::{Sources, Span, quoted_list};
use cachewright_model::spec::raw::RawTable;
use cachewright_model::{
    AnyNode, Explainer, Explanation, Model, NoSuchSetting, NodeLookupError, SettingSource,
};
use cachewright_servers::catalog::Engine;

/// Keeps the list of nodes in an error within one screen.
const MAX_LISTED_NODES: usize = 20;
/// A longer line is not quoted. It may be a whole generated file.
const MAX_LINE_BYTES: usize = 300;

/// Traces the values of one node.
#[derive(Clone, Copy)]
pub struct NodeOrigins<'a> {
    pub model: &'a Model,
    /// The merged layers of the spec.
    pub root: &'a RawTable,
    pub sources: &'a Sources,
    pub node: AnyNode<'a>,
}

/// The value of a setting or a key on one node.
#[derive(Debug)]
pub struct Answer {
    name: String,
    value: Option<String>,
    default: Option<&'static str>,
    /// The lines that say how it gets the value.
    steps: Vec<String>,
    /// Where it is set, and where each value that it overrides is.
    spans: Vec<Span>,
}

impl NodeOrigins<'_> {
    fn explainer(&self) -> Explainer<'_> {
        Explainer { model: self.model, node: self.node }
    }

    /// Every setting that is set in the spec or derived from it.
    pub fn all(&self) -> Vec<Answer> {
        self.setting_answers(&self.explainer().all())
    }

    /// The answers for a setting, or for a dotted key of the spec. If both have the name, the one with a value counts.
    pub fn answers(&self, name: &str) -> Result<Vec<Answer>, NoSuchSetting> {
        let settings = self.explainer().setting(name);
        let is_unset = |found: &Explanation<'_>| matches!(found.source, SettingSource::Unset { .. });
        if settings.iter().flatten().all(is_unset) {
            let keys = self.key_answers(name);
            if !keys.is_empty() {
                return Ok(keys);
            }
        }
        match settings {
            Ok(settings) => Ok(self.setting_answers(&settings)),
            Err(error) => self.unwritten_key_answer(name).map(|answer| vec![answer]).ok_or(error),
        }
    }

    fn setting_answers(&self, explanations: &[Explanation<'_>]) -> Vec<Answer> {
        explanations.iter().map(|explanation| self.setting_answer(explanation)).collect()
    }

    /// The location of `span`, the kind of table that it is in, and its line.
    fn place(&self, span: Span, table: &str) -> String {
        let place = format!("{}  ({table})", self.sources.locate(span));
        let line = self.sources.line_span(span.shrink_to_start());
        if line.range().len() > MAX_LINE_BYTES {
            return place;
        }
        format!("{place}  {}", self.sources.quote(line).trim())
    }
}

fn quote_empty(text: &str) -> &str {
    if text.is_empty() { "\"\"" } else { text }
}

/// The message for a node name that matches no node, or several.
pub fn node_error(name: &str, error: &NodeLookupError) -> String {
    match error {
        NodeLookupError::Misspelled(similar) => {
            format!("the spec has no node `{name}`; did you mean `{similar}`?")
        }
        NodeLookupError::NotFound(candidates) => {
            let (shown, rest) = candidates.split_at(candidates.len().min(MAX_LISTED_NODES));
            let more = if rest.is_empty() { String::new() } else { format!("\n  and {} more", rest.len()) };
            format!("the spec has no node `{name}`; its nodes are\n  {}{more}", shown.join("\n  "))
        }
        NodeLookupError::Ambiguous(matches) => {
            let matches: Vec<&str> = matches.iter().map(String::as_str).collect();
            format!("several nodes are called `{name}`: name one of {}", quoted_list(&matches))
        }
    }
}

/// The message for a setting that the node's engine or version does not have.
pub fn setting_error(name: &str, error: &NoSuchSetting) -> String {
    let noun = |engine| if engine == Engine::Memcached { "option" } else { "directive" };
    match *error {
        NoSuchSetting::Unknown { engine, similar } => {
            let hint = similar.map_or_default(|similar| format!("; did you mean `{similar}`?"));
            format!("{} has no {} `{name}`{hint}", engine.title(), noun(engine))
        }
        NoSuchSetting::NotInVersion { engine, versions } => {
            format!("{} {versions} has no {} `{name}`", engine.title(), noun(engine))
        }
    }
}

#[cfg(test)]
mod tests {
    use cachewright_compile::example::compile_example;

    use super::*;

    const SPEC: &str = r#"
        format = 1
        name = "x"
        hosts.a.address = "10.0.0.1"
        hosts.b.address = "10.0.0.2"
        sentinels.main = { version = "7.2", hosts = ["a"] }
        memcached.m = { version = "1.6.0", hosts = ["a"] }

        [redis.s]
        version = "7.2"
        topology = "sentinel"
        initial-primary = "a"
        replicas = ["b"]
        sentinel = { set = "main", quorum = 1 }
        tls = { cert-file = "/c", key-file = "/k", ca-cert-file = "/ca", port = 6380 }
    "#;

    fn explain(node: &str, name: &str) -> String {
        let compiled = compile_example(SPEC, &[]);
        let model = compiled.model.as_ref().unwrap();
        let node = AnyNode::find(model, node).unwrap();
        let origins = NodeOrigins { model, root: &RawTable::default(), sources: &compiled.sources, node };
        match origins.answers(name) {
            Ok(answers) => report::human(&[(node, answers)]),
            Err(error) => setting_error(name, &error),
        }
    }

    #[test]
    fn sentinels_and_replicas_use_the_tls_port_of_the_primary() {
        assert!(explain("sentinels-main/a", "monitor").starts_with("sentinel monitor s = 10.0.0.1 6380 1 "));
        assert!(explain("s/b", "slaveof").contains("`replicaof 10.0.0.1 6380`"));
    }

    #[test]
    fn an_option_of_a_later_memcached_has_no_default() {
        assert_eq!(explain("m/a", "napi-ids"), "Memcached 1.6.0 has no option `napi-ids`");
    }
}
