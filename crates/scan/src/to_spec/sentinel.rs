//! Reads the monitored primaries and global settings from sentinel.conf, skipping the state that Sentinel writes.

use std::collections::BTreeMap;

use cachewright_diagnostic::{Span, Spanned};
use cachewright_model::spec::raw::{RawNode, RawTable, RawValue};
use cachewright_servers::catalog::sentinel::{SentinelRepeat, SentinelScope, directive};
use cachewright_servers::catalog::{SettingOwner, Target};
use cachewright_servers::text::conf::quote_conf;

use super::secrets::ImportedSecrets;
use super::server::{SourceLine, password_variable};
use super::{args_span, source_span};

#[derive(Debug, Default)]
pub(super) struct MonitoredPrimary {
    /// How many sentinels must agree that it is down.
    pub quorum: Option<Spanned<i64>>,
    /// The replicas that Sentinel found.
    pub replicas: Vec<(String, u16)>,
    /// Per-primary settings, such as `down-after-milliseconds`.
    pub settings: RawTable,
}

/// Adds the global settings to `config`, and returns the monitored primaries by name.
pub(super) fn read_sentinel(
    lines: &[SourceLine<'_>],
    target: &Target,
    config: &mut RawTable,
    secrets: &mut ImportedSecrets,
) -> BTreeMap<String, MonitoredPrimary> {
    let mut primaries: BTreeMap<String, MonitoredPrimary> = BTreeMap::new();
    for (source, line) in lines.iter().filter(|(_, line)| line.has_name("sentinel")) {
        let Some((name, args)) = line.args.split_first() else { continue };
        let name = name.to_string_lossy().to_ascii_lowercase();
        let known = directive(target, &name);
        let is_per_primary =
            known.is_none_or(|known| known.scope == SentinelScope::Primary) && !args.is_empty();
        let (primary, args) =
            if is_per_primary { (Some(args[0].to_string_lossy()), &args[1..]) } else { (None, args) };
        let words: Vec<String> = args.iter().map(|arg| arg.to_string_lossy().into_owned()).collect();
        let monitored = primary.map(|name| primaries.entry(name.into_owned()).or_default());
        let facts = known.and_then(|known| known.revisions_in(target.versions).last());
        if facts.is_some_and(|facts| args.len() > facts.args.len()) {
            // Sentinel rejects a line with too many arguments.
            continue;
        }
        match (name.as_str(), monitored, words.as_slice()) {
            ("monitor", Some(monitored), [_host, _port, quorum]) => {
                monitored.quorum = quorum
                    .parse()
                    .ok()
                    .map(|quorum| Spanned::new(quorum, source_span(*source, args[2].span)));
            }
            ("known-replica" | "known-slave", Some(monitored), [host, port]) => {
                monitored.replicas.extend(port.parse().ok().map(|port| (host.clone(), port)));
            }
            _ if known.is_some_and(|known| known.owner == SettingOwner::Server) => {}
            (_, monitored, _) => {
                let span = args_span(*source, args, line);
                let value = if known.is_some_and(|known| known.secret) && words != [""] {
                    let value = args.last().map(|arg| arg.value.clone()).unwrap_or_default();
                    secrets.reference(&value, &password_variable(&name), span)
                } else {
                    let quoted = args.iter().map(|arg| quote_conf(&arg.value).unwrap_or_default());
                    let text = if let [word] = words.as_slice() {
                        word.clone()
                    } else {
                        quoted.collect::<Vec<_>>().join(" ")
                    };
                    let number = text.parse::<i64>().ok().filter(|number| number.to_string() == text);
                    RawNode { value: number.map_or(RawValue::Text(text), RawValue::Integer), span }
                };
                let settings = monitored.map_or(&mut *config, |monitored| &mut monitored.settings);
                let accumulates = facts.is_some_and(|facts| facts.repeat == SentinelRepeat::Accumulate);
                add_setting(settings, &name, value, accumulates, source_span(*source, line.args[0].span));
            }
        }
    }
    primaries
}

/// Repeated directives that accumulate become a list; otherwise the last one wins.
fn add_setting(settings: &mut RawTable, name: &str, value: RawNode, accumulates: bool, key: Span) {
    let span = value.span;
    let raw = match settings.entries.remove(name).map(|entry| entry.value.value) {
        Some(RawValue::List(mut items)) if accumulates => {
            items.push(value);
            RawValue::List(items)
        }
        _ if accumulates => RawValue::List(vec![value]),
        _ => value.value,
    };
    settings.set_with_key_span(name, key, raw, span);
}
