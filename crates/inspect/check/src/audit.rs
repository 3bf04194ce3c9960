//! The table of servers with the answers for an audit: for people, as JSON, and as CSV. `check` fills it from files, and
//! `drift` from running servers.

use cachewright_diagnostic::output::json;
use cachewright_diagnostic::output::table::TextTable;
use cachewright_model::audit::Audit;
use serde::Serialize;

const UNKNOWN: &str = "unknown";
const HEADER: [&str; 8] =
    ["file", "server", "version", "vulnerabilities", "who gets in", "tls", "persistence", "failover"];

/// One server, or all copies of one declaration in files that are not a spec.
#[derive(Debug, Clone)]
pub struct AuditRow {
    /// The spec or other file that declares it.
    pub file: String,
    /// The deployment, service or workload.
    pub name: String,
    /// Its name in the deployment, if it is a node of a spec.
    pub node: Option<String>,
    pub copies: usize,
    /// Such as `Redis 8.0.2`. `None` if it is only assumed, or could not be read.
    pub version: Option<String>,
    pub audit: Audit,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum AuditFormat {
    Human,
    Json,
    Csv,
}

pub fn render(rows: &[AuditRow], format: AuditFormat) -> String {
    match format {
        AuditFormat::Human => table(rows),
        AuditFormat::Json => {
            let servers: Vec<RowJson<'_>> = rows.iter().map(RowJson::new).collect();
            json::to_pretty_json(
                &serde_json::json!({ "format": "cachewright.audit", "version": 1, "servers": servers }),
            )
        }
        // Writing to memory does not fail.
        AuditFormat::Csv => csv(rows).unwrap_or_else(|error| error.to_string()),
    }
}

/// The nodes of a deployment share a line if their answers are equal.
fn table(rows: &[AuditRow]) -> String {
    let mut table = TextTable::with_header(HEADER.map(str::to_ascii_uppercase));
    for deployment in rows.chunk_by(|a, b| (&a.file, &a.name) == (&b.file, &b.name)) {
        let first = &deployment[0];
        let copies: usize = deployment.iter().map(|row| row.copies).sum();
        let are_equal =
            deployment.iter().all(|row| (&row.version, &row.audit) == (&first.version, &first.audit));
        for row in if are_equal { &deployment[..1] } else { deployment } {
            let server = match copies {
                _ if !are_equal => row.full_name(),
                1 => row.name.clone(),
                _ => format!("{} ×{copies}", row.name),
            };
            table.row(row.cells(server, |ids| match ids {
                [worst, _, ..] => format!("{worst} and {} more", ids.len() - 1),
                _ => ids.concat(),
            }));
        }
    }
    table.render(None)
}

fn csv(rows: &[AuditRow]) -> Result<String, Box<dyn std::error::Error>> {
    let mut writer = csv::Writer::from_writer(Vec::new());
    writer.write_record(HEADER.into_iter().chain(["copies"]))?;
    for row in rows {
        let cells = row.cells(row.full_name(), |ids| ids.join(" ")).map(|cell| as_text(&cell));
        writer.write_record(cells.into_iter().chain([row.copies.to_string()]))?;
    }
    Ok(String::from_utf8(writer.into_inner()?)?)
}

/// A spreadsheet reads `=…`, `+…`, `-…` and `@…` as formulas, and `1e5` or `1-2` as a number or a date. An apostrophe
/// makes a cell text.
fn as_text(cell: &str) -> String {
    if cell.starts_with(char::is_alphabetic) { cell.to_owned() } else { format!("'{cell}") }
}

fn word<T: Into<&'static str>>(answer: Option<T>) -> Option<&'static str> {
    answer.map(Into::into)
}

impl AuditRow {
    fn full_name(&self) -> String {
        self.node.as_ref().map_or_else(|| self.name.clone(), |node| format!("{}/{node}", self.name))
    }

    /// The cells under [`HEADER`]. `list` words a list of vulnerabilities that is not empty.
    fn cells(&self, server: String, list: impl Fn(&[&str]) -> String) -> [String; HEADER.len()] {
        let AuditJson { vulnerabilities, who_gets_in, tls, persistence, failover } =
            AuditJson::new(&self.audit);
        let vulnerabilities =
            vulnerabilities.map(|ids| if ids.is_empty() { "none".to_owned() } else { list(ids) });
        let answers =
            [self.version.as_deref(), vulnerabilities.as_deref(), who_gets_in, tls, persistence, failover];
        let [version, vulnerabilities, entry, tls, persistence, failover] =
            answers.map(|answer| answer.unwrap_or(UNKNOWN).to_owned());
        [self.file.clone(), server, version, vulnerabilities, entry, tls, persistence, failover]
    }
}

#[derive(Serialize)]
struct RowJson<'a> {
    file: &'a str,
    name: &'a str,
    node: Option<&'a str>,
    copies: usize,
    version: Option<&'a str>,
    #[serde(flatten)]
    audit: AuditJson<'a>,
}

impl<'a> RowJson<'a> {
    fn new(row: &'a AuditRow) -> Self {
        RowJson {
            file: &row.file,
            name: &row.name,
            node: row.node.as_deref(),
            copies: row.copies,
            version: row.version.as_deref(),
            audit: AuditJson::new(&row.audit),
        }
    }
}

#[derive(Serialize)]
struct AuditJson<'a> {
    vulnerabilities: Option<&'a [&'static str]>,
    who_gets_in: Option<&'static str>,
    tls: Option<&'static str>,
    persistence: Option<&'static str>,
    failover: Option<&'static str>,
}

impl<'a> AuditJson<'a> {
    fn new(audit: &'a Audit) -> Self {
        AuditJson {
            vulnerabilities: audit.vulnerabilities.as_deref(),
            who_gets_in: word(audit.entry),
            tls: word(audit.tls),
            persistence: word(audit.persistence),
            failover: word(audit.failover),
        }
    }
}
