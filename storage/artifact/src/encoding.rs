//! Decodes text files as editors and shells save them. Windows PowerShell writes UTF-16 or a byte
//! order mark, and some editors end lines with a carriage return.

use std::borrow::Cow;

/// The file starts with the byte order mark of UTF-16, but the rest is something else.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("invalid UTF-16")]
pub struct InvalidUtf16;

/// Returns the text as UTF-8 without a byte order mark. A carriage return that ends a line by itself
/// becomes a line feed. Other bytes are not validated, and binary content keeps its line ends.
pub fn to_utf8(bytes: &[u8]) -> Result<Cow<'_, [u8]>, InvalidUtf16> {
    let mut text = match bytes {
        [0xef, 0xbb, 0xbf, rest @ ..] => Cow::Borrowed(rest),
        [0xff, 0xfe, rest @ ..] => Cow::Owned(from_utf16(rest, u16::from_le_bytes)?),
        [0xfe, 0xff, rest @ ..] => Cow::Owned(from_utf16(rest, u16::from_be_bytes)?),
        _ => Cow::Borrowed(bytes),
    };

    let is_alone = |text: &[u8], at: usize| text[at] == b'\r' && text.get(at + 1) != Some(&b'\n');
    let first = memchr::memchr_iter(b'\r', &text).find(|at| is_alone(&text, *at));

    if let Some(first) = first.filter(|_| memchr::memchr(0, &text).is_none()) {
        let text = text.to_mut();
        for at in first..text.len() {
            if is_alone(text, at) {
                text[at] = b'\n';
            }
        }
    }
    Ok(text)
}

/// Like [`to_utf8`], but replaces invalid sequences.
#[must_use]
pub fn to_text(bytes: &[u8]) -> Cow<'_, str> {
    match to_utf8(bytes).unwrap_or(Cow::Borrowed(bytes)) {
        Cow::Borrowed(text) => String::from_utf8_lossy(text),
        Cow::Owned(text) => Cow::Owned(String::from_utf8_lossy(&text).into_owned()),
    }
}

fn from_utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<Vec<u8>, InvalidUtf16> {
    let (pairs, []) = bytes.as_chunks::<2>() else { return Err(InvalidUtf16) };
    let characters = char::decode_utf16(pairs.iter().copied().map(unit));
    let text: Result<String, _> = characters.collect();
    text.map(String::into_bytes).map_err(|_| InvalidUtf16)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn every_encoding_has_the_same_lines(lines in prop::collection::vec("[a-zé中🦀 ]{1,9}", 1..6)) {
            for end in ["\n", "\r\n", "\r"] {
                let text = lines.join(end);
                let marked = format!("\u{feff}{text}");
                let little = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
                let big = marked.encode_utf16().flat_map(u16::to_be_bytes).collect();

                for bytes in [text.into_bytes(), marked.into_bytes(), little, big] {
                    let decoded = to_text(&bytes);
                    prop_assert_eq!(decoded.lines().collect::<Vec<_>>(), lines.clone());
                }
            }
        }
    }

    #[test]
    fn truncated_utf16_is_refused_and_binary_content_is_kept() {
        assert_eq!(to_utf8(b"\xff\xfea\0b"), Err(InvalidUtf16));
        assert_eq!(to_utf8(b"\xff\xfe\0\xd8"), Err(InvalidUtf16));
        assert_eq!(*to_utf8(b"a\rb\0").unwrap(), *b"a\rb\0");
    }
}
