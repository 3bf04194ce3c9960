//! Marks the secrets in the files of an output directory, for the diffs of `render --check`.

use std::ops::Range;
use std::path::Path;

use cachewright_diagnostic::{MappedText, Provenance, Sources, Span};
use cachewright_model::spec::secrets::{may_take_secret, secret_spans_in_conf};
use cachewright_servers::catalog::{Engine, directive};
use cachewright_servers::text::conf::ConfDoc;

use super::PublicWords;
use super::passwords::{in_any_file, in_directives};
use super::pieces::pieces;
use crate::ConfigKind;
use crate::glance::extension;

/// Marks the secrets in a file as `render` wrote it. A spec has no passwords, but it can have hashes, URLs and the
/// arguments of modules.
pub fn read_rendered(path: &Path, text: &str) -> MappedText {
    let secrets = match extension(path) {
        "conf" | "acl" => in_any_file(text).into_iter().chain(in_directives(&ConfDoc::parse(text))).collect(),
        // In start.vars, a secret directive is followed by the name of a variable or a file.
        "vars" => Vec::new(),
        _ => in_any_file(text),
    };
    MappedText::derived(text, Span::default()).with_passwords(secrets)
}

/// Marks the secrets in a file that was written or edited by hand. It can contain anything, so it is as confidential as
/// an env file: only simple settings, sizes, keywords and the words of `rendered` stay readable.
pub fn read_edited(text: &str, rendered: &MappedText) -> MappedText {
    let mut sources = Sources::default();
    let id = sources.add("", text);
    let doc = ConfDoc::parse(text);
    let mut passwords = in_any_file(text);
    passwords.extend(in_directives(&doc));
    passwords.extend(secret_spans_in_conf(id, sources.get(id)).into_iter().map(Span::range));

    let text = MappedText::new(text, Span::default(), Provenance::Confidential).with_passwords(passwords);
    let text = PublicWords::in_text(rendered).release(&text, &pieces(&text, ConfigKind::Server));
    text.with_public(simple_settings(&doc))
}

/// The lines that set a known directive, which takes no secret, to one word.
fn simple_settings(doc: &ConfDoc) -> Vec<Range<usize>> {
    let mut ranges = Vec::new();
    for (_, line) in doc.directives() {
        let name = line.setting_name();
        let known = directive(Engine::Redis, &name).or_else(|| directive(Engine::Valkey, &name));
        if let [arg] = line.args.as_slice()
            && !arg.value.contains(&b' ')
            && known.is_some_and(|known| !may_take_secret(known))
        {
            ranges.push(line.name.span.range().start..arg.span.range().end);
        }
    }
    ranges
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn handwritten_lines_are_hidden_unless_known_to_be_safe() {
        let shown = |line: &str| read_edited(line, &MappedText::default()).masked();
        for line in [
            "requirepass §",
            "  MASTERAUTH \"§ x\"\r",
            "\"req\\x75irepass\" §",
            "requirepass \"§",
            "# requirepass §",
            "primaryauth §",
            "tls-key-file-pass §",
            "user app on >§ ~*",
            "user >§",
            "sentinel auth-pass mymaster §",
            "sentinel sentinel-pass §",
            "ExecStart=/bin/redis-server --requirepass §",
            "logfile redis://:§@h",
            "rename-command CONFIG §",
        ] {
            for password in ["hunter2", "1234"] {
                assert!(!shown(&line.replace('§', password)).contains(password), "{line}");
            }
        }
        for line in ["sentinel hunter2", "export X=\"hunter2\"", "port 6379 # hunter2", "hunter2"] {
            assert!(!shown(line).contains("hunter"), "{line}");
        }
        for line in ["maxclients 7", "dbfilename shop.rdb", "save 900 1"] {
            assert_eq!(shown(line), line);
        }
    }

    #[test]
    fn rendered_lines_hide_hashes_and_the_secrets_of_modules() {
        let shown = |path: &str, line: &str| read_rendered(Path::new(path), line).masked();
        for (path, line, masked) in [
            ("users.acl", "user app on #abc ~*", "user app on ••• ~*"),
            ("redis.conf", "loadmodule /m.so key hunter2", "loadmodule /m.so ••• •••"),
            ("redis.conf", "ldap.bind_passwd hunter2", "ldap.bind_passwd •••"),
            ("kubernetes.yaml", "    rename-command CONFIG hunter2", "    rename-command CONFIG •••"),
        ] {
            assert_eq!(shown(path, line), masked);
        }
        let reference = "quoted  masterauth  REPLICA_PASSWORD";
        assert_eq!(shown("start.vars", reference), reference);
        for line in
            ["save 900 1", "sentinel monitor m 10.0.0.1 6379 2", "# requirepass: secret env:P, left out", ""]
        {
            assert_eq!(shown("redis.conf", line), line);
        }
    }
}
