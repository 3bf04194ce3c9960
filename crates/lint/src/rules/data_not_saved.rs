//! Detects stores and queues with neither snapshots nor an append-only file.

use cachewright_diagnostic::{Diagnostic, Diagnostics};
use cachewright_model::{Deployment, EffectiveConfig, Model, ReadConfig};
use cachewright_servers::names::{APPENDONLY, SAVE};

use crate::nodes::{describe_nodes, durable_purpose, replica_sets};
use crate::rule;

rule!("data-not-saved", group: Durability, level: Error, enabled: ByDefault, needs: Intent);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    diagnostics.extend(
        model.servers().filter(|deployment| deployment.all_nodes_resolved).filter_map(check_deployment),
    );
}

fn check_deployment(deployment: &Deployment) -> Option<Diagnostic> {
    let purpose = durable_purpose(deployment)?;
    let unsaved = |server: &EffectiveConfig<'_>| server.persists() == Some(false);
    let groups = replica_sets(deployment).into_iter().filter(|group| group.iter().all(unsaved));
    let nodes: Vec<EffectiveConfig<'_>> = groups.flatten().collect();
    let first = nodes.first()?;
    let span = first.span(SAVE).or_else(|| first.span(APPENDONLY));
    let title =
        format!("{} saves nothing, but is declared as a {}", describe_nodes(&nodes), purpose.value.name());
    let mut diagnostic = Diagnostic::new(RULE, span.unwrap_or(purpose.span), title)
        .help("write `appendonly = true` under `config`");
    if span.is_some() {
        diagnostic = diagnostic.related(purpose.span, "the purpose is set here");
    } else {
        diagnostic = diagnostic.note("Redis 6.0 has no default save points when it is started with a file");
    }
    Some(diagnostic.note("it starts empty after every restart").owned_by(&deployment.name))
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
    fn redis_6_0_has_no_default_save_points() {
        let store = "purpose = \"store\"";
        assert_eq!(check_purpose("6.0", store, ""), ["data-not-saved"]);
        assert_eq!(check_purpose("6.0", store, "save = [\"60 1\"]"), [""; 0]);
        assert_eq!(check_purpose("7.2", store, "save = \"often\""), ["invalid-value"]);
        assert_eq!(check_purpose("6.0", store, "save = \"often\""), ["reinterpreted-value"]);
    }
}
