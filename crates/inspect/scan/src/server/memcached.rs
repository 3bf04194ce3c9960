//! memcached's arguments: a command line, Debian's memcached.conf, or the variables of a sysconfig file.

use cachewright_diagnostic::{SourceId, Span, Spanned};
use cachewright_servers::catalog::memcached::{MemcachedOption, OptionFacts, OptionSyntax};
use cachewright_servers::catalog::{Version, memcached};
use cachewright_servers::names::EXTENDED;
use cachewright_servers::text::argv::{
    ArgLocation, ArgvItem, OptionSpec, TakesValue, read_argv, read_sub_options,
};
use cachewright_servers::text::env_file::EnvFile;
use cachewright_servers::text::memcached_conf::MemcachedConfFile;
use cachewright_servers::text::{ByteRange, SyntaxErrorKind, Word};
use cachewright_servers::value::{TRIMS_VALUES_SINCE, Value};

use crate::server::source_span;

/// One occurrence of a memcached option.
#[derive(Debug, Clone)]
pub(crate) struct WrittenOption {
    /// Its long name.
    pub name: Spanned<String>,
    /// `None` for a flag, which then has the span of the name.
    pub value: Spanned<Option<String>>,
}

impl WrittenOption {
    /// The value as a list of arguments, which is empty for a flag.
    pub(crate) fn words(&self) -> Value {
        Value::Args(self.value.value.iter().map(|text| text.clone().into_bytes()).collect())
    }
}

/// Sysconfig variables, and the options that the systemd unit passes them to.
const VARIABLES: [(&str, &str); 4] =
    [("USER", "--user"), ("PORT", "--port"), ("MAXCONN", "--conn-limit"), ("CACHESIZE", "--memory-limit")];

/// Returns the options in order, and the arguments that memcached would reject.
pub(crate) fn written_options(
    source: SourceId,
    text: &[u8],
    version: Version,
) -> (Vec<WrittenOption>, Vec<(Span, SyntaxErrorKind)>) {
    let (words, mut errors) = read_arguments(text);
    let specs: Vec<OptionSpec<'_>> = memcached::options().iter().filter_map(option_spec).collect();
    let values: Vec<&[u8]> = words.iter().map(|word| word.value.as_slice()).collect();
    let span_at = |location: ArgLocation| source_span(source, argument_range(&words, location));

    let mut options = Vec::new();
    for item in read_argv(&values, &specs) {
        match item {
            // Each item in the list of `-o` counts as an option of its own.
            ArgvItem::Option { spec, location, value } if spec.name == EXTENDED => {
                let (list, location) =
                    value.map_or((Vec::new(), location), |value| (value.bytes, value.location));
                let span = span_at(location);
                // In the single argument `-o modern`, the list starts with a space.
                let list = if version >= TRIMS_VALUES_SINCE { list.trim_ascii_start() } else { &list };
                for sub_option in read_sub_options(list) {
                    let text = sub_option.value.map(|value| value.to_string_lossy().into_owned());
                    options.push(WrittenOption {
                        name: Spanned::new(sub_option.name.to_string_lossy().into_owned(), span),
                        value: Spanned::new(text, span),
                    });
                }
            }
            ArgvItem::Option { spec, location, value } => {
                let name = spec
                    .short
                    .and_then(memcached::option_by_short_flag)
                    .map_or(spec.name, |option| option.name);
                let text = value.as_ref().map(|value| String::from_utf8_lossy(&value.bytes).into_owned());
                let value_location = value.map_or(location, |value| value.location);
                options.push(WrittenOption {
                    name: Spanned::new(name.to_owned(), span_at(location)),
                    value: Spanned::new(text, span_at(value_location)),
                });
            }
            ArgvItem::Invalid { location, problem } => {
                errors.push((argument_range(&words, location), problem));
            }
            ArgvItem::Operand(_) | ArgvItem::Terminator(_) => {}
        }
    }
    (options, errors.into_iter().map(|(span, problem)| (source_span(source, span), problem)).collect())
}

fn argument_range(words: &[Word], location: ArgLocation) -> ByteRange {
    words.get(location.arg_index).map_or_else(ByteRange::default, |word| word.span)
}

/// The arguments that memcached gets from a sysconfig file or a memcached.conf, and the syntax errors of that file.
fn read_arguments(text: &[u8]) -> (Vec<Word>, Vec<(ByteRange, SyntaxErrorKind)>) {
    let file = EnvFile::parse(text);
    // These two variables tell a sysconfig file from a memcached.conf.
    if file.get("CACHESIZE").is_none() && file.get("OPTIONS").is_none() {
        let conf = MemcachedConfFile::parse(text);
        let errors = conf.errors().iter().map(|error| (error.span, error.kind)).collect();
        return (conf.words().to_vec(), errors);
    }
    let mut words = Vec::new();
    for (variable, option) in VARIABLES {
        if let Some(entry) = file.get(variable).filter(|entry| !entry.value.value.is_empty()) {
            let value = format!("{option}={}", entry.value.to_string_lossy());
            words.push(Word { value: value.into_bytes(), span: entry.value.span });
        }
    }
    words.extend(file.get("OPTIONS").iter().flat_map(|entry| entry.words.clone()));
    (words, Vec::new())
}

/// Describes an option for the argument parser. `None` for those that only exist inside `-o`.
fn option_spec(option: &'static MemcachedOption) -> Option<OptionSpec<'static>> {
    let OptionSyntax::Flag { short, long } = option.syntax else { return None };
    let takes = match newest_facts(option) {
        Some(facts) if !facts.takes_value() => TakesValue::No,
        Some(facts) if facts.without_value.is_some() => TakesValue::OptionalLong,
        _ => TakesValue::Required,
    };
    Some(OptionSpec { name: long.unwrap_or(option.name), short: Some(short), takes_value: takes })
}

fn newest_facts(option: &MemcachedOption) -> Option<&'static OptionFacts> {
    option.revisions.last()
}
