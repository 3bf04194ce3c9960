//! `cargo xtask verify-catalog`: compares the built-in catalog with a real server. It runs the probes of
//! `cachewright learn`, and more for the facts that cannot be learned: ACL rules, Sentinel and memcached.

mod acl_rules;
mod memcached;
mod sentinel;

use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use cachewright_learn::{CatalogComparison, learn_from_binary};
use cachewright_live::{Protocol, TempServer};

pub(crate) fn run(binary: &Path) -> Result<()> {
    let report = compare(binary).with_context(|| binary.display().to_string())?;
    for mismatch in &report.mismatches {
        println!("{mismatch}");
    }
    let counts: Vec<String> =
        report.compared.iter().map(|(aspect, count)| format!("{count} {aspect}")).collect();
    eprintln!("{}: compared {}", report.identity, counts.join(", "));
    ensure!(report.mismatches.is_empty(), "the catalog does not match the server");
    Ok(())
}

fn compare(binary: &Path) -> Result<CatalogComparison> {
    if Command::new(binary).arg("--version").output()?.stdout.starts_with(b"memcached") {
        return Ok(memcached::verify(&TempServer::new(binary, &[], Protocol::Memcached)?)?);
    }
    let (_, mut report) = learn_from_binary(binary, &[], None)?;
    let server = TempServer::new(binary, &[], Protocol::Redis)?;
    acl_rules::verify(&mut server.connect()?, &mut report)?;
    let sentinel = TempServer::new(binary, &["--sentinel".to_owned()], Protocol::Redis)?;
    sentinel::verify(&mut sentinel.connect()?, &mut report)?;
    Ok(report)
}

#[cfg(test)]
mod tests {
    use cachewright_learn::Aspect;

    use super::*;

    #[test]
    #[ignore = "needs servers, and is heavy: run scripts/test --faults"]
    fn heavy_the_catalog_matches_every_installed_server() {
        let root = crate::repo_path(".servers");
        let dirs: Vec<_> = std::fs::read_dir(root).unwrap().map(|entry| entry.unwrap().path()).collect();
        // More than this many facts of each aspect must be compared, so that a broken probe cannot pass.
        let redis: &[_] = &[(Aspect::Names, 200), (Aspect::Defaults, 120), (Aspect::Ranges, 50)];
        let memcached: &[_] = &[(Aspect::Names, 70), (Aspect::Defaults, 50)];
        let mut mismatches = Vec::new();
        for (name, min_counts) in
            [("redis-server", redis), ("valkey-server", redis), ("memcached", memcached)]
        {
            // Some Valkey packages have a link named `redis-server`.
            let binaries: Vec<_> = dirs
                .iter()
                .map(|dir| dir.join("bin").join(name))
                .filter(|path| path.is_file() && !path.is_symlink())
                .collect();
            // Only Debian has memcached, so a machine may lack it.
            assert!(!binaries.is_empty() || name == "memcached", "no {name} is installed");
            for binary in binaries {
                let report = compare(&binary).unwrap();
                for (aspect, min) in min_counts {
                    assert!(report.compared[aspect] > *min, "{}: too few {aspect}", report.identity);
                }
                mismatches
                    .extend(report.mismatches.iter().map(|text| format!("{}: {text}", report.identity)));
            }
        }
        assert!(mismatches.is_empty(), "{mismatches:#?}");
    }
}
