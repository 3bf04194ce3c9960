//! Detects a version or a topology that a user's library cannot work with.

use cachewright_model::Model;

use crate::{Context, checks, rule};

rule!("unsupported-by-library", group: Keyspaces, level: Error, enabled: ByDefault, needs: Intent);
checks!(Spec(check));

fn check(cx: &Context<'_>, model: &Model) {
    for deployment in model.servers() {
        for library in deployment.libraries() {
            let name = format!("{} {}", library.title, library.tested);
            let report = |title: String| cx.finding(library.span, title).owned_by(&deployment.name);
            if let Some(since) = library.since.filter(|since| deployment.target.versions.first < *since) {
                let minor = format!("{}.{}", since.major, since.minor);
                cx.report(
                    report(format!("{name} needs Redis {minor}"))
                        .related(deployment.version_span, "version set here")
                        .help(format!("set `version` to {minor} or later")),
                );
            }
            if library.cluster.is_none() && deployment.in_cluster() {
                cx.report(
                    report(format!("{name} does not support a cluster"))
                        .help("give it a deployment of its own, with `topology = \"sentinel\"` for failover"),
                );
            }
        }
    }
}
