//! Servers with TLS: drift uses it and checks their certificates.

use std::sync::Arc;
use std::time::Duration;

use cachewright::live::TlsSettings;

use super::fixture::{DriftOptions, differences, drift_with, render, version_and_build};

use crate::support::port::Port;
use crate::support::servers::Servers;
use crate::support::tls::Certificates;

#[test]
#[ignore = "needs servers: run scripts/test"]
fn certificates_are_checked() {
    let certificates = Arc::new(Certificates::generate());
    let others = Certificates::generate();

    for server in Servers::with_tls() {
        let engine = server.engine.name();
        let port = Port::reserve();
        let site = render(&format!(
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
        let deployment = &site.model.deployments[0];
        let instance = site.launch(server, deployment, &deployment.nodes[0]).start();
        // The files in the spec are on this machine; the certificate is valid for two days.
        let soon = differences(&site, &DriftOptions::default());
        assert_eq!(soon.len(), 1, "{server}: {soon:?}");
        assert!(soon[0].contains("one/a: moved certificate") && soon[0].contains("it expires"), "{soon:?}");
        let now = time::OffsetDateTime::now_utc();
        let month_ago =
            DriftOptions { now: Some(now - Duration::from_hours(24 * 30)), ..DriftOptions::default() };
        assert_eq!(differences(&site, &month_ago), [""; 0], "{server}");
        let next_month =
            DriftOptions { now: Some(now + Duration::from_hours(24 * 30)), ..DriftOptions::default() };
        let reported = differences(&site, &next_month);
        assert!(
            reported.len() == 1
                && reported[0].contains("changed certificate")
                && reported[0].contains("it has expired"),
            "{reported:?}"
        );

        // The file has another certificate than the server uses.
        let copies = |_: &str, path: &str| {
            (path == certificates.cert()).then(|| std::fs::read(others.cert()).unwrap())
        };
        let outcome = drift_with(&site, &month_ago, Some(&copies)).remove("one/a").unwrap().unwrap();
        let text: Vec<String> = outcome.iter().filter_map(|change| change.note.clone()).collect();
        assert!(text.iter().any(|note| note.contains("it has not reloaded the file")), "{server}: {text:?}");

        // The wrong authority, no check, and the wrong name. `tls_errors_suggest_options` covers a missing client
        // certificate.
        let read = |path: String| Some(std::fs::read(path).unwrap());
        let wrong = DriftOptions {
            tls: TlsSettings { ca_certs: read(others.ca_cert()), ..TlsSettings::default() },
            ..DriftOptions::default()
        };
        let reported = differences(&site, &wrong);
        assert!(
            reported.len() == 1 && reported[0].contains("its certificate authority is not trusted"),
            "{reported:?}"
        );
        let insecure = DriftOptions {
            tls: TlsSettings { insecure: true, ..TlsSettings::default() },
            now: month_ago.now,
            ..DriftOptions::default()
        };
        assert_eq!(differences(&site, &insecure), [""; 0], "{server}");
        let named = DriftOptions {
            tls: TlsSettings { name: Some("cache.example.org".to_owned()), ..TlsSettings::default() },
            ..DriftOptions::default()
        };
        let reported = differences(&site, &named);
        assert!(
            reported.len() == 1 && reported[0].contains("is not valid for cache.example.org"),
            "{reported:?}"
        );
        drop(instance);
    }
}
