//! Decides which words cannot be a secret, and may be printed even if they come from an env file.
//!
//! Secret text carries a mark, which keeps it out of messages. [`PublicWords::release`] removes the mark from each
//! [`Piece`] (a word, or a part of a path) that is harmless, so that a finding can still show `maxmemory 1gb`.

use std::collections::BTreeSet;
use std::fmt;
use std::net::IpAddr;
use std::sync::{Arc, LazyLock};

use cachewright_diagnostic::{MappedText, Provenance, Sources, closest_match};
use cachewright_servers::catalog::memcached::OptionValue;
use cachewright_servers::catalog::{Engine, ValueKind, acl, directives, memcached, sentinel};

use super::pieces::{Context, Piece, pieces_of_text};
use crate::config_kind::is_setting_name;

/// Enough for a port. A longer number is only public where the server expects one.
const MAX_DIGITS_IN_TEXT: usize = 5;
/// Enough for `::*`. More punctuation without a letter or digit is a password.
const MAX_PUNCTUATION: usize = 3;
const RUN_ID_LENGTH: usize = 40;
/// The units that servers accept, and those that people write by mistake.
const UNITS: &str = "b k kb ki kib m mb mi mib g gb gi gib t tb ms s h";
/// The classes of keyspace events in any version.
const EVENT_LETTERS: &str = "AKEg$lshzxetmdnoc";
/// Keywords that the catalog does not list, usual names and paths, and the names that readers give to placeholders.
const WELL_KNOWN: &str = "yes no true false one all r w rw normal slave pubsub tlsv1 default mymaster \
    redis valkey memcache memcached sentinel root nobody localhost host docker internal svc cluster local headless \
    bitnami opt usr etc var lib log run tmp srv mnt dev null stdin stdout stderr data conf acl rdb aof pid sock so \
    dump nodes rejson redisearch redisbloom redistimeseries \
    password secret variable number output file array character argument hostname";

/// The words of a stack that messages may show: numbers, sizes, IP addresses, the servers' keywords, and the words
/// that its files contain outside of secrets. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct PublicWords {
    /// The words that the files contain outside of secrets, in lower case.
    in_files: Arc<BTreeSet<String>>,
    /// Whether an env file, a password file or a Secret was read. If not, no path or name can contain a secret.
    has_confidential_input: bool,
}

impl PublicWords {
    pub(super) fn collect(sources: &Sources, has_confidential_input: bool) -> Self {
        let mut in_files = BTreeSet::new();
        for (id, source) in sources.with_ids() {
            in_files.extend(words(&source.name).map(str::to_lowercase));
            for part in sources.mapped_source(id).parts() {
                // A mapped source is the text that a server reads, assembled from files. Most of its words are
                // counted in those files, so only what its image sets is new. The names of placeholders do not count,
                // because they may be made from anything.
                let is_new = !source.is_mapped() || part.provenance() == Provenance::Derived;
                if is_new && !part.is_secret() {
                    in_files.extend(words(&part).map(str::to_lowercase));
                }
            }
        }
        PublicWords { in_files: Arc::new(in_files), has_confidential_input }
    }

    /// Like [`Self::collect`], for a single text.
    pub(super) fn in_text(text: &MappedText) -> Self {
        let in_files = words(&text.masked()).map(str::to_lowercase).collect();
        PublicWords { in_files: Arc::new(in_files), has_confidential_input: true }
    }

    /// Removes the marks from the public pieces of a text, and from the syntax between all pieces.
    pub(super) fn release(&self, text: &MappedText, pieces: &[Piece]) -> MappedText {
        // Everything between two pieces that must stay hidden is public.
        let mut public = Vec::new();
        let mut start = 0;
        for piece in pieces.iter().filter(|piece| !self.allows(&text[piece.range.clone()], piece.context)) {
            public.push(start..piece.range.start);
            start = piece.range.end;
        }
        public.push(start..text.len());
        text.with_public(public)
    }

    /// Whether a piece of a server's configuration is public: it has the form that the server expects in its
    /// `context`, or else consists of public words only.
    fn allows(&self, piece: &str, context: Context) -> bool {
        let is_expected = match context {
            Context::Kept | Context::Sensitive => return false,
            Context::Name => is_setting_name(&piece.to_ascii_lowercase()) || is_misspelled_directive(piece),
            Context::Scalar => words(piece).all(is_number) && words(piece).next().is_some(),
            // Elsewhere a short number is public, but here it is the secret name of a command.
            Context::NewCommandName if is_number(piece) => return false,
            Context::RunId => is_run_id(piece),
            Context::Events => piece.chars().all(|letter| EVENT_LETTERS.contains(letter)),
            Context::NewCommandName | Context::Text => false,
        };
        if is_expected || piece.parse::<IpAddr>().is_ok() {
            return true;
        }
        if words(piece).next().is_none() {
            return piece.len() <= MAX_PUNCTUATION;
        }
        words(piece).all(|word| self.has(word))
    }

    /// Whether a path or a host name is public. It has no source map, so it is judged by its words alone.
    pub(crate) fn allows_text(&self, text: &str) -> bool {
        !self.has_confidential_input
            || pieces_of_text(text).all(|piece| self.allows(&text[piece], Context::Text))
    }

    /// Whether the name of a variable, or a placeholder with it, is public. A script can build a name from a secret value.
    pub(crate) fn allows_variable(&self, name: &str) -> bool {
        let bare = name.trim_matches(['$', '{', '}', '"']);
        // A name such as `REDIS_PORT` is taken to be written by a person.
        let is_conventional = bare.contains('_')
            && bare.chars().all(|c| c.is_ascii_uppercase() || c.is_ascii_digit() || c == '_');
        is_conventional || self.allows_text(bare)
    }

    /// Whether a single word is public.
    fn has(&self, word: &str) -> bool {
        let word = word.to_lowercase();
        let is_long_number =
            word.len() > MAX_DIGITS_IN_TEXT && word.bytes().all(|byte| byte.is_ascii_digit());
        (is_number(&word) && !is_long_number)
            || self.in_files.contains(&word)
            || WELL_KNOWN.split(' ').any(|known| known == word)
            // Last, because it loads the catalogs of all engines.
            || KEYWORDS.contains(word.as_str())
    }
}

impl fmt::Debug for PublicWords {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "PublicWords({} words)", self.in_files.len())
    }
}

/// The words in the names and keywords of settings, commands and ACL rules.
static KEYWORDS: LazyLock<BTreeSet<&'static str>> = LazyLock::new(|| {
    let mut names: Vec<&'static str> = Vec::new();
    for engine in [Engine::Redis, Engine::Valkey] {
        for directive in directives(engine) {
            names.push(directive.name);
            for facts in directive.revisions {
                if let ValueKind::Enum(keywords) | ValueKind::Flags(keywords) = facts.kind {
                    names.extend(keywords.iter().map(|keyword| keyword.word));
                }
            }
        }
        names.extend(sentinel::directives(engine).iter().map(|directive| directive.name));
        names.extend(acl::commands(engine).iter().map(|command| command.name));
        names.extend(acl::categories(engine).iter().map(|category| category.name));
        names.extend(acl::rules(engine).iter().map(|rule| rule.text));
    }
    for option in memcached::options() {
        names.push(option.name);
        for facts in option.revisions {
            if let OptionValue::Word(keywords) = facts.value {
                names.extend(keywords);
            }
        }
    }
    names.into_iter().flat_map(words).collect()
});

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty())
}

/// Digits with an optional unit.
fn is_number(word: &str) -> bool {
    let unit = word.trim_start_matches(|c: char| c.is_ascii_digit());
    unit.len() < word.len()
        && (unit.is_empty() || UNITS.split(' ').any(|known| known.eq_ignore_ascii_case(unit)))
}

fn is_run_id(piece: &str) -> bool {
    piece.len() == RUN_ID_LENGTH && piece.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Whether a name is a typo of a directive. It must be public, because a finding about a typo has to show it.
fn is_misspelled_directive(name: &str) -> bool {
    let known = directives(Engine::Redis).iter().map(|directive| directive.name);
    name.chars().all(|c| c.is_ascii_alphabetic() || "-_".contains(c)) && closest_match(name, known).is_some()
}
