//! Tries each login, and none, before and after an edit. If more gets through, or less, `diff` must have said so.

use std::collections::{BTreeMap, BTreeSet};

use redis::RedisError;
use serde_json::Value;

use super::draft::Draft;
use super::fleet::Fleet;

/// They change nothing, and each needs another permission.
const PROBES: [&str; 6] = [
    "EXISTS app:probe",
    "EXISTS job:probe",
    "DEL job:probe",
    "PUBLISH probe 1",
    "CONFIG GET port",
    "ACL USERS",
];
const USERS: [&str; 4] = ["admin", "app", "jobs", "default"];

/// A user and the name of its secret. `None` is a client that does not log in.
type Login = Option<(String, String)>;

/// Whether each command got through, by server and login. Those without a clear answer are left out.
pub(super) struct Outcomes(BTreeMap<(String, Login, &'static str), bool>);

impl Outcomes {
    pub(super) fn new(fleet: &Fleet, drafts: [&Draft; 2]) -> Self {
        let credentials = drafts.iter().flat_map(|draft| USERS.map(|user| draft.credentials(user)));
        let logins = credentials.filter_map(|(user, secret)| Some((user.to_owned(), secret?.to_owned())));
        let logins: BTreeSet<Login> = logins.map(Some).chain([None]).collect();
        let mut outcomes = BTreeMap::new();
        if fleet.draft.is_memcached() {
            return Outcomes(outcomes);
        }
        for (server, address) in &fleet.servers {
            for login in &logins {
                let access =
                    fleet.access_as(login.as_ref().map(|(user, secret)| (user.as_str(), secret.as_str())));
                let mut connection = access.connect(address, true);
                for probe in PROBES {
                    let words: Vec<&str> = probe.split(' ').collect();
                    let outcome = match &mut connection {
                        Ok(connection) => redis::cmd(words[0])
                            .arg(&words[1..])
                            .exec(connection)
                            .map_or_else(|error| gets_through(&error), |()| Some(true)),
                        Err(error) => gets_through(error).filter(|is_through| !is_through),
                    };
                    outcomes.extend(outcome.map(|outcome| ((server.clone(), login.clone(), probe), outcome)));
                }
            }
        }
        Outcomes(outcomes)
    }

    /// What `diff` should have said, each with an example. `diff` is its report.
    pub(super) fn unannounced(&self, after: &Outcomes, diff: &Value) -> BTreeMap<&'static str, String> {
        let risks = risks_in(diff);
        // A login that only gains a little, or takes the place of another one, needs a look but no `--accept`.
        let changes = diff["nodes"]
            .as_array()
            .into_iter()
            .flatten()
            .flat_map(|node| node["changes"].as_array().unwrap());
        let mut of_logins =
            changes.filter(|change| change["kind"] == "user" || change["name"] == "requirepass");
        let asks_for_check = of_logins.any(|change| !change["risk"].is_null());
        let mut missing = BTreeMap::new();
        for (attempt, before) in &self.0 {
            let risk = match (before, after.0.get(attempt)) {
                (false, Some(true)) if attempt.1.is_none() || !asks_for_check => "exposure",
                (true, Some(false)) => "lockout",
                _ => continue,
            };
            if !risks.contains(risk) {
                missing.insert(risk, format!("{attempt:?}"));
            }
        }
        missing
    }
}

/// Permissions are checked before anything else, such as the slot of a key.
fn gets_through(error: &RedisError) -> Option<bool> {
    match error.code() {
        _ if error.kind() == redis::ErrorKind::AuthenticationFailed => Some(false),
        Some("DENIED" | "NOAUTH" | "NOPERM" | "WRONGPASS") => Some(false),
        Some("MOVED" | "READONLY") => Some(true),
        _ => None,
    }
}

/// All risks that a report names, for its changes and for its steps.
pub(super) fn risks_in(report: &Value) -> BTreeSet<String> {
    match report {
        Value::Array(items) => items.iter().flat_map(risks_in).collect(),
        Value::Object(fields) => {
            let also = report["also"].as_array().into_iter().flatten();
            let own = also.chain([&report["risk"]]).filter_map(Value::as_str).map(str::to_owned);
            own.chain(fields.values().flat_map(risks_in)).collect()
        }
        _ => BTreeSet::new(),
    }
}
