//! The tables that show how old a source is, and how many keys it has.

use std::time::SystemTime;

use cachewright_diagnostic::escape::escape_controls_inline;
use cachewright_diagnostic::output::HumanOptions;
use cachewright_diagnostic::output::table::TextTable;
use cachewright_model::spec::Seconds;
use time::OffsetDateTime;

use crate::{Repositories, Restore, Source};

impl Restore<'_> {
    /// A row for each file or server, or for the backup and the one before it.
    pub fn source_table(&self, now: SystemTime, options: HumanOptions) -> String {
        let mut table = TextTable::with_header(["SOURCE", "TAKEN", "AGE", "KEYS"]);
        let mut add = |name: String, taken_at: Option<u64>, keys: u64| {
            let [time, age] = time_and_age(taken_at, now);
            table.row([name, time, age, keys.to_string()]);
        };
        if let Source::Backup { backup, earlier, .. } = self.source {
            add(format!("{} (this backup)", backup.id), Some(backup.started), backup.keys);
            if let Some(before) = earlier.last() {
                add(format!("{} (the one before)", before.id), Some(before.started), before.keys);
            }
        } else {
            for (snapshot, contents) in self.fetched.snapshots.iter().zip(&self.survey.contents) {
                let keys = contents.keys + contents.summary.expired_keys;
                add(
                    escape_controls_inline(&snapshot.label).to_string(),
                    contents.summary.metadata.taken_at,
                    keys,
                );
            }
        }
        table.render(options.width)
    }
}

impl Repositories {
    /// A row for each backup. Empty if there are none.
    pub fn table(&self, now: SystemTime, options: HumanOptions) -> String {
        if self.all().next().is_none() {
            return String::new();
        }
        let mut table = TextTable::with_header(["ID", "DEPLOYMENT", "STARTED", "AGE", "KEYS", "SHARDS"]);
        for backup in self.all() {
            let [time, age] = time_and_age(Some(backup.started), now);
            table.row([
                backup.id.clone(),
                backup.name.clone(),
                time,
                age,
                backup.keys.to_string(),
                backup.shards.to_string(),
            ]);
        }
        table.render(options.width)
    }
}

/// Such as `2026-03-01 06:00:02 UTC` and `5h`, for a time in seconds since 1970.
fn time_and_age(seconds: Option<u64>, now: SystemTime) -> [String; 2] {
    let time = seconds.and_then(|seconds| OffsetDateTime::from_unix_timestamp(seconds.try_into().ok()?).ok());
    let Some(time) = time else { return ["unknown", "unknown"].map(str::to_owned) };
    let age = Seconds(now.duration_since(time.into()).unwrap_or_default().as_secs());
    [
        format!("{} {:02}:{:02}:{:02} UTC", time.date(), time.hour(), time.minute(), time.second()),
        age.rounded().to_string(),
    ]
}
