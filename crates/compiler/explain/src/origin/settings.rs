//! Where the value of a server's setting comes from.

use cachewright_diagnostic::{MASK, Sources};
use cachewright_model::{Derivation, ExplainedKey, Explanation, Origin, Setting, SettingSource};
use cachewright_servers::names::{MAXMEMORY, MEMORY_LIMIT};

use super::{Answer, NodeOrigins, quote_empty};

impl NodeOrigins<'_> {
    pub(super) fn setting_answer(&self, Explanation { key, source }: &Explanation<'_>) -> Answer {
        let (spans, default) = match *source {
            SettingSource::Set { setting, default } => {
                (setting.origins().filter_map(Origin::span).collect(), default)
            }
            SettingSource::Unset { default } => (Vec::new(), default),
            SettingSource::Invalid(span) => (Vec::from_iter(span), None),
            SettingSource::ReplicaOf(_) => (Vec::new(), None),
            SettingSource::Monitor { primary, .. } => (vec![primary.span], None),
            SettingSource::AuthUser(user) => (vec![user.span], None),
            SettingSource::AuthPass(secret) => (vec![secret.span], None),
        };
        Answer {
            name: name(key),
            value: value(source, self.sources),
            default,
            steps: self.details(source),
            spans,
        }
    }

    /// The lines below a setting that say where its value comes from.
    fn details(&self, source: &SettingSource<'_>) -> Vec<String> {
        let target = self.node.target();
        let version = format!("{} {}", target.engine.title(), target.versions);
        let set_by = |origin| format!("set by     {}", self.origin(origin));
        match *source {
            SettingSource::Set { setting, default } => {
                let mut lines = vec![set_by(setting.origin)];
                lines.extend(self.memory_step(setting));
                if let Origin::Derived(_, span) = setting.origin {
                    lines.extend(self.overridden_by_key(&setting.name, span));
                }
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

    /// For a percentage, the memory that it is a share of.
    fn memory_step(&self, setting: &Setting) -> Option<String> {
        let is_limit = [MAXMEMORY, MEMORY_LIMIT].contains(&setting.name.as_str());
        if !is_limit || !self.sources.slice(setting.value_span?).contains('%') {
            return None;
        }
        let memory = self.model.host(self.node.host()).spec.memory?;
        Some(format!("share of   {}", self.place(memory.span, "its memory")))
    }

    fn origin(&self, origin: Origin) -> String {
        let explicit = |span, table| self.place(span, table);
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
