//! Streams the elements of large XML documents.
//!
//! Only the five predefined entities are supported. Document type declarations are rejected, which
//! prevents entity expansion and external references. One *piece* (a tag or a text node) is in
//! memory at a time, and its size is limited while it is read.

use crate::limits;
use crate::parse::ParseError;
use quick_xml::escape::resolve_xml_entity;
use quick_xml::events::{BytesStart, Event};
use quick_xml::{Reader, XmlVersion};
use std::cell::Cell;
use std::io::{BufRead, BufReader, Read};
use std::rc::Rc;

/// An element whose start tag has been read.
#[derive(Debug)]
pub(crate) struct Element {
    /// The name without its namespace prefix.
    pub(crate) name: String,
    attributes: Vec<(String, String)>,
    /// True for a self-closing tag, which has no content or end tag to read.
    empty: bool,
}

impl Element {
    /// Returns an attribute's value, or an empty string if it is missing.
    pub(crate) fn attribute(&self, name: &str) -> &str {
        let found = self.attributes.iter().find(|(key, _)| key == name);
        found.map(|(_, value)| value.as_str()).unwrap_or_default()
    }

    /// Moves an attribute's value out of the element.
    pub(crate) fn take(&mut self, name: &str) -> String {
        let found = self.attributes.iter_mut().find(|(key, _)| key == name);
        found.map(|(_, value)| std::mem::take(value)).unwrap_or_default()
    }
}

/// How much of the next piece to decode. Large parts of documents are skipped, and skipping should
/// cost no more than reading.
#[derive(Clone, Copy, PartialEq, Eq)]
enum DecodeMode {
    Elements,
    ElementsAndText,
    Depth,
}

/// The next parser event.
enum Piece {
    Open(Element),
    Close,
    Text(String),
    Nothing,
}

/// A pull parser that returns the children of the open element. The caller must consume each
/// returned element with [`Xml::child`], [`Xml::text`] or [`Xml::skip`].
pub(crate) struct Xml<'a> {
    reader: Reader<MeteredReader<'a>>,
    spent: Rc<ByteCounts>,
    buffer: Vec<u8>,
    depth: usize,
}

impl<'a> Xml<'a> {
    pub(crate) fn new(input: impl Read + 'a) -> Self {
        let spent = Rc::new(ByteCounts::default());
        let source = BufReader::with_capacity(64 << 10, Box::new(input) as Box<dyn Read + 'a>);
        let reader = Reader::from_reader(MeteredReader { source, spent: Rc::clone(&spent) });
        Self { reader, spent, buffer: Vec::new(), depth: 0 }
    }

    /// Returns the root element, which must be named `name`.
    pub(crate) fn root(&mut self, name: &str) -> Result<Element, ParseError> {
        loop {
            match self.next(DecodeMode::Elements)? {
                Piece::Open(element) if element.name == name => return Ok(element),
                Piece::Open(element) => {
                    let found = crate::text::line(&element.name, 40);
                    return Err(format_error(&format!(
                        "expected root element '{name}', found '{found}'"
                    )));
                }
                Piece::Close | Piece::Text(_) | Piece::Nothing => {}
            }
        }
    }

    /// Returns the next child of `parent`, or `None` at its end. `parent` must be the innermost
    /// open element.
    pub(crate) fn child(&mut self, parent: &Element) -> Result<Option<Element>, ParseError> {
        if parent.empty {
            return Ok(None);
        }
        loop {
            match self.next(DecodeMode::Elements)? {
                Piece::Open(element) => return Ok(Some(element)),
                Piece::Close => return Ok(None),
                Piece::Text(_) | Piece::Nothing => {}
            }
        }
    }

    /// Consumes an element and returns its text, skipping nested elements.
    pub(crate) fn text(&mut self, element: &Element) -> Result<String, ParseError> {
        let mut out = String::new();
        if element.empty {
            return Ok(out);
        }
        loop {
            match self.next(DecodeMode::ElementsAndText)? {
                Piece::Text(text) => out.push_str(&text),
                Piece::Open(child) => self.skip(&child)?,
                Piece::Close => return Ok(out),
                Piece::Nothing => {}
            }
            if out.len() as u64 > limits::XML_PIECE_BYTES {
                return Err(over("XML tag or text size in bytes", limits::XML_PIECE_BYTES));
            }
        }
    }

    /// Consumes an element and discards it.
    pub(crate) fn skip(&mut self, element: &Element) -> Result<(), ParseError> {
        if element.empty {
            return Ok(());
        }
        let outside = self.depth - 1;
        while self.depth > outside {
            self.next(DecodeMode::Depth)?;
        }
        Ok(())
    }

    fn next(&mut self, want: DecodeMode) -> Result<Piece, ParseError> {
        let mut buffer = std::mem::take(&mut self.buffer);
        buffer.clear();
        self.spent.piece.set(0);
        let piece = match self.reader.read_event_into(&mut buffer) {
            Ok(event) => piece(&event, want),
            Err(error) => Err(match self.spent.over.get() {
                Some((name, limit)) => over(name, limit),
                None => malformed(error),
            }),
        }?;
        self.buffer = buffer;
        match &piece {
            Piece::Open(element) if !element.empty => self.depth += 1,
            Piece::Close => self.depth = self.depth.saturating_sub(1),
            Piece::Open(_) | Piece::Text(_) | Piece::Nothing => {}
        }
        if self.depth > limits::XML_DEPTH {
            return Err(over("XML nesting depth", limits::XML_DEPTH as u64));
        }
        Ok(piece)
    }
}

fn piece(event: &Event<'_>, want: DecodeMode) -> Result<Piece, ParseError> {
    let text = want == DecodeMode::ElementsAndText;
    Ok(match event {
        Event::Start(_) if want == DecodeMode::Depth => {
            Piece::Open(Element { name: String::new(), attributes: Vec::new(), empty: false })
        }
        Event::Empty(_) if want == DecodeMode::Depth => Piece::Nothing,
        Event::Start(start) => Piece::Open(open(start, false)?),
        Event::Empty(start) => Piece::Open(open(start, true)?),
        Event::End(_) => Piece::Close,
        Event::DocType(_) => {
            return Err(format_error("XML document type declarations are not allowed"));
        }
        Event::Eof => return Err(format_error("XML ends before the root element is closed")),
        Event::Text(found) if text => Piece::Text(found.xml10_content().into_owned()),
        Event::CData(found) if text => Piece::Text(found.xml10_content().into_owned()),
        Event::GeneralRef(reference) if text => {
            let known = match reference.resolve_char_ref().map_err(malformed)? {
                Some(c) => Some(c),
                None => resolve_xml_entity(&reference.xml10_content())
                    .and_then(|text| text.chars().next()),
            };
            Piece::Text(
                known.ok_or_else(|| format_error("custom XML entities are not allowed"))?.into(),
            )
        }
        Event::Text(_) | Event::CData(_) | Event::GeneralRef(_) => Piece::Nothing,
        Event::Comment(_) | Event::Decl(_) | Event::PI(_) => Piece::Nothing,
    })
}

fn open(start: &BytesStart<'_>, empty: bool) -> Result<Element, ParseError> {
    let mut attributes = Vec::new();
    for attribute in start.attributes() {
        // Limit the number of attributes, because the check for duplicates takes quadratic time.
        if attributes.len() == limits::XML_ATTRIBUTES {
            return Err(over("number of XML attributes", limits::XML_ATTRIBUTES as u64));
        }
        let attribute = attribute.map_err(malformed)?;
        let value = attribute.normalized_value(XmlVersion::Implicit1_0).map_err(malformed)?;
        attributes.push((attribute.key.0.to_owned(), value.into_owned()));
    }
    let name = start.local_name().as_ref().to_owned();
    Ok(Element { name, attributes, empty })
}

fn malformed(error: impl std::fmt::Display) -> ParseError {
    ParseError::Format(crate::text::line(&error.to_string(), 200))
}

fn format_error(what: &str) -> ParseError {
    ParseError::Format(what.to_owned())
}

fn over(name: &'static str, limit: u64) -> ParseError {
    ParseError::Limit { name, limit }
}

/// Counts of the bytes read so far.
#[derive(Debug, Default)]
struct ByteCounts {
    /// Bytes of the current piece.
    piece: Cell<u64>,
    /// Bytes of the whole document.
    whole: Cell<u64>,
    /// The limit that was exceeded, if any.
    over: Cell<Option<(&'static str, u64)>>,
}

/// A reader that stops an oversized piece before it fills memory, because the XML parser buffers
/// each piece completely.
struct MeteredReader<'a> {
    source: BufReader<Box<dyn Read + 'a>>,
    spent: Rc<ByteCounts>,
}

impl Read for MeteredReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
        let available = self.fill_buf()?;
        let length = available.len().min(buffer.len());
        buffer[..length].copy_from_slice(&available[..length]);
        self.consume(length);
        Ok(length)
    }
}

impl BufRead for MeteredReader<'_> {
    fn fill_buf(&mut self) -> std::io::Result<&[u8]> {
        let over = if self.spent.piece.get() > limits::XML_PIECE_BYTES {
            Some(("XML tag or text size in bytes", limits::XML_PIECE_BYTES))
        } else if self.spent.whole.get() > limits::XML_BYTES {
            Some(("XML document size in bytes", limits::XML_BYTES))
        } else {
            None
        };
        if let Some((name, _)) = over {
            self.spent.over.set(over);
            return Err(std::io::Error::other(name));
        }
        self.source.fill_buf()
    }

    fn consume(&mut self, count: usize) {
        self.spent.piece.set(self.spent.piece.get() + count as u64);
        self.spent.whole.set(self.spent.whole.get() + count as u64);
        self.source.consume(count);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn children_texts_and_ends() {
        let text = "<a><b x='1 &lt; 2'/><c>t&amp;<!-- no --><d>inner</d>u</c><e><f/></e></a>";
        let mut xml = Xml::new(text.as_bytes());
        let root = xml.root("a").unwrap();
        let b = xml.child(&root).unwrap().unwrap();
        assert_eq!((b.name.as_str(), b.attribute("x"), b.attribute("y")), ("b", "1 < 2", ""));
        assert!(xml.child(&b).unwrap().is_none());
        let c = xml.child(&root).unwrap().unwrap();
        assert_eq!(xml.text(&c).unwrap(), "t&u");
        let e = xml.child(&root).unwrap().unwrap();
        xml.skip(&e).unwrap();
        assert!(xml.child(&root).unwrap().is_none());
    }

    #[test]
    fn rejects_bombs_and_truncated_documents() {
        let check = |text: String, expect: &str| {
            let mut xml = Xml::new(text.as_bytes());
            let read = xml.root("a").and_then(|root| {
                while let Some(child) = xml.child(&root)? {
                    xml.text(&child)?;
                }
                Ok(())
            });
            let error = read.unwrap_err().to_string();
            assert!(error.contains(expect), "{expect}: {error}");
        };
        check("<!DOCTYPE a [<!ENTITY x \"y\">]><a>&x;</a>".into(), "document type declarations");
        check("<a><b>&x;</b></a>".into(), "entities");
        check("<a><b>".into(), "ends before");
        check("<b/>".into(), "expected root element 'a'");
        check("<a>".repeat(limits::XML_DEPTH + 1), "XML nesting depth");
        check(format!("<a><b>{}", "x".repeat(5 << 20)), "XML tag or text size in bytes");
        check(format!("<a {}", "x".repeat(5 << 20)), "XML tag or text size in bytes");
        let attributes: String = (0..99).map(|n| format!("a{n}='' ")).collect();
        check(format!("<a {attributes}/>"), "number of XML attributes");
    }
}
