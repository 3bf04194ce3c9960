//! Two laws about `check`: "fully checked" means that every applicable rule has run, and one mistake never hides the
//! finding about an unrelated one.
//!
//! Both laws compare the findings of an input with those of a slightly changed copy. Most inputs are valid and have no finding
//! to lose, so each first gets a setting that a rule reports.
//!
//! `assert_partial_law(min_percent, inputs, exceptions, law)` runs a law on each input. The law returns its violations,
//! or `None` if it does not apply to the input. It must apply to at least `min_percent` of them.
//! `sample(items, n)` keeps one item in `n`, except in a long run (`scripts/test --long`).

use std::collections::BTreeSet;
use std::fmt::Write as _;

use cachewright_check::{CheckOptions, CheckRun, check_inputs};
use cachewright_compile::example::EXAMPLE_DAY;
use cachewright_diagnostic::Rule;
use cachewright_files::{AccessPolicy, ConfinedReader, Excludes};
use cachewright_lint::example::Example;
use cachewright_scan::ConfigKind;
use cachewright_scan::input::check_command;
use cachewright_servers::catalog::{Engine, Release, directive, memcached};
use cachewright_test_servers::corpus::Corpus;
use cachewright_test_servers::corpus_tests;

use super::checked_renders::unrenderable_specs;
use super::inputs::{Input, corpus_files, existing_files, generated_files, sample, specs};
use super::{Exception, assert_partial_law};

/// What `check` reports about an input.
struct Verdict {
    rules: BTreeSet<&'static str>,
    /// The first word of the text that each finding points at.
    subjects: BTreeSet<String>,
    /// The tables of a spec's deployments, such as `redis.sessions`.
    tables: Vec<String>,
    fully_checked_servers: usize,
    is_fully_checked: bool,
}

impl Verdict {
    /// Writes the files, and checks the first one.
    fn of_files(files: &[(&str, &str)]) -> Self {
        Verdict::of_input(&Input::with_files(String::new(), files))
    }

    fn of_input(input: &Input) -> Self {
        let paths = [input.path.clone()];
        let reader = ConfinedReader::for_inputs(&paths, AccessPolicy::Repository { allowed: &[] });
        Verdict::new(&check_inputs(&reader, &paths, &options()))
    }

    fn new(run: &CheckRun) -> Self {
        let mut rules = BTreeSet::new();
        let mut subjects = BTreeSet::new();
        let mut tables = Vec::new();
        for (_, compiled) in run.results() {
            for finding in compiled.diagnostics.iter() {
                rules.insert(finding.rule.name);
                let text = finding.span().map_or("", |span| compiled.sources.slice(span));
                subjects.extend(text.split_whitespace().next().map(str::to_owned));
            }
            let deployments = compiled.model.iter().flat_map(|model| &model.deployments);
            for deployment in deployments.filter(|deployment| !deployment.is_sentinel()) {
                tables.push(format!("{}.\"{}\"", deployment.target.engine.name(), deployment.name.value));
            }
        }
        let servers = run.servers();
        let fully_checked_servers =
            servers.iter().filter(|server| <&str>::from(server.coverage) == "settings").count();
        let is_fully_checked = !servers.is_empty() && fully_checked_servers == servers.len();
        Verdict { rules, subjects, tables, fully_checked_servers, is_fully_checked }
    }

    /// A violation for each rule that `changed` no longer reports. `change` describes the edit, for the message.
    fn lost_in(&self, changed: &Verdict, change: &str) -> Vec<String> {
        self.rules.difference(&changed.rules).map(|rule| format!("{rule} is lost with {change:?}")).collect()
    }

    /// Like `lost_in`, but losing a rule is fine if `changed` reports that it is not fully checked.
    fn silently_lost_in(&self, changed: &Verdict, change: &str) -> Vec<String> {
        if changed.is_fully_checked { self.lost_in(changed, change) } else { Vec::new() }
    }
}

/// Sets a version. Without one, `check` tries all other versions when it finds an error.
fn options() -> CheckOptions<'static> {
    let release: Release = "8.2".parse().unwrap();
    CheckOptions {
        release: Some(release),
        excludes: Excludes::default(),
        allowed_rules: &[],
        today: EXAMPLE_DAY,
    }
}

/// An invalid value for a setting that no rule reads, a misspelled setting, and one that does not exist.
const UNRELATED_MISTAKES: [(&str, &str); 3] =
    [("acllog-max-len", "many"), ("lazyfree-lazy-evictoin", "yes"), ("frobnicate", "1")];
/// For memcached: an option that it ignores, an invalid value, and an option that does not exist.
const UNRELATED_OPTIONS: [(&str, &str); 3] =
    [("modern", "true"), ("max-reqs-per-event", "0"), ("frobnicate", "1")];

/// The specs that fit into one file: the failing examples on the rules' pages, and the usual inputs.
fn single_file_specs() -> Vec<Input> {
    let mut inputs = specs();
    for rule in Rule::offline() {
        let example = Example::failing(rule);
        if example.is_spec() && example.layers.is_empty() {
            inputs.push(Input::generated(format!("rules/{}", rule.name), "spec.toml", &example.spec));
        }
    }
    inputs.retain(|input| !input.text().contains("extends"));
    sample(inputs, 3)
}

/// A spec with an added setting in each deployment that a rule reports.
struct FaultySpec {
    base: String,
    /// The layer that adds those settings.
    faults: String,
    /// The findings before any further change.
    before: Verdict,
}

impl FaultySpec {
    /// `None` if it still has no finding.
    fn new(input: &Input) -> Option<Self> {
        let base = input.text();
        // The spec is first checked alone, to learn the names of its deployments.
        let faults = config_layer(&check_layers(&base, "", ""), "hz = 1\n", "conn-limit = 10\n");
        let before = check_layers(&base, &faults, "");
        (!before.rules.is_empty()).then_some(FaultySpec { base, faults, before })
    }

    fn with_layer(&self, layer: &str) -> Verdict {
        check_layers(&self.base, &self.faults, layer)
    }
}

/// Checks a spec of three layers, in which `top` extends `middle`, which extends `base`.
fn check_layers(base: &str, middle: &str, top: &str) -> Verdict {
    let middle = format!("format = 1\nextends = [\"base.toml\"]\n{middle}");
    let top = format!("format = 1\nextends = [\"middle.toml\"]\n{top}");
    Verdict::of_files(&[("spec.toml", &top), ("middle.toml", &middle), ("base.toml", base)])
}

/// A layer that adds lines to the `config` of each deployment.
/// `for_servers` goes to Redis and Valkey deployments, and `for_memcached` to the others.
fn config_layer(spec: &Verdict, for_servers: &str, for_memcached: &str) -> String {
    let mut layer = String::new();
    for table in &spec.tables {
        let lines = if table.starts_with("memcached") { for_memcached } else { for_servers };
        write!(layer, "[{table}.config]\n{lines}").unwrap();
    }
    layer
}

/// Whether a word names a setting of some server.
fn is_setting(word: &str) -> bool {
    directive(Engine::Redis, word).is_some() || memcached::option(word).is_some()
}

#[test]
#[ignore = "is slow: run scripts/test"]
fn the_laws_hold_for_specs() {
    assert_partial_law(90, &single_file_specs(), &[], |input| {
        let spec = FaultySpec::new(input)?;
        let before = &spec.before;
        let unrelated = config_layer(
            before,
            &UNRELATED_MISTAKES.map(|(name, value)| format!("{name} = \"{value}\"\n")).concat(),
            &UNRELATED_OPTIONS.map(|(name, value)| format!("{name} = {value}\n")).concat(),
        );
        let mut violations = before.lost_in(&spec.with_layer(&unrelated), &unrelated);

        // An invalid value may stop the rules that read the setting, but then the spec is not fully checked.
        for name in before.subjects.iter().filter(|name| is_setting(name)) {
            // No setting accepts a nested list.
            let line = format!("{name} = [[true]]\n");
            let invalid = config_layer(before, &line, &line);
            violations.extend(before.silently_lost_in(&spec.with_layer(&invalid), &invalid));
        }
        Some(violations)
    });
}

/// A deployment that has nothing to do with the others, and has an error.
const BROKEN_DEPLOYMENT: &str =
    "[memcached.unrelated]\nplatform = 'kubernetes'\nversion = '1.6'\nconfig.frobnicate = 1\n";

#[test]
#[ignore = "is slow: run scripts/test"]
fn an_error_in_another_deployment_hides_nothing() {
    let mut inputs = sample(single_file_specs(), 2);
    inputs.extend(unrenderable_specs());
    let why = "it has no hosts, and beside a deployment in containers they no longer default to this machine";
    let exceptions =
        ["examples/shop/base.toml", "rules/unstated-persistence"].map(|input| Exception { input, why });
    assert_partial_law(80, &inputs, &exceptions, |input| {
        let spec = FaultySpec::new(input).filter(|spec| !spec.before.tables.is_empty())?;
        Some(spec.before.lost_in(&spec.with_layer(BROKEN_DEPLOYMENT), "a broken deployment"))
    });
}

/// A Compose file or manifests with one more server, whose `args` are the items of a YAML list. `None` for other files.
fn with_neighbour(input: &Input, name: &str, args: &str) -> Option<Input> {
    let text = input.text();
    if let Some((head, services)) = text.split_once("services:\n") {
        let indent = &services[..services.len() - services.trim_start_matches(' ').len()];
        let service = format!("{indent}{name}: {{image: 'redis:8.8', command: [{args}]}}\n");
        return Some(input.with_text(&format!("{head}services:\n{service}{services}")));
    }
    let pod = format!(
        "apiVersion: v1\nkind: Pod\nmetadata: {{name: {name}}}\n\
         spec: {{containers: [{{name: kv, image: 'redis:8.8', args: [{args}]}}]}}\n"
    );
    text.contains("containers:").then(|| input.with_text(&format!("{text}\n---\n{pod}")))
}

#[test]
#[ignore = "is slow: run scripts/test"]
fn the_laws_hold_beside_another_container() {
    let mut inputs = existing_files();
    inputs.extend(generated_files(6));
    inputs.retain(|input| input.path.extension() == Some("yaml".as_ref()) && !input.name.contains("/fixed/"));
    // Helm values and an operator's resources have no list of containers to add one to.
    inputs.retain(|input| ["services:\n", "containers:"].iter().any(|key| input.text().contains(key)));
    assert_partial_law(90, &sample(inputs, 2), &[], |input| {
        // This server provides the finding. On port 6379, `check` would assume that it is the primary of any replica
        // whose primary is not among the inputs.
        let input = &with_neighbour(input, "sluggish", "--port, '7999', --hz, '1'")?;
        let broken = with_neighbour(input, "unrelated", "--frobnicate, '1'")?;
        let before = Verdict::of_input(input);
        if before.rules.is_empty() {
            return None;
        }
        let mut violations = before.lost_in(&Verdict::of_input(&broken), "a broken server");

        // The new server could replicate from any other, so a rule that counts replicas may stop. Then `check` must
        // report one of the servers as only partly checked.
        let replica = with_neighbour(input, "unrelated", "--replicaof, '$(PRIMARY)${PRIMARY}', '6379'")?;
        let beside = Verdict::of_input(&replica);
        if beside.fully_checked_servers >= before.fully_checked_servers.max(1) {
            violations.extend(before.lost_in(&beside, "a replica of an unknown primary"));
        }
        Some(violations)
    });
}

/// Both laws, for a redis.conf or a sentinel.conf.
fn conf_violations(input: &Input) -> Option<Vec<String>> {
    let text = input.text();
    // The lines that give the file a finding to lose.
    let fault = match ConfigKind::detect(&input.path, &text) {
        Some(ConfigKind::Sentinel) => {
            "sentinel monitor hasty 127.0.0.1 1 2\nsentinel down-after-milliseconds hasty 5"
        }
        _ => "hz 1",
    };
    let with_lines = |lines: &str| Verdict::of_files(&[("redis.conf", &format!("{text}\n{fault}\n{lines}"))]);
    let before = with_lines("");
    if before.rules.is_empty() {
        return None;
    }
    let unrelated = UNRELATED_MISTAKES.map(|(name, value)| format!("{name} {value}\n")).concat();
    let mut violations = before.lost_in(&with_lines(&unrelated), &unrelated);
    for name in before.subjects.iter().filter(|name| is_setting(name)) {
        // An unknown or unreadable value may stop the rules that read the setting, but then the file is not fully
        // checked.
        for value in ["${VALUE}", "'unclosed"] {
            let line = format!("{name} {value}\n");
            violations.extend(before.silently_lost_in(&with_lines(&line), &line));
        }
    }
    Some(violations)
}

#[test]
#[ignore = "is slow: run scripts/test"]
fn the_laws_hold_for_configuration_files() {
    let mut inputs = existing_files();
    inputs
        .retain(|input| input.path.extension() == Some("conf".as_ref()) && !input.name.contains("memcached"));
    let why =
        "a variable is how each server gets its own address to announce, so that is not reported as a gap";
    let exceptions = [
        "cases/replicas-announce-the-primary/hosts/h2/redis.conf",
        "cases/replicas-announce-the-primary/hosts/h3/redis.conf",
    ];
    assert_partial_law(90, &inputs, &exceptions.map(|input| Exception { input, why }), conf_violations);
}

fn the_laws_hold_for_the_corpus(corpus: &Corpus) {
    assert_partial_law(90, &sample(corpus_files(corpus, &["redis", "sentinel"]), 5), &[], conf_violations);
}

corpus_tests!(the_laws_hold_for_the_corpus);

/// One server with these arguments, in each kind of input that has a command line.
fn verdicts(program: &str, args: &str) -> Vec<(&'static str, Verdict)> {
    let image = if program == "memcached" { "memcached:1.6" } else { "redis:8.8" };
    let list: Vec<String> = args.split(' ').map(|arg| format!("'{arg}'")).collect();
    let list = list.join(", ");
    let files = [
        ("compose.yaml", format!("services:\n  kv: {{image: {image}, command: [{list}], mem_limit: 1g}}\n")),
        (
            "pod.yaml",
            format!(
                "apiVersion: v1\nkind: Pod\nmetadata: {{name: kv}}\nspec:\n  containers:\n    \
                 - {{name: kv, image: {image}, args: [{list}], resources: {{limits: {{memory: 1Gi}}}}}}\n"
            ),
        ),
        ("kv.service", format!("[Service]\nExecStart=/usr/bin/{program} {args}\nMemoryMax=1G\n")),
    ];
    files.iter().map(|(name, text)| (*name, Verdict::of_files(&[(name, text)]))).collect()
}

#[test]
fn a_fault_is_found_in_every_input_and_beside_any_other() {
    let mistakes = UNRELATED_MISTAKES.map(|(name, value)| format!("--{name} {value}")).join(" ");
    let mut failures = Vec::new();
    // In each case, the last argument is the value that the rule reads.
    for (program, rule, args) in [
        ("redis-server", "memory-overcommitted", "--maxmemory 8gb"),
        ("redis-server", "low-hz", "--maxmemory 100mb --hz 1"),
        ("redis-server", "unlimited-memory", "--maxmemory 0"),
        ("redis-server", "min-replicas-off", "--min-replicas-to-write 1 --min-replicas-max-lag 0"),
        ("memcached", "memory-overcommitted", "-m 8192"),
        ("memcached", "low-conn-limit", "-c 10"),
    ] {
        let unrelated = if program == "memcached" { "-o modern -R 0" } else { &mistakes };
        let (without_value, _) = args.rsplit_once(' ').unwrap();
        let alone = verdicts(program, args);
        let beside = verdicts(program, &format!("{args} {unrelated}"));
        let invalid = verdicts(program, &format!("{without_value} many"));
        for (index, (file, before)) in alone.iter().enumerate() {
            let (_, beside) = &beside[index];
            let (_, invalid) = &invalid[index];
            let mut violations = before.lost_in(beside, unrelated);
            violations.extend(before.silently_lost_in(invalid, "many"));
            if !before.rules.contains(rule) || !before.is_fully_checked {
                violations.push(format!("{rule} is not found, or the server is not fully checked"));
            }
            failures.extend(violations.iter().map(|violation| format!("{file}, {args}: {violation}")));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

/// Checks a pod beside a kustomization with this patch.
fn check_patched_pod(patch: &str) -> Verdict {
    let pod = "apiVersion: v1\nkind: Pod\nmetadata: {name: kv}\nspec: {containers: [{name: kv, image: redis:8.8}]}\n";
    let kustomization = format!("resources: [pod.yaml]\npatches: [{patch}]\n");
    Verdict::of_files(&[("pod.yaml", pod), ("kustomization.yaml", &kustomization)])
}

/// Checks a systemd unit that has this line.
fn check_unit(line: &str) -> Verdict {
    let unit = format!("[Service]\n{line}\nExecStart=/usr/bin/redis-server --hz 10\n");
    Verdict::of_files(&[("redis.service", &unit)])
}

#[test]
fn what_a_reader_cannot_parse_is_not_fully_checked() {
    assert!(check_patched_pod("").is_fully_checked);
    for patch in ["{path: missing.yaml}", "{patch: 'kind: [Pod'}"] {
        assert!(!check_patched_pod(patch).is_fully_checked, "{patch}");
    }

    // From here on, each mistake is an unclosed quote.
    assert!(check_unit("ExecStartPre=/bin/true").is_fully_checked);
    for line in ["ExecStartPre=/bin/sh -c 'true", "ExecStartPost=/bin/sh -c 'true", "Environment='A=1"] {
        assert!(!check_unit(line).is_fully_checked, "{line}");
    }

    let policy = AccessPolicy::Repository { allowed: &[] };
    let checked = check_command("redis-server --hz 1 --logfile 'a", policy, None, EXAMPLE_DAY);
    assert!(!checked.servers[0].gaps.is_empty());
    assert!(checked.diagnostics.iter().any(|finding| finding.rule.name == "partly-checked"));
}

/// Whether the compiler reports the undefined name in a custom template that is rendered once `per` node, user and so on.
/// `spec_mistake` is added to the spec, and `other_template` is a second file in the template directory.
fn reports_undefined_name(per: &str, spec_mistake: &str, other_template: &str) -> bool {
    const SPEC: &str = "format = 1\nname = 'x'\ntemplates = 'templates'\nhosts.a.address = '127.0.0.1'\n\
        keyspaces.page = { deployment = 's', key = 'page:{id}', type = 'string', ttl = '1h' }\n\
        [redis.s]\nversion = '7.2'\ntopology = 'standalone'\nhosts = ['a']\n\
        users.app = { password.env = 'APP', keyspaces = ['page'] }\n";
    let spec =
        format!("{SPEC}{spec_mistake}[artifacts.t]\ntemplate = 't.j2'\nper = '{per}'\npath = 't.txt'\n");
    let files =
        [("spec.toml", &*spec), ("templates/t.j2", "{{ no_such_name }}"), ("templates/u.j2", other_template)];
    let input = Input::with_files(String::new(), &files);
    let compiled = cachewright::compile_file(&input.path);
    compiled
        .diagnostics
        .iter()
        .filter_map(cachewright::Diagnostic::span)
        .any(|span| compiled.sources.slice(span) == "no_such_name")
}

/// The exceptions are templates whose data, or whose includes, may be missing because of the other error.
#[test]
fn an_error_in_a_spec_hides_none_in_a_custom_template() {
    let error_in_same_deployment = "config.hz = 'many'\n";
    for per in ["node", "deployment", "user", "architecture"] {
        assert!(reports_undefined_name(per, "", ""), "{per}");
        for mistake in [BROKEN_DEPLOYMENT, "colour = 1\n"] {
            // A template for the whole architecture needs the data of every deployment.
            assert_eq!(reports_undefined_name(per, mistake, ""), per != "architecture", "{per}: {mistake}");
        }
        assert!(!reports_undefined_name(per, error_in_same_deployment, ""), "{per}");
        assert!(!reports_undefined_name(per, "", "{% if %}"), "{per}");
    }
}
