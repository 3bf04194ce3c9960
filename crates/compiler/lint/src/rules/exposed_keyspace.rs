//! Detects derived key patterns that also match keyspaces that the user was not granted.

use cachewright_diagnostic::Diagnostic;
use cachewright_model::{Application, Keyspace, Model};
use cachewright_servers::catalog::Version;

use crate::{Context, checks, rule};

rule!("exposed-keyspace", group: Keyspaces, level: Warning, enabled: ByDefault, needs: Keyspaces);
checks!(Spec(check));

fn check(cx: &Context<'_>, model: &Model) {
    for application in model.applications().into_values().flatten() {
        let has_derived_rules = application.spec.rules.is_none() && application.spec.library.is_none();
        if !has_derived_rules || !application.user.rules_valid {
            continue;
        }
        for keyspace in model.keyspaces_in(&application.deployment.name) {
            cx.report_all(check_keyspace(cx, &application, keyspace));
        }
    }
}

/// Reports an application that can do more with the keys of `keyspace` than it was granted.
fn check_keyspace(
    cx: &Context<'_>,
    application: &Application<'_>,
    keyspace: &Keyspace,
) -> Option<Diagnostic> {
    let Application { deployment, user, grants, .. } = application;
    let selector = &user.permissions().root;
    let key = sample_keys(application, keyspace).find(|key| selector.allows_key(key, false))?;
    let has_write_commands = grants.iter().any(|grant| grant.can_write);
    let verb = match grants.iter().find(|grant| grant.keyspace.name == keyspace.name) {
        Some(grant) if grant.can_write => return None,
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

/// Keys of `keyspace` to try against the application's key patterns.
fn sample_keys(application: &Application<'_>, keyspace: &Keyspace) -> impl Iterator<Item = String> {
    let grants = &application.grants;
    let overlapping_keys =
        grants.iter().filter_map(|grant| grant.keyspace.key.key_matching_pattern(&keyspace.key));
    // A user who can write the version keys of tags, or the write-behind queue, can invalidate or change the entries.
    let granted_tags = grants.iter().flat_map(|grant| &grant.keyspace.tags);
    let version_keys = keyspace
        .tags
        .iter()
        .filter(move |tag| !granted_tags.clone().any(|granted| granted.name == tag.name))
        .map(|tag| tag.key.example() + &tag.suffix());
    overlapping_keys.chain([keyspace.key.example()]).chain(keyspace.queue_key()).chain(version_keys)
}
