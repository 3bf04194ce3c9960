//! `check` reports the same rules for existing files and for the spec that `import` writes from them. That spec keeps
//! the servers on their platform, and has no new errors.
//!
//! `tests/servers/laws/import.rs` has the other half: an import has no drift against the servers that it came from.
//!
//! `assert_partial_law(min_percent, inputs, exceptions, law)` runs a law on each input. The law returns its violations,
//! or `None` if it does not apply to the input. It must apply to at least `min_percent` of them.
//! `sample(items, n)` keeps one item in `n`, except in a long run (`scripts/test --long`).

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::Path;

use cachewright_compile::Compiled;
use cachewright_compile::example::{EXAMPLE_DAY, compile_example};
use cachewright_diagnostic::{Fact, Facts, Level, Rule, Tag};
use cachewright_files::AccessPolicy;
use cachewright_import::{ImportedSpec, Severity, import};
use cachewright_model::runtime::Runtime;
use cachewright_model::{AnyNode, Model};
use cachewright_scan::Stack;
use cachewright_scan::existing::check_stack;
use cachewright_scan::input::read_stack;
use cachewright_test_fleets::generated::TOPOLOGIES;
use cachewright_test_servers::corpus::Corpus;
use cachewright_test_servers::corpus_tests;
use cachewright_test_servers::files::tree;
use cachewright_test_servers::sampling::is_sampled;

use super::inputs::{
    Input, cases_with_several_files, corpus_files, existing_files, generated_files, is_loose_file, sample,
};
use super::{Exception, assert_partial_law};
use crate::support::cli::run_in;

/// What both files and specs can show. Only files have a container's mounts and probes, and only specs have hosts.
const SHARED_FACTS: [Fact; 9] = [
    Fact::Lines,
    Fact::Settings,
    Fact::Users,
    Fact::DefaultUserRules,
    Fact::ProtectedMode,
    Fact::SelfManaged,
    Fact::Roles,
    Fact::Links,
    Fact::Version,
];

const ANNOUNCED: &str =
    "files do not show their hosts, so `import` takes the announced address for that, and reports a clash";

fn rules(compiled: &Compiled) -> BTreeSet<&'static Rule> {
    compiled.diagnostics.iter().map(|finding| finding.rule).collect()
}

/// The servers that a file declares. `None` if it cannot be read, or has only caches of a managed service.
fn read(path: &Path) -> Option<Stack> {
    let stack = read_stack(&[path.to_owned()], AccessPolicy::Repository { allowed: &[] }).ok()?;
    // Managed caches are skipped: `import` puts what it cannot tell about them into a `to-do` key, which `check` rejects
    // on purpose.
    (!stack.servers.is_empty()).then_some(stack)
}

/// Imports the files, and lists where the spec differs from them: in a server's platform, by a new error, or by a rule
/// that only one side reports although both show the facts that it needs.
///
/// `None` if `import` fails, or reports that the spec is incomplete.
fn violations(stack: &Stack) -> Option<Vec<String>> {
    let imported = import("imported", stack, None, EXAMPLE_DAY).ok()?;
    let files = check_stack(stack, None, EXAMPLE_DAY);
    // `import` silences the warnings that the servers already have. Turn them back on to compare them.
    let spec = compile_example(&imported.text.replace("level = \"allow\"", "level = \"warn\""), &[]);
    let mut violations = lost_platforms(stack, &imported);

    // If `import` reports something that it could not read or had to leave out, the spec describes a different server.
    let is_incomplete = imported.severity() == Severity::Unknown
        || imported.lines.iter().any(|line| line.outcome.severity() == Some(Severity::Error));
    if is_incomplete {
        return (!violations.is_empty()).then_some(violations);
    }

    let in_files = rules(&files);
    let in_spec = rules(&spec);
    // A spec has every node, so it also has findings about those that `import` made up.
    let has_guessed_nodes =
        spec.model.as_ref().is_some_and(|model| AnyNode::all(model).count() > imported.nodes.len());
    let has_unknowns = stack.servers.iter().any(|server| !server.unknowns.is_empty());
    // No file shows which nodes of a cluster are replicas.
    let lacks_roles = spec.model.iter().flat_map(Model::servers).any(|deployment| deployment.in_cluster());
    for error in spec.diagnostics.iter().filter(|finding| finding.level == Level::Error) {
        // Only a person can confirm a firewall, or state the settings that `import` could not read.
        let is_question = match error.rule.name {
            "open-memcached" => true,
            "impossible-writes" => lacks_roles,
            "relative-path" => {
                imported.text.contains("the data directory of this server is unknown")
                    || has_guessed_nodes
                    || has_unknowns
            }
            "unstated-memory-limit" | "unstated-persistence" => has_guessed_nodes || has_unknowns,
            _ => false,
        };
        if !in_files.contains(error.rule) && !is_question {
            violations.push(format!("the spec has a new error, {}: {}", error.rule.name, error.title));
        }
    }

    let Some(model) = &spec.model else { return Some(violations) };
    // Containers are declared together, so all replicas are known. A redis.conf shows only one of any number of servers.
    let mut shared = Facts::of(&SHARED_FACTS);
    if stack.servers.iter().all(|server| server.runtime.as_ref().is_some_and(Runtime::is_container)) {
        shared = shared.with(Facts::of(&[Fact::Replicas]));
    }
    for rule in in_spec.difference(&in_files) {
        if rule.applies(shared) && !has_guessed_nodes && !(lacks_roles && rule.name == "impossible-writes") {
            violations.push(format!("only the spec has {}", rule.name));
        }
    }

    // A spec states how many peers there are, so it is never partly checked for that.
    let lost = in_files.difference(&in_spec).filter(|rule| !rule.has_tag(Tag::Unchecked));
    // In a spec, the error about the login comes first.
    let is_open = in_spec.iter().any(|rule| rule.name == "open-memcached");
    let lost = lost.filter(|rule| !(is_open && rule.name == "memcached-on-all-interfaces"));
    // A spec runs the official image instead of Bitnami's.
    let lost = lost.filter(|rule| !["unmaintained-image", "withdrawn-image"].contains(&rule.name));
    for rule in lost.filter(|rule| rule.is_lint() && rule.applies(model.knowledge.known)) {
        violations.push(format!("only the files have {}", rule.name));
    }
    Some(violations)
}

/// A container may only move to a host with a note that says why.
fn lost_platforms(stack: &Stack, imported: &ImportedSpec) -> Vec<String> {
    let is_explained = imported.notes.iter().any(|note| note.message.contains("on a host, and not on"));
    let mut violations = Vec::new();
    for node in imported.compiled.model.iter().flat_map(AnyNode::all) {
        let server = imported.nodes.get(&node.name()).map(|index| &stack.servers[*index]);
        if let Some(runtime) = server.and_then(|server| server.runtime.as_ref())
            && runtime.platform != node.platform()
            && !is_explained
        {
            violations.push(format!("{} is no longer on {}", node.name(), runtime.platform.title()));
        }
    }
    violations
}

fn violations_of(input: &Input) -> Option<Vec<String>> {
    violations(&read(&input.path)?)
}

#[test]
#[ignore = "is slow: run scripts/test"]
fn the_laws_hold_for_examples_and_cases() {
    const UNPUBLISHED: &str = "a spec cannot publish this port, so its server is not open; a note says so";
    const ON_HOST: &str =
        "it moves to a host so as not to widen `bind`, and there local clients can reach it";
    let exceptions = [
        Exception {
            input: "cases/app-connects-to-its-own-localhost/compose.yaml",
            why: "the findings are about the URLs of applications, which a spec does not have",
        },
        Exception { input: "cases/loopback-bind-beside-exporter/redis.yaml", why: ON_HOST },
        Exception { input: "cases/primary-on-empty-dir/redis.yaml", why: "each pod of a spec has a volume" },
        Exception {
            input: "cases/users-but-default-open/compose.yaml",
            why: "the spec spells out that `default` is open",
        },
        Exception { input: "cases/loopback-bind-with-private-socket/compose.yaml", why: ON_HOST },
        Exception {
            input: "cases/replica-with-small-container/compose.yaml",
            why: "a spec reports the container of that replica as `unlimited-memory`",
        },
        Exception {
            input: "cases/sentinel-announces-a-name/node3/sentinel.conf",
            why: "the spec has the other sentinel that the quorum needs, and `import` says that it ignores the name",
        },
        Exception { input: "cases/published-sentinel/compose.yaml", why: UNPUBLISHED },
        Exception { input: "cases/manifest-mistakes/external.yaml", why: UNPUBLISHED },
        Exception {
            input: "cases/memcached-above-nofile/compose.yaml",
            why: "the containers of a spec have no limit on open files; a note says so",
        },
        Exception {
            input: "cases/replicas-cut-off/compose.yaml",
            why: "a spec has no values of passwords that could differ, and announces its own addresses; notes say so",
        },
        Exception { input: "cases/bind-loopback-in-container/compose.yaml", why: ON_HOST },
        Exception {
            input: "cases/password-advice-goes-in-a-circle/compose.yaml",
            why: "a spec has no values of passwords that could differ, and no ignore comment",
        },
        Exception {
            input: "cases/replicas-announce-the-primary/compose.yaml",
            why: "a spec announces its own addresses; notes say so",
        },
        Exception { input: "cases/replicas-announce-the-primary/hosts/h2/redis.conf", why: ANNOUNCED },
        Exception { input: "cases/replicas-announce-the-primary/hosts/h3/redis.conf", why: ANNOUNCED },
        Exception {
            input: "cases/chart-primary-restarts-empty/compose.yaml",
            why: "it moves to hosts, where start.sh protects the replicas, but other machines can connect",
        },
    ];
    let is_exception = |input: &Input| exceptions.iter().any(|exception| exception.input == input.name);
    // A third of the inputs, and every exception, so that one that is no longer needed is noticed.
    let inputs = existing_files().into_iter().enumerate();
    let inputs = inputs.filter(|(number, input)| is_sampled(*number, 3, 0) || is_exception(input));
    assert_partial_law(50, &inputs.map(|(_, input)| input).collect::<Vec<_>>(), &exceptions, violations_of);
}

/// In files, these mistakes are spread over the addresses and settings of several servers. In a spec they are in one
/// deployment.
#[test]
fn a_mistake_between_files_is_the_same_rule_in_their_import() {
    let tls = "requirepass a\nmasterauth a\nport 0\ntls-port 6379\n\
               tls-cert-file /a\ntls-key-file /b\ntls-ca-cert-file /c\n";
    let replica = "replicaof 10.0.0.1 6379\n";
    let cluster = format!("{tls}cluster-enabled yes\ntls-replication yes\n");
    // Three servers: `on_all` is in the file of each, and `on_others` only in those of the second and third.
    for (rule, on_all, on_others) in [
        ("peers-locked-out", "", replica),
        ("peers-locked-out", "protected-mode yes\n", replica),
        ("peers-locked-out", "cluster-enabled yes\n", ""),
        ("incomplete-tls", tls, replica),
        ("plaintext-links", &cluster, ""),
    ] {
        let texts = [(1, ""), (2, on_others), (3, on_others)]
            .map(|(host, extra)| format!("bind 10.0.0.{host}\n{on_all}{extra}"));
        let files = [("1.conf", &*texts[0]), ("2.conf", &*texts[1]), ("3.conf", &*texts[2])];
        let input = Input::with_files(String::new(), &files);
        let paths = files.map(|(name, _)| input.path.with_file_name(name));
        let stack = read_stack(&paths, AccessPolicy::Repository { allowed: &[] }).unwrap();
        let found = rules(&check_stack(&stack, None, EXAMPLE_DAY));
        assert!(found.iter().any(|found| found.name == rule), "{}", texts[1]);
        assert_eq!(violations(&stack), Some(Vec::new()), "{}", texts[1]);
    }
}

/// The files of a case are often for several hosts, and only show their mistake together.
#[test]
#[ignore = "is slow: run scripts/test"]
fn the_laws_hold_for_the_files_of_a_case_together() {
    let inputs = cases_with_several_files();
    let exceptions =
        ["cases/sentinels-announce-one-address"].map(|input| Exception { input, why: ANNOUNCED });
    assert_partial_law(50, &inputs, &exceptions, |input| {
        let files = tree(&input.path).into_keys().filter(|path| is_loose_file(path));
        let paths: Vec<_> = files.map(|path| input.path.join(path)).collect();
        violations(&read_stack(&paths, AccessPolicy::Repository { allowed: &[] }).ok()?)
    });
}

#[test]
#[ignore = "is slow: run scripts/test"]
fn the_laws_hold_for_rendered_fleets() {
    assert_partial_law(40, &generated_files(2), &[], violations_of);
}

fn the_laws_hold_for_the_corpus(corpus: &Corpus) {
    let inputs = corpus_files(corpus, &["redis", "sentinel", "memcached"]);
    // About 24 files, whatever the size of the corpus.
    let one_in = inputs.len().div_ceil(24);
    assert_partial_law(50, &sample(inputs, one_in), &[], violations_of);
}

corpus_tests!(
    #[ignore = "is slow: run scripts/test"]
    the_laws_hold_for_the_corpus
);

/// Containers as people write them, with some of the usual mistakes.
#[derive(Debug, Clone)]
struct Containers {
    topology: &'static str,
    /// `compose` or `kubernetes`.
    platform: &'static str,
    /// The host and port by which the other containers reach the primary. In a Compose file, its port 6379 is published as 7001.
    primary: &'static str,
    /// The password options of every server. A replica without `--masterauth` cannot log in to its primary.
    login: &'static str,
    /// Further options of every server.
    settings: &'static str,
}

/// Every combination of an address for the primary, a topology and a login. The settings take turns.
fn all_containers() -> Vec<Containers> {
    let mut settings =
        ["", "--hz 200", "--appendonly yes --bind 0.0.0.0", "--replica-read-only no"].into_iter().cycle();
    // Ways to name the same primary: by its service (DNS ignores case and a final dot), or by its published port on the
    // host.
    let places = [
        ("compose", "main 6379"),
        ("compose", "MAIN 6379"),
        ("compose", "main. 6379"),
        ("compose", "host.docker.internal 7001"),
        ("compose", "box 7001"),
        ("kubernetes", "main.default.svc 6379"),
    ];
    let mut all = Vec::new();
    for (platform, primary) in places {
        for topology in TOPOLOGIES {
            for login in ["", "--requirepass word", "--requirepass word --masterauth word"] {
                all.push(Containers {
                    topology,
                    platform,
                    primary,
                    login,
                    settings: settings.next().unwrap(),
                });
            }
        }
    }
    all
}

/// `count` containers with the same command, named `NAME-1`, `NAME-2` and so on.
fn numbered(name: &str, count: usize, command: &str) -> Vec<(String, String)> {
    (1..=count).map(|number| (format!("{name}-{number}"), command.to_owned())).collect()
}

impl Containers {
    /// The name and the shell command of each container.
    fn commands(&self) -> Vec<(String, String)> {
        let primary = self.primary;
        let server = format!("exec redis-server --maxmemory 100mb {} {}", self.login, self.settings);
        if self.topology == "cluster" {
            return numbered("node", 6, &format!("{server} --cluster-enabled yes"));
        }
        let mut commands = vec![("main".to_owned(), server.clone())];
        if self.topology != "standalone" {
            commands.extend(numbered("copy", 2, &format!("{server} --replicaof {primary}")));
        }
        if self.topology == "sentinel" {
            let mut lines = vec!["resolve-hostnames yes".to_owned(), format!("monitor kv {primary} 2")];
            if !self.login.is_empty() {
                lines.push("auth-pass kv word".to_owned());
            }
            let writes: Vec<_> =
                lines.iter().map(|line| format!("echo sentinel {line} >> /data/s.conf")).collect();
            commands.extend(numbered(
                "watch",
                3,
                &format!("{}; exec redis-sentinel /data/s.conf", writes.join("; ")),
            ));
        }
        commands
    }

    /// The name and the text of the file that declares the containers.
    fn file(&self) -> (&'static str, String) {
        if self.platform == "kubernetes" {
            ("pods.yaml", self.manifests())
        } else {
            ("compose.yaml", self.compose_file())
        }
    }

    fn manifests(&self) -> String {
        let mut text = String::new();
        for (name, command) in self.commands() {
            let container = container_keys(&command);
            writeln!(
                text,
                "---\napiVersion: v1\nkind: Pod\nmetadata: {{name: {name}, labels: {{app: {name}}}}}\n\
                 spec: {{containers: [{{name: kv, {container}}}]}}\n\
                 ---\napiVersion: v1\nkind: Service\nmetadata: {{name: {name}}}\n\
                 spec: {{selector: {{app: {name}}}, ports: [{{port: 6379}}]}}"
            )
            .unwrap();
        }
        text
    }

    fn compose_file(&self) -> String {
        // Only the spec of a standalone server can publish a port to all networks, so the others use a private address.
        let address = if self.topology == "standalone" { "" } else { "172.17.0.1:" };
        let mut text = String::from("services:\n");
        for (name, command) in self.commands() {
            let container = container_keys(&command);
            let ports = if name == "main" { format!("'{address}7001:6379'") } else { String::new() };
            writeln!(text, "  {name}: {{{container}, ports: [{ports}], extra_hosts: ['box:host-gateway']}}")
                .unwrap();
        }
        text
    }
}

/// The keys that a Compose service and a pod's container have in common.
fn container_keys(command: &str) -> String {
    format!("image: 'redis:8.8', command: [sh, -c, '{command}']")
}

#[test]
#[ignore = "is slow: run scripts/test"]
fn the_laws_hold_for_generated_containers() {
    for containers in sample(all_containers(), 5) {
        let (name, text) = containers.file();
        let stack = Stack::from_memory(&[(name, &text)]);
        assert_eq!(violations(&stack), Some(Vec::new()), "{text}");
        // None of these may pass because something is unknown, or because it has moved to hosts.
        let imported = import("imported", &stack, None, EXAMPLE_DAY).unwrap();
        let Containers { platform, topology, .. } = containers;
        for expected in [format!("platform = \"{platform}\""), format!("topology = \"{topology}\"")] {
            assert!(imported.text.lines().any(|line| line == expected), "{text}\n{}", imported.text);
        }
        assert_ne!(imported.severity(), Severity::Unknown, "{}", imported.text);
    }
}

/// Each of these lines can keep clients out. If `import` cannot read the value, it must report that, and must not guess
/// a value that lets more clients in.
#[test]
fn an_unknown_restriction_is_not_widened() {
    let sentinel = "sentinel monitor m 10.0.0.1 6379 1\n";
    for (file_name, rest, line) in [
        ("sentinel.conf", sentinel, "bind ${X}"),
        ("redis.conf", "maxmemory 1gb\n", "bind ${X}"),
        ("redis.conf", "bind 10.0.0.1\n", "protected-mode ${X}"),
        ("redis.conf", "bind 10.0.0.1\n", "user default ${X}"),
        ("redis.conf", "maxmemory 1gb\n", "include ${X}"),
    ] {
        let input = Input::generated(String::new(), file_name, &format!("{line}\n{rest}"));
        let run = run_in(input.path.parent().unwrap(), &["import", file_name, "--version=7.2"]);
        let mut violations = Vec::new();
        if run.code != Some(3) || !run.err.contains(&format!("unknown: {file_name}:1: ")) {
            violations.push("it is not named as unknown");
        }
        let mut keys = run.out.lines().filter(|line| !line.starts_with('#'));
        let widenings = ["\"*", "0.0.0.0", "protected-mode = false", "nopass"];
        if keys.any(|line| widenings.iter().any(|text| line.contains(text))) {
            violations.push("the spec is wider");
        }
        assert_eq!(violations, [""; 0], "{line} in {file_name}\n{}", run.combined_output());
    }
}
