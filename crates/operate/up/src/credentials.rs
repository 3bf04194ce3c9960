//! Throw-away secrets and certificates. Each is created once, and kept until `down`.

use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

use cachewright_files::write_atomic;
use cachewright_live::crypto_provider;
use cachewright_render::sha256_hex;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};

use super::{LocalError, LocalFleet};

/// The name in the certificate that all servers share.
pub(super) const SERVER_NAME: &str = "localhost";
pub(super) const CA_FILE: &str = "tls/ca.pem";
pub(super) const CERT_FILE: &str = "tls/server.pem";
pub(super) const KEY_FILE: &str = "tls/server.key";
const PASSWORD_DIGITS: usize = 32;

/// Creates a directory and its parents, accessible only to the user.
pub(super) fn create_dir(dir: &Path) -> Result<(), LocalError> {
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(dir)
        .map_err(|error| LocalError::CreateDir { path: dir.to_owned(), error })
}

/// Writes a file that only the user can read, and creates its directory.
pub(super) fn write(path: &Path, text: &str) -> Result<(), LocalError> {
    create_dir(path.parent().unwrap_or(path))?;
    Ok(write_atomic(path, text.as_bytes(), 0o600)?)
}

impl LocalFleet {
    /// Writes a random password to `path`, unless the file exists.
    pub(super) fn create_secret(path: &Path) -> Result<(), LocalError> {
        let mut random = [0; PASSWORD_DIGITS];
        crypto_provider().secure_random.fill(&mut random).map_err(|_| LocalError::NoRandomBytes)?;
        if path.exists() { Ok(()) } else { write(path, &sha256_hex(&random)[..PASSWORD_DIGITS]) }
    }

    /// Writes the CA, and the certificate and key that all servers share, unless they exist. Most client libraries can
    /// only verify the address that they connect to, so the certificate has the `addresses` too.
    pub(super) fn create_certificates(&self, mut addresses: Vec<String>) -> Result<(), LocalError> {
        if self.path(CERT_FILE).exists() {
            return Ok(());
        }
        addresses.insert(0, SERVER_NAME.to_owned());
        let files = generate_certificates(addresses).map_err(LocalError::Certificates)?;
        files.iter().try_for_each(|(name, text)| write(&self.path(name), text))
    }
}

/// The name and PEM text of each TLS file. The certificate comes last, because its presence marks the set as complete.
fn generate_certificates(names: Vec<String>) -> Result<[(&'static str, String); 3], rcgen::Error> {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, "cachewright up");
    let authority = CertifiedIssuer::self_signed(params, KeyPair::generate()?)?;

    let key = KeyPair::generate()?;
    let certificate = CertificateParams::new(names)?.signed_by(&key, &authority)?;
    Ok([(CA_FILE, authority.pem()), (KEY_FILE, key.serialize_pem()), (CERT_FILE, certificate.pem())])
}
