//! Detects a `rename-command` that hides a command from replicas, sentinels or the rendered scripts.
//!
//! A [`Link`] is a connection that one server or sentinel (its `client`) opens to another (its `server`). The rule goes
//! through all links, and collects for each server which renamed commands are needed, and by what. It then reports the
//! most serious effect. The scripts are start.sh and bootstrap.sh, which cachewright renders for a spec.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_diagnostic::{Diagnostic, Fact, Level, Span, quoted_list};
use cachewright_model::failover::{ObstacleKind, ObstacleRule, PeerTask};
use cachewright_model::links::{Link, LinkEnd, LinkKind};
use cachewright_model::{Monitor, ServerConfig};
use cachewright_servers::names::RENAME_COMMAND;
use cachewright_servers::value::Value;

use crate::nodes::is_set_anywhere;
use crate::{Context, checks, rule};

rule!("required-command-renamed", group: Operations, level: Error, enabled: ByDefault, needs: Links);
checks!(Fleet(check));
inventory::submit!(ObstacleRule { rule: RULE, covers: |kind| matches!(kind, ObstacleKind::RenamedCommand) });

/// Sentinel's per-primary directive has the same name.
const SETTING: &str = RENAME_COMMAND;
/// A replica with credentials also sends this.
const AUTH_COMMAND: &str = "AUTH";
/// Commands that a cluster's bootstrap.sh needs besides CLUSTER. start.sh also sends INFO to the other nodes of a set.
const SCRIPT_COMMANDS: [&str; 2] = ["PING", "INFO"];
const CLUSTER_COMMAND: &str = "CLUSTER";

/// One `rename-command` line.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct CommandRename {
    /// The original name, in upper case.
    old: String,
    /// Empty if the command is disabled.
    new: String,
}

/// The renamed commands of one server that others need.
struct HiddenCommands<'m> {
    server: LinkEnd<'m>,
    from_replicas: BTreeSet<CommandRename>,
    /// Whether the server only probably has replicas, because the files of a cluster show no roles. The finding is then
    /// a warning.
    are_replicas_assumed: bool,
    from_sentinels: BTreeSet<CommandRename>,
    /// The sentinels' name for its primary.
    master_name: &'m str,
    from_scripts: BTreeSet<CommandRename>,
}

/// Renamed commands, who needs them, and what happens without them.
struct Breakage<'h> {
    renames: &'h BTreeSet<CommandRename>,
    /// Completes "hides … from".
    clients: &'static str,
    note: String,
}

fn check(cx: &Context<'_>) {
    if !is_set_anywhere(cx.fleet, SETTING) {
        return;
    }
    let has_scripts = cx.fleet.knowledge.known.has(Fact::Rendered);
    // The key is where the server or its deployment is declared, and where `rename-command` is set. The nodes of a
    // deployment mostly share one setting, which gets one finding.
    let mut by_setting: BTreeMap<(Span, Span), HiddenCommands<'_>> = BTreeMap::new();
    for link in &cx.fleet.links() {
        // Peers only send commands to the link's server, but the scripts send them to both ends.
        for (end, is_server) in [(link.server, true), (link.client, false)] {
            let Some(span) = end.config.span(SETTING) else { continue };
            if end.is_sentinel() || end.is_unknown(SETTING) {
                continue;
            }
            let hidden =
                by_setting.entry((end.declaration().span, span)).or_insert_with(|| HiddenCommands::new(end));
            for rename in renamed(end.config) {
                if is_server {
                    hidden.add_for_client(link, &rename);
                }
                // The scripts ask every node, whatever its role.
                let is_cluster_command = rename.old == CLUSTER_COMMAND && end.set.in_cluster();
                if has_scripts && (SCRIPT_COMMANDS.contains(&rename.old.as_str()) || is_cluster_command) {
                    hidden.from_scripts.insert(rename);
                }
            }
        }
    }
    cx.report_all(by_setting.values().filter_map(|hidden| hidden.diagnostic(cx)));
}

impl<'m> HiddenCommands<'m> {
    fn new(server: LinkEnd<'m>) -> Self {
        HiddenCommands {
            server,
            from_replicas: BTreeSet::new(),
            are_replicas_assumed: false,
            from_sentinels: BTreeSet::new(),
            master_name: "",
            from_scripts: BTreeSet::new(),
        }
    }

    /// Adds a rename if the client of a link to this server needs the command.
    fn add_for_client(&mut self, link: &Link<'m>, rename: &CommandRename) {
        let command = rename.old.as_str();
        if link.kind.is_replication() {
            let logs_in = || link.credentials().is_some_and(|login| login.password.is_some());
            if PeerTask::Replicate.sends(command) || (command == AUTH_COMMAND && logs_in()) {
                self.from_replicas.insert(rename.clone());
                self.are_replicas_assumed = matches!(link.kind, LinkKind::LikelyReplication);
            }
        } else if let LinkKind::Monitoring(monitor) = link.kind
            && PeerTask::OF_SENTINELS.iter().any(|task| task.sends(command))
            && !knows_new_name(monitor, rename)
            && !link.client.is_unknown(SETTING)
        {
            self.from_sentinels.insert(rename.clone());
            self.master_name = &monitor.master_name;
        }
    }

    /// The most serious effect. Replicas matter more than sentinels, and sentinels more than the scripts.
    fn worst(&self) -> Breakage<'_> {
        if !self.from_replicas.is_empty() {
            let consequence =
                if includes(&self.from_replicas, "PING") || includes(&self.from_replicas, AUTH_COMMAND) {
                    "replicas cannot connect"
                } else if includes(&self.from_replicas, "REPLCONF") {
                    "their connection breaks every second"
                } else {
                    "every reconnect needs a full sync"
                };
            let note = if self.from_sentinels.is_empty() {
                consequence.to_owned()
            } else {
                format!("{consequence}; sentinels need {} for a failover", commands(&self.from_sentinels))
            };
            return Breakage { renames: &self.from_replicas, clients: "its replicas", note };
        }
        if !self.from_sentinels.is_empty() {
            let note = "if the primary fails, they keep retrying the failover without success";
            return Breakage {
                renames: &self.from_sentinels,
                clients: "its sentinels",
                note: note.to_owned(),
            };
        }
        let (script, note) = if includes(&self.from_scripts, CLUSTER_COMMAND) {
            (
                "bootstrap.sh and from clients",
                "the script cannot form the cluster, and clients cannot find out which node has which slots",
            )
        } else if self.server.set.in_cluster() {
            ("bootstrap.sh", "the script cannot find out the role of any node, and stops")
        } else {
            (
                "start.sh",
                "the script cannot find out whether the replicas have keys, and refuses to start a primary without data",
            )
        };
        Breakage { renames: &self.from_scripts, clients: script, note: note.to_owned() }
    }

    /// `None` if nothing needs any of the renamed commands.
    fn diagnostic(&self, cx: &Context<'_>) -> Option<Diagnostic> {
        let Breakage { renames, clients, note } = self.worst();
        let first = &renames.first()?.old;
        let config = self.server.config;
        let name = &self.server.declaration().value;
        let span = rename_span(config, first).or(config.span(SETTING))?;
        let title = format!("`{SETTING}` hides {} of `{name}` from {clients}", commands(renames));
        let mut diagnostic = cx
            .finding(span, title)
            .help_for_files("deny the command to applications with ACL rules instead")
            .help_for_spec(
                "instead of renaming commands, use `users` and give each only the commands it needs",
            );
        // Only sentinels can learn a new name, so that is no fix if replicas or our scripts need the command too.
        let learnable = self
            .from_sentinels
            .iter()
            .find(|rename| !rename.new.is_empty() && !self.from_scripts.contains(*rename));
        if self.from_replicas.is_empty()
            && let Some(CommandRename { old, new }) = learnable
        {
            diagnostic = diagnostic
                // In a server's own file, the new name is often meant to be secret.
                .help_for_files(format!(
                    "or give every sentinel the new name: `sentinel {SETTING} {} {old} NEW-NAME`",
                    self.master_name
                ))
                .help_for_spec(format!(
                    "or give the sentinels the new name: `{SETTING} = [\"{old} {new}\"]` in the `sentinel` table"
                ));
        }
        if self.are_replicas_assumed {
            diagnostic.level = Level::Warning;
        }
        Some(Diagnostic { owner: self.server.owner(), ..diagnostic.note(note) })
    }
}

fn includes(renames: &BTreeSet<CommandRename>, command: &str) -> bool {
    renames.iter().any(|rename| rename.old == command)
}

fn commands(renames: &BTreeSet<CommandRename>) -> String {
    quoted_list(&renames.iter().map(|rename| rename.old.as_str()).collect::<Vec<_>>())
}

/// A node's renames, with the original names in upper case.
fn renamed(server: &ServerConfig) -> Vec<CommandRename> {
    let values = server.setting(SETTING).map_or_default(|setting| setting.value.lines());
    values
        .iter()
        .filter_map(parse_rename)
        .filter(|rename| !rename.old.eq_ignore_ascii_case(&rename.new))
        .collect()
}

fn parse_rename(line: &Value) -> Option<CommandRename> {
    let Value::Args(args) = line else { return None };
    let old = str::from_utf8(args.first()?).ok()?.to_ascii_uppercase();
    let new = str::from_utf8(args.get(1)?).ok()?.to_owned();
    Some(CommandRename { old, new })
}

/// Whether the sentinels know the new name of a command.
fn knows_new_name(monitor: &Monitor, CommandRename { old, new }: &CommandRename) -> bool {
    let lines = monitor.settings.get(SETTING).into_iter().flat_map(|setting| setting.value.lines());
    !new.is_empty()
        && lines
            .filter_map(parse_rename)
            .any(|known| known.old == *old && known.new.eq_ignore_ascii_case(new))
}

/// The line that renames a command, if there are several `rename-command` lines.
fn rename_span(server: &ServerConfig, command: &str) -> Option<Span> {
    let setting = server.setting(SETTING).filter(|setting| setting.line_spans.len() > 1)?;
    let index = setting.value.lines().iter().position(|line| match line {
        Value::Args(args) => args.first().is_some_and(|old| old.eq_ignore_ascii_case(command.as_bytes())),
        _ => false,
    })?;
    setting.line_spans.get(index).copied()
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
            assert_eq!(check_renames(&format!("\"{command} x\"")), ["required-command-renamed"], "{command}");
            assert_eq!(
                check_renames(&format!("\"{command} \\\"\\\"\"")),
                ["required-command-renamed"],
                "{command}"
            );
        }
        for command in ["REPLICAOF", "MULTI", "FLUSHALL", "KEYS", "SCRIPT", "SYNC"] {
            assert_eq!(check_renames(&format!("\"{command} x\"")), [""; 0], "{command}");
        }
    }

    #[test]
    fn sentinels_can_use_a_new_name_and_replicas_cannot() {
        let spec = &Example::passing(super::RULE).spec;
        assert_eq!(rule_names(&spec.replacen("admin-config", "other", 1)), ["required-command-renamed"]);
        assert_eq!(rule_names(&spec.replace("CONFIG", "REPLCONF")), ["required-command-renamed"]);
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
        assert_eq!(replicated("\"INFO x\""), ["required-command-renamed"]);
        assert_eq!(replicated("\"CLUSTER x\""), [""; 0]);
    }
}
