//! The list of servers that `check` ends with.
//!
//! Servers are declared in specs, or in *stacks*: sets of other files that are read together, such as a Compose
//! project.

use std::collections::BTreeSet;
use std::path::Path;

use cachewright_compile::{CheckedServer, Compiled};
use cachewright_diagnostic::{Diagnostic, Level, Sources, Span};
use cachewright_lint::{Gap, gaps};
use cachewright_model::audit::Audit;
use cachewright_model::{Deployment, Model, UnknownScope};
use cachewright_scan::config_kind::is_setting_name;
use cachewright_servers::catalog::Release;

use super::CheckRun;
use crate::audit::AuditRow;

/// How much of a server's configuration could be checked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum Coverage {
    /// All of its settings. That says little about its host, or about the rest of its unit or container.
    Settings,
    Partial,
    None,
}

/// One declaration of servers: a service, a workload, a file, or a deployment in a spec.
#[derive(Debug, Clone)]
pub struct ServerRow {
    pub name: String,
    pub copies: usize,
    pub release: Option<Release>,
    pub is_release_assumed: bool,
    pub file: String,
    pub line: usize,
    pub coverage: Coverage,
    /// What could not be read, such as `version` or a setting's name.
    pub unknown: BTreeSet<String>,
    /// Only for files that are not a spec. The nodes of a deployment can differ.
    audit: Audit,
}

impl CheckRun {
    /// A row for each node of each spec, and then for each server of the other files.
    pub fn audit(&self) -> Vec<AuditRow> {
        let mut rows = Vec::new();
        for (path, spec) in self.specs.specs.iter().zip(&self.specs.compiled) {
            let Some(model) = &spec.model else { continue };
            for deployment in &model.deployments {
                let release = ServerRow::declared(model, deployment, &spec.sources).release;
                // Lowering goes on after an error, so the answers would be about another server than the one that is meant.
                let has_errors =
                    spec.diagnostics.iter().any(|found| found.level == Level::Error && !found.rule.is_lint());
                let audits = if has_errors {
                    vec![Audit::default(); deployment.nodes.len()]
                } else {
                    Audit::of_nodes(model, deployment)
                };
                rows.extend(deployment.nodes.iter().zip(audits).map(|(node, audit)| AuditRow {
                    file: path.to_string_lossy().into_owned(),
                    name: deployment.dir_name(),
                    node: Some(node.id.to_string()),
                    copies: 1,
                    version: release.map(|release| release.to_string()),
                    audit,
                }));
            }
        }
        rows.extend(unique(self.servers_without_spec()).into_iter().map(|row| AuditRow {
            version: if row.is_release_assumed {
                None
            } else {
                row.release.map(|release| release.to_string())
            },
            file: row.file,
            name: row.name,
            node: None,
            copies: row.copies,
            audit: row.audit,
        }));
        rows
    }

    /// Sorted by file. A server that several stacks share is listed once, with its lowest coverage.
    pub fn servers(&self) -> Vec<ServerRow> {
        let mut rows = Vec::new();
        for spec in &self.specs.compiled {
            let Some(model) = &spec.model else { continue };
            rows.extend(
                model
                    .deployments
                    .iter()
                    .map(|deployment| ServerRow::declared(model, deployment, &spec.sources)),
            );
        }
        rows.extend(self.servers_without_spec());
        unique(rows)
    }

    fn servers_without_spec(&self) -> Vec<ServerRow> {
        let mut rows = Vec::new();
        for (_, stack) in &self.stacks {
            rows.extend(stack.servers.iter().map(|server| ServerRow::existing(server, &stack.sources)));
        }
        rows.extend(self.unread.iter().flat_map(|(unit, result)| ServerRow::unread(unit, result)));
        rows
    }
}

fn unique(mut rows: Vec<ServerRow>) -> Vec<ServerRow> {
    // `dedup` keeps the first row, so the lowest coverage must come first.
    rows.sort_by_cached_key(|row| (row.identity(), std::cmp::Reverse(row.coverage)));
    rows.dedup_by_key(|row| row.identity());
    rows
}

impl ServerRow {
    fn new(name: &str, span: Span, sources: &Sources) -> Self {
        let position = sources.locate(span);
        // A file is named after its path, which has a column of its own.
        let short_name = match name.rsplit_once('/') {
            Some((_, file_name)) if position.file.starts_with(name) => file_name,
            _ => name,
        };
        ServerRow {
            name: short_name.to_owned(),
            copies: 1,
            release: None,
            is_release_assumed: false,
            file: position.file.to_owned(),
            line: position.start.line,
            coverage: Coverage::Settings,
            unknown: BTreeSet::new(),
            audit: Audit::default(),
        }
    }

    /// Rows with equal identities describe the same servers. Also the order of the table.
    fn identity(&self) -> impl Ord + use<> {
        let release = self.release.map(|release| release.to_string());
        (self.file.clone(), self.line, self.name.clone(), self.copies, release)
    }

    /// The row of a deployment in a spec.
    fn declared(model: &Model, deployment: &Deployment, sources: &Sources) -> Self {
        // For a managed service, show the version of the service.
        let versions =
            deployment.managed.as_ref().map_or(deployment.target.versions, |managed| managed.version.version);
        let gaps = gaps(model.knowledge, deployment, deployment.spec_partially_parsed);
        // Each environment has its own servers, also if only a shared layer declares them.
        let span =
            if deployment.name.span.source == model.span.source { deployment.name.span } else { model.span };
        ServerRow {
            copies: deployment.nodes.len(),
            release: Some(Release { versions, ..deployment.target.release() }),
            coverage: if gaps.is_empty() { Coverage::Settings } else { Coverage::Partial },
            unknown: gaps.iter().map(|gap| gap.name().to_owned()).collect(),
            ..Self::new(&deployment.name, span, sources)
        }
    }

    /// The row of a server without a spec.
    fn existing(server: &CheckedServer, sources: &Sources) -> Self {
        // Forks such as KeyDB are not checked at all.
        if server.is_fork {
            return ServerRow {
                coverage: Coverage::None,
                ..Self::new(&server.name, server.name.span, sources)
            };
        }
        let unknown = server.unknowns.iter().map(|unknown| match &unknown.scope {
            // Only print what looks like the name of a setting. Any other text may be a secret.
            UnknownScope::Setting(name) if name.split(' ').all(is_setting_name) => name.as_str(),
            UnknownScope::Property(property) => property.name(),
            UnknownScope::AnySetting | UnknownScope::AnyLine | UnknownScope::Setting(_) => "settings",
            UnknownScope::Version => "version",
            UnknownScope::Runtime => "runtime",
        });
        // A gap is a fact that a rule lacked. If the server has unknowns, they name the cause more precisely.
        let gaps =
            server.gaps.iter().filter(|gap| server.unknowns.is_empty() || matches!(gap, Gap::Setting(_)));
        let unknown: BTreeSet<String> = unknown.chain(gaps.map(Gap::name)).map(str::to_owned).collect();
        ServerRow {
            copies: server.copies,
            release: Some(server.release),
            is_release_assumed: server.is_release_assumed,
            coverage: if unknown.is_empty() { Coverage::Settings } else { Coverage::Partial },
            unknown,
            audit: server.audit.clone(),
            ..Self::new(&server.name, server.name.span, sources)
        }
    }

    /// The rows of a chart or template whose servers could not be read: one for each place that its finding points to.
    fn unread(unit: &Path, result: &Compiled) -> impl Iterator<Item = Self> {
        // There is one finding. The rows are listed even if it was silenced.
        let finding = result.diagnostics.iter().chain(result.silenced.iter()).next();
        let spans = finding.into_iter().flat_map(Diagnostic::spans);
        spans.map(|span| ServerRow {
            coverage: Coverage::None,
            ..Self::new(&unit.to_string_lossy(), span, &result.sources)
        })
    }
}
