//! What a change means for the data of a server, as far as that is known.

use cachewright_change::risks::Harm;
use cachewright_change::{Change, Risk, Subject};

/// Removes the risks to data from a change, unless its server is known to keep data.
pub(super) fn limit_data_risks(change: &mut Change, keeps_data: Option<bool>) {
    let is_about_data = |risk: &Risk| matches!(risk, Risk::DataLoss | Risk::Irreversible);
    let only_restarts = change.needs_restart();
    let Some(hazard) = &mut change.hazard else { return };
    if keeps_data == Some(true) || !hazard.risks.iter().any(is_about_data) {
        return;
    }
    hazard.risks.retain(|risk| !is_about_data(risk));
    if hazard.risks.is_empty() {
        match keeps_data {
            // What one version cannot load of another is known, whatever the server saves.
            None if change.subject == Subject::Version => {
                hazard.warning.insert_str(0, "if the server saves its data: ");
            }
            None => *hazard = Harm::UnknownData.hazard(),
            // Any restart empties this server, and the report says so.
            Some(_) if only_restarts => change.hazard = None,
            Some(_) => {}
        }
    }
}
