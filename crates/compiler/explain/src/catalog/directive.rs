//! The page of a directive of redis.conf or valkey.conf.

use std::fmt::Write;

use cachewright_servers::catalog::{
    ConfigGetVisibility, Directive, DirectiveFacts, DirectiveGroup, MissingFeatureBehavior, NumericRange,
    RepeatBehavior, SettingOwner, SpecialSyntax, ValueKind, module,
};

use super::page::{self, Page, inline_code};
use super::periods::describe_by_version;
use super::{VersionScope, kinds};

/// The page of a directive, wrapped to `width` columns.
pub(crate) fn directive_page(
    directive: &'static Directive,
    scope: VersionScope,
    width: Option<usize>,
) -> String {
    let facts: Vec<&'static DirectiveFacts> = directive.revisions_in(scope.versions).collect();
    let mut page = Page::new(directive, scope);
    page.row("exists in", describe_availability(directive, scope));
    page.versioned_row("value", |facts| kinds::long_description(&facts.kind));
    page.row("default", describe_default(directive, scope));
    page.versioned_row("in effect", |facts| {
        facts.clamp.map_or_default(|(min, max)| format!("limited to {min} to {max}"))
    });
    page.versioned_row("at runtime", describe_mutability);
    page.versioned_row("CONFIG GET", |facts| describe_visibility(facts.shown).to_owned());
    page.versioned_row("several lines", |facts| describe_repeat(facts.repeat).to_owned());
    let has_one_name =
        |facts: &&DirectiveFacts| facts.aliases.is_empty() && facts.renamed.is_none() && !facts.deprecated;
    if !facts.iter().all(has_one_name) {
        page.versioned_row("called", describe_names);
    }
    page.versioned_row("build", describe_build);
    page.row("written by", describe_owner(directive));
    if directive.secret {
        page.row("secret", "yes: the spec refers to it, and never contains the value");
    }
    page.row("part of", group_title(directive.group));
    // The releases were tried without modules.
    page.other_source = module::owner_of(scope.engine, directive).map(|module| module.source.as_str());
    let mut text = page.render(directive.name, width);
    if let Some((spec, conf)) = facts.last().and_then(|facts| example(directive, facts)) {
        let _ = write!(text, "\n  in a spec        {spec}\n  in {:<13} {conf}\n", file_name(scope));
    }
    text
}

fn file_name(scope: VersionScope) -> String {
    format!("{}.conf", scope.engine.name())
}

pub(super) fn describe_availability(directive: &Directive, scope: VersionScope) -> String {
    let text = page::availability_text(directive, scope);
    let backport_note =
        if directive.backported { "; some distributions have added it to older versions" } else { "" };
    text + backport_note
}

/// The default in each version, followed by what it depends on, if it varies. Empty if there is neither.
pub(super) fn describe_default(directive: &Directive, scope: VersionScope) -> String {
    let value = describe_by_version(directive, scope, |facts| {
        facts.default.map_or("none".to_owned(), |default| inline_code(Some(default)))
    });
    match directive.default_varies {
        Some(reason) if value == "none" => reason.to_owned(),
        Some(reason) => format!("{value}; {reason}"),
        None if value == "none" => String::new(),
        None => value,
    }
}

fn describe_mutability(facts: &DirectiveFacts) -> String {
    match (facts.runtime, facts.protected) {
        (_, true) => "only with `enable-protected-configs`",
        (true, false) => "yes, by CONFIG SET",
        (false, false) => "no, it needs a restart",
    }
    .to_owned()
}

fn describe_visibility(shown: ConfigGetVisibility) -> &'static str {
    match shown {
        // The usual case needs no mention.
        ConfigGetVisibility::Listed => "",
        ConfigGetVisibility::ByAlias => "lists it only under its other name",
        ConfigGetVisibility::ByExactName => "shows it only if asked for its exact name",
        ConfigGetVisibility::Never => "never shows it",
        ConfigGetVisibility::SpecialBuilds => "shows it only in test builds",
    }
}

fn describe_repeat(repeat: RepeatBehavior) -> &'static str {
    match repeat {
        RepeatBehavior::LastWins => "the last one counts",
        RepeatBehavior::Accumulate => "they add up",
        RepeatBehavior::AccumulateAfterClearing => "they add up; the first one replaces the default",
        RepeatBehavior::MergePerClass => "each sets the classes it names",
    }
}

fn describe_names(facts: &DirectiveFacts) -> String {
    let mut text = match facts.renamed {
        Some(newer) => format!("`{}`; later `{newer}`", facts.name),
        None => format!("`{}`", facts.name),
    };
    if !facts.aliases.is_empty() {
        let aliases: Vec<String> = facts.aliases.iter().map(|alias| format!("`{alias}`")).collect();
        let _ = write!(text, ", also {}", aliases.join(", "));
    }
    if facts.deprecated {
        text.push_str("; deprecated");
    }
    text
}

fn describe_build(facts: &DirectiveFacts) -> String {
    let Some(feature) = facts.needs else { return String::new() };
    let without = match facts.without_feature {
        MissingFeatureBehavior::Unknown => "other builds do not know the directive",
        MissingFeatureBehavior::NoEffect => "in other builds, the directive has no effect",
        MissingFeatureBehavior::OffOnly => "in other builds, the directive can only be off",
    };
    format!("needs {feature}; {without}")
}

fn describe_owner(directive: &Directive) -> String {
    match (directive.owner, directive.from_spec) {
        (SettingOwner::Operator, None) => "you, under `config`".to_owned(),
        (SettingOwner::Operator, Some(from)) => format!("you, under `config`; cachewright, from {from}"),
        (SettingOwner::Ours, from) => format!("cachewright, from {}", from.unwrap_or("the spec")),
        (SettingOwner::Server, from) => {
            format!(
                "the server, as roles change; at first by cachewright, from {}",
                from.unwrap_or("the spec")
            )
        }
    }
}

/// Turns the name of a group into a heading: `AppendOnlyMode` becomes `append only mode`.
pub(super) fn group_title(group: DirectiveGroup) -> String {
    let mut text = String::new();
    for letter in format!("{group:?}").chars() {
        if letter.is_ascii_uppercase() && !text.is_empty() {
            text.push(' ');
        }
        text.push(letter.to_ascii_lowercase());
    }
    for (lowercase, acronym) in [("tls", "TLS"), ("oom", "OOM"), ("cpu", "CPU"), (" io", " I/O")] {
        text = text.replace(lowercase, acronym);
    }
    text
}

/// The directive as a line in the spec and in the configuration file. `None` if users should not set it: it has no
/// effect, exists only in test builds, or is written by cachewright or by the server.
fn example(directive: &Directive, facts: &DirectiveFacts) -> Option<(String, String)> {
    if facts.kind == ValueKind::Ignored || facts.shown == ConfigGetVisibility::SpecialBuilds {
        return None;
    }
    let name = facts.name;
    let (spec, conf) = if directive.secret {
        ("{ env = \"SECRET\" }".to_owned(), "(the secret, added on the host)".to_owned())
    } else {
        sample_value(facts)?
    };
    // In TOML, a dot in an unquoted key would start a table.
    let key = if name.contains('.') { format!("\"{name}\"") } else { name.to_owned() };
    let spec = match directive.owner {
        SettingOwner::Operator => format!("config.{key} = {spec}"),
        SettingOwner::Ours | SettingOwner::Server => return None,
    };
    Some((spec, format!("{name} {conf}")))
}

/// A sample value, in spec syntax and in redis.conf syntax.
fn sample_value(facts: &DirectiveFacts) -> Option<(String, String)> {
    let text = |text: &str| (format!("\"{text}\""), text.to_owned());
    Some(match &facts.kind {
        ValueKind::Bool => {
            // Prefer a value other than the default, which would be a pointless example.
            let is_on = facts.default != Some("yes");
            (is_on.to_string(), if is_on { "yes" } else { "no" }.to_owned())
        }
        ValueKind::Enum(words) => {
            text(words.iter().find(|word| Some(word.word) != facts.default && word.needs.is_none())?.word)
        }
        ValueKind::Flags(words) => text(words.iter().find(|word| Some(word.word) != facts.default)?.word),
        ValueKind::Integer(range) => {
            let number = sample_number(facts, range).to_string();
            (number.clone(), number)
        }
        ValueKind::Memory(_) | ValueKind::MemoryOrPercent { .. } => text("256mb"),
        ValueKind::Octal(_) | ValueKind::Special(SpecialSyntax::UncheckedOctal) => text("700"),
        ValueKind::Text { .. } => match facts.default {
            Some(default) if !default.is_empty() && !default.contains([' ', '"', '{']) => text(default),
            _ => return None,
        },
        ValueKind::Special(special) => match special {
            SpecialSyntax::ClientOutputBufferLimit { .. } => text("pubsub 64mb 16mb 90"),
            SpecialSyntax::LatencyTrackingInfoPercentiles => text("50 99"),
            SpecialSyntax::NotifyKeyspaceEvents { .. } => text("Ex"),
            SpecialSyntax::OomScoreAdjValues { .. } => text("0 200 800"),
            SpecialSyntax::Save { .. } => text("900 1"),
            SpecialSyntax::UncheckedMemory => text("1gb"),
            SpecialSyntax::RenameCommand => text("FLUSHALL GONE"),
            SpecialSyntax::Loadmodule => text("/usr/lib/redis/modules/search.so"),
            _ => return None,
        },
        ValueKind::Ignored => return None,
    })
}

/// The default, unless it is 0 or missing. Otherwise the allowed number that is closest to 100.
fn sample_number(facts: &DirectiveFacts, range: &NumericRange) -> i128 {
    match facts.default.and_then(|default| default.parse().ok()) {
        Some(default) if default != 0 => default,
        _ => 100.clamp(range.min, range.max),
    }
}
