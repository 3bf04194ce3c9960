//! The certificates of running servers: whether they are still valid, whether they are the ones in the files, and whether
//! those files would work on every link.
//!
//! A server keeps using the files that it has *loaded* until it reads those *on disk* again. In a handshake, the
//! *owner* shows its certificate, and the *peer* verifies it with its CA file.

use std::fmt;

use cachewright_diagnostic::Span;
use cachewright_live::{Authorities, Certificate, CertificateProblem, Usage};
use cachewright_model::{AnyNode, Model, NodeKind};
use cachewright_servers::names::{
    ENABLE_SASL, PROTOCOL, SSL_CHAIN_CERT, TLS_CERT_FILE, TLS_CLIENT_CERT_FILE,
};
use time::OffsetDateTime;

use crate::State;
use crate::types::{Action, Change, ChangeClass, ComparedValue, Subject};

/// What the certificate files of a server contain.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TlsFiles {
    pub certificate: Option<Certificate>,
    /// `None` if the server also uses `certificate` when it connects as a client.
    pub client_certificate: Option<Certificate>,
    pub authorities: Authorities,
}

impl TlsFiles {
    /// The certificate that the server shows at this end of a connection, with its intermediates.
    pub fn shown_as(&self, usage: Usage) -> Option<Certificate> {
        let own = match usage {
            Usage::Client => self.client_certificate.as_ref().or(self.certificate.as_ref()),
            Usage::Server => self.certificate.as_ref(),
        };
        Some(own?.completed_from(&self.authorities))
    }
}

/// What `apply` has read on the host of a server.
#[derive(Debug, Clone, Copy)]
pub struct HostCertificates<'a> {
    pub on_disk: &'a TlsFiles,
    /// What the files contained when the running server last read them. No command shows that. `None` if it is unknown.
    pub loaded: Option<&'a TlsFiles>,
}

/// Why certificate files must not be loaded. Nodes have their full names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CertificateFault {
    /// With the files as they are, `peer` refuses the certificate of `owner`.
    Refused { owner: String, peer: String, problem: CertificateProblem },
    /// `peer` refuses the new certificate of `owner` until it has loaded its own new CA file.
    CertificateTooEarly { owner: String, peer: String },
    /// The new CA file of `peer` lacks the authority of the certificate that `owner` still uses.
    AuthorityRemovedTooEarly { owner: String, peer: String },
    /// `owner` logs in with its certificate, whose common name is not that of its user.
    WrongUser { owner: String, user: String },
    /// Holds the path of the key.
    WrongKey(String),
    /// Holds the path of a key whose password is missing or wrong.
    LockedKey(String),
    /// Holds the path of the file.
    NoCertificate(String),
    /// Holds the path of the file.
    NoKey(String),
    /// With the new certificate, we could not connect.
    Untrusted(cachewright_live::Error),
}

impl fmt::Display for CertificateFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const ORDER: &str = "Changing the certificate authority takes three runs of `apply`: see `cachewright explain \
                             tls#change-the-authority`";
        match self {
            CertificateFault::Refused { owner, peer, problem } => {
                write!(f, "{peer} would refuse the certificate of {owner}, which {problem}. ")?;
                match problem {
                    CertificateProblem::UnknownAuthority(_) => {
                        write!(f, "Fix the certificate or the CA file. {ORDER}")
                    }
                    CertificateProblem::NotForClients(_) => f.write_str(
                        "Issue a certificate for both server and client use, or set `tls-client-cert-file` and \
                         `tls-client-key-file`",
                    ),
                    _ => f.write_str("Put a valid certificate into the file"),
                }
            }
            CertificateFault::CertificateTooEarly { owner, peer } => write!(
                f,
                "{peer} has not loaded the authority of the new certificate of {owner} yet. Put the previous certificates \
                 back, and apply the new CA file first. {ORDER}"
            ),
            CertificateFault::AuthorityRemovedTooEarly { owner, peer } => write!(
                f,
                "the CA file of {peer} lacks the authority of the certificate that {owner} still uses. Put that authority \
                 back until all servers have new certificates. {ORDER}"
            ),
            CertificateFault::WrongUser { owner, user } => write!(
                f,
                "{owner} logs in with its certificate, so that needs the common name `{user}`. Issue such a certificate, or \
                 give `replication` a password"
            ),
            CertificateFault::WrongKey(path) => {
                write!(
                    f,
                    "{path} is not the private key of the server's certificate: replace the key and the certificate \
                     together"
                )
            }
            CertificateFault::LockedKey(path) => write!(
                f,
                "{path} is encrypted, and its password is missing or wrong: check `tls.key-file-password`, or \
                 `tls-client-key-file-pass` for a client key"
            ),
            CertificateFault::NoCertificate(path) => write!(f, "{path} has no certificate in PEM format"),
            CertificateFault::NoKey(path) => write!(f, "{path} has no private key in PEM format"),
            CertificateFault::Untrusted(error) => {
                write!(
                    f,
                    "with the new certificate file of this server, `apply` and `drift` could not connect: {error}"
                )
            }
        }
    }
}

/// One side of a connection.
#[derive(Clone, Copy)]
pub struct LinkSide<'a> {
    pub name: &'a str,
    pub files: HostCertificates<'a>,
}

/// Checks that `peer` accepts the certificate of `owner` once both have loaded their files, and also in between, when only
/// one of them has.
pub fn check_handshake(
    owner: LinkSide<'_>,
    peer: LinkSide<'_>,
    usage: Usage,
    now: OffsetDateTime,
) -> Result<(), CertificateFault> {
    let owner_files = owner.files;
    let peer_files = peer.files;
    let owner = owner.name.to_owned();
    let peer = peer.name.to_owned();
    if let Err(problem) = verify(owner_files.on_disk, peer_files.on_disk, usage, now) {
        return Err(CertificateFault::Refused { owner, peer, problem });
    }

    let Some(owner_loaded) = owner_files.loaded else { return Ok(()) };
    let Some(peer_loaded) = peer_files.loaded else { return Ok(()) };
    // If the link is broken already, as after an expiry, then no order keeps it up.
    if verify(owner_loaded, peer_loaded, usage, now).is_err() {
        return Ok(());
    }
    if verify(owner_loaded, peer_files.on_disk, usage, now).is_err() {
        return Err(CertificateFault::AuthorityRemovedTooEarly { owner, peer });
    }
    if verify(owner_files.on_disk, peer_loaded, usage, now).is_err() {
        return Err(CertificateFault::CertificateTooEarly { owner, peer });
    }
    Ok(())
}

/// Verifies the certificate in `owner` with the authorities in `peer`.
fn verify(
    owner: &TlsFiles,
    peer: &TlsFiles,
    usage: Usage,
    now: OffsetDateTime,
) -> Result<(), CertificateProblem> {
    match owner.shown_as(usage) {
        Some(certificate) if !peer.authorities.is_empty() => {
            peer.authorities.verify(&certificate, usage, now)
        }
        // A file that cannot be read is reported by the check of the host.
        _ => Ok(()),
    }
}

/// The path of a node's certificate, and where the spec has it.
fn certificate_path<'m>(node: &AnyNode<'m>) -> Option<(&'m str, Option<Span>)> {
    let Some(config) = node.directives() else {
        let option = node.setting(SSL_CHAIN_CERT)?;
        return Some((option.first_word()?, option.origin.span()));
    };
    Some((config.text(TLS_CERT_FILE)?, config.span(TLS_CERT_FILE)))
}

/// The most serious problem with the certificate that a node serves. `files` is `None` without access to its host.
///
/// In this order: it cannot be parsed, newer files are not loaded yet, a peer refuses it as a client certificate,
/// or it is overdue.
pub(super) fn compare(
    model: &Model,
    node: &AnyNode<'_>,
    served: &Certificate,
    files: Option<HostCertificates<'_>>,
    now: OffsetDateTime,
) -> Option<Change> {
    // A managed service has a certificate, but no path for it.
    let declared = certificate_path(node);
    let span = declared.map_or(node.tls().map(|tls| tls.span), |(_, span)| span);
    let Some(until) = served.valid_until() else {
        return Some(
            Change::unreadable(Subject::Certificate, "could not parse the server's certificate")
                .with_span(span),
        );
    };
    let change =
        Change::new(Subject::Certificate, ChangeClass::Changed, ComparedValue::Unknown, validity(until))
            .with_span(span);
    if let Some(files) = files
        && let Some((path, _)) = declared
        && let Some(note) = describe_unloaded(served, files)
    {
        let on_disk = files.on_disk.certificate.as_ref().and_then(Certificate::valid_until);
        let wanted = on_disk.map_or(ComparedValue::Unknown, validity);
        return Some(Change { wanted, ..change }.action(reload(node, path, served, files)).note(note));
    }

    let reload = if node.platform().has_units() {
        "run `apply`"
    } else if node.platform().has_containers() && !node.deployment.is_memcached() {
        "read the container's log, which says if it does not load them"
    } else {
        "restart the servers, one at a time"
    };
    if let Err(problem) = served.check_usage(Usage::Client)
        && let Some(peer) = peer_that_checks_client(model, node)
    {
        let advice = "issue a certificate for both server and client use, or set `tls-client-cert-file` and \
                      `tls-client-key-file`";
        let note = format!("{peer} refuses the certificate, which {problem}");
        return Some(change.action(Action::Manual(advice.to_owned())).note(note));
    }
    Some(overdue(served, reload, now)?.with_span(span))
}

/// The drift of a certificate or of its authority, if that has expired or should have been renewed. `reload` says how
/// the server loads a new certificate.
pub fn overdue(served: &Certificate, reload: &str, now: OffsetDateTime) -> Option<Change> {
    let own_end = served.valid_until()?;
    let (what, until, advice) = match served.overdue_issuer() {
        Some(issuer) if issuer.valid_until < own_end || !served.is_overdue(now) => (
            format!("its authority `{}`", issuer.subject),
            issuer.valid_until,
            "replace the authority: see `cachewright explain tls#change-the-authority`".to_owned(),
        ),
        _ if served.is_overdue(now) => {
            ("the certificate".to_owned(), own_end, format!("renew the certificate files, and then {reload}"))
        }
        _ => return None,
    };
    let note = match (until.date() - now.date()).whole_days() {
        _ if until < now => format!("{what} has expired"),
        0 => format!("{what} expires today"),
        1 => format!("{what} expires tomorrow"),
        days => format!("{what} expires in {days} days"),
    };
    let renew = Action::Manual(advice);
    let change =
        Change::new(Subject::Certificate, ChangeClass::Changed, ComparedValue::Unknown, validity(until));
    Some(change.action(renew).note(note))
}

fn validity(until: OffsetDateTime) -> ComparedValue {
    ComparedValue::State(State::ValidUntil(until.date()))
}

/// A peer to which the node shows its served certificate as a client, and that verifies it.
fn peer_that_checks_client(model: &Model, node: &AnyNode<'_>) -> Option<String> {
    if node.setting(TLS_CLIENT_CERT_FILE).is_some() {
        return None;
    }
    let link = model.fleet().links().into_iter().find(|link| {
        std::ptr::eq(link.client.node, node.node) && link.uses_tls() && link.checks_client_certificate()
    })?;
    Some(link.server.to_string())
}

/// What the server has not loaded yet, such as `the new certificate`. `None` if it has loaded all of its files.
fn describe_unloaded(served: &Certificate, files: HostCertificates<'_>) -> Option<String> {
    let HostCertificates { on_disk, loaded } = files;
    let is_served = on_disk.certificate.as_ref()?.is_same(served);
    // Without a record of what was loaded, the other files may have changed too.
    let Some(loaded) = loaded else {
        return Some(
            if is_served { "the certificate files again" } else { "the new certificate" }.to_owned(),
        );
    };
    let mut parts = Vec::new();
    if !is_served || loaded.certificate != on_disk.certificate {
        parts.push("the new certificate".to_owned());
    }
    if loaded.client_certificate != on_disk.client_certificate {
        parts.push("the new client certificate".to_owned());
    }
    let mut trust = Vec::new();
    let old = &loaded.authorities;
    let new = &on_disk.authorities;
    for (verb, names) in [("adds", new.missing_from(old)), ("removes", old.missing_from(new))] {
        if !names.is_empty() {
            trust.push(format!("{verb} `{}`", Vec::from_iter(names).join("`, `")));
        }
    }
    if !trust.is_empty() {
        parts.push(format!("the new CA file (which {})", trust.join(", and ")));
    }
    (!parts.is_empty()).then(|| parts.join(" and "))
}

/// The action that makes a node read its certificate files again.
fn reload(
    node: &AnyNode<'_>,
    path: &str,
    served: &Certificate,
    HostCertificates { on_disk, loaded }: HostCertificates<'_>,
) -> Action {
    let loses_authority =
        loaded.is_some_and(|old| !old.authorities.missing_from(&on_disk.authorities).is_empty());
    let has_other_key_type = on_disk.certificate.as_ref().is_some_and(|new| !new.has_same_key_type(served));
    // The binary protocol, which SASL implies, has no `refresh_certs`.
    let is_binary = node.setting(ENABLE_SASL).is_some() || node.option_word(PROTOCOL) == Some("binary");
    match node.kind() {
        // It reads all files when one path is set, even to the same value.
        NodeKind::Server => Action::command(["CONFIG", "SET", TLS_CERT_FILE, path]),
        // A reload only adds authorities, and keeps a certificate for each type of key (`load_server_certificates` in tls.c).
        NodeKind::Memcached if !loses_authority && !has_other_key_type && !is_binary => {
            Action::command(["refresh_certs"])
        }
        // A sentinel has no `CONFIG` command.
        NodeKind::Memcached | NodeKind::Sentinel => Action::Restart,
    }
}
