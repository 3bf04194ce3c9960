//! Detects an append-only file that is never rewritten, and so fills the disk.

use cachewright_diagnostic::Span;
use cachewright_model::{Server, ServerSet};
use cachewright_servers::names::{APPENDONLY, AUTO_AOF_REWRITE_PERCENTAGE};

use crate::nodes::{describe_nodes, group_by_span};
use crate::{Context, checks, rule};

rule!("aof-never-rewritten", group: Durability, level: Warning, enabled: ByDefault, needs: Settings);
checks!(Servers(check));

const SECONDS_PER_DAY: f64 = 86_400.0;

fn check(cx: &Context<'_>, set: &ServerSet) {
    for (span, nodes) in group_by_span(set, disabled_rewrite_span) {
        let title =
            format!("the append-only file of {} grows forever: nothing rewrites it", describe_nodes(&nodes));
        let mut diagnostic = cx.finding(span, title).suggest_at(
            nodes[0].config.value_span(AUTO_AOF_REWRITE_PERCENTAGE),
            "unless something else sends BGREWRITEAOF regularly, use the default",
            AUTO_AOF_REWRITE_PERCENTAGE,
            100,
        );
        if let Some(rate) = set.write_rate_per_primary() {
            #[expect(clippy::cast_precision_loss, reason = "it is rounded anyway")]
            let gb_per_day = rate.value as f64 * SECONDS_PER_DAY / 1e9;
            let note = format!("at the declared write rate, it grows by at least {gb_per_day:.0} GB a day");
            diagnostic = diagnostic.related(rate.span, "the write rate is set here").note(note);
        }
        cx.report(diagnostic);
    }
}

/// Where a server with an append-only file turns off its rewrites.
fn disabled_rewrite_span(server: &Server<'_>) -> Option<Span> {
    let is_never_rewritten = server.config.bool_equals(APPENDONLY, true)
        && server.config.number(AUTO_AOF_REWRITE_PERCENTAGE) == Some(0);
    if is_never_rewritten { server.config.span(AUTO_AOF_REWRITE_PERCENTAGE) } else { None }
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::{diagnose, rule_names};

    #[test]
    fn only_servers_with_an_append_only_file_are_reported() {
        let spec = &Example::failing(super::RULE).spec;
        assert_eq!(rule_names(&spec.replace("appendonly = true", "save = [\"60 1\"]")), [""; 0]);
        assert_eq!(rule_names(&spec.replace("percentage = 0", "percentage = 1")), [""; 0]);
    }

    #[test]
    fn the_note_shows_the_growth_per_day() {
        let spec = Example::failing(super::RULE)
            .spec
            .replace("purpose = \"store\"", "purpose = \"store\"\nwrite-rate = \"5m\"");
        let notes = diagnose(&spec)[0].notes.clone();
        assert_eq!(notes, ["at the declared write rate, it grows by at least 432 GB a day"]);
    }
}
