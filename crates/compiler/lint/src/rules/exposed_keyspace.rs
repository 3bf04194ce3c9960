//! Detects derived key patterns that also match keyspaces that the user was not granted.

use std::borrow::Cow;
use std::collections::BTreeMap;

use cachewright_diagnostic::Diagnostic;
use cachewright_model::{Application, Keyspace, Model};
use cachewright_servers::catalog::Version;

use crate::{Context, checks, rule};

rule!("exposed-keyspace", group: Keyspaces, level: Warning, enabled: ByDefault, needs: Keyspaces);
checks!(Spec(check));

/// A keyspace with keys of its own, which are tried against the key patterns of each application.
struct Samples<'m> {
    keyspace: &'m Keyspace,
    /// An entry, and the write-behind queue.
    keys: Vec<String>,
    /// The version key of each tag.
    version_keys: Vec<String>,
}

impl<'m> Samples<'m> {
    fn new(keyspace: &'m Keyspace) -> Self {
        Samples {
            keyspace,
            keys: [keyspace.key.example()].into_iter().chain(keyspace.queue_key()).collect(),
            version_keys: keyspace.tags.iter().map(|tag| tag.key.example() + &tag.suffix()).collect(),
        }
    }
}

fn check(cx: &Context<'_>, model: &Model) {
    let mut by_deployment: BTreeMap<&str, Vec<Samples<'_>>> = BTreeMap::new();
    for keyspace in &model.keyspaces {
        by_deployment.entry(&keyspace.deployment).or_default().push(Samples::new(keyspace));
    }
    for application in model.applications().into_values().flatten() {
        let has_derived_rules = application.spec.rules.is_none() && application.spec.library.is_none();
        if !has_derived_rules || !application.user.rules_valid {
            continue;
        }
        for samples in by_deployment.get(application.deployment.name.as_str()).into_iter().flatten() {
            cx.report_all(check_keyspace(cx, &application, samples));
        }
    }
}

/// Reports an application that can do more with the keys of `keyspace` than it was granted.
fn check_keyspace(
    cx: &Context<'_>,
    application: &Application<'_>,
    samples: &Samples<'_>,
) -> Option<Diagnostic> {
    let Application { deployment, user, grants, .. } = application;
    let keyspace = samples.keyspace;
    let grant = grants.iter().find(|grant| grant.keyspace.name == keyspace.name);
    if grant.is_some_and(|grant| grant.can_write) {
        return None;
    }
    let selector = &user.permissions().root;
    let key = sample_keys(application, samples).find(|key| selector.allows_key(key, false))?;
    let has_write_commands = grants.iter().any(|grant| grant.can_write);
    let verb = match grant {
        _ if has_write_commands && selector.allows_key(&key, true) => "write",
        None => "read",
        Some(_) => return None,
    };

    let title =
        format!("`{}` can also {verb} keys of `{}`, such as `{key}`", user.name.value, keyspace.name.value);
    let mut diagnostic = cx
        .finding(keyspace.key.span, title)
        .related(user.name.span, "this user's ACL rules are derived from its keyspaces")
        .help("give each keyspace its own key prefix or suffix");
    if deployment.target.versions.first < Version::new(7, 0, 0) {
        diagnostic = diagnostic.help("before 7.0, key patterns cannot be read-only: put `reads` on a separate user that writes nothing");
    }
    Some(diagnostic.owned_by(&deployment.name))
}

/// Keys of a keyspace to try against the application's key patterns.
fn sample_keys<'s>(
    application: &'s Application<'_>,
    samples: &'s Samples<'_>,
) -> impl Iterator<Item = Cow<'s, str>> {
    let Samples { keyspace, keys, version_keys } = samples;
    let grants = &application.grants;
    let overlapping_keys =
        grants.iter().filter_map(|grant| grant.keyspace.key.key_matching_pattern(&keyspace.key));
    // A user who can write the version keys of tags, or the write-behind queue, can invalidate or change the entries.
    let granted_tags = grants.iter().flat_map(|grant| &grant.keyspace.tags);
    let tags = keyspace.tags.iter().zip(version_keys);
    let other_tags =
        tags.filter(move |(tag, _)| !granted_tags.clone().any(|granted| granted.name == tag.name));
    overlapping_keys.map(Cow::Owned).chain(keys.iter().chain(other_tags.map(|(_, key)| key)).map(Cow::from))
}
