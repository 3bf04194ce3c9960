//! Code outside `crates/compiler/platforms` asks what a platform can do, and never which one it is.

use cachewright_model::spec::Platform;
use regex::Regex;

use crate::sources::production_code;

/// The files and directories that may name a platform, and why.
const ALLOWED: [(&str, &str); 6] = [
    ("crates/compiler/platforms/", "the platforms' own code"),
    (
        "crates/inspect/scan/src/readers/",
        "a reader of containers or units says which platform its format is for",
    ),
    (
        "crates/inspect/scan/src/unsupported/evidence.rs",
        "recognizes unsupported Terraform modules by their names",
    ),
    ("crates/compiler/model/src/spec/records/platform.rs", "decodes the key `platform`"),
    ("crates/compiler/model/src/spec/platform.rs", "finds a row, and a service's table, by name"),
    ("crates/compiler/servers/src/catalog/managed.rs", "finds a service's table by name"),
];

/// Matches every way to get at one platform: by its name, its title, its module or its table.
fn naming_pattern() -> Regex {
    let modules: Vec<String> = Platform::all().map(|platform| platform.name().replace('-', "_")).collect();
    let modules = modules.join("|");
    let services: Vec<&str> =
        Platform::all().filter(|platform| platform.is_managed()).map(Platform::name).collect();
    let services = services.join("|");
    let pattern = [
        r"Platform::named\b".to_owned(),
        r"\bfor_platform\(".to_owned(),
        format!(r"\b({modules})::(\{{[^}}]*)?platform\b"),
        format!(r#""({services})""#),
        r"(platform(\(\))?|service)\s*\.(name|title)(\(\))?\s*(==|!=|\.(starts_with|ends_with|contains|eq))"
            .to_owned(),
        r"(==|!=|match\b|matches!\()\s*[\w.()]*platform(\(\))?\s*\.(name|title)\(\)".to_owned(),
        r"(==|!=)\s*Platform::default\(\)".to_owned(),
    ];
    Regex::new(&pattern.join("|")).unwrap()
}

#[test]
fn only_the_code_of_a_platform_names_it() {
    let pattern = naming_pattern();
    let mut named = Vec::new();
    for (path, code) in production_code() {
        named.extend(pattern.find(&code).map(|found| format!("{path}: {}", found.as_str())));
    }
    for (place, why) in ALLOWED {
        assert!(named.iter().any(|line| line.starts_with(place)), "{place} needs no exception ({why})");
    }
    named.retain(|line| ALLOWED.iter().all(|(place, _)| !line.starts_with(place)));
    assert!(named.is_empty(), "add a capability to schemas/platforms.toml instead:\n{}", named.join("\n"));
}

#[test]
fn the_pattern_tells_names_from_capabilities() {
    let pattern = naming_pattern();
    for code in [
        "node.platform() == cachewright_platforms::compose::platform()",
        "use cachewright_platforms::redis_cloud::{self, platform};",
        "node.platform().name() == \"kubernetes\"",
        "match host.platform.name() {",
        "matches!(node.platform().title(), \"Compose\")",
        "managed.service.title != \"ElastiCache\"",
        "platform == Platform::default()",
        "Platform::named(\"hosts\")",
        "write_table(\"elasticache\")",
    ] {
        assert!(pattern.is_match(code), "{code}");
    }
    for code in ["node.platform().has_pods()", "old.platform() != new.platform()", "text(platform.name())"] {
        assert!(!pattern.is_match(code), "{code}");
    }
}
