//! The table of servers and the summary line that `check` ends with.

use std::collections::BTreeMap;

use cachewright_diagnostic::output::json::CheckReport;
use cachewright_diagnostic::output::table::TextTable;
use cachewright_diagnostic::output::{LevelCounts, json};
use cachewright_diagnostic::pluralize;
use serde::Serialize;

use crate::{Coverage, ServerRow};

/// More rows than this would bury the findings above them.
const MAX_UNCHECKED_ROWS: usize = 10;
/// More rows than this that differ only in their names become one.
const MAX_ALIKE_ROWS: usize = 4;

const NO_SERVERS: &str = "\
no Redis, Valkey or memcached servers found
not searched: Ansible roles from Galaxy, Terraform modules, CDK, Pulumi, Bicep, Nix,
Nomad's `.job` files, Puppet manifests, Chef recipes, the services of CI jobs,
and the output of `render`
";
const USE_URL: &str = "\
To check a running server instead, `cachewright import --url URL -o cachewright.toml` writes its spec.
`cachewright drift FILE --url URL` compares the server with its rendered configuration file.
";

impl ServerRow {
    /// The cells of its row after its name: the version, the place, and how much was checked.
    fn cells(&self) -> [String; 3] {
        let version = match self.release {
            Some(release) if self.is_release_assumed => format!("{release} (assumed)"),
            Some(release) => release.to_string(),
            None => "unknown".to_owned(),
        };
        let unknown: Vec<&str> = self.unknown.iter().map(String::as_str).collect();
        let checked = match self.coverage {
            Coverage::Settings => "settings".to_owned(),
            Coverage::Partial => format!("partly (unknown: {})", unknown.join(", ")),
            Coverage::None => "no".to_owned(),
        };
        [version, format!("{}:{}", self.file, self.line), checked]
    }
}

/// Something that could not be read.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct UncheckedRow {
    pub file: String,
    pub line: usize,
    pub reason: String,
}

/// What `check` reports besides its findings.
#[derive(Debug, Default)]
pub struct Inventory {
    pub servers: Vec<ServerRow>,
    /// Empty if these are reported as findings.
    pub unchecked: Vec<UncheckedRow>,
    /// The number of findings that comments and `--allow` have silenced.
    pub silenced: usize,
}

impl Inventory {
    /// The JSON document of `check`. `fixed` is what `--fix` has fixed.
    pub fn json(&self, reports: &[CheckReport<'_>], fixed: &[CheckReport<'_>]) -> String {
        let servers: Vec<ServerJson> = self.servers.iter().map(ServerJson::from).collect();
        json::render_all(reports, fixed, &servers, self.silenced)
    }

    pub fn table(&self) -> String {
        if self.servers.is_empty() {
            return String::new();
        }
        let mut equal_rows: BTreeMap<[String; 3], Vec<&ServerRow>> = BTreeMap::new();
        for server in &self.servers {
            equal_rows.entry(server.cells()).or_default().push(server);
        }
        let mut table = TextTable::with_header(["SERVER", "VERSION", "WHERE", "CHECKED"]);
        for server in &self.servers {
            let cells = server.cells();
            let (name, copies) = match &equal_rows[&cells][..] {
                all if all.len() <= MAX_ALIKE_ROWS => (server.name.clone(), server.copies),
                [first, ..] if !std::ptr::eq(*first, server) => continue,
                all => (
                    format!("{} and {} more", server.name, all.len() - 1),
                    all.iter().map(|server| server.copies).sum(),
                ),
            };
            let copies = if copies == 1 { String::new() } else { format!(" ×{copies}") };
            let [version, place, checked] = cells;
            table.row([name + &copies, version, place, checked]);
        }
        table.render(None) + "\n"
    }

    pub fn unchecked_table(&self) -> String {
        if self.unchecked.is_empty() {
            return String::new();
        }
        let mut table = TextTable::with_header(["COULD NOT READ", "WHY"]);
        for row in self.unchecked.iter().take(MAX_UNCHECKED_ROWS) {
            table.row([&format!("{}:{}", row.file, row.line), &row.reason]);
        }
        let what = match self.unchecked.len().saturating_sub(MAX_UNCHECKED_ROWS) {
            0 => "how to check them".to_owned(),
            more => format!("{more} more, and how to check them"),
        };
        let is_none_read = self.servers.iter().all(|server| server.coverage == Coverage::None);
        let use_url = if is_none_read { USE_URL } else { "" };
        format!(
            "{}These do not fail the run. `--deny partly-checked` does, and shows {what}.\n{use_url}\n",
            table.render(None)
        )
    }

    /// Such as `3 servers, 1 partly checked: 2 warnings, 1 silenced`.
    pub fn summary_line(&self, reports: &[CheckReport<'_>]) -> String {
        let diagnostics = reports.iter().flat_map(|report| report.diagnostics.iter());
        let counts = LevelCounts::from_levels(diagnostics.map(|diagnostic| diagnostic.level));
        let is_clean = counts == LevelCounts::default();
        if is_clean && self.servers.is_empty() && self.unchecked.is_empty() && self.silenced == 0 {
            return format!("{NO_SERVERS}{USE_URL}");
        }

        let servers = pluralize(self.servers.iter().map(|server| server.copies).sum(), "server");
        let partly_checked = count_clause(self.count_servers(Coverage::Partial), "partly checked");
        let not_checked = count_clause(self.count_servers(Coverage::None), "not checked");
        let silenced = count_clause(self.silenced, "silenced");
        let hint = if is_clean { "" } else { "; run `cachewright explain RULE` for more" };
        format!("{servers}{partly_checked}{not_checked}: {}{silenced}{hint}\n", counts.text())
    }

    fn count_servers(&self, coverage: Coverage) -> usize {
        self.servers.iter().filter(|server| server.coverage == coverage).map(|server| server.copies).sum()
    }
}

/// Such as `, 2 silenced`. Empty if `count` is 0.
fn count_clause(count: usize, label: &str) -> String {
    if count == 0 { String::new() } else { format!(", {count} {label}") }
}

#[derive(Serialize)]
struct ServerJson {
    name: String,
    copies: usize,
    engine: Option<&'static str>,
    version: Option<String>,
    version_assumed: bool,
    file: String,
    line: usize,
    coverage: &'static str,
    unknown: Vec<String>,
}

impl From<&ServerRow> for ServerJson {
    fn from(row: &ServerRow) -> Self {
        ServerJson {
            name: row.name.clone(),
            copies: row.copies,
            engine: row.release.map(|release| release.engine.name()),
            version: row.release.map(|release| release.versions.to_string()),
            version_assumed: row.is_release_assumed,
            file: row.file.clone(),
            line: row.line,
            coverage: row.coverage.into(),
            unknown: row.unknown.iter().cloned().collect(),
        }
    }
}
