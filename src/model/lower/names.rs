//! References to things declared elsewhere. Undefined names are reported once each at the end, together with unused
//! declarations.

use std::collections::{BTreeMap, BTreeSet};

use super::Lowering;
use crate::diagnostic::{At, Diagnostic, Diagnostics, Rule, Span, builtin, listed, nearest};
use crate::spec::{Spec, literal_secret, literal_secrets};

/// What a name refers to.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Host,
    Profile,
    Sentinels,
}

impl Kind {
    const ALL: [Kind; 3] = [Kind::Host, Kind::Profile, Kind::Sentinels];

    fn what(self) -> &'static str {
        match self {
            Kind::Host => "host",
            Kind::Profile => "profile",
            Kind::Sentinels => "set of sentinels",
        }
    }

    fn table(self) -> &'static str {
        match self {
            Kind::Host => "[hosts]",
            Kind::Profile => "[profiles]",
            Kind::Sentinels => "[sentinels]",
        }
    }

    fn undefined(self) -> &'static Rule {
        match self {
            Kind::Host => builtin::UNDEFINED_HOST,
            Kind::Profile => builtin::UNDEFINED_PROFILE,
            Kind::Sentinels => builtin::UNDEFINED_SENTINELS,
        }
    }

    fn unused(self) -> &'static Rule {
        match self {
            Kind::Host => builtin::UNUSED_HOST,
            Kind::Profile => builtin::UNUSED_PROFILE,
            Kind::Sentinels => builtin::UNUSED_SENTINELS,
        }
    }

    fn declared(self, spec: &Spec) -> BTreeMap<&str, Span> {
        fn names<T>(named: &crate::spec::Named<T>) -> BTreeMap<&str, Span> {
            named.entries().map(|entry| (entry.name.value.as_str(), entry.name.span)).collect()
        }
        match self {
            Kind::Host => names(&spec.hosts),
            Kind::Profile => names(&spec.profiles),
            Kind::Sentinels => names(&spec.sentinels),
        }
    }
}

/// Every use of a name so far.
#[derive(Debug, Default)]
pub(super) struct Uses {
    spans: BTreeMap<(Kind, String), BTreeSet<Span>>,
}

impl Uses {
    /// Notes a use.
    pub(super) fn note(&mut self, kind: Kind, name: &At<String>) {
        self.spans.entry((kind, name.value.clone())).or_default().insert(name.span);
    }

    /// Reports undefined names and, if `all_seen`, unused declarations. A typo makes one name undefined and another
    /// one unused. It is reported once, at its first use.
    pub(super) fn report(&self, spec: &Spec, all_seen: bool, findings: &mut Diagnostics) {
        for kind in Kind::ALL {
            let declared = kind.declared(spec);
            let mut unused: BTreeMap<&str, Span> = declared
                .iter()
                .filter(|(name, _)| !self.spans.contains_key(&(kind, (**name).to_owned())))
                .map(|(name, span)| (*name, *span))
                .collect();
            for ((_, name), spans) in self.spans.iter().filter(|((of, _), _)| *of == kind) {
                if !declared.contains_key(name.as_str()) {
                    findings.extend(undefined(kind, name, spans, &declared, &mut unused));
                }
            }
            if kind == Kind::Profile {
                findings.extend(unused.keys().flat_map(|name| secrets_of(spec, name)));
            }
            for (name, span) in unused.into_iter().filter(|_| all_seen) {
                let title = format!("nothing uses the {} `{name}`", kind.what());
                findings.push(Diagnostic::new(kind.unused(), span, title).help("use it or remove it"));
            }
        }
    }
}

impl Lowering<'_> {
    /// Whether a deployment is declared. Reports it if not.
    pub(super) fn has_deployment(&mut self, name: &At<String>) -> bool {
        let spec = self.spec;
        let mut known: Vec<&str> =
            spec.redis.names().chain(spec.valkey.names()).chain(spec.memcached.names()).collect();
        known.sort_unstable();
        let is_known = known.contains(&name.as_str());
        if !is_known && !self.lossy {
            let title = format!("`{}` is not a declared deployment", name.escape_debug());
            let help = match nearest(name, known.iter().copied()) {
                _ if spec.sentinels.declares(name) => {
                    "it is a set of sentinels: artifacts select those with `engines = [\"sentinel\"]`"
                        .to_owned()
                }
                Some(near) => format!("did you mean `{near}`?"),
                None if known.is_empty() => "the spec has no deployment".to_owned(),
                None => format!("the deployments are {}", listed(&known)),
            };
            self.findings.push(Diagnostic::new(builtin::UNDEFINED_DEPLOYMENT, name.span, title).help(help));
        }
        is_known
    }
}

/// Literal secrets in unused profiles, whose settings are never typed.
fn secrets_of(spec: &Spec, profile: &str) -> Vec<Diagnostic> {
    let config = spec.profiles.get(profile).and_then(|profile| profile.config.as_ref());
    let entries = config.map_or(&[][..], |config| &config.value.entries);
    let secrets = entries.iter().flat_map(|entry| literal_secrets(&entry.name.value, &entry.value));
    secrets.map(|span| literal_secret(At::new("a password", span))).collect()
}

fn undefined(
    kind: Kind,
    name: &str,
    spans: &BTreeSet<Span>,
    declared: &BTreeMap<&str, Span>,
    unused: &mut BTreeMap<&str, Span>,
) -> Option<Diagnostic> {
    let (first, others) = (spans.first()?, spans.iter().skip(1));
    let title = format!("`{name}` is not a declared {}", kind.what());
    let mut finding = Diagnostic::new(kind.undefined(), *first, title);
    for other in others.take(3) {
        finding = finding.related(*other, "also used here");
    }
    if let Some(twin) = nearest(name, unused.keys().copied())
        && let Some(span) = unused.remove(twin)
    {
        let label = format!("`{twin}` is declared here but not used");
        return Some(finding.related(span, label).help(format!("did you mean `{twin}`?")));
    }
    let known: Vec<&str> = declared.keys().copied().collect();
    Some(match nearest(name, known.iter().copied()) {
        Some(near) => {
            let declare = format!("declare it under {}", kind.table());
            finding.help(format!("did you mean `{near}`? If not, {declare}"))
        }
        None if known.is_empty() || known.len() > 12 => {
            finding.help(format!("declare it under {}", kind.table()))
        }
        None => finding.help(format!("declare it under {}, or use one of {}", kind.table(), listed(&known))),
    })
}
