//! A difference in JSON, as `docs/json.md` describes it. A change that could break a reader needs a new version of
//! each document that has it.

use cachewright_diagnostic::{Sources, Span};
use serde::Serialize;

use crate::users::describe_edit;
use crate::{Change, ComparedValue, Cost, Risk, Subject, wording};

#[derive(Serialize)]
pub struct DifferenceJson<'a> {
    kind: &'static str,
    name: Option<&'a str>,
    part: Option<&'a str>,
    class: &'static str,
    old: ValueJson,
    new: ValueJson,
    effect: Option<String>,
    cost: Option<&'static str>,
    instructions: Option<String>,
    risk: Option<RiskJson<'a>>,
    note: Option<&'a str>,
    place: Option<PlaceJson<'a>>,
}

impl<'a> DifferenceJson<'a> {
    pub fn new(change: &'a Change, sources: &'a Sources) -> Self {
        DifferenceJson {
            kind: change.subject.kind(),
            name: match &change.subject {
                Subject::AllSettings | Subject::AllUsers | Subject::AllWatches => Some("*"),
                subject => subject.name(),
            },
            part: if let Subject::Watch { part, .. } = &change.subject { part.as_deref() } else { None },
            class: change.class.name(),
            old: ValueJson::new(&change.live),
            new: ValueJson::new(&change.wanted),
            effect: change.access.as_deref().map(describe_edit),
            cost: change.cost().map(Cost::name),
            instructions: wording::instructions(change),
            risk: change.hazard.as_ref().map(|hazard| RiskJson {
                also: hazard.risks.iter().skip(1).map(Risk::to_string).collect(),
                ..RiskJson::new(hazard.risk(), &hazard.warning)
            }),
            note: change.note.as_deref(),
            place: change.span.map(|span| PlaceJson::new(sources, span)),
        }
    }
}

#[derive(Serialize)]
struct ValueJson {
    kind: &'static str,
    text: Option<String>,
}

impl ValueJson {
    fn new(value: &ComparedValue) -> Self {
        let (kind, text) = match value {
            ComparedValue::Text(text)
            | ComparedValue::Setting { text, .. }
            | ComparedValue::Rules { text, .. } => ("text", Some(text.clone())),
            ComparedValue::Primary
            | ComparedValue::Replica { .. }
            | ComparedValue::RefusesWrites(_)
            | ComparedValue::NotSet
            | ComparedValue::NotSetHere
            | ComparedValue::State(_) => ("text", Some(value.to_string())),
            ComparedValue::Reference(reference) => ("secret", Some(reference.to_string())),
            ComparedValue::Secret => ("secret", None),
            ComparedValue::Absent => ("absent", None),
            ComparedValue::Unknown => ("unknown", None),
        };
        ValueJson { kind, text }
    }
}

/// The risk of a difference or of a step.
#[derive(Serialize)]
pub struct RiskJson<'a> {
    risk: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    also: Vec<String>,
    reason: &'a str,
}

impl<'a> RiskJson<'a> {
    pub fn new(risk: Option<Risk>, reason: &'a str) -> Self {
        RiskJson { risk: risk.map(|risk| risk.to_string()), also: Vec::new(), reason }
    }
}

#[derive(Serialize)]
pub struct PlaceJson<'a> {
    file: &'a str,
    line: usize,
    column: usize,
}

impl<'a> PlaceJson<'a> {
    pub fn new(sources: &'a Sources, span: Span) -> Self {
        let location = sources.locate(span);
        PlaceJson { file: location.file, line: location.start.line, column: location.start.column }
    }
}
