//! Detects a version or a topology that a user's library cannot work with.

use cachewright_diagnostic::{Diagnostic, Diagnostics};
use cachewright_model::Model;

use crate::rule;

rule!("unsupported-by-library", group: Keyspaces, level: Error, enabled: ByDefault, needs: Intent);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for deployment in model.servers() {
        for library in deployment.libraries() {
            let name = format!("{} {}", library.title, library.tested);
            let report =
                |title: String| Diagnostic::new(RULE, library.span, title).owned_by(&deployment.name);
            if let Some(since) = library.since.filter(|since| deployment.target.versions.first < *since) {
                let minor = format!("{}.{}", since.major, since.minor);
                diagnostics.push(
                    report(format!("{name} needs Redis {minor}"))
                        .related(deployment.version_span, "version set here")
                        .help(format!("set `version` to {minor} or later")),
                );
            }
            if library.cluster.is_none() && deployment.in_cluster() {
                diagnostics
                    .push(report(format!("{name} does not support a cluster")).help(
                        "give it a deployment of its own, with `topology = \"sentinel\"` for failover",
                    ));
            }
        }
    }
}
