//! Installed R packages: a `DESCRIPTION` that has a `Built` field or is in an R library.
//!
//! Format: "Writing R Extensions", "The DESCRIPTION file": Debian control format. `R CMD INSTALL`
//! adds the `Built` field, so source trees lack the field and are skipped. R's own `translations`
//! package also lacks the field, and is recognized by its location in the library.

use super::listing::Listing;
use super::places::is_named;
use super::{CatalogResult, Cataloger, CatalogerInput, Reads, Want, blank, text};
use crate::limits::MANIFEST_BYTES_MAX;
use kedge_artifact::package::PackageKind;
use std::collections::HashMap;

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "r",
    about: "installed R packages: DESCRIPTION",
    reads: Reads::Installed,
    version: 2,
    endings: &["description"],
    wants,
    catalog,
};

/// The default repository of packages with `biocViews`.
const BIOCONDUCTOR: &str = "https://bioconductor.org";

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    let described = is_named(path, "DESCRIPTION");
    if described { Want::Whole { bytes_max: MANIFEST_BYTES_MAX } } else { Want::No }
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let content = String::from_utf8_lossy(file.bytes);
    let fields = fields(&content);
    let field = |name: &str| fields.get(name).map_or("", String::as_str).trim();
    // Many unrelated files have this name.
    let is_installed = !field("Built").is_empty() || is_in_library(file.path, field("Package"));
    if !is_installed || field("Package").is_empty() {
        return CatalogResult::default();
    }
    let repository = match field("Repository") {
        "" if fields.contains_key("biocViews") => BIOCONDUCTOR,
        name if name.starts_with("Bioconductor") => BIOCONDUCTOR,
        _ => "",
    };
    let mut list = Listing::new(file.path, "r_description_malformed");
    let qualifiers = [("repository_url", repository)];
    let package = blank::installed_with_purl(
        PackageKind::Cran,
        field("Package"),
        field("Version"),
        &qualifiers,
    );
    let Some(index) = list.add(package) else { return list.finish() };
    if let Some(package) = list.package(index) {
        text::push_license(&mut package.licenses, field("License"));
        let people = [field("Maintainer"), field("Author")];
        package.origin = people.into_iter().find(|text| !text.is_empty()).map(text::cut);
    }
    for key in ["Depends", "Imports", "LinkingTo"] {
        let names = field(key).split(',').map(|need| need.split('(').next().unwrap_or("").trim());
        // `R` is the interpreter.
        names.filter(|name| !name.is_empty() && *name != "R").for_each(|name| {
            list.need_named(index, name, "");
        });
    }
    list.finish()
}

/// Returns true for a path of the form `…/library/NAME/DESCRIPTION`.
fn is_in_library(path: &str, package: &str) -> bool {
    let mut folders = path.rsplit('/').skip(1);
    folders.next() == Some(package) && matches!(folders.next(), Some("library" | "site-library"))
}

/// Parses the fields that the cataloger uses, joining continuation lines with spaces.
fn fields(content: &str) -> HashMap<&str, String> {
    const READ: [&str; 11] = [
        "Package",
        "Version",
        "License",
        "Built",
        "Maintainer",
        "Author",
        "Depends",
        "Imports",
        "LinkingTo",
        "Repository",
        "biocViews",
    ];
    let mut fields: HashMap<&str, String> = HashMap::new();
    let mut current = "";
    for line in content.lines() {
        if line.starts_with([' ', '\t']) {
            if let Some(value) = fields.get_mut(current) {
                value.push(' ');
                value.push_str(line.trim());
            }
        } else if let Some((key, value)) = line.split_once(':') {
            current = key;
            if READ.contains(&key) {
                fields.insert(key, value.trim().to_owned());
            }
        } else {
            current = "";
        }
    }
    fields
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> CatalogResult {
        let path = "usr/local/lib/R/site-library/dplyr/DESCRIPTION";
        assert_ne!(wants(path, 0o644, 1), Want::No);
        catalog(CatalogerInput { path, bytes: text.as_bytes() })
    }

    #[test]
    fn installed_package() {
        let found = read(include_str!("../testdata/r/DESCRIPTION"));
        let package = &found.packages[0];
        assert_eq!(package.purl, "pkg:cran/dplyr@1.1.3");
        assert_eq!(package.licenses, ["MIT + file LICENSE"]);
        assert_eq!(package.origin.as_deref(), Some("A Person <a@example.org>"));
        let needs: Vec<_> = found.needs.iter().map(|need| need.any_of[0].as_str()).collect();
        assert_eq!(needs, ["methods", "cli", "generics", "R6", "cpp11"]);
        assert_eq!(found.problems, []);
        let text =
            "Package: limma\nVersion: 3.56.2\nbiocViews: A,\n B\nBuilt: R 4.3.1; ; x; unix\n";
        let purl = "pkg:cran/limma@3.56.2?repository_url=https:%2F%2Fbioconductor.org";
        assert_eq!(read(text).packages[0].purl, purl);
    }

    #[test]
    fn source_packages_are_ignored() {
        for text in ["", "Package: a\nVersion: 1\n", "Built: R\nVersion: 1\n", "\u{0}", ": :\n :"] {
            assert_eq!(read(text), CatalogResult::default(), "{text:?}");
        }
        assert_eq!(wants("a/XDESCRIPTION", 0, 1), Want::No);
    }

    #[test]
    fn a_package_in_a_library_is_installed() {
        let at = |path| {
            catalog(CatalogerInput { path, bytes: b"Package: translations\nVersion: 4.2.2\n" })
        };
        let found = at("usr/lib/R/library/translations/DESCRIPTION");
        assert_eq!(found.packages[0].purl, "pkg:cran/translations@4.2.2");
        let fixture = "usr/lib/R/site-library/Rcpp/tinytest/translations/DESCRIPTION";
        assert_eq!(at(fixture), CatalogResult::default());
    }

    #[test]
    fn malformed_descriptions_are_reported() {
        let found = read("Package: a b\nVersion: 1\nBuilt: R\n");
        assert_eq!(found.problems[0].code, "r_description_malformed");
        let found = read("Package: a\nBuilt: R\n");
        assert_eq!((found.packages[0].purl.as_str(), found.problems.len()), ("pkg:cran/a", 0));
    }
}
