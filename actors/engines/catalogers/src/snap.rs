//! Snaps and the Debian packages staged in them.
//!
//! Formats: `meta/snap.yaml` in every snap (snapcraft.io, "Snap format"), `snap/manifest.yaml`
//! written by snapcraft (`primed-stage-packages: [name=version]`), the recipe
//! `snap/snapcraft.yaml`, and `usr/share/snappy/dpkg.yaml` in base snaps (`packages:
//! [name:arch=version]`).
//!
//! A recipe lists its staged Debian packages without versions, so Debian packages are read only
//! from the files that record versions.

use crate::limits::MANIFEST_BYTES_MAX;
use crate::yaml::{self, Yaml};
use crate::{CatalogResult, Cataloger, CatalogerInput, Reads, Want, blank, text};
use kedge_artifact::package::{Package, PackageKind};
use kedge_artifact::problem::Problem;

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "snap",
    about: "snaps: meta/snap.yaml, snap/manifest.yaml, snap/snapcraft.yaml, snappy/dpkg.yaml",
    reads: Reads::Installed,
    version: 1,
    endings: &[".yaml"],
    wants,
    catalog,
};

/// Maximum Debian packages per snap. The largest base snap has about 400.
const STAGED_MAX: usize = 10_000;

enum Part {
    /// Name and version of the snap.
    Snap,
    /// Name, version and staged Debian packages.
    Manifest,
    /// Debian packages of a base snap.
    Base,
}

fn part(path: &str) -> Option<Part> {
    let is =
        |ending: &str| path.strip_suffix(ending).is_some_and(|b| b.is_empty() || b.ends_with('/'));
    if !path.ends_with(".yaml") {
        None
    } else if is("meta/snap.yaml") || is("snap/snapcraft.yaml") {
        Some(Part::Snap)
    } else if is("snap/manifest.yaml") {
        Some(Part::Manifest)
    } else {
        is("usr/share/snappy/dpkg.yaml").then_some(Part::Base)
    }
}

/// Returns true if the file lists the Debian packages of the whole target. The target is then a
/// snap and has no package database.
pub fn is_root_package_list(path: &str) -> bool {
    matches!(path, "snap/manifest.yaml" | "usr/share/snappy/dpkg.yaml")
}

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    match part(path) {
        Some(_) => Want::Whole { bytes_max: MANIFEST_BYTES_MAX },
        None => Want::No,
    }
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let content = String::from_utf8_lossy(file.bytes);
    let mut found = CatalogResult::default();
    let place = format!("/{}", file.path);
    let document = match yaml::document(&content) {
        Ok(document) => document,
        Err(error) => {
            found.problems.push(Problem::degraded("snap_yaml_malformed", place, error.to_string()));
            return found;
        }
    };
    let staged = match part(file.path) {
        None => return found,
        Some(Part::Snap) => {
            found.packages.extend(snap(&document));
            return found;
        }
        Some(Part::Manifest) => {
            found.packages.extend(snap(&document));
            "primed-stage-packages"
        }
        Some(Part::Base) => "packages",
    };
    let rows = document.get(staged).map_or(&[][..], Yaml::items);
    if rows.len() > STAGED_MAX {
        let what = format!("snap lists more than {STAGED_MAX} packages");
        found.problems.push(Problem::degraded("snap_packages_cut", place, what));
    }
    let architecture = architecture(&document);
    let rows = rows.iter().take(STAGED_MAX).filter_map(Yaml::text);
    found.packages.extend(rows.filter_map(|row| debian(row, architecture)));
    found
}

/// Returns the snap's own package. Recipes with `version: git` or `adopt-info` have no version
/// until they are built.
fn snap(document: &Yaml<'_>) -> Option<Package> {
    let version = document.field("version").filter(|version| *version != "git")?;
    let architecture = architecture(document);
    let qualifiers = [("arch", architecture.unwrap_or(""))];
    let name = document.field("name")?;
    let mut package = blank::with_purl(PackageKind::Snap, name, version, &qualifiers)?;
    package.architecture = architecture.map(str::to_owned);
    text::push_license(&mut package.licenses, document.field("license").unwrap_or(""));
    Some(package)
}

/// Returns the architecture if exactly one is listed and it is not `all`.
fn architecture<'y>(document: &'y Yaml<'_>) -> Option<&'y str> {
    match document.get("architectures").map_or(&[][..], Yaml::items) {
        [one] => one.text().filter(|text| text::is_token(text) && *text != "all"),
        _ => None,
    }
}

/// `name=version` or `name:architecture=version`.
fn debian(row: &str, architecture: Option<&str>) -> Option<Package> {
    let (name, version) = row.split_once('=')?;
    let (name, own) = name.split_once(':').map_or((name, None), |(name, own)| (name, Some(own)));
    let mut package = blank::package(PackageKind::Deb, name.trim(), version.trim())?;
    package.architecture =
        own.or(architecture).filter(|own| text::is_token(own)).map(str::to_owned);
    Some(package)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(path: &str, bytes: &[u8]) -> CatalogResult {
        assert_ne!(wants(path, 0o644, bytes.len() as u64), Want::No, "{path}");
        catalog(CatalogerInput { path, bytes })
    }

    fn rows(found: &CatalogResult) -> Vec<String> {
        let row = |p: &Package| {
            let arch = p.architecture.as_deref().unwrap_or("-");
            format!("{} {} {} {arch}", p.kind, p.name, p.version)
        };
        found.packages.iter().map(row).collect()
    }

    #[test]
    fn snaps_and_what_is_staged_in_them() {
        let found = read("snap/manifest.yaml", include_bytes!("../testdata/snap/manifest.yaml"));
        assert_eq!(
            rows(&found),
            [
                "snap pc-tools 24-0.1 amd64",
                "deb grub-common 2.12-1ubuntu7 amd64",
                "deb libc6 2.39-0ubuntu8 i386",
            ]
        );
        assert_eq!(found.packages[0].purl, "pkg:snap/pc-tools@24-0.1?arch=amd64");
        assert_eq!(found.problems, []);
        let base = b"package-repositories:\n- type: apt\npackages:\n- bash=5.0-6\n- libc6:amd64=2.31\n- odd\n";
        let found = read("usr/share/snappy/dpkg.yaml", base);
        assert_eq!(rows(&found), ["deb bash 5.0-6 -", "deb libc6 2.31 amd64"]);
    }

    #[test]
    fn snaps_and_recipes_by_themselves() {
        let text = b"name: hello\nversion: '2.10'\nlicense: GPL-3.0\narchitectures: [all]\n";
        let found = read("snap/hello/42/meta/snap.yaml", text);
        assert_eq!(rows(&found), ["snap hello 2.10 -"]);
        assert_eq!(found.packages[0].licenses, ["GPL-3.0"]);
        let recipe = b"name: x\nversion: git\nparts:\n  a:\n    stage-packages: [libc6]\n";
        assert_eq!(rows(&read("snap/snapcraft.yaml", recipe)), Vec::<String>::new());
    }

    #[test]
    fn malformed_input() {
        for bytes in [&b""[..], b"- a\n- b", b"name: [x]\nversion: {}", b"primed-stage-packages: 1"]
        {
            assert_eq!(rows(&read("snap/manifest.yaml", bytes)), Vec::<String>::new());
        }
        let deep = "[".repeat(100_000);
        assert_eq!(read("snap/manifest.yaml", deep.as_bytes()).problems.len(), 1);
        assert_eq!(read("snap/manifest.yaml", b"a: \"\xff").problems.len(), 1);
        for path in ["manifest.yaml", "mysnap/manifest.yaml", "meta/snap.yml", "x.yaml"] {
            assert_eq!(wants(path, 0, 1), Want::No, "{path}");
        }
    }
}
