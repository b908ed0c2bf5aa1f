//! Identity provider metadata (SAML Metadata 2).

use super::document::{Element, METADATA, PROTOCOL, SIGNATURE, escape, parse};
use crate::discovery::check_url;
use crate::limits::KEYS_MAX;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use url::Url;
use x509_parser::prelude::{FromDer, X509Certificate};

const REDIRECT: &str = "urn:oasis:names:tc:SAML:2.0:bindings:HTTP-Redirect";

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Metadata {
    pub entity_id: String,
    /// The URL to which browsers are redirected to log in.
    pub sign_on_url: Url,
    /// Signing certificates (DER). Only their keys are used; dates and names are ignored (SAML
    /// Metadata Interoperability Profile 2.6).
    pub certificates: Vec<Vec<u8>>,
}

fn certificates(descriptor: Element<'_>) -> Result<Vec<Vec<u8>>, String> {
    let mut found = Vec::new();
    for key in descriptor.children(METADATA, "KeyDescriptor") {
        if key.attribute("use") == "encryption" {
            continue;
        }
        for data in key.one(SIGNATURE, "KeyInfo")?.children(SIGNATURE, "X509Data") {
            for certificate in data.children(SIGNATURE, "X509Certificate") {
                let text: String = certificate.text()?.split_whitespace().collect();
                let der = STANDARD.decode(text).map_err(|_| "a certificate is not valid Base64")?;
                public_key(&der).ok_or("failed to parse a certificate")?;
                found.push(der);
            }
        }
    }
    match found.len() {
        0 => Err("no signing certificate found".to_owned()),
        count if count > KEYS_MAX => {
            Err(format!("the metadata exceeds the limit of {KEYS_MAX} keys"))
        }
        _ => Ok(found),
    }
}

/// Returns a certificate's public key in the form used for verification.
pub(super) fn public_key(certificate: &[u8]) -> Option<Vec<u8>> {
    let (_, certificate) = X509Certificate::from_der(certificate).ok()?;
    Some(certificate.public_key().subject_public_key.data.to_vec())
}

impl Metadata {
    /// Parses the metadata of a single provider.
    pub fn read(text: &str) -> Result<Self, String> {
        let document = parse(text)?;
        let entity = Element::root(&document)?;
        if !entity.is(METADATA, "EntityDescriptor") {
            return Err("expected the metadata of a single provider (EntityDescriptor)".to_owned());
        }
        let entity_id = entity.attribute("entityID").to_owned();
        if entity_id.is_empty() {
            return Err("missing entityID".to_owned());
        }
        let descriptor = entity.one(METADATA, "IDPSSODescriptor")?;
        let services = descriptor.children(METADATA, "SingleSignOnService");
        let service = services.into_iter().find(|it| it.attribute("Binding") == REDIRECT);
        let service = service.ok_or("missing SingleSignOnService for HTTP-Redirect")?;
        let sign_on_url = check_url(service.attribute("Location"))
            .map_err(|what| format!("SingleSignOnService: {what}"))?;
        Ok(Self { entity_id, sign_on_url, certificates: certificates(descriptor)? })
    }

    /// Serializes the metadata as XML.
    #[must_use]
    pub fn write(&self) -> String {
        let key = |certificate: &Vec<u8>| {
            let text = STANDARD.encode(certificate);
            format!(
                "<md:KeyDescriptor use=\"signing\"><ds:KeyInfo><ds:X509Data><ds:X509Certificate>{text}\
                 </ds:X509Certificate></ds:X509Data></ds:KeyInfo></md:KeyDescriptor>"
            )
        };
        let keys: String = self.certificates.iter().map(key).collect();
        format!(
            "<md:EntityDescriptor xmlns:md=\"{METADATA}\" xmlns:ds=\"{SIGNATURE}\" entityID=\"{}\">\
             <md:IDPSSODescriptor protocolSupportEnumeration=\"{PROTOCOL}\">{keys}\
             <md:SingleSignOnService Binding=\"{REDIRECT}\" Location=\"{}\"/></md:IDPSSODescriptor>\
             </md:EntityDescriptor>\n",
            escape(&self.entity_id),
            escape(self.sign_on_url.as_str()),
        )
    }
}
