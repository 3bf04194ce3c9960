//! Checks a parameter group, and gives a cache its parameters.
//!
//! A group has a *family*, such as `redis7`, which determines the parameters that exist. Parameters are checked twice:
//! [`ParameterGroup::read`] checks them against the family, and [`ParameterGroup::apply`] against the exact version of
//! each cache that uses the group. Each mistake is reported only once.

use cachewright_diagnostic::{Diagnostics, Level, Span, Spanned, quoted_list};
use cachewright_model::{ExistingCache, ParameterFamily, Unknown, UnknownScope};
use cachewright_servers::names::CLUSTER_ENABLED;

use super::mistake;
use crate::elasticache::service;
use crate::terraform::{Argument, Resource, blocks, text};

/// The prefixes of the parameter group families that we have no table for.
const OLD_FAMILIES: [&str; 5] = ["memcached", "redis2", "redis3", "redis4", "redis5"];

#[derive(Default)]
pub(super) struct ParameterGroup<'a> {
    /// The Terraform resource that declares it, if any.
    resource: Option<&'a Resource>,
    family: Option<Spanned<&'a str>>,
    parameters: Vec<(Spanned<&'a str>, Argument<&'a str>)>,
    /// Where it gets parameters whose names are not known.
    unknown_span: Option<Span>,
    /// Whether the service chooses a default group that fits the cache.
    is_implied: bool,
}

impl<'a> ParameterGroup<'a> {
    /// Reads an `aws_elasticache_parameter_group` resource, and checks it against its family.
    pub(super) fn read(resource: &'a Resource, diagnostics: &mut Diagnostics) -> Self {
        let body = &resource.body;
        let mut group = ParameterGroup {
            resource: Some(resource),
            family: text(&body["family"]).known(),
            ..Self::default()
        };
        // Parameters can also come from a `dynamic` block, or from an expression instead of blocks.
        let dynamic = [&body["dynamic parameter"], &body["dynamic"]].into_iter().find(|node| !node.is_null());
        if let Some(dynamic) = dynamic {
            group.unknown_span = Some(dynamic.span);
        } else if body["parameter"].text().is_some() {
            group.unknown_span = Some(body["parameter"].span);
        }
        for block in blocks(&body["parameter"]) {
            match text(&block["name"]).known() {
                Some(name) => group.parameters.push((name, text(&block["value"]))),
                None => group.unknown_span = Some(block.span),
            }
        }
        group.validate(diagnostics);
        group
    }

    /// Checks the parameters against the family. Reports a family that does not exist, and forgets it.
    fn validate(&mut self, diagnostics: &mut Diagnostics) {
        let Some(family_name) = self.family else { return };
        if self.is_for_old_version() {
            return;
        }
        let mut known: Vec<&str> = service().versions.iter().map(|version| version.family.as_str()).collect();
        known.dedup();
        if known.contains(&family_name.value) {
            let family = ParameterFamily::built_in(service(), family_name.value);
            for (name, value) in &self.parameters {
                diagnostics.extend(family.validate(*name, value.known(), None));
            }
        } else if !is_future_family(family_name.value) {
            let title =
                format!("ElastiCache has no parameter group family `{}`", family_name.value.escape_debug());
            diagnostics.push(mistake(
                family_name.span,
                title,
                format!("the current ones are {}", quoted_list(&known)),
            ));
            self.family = None;
        }
    }

    /// A group that AWS reports. A response does not name its family.
    pub(super) fn reported(parameters: Vec<(Spanned<&'a str>, Argument<&'a str>)>) -> Self {
        ParameterGroup { parameters, ..Self::default() }
    }

    /// A group such as `default.redis7.cluster.on`.
    pub(super) fn named_default(name: Spanned<&'a str>) -> Option<Self> {
        let family = name.value.strip_prefix("default.")?;
        let of_cluster = family.strip_suffix(".cluster.on");
        let at_name = |text| Spanned::new(text, name.span);
        let mut parameters = Vec::new();
        if of_cluster.is_some() {
            parameters.push((at_name(CLUSTER_ENABLED), Argument::Known(at_name("yes"))));
        }
        Some(ParameterGroup {
            family: Some(at_name(of_cluster.unwrap_or(family))),
            parameters,
            ..Self::default()
        })
    }

    /// The group of a cache that names none.
    pub(super) fn implied_default() -> Self {
        ParameterGroup { is_implied: true, ..Self::default() }
    }

    pub(super) fn is_declared_by(&self, resource: &Resource) -> bool {
        self.resource.is_some_and(|declared| std::ptr::eq(declared, resource))
    }

    pub(super) fn has_family(&self, name: &str) -> bool {
        self.family.is_some_and(|family| family.value == name)
    }

    pub(super) fn is_for_old_version(&self) -> bool {
        self.family.is_some_and(|family| OLD_FAMILIES.iter().any(|old| family.starts_with(old)))
    }

    /// Whether the group turns cluster mode on. `None` if that is unknown, or if the group does not decide it.
    pub(super) fn enables_cluster(&self) -> Option<bool> {
        match self.parameters.iter().find(|(name, _)| name.value == CLUSTER_ENABLED) {
            Some((_, value)) => value.known().map(|value| value.value == "yes"),
            None if self.unknown_span.is_some() || self.is_implied => None,
            None => Some(false),
        }
    }

    /// Gives `cache` these parameters, and checks them against its version. `stated` is where the resource states that
    /// version, or `None` if it is a guess.
    pub(super) fn apply(
        &self,
        cache: &mut ExistingCache,
        stated: Option<Span>,
        diagnostics: &mut Diagnostics,
    ) {
        let version = cache.version.value;
        if let (Some(family), Some(stated)) = (self.family, stated)
            && !self.has_family(&version.family)
        {
            let title = format!(
                "{} needs the family `{}`, not `{}`",
                cache.release(),
                version.family,
                family.value.escape_debug()
            );
            diagnostics.push(
                mistake(family.span, title, "use a parameter group of that family")
                    .related(stated, "the version is set here"),
            );
        }

        let family = ParameterFamily::built_in(service(), &version.family);
        // `cluster-enabled` belongs to the topology; see `enables_cluster`.
        for (name, value) in self.parameters.iter().filter(|(name, _)| name.value != CLUSTER_ENABLED) {
            let finding = family.validate(*name, value.known(), Some(version.version.first));
            let is_valid = finding.as_ref().is_none_or(|finding| finding.level != Level::Error);
            let should_report = if stated.is_none() {
                // The version is a guess, so the finding may be wrong.
                false
            } else if self.family.is_none() {
                // `read` could check nothing without a family.
                true
            } else {
                // `read` has reported what is wrong for the whole family. Only what depends on the version is new.
                self.has_family(&version.family) && family.validate(*name, value.known(), None).is_none()
            };
            if should_report {
                diagnostics.extend(finding);
            }
            match *value {
                Argument::Known(value) if is_valid => {
                    // Point at the name of a parameter that the family lacks. Later warnings about it then have the
                    // same place, and are shown once.
                    let span = if family.get(name.value).is_some() { value.span } else { name.span };
                    cache.set_parameter(name.value, value.value, span);
                }
                // An invalid value counts as unknown. The empty reason is not printed.
                Argument::Known(_) => cache.add_unknown_parameter(name.value, name.span, String::new()),
                Argument::Unknown(_) | Argument::Absent => cache.add_unknown_parameter(
                    name.value,
                    name.span,
                    format!("the value of `{}` is not known", name.value.escape_debug()),
                ),
            }
        }
        if let Some(span) = self.unknown_span {
            cache.unknowns.push(
                Unknown::new(UnknownScope::AnySetting, span, "its parameter group has generated parameters")
                    .help(super::PLAN_HELP),
            );
        }
    }
}

/// Whether a name such as `valkey10` may be a real family that is newer than our table.
fn is_future_family(name: &str) -> bool {
    name.strip_prefix("valkey").is_some_and(|major| major.parse::<u8>().is_ok_and(|major| major > 7))
}
