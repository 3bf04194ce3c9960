//! Helpers for unit tests: small specs, and what the compiler reports for them.

use cachewright_compile::example::compile_example;
use cachewright_diagnostic::{Diagnostic, Rule};

use crate::example::ignore_omissions;

/// Compiles a spec, and returns its diagnostics in source order, without those about omissions.
pub(crate) fn diagnose(spec: &str) -> Vec<Diagnostic> {
    let mut diagnostics = compile_example(spec, &[]).diagnostics;
    ignore_omissions(&mut diagnostics, None);
    diagnostics.into_iter().collect()
}

pub(crate) fn is_reported(rule: &Rule, spec: &str) -> bool {
    compile_example(spec, &[]).diagnostics.iter().any(|found| found.rule == rule)
}

/// The names of the rules that a spec violates, in source order.
pub(crate) fn rule_names(spec: &str) -> Vec<&'static str> {
    diagnose(spec).iter().map(|diagnostic| diagnostic.rule.name).collect()
}

/// A spec with the standalone deployment `s` on loopback. `rest` continues the deployment's table.
pub(crate) fn standalone_spec(engine: &str, version: &str, rest: &str) -> String {
    format!(
        "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n\
         [{engine}.s]\nversion = \"{version}\"\ntopology = \"standalone\"\nhosts = [\"a\"]\n{rest}\n"
    )
}

/// The rules that a [`standalone_spec`] violates.
pub(crate) fn check_standalone(engine: &str, version: &str, rest: &str) -> Vec<&'static str> {
    rule_names(&standalone_spec(engine, version, rest))
}

/// The rules that one memcached server with these `config` lines violates. Its host has four CPUs. Tests need old
/// releases, so their vulnerabilities are left out.
pub(crate) fn check_memcached(version: &str, config: &str) -> Vec<&'static str> {
    let mut names = rule_names(&format!(
        "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"10.0.0.1\", cpus = 4 }}\n\
         [memcached.m]\nversion = \"{version}\"\nhosts = [\"a\"]\n[memcached.m.config]\n{config}\n"
    ));
    names.retain(|name| *name != "vulnerable-version");
    names
}

/// A spec with the keyspace `k`, on a server that holds 100 MB and evicts nothing. `keyspace` continues its table.
pub(crate) fn keyspace_spec(keyspace: &str) -> String {
    let config = "config = { maxmemory = \"100mb\", maxmemory-policy = \"noeviction\" }";
    standalone_spec("redis", "7.0", &format!("{config}\n[keyspaces.k]\ndeployment = \"s\"\n{keyspace}"))
}
