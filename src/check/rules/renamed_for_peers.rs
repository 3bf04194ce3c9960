//! The rule `renamed-for-peers`.

use crate::check::nodes::{describe_nodes, group_by_span};
use crate::check::rule;
use crate::diagnostic::{Diagnostic, Diagnostics, Span, listed};
use crate::model::{Assigned, Deployment, Model, Running, Servers, Setting, Topology, Watch};
use crate::servers::value::Value;

rule!("renamed-for-peers", group: Operations, level: Error, enabled: ByDefault, needs: Topology);

/// The setting in question; the sentinels' own has the same name.
const NAME: &str = "rename-command";
/// Commands that replicas send, and the one they send with credentials (`syncWithMaster` in replication.c).
const OF_REPLICAS: [&str; 3] = ["PING", "REPLCONF", "PSYNC"];
const WITH_CREDENTIALS: &str = "AUTH";
/// Commands that a failover needs, as tested on real servers.
const OF_SENTINELS: [&str; 8] =
    ["PING", "INFO", "PUBLISH", "SUBSCRIBE", "SLAVEOF", "CONFIG", "CLIENT", "EXEC"];
/// Commands that bootstrap.sh needs; in a cluster, CLUSTER too.
const OF_SCRIPTS: [&str; 2] = ["PING", "INFO"];
const OF_CLUSTERS: &str = "CLUSTER";

/// A command and its new name, which is empty if the command is disabled.
type Renamed = (String, String);

fn check(model: &Model, findings: &mut Diagnostics) {
    let has_peers = |deployment: &&Deployment| {
        deployment.has_replicas() || matches!(deployment.topology, Topology::Cluster { .. })
    };
    for deployment in model.deployments.iter().filter(has_peers) {
        let renames = |running: &Running<'_>| {
            let missed = missed(deployment, &renamed(running));
            running.place(NAME).filter(|_| missed.anything())
        };
        if deployment.invalid.contains(NAME) {
            continue;
        }
        for (place, nodes) in group_by_span(Servers::of_deployment(deployment), renames) {
            findings.extend(finding(deployment, place, &nodes));
        }
    }
}

/// The commands that a node renames, in capitals.
fn renamed(running: &Running<'_>) -> Vec<Renamed> {
    let values = match running.setting(NAME).map(|setting| &setting.value) {
        Some(Assigned::Value(value)) => std::slice::from_ref(value),
        Some(Assigned::Values(values)) => values,
        _ => return Vec::new(),
    };
    let pair = |value: &Value| match value {
        Value::Args(args) => {
            let text = |at: usize| String::from_utf8(args.get(at)?.clone()).ok();
            Some((text(0)?.to_ascii_uppercase(), text(1)?))
        }
        _ => None,
    };
    values.iter().filter_map(pair).filter(|(old, new)| !old.eq_ignore_ascii_case(new)).collect()
}

/// The renamed commands that others need.
struct Missed {
    replicas: Option<Vec<Renamed>>,
    sentinels: Option<Vec<Renamed>>,
    script: Option<Vec<Renamed>>,
}

impl Missed {
    fn anything(&self) -> bool {
        self.replicas.is_some() || self.sentinels.is_some() || self.script.is_some()
    }
}

fn missed(deployment: &Deployment, renamed: &[Renamed]) -> Missed {
    let some = |needed: &dyn Fn(&Renamed) -> bool| {
        let missed: Vec<Renamed> = renamed.iter().filter(|one| needed(one)).cloned().collect();
        (!missed.is_empty()).then_some(missed)
    };
    let log_in = deployment.replication.is_some();
    let has_replicas = deployment.has_replicas();
    let of_replicas = |(old, _): &Renamed| {
        has_replicas && (OF_REPLICAS.contains(&old.as_str()) || (log_in && old == WITH_CREDENTIALS))
    };
    let cluster = matches!(deployment.topology, Topology::Cluster { .. });
    let of_script =
        |(old, _): &Renamed| OF_SCRIPTS.contains(&old.as_str()) || (cluster && old == OF_CLUSTERS);
    let watch = match &deployment.topology {
        Topology::Sentinel { watch, .. } => Some(watch),
        _ => None,
    };
    let of_sentinels = |one: &Renamed| {
        watch.is_some_and(|watch| OF_SENTINELS.contains(&one.0.as_str()) && !knows_new_name(watch, one))
    };
    Missed { replicas: some(&of_replicas), sentinels: some(&of_sentinels), script: some(&of_script) }
}

/// Whether the sentinels know the new name of a command.
fn knows_new_name(watch: &Watch, (old, new): &Renamed) -> bool {
    let lines = watch.settings.get(NAME).into_iter().flat_map(Setting::lines);
    let mut pairs = lines.filter_map(|line| Some((line.first()?, line.get(1)?)));
    !new.is_empty()
        && pairs.any(|(command, name)| command.eq_ignore_ascii_case(old) && name.eq_ignore_ascii_case(new))
}

fn finding(deployment: &Deployment, place: Span, nodes: &[Running<'_>]) -> Option<Diagnostic> {
    let missed = missed(deployment, &renamed(nodes.first()?));
    let commands =
        |renamed: &[Renamed]| listed(&renamed.iter().map(|(old, _)| old.as_str()).collect::<Vec<_>>());
    let what = |renamed: &[Renamed]| {
        let has = |name: &str| renamed.iter().any(|(old, _)| old == name);
        if has("PING") || has(WITH_CREDENTIALS) {
            "replicas cannot connect"
        } else if has("REPLCONF") {
            "their connection breaks every second"
        } else {
            "every reconnect needs a full sync"
        }
    };
    let whose = describe_nodes(nodes);
    let (title, note) = match (&missed.replicas, &missed.sentinels, &missed.script) {
        (Some(replicas), sentinels, _) => {
            let title = format!("`{NAME}` hides {} of {whose} from its replicas", commands(replicas));
            let also =
                sentinels.as_ref().map(|list| format!("; sentinels need {} for a failover", commands(list)));
            (title, format!("{}{}", what(replicas), also.unwrap_or_default()))
        }
        (None, Some(sentinels), _) => (
            format!("`{NAME}` hides {} of {whose} from its sentinels", commands(sentinels)),
            "if the primary fails, they keep retrying the failover without success".to_owned(),
        ),
        (None, None, Some(script)) if script.iter().any(|(old, _)| old == OF_CLUSTERS) => (
            format!("`{NAME}` hides {} of {whose} from bootstrap.sh and from clients", commands(script)),
            "the script cannot form the cluster, and clients cannot find out which node has which slots"
                .to_owned(),
        ),
        (None, None, Some(script)) => (
            format!("`{NAME}` hides {} of {whose} from bootstrap.sh", commands(script)),
            "the script cannot find out the role of any node, and stops".to_owned(),
        ),
        (None, None, None) => return None,
    };
    let mut finding = Diagnostic::new(RULE, place, title)
        .help("instead of renaming commands, use `users` and give each only the commands it needs");
    let of_sentinels = missed
        .sentinels
        .iter()
        .flatten()
        .find(|(old, new)| !new.is_empty() && !OF_SCRIPTS.contains(&old.as_str()));
    if let Some((old, new)) = of_sentinels.filter(|_| missed.replicas.is_none()) {
        finding = finding.help(format!(
            "or give the sentinels the new name: `{NAME} = [\"{old} {new}\"]` in the `sentinel` table"
        ));
    }
    Some(finding.note(note).of(&deployment.name))
}

#[cfg(test)]
mod tests {
    use crate::testing::{diagnose, rule_names};

    fn with(renames: &str) -> Vec<&'static str> {
        rule_names(&super::RULE.failing().spec.replace("\"CONFIG admin-config\"", renames))
    }

    #[test]
    fn what_peers_send_keeps_its_name() {
        for command in [
            "PING",
            "INFO",
            "publish",
            "SUBSCRIBE",
            "SlaveOf",
            "CONFIG",
            "CLIENT",
            "EXEC",
            "REPLCONF",
            "AUTH",
        ] {
            assert_eq!(with(&format!("\"{command} x\"")), ["renamed-for-peers"], "{command}");
            assert_eq!(with(&format!("\"{command} \\\"\\\"\"")), ["renamed-for-peers"], "{command}");
        }
        for command in ["REPLICAOF", "MULTI", "FLUSHALL", "KEYS", "SCRIPT", "SYNC"] {
            assert_eq!(with(&format!("\"{command} x\"")), [""; 0], "{command}");
        }
    }

    #[test]
    fn sentinels_can_use_a_new_name_and_replicas_cannot() {
        let spec = &super::RULE.passing().spec;
        assert_eq!(rule_names(&spec.replacen("admin-config", "other", 1)), ["renamed-for-peers"]);
        assert_eq!(rule_names(&spec.replace("CONFIG", "REPLCONF")), ["renamed-for-peers"]);
    }

    #[test]
    fn one_finding_names_all() {
        let spec = super::RULE
            .failing()
            .spec
            .replace("admin-config\"", "admin-config\", \"SLAVEOF x\", \"PSYNC y\"");
        let findings = diagnose(&spec);
        assert_eq!(findings.len(), 1);
        assert!(
            findings[0].title.contains("hides `PSYNC` of `sessions` from its replicas"),
            "{}",
            findings[0].title
        );
        assert!(
            findings[0].notes[0].contains("sentinels need `CONFIG` and `SLAVEOF`"),
            "{:?}",
            findings[0].notes
        );
    }

    #[test]
    fn bootstrap_needs_some_as_well() {
        let cluster = |renames: &str| {
            diagnose(&format!(
                "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n[redis.s]\nversion = \"7.2\"\n\
                     topology = \"cluster\"\nhosts = [\"a\"]\nshards = 3\nsurvives = \"nothing\"\n\
                     config.rename-command = [{renames}]\n"
            ))
        };
        let found = cluster("\"CLUSTER \\\"\\\"\", \"FLUSHALL x\"");
        assert_eq!(found.len(), 1, "{found:?}");
        assert_eq!(
            found[0].title,
            "`rename-command` hides `CLUSTER` of `s` from bootstrap.sh and from clients"
        );
        assert_eq!(cluster("\"INFO x\"").len(), 1);
        assert_eq!(cluster("\"REPLCONF x\"").len(), 0, "there are no replicas");
        let replicated = |renames: &str| {
            rule_names(&format!(
                "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\nb = {{ address = \"127.0.0.2\" }}\n\
                 [redis.s]\nversion = \"7.2\"\ntopology = \"replicated\"\ninitial-primary = \"a\"\nreplicas = [\"b\"]\n\
                 config.rename-command = [{renames}]\n"
            ))
        };
        assert_eq!(replicated("\"INFO x\""), ["renamed-for-peers"]);
        assert_eq!(replicated("\"CLUSTER x\""), [""; 0]);
    }
}
