//! Compares a memcached with the model: its version, and every option in `stats settings`.

use std::collections::BTreeMap;

use cachewright_live::MemcachedState;
use cachewright_model::{Deployment, Node};
use cachewright_servers::catalog::Version;
use cachewright_servers::catalog::memcached::{MemcachedOption, OptionFacts, StatFormat, option, options};
use cachewright_servers::value::{option_value_from_stat, option_value_to_stat};

use super::hazards::limit_not_lowered;
use super::server;
use super::types::{Action, Change, ChangeClass, ComparedValue, Risk, ServerCommand, Subject};

/// Rows of `stats` with the same values as rows of `stats settings`, which is unsafe in old versions.
const STATS_FALLBACK: [(&str, &str); 3] =
    [("limit_maxbytes", "maxbytes"), ("max_connections", "maxconns"), ("threads", "num_threads")];

/// This option changes the defaults of other options (`NO_MODERN` in memcached.c), so defaults are not compared with
/// it.
const NO_MODERN: &str = "no_modern";

/// If not set, these depend on the size of the storage (`storage_check_config` in storage.c).
const STORAGE_DEPENDENT: [&str; 2] = ["ext_compact_under", "ext_drop_under"];

/// The row that shows whether short-lived items have a separate segment, and the option that creates one.
const TEMP_LRU: &str = "temp_lru";
const TEMPORARY_TTL: &str = "temporary_ttl";

/// All differences of a memcached.
pub(super) fn compare(deployment: &Deployment, node: &Node, reported: &MemcachedState) -> Vec<Change> {
    let mut differences = Vec::new();
    differences.extend(server::compare_version(
        &reported.identity,
        &deployment.target,
        deployment.version_span,
    ));
    let comparison = MemcachedComparison { node, reported };
    let expected = expected_stats(node, reported.identity.version);
    match &reported.settings {
        Some(rows) => {
            differences.extend(expected.values().filter_map(|row| comparison.difference(row, rows)));
            differences.extend(comparison.runtime_only_changes(rows));
        }
        None => {
            let rows: BTreeMap<String, String> = STATS_FALLBACK
                .iter()
                .filter_map(|(stat, row)| {
                    Some(((*row).to_owned(), reported.observed.counters.integer(stat)?.to_string()))
                })
                .collect();
            let known = expected.values().filter(|row| rows.contains_key(row.name));
            differences.extend(known.filter_map(|row| comparison.difference(row, &rows)));
            let reason = "only conn-limit, memory-limit and threads are compared: before 1.6.40, `stats settings` crashes a \
            memcached that was started with -N. If none was, pass --without-napi-ids";
            differences.push(Change::unreadable(Subject::Setting("*".to_owned()), reason));
        }
    }
    differences
}

/// An expected row of `stats settings`.
pub(super) struct ExpectedStat {
    name: &'static str,
    option: &'static MemcachedOption,
    facts: &'static OptionFacts,
    /// The value as memcached prints it.
    pub(super) printed: String,
    /// The value in the spec, or `None` for the default.
    declared: Option<String>,
}

/// All rows whose value is known, by name.
pub(super) fn expected_stats(node: &Node, version: Version) -> BTreeMap<&'static str, ExpectedStat> {
    let mut rows: BTreeMap<&'static str, ExpectedStat> = BTreeMap::new();
    for (name, value) in node.overrides.arguments() {
        let Some((option, facts)) = option(name).and_then(|option| Some((option, option.at(version)?)))
        else {
            continue;
        };
        let Some(stat) = facts.stat else { continue };
        let value = value.unwrap_or_default();
        let Some(printed) = option_value_to_stat(facts, Some(value)) else { continue };
        let declared = Some(if facts.takes_value() { value.to_owned() } else { "on".to_owned() });
        match rows.get_mut(stat.name) {
            Some(row) if stat.format == StatFormat::Joined => {
                row.printed = format!("{},{printed}", row.printed);
            }
            _ => drop(
                rows.insert(stat.name, ExpectedStat { name: stat.name, option, facts, printed, declared }),
            ),
        }
    }
    if node.overrides.get(NO_MODERN).is_some() {
        return rows;
    }
    let has_storage = node.overrides.get("ext_path").is_some();
    for option in options() {
        let Some(facts) = option.at(version).filter(|facts| facts.negates.is_none()) else { continue };
        let (Some(stat), false) = (facts.stat, has_storage && STORAGE_DEPENDENT.contains(&option.name))
        else {
            continue;
        };
        if option.name == TEMPORARY_TTL {
            continue;
        }
        if let Some(printed) = option_value_to_stat(facts, None) {
            rows.entry(stat.name).or_insert(ExpectedStat {
                name: stat.name,
                option,
                facts,
                printed,
                declared: None,
            });
        }
    }
    rows
}

struct MemcachedComparison<'s> {
    node: &'s Node,
    reported: &'s MemcachedState,
}

impl MemcachedComparison<'_> {
    fn difference(&self, row: &ExpectedStat, rows: &BTreeMap<String, String>) -> Option<Change> {
        let subject = Subject::Setting(row.option.name.to_owned());
        let span = match self.node.overrides.get(row.option.name) {
            Some(setting) if row.declared.is_some() => setting.origin.span(),
            _ => None,
        };
        let wanted = match (&row.declared, row.facts.default) {
            (Some(declared), _) => declared.clone(),
            (None, default) => default.unwrap_or_default().to_owned(),
        };
        let Some(live) = rows.get(row.name) else {
            // Some builds lack the row. If the spec does not set the option, this is not drift.
            row.declared.as_ref()?;
            let reason = "the server does not show it: its build may lack it";
            return Some(Change::unreadable(subject, reason).with_span(span));
        };
        let live_text = match is_same(&row.printed, live) {
            true if Self::is_turned_off(row, rows) => "off".to_owned(),
            true => return None,
            false => option_value_from_stat(row.facts, live),
        };
        let class = if row.declared.is_some() { ChangeClass::Changed } else { ChangeClass::NotInSpec };
        let difference =
            Change::new(subject, class, ComparedValue::Text(wanted.clone()), ComparedValue::Text(live_text));
        Some(difference.action(self.action(row, live, &wanted)).with_span(span))
    }

    /// Whether `lru temp_ttl -1` turned the option off. This does not change the option's own row.
    fn is_turned_off(row: &ExpectedStat, rows: &BTreeMap<String, String>) -> bool {
        let is_off = rows.get(TEMP_LRU).is_some_and(|live| live == "no");
        row.option.name == TEMPORARY_TTL && row.declared.is_some() && is_off
    }

    /// Changes that only commands can make: a separate segment for short-lived items, the kind of LRU lists, and
    /// statistics by prefix (`process_lru_command`, `process_stats_detail`).
    fn runtime_only_changes(&self, rows: &BTreeMap<String, String>) -> Vec<Change> {
        let has = |name: &str| self.node.overrides.get(name).is_some();
        let row = |name: &str| rows.get(name).map(String::as_str);
        let mut found = Vec::new();
        if !has(TEMPORARY_TTL) && row(TEMP_LRU) == Some("yes") {
            found.push((TEMPORARY_TTL, "off", row(TEMPORARY_TTL).unwrap_or("on"), "lru temp_ttl -1"));
        }
        if let (false, Some("no")) = (has(NO_MODERN) || has("no_lru_maintainer"), row("lru_segmented")) {
            found.push(("lru_segmented", "yes", "no", "lru mode segmented"));
        }
        // `-D` turns on statistics by key prefix.
        if !has("D") && row("detail_enabled") == Some("yes") {
            found.push(("detail_enabled", "no", "yes", "stats detail off"));
        }
        let difference = |(name, wanted, live, command): (&str, &str, &str, &str)| {
            let to_value = |text: &str| ComparedValue::Text(text.to_owned());
            Change::new(
                Subject::Setting(name.to_owned()),
                ChangeClass::NotInSpec,
                to_value(wanted),
                to_value(live),
            )
            .action(Action::command([command]))
        };
        found.into_iter().map(difference).collect()
    }

    /// The command that sets an option at runtime, or else a restart.
    fn action(&self, row: &ExpectedStat, live: &str, wanted: &str) -> Action {
        let Some(command) = row.facts.runtime else { return Action::Restart };
        if command == "cache_memlimit" && !limit_not_lowered(live, &row.printed) {
            let risk = "if more memory is in use, items are evicted; compare `bytes` in `stats`".to_owned();
            let commands = vec![ServerCommand::new([format!("{command} {wanted}").as_str()])];
            return Action::Risky { kind: Some(Risk::Eviction), risk, user: None, commands };
        }
        let on = |wanted: &str| wanted == "on";
        let command = match command {
            "lru tune" => {
                let value = |name| self.wanted(name);
                let names = ["hot_lru_pct", "warm_lru_pct", "hot_max_factor", "warm_max_factor"];
                format!("{command} {}", names.map(value).join(" "))
            }
            "lru_crawler enable" if !on(wanted) => "lru_crawler disable".to_owned(),
            "stats sizes_enable" if !on(wanted) => "stats sizes_disable".to_owned(),
            "lru_crawler enable" | "lru_crawler disable" | "stats sizes_enable" => command.to_owned(),
            // This command only reloads the same files; other files need a restart.
            "refresh_certs" => return Action::Restart,
            "extstore drop_unread" => format!("{command} {}", u8::from(on(wanted))),
            command => format!("{command} {wanted}"),
        };
        Action::command([&command])
    }

    /// The declared value of an option, or its default.
    fn wanted(&self, name: &str) -> String {
        let setting = self.node.overrides.get(name).and_then(|option| option.first_arg());
        let default = || option(name).and_then(|option| option.at(self.reported.identity.version)?.default);
        setting.or_else(default).unwrap_or_default().to_owned()
    }
}

/// Compares printed values. memcached prints negative numbers as unsigned ones.
fn is_same(printed: &str, live: &str) -> bool {
    let wrapped = || printed.parse::<i32>().is_ok_and(|number| number.cast_unsigned().to_string() == live);
    printed.eq_ignore_ascii_case(live) || wrapped()
}
