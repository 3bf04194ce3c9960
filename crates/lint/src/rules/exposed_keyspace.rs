//! Detects derived key patterns that also match keyspaces that the user was not granted.

use cachewright_diagnostic::{Diagnostic, Diagnostics};
use cachewright_model::{Application, Model};
use cachewright_servers::catalog::Version;

use crate::rule;

rule!("exposed-keyspace", group: Keyspaces, level: Warning, enabled: ByDefault, needs: Keyspaces);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    let applications = model.applications().into_values().flatten();
    for Application { deployment, user, grants, .. } in applications.filter(|application| {
        application.spec.rules.is_none() && application.spec.library.is_none() && application.user.rules_valid
    }) {
        let (selector, writes) =
            (&deployment.permissions(user).root, grants.iter().any(|grant| grant.can_write));
        for other in model.keyspaces_in(&deployment.name) {
            // A user who can write version keys or the write-behind queue can invalidate or change the entries.
            let is_shared =
                |name: &str| grants.iter().flat_map(|grant| &grant.keyspace.tags).any(|tag| tag.name == name);
            let tags = other
                .tags
                .iter()
                .filter(|tag| !is_shared(&tag.name))
                .map(|tag| tag.key.example() + &tag.suffix());
            let matched_keys =
                grants.iter().filter_map(|grant| grant.keyspace.key.key_matching_pattern(&other.key));
            let mut keys = matched_keys.chain([other.key.example()]).chain(other.queue_key()).chain(tags);
            let Some(key) = keys.find(|key| selector.allows_key(key, false)) else { continue };
            let verb = match grants.iter().find(|grant| grant.keyspace.name == other.name) {
                Some(grant) if grant.can_write => continue,
                _ if writes && selector.allows_key(&key, true) => "write",
                None => "read",
                _ => continue,
            };
            let title = format!(
                "`{}` can also {verb} keys of `{}`, such as `{key}`",
                user.name.value, other.name.value
            );
            let mut diagnostic = Diagnostic::new(RULE, other.key.span, title)
                .related(user.name.span, "its rights are derived")
                .help("give each keyspace its own prefix or its own ending");
            if deployment.target.versions.first < Version::new(7, 0, 0) {
                diagnostic = diagnostic.help("before 7.0, `reads` needs a user that writes nothing");
            }
            diagnostics.push(diagnostic.owned_by(&deployment.name));
        }
    }
}
