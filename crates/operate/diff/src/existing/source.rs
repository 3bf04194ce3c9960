//! Adapts a change to where its value is set, and keeps confidential names out of it.

use cachewright_change::risks::ENABLE_AOF_FIRST;
use cachewright_change::wording::HIDDEN_NAME;
use cachewright_change::{Action, Change, ComparedValue, Subject};
use cachewright_servers::names::{APPENDONLY, RENAME_COMMAND};

use super::side::Side;

/// Adapts the action and the wording of a change to where the value is set: a file, a command line, a chart or a Secret.
pub(super) fn adapt_to_source(change: &mut Change, old: &Side<'_>, new: &Side<'_>) {
    if let Some(Action::Edit(_, syntax)) = &mut change.action {
        *syntax = new.sources().syntax(Some(new.server.start_span()));
    }
    // Without a spec there is no start.sh, which would stop a restart with an empty append-only file.
    if change.is_setting(APPENDONLY) && new.config.boolean(APPENDONLY) == Some(true) {
        change.note = Some(ENABLE_AOF_FIRST.to_owned());
    }
    let is_hidden = match &change.subject {
        Subject::User(name) => old.has_confidential_user(name) || new.has_confidential_user(name),
        _ => false,
    };
    if is_hidden {
        change.live = ComparedValue::Unknown;
        change.wanted = ComparedValue::Unknown;
        change.access = None;
        change.note = None;
    }
    if matches!(change.action, Some(Action::Commands(_))) {
        // Commands would show hidden rules, and a new image or command line means a new container or process.
        let is_in_image = new.runtime().is_some_and(|(runtime, _)| runtime.is_image_only);
        let is_flag = old.is_flag(&change.subject) || new.is_flag(&change.subject);
        let may_lack_command = old.server.lines().any(|(_, line)| line.has_name(RENAME_COMMAND));
        let values = new.values();
        if is_hidden
            || is_in_image
            || is_flag
            || may_lack_command
            || values.is_some_and(|values| values.restarts_on_config)
        {
            change.action = Some(Action::Restart);
        } else if values.is_some() {
            change.action = Some(Action::ByService("as its chart or operator decides".to_owned()));
        }
    }
    hide_name(change, [old, new]);
}

/// Hides the name of a user, a primary or an unknown setting if it comes from a confidential source, such as an env file.
fn hide_name(change: &mut Change, sides: [&Side<'_>; 2]) {
    let (Subject::User(name) | Subject::Watch { primary: name, .. } | Subject::Setting(name)) =
        &mut change.subject
    else {
        return;
    };
    let is_public = sides.iter().any(|side| side.has_public_name(name));
    if is_public || !sides.iter().any(|side| side.server.has_confidential_name(name, side.sources())) {
        return;
    }
    HIDDEN_NAME.clone_into(name);
    if let Some(hazard) = &mut change.hazard {
        hazard.user = None;
    }
    // The commands would show the name too.
    if matches!(change.action, Some(Action::Commands(_))) {
        change.action = Some(Action::Restart);
    }
}
