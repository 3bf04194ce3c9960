//! Detects settings under which a user's library loses jobs or fails.
//!
//! A user of a spec can name the library that its application uses, such as RQ or Django's cache. A library keeps
//! either jobs, which must not be lost, or a cache, which should be evicted.

use cachewright_diagnostic::{Diagnostic, Spanned};
use cachewright_model::{Deployment, Library, LibraryData, Model};
use cachewright_servers::names::{APPENDONLY, MAXMEMORY_POLICY, TIMEOUT};

use crate::{Context, checks, rule};

rule!("unsafe-for-library", group: Keyspaces, level: Warning, enabled: ByDefault, needs: Intent);
checks!(Spec(check));

fn check(cx: &Context<'_>, model: &Model) {
    for deployment in model.servers() {
        let has_jobs = deployment.libraries().any(|library| library.data == LibraryData::Jobs);
        for library in deployment.libraries() {
            let mut found = Vec::new();
            found.extend(check_eviction(cx, library, deployment, has_jobs));
            found.extend(check_persistence(cx, library, deployment));
            found.extend(check_timeout(cx, library, deployment));
            cx.report_all(found.into_iter().map(|diagnostic| diagnostic.owned_by(&deployment.name)));
        }
    }
}

/// Reports an eviction policy that does not suit the library's data. `has_jobs` is whether any library of the
/// deployment keeps jobs.
fn check_eviction(
    cx: &Context<'_>,
    library: Spanned<&Library>,
    deployment: &Deployment,
    has_jobs: bool,
) -> Option<Diagnostic> {
    match library.data {
        LibraryData::Jobs => {
            let policy =
                deployment.find_eviction_policy("allkeys").or(deployment.find_eviction_policy("volatile"))?;
            let lost = if policy.starts_with("allkeys") { "jobs" } else { "locks and results" };
            let help = "move any cache to another deployment, and let writes fail when memory is full";
            let title = format!("`{}` can delete the {lost} of {}", policy.value, library.title);
            Some(cx.finding(policy.span, title).related(library.span, "the library").suggest(
                help,
                MAXMEMORY_POLICY,
                "noeviction",
            ))
        }
        LibraryData::Cache => {
            let policy = deployment.find_eviction_policy("noeviction")?;
            let title = format!("when memory is full, {} raises an error for each write", library.title);
            let diagnostic = cx.finding(policy.span, title).related(library.span, "the library");
            Some(diagnostic.help(if has_jobs {
                "move the cache to another deployment, because the jobs here must not be evicted"
            } else {
                "if all data here can be computed again, choose an `allkeys-…` policy"
            }))
        }
        LibraryData::None | LibraryData::Unknown => None,
    }
}

fn check_persistence(
    cx: &Context<'_>,
    library: Spanned<&Library>,
    deployment: &Deployment,
) -> Option<Diagnostic> {
    let is_lost = library.data == LibraryData::Jobs
        && deployment.servers().all(|server| server.config.persists() == Some(false));
    if !is_lost || deployment.nodes.is_empty() {
        return None;
    }
    Some(
        cx.finding(
            library.span,
            format!("nothing is saved, so a restart loses the jobs of {}", library.title),
        )
        .suggest("turn on the append-only file", APPENDONLY, true),
    )
}

/// Reports a `timeout` that closes connections which the library leaves idle and then uses again. 0 means no timeout.
fn check_timeout(
    cx: &Context<'_>,
    library: Spanned<&Library>,
    deployment: &Deployment,
) -> Option<Diagnostic> {
    deployment.servers().find_map(|server| {
        let seconds = server
            .config
            .number(TIMEOUT)
            .filter(|seconds| (1..=library.idle_seconds.into()).contains(seconds))?;
        let title = format!(
            "{} leaves connections idle for {} s, but they are closed after {seconds} s",
            library.title, library.idle_seconds
        );
        let diagnostic =
            cx.finding(server.setting_or_node_span(TIMEOUT), title).related(library.span, "the library");
        Some(diagnostic.suggest("keep them open", TIMEOUT, 0))
    })
}

#[cfg(test)]
mod tests {
    use super::RULE;

    #[test]
    fn each_unfit_setting_is_reported() {
        let titles = |library: &str, config: &str| {
            let spec = format!(
                "format = 1\nname = 'x'\nhosts.a.address = '127.0.0.1'\n[redis.main]\nversion = '7.2'\ntopology = 'standalone'\n\
             hosts = ['a']\nconfig = {{ maxmemory = '1gb', {config} }}\nusers.app = {{ library = '{library}', password.env = 'P' }}"
            );
            let found =
                crate::testing::diagnose(&spec).into_iter().filter(|diagnostic| diagnostic.rule == RULE);
            found.map(|diagnostic| diagnostic.title).collect::<Vec<_>>()
        };
        // One finding each for eviction, persistence and the timeout.
        assert_eq!(titles("rq", "maxmemory-policy = 'allkeys-lru', save = [], timeout = 20").len(), 3);
        assert_eq!(titles("rq", "timeout = 300"), [""; 0]);
        assert_eq!(
            titles("django", "save = []"),
            ["when memory is full, Django's cache raises an error for each write"]
        );
    }
}
