//! What to do about a diagnostic. Suggested settings stay typed, so that `output::help` can print them in the syntax of
//! the input.

use super::Span;

/// One line of advice, printed as "TEXT: `SUGGESTION`".
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Help {
    pub text: String,
    pub suggestion: Option<Suggestion>,
    /// Lines to paste into a shell or a spec. They are quoted, and must not be wrapped.
    pub commands: Vec<String>,
    /// The kind of input that the advice is for. `None` if it fits every input.
    pub audience: Option<Audience>,
}

/// The kind of input that a line of advice is worded for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Audience {
    Spec,
    Files,
}

impl Help {
    pub fn new(text: impl Into<String>, suggestion: Suggestion) -> Self {
        Help { text: text.into(), suggestion: Some(suggestion), commands: Vec::new(), audience: None }
    }

    pub fn with_commands(text: impl Into<String>, commands: impl IntoIterator<Item = String>) -> Self {
        Help { commands: commands.into_iter().collect(), ..Help::from(text) }
    }
}

impl<T: Into<String>> From<T> for Help {
    fn from(text: T) -> Self {
        Help { text: text.into(), suggestion: None, commands: Vec::new(), audience: None }
    }
}

/// A change to a server's configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Suggestion {
    Set {
        name: String,
        value: Literal,
    },
    /// A Sentinel setting for one monitored primary.
    SetSentinel {
        primary: String,
        name: String,
        value: i128,
    },
}

impl Suggestion {
    pub fn set(name: &str, value: impl Into<Literal>) -> Self {
        Suggestion::Set { name: name.to_owned(), value: value.into() }
    }
}

/// The value of a suggested setting.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Literal {
    Bool(bool),
    Integer(i128),
    /// One argument, such as `allkeys-lru` or `64mb`.
    Text(String),
    /// The arguments of each line, for a directive such as `save`.
    Lines(Vec<Vec<String>>),
}

impl Literal {
    pub fn to_toml(&self) -> String {
        match self {
            Literal::Bool(flag) => flag.to_string(),
            Literal::Integer(number) => number.to_string(),
            Literal::Lines(lines) => match lines.as_slice() {
                [line] => toml::Value::from(line.join(" ")).to_string(),
                _ => toml::Value::Array(lines.iter().map(|line| line.join(" ").into()).collect()).to_string(),
            },
            Literal::Text(text) => toml::Value::from(text.as_str()).to_string(),
        }
    }
}

impl From<bool> for Literal {
    fn from(value: bool) -> Self {
        Literal::Bool(value)
    }
}

impl From<i128> for Literal {
    fn from(value: i128) -> Self {
        Literal::Integer(value)
    }
}

impl From<&str> for Literal {
    fn from(value: &str) -> Self {
        Literal::Text(value.to_owned())
    }
}

impl From<String> for Literal {
    fn from(value: String) -> Self {
        Literal::Text(value)
    }
}

/// How an input writes settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum Syntax {
    /// `hz = 10`
    #[default]
    Spec,
    /// `hz 10`
    RedisConf,
    /// `--hz 10`
    ServerFlags,
    /// `-t 4`
    MemcachedFlags,
    /// `name = "hz"` and `value = "10"`, for a `parameter` block
    Terraform,
}

/// How and where an existing server gets its settings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Notation {
    pub syntax: Syntax,
    pub layout: ArgLayout,
    /// Where a suggested setting goes. `None` if the finding already points there.
    pub place: Option<SettingsPlace>,
}

/// How the arguments of a command are separated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ArgLayout {
    /// `--hz 10`
    Inline,
    /// `"--hz", "10"`
    FlowList,
    /// One YAML list item on each line.
    BlockList,
}

/// Where the user should add a suggested setting.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SettingsPlace {
    /// Next to the setting that is written here.
    Span(Span),
    /// The variable in which an image takes flags.
    Variable(&'static str),
    /// The field of an operator's resource.
    Field(&'static str),
    /// The command that starts the server, because it has no settings yet.
    Command,
}
