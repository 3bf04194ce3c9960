//! Fuzzes the parser of redis.conf and sentinel.conf, and the validation of their values.

#![no_main]

use cachewright_scan::conf_check::{ServerMode, validate_conf};
use cachewright_servers::catalog::{Build, Modules, Release, Target};
use cachewright_servers::text::conf::ConfDoc;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let doc = ConfDoc::parse(bytes);
    assert_eq!(doc.to_bytes(), bytes);
    for release in ["6.0", "8.10", "valkey-9.1"] {
        let Release { engine, versions } = release.parse().unwrap();
        let build =
            Build { tls: true, defrag: true, systemd: true, compression: false, modules: Modules::NONE };
        for mode in [ServerMode::Server, ServerMode::Sentinel] {
            validate_conf(&doc, &Target::new(engine, versions, build), mode);
        }
    }
});
