//! Detects a `rename-command` that hides a command from replicas, sentinels or the rendered scripts.

use cachewright_diagnostic::{Diagnostic, Diagnostics, Span, quoted_list};
use cachewright_model::peers::{Link, LinkKind};
use cachewright_model::{Deployment, EffectiveConfig, Model, Monitor, Setting, SettingValue, Topology};
use cachewright_servers::value::Value;

use crate::access::is_non_empty;
use crate::nodes::{describe_nodes, group_by_span};
use crate::rule;

rule!("renamed-for-peers", group: Operations, level: Error, enabled: ByDefault, checks: [check_links => Links, check_deployments => Rendered & Roles]);

/// Sentinel's per-primary directive has the same name.
const SETTING: &str = "rename-command";
/// Commands of the replication handshake (`syncWithMaster` in replication.c). With credentials, it also uses `AUTH`.
const REPLICA_COMMANDS: [&str; 3] = ["PING", "REPLCONF", "PSYNC"];
const AUTH_COMMAND: &str = "AUTH";
/// Commands that a failover needs, as tested on real servers.
const SENTINEL_COMMANDS: [&str; 8] =
    ["PING", "INFO", "PUBLISH", "SUBSCRIBE", "SLAVEOF", "CONFIG", "CLIENT", "EXEC"];
/// Commands that a cluster's bootstrap.sh needs besides CLUSTER. start.sh also sends INFO to the other nodes of a set.
const SCRIPT_COMMANDS: [&str; 2] = ["PING", "INFO"];
const CLUSTER_COMMAND: &str = "CLUSTER";

/// A command and its new name, which is empty if the command is disabled.
type CommandRename = (String, String);

fn check_links(model: &Model, diagnostics: &mut Diagnostics) {
    diagnostics.extend(model.peers.links().filter_map(|link| check_link(&link)));
}

fn check_deployments(model: &Model, diagnostics: &mut Diagnostics) {
    let has_peers = |deployment: &&Deployment| deployment.has_replicas() || deployment.in_cluster();
    for deployment in model.servers().filter(has_peers) {
        let renames = |server: &EffectiveConfig<'_>| {
            let hidden = hidden_commands(deployment, &renamed(server));
            if hidden.affects_any_peer() { server.span(SETTING) } else { None }
        };
        if deployment.invalid_settings.contains(SETTING) {
            continue;
        }
        for (span, nodes) in group_by_span(deployment, renames) {
            diagnostics.extend(diagnostic(deployment, span, &nodes));
        }
    }
}

/// A node's renames, with the original names in upper case.
fn renamed(server: &EffectiveConfig<'_>) -> Vec<CommandRename> {
    let values = match server.setting(SETTING).map(|setting| &setting.value) {
        Some(SettingValue::Value(value)) => std::slice::from_ref(value),
        Some(SettingValue::Values(values)) => values,
        _ => return Vec::new(),
    };
    let pair = |value: &Value| match value {
        Value::Args(args) => {
            let text = |index: usize| String::from_utf8(args.get(index)?.clone()).ok();
            Some((text(0)?.to_ascii_uppercase(), text(1)?))
        }
        _ => None,
    };
    values.iter().filter_map(pair).filter(|(old, new)| !old.eq_ignore_ascii_case(new)).collect()
}

/// The renamed commands that each kind of peer needs; `None` if there are none.
struct HiddenCommands {
    replicas: Option<Vec<CommandRename>>,
    sentinels: Option<Vec<CommandRename>>,
    scripts: Option<Vec<CommandRename>>,
}

impl HiddenCommands {
    fn affects_any_peer(&self) -> bool {
        self.replicas.is_some() || self.sentinels.is_some() || self.scripts.is_some()
    }
}

fn hidden_commands(deployment: &Deployment, renamed: &[CommandRename]) -> HiddenCommands {
    let select = |needed: &dyn Fn(&CommandRename) -> bool| {
        let hidden: Vec<CommandRename> = renamed.iter().filter(|rename| needed(rename)).cloned().collect();
        (!hidden.is_empty()).then_some(hidden)
    };
    let logs_in = deployment.configs().any(|server| server.setting("masterauth").is_some_and(is_non_empty));
    let has_replicas = deployment.has_replicas();
    let needed_by_replicas = |(old, _): &CommandRename| has_replicas && is_needed_by_replicas(old, logs_in);
    let cluster = deployment.in_cluster();
    let needed_by_script = |(old, _): &CommandRename| {
        SCRIPT_COMMANDS.contains(&old.as_str()) || (cluster && old == CLUSTER_COMMAND)
    };
    let monitor = match &deployment.topology {
        Topology::Sentinel { monitor, .. } => Some(monitor),
        _ => None,
    };
    let needed_by_sentinels = |rename: &CommandRename| {
        monitor.is_some_and(|monitor| {
            SENTINEL_COMMANDS.contains(&rename.0.as_str()) && !knows_new_name(monitor, rename)
        })
    };
    HiddenCommands {
        replicas: select(&needed_by_replicas),
        sentinels: select(&needed_by_sentinels),
        scripts: select(&needed_by_script),
    }
}

fn is_needed_by_replicas(command: &str, logs_in: bool) -> bool {
    REPLICA_COMMANDS.contains(&command) || (logs_in && command == AUTH_COMMAND)
}

/// Whether the sentinels know the new name of a command.
fn knows_new_name(monitor: &Monitor, (old, new): &CommandRename) -> bool {
    let lines = monitor.settings.get(SETTING).into_iter().flat_map(Setting::lines);
    let mut pairs = lines.filter_map(|line| Some((line.first()?, line.get(1)?)));
    !new.is_empty()
        && pairs.any(|(command, name)| command.eq_ignore_ascii_case(old) && name.eq_ignore_ascii_case(new))
}

fn diagnostic(deployment: &Deployment, span: Span, nodes: &[EffectiveConfig<'_>]) -> Option<Diagnostic> {
    let hidden = hidden_commands(deployment, &renamed(nodes.first()?));
    let commands = |renamed: &[CommandRename]| {
        quoted_list(&renamed.iter().map(|(old, _)| old.as_str()).collect::<Vec<_>>())
    };
    let consequence = |renamed: &[CommandRename]| {
        let has = |name: &str| renamed.iter().any(|(old, _)| old == name);
        if has("PING") || has(AUTH_COMMAND) {
            "replicas cannot connect"
        } else if has("REPLCONF") {
            "their connection breaks every second"
        } else {
            "every reconnect needs a full sync"
        }
    };
    let subject = describe_nodes(nodes);
    let (title, note) = match (&hidden.replicas, &hidden.sentinels, &hidden.scripts) {
        (Some(replicas), sentinels, _) => {
            let title = format!("`{SETTING}` hides {} of {subject} from its replicas", commands(replicas));
            let also =
                sentinels.as_ref().map(|list| format!("; sentinels need {} for a failover", commands(list)));
            (title, format!("{}{}", consequence(replicas), also.unwrap_or_default()))
        }
        (None, Some(sentinels), _) => (
            format!("`{SETTING}` hides {} of {subject} from its sentinels", commands(sentinels)),
            "if the primary fails, they keep retrying the failover without success".to_owned(),
        ),
        (None, None, Some(script)) if script.iter().any(|(old, _)| old == CLUSTER_COMMAND) => (
            format!("`{SETTING}` hides {} of {subject} from bootstrap.sh and from clients", commands(script)),
            "the script cannot form the cluster, and clients cannot find out which node has which slots"
                .to_owned(),
        ),
        (None, None, Some(script)) if deployment.in_cluster() => (
            format!("`{SETTING}` hides {} of {subject} from bootstrap.sh", commands(script)),
            "the script cannot find out the role of any node, and stops".to_owned(),
        ),
        (None, None, Some(script)) => (
            format!("`{SETTING}` hides {} of {subject} from start.sh", commands(script)),
            "the script cannot find out whether the replicas have keys, and refuses to start a primary without data"
                .to_owned(),
        ),
        (None, None, None) => return None,
    };
    let mut diagnostic = Diagnostic::new(RULE, span, title)
        .help("instead of renaming commands, use `users` and give each only the commands it needs");
    let needed_by_sentinels = hidden
        .sentinels
        .iter()
        .flatten()
        .find(|(old, new)| !new.is_empty() && !SCRIPT_COMMANDS.contains(&old.as_str()));
    // Only sentinels can learn a new name, so that is no fix if replicas or our scripts need the command too.
    if hidden.replicas.is_none()
        && let Some((old, new)) = needed_by_sentinels
    {
        diagnostic = diagnostic.help(format!(
            "or give the sentinels the new name: `{SETTING} = [\"{old} {new}\"]` in the `sentinel` table"
        ));
    }
    Some(diagnostic.note(note).owned_by(&deployment.name))
}

/// The same for a connection between two existing servers.
fn check_link(link: &Link<'_>) -> Option<Diagnostic> {
    let is_hidden = |rename: &CommandRename| match link.kind {
        LinkKind::Replication | LinkKind::FutureReplication => {
            is_needed_by_replicas(&rename.0, link.credentials().is_some_and(|login| login.password.is_some()))
        }
        LinkKind::Monitoring(monitor) => {
            SENTINEL_COMMANDS.contains(&rename.0.as_str())
                && !knows_new_name(monitor, rename)
                && !link.client.is_unknown(SETTING)
        }
        LinkKind::Voting { .. } => false,
    };
    let (command, new_name) = renamed(&link.server.config()).into_iter().find(is_hidden)?;
    let span = rename_span(&link.server.config(), &command).or(link.server.config().span(SETTING))?;
    let title = format!(
        "`{SETTING}` hides `{command}` of `{}` from `{}`",
        link.server.name.value, link.client.name.value
    );
    let mut diagnostic =
        Diagnostic::new(RULE, span, title).help("deny the command to applications with ACL rules instead");
    let LinkKind::Monitoring(monitor) = link.kind else {
        return Some(diagnostic.note("replicas need it to sync"));
    };
    if !new_name.is_empty() {
        // The new name is often meant to be secret.
        diagnostic = diagnostic.help(format!(
            "or give every sentinel the new name: `sentinel {SETTING} {} {command} NEW-NAME`",
            monitor.master_name
        ));
    }
    Some(diagnostic.note("if the primary fails, sentinels keep retrying the failover without success"))
}

/// The line that renames a command, if there are several `rename-command` lines.
fn rename_span(server: &EffectiveConfig<'_>, command: &str) -> Option<Span> {
    let setting = server.setting(SETTING).filter(|setting| setting.line_spans.len() > 1)?;
    let SettingValue::Values(lines) = &setting.value else { return None };
    let renames = |line: &Value| match line {
        Value::Args(args) => args.first().is_some_and(|old| old.eq_ignore_ascii_case(command.as_bytes())),
        _ => false,
    };
    setting.line_spans.get(lines.iter().position(renames)?).copied()
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::{diagnose, rule_names};

    fn check_renames(renames: &str) -> Vec<&'static str> {
        rule_names(&Example::failing(super::RULE).spec.replace("\"CONFIG admin-config\"", renames))
    }

    #[test]
    fn commands_that_peers_send_must_keep_their_names() {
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
            assert_eq!(check_renames(&format!("\"{command} x\"")), ["renamed-for-peers"], "{command}");
            assert_eq!(check_renames(&format!("\"{command} \\\"\\\"\"")), ["renamed-for-peers"], "{command}");
        }
        for command in ["REPLICAOF", "MULTI", "FLUSHALL", "KEYS", "SCRIPT", "SYNC"] {
            assert_eq!(check_renames(&format!("\"{command} x\"")), [""; 0], "{command}");
        }
    }

    #[test]
    fn sentinels_can_use_a_new_name_and_replicas_cannot() {
        let spec = &Example::passing(super::RULE).spec;
        assert_eq!(rule_names(&spec.replacen("admin-config", "other", 1)), ["renamed-for-peers"]);
        assert_eq!(rule_names(&spec.replace("CONFIG", "REPLCONF")), ["renamed-for-peers"]);
    }

    #[test]
    fn one_diagnostic_names_all_hidden_commands() {
        let spec = Example::failing(super::RULE)
            .spec
            .replace("admin-config\"", "admin-config\", \"SLAVEOF x\", \"PSYNC y\"");
        let diagnostics = diagnose(&spec);
        assert_eq!(diagnostics.len(), 1);
        assert!(
            diagnostics[0].title.contains("hides `PSYNC` of `sessions` from its replicas"),
            "{}",
            diagnostics[0].title
        );
        assert!(
            diagnostics[0].notes[0].contains("sentinels need `CONFIG` and `SLAVEOF`"),
            "{:?}",
            diagnostics[0].notes
        );
    }

    #[test]
    fn commands_of_the_scripts_must_keep_their_names() {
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
