//! The length and pattern of each kind of name in a spec, checked by `validator`.

use std::sync::LazyLock;

use cachewright_diagnostic::Span;
use regex::Regex;
use validator::Validate;

use super::decode::{Decode, Decoder, report_invalid, report_wrong_type};
use super::raw::{RawNode, RawValue};
use super::shape::{DescribeSyntax, Scalar, ScalarSyntax, Shape};

/// Declares a function that checks a string against a pattern and an optional maximum length.
///
/// Each pattern is compiled on first use. Lengths are checked separately because `{0,127}` is slow to compile.
macro_rules! name_validator {
    ($(#[$doc:meta])* $vis:vis fn $function:ident, pattern = $pattern:literal $(, max = $max:literal)?) => {
        $(#[$doc])*
        $vis fn $function(text: &str) -> bool {
            static PATTERN: LazyLock<Regex> = LazyLock::new(|| Regex::new($pattern).expect("the pattern is valid"));

            #[derive(Validate)]
            struct NameFields<'a> {
                #[validate(regex(path = *PATTERN) $(, length(max = $max))?)]
                text: &'a str,
            }

            NameFields { text }.validate().is_ok()
        }
    };
}

name_validator!(pub fn is_name, pattern = "^[A-Za-z0-9][A-Za-z0-9_.-]*$", max = 128);
name_validator!(pub fn is_env_var, pattern = "^[A-Za-z_][A-Za-z0-9_]*$");
name_validator!(pub(super) fn is_key_parameter, pattern = "^[A-Za-z][A-Za-z0-9_]*$");
name_validator! {
    /// The strict form of `valid_user_group_name` in systemd's user-util.c.
    fn is_account_name, pattern = "^[A-Za-z_][A-Za-z0-9_-]*$", max = 31
}
name_validator! {
    /// An absolute path that needs no quoting in any rendered file.
    pub fn is_plain_path, pattern = "^/[A-Za-z0-9_.+@:/-]+$"
}

/// The pattern and length of a `Name` in one expression, for the JSON Schema.
pub const NAME_PATTERN: &str = "^[A-Za-z0-9][A-Za-z0-9_.-]{0,127}$";

/// The same for the keys of `hosts` and `nodes`, which can have a range.
pub const NAME_OR_RANGE_PATTERN: &str =
    r"^([A-Za-z0-9][A-Za-z0-9_.-]{0,127}|([A-Za-z0-9][A-Za-z0-9_.-]*)?\[[0-9]+-[0-9]+\][A-Za-z0-9_.-]*)$";

/// Turns any string into a name that a spec accepts.
pub fn sanitize_name(name: &str) -> String {
    // Short enough to take a suffix.
    const MAX_NAME_LENGTH: usize = 100;
    let name: String = name
        .chars()
        .map(|c| if c.is_ascii_alphanumeric() || "._".contains(c) { c } else { '-' })
        .take(MAX_NAME_LENGTH)
        .collect();
    let name = name.trim_matches(|c: char| !c.is_ascii_alphanumeric());
    if name.is_empty() { "server".to_owned() } else { name.to_owned() }
}

/// The name of a spec, host, deployment, user, etc. Names end up in paths, unit names, comments and Sentinel's
/// configuration, where they cannot always be quoted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Name(pub String);

impl Name {
    pub(super) fn new(text: &str, span: Span, decoder: &mut Decoder<'_>) -> Option<Self> {
        if is_name(text) {
            return Some(Name(text.to_owned()));
        }
        let help = if text.contains('[') {
            "only `hosts` and `nodes` can have a range, which is two numbers: `mc[1001-1018]`"
        } else {
            "use up to 128 letters, digits, `-`, `_` and `.`, and begin with a letter or digit"
        };
        report_invalid(span, format!("`{}` cannot be a name", text.escape_debug()), help, decoder)
    }
}

impl Decode for Name {
    const EXPECTED: &'static str = String::EXPECTED;

    fn decode(node: &RawNode, decoder: &mut Decoder<'_>) -> Option<Self> {
        Name::new(&String::decode(node, decoder)?, node.span, decoder)
    }
}

impl DescribeSyntax for Name {
    fn shape() -> Shape {
        Shape::Scalar(&Scalar {
            name: "name",
            doc: "Up to 128 letters, digits, `-`, `_` and `.`, beginning with a letter or digit.",
            forms: &[ScalarSyntax::Text(Some(NAME_PATTERN))],
        })
    }
}

/// A system user or group, by name or numeric ID.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Account(pub String);

fn is_account(text: &str) -> bool {
    is_account_name(text) || is_account_id(text)
}

fn is_account_id(text: &str) -> bool {
    let Ok(id) = text.parse::<u32>() else { return false };
    // `parse` accepts a plus sign. systemd reserves the 16-bit and 32-bit forms of -1 (`uid_is_valid`).
    !text.starts_with('+') && id != u32::MAX && id != u32::from(u16::MAX)
}

impl Decode for Account {
    const EXPECTED: &'static str = "the name or number of a user or group";

    fn decode(node: &RawNode, decoder: &mut Decoder<'_>) -> Option<Self> {
        let RawValue::Text(text) = &node.value else {
            return report_wrong_type(node, Self::EXPECTED, decoder);
        };
        if is_account(text) {
            return Some(Account(text.clone()));
        }
        let title = format!("systemd does not accept `{}` as a user or group", text.escape_debug());
        let help = "write a name of letters, digits, `_` and `-`, at most 31 characters and not beginning with a digit, or a number";
        report_invalid(node.span, title, help, decoder)
    }
}

impl DescribeSyntax for Account {
    fn shape() -> Shape {
        const ACCOUNT: &Scalar = &Scalar {
            name: "account",
            doc: "A system user or group: a name of letters, digits, `_` and `-`, at most 31 characters and not beginning with a digit, or a number as a string.",
            forms: &[ScalarSyntax::Text(Some("^([A-Za-z_][A-Za-z0-9_-]{0,30}|[0-9]+)$"))],
        };
        Shape::Scalar(ACCOUNT)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::rule_names;

    #[test]
    fn the_validator_and_the_schema_accept_the_same_names() {
        let schema = Regex::new(NAME_PATTERN).unwrap();
        for good in ["a", "0.a_B-c", &"a".repeat(128)] {
            assert!(is_name(good) && schema.is_match(good), "{good}");
        }
        for bad in ["", "-a", ".a", "a b", "a/b", "a\n", "ä", &"a".repeat(129)] {
            assert!(!is_name(bad) && !schema.is_match(bad), "{bad}");
        }
    }

    #[test]
    fn the_name_of_the_spec_is_validated() {
        assert_eq!(rule_names("format = 1\nname = 'a coding:utf-7'\n"), ["invalid-field"]);
    }

    #[test]
    fn accounts_follow_the_rules_of_systemd() {
        for good in ["redis", "_redis", "svc-cache", "999", "0", "a1"] {
            assert!(is_account(good), "{good}");
        }
        let long = "a".repeat(32);
        for bad in ["", "-redis", "1a", "a b", "a.b", "münze", "65535", "4294967295", "99999999999", &long] {
            assert!(!is_account(bad), "{bad}");
        }
    }
}
