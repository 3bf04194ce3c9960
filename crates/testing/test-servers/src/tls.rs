//! Certificates for a single test, and clients that use them.
//!
//! The `openssl` command creates them: it is installed wherever there are servers with TLS, and supports keys with a
//! password.

use std::path::Path;
use std::process::Command;

use redis::{ClientTlsConfig, TlsCertificates};
use tempfile::TempDir;
use time::OffsetDateTime;

/// The addresses in the certificate of servers.
const SUBJECT_ALT_NAMES: &str = "IP:127.0.0.1,IP:127.0.0.2,IP:127.0.0.3,IP:127.0.0.4,IP:127.0.0.5";

/// What a certificate is valid for. The default works for servers on loopback and for their clients.
#[derive(Debug, Clone, Copy)]
pub struct Terms {
    pub common_name: &'static str,
    /// The value of `subjectAltName`.
    pub names: &'static str,
    /// The value of `extendedKeyUsage`.
    pub usage: &'static str,
    /// `None` for two days from now. A time needs OpenSSL 3.4.
    pub valid_until: Option<OffsetDateTime>,
    /// Only with `valid_until`. `None` for years ago.
    pub valid_from: Option<OffsetDateTime>,
}

impl Default for Terms {
    fn default() -> Self {
        Terms {
            common_name: "server",
            names: SUBJECT_ALT_NAMES,
            usage: "serverAuth,clientAuth",
            valid_until: None,
            valid_from: None,
        }
    }
}

impl Terms {
    /// Long enough that `drift` and `analyze` do not warn of the expiry.
    pub fn lasting() -> Self {
        Terms { valid_until: Some(OffsetDateTime::now_utc() + time::Duration::days(90)), ..Terms::default() }
    }
}

/// A CA and one certificate that it signed, in a temporary directory.
#[derive(Debug)]
pub struct Certificates {
    dir: TempDir,
}

impl Certificates {
    /// Creates a CA and a certificate for servers and their clients.
    pub fn generate() -> Self {
        Self::from_authority("authority")
    }

    /// Like [`Self::generate`], with this common name for the CA.
    pub fn from_authority(name: &str) -> Self {
        let dir = TempDir::with_prefix("cachewright-tls-").expect("a temporary directory");
        let certificates = Self { dir };
        let path = |file| certificates.path(file);
        certificates.openssl(&format!(
            "req -x509 {NEW_KEY_ARGS} -days 2 -subj /CN={name} -keyout {} -out {}",
            path("ca.key"),
            path("ca.pem")
        ));
        certificates.renew();
        certificates
    }

    /// Replaces the certificate and its key.
    pub fn renew(&self) {
        self.renew_with(Terms::default());
    }

    pub fn renew_with(&self, Terms { common_name, names, usage, valid_until, valid_from }: Terms) {
        let path = |name| self.path(name);
        self.openssl(&format!(
            "req {NEW_KEY_ARGS} -subj /CN={common_name} -keyout {} -out {}",
            path("key.pem"),
            path("request.pem")
        ));
        // `encrypted_key` must not reuse the old key.
        let _ = std::fs::remove_file(path("protected-key.pem"));
        let extensions = format!("subjectAltName={names}\nextendedKeyUsage={usage}\n");
        let validity = match valid_until {
            Some(end) => {
                let start = valid_from.map_or_else(|| "20200101000000Z".to_owned(), asn1_time);
                format!("-not_before {start} -not_after {}", asn1_time(end))
            }
            None => "-days 2".to_owned(),
        };
        std::fs::write(path("extensions"), extensions).expect("the extensions");
        self.openssl(&format!(
            "x509 -req -in {} -CA {} -CAkey {} -set_serial 2 {validity} -extfile {} -out {}",
            path("request.pem"),
            path("ca.pem"),
            path("ca.key"),
            path("extensions"),
            path("cert.pem")
        ));
    }

    /// Another certificate from the same CA, in a directory of its own.
    pub fn issue(&self, terms: Terms) -> Self {
        let other = Self { dir: TempDir::with_prefix("cachewright-tls-").expect("a temporary directory") };
        for name in ["ca.pem", "ca.key"] {
            std::fs::copy(self.path(name), other.path(name)).expect("a copy");
        }
        other.renew_with(terms);
        other
    }

    /// The certificate, for servers and for clients.
    pub fn cert(&self) -> String {
        self.path("cert.pem")
    }

    /// Its key, without a password.
    pub fn key(&self) -> String {
        self.path("key.pem")
    }

    pub fn ca_cert(&self) -> String {
        self.path("ca.pem")
    }

    /// A directory with the CA certificate, under the hashed file name that OpenSSL expects.
    pub fn ca_dir(&self) -> String {
        let dir = self.path("authorities");
        if Path::new(&dir).exists() {
            return dir;
        }
        std::fs::create_dir_all(&dir).expect("the directory of authorities");
        let hash = self.openssl(&format!("x509 -in {} -noout -hash", self.ca_cert()));
        std::fs::copy(self.ca_cert(), format!("{dir}/{}.0", hash.trim())).expect("a copy");
        dir
    }

    /// The same key, with a password.
    pub fn encrypted_key(&self, password: &str) -> String {
        let plain = self.key();
        let protected = self.path("protected-key.pem");
        // Reuse the file of an earlier call with the same password.
        if Path::new(&protected).exists()
            && std::fs::read(self.path("password")).is_ok_and(|old| old == password.as_bytes())
        {
            return protected;
        }
        std::fs::write(self.path("password"), password).expect("the password");
        self.openssl(&format!(
            "pkcs8 -topk8 -in {plain} -passout file:{} -out {protected}",
            self.path("password")
        ));
        protected
    }

    /// A client that trusts the CA and uses the certificate.
    pub fn client(&self) -> TlsClient {
        self.client_with_cert_from(self)
    }

    /// A client that trusts the CA and uses a certificate from another CA.
    pub fn client_with_cert_from(&self, other: &Self) -> TlsClient {
        let identity = ClientTlsConfig { client_cert: bytes(&other.cert()), client_key: bytes(&other.key()) };
        TlsClient {
            certificates: TlsCertificates {
                client_tls: Some(identity),
                ..self.client_without_cert().certificates
            },
        }
    }

    /// A client that trusts the CA and has no certificate.
    pub fn client_without_cert(&self) -> TlsClient {
        let root_cert = Some(bytes(&self.ca_cert()));
        TlsClient { certificates: TlsCertificates { client_tls: None, root_cert } }
    }

    fn path(&self, name: &str) -> String {
        self.dir.path().join(name).into_os_string().into_string().expect("a path in UTF-8")
    }

    /// Runs the command and returns its output.
    fn openssl(&self, arguments: &str) -> String {
        // `cargo test` downloads nothing, so it uses the openssl of the system.
        let program = crate::tools::tool_if_available("openssl").unwrap_or_else(|| "openssl".into());
        let output = Command::new(program)
            .args(arguments.split(' '))
            .current_dir(self.dir.path())
            .output()
            .unwrap_or_else(|error| panic!("the openssl command must create the certificates: {error}"));
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "openssl {arguments}: {stderr}");
        String::from_utf8(output.stdout).expect("text")
    }
}

/// A new key without a password, of the type that is fastest to generate.
const NEW_KEY_ARGS: &str = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes";

fn asn1_time(time: OffsetDateTime) -> String {
    let (year, month, day) = time.to_calendar_date();
    let (hour, minute, second) = time.to_hms();
    format!("{year}{:02}{day:02}{hour:02}{minute:02}{second:02}Z", u8::from(month))
}

fn bytes(path: &str) -> Vec<u8> {
    std::fs::read(path).unwrap_or_else(|error| panic!("{path}: {error}"))
}

/// The TLS settings of a client.
#[derive(Clone, Debug)]
pub struct TlsClient {
    pub certificates: TlsCertificates,
}
