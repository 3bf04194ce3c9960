//! Reads a list of ACL rules. It joins the words of a selector such as `(~a:* +get)`, and keeps the span of each rule.

use super::AclRule;
use crate::text::conf::split_args;
use crate::text::lines::is_space;
use crate::text::mapped::MappedBytes;
use crate::text::{ByteRange, SyntaxError, SyntaxErrorKind, Word};

/// A rule and its position in the source.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SpannedRule {
    pub rule: AclRule,
    /// The span of its word, or of all words of a selector.
    pub span: ByteRange,
    /// For a selector: the span of each of its rules, in order.
    pub selector_rule_spans: Vec<ByteRange>,
}

/// The valid rules in a list, and an error for each invalid one.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ParsedAclRules {
    /// The rules, in order. The order matters.
    pub rules: Vec<SpannedRule>,
    pub errors: Vec<SyntaxError>,
}

impl ParsedAclRules {
    /// The rules without their spans.
    pub fn without_spans(&self) -> Vec<AclRule> {
        self.rules.iter().map(|rule| rule.rule.clone()).collect()
    }
}

/// Reads rules from one string: `~app:* +@read -@dangerous`. Words are separated by any amount of ASCII whitespace.
/// Spans are relative to `text`.
pub fn read_rules(text: &str) -> ParsedAclRules {
    let mut words = Vec::new();
    let mut start = 0;
    for part in text.as_bytes().split(|&byte| is_space(byte)) {
        // Keep empty words, so that a selector's text is as long as its source.
        words.push(Word::at_offset(part, start));
        start += part.len() + 1;
    }
    read_words(&words)
}

/// Reads rules that are already split into words, such as the arguments of a `user` line.
///
/// Empty words are ignored. A word that starts with `(` but does not end with `)` is joined with the words after it,
/// up to one that ends with `)`. A second `(` inside is an error: 7.2 reads it as a rule and rejects it, 7.0 starts
/// again and forgets the words before it (tested on 7.0.15).
pub fn read_words(words: &[Word]) -> ParsedAclRules {
    let mut parsed = ParsedAclRules::default();
    let mut remaining = words.iter();
    while let Some(word) = remaining.next() {
        if word.value.is_empty() {
            continue;
        }
        if !word.value.starts_with(b"(") {
            parsed.push_word(word);
            continue;
        }

        // This word opens a selector. Join words until one closes it.
        let mut text = MappedBytes::default();
        text.push_word(&word.value, word.span);
        let mut span = word.span;
        while !text.bytes().ends_with(b")") {
            let Some(next) = remaining.next() else {
                parsed.errors.push(SyntaxError::new(word.span, SyntaxErrorKind::AclUnclosedSelector));
                return parsed;
            };
            text.push(b' ', ByteRange { start: span.end, end: next.span.start });
            text.push_word(&next.value, next.span);
            span = span.to(next.span);
        }
        parsed.push_selector(&text, span);
    }
    parsed
}

impl ParsedAclRules {
    fn push_word(&mut self, word: &Word) {
        match AclRule::read(&word.value) {
            Ok(rule) => {
                self.rules.push(SpannedRule { rule, span: word.span, selector_rule_spans: Vec::new() });
            }
            Err(kind) => self.errors.push(SyntaxError::new(word.span, kind)),
        }
    }

    /// Servers split the text of a selector again, using the quoting rules of redis.conf.
    fn push_selector(&mut self, text: &MappedBytes, span: ByteRange) {
        let bytes = text.bytes();
        let inside_parentheses = &bytes[1..bytes.len() - 1];
        // The offset of 1 makes the spans count the opening parenthesis.
        let Ok(args) = split_args(inside_parentheses, 1) else {
            self.errors.push(SyntaxError::new(span, SyntaxErrorKind::AclSelectorQuotes));
            return;
        };
        let mut rules = Vec::new();
        let mut selector_rule_spans = Vec::new();
        for arg in args {
            let source = text.source_range(arg.span);
            match AclRule::read(&arg.value) {
                Ok(rule) if rule.is_allowed_in_selector() => {
                    rules.push(rule);
                    selector_rule_spans.push(source);
                }
                Ok(_) => self.errors.push(SyntaxError::new(source, SyntaxErrorKind::AclNotInSelector)),
                Err(kind) => self.errors.push(SyntaxError::new(source, kind)),
            }
        }
        self.rules.push(SpannedRule { rule: AclRule::Selector(rules), span, selector_rule_spans });
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use proptest::prelude::*;

    use super::*;
    use crate::secret::Secret;

    fn syntax_errors(text: &str) -> Vec<(SyntaxErrorKind, &str)> {
        let errors = read_rules(text).errors;
        errors.into_iter().map(|error| (error.kind, &text[error.span.range()])).collect()
    }

    #[test]
    fn rules_have_spans() {
        let text = " ~session:*\n+@read  -@dangerous ";
        let read = read_rules(text);
        let sources: Vec<_> = read.rules.iter().map(|rule| &text[rule.span.range()]).collect();
        assert_eq!(sources, ["~session:*", "+@read", "-@dangerous"]);
        assert_eq!(read.errors, []);
    }

    #[test]
    fn selectors_may_span_words() {
        let read = read_rules("on (~a:*  +GET) () ( %R~b )");
        let get = AclRule::Command { allow: true, name: "get".into(), sub: None };
        // The flags are the permissions to read and to write.
        let key = |read, write, pattern: &[u8]| AclRule::KeyPattern { read, write, pattern: pattern.into() };
        assert_eq!(
            read.without_spans(),
            [
                AclRule::On,
                AclRule::Selector(vec![key(true, true, b"a:*"), get]),
                AclRule::Selector(vec![]),
                AclRule::Selector(vec![key(true, false, b"b")]),
            ]
        );
        assert_eq!(read.rules[1].span, ByteRange::new(3, 15));
        assert_eq!(read.rules[1].selector_rule_spans, [ByteRange::new(4, 8), ByteRange::new(10, 14)]);
    }

    #[test]
    fn selector_errors_point_at_the_invalid_rule() {
        assert_eq!(
            syntax_errors("(~a on >pw) bad (~b (+get)"),
            [
                (SyntaxErrorKind::AclNotInSelector, "on"),
                (SyntaxErrorKind::AclNotInSelector, ">pw"),
                (SyntaxErrorKind::AclUnknownRule, "bad"),
                (SyntaxErrorKind::AclUnknownRule, "(+get"),
            ]
        );
    }

    #[test]
    fn an_open_selector_is_one_error() {
        assert_eq!(syntax_errors("on (~a +get"), [(SyntaxErrorKind::AclUnclosedSelector, "(~a")]);
    }

    #[test]
    fn unbalanced_quotes_empty_a_selector() {
        let read = read_rules(r#"(~"it's" +get)"#);
        let AclRule::Selector(rules) = &read.rules[0].rule else { panic!("no selector") };
        assert_matches!(&rules[0], AclRule::KeyPattern { pattern, .. } if pattern == b"it's");
        assert_eq!(syntax_errors("(~it's +get)"), [(SyntaxErrorKind::AclSelectorQuotes, "(~it's +get)")]);
    }

    #[test]
    fn quoted_arguments_of_a_conf_line_keep_their_whitespace() {
        let words = [
            Word { value: b">two words".to_vec(), span: ByteRange::new(0, 12) },
            Word { value: b"(~a +get)".to_vec(), span: ByteRange::new(13, 24) },
        ];
        let read = read_words(&words);
        assert_eq!(read.rules[0].rule, AclRule::AddPassword(Secret(b"two words".to_vec())));
        // The word was quoted, so its bytes cannot be mapped one by one. Both rules get the span of the whole word.
        assert_eq!(read.rules[1].selector_rule_spans, [ByteRange::new(13, 24); 2]);
    }

    proptest! {
        #[test]
        fn never_panics(text in "[-+@~%&()<>#!|RWa\"' \t=,0ä]{0,24}") {
            let read = read_rules(&text);
            for span in read.rules.iter().map(|rule| rule.span).chain(read.errors.iter().map(|e| e.span)) {
                prop_assert!(span.end as usize <= text.len());
            }
        }
    }
}
