//! The type for one ACL rule, and the parser for a rule that is a single word.

use crate::secret::Secret;
use crate::text::SyntaxErrorKind;
use crate::text::lines::is_space;
use crate::value::cnum::strtoll;

/// One ACL rule.
///
/// Names of commands, subcommands and categories are in lower case, because servers ignore their case. Patterns and
/// passwords are bytes.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum AclRule {
    On,
    Off,
    /// `nopass`: any password works.
    NoPass,
    ResetPass,
    /// `reset`: back to the state of a new user.
    Reset,
    /// `>password`
    AddPassword(Secret),
    /// `<password`
    RemovePassword(Secret),
    /// `#hash`: SHA-256, 64 lower-case hexadecimal digits.
    AddHash(Secret<String>),
    /// `!hash`
    RemoveHash(Secret<String>),
    /// `~pattern`, `%R~pattern`, `%W~pattern`; at least one of `read` and `write` is true. `%` needs Redis 7.0.
    KeyPattern {
        read: bool,
        write: bool,
        /// A glob.
        pattern: Vec<u8>,
    },
    /// `allkeys`, `~*`
    AllKeys,
    ResetKeys,
    /// `&pattern`, from 6.2 on.
    Channel(Vec<u8>),
    /// `allchannels`, `&*`
    AllChannels,
    ResetChannels,
    /// `+command`, `-command`, `+command|sub`
    Command {
        /// `true` for `+`.
        allow: bool,
        /// The command, without its subcommand.
        name: String,
        /// After the first `|`: a subcommand (`+config|get`), or an allowed first argument (`+select|0`).
        sub: Option<String>,
    },
    /// `+@category`, `-@category`
    Category {
        /// `true` for `+`.
        allow: bool,
        /// The category, without `@`.
        name: String,
    },
    /// `allcommands`, `+@all`
    AllCommands,
    /// `nocommands`, `-@all`
    NoCommands,
    /// `sanitize-payload`, from 6.2 on.
    SanitizePayload,
    SkipSanitizePayload,
    /// `clearselectors`, from 7.0 on.
    ClearSelectors,
    /// `(rules)`, from 7.0 on.
    Selector(Vec<AclRule>),
    /// `db=0,1`, from Valkey 9.1 on.
    Databases(Vec<u32>),
    /// `alldbs`
    AllDatabases,
    /// `resetdbs`
    ResetDatabases,
}

impl AclRule {
    /// Whether the rule contains a password or its hash.
    pub fn has_password(&self) -> bool {
        matches!(
            self,
            Self::AddPassword(_) | Self::RemovePassword(_) | Self::AddHash(_) | Self::RemoveHash(_)
        )
    }

    /// Whether the rule is allowed in a selector; the others are only for users.
    pub(crate) fn is_allowed_in_selector(&self) -> bool {
        matches!(
            self,
            Self::KeyPattern { .. }
                | Self::AllKeys
                | Self::ResetKeys
                | Self::Channel(_)
                | Self::AllChannels
                | Self::ResetChannels
                | Self::Command { .. }
                | Self::Category { .. }
                | Self::AllCommands
                | Self::NoCommands
                | Self::Databases(_)
                | Self::AllDatabases
                | Self::ResetDatabases
        )
    }

    /// Reads one word that is not a selector.
    ///
    /// Keywords are case-insensitive, as with `strcasecmp`. It is stricter than servers, which accept some nonsense:
    /// `%R` without `~` (an empty pattern), `%~x` on 7.0 (a pattern without permission).
    pub(super) fn read(word: &[u8]) -> Result<Self, SyntaxErrorKind> {
        if let Some(rule) = keyword(word) {
            return Ok(rule);
        }
        match word {
            [b'>', password @ ..] => Ok(Self::AddPassword(Secret(password.to_vec()))),
            [b'<', password @ ..] => Ok(Self::RemovePassword(Secret(password.to_vec()))),
            [b'#', hash @ ..] => read_hash(hash).map(Self::AddHash),
            [b'!', hash @ ..] => read_hash(hash).map(Self::RemoveHash),
            [b'~', pattern @ ..] => {
                read_pattern(pattern).map(|pattern| Self::KeyPattern { read: true, write: true, pattern })
            }
            [b'%', rest @ ..] => read_key_permission(rest),
            [b'&', pattern @ ..] => read_pattern(pattern).map(Self::Channel),
            // A password without the space before it. As the name of a command or category, messages would show it.
            [b'+' | b'-', name @ ..] if name.contains(&b'>') && !name.contains(&b'|') => {
                Err(SyntaxErrorKind::AclUnknownRule)
            }
            [sign @ (b'+' | b'-'), b'@', name @ ..] => {
                Ok(Self::Category { allow: *sign == b'+', name: read_name(name)? })
            }
            [sign @ (b'+' | b'-'), command @ ..] => read_command(*sign == b'+', command),
            [b'd' | b'D', b'b' | b'B', b'=', list @ ..] => read_databases(list),
            _ => Err(SyntaxErrorKind::AclUnknownRule),
        }
    }
}

fn keyword(word: &[u8]) -> Option<AclRule> {
    Some(match word.to_ascii_lowercase().as_slice() {
        b"on" => AclRule::On,
        b"off" => AclRule::Off,
        b"nopass" => AclRule::NoPass,
        b"resetpass" => AclRule::ResetPass,
        b"reset" => AclRule::Reset,
        b"allkeys" | b"~*" => AclRule::AllKeys,
        b"resetkeys" => AclRule::ResetKeys,
        b"allchannels" | b"&*" => AclRule::AllChannels,
        b"resetchannels" => AclRule::ResetChannels,
        b"allcommands" | b"+@all" => AclRule::AllCommands,
        b"nocommands" | b"-@all" => AclRule::NoCommands,
        b"sanitize-payload" => AclRule::SanitizePayload,
        b"skip-sanitize-payload" => AclRule::SkipSanitizePayload,
        b"clearselectors" => AclRule::ClearSelectors,
        b"alldbs" => AclRule::AllDatabases,
        b"resetdbs" => AclRule::ResetDatabases,
        _ => return None,
    })
}

/// `ACLStringHasSpaces`: whitespace as in `isspace`, and NUL.
pub(super) fn has_whitespace_or_nul(bytes: &[u8]) -> bool {
    bytes.iter().any(|&byte| is_space(byte) || byte == 0)
}

/// `ACLCheckPasswordHash`: capitals are rejected.
pub(super) fn is_hash(hash: &[u8]) -> bool {
    hash.len() == 64 && hash.iter().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}

fn read_hash(hash: &[u8]) -> Result<Secret<String>, SyntaxErrorKind> {
    match std::str::from_utf8(hash) {
        Ok(text) if is_hash(hash) => Ok(Secret(text.to_owned())),
        _ => Err(SyntaxErrorKind::AclHash),
    }
}

fn read_pattern(pattern: &[u8]) -> Result<Vec<u8>, SyntaxErrorKind> {
    if has_whitespace_or_nul(pattern) { Err(SyntaxErrorKind::AclBlank) } else { Ok(pattern.to_vec()) }
}

/// Reads the text after `%`, such as `R~cache:*`.
fn read_key_permission(rest: &[u8]) -> Result<AclRule, SyntaxErrorKind> {
    let tilde = rest.iter().position(|&byte| byte == b'~').ok_or(SyntaxErrorKind::AclKeyPermission)?;
    let (letters, pattern) = rest.split_at(tilde);
    let (read, write) = match letters.to_ascii_uppercase().as_slice() {
        b"R" => (true, false),
        b"W" => (false, true),
        b"RW" | b"WR" => (true, true),
        _ => return Err(SyntaxErrorKind::AclKeyPermission),
    };
    let pattern = read_pattern(pattern.get(1..).unwrap_or_default())?;
    Ok(AclRule::KeyPattern { read, write, pattern })
}

fn read_name(name: &[u8]) -> Result<String, SyntaxErrorKind> {
    if name.is_empty() {
        return Err(SyntaxErrorKind::AclNoName);
    }
    if has_whitespace_or_nul(name) {
        return Err(SyntaxErrorKind::AclBlank);
    }
    let name = std::str::from_utf8(name).map_err(|_| SyntaxErrorKind::AclUnknownRule)?;
    Ok(name.to_ascii_lowercase())
}

fn read_command(allow: bool, command: &[u8]) -> Result<AclRule, SyntaxErrorKind> {
    let (name, sub) = match command.iter().position(|&byte| byte == b'|') {
        None => (command, None),
        Some(bar) => (&command[..bar], Some(read_name(&command[bar + 1..])?)),
    };
    Ok(AclRule::Command { allow, name: read_name(name)?, sub })
}

/// Reads the text after `db=`.
fn read_databases(list: &[u8]) -> Result<AclRule, SyntaxErrorKind> {
    let mut databases = Vec::new();
    for text in list.split(|&byte| byte == b',') {
        // Valkey 9.1 takes leading whitespace and a sign, as `strtoll` does.
        let number = strtoll(text, 10);
        match u32::try_from(number.value) {
            Ok(database) if number.is_only_a_number() => databases.push(database),
            _ => return Err(SyntaxErrorKind::AclDatabases),
        }
    }
    Ok(AclRule::Databases(databases))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(word: &str) -> Result<AclRule, SyntaxErrorKind> {
        AclRule::read(word.as_bytes())
    }

    fn command(allow: bool, name: &str, sub: Option<&str>) -> AclRule {
        AclRule::Command { allow, name: name.into(), sub: sub.map(Into::into) }
    }

    #[test]
    fn keywords_can_have_any_case() {
        assert_eq!(read("ON"), Ok(AclRule::On));
        assert_eq!(read("~*"), Ok(AclRule::AllKeys));
        assert_eq!(read("+@ALL"), Ok(AclRule::AllCommands));
        assert_eq!(read("-@all"), Ok(AclRule::NoCommands));
        assert_eq!(read("AllDBs"), Ok(AclRule::AllDatabases));
        assert_eq!(read("onn"), Err(SyntaxErrorKind::AclUnknownRule));
        assert_eq!(read("\"on\""), Err(SyntaxErrorKind::AclUnknownRule));
    }

    #[test]
    fn commands_and_categories() {
        assert_eq!(read("+GET"), Ok(command(true, "get", None)));
        assert_eq!(read("-Config|SET"), Ok(command(false, "config", Some("set"))));
        assert_eq!(read("+a|b|c"), Ok(command(true, "a", Some("b|c"))));
        assert_eq!(read("-@Dangerous"), Ok(AclRule::Category { allow: false, name: "dangerous".into() }));
        for word in ["+", "-", "+@", "+debug|", "+|x"] {
            assert_eq!(read(word), Err(SyntaxErrorKind::AclNoName), "{word}");
        }
    }

    #[test]
    fn key_permissions() {
        let pattern = |read, write| AclRule::KeyPattern { read, write, pattern: b"a~b".to_vec() };
        assert_eq!(read("~a~b"), Ok(pattern(true, true)));
        assert_eq!(read("%r~a~b"), Ok(pattern(true, false)));
        assert_eq!(read("%W~a~b"), Ok(pattern(false, true)));
        assert_eq!(read("%wR~a~b"), Ok(pattern(true, true)));
        for word in ["%", "%R", "%~a", "%RR~a", "%X~a"] {
            assert_eq!(read(word), Err(SyntaxErrorKind::AclKeyPermission), "{word}");
        }
        assert_eq!(read("~a\tb"), Err(SyntaxErrorKind::AclBlank));
    }

    #[test]
    fn passwords_and_hashes() {
        assert_eq!(read(">"), Ok(AclRule::AddPassword(Secret(vec![]))));
        assert_eq!(read("<p w"), Ok(AclRule::RemovePassword(Secret(b"p w".to_vec()))));
        let hash = "0123456789abcdef".repeat(4);
        assert_eq!(read(&format!("#{hash}")), Ok(AclRule::AddHash(Secret(hash.clone()))));
        assert_eq!(read(&format!("!{}", hash.to_uppercase())), Err(SyntaxErrorKind::AclHash));
        assert_eq!(read("# comment"), Err(SyntaxErrorKind::AclHash));
    }

    #[test]
    fn databases() {
        assert_eq!(read("db=0,15"), Ok(AclRule::Databases(vec![0, 15])));
        assert_eq!(read("db=\t0,+1,-0"), Ok(AclRule::Databases(vec![0, 1, 0])));
        for word in ["db=", "db=1,", "db=-1", "db=a", "db=99999999999"] {
            assert_eq!(read(word), Err(SyntaxErrorKind::AclDatabases), "{word}");
        }
    }

    #[test]
    fn debug_hides_secrets() {
        assert_eq!(format!("{:?}", read(">secret").unwrap()), "AddPassword(•••)");
    }
}
