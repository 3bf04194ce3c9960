//! Checks that a file is what an input claims it to be.
//!
//! A checkout also holds files that its authors must not see, such as a `secrets.env` or credentials written by a CI
//! step. Many of them parse as TOML, JSON or redis.conf, and diagnostics would then quote every line as unknown.

use std::ffi::OsStr;
use std::path::Path;

use super::FileError;
use crate::diagnostic::{Sources, closest_match};
use crate::servers::catalog::{self, Engine};
use crate::spec::parse::parse;
use crate::spec::{EXTENDS, FactsSpec, Spec, UNSET};

/// The variables of `/etc/sysconfig/memcached`, the only environment file that is known to hold no secrets.
const SYSCONFIG_VARIABLES: [&str; 5] = ["PORT", "USER", "MAXCONN", "CACHESIZE", "OPTIONS"];

/// Accepts layers, facts files and templates. `real_path` is `path` with its symlinks resolved.
pub(super) fn expect_spec_file(path: &Path, real_path: &Path, text: &str) -> Result<(), FileError> {
    let extension = |path: &Path| path.extension().and_then(OsStr::to_str).map(str::to_ascii_lowercase);
    let has_spec_keys = match (extension(path).as_deref(), extension(real_path).as_deref()) {
        (Some("j2"), Some("j2")) => return Ok(()),
        (Some("j2"), _) => return Err(FileError::UnexpectedContent("a template (.j2)")),
        (Some("toml"), Some("toml")) => {
            let (table, _) = toml::de::DeTable::parse_recoverable(text);
            is_majority(table.get_ref().keys().map(|key| is_spec_key(key.get_ref())))
        }
        (Some("json"), Some("json")) => {
            let text = text.trim_start_matches('\u{feff}');
            let mut sources = Sources::default();
            let id = sources.add("layer.json", text);
            match parse(id, sources.get(id)) {
                Ok(table) => is_majority(table.entries.keys().map(|key| is_spec_key(key))),
                // Syntax errors are reported without an excerpt.
                Err(_) => text.trim_start().starts_with('{'),
            }
        }
        _ => return Err(FileError::UnexpectedContent("part of a spec (.toml or .json)")),
    };
    has_spec_keys
        .then_some(())
        .ok_or(FileError::UnexpectedContent("part of a spec (too many unknown top-level keys)"))
}

/// Accepts redis.conf, sentinel.conf, ACL files, and memcached's options or sysconfig file.
pub(super) fn expect_server_config(text: &str) -> Result<(), FileError> {
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
    let is_sysconfig =
        |line: &str| line.split_once('=').is_some_and(|(name, _)| SYSCONFIG_VARIABLES.contains(&name));
    if lines.clone().all(is_sysconfig) || is_majority(lines.map(is_config_line)) {
        Ok(())
    } else {
        Err(FileError::UnexpectedContent("server configuration"))
    }
}

/// Whether more than half are true. An empty file passes.
fn is_majority(recognized: impl Iterator<Item = bool>) -> bool {
    recognized
        .map(|is_known| if is_known { 1 } else { -1 })
        .reduce(|a, b| a + b)
        .is_none_or(|balance: i64| balance > 0)
}

/// Whether `key` is a top-level key of a spec or facts file. Typos match too, so that they can be reported later.
fn is_spec_key(key: &str) -> bool {
    let fields = Spec::RECORD.fields.iter().chain(FactsSpec::RECORD.fields).map(|field| field.key);
    closest_match(key, fields.chain([EXTENDS.key, UNSET.key, "$schema"])).is_some()
}

fn is_config_line(line: &str) -> bool {
    let (name, value) = line.split_once([' ', '\t']).unwrap_or((line, ""));
    if let Some(memcached_option) = name.strip_prefix("--").or(name.strip_prefix('-')) {
        let is_single_letter = memcached_option.len() == 1;
        let long_name = memcached_option.split('=').next().unwrap_or_default();
        return is_single_letter || catalog::memcached::option(long_name).is_some();
    }
    // `port = 1` and `port: 1` are other formats.
    if name.contains(['=', ':']) || value.trim_start().starts_with('=') {
        return false;
    }
    let engines = [Engine::Redis, Engine::Valkey];
    let known_names = engines.into_iter().flat_map(catalog::directives).map(|directive| directive.name);
    engines.into_iter().any(|engine| catalog::directive(engine, name).is_some())
        || closest_match(name, known_names.chain(["sentinel", "user"])).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn server_configuration_is_recognized_despite_mistakes() {
        for text in [
            "# empty\n",
            "maxmemroy 1gb\n",
            "port 1\nSLAVEOF a 1\nmy-module.size 1\n",
            "user app on >secret\n",
            "sentinel monitor main 10.0.0.1 6379 2\n",
            "-d\n--memory-limit=64\n",
            "PORT=\"11211\"\nOPTIONS=\"\"\n",
        ] {
            assert!(expect_server_config(text).is_ok(), "{text}");
        }
    }

    #[test]
    fn credential_files_are_not_server_configuration() {
        for text in [
            "hunter2\n",
            "-hunter2\n",
            "PORT=1\nUSER=app\nTOKEN=hunter2\n",
            "export TOKEN=hunter2\n",
            "port = 1\nuser = app\ntoken = hunter2\n",
            "port: 1\nuser: app\ntoken: hunter2\n",
            "-----BEGIN KEY-----\nhunter2\n-----END KEY-----\n",
        ] {
            assert!(expect_server_config(text).is_err(), "{text}");
        }
    }

    #[test]
    fn layers_are_recognized_by_their_top_level_keys() {
        for (name, text, is_layer) in [
            ("a.toml", "", true),
            ("a.toml", "[redsi.main]\n", true),
            ("a.json", r#"{"hosts": {}}"#, true),
            ("a.toml", "TOKEN='hunter2'\n", false),
            ("a.json", r#"{"name": "ci", "token": "hunter2"}"#, false),
            ("a.json", r#""hunter2""#, false),
            ("a.json", "{\"token\": \"hunter2\t\"}", false),
            ("a.json", r#"{"token": "hunter2", "n": 1e999}"#, false),
            ("a.env", "name='hunter2'\n", false),
        ] {
            assert_eq!(expect_spec_file(Path::new(name), Path::new(name), text).is_ok(), is_layer, "{text}");
        }
    }
}
