//! Decides what is secret in other people's files when they are read, and keeps it away from the rules. Nothing here
//! prints: text keeps its mark, and excerpts leave marked text out.
//!
//! A *mark* is a flag on a range of a [`MappedText`], which travels with each copy of that text. A *stack* is the
//! servers whose files are read together, such as those of one Compose project. The steps are:
//!
//! 1. [`passwords`] marks the passwords in each file, and in the configuration that a server reads. Text from an env
//!    file or a Secret is confidential from the start.
//! 2. Once a stack is read, [`release_public_text`] removes the marks from sizes, keywords and other [`PublicWords`].
//! 3. Rules get [`Stack::concealed`], in which all other marked text is a stand-in such as `HIDDEN1`, so no message can
//!    contain it. `import` and `diff` get the real stack, and ask each value for its mark.
//!
//! A password in a place that expects one, such as after `requirepass`, needs no stand-in, because it becomes a
//! reference before any rule sees it.
//!
//! [`output_files`] takes the first two steps for the files that `render --check` compares.

mod output_files;
pub(crate) mod passwords;
mod pieces;
mod public_words;
mod stand_ins;

use cachewright_diagnostic::{MappedText, Provenance, SourceId, Sources, Span};
use cachewright_servers::names::USER;
use cachewright_servers::text::acl::AclRule;

pub use self::output_files::{read_edited, read_rendered};
use self::passwords::is_password;
use self::pieces::{Context, Piece, pieces};
pub(crate) use self::public_words::PublicWords;
pub(crate) use self::stand_ins::has_stand_in;
use crate::ExistingServer;
#[cfg(doc)]
use crate::Stack;

/// A configuration text that has secret parts.
struct MarkedText {
    id: SourceId,
    pieces: Vec<Piece>,
    text: MappedText,
}

impl MarkedText {
    /// Whether marked text is anywhere but in the place of a password or in a comment, which keep their marks anyway.
    fn has_secrets_besides_passwords(&self) -> bool {
        self.pieces
            .iter()
            .any(|piece| piece.context != Context::Kept && self.text.slice(piece.range.clone()).is_secret())
    }
}

/// Removes the marks from what cannot be a secret. `has_confidential_input` is whether an env file, a password file or
/// a Secret was read.
pub(crate) fn release_public_text(
    servers: &mut [ExistingServer],
    sources: &mut Sources,
    has_confidential_input: bool,
) {
    let mut marked = Vec::new();
    for server in &*servers {
        for id in config_sources(server) {
            let text = sources.mapped_source(id);
            if text.is_secret() {
                marked.push(MarkedText { id, pieces: pieces(&text, server.kind), text });
            }
        }
    }
    // Most stacks have no secrets besides passwords, and collecting the words takes a pass over all files.
    if !has_confidential_input && !marked.iter().any(MarkedText::has_secrets_besides_passwords) {
        return;
    }

    let words = PublicWords::collect(sources, has_confidential_input);
    for MarkedText { id, pieces, text } in marked {
        sources.replace_mapped(id, &words.release(&text, &pieces));
    }
    for server in servers {
        server.public_words = words.clone();
    }
}

impl ExistingServer {
    /// Whether a name that was taken from the server's configuration must not be printed: it has a word that is not
    /// public, or each of its occurrences is marked as secret.
    pub fn has_confidential_name(&self, name: &str, sources: &Sources) -> bool {
        let name = name.to_ascii_lowercase();
        let mut occurrences = Vec::new();
        for id in config_sources(self) {
            let text = sources.mapped_source(id);
            for (start, _) in text.to_ascii_lowercase().match_indices(&name) {
                occurrences.push(text.slice(start..start + name.len()));
            }
        }
        // A password can end up as a name, as in `user >password`.
        !occurrences.is_empty() && (!self.is_public(&name) || occurrences.iter().all(MappedText::is_secret))
    }

    /// Whether the name or a rule of this user is confidential. Passwords do not count: they are never shown anyway.
    pub fn has_confidential_user(&self, name: &str, sources: &Sources) -> bool {
        config_sources(self).into_iter().any(|id| {
            let text = sources.mapped_source(id);
            pieces(&text, self.kind).into_iter().any(|piece| {
                let span = Sources::span(id, piece.range.clone());
                piece.context != Context::Kept
                    && text.slice(piece.range).has(Provenance::Confidential)
                    && declares_user(sources.line(span), name)
            })
        })
    }
}

/// Whether a line may declare the user `name`.
fn declares_user(line: &str, name: &str) -> bool {
    let mut words = line.split_whitespace().map(|word| word.trim_matches(['"', '\'']));
    let is_user_line = words.next().is_some_and(|first| first.eq_ignore_ascii_case(USER));
    // A name with escapes is not written as it is read, so it could be any name.
    is_user_line
        && words
            .next()
            .is_some_and(|written| written == name.trim_matches(['"', '\'']) || written.contains('\\'))
}

/// The texts that a server reads, each once.
fn config_sources(server: &ExistingServer) -> Vec<SourceId> {
    let mut ids: Vec<SourceId> = server.docs.iter().map(|(id, _)| *id).collect();
    ids.extend(server.acl_file.as_ref().map(|(id, _)| *id).filter(|id| !ids.contains(id)));
    ids
}

impl ExistingServer {
    /// The arguments and ACL rules that are a password or its hash.
    pub(crate) fn password_spans(&self) -> Vec<Span> {
        let mut spans = Vec::new();
        for (source, line) in self.lines() {
            let setting = line.setting_name();
            let args = line.args.iter().enumerate().filter(|(index, arg)| is_password(&setting, *index, arg));
            spans.extend(args.map(|(_, arg)| Sources::span(source, arg.span.range())));
        }
        if let Some((source, file)) = &self.acl_file {
            let rules = file.users().flat_map(|(_, user)| &user.rules.rules);
            let rules =
                rules.filter(|rule| matches!(rule.rule, AclRule::AddPassword(_) | AclRule::AddHash(_)));
            spans.extend(rules.map(|rule| Sources::span(*source, rule.span.range())));
        }
        spans
    }
}

#[cfg(test)]
mod tests {
    use crate::Stack;

    /// The configuration that rules see if `command` is the command of a Compose service, and `.env` sets `A` to
    /// `value`.
    fn concealed(image: &str, command: &str, value: &str) -> String {
        let compose = format!("services:\n  kv:\n    image: {image}\n    command: {command}\n");
        let stack = Stack::from_memory(&[("compose.yaml", &compose), (".env", &format!("A='{value}'\n"))]);
        let stack = stack.concealed();
        let options = stack.servers[0].docs.iter().map(|(id, _)| stack.sources.get(*id).text.trim());
        options.filter(|text| !text.contains("protected-mode")).collect::<String>().replace('\n', "; ")
    }

    #[test]
    fn only_what_may_be_a_secret_gets_a_stand_in() {
        for (command, value, expected) in [
            ("--maxmemory $A", "795648mb", "maxmemory 795648mb"),
            ("--maxmemory $A", "2147483648", "maxmemory 2147483648"),
            ("--dbfilename $A", "2147483648", "dbfilename HIDDEN1"),
            ("--maxmemory-policy $A", "allkeys-lru", "maxmemory-policy allkeys-lru"),
            ("--notify-keyspace-events $A", "KEx", "notify-keyspace-events KEx"),
            ("--bind $A", "10.0.0.1 -::1", "bind 10.0.0.1 -::1"),
            ("--replicaof $A 6379", "kv", "replicaof kv 6379"),
            ("--dir /data/$A --logfile $A", "hunter2", "dir /data/HIDDEN1; logfile HIDDEN1"),
            ("--hz $A", "x7$Kq!2@mZ", "hz HIDDEN1"),
            ("--requirepass=$A", "1234", "requirepass=HIDDEN1"),
            ("--requirepas $A", "1234", "requirepas HIDDEN1"),
            ("--user $A", "bob on %R~bob:* +@read", "user HIDDEN1 on %R~HIDDEN2 +@read"),
            ("redis-server $A", "--maxmemroy 1gb --hunter2 1", "maxmemroy 1gb; HIDDEN1 1"),
        ] {
            assert_eq!(concealed("redis:7.4", command, value), expected);
        }
    }

    #[test]
    fn the_name_of_a_primary_is_not_hidden_with_its_password() {
        let compose = "services:\n  s:\n    image: bitnami/redis-sentinel:7.4\n    \
                       environment: {REDIS_MASTER_PASSWORD: hunter2, REDIS_MASTER_SET: mym}\n";
        let stack = Stack::from_memory(&[("compose.yaml", compose)]);
        let stack = stack.concealed();
        let text: String =
            stack.servers[0].docs.iter().map(|(id, _)| stack.sources.get(*id).text.trim()).collect();
        assert!(text.contains("auth-pass") && !text.contains("HIDDEN"), "{text}");
    }

    #[test]
    fn a_password_is_never_taken_for_a_number() {
        for command in [
            "--requirepass a $A",
            "--masteruser app $A",
            "--user app on > $A",
            "--user app on (>$A +get)",
            "--rename-command CONFIG $A",
            "--hz 10 requirepass $A",
            "--loadmodule /a.so password $A",
            "--sentinel auth-pass $A",
        ] {
            assert!(!concealed("redis:7.4", command, "4711").contains("4711"), "{command}");
        }
    }

    /// Like [`concealed`], but `.env` has this `line`, and is also the `env_file` of the service.
    fn with_env_file(command: &str, line: &str) -> String {
        let compose =
            format!("services:\n  kv:\n    image: redis:7.4\n    env_file: .env\n    command: {command}\n");
        let stack = Stack::from_memory(&[("compose.yaml", &compose), (".env", line)]).concealed();
        stack.servers[0].docs.iter().map(|(id, _)| stack.sources.get(*id).text.clone()).collect()
    }

    #[test]
    fn a_variable_that_is_named_as_a_password_stays_secret_anywhere() {
        for command in ["--port 6379 $KV_PASSWORD", "sh -c 'redis-server --hz $$KV_PASSWORD'"] {
            assert!(with_env_file(command, "KV_PASSWORD=4711").contains("HIDDEN1"), "{command}");
        }
        assert!(with_env_file("--port $TOKEN_CACHE_PORT", "TOKEN_CACHE_PORT=4711").contains("4711"));
        assert!(
            with_env_file("redis-server $KV_PASSWORD", "KV_PASSWORD=--requirepass a").contains("requirepass")
        );
    }

    #[test]
    fn memcached_options_keep_their_syntax() {
        let text = concealed("memcached:1.6.38", "memcached $A", "-m64 -vv -o modern,hunter2=1");
        assert!(
            text.contains("64") && text.contains("modern,HIDDEN1=1") && !text.contains("HIDDEN2"),
            "{text}"
        );
    }
}
