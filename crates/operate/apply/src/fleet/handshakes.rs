//! Validates the certificate files before any server loads them: the nodes must accept each other, and our connections.

use cachewright_change::running::certificate::{
    CertificateFault, HostCertificates, LinkSide, TlsFiles, check_handshake,
};
use cachewright_live::{Error, TlsConfigError, Usage};
use cachewright_model::links::Link;
use cachewright_servers::names::TLS_AUTH_CLIENTS;
use time::OffsetDateTime;

use super::Fleet;
use crate::node::DeclaredNode;

/// Finds the first fault in the certificate files of each node. Needs [`Fleet::logins`].
pub(crate) fn validate_certificates(fleet: &mut Fleet<'_>) {
    let now = OffsetDateTime::now_utc();
    let mut faults = Vec::new();
    for (index, node) in fleet.nodes.iter().enumerate() {
        let fault = node.check_key(Usage::Server).or_else(|| node.check_key(Usage::Client));
        faults.extend(fault.map(|fault| (index, fault)));
    }
    faults.extend(faults_of_links(fleet, now));
    for (index, node) in fleet.nodes.iter().enumerate() {
        faults.extend(check_own_connection(fleet, index, node, now).err().map(|fault| (index, fault)));
    }
    for (index, fault) in faults {
        fleet.nodes[index].certificates.fault.get_or_insert(fault);
    }
}

/// The faults in TLS handshakes between nodes. Each comes with the index of the node that it blocks: the owner of
/// the certificate if that is selected, and otherwise its peer.
fn faults_of_links(fleet: &Fleet<'_>, now: OffsetDateTime) -> Vec<(usize, CertificateFault)> {
    let mut faults = Vec::new();
    for link in fleet.model.fleet().links().into_iter().filter(Link::uses_tls) {
        let Some(client) = fleet.declared_at(link.client) else { continue };
        let Some(server) = fleet.declared_at(link.server) else { continue };
        let mut handshakes = vec![(server, client, Usage::Server)];
        if link.checks_client_certificate() {
            handshakes.push((client, server, Usage::Client));
        }
        for (owner, peer, usage) in handshakes {
            let user = if usage == Usage::Client { link.certificate_user() } else { None };
            if let Err(fault) = check_nodes(owner, peer, usage, now).and_then(|()| check_user(owner, user)) {
                let blocked = if owner.is_selected { owner } else { peer };
                let index = fleet.nodes.iter().position(|node| std::ptr::eq(node, blocked));
                faults.extend(index.map(|index| (index, fault)));
            }
        }
    }
    faults
}

/// Checks that the client certificate of a node logs it in as `user`, if it has to.
fn check_user(node: &DeclaredNode<'_>, user: Option<&str>) -> Result<(), CertificateFault> {
    if let Some(user) = user
        && let Some(certificate) = node.certificates.on_disk.shown_as(Usage::Client)
        && certificate.common_name().as_deref() != Some(user)
    {
        return Err(CertificateFault::WrongUser { owner: node.node.name(), user: user.to_owned() });
    }
    Ok(())
}

/// Checks that we can connect to a node once it has loaded its files. Our connection represents those of its
/// clients, whose host names we do not know.
fn check_own_connection(
    fleet: &Fleet<'_>,
    index: usize,
    node: &DeclaredNode<'_>,
    now: OffsetDateTime,
) -> Result<(), CertificateFault> {
    let files = &node.certificates.on_disk;
    if let Err(error @ Error::TlsConfig(TlsConfigError::InvalidKey(_))) = &fleet.logins[index]
        && !node.node.deployment.is_memcached()
    {
        return Err(CertificateFault::Untrusted(error.clone()));
    }
    // The first way to connect is the one that the spec describes.
    let declared = fleet.logins[index].as_deref().ok().and_then(<[_]>::first);
    let Some(way) = declared else { return Ok(()) };
    let Some(certificate) = files.shown_as(Usage::Server) else { return Ok(()) };
    let Some(client) = &way.tls else { return Ok(()) };
    client.verify(&certificate, &way.address.host, now).map_err(CertificateFault::Untrusted)?;

    let checks_clients =
        node.node.directives().is_some_and(|config| !config.has_flag(TLS_AUTH_CLIENTS, "no"));
    if !checks_clients {
        return Ok(());
    }
    // Without `--cert`, we show the node's own certificate. `client` lacks it if it is only for servers.
    if fleet.access.tls.certificate.is_none() {
        return check_nodes(node, node, Usage::Client, now);
    }
    let Some(own) = client.certificate() else { return Ok(()) };
    let own = TlsFiles { certificate: Some(own.clone()), ..TlsFiles::default() };
    let owner = LinkSide { name: "`--cert`", files: HostCertificates { on_disk: &own, loaded: None } };
    check_handshake(
        owner,
        LinkSide { name: &node.node.name(), files: node.certificates.files() },
        Usage::Client,
        now,
    )
}

/// Checks that `peer` accepts the certificate that `owner` shows as a server or as a client.
fn check_nodes(
    owner: &DeclaredNode<'_>,
    peer: &DeclaredNode<'_>,
    usage: Usage,
    now: OffsetDateTime,
) -> Result<(), CertificateFault> {
    check_handshake(
        LinkSide { name: &owner.node.name(), files: owner.certificates.files() },
        LinkSide { name: &peer.node.name(), files: peer.certificates.files() },
        usage,
        now,
    )
}
