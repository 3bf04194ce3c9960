//! The rule `large-values`.

use crate::check::rule;
use crate::diagnostic::{Diagnostic, Diagnostics};
use crate::model::Model;
use crate::spec::DataType;

rule!("large-values", group: Keyspaces, level: Warning, enabled: ByDefault, needs: Spec);

fn check(model: &Model, findings: &mut Diagnostics) {
    for keyspace in model.keyspaces.iter().filter(|one| one.is_cached() || one.kind.value == DataType::String)
    {
        if let Some(size) = keyspace.spec.value_size.filter(|size| size.value.0 > 100 << 10) {
            let title = format!("each read of `{}` moves more than 100 KB", keyspace.name.value);
            let help = "cache the parts that are needed separately, or compress the value";
            findings.push(Diagnostic::new(RULE, size.span, title).help(help).of(&keyspace.deployment));
        }
    }
}
