//! What editors know about a setting's value: its keywords, and whether it may be a list. The value grammar is left to
//! `check`.

use std::collections::BTreeSet;

use cachewright_servers::catalog::memcached::{MemcachedOption, OptionValue};
use cachewright_servers::catalog::sentinel::{SentinelDirective, SentinelRepeat};
use cachewright_servers::catalog::{Directive, SpecialSyntax, ValueKind};
use cachewright_servers::value::takes_list;
use serde_json::{Value, json};

use super::layer::definition_ref;

/// The name of the definition of a secret reference.
const SECRET_REF: &str = "reference-to-a-secret";

/// The forms of a value. Where versions differ, the greatest one counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Form {
    /// Only the hint's keywords. Redis ignores case, so a string with capitals is not checked.
    Keyword,
    /// Scalar types are interchangeable, because a spec may write `"yes"` or `"10"`.
    Scalar,
    List,
    /// A reference, so that editors flag a plain-text password.
    Secret,
}

impl Form {
    pub(super) const ALL: [Form; 4] = [Form::Keyword, Form::Scalar, Form::List, Form::Secret];

    pub(super) fn definition_name(self) -> &'static str {
        match self {
            Form::Keyword => "keyword-setting",
            Form::Scalar => "scalar-setting",
            Form::List => "list-setting",
            Form::Secret => "secret-setting",
        }
    }

    /// Each form also accepts `{ override = VALUE }`, which replaces a value that the spec would derive.
    pub(super) fn definition(self) -> Value {
        // Without this keyword, tombi would warn about the keys of a secret reference.
        let any_value = json!({ "additionalProperties": true });
        let with_types = |types: &[&str]| json!({ "type": types, "properties": { "override": any_value }, "additionalProperties": false });
        match self {
            Form::Keyword => {
                json!({ "anyOf": [{ "type": "string", "pattern": "[A-Z]" }, with_types(&["object"])] })
            }
            Form::Scalar => with_types(&["string", "number", "boolean", "object"]),
            Form::List => with_types(&["string", "number", "boolean", "array", "object"]),
            Form::Secret => {
                json!({ "anyOf": [definition_ref(SECRET_REF), { "enum": [""] }, with_types(&["object"])] })
            }
        }
    }
}

/// The values that a setting takes in any version. Constructors return `None` for entries that a spec cannot set.
#[derive(Debug, Clone)]
pub(super) struct ValueHint {
    form: Form,
    keywords: BTreeSet<&'static str>,
}

impl ValueHint {
    pub(super) fn for_directive(directive: &Directive) -> Option<Self> {
        let mut keywords = BTreeSet::new();
        let mut forms = Vec::new();
        for facts in directive.revisions {
            if let ValueKind::Enum(words) | ValueKind::Flags(words) = facts.kind {
                keywords.extend(words.iter().map(|word| word.word));
            }
            forms.push(match facts.kind {
                ValueKind::Special(SpecialSyntax::NotInFiles) => continue,
                ValueKind::Enum(_) => Form::Keyword,
                _ if directive.secret => Form::Secret,
                _ if takes_list(facts) => Form::List,
                _ => Form::Scalar,
            });
        }
        Some(ValueHint { form: forms.into_iter().max()?, keywords })
    }

    pub(super) fn for_sentinel(directives: impl Iterator<Item = &'static SentinelDirective>) -> Option<Self> {
        let mut forms = Vec::new();
        for directive in directives {
            forms.extend(directive.revisions.iter().map(|facts| match facts.args {
                _ if directive.secret => Form::Secret,
                [_] if facts.repeat != SentinelRepeat::Accumulate => Form::Scalar,
                _ => Form::List,
            }));
        }
        Some(ValueHint { form: forms.into_iter().max()?, keywords: BTreeSet::new() })
    }

    pub(super) fn for_option(option: &MemcachedOption) -> Option<Self> {
        let mut keywords = BTreeSet::new();
        let mut forms = Vec::new();
        for facts in option.revisions {
            forms.push(match facts.value {
                OptionValue::Action { .. } => continue,
                OptionValue::Word(words) => {
                    keywords.extend(words);
                    Form::Keyword
                }
                OptionValue::List { .. } => Form::List,
                _ if option.accumulates => Form::List,
                _ => Form::Scalar,
            });
        }
        Some(ValueHint { form: forms.into_iter().max()?, keywords })
    }

    pub(super) fn merge(&mut self, other: ValueHint) {
        self.form = self.form.max(other.form);
        self.keywords.extend(other.keywords);
    }

    pub(super) fn schema(&self) -> Value {
        let form = definition_ref(self.form.definition_name());
        if self.keywords.is_empty() {
            // JSON Schema draft 7 ignores a description next to `$ref`.
            json!({ "allOf": [form] })
        } else {
            json!({ "anyOf": [{ "type": "string", "enum": self.keywords }, form] })
        }
    }
}
