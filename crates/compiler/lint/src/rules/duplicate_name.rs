//! Detects two primaries with the same name in one sentinel set.

use std::collections::BTreeMap;

use cachewright_diagnostic::{Span, builtin};
use cachewright_model::{Deployment, Model, Monitor, Topology};

use crate::{Context, checks, rule};

rule!(builtin::DUPLICATE_NAME);
checks!(Spec(check));

/// Reports a `master-name` that is used twice in one sentinel set. Lowering reports duplicate deployment names.
fn check(cx: &Context<'_>, model: &Model) {
    let mut seen: BTreeMap<(&str, &str), Span> = BTreeMap::new();
    for deployment in model.servers() {
        let Topology::Sentinel { monitor, .. } = &deployment.topology else { continue };
        let span = name_span(deployment, monitor);
        let Some(other) = seen.insert((&monitor.sentinel_set.value, &monitor.master_name), span) else {
            continue;
        };
        let title = format!(
            "the sentinels `{}` watch two primaries called `{}`",
            monitor.sentinel_set.value, monitor.master_name
        );
        cx.report(
            cx.finding(span, title)
                .related(other, "the other one")
                .help("set a different `master-name` for one of them")
                .note("Sentinel does not start with it (\"Duplicate master name\")")
                .owned_by(&deployment.name),
        );
    }
}

/// The span of `master-name`, or else of the deployment's name.
fn name_span(deployment: &Deployment, monitor: &Monitor) -> Span {
    let explicit = deployment.spec.sentinel.as_ref().and_then(|table| table.master_name.as_ref());
    explicit.filter(|name| name.value == monitor.master_name).map_or(deployment.name.span, |name| name.span)
}

#[cfg(test)]
mod tests {
    use crate::testing::rule_names;

    #[test]
    fn primaries_of_one_set_need_different_names() {
        let text = "format = 1\nname = \"x\"\n[hosts]\na = { address = \"127.0.0.1\" }\n\
            [sentinels.m]\nversion = \"7.2\"\nhosts = [\"a\"]\n\
            [redis.s]\nversion = \"7.2\"\ntopology = \"sentinel\"\ninitial-primary = \"a\"\nsentinel = { set = \"m\", quorum = 1 }\nsurvives = \"nothing\"\n\
            [redis.t]\nversion = \"7.2\"\ntopology = \"sentinel\"\nport = 6380\ninitial-primary = \"a\"\n\
            sentinel = { set = \"m\", quorum = 1, master-name = \"s\" }\nsurvives = \"nothing\"\n";
        assert_eq!(rule_names(text), ["duplicate-name"]);
        assert_eq!(rule_names(&text.replace("master-name = \"s\"", "master-name = \"u\"")), [""; 0]);
    }
}
