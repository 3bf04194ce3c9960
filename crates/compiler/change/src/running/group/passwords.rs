//! Compares the passwords of a deployment's servers with each other. That finds a replaced password on a machine that
//! lacks the secret, such as that of a scheduled job.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_model::{Deployment, Secret};

use super::roles::ObservedServer;
use crate::running::NodeReport;
use crate::{Action, Change, ChangeClass, ComparedValue, Subject};

const ADVICE: &str =
    "run this command on a machine that has the user's secrets, to see which password is in the spec";

type Hashes<'s> = BTreeSet<Option<&'s Secret<String>>>;

/// Reports each server whose passwords for a user are not those of most servers. Without a majority, it reports all.
pub(super) fn compare(
    deployment: &Deployment,
    servers: &[ObservedServer<'_>],
    reports: &mut [NodeReport<'_>],
) {
    for user in deployment.users.iter() {
        let subject = Subject::User(user.name.value.clone());
        let mut groups: BTreeMap<Hashes<'_>, Vec<usize>> = BTreeMap::new();
        for server in servers {
            if let Some(account) = server.reported.config.users.get(&user.name) {
                let hashes = account.passwords.iter().map(|password| password.hash.as_ref()).collect();
                groups.entry(hashes).or_default().push(server.report_index);
            }
        }
        let total: usize = groups.values().map(Vec::len).sum();
        for &index in groups.values().filter(|group| 2 * group.len() <= total).flatten() {
            let mut changes = reports[index].outcome.iter_mut().flatten();
            // With the secret, each server has already been compared with the spec.
            if let Some(skipped) = changes.find(|change| change.subject == subject && change.is_unchecked()) {
                let [wanted, live] = ["the same password on all servers", "another password"]
                    .map(|text| ComparedValue::Text(text.to_owned()));
                *skipped = Change::new(subject.clone(), ChangeClass::Changed, wanted, live)
                    .action(Action::Manual(ADVICE.to_owned()))
                    .with_span(skipped.span);
            }
        }
    }
}
