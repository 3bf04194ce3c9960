//! `user` lines under `config`: their rules are checked like those of declared users, and a password in them is a
//! literal secret.

use super::config::Subject;
use crate::diagnostic::{At, Diagnostic, Span, builtin};
use crate::model::users::judge;
use crate::servers::catalog::acl;
use crate::servers::text::Word;
use crate::servers::text::acl::{AclRule, read_words};
use crate::spec::literal_secret;

/// What is wrong with the arguments of a `user` line at `span`.
pub(super) fn problem(args: &[Vec<u8>], span: Span, subject: Subject<'_>) -> Option<Diagnostic> {
    let (_, rules) = args.split_first()?;
    let word =
        |rule: &Vec<u8>| Word { value: rule.clone(), span: crate::servers::text::Span::new(0, rule.len()) };
    let words: Vec<Word> = rules.iter().map(word).collect();
    let read = read_words(&words);
    let literal = |rule: &AclRule| matches!(rule, AclRule::AddPassword(_) | AclRule::RemovePassword(_));
    if read.rules.iter().any(|rule| literal(&rule.rule)) {
        let mut finding = literal_secret(At::new("a password of a `user` line", span)).of(subject.deployment);
        // References to secrets only work for declared users, not in lines.
        finding.help = vec!["declare the user under `users`, with its `passwords`".into()];
        return Some(finding);
    }
    let target = subject.target;
    let why = match read.errors.first() {
        Some(error) => Some(error.problem.to_string()),
        None => [target.versions.first, target.versions.last].into_iter().find_map(|version| {
            let open = acl::behaviour(target, version).is_some_and(|known| known.channels_open);
            let refused = judge(&read.rules, target, version, open);
            refused.first().map(|judged| judged.problem.to_string())
        }),
    };
    let title = format!("a rule of a `user` line is refused: {}", why?);
    let finding = Diagnostic::new(builtin::INVALID_ACL, span, title)
        .help("declare the user under `users`: findings then show the exact rule");
    Some(finding.of(subject.deployment))
}
