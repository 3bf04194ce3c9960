//! The syntax of the spec language as data. Types describe themselves next to their decoding, records through the
//! declaration that also decodes them. The JSON Schema and the language reference are generated from it.

/// A type that describes its syntax.
pub(crate) trait DescribeSyntax {
    fn shape() -> Shape;

    /// The syntax of a table that maps user-chosen names to values of this type.
    fn map_shape() -> Shape {
        Shape::NameMap(Box::new(Self::shape()))
    }
}

/// The syntax of a value.
#[derive(Debug, Clone)]
pub enum Shape {
    Scalar(&'static Scalar),
    /// One of a list of keywords.
    Keywords(&'static Keywords),
    /// A table with the keys of a record.
    Record(&'static Record),
    /// A table with exactly one of the keys of a record.
    ExactlyOneKey(&'static Record),
    /// A table with the keys of a record and Sentinel's settings for one monitored primary.
    WithSentinelSettings(&'static Record),
    /// A table with any of the keys of a deployment. Each is documented there.
    Profile(&'static Record),
    List(Box<Shape>),
    /// A table whose keys are names that the user chose.
    NameMap(Box<Shape>),
    /// A table whose keys are names of lints.
    Lints(Box<Shape>),
    /// A table of server settings.
    Config,
    /// A table of kernel settings; dots in their names can be written as TOML tables.
    KernelSettings,
    /// Any of these.
    AnyOf(Vec<Shape>),
}

/// A kind of single value.
#[derive(Debug)]
pub struct Scalar {
    /// Its name in the reference, without an article: `size`.
    pub name: &'static str,
    pub doc: &'static str,
    /// How it may be written.
    pub forms: &'static [ScalarSyntax],
}

/// A way to write a single value.
#[derive(Debug, Clone, Copy)]
pub enum ScalarSyntax {
    Bool,
    /// A whole number within bounds, both included.
    Integer(i64, i64),
    /// A string that is not empty, with an optional pattern.
    Text(Option<&'static str>),
    Date,
}

/// A list of keywords to choose from.
#[derive(Debug)]
pub struct Keywords {
    /// Its name in messages, with an article: `a topology`.
    pub expecting: &'static str,
    pub doc: &'static str,
    /// Each keyword with its documentation.
    pub keywords: &'static [(&'static str, &'static str)],
}

/// A record of the language.
#[derive(Debug)]
pub struct Record {
    /// Its name in messages, with an article: `a deployment`.
    pub expecting: &'static str,
    pub doc: &'static str,
    /// Its keys, in declaration order.
    pub fields: &'static [Field],
}

impl Record {
    pub(crate) fn keys(&self) -> impl Iterator<Item = &'static str> + use<> {
        self.fields.iter().map(|field| field.key)
    }

    pub(crate) fn has_key(&self, key: &str) -> bool {
        self.fields.iter().any(|field| field.key == key)
    }
}

/// A key of a record.
#[derive(Debug)]
pub struct Field {
    /// The key as written in specs.
    pub key: &'static str,
    /// The key's documentation, in Markdown.
    pub doc: &'static str,
    /// Whether one of the spec's layers must have it.
    pub presence: Presence,
    /// The bounds of a number, if they are narrower than those of its type.
    pub bounds: Option<(i64, i64)>,
    pub shape: fn() -> Shape,
}

/// Whether a key must exist in the merged layers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Presence {
    Required,
    Optional,
}

impl Presence {
    // `record!` calls these by the keywords `required` and `optional`.
    pub(super) const fn required() -> Self {
        Presence::Required
    }

    pub(super) const fn optional() -> Self {
        Presence::Optional
    }
}

/// Joins the lines of a doc comment into one paragraph.
pub fn join_doc_lines(doc: &str) -> String {
    doc.lines().map(str::trim).collect::<Vec<_>>().join(" ").trim().to_owned()
}
