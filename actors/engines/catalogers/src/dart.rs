//! Locked Dart packages from `pubspec.lock`.
//!
//! Format: dart.dev "Package dependencies", YAML written by `dart pub get`. SDK packages have the
//! version `0.0.0`, which is reported unchanged. The project's own directories (`source: path`) are
//! skipped.

use super::listing::{Listing, malformed};
use super::places::{is_named, vcs_url};
use super::yaml::{self, Yaml};
use super::{CatalogResult, Cataloger, CatalogerInput, Reads, Want, blank};
use crate::limits::MANIFEST_BYTES_MAX;
use kedge_artifact::credentials::without_credentials;
use kedge_artifact::hash::Hash;
use kedge_artifact::package::{Package, PackageKind};
use kedge_artifact::purl::{PurlParts, build};

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "dart",
    about: "locked Dart packages: pubspec.lock",
    reads: Reads::Declared,
    version: 3,
    endings: &["pubspec.lock"],
    wants,
    catalog,
};

const MALFORMED: &str = "pubspec_lock_malformed";

/// Current and former URLs of the public repository.
const PUBLIC: [&str; 2] = ["https://pub.dev", "https://pub.dartlang.org"];

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    let locked = is_named(path, "pubspec.lock");
    if locked { Want::Whole { bytes_max: MANIFEST_BYTES_MAX } } else { Want::No }
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let content = String::from_utf8_lossy(file.bytes);
    let document = match yaml::document(&content) {
        Ok(document) => document,
        Err(error) => return malformed(file.path, MALFORMED, error),
    };
    let Some(packages) = document.get("packages") else {
        return malformed(file.path, MALFORMED, "missing 'packages' key");
    };
    let mut list = Listing::new(file.path, MALFORMED);
    for (name, entry) in packages.entries() {
        if entry.field("source") != Some("path") {
            list.add(locked(name, entry));
        }
    }
    list.finish()
}

fn locked(name: &str, entry: &Yaml<'_>) -> Option<Package> {
    let version = entry.field("version")?;
    let described = |key: &str| entry.get("description").and_then(|d| d.field(key)).unwrap_or("");
    let (mut repository, mut vcs) = (String::new(), String::new());
    match entry.field("source") {
        Some("git") => vcs = vcs_url(described("url"), described("resolved-ref")),
        Some("hosted") if !PUBLIC.contains(&described("url").trim_end_matches('/')) => {
            repository = without_credentials(described("url")).into_owned();
        }
        Some(_) | None => {}
    }
    let purl = build(&PurlParts {
        kind: PackageKind::Dart.purl_type(),
        name,
        version,
        qualifiers: &[("repository_url", &repository), ("vcs_url", &vcs)],
        ..PurlParts::default()
    });
    let package = blank::of_purl(PackageKind::Dart, name, version, purl)?;
    // Indirect dependencies are all `transitive`, whether for development or runtime.
    let development = entry.field("dependency") == Some("direct dev");
    let hashes = Hash::new("SHA-256", described("sha256")).into_iter().collect();
    Some(Package { development, hashes, ..package })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> CatalogResult {
        assert_ne!(wants("app/pubspec.lock", 0o644, 1), Want::No);
        catalog(CatalogerInput { path: "app/pubspec.lock", bytes: text.as_bytes() })
    }

    #[test]
    fn lock_file() {
        let found = read(include_str!("../testdata/dart/pubspec.lock"));
        let purls: Vec<_> = found.packages.iter().map(|package| package.purl.as_str()).collect();
        assert_eq!(
            purls,
            [
                "pkg:pub/async@2.11.0",
                "pkg:pub/flutter@0.0.0",
                "pkg:pub/forked@1.2.0-dev.1?vcs_url=git%2Bhttps:%2F%2Fexample.org%2Fforked.git%40\
                 0a1b2c3d",
                "pkg:pub/ours@3.0.0?repository_url=https:%2F%2Fpub.example.org",
            ]
        );
        assert_eq!(found.problems, []);
        assert_eq!(read("packages: {}\n"), CatalogResult::default());
    }

    #[test]
    fn malformed_lock_files_are_reported() {
        let deep = format!("packages: {}", "[".repeat(100_000));
        for text in [
            "",
            "packages:\n  a:\n    source: hosted\n",
            "packages:\n  a b:\n    version: 1\n",
            "packages:\n  a: [1]\n",
            "sdks: {}\n",
            "packages: {\n",
            "\u{0}\u{1}: \u{2}",
            &deep,
        ] {
            let found = read(text);
            assert_eq!(found.packages, [], "{text:?}");
            assert_eq!(found.problems[0].code, MALFORMED, "{text:?}");
        }
    }
}
