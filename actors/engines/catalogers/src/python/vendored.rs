//! Distributions that pip and similar tools copy into a `_vendor` directory, without their metadata.
//!
//! Format: pip's "Vendoring Policy": `vendor.txt` pins each copy like a requirements file.

use super::names::pinned_requirement;
use super::requirements::logical_lines;
use crate::limits::MANIFEST_BYTES_MAX;
use crate::listing::Listing;
use crate::places::is_named;
use crate::{CatalogResult, Cataloger, CatalogerInput, Reads, Want};

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "python-vendored",
    about: "Python distributions bundled in pip and others: _vendor/vendor.txt, _vendor/vendored.txt",
    reads: Reads::Installed,
    version: 1,
    endings: &["vendor.txt", "vendored.txt"],
    wants,
    catalog,
};

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    match is_named(path, "_vendor/vendor.txt") || is_named(path, "_vendor/vendored.txt") {
        true => Want::Whole { bytes_max: MANIFEST_BYTES_MAX },
        false => Want::No,
    }
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let mut listing = Listing::of(file.path);
    let lines = logical_lines(file.bytes);
    let packages = lines.iter().filter_map(|line| pinned_requirement(line));
    // Skip setuptools: pip copies only `pkg_resources` from it, and none of the code that the
    // advisories for setuptools refer to.
    for package in packages.filter(|package| package.name != "setuptools") {
        listing.put(package);
    }
    listing.finish()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::listing::testing::{found_in, purls};

    #[test]
    fn the_copies_in_pip() {
        let text =
            "CacheControl==0.14.4\nrequests==2.34.2\n    urllib3==2.8.0\nsetuptools==70.3.0\n";
        let found = found_in(&CATALOGER, "lib/site-packages/pip/_vendor/vendor.txt", text);
        assert_eq!(
            purls(&found),
            ["pkg:pypi/cachecontrol@0.14.4", "pkg:pypi/requests@2.34.2", "pkg:pypi/urllib3@2.8.0"]
        );
        assert_eq!(wants("docs/vendor.txt", 0o644, 1), Want::No);
    }
}
