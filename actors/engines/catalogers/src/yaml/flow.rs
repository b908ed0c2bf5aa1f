//! Flow collections (`[a, b]`, `{a: b}`), which may span lines.

use super::{Reader, Yaml, YamlError, scalar};
use std::borrow::Cow;

impl<'a> Reader<'a> {
    /// Parses the collection at `at`. Returns it and the offset after its closing bracket.
    pub(super) fn flow(&mut self, at: usize) -> Result<(Yaml<'a>, usize), YamlError> {
        self.deeper()?;
        let answer = match self.text.as_bytes()[at] {
            b'{' => self.flow_map(at + 1),
            _ => self.flow_list(at + 1),
        };
        self.depth -= 1;
        answer
    }

    fn flow_list(&mut self, mut at: usize) -> Result<(Yaml<'a>, usize), YamlError> {
        let mut items = Vec::new();
        loop {
            at = self.skip(at);
            if self.byte(at)? == b']' {
                return Ok((self.node(Yaml::List(items))?, at + 1));
            }
            let (item, end) = self.flow_value(at)?;
            at = self.skip(end);
            let item = match self.byte(at)? {
                // A single pair: `[a: b]`.
                b':' => {
                    let key = self.key_of(item)?;
                    let (value, end) = self.flow_value_or_null(at + 1)?;
                    at = self.skip(end);
                    self.node(Yaml::Map(vec![(key, value)]))?
                }
                _ => item,
            };
            items.push(item);
            at = self.comma(at, b']')?;
        }
    }

    fn flow_map(&mut self, mut at: usize) -> Result<(Yaml<'a>, usize), YamlError> {
        let mut entries = Vec::new();
        loop {
            at = self.skip(at);
            if self.byte(at)? == b'}' {
                return Ok((self.node(Yaml::Map(entries))?, at + 1));
            }
            let (key, end) = self.flow_value(at)?;
            let key = self.key_of(key)?;
            at = self.skip(end);
            let value = match self.byte(at)? {
                b':' => {
                    let (value, end) = self.flow_value_or_null(at + 1)?;
                    at = self.skip(end);
                    value
                }
                _ => self.node(Yaml::Null)?,
            };
            entries.push((key, value));
            at = self.comma(at, b'}')?;
        }
    }

    fn comma(&self, at: usize, close: u8) -> Result<usize, YamlError> {
        match self.byte(at)? {
            b',' => Ok(at + 1),
            byte if byte == close => Ok(at),
            _ => Err(self.error("expected a comma or closing bracket in a flow collection")),
        }
    }

    fn key_of(&self, key: Yaml<'a>) -> Result<Cow<'a, str>, YamlError> {
        match key {
            Yaml::Scalar(key) => Ok(key),
            Yaml::Null => Ok(Cow::Borrowed("")),
            Yaml::List(_) | Yaml::Map(_) => {
                Err(self.error("collections are not supported as keys"))
            }
        }
    }

    fn flow_value_or_null(&mut self, at: usize) -> Result<(Yaml<'a>, usize), YamlError> {
        let at = self.skip(at);
        match self.byte(at)? {
            b',' | b']' | b'}' => Ok((self.node(Yaml::Null)?, at)),
            _ => self.flow_value(at),
        }
    }

    fn flow_value(&mut self, mut at: usize) -> Result<(Yaml<'a>, usize), YamlError> {
        // Tags and anchors are ignored.
        while matches!(self.byte(at)?, b'&' | b'!') {
            let rest = &self.text[at..];
            let end = rest.find([' ', '\t', '\n', ',', ']', '}']).unwrap_or(rest.len());
            at = self.skip(at + end);
        }
        match self.byte(at)? {
            b'[' | b'{' => self.flow(at),
            b'*' => Err(self.error("YAML aliases are not supported")),
            b'"' | b'\'' => {
                let quoted = scalar::quoted(&self.text[at..]);
                let (text, end) = quoted.ok_or_else(|| self.error("unterminated quoted scalar"))?;
                Ok((self.node(Yaml::Scalar(text))?, at + end))
            }
            _ => self.flow_plain(at),
        }
    }

    fn flow_plain(&mut self, start: usize) -> Result<(Yaml<'a>, usize), YamlError> {
        let (mut text, mut at): (Cow<'a, str>, usize) = (Cow::Borrowed(""), start);
        loop {
            let rest = &self.text[at..];
            let end = scalar::plain_end(rest, true);
            let piece = rest[..end].trim_end();
            if text.is_empty() {
                text = Cow::Borrowed(piece);
            } else if !piece.is_empty() {
                let text = text.to_mut();
                text.push(' ');
                text.push_str(piece);
            }
            at += end;
            // A line break inside the scalar becomes a space.
            let next = self.skip(at);
            if self.text.as_bytes().get(at) != Some(&b'\n') || next == at {
                break;
            }
            at = next;
            if matches!(self.byte(at)?, b',' | b']' | b'}' | b':') {
                break;
            }
        }
        if at == start && !matches!(self.byte(at)?, b',' | b']' | b'}') {
            return Err(self.error("unexpected character in a flow collection"));
        }
        let node = match text.as_ref() {
            "" | "~" | "null" | "Null" | "NULL" => Yaml::Null,
            _ => Yaml::Scalar(text),
        };
        Ok((self.node(node)?, at))
    }

    /// Returns the next offset from `at` on that is not whitespace or a comment.
    fn skip(&self, mut at: usize) -> usize {
        loop {
            let rest = &self.text[at..];
            let trimmed = rest.trim_start_matches([' ', '\t', '\r', '\n']);
            let blank = trimmed.len() < rest.len();
            at += rest.len() - trimmed.len();
            if !blank || !trimmed.starts_with('#') {
                return at;
            }
            at += memchr::memchr(b'\n', trimmed.as_bytes()).unwrap_or(trimmed.len());
        }
    }

    fn byte(&self, at: usize) -> Result<u8, YamlError> {
        let byte = self.text.as_bytes().get(at).copied();
        byte.ok_or_else(|| self.error("unterminated flow collection"))
    }
}
