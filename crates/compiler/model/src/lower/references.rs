//! Tracks references to hosts, profiles and sentinel sets. Undefined names are reported once each at the end, together
//! with unused declarations.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_diagnostic::{
    Diagnostic, Diagnostics, Rule, Span, Spanned, builtin, closest_match, quoted_list,
};
use strum::IntoEnumIterator as _;

use super::defaults::intended_host;
use super::sentinel_example;
use crate::spec::{DeploymentSpec, HostEntry, Spec, is_name, literal_secret_error, literal_secrets};

/// Longer lists of alternatives would make the message hard to read.
pub(super) const MAX_LISTED_NAMES: usize = 12;
/// How many further uses of an undefined name are shown.
const MAX_RELATED_SPANS: usize = 3;
/// A suggestion compares a name with all others. More undefined names than this are no typos anyway.
const MAX_SUGGESTIONS: usize = 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, strum::Display, strum::EnumIter)]
#[strum(serialize_all = "lowercase")]
pub(super) enum ReferenceKind {
    Host,
    Profile,
    #[strum(to_string = "set of sentinels")]
    Sentinels,
}

impl ReferenceKind {
    fn table(self) -> &'static str {
        match self {
            ReferenceKind::Host => "[hosts]",
            ReferenceKind::Profile => "[profiles]",
            ReferenceKind::Sentinels => "[sentinels]",
        }
    }

    fn help(self) -> String {
        format!("declare it under {}", self.table())
    }

    fn undefined_rule(self) -> &'static Rule {
        match self {
            ReferenceKind::Host => builtin::UNDEFINED_HOST,
            ReferenceKind::Profile => builtin::UNDEFINED_PROFILE,
            ReferenceKind::Sentinels => builtin::UNDEFINED_SENTINELS,
        }
    }

    fn unused_rule(self) -> &'static Rule {
        match self {
            ReferenceKind::Host => builtin::UNUSED_HOST,
            ReferenceKind::Profile => builtin::UNUSED_PROFILE,
            ReferenceKind::Sentinels => builtin::UNUSED_SENTINELS,
        }
    }

    fn declared_names(self, spec: &Spec) -> BTreeMap<&str, Span> {
        fn names<T>(records: &crate::spec::NameMap<T>) -> BTreeMap<&str, Span> {
            records.entries().map(|entry| (entry.name.value.as_str(), entry.name.span)).collect()
        }
        match self {
            ReferenceKind::Host => names(&spec.hosts),
            ReferenceKind::Profile => names(&spec.profiles),
            ReferenceKind::Sentinels => names(&spec.sentinels),
        }
    }
}

/// The spans of all references seen so far.
#[derive(Debug, Default)]
pub(super) struct References {
    spans: BTreeMap<(ReferenceKind, String), BTreeSet<Span>>,
}

impl References {
    pub(super) fn record(&mut self, kind: ReferenceKind, name: &Spanned<String>) {
        self.spans.entry((kind, name.value.clone())).or_default().insert(name.span);
    }

    /// Reports undefined names and, if `all_references_seen`, unused declarations. A typo makes one name undefined and
    /// another one unused. It is reported once, at its first use.
    pub(super) fn report(&self, spec: &Spec, all_references_seen: bool, diagnostics: &mut Diagnostics) {
        for kind in ReferenceKind::iter() {
            let declared = kind.declared_names(spec);
            let mut unused: BTreeMap<&str, Span> = declared
                .iter()
                .filter(|(name, _)| !self.spans.contains_key(&(kind, (**name).to_owned())))
                .map(|(name, span)| (*name, *span))
                .collect();
            let of_kind = self.spans.iter().filter(|((other, _), _)| *other == kind);
            let undefined = of_kind.filter(|((_, name), _)| !declared.contains_key(name.as_str()));
            for (index, ((_, name), spans)) in undefined.enumerate() {
                if index >= MAX_SUGGESTIONS {
                    diagnostics
                        .extend(undefined_name(kind, name, spans).map(|error| error.help(kind.help())));
                    continue;
                }
                let Some(mut error) = undefined_name_diagnostic(kind, name, spans, &declared, &mut unused)
                else {
                    continue;
                };
                // A spec without any sentinels gets a whole example of them.
                if kind == ReferenceKind::Sentinels
                    && declared.is_empty()
                    && let Some(deployment) = first_watched_by(spec, name)
                {
                    error.help = sentinel_example::help(spec, deployment);
                }
                if kind == ReferenceKind::Host
                    && let Some(help) = address_help(spec, name)
                {
                    error.help = vec![help.into()];
                }
                diagnostics.push(error);
            }

            if kind == ReferenceKind::Profile {
                diagnostics.extend(unused.keys().flat_map(|name| literal_secrets_in_profile(spec, name)));
            }
            if !all_references_seen {
                continue;
            }
            for (name, span) in unused {
                let title = format!("nothing uses the {kind} `{name}`");
                diagnostics
                    .push(Diagnostic::new(kind.unused_rule(), span, title).help("use it or remove it"));
            }
        }
    }
}

/// The help for an undefined host that was probably meant as an address.
fn address_help(spec: &Spec, name: &str) -> Option<String> {
    if let Some(host) = intended_host(spec, HostEntry::parse(name)) {
        Some(format!("did you mean the host `{host}`? If not, declare this one under [hosts]"))
    } else if matches!(name, "0.0.0.0" | "ip6---") {
        Some(
            "write the address that clients connect to; `config.bind` says where the server listens"
                .to_owned(),
        )
    } else if !is_name(name) {
        Some("write `HOST` or `HOST:PORT`, with one port from 1 to 65535".to_owned())
    } else if spec.hosts.is_empty() {
        Some(
            "write an IP address or a host name with its domain, or declare this name under [hosts]"
                .to_owned(),
        )
    } else {
        None
    }
}

/// The first deployment that names the sentinel set `set`.
fn first_watched_by<'s>(spec: &'s Spec, set: &str) -> Option<&'s DeploymentSpec> {
    let mut deployments = spec.redis.iter().chain(spec.valkey.iter()).map(|(_, record)| &record.value);
    deployments.find(|record| {
        record.sentinel.iter().flat_map(|table| &table.sentinel_set).any(|name| name.value == set)
    })
}

/// Reports literal secrets in an unused profile, whose settings are not otherwise validated.
fn literal_secrets_in_profile(spec: &Spec, profile: &str) -> Vec<Diagnostic> {
    let config = spec.profiles.get(profile).and_then(|profile| profile.config.as_ref());
    let entries = config.map_or(&[][..], |config| &config.value.entries);
    let secrets = entries.iter().flat_map(|entry| literal_secrets(&entry.name.value, &entry.value));
    secrets.map(|span| literal_secret_error(Spanned::new("a password", span))).collect()
}

/// The error for a name that is used at `spans` but not declared, without help.
fn undefined_name(kind: ReferenceKind, name: &str, spans: &BTreeSet<Span>) -> Option<Diagnostic> {
    let first = spans.first()?;
    // A URL may have a password.
    let subject = if name.contains('@') { "this".to_owned() } else { format!("`{name}`") };
    let title = format!("{subject} is not a declared {kind}");
    let mut diagnostic = Diagnostic::new(kind.undefined_rule(), *first, title);
    for other in spans.iter().skip(1).take(MAX_RELATED_SPANS) {
        diagnostic = diagnostic.related(*other, "also used here");
    }
    Some(diagnostic)
}

/// [`undefined_name`] with its help. If it looks like a typo of an unused name, that name
/// is removed from `unused`, so that it is not reported too.
fn undefined_name_diagnostic(
    kind: ReferenceKind,
    name: &str,
    spans: &BTreeSet<Span>,
    declared: &BTreeMap<&str, Span>,
    unused: &mut BTreeMap<&str, Span>,
) -> Option<Diagnostic> {
    let diagnostic = undefined_name(kind, name, spans)?;
    if let Some(intended) = closest_match(name, unused.keys().copied())
        && let Some(span) = unused.remove(intended)
    {
        let label = format!("`{intended}` is declared here but not used");
        return Some(diagnostic.related(span, label).help(format!("did you mean `{intended}`?")));
    }
    let known: Vec<&str> = declared.keys().copied().collect();
    Some(match closest_match(name, known.iter().copied()) {
        Some(similar) => diagnostic.help(format!("did you mean `{similar}`? If not, {}", kind.help())),
        None if known.is_empty() || known.len() > MAX_LISTED_NAMES => diagnostic.help(kind.help()),
        None => diagnostic.help(format!("{}, or use one of {}", kind.help(), quoted_list(&known))),
    })
}
