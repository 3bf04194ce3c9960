//! The reference part of `docs/language.md`: every scalar type and every table.
//!
//! The spec's types describe themselves as a [`Shape`]. A [`Record`] is a TOML table with fixed keys, and a
//! [`Scalar`] is a single value, such as a size. [`Outline`] walks these from the root, and each record becomes a
//! section of the page.

use std::fmt::Write as _;

use cachewright_model::spec::shape::{
    Field, Keywords, Presence, Record, Scalar, ScalarSyntax, Shape, join_doc_lines,
};
use cachewright_model::spec::{EXTENDS, Spec, UNSET};

/// A longer list of the places of a table does not help, and each of those places links to the table.
const MAX_LISTED_PATHS: usize = 3;

pub(super) fn markdown() -> String {
    let mut page = String::new();
    let outline = Outline::collect();
    // Writing to a String cannot fail.
    let _ = writeln!(page, "\n## Values\n\n| value | syntax |\n|---|---|");
    for scalar in &outline.scalars {
        let _ = writeln!(page, "| {} | {} |", scalar.name, escape_cell(&join_doc_lines(scalar.doc)));
    }
    let _ = writeln!(
        page,
        "\n## Tables\n\nKeys in bold are required, in one of the layers. `valkey.NAME` has the same keys as `redis.NAME`."
    );
    let mut explained = Vec::new();
    for section in &outline.sections {
        let _ = writeln!(page, "\n### {}\n\n{}", heading(section.record), section.introduction());
        if section.kind == SectionKind::Profile {
            continue;
        }
        let _ = writeln!(page, "\n| key | value | |\n|---|---|---|");
        for field in section.record.fields.iter().chain(section.layer_keys()) {
            let key = match field.presence {
                Presence::Required => format!("**`{}`**", field.key),
                Presence::Optional => format!("`{}`", field.key),
            };
            let _ = writeln!(
                page,
                "| {key} | {} | {} |",
                escape_cell(&field_type(field)),
                escape_cell(&description(field, &mut explained))
            );
        }
    }
    page
}

/// A record and the key paths at which a spec can contain it.
struct Section {
    record: &'static Record,
    /// Dotted paths from the root, with `NAME` for a key that the user chooses.
    paths: Vec<String>,
    kind: SectionKind,
}

/// Decides what a section has in addition to its record's description and keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SectionKind {
    /// The top level of a spec, which also has `extends` and `unset`.
    Root,
    Plain,
    /// A reference to a secret, which has exactly one of its keys.
    OneKey,
    /// A table that also takes Sentinel's settings as keys.
    WithSentinelSettings,
    /// A table with the keys of a deployment, which are not listed again.
    Profile,
}

impl Section {
    fn introduction(&self) -> String {
        let mut text = join_doc_lines(self.record.doc);
        let paths = self.paths.iter().filter(|path| !path.starts_with("valkey."));
        let paths: Vec<String> = paths.map(|path| format!("`{path}`")).collect();
        if (1..=MAX_LISTED_PATHS).contains(&paths.len()) {
            let _ = write!(text, " It is at {}.", paths.join(", "));
        }
        match self.kind {
            SectionKind::OneKey => text.push_str(" It has either `env` or `file`."),
            SectionKind::WithSentinelSettings => {
                text.push_str(" `cachewright explain NAME` explains each of Sentinel's settings.");
            }
            SectionKind::Profile => text.push_str(" It can have any key of a [deployment](#deployment)."),
            SectionKind::Root | SectionKind::Plain => {}
        }
        text
    }

    /// Keys that the loader handles, and that the record therefore does not declare.
    fn layer_keys(&self) -> &'static [Field] {
        const LAYER_KEYS: &[Field] = &[EXTENDS, UNSET];
        if self.kind == SectionKind::Root { LAYER_KEYS } else { &[] }
    }
}

/// Every record reachable from the root, in declaration order, and every scalar type.
#[derive(Default)]
struct Outline {
    sections: Vec<Section>,
    scalars: Vec<&'static Scalar>,
}

impl Outline {
    fn collect() -> Self {
        let mut outline = Outline::default();
        outline.sections.push(Section { record: Spec::RECORD, paths: Vec::new(), kind: SectionKind::Root });
        outline.visit_fields(Spec::RECORD, "");
        outline.scalars.sort_by_key(|scalar| scalar.name);
        outline
    }

    fn visit_fields(&mut self, record: &'static Record, path: &str) {
        for field in record.fields {
            let path = if path.is_empty() { field.key.to_owned() } else { format!("{path}.{}", field.key) };
            self.visit_shape(&(field.shape)(), &path);
        }
    }

    fn visit_shape(&mut self, shape: &Shape, path: &str) {
        match shape {
            Shape::Record(record) => self.visit_record(record, SectionKind::Plain, path),
            Shape::ExactlyOneKey(record) => self.visit_record(record, SectionKind::OneKey, path),
            Shape::WithSentinelSettings(record) => {
                self.visit_record(record, SectionKind::WithSentinelSettings, path);
            }
            Shape::Profile(record) => {
                self.sections.push(Section {
                    record,
                    paths: vec![path.to_owned()],
                    kind: SectionKind::Profile,
                });
            }
            Shape::List(item) => self.visit_shape(item, path),
            Shape::NameMap(item) => self.visit_shape(item, &format!("{path}.NAME")),
            Shape::Lints(item) => self.visit_shape(item, &format!("{path}.RULE")),
            Shape::AnyOf(shapes) => shapes.iter().for_each(|shape| self.visit_shape(shape, path)),
            Shape::Scalar(scalar) => {
                let is_listed = self.scalars.iter().any(|other| other.name == scalar.name);
                // A type with one possible value is shown as that value, and needs no row of its own.
                let has_one_value = matches!(scalar.forms, [ScalarSyntax::Integer(min, max)] if min == max);
                if !is_listed && !has_one_value {
                    self.scalars.push(scalar);
                }
            }
            Shape::Keywords(_) | Shape::Config | Shape::KernelSettings => {}
        }
    }

    /// Adds `path` to the record's section, which is created on first use, and visits the record's fields.
    fn visit_record(&mut self, record: &'static Record, kind: SectionKind, path: &str) {
        // A record is a constant, so each use of it can have another address, and pointers cannot be compared.
        let is_same = |other: &Record| other.expecting == record.expecting && other.doc == record.doc;
        match self.sections.iter_mut().find(|section| is_same(section.record)) {
            Some(section) if section.paths.iter().any(|other| other == path) => return,
            Some(section) => section.paths.push(path.to_owned()),
            None => self.sections.push(Section { record, paths: vec![path.to_owned()], kind }),
        }
        self.visit_fields(record, path);
    }
}

fn heading(record: &Record) -> String {
    let name = bare_name(record);
    let mut letters = name.chars();
    letters.next().map_or_default(|first| format!("{}{}", first.to_uppercase(), letters.as_str()))
}

/// A record's name without its article.
fn bare_name(record: &Record) -> &str {
    let name = record.expecting;
    name.strip_prefix("a ").or_else(|| name.strip_prefix("an ")).unwrap_or(name)
}

/// A Markdown link to the record's section.
fn link(record: &Record) -> String {
    let letters = bare_name(record).to_ascii_lowercase();
    let anchor: String = letters
        .chars()
        .filter(|letter| letter.is_ascii_alphanumeric() || matches!(letter, ' ' | '-'))
        .map(|letter| if letter == ' ' { '-' } else { letter })
        .collect();
    format!("[{}](#{anchor})", bare_name(record))
}

fn field_type(field: &Field) -> String {
    let text = describe_type(&(field.shape)());
    match field.bounds {
        Some((min, max)) => format!("{text}, {min} to {max}"),
        None => text,
    }
}

fn describe_type(shape: &Shape) -> String {
    match shape {
        Shape::Scalar(scalar) => match scalar.forms {
            [ScalarSyntax::Integer(min, max)] if *min == *max => min.to_string(),
            [ScalarSyntax::Integer(min, max)] if *min > i64::MIN => {
                format!("{}, {min} to {max}", scalar.name)
            }
            _ => scalar.name.to_owned(),
        },
        Shape::Keywords(words) => enum_values(words),
        Shape::Record(record)
        | Shape::ExactlyOneKey(record)
        | Shape::WithSentinelSettings(record)
        | Shape::Profile(record) => link(record),
        Shape::List(item) => format!("list of: {}", describe_type(item)),
        Shape::NameMap(item) => format!("table of names, each: {}", describe_type(item)),
        Shape::Lints(item) => {
            format!("table of [rules and groups](rules/README.md), each: {}", describe_type(item))
        }
        Shape::Config => "table of [settings](#settings)".to_owned(),
        Shape::KernelSettings => "table of names, each: integer or string".to_owned(),
        Shape::AnyOf(shapes) => shapes.iter().map(describe_type).collect::<Vec<_>>().join("; or "),
    }
}

fn enum_values(words: &Keywords) -> String {
    words.keywords.iter().map(|(word, _)| format!("`\"{word}\"`")).collect::<Vec<_>>().join(", ")
}

/// The description of a key, followed by that of each enum value, unless an earlier key has the same values.
/// `explained` has the values of those keys.
fn description(field: &Field, explained: &mut Vec<&'static [(&'static str, &'static str)]>) -> String {
    let mut text = join_doc_lines(field.doc);
    if let Shape::Keywords(words) = (field.shape)()
        && !explained.contains(&words.keywords)
    {
        explained.push(words.keywords);
        for (word, doc) in words.keywords {
            let _ = write!(text, "<br>`{word}`: {}", join_doc_lines(doc));
        }
    }
    text
}

fn escape_cell(text: &str) -> String {
    text.replace('|', "\\|")
}
