//! Certificates, and whether they are accepted: by us when we connect, and by the peers of a server.
//!
//! Servers verify with OpenSSL, so one verification follows it for both. webpki does the work: [`leaf`] adds two forms that
//! only OpenSSL accepts, and [`openssl`] the checks that only OpenSSL makes. Connections are in `tls.rs`.

mod authorities;
mod leaf;
mod openssl;
mod pem;

use std::ops::RangeInclusive;

use cachewright_model::Secret;
use rustls::InconsistentKeys;
use rustls::client::verify_server_name;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::server::ParsedCertificate;
use rustls::sign::CertifiedKey;
use time::{Date, Duration, OffsetDateTime};
use x509_parser::prelude::{FromDer, X509Certificate};
use x509_parser::public_key::PublicKey;

pub use self::authorities::Authorities;
pub(crate) use self::authorities::{Expiry, date_time};
pub(crate) use self::leaf::normalize;
use self::openssl::refusal;
pub use self::pem::KeyError;
pub(crate) use self::pem::read_certificates;
use self::pem::{read_key, write_certificates};
use crate::crypto_provider;

/// How long before its end a certificate is reported, so that it can be renewed in time.
const EXPIRY_NOTICE: Duration = Duration::days(14);
/// A short-lived certificate is only reported in the last of this many parts of its life. cert-manager and ACME clients
/// renew it when a third is left, so a quarter means that a renewal has failed.
const LIFETIME_PARTS: i32 = 4;
/// The sizes of RSA keys whose signatures AWS-LC verifies.
const RSA_BITS: RangeInclusive<usize> = 2048..=8192;
pub(crate) const UNSUPPORTED_ALGORITHM: &str = "a key or signature in its chain. Use RSA with 2048 to 8192 bits, ECDSA \
     with P-256 or P-384, or Ed25519, and sign with SHA-256, SHA-384 or SHA-512, without RSA-PSS";

/// Which side of a connection presents a certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Usage {
    Server,
    Client,
}

/// Why a certificate is refused. Each text continues "the certificate …".
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CertificateProblem {
    #[error("expired on {0}")]
    Expired(Date),
    #[error("is only valid from {0}")]
    NotYetValid(Date),
    #[error("is not valid for a client: {0}")]
    NotForClients(&'static str),
    #[error("is not valid for a server: {0}")]
    NotForServers(&'static str),
    /// Holds the name of the issuer.
    #[error("is from `{0}`, and no valid chain leads from that authority to a root in the CA file")]
    UnknownAuthority(String),
    #[error("has an invalid chain: {0}")]
    InvalidChain(String),
    /// OpenSSL may accept such a certificate.
    #[error("cannot be verified, because cachewright does not support {0}")]
    Unsupported(String),
}

/// A certificate, followed by the intermediates that come with it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Certificate {
    leaf: CertificateDer<'static>,
    intermediates: Vec<CertificateDer<'static>>,
    /// Only known for a certificate that a server has shown, and that we have verified.
    overdue_issuer: Option<Issuer>,
}

/// An authority that a certificate cannot be verified without.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Issuer {
    pub subject: String,
    pub valid_until: OffsetDateTime,
}

fn is_overdue(certificate: &X509Certificate<'_>, now: OffsetDateTime) -> bool {
    let start = certificate.validity().not_before.to_datetime();
    let end = certificate.validity().not_after.to_datetime();
    end - now < EXPIRY_NOTICE.min((end - start) / LIFETIME_PARTS)
}

impl Certificate {
    /// `None` if the text has no certificate.
    pub fn from_pem(pem: &[u8]) -> Option<Self> {
        let mut certificate = Certificate::from_chain(&read_certificates(pem).ok()?)?;
        // Trust settings may follow the certificate, and are never sent.
        if let Some(plain) = parse(&certificate.leaf).map(|leaf| leaf.as_raw().to_vec()) {
            certificate.leaf = plain.into();
        }
        Some(certificate)
    }

    pub(crate) fn from_chain(chain: &[CertificateDer<'static>]) -> Option<Self> {
        let (leaf, intermediates) = chain.split_first()?;
        Some(Certificate { leaf: leaf.clone(), intermediates: intermediates.to_vec(), overdue_issuer: None })
    }

    pub fn to_pem(&self) -> String {
        write_certificates([&self.leaf].into_iter().chain(&self.intermediates))
    }

    pub(crate) fn leaf(&self) -> &CertificateDer<'static> {
        &self.leaf
    }

    /// Whether both have the same leaf. Ignores the intermediates, because a server adds those of its CA file to what it sends.
    pub fn is_same(&self, other: &Certificate) -> bool {
        self.leaf == other.leaf
    }

    /// The name of the authority that has signed it. `None` if it cannot be parsed.
    pub fn issuer(&self) -> Option<String> {
        Some(parse(&self.leaf)?.issuer().to_string())
    }

    /// The first common name of its subject, which is the user that a server logs it in as.
    pub fn common_name(&self) -> Option<String> {
        Some(parse(&self.leaf)?.subject().iter_common_name().next()?.as_str().ok()?.to_owned())
    }

    /// When the certificate expires. `None` if it cannot be parsed.
    pub fn valid_until(&self) -> Option<OffsetDateTime> {
        Some(parse(&self.leaf)?.validity().not_after.to_datetime())
    }

    /// Whether it has expired, or is so near its end that it should have been renewed.
    pub fn is_overdue(&self, now: OffsetDateTime) -> bool {
        parse(&self.leaf).is_some_and(|leaf| is_overdue(&leaf, now))
    }

    /// The authority in its chain that should have been renewed. Connections fail when that one expires.
    pub fn overdue_issuer(&self) -> Option<&Issuer> {
        self.overdue_issuer.as_ref()
    }

    /// Looks for the [`Self::overdue_issuer`] among the intermediates and the authorities that have verified it.
    pub(crate) fn with_overdue_issuer(self, authorities: &Authorities, now: OffsetDateTime) -> Self {
        Certificate { overdue_issuer: authorities.overdue_issuer(&self, now), ..self }
    }

    /// Whether it is for this host name or IP address.
    pub fn has_name(&self, host: &str) -> bool {
        let leaf = normalize(&self.leaf);
        match (ParsedCertificate::try_from(&leaf), ServerName::try_from(host)) {
            (Ok(parsed), Ok(name)) => verify_server_name(&parsed, &name).is_ok(),
            _ => false,
        }
    }

    /// Checks what does not depend on the peer: the dates, and the extended key usage.
    pub fn check(&self, usage: Usage, now: OffsetDateTime) -> Result<(), CertificateProblem> {
        let Some(leaf) = parse(&self.leaf) else { return Ok(()) };
        check_dates(&leaf, now)?;
        self.check_usage(usage)
    }

    /// Checks that the extensions allow this use.
    ///
    /// Follows `check_purpose_ssl_client` and `check_purpose_ssl_server` of OpenSSL. An extension that is missing allows any use.
    pub fn check_usage(&self, usage: Usage) -> Result<(), CertificateProblem> {
        let Some(leaf) = parse(&self.leaf) else { return Ok(()) };
        let mut refusals =
            leaf.extensions().iter().filter_map(|extension| refusal(extension.parsed_extension(), usage));
        match (refusals.next(), usage) {
            (None, _) => Ok(()),
            (Some(reason), Usage::Client) => Err(CertificateProblem::NotForClients(reason)),
            (Some(reason), Usage::Server) => Err(CertificateProblem::NotForServers(reason)),
        }
    }

    /// Whether both have a key of the same algorithm, such as RSA.
    pub fn has_same_key_type(&self, other: &Certificate) -> bool {
        let algorithm = |der| parse(der).map(|parsed| parsed.public_key().algorithm.algorithm.to_id_string());
        algorithm(&self.leaf) == algorithm(&other.leaf)
    }

    /// Pairs the certificate with the private key in a PEM file.
    pub fn with_key(&self, pem: &[u8], password: Option<&Secret>) -> Result<CertifiedKey, KeyError> {
        let key = crypto_provider().key_provider.load_private_key(read_key(pem, password)?);
        let mut pair =
            CertifiedKey::new(vec![normalize(&self.leaf)], key.map_err(|_| KeyError::UnsupportedType)?);
        // Any other error is about the form of the certificate, which is for the peer to judge.
        if pair.keys_match() == Err(InconsistentKeys::KeyMismatch.into()) {
            return Err(KeyError::Mismatch);
        }
        pair.cert = [&self.leaf].into_iter().chain(&self.intermediates).cloned().collect();
        Ok(pair)
    }

    /// The chain that a server sends for this certificate file. If the file has no intermediates, OpenSSL takes them from
    /// the server's CA file.
    #[must_use]
    pub fn completed_from(&self, ca_file: &Authorities) -> Certificate {
        let mut completed = self.clone();
        if completed.intermediates.is_empty() {
            completed.intermediates.extend(ca_file.intermediates().cloned());
        }
        completed
    }
}

fn check_dates(certificate: &X509Certificate<'_>, now: OffsetDateTime) -> Result<(), CertificateProblem> {
    let start = certificate.validity().not_before.to_datetime();
    let end = certificate.validity().not_after.to_datetime();
    if now > end {
        Err(CertificateProblem::Expired(end.date()))
    } else if now < start {
        Err(CertificateProblem::NotYetValid(start.date()))
    } else {
        Ok(())
    }
}

fn parse<'d>(der: &'d CertificateDer<'_>) -> Option<X509Certificate<'d>> {
    X509Certificate::from_der(der).ok().map(|(_, certificate)| certificate)
}

pub(crate) fn has_unsupported_rsa_size(der: &CertificateDer<'_>) -> bool {
    let Some(certificate) = parse(der) else { return false };
    matches!(certificate.public_key().parsed(), Ok(PublicKey::RSA(key)) if !RSA_BITS.contains(&key.key_size()))
}
