//! Lets webpki read two kinds of leaf certificate that it refuses for their form, and that OpenSSL accepts: those of
//! version 1, and those marked `CA:TRUE`. The usual `openssl` commands make both.
//!
//! webpki gets a copy in the form that it expects, and checks the chain, the name and the handshake as for any other
//! certificate. The copy has the same names, dates and key, and cannot act as an authority. Its issuer never signed the
//! copy, so [`OriginalSignature`] verifies the signature over the original.

use pkcs8::der::{Any, Decode, Encode, Tag, TagNumber};
use rustls::pki_types::{
    AlgorithmIdentifier, CertificateDer, InvalidSignature, SignatureVerificationAlgorithm,
};
use x509_parser::prelude::{ParsedExtension, X509Version};

use super::parse;

/// The fields of a `TBSCertificate` without a version and without extensions (RFC 5280, 4.1).
const VERSION_1_FIELDS: usize = 6;
/// `[0] { INTEGER 2 }`
const VERSION_3: [u8; 5] = [0xa0, 3, 2, 1, 2];
const EXTENSIONS_TAG: Tag = Tag::ContextSpecific { constructed: true, number: TagNumber(3) };

/// The certificate in the form that webpki expects. Most certificates stay as they are.
pub(crate) fn normalize(der: &CertificateDer<'_>) -> CertificateDer<'static> {
    rewrite(der).unwrap_or_else(|| der.to_vec()).into()
}

/// `None` if the certificate is of neither kind, or malformed.
fn rewrite(der: &CertificateDer<'_>) -> Option<Vec<u8>> {
    let parsed = parse(der)?;
    let mut fields = Vec::<Any>::from_der(parsed.tbs_certificate.as_ref()).ok()?;
    if parsed.version() == X509Version::V1 && fields.len() == VERSION_1_FIELDS {
        fields.insert(0, Any::from_der(&VERSION_3).ok()?);
    } else if parsed.is_ca() {
        let encoded = Vec::<Any>::from_der(fields.pop()?.value()).ok()?;
        if encoded.len() != parsed.extensions().len() {
            return None;
        }
        let mut kept = Vec::new();
        for (encoded, extension) in encoded.into_iter().zip(parsed.extensions()) {
            if !matches!(extension.parsed_extension(), ParsedExtension::BasicConstraints(_)) {
                kept.push(encoded);
            }
        }
        fields.push(Any::new(EXTENSIONS_TAG, kept.to_der().ok()?).ok()?);
    } else {
        return None;
    }
    let mut parts = Vec::<Any>::from_der(der).ok()?;
    *parts.first_mut()? = Any::encode_from(&fields).ok()?;
    parts.to_der().ok()
}

/// A signature algorithm that verifies `original` when it is asked about `normalized`. Both are the signed part of a leaf.
#[derive(Debug)]
pub(super) struct OriginalSignature<'a> {
    pub(super) algorithm: &'a dyn SignatureVerificationAlgorithm,
    pub(super) original: &'a [u8],
    pub(super) normalized: &'a [u8],
}

impl SignatureVerificationAlgorithm for OriginalSignature<'_> {
    fn verify_signature(&self, key: &[u8], message: &[u8], signature: &[u8]) -> Result<(), InvalidSignature> {
        let signed = if message == self.normalized { self.original } else { message };
        self.algorithm.verify_signature(key, signed, signature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.algorithm.public_key_alg_id()
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.algorithm.signature_alg_id()
    }
}
