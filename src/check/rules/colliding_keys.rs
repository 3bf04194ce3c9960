//! The rule `colliding-keys`.

use crate::check::rule;
use crate::diagnostic::{Diagnostic, Diagnostics};
use crate::model::Model;

rule!("colliding-keys", group: Keyspaces, level: Error, enabled: ByDefault, needs: Spec);

fn check(model: &Model, findings: &mut Diagnostics) {
    for (at, later) in model.keyspaces.iter().enumerate() {
        for first in
            model.keyspaces[..at].iter().filter(|first| first.deployment.value == later.deployment.value)
        {
            let Some(key) = first.key.common_key(&later.key) else { continue };
            let title =
                format!("`{}` and `{}` can both make the key `{key}`", first.name.value, later.name.value);
            let finding =
                Diagnostic::new(RULE, later.key.span, title).related(first.key.span, "the other keyspace");
            findings
                .push(finding.help("give the one that has no data yet another prefix").of(&later.deployment));
        }
    }
}
