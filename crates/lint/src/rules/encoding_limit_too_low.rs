//! Detects keyspaces that just miss the compact encoding.

use cachewright_diagnostic::{Diagnostic, Diagnostics};
use cachewright_model::Model;
use cachewright_model::sizing::savings;
use cachewright_servers::value::format_bytes;

use crate::rule;

rule!("encoding-limit-too-low", group: Keyspaces, level: Info, enabled: ByDefault, needs: Keyspaces);

/// Smaller savings are not worth a setting.
const MIN_SAVED_BYTES: f64 = 16.0 * 1024.0 * 1024.0;
const MIN_RATIO: f64 = 1.25;

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for deployment in model.servers() {
        for saving in savings(model, deployment) {
            let (saved, ratio) = (saving.before - saving.after, saving.before / saving.after);
            let raises = saving.elements.iter().chain(&saving.length);
            let settings =
                raises.map(|raise| Some((deployment.lookup_directive(raise.setting)?.1, raise.limit)));
            let Some(settings) = settings.collect::<Option<Vec<_>>>() else { continue };
            if saved < MIN_SAVED_BYTES || ratio < MIN_RATIO {
                continue;
            }
            let causes = [
                saving.elements.map(|raise| format!("up to {} elements", raise.needed)),
                saving.length.map(|raise| format!("an element of {} bytes", raise.needed)),
            ];
            let causes = causes.into_iter().flatten().collect::<Vec<_>>().join(" and ");
            let name = &saving.keyspace.name;
            let title = format!("with {causes}, `{}` takes {ratio:.1} times the memory", name.value);
            let mut diagnostic = Diagnostic::new(RULE, name.span, title).owned_by(&deployment.name);
            let help = format!(
                "save {} in `{}` with the compact encoding",
                format_bytes(saved),
                deployment.name.value
            );
            for ((setting, limit), help) in settings.into_iter().zip([&help, "and"]) {
                diagnostic = diagnostic.suggest(help, setting, i128::from(limit));
            }
            diagnostics
                .push(diagnostic.note("existing keys only shrink when they are written anew or loaded"));
        }
    }
}
