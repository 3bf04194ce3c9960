//! sentinel.conf has the line syntax of redis.conf ([`conf`](super::conf)), but loses quotes when it is rewritten.
//!
//! Sentinel rewrites its file at its first start and at every failover, and prints master names, passwords and
//! scripts with a plain `%s` (`rewriteConfigSentinelOption` in sentinel.c, all versions; only announce-ip is quoted).
//! At the next start, a value that needed quotes is read differently or rejected.

use super::conf::split_args;
use super::{TextFormat, Unrepresentable};

/// The bytes that an argument without quotes must not contain, and why.
const UNSAFE_BYTES: [(&[u8], &str); 4] = [
    (b"\0", "contains a NUL byte"),
    (b"\n\r", "contains a line break"),
    (b" \t", "contains a space or a tab, so it would be read as two arguments"),
    (b"\"'", "contains a quote, which would have a special meaning"),
];

/// Checks whether an argument stays the same when it is written without quotes and read again.
///
/// # Errors
/// An argument that is empty, or that `sdssplitargs` would split or change because of whitespace, quotes or NUL bytes.
pub fn survives_rewrite(arg: &[u8]) -> Result<(), Unrepresentable> {
    let unrepresentable = |reason| Unrepresentable::new(TextFormat::SentinelRewrite, "a value", reason);
    if arg.is_empty() {
        return Err(unrepresentable("is empty and would disappear"));
    }
    for (bytes, reason) in UNSAFE_BYTES {
        if let Some(offset) = arg.iter().position(|byte| bytes.contains(byte)) {
            return Err(unrepresentable(reason).at(offset));
        }
    }
    // Let the parser decide the rest: a vertical tab is skipped before an argument, but kept inside it.
    match split_args(arg, 0).as_deref() {
        Ok([only]) if only.value == arg => Ok(()),
        _ => Err(unrepresentable("begins with whitespace, which would be dropped").at(0)),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn plain_words_survive() {
        for arg in [&b"mymaster"[..], b"#x", br"C:\scripts\n", b"a\x0b", b"p\xff", b"${X}"] {
            assert_eq!(survives_rewrite(arg), Ok(()), "{arg:?}");
        }
    }

    #[test]
    fn words_that_need_quotes_do_not_survive() {
        for arg in [&b""[..], b"my master", b"it's", b"a\"", b"a\nb", b"\x0ba", b"a\0", b"a\tb"] {
            assert!(survives_rewrite(arg).is_err(), "{arg:?}");
        }
        assert_eq!(survives_rewrite(b"my master").unwrap_err().at, Some(2));
    }

    proptest! {
        #[test]
        fn agrees_with_the_reader(arg in proptest::collection::vec(1u8..=255, 0..6)) {
            let mut line = b"sentinel monitor ".to_vec();
            line.extend_from_slice(&arg);
            line.extend_from_slice(b" 1");
            let same = !arg.contains(&b'\n')
                && split_args(&line, 0).is_ok_and(|args| args.len() == 4 && args[2].value == arg);
            prop_assert_eq!(survives_rewrite(&arg).is_ok(), same);
        }
    }
}
