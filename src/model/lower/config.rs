//! Turns `config` tables into settings: profiles in order, then the deployment, then the node. Later ones override,
//! `unset` removes, and each setting remembers what it overrode.

use std::collections::{BTreeMap, BTreeSet};

use super::named::{self, Named};
use super::setting;
use crate::diagnostic::{Diagnostic, Diagnostics, Owner, Sources, Span, builtin};
use crate::model::origin::Origin;
use crate::model::settings::{Assigned, Setting, Settings};
use crate::servers::catalog::Target;
use crate::servers::catalog::sentinel::Scope;
use crate::spec::{Config, ConfigEntry};

/// Which `config` table a setting comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Level {
    Profile,
    Deployment,
    Node,
}

impl Level {
    pub(super) fn origin(self, span: Span) -> Origin {
        match self {
            Level::Profile => Origin::Profile(span),
            Level::Deployment => Origin::Deployment(span),
            Level::Node => Origin::Node(span),
        }
    }
}

/// Whose settings a `config` table has. This is all that differs when tables are merged.
#[derive(Debug, Clone, Copy)]
pub(super) enum Kind<'a> {
    /// Directives of redis.conf.
    Server,
    /// Sentinel's own settings of one scope, for the set with this name.
    Sentinel(&'a str, Scope),
    /// Options of memcached.
    Memcached,
}

/// The deployment whose settings are typed.
#[derive(Debug, Clone, Copy)]
pub(super) struct Subject<'a> {
    pub(super) deployment: Owner<&'a str>,
    pub(super) target: &'a Target,
    pub(super) version_span: Span,
    pub(super) sources: &'a Sources,
    pub(super) kind: Kind<'a>,
}

impl Subject<'_> {
    /// Who reads the settings.
    pub(super) fn reader(&self) -> &'static str {
        match self.kind {
            Kind::Sentinel(..) => "Sentinel",
            Kind::Server | Kind::Memcached => self.target.engine.title(),
        }
    }

    /// What its settings are called.
    pub(super) fn word(&self) -> &'static str {
        match self.kind {
            Kind::Server => "directive",
            Kind::Sentinel(..) => "setting",
            Kind::Memcached => "option",
        }
    }

    /// The label for the place of the version.
    pub(super) fn version_here(&self) -> &'static str {
        match self.kind {
            Kind::Sentinel(..) => "the version of the sentinels is set here",
            Kind::Server | Kind::Memcached => "the version is set here",
        }
    }
}

/// The settings of one or several levels, while they are merged.
#[derive(Debug, Clone, Default)]
pub(super) struct Typed {
    pub(super) settings: Settings,
    /// Values that override derived ones: `{ override = … }`.
    pub(super) insisted: Vec<String>,
    /// Names with invalid values.
    pub(super) invalid: BTreeSet<String>,
    /// Options whose value memcached does not read as written, and its place. Rules for several options still apply.
    pub(super) misread: BTreeMap<String, Span>,
}

/// Merges a `config` table into the settings.
pub(super) fn lay_over(
    typed: &mut Typed,
    below: Option<&Settings>,
    level: Level,
    config: &Config,
    subject: Subject<'_>,
    findings: &mut Diagnostics,
) {
    for unset in &config.unset {
        let known = named::newest_name(&unset.name, subject);
        let name = known.unwrap_or(&unset.name);
        let taken = typed.settings.remove(name).is_some();
        let inherited = below.is_some_and(|below| below.get(name).is_some());
        if !taken && !inherited && !unset.used {
            let title = format!("`unset` removes `{}`, but nothing sets it", unset.name.value);
            let finding = Diagnostic::new(builtin::UNSET_WITHOUT_EFFECT, unset.name.span, title)
                .help("remove the name, or correct its spelling")
                .of(subject.deployment);
            let is_known = known.is_some();
            findings.push(if is_known { finding.fix_by_removing(unset.name.span) } else { finding });
        }
    }
    let mut first: BTreeMap<String, &ConfigEntry> = BTreeMap::new();
    for entry in &config.entries {
        let named = match named::resolve(&entry.name, subject, findings) {
            Ok(named) => named,
            Err(name) => {
                typed.invalid.insert(name);
                continue;
            }
        };
        if let Some(other) = first.insert(named.name().to_owned(), entry) {
            let both = [Some(entry.name.span), Some(other.name.span)];
            findings.retain_mut(|found| {
                found.rule != builtin::RENAMED_DIRECTIVE || !both.contains(&found.span())
            });
            findings.push(contradiction(entry, other, subject));
            typed.invalid.insert(named.name().to_owned());
            continue;
        }
        place(typed, below, level, entry, &named, subject, findings);
    }
}

fn place(
    typed: &mut Typed,
    below: Option<&Settings>,
    level: Level,
    entry: &ConfigEntry,
    named: &Named,
    subject: Subject<'_>,
    findings: &mut Diagnostics,
) {
    let name = named.name().to_owned();
    let Some(value) = setting::value(entry, named, subject, findings) else {
        typed.invalid.insert(name);
        return;
    };
    let taken = typed.settings.remove(&name);
    let previous = taken.as_deref().or_else(|| below.and_then(|below| below.get(&name)));
    // Nearest first: values of lower layers, then what is set already.
    let layers = entry.overrode.iter().rev().map(|span| level.origin(*span));
    let overrode = layers.chain(previous.into_iter().flat_map(Setting::origins)).collect();
    if value.doubtful {
        typed.invalid.insert(name.clone());
    }
    typed.insisted.retain(|other| *other != name);
    if value.insisted {
        typed.insisted.push(name.clone());
    }
    typed.misread.remove(&name);
    typed.misread.extend(value.misread.map(|place| (name.clone(), place)));
    // A switch of memcached that is off is not given.
    if value.assigned == Assigned::Lines(Vec::new()) {
        return;
    }
    typed.settings.set(Setting {
        name,
        directive: named.directive(),
        value: value.assigned,
        origin: level.origin(entry.name.span),
        value_span: Some(entry.value.span),
        overrode,
    });
}

fn contradiction(entry: &ConfigEntry, other: &ConfigEntry, subject: Subject<'_>) -> Diagnostic {
    let title = format!("`{}` and `{}` are the same directive", other.name.value, entry.name.value);
    let best = named::newest_name(&entry.name, subject).unwrap_or(&entry.name);
    let finding = Diagnostic::new(builtin::ALIAS_CONTRADICTION, entry.name.span, title)
        .related(other.name.span, "also set here")
        .help(format!("keep one of them, preferably `{best}`"))
        .note("in a file, the last line would win, but a table has no order")
        .of(subject.deployment);
    let same = entry.value.value == other.value.value;
    match [entry, other].into_iter().find(|one| same && one.name.value != best) {
        Some(needless) => finding.fix_by_removing(needless.name.span),
        None => finding,
    }
}
