//! `user` lines under `config`: their rules are checked like those of declared users, and a password in them is a
//! literal secret.

use cachewright_diagnostic::{Diagnostic, Span, Spanned, builtin};
use cachewright_servers::catalog::acl;
use cachewright_servers::text::acl::{AclRule, read_words};
use cachewright_servers::text::{ByteRange, Word};

use super::config::ConfigContext;
use crate::spec::literal_secret_error;
use crate::users::validate_rules;

/// Validates the arguments of a `user` line, and returns the first error.
pub(super) fn validate(args: &[Vec<u8>], span: Span, context: ConfigContext<'_>) -> Option<Diagnostic> {
    let (name, rules) = args.split_first()?;
    let words: Vec<Word> =
        rules.iter().map(|rule| Word { value: rule.clone(), span: ByteRange::new(0, rule.len()) }).collect();
    let parsed = read_words(&words);

    let has_password = parsed
        .rules
        .iter()
        .any(|rule| matches!(rule.rule, AclRule::AddPassword(_) | AclRule::RemovePassword(_)));
    // In `user = ["app on", ">secret"]`, each item is a line, so the password would become a user name.
    if name.starts_with(b">") || has_password {
        let mut diagnostic =
            literal_secret_error(Spanned::new("a password of a `user` line", span)).owned_by(context.owner);
        // References to secrets only work for declared users, not in lines.
        diagnostic.help = vec!["declare the user under `users`, with its `password`".into()];
        return Some(diagnostic);
    }

    // A syntax error, or else the first rule that the oldest or the newest version of the target rejects.
    let target = context.target;
    let reason = match parsed.errors.first() {
        Some(error) => Some(error.kind.to_string()),
        None => [target.versions.first, target.versions.last].into_iter().find_map(|version| {
            let channels_open = acl::behaviour(target, version).is_some_and(|known| known.channels_open);
            let rejected = validate_rules(&parsed.rules, target, version, channels_open);
            rejected
                .iter()
                .find(|rule| !rule.problem.may_be_from_module(target))
                .map(|rule| rule.problem.to_string())
        }),
    };
    let title = format!("the server would reject a rule of this `user` line: {}", reason?);
    let diagnostic = Diagnostic::new(builtin::INVALID_ACL, span, title)
        .help("declare the user under `users`: findings then show the exact rule");
    Some(diagnostic.owned_by(context.owner))
}
