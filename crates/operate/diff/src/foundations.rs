//! Reports edits of the inputs that the rest of the diff takes on trust: learned facts about server versions, and custom
//! templates. Editing these can change or hide any other result, so a reviewer must see them.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_change::risks::Harm;
use cachewright_change::{Change, ChangeClass, ComparedValue, Subject};
use cachewright_model::{CustomArtifact, Model};

/// Returns each change with the heading that it is reported under: `facts` or `templates`.
pub(super) fn changes(old: &Model, new: &Model) -> Vec<(String, Change)> {
    // Without servers, no file is rendered.
    if new.deployments.is_empty() {
        return Vec::new();
    }
    let mut all = Vec::new();
    for name in edited_keys(&old.learned_facts, &new.learned_facts) {
        let live = old.learned_facts.get(name).cloned().into();
        let wanted = new.learned_facts.get(name).cloned().into();
        let change = Change::new(Subject::Fact(name.clone()), ChangeClass::Changed, wanted, live);
        all.push(("facts".to_owned(), change.risky(Harm::OtherFacts.hazard())));
    }

    let old_templates = templates(old);
    let new_templates = templates(new);
    for name in edited_keys(&old_templates, &new_templates) {
        // A template may contain a secret, so its text is not shown.
        let live = old_templates.get(name).map_or(ComparedValue::Absent, |_| ComparedValue::Unknown);
        let wanted = new_templates.get(name).map_or(ComparedValue::Absent, |_| ComparedValue::Unknown);
        let change = Change::new(Subject::Key(name.clone()), ChangeClass::Changed, wanted, live);
        all.push(("templates".to_owned(), change.risky(Harm::OtherTemplate.hazard())));
    }
    all
}

/// The text of each template and the options of each custom artifact, by name. The values are only for comparing.
fn templates(model: &Model) -> BTreeMap<String, String> {
    let files = model.templates.dir.files.iter().map(|file| (file.name.clone(), file.text.to_string()));
    let artifacts = model.templates.artifacts.iter().map(|artifact| {
        let CustomArtifact { name, template, scope, path, mode, engines, deployments } = artifact;
        let usage = (&template.value, scope, &path.value, mode, engines, deployments);
        (format!("artifacts.{}", name.value), format!("{usage:?}"))
    });
    files.chain(artifacts).collect()
}

/// The keys that are added, removed or have another value, in order.
fn edited_keys<'m>(
    old: &'m BTreeMap<String, String>,
    new: &'m BTreeMap<String, String>,
) -> BTreeSet<&'m String> {
    old.keys().chain(new.keys()).filter(|key| old.get(*key) != new.get(*key)).collect()
}
