//! Parses a corpus of existing configuration files, and checks that writing them back changes nothing.
//!
//! The corpus records whether Redis 7.0.15 started with each file, and our readers must agree with that.
//! `corpus_tests!` at the end turns the functions into tests.

use std::fs;

use cachewright_servers::text::acl::{AclFile, AclLineKind, write_acl_line};
use cachewright_servers::text::argv::{ArgvItem, OptionSpec, TakesValue, read_argv};
use cachewright_servers::text::conf::{ConfDoc, ConfLineKind, split_args, write_directive};
use cachewright_servers::text::env_file::EnvFile;
use cachewright_servers::text::memcached_conf::MemcachedConfFile;
use cachewright_test_servers::corpus::Corpus;
use serde_json::Value;

fn redis_and_sentinel_files_round_trip(corpus: &Corpus) {
    for entry in corpus.files(&["redis", "sentinel"]) {
        let name = entry.path.display();
        let bytes = entry.bytes();
        let doc = ConfDoc::parse(bytes.clone());
        assert_eq!(doc.to_bytes(), bytes, "{name}");
        let joined: Vec<u8> = doc.lines().iter().flat_map(|line| doc.bytes(line.span).to_vec()).collect();
        assert_eq!(joined, bytes, "{name}");
        for (_, directive) in doc.directives() {
            let values: Vec<&[u8]> = directive.args.iter().map(|arg| arg.value.as_slice()).collect();
            let written = write_directive(&directive.name.to_string_lossy(), &values).unwrap();
            let read = split_args(written.as_bytes(), 0).unwrap();
            let read: Vec<&[u8]> = read.iter().skip(1).map(|arg| arg.value.as_slice()).collect();
            assert_eq!(read, values, "{name}: {written}");
        }
    }
}

fn redis_7_0_15_agrees_about_quotes(corpus: &Corpus) {
    for entry in corpus.files(&["redis", "sentinel"]) {
        let name = entry.path.display();
        let bytes = entry.bytes();

        let doc = ConfDoc::parse(bytes);
        let first_bad = doc.lines().iter().position(|line| matches!(line.kind, ConfLineKind::Invalid(_)));
        match entry.verdict.unwrap().error {
            None => assert_eq!(first_bad, None, "{name}: the server accepts this file"),
            Some(error) if error.contains("Unbalanced quotes") => {
                assert!(first_bad.is_some(), "{name}: the server refuses its quotes");
            }
            // Other errors are about names and values, which this reader does not check.
            Some(_) => {}
        }
    }
}

fn acl_files_round_trip_and_redis_7_0_15_agrees(corpus: &Corpus) {
    for entry in corpus.files(&["acl"]) {
        let name = entry.path.display();
        let bytes = entry.bytes();
        let file = AclFile::parse(bytes.clone());
        assert_eq!(file.to_bytes(), bytes, "{name}");
        if !entry.is_rejected() {
            assert_eq!(file.errors().collect::<Vec<_>>(), Vec::<&_>::new(), "{name}: the server accepts it");
        }
        for line in file.lines() {
            let AclLineKind::User(user) = &line.kind else { continue };
            if !user.rules.errors.is_empty() {
                continue;
            }
            let rules = user.rules.without_spans();
            let written = write_acl_line(&user.name.to_string_lossy(), &rules).unwrap();
            let again = AclFile::parse(written);
            assert_eq!(again.users().next().unwrap().1.rules.without_spans(), rules, "{name}");
        }
    }
}

/// Whether a file starts with an assignment, as /etc/sysconfig/memcached does. memcached.conf starts with an option.
fn looks_like_env_file(bytes: &[u8]) -> bool {
    let text = String::from_utf8_lossy(bytes);
    let first = text.lines().map(str::trim).find(|line| !line.is_empty() && !line.starts_with(['#', ';']));
    let name = first.and_then(|line| line.split_once('=')).map(|(name, _)| name);
    name.is_some_and(|name| name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_'))
}

fn memcached_files_round_trip(corpus: &Corpus) {
    for entry in corpus.files(&["memcached"]) {
        let name = entry.path.display();
        let bytes = entry.bytes();
        if looks_like_env_file(&bytes) {
            let file = EnvFile::parse(bytes.clone());
            assert_eq!(file.to_bytes(), bytes, "{name}");
            assert!(!file.entries().is_empty(), "{name}");
        } else {
            let conf = MemcachedConfFile::parse(bytes.clone());
            assert_eq!(conf.to_bytes(), bytes, "{name}");
        }
    }
}

/// The short and long names of the memcached 1.6.18 options that take a value.
const OPTIONS_WITH_VALUE: &[(char, &str)] = &[
    ('a', "unix-mask"),
    ('p', "port"),
    ('s', "unix-socket"),
    ('U', "udp-port"),
    ('m', "memory-limit"),
    ('c', "conn-limit"),
    ('l', "listen"),
    ('u', "user"),
    ('P', "pidfile"),
    ('f', "slab-growth-factor"),
    ('n', "slab-min-size"),
    ('t', "threads"),
    ('D', "delimiter"),
    ('R', "max-reqs-per-event"),
    ('b', "listen-backlog"),
    ('B', "protocol"),
    ('I', "max-item-size"),
    ('Y', "auth-file"),
    ('e', "memory-file"),
    ('o', "extended"),
];

fn memcached_command_lines_are_read(corpus: &Corpus) {
    let specs: Vec<OptionSpec<'_>> = OPTIONS_WITH_VALUE
        .iter()
        .map(|&(short, name)| OptionSpec { name, short: Some(short), takes_value: TakesValue::Required })
        // The remaining short options, read as switches. Only `-v` needs its long name here.
        .chain("AMkrvdLCSFXWZ".chars().map(|short| OptionSpec {
            name: if short == 'v' { "verbose" } else { "" },
            short: Some(short),
            takes_value: if short == 'v' { TakesValue::OptionalLong } else { TakesValue::No },
        }))
        .collect();
    let lines: Vec<Value> =
        serde_json::from_slice(&fs::read(corpus.root.join("memcached_cmdlines.json")).unwrap()).unwrap();
    let mut options = 0;
    let mut bad = 0;
    for line in &lines {
        let args: Vec<&str> =
            line["argv"].as_array().unwrap().iter().skip(1).filter_map(Value::as_str).collect();
        for item in read_argv(&args, &specs) {
            match item {
                ArgvItem::Option { .. } => options += 1,
                ArgvItem::Invalid { .. } => bad += 1,
                _ => {}
            }
        }
    }
    // The command lines were written by others, so a few errors are tolerated: fewer than one for 20 options.
    assert!(options > 20 * bad.max(1), "{options} options, {bad} that could not be read");
}

cachewright_test_servers::corpus_tests!(
    redis_and_sentinel_files_round_trip,
    redis_7_0_15_agrees_about_quotes,
    acl_files_round_trip_and_redis_7_0_15_agrees,
    memcached_files_round_trip,
    memcached_command_lines_are_read,
);
