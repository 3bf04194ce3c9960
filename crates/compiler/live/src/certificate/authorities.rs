//! A CA file, and whether a certificate leads to one of its roots. webpki builds and verifies the chain.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::time::Duration;

use pkcs8::ObjectIdentifier;
use pkcs8::der::{Any, Decode, Encode, Tag, TagNumber, Tagged};
use rustls::pki_types::{CertificateDer, SignatureVerificationAlgorithm, UnixTime};
use time::OffsetDateTime;
use webpki::{EndEntityCert, KeyUsage, VerifiedPath, anchor_from_trusted_cert};
use x509_parser::prelude::X509Certificate;

use super::leaf::{OriginalSignature, normalize};
use super::openssl::{OTHER_CONSTRAINTS, check_chain, is_self_signed, may_issue, only_constrains_hosts};
use super::pem::{read_certificates, write_certificates};
use super::{
    Certificate, CertificateProblem, Issuer, UNSUPPORTED_ALGORITHM, Usage, check_dates,
    has_unsupported_rsa_size, is_overdue, parse,
};
use crate::crypto_provider;

const SERVER_AUTH: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.6.1.5.5.7.3.1");
const CLIENT_AUTH: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.3.6.1.5.5.7.3.2");
const ANY_USAGE: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.29.37.0");

/// The certificates in a CA file or directory. Their order has no meaning.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Authorities(Vec<Authority>);

/// One entry, parsed once, because a system has more than a hundred.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Authority {
    /// The certificate, followed by its trust settings if it has any.
    entry: CertificateDer<'static>,
    der: CertificateDer<'static>,
    subject: String,
    key: Vec<u8>,
    is_self_signed: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Trust {
    /// A chain may end here.
    Root,
    /// A chain must go on to a root.
    Intermediate,
    Rejected,
}

/// Whether a chain may have expired.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Expiry {
    Refuse,
    /// Verifies the chain as of its last valid moment, and ignores the dates of its root.
    Allow,
}

impl Authority {
    fn new(entry: &CertificateDer<'static>) -> Option<Self> {
        let parsed = parse(entry)?;
        Some(Authority {
            entry: entry.clone(),
            der: parsed.as_raw().to_vec().into(),
            subject: parsed.subject().to_string(),
            key: parsed.public_key().raw.to_vec(),
            is_self_signed: is_self_signed(&parsed),
        })
    }

    /// Follows `obj_trust` of OpenSSL, for the settings that `openssl x509 -addtrust` and `-addreject` write. `None` if
    /// they are malformed.
    fn trust(&self, usage: Usage) -> Option<Trust> {
        let mut trust = if self.is_self_signed { Trust::Root } else { Trust::Intermediate };
        let settings = self.entry.get(self.der.len()..)?;
        if settings.is_empty() {
            return Some(trust);
        }
        for field in Vec::<Any>::from_der(settings).ok()? {
            trust = match field.tag() {
                Tag::Sequence if lists_usage(&field, usage)? => Trust::Root,
                Tag::Sequence => Trust::Rejected,
                Tag::ContextSpecific { number: TagNumber(0), .. } if lists_usage(&field, usage)? => {
                    Trust::Rejected
                }
                _ => trust,
            };
        }
        Some(trust)
    }
}

fn lists_usage(field: &Any, usage: Usage) -> Option<bool> {
    let sequence = Any::new(Tag::Sequence, field.value()).ok()?.to_der().ok()?;
    let usages = Vec::<ObjectIdentifier>::from_der(&sequence).ok()?;
    let wanted = if usage == Usage::Server { SERVER_AUTH } else { CLIENT_AUTH };
    Some(usages.contains(&wanted) || usages.contains(&ANY_USAGE))
}

impl Authorities {
    /// Empty if the text is malformed, because OpenSSL then loads none of it.
    pub fn from_pem(pem: &[u8]) -> Self {
        Authorities::new(read_certificates(pem).unwrap_or_default())
    }

    /// Skips the entries that cannot be parsed.
    pub(crate) fn new(mut entries: Vec<CertificateDer<'static>>) -> Self {
        entries.sort_by(|a, b| a.as_ref().cmp(b.as_ref()));
        entries.dedup();
        Authorities(entries.iter().filter_map(Authority::new).collect())
    }

    /// The text that [`Self::from_pem`] reads back.
    pub fn to_pem(&self) -> String {
        write_certificates(self.0.iter().map(|authority| &authority.entry))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The subject names of the authorities that are in `self` but not in `other`.
    pub fn missing_from(&self, other: &Authorities) -> BTreeSet<String> {
        let missing = self.0.iter().filter(|authority| !other.0.contains(authority));
        missing.map(|authority| authority.subject.clone()).collect()
    }

    pub(super) fn intermediates(&self) -> impl Iterator<Item = &CertificateDer<'static>> {
        self.0.iter().filter(|authority| !authority.is_self_signed).map(|authority| &authority.der)
    }

    /// The first authority to expire that is overdue, and that no other one replaces in the chain of a server's certificate.
    /// During a change of the authority, a CA file has an old one that nothing depends on any more.
    pub(super) fn overdue_issuer(&self, certificate: &Certificate, now: OffsetDateTime) -> Option<Issuer> {
        let candidates = self.0.iter().map(|authority| &authority.der).chain(&certificate.intermediates);
        let mut overdue: Vec<_> = candidates.filter_map(|der| Some((der, parse(der)?))).collect();
        overdue.retain(|(der, parsed)| is_overdue(parsed, now) && **der != certificate.leaf);
        overdue.sort_by_key(|(_, parsed)| parsed.validity().not_after);

        let mut others = self.clone();
        let mut rest = certificate.clone();
        for (der, parsed) in overdue {
            others.0.retain(|authority| authority.der != *der);
            rest.intermediates.retain(|intermediate| intermediate != der);
            if others.verify(&rest, Usage::Server, now).is_err() {
                // Otherwise the chain is broken for another reason.
                self.verify(certificate, Usage::Server, now).ok()?;
                let valid_until = parsed.validity().not_after.to_datetime();
                return Some(Issuer { subject: parsed.subject().to_string(), valid_until });
            }
        }
        None
    }

    /// Fails if a server with these authorities is known to refuse a certificate. Servers do not check each other's names.
    pub fn verify(
        &self,
        certificate: &Certificate,
        usage: Usage,
        now: OffsetDateTime,
    ) -> Result<(), CertificateProblem> {
        match self.verify_chain(certificate, usage, now, Expiry::Refuse) {
            // OpenSSL supports more than we do.
            Err(CertificateProblem::Unsupported(_)) => Ok(()),
            verdict => verdict,
        }
    }

    /// Fails unless the certificate is known to be valid. Does not check its name.
    pub(crate) fn verify_chain(
        &self,
        certificate: &Certificate,
        usage: Usage,
        mut now: OffsetDateTime,
        expiry: Expiry,
    ) -> Result<(), CertificateProblem> {
        let unreadable = || CertificateProblem::Unsupported("its encoding".to_owned());
        let leaf = parse(&certificate.leaf).ok_or_else(unreadable)?;
        if expiry == Expiry::Allow {
            now = now.min(leaf.validity().not_after.to_datetime());
        }
        certificate.check(usage, now)?;

        let roots = self.with_trust(Trust::Root, usage);
        // A self-signed certificate has no chain: it must itself be in the CA file.
        if is_self_signed(&leaf) {
            if !roots.contains(&certificate.leaf) {
                return Err(CertificateProblem::UnknownAuthority(leaf.issuer().to_string()));
            }
            return check_chain(&leaf, &[], usage);
        }

        let intermediates = self.intermediates_for(certificate, usage);
        let (roots, anchors): (Vec<_>, Vec<_>) =
            roots.iter().filter_map(|root| Some((root, anchor_from_trusted_cert(root).ok()?))).unzip();
        let normalized = normalize(&certificate.leaf);
        let normalized_leaf = parse(&normalized).ok_or_else(unreadable)?;
        let mut algorithms = Vec::new();
        for algorithm in crypto_provider().signature_verification_algorithms.all {
            algorithms.push(OriginalSignature {
                algorithm: *algorithm,
                original: leaf.tbs_certificate.as_ref(),
                normalized: normalized_leaf.tbs_certificate.as_ref(),
            });
        }
        let algorithms: Vec<_> =
            algorithms.iter().map(|algorithm| algorithm as &dyn SignatureVerificationAlgorithm).collect();

        // webpki calls this for each chain that it has verified, and tries the next one after an error.
        let refusal = Cell::new(None);
        let check_path = |path: &VerifiedPath<'_>| {
            let index = anchors.iter().position(|anchor| std::ptr::eq(anchor, path.anchor()));
            let root = index.and_then(|index| parse(roots[index])).ok_or(webpki::Error::BadDer)?;
            let between: Vec<_> = path.intermediate_certificates().map(webpki::Cert::der).collect();
            let mut issuers: Vec<_> =
                between.iter().map(parse).collect::<Option<_>>().ok_or(webpki::Error::BadDer)?;
            let dates = if expiry == Expiry::Allow { Ok(()) } else { check_dates(&root, now) };
            issuers.push(root);
            let verdict = match dates {
                Ok(()) => check_chain(&leaf, &issuers, usage),
                Err(problem) => Err(CertificateProblem::InvalidChain(format!("its root {problem}"))),
            };
            verdict.map_err(|problem| {
                refusal.set(Some(problem));
                webpki::Error::UnknownIssuer
            })
        };
        let purpose = if usage == Usage::Server { KeyUsage::server_auth() } else { KeyUsage::client_auth() };
        let time =
            UnixTime::since_unix_epoch(Duration::from_secs(now.unix_timestamp().try_into().unwrap_or(0)));
        let verified = EndEntityCert::try_from(&normalized).and_then(|end| {
            end.verify_for_usage(
                &algorithms,
                &anchors,
                &intermediates,
                time,
                purpose,
                None,
                Some(&check_path),
            )
            .map(drop)
        });
        match verified {
            Ok(()) => Ok(()),
            Err(webpki::Error::CertExpired { not_after, .. })
                if expiry == Expiry::Allow && not_after < time =>
            {
                self.verify_chain(certificate, usage, date_time(not_after), expiry)
            }
            Err(error) => {
                let issuers = roots.iter().copied().chain(&intermediates);
                Err(refusal.take().unwrap_or_else(|| describe(&error, &leaf, issuers)))
            }
        }
    }

    fn with_trust(&self, trust: Trust, usage: Usage) -> Vec<CertificateDer<'static>> {
        let matching = self.0.iter().filter(|authority| authority.trust(usage) == Some(trust));
        matching.map(|authority| authority.der.clone()).collect()
    }

    /// The certificates that may be between a leaf and its root.
    fn intermediates_for(&self, certificate: &Certificate, usage: Usage) -> Vec<CertificateDer<'static>> {
        let mut intermediates = self.with_trust(Trust::Intermediate, usage);
        for sent in certificate.intermediates.iter().filter_map(Authority::new) {
            // OpenSSL prefers the copy in the CA file, even if that one has expired.
            let is_in_file = self.0.iter().any(|own| own.subject == sent.subject && own.key == sent.key);
            if !sent.is_self_signed && !is_in_file {
                intermediates.push(sent.der);
            }
        }
        intermediates.retain(|der| parse(der).is_some_and(|parsed| may_issue(&parsed)));
        intermediates
    }
}

/// Separates the errors for which OpenSSL refuses a chain too from the limits of webpki. The leaf's own dates and usage
/// have been checked before.
fn describe<'d>(
    error: &webpki::Error,
    leaf: &X509Certificate<'_>,
    mut issuers: impl Iterator<Item = &'d CertificateDer<'d>>,
) -> CertificateProblem {
    use CertificateProblem::{InvalidChain, UnknownAuthority, Unsupported};
    let algorithms = crypto_provider().signature_verification_algorithms.all;
    match error {
        // AWS-LC reports a key of the wrong size like a bad signature.
        webpki::Error::InvalidSignatureForPublicKey if issuers.any(has_unsupported_rsa_size) => {
            Unsupported(UNSUPPORTED_ALGORITHM.to_owned())
        }
        // A bad signature usually means that the CA was recreated with the same name.
        webpki::Error::UnknownIssuer | webpki::Error::InvalidSignatureForPublicKey => {
            UnknownAuthority(leaf.issuer().to_string())
        }
        // The same, with another type of key.
        webpki::Error::UnsupportedSignatureAlgorithmForPublicKeyContext(context)
            if algorithms
                .iter()
                .any(|known| *known.public_key_alg_id() == *context.public_key_algorithm_id) =>
        {
            UnknownAuthority(leaf.issuer().to_string())
        }
        webpki::Error::UnsupportedSignatureAlgorithmContext(_)
        | webpki::Error::UnsupportedSignatureAlgorithmForPublicKeyContext(_) => {
            Unsupported(UNSUPPORTED_ALGORITHM.to_owned())
        }
        webpki::Error::CertExpired { not_after, .. } => {
            InvalidChain(format!("an intermediate expired on {}", date_time(*not_after).date()))
        }
        webpki::Error::CertNotValidYet { .. } | webpki::Error::InvalidCertValidity => {
            InvalidChain("an intermediate is not valid now".to_owned())
        }
        webpki::Error::RequiredEkuNotFoundContext(_) => {
            InvalidChain("an intermediate is not valid for this use".to_owned())
        }
        webpki::Error::PathLenConstraintViolated => {
            InvalidChain("it is longer than an intermediate allows".to_owned())
        }
        // webpki also reports this for the kinds of constraint that it lacks.
        webpki::Error::NameConstraintViolation if issuers.all(only_constrains_hosts) => {
            InvalidChain("an authority may not issue certificates for its names".to_owned())
        }
        webpki::Error::NameConstraintViolation => Unsupported(OTHER_CONSTRAINTS.to_owned()),
        webpki::Error::UnsupportedCriticalExtension => {
            Unsupported("one of its critical extensions".to_owned())
        }
        other => Unsupported(format!("its form ({other})")),
    }
}

pub(crate) fn date_time(time: UnixTime) -> OffsetDateTime {
    OffsetDateTime::UNIX_EPOCH + Duration::from_secs(time.as_secs())
}
