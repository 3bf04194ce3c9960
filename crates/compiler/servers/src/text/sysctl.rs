//! Lines of sysctl.d files (sysctl.d(5)) for systemd-sysctl and sysctl.

use super::{TextFormat, Unrepresentable};

/// A line `NAME = value`, without a line break.
///
/// # Errors
/// An invalid name of a kernel setting, or a value that is empty, has control characters, or begins or ends with a
/// blank.
pub fn write_setting(name: &str, value: &str) -> Result<String, Unrepresentable> {
    let unrepresentable = |what, reason| Unrepresentable::new(TextFormat::Sysctl, what, reason);
    // A leading `-` would ignore errors, and `*` would match several settings.
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"_-./:".contains(&byte);
    if !name.starts_with(|c: char| c.is_ascii_alphanumeric()) || !name.bytes().all(is_allowed) {
        return Err(unrepresentable("a name", "has characters other than letters, digits and `_-./:`"));
    }
    if name.split(['.', '/']).any(str::is_empty) {
        return Err(unrepresentable("a name", "has two separators (`.` or `/`) in a row, or ends with one"));
    }
    if value.trim() != value || value.is_empty() {
        return Err(unrepresentable("a value", "is empty, or begins or ends with whitespace"));
    }
    if let Some(offset) = value.find(|c: char| c.is_control() && c != '\t') {
        return Err(
            unrepresentable("a value", "contains a line break or another control character").at(offset)
        );
    }
    Ok(format!("{name} = {value}"))
}

/// The name with dots between its parts: `net/core/somaxconn` is `net.core.somaxconn`. If the first separator is a
/// slash, slashes and dots are swapped, as systemd does.
pub fn to_dotted_name(name: &str) -> String {
    let first_separator = name.chars().find(|c| matches!(c, '.' | '/'));
    if first_separator != Some('/') {
        return name.to_owned();
    }
    name.chars()
        .map(|c| match c {
            '/' => '.',
            '.' => '/',
            other => other,
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines() {
        assert_eq!(write_setting("vm.swappiness", "1").unwrap(), "vm.swappiness = 1");
        assert_eq!(write_setting("net.ipv4.tcp_rmem", "1\t2 3").unwrap(), "net.ipv4.tcp_rmem = 1\t2 3");
        for (name, value) in [
            ("-vm.x", "1"),
            ("vm.*", "1"),
            ("vm x", "1"),
            ("", "1"),
            ("vm..x", "1"),
            ("vm.x", ""),
            ("vm.x", " 1"),
            ("vm.x", "1\nvm.y = 2"),
        ] {
            assert!(write_setting(name, value).is_err(), "{name:?} {value:?}");
        }
    }

    #[test]
    fn slashes_are_normalized_to_dots() {
        assert_eq!(to_dotted_name("net/core/somaxconn"), "net.core.somaxconn");
        assert_eq!(to_dotted_name("net/ipv4/conf/eth0.1/forwarding"), "net.ipv4.conf.eth0/1.forwarding");
        assert_eq!(to_dotted_name("net.ipv4.conf.eth0/1.forwarding"), "net.ipv4.conf.eth0/1.forwarding");
        assert_eq!(to_dotted_name("vm"), "vm");
    }
}
