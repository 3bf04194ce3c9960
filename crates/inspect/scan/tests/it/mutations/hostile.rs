//! Malformed input: truncated, random, deeply nested, long. It must not cause a panic. If it takes exponential time,
//! the timeout in .config/nextest.toml ends the test.

use std::fmt::Write as _;

use cachewright_test_fleets::mutations::specs::{all, compile_text};
use cachewright_test_servers::random::{self, Random};

#[test]
fn truncated_input_gives_few_diagnostics() {
    let mut random = Random::new(random::seed());
    for spec in all() {
        for (path, text) in &spec.files {
            for _ in 0..120 {
                let mut end = random.below(text.len() + 1);
                while !text.is_char_boundary(end) {
                    end -= 1;
                }
                let compiled = spec.with_file(path, text[..end].to_owned()).compile();
                assert!(compiled.diagnostics.len() < 20, "{path} to byte {end}: {:#?}", compiled.diagnostics);
            }
        }
    }
}

#[test]
fn random_text_is_rejected_without_panic() {
    let mut random = Random::new(random::seed());
    let pieces = [
        "[",
        "]",
        "{",
        "}",
        "=",
        ",",
        "\"",
        "'",
        "\"\"\"",
        "\n",
        " ",
        "#",
        ".",
        "a",
        "redis",
        "hosts",
        "7.2",
        "true",
        "\\",
        "\u{0}",
        "ä",
        "\u{feff}",
        "1979-05-27",
        "0x1f",
        "-",
        "inf",
        "\r\n",
        "config",
        "name = ",
        "[redis.a]\n",
    ];
    for _ in 0..600 {
        let length = random.below(120);
        let text: String = (0..length).map(|_| *random.pick(&pieces)).collect();
        compile_text(text);
    }
    for _ in 0..200 {
        let bytes: Vec<u8> = (0..random.below(400)).map(|_| random.next().to_le_bytes()[0]).collect();
        compile_text(String::from_utf8_lossy_owned(bytes));
    }
}

#[test]
fn deep_and_long_texts_are_safe() {
    for deep in ["[", "{ a = ", "[{ a = "] {
        compile_text(format!("x = {}", deep.repeat(20_000)));
    }
    compile_text(format!("[{}]\nx = 1\n", vec!["a"; 20_000].join(".")));
    compile_text(format!("{} = 1\n", "k".repeat(1_000_000)));
    compile_text(format!("name = \"{}\"\n", "n".repeat(1_000_000)));
    compile_text(format!("format = {}\n", "9".repeat(100_000)));
    compile_text(format!("format = 1e{}\n", "9".repeat(100_000)));
    compile_text("a = 1\n".repeat(20_000));
    compile_text("[a\n".repeat(20_000));
    compile_text("x = \"\"\"\n".to_owned() + &"y = 1\n".repeat(20_000));
    compile_text("!\n".repeat(20_000));
    compile_text("\"".repeat(1_000_000));

    // Each of these deployments has one mistake: its host is not declared.
    let mut deployments = String::new();
    for n in 0..300 {
        let version = "version = \"7.2\"\ntopology = \"standalone\"\n";
        writeln!(deployments, "[redis.d{n}]\n{version}hosts = [\"h{n}\"]").unwrap();
    }
    assert_eq!(compile_text(format!("format = 1\nname = \"x\"\n{deployments}")).diagnostics.len(), 300);
}

#[test]
fn huge_numbers_are_reported() {
    for key in ["port", "shards", "replicas", "write-rate"] {
        for number in ["9223372036854775807", "-9223372036854775808", "1e400", "nan", "0xffffffffffffffff"] {
            let text = "format = 1\nname = \"x\"\n[hosts]\na = { address = \"127.0.0.1\" }\n[redis.s]\n\
                        version = \"7.2\"\ntopology = \"cluster\"\nhosts = [\"a\"]\nshards = 3\n\
                        replicas = 0\nsurvives = \"nothing\"\n";
            // Comment out the key's valid line, if there is one, and append the key with the huge number.
            let text = text.replace(&format!("{key} = "), "unset = []\n#") + &format!("{key} = {number}\n");
            let compiled = compile_text(text);
            // The only valid case: a write rate may be as large as `i64::MAX`.
            let is_valid = key == "write-rate" && number == "9223372036854775807";
            assert_eq!(
                compiled.diagnostics.is_empty(),
                is_valid,
                "{key} = {number}: {:#?}",
                compiled.diagnostics
            );
        }
    }
}
