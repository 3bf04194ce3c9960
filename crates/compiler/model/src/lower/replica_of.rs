//! Lowers `replica-of`, and refuses a primary outside the spec from which the deployment could not replicate.
//!
//! cachewright does not connect to that primary, so the spec states its version.

use cachewright_diagnostic::{Diagnostic, Spanned, builtin};
use cachewright_servers::catalog::{Release, minor};

use super::context::Lowering;
use super::nodes::DEFAULT_PORT;
use crate::peers::{Address, is_host};
use crate::spec::{HostEntry, ReplicaOfSpec};
use crate::{Deployment, Host, Topology};

const RESTORE: &str = "stop the writers, and copy the keys with `cachewright restore --from`";

/// `None` if the deployment has no `replica-of`, or one that cannot work.
pub(super) fn lower(lowering: &mut Lowering<'_>, deployment: &Deployment) -> Option<Address> {
    let table = deployment.spec.replica_of.as_ref()?;
    if let Some(error) = check_topology(deployment, table) {
        lowering.diagnostics.push(error.owned_by(&deployment.name));
        return None;
    }
    let mut errors = Vec::from_iter(check_version(deployment, table));
    errors.extend(check_tls(deployment, table));
    let mut address = None;
    if let Some(text) = &table.address {
        let HostEntry { host, port } = HostEntry::parse(text);
        let parsed = Spanned::new(Address::new(host, port.unwrap_or(DEFAULT_PORT)), text.span);
        errors.extend(check_address(deployment, &lowering.hosts, &parsed));
        address = Some(parsed.value);
    }
    let is_valid = errors.is_empty();
    lowering.diagnostics.extend(errors.into_iter().map(|error| error.owned_by(&deployment.name)));
    if is_valid { address } else { None }
}

fn check_topology(deployment: &Deployment, table: &Spanned<ReplicaOfSpec>) -> Option<Diagnostic> {
    let (subject, help) = match deployment.topology {
        _ if deployment.platform.is_managed() => (deployment.platform.title(), RESTORE),
        Topology::Cluster { .. } => ("a cluster", RESTORE),
        Topology::Sentinel { .. } => (
            "a deployment with sentinels",
            "write `topology = \"replicated\"`, and add the sentinels after the cut-over",
        ),
        Topology::Standalone if deployment.nodes.len() > 1 => (
            "a standalone deployment with several servers",
            "write `topology = \"replicated\"`, or declare a deployment for each server",
        ),
        Topology::Standalone | Topology::Replicated { .. } => return None,
    };
    let title = format!("{subject} cannot replicate from a primary outside the spec");
    Some(Diagnostic::new(builtin::MISPLACED_KEY, table.span, title).help(help))
}

fn check_version(deployment: &Deployment, table: &ReplicaOfSpec) -> Option<Diagnostic> {
    let version = table.version?;
    let own = deployment.target.release();
    let engine = table.engine.map_or(own.engine, |engine| engine.value.into());
    let outside = Release { engine, versions: version.value };

    let minor_number = |release: Release| (release.versions.first.major, release.versions.first.minor);
    let has_more_commands = if outside.engine == own.engine {
        minor_number(outside) > minor_number(own)
    } else {
        // Valkey has had commands and options of its own since it was forked from this version of Redis.
        minor_number(outside) > (7, 2)
    };
    // The catalog lacks only versions that are so old that all of ours load their data.
    let writer = minor(outside.engine, outside.versions.first)?;
    let reason = if !minor(own.engine, own.versions.first)?.can_load_data_from(writer) {
        "the replica could not load the primary's data, and would ask for it again and again"
    } else if has_more_commands {
        "a replica silently skips the commands that its version lacks"
    } else {
        return None;
    };
    Some(
        Diagnostic::new(
            builtin::INVALID_FIELD,
            version.span,
            format!("{own} cannot replicate from {outside}"),
        )
        .related(deployment.version_span, "the deployment's version is set here")
        .help(format!("run {outside} or later until the cut-over; or {RESTORE}"))
        .note(reason),
    )
}

/// A standalone server replicates without TLS by default, and would send its password in plain text. The default
/// cannot depend on `replica-of`: removing that key must not change a setting, because that replaces a container.
fn check_tls(deployment: &Deployment, table: &Spanned<ReplicaOfSpec>) -> Option<Diagnostic> {
    let tls = deployment.spec.tls.as_ref()?;
    let (key, help) = match tls.replication {
        None if deployment.is_standalone() => (
            "tls.replication",
            "add `replication = true` if that address is a TLS port, and otherwise `replication = false`",
        ),
        // The server would announce port 0, and a cut-over could not find it among the primary's replicas.
        Some(uses_tls) if !uses_tls.value && !tls.has_plain_port() => (
            "tls.port",
            "a replica of a plain port needs a plain port too: add `port = 6380` for TLS, and close the plain one after the cut-over",
        ),
        _ => return None,
    };
    let title = format!("{deployment} needs `{key}` with `replica-of`");
    Some(
        Diagnostic::new(builtin::MISSING_KEY, tls.span, title)
            .related(table.span, "the primary is named here")
            .help(help),
    )
}

fn check_address(deployment: &Deployment, hosts: &[Host], address: &Spanned<Address>) -> Option<Diagnostic> {
    let own_hosts: Vec<&Host> = deployment.nodes.iter().map(|node| &hosts[node.host.0]).collect();
    let is_own = deployment.nodes.iter().zip(&own_hosts).any(|(node, host)| {
        let dialed =
            if address.is_loopback() && !host.is_loopback() { &host.address.value } else { &address.host };
        [node.first_port(), deployment.replication_port(node)].iter().any(|port| {
            Address::new(&host.address, *port).canonical() == Address::new(dialed, address.port).canonical()
        })
    });
    let shares_loopback = !deployment.platform.has_containers()
        && own_hosts
            .iter()
            .all(|host| host.is_loopback() || host.address.value == own_hosts[0].address.value);

    let (title, help) = if !is_host(&address.host) {
        (
            "`replica-of.address` is not an address".to_owned(),
            "write `HOST:PORT`, without a scheme or a login",
        )
    } else if address.is_loopback() && !shares_loopback {
        (
            format!("each server of {deployment} would look for its primary on its own loopback address"),
            "write an address at which all of them reach the primary",
        )
    } else if is_own {
        (
            format!("{} is a server of {deployment} itself", address.value),
            "give the deployment another `port` or host. To take that server over in place, see `cachewright \
             explain import#take-over-running-servers`",
        )
    } else {
        return None;
    };
    Some(Diagnostic::new(builtin::INVALID_FIELD, address.span, title).help(help))
}

#[cfg(test)]
mod tests {
    use crate::testing::lower_spec;

    #[test]
    fn a_primary_that_cannot_be_followed_is_refused() {
        let one = "hosts = ['10.0.0.1']";
        let two = "topology = 'replicated'\ninitial-primary = '10.0.0.1'\nreplicas = ['10.0.0.2']";
        let tls = "hosts = ['10.0.0.1']\ntls = { cert-file = '/a', key-file = '/b', ca-cert-file = '/c' }";
        let cases = [
            (one, "address = 'localhost:7000', version = '5.0'"),
            (two, "address = '[fd00::1]:7000', version = '7.2', engine = 'valkey'"),
            (one, "address = 'old', version = '8.0', engine = 'valkey'"),
            (one, "address = 'old', version = '7.4'"),
            (one, "address = 'old', version = '9.0', engine = 'valkey'"),
            (one, "address = 'old 6379', version = '7.2'"),
            (one, "address = 'localhost', version = '7.2'"),
            (two, "address = '10.0.0.2', version = '7.2'"),
            (two, "address = '127.0.0.1:7000', version = '7.2'"),
            (tls, "address = 'old', version = '7.2'"),
            (&tls.replace(" }", ", replication = false }"), "address = 'old', version = '7.2'"),
            ("hosts = ['10.0.0.1', '10.0.0.2']", "address = 'old', version = '7.2'"),
            ("platform = 'compose'", "address = '127.0.0.1:7000', version = '7.2'"),
        ];
        let outcomes = cases.map(|(keys, primary)| {
            let spec =
                format!("name = 'x'\n[redis.cache]\nversion = '7.2'\n{keys}\nreplica-of = {{ {primary} }}");
            let lowered = lower_spec(&spec, &[]);
            match &lowered.model.unwrap().deployments[0].replica_of {
                Some(address) => format!("ok: {address}"),
                None => lowered.diagnostics.iter().map(|error| error.title.clone()).collect(),
            }
        });
        assert_eq!(
            outcomes,
            [
                "ok: localhost:7000",
                "ok: [fd00::1]:7000",
                "Redis 7.2 cannot replicate from Valkey 8.0",
                "Redis 7.2 cannot replicate from Redis 7.4",
                "Redis 7.2 cannot replicate from Valkey 9.0",
                "`replica-of.address` is not an address",
                "localhost:6379 is a server of `cache` itself",
                "10.0.0.2:6379 is a server of `cache` itself",
                "each server of `cache` would look for its primary on its own loopback address",
                "`cache` needs `tls.replication` with `replica-of`",
                "`cache` needs `tls.port` with `replica-of`",
                "a standalone deployment with several servers cannot replicate from a primary outside the spec",
                "each server of `cache` would look for its primary on its own loopback address",
            ]
        );
    }
}
