//! The specs, output directories and `learn` file of the release.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};

use cachewright_compile::compile;
use cachewright_compile::example::EXAMPLE_DAY;
use cachewright_model::spec::MemoryFiles;
use cachewright_servers::catalog::{Catalog, Engine, Version, acl, directives};
use cachewright_test_servers::files::{temp_dir_with, tree};
use regex::Regex;
use similar::{ChangeTag, TextDiff};
use tempfile::TempDir;

use super::{recorded, unpack};
use crate::support::cli::{run_in, transcript};

/// `specs/` has the specs, and `out/` what the release rendered from each, at the same path.
fn unpacked() -> TempDir {
    let dir = TempDir::new().unwrap();
    unpack("specs", dir.path());
    dir
}

#[track_caller]
fn succeed(dir: &Path, args: &[&str]) {
    let run = run_in(dir, args);
    assert_eq!(run.code, Some(0), "{args:?}:\n{}", run.combined_output());
}

/// The steps of CHANGELOG.md. A spec that needs one is refused until then.
fn migrate(dir: &Path) {
    const OPEN_MEMCACHED: &str = "[memcached.fragments.lints]\nopen-memcached = 'allow'";
    const ADDITIONS: [(&str, &str); 9] = [
        ("cluster.toml", "[redis.catalog.lints]\nopen-cluster-bus = 'allow'"),
        ("examples/platforms/files.toml", "[redis.catalog]\ndata-dir = '/var/lib/redis'"),
        ("examples/platforms/hosts.toml", OPEN_MEMCACHED),
        ("examples/platforms/kubernetes.toml", OPEN_MEMCACHED),
        ("examples/shop/production.toml", OPEN_MEMCACHED),
        ("examples/shop/staging.toml", OPEN_MEMCACHED),
        ("examples/templates/shop.toml", OPEN_MEMCACHED),
        ("memcached.toml", OPEN_MEMCACHED),
        ("modules.toml", "config.appendonly = false"),
    ];
    let dir = &dir.join("specs");
    for spec in ADDITIONS.map(|(spec, _)| spec).into_iter().chain(["imported.toml"]) {
        assert_eq!(run_in(dir, &["render", spec, "-o", "../refused"]).code, Some(2), "{spec}");
    }
    succeed(dir, &["check", "--fix", "imported.toml"]);
    for (spec, lines) in ADDITIONS {
        let text = fs::read_to_string(dir.join(spec)).unwrap().replace("build.modules", "modules");
        fs::write(dir.join(spec), format!("{text}\n{lines}\n")).unwrap();
    }
}

/// What a spec means: the lines of its rendered files, without our own programs, comments and checksums.
fn meaning(out: &Path) -> BTreeMap<PathBuf, String> {
    let checksum = Regex::new("[0-9a-f]{12,}").unwrap();
    let mut files = BTreeMap::new();
    for (path, bytes) in tree(out) {
        if !path.ends_with("manifest.json") && path.extension().is_none_or(|end| end != "sh" && end != "py") {
            let text = String::from_utf8(bytes).unwrap();
            let lines = text.split_inclusive('\n').filter(|line| !line.trim_start().starts_with('#'));
            files.insert(path, checksum.replace_all(&lines.collect::<String>(), "CHECKSUM").into_owned());
        }
    }
    files
}

/// Each line of the snapshot changes the servers of an unchanged spec, and so needs an entry in CHANGELOG.md.
#[test]
#[ignore = "needs tools: run scripts/test"]
fn each_spec_keeps_its_meaning_and_its_output_directory() {
    let dir = unpacked();
    let dir = dir.path();
    migrate(dir);
    let specs: Vec<PathBuf> = tree(&dir.join("specs")).into_keys().collect();
    let specs: Vec<_> = specs.iter().filter(|spec| dir.join("out").join(spec).exists()).collect();
    assert_eq!(specs.len(), 20);

    let mut changes = String::new();
    for spec in specs.iter().map(|spec| spec.display()) {
        let [source, out, fresh] = ["specs", "out", "fresh"].map(|parent| format!("{parent}/{spec}"));
        let old = meaning(&dir.join(&out));
        succeed(dir, &["render", &source, "-o", &fresh]);
        let new = meaning(&dir.join(&fresh));
        for path in old.keys().chain(new.keys().filter(|path| !old.contains_key(*path))) {
            let [old, new] = [&old, &new].map(|files| files.get(path).map_or("", String::as_str));
            let diff = TextDiff::from_lines(old, new);
            for change in diff.iter_all_changes().filter(|change| change.tag() != ChangeTag::Equal) {
                write!(changes, "{spec}: {}: {}{change}", path.display(), change.tag()).unwrap();
            }
        }

        succeed(dir, &["render", &source, "-o", &out]);
        assert!(tree(&dir.join(&out)) == tree(&dir.join(&fresh)), "{out} differs from a first render");
    }
    insta::assert_snapshot!(changes);
}

/// `render` only deletes a file that the manifest lists with its checksum, so this shows that every entry was read.
#[test]
#[ignore = "needs tools: run scripts/test"]
fn each_file_of_an_output_directory_is_recognized() {
    let dir = unpacked();
    let dir = dir.path();
    fs::write(dir.join("other.toml"), "name = 'site'\nmemcached.other.version = '1.6'\n").unwrap();
    for out in ["out/site.toml", "fresh"] {
        succeed(dir, &["render", "other.toml", "-o", out]);
    }
    assert_eq!(tree(&dir.join("out/site.toml")), tree(&dir.join("fresh")));
}

/// The snapshot has each fact in which the spec's catalog differs from the built-in one.
#[test]
fn each_entry_of_a_learn_file_reaches_the_catalog() {
    let spec = "facts = ['facts.toml']\nredis.cache.version = '7.2'";
    let files = MemoryFiles::new(&[("spec.toml", spec), ("facts.toml", &recorded("facts.toml"))]);
    let model = compile(Path::new("spec.toml"), &files, EXAMPLE_DAY).take_checked_model().unwrap();

    let version = Version::new(7, 2, 4);
    let describe = |catalog: Catalog| {
        let settings = directives(catalog).iter().filter_map(|directive| directive.at(version));
        let settings = settings
            .map(|facts| format!("{} {:?} {:?} {:?}", facts.name, facts.aliases, facts.default, facts.kind));
        let commands = acl::commands(catalog).iter();
        let commands = commands
            .filter_map(|command| Some(format!("{} {:?}", command.name, command.at(version)?.categories)));
        settings.chain(commands).collect::<Vec<_>>()
    };
    let built_in = describe(Engine::Redis.into());
    let mut learned = describe(model.deployments[0].target.catalog);
    learned.retain(|fact| !built_in.contains(fact));
    insta::assert_snapshot!(learned.join("\n"));
}

#[test]
fn passwords_are_renamed_in_every_layer() {
    let base = "[redis.s]\nversion = '7.4'\npurpose = 'cache'\nusers.admin = { passwords.env = 'A', rules = '~* +@all' }\n\
        users.web = { passwords = [{ env = 'B' }, { file = '/passwords.txt' }], rules = '~* +get' }\n\
        users.job = { passwords.env = 'C', rules = '~* +get' }\n";
    let top = "extends = ['base.toml']\n[redis.s]\nusers.admin.passwords.env = 'D'\nusers.web.password.env = 'E'\n\
        unset = [\"users.job.passwords\"]\nusers.job.enabled = false\n";
    let dir = temp_dir_with(&[("base.toml", base), ("top.toml", top)]);
    succeed(dir.path(), &["check", "--fix", "top.toml"]);
    for (name, old) in [("base.toml", base), ("top.toml", top)] {
        let expected = old.replace("passwords", "password").replace("/password.txt", "/passwords.txt");
        assert_eq!(fs::read_to_string(dir.path().join(name)).unwrap(), expected);
    }
}

#[test]
#[ignore = "needs tools: run scripts/test"]
fn a_spec_that_needs_a_step_says_which() {
    let dir = unpacked();
    insta::assert_snapshot!(transcript(
        &dir.path().join("specs"),
        &["check", "imported.toml", "modules.toml"]
    ));
}

#[test]
#[ignore = "needs tools: run scripts/test"]
fn a_newer_format_is_refused() {
    const CACHE: &str = "redis.cache = { version = '7.2', config.appendonly = true }\n";
    let dir = unpacked();
    let dir = dir.path();
    let newer = |name: &str, text: &str| {
        let text = text.replacen("format = 1", "format = 2", 1).replacen("\"format\": 1", "\"format\": 2", 1);
        fs::write(dir.join(name), text).unwrap();
    };
    newer("spec.toml", &format!("format = 1\n{CACHE}"));
    newer("facts.toml", &recorded("facts.toml"));
    newer("baseline.toml", &recorded("baseline.toml"));
    let manifest = "out/standalone.toml/manifest.json";
    newer(manifest, &fs::read_to_string(dir.join(manifest)).unwrap());
    fs::write(dir.join("learned.toml"), format!("facts = ['facts.toml']\n{CACHE}")).unwrap();
    fs::write(dir.join("plain.toml"), CACHE).unwrap();

    let commands: [&[&str]; 4] = [
        &["render", "spec.toml", "-o", "new"],
        &["render", "learned.toml", "-o", "new"],
        &["drift", "plain.toml", "--baseline=baseline.toml"],
        &["render", "specs/standalone.toml", "-o", "out/standalone.toml"],
    ];
    insta::assert_snapshot!(commands.map(|args| transcript(dir, args)).join("\n"));
}
