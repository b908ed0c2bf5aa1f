//! Verifies XML signatures (XML Signature 1.1, as profiled by SAML Core 5.4).
//!
//! Verification returns the canonical text that was hashed. A caller that reads only this text is
//! safe from signature wrapping attacks.

use super::document::{Element, SIGNATURE, parse};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bergshamra_c14n::{C14nMode, canonicalize_doc};
use bergshamra_xml::NodeSet;
use ring::digest::{self, digest};
use ring::signature::{self as algorithms, UnparsedPublicKey, VerificationAlgorithm};

/// The only accepted canonicalization: exclusive, without comments.
const CANONICAL: &str = "http://www.w3.org/2001/10/xml-exc-c14n#";
const ENVELOPED: &str = "http://www.w3.org/2000/09/xmldsig#enveloped-signature";

/// Accepted signature algorithms. SHA-1 is excluded, and so is HMAC, so that a certificate can
/// never be used as a shared secret.
const SIGNED: [(&str, &dyn VerificationAlgorithm); 5] = [
    ("http://www.w3.org/2001/04/xmldsig-more#rsa-sha256", &algorithms::RSA_PKCS1_2048_8192_SHA256),
    ("http://www.w3.org/2001/04/xmldsig-more#rsa-sha384", &algorithms::RSA_PKCS1_2048_8192_SHA384),
    ("http://www.w3.org/2001/04/xmldsig-more#rsa-sha512", &algorithms::RSA_PKCS1_2048_8192_SHA512),
    ("http://www.w3.org/2001/04/xmldsig-more#ecdsa-sha256", &algorithms::ECDSA_P256_SHA256_FIXED),
    ("http://www.w3.org/2001/04/xmldsig-more#ecdsa-sha384", &algorithms::ECDSA_P384_SHA384_FIXED),
];

/// Accepted digest algorithms.
const HASHED: [(&str, &digest::Algorithm); 3] = [
    ("http://www.w3.org/2001/04/xmlenc#sha256", &digest::SHA256),
    ("http://www.w3.org/2001/04/xmldsig-more#sha384", &digest::SHA384),
    ("http://www.w3.org/2001/04/xmlenc#sha512", &digest::SHA512),
];

fn bytes(element: Element<'_>) -> Result<Vec<u8>, String> {
    let text: String = element.text()?.split_whitespace().collect();
    STANDARD.decode(text).map_err(|_| "a value in the signature is not valid Base64".to_owned())
}

/// Returns the prefixes whose namespaces are kept even if unused (Exclusive XML Canonicalization
/// 3).
fn prefixes(method: Element<'_>) -> Result<Vec<&str>, String> {
    let list = method.only(CANONICAL, "InclusiveNamespaces")?;
    Ok(list.map_or("", |list| list.attribute("PrefixList")).split_ascii_whitespace().collect())
}

/// Canonicalizes an element, omitting the descendant `without`.
fn canonical(
    element: Element<'_>,
    without: Option<Element<'_>>,
    prefixes: &[&str],
) -> Result<String, String> {
    let mut nodes = NodeSet::tree_without_comments(element.id, element.document);
    if let Some(left_out) = without {
        nodes.remove_id(left_out.id);
        for node in element.document.descendants(left_out.id) {
            nodes.remove_id(node);
        }
    }
    let text = canonicalize_doc(element.document, C14nMode::Exclusive, Some(&nodes), prefixes);
    let text = text.ok().and_then(|text| String::from_utf8(text).ok());
    text.ok_or_else(|| "failed to canonicalize the document".to_owned())
}

/// Checks for the two transforms that SAML allows (SAML Core 5.4.4) and returns the prefixes of the
/// second transform.
fn transforms(reference: Element<'_>) -> Result<Vec<&str>, String> {
    let steps = reference.one(SIGNATURE, "Transforms")?.children(SIGNATURE, "Transform");
    match steps.as_slice() {
        [first, second]
            if first.attribute("Algorithm") == ENVELOPED
                && second.attribute("Algorithm") == CANONICAL =>
        {
            prefixes(*second)
        }
        _ => Err("the signature uses a transform that SAML does not allow".to_owned()),
    }
}

/// Verifies the element's enveloped signature with one of `keys` and returns its canonical text.
pub(super) fn signed(element: Element<'_>, keys: &[Vec<u8>]) -> Result<String, String> {
    let signature = element.one(SIGNATURE, "Signature")?;
    let info = signature.one(SIGNATURE, "SignedInfo")?;
    let method = info.one(SIGNATURE, "CanonicalizationMethod")?;
    if method.attribute("Algorithm") != CANONICAL {
        return Err("the signature does not use exclusive canonicalization".to_owned());
    }
    let value = bytes(signature.one(SIGNATURE, "SignatureValue")?)?;
    let text = canonical(info, None, &prefixes(method)?)?;
    // From here on, read only signed data.
    let document = parse(&text)?;
    let info = Element::root(&document)?;
    let named = info.one(SIGNATURE, "SignatureMethod")?.attribute("Algorithm");
    let (_, algorithm) = SIGNED
        .into_iter()
        .find(|(name, _)| *name == named)
        .ok_or("the signature algorithm is not accepted; use RSA or ECDSA with SHA-256")?;
    let is_signed = |key: &Vec<u8>| {
        UnparsedPublicKey::new(algorithm, key).verify(text.as_bytes(), &value).is_ok()
    };
    if !keys.iter().any(is_signed) {
        return Err("the signature does not match any key in the provider's metadata".to_owned());
    }
    let reference = info.one(SIGNATURE, "Reference")?;
    let id = element.attribute("ID");
    if id.is_empty() || reference.attribute("URI").strip_prefix('#') != Some(id) {
        return Err("the signature refers to a different element".to_owned());
    }
    let named = reference.one(SIGNATURE, "DigestMethod")?.attribute("Algorithm");
    let (_, hash) = HASHED
        .into_iter()
        .find(|(name, _)| *name == named)
        .ok_or("the digest algorithm is not accepted; use SHA-256")?;
    let text = canonical(element, Some(signature), &transforms(reference)?)?;
    if digest(hash, text.as_bytes()).as_ref() != bytes(reference.one(SIGNATURE, "DigestValue")?)? {
        return Err("the content was modified after signing".to_owned());
    }
    Ok(text)
}
