//! A minimal XML reader and writer: elements, attributes and text.
//!
//! Only the five predefined entities are supported. DOCTYPE declarations are rejected, which
//! prevents entity expansion and external references.

use crate::SbomError;
use crate::limits::{SBOM_TEXT_BYTES_MAX, SBOM_XML_DEPTH_MAX};
use quick_xml::escape::resolve_xml_entity;
use quick_xml::events::{BytesStart, Event};
use quick_xml::{Reader, XmlVersion};

/// Maximum attributes per element. Real documents have at most a dozen.
const ATTRIBUTES_MAX: usize = 64;

/// A pull parser that yields the children of the current element.
pub(super) struct Xml<'a> {
    reader: Reader<&'a [u8]>,
    depth: usize,
}

/// An element whose start tag has been read. The caller must read it to its end.
#[derive(Debug)]
pub(super) struct Element {
    /// The name without its namespace prefix.
    pub(super) name: String,
    /// Attribute names keep their prefixes.
    attributes: Vec<(String, String)>,
    /// Whether the element is self-closing, so there is no end tag to read.
    empty: bool,
}

impl Element {
    pub(super) fn attribute(&self, name: &str) -> Option<&str> {
        self.attributes.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    /// Returns the CycloneDX namespace that the element declares, with a prefix or as the default.
    pub(super) fn namespace(&self) -> Option<&str> {
        let declared = |(key, value): &'_ &(String, String)| {
            (key == "xmlns" || key.starts_with("xmlns:")) && value.contains("/bom/")
        };
        self.attributes.iter().find(declared).map(|(_, value)| value.as_str())
    }
}

fn malformed(error: impl std::fmt::Display) -> SbomError {
    SbomError::Malformed(error.to_string().chars().take(200).collect())
}

fn refused(what: &str) -> SbomError {
    SbomError::Malformed(what.to_owned())
}

impl<'a> Xml<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        Self { reader: Reader::from_str(text), depth: 0 }
    }

    /// Reads up to and including the root element's start tag.
    pub(super) fn root(&mut self) -> Result<Element, SbomError> {
        loop {
            match self.reader.read_event().map_err(malformed)? {
                Event::Start(start) => return self.open(&start, false),
                Event::Empty(start) => return self.open(&start, true),
                Event::DocType(_) => {
                    return Err(refused("XML DOCTYPE declarations are not allowed"));
                }
                Event::Eof => return Err(refused("XML has no root element")),
                Event::Text(_) | Event::CData(_) | Event::GeneralRef(_) | Event::End(_) => {}
                Event::Comment(_) | Event::Decl(_) | Event::PI(_) => {}
            }
        }
    }

    fn open(&mut self, start: &BytesStart<'_>, empty: bool) -> Result<Element, SbomError> {
        let mut attributes = Vec::new();
        for attribute in start.attributes() {
            // The duplicate check is quadratic in the number of attributes.
            if attributes.len() == ATTRIBUTES_MAX {
                let max = ATTRIBUTES_MAX;
                return Err(SbomError::Limit { limit: "attributes per XML element", max });
            }
            let attribute = attribute.map_err(malformed)?;
            let value = attribute.normalized_value(XmlVersion::Implicit1_0).map_err(malformed)?;
            attributes.push((attribute.key.0.to_owned(), value.into_owned()));
        }
        if !empty {
            self.depth += 1;
        }
        if self.depth > SBOM_XML_DEPTH_MAX {
            let max = SBOM_XML_DEPTH_MAX;
            return Err(SbomError::Limit { limit: "levels of nested XML elements", max });
        }
        let name = start.local_name().as_ref().to_owned();
        Ok(Element { name, attributes, empty })
    }

    /// Returns the next child of `parent`, which must be the innermost open element, or `None` at
    /// its end.
    pub(super) fn child(&mut self, parent: &Element) -> Result<Option<Element>, SbomError> {
        if parent.empty {
            return Ok(None);
        }
        loop {
            match self.reader.read_event().map_err(malformed)? {
                Event::Start(start) => return self.open(&start, false).map(Some),
                Event::Empty(start) => return self.open(&start, true).map(Some),
                Event::End(_) => {
                    self.depth -= 1;
                    return Ok(None);
                }
                Event::DocType(_) => {
                    return Err(refused("XML DOCTYPE declarations are not allowed"));
                }
                Event::Eof => return Err(refused("XML ends inside an element")),
                Event::Text(_) | Event::CData(_) | Event::GeneralRef(_) => {}
                Event::Comment(_) | Event::Decl(_) | Event::PI(_) => {}
            }
        }
    }

    /// Reads an element's text up to its end tag, skipping nested elements.
    pub(super) fn text(&mut self, element: &Element) -> Result<String, SbomError> {
        let mut out = String::new();
        if element.empty {
            return Ok(out);
        }
        loop {
            match self.reader.read_event().map_err(malformed)? {
                Event::Text(text) => out.push_str(&text.xml10_content()),
                Event::CData(text) => out.push_str(&text.xml10_content()),
                Event::GeneralRef(reference) => {
                    let known = match reference.resolve_char_ref().map_err(malformed)? {
                        Some(c) => Some(c),
                        None => resolve_xml_entity(&reference.xml10_content())
                            .and_then(|text| text.chars().next()),
                    };
                    out.push(known.ok_or_else(|| refused("custom XML entities are not allowed"))?);
                }
                Event::Start(start) => {
                    let child = self.open(&start, false)?;
                    self.skip(&child)?;
                }
                Event::End(_) => {
                    self.depth -= 1;
                    return Ok(out);
                }
                Event::DocType(_) => {
                    return Err(refused("XML DOCTYPE declarations are not allowed"));
                }
                Event::Eof => return Err(refused("XML ends inside an element")),
                Event::Empty(_) | Event::Comment(_) | Event::Decl(_) | Event::PI(_) => {}
            }
            if out.len() > SBOM_TEXT_BYTES_MAX {
                let max = SBOM_TEXT_BYTES_MAX;
                return Err(SbomError::Limit { limit: "bytes per text value", max });
            }
        }
    }

    /// Skips to the end of an element.
    pub(super) fn skip(&mut self, element: &Element) -> Result<(), SbomError> {
        let mut open = usize::from(!element.empty);
        while open > 0 {
            match self.reader.read_event().map_err(malformed)? {
                Event::Start(_) => open += 1,
                Event::End(_) => open -= 1,
                Event::DocType(_) => {
                    return Err(refused("XML DOCTYPE declarations are not allowed"));
                }
                Event::Eof => return Err(refused("XML ends inside an element")),
                Event::Empty(_) | Event::Text(_) | Event::CData(_) | Event::GeneralRef(_) => {}
                Event::Comment(_) | Event::Decl(_) | Event::PI(_) => {}
            }
        }
        self.depth -= usize::from(!element.empty);
        Ok(())
    }
}

#[derive(Debug, Default)]
pub(super) struct XmlWriter {
    out: String,
}

impl XmlWriter {
    pub(super) fn new() -> Self {
        Self { out: "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n".to_owned() }
    }

    pub(super) fn open(&mut self, name: &str, attributes: &[(&str, &str)]) {
        self.start(name, attributes);
        self.out.push('>');
    }

    fn start(&mut self, name: &str, attributes: &[(&str, &str)]) {
        self.out.push('<');
        self.out.push_str(name);
        for (key, value) in attributes {
            self.out.push(' ');
            self.out.push_str(key);
            self.out.push_str("=\"");
            self.escaped(value, true);
            self.out.push('"');
        }
    }

    pub(super) fn close(&mut self, name: &str) {
        self.out.push_str("</");
        self.out.push_str(name);
        self.out.push('>');
    }

    /// Writes a self-closing element.
    pub(super) fn empty(&mut self, name: &str, attributes: &[(&str, &str)]) {
        self.start(name, attributes);
        self.out.push_str("/>");
    }

    /// Writes an element that contains only text.
    pub(super) fn text(&mut self, name: &str, attributes: &[(&str, &str)], text: &str) {
        self.open(name, attributes);
        self.escaped(text, false);
        self.close(name);
    }

    pub(super) fn finish(self) -> Vec<u8> {
        self.out.into_bytes()
    }

    /// Escapes text. Characters that are invalid in XML 1.0 become U+FFFD. Carriage returns, and
    /// white space that parsers would normalize in attributes, become character references.
    fn escaped(&mut self, text: &str, attribute: bool) {
        for c in text.chars() {
            match c {
                '<' => self.out.push_str("&lt;"),
                '>' => self.out.push_str("&gt;"),
                '&' => self.out.push_str("&amp;"),
                '"' if attribute => self.out.push_str("&quot;"),
                '\t' | '\n' if attribute => self.out.push_str(&format!("&#{};", u32::from(c))),
                '\r' => self.out.push_str("&#13;"),
                '\t' | '\n' => self.out.push(c),
                c if is_xml(c) => self.out.push(c),
                _ => self.out.push('\u{fffd}'),
            }
        }
    }
}

/// Returns true if the character is valid in XML 1.0 (production 2).
pub(super) const fn is_xml(c: char) -> bool {
    matches!(c, '\t' | '\n' | '\r' | '\u{20}'..='\u{d7ff}' | '\u{e000}'..='\u{fffd}'
        | '\u{10000}'..='\u{10ffff}')
}
