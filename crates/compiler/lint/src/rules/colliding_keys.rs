//! Detects two keyspaces of a deployment whose templates can produce the same key.

use cachewright_model::Model;

use crate::{Context, checks, rule};

rule!("colliding-keys", group: Keyspaces, level: Error, enabled: ByDefault, needs: Keyspaces);
checks!(Spec(check));

fn check(cx: &Context<'_>, model: &Model) {
    for (index, later) in model.keyspaces.iter().enumerate() {
        for first in
            model.keyspaces[..index].iter().filter(|first| first.deployment.value == later.deployment.value)
        {
            let Some(key) = first.key.colliding_key(&later.key) else { continue };
            let title =
                format!("`{}` and `{}` can both make the key `{key}`", first.name.value, later.name.value);
            let diagnostic = cx.finding(later.key.span, title).related(first.key.span, "the other keyspace");
            cx.report(
                diagnostic
                    .help("change the key prefix of the keyspace that has no data yet")
                    .owned_by(&later.deployment),
            );
        }
    }
}
