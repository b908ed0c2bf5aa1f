//! Installed Perl distributions from `.meta/<distribution>/install.json`, as written by cpanm and
//! Carton.
//!
//! Format: metacpan.org "App::cpanminus". `name` is the main module, `dist` is the distribution,
//! and `pathname` contains the author. Installations by CPAN.pm are not listed: they leave only
//! `.packlist` files, which have no version.

use super::listing::{Listing, malformed};
use super::places::components;
use super::{CatalogResult, Cataloger, CatalogerInput, Reads, Want, blank};
use crate::limits::MANIFEST_BYTES_MAX;
use kedge_artifact::package::{Package, PackageKind};
use kedge_artifact::purl::{PurlParts, build};
use serde::Deserialize;
use serde::de::IgnoredAny;
use std::collections::BTreeMap;

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "cpan",
    about: "installed Perl distributions: .meta/*/install.json",
    reads: Reads::Installed,
    version: 1,
    endings: &["install.json"],
    wants,
    catalog,
};

const MALFORMED: &str = "cpan_install_malformed";

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    let mut parts = components(path);
    let installed = parts.next() == Some("install.json")
        && parts.next().is_some()
        && parts.next() == Some(".meta");
    if installed { Want::Whole { bytes_max: MANIFEST_BYTES_MAX } } else { Want::No }
}

#[derive(Deserialize)]
struct Install {
    #[serde(default)]
    dist: String,
    #[serde(default)]
    pathname: String,
    #[serde(default)]
    provides: BTreeMap<String, IgnoredAny>,
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let install: Install = match serde_json::from_slice(file.bytes) {
        Ok(install) => install,
        Err(error) => return malformed(file.path, MALFORMED, error),
    };
    let mut list = Listing::new(file.path, MALFORMED);
    if let Some(index) = list.add(distribution(&install.dist, &install.pathname)) {
        install.provides.keys().for_each(|module| list.provide(index, module));
    }
    list.finish()
}

/// Builds a package from values such as `Try-Tiny-0.31` and `E/ET/ETHER/Try-Tiny-0.31.tar.gz`.
pub(super) fn distribution(dist: &str, pathname: &str) -> Option<Package> {
    let (name, version) = name_and_version(dist)?;
    let author = pathname.trim_start_matches("authors/id/").split('/').nth(2)?;
    let is_author = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
    let purl = build(&PurlParts {
        kind: PackageKind::Cpan.purl_type(),
        namespace: &author.to_ascii_uppercase(),
        name,
        version,
        ..PurlParts::default()
    });
    let usable = !author.is_empty() && author.bytes().all(is_author) && !name.contains("::");
    blank::of_purl(PackageKind::Cpan, name, version, purl.filter(|_| usable))
}

/// The version starts after the last dash that is followed by a digit, or by `v` and a digit.
fn name_and_version(dist: &str) -> Option<(&str, &str)> {
    let digit = |text: &str| text.starts_with(|c: char| c.is_ascii_digit());
    let begins = |text: &str| digit(text) || text.strip_prefix('v').is_some_and(digit);
    let (at, _) = dist.rmatch_indices('-').find(|(at, _)| begins(&dist[at + 1..]))?;
    Some((&dist[..at], &dist[at + 1..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    const PATH: &str =
        "usr/local/lib/perl5/site_perl/5.36/x86_64-linux/.meta/Try-Tiny-0.31/install.json";

    fn read(text: &str) -> CatalogResult {
        assert_ne!(wants(PATH, 0o644, 1), Want::No);
        catalog(CatalogerInput { path: PATH, bytes: text.as_bytes() })
    }

    #[test]
    fn installed_distribution() {
        let found = read(include_str!("../testdata/cpan/install.json"));
        assert_eq!(found.packages[0].purl, "pkg:cpan/ETHER/Try-Tiny@0.31");
        assert_eq!(found.packages[0].name, "Try-Tiny");
        assert_eq!(found.provides[0].name, "Try::Tiny");
        assert_eq!(found.problems, []);
    }

    #[test]
    fn distribution_names() {
        let check = |dist, expected| assert_eq!(name_and_version(dist), expected);
        check("libwww-perl-6.13", Some(("libwww-perl", "6.13")));
        check("Foo-v1.2.3-TRIAL", Some(("Foo", "v1.2.3-TRIAL")));
        check("App-2fa-1.0_01", Some(("App-2fa", "1.0_01")));
        check("Foo", None);
        check("", None);
    }

    #[test]
    fn malformed_files_are_reported() {
        for text in [
            "",
            "[]",
            "{}",
            r#"{"dist":"A-1","pathname":"A-1.tar.gz"}"#,
            r#"{"dist":"A","pathname":"A/AB/ABC/A-1.tar.gz"}"#,
            r#"{"dist":"A::B-1","pathname":"A/AB/ABC/A-1.tar.gz"}"#,
            r#"{"dist":"A-1","pathname":"A/AB/A B/A-1.tar.gz"}"#,
            r#"{"dist":7}"#,
        ] {
            let found = read(text);
            assert_eq!(found.packages, [], "{text:?}");
            assert_eq!(found.problems[0].code, MALFORMED, "{text:?}");
        }
        assert_eq!(wants("app/install.json", 0, 1), Want::No);
    }
}
