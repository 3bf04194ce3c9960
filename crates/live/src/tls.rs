//! TLS client configuration and certificate verification.

use std::fmt;
use std::sync::Arc;

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, RootCertStore, SignatureScheme};
use time::OffsetDateTime;
use x509_parser::prelude::{FromDer, X509Certificate};

use super::Error;

/// Certificates and keys are PEM. `Debug` omits them.
#[derive(Clone, Default)]
pub struct TlsSettings {
    /// Trusted CA certificates; `None` uses the system's.
    pub ca_certs: Option<Vec<u8>>,
    /// The client certificate, followed by any intermediates.
    pub certificate: Option<Vec<u8>>,
    pub key: Option<Vec<u8>>,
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
    #[error("a certificate authority cannot be used: {0}")]
    InvalidAuthority(String),
    #[error("the certificate authorities cannot be used: {0}")]
    UnusableAuthorities(String),
    #[error("{description}: the file has no certificate in PEM format")]
    NoCertificate { description: &'static str },
    #[error("{description}: could not read the file: {message}")]
    InvalidPem { description: &'static str, message: &'static str },
    #[error("could not read the client's key: {0}")]
    InvalidKey(&'static str),
    #[error("certificate and key of the client do not match: {0}")]
    KeyMismatch(String),
    #[error("{0}")]
    ProtocolVersions(String),
}

/// A TLS configuration that can be shared between connections.
#[derive(Debug, Clone)]
pub struct TlsClient {
    pub(super) config: Arc<ClientConfig>,
    name: Option<String>,
}

#[expect(deprecated, reason = "the alternative, aws-lc, takes minutes to build")]
pub fn crypto_provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

impl TlsClient {
    pub fn new(settings: &TlsSettings) -> Result<Self, TlsConfigError> {
        let provider = crypto_provider();
        if settings.skip_name_check && settings.ca_certs.is_none() {
            return Err(TlsConfigError::NameCheckRequired);
        }
        let authorities = if settings.insecure {
            None
        } else {
            let roots = Arc::new(roots(settings.ca_certs.as_deref())?);
            let verifier = WebPkiServerVerifier::builder_with_provider(roots, Arc::clone(&provider)).build();
            Some(verifier.map_err(|error| TlsConfigError::UnusableAuthorities(error.to_string()))?)
        };
        let verifier = Verifier {
            provider: Arc::clone(&provider),
            webpki: authorities,
            skip_name_check: settings.skip_name_check,
        };
        let builder = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .map_err(|error| TlsConfigError::ProtocolVersions(error.to_string()))?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));
        let config = match (&settings.certificate, &settings.key) {
            (Some(certificate), Some(key)) => {
                let chain = certificates(certificate, "the client's certificate")?;
                let key = PrivateKeyDer::from_pem_slice(key)
                    .map_err(|error| TlsConfigError::InvalidKey(describe(&error)))?;
                builder
                    .with_client_auth_cert(chain, key)
                    .map_err(|error| TlsConfigError::KeyMismatch(error.to_string()))?
            }
            _ => builder.with_no_client_auth(),
        };
        Ok(TlsClient { config: Arc::new(config), name: settings.server_name.clone() })
    }

    /// Verifies certificates against `host`, unless a name is already set.
    pub(super) fn with_default_name(self, host: &str) -> Self {
        TlsClient { name: self.name.or_else(|| Some(host.to_owned())), ..self }
    }

    /// Verifies certificates against `new`, if it did against `old`.
    pub(super) fn renamed(self, old: &str, new: &str) -> Self {
        TlsClient { name: self.name.map(|name| if name == old { new.to_owned() } else { name }), ..self }
    }

    /// The name for SNI and verification.
    pub(super) fn server_name(&self, host: &str) -> Result<ServerName<'static>, Error> {
        let name = self.name.as_deref().unwrap_or(host);
        ServerName::try_from(name.to_owned())
            .map_err(|_| Error::Tls(format!("`{name}` is not a valid name for TLS")))
    }
}

fn roots(authorities: Option<&[u8]>) -> Result<RootCertStore, TlsConfigError> {
    let mut roots = RootCertStore::empty();
    match authorities {
        Some(pem) => {
            for certificate in certificates(pem, "the certificate authorities")? {
                roots
                    .add(certificate)
                    .map_err(|error| TlsConfigError::InvalidAuthority(error.to_string()))?;
            }
        }
        None => {
            let system = rustls_native_certs::load_native_certs();
            roots.add_parsable_certificates(system.certs);
        }
    }
    if roots.is_empty() {
        return Err(TlsConfigError::NoAuthorities);
    }
    Ok(roots)
}

fn certificates(
    pem: &[u8],
    description: &'static str,
) -> Result<Vec<CertificateDer<'static>>, TlsConfigError> {
    let read: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem).collect();
    match read {
        Ok(list) if list.is_empty() => Err(TlsConfigError::NoCertificate { description }),
        Ok(list) => Ok(list),
        Err(error) => Err(TlsConfigError::InvalidPem { description, message: describe(&error) }),
    }
}

/// The library's own messages quote the malformed line, which may hold a whole private key.
fn describe(error: &pem::Error) -> &'static str {
    match error {
        pem::Error::MissingSectionEnd { .. } => "a PEM section has no `-----END` line",
        pem::Error::IllegalSectionStart { .. } => {
            "a `-----BEGIN` line is malformed: are its line breaks missing?"
        }
        pem::Error::Base64Decode(_) => "a PEM section is not valid Base64",
        pem::Error::NoItemsFound => "it has no PEM section of the right kind",
        _ => "it is not in PEM format",
    }
}

/// The leaf certificate that a server presented.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeerCertificate {
    pub der: Vec<u8>,
}

impl PeerCertificate {
    pub(super) fn from_chain(chain: &[CertificateDer<'_>]) -> Option<Self> {
        chain.first().map(|leaf| PeerCertificate { der: leaf.as_ref().to_vec() })
    }

    /// The name of the authority that has signed it. `None` if it cannot be parsed.
    pub fn issuer(&self) -> Option<String> {
        X509Certificate::from_der(&self.der).ok().map(|(_, certificate)| certificate.issuer().to_string())
    }

    /// Whether its extended key usage rules out logging in with it.
    pub fn is_only_for_servers(&self) -> bool {
        X509Certificate::from_der(&self.der).is_ok_and(|(_, certificate)| {
            matches!(certificate.extended_key_usage(), Ok(Some(usage)) if !usage.value.client_auth)
        })
    }
}

pub(super) fn error(error: &rustls::Error) -> Error {
    use rustls::Error::InvalidCertificate;
    match error {
        InvalidCertificate(CertificateError::NotValidForNameContext { expected, presented }) => {
            let names = presented.iter().map(|name| strip_name_type(name).to_owned()).collect();
            Error::NameMismatch { expected: expected.to_str().into_owned(), names }
        }
        // A bad signature usually means that the CA was recreated with the same name.
        InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::BadSignature) => {
            Error::UntrustedAuthority
        }
        InvalidCertificate(CertificateError::Expired | CertificateError::ExpiredContext { .. }) => {
            Error::Tls("its certificate has expired".to_owned())
        }
        InvalidCertificate(CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. }) => {
            Error::Tls("its certificate is not valid yet".to_owned())
        }
        rustls::Error::AlertReceived(rustls::AlertDescription::CertificateRequired) => {
            Error::ClientCertificateRequired
        }
        other => Error::Tls(other.to_string()),
    }
}

/// rustls formats names as `DnsName("cache.example.org")` and `IpAddress(10.0.1.11)`.
fn strip_name_type(name: &str) -> &str {
    let inner = name.split_once('(').and_then(|(_, rest)| rest.strip_suffix(')'));
    inner.unwrap_or(name).trim_matches('"')
}

/// The standard verifier, with support for `--insecure` and `--no-verify-name`.
#[derive(Debug)]
struct Verifier {
    provider: Arc<CryptoProvider>,
    /// `None` with `--insecure`. Handshake signatures are verified even then.
    webpki: Option<Arc<WebPkiServerVerifier>>,
    skip_name_check: bool,
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        let Some(authorities) = &self.webpki else { return Ok(ServerCertVerified::assertion()) };
        match authorities.verify_server_cert(certificate, intermediates, name, ocsp, now) {
            // rustls checks the name last, so all other checks have passed.
            Err(rustls::Error::InvalidCertificate(
                CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
            )) if self.skip_name_check => Ok(ServerCertVerified::assertion()),
            other => other,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        rustls::crypto::verify_tls12_signature(message, certificate, signed, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        rustls::crypto::verify_tls13_signature(message, certificate, signed, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

/// Report a certificate if it is valid for fewer days than this, so that it can be renewed in time.
pub const EXPIRY_WARNING_DAYS: i64 = 14;

/// The end of a certificate's validity.
pub fn valid_until(der: &[u8]) -> Option<OffsetDateTime> {
    let (_, certificate) = X509Certificate::from_der(der).ok()?;
    OffsetDateTime::from_unix_timestamp(certificate.validity().not_after.timestamp()).ok()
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
