//! The functions of Go and Helm that decide, calculate, and reach beyond the template. Those for text, and for lists and
//! maps, have their own files.

use cachewright_diagnostic::{MappedText, Span};

use super::{Engine, Stop, Value};
use crate::readers::helm::chart::allows;
use crate::yaml::Yaml;

impl Engine<'_> {
    /// `origin` is the place of the call.
    pub(super) fn call(&mut self, name: &str, arguments: &[Value], origin: Span) -> Result<Value, Stop> {
        let texts = arguments.iter().filter_map(Value::scalar);
        self.heap.spend_bytes(texts.map(MappedText::heap_size).sum())?;
        let truth = |is_true: bool| Value::bool(is_true, origin);
        let is_true = |value: &&Value| self.heap.is_true(value);
        Ok(match (name, arguments) {
            ("and", [.., last]) => arguments.iter().find(|value| !is_true(value)).unwrap_or(last).clone(),
            ("or", [.., last]) => arguments.iter().find(is_true).unwrap_or(last).clone(),
            ("not" | "empty", [value]) => truth(!is_true(&value)),
            ("default", [default, given @ ..]) => given.iter().find(is_true).unwrap_or(default).clone(),
            ("coalesce", _) => arguments.iter().find(is_true).cloned().unwrap_or_default(),
            ("ternary", [yes, no, condition]) => if is_true(&condition) { yes } else { no }.clone(),
            ("eq", [value, others @ ..]) => truth(is_among(value, others)?),
            ("ne", [value, others @ ..]) => truth(!is_among(value, others)?),
            ("lt", [left, right]) => truth(left.integer()? < right.integer()?),
            ("le", [left, right]) => truth(left.integer()? <= right.integer()?),
            ("gt", [left, right]) => truth(left.integer()? > right.integer()?),
            ("ge", [left, right]) => truth(left.integer()? >= right.integer()?),
            ("kindIs" | "typeIs", [kind, value]) => truth(kind_names(value).contains(&kind.known()?)),
            ("semverCompare", [constraint, version]) => truth(allows(constraint.known()?, version.known()?)),

            ("int" | "int64" | "atoi" | "float64", [Value::Nil]) => Value::number(0, origin),
            ("int" | "int64" | "atoi" | "float64", [value]) => {
                Value::Number(value.text()?.with_text(value.integer()?.to_string()))
            }
            ("add1", [value]) => return self.call("add", &[value.clone(), Value::number(1, origin)], origin),
            ("add" | "sub" | "mul" | "div" | "mod" | "max" | "min", [first, others @ ..]) => {
                let mut result = first.integer()?;
                for other in others {
                    result = calculate(name, result, other.integer()?).ok_or(Stop::Unsupported)?;
                }
                Value::Number(first.text()?.with_text(result.to_string()))
            }

            ("include", [template, dot]) => Value::Text(self.render(template.known()?, dot)?),
            ("tpl", [source, dot]) => {
                self.add("", &source.text()?)?;
                Value::Text(self.render("", dot)?)
            }
            ("fromYaml" | "fromJson" | "fromYamlArray", [text]) => {
                let mut documents = Yaml::parse(&text.text()?).map_err(|_| Stop::Unsupported)?;
                self.heap.add_yaml(&documents.pop().unwrap_or_default())?
            }
            ("Files.Get", [path]) => Value::Text((self.read_file)(&path.text()?).ok_or(Stop::Unsupported)?),
            ("APIVersions.Has", [version]) => truth(is_built_in(version.known()?)),

            // Whoever installs the chart gives it the values that it demands.
            ("required", [_, value]) if !matches!(value, Value::Nil) && self.heap.len(value) > 0 => {
                value.clone()
            }
            ("required", [_, _]) => Value::Text(MappedText::unknown("REQUIRED", origin)),
            // As with `helm template`, the cluster has no resources yet.
            ("fail" | "lookup", _) => Value::Nil,
            ("randAlphaNum" | "randAlpha" | "randAscii" | "randNumeric" | "uuidv4" | "now" | "date", _) => {
                Value::Text(MappedText::unknown("GENERATED", origin))
            }
            _ => match self.text_function(name, arguments, origin)? {
                Some(value) => value,
                None => self.collection_function(name, arguments, origin)?,
            },
        })
    }
}

pub(super) fn is_among(value: &Value, others: &[Value]) -> Result<bool, Stop> {
    for other in others {
        if other.known()? == value.known()? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// `None` on an overflow, or a division by zero.
fn calculate(function: &str, left: i64, right: i64) -> Option<i64> {
    match function {
        "add" => left.checked_add(right),
        "sub" => left.checked_sub(right),
        "mul" => left.checked_mul(right),
        "div" => left.checked_div(right),
        "mod" => left.checked_rem(right),
        "max" => Some(left.max(right)),
        _ => Some(left.min(right)),
    }
}

/// The names of its kind and its type in Go.
fn kind_names(value: &Value) -> &'static [&'static str] {
    match value {
        Value::Nil => &["invalid", "<nil>"],
        Value::Bool(_) => &["bool"],
        Value::Number(_) => &["float64"],
        Value::Text(_) => &["string"],
        Value::List(_) => &["slice", "[]interface {}"],
        Value::Map(_) => &["map", "map[string]interface {}"],
    }
}

/// Whether a current cluster without extensions has an API such as `apps/v1`.
fn is_built_in(api: &str) -> bool {
    let group = api.split('/').next().unwrap_or_default();
    (!group.contains('.') || group.ends_with(".k8s.io")) && !api.contains("alpha") && !api.contains("beta")
}
