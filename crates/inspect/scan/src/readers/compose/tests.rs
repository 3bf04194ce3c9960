//! Tests of the Compose reader, and of the Dockerfile reader that shares its code.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

use cachewright_diagnostic::{MappedText, Provenance, Span};

use super::*;
use crate::process::{Container, FileEntry};
use crate::{RepositoryFiles, Stack};

const FIXTURE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/compose");

struct Directory<'a>(&'a str);

impl RepositoryFiles for Directory<'_> {
    fn read_as(&self, path: &Path, _: FileKind) -> Result<String, ReadError> {
        std::fs::read_to_string(Path::new(self.0).join(path)).map_err(|_| ReadError::NotFound)
    }

    fn list_dir(&self, _: &Path) -> Option<Vec<String>> {
        None
    }
}

/// One line for each fact about each container.
fn describe(files: &[InputFile], loader: &mut Loader<'_>) -> BTreeSet<String> {
    let project = Project::load(files, loader).unwrap();
    let mounts = mounts::Mounts::new(&project).unwrap();
    let links = network::Links::new(&project);
    let mut lines = BTreeSet::new();
    for (name, service) in &project.services {
        let container = service.to_container(&project, &mounts, &links, loader).unwrap();
        lines.extend(facts(&container).iter().map(|fact| format!("{name}: {fact}")));
    }
    lines
}

fn facts(container: &Container) -> Vec<String> {
    let list =
        |args: &Vec<MappedText>| format!("{:?}", args.iter().map(MappedText::as_str).collect::<Vec<_>>());
    let runtime = &container.runtime;
    let mut facts = vec![format!("image {}", &*container.image)];
    facts.extend(container.addresses.iter().map(|address| format!("address {address}")));
    facts.extend(container.entrypoint.iter().map(|args| format!("entrypoint {}", list(args))));
    facts.extend(container.command.iter().map(|args| format!("command {}", list(args))));
    facts.extend(container.exec_probes.iter().map(|probe| format!("probe {}", list(&probe.args))));
    let known = container.env.values().filter(|(_, value)| !value.has(Provenance::Unknown));
    facts.extend(known.map(|(name, value)| format!("env {name} {:?}", value.as_str())));
    facts.extend(runtime.limits.memory.map(|limit| format!("memory {}", limit.value)));
    facts.extend(runtime.limits.open_files.map(|limit| format!("open files {}", limit.value)));
    facts.extend(runtime.placement.replicas.map(|count| format!("replicas {}", count.value)));
    for port in &runtime.network.ports {
        facts.push(format!("port {} {:?} {:?} udp={}", port.target, port.published, port.scope, port.is_udp));
    }
    for mount in &runtime.files.mounts {
        let content = match container.files.lookup(&mount.path).map(|entry| entry.value) {
            Ok(FileEntry::Repository(path)) => path.display().to_string(),
            Ok(FileEntry::File(text)) => text.to_string(),
            _ => String::new(),
        };
        facts.push(format!(
            "mount {} {content:?} {:?} ro={}",
            mount.path.display(),
            mount.storage,
            mount.is_read_only
        ));
    }
    facts
}

fn load_with_override(path: &Path, loader: &mut Loader<'_>) -> Vec<InputFile> {
    let file = loader.load(path, FileKind::Manifest, Span::default()).unwrap();
    [Some(file.clone()), load_override_file(&file, loader)].into_iter().flatten().collect()
}

#[test]
fn resolves_a_project() {
    let mut loader = Loader::new(&Directory(FIXTURE));
    let files = load_with_override(Path::new("compose.yaml"), &mut loader);
    insta::assert_snapshot!(Vec::from_iter(describe(&files, &mut loader)).join("\n"));
}

/// What we read from a project, and from the canonical form that Compose prints for it.
fn read_both_ways(root: &str, path: &Path) -> Option<[BTreeSet<String>; 2]> {
    let directory = Directory(root);
    let mut loader = Loader::new(&directory);
    let files = load_with_override(path, &mut loader);
    let output =
        Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../.tools/compose/bin/docker-compose"))
            .args(files.iter().flat_map(|file| [PathBuf::from("-f"), Path::new(root).join(&file.path)]))
            .args(["--profile=*", "config", "--no-consistency"])
            .env_clear()
            .output()
            .expect("run scripts/fetch");
    let canonical = String::from_utf8_lossy(&output.stdout).replace(root, ".");
    let canonical = vec![loader.add(Path::new("canonical.yaml"), &canonical)];
    output.status.success().then(|| [files, canonical].map(|files| describe(&files, &mut loader)))
}

#[test]
#[ignore = "needs docker-compose"]
fn agrees_with_docker_compose() {
    let [ours, theirs] = read_both_ways(FIXTURE, Path::new("compose.yaml")).unwrap();
    assert_eq!(ours.symmetric_difference(&theirs).collect::<Vec<_>>(), [""; 0]);
}

#[test]
fn fragments_go_on_top_of_their_base() {
    let complete = "services: {kv: {image: redis}}";
    let partial = "services: {kv: {ports: [1]}}";
    let files = [
        ("compose.ci.yaml", complete),
        ("compose.override.yaml", complete),
        ("compose.prod.yaml", partial),
        ("compose.yaml", complete),
    ];
    // As indexes in `files`: the CI file alone, the production file on the default one, and the default with its override.
    assert_eq!(
        compose_projects(&files.map(|(path, text)| (Path::new(path), text))),
        [&[0][..], &[3, 2], &[3, 1]]
    );
}

#[test]
fn reports_unset_passwords_and_limits() {
    // Each line doubles the value.
    let bomb = format!("A=x\n{}", "A=$A$A\n".repeat(40));
    let no_file = ("", "");
    // A line of the service, another file as `(path, text)`, and a part of the title of the only finding.
    for (attribute, file, expected) in [
        ("command: --requirepass $PW --hz 1", no_file, Some("does not start")),
        ("command: --requirepass '${PW}'", no_file, Some("without a password")),
        ("command: [--requirepass, $PW]", no_file, Some("without a password")),
        ("command: sh -c 'redis-server --requirepass $PW'", no_file, Some("does not start")),
        ("command: sh -c 'redis-server --requirepass $$PW'", no_file, None),
        ("command: --requirepass ${PW:?}", no_file, None),
        ("command: --requirepass $SERVICE_PASSWORD_KV", no_file, None),
        ("command: --requirepass $PW", (".env", "PW=x"), None),
        ("command: --requirepass $PW", (".env.example", "PW="), None),
        ("command: [", no_file, Some("not valid YAML")),
        ("command: $A", (".env", &bomb), Some("limit")),
        ("extends: kv", no_file, Some("limit")),
        ("\ninclude: [compose.yaml, compose.yaml]", no_file, Some("limit")),
        ("\ninclude: [missing.yaml]", no_file, Some("not in the repository")),
    ] {
        let text = format!("services:\n  kv:\n    image: redis\n    {attribute}\n");
        let stack = Stack::from_memory(&[("compose.yaml", &text), file]);
        let titles: Vec<_> = stack.diagnostics.iter().map(|diagnostic| &diagnostic.title).collect();
        assert_eq!(titles.len(), usize::from(expected.is_some()), "{attribute}: {titles:?}");
        assert!(expected.is_none_or(|text| titles[0].contains(text)), "{attribute}: {titles:?}");
    }
}

#[test]
fn settings_reach_the_server_from_dockerfiles() {
    // Each of these gives the server `hz 42` in another way.
    let builds = [
        "COPY a.conf /etc",
        "WORKDIR /etc\nADD *.conf .",
        "COPY conf/ /etc/",
        "ARG A=4\nENV B=\"${A}2\" \\\n  C=1\nCOPY <<EOF /etc/a.conf\nhz $B\nEOF",
        "ARG A=42\nRUN echo hz $A > /etc/a.conf",
        "RUN cat <<EOF > /etc/a.conf\nhz 42\nEOF",
        "ENV LINE hz 42\nRUN <<EOF\necho $LINE > /etc/a.conf\nEOF",
        "COPY a.conf /out/\nFROM redis\nCOPY --from=0 /out /etc",
    ];
    let builds = builds
        .map(|text| ("docker/Dockerfile", format!("FROM redis\n{text}\nCMD redis-server /etc/a.conf\n")));
    for (path, text) in &builds {
        let stack =
            Stack::from_memory(&[(path, text), ("docker/a.conf", "hz 42\n"), ("conf/a.conf", "hz 42\n")]);
        let [server] = &stack.servers[..] else { panic!("{text}: {} servers", stack.servers.len()) };
        assert_eq!(server.unknowns, [], "{text}");
        assert!(server.lines().any(|(_, line)| line.has_name("hz") && line.args[0].value == b"42"), "{text}");
    }
}
