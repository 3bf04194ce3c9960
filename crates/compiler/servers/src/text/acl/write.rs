//! Writes ACL rules and the lines of an ACL file, and rejects what a server would not read back unchanged.
//!
//! A selector (Redis 7.0 and later) is a further set of permissions in parentheses, such as `(~cache:* +get)`.

use super::AclRule;
use super::rule::{has_whitespace_or_nul, is_hash};
use crate::text::conf::force_quote;
use crate::text::{TextFormat, Unrepresentable};

/// The text of one rule for `ACL SETUSER`, where passwords can contain whitespace.
///
/// # Errors
/// Rules that no server would read back: whitespace in patterns and names, an invalid hash, a key pattern without any
/// permission, a user-level rule in a selector.
pub fn write_rule(rule: &AclRule) -> Result<Vec<u8>, Unrepresentable> {
    match rule {
        AclRule::Selector(rules) => write_selector(rules),
        _ => write_word(rule),
    }
}

/// A line of an ACL file, without its line break. Passwords and patterns may contain bytes that are not UTF-8.
///
/// # Errors
/// Anything that [`write_rule`] rejects; a user name that is empty or contains whitespace; a password with a space, a
/// line break, a NUL byte or a tab at its end, because an ACL file has no quotes.
pub fn write_acl_line(name: &str, rules: &[AclRule]) -> Result<Vec<u8>, Unrepresentable> {
    check_user_name(name)?;
    let mut line = format!("user {name}").into_bytes();
    for rule in rules {
        if let AclRule::AddPassword(password) | AclRule::RemovePassword(password) = rule {
            check_file_password(&password.0)?;
        }
        line.push(b' ');
        line.extend_from_slice(&write_rule(rule)?);
    }
    Ok(line)
}

fn unrepresentable(what: &'static str, reason: &'static str) -> Unrepresentable {
    Unrepresentable::new(TextFormat::AclRule, what, reason)
}

fn check_user_name(name: &str) -> Result<(), Unrepresentable> {
    let reason = if name.is_empty() {
        "is empty"
    } else if has_whitespace_or_nul(name.as_bytes()) {
        "contains whitespace or a NUL byte, which servers refuse"
    } else {
        return Ok(());
    };
    Err(Unrepresentable::new(TextFormat::AclFile, "a user name", reason))
}

/// Checks that a password can be written without quotes, which an ACL file does not have.
fn check_file_password(password: &[u8]) -> Result<(), Unrepresentable> {
    let error = |reason| Unrepresentable::new(TextFormat::AclFile, "a password", reason);
    if let Some(offset) = password.iter().position(|byte| matches!(byte, b' ' | b'\n' | 0)) {
        return Err(error("contains a space, a line break or a NUL byte").at(offset));
    }
    if password.ends_with(b"\t") || password.ends_with(b"\r") {
        return Err(error("ends with a tab or a carriage return, which servers drop").at(password.len() - 1));
    }
    Ok(())
}

fn write_selector(rules: &[AclRule]) -> Result<Vec<u8>, Unrepresentable> {
    let mut text = vec![b'('];
    for (index, rule) in rules.iter().enumerate() {
        if !rule.is_allowed_in_selector() {
            return Err(unrepresentable("a selector", "contains a rule that only applies to a whole user"));
        }
        if index > 0 {
            text.push(b' ');
        }
        let word = write_word(rule)?;
        // A selector's text is split with quotes, and ends at the first word that ends with `)`.
        if word.ends_with(b")") || word.iter().any(|byte| matches!(byte, b'"' | b'\'')) {
            text.extend_from_slice(force_quote(&word)?.as_bytes());
        } else {
            text.extend_from_slice(&word);
        }
    }
    text.push(b')');
    Ok(text)
}

/// Writes a rule that is a single word, which is any rule but a selector.
fn write_word(rule: &AclRule) -> Result<Vec<u8>, Unrepresentable> {
    let text = match rule {
        AclRule::AddPassword(password) => return Ok(prefixed(">", &password.0)),
        AclRule::RemovePassword(password) => return Ok(prefixed("<", &password.0)),
        AclRule::KeyPattern { read, write, pattern } => return write_keys(*read, *write, pattern),
        AclRule::Channel(pattern) => return write_pattern("&", pattern),
        AclRule::AddHash(hash) => write_hash('#', &hash.0)?,
        AclRule::RemoveHash(hash) => write_hash('!', &hash.0)?,
        AclRule::Command { allow, name, sub } => write_command(*allow, name, sub.as_deref())?,
        AclRule::Category { allow, name } => format!("{}@{}", sign(*allow), checked_name(name)?),
        AclRule::Databases(numbers) => write_databases(numbers)?,
        AclRule::Selector(_) => return Err(unrepresentable("a selector", "is inside another selector")),
        AclRule::On => "on".into(),
        AclRule::Off => "off".into(),
        AclRule::NoPass => "nopass".into(),
        AclRule::ResetPass => "resetpass".into(),
        AclRule::Reset => "reset".into(),
        AclRule::AllKeys => "~*".into(),
        AclRule::ResetKeys => "resetkeys".into(),
        AclRule::AllChannels => "&*".into(),
        AclRule::ResetChannels => "resetchannels".into(),
        AclRule::AllCommands => "+@all".into(),
        AclRule::NoCommands => "-@all".into(),
        AclRule::SanitizePayload => "sanitize-payload".into(),
        AclRule::SkipSanitizePayload => "skip-sanitize-payload".into(),
        AclRule::ClearSelectors => "clearselectors".into(),
        AclRule::AllDatabases => "alldbs".into(),
        AclRule::ResetDatabases => "resetdbs".into(),
    };
    Ok(text.into_bytes())
}

fn prefixed(prefix: &str, rest: &[u8]) -> Vec<u8> {
    [prefix.as_bytes(), rest].concat()
}

fn write_keys(read: bool, write: bool, pattern: &[u8]) -> Result<Vec<u8>, Unrepresentable> {
    match (read, write) {
        // `~*` would mean `allkeys`, and servers reject further patterns after it.
        (true, true) if pattern == b"*" => write_pattern("%RW~", pattern),
        (true, true) => write_pattern("~", pattern),
        (true, false) => write_pattern("%R~", pattern),
        (false, true) => write_pattern("%W~", pattern),
        (false, false) => Err(unrepresentable("a key pattern", "grants neither read nor write access")),
    }
}

fn write_pattern(prefix: &str, pattern: &[u8]) -> Result<Vec<u8>, Unrepresentable> {
    if has_whitespace_or_nul(pattern) {
        return Err(unrepresentable("a pattern", "contains whitespace or a NUL byte, which servers refuse"));
    }
    Ok(prefixed(prefix, pattern))
}

fn write_hash(prefix: char, hash: &str) -> Result<String, Unrepresentable> {
    if is_hash(hash.as_bytes()) {
        return Ok(format!("{prefix}{hash}"));
    }
    Err(unrepresentable("a password hash", "is not 64 lower-case hexadecimal digits"))
}

fn write_command(allow: bool, name: &str, sub: Option<&str>) -> Result<String, Unrepresentable> {
    let name = checked_name(name)?;
    if name.starts_with('@') || name.contains('|') {
        return Err(unrepresentable("a command", "starts with `@` or contains `|`"));
    }
    match sub {
        None => Ok(format!("{}{name}", sign(allow))),
        Some(sub) => Ok(format!("{}{name}|{}", sign(allow), checked_name(sub)?)),
    }
}

fn write_databases(numbers: &[u32]) -> Result<String, Unrepresentable> {
    if numbers.is_empty() {
        return Err(unrepresentable("a list of databases", "is empty"));
    }
    let numbers: Vec<String> = numbers.iter().map(u32::to_string).collect();
    Ok(format!("db={}", numbers.join(",")))
}

fn checked_name(name: &str) -> Result<&str, Unrepresentable> {
    if name.is_empty() || has_whitespace_or_nul(name.as_bytes()) {
        return Err(unrepresentable(
            "a command or category",
            "is empty, or contains whitespace or a NUL byte",
        ));
    }
    Ok(name)
}

fn sign(allow: bool) -> char {
    if allow { '+' } else { '-' }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::secret::Secret;
    use crate::text::acl::{AclFile, read_conf_user, read_rules};
    use crate::text::conf::ConfDoc;

    fn password(text: &str) -> AclRule {
        AclRule::AddPassword(Secret(text.as_bytes().to_vec()))
    }

    fn line(name: &str, rules: &[AclRule]) -> Result<String, Unrepresentable> {
        write_acl_line(name, rules).map(|line| String::from_utf8(line).unwrap())
    }

    #[test]
    fn typical_line() {
        let rules =
            read_rules("ON >p'w ~a:* %r~b allkeys +GET -config|SET +@read db=1,2 (~c +get)").without_spans();
        let expected = "user app on >p'w ~a:* %R~b ~* +get -config|set +@read db=1,2 (~c +get)";
        assert_eq!(line("app", &rules).unwrap(), expected);
    }

    #[test]
    fn an_acl_file_has_no_quotes() {
        for bad in ["a b", "a\nuser evil on", "\0", "a\t", "a\r"] {
            let error = line("a", &[password(bad)]).unwrap_err();
            assert_eq!((error.format, error.what), (TextFormat::AclFile, "a password"), "{bad:?}");
        }
        assert_eq!(line("a", &[password("\"x\"\ty")]).unwrap(), "user a >\"x\"\ty");
        for name in ["", "a b", "a\tb", "a\n"] {
            assert!(line(name, &[]).is_err(), "{name:?}");
        }
    }

    #[test]
    fn invalid_rules_are_rejected() {
        let key = |read, pattern: &[u8]| AclRule::KeyPattern { read, write: read, pattern: pattern.to_vec() };
        let named = |name: &str| AclRule::Command { allow: true, name: name.into(), sub: None };
        let bad = [
            key(false, b"a"),
            key(true, b"a b"),
            named(""),
            named("@read"),
            named("a b"),
            AclRule::AddHash(Secret("abc".into())),
            AclRule::Databases(vec![]),
            AclRule::Selector(vec![AclRule::On]),
            AclRule::Selector(vec![AclRule::Selector(vec![])]),
        ];
        for rule in bad {
            assert!(write_rule(&rule).is_err(), "{rule:?}");
        }
        assert_eq!(write_rule(&key(true, b"*")).unwrap(), b"%RW~*");
    }

    fn pattern() -> impl Strategy<Value = Vec<u8>> {
        "[a-z*:()\"'\\\\#@|ä]{0,5}".prop_map(String::into_bytes)
    }

    /// Generates rules that are allowed inside a selector.
    fn selector_rule() -> impl Strategy<Value = AclRule> {
        prop_oneof![
            Just(AclRule::AllKeys),
            Just(AclRule::NoCommands),
            Just(AclRule::ResetChannels),
            Just(AclRule::AllDatabases),
            (any::<(bool, bool)>(), pattern()).prop_map(|((read, write), pattern)| {
                AclRule::KeyPattern { read: read || !write, write, pattern }
            }),
            pattern().prop_filter("a keyword", |p| p != b"*").prop_map(AclRule::Channel),
            (any::<bool>(), "[a-z(\"][a-z)']{0,3}", proptest::option::of("[a-z0-9|)\"]{1,3}"))
                .prop_map(|(allow, name, sub)| AclRule::Command { allow, name, sub }),
            (any::<bool>(), "[b-z]{1,4}").prop_map(|(allow, name)| AclRule::Category { allow, name }),
            proptest::collection::vec(0u32..20, 1..3).prop_map(AclRule::Databases),
        ]
    }

    fn rule() -> impl Strategy<Value = AclRule> {
        prop_oneof![
            6 => selector_rule(),
            1 => Just(AclRule::On),
            1 => Just(AclRule::ClearSelectors),
            1 => "[0-9a-f]{64}".prop_map(|hash| AclRule::RemoveHash(Secret(hash))),
            2 => "[ -~ä]{0,8}".prop_map(|text| password(&text)),
            2 => proptest::collection::vec(selector_rule(), 0..4).prop_map(AclRule::Selector),
        ]
    }

    /// A `user` line of redis.conf. Selectors are split into words, as people write them.
    fn conf_user(rules: &[AclRule]) -> String {
        let mut args = vec![b"app".to_vec()];
        for rule in rules {
            let is_gap = |byte: &u8| *byte == b' ' && matches!(rule, AclRule::Selector(_));
            args.extend(write_rule(rule).unwrap().split(is_gap).map(<[u8]>::to_vec));
        }
        crate::text::conf::write_directive("user", &args).unwrap()
    }

    proptest! {
        #[test]
        fn written_rules_are_read_back(rules in proptest::collection::vec(rule(), 0..6)) {
            if let Ok(line) = write_acl_line("app", &rules) {
                let file = AclFile::parse(line);
                let (_, user) = file.users().next().unwrap();
                prop_assert_eq!(&user.rules.errors, &[]);
                prop_assert_eq!(user.rules.without_spans(), rules.clone());
            }
            let doc = ConfDoc::parse(conf_user(&rules));
            let user = read_conf_user(doc.directives().next().unwrap().1).unwrap();
            prop_assert_eq!(&user.rules.errors, &[]);
            prop_assert_eq!(user.rules.without_spans(), rules);
        }

        #[test]
        fn rules_that_were_read_can_be_written(text in "[-+@~%&()<>!|RWa\"' =,0]{0,24}") {
            let rules = read_rules(&text).without_spans();
            let doc = ConfDoc::parse(conf_user(&rules));
            let user = read_conf_user(doc.directives().next().unwrap().1).unwrap();
            prop_assert_eq!(user.rules.without_spans(), rules);
        }
    }
}
