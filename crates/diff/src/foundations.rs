//! Edits of what the comparison of two specs relies on: learned facts, the templates of the rendered files, and what a
//! deployment is for. With other ones, it could say anything, so they are reported themselves.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_change::risks::Harm;
use cachewright_change::{Change, ChangeClass, ComparedValue, Subject};
use cachewright_model::{CustomArtifact, Deployment, Model};

/// Each change with the name of its section in a report.
pub(super) fn changes(old: &Model, new: &Model) -> Vec<(String, Change)> {
    // Without servers, no file is rendered.
    if new.deployments.is_empty() {
        return Vec::new();
    }
    let mut all = Vec::new();
    for (name, values) in edits(&old.learned_facts, &new.learned_facts) {
        let [live, wanted] =
            values.map(|value| value.cloned().map_or(ComparedValue::Absent, ComparedValue::Text));
        let change = Change::new(Subject::Fact(name.clone()), ChangeClass::Changed, wanted, live);
        all.push(("facts".to_owned(), change.risky(Harm::OtherFacts.hazard())));
    }
    let [before, after] = [old, new].map(templates);
    for (name, values) in edits(&before, &after) {
        // A template may contain a secret.
        let [live, wanted] =
            values.map(|value| value.map_or(ComparedValue::Absent, |_| ComparedValue::Unknown));
        let change = Change::new(Subject::Key(name.clone()), ChangeClass::Changed, wanted, live);
        all.push(("templates".to_owned(), change.risky(Harm::OtherTemplate.hazard())));
    }
    for deployment in new.servers() {
        let Some(previous) = old.servers().find(|other| other.name.value == deployment.name.value) else {
            continue;
        };
        all.extend(declarations(previous, deployment).map(|change| (deployment.name.value.clone(), change)));
    }
    all
}

/// The keys that change no server, but what protects its data, and where others log in.
fn declarations(old: &Deployment, new: &Deployment) -> impl Iterator<Item = Change> {
    let purpose =
        |deployment: &Deployment| Some(format!("{:?}", deployment.spec.purpose?.value).to_lowercase());
    let endpoint =
        |deployment: &Deployment| Some(deployment.spec.managed.as_ref()?.endpoint.as_ref()?.value.clone());
    let keys = [
        ("purpose", [old, new].map(purpose), Harm::OtherPurpose),
        ("managed.endpoint", [old, new].map(endpoint), Harm::OtherEndpoint),
    ];
    keys.into_iter().filter(|(_, [old, new], _)| old.is_some() && old != new).map(|(name, values, harm)| {
        let [live, wanted] = values.map(|value| value.map_or(ComparedValue::Absent, ComparedValue::Text));
        Change::new(Subject::Key(name.to_owned()), ChangeClass::Changed, wanted, live).risky(harm.hazard())
    })
}

/// The text of each template, and what each artifact does with one.
fn templates(model: &Model) -> BTreeMap<String, String> {
    let files = model.templates.dir.files.iter().map(|file| (file.name.clone(), file.text.to_string()));
    let artifacts = model.templates.artifacts.iter().map(|artifact| {
        let CustomArtifact { name, template, scope, path, mode, engines, deployments } = artifact;
        let usage = (&template.value, scope, &path.value, mode, engines, deployments);
        (format!("artifacts.{}", name.value), format!("{usage:?}"))
    });
    files.chain(artifacts).collect()
}

fn edits<'m>(
    old: &'m BTreeMap<String, String>,
    new: &'m BTreeMap<String, String>,
) -> impl Iterator<Item = (&'m String, [Option<&'m String>; 2])> {
    let names: BTreeSet<&String> = old.keys().chain(new.keys()).collect();
    names.into_iter().map(|name| (name, [old.get(name), new.get(name)])).filter(|(_, [old, new])| old != new)
}
