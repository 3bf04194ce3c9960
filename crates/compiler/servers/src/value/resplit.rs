//! Since 7.0.1, config.c splits the sole argument of a multi-argument directive again, so `save "900 1"` means
//! `save 900 1`.

use super::cnum::until_nul;
use super::context::ServerVersion;
use crate::text::conf::split_args;

/// The effective arguments of a multi-argument directive. Empty if the quotes are unbalanced, because servers ignore
/// that error.
pub(super) fn effective_args(server: ServerVersion, args: &[&[u8]]) -> Vec<Vec<u8>> {
    match args {
        [arg] if server.splits_single_argument() && !arg.is_empty() => split(arg).unwrap_or_default(),
        _ => args.iter().map(|arg| arg.to_vec()).collect(),
    }
}

/// Splits a string like the servers split a line; `None` if quotes are unbalanced.
pub(super) fn split(text: &[u8]) -> Option<Vec<Vec<u8>>> {
    let args = split_args(until_nul(text), 0).ok()?;
    Some(args.into_iter().map(|arg| arg.value).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(text: &str) -> Option<Vec<String>> {
        split(text.as_bytes()).map(|w| w.iter().map(|w| String::from_utf8_lossy(w).into_owned()).collect())
    }

    #[test]
    fn strings_are_split_like_lines() {
        assert_eq!(words("900  1\t300 10 "), Some(vec!["900".into(), "1".into(), "300".into(), "10".into()]));
        assert_eq!(words(r#""a b" 'c d' e"f""#), Some(vec!["a b".into(), "c d".into(), "ef".into()]));
        assert_eq!(words(r#""\x41\n\q""#), Some(vec!["A\nq".into()]));
        assert_eq!(words(" "), Some(vec![]));
        assert_eq!(words("''"), Some(vec![String::new()]));
        for broken in [r#""a"#, "'a", r#""a"b"#, "'a'b"] {
            assert_eq!(words(broken), None, "{broken}");
        }
    }
}
