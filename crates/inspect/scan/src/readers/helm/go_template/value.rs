//! The values that a template works with. Scalars keep their origin.

use std::collections::BTreeMap;

use cachewright_diagnostic::{MappedText, Span};

use super::Stop;
use crate::yaml::{Yaml, YamlValue};

/// The work for one chart, in steps.
const MAX_STEPS: usize = 1_000_000;
/// Copying this much text counts as one step.
const BYTES_PER_STEP: usize = 32;

/// The tag of a value from `--set`, where a whole number stays an integer.
pub(in crate::readers::helm) const FROM_SET: &str = "set";

/// Lists and maps are positions in the [`Heap`], because a template can put a map into itself.
#[derive(Clone, Default)]
pub(in crate::readers::helm) enum Value {
    #[default]
    Nil,
    /// The text is `true` or `false`.
    Bool(MappedText),
    Number(MappedText),
    Text(MappedText),
    List(usize),
    Map(usize),
}

/// Each value with its key as it was written, in the order in which Go visits them.
pub(super) type Map = BTreeMap<String, (MappedText, Value)>;

impl Value {
    pub(super) fn bool(is_true: bool, origin: Span) -> Self {
        Value::Bool(MappedText::derived(is_true.to_string(), origin))
    }

    pub(super) fn number(number: impl std::fmt::Display, origin: Span) -> Self {
        Value::Number(MappedText::derived(number.to_string(), origin))
    }

    pub(super) fn scalar(&self) -> Option<&MappedText> {
        match self {
            Value::Bool(text) | Value::Number(text) | Value::Text(text) => Some(text),
            Value::Nil | Value::List(_) | Value::Map(_) => None,
        }
    }

    /// What Helm prints. A list or a map is printed in Go's notation, which no server reads.
    pub(super) fn text(&self) -> Result<MappedText, Stop> {
        match self {
            Value::Nil => Ok(MappedText::default()),
            _ => self.scalar().cloned().ok_or(Stop::Unsupported),
        }
    }

    /// The text for a decision, which cannot be made if it is only known at installation.
    pub(super) fn known(&self) -> Result<&str, Stop> {
        match self {
            Value::Nil => Ok(""),
            _ => self.scalar().and_then(MappedText::known).ok_or(Stop::Unsupported),
        }
    }

    pub(super) fn integer(&self) -> Result<i64, Stop> {
        match self {
            Value::Nil => Ok(0),
            Value::Number(_) => without_exponent(self.known()?).parse().map_err(|_| Stop::Unsupported),
            _ => self.known()?.parse().map_err(|_| Stop::Unsupported),
        }
    }
}

/// The lists and maps of one run, and the work that it has done.
#[derive(Default)]
pub(in crate::readers::helm) struct Heap {
    lists: Vec<Vec<Value>>,
    maps: Vec<Map>,
    steps: usize,
}

impl Heap {
    pub(super) fn spend(&mut self, steps: usize) -> Result<(), Stop> {
        self.steps = self.steps.saturating_add(steps);
        if self.steps > MAX_STEPS { Err(Stop::Limit) } else { Ok(()) }
    }

    pub(super) fn spend_bytes(&mut self, bytes: usize) -> Result<(), Stop> {
        self.spend(1 + bytes / BYTES_PER_STEP)
    }

    pub(in crate::readers::helm) fn bytes_spent(&self) -> usize {
        self.steps.min(MAX_STEPS) * BYTES_PER_STEP
    }

    pub(super) fn new_list(&mut self, items: Vec<Value>) -> Result<Value, Stop> {
        self.spend(items.len())?;
        self.lists.push(items);
        Ok(Value::List(self.lists.len() - 1))
    }

    pub(in crate::readers::helm) fn new_map(
        &mut self,
        entries: impl IntoIterator<Item = (MappedText, Value)>,
    ) -> Result<Value, Stop> {
        let map: Map = entries.into_iter().map(|entry| (entry.0.as_str().to_owned(), entry)).collect();
        self.spend(map.len())?;
        self.maps.push(map);
        Ok(Value::Map(self.maps.len() - 1))
    }

    /// A copy of the items of a list. Nil has none.
    pub(super) fn items(&mut self, value: &Value) -> Result<Vec<Value>, Stop> {
        self.spend(self.len(value))?;
        match value {
            Value::List(index) => Ok(self.lists[*index].clone()),
            Value::Nil => Ok(Vec::new()),
            _ => Err(Stop::Unsupported),
        }
    }

    /// A copy of the entries of a map. Nil has none.
    pub(super) fn entries(&mut self, value: &Value) -> Result<Vec<(MappedText, Value)>, Stop> {
        self.spend(self.len(value))?;
        match value {
            Value::Map(index) => Ok(self.maps[*index].values().cloned().collect()),
            Value::Nil => Ok(Vec::new()),
            _ => Err(Stop::Unsupported),
        }
    }

    pub(super) fn get(&self, map: &Value, key: &str) -> Option<&Value> {
        let Value::Map(index) = map else { return None };
        self.maps[*index].get(key).map(|(_, value)| value)
    }

    pub(super) fn map_mut(&mut self, map: &Value) -> Result<&mut Map, Stop> {
        let Value::Map(index) = map else { return Err(Stop::Unsupported) };
        Ok(&mut self.maps[*index])
    }

    pub(super) fn len(&self, value: &Value) -> usize {
        match value {
            Value::List(index) => self.lists[*index].len(),
            Value::Map(index) => self.maps[*index].len(),
            _ => value.scalar().map_or(0, |text| text.len()),
        }
    }

    pub(super) fn is_true(&self, value: &Value) -> bool {
        match value {
            Value::Bool(text) => text.as_str() == "true",
            Value::Number(text) => text.parse::<f64>() != Ok(0.0),
            _ => self.len(value) > 0,
        }
    }

    /// The value that Helm reads from YAML 1.1, where an unquoted `no` is false.
    pub(in crate::readers::helm) fn add_yaml(&mut self, yaml: &Yaml) -> Result<Value, Stop> {
        match &yaml.value {
            YamlValue::Null => Ok(Value::Nil),
            // The span of a scalar includes its quotes, and that of its text does not.
            YamlValue::Scalar(text) if text.is_empty() || text.span() != yaml.span => {
                Ok(Value::Text(text.clone()))
            }
            YamlValue::Scalar(text) => Ok(match plain_scalar(text) {
                Value::Number(text) if yaml.tag.as_deref() != Some(FROM_SET) => {
                    Value::Number(as_float(&text))
                }
                value => value,
            }),
            YamlValue::Sequence(items) => {
                let items = items.iter().map(|item| self.add_yaml(item)).collect::<Result<_, _>>()?;
                self.new_list(items)
            }
            YamlValue::Mapping(entries) => {
                let entries = entries.iter().map(|(key, value)| Ok((key.clone(), self.add_yaml(value)?)));
                let entries: Vec<_> = entries.collect::<Result<_, Stop>>()?;
                self.new_map(entries)
            }
        }
    }
}

/// Helm reads each number in a values file as a float, which Go prints in its shortest form: `7.0` as `7`, and `100000000` as
/// `1e+08`. No server accepts the latter.
fn as_float(text: &MappedText) -> MappedText {
    const FIRST_WITH_EXPONENT: f64 = 1e6;
    let Ok(number) = text.parse::<f64>() else { return text.clone() };
    let printed = match format!("{number:e}").split_once('e') {
        Some((digits, exponent)) if number.abs() >= FIRST_WITH_EXPONENT => {
            format!("{digits}e+{exponent:0>2}")
        }
        _ => number.to_string(),
    };
    if printed == text.as_str() { text.clone() } else { text.with_text(printed) }
}

/// A number as `int` and `toYaml` print it.
pub(super) fn without_exponent(number: &str) -> String {
    match number.parse::<f64>() {
        Ok(value) if number.contains('e') => value.to_string(),
        _ => number.to_owned(),
    }
}

/// The type of a scalar without quotes.
pub(super) fn plain_scalar(text: &MappedText) -> Value {
    match text.to_ascii_lowercase().as_str() {
        "true" | "false" if text.chars().all(char::is_lowercase) => Value::Bool(text.clone()),
        "true" | "yes" | "on" | "y" => Value::Bool(text.with_text("true")),
        "false" | "no" | "off" | "n" => Value::Bool(text.with_text("false")),
        number if number.parse::<f64>().is_ok_and(f64::is_finite) => Value::Number(text.clone()),
        _ => Value::Text(text.clone()),
    }
}
