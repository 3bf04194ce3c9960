//! Reads the certificate files of a node, and records which of them its server has loaded.
//!
//! No command shows which authorities a server has loaded. So whatever makes it load its files also leaves a copy of their
//! certificates on its host: `start.sh` at each start, and `apply` after a reload.
//!
//! Those copies are the *loaded* certificates, as opposed to the files *on disk*, which may have been renewed since.

use cachewright_change::running::certificate::{CertificateFault, HostCertificates, TlsFiles};
use cachewright_live::{Authorities, Certificate, KeyError, Usage, key_password};
use cachewright_plan::UnitState;
use cachewright_render::{CertificateRole, certificate_paths};
use cachewright_servers::names::{SSL_KEY, TLS_CLIENT_KEY_FILE, TLS_KEY_FILE};

use super::DeclaredNode;
use crate::host::{Host, HostError, HostFile};

/// Prints a file, or the files of a directory that OpenSSL reads. `record_certificate` in host.sh reads the same.
const PRINT_FILES: &str =
    r#"for path in "$1" "$1"/*.[0-9]; do [ ! -f "$path" ] || { cat "$path" && echo; } || exit; done"#;

/// What the certificate files of a node contained when the run began.
#[derive(Default)]
pub(crate) struct NodeCertificates {
    pub(crate) on_disk: TlsFiles,
    loaded: Option<TlsFiles>,
    pub(crate) fault: Option<CertificateFault>,
}

impl NodeCertificates {
    pub(crate) fn files(&self) -> HostCertificates<'_> {
        HostCertificates { on_disk: &self.on_disk, loaded: self.loaded.as_ref() }
    }

    /// The certificate that the running server has, if its file has another one by now.
    pub(crate) fn outdated(&self) -> Option<&Certificate> {
        let loaded = self.loaded.as_ref()?.certificate.as_ref()?;
        let is_current = self.on_disk.certificate.as_ref().is_some_and(|new| new.is_same(loaded));
        if is_current { None } else { Some(loaded) }
    }
}

/// `texts` are in the order of [`CertificateRole::ALL`].
fn parse([server, client, authorities]: [Vec<u8>; 3]) -> TlsFiles {
    TlsFiles {
        certificate: Certificate::from_pem(&server),
        client_certificate: Certificate::from_pem(&client),
        authorities: Authorities::from_pem(&authorities),
    }
}

impl DeclaredNode<'_> {
    /// Fills `self.certificates`: the files on disk, the first fault in them, and what the server has loaded.
    pub(super) fn read_certificates(&mut self, host: &dyn Host) {
        let mut texts = CertificateRole::ALL.map(|_| Vec::new());
        let mut fault = None;
        for (role, path) in &certificate_paths(&self.node) {
            // Errors are ignored here, because `check_host` reports a file that is missing or unreadable.
            let text = host.run(self.service(), &["sh", "-c", PRINT_FILES, "sh", path]).unwrap_or_default();
            fault = fault.or_else(|| self.check_file(path, text.as_bytes()));
            texts[*role as usize].extend(text.bytes().chain(*b"\n"));
        }
        // `may_be_foreign` means that our unit is not running. It loads its files when it starts, whatever it had before.
        let loaded =
            if self.may_be_foreign { None } else { self.read_loaded_certificates(host).unwrap_or(None) };
        self.certificates = NodeCertificates { on_disk: parse(texts), loaded, fault };
    }

    /// Checks that `text`, which was read from `path`, has a certificate.
    fn check_file(&self, path: &str, text: &[u8]) -> Option<CertificateFault> {
        if Certificate::from_pem(text).is_some() {
            return None;
        }
        // This is only a fault for a readable file. `read` fails for a directory, and for a file that is missing.
        self.read(path).map(|_| CertificateFault::NoCertificate(path.to_owned()))
    }

    /// Checks that the node's private key for this use matches its certificate. Needs the node's secrets.
    pub(crate) fn check_key(&self, usage: Usage) -> Option<CertificateFault> {
        let files = &self.certificates.on_disk;
        let (certificate, key_setting) = match usage {
            Usage::Client => (files.client_certificate.as_ref()?, TLS_CLIENT_KEY_FILE),
            Usage::Server => (files.certificate.as_ref()?, TLS_KEY_FILE),
        };
        // Only memcached has no `config`.
        let key_path = match self.node.directives() {
            Some(config) => config.text(key_setting)?,
            None => self.node.option_word(SSL_KEY)?,
        };
        let key = self.read(key_path)?;
        // memcached can also read a key in DER format.
        if self.node.directives().is_some() && !String::from_utf8_lossy(&key).contains("PRIVATE KEY-----") {
            return Some(CertificateFault::NoKey(key_path.to_owned()));
        }
        match certificate.with_key(&key, key_password(&self.node, usage, &self.secrets).as_ref()) {
            Err(KeyError::Mismatch) => Some(CertificateFault::WrongKey(key_path.to_owned())),
            Err(KeyError::NoPassword | KeyError::WrongPassword) => {
                Some(CertificateFault::LockedKey(key_path.to_owned()))
            }
            // The server can read more kinds of key than we can.
            _ => None,
        }
    }

    /// Where the copy of a loaded certificate is kept: in the work directory, or for memcached in the install
    /// directory.
    fn record_path(&self, role: CertificateRole) -> String {
        format!(
            "{}/{}",
            self.layout.work_dir.as_ref().unwrap_or(&self.layout.install_dir),
            role.record_name()
        )
    }

    /// The certificates that the plan should assume the server has loaded. `None` without TLS, or if they are
    /// unknown.
    pub(super) fn loaded_certificates(
        &self,
        host: &dyn Host,
        state: UnitState,
    ) -> Result<Option<TlsFiles>, HostError> {
        if certificate_paths(&self.node).is_empty() {
            return Ok(None);
        }
        let recorded = self.read_loaded_certificates(host)?;
        let lacks_working_file = || self.layout.working_file().is_some_and(|path| self.read(&path).is_none());
        // The server still runs on a working file in another directory. Its restart will load the files, so no reload is
        // due.
        if recorded.is_none() && state == UnitState::Active && lacks_working_file() {
            return Ok(Some(self.certificates.on_disk.clone()));
        }
        Ok(recorded)
    }

    /// Reads the copies that were recorded when the server last loaded its certificates. `None` if there are none.
    fn read_loaded_certificates(&self, host: &dyn Host) -> Result<Option<TlsFiles>, HostError> {
        let paths = CertificateRole::ALL.map(|role| self.record_path(role));
        let mut found = host.read(self.service(), &paths.each_ref().map(String::as_str))?.into_iter();
        let files = parse(paths.map(|_| found.next().flatten().unwrap_or_default()));
        Ok(files.certificate.is_some().then_some(files))
    }

    /// Records the current certificates as loaded. Call this right after the server has loaded its files.
    pub(crate) fn record_certificates(&self, host: &dyn Host) -> Result<(), HostError> {
        let TlsFiles { certificate, client_certificate, authorities } = &self.certificates.on_disk;
        let Some(certificate) = certificate else { return Ok(()) };
        let texts = [
            certificate.to_pem(),
            client_certificate.as_ref().map_or_default(Certificate::to_pem),
            authorities.to_pem(),
        ];
        let mut files = Vec::new();
        for (role, text) in CertificateRole::ALL.into_iter().zip(texts) {
            files.push(HostFile { path: self.record_path(role), mode: 0o640, bytes: text.into_bytes() });
        }
        match self.layout.work_dir {
            Some(_) => host.write_private(self.service(), &files),
            None => host.install(self.service(), &files),
        }
    }
}
