//! The output of `cachewright explain NODE`: each setting's value, where it was set, what it overrides, and its default.

use cachewright_diagnostic::output::json::to_pretty_json;
use cachewright_diagnostic::{MASK, Sources, Span, quoted_list};
use cachewright_model::{
    AnyNode, Derivation, ExplainedKey, Explanation, NoSuchSetting, NodeLookupError, Origin, SettingSource,
};
use cachewright_servers::catalog::Engine;
use serde_json::json;

/// Keeps the list of nodes in an error within one screen.
const MAX_LISTED_NODES: usize = 20;

/// Formats the explanations of one node's settings.
pub struct OriginReport<'a> {
    pub node: AnyNode<'a>,
    pub sources: &'a Sources,
}

impl OriginReport<'_> {
    /// One paragraph per explanation.
    pub fn render(&self, explanations: &[Explanation<'_>]) -> String {
        let paragraphs: Vec<String> =
            explanations.iter().map(|explanation| self.paragraph(explanation)).collect();
        paragraphs.join("\n")
    }

    /// docs/json.md describes the fields.
    pub fn json(&self, explanations: &[Explanation<'_>]) -> String {
        let settings: Vec<_> =
            explanations.iter().map(|explanation| self.setting_json(explanation)).collect();
        to_pretty_json(
            &json!({ "format": "cachewright.settings", "version": 1, "node": self.node.name(), "settings": settings }),
        )
    }

    fn setting_json(&self, Explanation { key, source }: &Explanation<'_>) -> serde_json::Value {
        let value = value(source, self.sources);
        let (spans, default) = match *source {
            SettingSource::Set { setting, default } => {
                let origins = std::iter::once(&setting.origin).chain(&setting.overridden);
                (origins.filter_map(|origin| origin.span()).collect(), default)
            }
            SettingSource::Unset { default } => (Vec::new(), default),
            SettingSource::Invalid(span) => (Vec::from_iter(span), None),
            SettingSource::ReplicaOf(_) => (Vec::new(), None),
            SettingSource::Monitor { primary, .. } => (vec![primary.span], None),
            SettingSource::AuthUser(user) => (vec![user.span], None),
            SettingSource::AuthPass(secret) => (vec![secret.span], None),
        };
        let locations: Vec<_> = spans.into_iter().map(|span| self.sources.locate(span).to_string()).collect();
        json!({ "name": name(key), "value": value, "default": default, "locations": locations })
    }

    fn paragraph(&self, Explanation { key, source }: &Explanation<'_>) -> String {
        let key = name(key);
        let value = value(source, self.sources).map_or_default(|value| format!(" = {}", quote_empty(&value)));
        format!("{key}{value}  ({})\n  {}\n", self.node.name(), self.details(source).join("\n  "))
    }

    /// The lines below a setting that say where its value comes from.
    fn details(&self, source: &SettingSource<'_>) -> Vec<String> {
        let target = self.node.target();
        let version = format!("{} {}", target.engine.title(), target.versions);
        let set_by = |origin| format!("set by     {}", self.origin(origin));
        match *source {
            SettingSource::Set { setting, default } => {
                let mut lines = vec![set_by(setting.origin)];
                lines.extend(
                    setting.overridden.iter().map(|origin| format!("overrides  {}", self.origin(*origin))),
                );
                lines.extend(
                    default.map(|default| format!("default    {}  ({version})", quote_empty(default))),
                );
                lines
            }
            SettingSource::Unset { default: Some(_) } => {
                vec![format!("not set: this is the default of {version}")]
            }
            SettingSource::Unset { default: None } => vec!["not set, and without a default".to_owned()],
            SettingSource::Invalid(span) => {
                let mut lines = vec!["its value in the spec is invalid, see below".to_owned()];
                lines.extend(span.map(Origin::Deployment).map(set_by));
                lines
            }
            SettingSource::ReplicaOf(ref primary) => vec![
                "managed by the servers: no rendered file sets it".to_owned(),
                match primary {
                    Some(primary) => {
                        format!(
                            "at the first start, start.sh sets `replicaof {} {}`",
                            primary.host, primary.port
                        )
                    }
                    None => "at the first start, this node is not a replica".to_owned(),
                },
                "later, start.sh keeps the value that the server last saved in its working file".to_owned(),
            ],
            SettingSource::Monitor { primary, quorum } => {
                let primary = self.sources.locate(primary.span);
                let quorum = self.sources.locate(quorum.span);
                vec![format!("set by     {primary}  (derived from the topology; the quorum: {quorum})")]
            }
            SettingSource::AuthUser(user) => {
                vec![set_by(Origin::Derived(Derivation::SentinelAuth, user.span))]
            }
            SettingSource::AuthPass(secret) => {
                vec![set_by(Origin::Derived(Derivation::SentinelAuth, secret.span))]
            }
        }
    }

    fn origin(&self, origin: Origin) -> String {
        let explicit =
            |span, table| format!("{}  ({table})  {}", self.sources.locate(span), self.source_line(span));
        match origin {
            Origin::Default => "the server's default".to_owned(),
            Origin::Profile(span) => explicit(span, "a profile"),
            Origin::Deployment(span) => explicit(span, "the deployment"),
            Origin::Node(span) => explicit(span, "the node"),
            Origin::Written(Some(span)) => explicit(span, "the server's own file"),
            Origin::Written(None) | Origin::Reported | Origin::Running(_) => "the server".to_owned(),
            Origin::Derived(derivation, span) => {
                format!("{}  (derived from {derivation})", self.sources.locate(span))
            }
        }
    }

    fn source_line(&self, span: Span) -> String {
        self.sources.quote(self.sources.line_span(span.shrink_to_start())).trim().to_owned()
    }
}

fn name(key: &ExplainedKey<'_>) -> String {
    match *key {
        ExplainedKey::Plain(name) => name.to_owned(),
        ExplainedKey::SentinelGlobal(name) => format!("sentinel {name}"),
        ExplainedKey::SentinelPrimary { name, master_name } => format!("sentinel {name} {master_name}"),
    }
}

fn value(source: &SettingSource<'_>, sources: &Sources) -> Option<String> {
    let is_secret = |span| sources.mapped(span).is_secret();
    match source {
        // Such as the password of a module, which a spec can only pass on as it is.
        SettingSource::Set { setting, .. } if setting.value_span.is_some_and(is_secret) => {
            Some(MASK.to_owned())
        }
        SettingSource::Set { setting, .. } => Some(setting.spelling()),
        SettingSource::Unset { default } => default.map(str::to_owned),
        SettingSource::Monitor { primary, quorum } => {
            let (host, port) = primary.value;
            Some(format!("{host} {port} {}", quorum.value))
        }
        SettingSource::AuthUser(user) => Some(user.value.clone()),
        SettingSource::AuthPass(secret) => Some(format!("the secret {}", secret.value)),
        SettingSource::Invalid(_) | SettingSource::ReplicaOf(_) => None,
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
    use cachewright_model::Explainer;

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
        let explainer = Explainer { model, node };
        let report = OriginReport { node, sources: &compiled.sources };
        explainer
            .setting(name)
            .map_or_else(|error| setting_error(name, &error), |found| report.render(&found))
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
