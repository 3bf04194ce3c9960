//! Helpers for splitting text into lines and trimming them, without losing track of any byte.

use super::ByteRange;

/// The spans of all lines, including line endings. There is no empty line after a final `\n`, and an empty string has
/// no lines.
pub(super) fn lines(text: &[u8]) -> Vec<ByteRange> {
    let mut start = 0;
    text.split_inclusive(|&byte| byte == b'\n')
        .map(|line| {
            let span = ByteRange::new(start, start + line.len());
            start += line.len();
            span
        })
        .collect()
}

/// Shrinks `span` to exclude leading and trailing bytes that are in `set`.
pub(super) fn trim(text: &[u8], span: ByteRange, set: &[u8]) -> ByteRange {
    let bytes = span.slice(text);
    let leading = bytes.iter().take_while(|byte| set.contains(byte)).count();
    let trailing = bytes.iter().skip(leading).rev().take_while(|byte| set.contains(byte)).count();
    let start = span.start as usize + leading;
    ByteRange::new(start, start + bytes.len() - leading - trailing)
}

/// The span of the first NUL byte within `span`.
pub(super) fn find_nul(text: &[u8], span: ByteRange) -> Option<ByteRange> {
    let offset = span.slice(text).iter().position(|&byte| byte == 0)?;
    Some(ByteRange::new(offset, offset + 1).shifted(span.start))
}

/// C's `isspace` in the C locale, which servers use.
pub(super) fn is_space(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t' | b'\n' | b'\r' | 0x0b | 0x0c)
}

/// The lines that are neither blank nor comments, with their indentation.
pub fn code_lines(text: &str) -> impl Iterator<Item = &str> + Clone {
    text.lines().filter(|line| line.trim_start().chars().next().is_some_and(|first| first != '#'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_keep_their_endings() {
        let text = b"a\r\n\nb";
        let parts: Vec<&[u8]> = lines(text).into_iter().map(|span| span.slice(text)).collect();
        assert_eq!(parts, [&b"a\r\n"[..], b"\n", b"b"]);
        assert_eq!(lines(b""), []);
        assert_eq!(lines(b"a\n").len(), 1);
    }

    #[test]
    fn trimming_only_whitespace_gives_an_empty_span() {
        assert_eq!(trim(b" \t ", ByteRange::new(0, 3), b" \t"), ByteRange::new(3, 3));
        assert_eq!(trim(b" a b\r", ByteRange::new(0, 5), b" \r"), ByteRange::new(1, 4));
    }
}
