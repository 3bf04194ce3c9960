//! sentinel.conf: what the sentinel watches, and its own settings. Lines that Sentinel writes itself are left out.

use std::collections::BTreeMap;

use super::secrets::Secrets;
use super::server::{Located, secret_name};
use super::{at, span_of};
use crate::diagnostic::{At, Span};
use crate::servers::catalog::sentinel::{Scope, SentinelRepeat, directive};
use crate::servers::catalog::{Owner, Target};
use crate::servers::text::conf::quote_conf;
use crate::spec::raw::{Node, Raw, Table};
use crate::spec::secrets::may_hold_secret;

/// A primary that a sentinel watches.
#[derive(Debug, Default)]
pub(super) struct Watched {
    /// Its address and port.
    pub primary: Option<(At<String>, u16)>,
    /// How many sentinels must agree that it is down.
    pub quorum: Option<At<i64>>,
    /// The replicas that Sentinel found.
    pub replicas: Vec<(String, u16)>,
    /// Sentinel's settings for it.
    pub settings: Table,
}

/// Adds the sentinel's own settings to `config`, and returns what it watches, by name.
pub(super) fn watched(
    lines: &[Located<'_>],
    target: &Target,
    config: &mut Table,
    secrets: &mut Secrets,
) -> BTreeMap<String, Watched> {
    let mut watched: BTreeMap<String, Watched> = BTreeMap::new();
    for (source, line) in lines.iter().filter(|(_, line)| line.is("sentinel")) {
        let Some((name, args)) = line.args.split_first() else { continue };
        let name = name.lossy().to_ascii_lowercase();
        let known = directive(target, &name);
        let of_primary = known.is_none_or(|known| known.scope == Scope::Primary) && !args.is_empty();
        let (primary, args) = if of_primary { (Some(args[0].lossy()), &args[1..]) } else { (None, args) };
        let words: Vec<String> = args.iter().map(|arg| arg.lossy().into_owned()).collect();
        let one = primary.map(|name| watched.entry(name.into_owned()).or_default());
        if known.is_some_and(|known| known.secret) || may_hold_secret(&name) {
            secrets.places.extend(args.iter().map(|arg| at(*source, arg.span)));
        }
        let facts = known.and_then(|known| known.within(target.versions).last());
        if facts.is_some_and(|facts| args.len() > facts.args.len()) {
            // The server refuses it.
            continue;
        }
        match (name.as_str(), one, words.as_slice()) {
            ("monitor", Some(one), [host, port, quorum]) => {
                let span = |arg: usize| at(*source, args[arg].span);
                one.primary = port.parse().ok().map(|port| (At::new(host.clone(), span(0)), port));
                one.quorum = quorum.parse().ok().map(|quorum| At::new(quorum, span(2)));
            }
            ("known-replica" | "known-slave", Some(one), [host, port]) => {
                one.replicas.extend(port.parse().ok().map(|port| (host.clone(), port)));
            }
            _ if known.is_some_and(|known| known.owner == Owner::Server) => {}
            (_, one, _) => {
                let span = span_of(*source, args, line);
                let value = if known.is_some_and(|known| known.secret) {
                    let value = args.last().map(|arg| arg.value.clone()).unwrap_or_default();
                    secrets.reference(&value, &secret_name(&name), span)
                } else {
                    let quoted = args.iter().map(|arg| quote_conf(&arg.value).unwrap_or_default());
                    let text = if let [one] = words.as_slice() {
                        one.clone()
                    } else {
                        quoted.collect::<Vec<_>>().join(" ")
                    };
                    let number = text.parse::<i64>().ok().filter(|number| number.to_string() == text);
                    Node { value: number.map_or(Raw::Text(text), Raw::Integer), span }
                };
                let settings = one.map_or(&mut *config, |one| &mut one.settings);
                let adds_up = facts.is_some_and(|facts| facts.repeat == SentinelRepeat::Accumulate);
                put(settings, &name, value, adds_up, at(*source, line.args[0].span));
            }
        }
    }
    watched
}

/// Sets a key. Lines that add up become a list.
fn put(settings: &mut Table, name: &str, value: Node, adds_up: bool, key: Span) {
    let span = value.span;
    let raw = match settings.entries.remove(name).map(|entry| entry.value.value) {
        Some(Raw::List(mut items)) if adds_up => {
            items.push(value);
            Raw::List(items)
        }
        _ if adds_up => Raw::List(vec![value]),
        _ => value.value,
    };
    settings.set_at(name, key, raw, span);
}
