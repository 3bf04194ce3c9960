//! Detects stores and queues with neither snapshots nor an append-only file, and servers that never load what they save.

use cachewright_diagnostic::{Diagnostic, Level};
use cachewright_model::{Server, ServerSet};
use cachewright_servers::names::{APPENDONLY, PRELOAD_FILE, SAVE};

use crate::nodes::{describe_nodes, durable_purpose, matching_nodes, replica_sets};
use crate::{Context, checks, rule};

rule!("data-not-saved", group: Durability, level: Error, enabled: ByDefault, needs: Settings);
checks!(Servers(check));

fn check(cx: &Context<'_>, set: &ServerSet) {
    if !set.all_nodes_resolved {
        return;
    }
    cx.report_all(check_deployment(cx, set).or_else(|| check_preload(cx, set)));
}

/// Reports a `preload-file` on servers that also save. On those that do not, it is a valid way to start a cache warm.
fn check_preload(cx: &Context<'_>, set: &ServerSet) -> Option<Diagnostic> {
    let nodes = matching_nodes(set, |server| {
        server.config.text(PRELOAD_FILE).is_some() && server.config.persists() == Some(true)
    });
    let span = nodes.first()?.setting_or_node_span(PRELOAD_FILE);
    let title = format!("{} goes back to its `preload-file` at every start", describe_nodes(&nodes));
    let diagnostic = cx
        .finding(span, title)
        .help("remove the setting once the data is restored and saved")
        .note("the server loads this file instead of what it has saved, so it loses all writes since then");
    let level = if durable_purpose(set).is_some() { Level::Error } else { Level::Warning };
    Some(Diagnostic { level, ..diagnostic })
}

fn check_deployment(cx: &Context<'_>, set: &ServerSet) -> Option<Diagnostic> {
    let purpose = durable_purpose(set)?;
    let nodes: Vec<Server<'_>> = replica_sets(set)
        .into_iter()
        .filter(|group| group.iter().all(|server| server.config.persists() == Some(false)))
        .flatten()
        .collect();
    let first = nodes.first()?;
    let span = first.config.span(SAVE).or_else(|| first.config.span(APPENDONLY));
    let title =
        format!("{} saves nothing, but is declared as a {}", describe_nodes(&nodes), purpose.value.name());
    let mut diagnostic =
        cx.finding(span.unwrap_or(purpose.span), title).help("write `appendonly = true` under `config`");
    if span.is_some() {
        diagnostic = diagnostic.related(purpose.span, "the purpose is set here");
    } else {
        diagnostic = diagnostic.note("Redis 6.0 has no default save points when it is started with a file");
    }
    Some(diagnostic.note("it starts empty after every restart"))
}

#[cfg(test)]
mod tests {
    use crate::testing::check_standalone;

    fn check_purpose(version: &str, purpose: &str, config: &str) -> Vec<&'static str> {
        check_standalone(
            "redis",
            version,
            &format!("{purpose}\n[redis.s.config]\nmaxmemory = \"1gb\"\n{config}"),
        )
    }

    #[test]
    fn stores_and_queues_must_be_saved() {
        let is_reported = |rules: Vec<&str>| rules.contains(&"data-not-saved");
        for purpose in ["purpose = \"store\"", "purpose = \"queue\""] {
            assert!(is_reported(check_purpose("7.2", purpose, "save = []")));
            assert!(!is_reported(check_purpose("7.2", purpose, "save = []\nappendonly = true")));
            assert!(!is_reported(check_purpose("7.2", purpose, "")));
        }
        assert!(!is_reported(check_purpose("7.2", "purpose = \"cache\"", "save = []")));
        assert!(!is_reported(check_purpose("7.2", "", "save = []")));
    }

    #[test]
    fn a_preload_file_replaces_what_was_saved() {
        let preload = "preload-file = \"rdb:/backups/old.rdb\"";
        assert_eq!(check_purpose("8.10", "", &format!("{preload}\nappendonly = true")), ["data-not-saved"]);
        assert_eq!(check_purpose("8.10", "", &format!("{preload}\nsave = []")), [""; 0]);
    }

    #[test]
    fn redis_6_0_has_no_default_save_points() {
        let store = "purpose = \"store\"";
        assert_eq!(check_purpose("6.0", store, "appendonly = false"), ["data-not-saved"]);
        assert_eq!(check_purpose("6.0", store, "save = [\"60 1\"]"), [""; 0]);
        assert_eq!(check_purpose("7.2", store, "save = \"often\""), ["invalid-value"]);
        assert_eq!(check_purpose("6.0", store, "save = \"often\""), ["reinterpreted-value"]);
    }
}
