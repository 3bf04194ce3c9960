//! Runs the Go templates of a Helm chart. The output keeps its origin, so that a finding points to the line of a template
//! or of the values. Helm and the template libraries only return a plain string.
//!
//! A template is hostile input: it reaches only the files of its chart, and its work is limited. Anything that is not
//! implemented stops it, because an output with a gap would look complete.

mod collections;
mod functions;
#[cfg(test)]
mod tests;
mod text;
mod value;

use std::collections::BTreeMap;
use std::rc::Rc;

use cachewright_diagnostic::{MappedText, Span};
use gotmpl::parse::{BranchNode, CommandNode, Expr, ListNode, Node, Number, Parser, PipeNode, Pos, SmolStr};

pub(super) use self::value::{FROM_SET, Heap, Value};

/// How deep blocks, parentheses and includes may be nested in total.
const MAX_DEPTH: usize = 100;

/// Why a template has no output. It has no message, because that would quote the input.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stop {
    /// The template is invalid, uses something that we lack, or depends on what is only known at installation.
    Unsupported,
    Limit,
}

/// A file or a `define` block.
struct Template {
    /// The whole text that it was parsed from.
    source: MappedText,
    body: ListNode,
}

/// How a list of nodes has ended.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Flow {
    End,
    Break,
    Continue,
}

/// One call of a template.
struct Frame<'t> {
    source: &'t MappedText,
    /// The innermost variable is last.
    variables: Vec<(SmolStr, Value)>,
    output: MappedText,
}

impl Frame<'_> {
    fn span_at(&self, position: Pos) -> Span {
        self.source.slice(position.offset..position.offset + 1).span()
    }

    /// Gives its origin to text that the parser found at `position`, or after the whitespace or the quote there.
    fn locate(&self, position: Pos, text: &str) -> MappedText {
        let rest = self.source.get(position.offset..).unwrap_or_default();
        let starts = [rest, rest.trim_start(), rest.get(1..).unwrap_or_default()];
        match starts.into_iter().find(|start| start.starts_with(text)) {
            Some(start) => self.source.slice_ref(&start[..text.len()]),
            // An escaped string is at most about twice as long as its value.
            None => self.source.slice(position.offset..position.offset + 2 * text.len() + 2).align(text),
        }
    }
}

/// Reads a file of the chart, for `.Files.Get`.
pub(super) type ReadFile<'a> = dyn FnMut(&MappedText) -> Option<MappedText> + 'a;

/// The templates of one chart.
pub(super) struct Engine<'a> {
    pub(super) heap: Heap,
    /// The text and the actions that have run, and the values that they have looked at.
    pub(super) followed: Vec<Span>,
    templates: BTreeMap<String, Rc<Template>>,
    read_file: &'a mut ReadFile<'a>,
    depth: usize,
}

impl<'a> Engine<'a> {
    pub(super) fn new(read_file: &'a mut ReadFile<'a>) -> Self {
        Engine {
            heap: Heap::default(),
            followed: Vec::new(),
            templates: BTreeMap::new(),
            read_file,
            depth: 0,
        }
    }

    /// Adds a file under this name, and the templates that it defines.
    pub(super) fn add(&mut self, name: &str, source: &MappedText) -> Result<(), Stop> {
        self.heap.spend_bytes(source.len())?;
        let (body, definitions) =
            Parser::new(source, "{{", "}}").and_then(Parser::parse).map_err(|_| Stop::Unsupported)?;
        let definitions = definitions.into_iter().map(|block| (block.name.to_string(), block.body));
        for (name, body) in definitions.chain([(name.to_owned(), body)]) {
            self.templates.insert(name, Rc::new(Template { source: source.clone(), body }));
        }
        Ok(())
    }

    pub(super) fn render(&mut self, name: &str, dot: &Value) -> Result<MappedText, Stop> {
        let template = self.templates.get(name).cloned().ok_or(Stop::Unsupported)?;
        let mut frame = Frame {
            source: &template.source,
            variables: vec![("$".into(), dot.clone())],
            output: template.source.slice(0..0),
        };
        self.run(&template.body, dot, &mut frame)?;
        Ok(frame.output)
    }

    /// Counts one level of nesting while `work` runs.
    fn nested<T>(&mut self, work: impl FnOnce(&mut Self) -> Result<T, Stop>) -> Result<T, Stop> {
        self.heap.spend(1)?;
        if self.depth == MAX_DEPTH {
            return Err(Stop::Limit);
        }
        self.depth += 1;
        let result = work(self);
        self.depth -= 1;
        result
    }

    fn run(&mut self, list: &ListNode, dot: &Value, frame: &mut Frame<'_>) -> Result<Flow, Stop> {
        let outer_variables = frame.variables.len();
        let flow = self.nested(|engine| {
            for node in &list.nodes {
                let flow = engine.run_node(node, dot, frame)?;
                if flow != Flow::End {
                    return Ok(flow);
                }
            }
            Ok(Flow::End)
        });
        frame.variables.truncate(outer_variables);
        flow
    }

    fn run_node(&mut self, node: &Node, dot: &Value, frame: &mut Frame<'_>) -> Result<Flow, Stop> {
        let printed = match node {
            Node::Text(node) => {
                let text = frame.locate(node.pos, &node.text);
                self.followed.extend(text.slice_ref(text.trim()).parts().map(|part| part.span()));
                text
            }
            Node::Action(node) => {
                let value = self.pipeline(&node.pipe, dot, frame)?;
                if node.pipe.decl.is_empty() { value.text()? } else { return Ok(Flow::End) }
            }
            Node::Template(node) => {
                let argument = node.pipe.as_ref().map(|pipe| self.pipeline(pipe, dot, frame)).transpose()?;
                self.render(&node.name, &argument.unwrap_or_default())?
            }
            Node::If(branch) | Node::With(branch) => {
                let value = self.pipeline(&branch.pipe, dot, frame)?;
                if !self.heap.is_true(&value) {
                    return self.run_else(branch, dot, frame);
                }
                return self.run(
                    &branch.body,
                    if matches!(node, Node::With(_)) { &value } else { dot },
                    frame,
                );
            }
            Node::Range(branch) => return self.run_range(branch, dot, frame),
            Node::List(list) => return self.run(list, dot, frame),
            Node::Define(_) => return Ok(Flow::End),
            Node::Break(_) => return Ok(Flow::Break),
            Node::Continue(_) => return Ok(Flow::Continue),
        };
        self.heap.spend_bytes(printed.heap_size())?;
        frame.output.push(&printed);
        Ok(Flow::End)
    }

    fn run_else(&mut self, branch: &BranchNode, dot: &Value, frame: &mut Frame<'_>) -> Result<Flow, Stop> {
        branch.else_body.as_ref().map_or(Ok(Flow::End), |body| self.run(body, dot, frame))
    }

    fn run_range(&mut self, branch: &BranchNode, dot: &Value, frame: &mut Frame<'_>) -> Result<Flow, Stop> {
        let collection = self.commands(&branch.pipe, dot, frame)?;
        let origin = frame.span_at(branch.pos);
        let entries: Vec<(Value, Value)> = if matches!(collection, Value::Map(_)) {
            self.heap
                .entries(&collection)?
                .into_iter()
                .map(|(key, value)| (Value::Text(key), value))
                .collect()
        } else {
            let items = self.heap.items(&collection)?.into_iter().enumerate();
            items.map(|(index, item)| (Value::number(index, origin), item)).collect()
        };
        if entries.is_empty() {
            return self.run_else(branch, dot, frame);
        }
        let outer_variables = frame.variables.len();
        for (key, item) in entries {
            self.follow(&item);
            // With one variable, that is the item. With two, the key comes first.
            frame.variables.extend(branch.pipe.decl.iter().rev().cloned().zip([item.clone(), key]));
            let flow = self.run(&branch.body, &item, frame)?;
            frame.variables.truncate(outer_variables);
            if flow == Flow::Break {
                break;
            }
        }
        Ok(Flow::End)
    }

    /// Runs a pipeline, and gives its value to the variable that it declares or assigns.
    fn pipeline(&mut self, pipe: &PipeNode, dot: &Value, frame: &mut Frame<'_>) -> Result<Value, Stop> {
        let value = self.commands(pipe, dot, frame)?;
        for name in &pipe.decl {
            if pipe.is_assign {
                *self.variable(name, frame)? = value.clone();
            } else {
                frame.variables.push((name.clone(), value.clone()));
            }
        }
        Ok(value)
    }

    fn variable<'f>(&mut self, name: &str, frame: &'f mut Frame<'_>) -> Result<&'f mut Value, Stop> {
        self.heap.spend_bytes(frame.variables.len())?;
        frame
            .variables
            .iter_mut()
            .rfind(|(own, _)| own == name)
            .map(|(_, value)| value)
            .ok_or(Stop::Unsupported)
    }

    fn commands(&mut self, pipe: &PipeNode, dot: &Value, frame: &mut Frame<'_>) -> Result<Value, Stop> {
        let mut value = None;
        for command in &pipe.commands {
            self.followed.push(frame.span_at(command.pos));
            value = Some(self.nested(|engine| engine.command(command, value, dot, frame))?);
        }
        value.ok_or(Stop::Unsupported)
    }

    /// `piped` is the result of the command before it, which becomes the last argument.
    fn command(
        &mut self,
        command: &CommandNode,
        piped: Option<Value>,
        dot: &Value,
        frame: &mut Frame<'_>,
    ) -> Result<Value, Stop> {
        let (first, others) = command.args.split_first().ok_or(Stop::Unsupported)?;
        let name = match first {
            Expr::Identifier(_, name) => name.to_string(),
            _ if others.is_empty() && piped.is_none() => return self.operand(first, dot, frame),
            // A method, named with its receiver, as in `Files.Get`.
            Expr::Field(_, path) | Expr::Variable(_, _, path) => {
                path[path.len().saturating_sub(2)..].join(".")
            }
            _ => return Err(Stop::Unsupported),
        };
        let mut arguments = Vec::new();
        for operand in others {
            let value = self.operand(operand, dot, frame)?;
            // These two skip the rest of their arguments, which may only be valid otherwise.
            let decides = if self.heap.is_true(&value) { "or" } else { "and" };
            if name == decides {
                return Ok(value);
            }
            arguments.push(value);
        }
        arguments.extend(piped);
        self.call(&name, &arguments, frame.span_at(command.pos))
    }

    fn operand(&mut self, operand: &Expr, dot: &Value, frame: &mut Frame<'_>) -> Result<Value, Stop> {
        self.heap.spend(1)?;
        let origin = frame.span_at(operand.pos());
        let (mut value, path) = match operand {
            Expr::Dot(_) => return Ok(dot.clone()),
            Expr::Nil(_) => return Ok(Value::Nil),
            Expr::Bool(_, is_true) => return Ok(Value::bool(*is_true, origin)),
            Expr::Number(_, Number::Int(number)) => return Ok(Value::number(number, origin)),
            Expr::Number(_, Number::Uint(number)) => return Ok(Value::number(number, origin)),
            Expr::Number(_, Number::Float(number)) => return Ok(Value::number(number, origin)),
            Expr::String(position, text) => {
                self.heap.spend_bytes(text.len())?;
                return Ok(Value::Text(frame.locate(*position, text)));
            }
            Expr::Identifier(_, name) => return self.call(name, &[], origin),
            Expr::Pipe(_, pipe) => return self.pipeline(pipe, dot, frame),
            Expr::Field(_, path) => (dot.clone(), path),
            Expr::Variable(_, name, path) => (self.variable(name, frame)?.clone(), path),
            Expr::Chain(_, receiver, path) => {
                (self.nested(|engine| engine.operand(receiver, dot, frame))?, path)
            }
        };
        for key in path {
            value = self.field(&value, key)?;
        }
        Ok(value)
    }

    /// A missing key is nil. So is any key of nil, for which Helm would demand more values.
    fn field(&mut self, map: &Value, key: &str) -> Result<Value, Stop> {
        self.heap.spend(1)?;
        if !matches!(map, Value::Map(_) | Value::Nil) {
            return Err(Stop::Unsupported);
        }
        let value = self.heap.get(map, key).cloned().unwrap_or_default();
        self.follow(&value);
        Ok(value)
    }

    fn follow(&mut self, value: &Value) {
        self.followed.extend(value.scalar().map(MappedText::span));
    }
}
