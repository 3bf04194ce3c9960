//! The table of servers and the summary line that `check` ends with.

use super::LevelCounts;
use super::json::CheckReport;
use super::table::TextTable;
use crate::diagnostic::pluralize;
use crate::pipeline::check::{Coverage, ServerRow};

/// What `check` reports besides its findings.
#[derive(Debug, Default)]
pub struct Inventory {
    pub servers: Vec<ServerRow>,
    /// The number of findings that comments and `--allow` have silenced.
    pub silenced: usize,
}

impl Inventory {
    pub(crate) fn table(&self) -> String {
        if self.servers.is_empty() {
            return String::new();
        }
        let mut table = TextTable::with_header(["SERVER", "VERSION", "WHERE", "CHECKED"]);
        for server in &self.servers {
            let copies = if server.copies == 1 { String::new() } else { format!(" ×{}", server.copies) };
            let version = match server.release {
                Some(release) if server.is_release_assumed => format!("{release} (assumed)"),
                Some(release) => release.to_string(),
                None => "unknown".to_owned(),
            };
            let unknown: Vec<&str> = server.unknown.iter().map(String::as_str).collect();
            let checked = match server.coverage {
                Coverage::Full => "fully".to_owned(),
                Coverage::Partial => format!("partly (unknown: {})", unknown.join(", ")),
                Coverage::None => "no".to_owned(),
            };
            table.row([
                server.name.clone() + &copies,
                version,
                format!("{}:{}", server.file, server.line),
                checked,
            ]);
        }
        table.render(None) + "\n"
    }

    /// Such as `3 servers, 1 partly checked: 2 warnings, 1 silenced`.
    pub(crate) fn summary_line(&self, reports: &[CheckReport<'_>]) -> String {
        let diagnostics = reports.iter().flat_map(|report| report.diagnostics.iter());
        let counts = LevelCounts::from_levels(diagnostics.map(|diagnostic| diagnostic.level));
        let is_clean = counts == LevelCounts::default();
        if is_clean && self.servers.is_empty() && self.silenced == 0 {
            return "no Redis, Valkey or memcached servers found\n".to_owned();
        }
        let with_coverage = |coverage| {
            self.servers.iter().filter(|server| server.coverage == coverage).map(|server| server.copies).sum()
        };
        let clause =
            |count: usize, what: &str| if count == 0 { String::new() } else { format!(", {count} {what}") };
        format!(
            "{}{}{}: {}{}{}\n",
            pluralize(self.servers.iter().map(|server| server.copies).sum(), "server"),
            clause(with_coverage(Coverage::Partial), "partly checked"),
            clause(with_coverage(Coverage::None), "not checked"),
            counts.text(),
            clause(self.silenced, "silenced"),
            if is_clean { "" } else { "; run `cachewright explain RULE` for more" },
        )
    }
}
