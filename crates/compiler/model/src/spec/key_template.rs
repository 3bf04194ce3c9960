//! The key template of a keyspace, such as `user:{user_id:int}:profile`.
//!
//! This file parses templates, matches keys against them, and finds keys that two templates have in common. For that
//! last task, a template is turned into a *pattern*: a list of [`CharClass`]es, like a simple regular expression. A
//! *hash tag* is the part of a key in braces, which alone decides its cluster slot.

use std::collections::{BTreeSet, VecDeque};
use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;

use super::decode::{Decode, Decoder, report_invalid, report_wrong_type};
use super::names::is_key_parameter;
use super::raw::{RawNode, RawValue};
use super::shape::{DescribeSyntax, Scalar, ScalarSyntax, Shape};

/// Punctuation allowed in parameter values. Clients percent-encode everything else but letters and digits.
const VALUE_PUNCTUATION: &str = "_.-~%";
/// Punctuation allowed in fixed text, besides `_.-`. `#` is reserved for the client's helper keys.
const SEPARATORS: &str = ":/=@+,|";
const MAX_LENGTH: usize = 200;

/// Fixed text and parameters. The braces of a hash tag are part of the text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyTemplate(pub Vec<KeyPart>);

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KeyPart {
    /// Fixed text.
    Text(String),
    Parameter {
        name: String,
        kind: ParameterType,
    },
}

/// The type of a key's parameter.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::Display, strum::EnumString, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub enum ParameterType {
    Str,
    Int,
    /// In lowercase, with hyphens.
    Uuid,
}

impl ParameterType {
    /// How a parameter of this type is written in a template: `{id:int}`.
    pub fn placeholder(self, name: &str) -> String {
        if self == ParameterType::Str { format!("{{{name}}}") } else { format!("{{{name}:{self}}}") }
    }

    /// A value of typical length.
    fn example(self) -> &'static str {
        match self {
            ParameterType::Str => "example-12345678",
            ParameterType::Int => "1234567",
            ParameterType::Uuid => "12345678-90ab-4cde-8f01-234567890abc",
        }
    }

    /// The pattern that the values of this type match.
    fn char_classes(self) -> Vec<CharClass> {
        match self {
            ParameterType::Str => vec![CharClass::Word],
            ParameterType::Int => vec![CharClass::Digits],
            ParameterType::Uuid => self
                .example()
                .chars()
                .map(|c| if c == '-' { CharClass::Fixed(c) } else { CharClass::HexDigit })
                .collect(),
        }
    }

    /// The pattern that this parameter becomes in [`KeyTemplate::acl_pattern`].
    fn acl_char_classes(self) -> Vec<CharClass> {
        match self {
            ParameterType::Int => vec![CharClass::Any, CharClass::Digits],
            ParameterType::Str | ParameterType::Uuid => vec![CharClass::Any],
        }
    }
}

impl KeyTemplate {
    /// The name and type of each parameter.
    pub fn parameters(&self) -> impl Iterator<Item = (&str, ParameterType)> {
        self.0.iter().filter_map(|part| match part {
            KeyPart::Parameter { name, kind } => Some((name.as_str(), *kind)),
            KeyPart::Text(_) => None,
        })
    }

    /// The key with a value for each parameter.
    pub fn substitute<T: Into<String>>(&self, value: impl Fn(&str, ParameterType) -> T) -> String {
        let parts = self.0.iter().map(|part| match part {
            KeyPart::Text(text) => text.clone(),
            KeyPart::Parameter { name, kind } => value(name, *kind).into(),
        });
        parts.collect()
    }

    /// A key of typical length.
    pub fn example(&self) -> String {
        self.substitute(|_, kind| kind.example())
    }

    /// The text before the first parameter or hash tag.
    pub fn prefix(&self) -> String {
        // With `{` for each parameter, one split finds both.
        self.substitute(|_, _| "{").split('{').next().unwrap_or_default().to_owned()
    }

    /// The pattern for ACL rules. `*` also matches separators, so integers use the narrower `*[0-9]`.
    pub(crate) fn acl_pattern(&self) -> String {
        self.substitute(|_, kind| if kind == ParameterType::Int { "*[0-9]" } else { "*" })
    }

    /// The part of the key that determines its cluster slot, with parameters as `<name>`. `None` if the whole key does.
    pub fn hash_tag(&self) -> Option<String> {
        let key = self.substitute(|name, _| format!("<{name}>"));
        Some(key.split_once('{')?.1.split_once('}')?.0.to_owned())
    }

    /// Whether a key has this form. Applications with their own client may put any character into a parameter, except
    /// the separators of the template.
    pub fn matches(&self, key: &str) -> bool {
        self.parts_match(&self.0, key)
    }

    /// Whether `c` ends a string parameter: a `:`, or other punctuation that the fixed text uses.
    fn is_separator(&self, c: char) -> bool {
        if CharClass::Word.accepts(c) {
            return false;
        }
        c == ':' || self.0.iter().any(|part| matches!(part, KeyPart::Text(text) if text.contains(c)))
    }

    /// Whether a parameter of this type can have `c` at the byte offset `index`.
    fn fits_parameter(&self, kind: ParameterType, index: usize, c: char) -> bool {
        match kind {
            ParameterType::Int => c.is_ascii_digit() || (index == 0 && c == '-'),
            ParameterType::Str | ParameterType::Uuid => !self.is_separator(c),
        }
    }

    /// Whether the remaining `parts` of the template match all of the remaining `key`.
    fn parts_match(&self, parts: &[KeyPart], key: &str) -> bool {
        match parts {
            [] => key.is_empty(),
            [KeyPart::Text(text), rest @ ..] => {
                key.strip_prefix(text).is_some_and(|key| self.parts_match(rest, key))
            }
            [KeyPart::Parameter { kind: kind @ ParameterType::Uuid, .. }, rest @ ..] => {
                let mut chars = key.chars();
                kind.char_classes().iter().all(|class| chars.next().is_some_and(|c| class.accepts(c)))
                    && self.parts_match(rest, chars.as_str())
            }
            [KeyPart::Parameter { kind, .. }, rest @ ..] => {
                // The text after a parameter can begin with characters that also fit the parameter, so try every
                // length.
                key.char_indices()
                    .take_while(|(index, c)| self.fits_parameter(*kind, *index, *c))
                    .any(|(index, c)| self.parts_match(rest, &key[index + c.len_utf8()..]))
            }
        }
    }

    /// Whether all its keys are in the same cluster slot.
    pub(crate) fn has_fixed_hash_tag(&self) -> bool {
        // `hash_tag` writes parameters as `<name>`, and fixed text cannot contain `<`.
        self.hash_tag().is_some_and(|tag| !tag.contains('<'))
    }

    /// The shortest key that both templates can produce, if there is one.
    pub fn colliding_key(&self, other: &KeyTemplate) -> Option<String> {
        if self.starts_differently(other) {
            return None;
        }
        Self::shortest_common_match(
            &self.char_classes(ParameterType::char_classes),
            &other.char_classes(ParameterType::char_classes),
        )
    }

    /// A key of `other` that the ACL pattern of this template also matches, if there is one.
    pub fn key_matching_pattern(&self, other: &KeyTemplate) -> Option<String> {
        if self.starts_differently(other) {
            return None;
        }
        Self::shortest_common_match(
            &self.char_classes(ParameterType::acl_char_classes),
            &other.char_classes(ParameterType::char_classes),
        )
    }

    /// Whether the fixed text at their starts rules out a common key. That is true for most pairs, and much cheaper than a search.
    fn starts_differently(&self, other: &KeyTemplate) -> bool {
        match (self.0.first(), other.0.first()) {
            (Some(KeyPart::Text(own)), Some(KeyPart::Text(other))) => {
                own.bytes().zip(other.bytes()).any(|(a, b)| a != b)
            }
            _ => false,
        }
    }

    /// The shortest text that both patterns match. This is a breadth-first search: each state is a position in each
    /// pattern, and each step adds one character that both accept there.
    fn shortest_common_match(left: &[CharClass], right: &[CharClass]) -> Option<String> {
        let mut queue = VecDeque::from([(0, 0, String::new())]);
        let mut seen = BTreeSet::new();
        while let Some((left_index, right_index, key)) = queue.pop_front() {
            if left_index == left.len() && right_index == right.len() {
                return Some(key);
            }
            let Some(left_class) = left.get(left_index) else { continue };
            let Some(right_class) = right.get(right_index) else { continue };
            let Some(c) = left_class.common_char(right_class) else { continue };

            for next_left in left_class.next_positions(left_index) {
                for next_right in right_class.next_positions(right_index) {
                    if seen.insert((next_left, next_right)) {
                        queue.push_back((next_left, next_right, format!("{key}{c}")));
                    }
                }
            }
        }
        None
    }

    /// The whole template as a pattern. `expand` gives the pattern of each parameter.
    fn char_classes(&self, expand: fn(ParameterType) -> Vec<CharClass>) -> Vec<CharClass> {
        let char_classes = self.0.iter().flat_map(|part| match part {
            KeyPart::Text(text) => text.chars().map(CharClass::Fixed).collect(),
            KeyPart::Parameter { kind, .. } => expand(*kind),
        });
        char_classes.collect()
    }

    fn push_text(&mut self, suffix: &str) {
        match self.0.last_mut() {
            Some(KeyPart::Text(text)) => text.push_str(suffix),
            _ if suffix.is_empty() => {}
            _ => self.0.push(KeyPart::Text(suffix.to_owned())),
        }
    }

    /// Appends the parameter `name` or `name:type`.
    fn push_parameter(&mut self, text: &str) -> Result<(), KeyTemplateError> {
        let (name, kind) = text.split_once(':').unwrap_or((text, "str"));
        let kind = kind.parse().map_err(|_| KeyTemplateError::UnknownParameterType)?;
        if !is_key_parameter(name) {
            return Err(KeyTemplateError::InvalidParameterName);
        }
        if self.parameters().any(|(other, _)| other == name) {
            return Err(KeyTemplateError::DuplicateParameter);
        }
        // Check the text before the parameter. The first parameter needs a prefix with a letter or digit. Any other
        // needs a character that no value can contain, so that it is clear where the previous value ends.
        match self.0.as_slice() {
            [KeyPart::Text(prefix)] if prefix.contains(char::is_alphanumeric) => {}
            [] | [_] => {
                return Err(KeyTemplateError::NoPrefix);
            }
            [.., KeyPart::Text(text)] if text.chars().any(|c| !CharClass::Word.accepts(c)) => {}
            _ => return Err(KeyTemplateError::NoSeparator),
        }
        self.0.push(KeyPart::Parameter { name: name.to_owned(), kind });
        Ok(())
    }
}

/// One element of a pattern. `Fixed` and `HexDigit` match one character; the others match one or more.
enum CharClass {
    Fixed(char),
    HexDigit,
    Digits,
    Word,
    Any,
}

impl CharClass {
    fn accepts(&self, c: char) -> bool {
        match self {
            CharClass::Fixed(expected) => c == *expected,
            CharClass::Any => true,
            CharClass::HexDigit => c.is_ascii_hexdigit(),
            CharClass::Digits => c.is_ascii_digit(),
            CharClass::Word => c.is_ascii_alphanumeric() || VALUE_PUNCTUATION.contains(c),
        }
    }

    /// A character that this class accepts. All classes but `Fixed` accept `1`.
    fn example(&self) -> char {
        if let CharClass::Fixed(c) = self { *c } else { '1' }
    }

    /// A character that both classes accept.
    fn common_char(&self, other: &CharClass) -> Option<char> {
        [self.example(), other.example()].into_iter().find(|c| self.accepts(*c) && other.accepts(*c))
    }

    /// Where a match can go on after this class, at `index` of its pattern, has accepted a character.
    fn next_positions(&self, index: usize) -> RangeInclusive<usize> {
        match self {
            CharClass::Fixed(_) | CharClass::HexDigit => index + 1..=index + 1,
            // These may also accept the next character.
            CharClass::Digits | CharClass::Word | CharClass::Any => index..=index + 1,
        }
    }
}

/// Why a text is not a [`KeyTemplate`]. The message says how to fix it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum KeyTemplateError {
    #[error("write 1 to 200 characters")]
    Length,
    #[error("use letters, digits, `_.-:/=@+,|`, and parameters such as `{{id}}`")]
    InvalidCharacter,
    #[error("close `{{{{` with `}}}}`")]
    UnclosedHashTag,
    #[error("close `{{` with `}}`")]
    UnclosedParameter,
    #[error("the type of a parameter is `int`, `str` or `uuid`")]
    UnknownParameterType,
    #[error("the name of a parameter has letters, digits and `_`, such as `{{user_id}}`")]
    InvalidParameterName,
    #[error("give each parameter its own name")]
    DuplicateParameter,
    #[error(
        "begin with a fixed prefix, such as `user:`: ACL permissions for the keys are based on the prefix"
    )]
    NoPrefix,
    #[error("put a `:` between two parameters, or different values make the same key")]
    NoSeparator,
}

/// Returns `text` if all of its characters are allowed outside of parameters.
fn check_fixed_text(text: &str) -> Result<&str, KeyTemplateError> {
    if text.chars().all(|c| c.is_ascii_alphanumeric() || "_.-".contains(c) || SEPARATORS.contains(c)) {
        Ok(text)
    } else {
        Err(KeyTemplateError::InvalidCharacter)
    }
}

impl FromStr for KeyTemplate {
    type Err = KeyTemplateError;

    fn from_str(mut rest: &str) -> Result<Self, Self::Err> {
        if rest.is_empty() || rest.len() > MAX_LENGTH {
            return Err(KeyTemplateError::Length);
        }
        let mut key = KeyTemplate(Vec::new());
        while let Some((text, opened)) = rest.split_once('{') {
            key.push_text(check_fixed_text(text)?);
            let inner;
            if let Some(opened) = opened.strip_prefix('{') {
                // `{{id}}` is a parameter that is also the hash tag, so one pair of braces stays in the key.
                (inner, rest) = opened.split_once("}}").ok_or(KeyTemplateError::UnclosedHashTag)?;
                key.push_text("{");
                key.push_parameter(inner)?;
                key.push_text("}");
            } else {
                (inner, rest) = opened.split_once('}').ok_or(KeyTemplateError::UnclosedParameter)?;
                // `{'tag'}` is a fixed hash tag.
                match inner.strip_circumfix('\'', '\'') {
                    Some(tag) if !tag.is_empty() => key.push_text(&format!("{{{}}}", check_fixed_text(tag)?)),
                    _ => key.push_parameter(inner)?,
                }
            }
        }
        key.push_text(check_fixed_text(rest)?);
        Ok(key)
    }
}

impl fmt::Display for KeyTemplate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.substitute(|name, kind| kind.placeholder(name)))
    }
}

impl Decode for KeyTemplate {
    const EXPECTED: &'static str = "a key such as \"user:{user_id:int}:profile\"";

    fn decode(node: &RawNode, decoder: &mut Decoder<'_>) -> Option<Self> {
        let RawValue::Text(text) = &node.value else {
            return report_wrong_type(node, Self::EXPECTED, decoder);
        };
        match text.parse::<Self>() {
            Ok(key) => Some(key),
            Err(error) => report_invalid(
                node.span,
                format!("`{}` is not a valid key", text.escape_debug()),
                &error.to_string(),
                decoder,
            ),
        }
    }
}

impl DescribeSyntax for KeyTemplate {
    fn shape() -> Shape {
        Shape::Scalar(&Scalar {
            name: "key",
            doc: "A key with parameters: `\"user:{user_id:int}:{section}\"`. Their types are `str` (if absent), \
                  `int` and `uuid`. `{{user_id}}` makes a parameter the hash tag, and `{'jobs'}` is a fixed hash tag.",
            forms: &[ScalarSyntax::Text(None)],
        })
    }
}

#[cfg(test)]
mod tests {
    use super::KeyTemplate;

    fn key(text: &str) -> KeyTemplate {
        text.parse().unwrap()
    }

    #[test]
    fn patterns_and_hash_tags() {
        assert_eq!(key("user:{{id:int}}:{part}").acl_pattern(), "user:{*[0-9]}:*");
        assert_eq!(key("user:{id:int}").acl_pattern(), "user:*[0-9]");
        assert_eq!(key("a:{{id}}").hash_tag(), key("b:{x}:{{id}}").hash_tag());
        assert_eq!(key("{'jobs'}:new").example(), "{jobs}:new");
        assert_eq!(key("a:{id}").hash_tag(), None);
    }

    #[test]
    fn a_uuid_matches_only_its_own_form() {
        let order = key("order:{id:uuid}:lines");
        assert!(order.matches(&order.example()));
        assert!(!order.matches("order:12345678:lines") && !order.matches(&order.example().replace('-', "é")));
    }

    #[test]
    fn ambiguous_and_invalid_keys_are_rejected() {
        for text in [
            "",
            "{id}",
            "{{id}}:a",
            "a:{x}{y}",
            "a:{x}-{y}",
            "a:{x}:{x}",
            "a:{x",
            "a:}",
            "a:*",
            "a#b",
            "a:{x:float}",
            "a:{1}",
            "a:{''}",
        ] {
            assert!(text.parse::<KeyTemplate>().is_err(), "{text}");
        }
    }

    #[test]
    fn acl_patterns_can_match_keys_of_other_templates() {
        let other = key("user:{id:int}:doc:{name}");
        assert_eq!(
            key("user:{id}:profile").key_matching_pattern(&other).as_deref(),
            Some("user:1:doc:profile")
        );
        assert_eq!(key("user:{id:int}:profile").key_matching_pattern(&other), None);
    }

    #[test]
    fn overlapping_templates_have_a_common_key() {
        for (a, b, common) in [
            ("user:{name}", "user:count", Some("user:count")),
            ("user:{id:int}", "user:count", None),
            ("user:{name}", "user:{id}:cart", None),
            ("a:{x}:c", "a:b:{y}", Some("a:b:c")),
            ("user:{id:uuid}", "user:count", None),
            ("user:{id:uuid}", "user:{id:int}", None),
            ("user:{id:uuid}", "user:{name}", Some("user:11111111-1111-1111-1111-111111111111")),
            ("v{n:int}", "v2{rest}", Some("v21")),
        ] {
            assert_eq!(key(a).colliding_key(&key(b)).as_deref(), common);
            assert_eq!(key(b).colliding_key(&key(a)).as_deref(), common);
        }
    }
}
