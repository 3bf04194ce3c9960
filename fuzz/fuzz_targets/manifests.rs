//! Kubernetes manifests, compose files, playbooks and units.

#![no_main]

use cachewright::import::servers_in_manifest;
use cachewright::spec::NoFiles;

libfuzzer_sys::fuzz_target!(|text: &str| {
    let _ = servers_in_manifest("a.yaml".as_ref(), text, &NoFiles);
});
