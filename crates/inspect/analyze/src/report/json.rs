//! `--format json`: the document that `docs/json.md` describes.

use cachewright_diagnostic::Diagnostic;
use cachewright_servers::value::format_bytes;
use serde_json::{Value, json};

use super::{AnalyzeReport, commands, error_and_advice, missing_measurements, priority_label};
use crate::established::{DataAnswers, Established, PrimaryFailover, Verdict};
use crate::{
    Analysis, HitRateEstimate, KeyUsage, Metrics, NodeAnalysis, Prediction, UsageRow, category, is_problem,
};

pub(super) fn render(report: &AnalyzeReport<'_>) -> String {
    let deployments: Value = report.deployments.iter().map(|analysis| deployment(report, analysis)).collect();
    format!(
        "{:#}\n",
        json!({ "format": "cachewright.analyze", "version": 1, "deployments": deployments, "notLookedAt": report.gaps })
    )
}

fn deployment(report: &AnalyzeReport<'_>, analysis: &Analysis<'_>) -> Value {
    let mut value = common_fields(report, analysis.name, &analysis.metrics, &analysis.nodes);
    value["prediction"] = match &analysis.prediction {
        Some(Ok(known)) => prediction(known),
        Some(Err(reason)) => json!({ "cannotTell": reason.to_string() }),
        None => Value::Null,
    };
    value["label"] = analysis.label.as_str().into();
    value["established"] = established(&analysis.established);
    value["keys"] = analysis.usage.as_ref().map(|usage| key_usage(analysis, usage)).into();
    value["nodes"] = analysis.nodes.iter().map(|analysis| node(report, analysis)).collect();
    value
}

fn established(established: &Established) -> Value {
    let Established { data, access, unseen } = established;
    let mut who_gets_in = answer(access.entry.into(), &access.reason);
    who_gets_in["users"] = access.users.iter().map(String::as_str).collect();
    json!({
        "takesWrites": data.as_ref().map(|data| verdict(&data.takes_writes)),
        "failsOver": data.as_ref().map(fails_over),
        "restartKeeps": data.as_ref().map(|data| answer(data.restart_keeps.kept.into(), &data.restart_keeps.reason)),
        "whoGetsIn": who_gets_in,
        "notSeen": unseen,
    })
}

fn answer(word: &str, reason: &str) -> Value {
    json!({ "answer": word, "reason": (!reason.is_empty()).then_some(reason) })
}

fn verdict(verdict: &Verdict) -> Value {
    answer(verdict.answer.into(), &verdict.reason)
}

fn fails_over(data: &DataAnswers) -> Value {
    let mut value = verdict(&data.fails_over);
    value["primaries"] = data.primaries.iter().map(primary_failover).collect();
    value
}

fn primary_failover(primary: &PrimaryFailover) -> Value {
    let mut value = verdict(&primary.verdict);
    value["node"] = primary.name.as_str().into();
    value["successors"] = primary.successors.as_slice().into();
    value["delaySeconds"] = number(primary.delay.map(|delay| delay.as_secs_f64()));
    value
}

fn node(report: &AnalyzeReport<'_>, analysis: &NodeAnalysis<'_>) -> Value {
    let mut value =
        common_fields(report, &analysis.node.name, &analysis.metrics, std::slice::from_ref(analysis));
    let kind = analysis.node.error().map(|error| error.kind().name());
    value["role"] = analysis.node.role_name().into();
    value["version"] = analysis.node.last_reading.state.identity().map(ToString::to_string).into();
    value["primary"] = analysis.upstream.map(|primary| primary.name.as_str()).into();
    value["slots"] = analysis.node.slots().map(ToString::to_string).into();
    value["error"] = error_and_advice(analysis.node)
        .map(|(message, help)| json!({ "kind": kind, "message": message, "help": help }))
        .into();
    value["notMeasured"] = missing_measurements(analysis).into();
    value
}

/// What deployments and nodes have in common.
fn common_fields(
    report: &AnalyzeReport<'_>,
    name: &str,
    numbers: &Metrics,
    nodes: &[NodeAnalysis<'_>],
) -> Value {
    let mut all: Vec<_> = nodes
        .iter()
        .flat_map(|analysis| analysis.diagnostics.iter().map(|diagnostic| (analysis.node, diagnostic)))
        .collect();
    all.sort_by_key(|(_, diagnostic)| diagnostic.level);
    let mut problems = Vec::new();
    let mut recommendations = Vec::new();
    for (node, diagnostic) in all {
        let Diagnostic { rule, level, .. } = *diagnostic;
        let (file, line) = report.file_and_line(diagnostic).unzip();
        let list = if is_problem(rule, level) { &mut problems } else { &mut recommendations };
        list.push(json!({
            "category": category(rule),
            "issue": diagnostic.title,
            "action": report.help_with_location(node, diagnostic),
            "commands": commands(diagnostic),
            "priority": priority_label(rule, level),
            "rule": rule.name,
            "node": node.name,
            "file": file,
            "line": line,
        }));
    }

    let status = if nodes.iter().all(NodeAnalysis::is_fully_checked) {
        "success"
    } else if nodes.iter().all(|analysis| analysis.node.error().is_some()) {
        "error"
    } else {
        "partial"
    };
    json!({
        "name": name,
        "operation": "analyze-cache",
        "status": status,
        "metrics": metrics(numbers),
        "problems": problems,
        "recommendations": recommendations,
    })
}

fn metrics(metrics: &Metrics) -> Value {
    json!({
        "hitRate": number(metrics.hit_rate()),
        "missRate": number(metrics.hit_rate().map(|rate| 100.0 - rate)),
        "hitRateSinceStart": metrics.hit_rate_covers_uptime(),
        "evictionRate": number(metrics.evictions_per_second),
        "expirationRate": number(metrics.expirations_per_second),
        "operationRate": number(metrics.ops_per_second),
        "replicationLagSeconds": number(metrics.replication_lag_seconds),
        "memoryUsage": {
            "used": metrics.used_memory.map(format_bytes),
            "peak": metrics.peak_memory.map(format_bytes),
            "maxmemory": metrics.memory_limit.map(format_bytes),
            "utilizationPercent": number(metrics.used_memory.zip(metrics.memory_limit).map(|(used, limit)| (100.0 * used / limit).round())),
            "usedBytes": number(metrics.used_memory),
            "peakBytes": number(metrics.peak_memory),
            "maxmemoryBytes": number(metrics.memory_limit),
        },
        "connections": {
            "current": number(metrics.clients),
            "blocked": number(metrics.blocked_clients),
            "maxClients": number(metrics.max_clients),
        },
    })
}

fn pattern(analysis: &Analysis<'_>, row: &UsageRow<'_>) -> Value {
    let declared = analysis.declared_bytes(row);
    json!({
        "pattern": row.pattern,
        "database": row.database,
        "keyspace": row.keyspace.map(|keyspace| &keyspace.name.value),
        "types": row.tally.types.keys().map(ToString::to_string).collect::<Value>(),
        "keys": number(row.tally.keys.round()),
        "expiringKeys": number(row.tally.expiring.round()),
        "bytes": number(row.tally.bytes.round()),
        "declaredBytes": declared.map(|bytes| [bytes.low, bytes.high].map(|bytes| number(bytes.round()))),
    })
}

fn key_usage(analysis: &Analysis<'_>, usage: &KeyUsage<'_>) -> Value {
    json!({
        "complete": usage.is_complete(),
        "read": number(usage.counted_keys),
        "total": number(usage.total_keys),
        "serverBytes": number(usage.overhead.round()),
        "unexplainedBytes": number(usage.unexplained().round()),
        "patterns": usage.rows.iter().map(|row| pattern(analysis, row)).collect::<Value>(),
    })
}

fn prediction(prediction: &Prediction) -> Value {
    let estimate = |estimate: &HitRateEstimate| {
        json!({
            "policy": if estimate.lfu { "lfu" } else { "lru" },
            "maxmemoryBytes": number((estimate.memory_factor * prediction.total_maxmemory).round()),
            "hitRate": number(estimate.hit_rate),
            "uncertainty": number(estimate.uncertainty),
        })
    };
    json!({
        "hitRate": number(prediction.hit_rate),
        "survivalSeconds": number(prediction.eviction_age_seconds),
        "watched": prediction.observed_long_enough,
        "estimates": prediction.estimates.iter().map(estimate).collect::<Value>(),
    })
}

/// A number with at most two decimals. Whole numbers have none.
fn number(number: impl Into<Option<f64>>) -> Value {
    // Adding 0.0 turns -0 into 0. Going through text turns 5.0 into the JSON integer 5.
    let text = number.into().map(|number| ((number * 100.0).round() / 100.0 + 0.0).to_string());
    text.and_then(|text| text.parse().ok()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Removing a field needs a step in CHANGELOG.md. The test of names cannot see these, because a prediction takes minutes.
    #[test]
    fn a_prediction_keeps_its_fields() {
        let estimate = HitRateEstimate { memory_factor: 2.0, lfu: true, hit_rate: 90.0, uncertainty: 1.5 };
        let known = Prediction {
            hit_rate: 80.0,
            total_maxmemory: 100.0,
            eviction_age_seconds: 30.0,
            observed_long_enough: true,
            estimates: vec![estimate],
            reads_per_second: 1.0,
        };
        let estimates =
            json!([{ "policy": "lfu", "maxmemoryBytes": 200, "hitRate": 90, "uncertainty": 1.5 }]);
        let expected =
            json!({ "hitRate": 80, "survivalSeconds": 30, "watched": true, "estimates": estimates });
        assert_eq!(prediction(&known), expected);
    }
}
