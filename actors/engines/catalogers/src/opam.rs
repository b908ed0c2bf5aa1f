//! Installed OCaml packages: `.opam-switch/packages/<name>.<version>/opam`.
//!
//! Format: opam.ocaml.org "The opam manual", "Common file format". The name and version come from
//! the directory, as in opam itself.

use super::listing::Listing;
use super::places::components;
use super::{CatalogResult, Cataloger, CatalogerInput, Reads, Want, blank, text};
use crate::limits::MANIFEST_BYTES_MAX;
use kedge_artifact::package::PackageKind;
use std::borrow::Cow;

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "opam",
    about: "installed OCaml packages: .opam-switch/packages/*/opam",
    reads: Reads::Installed,
    version: 1,
    endings: &["/opam"],
    wants,
    catalog,
};

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    let installed = path.ends_with("/opam") && directory(path).is_some();
    if installed { Want::Whole { bytes_max: MANIFEST_BYTES_MAX } } else { Want::No }
}

/// Name and version of `.opam-switch/packages/<name>.<version>/opam`.
fn directory(path: &str) -> Option<(&str, &str)> {
    let mut parts = components(path).skip(1);
    let (package, packages, switch) = (parts.next()?, parts.next()?, parts.next()?);
    let switch = packages == "packages" && switch == ".opam-switch";
    package.split_once('.').filter(|_| switch)
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let content = String::from_utf8_lossy(file.bytes);
    let mut list = Listing::new(file.path, "opam_file_malformed");
    let (name, version) = directory(file.path).unwrap_or_default();
    let Some(index) = list.add(blank::with_purl(PackageKind::Opam, name, version, &[])) else {
        return list.finish();
    };
    let stated = strings(&content);
    if let Some(package) = list.package(index) {
        for string in stated.iter().filter(|string| string.is_item_of("license")) {
            text::push_license(&mut package.licenses, &string.text);
        }
        let maintainer = stated.iter().find(|string| string.is_item_of("maintainer"));
        package.origin = maintainer.map(|string| text::cut(&string.text));
    }
    for string in stated.iter().filter(|string| string.is_item_of("depends")) {
        list.need_named(index, &string.text, "");
    }
    list.finish()
}

/// A string literal in an opam file, with its context.
pub(super) struct OpamString<'a> {
    pub(super) text: Cow<'a, str>,
    /// The top-level field that contains the string; empty inside sections.
    pub(super) field: &'a str,
    /// Depth of `{…}` around it: 0 for the items of a field, 1 for their constraints.
    pub(super) filter: usize,
    /// True if the string follows `=`.
    pub(super) equals: bool,
    /// True for an item needed only for tests, documentation or developer tools.
    pub(super) development: bool,
}

/// Filter variables that are set only in development builds.
const DEVELOPMENT: [&str; 3] = ["with-test", "with-doc", "with-dev-setup"];

impl OpamString<'_> {
    /// Returns true for a value of `field`, as opposed to a constraint on a value.
    pub(super) fn is_item_of(&self, field: &str) -> bool {
        self.field == field && self.filter == 0
    }
}

/// Returns the string literals of an opam file in order, skipping unrecognized syntax.
pub(super) fn strings(content: &str) -> Vec<OpamString<'_>> {
    let mut out = Vec::new();
    let (mut field, mut word, mut brackets, mut filter) = ("", "", 0_usize, 0_usize);
    let mut operator = "";
    // Index of the last item, which a following filter may mark as development-only.
    let mut item = None;
    let mut at = 0;
    while let Some((token, end)) = token(content, at) {
        at = end;
        match token {
            Token::Text(text) => {
                if filter == 0 {
                    item = Some(out.len());
                }
                let equals = operator == "=";
                out.push(OpamString { text, field, filter, equals, development: false });
                operator = "";
            }
            Token::Word(name) => {
                if let Some(item) = item.filter(|_| filter == 1 && DEVELOPMENT.contains(&name)) {
                    out[item].development = operator != "!";
                }
                (word, operator) = (name, "");
            }
            Token::Sign(":") if brackets == 0 && filter == 0 => (field, operator) = (word, ""),
            Token::Sign(sign) => {
                match sign {
                    "[" | "(" => brackets += 1,
                    "]" | ")" => brackets = brackets.saturating_sub(1),
                    // A section (`url {`) starts after a keyword or the section's name.
                    "{" if brackets == 0 && filter == 0 && !word.is_empty() => {
                        (field, filter) = ("", 1);
                    }
                    "{" => filter += 1,
                    "}" => filter = filter.saturating_sub(1),
                    // Alternatives are not evaluated, so assume that the item is needed at runtime.
                    "|" if filter > 0 => {
                        if let Some(item) = item.take() {
                            out[item].development = false;
                        }
                    }
                    _ => {}
                }
                (word, operator) = ("", sign);
            }
        }
    }
    out
}

enum Token<'a> {
    Word(&'a str),
    Text(Cow<'a, str>),
    Sign(&'a str),
}

/// Returns the next token from `at` on, and its end offset.
fn token(content: &str, mut at: usize) -> Option<(Token<'_>, usize)> {
    loop {
        let rest = &content[at..];
        at += rest.find(|c: char| !c.is_whitespace())?;
        let rest = &content[at..];
        let skipped = match rest.as_bytes() {
            [b'#', ..] => rest.find('\n').unwrap_or(rest.len()),
            [b'(', b'*', ..] => rest.find("*)").map_or(rest.len(), |end| end + 2),
            _ => break,
        };
        at += skipped;
    }
    let rest = &content[at..];
    if let Some(body) = rest.strip_prefix("\"\"\"") {
        let end = body.find("\"\"\"").unwrap_or(body.len());
        let close = (end + 6).min(rest.len());
        return Some((Token::Text(Cow::Borrowed(&body[..end])), at + close));
    }
    if let Some(body) = rest.strip_prefix('"') {
        let (text, length) = quoted(body);
        return Some((Token::Text(text), at + 1 + length));
    }
    let word = |c: char| c.is_alphanumeric() || matches!(c, '-' | '_' | '+' | '.' | '@' | '%');
    let end = rest.find(|c| !word(c)).unwrap_or(rest.len());
    if end > 0 {
        return Some((Token::Word(&rest[..end]), at + end));
    }
    let signs = [">=", "<=", "!=", "=~"];
    let first = rest.chars().next()?;
    let length = signs.iter().find(|sign| rest.starts_with(**sign)).map_or(first.len_utf8(), |_| 2);
    Some((Token::Sign(&rest[..length]), at + length))
}

/// Returns a string's content and its length including the closing quote.
fn quoted(body: &str) -> (Cow<'_, str>, usize) {
    let plain = body.find(['"', '\\']).unwrap_or(body.len());
    if !body[plain..].starts_with('\\') {
        return (Cow::Borrowed(&body[..plain]), (plain + 1).min(body.len()));
    }
    let mut out = String::new();
    let mut characters = body.char_indices();
    while let Some((index, c)) = characters.next() {
        match c {
            '"' => return (Cow::Owned(out), index + 1),
            '\\' => out.extend(characters.next().map(|(_, c)| c)),
            c => out.push(c),
        }
    }
    (Cow::Owned(out), body.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    const PATH: &str = "home/opam/.opam/4.14/.opam-switch/packages/lwt.5.7.0/opam";

    fn read(path: &str, text: &str) -> CatalogResult {
        assert_ne!(wants(path, 0o644, 1), Want::No, "{path}");
        catalog(CatalogerInput { path, bytes: text.as_bytes() })
    }

    #[test]
    fn package_of_a_switch() {
        let found = read(PATH, include_str!("../testdata/opam/opam"));
        let package = &found.packages[0];
        assert_eq!(package.purl, "pkg:opam/lwt@5.7.0");
        assert_eq!(package.licenses, ["MIT", "LGPL-2.1-only WITH OCaml-LGPL-linking-exception"]);
        assert_eq!(package.origin.as_deref(), Some("A \"b\" <a@example.org>"));
        let needs: Vec<_> = found.needs.iter().map(|need| need.any_of[0].as_str()).collect();
        assert_eq!(needs, ["cppo", "dune", "ocaml", "base-unix"]);
        assert_eq!(found.problems, []);
    }

    #[test]
    fn only_installed_packages_are_read() {
        for path in [
            "src/opam",
            "home/opam/.opam/repo/default/packages/lwt/lwt.5.7.0/opam",
            "root/.opam-switch/packages/lwt/opam",
            "root/.opam-switch/packages/lwt.5.7.0/opamx",
        ] {
            assert_eq!(wants(path, 0, 1), Want::No, "{path}");
        }
    }

    #[test]
    fn malformed_files_yield_little_metadata() {
        let deep = "depends: [{".repeat(50_000);
        for text in
            ["", "license: \"", "license: \"\\", "(*", "}}}]]]", "\u{0}\"\"\"", ":::", &deep]
        {
            let found = read(PATH, text);
            assert_eq!(found.packages[0].licenses, [""; 0], "{text:?}");
            assert_eq!((found.needs, found.problems), (vec![], vec![]), "{text:?}");
        }
    }
}
