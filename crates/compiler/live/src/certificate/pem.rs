//! Reads certificates and private keys in PEM format, including the kinds of section that rustls skips.

use std::borrow::Cow;

use base64::prelude::{BASE64_STANDARD, Engine};
use cachewright_model::Secret;
use pkcs8::EncryptedPrivateKeyInfoRef;
use pkcs8::pkcs5::Error::{NoPbes1CryptSupport, UnsupportedAlgorithm};
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};

/// RFC 7468 asks for lines of 64 characters.
const BYTES_PER_LINE: usize = 48;
const ENCRYPTED_KEY_LABEL: &str = "ENCRYPTED PRIVATE KEY-----";
/// The header of a key that is encrypted in OpenSSL's traditional format.
const TRADITIONAL_ENCRYPTION: &str = "Proc-Type: 4,ENCRYPTED";

/// Why a private key cannot be used with a certificate.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum KeyError {
    #[error("{0}")]
    Malformed(&'static str),
    #[error(
        "it is encrypted: set CACHEWRIGHT_KEY_PASSWORD, or the secret of `tls.key-file-password` in a spec"
    )]
    NoPassword,
    #[error("its password is wrong")]
    WrongPassword,
    #[error(
        "it is encrypted in an old format that cachewright does not support. Convert it with \
         `openssl pkcs8 -topk8 -in FILE -out NEW_FILE`"
    )]
    UnsupportedEncryption,
    #[error(
        "it is damaged, or of a type that cachewright does not support. Use RSA with 2048 to 8192 bits (not \
         RSA-PSS), ECDSA with P-256 or P-384, or Ed25519"
    )]
    UnsupportedType,
    #[error("it does not match the certificate")]
    Mismatch,
}

/// Editors on Windows add a byte order mark, which OpenSSL ignores.
fn decode(pem: &[u8]) -> Cow<'_, str> {
    String::from_utf8_lossy(pem.trim_prefix("\u{feff}".as_bytes()))
}

/// Skips whatever else the text has, such as a key. A `TRUSTED CERTIFICATE` is followed by its trust settings.
pub(crate) fn read_certificates(pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, &'static str> {
    let text = decode(pem).replace("TRUSTED CERTIFICATE-----", "CERTIFICATE-----");
    // rustls fails on the headers of a traditional key, even when it only looks for certificates.
    let text = text.replace("PRIVATE KEY-----", "SKIPPED-----");
    let sections = CertificateDer::pem_slice_iter(text.as_bytes());
    sections.collect::<Result<_, _>>().map_err(|error| describe(&error))
}

pub(super) fn write_certificates<'c>(
    certificates: impl IntoIterator<Item = &'c CertificateDer<'static>>,
) -> String {
    let mut lines = Vec::new();
    for der in certificates {
        lines.push("-----BEGIN CERTIFICATE-----".to_owned());
        lines.extend(der.chunks(BYTES_PER_LINE).map(|bytes| BASE64_STANDARD.encode(bytes)));
        lines.push("-----END CERTIFICATE-----\n".to_owned());
    }
    lines.join("\n")
}

/// Ignores the password if the key is not encrypted.
pub(super) fn read_key(pem: &[u8], password: Option<&Secret>) -> Result<PrivateKeyDer<'static>, KeyError> {
    let text = decode(pem);
    if text.contains(TRADITIONAL_ENCRYPTION) {
        return Err(KeyError::UnsupportedEncryption);
    }
    let relabeled = text.replace(ENCRYPTED_KEY_LABEL, "PRIVATE KEY-----");
    let key = PrivateKeyDer::from_pem_slice(relabeled.as_bytes())
        .map_err(|error| KeyError::Malformed(describe(&error)))?;
    if !text.contains(ENCRYPTED_KEY_LABEL) {
        return Ok(key);
    }
    let encrypted = EncryptedPrivateKeyInfoRef::try_from(key.secret_der())
        .map_err(|_| KeyError::UnsupportedEncryption)?;
    match encrypted.decrypt(&password.ok_or(KeyError::NoPassword)?.0) {
        Ok(plain) => Ok(PrivatePkcs8KeyDer::from(plain.as_bytes().to_vec()).into()),
        Err(pkcs8::Error::EncryptedPrivateKey(NoPbes1CryptSupport | UnsupportedAlgorithm { .. })) => {
            Err(KeyError::UnsupportedEncryption)
        }
        Err(_) => Err(KeyError::WrongPassword),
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
