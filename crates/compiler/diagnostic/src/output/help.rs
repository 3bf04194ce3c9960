//! Prints help, with its suggestions in the syntax of the input.

use cachewright_servers::catalog::memcached;
use cachewright_servers::catalog::memcached::OptionSyntax;
use cachewright_servers::text::conf::{ConfDoc, write_directive};

use crate::escape::{hcl, string_literal};
use crate::{ArgLayout, Diagnostic, Help, Literal, SettingsPlace, Sources, Suggestion, Syntax, quoted_list};

/// Formats a help, with its suggestion in `syntax`. Each command gets a line of its own.
pub fn render(help: &Help, syntax: Syntax) -> String {
    help.commands.iter().fold(render_text(help, syntax), |text, command| text + "\n" + command)
}

/// Like [`render`], without the commands.
pub fn render_text(help: &Help, syntax: Syntax) -> String {
    let Some(suggestion) = &help.suggestion else { return help.text.clone() };
    with_snippets(&help.text, &setting(suggestion, syntax))
}

/// Like [`render`], in the notation of the server that the diagnostic is about: its flags may be items of a YAML
/// list. The text then also says where to put the setting.
pub(crate) fn render_for(help: &Help, diagnostic: &Diagnostic, sources: &Sources) -> String {
    let Some((suggestion, notation)) = help.suggestion.as_ref().zip(diagnostic.notation) else {
        return render(help, diagnostic.syntax(sources));
    };
    let lines = setting(suggestion, notation.syntax);
    let items = || lines.iter().flat_map(|line| list_items(line));
    let snippets = match notation.layout {
        ArgLayout::Inline => lines.clone(),
        ArgLayout::FlowList => vec![items().collect::<Vec<_>>().join(", ")],
        ArgLayout::BlockList => items().map(|item| format!("- {item}")).collect(),
    };
    let place = match notation.place {
        Some(SettingsPlace::Span(span)) => {
            let position = sources.locate(span);
            format!(" (its settings are at {}:{})", position.file, position.start.line)
        }
        Some(SettingsPlace::Variable(name)) => format!(" in the variable `{name}`"),
        Some(SettingsPlace::Field(name)) => format!(" through the resource's `{name}`"),
        Some(SettingsPlace::Command) => " in the server's command".to_owned(),
        None => String::new(),
    };
    with_snippets(&help.text, &snippets) + &place
}

/// Appends the snippets to the text of a help, each in backticks.
fn with_snippets(text: &str, snippets: &[String]) -> String {
    let snippets: Vec<&str> = snippets.iter().map(String::as_str).collect();
    format!("{text}: {}", quoted_list(&snippets))
}

/// A flag and its arguments as YAML or JSON strings.
fn list_items(flag: &str) -> Vec<String> {
    let doc = ConfDoc::parse(flag);
    let words = doc.directives().flat_map(|(_, line)| std::iter::once(&line.name).chain(&line.args));
    words.map(|word| string_literal(&word.to_string_lossy())).collect()
}

/// The lines or flags to write.
fn setting(suggestion: &Suggestion, syntax: Syntax) -> Vec<String> {
    match (suggestion, syntax) {
        (Suggestion::Set { name, value }, Syntax::Spec) => vec![format!("{name} = {}", value.to_toml())],
        (Suggestion::Set { name, value }, Syntax::RedisConf) => arguments(value)
            .iter()
            .map(|args| write_directive(name, args).unwrap_or_else(|_| name.clone()))
            .collect(),
        (_, Syntax::ServerFlags) => {
            setting(suggestion, Syntax::RedisConf).iter().map(|line| format!("--{line}")).collect()
        }
        (Suggestion::Set { name, value }, Syntax::MemcachedFlags) => {
            arguments(value).concat().iter().map(|value| memcached_flag(name, value)).collect()
        }
        (Suggestion::Set { name, value }, Syntax::Terraform) => {
            vec![
                format!("name = {}", hcl(name)),
                format!("value = {}", hcl(&arguments(value).concat().join(" "))),
            ]
        }
        (Suggestion::SetSentinel { name, value, .. }, Syntax::Spec) => vec![format!("{name} = {value}")],
        (Suggestion::SetSentinel { primary, name, value }, _) => {
            vec![format!("sentinel {name} {primary} {value}")]
        }
    }
}

/// The arguments of each line.
fn arguments(value: &Literal) -> Vec<Vec<String>> {
    let argument = match value {
        Literal::Bool(flag) => if *flag { "yes" } else { "no" }.to_owned(),
        Literal::Integer(number) => number.to_string(),
        Literal::Text(text) => text.clone(),
        Literal::Lines(lines) => return lines.clone(),
    };
    vec![vec![argument]]
}

fn memcached_flag(name: &str, value: &str) -> String {
    match memcached::option(name).map(|option| option.syntax) {
        Some(OptionSyntax::Flag { short, .. }) => format!("-{short} {value}"),
        _ => format!("-o {name}={value}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suggestions_use_the_syntax_of_the_input() {
        let timeout =
            Suggestion::SetSentinel { primary: "m".into(), name: "failover-timeout".into(), value: 9 };
        for (suggestion, in_spec, syntax, in_file) in [
            (
                Suggestion::set("rdbchecksum", true),
                "rdbchecksum = true",
                Syntax::RedisConf,
                "rdbchecksum yes",
            ),
            (Suggestion::set("logfile", ""), "logfile = \"\"", Syntax::RedisConf, "logfile \"\""),
            (timeout, "failover-timeout = 9", Syntax::RedisConf, "sentinel failover-timeout m 9"),
            (Suggestion::set("conn-limit", 9), "conn-limit = 9", Syntax::MemcachedFlags, "-c 9"),
            (Suggestion::set("hashpower", 20), "hashpower = 20", Syntax::MemcachedFlags, "-o hashpower=20"),
        ] {
            assert_eq!(setting(&suggestion, Syntax::Spec), [in_spec]);
            assert_eq!(setting(&suggestion, syntax), [in_file]);
        }
    }

    #[test]
    fn a_list_becomes_several_directives() {
        let lines = [["3600", "1"], ["60", "9"]].map(|line| line.map(String::from).to_vec());
        let help = Help::new("to keep it", Suggestion::set("save", Literal::Lines(lines.to_vec())));
        assert_eq!(render(&help, Syntax::Spec), r#"to keep it: `save = ["3600 1", "60 9"]`"#);
        assert_eq!(render(&help, Syntax::RedisConf), "to keep it: `save 3600 1` and `save 60 9`");
    }
}
