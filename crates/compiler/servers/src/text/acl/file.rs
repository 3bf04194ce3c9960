//! Reads user definitions: the lines of an ACL file, and `user` lines of redis.conf.

use super::read::{ParsedAclRules, read_words};
use super::rule::has_whitespace_or_nul;
use crate::names::USER;
use crate::text::conf::{Arg, ConfDirective};
use crate::text::lines::{find_nul, lines, trim};
use crate::text::{ByteRange, SyntaxError, SyntaxErrorKind, Word};

/// An ACL file, parsed losslessly with the rules of `ACLLoadFromFile`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AclFile {
    text: Vec<u8>,
    lines: Vec<AclLine>,
}

/// One line, including its line break.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AclLine {
    pub span: ByteRange,
    /// The line without its line break and surrounding whitespace.
    pub content: ByteRange,
    pub kind: AclLineKind,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AclLineKind {
    Blank,
    /// A user, possibly with errors in its rules.
    User(AclUser),
    /// A line that servers reject as a whole.
    Invalid(SyntaxError),
}

/// A user as written.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AclUser {
    /// The name. It is empty after two spaces, because servers read `user  on` that way.
    pub name: Word,
    pub rules: ParsedAclRules,
}

impl AclFile {
    /// Reads a file. This never fails; [`AclFile::errors`] has everything that servers reject.
    pub fn parse(text: impl Into<Vec<u8>>) -> Self {
        let text = text.into();
        let lines = lines(&text).into_iter().map(|span| read_line(&text, span)).collect();
        Self { text, lines }
    }

    pub fn lines(&self) -> &[AclLine] {
        &self.lines
    }

    /// The file, byte for byte.
    pub fn to_bytes(&self) -> &[u8] {
        &self.text
    }

    pub fn bytes(&self, span: ByteRange) -> &[u8] {
        span.slice(&self.text)
    }

    /// The users, each with the index of its line. A name can appear twice: 6.x uses the last one, 7.0 rejects the
    /// file.
    pub fn users(&self) -> impl Iterator<Item = (usize, &AclUser)> {
        self.lines.iter().enumerate().filter_map(|(index, line)| match &line.kind {
            AclLineKind::User(user) => Some((index, user)),
            _ => None,
        })
    }

    /// All syntax errors, in line order.
    pub fn errors(&self) -> impl Iterator<Item = &SyntaxError> {
        self.lines.iter().flat_map(|line| match &line.kind {
            AclLineKind::Blank => &[],
            AclLineKind::User(user) => user.rules.errors.as_slice(),
            AclLineKind::Invalid(error) => std::slice::from_ref(error),
        })
    }
}

fn read_line(text: &[u8], span: ByteRange) -> AclLine {
    let content = trim(text, span, b" \t\r\n");
    AclLine { span, content, kind: read_kind(text, span, content) }
}

fn read_kind(text: &[u8], span: ByteRange, content: ByteRange) -> AclLineKind {
    if let Some(nul_range) = find_nul(text, span) {
        return AclLineKind::Invalid(SyntaxError::new(nul_range, SyntaxErrorKind::Nul));
    }
    if content.is_empty() {
        return AclLineKind::Blank;
    }
    let words = split_words(text, content);
    match words.as_slice() {
        [user, name, rules @ ..] if user.value == b"user" => {
            if has_whitespace_or_nul(&name.value) {
                return AclLineKind::Invalid(SyntaxError::new(name.span, SyntaxErrorKind::AclName));
            }
            let rules: Vec<Word> = rules.iter().map(|word| trim_word(text, word)).collect();
            AclLineKind::User(AclUser { name: name.clone(), rules: read_words(&rules) })
        }
        _ if content.slice(text).starts_with(b"#") => {
            AclLineKind::Invalid(SyntaxError::new(content, SyntaxErrorKind::AclComment))
        }
        _ => AclLineKind::Invalid(SyntaxError::new(content, SyntaxErrorKind::AclNotUser)),
    }
}

/// Splits at every space, so there is an empty word between two spaces in a row.
fn split_words(text: &[u8], content: ByteRange) -> Vec<Word> {
    let mut start = content.start as usize;
    let mut words = Vec::new();
    for part in content.slice(text).split(|&byte| byte == b' ') {
        words.push(Word::at_offset(part, start));
        start += part.len() + 1;
    }
    words
}

/// Servers trim tabs and line breaks from each rule, but only after joining selectors. They do not recognize a
/// parenthesis next to a tab.
fn trim_word(text: &[u8], word: &Word) -> Word {
    let span = trim(text, word.span, b"\t\r\n");
    let value = span.slice(text);
    let would_open_selector = value.starts_with(b"(") && !value.ends_with(b")");
    if word.value.starts_with(b"(") || would_open_selector {
        word.clone()
    } else {
        Word { value: value.to_vec(), span }
    }
}

/// Reads a `user` line of redis.conf, where `user` is case-insensitive, quotes work, and nothing is trimmed.
///
/// # Errors
/// No name, or one with whitespace. Errors in the rules are part of the result.
pub fn read_conf_user(line: &ConfDirective) -> Result<AclUser, SyntaxError> {
    let (name, rules) = match line.args.split_first() {
        Some(args) if line.has_name(USER) => args,
        _ => return Err(SyntaxError::new(line.span(), SyntaxErrorKind::AclNotUser)),
    };
    if has_whitespace_or_nul(&name.value) {
        return Err(SyntaxError::new(name.span, SyntaxErrorKind::AclName));
    }
    let rules: Vec<Word> = rules.iter().map(to_word).collect();
    Ok(AclUser { name: to_word(name), rules: read_words(&rules) })
}

fn to_word(arg: &Arg) -> Word {
    Word { value: arg.value.clone(), span: arg.span }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use proptest::prelude::*;

    use super::*;
    use crate::text::acl::AclRule;
    use crate::text::conf::ConfDoc;

    fn syntax_errors(text: &str) -> Vec<SyntaxErrorKind> {
        AclFile::parse(text).errors().map(|error| error.kind).collect()
    }

    #[test]
    fn typical_file() {
        let file = AclFile::parse("user default off\r\n\r\n  user app on  >p#w ~app:* \t\r\n");
        assert_eq!(syntax_errors(std::str::from_utf8(file.to_bytes()).unwrap()), []);
        let (index, app) = file.users().nth(1).unwrap();
        assert_eq!((index, app.name.to_string_lossy().as_ref()), (2, "app"));
        assert_eq!(app.rules.rules.len(), 3);
        assert_eq!(file.bytes(app.rules.rules[1].span), b">p#w");
    }

    #[test]
    fn lines_that_servers_reject() {
        assert_eq!(
            syntax_errors("# c\nUSER a on\nuser\nuser\ta on\nalice on\n"),
            [
                SyntaxErrorKind::AclComment,
                SyntaxErrorKind::AclNotUser,
                SyntaxErrorKind::AclNotUser,
                SyntaxErrorKind::AclNotUser,
                SyntaxErrorKind::AclNotUser,
            ]
        );
        assert_eq!(syntax_errors("user a\tb on"), [SyntaxErrorKind::AclName]);
        assert_eq!(
            syntax_errors("user a \"on\" nope\nuser b \0"),
            [SyntaxErrorKind::AclUnknownRule, SyntaxErrorKind::AclUnknownRule, SyntaxErrorKind::Nul,]
        );
    }

    #[test]
    fn two_spaces_before_the_name_make_it_empty() {
        let file = AclFile::parse("user  alice on");
        let (_, user) = file.users().next().unwrap();
        assert_eq!(user.name.value, b"");
        assert_eq!(file.bytes(user.rules.errors[0].span), b"alice");
    }

    #[test]
    fn tabs_at_the_ends_of_rules_are_dropped() {
        let file = AclFile::parse("user a \ton\t +get\tx (~a\t +get)");
        let rules = &file.users().next().unwrap().1.rules;
        assert_eq!(rules.rules[0].rule, AclRule::On);
        assert_eq!(rules.errors[0].kind, SyntaxErrorKind::AclBlank);
        assert_matches!(&rules.rules[1].rule, AclRule::Selector(inner) if inner.len() == 2);
        // `+get)` is then a separate rule for an unknown command.
        assert_eq!(syntax_errors("user a \t(~a +get)"), [SyntaxErrorKind::AclUnknownRule]);
        assert_eq!(syntax_errors("user a (~a)\t on"), [SyntaxErrorKind::AclUnclosedSelector]);
    }

    #[test]
    fn user_lines_of_redis_conf() {
        let doc = ConfDoc::parse("USER a on \">two words\" (~x +get)\nuser\nuser 'a b'\n");
        let mut users = doc.directives().map(|(_, line)| read_conf_user(line));
        let user = users.next().unwrap().unwrap();
        assert_eq!(user.rules.rules.len(), 3);
        assert_eq!(doc.bytes(user.rules.rules[1].span), b"\">two words\"");
        assert_eq!(doc.bytes(user.rules.rules[2].selector_rule_spans[1]), b"+get");
        assert_eq!(users.next().unwrap().unwrap_err().kind, SyntaxErrorKind::AclNotUser);
        assert_eq!(users.next().unwrap().unwrap_err().kind, SyntaxErrorKind::AclName);
    }

    proptest! {
        #[test]
        fn arbitrary_bytes_round_trip(text in proptest::collection::vec(any::<u8>(), 0..120)) {
            let file = AclFile::parse(text.clone());
            prop_assert_eq!(file.to_bytes(), &text[..]);
            prop_assert_eq!(file.lines().iter().map(|line| line.span.range().len()).sum::<usize>(), text.len());
        }

        #[test]
        fn spans_stay_in_bounds(rules in "[-+@~%&()<>#!|RWa\"' \t=,0]{0,24}") {
            let text = format!("user a {rules}");
            for error in AclFile::parse(text.as_str()).errors() {
                prop_assert!(error.span.end as usize <= text.len());
            }
        }
    }
}
