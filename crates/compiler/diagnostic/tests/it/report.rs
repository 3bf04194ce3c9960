//! Messages as users see them: each snapshot shows the source files and then the messages about them.

use cachewright_diagnostic::output::{HumanOptions, human};
use cachewright_diagnostic::{Diagnostic, Diagnostics, Location, SourceId, Sources, Span, builtin};

const SHOP: &str = r#"format = 1
name = "shop"

[redis.sessions]
version = "6.2"
topology = "standalone"
host = "cache-a1"

[redis.sessions.config]
maxmemory = "4gb"
maxmemory-policy = "volatile-lur"
maxmemory-clients = "10%"
save = [
  "900 1",
  "300 10",
  "sixty 10000",
]
"#;

const BASE: &str = "[hosts]\ncache-a1 = { address = \"10.0.1.11\" }\n";

struct Case {
    sources: Sources,
    diagnostics: Diagnostics,
}

impl Case {
    fn new() -> Self {
        Case { sources: Sources::default(), diagnostics: Diagnostics::default() }
    }

    fn shop() -> (Self, SourceId) {
        let mut case = Case::new();
        let shop = case.sources.add("prod/shop.toml", SHOP);
        (case, shop)
    }

    /// The span of the first `needle`.
    fn span_of(&self, id: SourceId, needle: &str) -> Span {
        let start = self.sources.get(id).text.find(needle).expect("the text holds it");
        Sources::span(id, start..start + needle.len())
    }

    fn render_human(&self) -> String {
        human::render(&self.diagnostics, &self.sources, &HumanOptions::default())
    }

    /// The input, with invisible characters made visible, and the message.
    fn snapshot(&self) -> String {
        let mut out = String::new();
        for source in self.sources.iter() {
            out += "──── ";
            out += &source.name;
            out.push('\n');
            for line in source.text.split_inclusive('\n') {
                let line = line.replace('\t', "→").replace('\r', "␍");
                out.push_str(&line);
            }
            if !source.text.ends_with('\n') {
                out.push_str("⏎ missing\n");
            }
        }
        out + &format!("════ message\n{}", self.render_human())
    }
}

#[test]
fn one_span() {
    let (mut case, shop) = Case::shop();
    case.diagnostics.push(
        Diagnostic::new(
            builtin::UNAVAILABLE_DIRECTIVE,
            case.span_of(shop, "maxmemory-clients"),
            "`maxmemory-clients` needs Redis 7.0, and `sessions` runs 6.2",
        )
        .label("not known to 6.2")
        .help("raise `version` to 7.0 or later, or remove the directive"),
    );
    insta::assert_snapshot!(case.snapshot());
}

#[test]
fn two_spans() {
    let (mut case, shop) = Case::shop();
    case.diagnostics.push(
        Diagnostic::new(
            builtin::UNAVAILABLE_DIRECTIVE,
            case.span_of(shop, "maxmemory-clients"),
            "`maxmemory-clients` needs Redis 7.0, and `sessions` runs 6.2",
        )
        .related(case.span_of(shop, "\"6.2\""), "the version is set here")
        .help("raise `version` to 7.0 or later, or remove the directive")
        .note("a 6.2 server refuses to start with it (\"Bad directive or wrong number of arguments\")"),
    );
    insta::assert_snapshot!(case.snapshot());
}

#[test]
fn two_files() {
    let (mut case, shop) = Case::shop();
    let base = case.sources.add("base.toml", BASE);
    case.diagnostics.push(
        Diagnostic::new(
            builtin::PORT_CLASH,
            case.span_of(shop, "host = \"cache-a1\""),
            "two servers on port 6379 of `cache-a1`",
        )
        .label("this one")
        .related(case.span_of(base, "cache-a1"), "the host is declared here")
        .related(case.span_of(shop, "[redis.sessions]"), "the deployment"),
    );
    case.diagnostics.push(Diagnostic::new(
        builtin::UNUSED_HOST,
        case.span_of(base, "cache-a1"),
        "nothing runs on `cache-a1`",
    ));
    insta::assert_snapshot!(case.snapshot());
}

#[test]
fn several_lines() {
    let (mut case, shop) = Case::shop();
    let list = "[\n  \"900 1\",\n  \"300 10\",\n  \"sixty 10000\",\n]";
    case.diagnostics.push(
        Diagnostic::new(builtin::INVALID_VALUE, case.span_of(shop, list), "`save` takes pairs of numbers")
            .label("the third is none")
            .related(case.span_of(shop, "\"sixty 10000\""), "`sixty` is not a number"),
    );
    insta::assert_snapshot!(case.snapshot());
}

#[test]
fn no_span() {
    let mut case = Case::new();
    let base = case.sources.add("base.toml", BASE);
    case.diagnostics.push(
        Diagnostic::at(
            builtin::UNREADABLE_FILE,
            Location::Named("prod/\u{1b}[31mshop.toml".into()),
            "cannot read the spec",
        )
        .note("No such file or directory (os error 2)"),
    );
    case.diagnostics.push(
        Diagnostic::at(
            builtin::UNREPRESENTABLE,
            Location::Output { path: "cache-a1/redis.conf".into(), line: 17 },
            "the template changed `maxmemory`",
        )
        .related(case.span_of(base, "address"), "the host of the file")
        .help("remove the line from the template"),
    );
    case.diagnostics.push(Diagnostic::at(
        builtin::UNUSED_HOST,
        Location::Named("prod/shop.toml".into()),
        "no more to say",
    ));
    insta::assert_snapshot!(case.snapshot());
}

#[test]
fn a_fix() {
    let (mut case, shop) = Case::shop();
    let value = case.span_of(shop, "\"volatile-lur\"");
    let diagnostic =
        Diagnostic::new(builtin::INVALID_VALUE, value, "`maxmemory-policy` has no choice `volatile-lur`");
    case.diagnostics.push(diagnostic.clone().fix(value, "\"volatile-lru\""));
    case.diagnostics.push(diagnostic.clone().fix(case.span_of(shop, "maxmemory-policy"), "policy"));
    case.diagnostics.push(diagnostic.clone().fix(case.span_of(shop, "maxmemory-clients = \"10%\"\n"), ""));
    case.diagnostics.push(diagnostic.clone().fix(Sources::span(shop, 0..0), "# checked\n"));
    case.diagnostics.push(diagnostic.fix(value, "[\n  \"a\",\n  \"b\",\n]"));
    insta::assert_snapshot!(case.snapshot());
}

#[test]
fn many_helps() {
    let (mut case, shop) = Case::shop();
    let mut diagnostic = Diagnostic::new(
        builtin::DOES_NOT_SURVIVE,
        case.span_of(shop, "standalone"),
        "`sessions` dies with its host",
    );
    for help in ["run a replica", "run a cluster", "say `survives = \"nothing\"`:\nthen nobody is surprised"]
    {
        diagnostic = diagnostic.help(help);
    }
    case.diagnostics.push(diagnostic.note("one host, one zone").note("measured on 6.2.14"));
    insta::assert_snapshot!(case.snapshot());
}

#[test]
fn crlf_tabs_and_wide_characters() {
    let mut case = Case::new();
    let id = case.sources.add("dos.toml", "[hosts]\r\n\t漢字 =\t{ addres = \"größe\" }\t# x\r\n\tb = 1\r\n");
    case.diagnostics.push(
        Diagnostic::new(builtin::UNKNOWN_KEY, case.span_of(id, "addres"), "no key `addres`")
            .label("here")
            .related(case.span_of(id, "漢字"), "of this host"),
    );
    case.diagnostics.push(Diagnostic::new(
        builtin::WRONG_TYPE,
        case.span_of(id, "b = 1\r\n"),
        "the line break is not marked",
    ));
    case.diagnostics.push(Diagnostic::new(
        builtin::WRONG_TYPE,
        case.span_of(id, "\"größe\""),
        "umlauts are one column wide",
    ));
    insta::assert_snapshot!(case.snapshot());
}

#[test]
fn the_end_of_a_text_and_an_empty_one() {
    let mut case = Case::new();
    let closed = case.sources.add("closed.toml", "a = 1\n");
    let open = case.sources.add("open.toml", "a = 1");
    let empty = case.sources.add("empty.toml", "");
    // At the end of each text, then past the end, then on the final line break.
    for (id, at) in [(closed, 6..6), (open, 5..5), (empty, 0..0), (open, 90..99), (closed, 5..6)] {
        case.diagnostics.push(
            Diagnostic::new(builtin::MISSING_KEY, Sources::span(id, at), "`format` is missing").label("here"),
        );
    }
    insta::assert_snapshot!(case.snapshot());
}

#[test]
fn long_lines() {
    let mut case = Case::new();
    let entry = |n: usize| format!("{{\"name\": \"cache-{n:02}\", \"zone\": \"größe-{n:02}\"}}");
    let text: Vec<String> = (0..30).map(entry).collect();
    let id = case.sources.add("hosts.json", format!("[{}]\n", text.join(", ")));
    for needle in ["\"cache-00\"", "\"cache-15\"", "\"cache-29\""] {
        case.diagnostics.push(
            Diagnostic::new(
                builtin::UNUSED_HOST,
                case.span_of(id, needle),
                format!("nothing runs on {needle}"),
            )
            .label("this one"),
        );
    }
    case.diagnostics.push(
        Diagnostic::new(builtin::PORT_CLASH, case.span_of(id, "\"cache-20\""), "far apart")
            .label("this one")
            .related(case.span_of(id, "\"cache-02\""), "too far to be seen"),
    );
    insta::assert_snapshot!(case.snapshot());
}

#[test]
fn secrets_are_not_shown() {
    let mut case = Case::new();
    let text = "[users.app]\npassword = \"hunter2-geheim\" # rules\nkey = '''\nfirst-part\nsecond-part''' # end\nrules = \"~*\"\n";
    let id = case.sources.add("shop.toml", text);
    let single_line_secret = case.span_of(id, "\"hunter2-geheim\"");
    let multiline_secret = case.span_of(id, "'''\nfirst-part\nsecond-part'''");
    case.sources.mark_secrets([single_line_secret, multiline_secret]);
    case.diagnostics.push(
        Diagnostic::new(builtin::LITERAL_SECRET, single_line_secret, "a password stands in the spec")
            .label("this one"),
    );
    case.diagnostics.push(Diagnostic::new(
        builtin::UNKNOWN_KEY,
        case.span_of(id, "# rules"),
        "on the same line, behind it",
    ));
    case.diagnostics.push(
        Diagnostic::new(builtin::UNKNOWN_KEY, case.span_of(id, "password"), "on the same line, before it")
            .fix(single_line_secret, "z"),
    );
    case.diagnostics.push(Diagnostic::new(
        builtin::UNKNOWN_KEY,
        Sources::span(id, single_line_secret.range().start + 3..single_line_secret.range().end - 3),
        "within it",
    ));
    case.diagnostics.push(
        Diagnostic::new(builtin::LITERAL_SECRET, multiline_secret, "on several lines").label("all of it"),
    );
    case.diagnostics.push(
        Diagnostic::new(builtin::UNKNOWN_KEY, case.span_of(id, "# end"), "behind the last line")
            .fix(multiline_secret, "x"),
    );
    case.diagnostics.push(
        Diagnostic::new(builtin::UNKNOWN_KEY, case.span_of(id, "rules = "), "the line below")
            .fix(single_line_secret, "y"),
    );

    let json = cachewright_diagnostic::output::json::render(&case.diagnostics, &case.sources);
    for part in ["hunter2", "geheim", "first", "second"] {
        assert!(!case.render_human().contains(part), "{part}:\n{}", case.render_human());
        assert!(!json.contains(part), "{part}:\n{json}");
    }
    insta::assert_snapshot!(case.snapshot());
}

#[test]
fn secrets_on_long_lines_are_not_shown() {
    // The bytes before the secret. A long line is cut 60 columns before its mark, and to 200 columns.
    for before in [0, 10, 58, 59, 60, 61, 140, 300] {
        let mut case = Case::new();
        let padding = "x".repeat(before);
        let tail = "y".repeat(300);
        let text = format!("\"{padding}\" \"{}\" here {tail}", "s3cr3t".repeat(60));
        let id = case.sources.add("hosts.json", text);
        let secret = case.span_of(id, &format!("\"{}\"", "s3cr3t".repeat(60)));
        case.sources.mark_secrets([secret]);
        case.diagnostics.push(Diagnostic::new(
            builtin::UNKNOWN_KEY,
            case.span_of(id, "here"),
            "behind a long secret",
        ));
        case.diagnostics.push(Diagnostic::new(builtin::UNKNOWN_KEY, Sources::span(id, 0..1), "before it"));
        let text = case.render_human();
        assert!(!text.contains("s3") && !text.contains("3t"), "{before}:\n{text}");
        assert!(text.contains("•••\" here y"), "{before}:\n{text}");
    }
}

#[test]
fn colors() {
    let (mut case, shop) = Case::shop();
    case.diagnostics.push(
        Diagnostic::new(builtin::RENAMED_DIRECTIVE, case.span_of(shop, "maxmemory-policy"), "an old name")
            .label("old")
            .related(case.span_of(shop, "\"6.2\""), "since this version")
            .help("use the new one"),
    );
    let options = HumanOptions { color: true, ..HumanOptions::default() };
    let text = human::render(&case.diagnostics, &case.sources, &options);
    insta::assert_snapshot!(text.replace('\u{1b}', "␛"));
}

#[test]
fn no_findings_print_nothing() {
    let (case, _) = Case::shop();
    assert_eq!(case.render_human(), "");
    assert_eq!(
        human::no_findings_line("shop.toml", 4, 12),
        "shop.toml: 4 deployments, 12 nodes: no findings\n"
    );
    assert_eq!(human::no_findings_line("shop.toml", 1, 1), "shop.toml: 1 deployment, 1 node: no findings\n");
}

#[test]
fn the_summary_counts_levels_and_files() {
    let (mut case, shop) = Case::shop();
    let base = case.sources.add("base.toml", BASE);
    case.diagnostics.push(Diagnostic::new(builtin::UNUSED_HOST, Sources::span(base, 0..1), "a"));
    assert_eq!(
        human::summary(&case.diagnostics, &case.sources),
        "1 warning in 1 file\nrun `cachewright explain unused-host` for more\n"
    );
    case.diagnostics.push(Diagnostic::new(builtin::SYNTAX, Sources::span(shop, 0..1), "b"));
    case.diagnostics.push(Diagnostic::new(builtin::SYNTAX, Sources::span(shop, 1..2), "c"));
    assert_eq!(
        human::summary(&case.diagnostics, &case.sources),
        "2 errors, 1 warning in 2 files\nrun `cachewright explain RULE` for more\n"
    );
}

mod json {
    use super::*;

    #[test]
    fn no_findings_are_a_document_too() {
        let (case, _) = Case::shop();
        let text = cachewright_diagnostic::output::json::render(&case.diagnostics, &case.sources);
        let value: serde_json::Value = serde_json::from_str(&text).unwrap();
        assert_eq!(value["findings"], serde_json::json!([]));
        assert_eq!(value["summary"], serde_json::json!({"errors": 0, "warnings": 0, "silenced": 0}));
    }
}

mod any_span {
    use proptest::prelude::*;

    use super::*;

    const SECRET: &str = "s3cr3t-w0rd";

    /// Texts with difficult characters and one secret, each with the offset of that secret.
    fn text() -> impl Strategy<Value = (String, usize)> {
        let part = prop_oneof![
            Just("\n".to_owned()),
            Just("\r\n".to_owned()),
            Just("\t".to_owned()),
            Just("\r".to_owned()),
            Just("漢é👩‍👩‍👧\u{301}\u{202e}\0\u{1b}".to_owned()),
            Just("z".repeat(230)),
            "[a-z =\"\\[\\]#]{0,12}",
        ];
        (prop::collection::vec(part.clone(), 0..14), prop::collection::vec(part, 0..14)).prop_map(
            |(before, after)| {
                let before = before.concat();
                let text = format!("{before}{SECRET}{}", after.concat());
                (text, before.len())
            },
        )
    }

    /// Any span: also reversed, past the end of the text, or inside a character.
    fn span(id: SourceId) -> impl Strategy<Value = Span> {
        let byte = prop_oneof![0u32..300, 0u32..2000, Just(u32::MAX)];
        (byte.clone(), byte).prop_map(move |(start, end)| Span { source: id, start, end })
    }

    /// The IDs that the first two sources get. The strategies need them before the test adds its sources.
    fn ids() -> [SourceId; 2] {
        let mut sources = Sources::default();
        [sources.add("", ""), sources.add("", "")]
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(1500))]
        #[test]
        fn is_shown_without_panic_and_without_secrets(
            (first, at) in text(),
            (second, other_at) in text(),
            primary in span(ids()[0]),
            related in prop::collection::vec(prop_oneof![span(ids()[0]), span(ids()[1])], 0..4),
            fix in span(ids()[0]),
            color in any::<bool>(),
        ) {
            let mut sources = Sources::default();
            let a = sources.add("a.toml", first);
            let b = sources.add("b.toml", second);
            sources.mark_secrets([Sources::span(a, at..at + SECRET.len()), Sources::span(b, other_at..other_at + SECRET.len())]);
            let mut diagnostic = Diagnostic::new(builtin::SYNTAX, primary, "title").label("label").fix(fix, "new");
            for span in related {
                diagnostic = diagnostic.related(span, "related");
            }
            let diagnostics: Diagnostics = [diagnostic].into_iter().collect();
            let options = HumanOptions { color, ..HumanOptions::default() };
            let human = human::render(&diagnostics, &sources, &options);
            prop_assert!(human.contains("title"));
            for start in 0..SECRET.len() - 4 {
                prop_assert!(!human.contains(&SECRET[start..start + 4]), "{}", human);
            }
            // Colours are escapes around the same text, so width and safety are the same as without them.
            let plain = human::render(&diagnostics, &sources, &HumanOptions { color: false, ..HumanOptions::default() });
            prop_assert_eq!(anstream::adapter::strip_str(&human).to_string(), plain.as_str());
            prop_assert!(!plain.contains(['\u{1b}', '\u{1}', '\u{2}', '\0', '\r']), "{:?}", plain);
            let excerpts = plain.lines().filter(|line| line.contains("| "));
            prop_assert!(excerpts.map(|line| line.chars().count()).all(|width| width < 260), "{}", plain);
            let json = cachewright_diagnostic::output::json::render(&diagnostics, &sources);
            prop_assert!(serde_json::from_str::<serde_json::Value>(&json).is_ok());
            prop_assert!(!json.contains(SECRET));
        }
    }
}
