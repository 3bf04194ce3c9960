//! Finds the settings whose values are only known at run time.
//!
//! Readers leave a placeholder such as `${MAXMEMORY}` for such a value. Each becomes an [`Unknown`], so that rules skip the
//! setting and the report says that the server is only partly checked. Passwords are exempt: an unknown one is still a password.

use std::borrow::Cow;
use std::sync::LazyLock;

use cachewright_diagnostic::{MappedText, Provenance, SourceId, Sources, Span};
use cachewright_model::{Unknown, UnknownScope};
use cachewright_servers::catalog::memcached;
use cachewright_servers::names::{INCLUDE, USER};
use cachewright_servers::text::conf::{Arg, ConfDirective, ConfDoc};
use regex::Regex;

use super::conceal::passwords::is_password;
use super::{ConfigKind, ExistingServer};

/// Bounds the work and the report for a file that is full of variables.
const MAX_REPORTED_VALUES: usize = 100;

impl ExistingServer {
    /// Every reason why the server can only be partly checked: what its reader could not follow, and unknown values.
    pub(crate) fn all_unknowns(&self, sources: &Sources) -> Vec<Unknown> {
        let mut unknowns = self.unknowns.clone();
        unknowns.retain(|unknown| !is_about_identity(unknown));
        let values = self
            .unknown_values(sources)
            .into_iter()
            .filter(|value| !is_about_identity(value) && !self.is_already_reported(value));
        unknowns.extend(values.take(MAX_REPORTED_VALUES));
        unknowns
    }

    fn is_already_reported(&self, value: &Unknown) -> bool {
        self.unknowns.iter().any(|other| other.scope == value.scope || other.span == value.span)
    }

    /// One entry for each line with a placeholder that is not a password.
    pub(crate) fn unknown_values(&self, sources: &Sources) -> Vec<Unknown> {
        let acl_file =
            self.acl_file.as_ref().map(|(id, _)| (*id, ConfDoc::parse(sources.get(*id).text.as_str())));
        let mut unknowns = Vec::new();
        for (id, doc) in self.docs.iter().chain(&acl_file) {
            if sources.mapped_source(*id).has(Provenance::Unknown) {
                unknowns
                    .extend(doc.directives().filter_map(|(_, line)| self.unknown_value(sources, *id, line)));
            }
        }
        unknowns
    }

    /// The first placeholder in a line, with the setting that it makes unknown.
    fn unknown_value(&self, sources: &Sources, source: SourceId, line: &ConfDirective) -> Option<Unknown> {
        let name = line.setting_name();
        let args = line.args.iter().enumerate().filter(|(index, arg)| !is_plain_password(&name, *index, arg));
        let mut words = std::iter::once(&line.name).chain(args.map(|(_, arg)| arg));
        let variable =
            words.find_map(|word| placeholder(sources, Sources::span(source, word.span.range())))?;

        let setting = match self.kind {
            ConfigKind::Memcached => memcached_option(&line.name.to_string_lossy()).map(str::to_owned),
            // An unknown file or an unknown directive can set anything.
            _ if name == INCLUDE || name.contains("${") => None,
            _ => Some(name),
        };
        let scope = setting.map_or(UnknownScope::AnySetting, UnknownScope::Setting);
        let variable_name = variable.trim_matches(['$', '{', '}', '"']);
        let reason = format!("the value of `{variable_name}` is only known at run time");
        Some(Unknown::new(scope, variable.span(), reason))
    }

    /// The variable that has the whole value of a setting, if that is only known at run time.
    pub fn variable_of(&self, name: &str, sources: &Sources) -> Option<String> {
        let (source, line) = self.last_line(&[name])?;
        let [value] = line.args.as_slice() else { return None };
        let variable = placeholder(sources, Sources::span(source, value.span.range()))?;
        (variable.as_bytes() == value.value).then(|| without_numbers(&variable).0.into_owned())
    }

    /// The span and the arguments of each `sentinel NAME` line, as written. Unlike parsed settings, these include lines with
    /// placeholders.
    pub fn sentinel_lines(&self, name: &'static str) -> impl Iterator<Item = (Span, &[Arg])> {
        self.lines().filter(|(_, line)| line.has_name("sentinel")).filter_map(move |(source, line)| {
            let (first, args) = line.args.split_first()?;
            let has_name = first.value.eq_ignore_ascii_case(name.as_bytes());
            has_name.then(|| (Sources::span(source, line.span().range()), args))
        })
    }
}

/// What to compare to find an edit of a text. `${PASSWORD}` and `${PASSWORD_2}` are the same here: the number only tells apart
/// the Secrets of one revision, so it changes with other containers.
pub(crate) fn without_numbers(text: &MappedText) -> (Cow<'_, str>, bool) {
    static NUMBER: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"_[0-9]+\}").expect("the pattern is valid"));
    let (text, is_unknown) = text.identity();
    (if is_unknown { NUMBER.replace_all(text, "}") } else { text.into() }, is_unknown)
}

/// Whether only the identity of a server is unknown. A variable is how each pod or host gets its own, so that is no gap.
fn is_about_identity(unknown: &Unknown) -> bool {
    let UnknownScope::Setting(name) = &unknown.scope else { return false };
    name.contains("announce-") || name.starts_with("sentinel known-") || name == "sentinel myid"
}

/// Whether an argument is a password in clear text. A placeholder is a valid password, but not a valid hash.
fn is_plain_password(directive: &str, index: usize, arg: &Arg) -> bool {
    is_password(directive, index, arg) && (directive != USER || arg.value.starts_with(b">"))
}

fn placeholder(sources: &Sources, span: Span) -> Option<MappedText> {
    sources.mapped(span).parts().find(|part| part.has(Provenance::Unknown))
}

/// The option in `-m`, `-m64` or `--memory-limit=64`.
fn memcached_option(word: &str) -> Option<&'static str> {
    let option = match word.strip_prefix("--") {
        Some(long) => memcached::option(long.split('=').next()?),
        None => memcached::option_by_short_flag(word.strip_prefix('-')?.chars().next()?),
    };
    option.map(|option| option.name)
}
