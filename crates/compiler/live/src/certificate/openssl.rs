//! The checks of OpenSSL (`x509_vfy.c` and `v3_purp.c`) that webpki lacks. Above all, webpki only reads the name, the key
//! and the name constraints of a root.

use rustls::pki_types::CertificateDer;
use x509_parser::oid_registry::{self as oid, Oid};
use x509_parser::prelude::{
    GeneralName, GeneralSubtree, NameConstraints, ParsedExtension, X509Certificate, X509Extension,
    X509Version,
};

use super::{CertificateProblem, Usage, parse};

pub(super) const OTHER_CONSTRAINTS: &str = "name constraints other than for DNS names and IP addresses";
/// The OIDs of a type of key and of its signature algorithms share a prefix: 1.2.840.113549 for RSA.
const KEY_FAMILY_BYTES: usize = 5;
/// The extensions that must not be malformed, even if they are not critical.
const RESTRICTIONS: [Oid<'static>; 9] = [
    oid::OID_X509_EXT_AUTHORITY_KEY_IDENTIFIER,
    oid::OID_X509_EXT_BASIC_CONSTRAINTS,
    oid::OID_X509_EXT_CERT_TYPE,
    oid::OID_X509_EXT_CRL_DISTRIBUTION_POINTS,
    oid::OID_X509_EXT_EXTENDED_KEY_USAGE,
    oid::OID_X509_EXT_KEY_USAGE,
    oid::OID_X509_EXT_NAME_CONSTRAINTS,
    oid::OID_X509_EXT_SUBJECT_ALT_NAME,
    oid::OID_X509_EXT_SUBJECT_KEY_IDENTIFIER,
];

/// Checks a chain whose signatures are verified. `issuers` starts with that of the leaf, and ends with the root.
pub(super) fn check_chain(
    leaf: &X509Certificate<'_>,
    issuers: &[X509Certificate<'_>],
    usage: Usage,
) -> Result<(), CertificateProblem> {
    for certificate in [leaf].into_iter().chain(issuers) {
        if certificate.extensions_map().is_err() || !certificate.extensions().iter().all(is_understood) {
            return Err(CertificateProblem::Unsupported(format!(
                "an extension of `{}`",
                certificate.subject()
            )));
        }
    }
    let mut issued = leaf;
    for (depth, issuer) in issuers.iter().enumerate() {
        let refuse =
            |reason| Err(CertificateProblem::InvalidChain(format!("`{}` {reason}", issuer.subject())));
        if !may_issue(issuer) {
            return refuse("may not issue certificates");
        }
        if !matches_authority_id(issued, issuer) {
            return refuse("has another key identifier or serial number than the issuer");
        }
        for extension in extensions(issuer) {
            match extension {
                ParsedExtension::ExtendedKeyUsage(_) if refusal(extension, usage).is_some() => {
                    return refuse("is not valid for this use");
                }
                ParsedExtension::BasicConstraints(basic)
                    if basic.path_len_constraint.is_some_and(|limit| depth > limit as usize) =>
                {
                    return refuse("allows fewer intermediates");
                }
                ParsedExtension::NameConstraints(constraints) => {
                    if !allows_common_names(constraints, leaf) {
                        return refuse("may not issue certificates for its common name");
                    }
                    // OpenSSL also applies the constraints to an email address in a subject.
                    let mut below = [leaf].into_iter().chain(&issuers[..depth]);
                    if below.any(|certificate| certificate.subject().iter_email().next().is_some())
                        && constrained_names(constraints)
                            .any(|name| matches!(name, GeneralName::RFC822Name(_)))
                    {
                        return Err(CertificateProblem::Unsupported(OTHER_CONSTRAINTS.to_owned()));
                    }
                }
                _ => {}
            }
        }
        issued = issuer;
    }
    Ok(())
}

fn extensions<'c>(certificate: &'c X509Certificate<'_>) -> impl Iterator<Item = &'c ParsedExtension<'c>> {
    certificate.extensions().iter().map(X509Extension::parsed_extension)
}

/// Follows `X509_supported_extension`.
fn is_understood(extension: &X509Extension<'_>) -> bool {
    match extension.parsed_extension() {
        ParsedExtension::BasicConstraints(_)
        | ParsedExtension::KeyUsage(_)
        | ParsedExtension::ExtendedKeyUsage(_)
        | ParsedExtension::NSCertType(_)
        | ParsedExtension::SubjectAlternativeName(_)
        | ParsedExtension::NameConstraints(_)
        | ParsedExtension::CRLDistributionPoints(_)
        | ParsedExtension::CertificatePolicies(_)
        | ParsedExtension::PolicyConstraints(_)
        | ParsedExtension::PolicyMappings(_)
        | ParsedExtension::InhibitAnyPolicy(_) => true,
        ParsedExtension::ParseError { .. } if RESTRICTIONS.contains(&extension.oid) => false,
        _ => !extension.critical,
    }
}

/// Follows `check_ca`: only a root can do without `CA:TRUE`.
pub(super) fn may_issue(certificate: &X509Certificate<'_>) -> bool {
    let Ok(key_usage) = certificate.key_usage() else { return false };
    if key_usage.as_ref().is_some_and(|uses| !uses.value.key_cert_sign()) {
        return false;
    }
    match certificate.basic_constraints() {
        Ok(Some(basic)) => basic.value.ca,
        Ok(None) => {
            is_self_signed(certificate) && (certificate.version() == X509Version::V1 || key_usage.is_some())
        }
        Err(_) => false,
    }
}

/// Like OpenSSL, this does not verify the signature. So it can be true for a leaf that has the name of its authority.
pub(super) fn is_self_signed(certificate: &X509Certificate<'_>) -> bool {
    let key = certificate.public_key().algorithm.algorithm.as_bytes();
    let signature = certificate.signature_algorithm.algorithm.as_bytes();
    // As text, because OpenSSL ignores the case and the ASN.1 string type of names.
    certificate.subject().to_string().eq_ignore_ascii_case(&certificate.issuer().to_string())
        && matches_authority_id(certificate, certificate)
        && key.iter().take(KEY_FAMILY_BYTES).eq(signature.iter().take(KEY_FAMILY_BYTES))
}

/// Follows `X509_check_akid`.
fn matches_authority_id(issued: &X509Certificate<'_>, issuer: &X509Certificate<'_>) -> bool {
    for extension in extensions(issued) {
        let ParsedExtension::AuthorityKeyIdentifier(wanted) = extension else { continue };
        if wanted.authority_cert_serial.is_some_and(|serial| serial != issuer.raw_serial()) {
            return false;
        }
        if let Some(wanted) = &wanted.key_identifier
            && extensions(issuer)
                .any(|own| matches!(own, ParsedExtension::SubjectKeyIdentifier(id) if id.0 != wanted.0))
        {
            return false;
        }
    }
    true
}

/// Follows `NAME_CONSTRAINTS_check_CN`: in a leaf without DNS names, a common name that looks like one counts as one.
fn allows_common_names(constraints: &NameConstraints<'_>, leaf: &X509Certificate<'_>) -> bool {
    if let Ok(Some(names)) = leaf.subject_alternative_name()
        && names.value.general_names.iter().any(|name| matches!(name, GeneralName::DNSName(_)))
    {
        return true;
    }
    let permitted = domains(constraints.permitted_subtrees.as_deref());
    let excluded = domains(constraints.excluded_subtrees.as_deref());
    leaf.subject().iter_common_name().all(|name| {
        let Ok(name) = name.as_str().map(str::to_ascii_lowercase) else { return false };
        if !name.contains('.') || !name.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c)) {
            return true;
        }
        let has_name = |domain: &String| {
            domain.is_empty()
                || name == *domain
                || name.ends_with(&format!(".{}", domain.trim_start_matches('.')))
        };
        (permitted.is_empty() || permitted.iter().any(has_name)) && !excluded.iter().any(has_name)
    })
}

fn domains(subtrees: Option<&[GeneralSubtree<'_>]>) -> Vec<String> {
    let mut domains = Vec::new();
    for subtree in subtrees.unwrap_or_default() {
        if let GeneralName::DNSName(domain) = subtree.base {
            domains.push(domain.to_ascii_lowercase());
        }
    }
    domains
}

fn constrained_names<'c>(constraints: &'c NameConstraints<'_>) -> impl Iterator<Item = &'c GeneralName<'c>> {
    constraints
        .permitted_subtrees
        .iter()
        .chain(&constraints.excluded_subtrees)
        .flatten()
        .map(|subtree| &subtree.base)
}

/// Whether all name constraints of an authority are of the kinds that webpki implements.
pub(super) fn only_constrains_hosts(der: &CertificateDer<'_>) -> bool {
    let Some(authority) = parse(der) else { return false };
    let Ok(Some(constraints)) = authority.name_constraints() else { return true };
    constrained_names(constraints.value)
        .all(|name| matches!(name, GeneralName::DNSName(_) | GeneralName::IPAddress(_)))
}

/// Why an extension of a certificate rules out this use.
pub(super) fn refusal(extension: &ParsedExtension<'_>, usage: Usage) -> Option<&'static str> {
    use ParsedExtension::{ExtendedKeyUsage, KeyUsage, NSCertType};
    let (is_allowed, reason) = match (extension, usage) {
        (ExtendedKeyUsage(uses), Usage::Client) => {
            (uses.client_auth, "its extended key usage lacks `clientAuth`")
        }
        (ExtendedKeyUsage(uses), Usage::Server) => {
            (uses.server_auth, "its extended key usage lacks `serverAuth`")
        }
        (KeyUsage(uses), _) => (
            uses.digital_signature()
                || uses.key_agreement()
                || usage == Usage::Server && uses.key_encipherment(),
            "its key usage lacks `digitalSignature`",
        ),
        (NSCertType(types), Usage::Client) => (types.ssl_client(), "its `nsCertType` lacks `client`"),
        (NSCertType(types), Usage::Server) => (types.ssl_server(), "its `nsCertType` lacks `server`"),
        _ => return None,
    };
    (!is_allowed).then_some(reason)
}
