//! Scalar field types: their decoding and their description for the schema.

use std::fmt;

use cachewright_diagnostic::{Diagnostic, Span, Spanned, builtin, closest_match};
use cachewright_servers::catalog::VersionRange;
use cachewright_servers::value::parse_size;
pub use time::Date;

use super::decode::{Decode, Decoder, record, report_invalid, report_wrong_type};
use super::names::is_env_var;
use super::raw::{RawEntry, RawNode, RawValue};
use super::secret_file::SecretFile;
use super::shape::{DescribeSyntax, Scalar, ScalarSyntax, Shape};

impl Decode for bool {
    const EXPECTED: &'static str = "`true` or `false`";

    fn decode(node: &RawNode, decoder: &mut Decoder<'_>) -> Option<Self> {
        match node.value {
            RawValue::Bool(flag) => Some(flag),
            _ => report_wrong_type(node, Self::EXPECTED, decoder),
        }
    }
}

impl DescribeSyntax for bool {
    fn shape() -> Shape {
        const BOOL: &Scalar =
            &Scalar { name: "boolean", doc: "`true` or `false`.", forms: &[ScalarSyntax::Bool] };
        Shape::Scalar(BOOL)
    }
}

impl Decode for i64 {
    const EXPECTED: &'static str = "an integer";

    fn decode(node: &RawNode, decoder: &mut Decoder<'_>) -> Option<Self> {
        match node.value {
            RawValue::Integer(number) => Some(number),
            _ => report_wrong_type(node, Self::EXPECTED, decoder),
        }
    }
}

impl DescribeSyntax for i64 {
    fn shape() -> Shape {
        const INTEGER: &Scalar = &Scalar {
            name: "integer",
            doc: "A whole number.",
            forms: &[ScalarSyntax::Integer(i64::MIN, i64::MAX)],
        };
        Shape::Scalar(INTEGER)
    }
}

impl Decode for String {
    const EXPECTED: &'static str = "a string";

    fn decode(node: &RawNode, decoder: &mut Decoder<'_>) -> Option<Self> {
        match &node.value {
            RawValue::Text(text) if text.is_empty() => report_invalid(
                node.span,
                "an empty string has no meaning here",
                "write a value or remove the key",
                decoder,
            ),
            RawValue::Text(text) => Some(text.clone()),
            _ => report_wrong_type(node, Self::EXPECTED, decoder),
        }
    }
}

impl DescribeSyntax for String {
    fn shape() -> Shape {
        const TEXT: &Scalar = &Scalar {
            name: "string",
            doc: "A string that is not empty.",
            forms: &[ScalarSyntax::Text(None)],
        };
        Shape::Scalar(TEXT)
    }
}

/// The version of the spec language.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FormatVersion(pub i64);

impl FormatVersion {
    /// The only version of the language.
    const CURRENT: i64 = 1;
}

impl Decode for FormatVersion {
    const EXPECTED: &'static str = "the version of the language";

    fn decode(node: &RawNode, decoder: &mut Decoder<'_>) -> Option<Self> {
        let number = i64::decode(node, decoder)?;
        if number != Self::CURRENT {
            decoder.diagnostics.push(
                Diagnostic::new(
                    builtin::UNSUPPORTED_FORMAT,
                    node.span,
                    format!("format {number} is not known"),
                )
                .help("write `format = 1`; a newer format needs a newer cachewright"),
            );
        }
        Some(FormatVersion(number))
    }
}

impl DescribeSyntax for FormatVersion {
    fn shape() -> Shape {
        const FORMAT: &Scalar = &Scalar {
            name: "format",
            doc: "The version of the language: 1.",
            forms: &[ScalarSyntax::Integer(FormatVersion::CURRENT, FormatVersion::CURRENT)],
        };
        Shape::Scalar(FORMAT)
    }
}

/// For `port 0` of redis.conf, which closes the plain port.
pub(crate) const CLOSED_PORT_HELP: &str = "for TLS only, give the deployment a `tls` table without a `port` in it. For a Unix \
    socket only, write `port = { override = 0 }` under `config`";

/// A TCP port that a server listens on, 1 to 65535.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Port(pub u16);

impl fmt::Display for Port {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl Decode for Port {
    const EXPECTED: &'static str = "a port, 1 to 65535";

    fn decode(node: &RawNode, decoder: &mut Decoder<'_>) -> Option<Self> {
        let RawValue::Integer(number) = node.value else {
            return report_wrong_type(node, Self::EXPECTED, decoder);
        };
        match u16::try_from(number) {
            Ok(port) if port > 0 => Some(Port(port)),
            Ok(_) => report_invalid(node.span, "0 is not a port", CLOSED_PORT_HELP, decoder),
            _ => {
                report_invalid(node.span, format!("{number} is not a port"), "ports are 1 to 65535", decoder)
            }
        }
    }
}

impl DescribeSyntax for Port {
    fn shape() -> Shape {
        const PORT: &Scalar = &Scalar {
            name: "port",
            doc: "A TCP port, 1 to 65535.",
            forms: &[ScalarSyntax::Integer(1, 65535)],
        };
        Shape::Scalar(PORT)
    }
}

/// A port of the machine that Docker forwards to a container.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HostPort {
    pub number: u16,
    /// Otherwise, it is open on all addresses.
    pub is_loopback: bool,
}

/// As in a spec, and in `ports` of a Compose file.
impl fmt::Display for HostPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", if self.is_loopback { "127.0.0.1:" } else { "" }, self.number)
    }
}

impl Decode for HostPort {
    const EXPECTED: &'static str = "a port, or \"127.0.0.1:PORT\"";

    fn decode(node: &RawNode, decoder: &mut Decoder<'_>) -> Option<Self> {
        match &node.value {
            RawValue::Integer(_) => {
                Some(HostPort { number: Port::decode(node, decoder)?.0, is_loopback: false })
            }
            RawValue::Text(text) => match text.strip_prefix("127.0.0.1:").map(str::parse) {
                Some(Ok(number @ 1..)) => Some(HostPort { number, is_loopback: true }),
                _ => {
                    let title = format!("`{}` is not a port of the machine", text.escape_debug());
                    report_invalid(node.span, title, &format!("write {}", Self::EXPECTED), decoder)
                }
            },
            _ => report_wrong_type(node, Self::EXPECTED, decoder),
        }
    }
}

impl DescribeSyntax for HostPort {
    fn shape() -> Shape {
        Shape::Scalar(&Scalar {
            name: "host port",
            doc: "A port on all addresses of the machine, or `\"127.0.0.1:PORT\"` for one on loopback only.",
            forms: &[ScalarSyntax::Integer(1, 65535), ScalarSyntax::Text(Some(r"^127\.0\.0\.1:[0-9]+$"))],
        })
    }
}

/// A number of bytes, written as a number or as `"32gb"` (1024-based with a `b`, 1000-based without).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ByteSize(pub u64);

impl Decode for ByteSize {
    const EXPECTED: &'static str = "a size such as \"512mb\" or \"4gb\"";

    fn decode(node: &RawNode, decoder: &mut Decoder<'_>) -> Option<Self> {
        match &node.value {
            RawValue::Integer(number) => match u64::try_from(*number) {
                Ok(bytes) => Some(ByteSize(bytes)),
                Err(_) => {
                    report_invalid(node.span, "a size cannot be negative", "write a number of bytes", decoder)
                }
            },
            // `10Gi`, as Kubernetes writes it, is `10gb`.
            RawValue::Text(text) => {
                match parse_size(&text.replace("Ki", "kb").replace("Mi", "mb").replace("Gi", "gb")) {
                    Ok(bytes) => Some(ByteSize(bytes)),
                    Err(reason) => {
                        let title = format!("`{}` is not a size", text.escape_debug());
                        report_invalid(node.span, title, &reason.to_string(), decoder)
                    }
                }
            }
            _ => report_wrong_type(node, Self::EXPECTED, decoder),
        }
    }
}

impl DescribeSyntax for ByteSize {
    fn shape() -> Shape {
        const SIZE: &Scalar = &Scalar {
            name: "size",
            doc: "A number of bytes, or a text such as `\"512mb\"`: `kb`, `mb` and `gb` count by 1024, `k`, `m` \
                  and `g` by 1000. `Ki`, `Mi` and `Gi` also count by 1024.",
            forms: &[
                ScalarSyntax::Integer(0, i64::MAX),
                ScalarSyntax::Text(Some("^[0-9]+([bB]|[kKmMgG][bB]?|[KMG]i)?$")),
            ],
        };
        Shape::Scalar(SIZE)
    }
}

impl Decode for VersionRange {
    const EXPECTED: &'static str = "a version such as \"7.2\" or \"7.2.6\"";

    fn decode(node: &RawNode, decoder: &mut Decoder<'_>) -> Option<Self> {
        match &node.value {
            RawValue::Text(text) => match text.parse() {
                Ok(range) => Some(range),
                Err(reason) => {
                    let title = format!("`{}` is not a version", text.escape_debug());
                    report_invalid(node.span, title, &reason.to_string(), decoder)
                }
            },
            RawValue::Float(_) => {
                // There is no automatic fix: the TOML parser has already turned 8.10 into 8.1.
                let help = "write it in quotes: as numbers, 8.10 and 8.1 are the same";
                report_invalid(node.span, "a version is a string, not a number", help, decoder)
            }
            _ => report_wrong_type(node, Self::EXPECTED, decoder),
        }
    }
}

impl DescribeSyntax for VersionRange {
    fn shape() -> Shape {
        const VERSION: &Scalar = &Scalar {
            name: "version",
            doc: "A minor version (`\"7.2\"`, any patch of it) or a patch release (`\"7.2.6\"`).",
            forms: &[ScalarSyntax::Text(Some(r"^(0|[1-9][0-9]*)(\.(0|[1-9][0-9]*)){1,2}$"))],
        };
        Shape::Scalar(VERSION)
    }
}

record! {
    /// Where to find a secret. A spec never contains the secret itself.
    "a reference to a secret"
    pub struct SecretTable {
        /// The environment variable that contains it.
        env: optional String,
        /// The file that contains it. One final newline is ignored.
        file: optional SecretFile,
    }
}

/// Where to find a secret. A spec never contains the secret itself.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, strum::Display)]
pub enum SecretRef {
    /// In an environment variable.
    #[strum(to_string = "env:{0}")]
    Env(String),
    /// In a file. One final newline is ignored.
    #[strum(to_string = "file:{0}")]
    File(String),
}

/// Where to find a password of an ACL user, or its SHA-256: servers only need the hash.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct UserPassword {
    pub secret: SecretRef,
    /// Whether the secret is the SHA-256 of the password, as 64 hexadecimal digits.
    pub hashed: bool,
}

impl From<SecretRef> for UserPassword {
    fn from(secret: SecretRef) -> Self {
        UserPassword { secret, hashed: false }
    }
}

impl fmt::Debug for SecretRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl SecretRef {
    /// Where an operator puts the value that the secret had before a rotation.
    #[must_use]
    pub fn old(&self) -> Self {
        match self {
            SecretRef::Env(name) => SecretRef::Env(format!("{name}_OLD")),
            SecretRef::File(path) => SecretRef::File(format!("{path}.old")),
        }
    }

    /// Whether a directive's value is meant as a reference: secret directives accept no other table.
    pub(crate) fn is_reference(node: &RawNode, directive_is_secret: bool) -> bool {
        matches!(&node.value, RawValue::Table(table)
            if directive_is_secret || table.entries.keys().any(|key| key == "env" || key == "file"))
    }
}

/// Accepts a table with exactly one of `env` and `file`. Anything else may be a password that was written by mistake, so
/// the errors do not quote it.
impl Decode for SecretRef {
    const EXPECTED: &'static str = "a reference to a secret, `{ env = \"NAME\" }` or `{ file = \"/path\" }`";

    fn decode(node: &RawNode, decoder: &mut Decoder<'_>) -> Option<Self> {
        // The password itself, instead of a table.
        if matches!(node.value, RawValue::Text(_) | RawValue::Integer(_)) {
            decoder.diagnostics.push(literal_secret_error(Spanned::new("a password", node.span)));
            return None;
        }
        if let RawValue::Table(table) = &node.value
            && let Some(entry) = table.entries.get("hashed")
        {
            let help = "refer to the password itself: the server needs it here, not its hash";
            return report_invalid(
                entry.key_span,
                "`hashed` is only for passwords of ACL users",
                help,
                decoder,
            );
        }
        // Checked before `SecretTable::decode`, whose error would quote the unknown key.
        if let Some((key, entry)) = unknown_reference_entry(node) {
            let is_text = matches!(entry.value.value, RawValue::Text(_) | RawValue::Integer(_));
            decoder.diagnostics.push(if is_text && implies_literal_secret(key) {
                literal_secret_error(Spanned::new("a password", entry.value.span))
            } else {
                unknown_reference(entry.key_span)
            });
            return None;
        }
        let SecretTable { env, file } = SecretTable::decode(node, decoder)?;
        match (env, file) {
            (Some(name), None) if is_env_var(&name) && is_reserved_variable(&name) => {
                let title =
                    format!("the variable `{}` has a special meaning for shells or servers", name.value);
                report_invalid(name.span, title, "use a variable with another name for the secret", decoder)
            }
            (Some(name), None) if is_env_var(&name) => Some(SecretRef::Env(name.value)),
            (Some(name), None) => {
                // Do not show it: it may be the password itself.
                let title = "this is not a valid name for an environment variable";
                decoder.diagnostics.push(
                    Diagnostic::new(builtin::LITERAL_SECRET, name.span, title)
                        .help("use letters, digits and `_`, and do not begin with a digit")
                        .note("if it is the secret itself, change the password: it is no longer secret"),
                );
                None
            }
            (None, Some(path)) => Some(SecretRef::File(path.value.0)),
            (Some(_), Some(_)) => report_invalid(
                node.span,
                "a secret cannot have both `env` and `file`",
                "keep either `env` or `file`",
                decoder,
            ),
            // `env` or `file` is there but invalid, which has been reported.
            (None, None) if matches!(&node.value, RawValue::Table(table) if !table.entries.is_empty()) => {
                None
            }
            (None, None) => report_wrong_type(node, Self::EXPECTED, decoder),
        }
    }
}

impl DescribeSyntax for SecretRef {
    fn shape() -> Shape {
        Shape::ExactlyOneKey(SecretTable::RECORD)
    }
}

record! {
    /// Where to find a password of an ACL user, or its SHA-256.
    "a reference to a user's password"
    pub struct UserPasswordTable {
        /// The environment variable that contains it.
        env: optional String,
        /// The file that contains it. One final newline is ignored.
        file: optional SecretFile,
        /// Whether the secret is the SHA-256 of the password, as 64 hexadecimal digits (false if absent).
        hashed: optional bool,
    }
}

impl Decode for UserPassword {
    const EXPECTED: &'static str = SecretRef::EXPECTED;

    fn decode(node: &RawNode, decoder: &mut Decoder<'_>) -> Option<Self> {
        // Take `hashed` out of the table. What remains is an ordinary reference.
        let mut node = node.clone();
        let hashed = match &mut node.value {
            RawValue::Table(table) => table.entries.remove("hashed"),
            _ => None,
        };
        // `None` if `hashed` is invalid. The reference is still decoded, to report its mistakes too.
        let hashed = hashed.map_or(Some(false), |entry| bool::decode(&entry.value, decoder));
        let secret = SecretRef::decode(&node, decoder)?;
        Some(UserPassword { secret, hashed: hashed? })
    }
}

impl DescribeSyntax for UserPassword {
    fn shape() -> Shape {
        Shape::ExactlyOneKey(UserPasswordTable::RECORD)
    }
}

/// An entry such as `vault = "…"`, whose key is not `env`, `file` or a typo of them.
fn unknown_reference_entry(node: &RawNode) -> Option<(&str, &RawEntry)> {
    let RawValue::Table(table) = &node.value else { return None };
    let (key, entry) =
        table.entries.iter().find(|(key, _)| closest_match(key, ["env", "file"].into_iter()).is_none())?;
    Some((key, entry))
}

/// Whether a key such as `value` shows that the secret itself was written there instead of a reference.
fn implies_literal_secret(key: &str) -> bool {
    const WORDS: [&str; 7] = ["value", "text", "plain", "literal", "pass", "pw", "secret"];
    WORDS.iter().any(|word| key.to_ascii_lowercase().contains(word))
}

/// The error for a reference with an unknown key. It does not quote the key, which may be the secret itself.
fn unknown_reference(key: Span) -> Diagnostic {
    Diagnostic::new(builtin::UNKNOWN_KEY, key, "this reference to a secret has a key other than `env` or `file`")
        .help("a secret comes from a variable, `{ env = \"NAME\" }`, or from a file, `{ file = \"/path\" }`")
        .help(
            "on Kubernetes, `env` names a key of the Secret that has the spec's name. A vault's agent can fill the variable or file: see `cachewright explain secrets`",
        )
        .note("if this is the secret itself, change it: specs are checked in and shown in reviews")
}

/// Whether a variable has a special meaning when start.sh runs: for shells, the programs that they call, systemd, or
/// start.sh itself.
pub fn is_reserved_variable(name: &str) -> bool {
    const RESERVED: &str = "PATH IFS ENV HOME PWD OLDPWD LANG LANGUAGE TMPDIR OPTIND OPTARG OPTERR PPID PS1 PS2 PS3 PS4 LINENO \
                          UID EUID GROUPS SHELLOPTS BASHOPTS BASHPID BASH FUNCNEST RANDOM SECONDS POSIXLY_CORRECT \
                          NOTIFY_SOCKET _";
    const PREFIXES: [&str; 5] = ["LC_", "LD_", "BASH_", "cachewright_", "CACHEWRIGHT_"];
    RESERVED.split_ascii_whitespace().any(|reserved| reserved == name)
        || PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}

/// The diagnostic for a secret written into the spec.
pub(crate) fn literal_secret_error(description: Spanned<&str>) -> Diagnostic {
    let title = format!("{} is written in the spec", description.value);
    Diagnostic::new(builtin::LITERAL_SECRET, description.span, title)
        .help("replace it with a reference to the secret: `{ env = \"NAME\" }` or `{ file = \"/path\" }`")
        .note("specs are checked in and shown in reviews; change the password, it is no longer secret")
}

/// A list; a single item can be written without brackets.
#[derive(Clone, PartialEq)]
pub struct OneOrMany<T>(pub Vec<Spanned<T>>);

impl<T> fmt::Debug for OneOrMany<T> {
    /// Hides the items: the rules of a user may contain a password.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "OneOrMany({} items)", self.0.len())
    }
}

impl<T: Decode> Decode for OneOrMany<T> {
    const EXPECTED: &'static str = T::EXPECTED;

    fn decode(node: &RawNode, decoder: &mut Decoder<'_>) -> Option<Self> {
        match node.value {
            RawValue::List(_) => Vec::decode(node, decoder).map(OneOrMany),
            _ => T::decode(node, decoder).map(|value| OneOrMany(vec![Spanned::new(value, node.span)])),
        }
    }
}

impl<T: DescribeSyntax> DescribeSyntax for OneOrMany<T> {
    fn shape() -> Shape {
        Shape::AnyOf(vec![T::shape(), Vec::<Spanned<T>>::shape()])
    }
}

/// A local date in TOML, a string in JSON.
impl Decode for Date {
    const EXPECTED: &'static str = "a date such as 2027-03-01";

    fn decode(node: &RawNode, decoder: &mut Decoder<'_>) -> Option<Self> {
        let (RawValue::Datetime(text) | RawValue::Text(text)) = &node.value else {
            return report_wrong_type(node, Self::EXPECTED, decoder);
        };
        parse_date(text).or_else(|| {
            let title = format!("`{}` is not a date", text.escape_debug());
            report_invalid(node.span, title, "write year-month-day, such as 2027-03-01", decoder)
        })
    }
}

fn parse_date(text: &str) -> Option<Date> {
    let Ok(toml::value::Datetime { date: Some(date), time: None, offset: None }) = text.parse() else {
        return None;
    };
    Date::from_calendar_date(date.year.into(), date.month.try_into().ok()?, date.day).ok()
}

impl DescribeSyntax for Date {
    fn shape() -> Shape {
        const DATE: &Scalar = &Scalar {
            name: "date",
            doc: "A date: `2027-03-01`, as a string in JSON.",
            forms: &[ScalarSyntax::Date],
        };
        Shape::Scalar(DATE)
    }
}

/// A relative path that cannot leave its directory.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ArtifactPath(pub String);

impl ArtifactPath {
    /// Safely below the 255 bytes that file systems allow.
    const MAX_COMPONENT_BYTES: usize = 200;
    /// The syntax as a regular expression; the length of parts is checked when decoding.
    const PATTERN: &'static str = r"^[^./\\:\u0000-\u001f\u007f-\u009f][^/\\:\u0000-\u001f\u007f-\u009f]*(/[^./\\:\u0000-\u001f\u007f-\u009f][^/\\:\u0000-\u001f\u007f-\u009f]*)*$";

    fn rejection_reason(text: &str) -> Option<&'static str> {
        if text.starts_with('/') {
            return Some("it is an absolute path");
        }
        for part in text.split('/') {
            match part {
                "" => return Some("a part of it is empty"),
                "." | ".." => return Some("`.` and `..` are not allowed"),
                part if part.starts_with('.') => return Some("a part of it begins with `.`"),
                part if part.contains(|c: char| c.is_control() || matches!(c, '\\' | ':')) => {
                    return Some("it contains `\\`, `:` or a control character");
                }
                part if part.len() > Self::MAX_COMPONENT_BYTES => {
                    return Some("a part of it is longer than 200 bytes");
                }
                _ => {}
            }
        }
        None
    }
}

impl Decode for ArtifactPath {
    const EXPECTED: &'static str = "a file name or a relative path such as \"monitoring/targets.json\"";

    fn decode(node: &RawNode, decoder: &mut Decoder<'_>) -> Option<Self> {
        let RawValue::Text(text) = &node.value else {
            return report_wrong_type(node, Self::EXPECTED, decoder);
        };
        match ArtifactPath::rejection_reason(text) {
            None => Some(ArtifactPath(text.clone())),
            Some(reason) => {
                let title = format!("`{}` cannot be the path of a file: {reason}", text.escape_debug());
                let help = "write a file name, or a relative path such as \"monitoring/targets.json\"";
                report_invalid(node.span, title, help, decoder)
            }
        }
    }
}

impl DescribeSyntax for ArtifactPath {
    fn shape() -> Shape {
        const PATH: &Scalar = &Scalar {
            name: "path of an artifact",
            doc: "A file name, or a relative path: `monitoring/targets.json`. No part is empty or begins with `.`.",
            forms: &[ScalarSyntax::Text(Some(ArtifactPath::PATTERN))],
        };
        Shape::Scalar(PATH)
    }
}

/// Permissions of a file, as for `chmod`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FileMode(pub u32);

impl FileMode {
    fn is_allowed(mode: u32) -> bool {
        let owner_reads_and_writes = mode & 0o600 == 0o600;
        let others_write = mode & 0o022 != 0;
        owner_reads_and_writes && !others_write
    }
}

impl Decode for FileMode {
    const EXPECTED: &'static str = "permissions such as \"0644\" or \"0755\"";

    fn decode(node: &RawNode, decoder: &mut Decoder<'_>) -> Option<Self> {
        let text = match &node.value {
            RawValue::Text(text) => text,
            RawValue::Integer(_) => {
                let help = "write it as a string, such as \"0644\": TOML would read the number as decimal";
                return report_invalid(node.span, "permissions are a string, not a number", help, decoder);
            }
            _ => return report_wrong_type(node, Self::EXPECTED, decoder),
        };
        let has_three_digits = text.len() == 3 || (text.len() == 4 && text.starts_with('0'));
        // `from_str_radix` alone would accept a plus sign.
        let mode =
            if has_three_digits && !text.starts_with('+') { u32::from_str_radix(text, 8).ok() } else { None };
        match mode {
            Some(mode) if FileMode::is_allowed(mode) => Some(FileMode(mode)),
            Some(_) => {
                let title = format!("the mode `{text}` is not allowed for a rendered file");
                let help = "give the owner read and write permission, and no one else write permission: \"0644\", \"0640\", \"0600\", \"0755\"";
                report_invalid(node.span, title, help, decoder)
            }
            None => {
                let title = format!("`{}` is not a file mode", text.escape_debug());
                report_invalid(
                    node.span,
                    title,
                    "write three octal digits, with or without a leading 0: \"0644\"",
                    decoder,
                )
            }
        }
    }
}

impl DescribeSyntax for FileMode {
    fn shape() -> Shape {
        const MODE: &Scalar = &Scalar {
            name: "file mode",
            doc: "Permissions of a file, as for `chmod`: `\"0644\"`, `\"0755\"`. The owner can read and write it, and no one else can write it.",
            forms: &[ScalarSyntax::Text(Some("^0?[67][0145][0145]$"))],
        };
        Shape::Scalar(MODE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reserved_variables_are_rejected() {
        for reserved in
            ["PATH", "IFS", "LC_ALL", "PS4", "_", "BASH_ENV", "CACHEWRIGHT_SECRETS", "cachewright_secret_1"]
        {
            assert!(is_reserved_variable(reserved), "{reserved}");
        }
        for allowed in ["REDIS_PASSWORD", "data", "value", "PSK", "BASHIR_PASSWORD", "PATHS", "secret_1"] {
            assert!(!is_reserved_variable(allowed), "{allowed}");
        }
    }
}
