//! The spec language: layers are parsed and merged into an untyped tree, its short forms are written out, and it is decoded
//! into records in which every value has a span. Resolving names and validating server settings is left to [`lower()`](crate::lower()).

mod command_line;
mod declare;
pub(crate) mod decode;
mod expand;
mod facts;
mod host_entry;
mod host_paths;
mod key_template;
mod load;
mod memory_files;
mod merge;
mod migration;
mod misplaced;
mod name_map;
mod names;
pub mod parse;
mod platform;
mod property;
pub mod raw;
mod recognize;
mod record_decoder;
mod records;
mod scalars;
mod seconds;
mod secret_file;
pub mod secrets;
pub mod shape;
mod sizes;
mod templates;
mod unknown_key;
pub mod variables;

use cachewright_diagnostic::{Diagnostics, SourceId, Sources};

pub use self::command_line::command_line;
pub(crate) use self::decode::{Decode, Decoder};
pub use self::expand::{Shorthands, is_inventory};
pub(crate) use self::facts::read_facts;
pub(crate) use self::host_entry::{HostEntry, LOCALHOST};
pub(crate) use self::host_paths::{DataDir, HostPath};
pub(crate) use self::key_template::ParameterType;
pub use self::key_template::{KeyPart, KeyTemplate, KeyTemplateError};
pub use self::load::{EXTENDS, FileReader, Layers, MAX_SPEC_BYTES, load, normalize};
pub use self::memory_files::MemoryFiles;
pub use self::merge::UNSET;
pub use self::name_map::NameMap;
pub(crate) use self::names::{Account, Name};
pub use self::names::{
    NAME_OR_RANGE_PATTERN, NAME_PATTERN, is_env_var, is_name, is_plain_path, sanitize_name,
};
pub use self::platform::{Advice, Capabilities};
pub use self::property::Property;
use self::raw::{RawNode, RawValue};
pub use self::recognize::{DEFAULT_SPEC, looks_like_spec};
pub use self::records::{
    AcceptSpec, ArtifactEngine, ArtifactScope, BackupSpec, BaselineSpec, BuildSpec, CredentialsSpec,
    DataType, DeclaredModule, DeploymentSpec, FactsSpec, HostSpec, HugePages, Lint, LintLevel, LintSpec,
    ManagedSpec, McpSpec, MemcachedSpec, MonitorSpec, NodeSpec, PinSpec, Platform, ProfileSpec, Purpose,
    Replicas, ReplicationSpec, Repository, SentinelsSpec, Spec, Strategy, Survives, TlsSpec, TopologyKind,
    UserSpec,
};
pub(crate) use self::records::{
    Allocator, ArtifactSpec, AuthClients, ConfigEntry, ConfigTable, ContainerSpec, KeyspaceSpec, LibraryName,
    ObserverSpec, PinRole, ReplicaOfSpec, Scores, ServiceSpec, ValueEncoding,
};
pub(crate) use self::scalars::{ByteSize, CLOSED_PORT_HELP, OneOrMany, literal_secret_error};
pub use self::scalars::{Date, HostPort, Port, SecretRef, SecretTable, UserPassword, is_reserved_variable};
pub use self::seconds::Seconds;
pub(crate) use self::secrets::literal_secrets;
pub use self::sizes::Sizes;
pub(crate) use self::templates::read_templates;
pub use self::templates::{TemplateDir, TemplateFile};
pub use self::unknown_key::TO_DO;
pub(crate) use self::unknown_key::intended_key;

/// Decodes merged layers. Returns `None` if the main file is unreadable, a layer has a syntax error, or the spec
/// is too large.
pub fn decode(layers: &Layers, diagnostics: &mut Diagnostics) -> Option<Spec> {
    if layers.has_syntax_error || layers.is_too_large {
        return None;
    }
    let node = RawNode {
        value: RawValue::Table(layers.root.clone()),
        span: layers.main_file_span?.shrink_to_start(),
    };
    let mut decoder = Decoder { diagnostics, has_missing_layer: layers.has_missing_layer };
    Spec::decode(&node, &mut decoder)
}

/// Decodes a baseline: a single TOML text without layers.
pub fn read_baseline(
    id: SourceId,
    sources: &mut Sources,
    diagnostics: &mut Diagnostics,
) -> Option<BaselineSpec> {
    decode_file(id, sources, diagnostics)
}

fn decode_file<T: Decode>(id: SourceId, sources: &mut Sources, diagnostics: &mut Diagnostics) -> Option<T> {
    let mut parsed = parse::parse_toml(id, &sources.get(id).text);
    secrets::conceal(id, parsed.as_mut().ok(), sources, diagnostics);
    let table = parsed.map_err(|error| diagnostics.push(*error)).ok()?;
    let node = RawNode { value: RawValue::Table(table), span: Sources::span(id, 0..0) };
    T::decode(&node, &mut Decoder { diagnostics, has_missing_layer: false })
}

#[cfg(test)]
mod tests {
    use crate::testing::{diagnose, lower_spec, rule_names};

    #[test]
    fn each_mistake_is_reported_once() {
        // One mistake for each expected line: the typo `zoen`, a host without an address, a version without quotes,
        // the typo `sentinal`, a port that is too high, and a string instead of a list.
        let compiled = lower_spec(
            "format = 1\nname = \"x\"\n\
             [hosts]\na = { address = \"10.0.0.1\", zoen = \"z\" }\nb = { zone = \"z\" }\n\
             [redis.s]\nversion = 7.2\ntopology = \"sentinal\"\nport = 70000\nhosts = \"a\"\n",
            &[],
        );
        let diagnostics = &compiled.diagnostics;
        let kinds: Vec<_> = diagnostics
            .iter()
            .map(|diagnostic| {
                (diagnostic.rule.name, compiled.sources.locate(diagnostic.span().unwrap()).start.line)
            })
            .collect();
        assert_eq!(
            kinds,
            [
                ("unknown-key", 4),
                ("missing-key", 5),
                ("invalid-field", 7),
                ("invalid-field", 8),
                ("invalid-field", 9),
                ("wrong-type", 10),
            ],
            "{diagnostics:#?}"
        );
    }

    #[test]
    fn bounds_are_checked() {
        let diagnostics = diagnose(
            "format = 1\nname = \"x\"\nhosts.a.address = '127.0.0.1'\n[redis.s]\nhosts = ['a']\n\
             version = \"7.2\"\ntopology = \"cluster\"\nshards = 0\n",
        );
        assert_eq!(diagnostics.len(), 1);
        assert_eq!(diagnostics[0].title, "`shards` must be 1 to 1000 shards");
    }

    #[test]
    fn a_secret_in_the_spec_is_reported_and_not_shown() {
        let diagnostics = diagnose(
            "format = 1\nname = \"x\"\nhosts.a.address = '127.0.0.1'\n[redis.s]\nhosts = ['a']\n\
             version = \"7.2\"\ntopology = \"standalone\"\n\
             users.app.password = [\"hunter2\"]\n",
        );
        assert_eq!(
            diagnostics.iter().map(|diagnostic| diagnostic.rule.name).collect::<Vec<_>>(),
            ["literal-secret"]
        );
        assert!(!diagnostics[0].title.contains("hunter2"));
    }

    #[test]
    fn a_misspelled_required_key_is_reported_once() {
        assert_eq!(rule_names("format = 1\nnmae = \"x\"\n"), ["unknown-key"]);
    }

    #[test]
    fn the_help_suggests_the_right_key() {
        let spec = "format = 1\nname = \"x\"\n[hosts]\na.address = \"10.0.0.1\"\nb = { address = \"10.0.0.2\" }\n[redis.s]\n\
            version = \"7.2\"\ntopology = \"replicated\"\ninitial-primary = \"a\"\nreplicas = [\"b\"]\ndata-dir = \"/srv/s\"\n\
            replication = { password = { env = \"P\" } }\n";
        assert!(diagnose(spec).is_empty(), "{:?}", diagnose(spec));
        // Each case replaces the text `right` in the valid spec with `wrong`, and expects one error with this help.
        for (right, wrong, help) in [
            ("data-dir", "dir", "in place of `dir`, write this under `[redis.s]`:"),
            ("data-dir", "data_dir", "did you mean `data-dir`?"),
            ("initial-primary", "master", "did you mean `initial-primary`?"),
            ("replicas", "slaves", "did you mean `replicas`?"),
            ("data-dir", "logfile", "it is one of the server's own settings: write it under `config`"),
            ("b = { address = \"10.0.0.2\" }", "b = \"10.0.0.2\"", "write `{ address = \"10.0.0.2\" }`"),
            (
                "data-dir = \"/srv/s\"",
                "config.requirepass = { vault = \"redis/s\" }",
                "a secret comes from a variable, `{ env = \"NAME\" }`, or from a file, `{ file = \"/path\" }`",
            ),
            (
                "env = \"P\"",
                "vault = \"redis/s\"",
                "a secret comes from a variable, `{ env = \"NAME\" }`, or from a file, `{ file = \"/path\" }`",
            ),
        ] {
            let diagnostics = diagnose(&spec.replace(right, wrong));
            assert_eq!(diagnostics.len(), 1, "{wrong}: {diagnostics:#?}");
            assert_eq!(diagnostics[0].help[0].text, help, "{wrong}");
        }
    }
}
