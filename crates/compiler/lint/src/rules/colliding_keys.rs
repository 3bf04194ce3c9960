//! Detects two keyspaces of a deployment whose templates can produce the same key.

use cachewright_diagnostic::{Diagnostic, Diagnostics};
use cachewright_model::Model;

use crate::rule;

rule!("colliding-keys", group: Keyspaces, level: Error, enabled: ByDefault, needs: Keyspaces);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for (index, later) in model.keyspaces.iter().enumerate() {
        for first in
            model.keyspaces[..index].iter().filter(|first| first.deployment.value == later.deployment.value)
        {
            let Some(key) = first.key.colliding_key(&later.key) else { continue };
            let title =
                format!("`{}` and `{}` can both make the key `{key}`", first.name.value, later.name.value);
            let diagnostic =
                Diagnostic::new(RULE, later.key.span, title).related(first.key.span, "the other keyspace");
            diagnostics.push(
                diagnostic
                    .help("change the key prefix of the keyspace that has no data yet")
                    .owned_by(&later.deployment),
            );
        }
    }
}
