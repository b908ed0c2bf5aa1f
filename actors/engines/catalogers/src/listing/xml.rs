//! Parses XML project files into a small tree of elements with local names, attributes and text.
//!
//! Declared entities are never expanded, and external ones are never loaded. [`document`] rejects a
//! document type declaration; [`lenient_document`] skips it.

use super::limits::{XML_ATTRIBUTES_MAX, XML_ELEMENTS_MAX, XML_NESTING_MAX};
use quick_xml::XmlVersion;
use quick_xml::escape::resolve_xml_entity;
use quick_xml::events::{BytesStart, Event};
use quick_xml::reader::Reader;
use std::borrow::Cow;

/// Names of the characters from U+00A0 to U+00FF in XHTML 1.0 (`xhtml-lat1.ent`).
const LATIN_1_ENTITIES: &str = "nbsp iexcl cent pound curren yen brvbar sect uml copy ordf laquo \
    not shy reg macr deg plusmn sup2 sup3 acute micro para middot \
    cedil sup1 ordm raquo frac14 frac12 frac34 iquest Agrave Aacute \
    Acirc Atilde Auml Aring AElig Ccedil Egrave Eacute Ecirc Euml \
    Igrave Iacute Icirc Iuml ETH Ntilde Ograve Oacute Ocirc Otilde \
    Ouml times Oslash Ugrave Uacute Ucirc Uuml Yacute THORN szlig \
    agrave aacute acirc atilde auml aring aelig ccedil egrave eacute \
    ecirc euml igrave iacute icirc iuml eth ntilde ograve oacute ocirc \
    otilde ouml divide oslash ugrave uacute ucirc uuml yacute thorn \
    yuml";

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Element {
    /// Name without prefix.
    pub(crate) name: String,
    /// Attributes in order, names without prefix.
    pub(crate) attributes: Vec<(String, String)>,
    /// The element's own text, trimmed.
    pub(crate) text: String,
    pub(crate) children: Vec<Element>,
}

impl Element {
    /// Yields the child elements called `name`.
    pub(crate) fn all<'s>(&'s self, name: &'s str) -> impl Iterator<Item = &'s Self> {
        self.children.iter().filter(move |child| child.name == name)
    }

    /// The first of [`Self::all`].
    pub(crate) fn child(&self, name: &str) -> Option<&Self> {
        self.children.iter().find(|child| child.name == name)
    }

    /// Returns the text of the first child called `name`, unless it is empty.
    pub(crate) fn text_of(&self, name: &str) -> Option<&str> {
        self.child(name).map(|child| child.text.as_str()).filter(|text| !text.is_empty())
    }

    /// Returns an attribute. Names are case-insensitive, as in MSBuild.
    pub(crate) fn attribute(&self, name: &str) -> Option<&str> {
        let found = self.attributes.iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
        found.map(|(_, value)| value.as_str())
    }
}

/// Parses a document and returns its root. Errors include the position if it is known.
pub(crate) fn document(text: &str) -> Result<Element, String> {
    parse(text, false)
}

/// Parses a document that Maven accepts: in UTF-8, UTF-16 or ISO-8859-1, with a document type
/// declaration and with the Latin-1 entities of HTML. Any other entity stays in the text as
/// written.
pub(crate) fn lenient_document(bytes: &[u8]) -> Result<Element, String> {
    parse(&decode(bytes), true)
}

fn decode(bytes: &[u8]) -> Cow<'_, str> {
    let has_mark = matches!(bytes, [0xef | 0xfe | 0xff, ..]);
    match has_mark || std::str::from_utf8(bytes).is_ok() {
        true => kedge_artifact::encoding::to_text(bytes),
        false => bytes.iter().copied().map(char::from).collect(),
    }
}

fn latin_1_entity(name: &str) -> Option<char> {
    let mut entities = LATIN_1_ENTITIES.split(' ').zip('\u{a0}'..='\u{ff}');
    entities.find_map(|(known, character)| (known == name).then_some(character))
}

fn parse(text: &str, is_lenient: bool) -> Result<Element, String> {
    let mut reader = Reader::from_str(text);
    let config = reader.config_mut();
    config.expand_empty_elements = true;
    let mut open: Vec<Element> = Vec::new();
    let mut count = 0_usize;
    loop {
        let event = reader.read_event();
        let at = reader.buffer_position();
        let event = event.map_err(|error| format!("invalid XML at byte {at}: {error}"))?;
        match event {
            Event::Start(start) => {
                count += 1;
                if open.len() == XML_NESTING_MAX || count > XML_ELEMENTS_MAX {
                    return Err(
                        "XML has more than 64 levels of nesting or more than 200000 elements"
                            .to_owned(),
                    );
                }
                open.push(element(&start)?);
            }
            Event::End(_) => {
                let Some(mut done) = open.pop() else {
                    return Err(format!("invalid XML at byte {at}: unexpected closing tag"));
                };
                let trimmed = done.text.trim();
                if trimmed.len() < done.text.len() {
                    done.text = trimmed.to_owned();
                }
                match open.last_mut() {
                    Some(parent) => parent.children.push(done),
                    None => return Ok(done),
                }
            }
            Event::Text(piece) => push(&mut open, &piece.xml10_content()),
            Event::CData(piece) => push(&mut open, &piece.xml10_content()),
            Event::GeneralRef(reference) => {
                let character = match reference.resolve_char_ref() {
                    Ok(Some(character)) => Some(character),
                    Ok(None) => resolve_xml_entity(&reference.xml10_content())
                        .and_then(|text| text.chars().next()),
                    Err(_) => None,
                };
                let name = reference.xml10_content();
                match character.or_else(|| latin_1_entity(&name).filter(|_| is_lenient)) {
                    Some(character) => push(&mut open, character.encode_utf8(&mut [0; 4])),
                    None if is_lenient => push(&mut open, &format!("&{name};")),
                    None => return Err(format!("invalid XML at byte {at}: unknown entity")),
                }
            }
            Event::DocType(_) if is_lenient => {}
            Event::DocType(_) => {
                return Err("XML document type declarations are not supported".to_owned());
            }
            Event::Eof => return Err("XML root element is missing or not closed".to_owned()),
            Event::Empty(_) | Event::Comment(_) | Event::Decl(_) | Event::PI(_) => {}
        }
    }
}

fn push(open: &mut [Element], piece: &str) {
    if let Some(element) = open.last_mut() {
        element.text.push_str(piece);
    }
}

fn element(start: &BytesStart<'_>) -> Result<Element, String> {
    let name = start.local_name().as_ref().to_owned();
    let mut attributes = Vec::new();
    // Skip the check for duplicate attributes, which takes quadratic time.
    for attribute in start.attributes().with_checks(false) {
        let attribute = attribute.map_err(|error| error.to_string())?;
        let value = attribute.normalized_value(XmlVersion::Explicit1_0);
        let value = value.map_err(|error| error.to_string())?;
        if attributes.len() == XML_ATTRIBUTES_MAX {
            return Err("XML element has more than 64 attributes".to_owned());
        }
        attributes.push((attribute.key.local_name().as_ref().to_owned(), value.into_owned()));
    }
    Ok(Element { name, attributes, ..Element::default() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_small_tree() {
        let text = "\u{feff}<?xml version=\"1.0\"?>\n<!-- c --><p:a x=\"1 &amp; 2\"><b> t&#233;&lt;\
                    <![CDATA[<raw>]]> </b><b/><c n:Y='z'>u</c></p:a>";
        let root = document(text.trim_start_matches('\u{feff}')).unwrap();
        assert_eq!((root.name.as_str(), root.attribute("X")), ("a", Some("1 & 2")));
        assert_eq!(root.text_of("b"), Some("té<<raw>"));
        assert_eq!(
            (root.all("b").count(), root.child("c").unwrap().attribute("y")),
            (2, Some("z"))
        );
    }

    #[test]
    fn entity_bombs_and_other_hostile_documents() {
        let bomb = "<!DOCTYPE a [<!ENTITY x \"yy\"><!ENTITY z \"&x;&x;\">]><a>&z;</a>";
        assert_eq!(document(bomb).unwrap_err(), "XML document type declarations are not supported");
        let file = "<!DOCTYPE a SYSTEM \"file:///etc/passwd\"><a/>";
        assert!(document(file).is_err());
        for text in
            ["", "<a>", "<a></b>", "<a>&z;</a>", "<a x=\"&z;\"/>", "<a x>", "x", "<", "</a>"]
        {
            assert!(document(text).is_err(), "{text}");
        }
        assert!(document(&"<a>".repeat(100_000)).unwrap_err().contains("64 levels"));
        let wide = format!("<a>{}</a>", "<b/>".repeat(XML_ELEMENTS_MAX));
        assert!(document(&wide).unwrap_err().contains("200000 elements"));
        let attributes: String = (0..100).map(|index| format!(" a{index}=''")).collect();
        assert!(document(&format!("<a{attributes}/>")).unwrap_err().contains("64 attributes"));
    }
}
