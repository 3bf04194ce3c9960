//! Servers with TLS: drift uses it and checks their certificates.

use std::sync::Arc;
use std::time::Duration;

use cachewright::live::TlsSettings;

use super::observed::{How, declared, differences, drift_with, render};

use crate::support::port::Port;
use crate::support::servers::Servers;
use crate::support::tls::Certificates;

#[test]
#[ignore = "needs servers: run scripts/test"]
fn certificates_are_checked() {
    let certificates = Arc::new(Certificates::make());
    let others = Certificates::make();

    for server in Servers::with_tls() {
        let engine = server.engine.name();
        let port = Port::reserve();
        let site = render(&format!(
            "format = 1\nname = \"drift\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n\
             [{engine}.one]\ntopology = \"standalone\"\nhosts = [\"a\"]\nport = {}\n{}\
             tls = {{ cert-file = \"{}\", key-file = \"{}\", ca-cert-file = \"{}\" }}\n",
            port.number(),
            declared(server),
            certificates.cert(),
            certificates.key(),
            certificates.authority()
        ))
        .with_certificates(&certificates);
        let deployment = &site.model.deployments[0];
        let running = site.launch(server, deployment, &deployment.nodes[0]).start();
        // The files in the spec are on this machine; the certificate is valid for two days.
        let soon = differences(&site, &How::default());
        assert_eq!(soon.len(), 1, "{server}: {soon:?}");
        assert!(soon[0].contains("one/a: moved certificate") && soon[0].contains("it expires"), "{soon:?}");
        let now = time::OffsetDateTime::now_utc();
        let young = How { now: Some(now - Duration::from_hours(24 * 30)), ..How::default() };
        assert_eq!(differences(&site, &young), [""; 0], "{server}");
        let old = How { now: Some(now + Duration::from_hours(24 * 30)), ..How::default() };
        let said = differences(&site, &old);
        assert!(
            said.len() == 1 && said[0].contains("changed certificate") && said[0].contains("it has expired"),
            "{said:?}"
        );

        // The file has another certificate than the server uses.
        let copies = |_: &str, path: &str| {
            (path == certificates.cert()).then(|| std::fs::read(others.cert()).unwrap())
        };
        let outcome = drift_with(&site, &young, Some(&copies)).remove("one/a").unwrap().unwrap();
        let text: Vec<String> = outcome.iter().filter_map(|one| one.note.clone()).collect();
        assert!(text.iter().any(|note| note.contains("it has not reloaded the file")), "{server}: {text:?}");

        // The wrong authority, no client certificate, and no check.
        let read = |path: String| Some(std::fs::read(path).unwrap());
        let wrong = How {
            tls: TlsSettings { authorities: read(others.authority()), ..TlsSettings::default() },
            ..How::default()
        };
        let said = differences(&site, &wrong);
        assert!(said.len() == 1 && said[0].contains("its certificate authority is not trusted"), "{said:?}");
        let insecure = How {
            tls: TlsSettings { insecure: true, ..TlsSettings::default() },
            now: young.now,
            ..How::default()
        };
        assert_eq!(differences(&site, &insecure), [""; 0], "{server}");
        let named = How {
            tls: TlsSettings { name: Some("cache.example.org".to_owned()), ..TlsSettings::default() },
            ..How::default()
        };
        let said = differences(&site, &named);
        assert!(said.len() == 1 && said[0].contains("is not valid for cache.example.org"), "{said:?}");
        drop(running);
    }
}
