//! Parses Terraform's own syntax into the tree of its JSON syntax. An expression that is not a literal becomes `${…}`.
//!
//! The tree is a [`Yaml`], because JSON is read with the YAML parser. The same code can then read `.tf` and
//! `.tf.json` files.

use cachewright_diagnostic::MappedText;
use cachewright_files::yaml::{Yaml, YamlValue};
use hcl_edit::Span as _;
use hcl_edit::expr::Expression;
use hcl_edit::structure::{Block, BlockLabel, Body};

use super::{MOVED, Resource, VARIABLE};

/// The parser recurses at each of these, and has no limit of its own.
const NESTING_CHARACTERS: &[u8] = b"([{?!-+*/%<>&|=";
const MAX_NESTING_CHARACTERS: usize = 30_000;
/// Bytes of stack for each level of nesting. Measured in a debug build, which needs the most. Pages that are never
/// touched cost nothing.
const STACK_PER_LEVEL: usize = 64 << 10;
/// Stack for the calls that every file needs, however flat it is.
const SPARE_LEVELS: usize = 32;
/// Deeper blocks and lists have nothing that we read.
const MAX_DEPTH: usize = 4;

pub(super) enum HclError {
    Syntax { offset: usize },
    TooLarge,
}

/// The `resource`, `variable` and `moved` blocks of a file.
pub(super) fn resources(text: &MappedText) -> Result<Vec<Resource>, HclError> {
    // An upper bound for the depth of the parser's recursion, as if all of these characters were nested.
    let levels = text.bytes().filter(|byte| NESTING_CHARACTERS.contains(byte)).count();
    if levels > MAX_NESTING_CHARACTERS {
        return Err(HclError::TooLarge);
    }
    // A stack overflow aborts the process, so the parser gets a thread with a stack for the worst case.
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new()
            .stack_size((levels + SPARE_LEVELS) * STACK_PER_LEVEL)
            .spawn_scoped(scope, || parse(text));
        thread.ok().and_then(|thread| thread.join().ok()).unwrap_or(Err(HclError::TooLarge))
    })
}

fn parse(text: &MappedText) -> Result<Vec<Resource>, HclError> {
    let body: Body = text
        .parse()
        .map_err(|error: hcl_edit::parser::Error| HclError::Syntax { offset: error.location().offset() })?;
    Ok(body.blocks().filter_map(|block| resource(text, block)).collect())
}

/// `None` for the kinds of blocks that are not read.
fn resource(text: &MappedText, block: &Block) -> Option<Resource> {
    let (kind, name) = match (block.ident.as_str(), block.labels.as_slice()) {
        ("resource", [kind, name]) => (kind.as_str(), label_text(text, name)?),
        (VARIABLE, [name]) => (VARIABLE, label_text(text, name)?),
        // A `moved` block has no label, so its keyword serves as its name.
        (MOVED, []) => (MOVED, text.slice(block.ident.span()?)),
        _ => return None,
    };
    Some(Resource { kind: kind.to_owned(), name, body: mapping(text, block, 0), is_generated: false })
}

fn label_text(text: &MappedText, label: &BlockLabel) -> Option<MappedText> {
    Some(text.slice(label.span()?).with_text(label.as_str()))
}

fn node(source: &MappedText, value: YamlValue) -> Yaml {
    Yaml { value, span: source.span(), tag: None }
}

/// Converts a block to a mapping. Nested blocks of one type become a list, and a `dynamic "NAME"` block becomes the key
/// `dynamic NAME` with an unknown value.
fn mapping(text: &MappedText, block: &Block, depth: usize) -> Yaml {
    let source_at = |range: Option<std::ops::Range<usize>>| text.slice(range.unwrap_or_default());
    let attributes = block
        .body
        .attributes()
        .map(|attribute| (source_at(attribute.key.span()), value(text, &attribute.value, depth)));
    let mut entries: Vec<(MappedText, Yaml)> = attributes.collect();
    let mut lists: Vec<(MappedText, Vec<Yaml>)> = Vec::new();
    for inner in block.body.blocks() {
        if depth >= MAX_DEPTH {
            break;
        }
        let key = source_at(inner.ident.span());
        if let ("dynamic", [label]) = (inner.ident.as_str(), inner.labels.as_slice()) {
            entries.push((
                key.with_text(format!("dynamic {}", label.as_str())),
                node(&key, YamlValue::Scalar(key.with_text("${dynamic}"))),
            ));
            continue;
        }
        let item = mapping(text, inner, depth + 1);
        match lists.iter_mut().find(|(other, _)| other.as_str() == key.as_str()) {
            Some((_, items)) => items.push(item),
            None => lists.push((key, vec![item])),
        }
    }
    entries.extend(
        lists.into_iter().map(|(key, items)| (key.clone(), node(&key, YamlValue::Sequence(items.into())))),
    );
    node(&source_at(block.ident.span()), YamlValue::Mapping(entries.into()))
}

/// Converts an expression. A literal keeps its value, and anything else becomes text with `${…}`, which readers take
/// as unknown.
fn value(text: &MappedText, expression: &Expression, depth: usize) -> Yaml {
    let source = text.slice(expression.span().unwrap_or_default());
    let scalar = |text: &str| YamlValue::Scalar(source.with_text(text));
    let value = match expression {
        Expression::Null(_) => YamlValue::Null,
        Expression::Bool(_) | Expression::Number(_) => scalar(&source),
        Expression::String(string) => scalar(string.value()),
        Expression::StringTemplate(_) if source.contains("${") => scalar(source.trim_matches('"')),
        Expression::Array(items) if depth < MAX_DEPTH => {
            YamlValue::Sequence(items.iter().map(|item| value(text, item, depth + 1)).collect())
        }
        _ => scalar(&format!("${{{}}}", source.as_str())),
    };
    node(&source, value)
}
