//! Quoting for POSIX sh.

use std::borrow::Cow;

use super::{TextFormat, Unrepresentable};

/// One word for a script: bare if that is safe everywhere in a command, otherwise in single quotes. The empty word is
/// `''`.
///
/// # Errors
/// A NUL byte, which no variable, argument or file name can contain.
pub fn quote(word: &str) -> Result<Cow<'_, str>, Unrepresentable> {
    if let Some(nul) = word.find('\0') {
        return Err(Unrepresentable::new(TextFormat::Shell, "a word", "contains a NUL byte").at(nul));
    }
    if !word.is_empty() && word.bytes().all(is_bare) {
        return Ok(Cow::Borrowed(word));
    }
    Ok(Cow::Owned(["'", &word.replace('\'', r"'\''"), "'"].concat()))
}

/// Quotes untrusted text as one word of a command that is shown to the user. Control characters become `?`.
pub fn printable_word(text: &str) -> String {
    let text = text.replace(char::is_control, "?");
    // Only NUL cannot be quoted, and that is a control character.
    quote(&text).unwrap_or_default().into_owned()
}

/// Whether a byte never has a special meaning. `=` does (it makes the first word an assignment), and so does `~`
/// (home directories).
fn is_bare(byte: u8) -> bool {
    byte.is_ascii_alphanumeric()
        || matches!(byte, b'_' | b'-' | b'.' | b'/' | b':' | b',' | b'@' | b'%' | b'+')
}

/// Whether a character can be part of a shell variable's name.
pub fn is_name_char(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_'
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn quoting() {
        assert_eq!(quote("/usr/bin/redis-cli").unwrap(), "/usr/bin/redis-cli");
        assert_eq!(quote("").unwrap(), "''");
        assert_eq!(quote("it's $HOME").unwrap(), r"'it'\''s $HOME'");
        assert_eq!(quote("a\nb").unwrap(), "'a\nb'");
        assert_eq!(quote("A=1").unwrap(), "'A=1'");
        assert_eq!(quote("a\0").unwrap_err().at, Some(1));
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(40))]
        #[test]
        fn sh_reads_it_back(word in "[ -~\n\tä]{0,12}") {
            let script = format!("printf %s {}", quote(&word).unwrap());
            let output = std::process::Command::new("sh").arg("-c").arg(script).output().unwrap();
            prop_assert_eq!(output.stdout, word.as_bytes());
        }
    }
}
