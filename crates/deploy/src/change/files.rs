//! Uses copies of the hosts' files to find out where a difference comes from. The rendered file is the one that is
//! deployed; the working file is the copy that `start.sh` makes of it, which the server reads and may rewrite. Either
//! the rendered file is old (not rolled out), the working file is old (a restart is due), or only the running server
//! differs (lost at the next restart).

use std::collections::BTreeMap;

use cachewright_lint::conf::{ServerMode, validate_conf};
use cachewright_live::{NodeState, ServerState};
use cachewright_model::spec::SecretRef;
use cachewright_model::{
    AnyNode, ConfigRow, Deployment, ExpectedValue, Model, Node, RuntimeFactor, readable_config,
};
use cachewright_render::{conf_file_name, sha256_hex, text_setting};
use cachewright_servers::catalog::{Target, VersionRange};
use cachewright_servers::text::conf::ConfDoc;
use cachewright_servers::value::{Defaults, Value, parse_config_get};

use super::NodeReport;
use super::secrets::SecretCache;
use super::types::{Action, Change, ChangeClass, ComparedValue, DriftSource, Subject};

/// Reads copies of the hosts' files, by the name of the host in the spec and the path on it.
pub type HostFileReader<'a> = &'a dyn Fn(&str, &str) -> Option<Vec<u8>>;

/// The start of the first line of a working file, followed by the SHA-256 of the rendered file.
const CHECKSUM_PREFIX: &str = "# Working file, made by start.sh of the SHA-256 ";

/// Adds to each difference of a server's settings where it comes from, and reports differences that are only in its
/// files.
pub(super) fn add_drift_sources(
    model: &Model,
    states: &[(AnyNode<'_>, NodeState)],
    reports: &mut [NodeReport<'_>],
    copies: HostFileReader<'_>,
    secrets: &SecretCache<'_>,
) {
    for ((node, state), report) in states.iter().zip(reports) {
        let (AnyNode::Server(deployment, node), NodeState::Server(reported)) = (node, state) else {
            continue;
        };
        let Ok(differences) = &mut report.outcome else { continue };
        let host = &model.host(node.host).name.value;
        let Some(paths) = ConfPaths::new(deployment, node) else { continue };
        let files = HostFiles::read(deployment, reported, |path| copies(host, path), &paths);
        // The spec has settings for another engine.
        if reported.identity.engine != deployment.target.engine {
            continue;
        }
        let missing = [(&files.rendered, &paths.rendered), (&files.working, &paths.working)];
        let missing = missing.into_iter().filter(|(file, _)| file.is_none()).map(|(_, path)| path.as_str());
        let missing: Vec<&str> = missing.collect();
        if !missing.is_empty() {
            let reason = format!("no copy of {host}{}", missing.join(&format!(", nor of {host}")));
            differences.push(Change::unreadable(Subject::Files, reason));
        }
        // The working file cannot be interpreted without the rendered one.
        if files.rendered.is_none() {
            continue;
        }
        let server = FileComparison { deployment, node, reported, files, secrets };
        server.compare(differences);
    }
}

/// Where the files of a server are on its host.
struct ConfPaths {
    rendered: String,
    working: String,
}

impl ConfPaths {
    fn new(deployment: &Deployment, node: &Node) -> Option<Self> {
        let file = conf_file_name(deployment.target.engine);
        let dir = text_setting(deployment, node, "dir")?;
        Some(ConfPaths {
            rendered: format!("{}/{}/{file}", deployment.service.install_dir, node.id),
            working: format!("{}/{file}", dir.trim_end_matches('/')),
        })
    }
}

struct HostFiles {
    rendered: Option<ConfValues>,
    working: Option<ConfValues>,
    /// Whether the working file was made from this rendered file, or `None` if unknown.
    working_is_current: Option<bool>,
}

/// The values in a file, by directive.
struct ConfValues(BTreeMap<&'static str, Value>);

impl HostFiles {
    fn read(
        deployment: &Deployment,
        reported: &ServerState,
        read_copy: impl Fn(&str) -> Option<Vec<u8>>,
        paths: &ConfPaths,
    ) -> Self {
        let target =
            Target { versions: VersionRange::exactly(reported.identity.version), ..deployment.target };
        let load = |bytes: &[u8]| {
            ConfValues(validate_conf(&ConfDoc::parse(bytes), &target, ServerMode::Server).settings.values)
        };
        let (rendered, working) = (read_copy(&paths.rendered), read_copy(&paths.working));
        let current = match (&rendered, &working) {
            (Some(rendered), Some(working)) => is_current(rendered, working),
            _ => None,
        };
        HostFiles {
            rendered: rendered.as_deref().map(load),
            working: working.as_deref().map(load),
            working_is_current: current,
        }
    }
}

/// Whether `start.sh` made the working file from this rendered file. If the server has rewritten a file with secrets,
/// this is unknown.
fn is_current(rendered: &[u8], working: &[u8]) -> Option<bool> {
    let end = working.iter().position(|byte| *byte == b'\n')?;
    let (first, rest) = (std::str::from_utf8(&working[..end]).ok()?, &working[end + 1..]);
    let checksum = first.strip_prefix(CHECKSUM_PREFIX)?.trim_end();
    if checksum == sha256_hex(rendered) || rest.starts_with(rendered) {
        return Some(true);
    }
    let adds_secrets = working.windows(SECRETS_COMMENT.len()).any(|text| text == SECRETS_COMMENT);
    (!adds_secrets).then_some(false)
}

/// The comment above the secrets that `start.sh` adds. Servers keep it when they rewrite the file.
const SECRETS_COMMENT: &[u8] = b"# Secrets, added by start.sh";

struct FileComparison<'s> {
    deployment: &'s Deployment,
    node: &'s Node,
    reported: &'s ServerState,
    files: HostFiles,
    secrets: &'s SecretCache<'s>,
}

impl FileComparison<'_> {
    fn compare(&self, differences: &mut Vec<Change>) {
        let Ok(printed) = &self.reported.settings else { return };
        for row in readable_config(self.deployment, self.node, self.reported.identity.version) {
            if matches!(row.expected, ExpectedValue::RuntimeDependent(RuntimeFactor::Role, _)) {
                continue;
            }
            let live = row.facts.names().find_map(|name| printed.get(name));
            let Some(live) = live else { continue };
            let existing = differences
                .iter_mut()
                .find(|change| change.subject == Subject::Setting(row.facts.name.to_owned()));
            let Some((source, in_file)) = self.drift_source(&row, live) else { continue };
            match existing {
                Some(difference) => difference.drift_source = Some(source),
                None => differences.extend(file_only_change(&row, source, in_file)),
            }
        }
        // CONFIG REWRITE would also save the settings that differ.
        let others_differ = differences.iter().any(|change| {
            matches!(change.subject, Subject::Setting(_))
                && matches!(change.class, ChangeClass::Changed | ChangeClass::NotInSpec)
        });
        let rewrite = Some(Action::command(["CONFIG", "REWRITE"]));
        for difference in differences.iter_mut().filter(|change| others_differ && change.action == rewrite) {
            let advice = "run CONFIG REWRITE once the server's other settings match the spec";
            difference.action = Some(Action::Manual(advice.to_owned()));
        }
    }

    /// The first of rendered file, working file and server that differs from the spec, and the value in the file.
    fn drift_source(&self, row: &ConfigRow<'_>, live: &[u8]) -> Option<(DriftSource, ComparedValue)> {
        if row.directive.secret {
            return self.secret_drift_source(row, live);
        }
        let (ExpectedValue::Value(wanted) | ExpectedValue::RuntimeDependent(_, Some(wanted))) = &row.expected
        else {
            return None;
        };
        let to_text = |value: &Value| ComparedValue::Text(value.to_string());
        let wanted = self.canonical(row, wanted);
        let rendered = self.files.rendered.as_ref().map(|file| self.value_in(row, file));
        if let Some(rendered) = rendered.flatten().filter(|rendered| *rendered != wanted) {
            return Some((DriftSource::NotRolledOut, to_text(&rendered)));
        }
        let working = self.value_in(row, self.files.working.as_ref()?)?;
        if working != wanted {
            let source = match self.files.working_is_current {
                Some(true) => DriftSource::Rewritten,
                Some(false) => DriftSource::Pending,
                None => DriftSource::PendingOrRewritten,
            };
            return Some((source, to_text(&working)));
        }
        let (engine, version) = (self.reported.identity.engine, self.reported.identity.version);
        let live = parse_config_get(row.directive, engine, version, live)?;
        (live != working).then(|| (DriftSource::RunningOnly, to_text(&working)))
    }

    /// Like [`Self::drift_source`], for a secret. Secrets are only in the working file, not in the rendered one.
    fn secret_drift_source(&self, row: &ConfigRow<'_>, live: &[u8]) -> Option<(DriftSource, ComparedValue)> {
        let working = self.files.working.as_ref()?;
        let in_file = match working.0.get(row.facts.name) {
            Some(Value::Text(text)) => text.as_slice(),
            Some(_) => return None,
            None => &[],
        };
        let file_value = if in_file.is_empty() { ComparedValue::Absent } else { ComparedValue::Secret };
        let wanted = match &row.expected {
            ExpectedValue::Secret(reference) => self.secret(reference)?,
            _ => Vec::new(),
        };
        if in_file != wanted {
            return Some((DriftSource::PendingOrRewritten, file_value));
        }
        (in_file != live).then_some((DriftSource::RunningOnly, file_value))
    }

    fn secret(&self, reference: &SecretRef) -> Option<Vec<u8>> {
        self.secrets.get(reference).map(|secret| secret.0)
    }

    /// The value after a start with this file: the one in the file, or the default.
    fn value_in(&self, row: &ConfigRow<'_>, file: &ConfValues) -> Option<Value> {
        if let Some(value) = file.0.get(row.facts.name) {
            return Some(self.canonical(row, value));
        }
        let identity = &self.reported.identity;
        let defaults =
            Defaults::for_versions(self.deployment.target, VersionRange::exactly(identity.version));
        Some(self.canonical(row, defaults.get(row.directive)?))
    }

    /// A value as a running server reports it: with defaults for classes that the file does not name, and with one
    /// database in a cluster.
    fn canonical(&self, row: &ConfigRow<'_>, value: &Value) -> Value {
        let identity = &self.reported.identity;
        let target = Target { versions: VersionRange::exactly(identity.version), ..self.deployment.target };
        let in_cluster = matches!(self.deployment.topology, cachewright_model::Topology::Cluster { .. });
        let value = cachewright_servers::value::runtime_value(row.directive.name, value, in_cluster, &target);
        let printed = value.to_config_get(row.directive, identity.version);
        parse_config_get(row.directive, identity.engine, identity.version, &printed).unwrap_or(value)
    }
}

/// A difference that is only in the files: the running server matches the spec.
fn file_only_change(row: &ConfigRow<'_>, source: DriftSource, in_file: ComparedValue) -> Option<Change> {
    let subject = Subject::Setting(row.facts.name.to_owned());
    let wanted = match &row.expected {
        _ if row.directive.secret => ComparedValue::Secret,
        ExpectedValue::Value(value) | ExpectedValue::RuntimeDependent(_, Some(value)) => {
            ComparedValue::Text(value.to_string())
        }
        ExpectedValue::Secret(_) => ComparedValue::Secret,
        ExpectedValue::RuntimeDependent(_, None) => return None,
    };
    let action = match source {
        DriftSource::NotRolledOut => Action::Manual("roll out the rendered files".to_owned()),
        DriftSource::Pending => {
            Action::Manual("nothing to do: the next start creates a new working file".to_owned())
        }
        DriftSource::Rewritten | DriftSource::RunningOnly | DriftSource::PendingOrRewritten => {
            Action::command(["CONFIG", "REWRITE"])
        }
    };
    // The next start fixes this, so it is not drift.
    let class = if source == DriftSource::Pending { ChangeClass::Expected } else { ChangeClass::AtRestart };
    let span = row.setting.and_then(|setting| setting.value_span.or_else(|| setting.origin.span()));
    let mut difference = Change::new(subject, class, wanted, in_file).action(action).with_span(span);
    difference.drift_source = Some(source);
    Some(difference)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markers_match_the_start_script() {
        let script = include_str!("../../../../templates/start.sh");
        assert!(script.contains(&format!("\"{CHECKSUM_PREFIX}$sum\"")));
        assert!(script.contains(&format!("{}\\n", String::from_utf8_lossy(SECRETS_COMMENT))));
    }
}
