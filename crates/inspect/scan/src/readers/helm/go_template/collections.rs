//! The template functions for lists and maps.

use cachewright_diagnostic::Span;

use super::functions::is_among;
use super::{Engine, Stop, Value};

impl Engine<'_> {
    pub(super) fn collection_function(
        &mut self,
        name: &str,
        arguments: &[Value],
        origin: Span,
    ) -> Result<Value, Stop> {
        match (name, arguments) {
            ("len", [value]) => Ok(Value::number(self.heap.len(value), origin)),
            ("index", [collection, path @ ..]) => self.index(collection, path),
            ("get", [map, key]) => self.field(map, key.known()?),
            ("dig", [path @ .., default, map]) => match self.index(map, path)? {
                Value::Nil => Ok(default.clone()),
                found => Ok(found),
            },
            ("hasKey", [map, key]) => Ok(Value::bool(self.heap.get(map, key.known()?).is_some(), origin)),
            ("has", [item, list]) => Ok(Value::bool(is_among(item, &self.heap.items(list)?)?, origin)),
            ("first", [list]) => Ok(self.heap.items(list)?.into_iter().next().unwrap_or_default()),
            ("last", [list]) => Ok(self.heap.items(list)?.pop().unwrap_or_default()),
            ("deepCopy" | "mustDeepCopy", [value]) => self.copy(value),
            ("dict", _) => {
                let pairs =
                    arguments.as_chunks().0.iter().map(|[key, value]| Ok((key.text()?, value.clone())));
                self.heap.new_map(pairs.collect::<Result<Vec<_>, Stop>>()?)
            }
            ("set", [map, key, value]) => {
                self.heap.map_mut(map)?.insert(key.known()?.to_owned(), (key.text()?, value.clone()));
                Ok(map.clone())
            }
            ("unset", [map, key]) => {
                self.heap.map_mut(map)?.remove(key.known()?);
                Ok(map.clone())
            }
            ("pick" | "omit", [map, keys @ ..]) => {
                let mut entries = self.heap.entries(map)?;
                self.heap.spend(entries.len() * keys.len())?;
                let is_named = |own: &str| keys.iter().any(|key| key.known() == Ok(own));
                entries.retain(|(key, _)| is_named(key) == (name == "pick"));
                self.heap.new_map(entries)
            }
            ("merge" | "mustMerge" | "mergeOverwrite" | "mustMergeOverwrite", [target, sources @ ..]) => {
                let target =
                    if matches!(target, Value::Nil) { self.heap.new_map([])? } else { target.clone() };
                for source in sources {
                    self.merge(&target, source, name.ends_with("Overwrite"))?;
                }
                Ok(target)
            }
            _ => {
                let items = self.list_function(name, arguments, origin)?;
                self.heap.new_list(items)
            }
        }
    }

    /// The functions that return a new list.
    fn list_function(&mut self, name: &str, arguments: &[Value], origin: Span) -> Result<Vec<Value>, Stop> {
        Ok(match (name, arguments) {
            ("list" | "tuple", _) => arguments.to_vec(),
            ("until", [count]) => {
                let count = usize::try_from(count.integer()?).unwrap_or(0);
                self.heap.spend(count.saturating_mul(size_of::<Value>()))?;
                (0..count).map(|index| Value::number(index, origin)).collect()
            }
            ("append" | "mustAppend", [list, item]) => [self.heap.items(list)?, vec![item.clone()]].concat(),
            ("prepend", [list, item]) => [vec![item.clone()], self.heap.items(list)?].concat(),
            ("concat", _) => {
                arguments.iter().map(|list| self.heap.items(list)).collect::<Result<Vec<_>, _>>()?.concat()
            }
            ("keys", [map]) => self.heap.entries(map)?.into_iter().map(|(key, _)| Value::Text(key)).collect(),
            ("splitList", [separator, text]) => {
                let text = text.text()?;
                self.heap.spend(text.len())?;
                text.split(separator.known()?).map(|piece| Value::Text(text.slice_ref(piece))).collect()
            }
            ("compact", [list]) => {
                self.heap.items(list)?.into_iter().filter(|item| self.heap.is_true(item)).collect()
            }
            ("without", [list, unwanted @ ..]) => {
                let items = self.heap.items(list)?;
                self.heap.spend(items.len() * unwanted.len())?;
                items.into_iter().filter(|item| is_among(item, unwanted) != Ok(true)).collect()
            }
            ("uniq", [list]) => {
                let mut unique = Vec::new();
                for item in self.heap.items(list)? {
                    self.heap.spend(unique.len())?;
                    if !is_among(&item, &unique)? {
                        unique.push(item);
                    }
                }
                unique
            }
            ("sortAlpha", [list]) => {
                let mut items = self.heap.items(list)?;
                items.sort_by(|a, b| a.known().ok().cmp(&b.known().ok()));
                items
            }
            _ => return Err(Stop::Unsupported),
        })
    }

    /// Follows the keys of maps, and the positions in lists.
    fn index(&mut self, collection: &Value, path: &[Value]) -> Result<Value, Stop> {
        let mut value = collection.clone();
        for step in path {
            value = if matches!(value, Value::List(_)) {
                let position = usize::try_from(step.integer()?).map_err(|_| Stop::Unsupported)?;
                self.heap.items(&value)?.into_iter().nth(position).ok_or(Stop::Unsupported)?
            } else {
                self.field(&value, step.known()?)?
            };
        }
        Ok(value)
    }

    /// Only maps are copied, because nothing changes a list.
    fn copy(&mut self, value: &Value) -> Result<Value, Stop> {
        let Value::Map(_) = value else { return Ok(value.clone()) };
        let mut entries = self.heap.entries(value)?;
        for (_, entry) in &mut entries {
            *entry = self.nested(|engine| engine.copy(entry))?;
        }
        self.heap.new_map(entries)
    }

    /// Adds the entries of `source` to `target`, at any depth. Unless it `overwrites`, only empty values give way.
    fn merge(&mut self, target: &Value, source: &Value, overwrites: bool) -> Result<(), Stop> {
        for (key, value) in self.heap.entries(source)? {
            let old = self.heap.get(target, &key).cloned().unwrap_or_default();
            if let (Value::Map(_), Value::Map(_)) = (&old, &value) {
                self.nested(|engine| engine.merge(&old, &value, overwrites))?;
            } else if overwrites || !self.heap.is_true(&old) {
                self.heap.map_mut(target)?.insert(key.as_str().to_owned(), (key, value));
            }
        }
        Ok(())
    }
}
