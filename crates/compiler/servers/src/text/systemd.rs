//! Quoting for systemd unit files (systemd.syntax(7), systemd.service(5)), and how systemd splits `$OPTIONS` in
//! `ExecStart=`.

use std::fmt::Write as _;

use super::mapped::MappedBytes;
use super::{TextFormat, Unrepresentable, Word};

/// One argument of `ExecStart=` and similar settings. Specifiers (`%`) and variables (`$`) are escaped by doubling.
/// Not for the first word, the program: systemd reads a leading `@`, `-`, `:`, `+` or `!` as a flag, even in quotes.
///
/// # Errors
/// A NUL byte.
pub fn quote_exec(word: &str) -> Result<String, Unrepresentable> {
    if let Some(nul) = word.find('\0') {
        return Err(Unrepresentable::new(TextFormat::SystemdExec, "a word", "contains a NUL byte").at(nul));
    }
    let bare = |byte: u8| byte.is_ascii_alphanumeric() || b"_-./:,@+=~^#[]*?".contains(&byte);
    if !word.is_empty() && word.bytes().all(bare) {
        return Ok(word.to_owned());
    }
    let mut quoted = String::with_capacity(word.len() + 2);
    quoted.push('"');
    for c in word.chars() {
        match c {
            '%' => quoted.push_str("%%"),
            '$' => quoted.push_str("$$"),
            '"' => quoted.push_str("\\\""),
            '\\' => quoted.push_str("\\\\"),
            '\n' => quoted.push_str("\\n"),
            '\t' => quoted.push_str("\\t"),
            '\r' => quoted.push_str("\\r"),
            // Writing to a String cannot fail.
            c if c.is_ascii_control() => drop(write!(quoted, "\\x{:02x}", u32::from(c))),
            c => quoted.push(c),
        }
    }
    quoted.push('"');
    Ok(quoted)
}

/// A value that is not split into words (`Description=`, one path of `WorkingDirectory=`): only specifiers have a
/// special meaning there.
///
/// # Errors
/// A NUL byte, a line break, surrounding whitespace (systemd trims it), or a backslash at the end, which would
/// continue the line.
pub fn escape_value(value: &str) -> Result<String, Unrepresentable> {
    let unrepresentable = |reason| Unrepresentable::new(TextFormat::SystemdValue, "a value", reason);
    if let Some(offset) = value.find(['\0', '\n', '\r']) {
        return Err(unrepresentable("contains a NUL byte or a line break").at(offset));
    }
    if value.trim_matches([' ', '\t']) != value || value.ends_with('\\') {
        return Err(unrepresentable("begins or ends with whitespace, or ends with a backslash"));
    }
    Ok(value.replace('%', "%%"))
}

/// A list of paths (`ReadWritePaths=`), where quotes group words, but backslashes are not removed
/// (`config_parse_namespace_path_strv` in load-fragment.c keeps escapes), so a quote cannot be written.
///
/// # Errors
/// A quote, a backslash, or a control character.
pub fn write_path_list<P: AsRef<str>>(paths: &[P]) -> Result<String, Unrepresentable> {
    let mut list = String::new();
    for path in paths {
        let path = path.as_ref();
        if let Some(offset) = path.find(|c: char| c.is_control() || matches!(c, '"' | '\'' | '\\')) {
            let reason = "contains a quote, a backslash or a control character";
            return Err(Unrepresentable::new(TextFormat::SystemdValue, "a path", reason).at(offset));
        }
        let path = path.replace('%', "%%");
        if !list.is_empty() {
            list.push(' ');
        }
        if path.contains(char::is_whitespace) {
            list.push('"');
            list.push_str(&path);
            list.push('"');
        } else {
            list.push_str(&path);
        }
    }
    Ok(list)
}

/// Splits the value of a variable like systemd does for a separate, unbraced `$NAME` in `ExecStart=`: at whitespace,
/// with both kinds of quotes. A backslash escapes the next character, and an unclosed quote ends with the value.
pub(super) fn split_variable_value(value: &MappedBytes) -> Vec<Word> {
    let mut words = Vec::new();
    let mut current: Option<Word> = None;
    let mut quote = None;
    let mut escaped = false;
    for (byte, source) in value.iter() {
        if quote.is_none() && !escaped && matches!(byte, b' ' | b'\t' | b'\n' | b'\r') {
            words.extend(current.take());
            continue;
        }
        let word = current.get_or_insert_with(|| Word { value: Vec::new(), span: source });
        word.span = word.span.to(source);
        match (byte, quote) {
            _ if escaped => {
                word.value.push(byte);
                escaped = false;
            }
            (b'\\', _) => escaped = true,
            (b'"' | b'\'', None) => quote = Some(byte),
            (byte, Some(open)) if byte == open => quote = None,
            _ => word.value.push(byte),
        }
    }
    words.extend(current);
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exec_arguments() {
        assert_eq!(quote_exec("--port=6379").unwrap(), "--port=6379");
        assert_eq!(quote_exec("").unwrap(), r#""""#);
        assert_eq!(quote_exec("50% of $X").unwrap(), r#""50%% of $$X""#);
        assert_eq!(quote_exec(";").unwrap(), r#"";""#);
        assert_eq!(quote_exec("a\"b\\c\n\u{1}").unwrap(), r#""a\"b\\c\n\x01""#);
        assert!(quote_exec("\0").is_err());
    }

    #[test]
    fn escapes_unsplit_values() {
        assert_eq!(escape_value("/srv/a b 5%").unwrap(), "/srv/a b 5%%");
        for bad in ["a\nb", " a", "a\\", "\0"] {
            assert!(escape_value(bad).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn lists_of_paths() {
        assert_eq!(write_path_list(&["/srv/a", "/srv/b c", "/5%"]).unwrap(), r#"/srv/a "/srv/b c" /5%%"#);
        for bad in ["/a\"b", "/a\\b", "/it's", "/a\nb"] {
            assert!(write_path_list(&[bad]).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn variables_are_split_with_their_quotes() {
        let split_variable = |value: &[u8]| split_variable_value(&MappedBytes::verbatim(value, 0));
        let words = split_variable(br#" -l "a b"c 'd"' \e "#);
        let values: Vec<_> = words.iter().map(|word| word.to_string_lossy()).collect();
        assert_eq!(values, ["-l", "a bc", "d\"", "e"]);
        assert_eq!(words[1].span.range(), 4..10);
        assert_eq!(split_variable(b"  "), []);
        assert_eq!(split_variable(b"''").len(), 1);
    }
}
