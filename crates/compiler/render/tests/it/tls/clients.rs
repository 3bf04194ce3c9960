//! Single servers: which clients are accepted, on which port, with which certificate.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::sync::Arc;
use std::time::Duration;

use cachewright_model::{Deployment, Node};
use cachewright_test_fleets::local_fleet::LocalFleet;
use cachewright_test_fleets::passwords::Passwords;
use cachewright_test_servers::running_server::{RunningServer, command};
use cachewright_test_servers::servers::{Server, Servers, Version};
use cachewright_test_servers::tls::{Certificates, TlsClient};

use super::compare_all;
use super::specs::TlsSpec;

/// Clients with the authority's certificate, without one, and with one from another authority, in this order.
struct Clients([TlsClient; 3]);

impl Clients {
    /// Which of them are accepted on a port.
    fn accepted_on_port(&self, instance: &RunningServer, port: u16) -> [bool; 3] {
        self.0.each_ref().map(|client| {
            instance
                .connect_tls(port, client)
                .and_then(|mut connection| command(&mut connection, &["PING"]))
                .is_ok()
        })
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn clients_are_accepted_as_declared() {
    let certificates = Arc::new(Certificates::generate());
    let other = Certificates::generate();
    let clients = Clients([
        certificates.client(),
        certificates.client_without_cert(),
        certificates.client_with_cert_from(&other),
    ]);
    for server in Servers::with_tls() {
        let mut spec = TlsSpec::new(server, &certificates);
        let port = spec.reserve_ports(6);
        let standalone_keys =
            |number: u16| format!("topology = \"standalone\"\nhosts = [\"a\"]\nport = {}\n", port + number);
        let dir = certificates.ca_dir();
        // One deployment for each choice of `auth-clients`. `silent` leaves it at its default, and `beside` has a TLS
        // port beside a plaintext one.
        spec.add_deployment("silent", &(standalone_keys(0) + &spec.tls_table("")));
        spec.add_deployment(
            "required",
            &(standalone_keys(1) + &spec.tls_table(", auth-clients = \"required\"")),
        );
        let table = spec.tls_table_without_ca(&format!("auth-clients = \"optional\", ca-cert-dir = {dir:?}"));
        // Redis 6.0 only has yes and no.
        let supports_optional = server.version >= Version(6, 2, 0);
        if supports_optional {
            spec.add_deployment("optional", &(standalone_keys(2) + &table));
        } else {
            let mut refused = TlsSpec::new(server, &certificates);
            refused.add_deployment("optional", &(standalone_keys(2) + &table));
            let reason = refused.render_error();
            assert!(reason.contains("`tls-auth-clients` would be `optional`"), "{server}: {reason}");
        }
        spec.add_deployment(
            "none",
            &(standalone_keys(3) + &spec.tls_table_without_ca("auth-clients = \"no\"")),
        );
        spec.add_deployment(
            "beside",
            &(standalone_keys(4) + &spec.tls_table(&format!(", port = {}", port + 5))),
        );
        let fleet = spec.render();
        for deployment in fleet.model.servers() {
            let instance = start(&fleet, server, deployment);
            // Whether it accepts a client with a trusted certificate, with none, and with an untrusted one.
            let (tls_port, served) = match deployment.name.value.as_str() {
                "beside" => (port + 5, [true, false, false]),
                "optional" => (instance.port(), [true, true, false]),
                "none" => (instance.port(), [true, true, true]),
                _ => (instance.port(), [true, false, false]),
            };
            let name = &deployment.name.value;
            assert_eq!(clients.accepted_on_port(&instance, tls_port), served, "{server}, {name}");
            assert_eq!(accepts_plaintext(&instance), name == "beside", "{server}, {name}");
        }
        assert_eq!(fleet.model.deployments.len(), if supports_optional { 5 } else { 4 });
        println!("{server}: {} ways to let clients in", fleet.model.deployments.len());
    }
}

/// `tls-key-file-pass` came with 6.2.2.
#[test]
#[ignore = "needs servers: run scripts/test"]
fn keys_can_have_a_password() {
    let certificates = Arc::new(Certificates::generate());
    let key = certificates.encrypted_key(&Passwords::default().value(&key_password()));
    for server in Servers::with_tls() {
        let mut spec = TlsSpec::new(server, &certificates);
        let port = spec.reserve_ports(1);
        let cert = certificates.cert();
        let ca_cert = certificates.ca_cert();
        let table = format!(
            "tls = {{ cert-file = {cert:?}, key-file = {key:?}, key-file-password = {{ env = \"KEY\" }}, \
             ca-cert-file = {ca_cert:?} }}"
        );
        let placement = format!("topology = \"standalone\"\nhosts = [\"a\"]\nport = {port}\n");
        spec.add_deployment("protected", &(placement + &table));
        // The spec has only the minor version, so it must also work on 6.2.0.
        if server.version < Version(7, 0, 0) {
            let reason = spec.render_error();
            assert!(reason.contains("`tls.key-file-password` needs Redis 6.2.2"), "{server}: {reason}");
            println!("{server}: check refuses a key with a password");
            continue;
        }
        let fleet = spec.render();
        let instance = start(&fleet, server, &fleet.model.deployments[0]);
        assert!(instance.try_command(&["PING"]).is_ok(), "{server}");
        println!("{server}: a key with a password is used");
    }
}

fn key_password() -> cachewright_model::spec::SecretRef {
    cachewright_model::spec::SecretRef::Env("KEY".to_owned())
}

/// Starts the only node of a deployment, and compares it with the model.
#[track_caller]
fn start(fleet: &LocalFleet, server: &Server, deployment: &Deployment) -> RunningServer {
    let node: &Node = &deployment.nodes[0];
    let instances = [fleet.launch(server, deployment, node).start()];
    compare_all(fleet, deployment, &instances);
    let [instance] = instances;
    instance
}

/// Whether its port responds without TLS.
fn accepts_plaintext(instance: &RunningServer) -> bool {
    let mut stream = TcpStream::connect(instance.socket_addr()).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(10))).unwrap();
    stream.write_all(b"PING\r\n").unwrap();
    let mut reply = [0; 64];
    stream.read(&mut reply).is_ok_and(|length| reply[..length].starts_with(b"+PONG"))
}
