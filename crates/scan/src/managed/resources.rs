//! Terraform resources, from any of the formats that describe ElastiCache.

use std::path::Path;

use cachewright_diagnostic::{Diagnostic, MappedText, Span, Spanned, builtin};
use serde_json::{Map, Value};

use super::{aws, hcl};
use crate::format::{extension, file_name};
use crate::loader::InputFile;
use crate::yaml::{Yaml, YamlValue};
use crate::{Loader, UnsupportedFormat};

pub(super) const PREFIX: &str = "aws_elasticache_";
/// What `elasticache` reads. The others are left out of the text that is generated from a plan.
const KINDS: [&str; 5] = ["cluster", "parameter_group", "replication_group", "user", "user_group"];
const SERVERLESS: &str = "serverless_cache";
const NOT_NODE_BASED: &str =
    "this is not checked: of Terraform, cachewright only reads node-based ElastiCache resources";
pub(super) const SECRET_ARGUMENTS: [&str; 4] = ["auth_token", "auth_token_wo", "passwords", "passwords_wo"];
/// A plan leaves out the arguments that are only known after `apply`.
const DEFERRED_ARGUMENTS: [&str; 5] =
    ["engine_version", "node_type", "parameter_group_name", "user_group_ids", "user_ids"];
pub(super) const UNKNOWN: &str = "${unknown}";

pub(super) struct Resource {
    pub kind: String,
    pub name: MappedText,
    pub body: Yaml,
}

/// An argument of a resource.
#[derive(Clone, Copy)]
pub(super) enum Argument<T> {
    Absent,
    /// It is not a literal.
    Unknown(Span),
    Known(Spanned<T>),
}

impl<T> Argument<T> {
    pub(super) fn known(self) -> Option<Spanned<T>> {
        if let Argument::Known(value) = self { Some(value) } else { None }
    }

    pub(super) fn is_absent(&self) -> bool {
        matches!(self, Argument::Absent)
    }

    pub(super) fn or(self, other: Self) -> Self {
        if self.is_absent() { other } else { self }
    }
}

pub(super) fn argument<T: std::str::FromStr>(node: &Yaml) -> Argument<T> {
    match text(node) {
        Argument::Known(text) => text
            .parse()
            .map_or(Argument::Unknown(text.span), |value| Argument::Known(Spanned::new(value, text.span))),
        Argument::Unknown(span) => Argument::Unknown(span),
        Argument::Absent => Argument::Absent,
    }
}

pub(super) fn text(node: &Yaml) -> Argument<&str> {
    match node.as_str() {
        _ if node.is_null() => Argument::Absent,
        Some(text) if !text.contains("${") && !text.contains("%{") => {
            Argument::Known(Spanned::new(text, node.span))
        }
        _ => Argument::Unknown(node.span),
    }
}

/// The blocks of one type. In JSON, a single one needs no list.
pub(super) fn blocks(node: &Yaml) -> &[Yaml] {
    if node.entries().is_empty() { node.items() } else { std::slice::from_ref(node) }
}

pub(crate) fn is_elasticache_input(path: &Path, text: &str) -> bool {
    let is_read = |kind: &str| kind.strip_prefix(PREFIX).is_some_and(|kind| KINDS.contains(&kind));
    let declares = |line: &str| {
        let mut words = line.split([' ', '\t', '"']).filter(|word| !word.is_empty());
        words.next() == Some("resource") && words.next().is_some_and(is_read)
    };
    match extension(path) {
        "tf" | "tofu" => text.lines().any(declares),
        _ if !text.trim_start().starts_with('{') => false,
        _ if file_name(path).ends_with(".tf.json") => text.split('"').any(is_read),
        // Any output of `terraform show -json`, so that no other reader quotes its secrets.
        _ if text.contains("\"planned_values\"")
            || text.contains("\"format_version\"") && text.contains("\"terraform_version\"") =>
        {
            true
        }
        _ => aws::is_response(text),
    }
}

/// The resources that can refer to each other: those of the Terraform files, of each plan, and of AWS's responses.
pub(super) fn modules(inputs: &[InputFile], loader: &mut Loader<'_>) -> Vec<Vec<Resource>> {
    let (mut declared, mut overrides, mut modules, mut responses) =
        (Vec::new(), Vec::new(), Vec::new(), Vec::new());
    for input in inputs {
        let text = input.text.slice_ref(input.text.trim_start_matches('\u{feff}'));
        let name = file_name(&input.path);
        let stem = name.split('.').next().unwrap_or_default();
        let own = if stem.rsplit('_').next() == Some("override") { &mut overrides } else { &mut declared };
        if matches!(extension(&input.path), "tf" | "tofu") {
            own.extend(from_hcl(&text, loader));
        } else {
            // JSON has passwords, often on one line with everything else, so no finding may point into such a line.
            match serde_json::from_str::<Value>(&text) {
                Ok(file) if file_name(&input.path).ends_with(".tf.json") => {
                    own.extend(if text.trim().contains('\n') {
                        from_json(&text, loader)
                    } else {
                        generated(input, &file["resource"], loader)
                    });
                }
                Ok(plan) if plan["planned_values"].is_object() || plan["terraform_version"].is_string() => {
                    modules.push(from_plan(input, &plan, loader));
                }
                Ok(response) => responses.push((input, response)),
                Err(error) => {
                    let title =
                        format!("cannot check this file: it is not valid JSON at line {}", error.line());
                    let empty = loader.sources.add(input.path.to_string_lossy(), "");
                    loader.diagnostics.push(Diagnostic::new(
                        builtin::SYNTAX,
                        Span { source: empty, start: 0, end: 0 },
                        title,
                    ));
                }
            }
        }
    }
    if let Some((first, _)) = responses.first() {
        modules.push(generated(first, &aws::to_terraform(&responses), loader));
    }
    for resource in overrides {
        apply_override(resource, &mut declared);
    }
    modules.push(declared);
    modules
}

/// The arguments in an override file replace those of the resource with the same name.
fn apply_override(resource: Resource, declared: &mut Vec<Resource>) {
    let is_same =
        |other: &&mut Resource| other.kind == resource.kind && other.name.as_str() == resource.name.as_str();
    let Some(base) = declared.iter_mut().find(is_same) else { return declared.push(resource) };
    let kept = base.body.entries().iter().filter(|(name, _)| resource.body[name.as_str()].is_null());
    base.body.value = YamlValue::Mapping(kept.chain(resource.body.entries()).cloned().collect());
}

fn from_hcl(text: &MappedText, loader: &mut Loader<'_>) -> Vec<Resource> {
    let mut report = |part: MappedText, title: &str| {
        let help = "check the output of `terraform show -json PLAN`, or a running server with `cachewright analyze --url URL`";
        loader.diagnostics.push(Diagnostic::new(builtin::PARTLY_CHECKED, part.span(), title).help(help));
    };
    if let Some(line) = UnsupportedFormat::other_terraform_server(text) {
        report(text.slice_ref(line), NOT_NODE_BASED);
    }
    hcl::resources(text).unwrap_or_else(|error| {
        let (reason, offset) = match error {
            hcl::HclError::Syntax { offset } => ("it is not valid for Terraform 0.12 and later", offset),
            hcl::HclError::TooLarge => ("it is too large", 0),
        };
        // The line may have a password.
        let line = text[..text.floor_char_boundary(offset)].matches('\n').count() + 1;
        let first = text.find(PREFIX).unwrap_or(0);
        report(
            text.slice(first..first + PREFIX.len()),
            &format!("cannot check this file: {reason} (line {line})"),
        );
        Vec::new()
    })
}

fn from_json(text: &MappedText, loader: &mut Loader<'_>) -> Vec<Resource> {
    let mut resources = Vec::new();
    for document in Yaml::parse_or_report(text, &mut loader.diagnostics) {
        for (kind, named) in blocks(&document["resource"]).iter().flat_map(Yaml::entries) {
            for (name, bodies) in blocks(named).iter().flat_map(Yaml::entries) {
                let resource = |body: &Yaml| Resource {
                    kind: kind.as_str().to_owned(),
                    name: name.clone(),
                    body: body.clone(),
                };
                resources.extend(blocks(bodies).iter().map(resource));
            }
        }
    }
    resources
}

fn generated(input: &InputFile, resources: &Value, loader: &mut Loader<'_>) -> Vec<Resource> {
    let text = format!("{:#}\n", serde_json::json!({ "resource": resources }));
    let file = loader.add(Path::new(&format!("{} (as resources)", input.path.display())), &text);
    from_json(&file.text, loader)
}

/// Also reads a state.
fn from_plan(input: &InputFile, plan: &Value, loader: &mut Loader<'_>) -> Vec<Resource> {
    let mut resources = Value::Object(Map::new());
    let mut modules = vec![&plan["planned_values"]["root_module"], &plan["values"]["root_module"]];
    while let Some(module) = modules.pop() {
        modules.extend(module["child_modules"].as_array().into_iter().flatten());
        for resource in module["resources"]
            .as_array()
            .into_iter()
            .flatten()
            .filter(|resource| resource["mode"] == "managed")
        {
            let (Some(kind), Some(address)) = (resource["type"].as_str(), resource["address"].as_str())
            else {
                continue;
            };
            let (Some(short), Value::Object(values)) = (kind.strip_prefix(PREFIX), &resource["values"])
            else {
                continue;
            };
            let mut body = without_secrets(values);
            for name in DEFERRED_ARGUMENTS.into_iter().filter(|name| !values.contains_key(*name)) {
                let applies =
                    if name == "user_ids" { short == "user_group" } else { short == "replication_group" };
                if applies {
                    body.insert(name.to_owned(), UNKNOWN.into());
                }
            }
            if KINDS.contains(&short) || short == SERVERLESS {
                resources[kind][address.replace(&format!("{kind}."), "")] = body.into();
            }
        }
    }
    let resources = generated(input, &resources, loader);
    for resource in resources.iter().filter(|resource| resource.kind.ends_with(SERVERLESS)) {
        loader.diagnostics.push(Diagnostic::new(
            builtin::PARTLY_CHECKED,
            resource.name.span(),
            NOT_NODE_BASED,
        ));
    }
    resources
}

fn without_secrets(values: &Map<String, Value>) -> Map<String, Value> {
    let clean = |(name, value): (&String, &Value)| {
        let is_secret = SECRET_ARGUMENTS.contains(&name.as_str());
        let item = |item: &Value| match item {
            Value::Object(block) => without_secrets(block).into(),
            _ if is_secret => UNKNOWN.into(),
            other => other.clone(),
        };
        let value = value.as_array().map_or_else(|| item(value), |items| items.iter().map(item).collect());
        (name.clone(), value)
    };
    values
        .iter()
        .filter(|(name, value)| !value.is_null() && !name.starts_with("tags") && *name != "description")
        .map(clean)
        .collect()
}
