//! Compares our TLS client with redis-cli, and our prediction of what a peer accepts with OpenSSL, on the setups that
//! `certificates.sh` generates. Each is tried as the certificate of a server and of a client.
//!
//! The script also states a verdict, so that a mistake in a setup cannot go unnoticed:
//! - `valid`, `invalid`: for both sides. `server`, `client`: only valid for that side.
//! - `unsupported`: valid, but we may refuse it if we say that we do not support it.
//! - `unknown`: invalid, and we refuse it, but do not claim that a peer would.

use std::fs;
use std::path::Path;
use std::process::Command;

use cachewright_live::redis::RedisClient;
use cachewright_live::{
    Authorities, Certificate, ConnectOptions, KeyError, Timeouts, TlsClient, TlsSettings, Usage,
};
use cachewright_model::Secret;
use cachewright_test_servers::port::Port;
use cachewright_test_servers::servers::{Engine, Servers};
use cachewright_test_servers::tools::{run_successfully, tool};
use tempfile::TempDir;
use time::OffsetDateTime;

use crate::support::cli::{cachewright, capture};

const PASSWORD: &str = "hunter2";
/// Lets the server load weak certificates.
const LAX: &str = "DEFAULT:@SECLEVEL=0";
/// The default of current systems.
const STRICT: &str = "DEFAULT:@SECLEVEL=2";

struct Lab<'a> {
    dir: &'a Path,
    redis_cli: &'a Path,
    plain_port: u16,
    tls_port: u16,
}

impl Lab<'_> {
    fn read(&self, name: &str) -> Vec<u8> {
        fs::read(self.dir.join(name)).unwrap()
    }

    fn serve(&self, name: &str, ca_file: &str, ciphers: &str, protocol: &str) {
        let mut command = redis::cmd("CONFIG");
        command.arg(&["SET", "tls-ciphers", ciphers, "tls-protocols", protocol]);
        for (kind, file) in
            [("cert", format!("{name}.pem")), ("key", format!("{name}.key")), ("ca-cert", ca_file.to_owned())]
        {
            command.arg(format!("tls-{kind}-file")).arg(self.dir.join(file).to_str());
        }
        let mut client = redis::Client::open(("127.0.0.1", self.plain_port)).unwrap();
        command.exec(&mut client).unwrap_or_else(|error| panic!("{name}: {error}"));
    }

    fn redis_cli_connects(&self, name: &str, ca_file: &str) -> bool {
        let own_key = format!("{name}.key");
        // redis-cli would ask the terminal for the password. All encrypted keys are copies of one.
        let is_encrypted = String::from_utf8_lossy(&self.read(&own_key)).contains("ENCRYPTED");
        let key = if is_encrypted { "leaf.key" } else { &own_key };
        let line = format!(
            "-p {} --tls --tls-ciphers {STRICT} --cacert {ca_file} --cert {name}.pem --key {key} PING",
            self.tls_port
        );
        capture(Command::new(self.redis_cli).args(line.split(' ')).current_dir(self.dir)).out.contains("PONG")
    }

    fn connect(&self, name: &str, ca_file: &str) -> anyhow::Result<()> {
        let mut options = ConnectOptions::new(&format!("127.0.0.1:{}", self.tls_port).parse().unwrap());
        options.tls = Some(TlsClient::new(&TlsSettings {
            ca_certs: Some(self.read(ca_file)),
            certificate: Some(self.read(&format!("{name}.pem"))),
            key: Some(self.read(&format!("{name}.key"))),
            key_password: Some(Secret(PASSWORD.into())),
            // Like redis-cli.
            skip_name_check: true,
            ..TlsSettings::default()
        })?);
        RedisClient::open(options, Timeouts::default())?.command(&["PING"])?;
        Ok(())
    }

    /// Describes the disagreement, if there is one.
    fn compare(&self, verdict: &str, name: &str, usage: Usage, protocol: &str) -> Option<String> {
        let ca_file = format!("{name}.ca");
        let (side, client, client_ca) = if usage == Usage::Server {
            self.serve(name, "other.pem", LAX, protocol);
            ("server", "other", ca_file.as_str())
        } else {
            self.serve("other", &ca_file, STRICT, protocol);
            ("client", name, "other.pem")
        };
        let theirs = self.redis_cli_connects(client, client_ca);
        let ours = self.connect(client, client_ca).map_err(|error| error.to_string());
        let certificate = Certificate::from_pem(&self.read(&format!("{name}.pem"))).unwrap();
        let predicted = Authorities::from_pem(&self.read(&ca_file)).verify(
            &certificate,
            usage,
            OffsetDateTime::now_utc(),
        );

        let says_unsupported = ours.as_ref().is_err_and(|message| message.contains("does not support"));
        let agrees = match verdict {
            "unsupported" => theirs && (ours.is_ok() || says_unsupported) && predicted.is_ok(),
            "unknown" => !theirs && ours.is_err() && (says_unsupported || usage == Usage::Client),
            _ if verdict == "valid" || verdict == side => theirs && ours.is_ok() && predicted.is_ok(),
            _ => !theirs && ours.is_err() && !says_unsupported && predicted.is_err(),
        };
        (!agrees).then(|| {
            format!(
                "{verdict} {name}, {side}, {protocol}: redis-cli {theirs}, we {ours:?}, peer {predicted:?}"
            )
        })
    }

    /// Runs the binary with an encrypted key.
    fn run(&self, command: &str, password: &str) -> String {
        let line =
            format!("{command} --url rediss://127.0.0.1:{} --cert aes.pem --key aes.key", self.tls_port);
        let mut binary = cachewright();
        binary.args(line.split(' ')).current_dir(self.dir).env("CACHEWRIGHT_KEY_PASSWORD", password);
        capture(&mut binary).combined_output().split_whitespace().collect::<Vec<_>>().join(" ")
    }
}

#[test]
#[ignore = "needs servers: run scripts/test --gate"]
fn gate_we_accept_the_certificates_that_redis_cli_accepts() {
    let dir = TempDir::new().unwrap();
    let mut script = Command::new("bash");
    script.args(["-c", include_str!("certificates.sh"), "bash"]).arg(tool("openssl"));
    let setups = run_successfully(script.current_dir(&dir));

    let server = Servers::get(Engine::Redis, "7.2");
    let port = Port::reserve();
    let launch = server.launch();
    let lab = Lab {
        dir: dir.path(),
        redis_cli: server.client.as_ref().unwrap(),
        plain_port: launch.port_number(),
        tls_port: port.number(),
    };
    let config = launch.write(
        "openssl.cnf",
        &format!("openssl_conf=a\n[a]\nssl_conf=b\n[b]\nsystem_default=c\n[c]\nCipherString={LAX}\n"),
    );
    let other = dir.path().join("other").display().to_string();
    let _running = launch
        .env("OPENSSL_CONF", config.to_str().unwrap())
        .line(format!("tls-port {}\ntls-key-file-pass {PASSWORD}", port.number()))
        .line(format!("tls-cert-file {other}.pem\ntls-key-file {other}.key\ntls-ca-cert-file {other}.pem"))
        .start();

    let mut disagreements = Vec::new();
    for (verdict, name) in setups.lines().map(|line| line.split_once(' ').unwrap()) {
        for usage in [Usage::Server, Usage::Client] {
            disagreements.extend(lab.compare(verdict, name, usage, "TLSv1.3"));
            // The version changes how the handshake is signed, but not how a chain is verified.
            if verdict == "valid" {
                disagreements.extend(lab.compare(verdict, name, usage, "TLSv1.2"));
            }
        }
    }
    assert!(disagreements.is_empty(), "{}", disagreements.join("\n"));

    let version_1 = Certificate::from_pem(&lab.read("self-v1.pem")).unwrap();
    assert_eq!(version_1.with_key(&lab.read("leaf.key"), None).err(), Some(KeyError::Mismatch));

    // Unlike redis-cli, we check names, also in the forms that webpki does not read by itself.
    for (name, command, password, expected) in [
        ("self-v1", "import", PASSWORD, "pass `--no-verify-name`"),
        ("self-v1", "analyze --for=100ms", PASSWORD, "pass `--no-verify-name`"),
        ("self-v1", "import --no-verify-name", PASSWORD, "topology ="),
        ("self-ca", "import", PASSWORD, "topology ="),
        ("self-ca", "import --sni=elsewhere", PASSWORD, "is not valid for elsewhere"),
        ("self-ca", "import", "", "set CACHEWRIGHT_KEY_PASSWORD"),
        ("self-ca", "import", "wrong", "its password is wrong"),
    ] {
        lab.serve(name, "root.pem", STRICT, "TLSv1.3");
        let printed = lab.run(&format!("{command} --cacert {name}.pem"), password);
        assert!(printed.contains(expected), "{name}, {command}: {printed}");
    }
}
