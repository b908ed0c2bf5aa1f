//! A bounded parser for literal Erlang and Elixir terms: atoms, strings, numbers, tuples, lists and
//! maps.
//!
//! Sources: the Erlang reference manual ("Data Types"; `file:consult/1` reads such files) and the
//! Elixir syntax reference. Nothing is evaluated, and expressions are an error.

use std::borrow::Cow;

/// Depth of nested terms. Lock files have five levels.
pub(super) const TERM_DEPTH_MAX: usize = 64;

/// Maximum terms per file. Each takes about 40 bytes. The longest application resource files list a
/// few thousand modules.
pub(super) const TERMS_MAX: usize = 500_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Dialect {
    /// A sequence of terms, each ending in a period.
    Erlang,
    /// One term.
    Elixir,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Term<'a> {
    /// `name`, `'name'`, `:name`.
    Atom(Cow<'a, str>),
    /// `"text"`, `<<"text">>`.
    Text(Cow<'a, str>),
    /// A number, as written.
    Number(&'a str),
    /// `[a, b]`.
    List(Vec<Term<'a>>),
    /// `{a, b}`. `key: value` and `key => value` are also parsed as pairs.
    Tuple(Vec<Term<'a>>),
}

impl<'a> Term<'a> {
    /// Returns the content of an atom or string.
    pub(super) fn text(&self) -> Option<&str> {
        match self {
            Self::Atom(text) | Self::Text(text) => Some(text),
            Self::Number(_) | Self::List(_) | Self::Tuple(_) => None,
        }
    }

    /// Returns the elements of a tuple; empty for other terms.
    pub(super) fn tuple(&self) -> &[Term<'a>] {
        match self {
            Self::Tuple(items) => items,
            Self::Atom(_) | Self::Text(_) | Self::Number(_) | Self::List(_) => &[],
        }
    }

    /// Returns the items of a list or map; empty for other terms.
    pub(super) fn list(&self) -> &[Term<'a>] {
        match self {
            Self::List(items) => items,
            Self::Atom(_) | Self::Text(_) | Self::Number(_) | Self::Tuple(_) => &[],
        }
    }

    /// Returns the value of the first `{key, value}` pair in this list with the given key.
    pub(super) fn value(&self, key: &str) -> Option<&Term<'a>> {
        self.list().iter().find_map(|item| match item.tuple() {
            [name, value] if name.text() == Some(key) => Some(value),
            _ => None,
        })
    }
}

/// A syntax error or an exceeded limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("cannot parse Erlang or Elixir terms at byte {at}: {what}")]
pub(super) struct TermError {
    /// Byte offset.
    pub(super) at: usize,
    pub(super) what: &'static str,
}

/// Parses all terms in `text`. Fails on anything but literal terms, or if a limit is exceeded.
pub(super) fn terms(text: &str, dialect: Dialect) -> Result<Vec<Term<'_>>, TermError> {
    let mut reader = Reader { text, at: 0, dialect, terms: 0 };
    let mut out = Vec::new();
    while reader.peek().is_some() {
        out.push(reader.term(0)?);
        if dialect == Dialect::Erlang {
            reader.expect(".")?;
        }
    }
    Ok(out)
}

struct Reader<'a> {
    text: &'a str,
    at: usize,
    dialect: Dialect,
    terms: usize,
}

impl<'a> Reader<'a> {
    fn error<T>(&self, what: &'static str) -> Result<T, TermError> {
        Err(TermError { at: self.at, what })
    }

    fn rest(&self) -> &'a str {
        &self.text[self.at..]
    }

    /// Skips whitespace and comments, and returns the next byte.
    fn peek(&mut self) -> Option<u8> {
        loop {
            let rest = self.rest();
            let start = rest.find(|c: char| !c.is_whitespace() && c != '\u{feff}');
            self.at += start.unwrap_or(rest.len());
            let byte = *self.rest().as_bytes().first()?;
            let comment = match self.dialect {
                Dialect::Erlang => byte == b'%',
                Dialect::Elixir => byte == b'#',
            };
            if !comment {
                return Some(byte);
            }
            let line = self.rest().find('\n');
            self.at += line.unwrap_or(self.rest().len());
        }
    }

    fn take(&mut self, token: &str) -> bool {
        let there = self.peek().is_some() && self.rest().starts_with(token);
        if there {
            self.at += token.len();
        }
        there
    }

    fn expect(&mut self, token: &'static str) -> Result<(), TermError> {
        if self.take(token) { Ok(()) } else { self.error("unexpected character or end of file") }
    }

    fn term(&mut self, depth: usize) -> Result<Term<'a>, TermError> {
        self.terms += 1;
        if depth > TERM_DEPTH_MAX {
            return self.error("terms are nested more than 64 levels deep");
        }
        if self.terms > TERMS_MAX {
            return self.error("the file has more than 500000 terms");
        }
        let erlang = self.dialect == Dialect::Erlang;
        match self.peek() {
            None => self.error("unexpected end of file"),
            Some(b'{') => Ok(Term::Tuple(self.items("{", "}", depth)?)),
            Some(b'[') => Ok(Term::List(self.items("[", "]", depth)?)),
            Some(b'%' | b'#') => {
                let open = if erlang { "#{" } else { "%{" };
                Ok(Term::List(self.items(open, "}", depth)?))
            }
            Some(b'<') => self.binary(),
            Some(b'"') => self.texts(),
            Some(b'\'') if erlang => Ok(Term::Atom(self.quoted()?)),
            Some(b'\'') => Ok(Term::Text(self.quoted()?)),
            Some(b':') if !erlang => {
                self.at += 1;
                match self.rest().as_bytes().first() {
                    Some(b'"') => Ok(Term::Atom(self.quoted()?)),
                    _ => Ok(Term::Atom(Cow::Borrowed(self.word()?))),
                }
            }
            Some(b'0'..=b'9' | b'-' | b'+') => Ok(self.number()),
            Some(_) => Ok(Term::Atom(Cow::Borrowed(self.word()?))),
        }
    }

    fn items(
        &mut self,
        open: &'static str,
        close: &'static str,
        depth: usize,
    ) -> Result<Vec<Term<'a>>, TermError> {
        self.expect(open)?;
        let mut items = Vec::new();
        while !self.take(close) {
            let item = self.term(depth + 1)?;
            // In Elixir, the colon directly follows the key.
            let keyword = self.dialect == Dialect::Elixir && self.rest().starts_with(':');
            let pair = (keyword && self.take(":")) || self.take("=>") || self.take(":=");
            items.push(match pair {
                true => Term::Tuple(vec![item, self.term(depth + 1)?]),
                false => item,
            });
            if !self.take(",") {
                self.expect(close)?;
                break;
            }
        }
        Ok(items)
    }

    /// `<<"text">>`, `<<"text"/utf8>>`, `<<>>`.
    fn binary(&mut self) -> Result<Term<'a>, TermError> {
        self.expect("<<")?;
        let text = match self.peek() {
            Some(b'"') => self.texts()?,
            _ => Term::Text(Cow::Borrowed("")),
        };
        if self.take("/") {
            self.word()?;
        }
        self.expect(">>")?;
        Ok(text)
    }

    /// Erlang concatenates adjacent strings.
    fn texts(&mut self) -> Result<Term<'a>, TermError> {
        let mut text = self.quoted()?;
        while self.dialect == Dialect::Erlang && self.peek() == Some(b'"') {
            let next = self.quoted()?;
            text.to_mut().push_str(&next);
        }
        Ok(Term::Text(text))
    }

    fn quoted(&mut self) -> Result<Cow<'a, str>, TermError> {
        let quote = self.rest().as_bytes().first().copied().unwrap_or(b'"');
        let body = &self.text[self.at + 1..];
        let mut out = Cow::Borrowed("");
        let mut from = 0;
        loop {
            let found = memchr::memchr2(quote, b'\\', &body.as_bytes()[from..]);
            let Some(end) = found.map(|end| from + end) else {
                return self.error("unterminated string");
            };
            let piece = &body[from..end];
            if out.is_empty() {
                out = Cow::Borrowed(piece);
            } else {
                out.to_mut().push_str(piece);
            }
            if body.as_bytes()[end] == quote {
                self.at += end + 2;
                return Ok(out);
            }
            let Some(escaped) = body[end + 1..].chars().next() else {
                return self.error("unterminated string");
            };
            out.to_mut().push(match escaped {
                'n' => '\n',
                't' => '\t',
                'r' => '\r',
                's' => ' ',
                other => other,
            });
            from = end + 1 + escaped.len_utf8();
        }
    }

    fn number(&mut self) -> Term<'a> {
        let rest = self.rest();
        let bytes = rest.as_bytes();
        let part = |at: usize| match bytes[at] {
            // The period that ends a term is never followed by a digit.
            b'.' => bytes.get(at + 1).is_some_and(u8::is_ascii_digit),
            b'-' | b'+' => at == 0 || matches!(bytes[at - 1], b'e' | b'E'),
            byte => byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'#'),
        };
        let end = (0..bytes.len()).find(|at| !part(*at)).unwrap_or(bytes.len());
        self.at += end;
        Term::Number(&rest[..end])
    }

    fn word(&mut self) -> Result<&'a str, TermError> {
        let rest = self.rest();
        let bytes = rest.as_bytes();
        let part = |at: usize| match bytes[at] {
            b'.' if self.dialect == Dialect::Elixir => {
                at > 0 && bytes.get(at + 1).is_some_and(u8::is_ascii_alphabetic)
            }
            b'?' | b'!' => at > 0 && self.dialect == Dialect::Elixir,
            byte => byte.is_ascii_alphanumeric() || byte == b'_' || byte == b'@' || byte >= 0x80,
        };
        let end = (0..bytes.len()).find(|at| !part(*at)).unwrap_or(bytes.len());
        if end == 0 {
            return self.error("expected a literal term");
        }
        self.at += end;
        Ok(&rest[..end])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn atom(text: &str) -> Term<'_> {
        Term::Atom(Cow::Borrowed(text))
    }

    fn text(text: &str) -> Term<'_> {
        Term::Text(Cow::Borrowed(text))
    }

    #[test]
    fn erlang() {
        let source = "%% c\n{a, 'B c', \"x\\\"y\" \"z\", <<\"b\"/utf8>>, [1, -2.5e3, 16#FF],\n\
                      #{k => v}, {}}.\n7.\n<<>>.";
        let expected = [
            Term::Tuple(vec![
                atom("a"),
                atom("B c"),
                text("x\"yz"),
                text("b"),
                Term::List(vec![Term::Number("1"), Term::Number("-2.5e3"), Term::Number("16#FF")]),
                Term::List(vec![Term::Tuple(vec![atom("k"), atom("v")])]),
                Term::Tuple(Vec::new()),
            ]),
            Term::Number("7"),
            text(""),
        ];
        assert_eq!(terms(source, Dialect::Erlang).unwrap(), expected);
    }

    #[test]
    fn elixir() {
        let source =
            "# c\n%{\n  \"a\": {:hex, :\"b-c\", true, [k: nil, m: Foo.Bar]},\n  \"d\" => 1,\n}\n";
        let read = terms(source, Dialect::Elixir).unwrap();
        let pairs = Term::List(vec![
            Term::Tuple(vec![atom("k"), atom("nil")]),
            Term::Tuple(vec![atom("m"), atom("Foo.Bar")]),
        ]);
        let hex = Term::Tuple(vec![atom("hex"), atom("b-c"), atom("true"), pairs]);
        assert_eq!(read[0].value("a"), Some(&hex));
        assert_eq!(read[0].value("d"), Some(&Term::Number("1")));
        assert_eq!(read[0].value("x"), None);
    }

    #[test]
    fn invalid_terms_are_errors() {
        for source in
            ["{", "{a", "[a|b].", "a", "\"x", "\"x\\", "<<1>>.", "{a b}.", "\0", "fun() -> ok end."]
        {
            assert!(terms(source, Dialect::Erlang).is_err(), "{source:?}");
        }
        for source in ["%{a: }", "%{", "{:a", "a: 1", ":", "%{a: :\"}"] {
            assert!(terms(source, Dialect::Elixir).is_err(), "{source:?}");
        }
        let deep = "[".repeat(100_000);
        let error = terms(&deep, Dialect::Erlang).unwrap_err();
        assert_eq!(error.what, "terms are nested more than 64 levels deep");
        let many = format!("[{}].", "1,".repeat(TERMS_MAX));
        assert_eq!(
            terms(&many, Dialect::Erlang).unwrap_err().what,
            "the file has more than 500000 terms"
        );
    }
}
