//! Installed Lua rocks: `*.rockspec` in a LuaRocks tree.
//!
//! Format: github.com/luarocks/luarocks "Rockspec format". A rockspec is Lua code and is never run.
//! The name and version come from its directory (`lib/luarocks/rocks-5.4/<name>/<version>/`), and
//! the license and dependencies are read if they are string literals. Rockspecs elsewhere describe
//! rocks that are not installed.

use super::listing::Listing;
use super::places::components;
use super::{CatalogResult, Cataloger, CatalogerInput, Reads, Want, blank, text};
use crate::limits::MANIFEST_BYTES_MAX;
use kedge_artifact::package::PackageKind;

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "lua",
    about: "installed Lua rocks: luarocks/rocks-*/*.rockspec",
    reads: Reads::Installed,
    version: 1,
    endings: &[".rockspec"],
    wants,
    catalog,
};

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    let installed = path.ends_with(".rockspec") && rock(path).is_some();
    if installed { Want::Whole { bytes_max: MANIFEST_BYTES_MAX } } else { Want::No }
}

/// Extracts the name and version from `rocks-5.4/<name>/<version>/<name>-<version>.rockspec`.
fn rock(path: &str) -> Option<(&str, &str)> {
    let mut parts = components(path);
    let (file, version, name, tree) = (parts.next()?, parts.next()?, parts.next()?, parts.next()?);
    let stem = file.strip_suffix(".rockspec")?;
    let same = stem.strip_prefix(name)?.strip_prefix('-') == Some(version);
    let tree = tree == "rocks" || tree.starts_with("rocks-");
    (same && tree).then_some((name, version))
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let content = String::from_utf8_lossy(file.bytes);
    let mut list = Listing::new(file.path, "rockspec_malformed");
    let (name, version) = rock(file.path).unwrap_or_default();
    let Some(index) = list.add(blank::with_purl(PackageKind::Lua, name, version, &[])) else {
        return list.finish();
    };
    let stated = Rockspec::of(&content);
    if let Some(package) = list.package(index) {
        text::push_license(&mut package.licenses, stated.license.as_deref().unwrap_or(""));
        package.origin = stated.maintainer.map(|maintainer| text::cut(&maintainer));
    }
    for need in &stated.dependencies {
        let needed = need.split([' ', '<', '>', '=', '~', '@']).next().unwrap_or("");
        // `lua` is the interpreter.
        if needed != "lua" {
            list.need_named(index, needed, "");
        }
    }
    list.finish()
}

/// The rockspec fields that are string literals.
#[derive(Default)]
struct Rockspec {
    license: Option<String>,
    maintainer: Option<String>,
    dependencies: Vec<String>,
}

impl Rockspec {
    fn of(content: &str) -> Self {
        let mut stated = Self::default();
        // Names of the open tables; `None` for anonymous ones.
        let mut open: Vec<Option<&str>> = Vec::new();
        let (mut name, mut assigned) = (None, None);
        for token in (Tokens { content, at: 0 }) {
            match token {
                Token::Word(word) => (name, assigned) = (Some(word), None),
                Token::Sign(b'=') => assigned = name.take(),
                Token::Sign(b'{') => {
                    open.push(assigned.take());
                    name = None;
                }
                Token::Sign(b'}') => {
                    open.pop();
                    (name, assigned) = (None, None);
                }
                Token::Sign(_) => (name, assigned) = (None, None),
                Token::Text(text) => stated.text(&open, assigned.take(), text),
            }
        }
        stated
    }

    fn text(&mut self, open: &[Option<&str>], key: Option<&str>, text: String) {
        match (open, key) {
            ([Some("description")], Some("license")) => self.license = Some(text),
            ([Some("description")], Some("maintainer")) => self.maintainer = Some(text),
            ([Some("dependencies")], None) => self.dependencies.push(text),
            _ => {}
        }
    }
}

/// The subset of Lua tokens needed to read tables of strings.
enum Token<'a> {
    Word(&'a str),
    Text(String),
    Sign(u8),
}

struct Tokens<'a> {
    content: &'a str,
    at: usize,
}

impl<'a> Tokens<'a> {
    /// Reads a long string (`[[…]]`, `[=[…]=]`), starting at its first bracket.
    fn long(&mut self) -> Option<&'a str> {
        let rest = &self.content[self.at..];
        let level = rest[1..].bytes().take_while(|byte| *byte == b'=').count();
        let body = rest[1 + level..].strip_prefix('[')?;
        let close = format!("]{}]", "=".repeat(level));
        let end = memchr::memmem::find(body.as_bytes(), close.as_bytes()).unwrap_or(body.len());
        self.at = self.content.len() - body.len() + end + close.len().min(body.len() - end);
        Some(&body[..end])
    }

    fn short(&mut self, quote: u8) -> String {
        let body = &self.content[self.at + 1..];
        let mut out = String::new();
        let mut characters = body.char_indices();
        while let Some((index, c)) = characters.next() {
            match c {
                '\\' => out.extend(characters.next().map(|(_, c)| c)),
                '\n' => break,
                c if c == char::from(quote) => {
                    self.at += index + 2;
                    return out;
                }
                c => out.push(c),
            }
        }
        // Unterminated string: ignore the rest of the file.
        self.at = self.content.len();
        out
    }

    fn comment(&mut self) {
        self.at += 2;
        if self.content[self.at..].starts_with('[') && self.long().is_some() {
            return;
        }
        let rest = &self.content[self.at..];
        self.at += rest.find('\n').unwrap_or(rest.len());
    }
}

impl<'a> Iterator for Tokens<'a> {
    type Item = Token<'a>;

    fn next(&mut self) -> Option<Token<'a>> {
        loop {
            let rest = &self.content[self.at..];
            self.at += rest.find(|c: char| !c.is_whitespace()).unwrap_or(rest.len());
            let rest = &self.content[self.at..];
            if !rest.starts_with("--") {
                break;
            }
            self.comment();
        }
        let rest = &self.content[self.at..];
        let first = *rest.as_bytes().first()?;
        if first == b'['
            && let Some(text) = self.long()
        {
            return Some(Token::Text(text.to_owned()));
        }
        if first == b'"' || first == b'\'' {
            return Some(Token::Text(self.short(first)));
        }
        let word = |c: char| c.is_alphanumeric() || c == '_' || !c.is_ascii();
        let end = rest.find(|c| !word(c)).unwrap_or(rest.len());
        if end > 0 {
            self.at += end;
            return Some(Token::Word(&rest[..end]));
        }
        self.at += 1;
        Some(Token::Sign(first))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PATH: &str = "usr/local/lib/luarocks/rocks-5.4/luasec/1.3.2-1/luasec-1.3.2-1.rockspec";

    fn read(path: &str, text: &str) -> CatalogResult {
        assert_ne!(wants(path, 0o644, 1), Want::No, "{path}");
        catalog(CatalogerInput { path, bytes: text.as_bytes() })
    }

    #[test]
    fn rock_of_a_tree() {
        let found = read(PATH, include_str!("../testdata/lua/luasec-1.3.2-1.rockspec"));
        let package = &found.packages[0];
        assert_eq!(package.purl, "pkg:luarocks/luasec@1.3.2-1");
        assert_eq!(package.licenses, ["MIT"]);
        assert_eq!(package.origin.as_deref(), Some("A <a@example.org>"));
        let needs: Vec<_> = found.needs.iter().map(|need| need.any_of[0].as_str()).collect();
        assert_eq!(needs, ["luasocket", "lpeg"]);
        assert_eq!(found.problems, []);
    }

    #[test]
    fn only_installed_rockspecs_are_read() {
        for path in [
            "src/luasec-1.3.2-1.rockspec",
            "lib/luarocks/rocks-5.4/luasec/1.3.2-1/other-1.3.2-1.rockspec",
            "rocks-5.4/luasec-1.3.2-1.rockspec",
            "luasec.rockspec",
        ] {
            assert_eq!(wants(path, 0, 1), Want::No, "{path}");
        }
    }

    #[test]
    fn malformed_rockspecs_yield_no_metadata() {
        let deep = "dependencies = {".repeat(50_000);
        for text in [
            "",
            "description = { license = \"",
            "description = { license = [==[",
            "--[[",
            "description = { license = f(\"MIT\") }",
            "local description = { x = { license = 'MIT' } }",
            "}}}} license = 'MIT'",
            "\u{0}\u{fffd}[",
            &deep,
        ] {
            let found = read(PATH, text);
            assert_eq!(found.packages[0].licenses, [""; 0], "{text:?}");
            assert_eq!((found.needs, found.problems), (vec![], vec![]), "{text:?}");
        }
    }
}
