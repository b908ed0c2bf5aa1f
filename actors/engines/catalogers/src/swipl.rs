//! Installed SWI-Prolog packs: `pack/<name>/pack.pl`.
//!
//! Format: swi-prolog.org "Packs: community add-ons": facts (`name(hello).`). Other clauses are
//! ignored. A `pack.pl` elsewhere belongs to a source tree.

use super::listing::Listing;
use super::places::components;
use super::{CatalogResult, Cataloger, CatalogerInput, Reads, Want, blank, text};
use crate::limits::MANIFEST_BYTES_MAX;
use kedge_artifact::package::PackageKind;

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "swipl",
    about: "installed SWI-Prolog packs: pack/*/pack.pl",
    reads: Reads::Installed,
    version: 1,
    endings: &["pack.pl"],
    wants,
    catalog,
};

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    let mut parts = components(path);
    let installed = parts.next() == Some("pack.pl") && parts.nth(1) == Some("pack");
    if installed { Want::Whole { bytes_max: MANIFEST_BYTES_MAX } } else { Want::No }
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let content = String::from_utf8_lossy(file.bytes);
    let facts: Vec<(&str, &str)> = content.lines().filter_map(fact).collect();
    let fact = |name: &str| facts.iter().find(|(key, _)| *key == name).map_or("", |(_, v)| v);
    let mut list = Listing::new(file.path, "swipl_pack_malformed");
    let package =
        blank::with_purl(PackageKind::Swipl, first(fact("name")), first(fact("version")), &[]);
    let Some(index) = list.add(package) else { return list.finish() };
    if let Some(package) = list.package(index) {
        let author = first(fact("author"));
        package.origin = (!author.is_empty()).then(|| text::cut(author));
    }
    for (_, needed) in facts.iter().filter(|(key, _)| *key == "requires") {
        let name = first(needed);
        // `prolog` is the interpreter.
        if name != "prolog" {
            list.need_named(index, name, "");
        }
    }
    list.finish()
}

/// Name and arguments of `name(arguments).` on one line.
fn fact(line: &str) -> Option<(&str, &str)> {
    let (name, rest) = line.trim().split_once('(')?;
    let (arguments, _) = rest.rsplit_once(')')?;
    let plain = name.bytes().all(|byte| byte.is_ascii_lowercase() || byte == b'_');
    (plain && !name.is_empty()).then(|| (name, arguments.trim()))
}

/// Returns the first argument: `'quoted'`, `"quoted"` or a bare atom.
fn first(arguments: &str) -> &str {
    let quote = arguments.chars().next().filter(|c| matches!(c, '\'' | '"'));
    match quote {
        Some(quote) => arguments[1..].split(quote).next().unwrap_or(""),
        None => arguments.split([',', ' ', '(', ')', '>', '<', '=']).next().unwrap_or(""),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PATH: &str = "usr/lib/swipl/pack/hello/pack.pl";

    fn read(text: &str) -> CatalogResult {
        assert_ne!(wants(PATH, 0o644, 1), Want::No);
        catalog(CatalogerInput { path: PATH, bytes: text.as_bytes() })
    }

    #[test]
    fn pack() {
        let found = read(include_str!("../testdata/swipl/pack.pl"));
        assert_eq!(found.packages[0].purl, "pkg:swiplpack/hello@1.2.0");
        assert_eq!(found.packages[0].origin.as_deref(), Some("A Person"));
        let needs: Vec<_> = found.needs.iter().map(|need| need.any_of[0].as_str()).collect();
        assert_eq!(needs, ["func", "list_util"]);
        assert_eq!(found.problems, []);
    }

    #[test]
    fn malformed_packs_are_reported() {
        for text in ["", "name(hello).", "name('", "\u{0}(\u{1})"] {
            let found = read(text);
            assert_eq!(found.packages, [], "{text:?}");
            assert_eq!(found.problems[0].code, "swipl_pack_malformed", "{text:?}");
        }
        assert_eq!(wants("src/hello/pack.pl", 0, 1), Want::No);
    }
}
