//! Shrinks a large document as it is streamed. Most of a large SBOM is the file list, with sizes,
//! digests and layers, but the readers use only the number of files and their IDs. Dropping the
//! rest means that a 1 GB document does not need 1 GB of memory.

use crate::limits::SBOM_FILE_ID_BYTES_MAX;

/// The key of the file list in Syft and SPDX.
const LIST: &[u8] = b"files";

/// The key of a file's ID in Syft and in SPDX.
const IDS: [&[u8]; 2] = [b"id", b"SPDXID"];

/// Nesting depths: the document's members, the list's entries, and an entry's members.
const MEMBERS: usize = 1;
const ENTRIES: usize = 2;
const FILE: usize = 3;

/// A streaming filter that accepts chunks of any size. Its output parses to the same SBOM as its
/// input. Documents that are not JSON pass through unchanged.
#[derive(Debug, Default)]
pub struct Sieve {
    /// Whether the document is a JSON object; `None` before the first significant byte.
    is_object: Option<bool>,
    depth: usize,
    is_text: bool,
    is_escaped: bool,
    /// The most recent string, with its escapes.
    word: Vec<u8>,
    /// Whether the next top-level value is the file list.
    is_list: bool,
    /// Whether the position is inside the file list.
    is_inside: bool,
    /// Whether the next value is a file's ID.
    is_id: bool,
    /// Whether the current file's ID has been written.
    has_id: bool,
}

impl Sieve {
    /// Filters the next chunk and appends the result to `out`.
    pub fn push(&mut self, piece: &[u8], out: &mut Vec<u8>) {
        let mut rest = piece;
        while self.is_object.is_none() {
            let Some((first, after)) = rest.split_first() else { return };
            // White space and the byte order mark.
            if first.is_ascii_whitespace() || [0xef, 0xbb, 0xbf].contains(first) {
                out.push(*first);
                rest = after;
            } else {
                self.is_object = Some(*first == b'{');
            }
        }
        if self.is_object == Some(false) {
            out.extend_from_slice(rest);
            return;
        }
        while !rest.is_empty() {
            rest = if self.is_text { self.text(rest, out) } else { self.plain(rest, out) };
        }
    }

    /// Consumes a string up to its end, an escape or the end of the chunk. Returns the remaining
    /// input.
    fn text<'a>(&mut self, piece: &'a [u8], out: &mut Vec<u8>) -> &'a [u8] {
        let end = match piece.iter().position(|byte| matches!(byte, b'"' | b'\\')) {
            _ if self.is_escaped => 1,
            Some(at) => at + 1,
            None => piece.len(),
        };
        let (taken, rest) = piece.split_at(end);
        let last = taken.last().filter(|_| !self.is_escaped);
        self.is_escaped = last == Some(&b'\\');
        self.is_text = last != Some(&b'"');
        let room = (SBOM_FILE_ID_BYTES_MAX + 1).saturating_sub(self.word.len());
        self.word.extend_from_slice(&taken[..taken.len().min(room)]);
        if !self.is_inside {
            out.extend_from_slice(taken);
        }
        if !self.is_text {
            self.word.pop();
            if self.is_inside && (self.depth == ENTRIES || self.is_id && self.depth == FILE) {
                self.write_id(out);
            }
        }
        rest
    }

    fn write_id(&mut self, out: &mut Vec<u8>) {
        if self.depth == FILE && std::mem::replace(&mut self.has_id, true) {
            return;
        }
        out.push(b'"');
        if self.word.len() < SBOM_FILE_ID_BYTES_MAX {
            out.extend_from_slice(&self.word);
        }
        out.push(b'"');
    }

    /// Consumes input through the next JSON delimiter. Returns the remaining input.
    fn plain<'a>(&mut self, piece: &'a [u8], out: &mut Vec<u8>) -> &'a [u8] {
        let is_mark = |byte: &u8| matches!(byte, b'"' | b'{' | b'}' | b'[' | b']' | b',' | b':');
        let at = piece.iter().position(is_mark).unwrap_or(piece.len());
        let (before, rest) = piece.split_at(at);
        // Keep an entry that is not a file object, so that the reader rejects it.
        if !self.is_inside || self.depth == ENTRIES {
            out.extend_from_slice(before);
        }
        let Some((mark, rest)) = rest.split_first() else { return rest };
        match (mark, self.is_inside) {
            (b'"', _) => {
                self.is_text = true;
                self.word.clear();
                if !self.is_inside {
                    out.push(*mark);
                }
            }
            (_, true) => self.inside(*mark, out),
            (_, false) => self.outside(*mark, out),
        }
        rest
    }

    fn outside(&mut self, mark: u8, out: &mut Vec<u8>) {
        out.push(mark);
        match mark {
            b'{' | b'[' => {
                self.is_inside = mark == b'[' && self.depth == MEMBERS && self.is_list;
                self.depth += 1;
            }
            b'}' | b']' => self.depth = self.depth.saturating_sub(1),
            b':' if self.depth == MEMBERS => self.is_list = self.word == LIST,
            b',' if self.depth == MEMBERS => self.is_list = false,
            _ => {}
        }
    }

    fn inside(&mut self, mark: u8, out: &mut Vec<u8>) {
        match mark {
            b'{' | b'[' => {
                self.depth += 1;
                if self.depth == FILE {
                    // If an entry is a list instead of a file object, keep the list so that the
                    // reader rejects it.
                    (self.is_id, self.has_id) = (false, mark == b'[');
                    out.extend_from_slice(if self.has_id { b"[]" } else { b"" });
                }
            }
            b'}' | b']' => {
                self.depth -= 1;
                if self.depth == MEMBERS {
                    (self.is_inside, self.is_list) = (false, false);
                    out.push(mark);
                } else if self.depth == ENTRIES && !self.has_id {
                    out.extend_from_slice(b"\"\"");
                }
            }
            b':' if self.depth == FILE => self.is_id = IDS.contains(&self.word.as_slice()),
            b',' if self.depth == FILE => self.is_id = false,
            b',' if self.depth == ENTRIES => out.push(mark),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sieved(text: &str, piece: usize) -> String {
        let (mut sieve, mut out) = (Sieve::default(), Vec::new());
        text.as_bytes().chunks(piece).for_each(|piece| sieve.push(piece, &mut out));
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn only_file_ids_are_kept() {
        for (text, expect) in [
            (
                r#"{"a":{"files":[{"x":1}]},"files": [{"location":{"id":"no"},"id":"a\"b"}, {"x":["id"]}],"z":1}"#,
                r#"{"a":{"files":[{"x":1}]},"files": ["a\"b", ""],"z":1}"#,
            ),
            (r#" {"files":[],"b":[{"id":"files"}]}"#, r#" {"files":[],"b":[{"id":"files"}]}"#),
            (r#"{"files":[{"SPDXID":"f","id":"g"},"h"]}"#, r#"{"files":["f","h"]}"#),
            (r#"{"x":"files","y":[{"k":1}]}"#, r#"{"x":"files","y":[{"k":1}]}"#),
            // Invalid input stays invalid.
            (r#"{"files":[7,[{"id":"a"}],{"id":"a""#, r#"{"files":[7,[],"a""#),
            (r#"{"files":{"a":{"id":"b"}}}}}"#, r#"{"files":{"a":{"id":"b"}}}}}"#),
            ("SPDXVersion: SPDX-2.3\n{", "SPDXVersion: SPDX-2.3\n{"),
        ] {
            for piece in [1, 2, 3, 7, text.len()] {
                assert_eq!(sieved(text, piece), expect, "in pieces of {piece}");
            }
        }
    }

    #[test]
    fn ids_are_bounded_and_whole() {
        let long = "\\u0041".repeat(SBOM_FILE_ID_BYTES_MAX);
        let text = format!(r#"{{"files":[{{"id":"{long}"}},{{"id":"b"}}]}}"#);
        assert_eq!(sieved(&text, 100), r#"{"files":["","b"]}"#);
    }

    #[test]
    fn the_sbom_is_the_same() {
        let text = r#"{"schema":{"version":"16.0.0","url":"x"},"descriptor":{"name":"syft","version":"1"},
            "source":{"id":"s","type":"image"},"distro":{"id":"debian","versionID":"12"},
            "files":[{"id":"f1","location":{"path":"/a"}},{"id":"f2","digests":[{"value":"1"}]}],
            "artifacts":[{"id":"p","name":"zlib","version":"1","type":"deb","purl":"pkg:deb/debian/zlib@1"}],
            "artifactRelationships":[{"parent":"p","child":"f2","type":"contains"},
                {"parent":"p","child":"gone","type":"contains"}]}"#;
        let [whole, small] = [text.to_owned(), sieved(text, 64)]
            .map(|text| crate::read_document(text.as_bytes()).unwrap());
        assert_eq!(whole.sbom, small.sbom);
        assert!(whole.issues.iter().any(|issue| issue.place == "gone"));
        assert_eq!((&whole.issues, &whole.losses), (&small.issues, &small.losses));
    }
}
