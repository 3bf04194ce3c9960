//! The groups and examples in `--help`. clap has no headings for subcommands, so the list is made here.

use std::fmt::Write as _;

use cachewright_servers::names::MAXMEMORY_POLICY;
use clap::Command;

/// The arguments of an example, and the comment that is printed above it.
type Example = (&'static str, &'static str);

/// The name of a command, and its examples.
type Entry = (&'static str, &'static [Example]);

/// The commands of this group share one line.
const OTHER: &str = "Other commands";

#[rustfmt::skip]
const GROUPS: &[(&str, &[Entry])] = &[
    ("From a spec to running servers", &[
        ("check", &[
            ("", "every spec and server below this directory"),
            ("redis.conf --version 7.2", "one file, for that version"),
            ("--deny warnings --format github", "in CI"),
            ("cachewright.toml --memory", "with the memory that its keyspaces need"),
        ]),
        ("render", &[
            ("-o out", "write all files"),
            ("", "update the committed output of every environment"),
            ("--check", "are all committed outputs up to date?"),
            ("sessions/cache-a1/redis.conf", "print one file"),
        ]),
        ("diff", &[
            ("", "every environment, since the last commit"),
            ("prod.toml", "only this one"),
            ("old.toml new.toml", "between two files"),
            ("--base origin/main --format markdown", "for a pull request"),
        ]),
        ("drift", &[("", "all servers"), ("@cache-a1 --format json", "one host, for programs"), ("shop.toml --url redis://10.0.1.11", "compare one server with its node of the spec"), ("redis.conf --url redis://10.0.1.11", "compare a server with a file"), ("--url redis://10.0.1.11", "compare a server with its peers")]),
    ]),
    ("Write a spec", &[
        ("init", &[("sentinel", "write cachewright.toml"), ("cluster -o -", "only print it"), ("team", "a base layer and three environments")]),
        ("import", &[
            ("compose.yaml -o cachewright.toml", "from files"),
            ("--url redis://10.0.1.11 --follow", "from a server and its peers"),
        ]),
        ("design", &[("", "list the use cases"), ("leaderboard --entries 2M", "print a keyspace to paste into the spec")]),
        ("place", &[("", "show the placement"), ("-o pins.toml", "keep the placement when hosts are added or removed")]),
        ("graph", &[("", "as Mermaid, for a README"), ("--live --format svg", "with current roles and health"), ("--url redis://10.0.1.11", "running servers, without a spec")]),
    ]),
    ("Try a change", &[
        ("upgrade", &[("--to 8.2", "only show what changes"), ("sessions --to valkey-9.1 --write", "also edit the spec")]),
        ("up", &[("", "start the servers of cachewright.toml"), ("shop.toml", "or those of another spec")]),
        ("down", &[("", "stop the servers of cachewright.toml")]),
    ]),
    ("Deploy over ssh", &[
        ("plan", &[("", "for all hosts"), ("sessions --format json", "for one deployment, for programs")]),
        ("apply", &[
            ("", "show the plan, ask, and carry it out"),
            ("--local", "rehearse on the servers of `up`"),
            ("sessions --yes --accept eviction", "one deployment, in CI"),
            ("sessions --restart", "a rolling restart"),
            ("--without cache-b1", "while a host is down"),
        ]),
        ("failover", &[("sessions", "to the best replica"), ("sessions --to cache-b1", "to this one"), ("@cache-a1", "all primaries of a host, before its reboot")]),
        ("restore", &[
            ("sessions --list", "show its backups"),
            ("sessions", "restore the newest one"),
            ("sessions --only-missing", "add its keys, and keep the existing ones"),
            ("sessions --local", "rehearse the restore on the servers of `up`"),
            ("sessions --from dump.rdb", "from a snapshot file"),
            ("sessions --from redis://10.0.1.11", "from a running server"),
        ]),
    ]),
    ("Diagnose", &[
        ("analyze", &[("--url redis://10.0.1.11", "a server and its peers, without a spec"), ("sessions --for 5m", "with a forecast of the hit rate"), ("--full", "with the size of every key")]),
        ("explain", &[
            ("open-server", "a rule"),
            ("failover-abort-not-elected", "an error, or a whole log line"),
            (MAXMEMORY_POLICY, "a setting, version by version"),
            ("@dangerous --version 7.2", "an ACL category"),
            ("sessions/cache-a1 maxmemory", "where a node's setting comes from"),
            ("sessions/cache-a1", "all settings of a node"),
            ("secrets", "a page of the documentation"),
        ]),
    ]),
    (OTHER, &[
        ("learn", &[("/usr/bin/redis-server -o facts.toml", "from a binary"), ("--url 127.0.0.1:6379", "from a server")]),
        ("mcp", &[("", "for the specs in this directory"), ("--live shop.toml", "also with `drift` and `analyze`")]),
        ("schema", &[("-o spec.schema.json", "write it beside the spec")]),
        ("completions", &[("bash", "load it with `source <(…)`")]),
        ("man", &[("-o man1", "write all pages")]),
    ]),
];

/// Gives the root command its grouped list of commands, and each subcommand its examples.
pub(super) fn add_to(mut root: Command) -> Command {
    let list = command_list(&root);
    for (name, examples) in GROUPS.iter().flat_map(|(_, entries)| *entries) {
        let text = examples_section(&root, name, examples);
        root = root.mut_subcommand(name, |command| command.after_help(text));
    }
    let options = heading(&root, "Options");
    root.help_template(format!(
        "{{about}}\n\n{{usage-heading}} {{usage}}\n{list}\n{options}\n{{options}}{{after-help}}"
    ))
}

/// All commands, below the headings of their groups.
fn command_list(root: &Command) -> String {
    let mut list = String::new();
    // Writing to a String cannot fail.
    for (group, entries) in GROUPS {
        let _ = write!(list, "\n{}\n", heading(root, group));
        let names: Vec<&str> = entries.iter().map(|(name, _)| *name).collect();
        if *group == OTHER {
            let _ = writeln!(list, "  {}", names.join(", "));
            continue;
        }
        for name in names {
            if let Some(about) = root.find_subcommand(name).and_then(Command::get_about) {
                let _ = writeln!(list, "  {name:<10}{about}");
            }
        }
    }
    list
}

fn examples_section(root: &Command, name: &str, examples: &[Example]) -> String {
    let mut text = heading(root, "Examples");
    for (arguments, effect) in examples {
        let command = format!("cachewright {name} {arguments}");
        let _ = write!(text, "\n  # {effect}\n  {}", command.trim_end());
    }
    text
}

/// A heading in the style of clap's own.
fn heading(root: &Command, text: &str) -> String {
    let style = *root.get_styles().get_header();
    format!("{style}{text}:{style:#}")
}

#[cfg(test)]
mod tests {
    use super::GROUPS;
    use crate::cli::args::{command, with_default_spec};

    #[test]
    fn all_help_fits_80_columns() {
        let mut root = command();
        root.build();
        let mut commands: Vec<_> = root.get_subcommands().cloned().collect();
        commands.push(root);
        for mut command in commands {
            let help = format!("{}{}", command.render_help(), command.render_long_help());
            for line in help.lines() {
                assert!(line.chars().count() <= 80, "{}: {line}", command.get_name());
            }
        }
    }

    #[test]
    fn every_command_has_a_group_and_examples_that_parse() {
        let entries = || GROUPS.iter().flat_map(|(_, entries)| *entries);
        assert_eq!(entries().count(), command().get_subcommands().count());
        for (name, examples) in entries() {
            assert!(!examples.is_empty(), "{name}");
            for (arguments, _) in *examples {
                let words = ["cachewright", name].into_iter().chain(arguments.split_whitespace());
                let args = with_default_spec(words.map(Into::into).collect());
                command()
                    .try_get_matches_from(args)
                    .unwrap_or_else(|error| panic!("{name} {arguments}: {error}"));
            }
        }
    }
}
