//! Pinned Haskell packages from `stack.yaml.lock`, the `extra-deps` of `stack.yaml`, and
//! `cabal.project.freeze`.
//!
//! Formats: docs.haskellstack.org ("Lock files", "extra-deps"), cabal.readthedocs.io ("cabal
//! freeze"). The packages of a Stack snapshot are not reported, because these files do not list
//! them.

use super::listing::{Listing, malformed};
use super::places::{is_named, vcs_url};
use super::yaml::{self, Yaml};
use super::{CatalogResult, Cataloger, CatalogerInput, Reads, Want, blank};
use crate::limits::MANIFEST_BYTES_MAX;
use kedge_artifact::package::{Package, PackageKind};
use kedge_artifact::purl::{PurlParts, build};

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "haskell",
    about: "pinned Haskell packages: stack.yaml.lock, stack.yaml, cabal.project.freeze",
    reads: Reads::Declared,
    version: 1,
    endings: &["stack.yaml", "stack.yaml.lock", ".project.freeze"],
    wants,
    catalog,
};

const MALFORMED: &str = "haskell_pins_malformed";

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    let pins = ["stack.yaml.lock", "stack.yaml", "cabal.project.freeze"];
    match pins.iter().any(|name| is_named(path, name)) {
        true => Want::Whole { bytes_max: MANIFEST_BYTES_MAX },
        false => Want::No,
    }
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let content = String::from_utf8_lossy(file.bytes);
    let mut list = Listing::new(file.path, MALFORMED);
    if file.path.ends_with(".freeze") {
        freeze(&content, &mut list);
        return list.finish();
    }
    let document = match yaml::document(&content) {
        Ok(document) => document,
        Err(error) => return malformed(file.path, MALFORMED, error),
    };
    if file.path.ends_with(".lock") {
        let packages = document.get("packages").map_or(&[][..], Yaml::items);
        packages.iter().for_each(|item| completed(item, &mut list));
    } else {
        let extra = document.get("extra-deps").map_or(&[][..], Yaml::items);
        // Archives, repositories and directories have no version here.
        extra.iter().filter_map(Yaml::text).filter(|text| !is_location(text)).for_each(|text| {
            list.add(hackage(text));
        });
    }
    list.finish()
}

fn completed(item: &Yaml<'_>, list: &mut Listing) {
    let Some(completed) = item.get("completed") else {
        list.add_unusable();
        return;
    };
    let package = match completed.field("hackage") {
        Some(text) => hackage(text),
        None => from_elsewhere(completed),
    };
    list.add(package);
}

/// Builds a package from a repository or archive, using the name and version that Stack recorded.
fn from_elsewhere(completed: &Yaml<'_>) -> Option<Package> {
    let (name, version) = (completed.field("name")?, completed.field("version")?);
    let vcs = match (completed.field("git"), completed.field("commit")) {
        (Some(url), Some(commit)) => vcs_url(url, commit),
        _ => String::new(),
    };
    let purl = build(&PurlParts {
        kind: PackageKind::Hackage.purl_type(),
        name,
        version,
        qualifiers: &[("vcs_url", &vcs)],
        ..PurlParts::default()
    });
    blank::of_purl(PackageKind::Hackage, name, version, purl)
}

/// Parses `name-version@sha256:…,size` or `name-version@rev:2`.
fn hackage(text: &str) -> Option<Package> {
    let bare = text.split('@').next().unwrap_or(text);
    let (name, version) = bare.rsplit_once('-')?;
    let numbered = version.starts_with(|c: char| c.is_ascii_digit());
    if numbered { blank::with_purl(PackageKind::Hackage, name, version, &[]) } else { None }
}

/// Returns true if an `extra-deps` entry is a directory or an archive.
fn is_location(text: &str) -> bool {
    text.starts_with('.') || text.contains('/')
}

/// Parses `constraints: any.name ==version, name +flag, …`, which may span many lines.
fn freeze(content: &str, list: &mut Listing) {
    let mut within = false;
    for line in content.lines() {
        let line = line.split("--").next().unwrap_or(line);
        let field = line.split_once(':').filter(|_| !line.starts_with([' ', '\t']));
        let rest = match field {
            Some((key, rest)) => {
                within = key.trim().eq_ignore_ascii_case("constraints");
                rest
            }
            None => line,
        };
        if within {
            rest.split(',').for_each(|constraint| pin(constraint, list));
        }
    }
}

fn pin(constraint: &str, list: &mut Listing) {
    // A constraint without `==` sets flags or bounds.
    let Some((name, version)) = constraint.split_once("==") else { return };
    let name = name.trim();
    let name = name.rsplit('.').next().unwrap_or(name);
    list.add(blank::with_purl(PackageKind::Hackage, name, version.trim(), &[]));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::listing::testing::purls;

    fn read(path: &str, text: &str) -> CatalogResult {
        assert_ne!(wants(path, 0o644, 1), Want::No, "{path}");
        catalog(CatalogerInput { path, bytes: text.as_bytes() })
    }

    #[test]
    fn stack() {
        let found = read("stack.yaml.lock", include_str!("../testdata/haskell/stack.yaml.lock"));
        assert_eq!(
            purls(&found),
            [
                "pkg:hackage/HTTP@4000.4.1",
                "pkg:hackage/wai-extra@3.1.13?vcs_url=git%2Bhttps:%2F%2Fgithub.com%2Fyesodweb%2F\
                 wai%40d1d8a4c0",
            ]
        );
        assert_eq!(found.problems, []);
        let text = "resolver: lts-21.0\nextra-deps:\n- acme-missiles-0.3@sha256:2ba66a09,1442\n\
                    - ./local\n- https://example.org/x-1.0.tar.gz\n- git: https://example.org/a\n  \
                    commit: 12\n";
        assert_eq!(purls(&read("stack.yaml", text)), ["pkg:hackage/acme-missiles@0.3"]);
        assert_eq!(read("stack.yaml", "resolver: lts-21.0\n"), CatalogResult::default());
    }

    #[test]
    fn cabal() {
        let text = include_str!("../testdata/haskell/cabal.project.freeze");
        let found = read("a/cabal.project.freeze", text);
        assert_eq!(
            purls(&found),
            ["pkg:hackage/Cabal@3.8.1.0", "pkg:hackage/base@4.17.2.0", "pkg:hackage/aeson@2.1.2.1"]
        );
        assert_eq!(found.problems, []);
    }

    #[test]
    fn malformed_pins_are_reported() {
        for (path, text) in [
            ("stack.yaml.lock", "packages:\n- original: x\n"),
            ("stack.yaml.lock", "packages:\n- completed:\n    hackage: HTTP\n"),
            ("stack.yaml.lock", "packages: [\n"),
            ("stack.yaml.lock", "\u{0}: ["),
            ("stack.yaml", "extra-deps:\n- acme\n"),
            ("stack.yaml", "extra-deps:\n- acme-missiles\n"),
            ("cabal.project.freeze", "constraints: any. ==1"),
            ("cabal.project.freeze", "constraints: a ==1 2\n"),
            ("cabal.project.freeze", "constraints: a ==,\n"),
        ] {
            let found = read(path, text);
            assert_eq!(found.packages, [], "{text:?}");
            assert_eq!(found.problems[0].code, MALFORMED, "{text:?}");
        }
        assert_eq!(read("cabal.project.freeze", "\u{0}\u{1}"), CatalogResult::default());
    }
}
