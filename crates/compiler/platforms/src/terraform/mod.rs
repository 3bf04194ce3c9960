//! Terraform resources of any provider, from Terraform's own syntax or from JSON. Nothing is evaluated: what is not a
//! literal is unknown.

mod declaration;
mod hcl;

use cachewright_diagnostic::{Diagnostic, Diagnostics, MappedText, Span, Spanned, builtin};
use cachewright_files::yaml::{Yaml, YamlValue};
use serde_json::Value;

pub(crate) use self::declaration::{ResourceKeys, declaration, is_created};
use crate::{InputFile, Reading};

/// How to check what cannot be read from Terraform files.
pub const UNREAD_HELP: &str = "check the output of `terraform show -json PLAN`, or a running server with `cachewright analyze --url URL`";
/// The kinds of the other blocks that are kept like resources.
const VARIABLE: &str = "variable";
const MOVED: &str = "moved";
/// The placeholder for a value that exists, but is left out of the text that is generated from a plan.
pub(crate) const UNKNOWN: &str = "${unknown}";

/// A `resource` block, or a `variable` or `moved` block.
pub(crate) struct Resource {
    /// The resource type, such as `aws_elasticache_cluster`, or else [`VARIABLE`] or [`MOVED`].
    pub kind: String,
    pub name: MappedText,
    pub body: Yaml,
    /// Whether it is generated from a plan, rather than written by hand.
    pub is_generated: bool,
}

/// An argument of a resource.
#[derive(Clone, Copy)]
pub(crate) enum Argument<T> {
    Absent,
    /// It is not a literal.
    Unknown(Span),
    Known(Spanned<T>),
}

impl<T> Argument<T> {
    pub(crate) fn known(self) -> Option<Spanned<T>> {
        if let Argument::Known(value) = self { Some(value) } else { None }
    }

    pub(crate) fn is_absent(&self) -> bool {
        matches!(self, Argument::Absent)
    }

    pub(crate) fn or(self, other: Self) -> Self {
        if self.is_absent() { other } else { self }
    }
}

/// Parses an argument. A literal that does not parse counts as unknown.
pub(crate) fn argument<T: std::str::FromStr>(node: &Yaml) -> Argument<T> {
    match text(node) {
        Argument::Known(text) => text
            .parse()
            .map_or(Argument::Unknown(text.span), |value| Argument::Known(Spanned::new(value, text.span))),
        Argument::Unknown(span) => Argument::Unknown(span),
        Argument::Absent => Argument::Absent,
    }
}

/// An argument as text. It is unknown if it has an interpolation or a template directive.
pub(crate) fn text(node: &Yaml) -> Argument<&str> {
    match node.as_str() {
        _ if node.is_null() => Argument::Absent,
        Some(text) if !text.contains("${") && !text.contains("%{") => {
            Argument::Known(Spanned::new(text, node.span))
        }
        _ => Argument::Unknown(node.span),
    }
}

/// The blocks of one type. In JSON, a single one needs no list.
pub(crate) fn blocks(node: &Yaml) -> &[Yaml] {
    if node.entries().is_empty() { node.items() } else { std::slice::from_ref(node) }
}

/// The path in an expression that only refers to something, such as `${var.name}`.
pub(crate) fn reference_path(expression: &str) -> Option<&str> {
    let path = expression.strip_circumfix("${", '}')?;
    path.chars().all(|c| c.is_alphanumeric() || "_-.[]".contains(c)).then_some(path)
}

/// Whether a module declares a variable without a default, so that its callers have to set it.
pub(crate) fn is_required_variable(module: &[Resource], name: &str) -> bool {
    let has_default =
        |variable: &Resource| variable.body.entries().iter().any(|(key, _)| key.as_str() == "default");
    module.iter().any(|block| block.kind == VARIABLE && block.name.as_str() == name && !has_default(block))
}

/// Applies a resource from an override file: its arguments replace those of the `declared` resource with the same
/// type and name. If there is none, it is added.
pub(crate) fn apply_override(resource: Resource, declared: &mut Vec<Resource>) {
    let is_same =
        |other: &&mut Resource| other.kind == resource.kind && other.name.as_str() == resource.name.as_str();
    let Some(base) = declared.iter_mut().find(is_same) else { return declared.push(resource) };
    let kept = base.body.entries().iter().filter(|(name, _)| resource.body[name.as_str()].is_null());
    base.body.value = YamlValue::Mapping(kept.chain(resource.body.entries()).cloned().collect());
}

/// Parses a `.tf` file. If that fails, the finding points at the first occurrence of `prefix`, which is how the
/// provider's resource types begin, such as `aws_elasticache_`.
pub(crate) fn from_hcl(text: &MappedText, prefix: &str, diagnostics: &mut Diagnostics) -> Vec<Resource> {
    hcl::resources(text).unwrap_or_else(|error| {
        let (reason, offset) = match error {
            hcl::HclError::Syntax { offset } => ("it is not valid for Terraform 0.12 and later", offset),
            hcl::HclError::TooLarge => ("it is too large", 0),
        };
        // The line with the error may have a password, so the finding only gives its number.
        let line = text[..text.floor_char_boundary(offset)].matches('\n').count() + 1;
        let first = text.find(prefix).unwrap_or(0);
        let span = text.slice(first..first + prefix.len()).span();
        let title = format!("cannot check this file: {reason} (line {line})");
        diagnostics.push(Diagnostic::new(builtin::PARTLY_CHECKED, span, title).help(UNREAD_HELP));
        Vec::new()
    })
}

/// Parses a `.tf.json` file.
pub(crate) fn from_json(text: &MappedText, diagnostics: &mut Diagnostics) -> Vec<Resource> {
    let mut resources = Vec::new();
    // The shape is `{"resource": {TYPE: {NAME: BODY}}}`, and each level can also be a list.
    for document in Yaml::parse_or_report(text, diagnostics) {
        for (kind, named) in blocks(&document["resource"]).iter().flat_map(Yaml::entries) {
            for (name, bodies) in blocks(named).iter().flat_map(Yaml::entries) {
                for body in blocks(bodies) {
                    let kind = kind.as_str().to_owned();
                    resources.push(Resource {
                        kind,
                        name: name.clone(),
                        body: body.clone(),
                        is_generated: false,
                    });
                }
            }
        }
    }
    resources
}

/// Turns `resources`, which the caller has extracted from a plan or similar `input`, into [`Resource`]s.
///
/// They are printed in Terraform's JSON syntax and parsed again. Findings then point into that text, and not into the
/// input, which may have passwords on the same line.
pub(crate) fn generated(input: &InputFile, resources: &Value, reading: &mut Reading<'_>) -> Vec<Resource> {
    let text = format!("{:#}\n", serde_json::json!({ "resource": resources }));
    let text = reading.add_generated(format!("{} (as resources)", input.path.display()), text);
    let resources = from_json(&text, reading.diagnostics);
    resources.into_iter().map(|resource| Resource { is_generated: true, ..resource }).collect()
}
