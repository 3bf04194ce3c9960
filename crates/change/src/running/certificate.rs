//! The certificate that a server uses: whether it is still valid, and whether it is the one in the file.

use cachewright_diagnostic::Spanned;
use cachewright_live::{EXPIRY_WARNING_DAYS, PeerCertificate, valid_until};
use cachewright_model::spec::TlsSpec;
use cachewright_servers::names::TLS_CERT_FILE;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use time::{Date, OffsetDateTime};

use crate::State;
use crate::types::{Action, Change, ChangeClass, ComparedValue, Subject};

/// Checks the date of a server's certificate, and compares it with the content of its file if that is known.
pub(super) fn compare(
    spec: &Spanned<TlsSpec>,
    served: &PeerCertificate,
    file: Option<&[u8]>,
    supports_config_set: bool,
    now: OffsetDateTime,
) -> Option<Change> {
    let Some(until) = valid_until(&served.der) else {
        let reason = "could not parse its certificate";
        return Some(Change::unreadable(Subject::Certificate, reason).with_span(Some(spec.span)));
    };
    let path = spec.value.cert_file.as_ref();
    let validity = |until: OffsetDateTime| ComparedValue::State(State::ValidUntil(until.date()));
    // Redis and Valkey reload certificates when the path is set, even to the same value. Sentinels have no CONFIG
    // command.
    let reload = |path: &str| {
        if supports_config_set {
            Action::command(["CONFIG", "SET", TLS_CERT_FILE, path])
        } else {
            Action::Restart
        }
    };
    let on_disk = file.and_then(first_certificate);
    if let (Some(path), Some(on_disk)) = (path, on_disk.filter(|on_disk| *on_disk != served.der)) {
        let wanted = valid_until(&on_disk).map_or(ComparedValue::Unknown, validity);
        let note = format!(
            "it uses another certificate than the one in {}: it has not reloaded the file",
            path.value
        );
        let difference = Change::new(Subject::Certificate, ChangeClass::Changed, wanted, validity(until));
        return Some(difference.action(reload(&path.value)).with_span(Some(path.span)).note(note));
    }
    let days = days_between(now.date(), until.date());
    if days >= EXPIRY_WARNING_DAYS {
        return None;
    }
    let (class, note) = match days {
        _ if until < now => (ChangeClass::Changed, "it has expired".to_owned()),
        0 => (ChangeClass::Expected, "it expires today".to_owned()),
        1 => (ChangeClass::Expected, "it expires tomorrow".to_owned()),
        days => (ChangeClass::Expected, format!("it expires in {days} days")),
    };
    let action = Action::Manual("renew it, and make the server reload it".to_owned());
    let difference = Change::new(Subject::Certificate, class, ComparedValue::Unknown, validity(until));
    Some(difference.action(action).with_span(path.map(|path| path.span)).note(note))
}

fn days_between(from: Date, to: Date) -> i64 {
    (to - from).whole_days()
}

/// The first certificate in a PEM file, which is the server's own.
fn first_certificate(pem: &[u8]) -> Option<Vec<u8>> {
    let certificate = CertificateDer::from_pem_slice(pem).ok()?;
    Some(certificate.as_ref().to_vec())
}
