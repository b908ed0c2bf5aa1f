//! Strict XML helpers for SAML that reject ambiguous documents.

use crate::limits::{ANSWER_BYTES_MAX, XML_DEPTH_MAX};
use uppsala::{Document, NodeId, NodeKind, Parser};

/// Assertions (SAML Core 2.3).
pub(super) const ASSERTION: &str = "urn:oasis:names:tc:SAML:2.0:assertion";
/// Requests and responses (SAML Core 3).
pub(super) const PROTOCOL: &str = "urn:oasis:names:tc:SAML:2.0:protocol";
/// Provider metadata (SAML Metadata 2).
pub(super) const METADATA: &str = "urn:oasis:names:tc:SAML:2.0:metadata";
/// Signatures (XML Signature 1.1).
pub(super) const SIGNATURE: &str = "http://www.w3.org/2000/09/xmldsig#";

/// Parses a document. Rejects DTDs, which could redefine the meaning of its text.
pub(super) fn parse(text: &str) -> Result<Document<'_>, String> {
    if text.len() > ANSWER_BYTES_MAX {
        return Err(format!("the document exceeds the limit of {ANSWER_BYTES_MAX} bytes"));
    }
    let parser = Parser::new().with_forbid_dtd(true).with_max_depth(XML_DEPTH_MAX);
    // The parser's message could quote the document.
    parser.parse(text).map_err(|_| "the document is not valid XML or has a DTD".to_owned())
}

/// Parses a login response, allowing only elements and text. A comment inside a name has caused
/// other implementations to read only part of the name.
pub(super) fn parse_strict(text: &str) -> Result<Document<'_>, String> {
    let body = text.trim_start().strip_prefix("<?xml ");
    let body = body.and_then(|rest| rest.split_once("?>")).map_or(text, |(_, body)| body);
    if body.contains("<!") || body.contains("<?") {
        return Err("the document contains a comment, DTD or processing instruction".to_owned());
    }
    parse(text)
}

#[derive(Clone, Copy)]
pub(super) struct Element<'d> {
    pub(super) document: &'d Document<'d>,
    pub(super) id: NodeId,
}

impl<'d> Element<'d> {
    pub(super) fn root(document: &'d Document<'d>) -> Result<Self, String> {
        let id = document.document_element().ok_or("the document is empty")?;
        Ok(Self { document, id })
    }

    pub(super) fn is(self, namespace: &str, name: &str) -> bool {
        self.document.element(self.id).is_some_and(|it| it.matches_name_ns(namespace, name))
    }

    pub(super) fn children(self, namespace: &str, name: &str) -> Vec<Self> {
        let found = self.document.child_elements_by_name_ns(self.id, namespace, name);
        found.into_iter().map(|id| Self { id, ..self }).collect()
    }

    /// Returns the child with this name, if any. Duplicates are an error because implementations
    /// may disagree on which duplicate applies.
    pub(super) fn only(self, namespace: &str, name: &str) -> Result<Option<Self>, String> {
        match self.children(namespace, name).as_slice() {
            [] => Ok(None),
            [one] => Ok(Some(*one)),
            _ => Err(format!("multiple {name} elements")),
        }
    }

    /// Returns the required child with this name.
    pub(super) fn one(self, namespace: &str, name: &str) -> Result<Self, String> {
        self.only(namespace, name)?.ok_or_else(|| format!("missing {name} element"))
    }

    /// Returns an attribute without a namespace, or an empty string if it is missing.
    pub(super) fn attribute(self, name: &str) -> &'d str {
        let attributes = self.document.element(self.id).map(|it| it.attributes.as_slice());
        let mut attributes = attributes.unwrap_or_default().iter();
        let found = attributes
            .find(|it| it.name.namespace_uri.is_none() && it.name.local_name.as_ref() == name);
        found.map_or("", |it| it.value.as_ref())
    }

    /// Returns the trimmed text. Child elements are an error because they make the text ambiguous.
    pub(super) fn text(self) -> Result<String, String> {
        let mut text = String::new();
        for child in self.document.children_iter(self.id) {
            match self.document.node_kind(child) {
                Some(NodeKind::Text(part) | NodeKind::CData(part)) => text.push_str(part),
                Some(NodeKind::Comment(_)) => {}
                _ => return Err("an element has child elements instead of text".to_owned()),
            }
        }
        Ok(text.trim().to_owned())
    }
}

/// Escapes text for an XML attribute or element.
pub(super) fn escape(text: &str) -> String {
    let text = text.replace('&', "&amp;").replace('<', "&lt;");
    text.replace('>', "&gt;").replace('"', "&quot;")
}
