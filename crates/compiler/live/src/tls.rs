//! How we connect with TLS, and which servers we accept.

use std::fmt;
use std::sync::Arc;

use cachewright_model::Secret;
use pkcs8::der::{Any, Decode};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{Resumption, verify_server_name};
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::sign::SingleCertAndKey;
use rustls::{
    AlertDescription, CertificateError, ClientConfig, DigitallySignedStruct, OtherError, SignatureScheme,
};
use time::OffsetDateTime;

use super::certificate::{
    Expiry, UNSUPPORTED_ALGORITHM, date_time, has_unsupported_rsa_size, normalize, read_certificates,
};
use super::{Authorities, Certificate, CertificateProblem, Error, KeyError, Usage};

const HANDSHAKE_REFUSED: &str = "It may require a client certificate, or use what cachewright does not support: an Ed448 \
     or RSA-PSS key, a P-521 key with TLS 1.2, or only ciphers with CBC or without ECDHE";

/// Certificates and keys are PEM. `Debug` omits them.
#[derive(Clone, Default)]
pub struct TlsSettings {
    /// Trusted CA certificates; `None` uses the system's.
    pub ca_certs: Option<Vec<u8>>,
    /// The client certificate, followed by any intermediates.
    pub certificate: Option<Vec<u8>>,
    pub key: Option<Vec<u8>>,
    pub key_password: Option<Secret>,
    /// The name for SNI and verification; `None` uses the host's address.
    pub server_name: Option<String>,
    /// Skips host name verification, but still requires a trusted CA.
    pub skip_name_check: bool,
    /// Skips certificate verification.
    pub insecure: bool,
}

impl fmt::Debug for TlsSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TlsSettings")
            .field("name", &self.server_name)
            .field("insecure", &self.insecure)
            .finish_non_exhaustive()
    }
}

/// Why [`TlsSettings`] cannot be used. Owned strings are messages from rustls, whose errors are not `Eq`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TlsConfigError {
    #[error(
        "`--no-verify-name` needs your own certificate authority, `--cacert FILE`: those of the system \
         sign certificates for anyone"
    )]
    NameCheckRequired,
    #[error("this machine has no certificate authorities: name one with --cacert")]
    NoAuthorities,
    #[error("{description}: the file has no certificate in PEM format")]
    NoCertificate { description: &'static str },
    #[error("{description}: could not read the file: {message}")]
    InvalidPem { description: &'static str, message: &'static str },
    #[error("the client's key cannot be used: {0}")]
    InvalidKey(#[from] KeyError),
    #[error("{0}")]
    ProtocolVersions(String),
}

/// A TLS configuration that can be shared between connections.
#[derive(Debug, Clone)]
pub struct TlsClient {
    pub(super) config: Arc<ClientConfig>,
    verifier: Verifier,
    /// The client certificate that we present.
    certificate: Option<Certificate>,
    /// The name that the user or the spec has chosen for all servers.
    name: Option<String>,
    /// The name of one server, where that differs from the address that we connect to.
    default_name: Option<String>,
}

pub fn crypto_provider() -> Arc<CryptoProvider> {
    Arc::new(aws_lc_rs::default_provider())
}

impl TlsClient {
    pub fn new(settings: &TlsSettings) -> Result<Self, TlsConfigError> {
        let provider = crypto_provider();
        if settings.skip_name_check && settings.ca_certs.is_none() {
            return Err(TlsConfigError::NameCheckRequired);
        }
        let authorities =
            if settings.insecure { None } else { Some(Arc::new(authorities(settings.ca_certs.as_deref())?)) };
        let verifier = Verifier {
            provider: Arc::clone(&provider),
            authorities,
            skip_name_check: settings.skip_name_check,
            exceptions: TrustExceptions::default(),
        };
        let builder = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|error| TlsConfigError::ProtocolVersions(error.to_string()))?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier.clone()));
        let mut config = match (&settings.certificate, &settings.key) {
            (Some(certificate), Some(key)) => {
                let description = "the client's certificate";
                certificates(certificate, description)?;
                let mut chain = Certificate::from_pem(certificate)
                    .ok_or(TlsConfigError::NoCertificate { description })?;
                if let Some(ca_file) = &settings.ca_certs {
                    chain = chain.completed_from(&Authorities::from_pem(ca_file));
                }
                let pair = chain.with_key(key, settings.key_password.as_ref())?;
                builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(pair)))
            }
            _ => builder.with_no_client_auth(),
        };
        // A resumed session would report the certificate from before a reload.
        config.resumption = Resumption::disabled();
        Ok(TlsClient {
            config: Arc::new(config),
            verifier,
            certificate: settings.certificate.as_deref().and_then(Certificate::from_pem),
            name: settings.server_name.clone(),
            default_name: None,
        })
    }

    /// The certificate that we show to servers.
    pub fn certificate(&self) -> Option<&Certificate> {
        self.certificate.as_ref()
    }

    /// The certificate that a server has shown in a handshake.
    pub(super) fn served(&self, chain: &[CertificateDer<'static>]) -> Option<Certificate> {
        let certificate = Certificate::from_chain(chain)?;
        Some(match &self.verifier.authorities {
            Some(authorities) => certificate.with_overdue_issuer(authorities, OffsetDateTime::now_utc()),
            None => certificate,
        })
    }

    /// The same client, with these exceptions in place of the ones that it had.
    #[must_use]
    pub fn with_exceptions(&self, exceptions: TrustExceptions) -> Self {
        let verifier = Verifier { exceptions, ..self.verifier.clone() };
        let mut config = ClientConfig::clone(&self.config);
        config.dangerous().set_certificate_verifier(Arc::new(verifier.clone()));
        TlsClient { config: Arc::new(config), verifier, ..self.clone() }
    }

    /// Whether we would connect to `host` if it had this certificate.
    pub fn verify(&self, certificate: &Certificate, host: &str, now: OffsetDateTime) -> Result<(), Error> {
        self.verifier.verify(certificate, &self.server_name(host)?, now).map_err(|cause| error(&cause))
    }

    /// Verifies certificates against `host`, unless one name is set for all servers.
    #[must_use]
    pub fn with_default_name(self, host: &str) -> Self {
        TlsClient { default_name: Some(host.to_owned()), ..self }
    }

    /// Whether `--sni` or the spec sets one name for all servers.
    pub fn has_fixed_name(&self) -> bool {
        self.name.is_some()
    }

    /// False with `--no-verify-name` or `--insecure`.
    pub fn verifies_names(&self) -> bool {
        self.verifier.authorities.is_some() && !self.verifier.skip_name_check
    }

    /// The name for SNI and verification.
    pub(super) fn server_name(&self, host: &str) -> Result<ServerName<'static>, Error> {
        let name = self.name.as_deref().or(self.default_name.as_deref()).unwrap_or(host);
        ServerName::try_from(name.to_owned())
            .map_err(|_| Error::Tls(format!("`{name}` is not a valid name for TLS")))
    }
}

fn authorities(ca_file: Option<&[u8]>) -> Result<Authorities, TlsConfigError> {
    let description = "the certificate authorities";
    let (entries, if_empty) = match ca_file {
        Some(pem) => (certificates(pem, description)?, TlsConfigError::NoCertificate { description }),
        None => (rustls_native_certs::load_native_certs().certs, TlsConfigError::NoAuthorities),
    };
    let authorities = Authorities::new(entries);
    if authorities.is_empty() { Err(if_empty) } else { Ok(authorities) }
}

fn certificates(
    pem: &[u8],
    description: &'static str,
) -> Result<Vec<CertificateDer<'static>>, TlsConfigError> {
    read_certificates(pem).map_err(|message| TlsConfigError::InvalidPem { description, message })
}

/// Translates an error of rustls into ours.
pub(super) fn error(error: &rustls::Error) -> Error {
    use rustls::Error::InvalidCertificate;
    match error {
        InvalidCertificate(CertificateError::NotValidForNameContext { expected, presented }) => {
            let names = presented.iter().map(|name| strip_name_type(name).to_owned()).collect();
            Error::NameMismatch { expected: expected.to_str().into_owned(), names }
        }
        InvalidCertificate(CertificateError::Other(other)) if let Some(problem) = other.0.downcast_ref() => {
            match problem {
                CertificateProblem::UnknownAuthority(_) => Error::UntrustedAuthority,
                CertificateProblem::Expired(date) => Error::CertificateExpired(*date),
                other => Error::InvalidCertificate(other.clone()),
            }
        }
        rustls::Error::AlertReceived(AlertDescription::CertificateRequired) => {
            Error::ClientCertificateRequired
        }
        rustls::Error::AlertReceived(alert) if let Some(reason) = describe_refusal(*alert) => {
            Error::ClientCertificateRefused(reason)
        }
        // With TLS 1.2, OpenSSL sends the second alert for a client's key on a curve that rustls does not offer.
        rustls::Error::AlertReceived(
            alert @ (AlertDescription::HandshakeFailure | AlertDescription::IllegalParameter),
        ) => Error::Tls(format!("the server refused the handshake ({alert:?}). {HANDSHAKE_REFUSED}")),
        other => Error::Tls(other.to_string()),
    }
}

/// Carries a problem through rustls, to the function `error`.
impl From<CertificateProblem> for rustls::Error {
    fn from(problem: CertificateProblem) -> Self {
        CertificateError::Other(OtherError(Arc::new(problem))).into()
    }
}

/// Why the server has refused our certificate. `None` for other alerts. `ssl_x509err2alert` in OpenSSL chooses the alert.
fn describe_refusal(alert: AlertDescription) -> Option<&'static str> {
    match alert {
        AlertDescription::UnknownCA => Some("it does not trust the authority"),
        AlertDescription::CertificateExpired => Some("the certificate has expired"),
        AlertDescription::UnsupportedCertificate => Some("the certificate is not valid for a client"),
        AlertDescription::BadCertificate => Some("the certificate is not valid yet, or damaged"),
        _ => None,
    }
}

/// rustls formats names as `DnsName("cache.example.org")` and `IpAddress(10.0.1.11)`.
fn strip_name_type(name: &str) -> &str {
    let inner = name.split_once('(').and_then(|(_, rest)| rest.strip_suffix(')'));
    inner.unwrap_or(name).trim_matches('"')
}

/// Invalid server certificates that `apply` accepts anyway, so that it can replace them. The caller needs another proof of
/// the server's identity.
#[derive(Debug, Clone, Default)]
pub struct TrustExceptions {
    /// Accepts exactly this certificate, whatever is wrong with it. The handshake shows that the server has its key.
    pub known: Option<Certificate>,
    /// Accepts any expired certificate, if its chain and its name were valid on its last day.
    pub expired: bool,
}

/// Verifies servers, with support for `--insecure` and `--no-verify-name`.
#[derive(Debug, Clone)]
struct Verifier {
    provider: Arc<CryptoProvider>,
    /// `None` with `--insecure`. Handshake signatures are verified even then.
    authorities: Option<Arc<Authorities>>,
    skip_name_check: bool,
    exceptions: TrustExceptions,
}

impl Verifier {
    fn verify(
        &self,
        certificate: &Certificate,
        name: &ServerName<'_>,
        now: OffsetDateTime,
    ) -> Result<(), rustls::Error> {
        // No handshake works without these two, even with `--insecure`. `plan` must know that before a server loads the file.
        let leaf = normalize(certificate.leaf());
        let parsed = ParsedCertificate::try_from(&leaf).map_err(|_| {
            CertificateProblem::Unsupported("its encoding, or one of its critical extensions".to_owned())
        })?;
        if has_unsupported_rsa_size(&leaf) || !self.supports_key_type(&parsed) {
            return Err(CertificateProblem::Unsupported(UNSUPPORTED_ALGORITHM.to_owned()).into());
        }

        let Some(authorities) = &self.authorities else { return Ok(()) };
        if self.exceptions.known.as_ref().is_some_and(|known| known.is_same(certificate)) {
            return Ok(());
        }
        let expiry = if self.exceptions.expired { Expiry::Allow } else { Expiry::Refuse };
        authorities.verify_chain(certificate, Usage::Server, now, expiry)?;
        if self.skip_name_check { Ok(()) } else { verify_server_name(&parsed, name) }
    }

    fn supports_key_type(&self, certificate: &ParsedCertificate<'_>) -> bool {
        let Ok(fields) = Vec::<Any>::from_der(&certificate.subject_public_key_info()) else { return false };
        let Some(key_type) = fields.first() else { return false };
        let algorithms = self.provider.signature_verification_algorithms.all;
        algorithms.iter().any(|algorithm| *algorithm.public_key_alg_id() == *key_type.value())
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let chain: Vec<_> =
            [certificate].into_iter().chain(intermediates).map(|der| der.clone().into_owned()).collect();
        let certificate = Certificate::from_chain(&chain).ok_or(rustls::Error::NoCertificatesPresented)?;
        self.verify(&certificate, name, date_time(now))?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        rustls::crypto::verify_tls12_signature(message, &normalize(certificate), signed, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        rustls::crypto::verify_tls13_signature(message, &normalize(certificate), signed, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A key loses its line breaks on the way through a variable, and is then one malformed line.
    #[test]
    fn an_error_does_not_quote_a_malformed_line() {
        for pem in ["-----BEGIN PRIVATE KEY----- hunter2 x\n", "-----BEGIN hunter2-----\nAAAA\n"] {
            let message = certificates(pem.as_bytes(), "the file").unwrap_err().to_string();
            assert!(!message.contains("hunter") && !message.contains("104, 117"), "{message}");
        }
    }
}
