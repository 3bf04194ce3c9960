//! Finds the settings whose values are only known at run time.

use cachewright_diagnostic::{MappedText, Provenance, SourceId, Sources, Span};
use cachewright_model::{Unknown, UnknownScope};
use cachewright_servers::catalog::memcached;
use cachewright_servers::names::{INCLUDE, USER};
use cachewright_servers::text::conf::{Arg, ConfDirective, ConfDoc};

use super::conceal::passwords::is_password;
use super::{ConfigKind, ExistingServer};

/// Bounds the work and the report for a file that is full of variables.
const MAX_REPORTED_VALUES: usize = 100;

impl ExistingServer {
    /// Every reason why it can only be partly checked: what its reader could not follow, and unknown values.
    pub(crate) fn all_unknowns(&self, sources: &Sources) -> Vec<Unknown> {
        // Each pod or host has its own value for these, and no rule depends on it.
        let is_identity = |name: &str| {
            name.contains("announce-") || name.starts_with("sentinel known-") || name == "sentinel myid"
        };
        let matters =
            |unknown: &Unknown| !matches!(&unknown.scope, UnknownScope::Setting(name) if is_identity(name));
        let is_worth_reporting = |value: &Unknown| {
            matters(value)
                && !self.unknowns.iter().any(|other| other.scope == value.scope || other.span == value.span)
        };
        let values = self.unknown_values(sources).into_iter().filter(is_worth_reporting);
        self.unknowns
            .iter()
            .filter(|unknown| matters(unknown))
            .cloned()
            .chain(values.take(MAX_REPORTED_VALUES))
            .collect()
    }

    /// One entry for each line with a placeholder that is not a password.
    pub(crate) fn unknown_values(&self, sources: &Sources) -> Vec<Unknown> {
        let acl_file =
            self.acl_file.as_ref().map(|(id, _)| (*id, ConfDoc::parse(sources.get(*id).text.as_str())));
        let docs = self
            .docs
            .iter()
            .chain(&acl_file)
            .filter(|(id, _)| sources.mapped_source(*id).has(Provenance::Unknown));
        docs.flat_map(|(id, doc)| {
            doc.directives().filter_map(|(_, line)| self.unknown_value(sources, *id, line))
        })
        .collect()
    }

    fn unknown_value(&self, sources: &Sources, source: SourceId, line: &ConfDirective) -> Option<Unknown> {
        let find = |word: &Arg| placeholder(sources, Sources::span(source, word.span.range()));
        let name = line.setting_name();
        // A placeholder is a valid password, but not a valid hash.
        let is_valid_password = |index, arg: &Arg| {
            is_password(&name, index, arg) && (name != USER || arg.value.starts_with(b">"))
        };
        let mut args = line.args.iter().enumerate().filter(|(index, arg)| !is_valid_password(*index, arg));
        let variable = find(&line.name).or_else(|| args.find_map(|(_, arg)| find(arg)))?;
        let setting = match self.kind {
            ConfigKind::Memcached => memcached_option(&line.name.to_string_lossy()).map(str::to_owned),
            _ if name == INCLUDE || name.contains("${") => None,
            _ => Some(name),
        };
        let shown = variable.trim_matches(['$', '{', '}', '"']);
        let reason = format!("the value of `{shown}` is only known at run time");
        Some(Unknown::new(
            setting.map_or(UnknownScope::AnySetting, UnknownScope::Setting),
            variable.span(),
            reason,
        ))
    }

    /// The span and the arguments of each `sentinel NAME` line.
    pub fn sentinel_lines(&self, name: &'static str) -> impl Iterator<Item = (Span, &[Arg])> {
        self.lines().filter(|(_, line)| line.has_name("sentinel")).filter_map(move |(source, line)| {
            let (first, args) = line.args.split_first()?;
            first
                .value
                .eq_ignore_ascii_case(name.as_bytes())
                .then(|| (Sources::span(source, line.span().range()), args))
        })
    }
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
