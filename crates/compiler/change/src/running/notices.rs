//! What our scripts tell `drift`, which has no access to the host. They put it into a setting of the server, or
//! into the name of a user.

use cachewright_model::ServerConfig;
use cachewright_servers::names::{DIR, LRU_CRAWLER_SLEEP, PROC_TITLE_TEMPLATE, SSL_CHAIN_CERT};

use crate::Severity;
use crate::types::{Action, Change, ChangeClass, ComparedValue, Subject};

/// The directory in which certificates.sh and memcached-tls.sh keep a copy of the last TLS files that worked.
const ACCEPTED_FILES: &str = "/.accepted/";
const REFUSED_RENEWAL: &str = "the renewed TLS files were refused, and the server keeps its old certificate. Its log says \
                               why: see `cachewright explain tls#renew-a-certificate`";
const RUNS_ON_COPIES: &str = "the renewed TLS files were refused at the server's start, so it runs on a copy of files that \
                              worked. Its log says why: see `cachewright explain tls#renew-a-certificate`";
/// See `report_refusal` in certificates.sh.
const REFUSAL_NOTICE: &str = "refused-certificate";

pub(super) fn explain(changes: &mut [Change], running: &ServerConfig) {
    for change in changes {
        if change.is_setting(PROC_TITLE_TEMPLATE) {
            explain_title(change, running);
        } else if is_accepted_copy(&change.live) {
            // `CONFIG SET` would load the refused files. A start tries them first.
            change.action = Some(Action::Restart);
            change.note = Some(RUNS_ON_COPIES.to_owned());
        } else if is_refusal_notice(change, running) {
            change.hazard = None;
            change.note = Some(REFUSED_RENEWAL.to_owned());
        }
    }
}

/// Where a node without a title notes a refusal. Removing these notices does no harm.
fn is_refusal_notice(change: &Change, running: &ServerConfig) -> bool {
    match &change.subject {
        Subject::User(name) => name == REFUSAL_NOTICE && change.class == ChangeClass::NotInSpec,
        // See `refuse` in memcached-tls.sh.
        _ if change.is_setting(LRU_CRAWLER_SLEEP) && running.text(SSL_CHAIN_CERT).is_some() => {
            change.wanted.as_number().is_some_and(|pause| change.live.as_number() == Some(pause + 1))
        }
        _ => false,
    }
}

/// The usual fix for the title of the process acknowledges its notices.
fn explain_title(change: &mut Change, running: &ServerConfig) {
    let title = running.text(PROC_TITLE_TEMPLATE).unwrap_or_default();
    let mut notes = Vec::new();
    for word in title.split(' ') {
        // See `keep_unreplicated_data` in crashes.sh.
        if let Some(dir) = word.strip_prefix("set-aside=") {
            change.severity = Severity::DataAtRisk;
            notes.push(format!(
                "writes may be lost: this server stopped as the primary, and a replica that may lack its last writes \
                 replaced it. Its data was moved to {}/{dir}: see `cachewright explain reboots#the-data-of-a-replaced-primary`",
                running.text(DIR).unwrap_or_default()
            ));
        } else if word == REFUSAL_NOTICE {
            notes.push(REFUSED_RENEWAL.to_owned());
        }
    }
    if !notes.is_empty() {
        change.note = Some(notes.join(". Also, "));
    }
}

fn is_accepted_copy(value: &ComparedValue) -> bool {
    matches!(value, ComparedValue::Setting { .. }) && value.to_string().contains(ACCEPTED_FILES)
}
