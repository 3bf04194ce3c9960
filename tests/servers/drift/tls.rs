//! Servers with TLS: drift uses it and checks their certificates.

use std::sync::Arc;
use std::time::Duration;

use cachewright_live::TlsSettings;
use cachewright_test_servers::port::Port;
use cachewright_test_servers::servers::Servers;
use cachewright_test_servers::tls::Certificates;

use super::fixture::{DriftOptions, differences, render, version_and_build};

#[test]
#[ignore = "needs servers: run scripts/test"]
fn certificates_are_checked() {
    let certificates = Arc::new(Certificates::generate());
    let other_certificates = Certificates::generate();

    for server in Servers::with_tls() {
        let engine = server.engine.name();
        let port = Port::reserve();
        let fleet = render(&format!(
            "format = 1\nname = \"drift\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n\
             [{engine}.one]\ntopology = \"standalone\"\nhosts = [\"a\"]\nport = {}\n{}\
             tls = {{ cert-file = \"{}\", key-file = \"{}\", ca-cert-file = \"{}\" }}\n",
            port.number(),
            version_and_build(server),
            certificates.cert(),
            certificates.key(),
            certificates.ca_cert()
        ))
        .with_certificates(&certificates);
        let deployment = &fleet.model.deployments[0];
        let instance = fleet.launch(server, deployment, &deployment.nodes[0]).start();

        // The files in the spec are on this machine; the certificate is valid for two days.
        let now = time::OffsetDateTime::now_utc();
        let after =
            |hours| DriftOptions { now: Some(now + Duration::from_hours(hours)), ..DriftOptions::default() };
        // After two thirds of its life, cert-manager is only about to renew it.
        assert_eq!(differences(&fleet, &after(33)), [""; 0], "{server}");
        let soon = differences(&fleet, &after(37));
        assert_eq!(soon.len(), 1, "{server}: {soon:?}");
        assert!(
            soon[0].contains("one/a: changed certificate") && soon[0].contains("the certificate expires"),
            "{soon:?}"
        );
        let next_month =
            DriftOptions { now: Some(now + Duration::from_hours(24 * 30)), ..DriftOptions::default() };
        let reported = differences(&fleet, &next_month);
        assert!(
            reported.len() == 1
                && reported[0].contains("changed certificate")
                && reported[0].contains("the certificate has expired"),
            "{reported:?}"
        );

        // Tests an untrusted CA, disabled verification and a wrong server name. `tls_errors_suggest_options` covers a
        // missing client certificate.
        let other_ca_cert = std::fs::read(other_certificates.ca_cert()).unwrap();
        let wrong_ca = DriftOptions {
            tls: TlsSettings { ca_certs: Some(other_ca_cert), ..TlsSettings::default() },
            ..DriftOptions::default()
        };
        let reported = differences(&fleet, &wrong_ca);
        assert!(
            reported.len() == 1 && reported[0].contains("its certificate authority is not trusted"),
            "{reported:?}"
        );

        let insecure = DriftOptions {
            tls: TlsSettings { insecure: true, ..TlsSettings::default() },
            ..DriftOptions::default()
        };
        assert_eq!(differences(&fleet, &insecure), [""; 0], "{server}");

        let wrong_name = DriftOptions {
            tls: TlsSettings { server_name: Some("cache.example.org".to_owned()), ..TlsSettings::default() },
            ..DriftOptions::default()
        };
        let reported = differences(&fleet, &wrong_name);
        assert!(
            reported.len() == 1 && reported[0].contains("is not valid for cache.example.org"),
            "{reported:?}"
        );
        drop(instance);
    }
}
