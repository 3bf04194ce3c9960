//! Detects keyspaces whose values are just too large for the server's compact encoding, such as a listpack, so that
//! raising a limit would save much memory.

use cachewright_model::Model;
use cachewright_model::sizing::savings;
use cachewright_servers::value::format_bytes;

use crate::{Context, checks, rule};

rule!("encoding-limit-too-low", group: Keyspaces, level: Info, enabled: ByDefault, needs: Keyspaces);
checks!(Spec(check));

/// Smaller savings are not worth a setting.
const MIN_SAVED_BYTES: f64 = 16.0 * 1024.0 * 1024.0;
const MIN_RATIO: f64 = 1.25;

fn check(cx: &Context<'_>, model: &Model) {
    for deployment in model.servers() {
        for saving in savings(model, deployment) {
            let saved = saving.before - saving.after;
            let ratio = saving.before / saving.after;
            if saved < MIN_SAVED_BYTES || ratio < MIN_RATIO {
                continue;
            }

            // One or two limits have to be raised. Look up the names that they have in this version.
            let raises = saving.elements.iter().chain(&saving.length);
            let new_limits: Option<Vec<(&str, u64)>> = raises
                .map(|raise| deployment.lookup_directive(raise.setting).map(|(_, name)| (name, raise.limit)))
                .collect();
            let Some(new_limits) = new_limits else { continue };

            let mut causes = Vec::new();
            if let Some(raise) = &saving.elements {
                causes.push(format!("up to {} elements", raise.needed));
            }
            if let Some(raise) = &saving.length {
                causes.push(format!("an element of {} bytes", raise.needed));
            }
            let name = &saving.keyspace.name;
            let title =
                format!("with {}, `{}` takes {ratio:.1} times the memory", causes.join(" and "), name.value);
            let mut diagnostic = cx.finding(name.span, title).owned_by(&deployment.name);

            // A second suggestion continues the first.
            let help = format!(
                "save {} in `{}` with the compact encoding",
                format_bytes(saved),
                deployment.name.value
            );
            for (index, (setting, limit)) in new_limits.into_iter().enumerate() {
                let text = if index == 0 { help.as_str() } else { "and" };
                diagnostic = diagnostic.suggest(text, setting, i128::from(limit));
            }
            cx.report(diagnostic.note("existing keys only shrink when they are rewritten or loaded"));
        }
    }
}
