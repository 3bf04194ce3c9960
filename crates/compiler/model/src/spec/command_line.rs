//! Writes the commands of cachewright that messages suggest.

use std::path::Path;

use cachewright_servers::text::shell::printable_word;

/// A command of cachewright, quoted for a shell, such as `cachewright apply shop.toml sessions --local`.
///
/// It always names the spec: without that, it would work on the servers of `cachewright.toml`.
pub fn command_line<'a>(command: &str, spec: &Path, arguments: impl IntoIterator<Item = &'a str>) -> String {
    let mut words = vec!["cachewright".to_owned(), command.to_owned()];
    words.push(printable_word(&spec.to_string_lossy()));
    words.extend(arguments.into_iter().map(printable_word));
    words.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_are_quoted_and_cannot_control_the_terminal() {
        let line = command_line("drift", Path::new("my specs/a.toml"), ["--local", "a\x1b[2J"]);
        assert_eq!(line, "cachewright drift 'my specs/a.toml' --local 'a?[2J'");
    }
}
