//! Locked OCaml packages from `*.opam.locked`.
//!
//! Format: opam.ocaml.org "opam lock": an opam file in which every dependency has an exact version.

use super::listing::Listing;
use super::opam::strings;
use super::{CatalogResult, Cataloger, CatalogerInput, Reads, Want, blank};
use crate::limits::MANIFEST_BYTES_MAX;
use kedge_artifact::package::{Package, PackageKind};

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "opam-lock",
    about: "locked OCaml packages: *.opam.locked",
    reads: Reads::Declared,
    version: 2,
    endings: &["opam.locked"],
    wants,
    catalog,
};

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    let locked = path.ends_with("opam.locked");
    if locked { Want::Whole { bytes_max: MANIFEST_BYTES_MAX } } else { Want::No }
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let content = String::from_utf8_lossy(file.bytes);
    let mut list = Listing::new(file.path, "opam_lock_malformed");
    let stated = strings(&content);
    let mut depends =
        stated.iter().filter(|string| string.field == "depends" && string.filter < 2).peekable();
    while let Some(name) = depends.next() {
        // Constraints follow the package name. A name without a constraint is not locked.
        let version = depends.next_if(|string| string.filter == 1 && string.equals);
        while depends.next_if(|string| string.filter == 1).is_some() {}
        let version = version.map_or("", |string| string.text.as_ref());
        let package = blank::with_purl(PackageKind::Opam, &name.text, version, &[]);
        let development = name.development;
        list.add(package.map(|package| Package { development, ..package }));
    }
    list.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> CatalogResult {
        assert_ne!(wants("app.opam.locked", 0o644, 1), Want::No);
        catalog(CatalogerInput { path: "app.opam.locked", bytes: text.as_bytes() })
    }

    #[test]
    fn development_dependencies_are_marked() {
        let check = |constraint: &str, expected: bool| {
            let found = read(&format!("depends: [\"a\" {{{constraint}}} \"b\" {{= \"1\"}}]\n"));
            let marks: Vec<_> = found.packages.iter().map(|package| package.development).collect();
            assert_eq!(marks, [expected, false], "{constraint}");
        };
        check("= \"1\"", false);
        check("= \"1\" & with-test", true);
        check("with-doc & = \"1\"", true);
        check("= \"1\" & !with-test", false);
        check("= \"1\" & (with-test | os = \"linux\")", false);
    }

    #[test]
    fn lock_file() {
        let found = read(
            "opam-version: \"2.0\"\nname: \"app\"\nversion: \"dev\"\ndepends: [\n  \
             \"astring\" {= \"0.8.5\"}\n  \"dune\" {= \"3.10.0\" & with-test}\n  \
             \"ocaml\" {>= \"4.08\"}\n]\nconflicts: [\"x\" {= \"1\"}]\n",
        );
        let purls: Vec<_> = found.packages.iter().map(|package| package.purl.as_str()).collect();
        assert_eq!(purls, ["pkg:opam/astring@0.8.5", "pkg:opam/dune@3.10.0"]);
        assert!(!found.packages[0].development && found.packages[1].development);
        assert_eq!(found.problems[0].message, "entries with an invalid name or version: 1");
    }

    #[test]
    fn hostile_files() {
        assert_eq!(read(""), CatalogResult::default());
        for text in ["depends: [\"a b\" {= \"1\"}]", "depends: [{= \"1\"}]", "depends: \"\u{0}\""] {
            let found = read(text);
            assert_eq!(found.packages, [], "{text:?}");
            assert_eq!(found.problems[0].code, "opam_lock_malformed", "{text:?}");
        }
    }
}
