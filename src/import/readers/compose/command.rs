//! Splits a `command` string as Compose does (mattn/go-shellwords). No shell is involved.

use crate::diagnostic::MappedText;

/// `None` if a quote is not closed. Everything from the first unquoted shell operator on is dropped.
pub(super) fn split(line: &MappedText) -> Option<Vec<MappedText>> {
    let (mut words, mut word, mut closer) = (Vec::new(), None::<MappedText>, None);
    let mut chars = line.char_indices();
    while let Some((index, c)) = chars.next() {
        let part = match (c, closer) {
            (' ' | '\t' | '\r' | '\n', None) => {
                words.extend(word.take());
                continue;
            }
            (';' | '&' | '|' | '<' | '>', None) => {
                // The file descriptor in `2>&1`.
                word.take_if(|word| c == '>' && word.parse::<u8>().is_ok());
                break;
            }
            ('\\', _) if closer != Some('\'') => match chars.next()? {
                (_, 'n') => line.slice(index..index + 2).with_text("\n"),
                (_, 't') => line.slice(index..index + 2).with_text("\t"),
                _ => line.slice(index + 1..index + 2),
            },
            ('\'' | '"', _) if closer.is_none_or(|closer| closer == c) => {
                closer = closer.xor(Some(c));
                word.get_or_insert_with(|| MappedText::derived("", line.slice(index..index + 2).span()));
                continue;
            }
            // A command substitution stays one word.
            ('(' | '`', None) | (')', Some(')')) | ('`', Some('`')) => {
                closer = closer.xor(Some(if c == '(' { ')' } else { c }));
                line.slice(index..index + 1)
            }
            _ => line.slice(index..index + 1),
        };
        word.get_or_insert_default().push(&part);
    }
    words.extend(word);
    closer.is_none().then_some(words)
}
