//! Prints help, with its suggestions in the syntax of the input.

use crate::diagnostic::{Help, Literal, Suggestion, Syntax};
use crate::servers::catalog::memcached::{self, Spelling};
use crate::servers::text::conf::write_directive;

pub(crate) fn render(help: &Help, syntax: Syntax) -> String {
    if help.suggestions.is_empty() {
        return help.text.clone();
    }
    let settings: Vec<String> =
        help.suggestions.iter().map(|suggestion| format!("`{}`", setting(suggestion, syntax))).collect();
    format!("{}: {}", help.text, settings.join(" and "))
}

fn setting(suggestion: &Suggestion, syntax: Syntax) -> String {
    match suggestion {
        Suggestion::Set { name, value } => assignment(name, value, syntax),
        Suggestion::SetSentinel { name, value, .. } if syntax == Syntax::Spec => format!("{name} = {value}"),
        Suggestion::SetSentinel { primary, name, value } => format!("sentinel {name} {primary} {value}"),
    }
}

fn assignment(name: &str, value: &Literal, syntax: Syntax) -> String {
    let argument = match value {
        Literal::Bool(flag) => if *flag { "yes" } else { "no" }.to_owned(),
        Literal::Integer(number) => number.to_string(),
        Literal::Text(text) => text.clone(),
    };
    match syntax {
        Syntax::Spec => format!("{name} = {}", value.to_toml()),
        Syntax::RedisConf => write_directive(name, &[argument]).unwrap_or_else(|_| name.to_owned()),
        Syntax::MemcachedFlags => match memcached::option(name).map(|option| option.spelling) {
            Some(Spelling::Flag { short, .. }) => format!("-{short} {argument}"),
            _ => format!("-o {name}={argument}"),
        },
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
            assert_eq!(setting(&suggestion, Syntax::Spec), in_spec);
            assert_eq!(setting(&suggestion, syntax), in_file);
        }
    }
}
