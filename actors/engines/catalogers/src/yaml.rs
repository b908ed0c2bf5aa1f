//! A parser for the YAML in lock files and simple handwritten files: block and flow maps and lists;
//! plain, quoted and block scalars; comments; and multiple documents. This module parses the block
//! structure, `flow` parses bracketed collections, and `scalar` decodes scalars.
//!
//! Source: a subset of YAML 1.2.2 (yaml.org). Scalars are untyped, so `1.10` stays `1.10`. Tags and
//! anchors are skipped. Aliases are rejected, so the output is never larger than the input. An
//! empty line inside a plain scalar becomes a space. Input that exceeds `NESTING_MAX` or
//! `NODES_MAX`, or is outside the subset, is an error with a line number.

mod flow;
mod limits;
mod scalar;
#[cfg(test)]
mod tests;

use self::limits::{NESTING_MAX, NODES_MAX};
use std::borrow::Cow;

/// A node of a document.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Yaml<'a> {
    /// An empty value, `~` or `null`.
    Null,
    /// A string as written, with escapes resolved if it was quoted.
    Scalar(Cow<'a, str>),
    /// `- a` or `[a]`.
    List(Vec<Yaml<'a>>),
    /// `a: b` or `{a: b}`, in order, repeated keys included.
    Map(Vec<(Cow<'a, str>, Yaml<'a>)>),
}

impl<'a> Yaml<'a> {
    /// Returns the value of the first matching key in a map. Takes linear time, so build an index
    /// for many lookups in a large map.
    #[must_use]
    pub fn get(&self, key: &str) -> Option<&Self> {
        self.entries().iter().find(|(name, _)| name == key).map(|(_, value)| value)
    }

    /// Returns the text of a scalar.
    #[must_use]
    pub fn text(&self) -> Option<&str> {
        match self {
            Self::Scalar(text) => Some(text),
            Self::Null | Self::List(_) | Self::Map(_) => None,
        }
    }

    /// Returns the text of the scalar at `key`.
    #[must_use]
    pub fn field(&self, key: &str) -> Option<&str> {
        self.get(key)?.text()
    }

    /// Returns the items of a list; empty for other nodes.
    #[must_use]
    pub fn items(&self) -> &[Self] {
        match self {
            Self::List(items) => items,
            Self::Null | Self::Scalar(_) | Self::Map(_) => &[],
        }
    }

    /// Returns the entries of a map; empty for other nodes.
    #[must_use]
    pub fn entries(&self) -> &[(Cow<'a, str>, Self)] {
        match self {
            Self::Map(entries) => entries,
            Self::Null | Self::Scalar(_) | Self::List(_) => &[],
        }
    }
}

/// A syntax error or an exceeded limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("line {line}: {what}")]
pub struct YamlError {
    /// One-based line number.
    pub line: usize,
    pub what: &'static str,
}

/// Parses a single document. Empty input is [`Yaml::Null`].
///
/// # Errors
/// Fails if the YAML is invalid or unsupported, exceeds a limit, or has several documents.
pub fn document(text: &str) -> Result<Yaml<'_>, YamlError> {
    let mut reader = Reader::of(text);
    let first = reader.document()?;
    match reader.document()? {
        None => Ok(first.unwrap_or(Yaml::Null)),
        Some(_) => Err(reader.error("unexpected second document")),
    }
}

/// Parses all documents in `text`.
pub(crate) fn documents(text: &str) -> Result<Vec<Yaml<'_>>, YamlError> {
    let mut reader = Reader::of(text);
    let mut documents = Vec::new();
    while let Some(document) = reader.document()? {
        documents.push(document);
    }
    Ok(documents)
}

/// A line, or the rest of a line after a list dash.
#[derive(Debug, Clone, Copy)]
struct Line<'a> {
    /// Column of the first non-space character.
    indent: usize,
    /// The text from that column on, without trailing whitespace.
    body: &'a str,
    /// Offset of `body` in the input.
    at: usize,
}

impl Line<'_> {
    fn is_item(&self) -> bool {
        self.body == "-" || self.body.starts_with("- ") || self.body.starts_with("-\t")
    }

    fn is_explicit_key(&self) -> bool {
        self.body == "?" || self.body.starts_with("? ")
    }

    fn is_marker(&self) -> bool {
        let mark = |mark: &str| {
            self.body
                .strip_prefix(mark)
                .is_some_and(|rest| rest.is_empty() || rest.starts_with(' '))
        };
        self.indent == 0 && (mark("---") || mark("..."))
    }
}

/// Returns true if the text after a colon or dash is empty or a comment.
fn is_blank(rest: &str) -> bool {
    rest.is_empty() || rest.starts_with('#')
}

struct Reader<'a> {
    text: &'a str,
    /// Offset of the next line.
    next: usize,
    /// One-based number of the last line read.
    number: usize,
    /// The line being read; its end is `next`.
    line: Option<Line<'a>>,
    nodes: usize,
    depth: usize,
}

impl<'a> Reader<'a> {
    fn of(text: &'a str) -> Self {
        let next = if text.starts_with('\u{feff}') { '\u{feff}'.len_utf8() } else { 0 };
        Self { text, next, number: 0, line: None, nodes: 0, depth: 0 }
    }

    fn error(&self, what: &'static str) -> YamlError {
        YamlError { line: self.number.max(1), what }
    }

    fn node(&mut self, node: Yaml<'a>) -> Result<Yaml<'a>, YamlError> {
        self.nodes += 1;
        if self.nodes > NODES_MAX {
            Err(self.error("more than 1000000 YAML nodes"))
        } else {
            Ok(node)
        }
    }

    fn deeper(&mut self) -> Result<(), YamlError> {
        self.depth += 1;
        match self.depth > NESTING_MAX {
            true => Err(self.error("YAML is nested more than 64 levels deep")),
            false => Ok(()),
        }
    }

    /// Peeks at the next line with content. Returns `None` at the end of the input.
    fn raw_line(&mut self) -> Result<Option<Line<'a>>, YamlError> {
        while self.line.is_none() && self.next < self.text.len() {
            let start = self.next;
            let rest = &self.text[start..];
            let end = memchr::memchr(b'\n', rest.as_bytes());
            self.next = end.map_or(self.text.len(), |end| start + end + 1);
            self.number += 1;
            let whole = &rest[..end.unwrap_or(rest.len())];
            let body = whole.trim_start_matches(' ');
            let indent = whole.len() - body.len();
            let trimmed = body.trim_end();
            if is_blank(trimmed.trim_start()) {
                continue;
            }
            if trimmed.starts_with('\t') {
                return Err(self.error("tabs are not allowed in indentation"));
            }
            self.line = Some(Line { indent, body: trimmed, at: start + indent });
        }
        Ok(self.line)
    }

    /// Peeks at the next line with content in the current document.
    fn peek(&mut self) -> Result<Option<Line<'a>>, YamlError> {
        Ok(self.raw_line()?.filter(|line| !line.is_marker()))
    }

    fn advance(&mut self) {
        self.line = None;
    }

    /// Treats `body`, a suffix of the current line, as a line of its own.
    fn enter(&mut self, line: Line<'a>, body: &'a str) {
        let behind = line.body.len() - body.len();
        self.line = Some(Line { indent: line.indent + behind, body, at: line.at + behind });
    }

    fn document(&mut self) -> Result<Option<Yaml<'a>>, YamlError> {
        let mut begun = false;
        while let Some(line) = self.raw_line()? {
            let directive = !begun && line.indent == 0 && line.body.starts_with('%');
            if !directive && !line.is_marker() {
                break;
            }
            if line.body.starts_with("---") {
                if begun {
                    return Ok(Some(Yaml::Null));
                }
                begun = true;
                let content = line.body[3..].trim_start();
                if !is_blank(content) {
                    self.enter(line, content);
                    return self.content();
                }
            }
            self.advance();
        }
        if self.peek()?.is_none() {
            return Ok(begun.then_some(Yaml::Null));
        }
        self.content()
    }

    fn content(&mut self) -> Result<Option<Yaml<'a>>, YamlError> {
        let content = self.below(None)?;
        match self.peek()? {
            None => Ok(Some(content)),
            Some(_) => Err(self.error("unexpected content after the root node")),
        }
    }

    /// Parses the node on the following lines that are indented more than `parent`.
    fn below(&mut self, parent: Option<usize>) -> Result<Yaml<'a>, YamlError> {
        match self.peek()? {
            Some(line) if parent.is_none_or(|parent| line.indent > parent) => {
                self.deeper()?;
                let node = self.here(line, parent);
                self.depth -= 1;
                node
            }
            _ => self.node(Yaml::Null),
        }
    }

    /// The node that starts with this line.
    fn here(&mut self, line: Line<'a>, parent: Option<usize>) -> Result<Yaml<'a>, YamlError> {
        if line.is_item() {
            return self.list(line.indent);
        }
        if line.is_explicit_key() || self.split_key(line)?.is_some() {
            return self.map(line.indent);
        }
        self.value(line, line.body, parent)
    }

    fn list(&mut self, indent: usize) -> Result<Yaml<'a>, YamlError> {
        let mut items = Vec::new();
        while let Some(line) = self.peek()?.filter(|line| line.indent == indent && line.is_item()) {
            let rest = line.body[1..].trim_start();
            if is_blank(rest) {
                self.advance();
            } else {
                self.enter(line, rest);
            }
            items.push(self.below(Some(indent))?);
        }
        self.aligned(indent)?;
        self.node(Yaml::List(items))
    }

    fn map(&mut self, indent: usize) -> Result<Yaml<'a>, YamlError> {
        let mut entries = Vec::new();
        while let Some(line) = self.peek()?.filter(|line| line.indent == indent && !line.is_item())
        {
            let (key, line, rest) = self.key(line)?;
            let value = match is_blank(rest) {
                true => {
                    self.advance();
                    self.value_below(indent)?
                }
                false => self.value(line, rest, Some(indent))?,
            };
            entries.push((key, value));
        }
        self.aligned(indent)?;
        self.node(Yaml::Map(entries))
    }

    /// Rejects a leftover line that is indented more than the block that just ended.
    fn aligned(&mut self, indent: usize) -> Result<(), YamlError> {
        match self.peek()? {
            Some(line) if line.indent > indent => Err(self.error("unexpected indentation")),
            _ => Ok(()),
        }
    }

    /// Parses a value on the lines below its key. A list may have the same indentation as the key.
    fn value_below(&mut self, indent: usize) -> Result<Yaml<'a>, YamlError> {
        match self.peek()? {
            Some(line) if line.indent == indent && line.is_item() => {
                self.deeper()?;
                let list = self.list(indent);
                self.depth -= 1;
                list
            }
            _ => self.below(Some(indent)),
        }
    }

    /// Returns an entry's key, the line on which its value starts, and the value's text on that
    /// line.
    fn key(&mut self, line: Line<'a>) -> Result<(Cow<'a, str>, Line<'a>, &'a str), YamlError> {
        if !line.is_explicit_key() {
            let found = self.split_key(line)?;
            let (key, rest) = found.ok_or_else(|| self.error("expected a key or a list item"))?;
            return Ok((key, line, rest));
        }
        // Keys over 1,024 characters are written as `? key` and `: value` on two lines.
        let text = line.body[1..].trim_start();
        let key = scalar::alone(text).ok_or_else(|| self.error("unsupported complex key"))?;
        self.advance();
        match self.peek()? {
            Some(next) if next.indent == line.indent && next.body.starts_with(':') => {
                Ok((key, next, next.body[1..].trim_start()))
            }
            _ => Err(self.error("key has no value")),
        }
    }

    /// Splits a line of the form `key: rest`.
    fn split_key(&self, line: Line<'a>) -> Result<Option<(Cow<'a, str>, &'a str)>, YamlError> {
        let body = line.body;
        if body.starts_with(['"', '\'']) {
            let Some((key, end)) = scalar::quoted(body) else { return Ok(None) };
            let Some(rest) = body[end..].trim_start().strip_prefix(':') else { return Ok(None) };
            return Ok(Some((key, rest.trim_start())));
        }
        if body.starts_with(['[', '{', '|', '>', '*', '&', '!', '%', '@', '`', '#']) {
            return Ok(None);
        }
        let end = scalar::plain_end(body, false);
        match body[end..].strip_prefix(':') {
            Some(rest) => Ok(Some((Cow::Borrowed(body[..end].trim_end()), rest.trim_start()))),
            None => Ok(None),
        }
    }

    /// Parses the value that starts with `rest`, a suffix of the current line.
    fn value(
        &mut self,
        line: Line<'a>,
        rest: &'a str,
        parent: Option<usize>,
    ) -> Result<Yaml<'a>, YamlError> {
        let mut rest = rest;
        // Tags and anchors are ignored.
        while rest.starts_with(['&', '!']) {
            rest = rest.find([' ', '\t']).map_or("", |end| rest[end..].trim_start());
        }
        let at = line.at + (line.body.len() - rest.len());
        match rest.as_bytes().first() {
            None | Some(b'#') => {
                self.advance();
                match parent {
                    Some(parent) => self.value_below(parent),
                    None => self.below(None),
                }
            }
            Some(b'*') => Err(self.error("YAML aliases are not supported")),
            Some(b'%' | b'@' | b'`') => Err(self.error("scalar starts with a reserved character")),
            Some(b'|' | b'>') => {
                let scalar = self.block_scalar(rest, parent)?;
                self.node(Yaml::Scalar(scalar))
            }
            Some(b'"' | b'\'') => {
                let quoted = scalar::quoted(&self.text[at..]);
                let (text, end) = quoted.ok_or_else(|| self.error("unterminated quoted scalar"))?;
                self.finish_line(at + end)?;
                self.node(Yaml::Scalar(text))
            }
            Some(b'[' | b'{') => {
                let (node, end) = self.flow(at)?;
                self.finish_line(end)?;
                Ok(node)
            }
            Some(_) => self.plain(rest, parent),
        }
    }

    /// A plain scalar, with the lines that continue it.
    fn plain(&mut self, rest: &'a str, parent: Option<usize>) -> Result<Yaml<'a>, YamlError> {
        let end = scalar::plain_end(rest, false);
        if rest[end..].starts_with(':') {
            return Err(self.error("unexpected key inside a value"));
        }
        let mut text = Cow::Borrowed(rest[..end].trim_end());
        self.advance();
        while end == rest.len() {
            let Some(line) = self.peek()? else { break };
            if parent.is_some_and(|parent| line.indent <= parent) {
                break;
            }
            let end = scalar::plain_end(line.body, false);
            if line.body[end..].starts_with(':') {
                return Err(self.error("unexpected key inside a value"));
            }
            let text = text.to_mut();
            text.push(' ');
            text.push_str(line.body[..end].trim_end());
            self.advance();
            if end < line.body.len() {
                break;
            }
        }
        match text.as_ref() {
            "~" | "null" | "Null" | "NULL" => self.node(Yaml::Null),
            _ => self.node(Yaml::Scalar(text)),
        }
    }

    /// Parses a literal (`|`) or folded (`>`) block scalar.
    fn block_scalar(
        &mut self,
        header: &str,
        parent: Option<usize>,
    ) -> Result<Cow<'a, str>, YamlError> {
        let header = header.split([' ', '\t']).next().unwrap_or(header);
        let style = scalar::Block::of(header);
        let style = style.ok_or_else(|| self.error("invalid block scalar header"))?;
        self.advance();
        let outside = parent.map_or(0, |parent| parent + 1);
        let mut indent = style.indent.map(|more| outside.saturating_sub(1) + more);
        let mut lines = scalar::BlockLines::new(style);
        while self.next < self.text.len() {
            let rest = &self.text[self.next..];
            let end = memchr::memchr(b'\n', rest.as_bytes());
            let whole = &rest[..end.unwrap_or(rest.len())];
            let whole = whole.strip_suffix('\r').unwrap_or(whole);
            let own = whole.len() - whole.trim_start_matches(' ').len();
            let empty = own == whole.len();
            if !empty && own < indent.unwrap_or(outside) {
                break;
            }
            if !empty {
                indent.get_or_insert(own);
            }
            lines.push(whole.get(indent.unwrap_or(own).min(whole.len())..).unwrap_or(""));
            self.next = end.map_or(self.text.len(), |end| self.next + end + 1);
            self.number += 1;
        }
        Ok(Cow::Owned(lines.finish()))
    }

    /// Advances past a node that ends at `end`. Only a comment may follow it on that line.
    fn finish_line(&mut self, end: usize) -> Result<(), YamlError> {
        self.line = None;
        if end > self.next {
            let passed = &self.text.as_bytes()[self.next..end];
            self.number += memchr::memchr_iter(b'\n', passed).count() + 1;
            let rest = memchr::memchr(b'\n', &self.text.as_bytes()[end..]);
            self.next = rest.map_or(self.text.len(), |length| end + length + 1);
        }
        let rest = self.text[end..self.next].trim();
        match is_blank(rest) {
            true => Ok(()),
            false => Err(self.error("unexpected content after a value")),
        }
    }
}
