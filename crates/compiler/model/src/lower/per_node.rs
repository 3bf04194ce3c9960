//! Settings that are written once, but have another value on each node: those with a variable such as `${host}`, and memory
//! as a percentage. Each means the same as its value under `config` of every node.

use cachewright_diagnostic::{Diagnostic, Diagnostics, Spanned, builtin};
use cachewright_servers::names::{MAXMEMORY, MEMORY_LIMIT};

use super::config::{ConfigContext, ConfigLevel, MergedConfig, PerNodeSetting};
use super::nodes::BareNode;
use crate::Host;
use crate::spec::ConfigEntry;
use crate::spec::raw::RawValue;
use crate::spec::variables::{NodeVariables, node_variable};

/// 100%, in hundredths of a percent.
const WHOLE: u64 = 10_000;
const MEGABYTE: u64 = 1 << 20;

/// Whether the value of the setting `name` is only known for a node.
pub(super) fn needs_node(name: &str, entry: &ConfigEntry) -> bool {
    percentage(name, entry).is_some() || entry.value.has_text(|text| node_variable(text).is_some())
}

/// The number before the `%`. Redis has its own percentages in other settings, such as `maxmemory-clients`.
fn percentage<'e>(name: &str, entry: &'e ConfigEntry) -> Option<&'e str> {
    if name != MAXMEMORY && name != MEMORY_LIMIT {
        return None;
    }
    Some(entry.value.value.as_text()?.strip_suffix('%')?.trim_end())
}

pub(super) fn variables<'h>(bare: &BareNode, host: &'h Host) -> NodeVariables<'h> {
    NodeVariables { host: &host.name, address: &host.address, port: bare.port }
}

/// Gives the settings of `merged` that wait for a node their values.
pub(super) fn fill(
    merged: &mut MergedConfig,
    bare: &BareNode,
    host: &Host,
    context: ConfigContext<'_>,
    diagnostics: &mut Diagnostics,
) {
    let variables = variables(bare, host);
    for (name, setting) in std::mem::take(&mut merged.per_node) {
        let PerNodeSetting { entry, resolved, level, overridden } = &*setting;
        let mut entry = entry.clone();
        if let Some(number) = percentage(&name, &entry) {
            match share_of_memory(&name, Spanned::new(number, entry.value.span), host) {
                Ok(value) => entry.value.value = value,
                Err(error) => {
                    diagnostics.push(error.owned_by(context.owner));
                    merged.mark_invalid(name, entry.value.span);
                    continue;
                }
            }
        }
        entry.value.change_texts(&mut |text| *text = variables.fill(text));
        merged.add_entry(*level, &entry, resolved, overridden.clone(), context, diagnostics);
    }
}

/// The value of the setting `name` for a percentage of the host's memory, rounded down to whole megabytes.
fn share_of_memory(name: &str, percent: Spanned<&str>, host: &Host) -> Result<RawValue, Box<Diagnostic>> {
    let Some(share) = hundredths(&percent).filter(|share| (1..=WHOLE).contains(share)) else {
        let title = format!("`{name}` cannot be `{}%`", percent.escape_debug());
        let help = "write a percentage above 0 and up to 100, with at most two decimals, such as \"12.5%\"";
        return Err(Diagnostic::new(builtin::INVALID_VALUE, percent.span, title).help(help).into());
    };
    let Some(memory) = host.spec.memory else { return Err(no_memory(name, percent, host).into()) };
    let megabytes = memory.0 / MEGABYTE * share / WHOLE;
    if megabytes == 0 {
        let title =
            format!("{}% of the memory of `{}` is less than a megabyte", percent.value, host.name.value);
        let diagnostic = Diagnostic::new(builtin::INVALID_VALUE, percent.span, title)
            .related(memory.span, "its memory")
            .help("give `memory` its unit, as in \"64gb\", or raise the percentage");
        return Err(diagnostic.into());
    }
    Ok(match name {
        MEMORY_LIMIT => RawValue::Integer(megabytes.cast_signed()),
        _ => RawValue::Text(format!("{megabytes}mb")),
    })
}

/// `12.5` is 1250.
fn hundredths(number: &str) -> Option<u64> {
    let (whole, decimals) = number.split_once('.').unwrap_or((number, ""));
    if decimals.len() > 2 {
        return None;
    }
    format!("{whole}{decimals:0<2}").parse().ok()
}

fn no_memory(name: &str, percent: Spanned<&str>, host: &Host) -> Diagnostic {
    let (subject, help) = if host.platform.has_containers() {
        ("the container".to_owned(), "add `container.memory = \"4gb\"` to the deployment")
    } else {
        (
            format!("`{}`", host.name.value),
            "give the host its size under `[hosts]`, as in `memory = \"64gb\"`",
        )
    };
    let title = format!("`{name}` is {}% of the memory of {subject}, which is not declared", percent.value);
    Diagnostic::new(builtin::MISSING_KEY, percent.span, title).help(help)
}

/// Reports the settings that wait for a node, on a managed service. It has one value for all its nodes.
pub(super) fn refuse(merged: &mut MergedConfig, context: ConfigContext<'_>, diagnostics: &mut Diagnostics) {
    for (name, setting) in std::mem::take(&mut merged.per_node) {
        let span = setting.entry.value.span;
        let title = format!("on a managed service, `{name}` cannot depend on a node or its host");
        let help = match setting.level {
            ConfigLevel::Profile => "write the value itself under `config` of the deployment",
            _ => "write the value itself",
        };
        diagnostics
            .push(Diagnostic::new(builtin::INVALID_VALUE, span, title).help(help).owned_by(context.owner));
        merged.mark_invalid(name, span);
    }
}
