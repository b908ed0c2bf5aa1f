//! Locked Perl distributions from `cpanfile.snapshot`.
//!
//! Format: metacpan.org "Carton". Distributions are indented by two spaces, their keys by four, and
//! modules with versions by six.

use super::cpan::distribution;
use super::listing::{Listing, malformed};
use super::places::is_named;
use super::{CatalogResult, Cataloger, CatalogerInput, Reads, Want};
use crate::limits::MANIFEST_BYTES_MAX;

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "cpan-snapshot",
    about: "locked Perl distributions: cpanfile.snapshot",
    reads: Reads::Declared,
    version: 1,
    endings: &["cpanfile.snapshot"],
    wants,
    catalog,
};

const MALFORMED: &str = "cpan_snapshot_malformed";

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    let snapshot = is_named(path, "cpanfile.snapshot");
    if snapshot { Want::Whole { bytes_max: MANIFEST_BYTES_MAX } } else { Want::No }
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let content = String::from_utf8_lossy(file.bytes);
    if !content.lines().any(|line| line.trim_end() == "DISTRIBUTIONS") {
        return malformed(file.path, MALFORMED, "not a Carton snapshot");
    }
    let mut list = Listing::new(file.path, MALFORMED);
    // `dist` holds the current distribution until its `pathname` line is read. After that line,
    // `index` refers to the distribution's package.
    let (mut dist, mut index, mut key) = ("", None, "");
    for line in content.lines() {
        let text = line.trim();
        match line.len() - line.trim_start_matches(' ').len() {
            2 => {
                report_missing_pathname(dist, &mut list);
                (dist, index, key) = (text, None, "");
            }
            4 => {
                let (name, value) = text.split_once(':').unwrap_or((text, ""));
                key = name;
                if name == "pathname" && !dist.is_empty() {
                    index = list.add(distribution(dist, value.trim()));
                    dist = "";
                }
            }
            6 => {
                let (Some(index), Some(module)) = (index, text.split(' ').next()) else { continue };
                match key {
                    "provides" => list.provide(index, module),
                    // `perl` is the interpreter.
                    "requirements" if module != "perl" => list.need_named(index, module, ""),
                    _ => {}
                }
            }
            _ => {}
        }
    }
    report_missing_pathname(dist, &mut list);
    list.finish()
}

fn report_missing_pathname(dist: &str, list: &mut Listing) {
    if !dist.is_empty() {
        list.add_unusable();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> CatalogResult {
        assert_ne!(wants("app/cpanfile.snapshot", 0o644, 1), Want::No);
        catalog(CatalogerInput { path: "app/cpanfile.snapshot", bytes: text.as_bytes() })
    }

    #[test]
    fn snapshot() {
        let found = read(include_str!("../testdata/cpan/cpanfile.snapshot"));
        let purls: Vec<_> = found.packages.iter().map(|package| package.purl.as_str()).collect();
        assert_eq!(
            purls,
            ["pkg:cpan/DAGOLDEN/Class-Tiny@1.008", "pkg:cpan/MIYAGAWA/Plack@1.0050-TRIAL"]
        );
        let needs: Vec<_> =
            found.needs.iter().map(|need| (need.from, need.any_of[0].as_str())).collect();
        assert_eq!(needs, [(0, "Carp"), (1, "Class::Tiny")]);
        let provides: Vec<_> =
            found.provides.iter().map(|other| (other.package, other.name.as_str())).collect();
        assert_eq!(provides, [(0, "Class::Tiny"), (0, "Class::Tiny::Object"), (1, "Plack")]);
        assert_eq!(found.problems, []);
        let empty = "# carton snapshot format: version 1.0\nDISTRIBUTIONS\n";
        assert_eq!(read(empty), CatalogResult::default());
    }

    #[test]
    fn malformed_snapshots_are_reported() {
        for text in [
            "",
            "\u{0}\n",
            "DISTRIBUTIONS\n  A-1\n",
            "DISTRIBUTIONS\n  A-1\n    provides:\n      A 1\n",
            "DISTRIBUTIONS\n  A-1\n    pathname: A-1.tar.gz\n",
            "DISTRIBUTIONS\n  A\n    pathname: A/AB/ABC/A.tar.gz\n",
        ] {
            let found = read(text);
            assert_eq!(found.packages, [], "{text:?}");
            assert_eq!(found.problems[0].code, MALFORMED, "{text:?}");
        }
    }
}
