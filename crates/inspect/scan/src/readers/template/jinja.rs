//! Runs a Jinja template with the defaults of its Ansible role.
//!
//! The output must keep its origin, and the engine only returns a string. So each text of the template is replaced by a marker,
//! and each `{{ … }}` gets a marker before it. The markers in the output then say where its pieces come from.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use cachewright_diagnostic::{MappedText, Span};
use cachewright_render::untrusted_environment;
use minijinja::machinery::{Token, tokenize};
use minijinja::{Environment, ErrorKind, UndefinedBehavior, Value};

use crate::glance::mentions_server;
use crate::loader::InputFile;
use crate::readers::unfollowed;
use crate::yaml::{Yaml, YamlValue};
use crate::{FileKind, Loader};

/// A private-use character. A marker is the index of a [`Piece`] between two of these.
const MARKER: char = '\u{e000}';
/// What the engine prints for a variable that is undefined or secret.
const UNKNOWN: &str = "\u{e001}";
/// In Ansible, later files override earlier ones.
const VARIABLE_FILES: [&str; 4] =
    ["defaults/main.yml", "defaults/main.yaml", "vars/main.yml", "vars/main.yaml"];
/// A default can be a template that uses other defaults. Each of those that is followed takes a run of the engine.
const MAX_NESTED_RUNS: usize = 100;
const MAX_OUTPUT_BYTES: usize = 1 << 20;

enum Piece {
    Text(MappedText),
    /// A whole `{{ … }}`, with the first name in it.
    Expression {
        tag: MappedText,
        name: String,
    },
}

/// The variables of a role, and which of them a template has used.
#[derive(Default)]
struct Role {
    variables: BTreeMap<String, Yaml>,
    followed: BTreeSet<Span>,
    nested_runs: usize,
}

/// `None` if the template uses what only Ansible has, such as one of its filters.
pub(super) fn render(template: &InputFile, loader: &mut Loader<'_>) -> Option<MappedText> {
    let dir = template.path.ancestors().find(|dir| dir.ends_with("templates")).and_then(Path::parent);
    let mut role = Role::default();
    for path in dir.into_iter().flat_map(|dir| VARIABLE_FILES.map(|name| dir.join(name))) {
        if let Ok(file) = loader.load(&path, FileKind::Values, template.text.span()) {
            let variables = Yaml::parse(&file.text).ok()?.pop().unwrap_or_default();
            role.variables
                .extend(variables.entries().iter().map(|(key, value)| (key.as_str().into(), value.clone())));
        }
    }

    let output = role.run(&template.text)?;
    let is_about_server = dir.and_then(|dir| loader.files.dir_name(dir)).is_some_and(mentions_server);
    loader.unfollowed.extend(unfollowed::lines(&template.text, &role.followed, true));
    for (name, value) in &role.variables {
        loader.unfollowed.extend(unfollowed::values(name, value, &role.followed, is_about_server));
    }
    Some(output)
}

impl Role {
    fn run(&mut self, template: &MappedText) -> Option<MappedText> {
        let environment = environment(template)?;
        let (marked, pieces) = self.mark(template, &environment)?;
        let compiled = environment.template_from_str(&marked).ok()?;
        let mut context = BTreeMap::new();
        for name in BTreeSet::from_iter(compiled.undeclared_variables(false)) {
            if let Some(variable) = self.variables.get(&name).cloned() {
                context.insert(name, self.value(&variable));
            }
        }
        let output = compiled.render(Value::from(context)).ok()?;

        let mut text = template.slice(0..0);
        let mut parts = output.split(MARKER).skip(1);
        while let Some(index) = parts.next() {
            let printed = parts.next()?;
            let piece = match pieces.get(index.parse::<usize>().ok()?)? {
                Piece::Text(piece) => piece.clone(),
                Piece::Expression { tag, name } => self.locate(printed, tag, name),
            };
            self.followed.extend(piece.slice_ref(piece.trim()).parts().map(|part| part.span()));
            text.push(&piece);
            if text.len() > MAX_OUTPUT_BYTES {
                return None;
            }
        }
        Some(text)
    }

    /// The template with its markers, and the pieces that they stand for.
    fn mark(&mut self, template: &MappedText, environment: &Environment<'_>) -> Option<(String, Vec<Piece>)> {
        let mut marked = String::new();
        let mut pieces = Vec::new();
        let mut tag_start = 0;
        let mut first_name = None;
        for token in tokenize(template, false, environment.syntax().clone()) {
            let (token, span) = token.ok()?;
            let tag = || template.slice(tag_start..span.end_offset as usize);
            let (piece, code) = match token {
                Token::TemplateData(text) => (Piece::Text(template.slice_ref(text)), MappedText::default()),
                Token::VariableEnd => {
                    (Piece::Expression { tag: tag(), name: first_name.unwrap_or("VALUE").to_owned() }, tag())
                }
                Token::BlockEnd => {
                    // Whether a tag was reached is not known, but the text inside its block tells that.
                    self.followed.insert(tag().span());
                    marked += &tag();
                    continue;
                }
                Token::VariableStart | Token::BlockStart => {
                    (tag_start, first_name) = (span.start_offset as usize, None);
                    continue;
                }
                Token::Ident(name) => {
                    first_name.get_or_insert(name);
                    continue;
                }
                _ => continue,
            };
            marked.extend([
                &MARKER.to_string(),
                &pieces.len().to_string(),
                &MARKER.to_string(),
                code.as_str(),
            ]);
            pieces.push(piece);
        }
        Some((marked, pieces))
    }

    /// Gives its origin to what an expression has printed. `name` is its first variable.
    fn locate(&mut self, printed: &str, tag: &MappedText, name: &str) -> MappedText {
        self.followed.insert(tag.span());
        let is_only_name = tag.trim_matches(['{', '}', '-', ' ']) == name;
        match self.variables.get(name).and_then(Yaml::text) {
            Some(text) if text.as_str() == printed || (is_only_name && is_password(text)) => text.clone(),
            _ if printed.contains(UNKNOWN) => MappedText::unknown(name, tag.span()),
            Some(text) => MappedText::derived(printed, text.span()),
            None => MappedText::derived(printed, tag.span()),
        }
    }

    /// A variable as the engine gets it.
    fn value(&mut self, yaml: &Yaml) -> Value {
        match &yaml.value {
            YamlValue::Null => Value::from(()),
            YamlValue::Scalar(text) => {
                self.followed.insert(text.span());
                // The span of a scalar includes its quotes, and that of its text does not.
                self.scalar(text, text.span() == yaml.span && yaml.tag.is_none())
            }
            YamlValue::Sequence(items) => items.iter().map(|item| self.value(item)).collect(),
            YamlValue::Mapping(entries) => {
                let entries = entries.iter().map(|(key, value)| (key.as_str().to_owned(), self.value(value)));
                Value::from(entries.collect::<BTreeMap<_, _>>())
            }
        }
    }

    fn scalar(&mut self, text: &MappedText, is_plain: bool) -> Value {
        if text.contains("{{") || text.contains("{%") {
            self.nested_runs += 1;
            let output = if self.nested_runs > MAX_NESTED_RUNS { None } else { self.run(text) };
            return output
                .filter(|text| text.known().is_some())
                .map_or(UNKNOWN.into(), |text| typed(&text, true));
        }
        typed(text, is_plain)
    }
}

/// The engine must not see a password, because what it prints has lost its mark.
fn typed(text: &MappedText, is_plain: bool) -> Value {
    match text.to_ascii_lowercase().as_str() {
        _ if is_password(text) => UNKNOWN.into(),
        "true" | "yes" | "on" if is_plain => true.into(),
        "false" | "no" | "off" if is_plain => false.into(),
        // A leading zero would make it octal.
        number
            if is_plain
                && let Ok(number) = number.parse::<i64>()
                && number.to_string() == text.as_str() =>
        {
            number.into()
        }
        _ => text.as_str().into(),
    }
}

fn is_password(text: &MappedText) -> bool {
    text.is_secret() && !text.contains("{{")
}

fn environment(template: &MappedText) -> Option<Environment<'static>> {
    let mut environment = untrusted_environment(template, template.span().source)?;
    environment.set_undefined_behavior(UndefinedBehavior::Chainable);
    environment.set_formatter(|out, _, value| {
        if value.is_undefined() {
            out.write_str(UNKNOWN)?;
        } else if !value.is_none() {
            write!(out, "{value}")?;
        }
        Ok(())
    });
    // Jinja has Python's methods, of which templates mostly use this one.
    environment.set_unknown_method_callback(|state, value, method, _| match method {
        "items" => state.apply_filter("items", std::slice::from_ref(value)),
        _ => Err(ErrorKind::UnknownMethod.into()),
    });
    environment.add_filter("bool", |value: &Value| {
        ["true", "yes", "on", "1"].contains(&value.to_string().to_ascii_lowercase().as_str())
    });
    environment
        .add_filter("ternary", |value: &Value, yes: Value, no: Value| if value.is_true() { yes } else { no });
    Some(environment)
}
