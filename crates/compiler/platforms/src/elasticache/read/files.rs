//! Recognizes and parses each format that describes ElastiCache: Terraform, its plans, and the responses of AWS.
//!
//! A plan may have passwords anywhere, so findings never point into it. Its resources are copied without their secrets
//! into a *generated* text in the JSON syntax of Terraform, and that text is read instead.

use std::ffi::OsStr;
use std::path::Path;

use cachewright_diagnostic::{Diagnostic, Span, builtin};
use serde_json::{Map, Value};

use super::aws::{self, Response};
use crate::terraform::{Resource, UNKNOWN, apply_override, from_hcl, from_json, generated};
use crate::{InputFile, Reading};

pub(super) const PREFIX: &str = "aws_elasticache_";
/// The resource types that are read, without [`PREFIX`]. The others are left out of the text that is generated from a
/// plan.
const KINDS: [&str; 5] = ["cluster", "parameter_group", "replication_group", "user", "user_group"];
const SERVERLESS: &str = "serverless_cache";
const NOT_NODE_BASED: &str =
    "this serverless cache is not checked: cachewright only reads node-based ElastiCache resources";
pub(super) const SECRET_ARGUMENTS: [&str; 4] = ["auth_token", "auth_token_wo", "passwords", "passwords_wo"];
/// A plan leaves out the arguments that are only known after `apply`.
const DEFERRED_ARGUMENTS: [&str; 5] =
    ["engine_version", "node_type", "parameter_group_name", "user_group_ids", "user_ids"];

fn extension(path: &Path) -> &str {
    path.extension().and_then(OsStr::to_str).unwrap_or_default()
}

/// In lower case.
fn file_name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().to_ascii_lowercase()
}

/// Whether a file is in one of these formats. It avoids parsing where it can.
pub(super) fn recognizes(path: &Path, text: &str) -> bool {
    if matches!(extension(path), "tf" | "tofu") {
        // The `moved` blocks of a module often have a file of their own.
        return text.lines().any(|line| declares_resource(line) || moves_resource(line));
    }
    if !text.trim_start().starts_with('{') {
        return false;
    }
    if file_name(path).ends_with(".tf.json") {
        return text.split('"').any(is_read_kind);
    }
    // Claim any output of `terraform show -json`, so that no other reader quotes its secrets.
    let is_plan_or_state = text.contains("\"planned_values\"")
        || (text.contains("\"format_version\"") && text.contains("\"terraform_version\""));
    is_plan_or_state || aws::is_response(text)
}

fn is_read_kind(kind: &str) -> bool {
    kind.strip_prefix(PREFIX).is_some_and(|kind| KINDS.contains(&kind))
}

/// Whether a line is like `resource "aws_elasticache_cluster" …`.
fn declares_resource(line: &str) -> bool {
    let mut words = line.split([' ', '\t', '"']).filter(|word| !word.is_empty());
    words.next() == Some("resource") && words.next().is_some_and(is_read_kind)
}

/// Whether a line is like `from = aws_elasticache_cluster.old`.
fn moves_resource(line: &str) -> bool {
    line.split_once('=')
        .is_some_and(|(key, value)| key.trim() == "from" && value.trim_start().starts_with(PREFIX))
}

/// Parses the files of one directory. Returns the Terraform modules, and the responses of AWS.
///
/// A module is a list of resources that can refer to each other. Each plan is one, and all Terraform files together are
/// one.
pub(super) fn parse(inputs: &[&InputFile], reading: &mut Reading<'_>) -> (Vec<Vec<Resource>>, Vec<Response>) {
    let mut declared = Vec::new();
    let mut overrides = Vec::new();
    let mut modules = Vec::new();
    let mut responses = Vec::new();
    for &input in inputs {
        let text = &input.text;
        let name = file_name(&input.path);
        let stem = name.split('.').next().unwrap_or_default();
        // Terraform merges `override.tf` and `*_override.tf` into the other files, so they are applied last.
        let is_override_file = stem.rsplit('_').next() == Some("override");
        let resources = if is_override_file { &mut overrides } else { &mut declared };
        if matches!(extension(&input.path), "tf" | "tofu") {
            resources.extend(from_hcl(text, PREFIX, reading.diagnostics));
            continue;
        }

        // JSON has passwords, often on one line with everything else, so no finding may point into such a line.
        match serde_json::from_str::<Value>(text) {
            Ok(file) if name.ends_with(".tf.json") => {
                // A file on a single line would be quoted in full, so it is read from a generated text.
                if text.trim().contains('\n') {
                    resources.extend(from_json(text, reading.diagnostics));
                } else {
                    resources.extend(generated(input, &file["resource"], reading));
                }
            }
            Ok(plan) if plan["planned_values"].is_object() || plan["terraform_version"].is_string() => {
                modules.push(from_plan(input, &plan, reading));
            }
            // AWS never reports a password.
            Ok(_) => responses.extend(Response::parse(&input.path, text, reading.diagnostics)),
            Err(error) => report_invalid_json(input, &error, reading),
        }
    }

    for resource in overrides {
        apply_override(resource, &mut declared);
    }
    modules.push(declared);
    (modules, responses)
}

/// The finding points into an empty text with the file's name, so that no password is shown.
fn report_invalid_json(input: &InputFile, error: &serde_json::Error, reading: &mut Reading<'_>) {
    let title = format!("cannot check this file: it is not valid JSON at line {}", error.line());
    let empty = reading.sources.add(input.path.to_string_lossy(), "");
    reading.diagnostics.push(Diagnostic::new(
        builtin::SYNTAX,
        Span { source: empty, start: 0, end: 0 },
        title,
    ));
}

/// Reads the output of `terraform show -json`, for a plan or for a state.
fn from_plan(input: &InputFile, plan: &Value, reading: &mut Reading<'_>) -> Vec<Resource> {
    let mut resources = Value::Object(Map::new());
    // A plan has its resources under `planned_values`, and a state under `values`.
    let mut modules = vec![&plan["planned_values"]["root_module"], &plan["values"]["root_module"]];
    while let Some(module) = modules.pop() {
        modules.extend(module["child_modules"].as_array().into_iter().flatten());
        for resource in module["resources"].as_array().into_iter().flatten() {
            add_planned_resource(&mut resources, resource);
        }
    }

    let resources = generated(input, &resources, reading);
    for resource in resources.iter().filter(|resource| resource.kind.ends_with(SERVERLESS)) {
        reading.diagnostics.push(Diagnostic::new(
            builtin::PARTLY_CHECKED,
            resource.name.span(),
            NOT_NODE_BASED,
        ));
    }
    resources
}

/// Adds a resource of a plan to `resources`, which has Terraform's JSON syntax. Skips data sources and other types.
fn add_planned_resource(resources: &mut Value, resource: &Value) {
    let Some(kind) = resource["type"].as_str() else { return };
    let Some(address) = resource["address"].as_str() else { return };
    let Some(values) = resource["values"].as_object() else { return };
    let Some(short_kind) = kind.strip_prefix(PREFIX) else { return };
    if resource["mode"] != "managed" || !(KINDS.contains(&short_kind) || short_kind == SERVERLESS) {
        return;
    }

    let mut body = without_secrets(values);
    // A missing argument would count as its default, so mark it as unknown in the kind of resource that has it.
    for name in DEFERRED_ARGUMENTS {
        let owner = if name == "user_ids" { "user_group" } else { "replication_group" };
        if short_kind == owner && !values.contains_key(name) {
            body.insert(name.to_owned(), UNKNOWN.into());
        }
    }
    // The name is the address without the type: `module.app.TYPE.main` becomes `module.app.main`.
    resources[kind][address.replace(&format!("{kind}."), "")] = body.into();
}

/// Replaces secrets with [`UNKNOWN`], and drops nulls, tags and the description.
fn without_secrets(values: &Map<String, Value>) -> Map<String, Value> {
    let mut cleaned = Map::new();
    for (name, value) in values {
        if value.is_null() || name.starts_with("tags") || name == "description" {
            continue;
        }
        let value = match value {
            Value::Array(items) => items.iter().map(|item| redact(name, item)).collect(),
            _ => redact(name, value),
        };
        cleaned.insert(name.clone(), value);
    }
    cleaned
}

/// One value of the argument `name`, without its secrets.
fn redact(name: &str, value: &Value) -> Value {
    match value {
        Value::Object(block) => without_secrets(block).into(),
        _ if SECRET_ARGUMENTS.contains(&name) => UNKNOWN.into(),
        _ => value.clone(),
    }
}
