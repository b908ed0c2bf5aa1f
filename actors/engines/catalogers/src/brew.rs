//! Homebrew formulae installed in the Cellar.
//!
//! Format: `Cellar/<name>/<version>/` is one installed version (Homebrew, "Formula Cookbook"). Its
//! `INSTALL_RECEIPT.json` records the tap and dependencies (`Library/Homebrew/tab.rb`). The license
//! is read as text from the formula, `.brew/<name>.rb`. Formulae in `Library/Taps` are not
//! installed, so they are not listed.

use crate::limits::MANIFEST_BYTES_MAX;
use crate::{CatalogResult, Cataloger, CatalogerInput, Need, Reads, Want, blank, text};
use kedge_artifact::package::PackageKind;
use kedge_artifact::problem::Problem;
use serde::Deserialize;

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "homebrew",
    about: "Homebrew formulae: Cellar/*/*/INSTALL_RECEIPT.json, Cellar/*/*/.brew/*.rb",
    reads: Reads::Installed,
    version: 1,
    endings: &["/install_receipt.json", ".rb"],
    wants,
    catalog,
};

/// Maximum dependencies per formula.
const NEEDS_MAX: usize = 10_000;

#[derive(Deserialize, Default)]
#[serde(default)]
struct Receipt {
    source: Option<Source>,
    runtime_dependencies: Option<Vec<Dependency>>,
}

#[derive(Deserialize, Default)]
#[serde(default)]
struct Source {
    tap: Option<String>,
}

#[derive(Deserialize, Default)]
#[serde(default)]
struct Dependency {
    full_name: String,
    version: String,
    /// Version and revision (`3.2.1_1`), as in the Cellar. Only in newer receipts.
    pkg_version: Option<String>,
}

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    let candidate = path.ends_with("/INSTALL_RECEIPT.json") || path.ends_with(".rb");
    let wanted = candidate && keg(path).is_some();
    if wanted { Want::Whole { bytes_max: MANIFEST_BYTES_MAX } } else { Want::No }
}

/// Extracts the name and version from `Cellar/<name>/<version>/INSTALL_RECEIPT.json` or
/// `Cellar/<name>/<version>/.brew/<file>.rb`.
fn keg(path: &str) -> Option<(&str, &str)> {
    let (directory, file) = path.rsplit_once('/')?;
    let directory = match file {
        "INSTALL_RECEIPT.json" => directory,
        _ => directory.strip_suffix("/.brew")?,
    };
    let (rest, version) = directory.rsplit_once('/')?;
    let (above, name) = rest.rsplit_once('/')?;
    (above == "Cellar" || above.ends_with("/Cellar")).then_some((name, version))
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let mut found = CatalogResult::default();
    let Some((name, version)) = keg(file.path) else { return found };
    let place = format!("/{}", file.path);
    let Some(mut package) = blank::with_purl(PackageKind::Brew, name, version, &[]) else {
        let what = "path does not contain a valid formula name and version";
        found.problems.push(Problem::degraded("homebrew_name_malformed", place, what));
        return found;
    };
    if file.path.ends_with(".rb") {
        let content = String::from_utf8_lossy(file.bytes);
        licenses(&content, &mut package.licenses);
        found.packages.push(package);
        return found;
    }
    match serde_json::from_slice::<Receipt>(file.bytes) {
        Ok(receipt) => {
            package.origin = receipt.source.unwrap_or_default().tap.map(|tap| text::cut(&tap));
            needs(receipt.runtime_dependencies.unwrap_or_default(), &mut found);
        }
        Err(error) => {
            let what = format!("invalid install receipt: {error}");
            found.problems.push(Problem::info("homebrew_receipt_malformed", place, what));
        }
    }
    found.packages.push(package);
    found
}

fn needs(dependencies: Vec<Dependency>, found: &mut CatalogResult) {
    for dependency in dependencies.into_iter().take(NEEDS_MAX) {
        // `user/tap/name` for formulae of other taps.
        let name = dependency.full_name.rsplit('/').next().unwrap_or("");
        if text::is_token(name) {
            let version = dependency.pkg_version.unwrap_or(dependency.version);
            let (kind, any_of) = (PackageKind::Brew, vec![name.to_owned()]);
            found.needs.push(Need { from: 0, kind, any_of, version: text::cut(&version) });
        }
    }
}

/// Parses `license "MIT"`, `license any_of: ["A", "B"]` or `license :public_domain`, which may span
/// lines.
fn licenses(formula: &str, licenses: &mut Vec<String>) {
    let Some((_, rest)) = formula.split_once("\n  license ") else { return };
    // The call ends where the next line is not indented further.
    let mut lines = rest.lines();
    let first = lines.next().unwrap_or("");
    let more = lines.take_while(|line| line.starts_with("    ") || line.trim() == "]");
    for line in std::iter::once(first).chain(more) {
        line.split('"').skip(1).step_by(2).for_each(|one| text::push_license(licenses, one));
    }
    if first.trim() == ":public_domain" {
        text::push_license(licenses, "Public-Domain");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(path: &str, bytes: &[u8]) -> CatalogResult {
        assert_ne!(wants(path, 0o644, bytes.len() as u64), Want::No, "{path}");
        catalog(CatalogerInput { path, bytes })
    }

    const KEG: &str = "home/linuxbrew/.linuxbrew/Cellar/openssl@3/3.2.1_1";

    #[test]
    fn receipts_give_tap_and_dependencies() {
        let bytes = include_bytes!("../testdata/brew/INSTALL_RECEIPT.json");
        let found = read(&format!("{KEG}/INSTALL_RECEIPT.json"), bytes);
        let package = &found.packages[0];
        assert_eq!(package.purl, "pkg:brew/openssl%403@3.2.1_1");
        assert_eq!(package.origin.as_deref(), Some("homebrew/core"));
        let needs: Vec<_> = found
            .needs
            .iter()
            .map(|need| (need.any_of[0].as_str(), need.version.as_str()))
            .collect();
        assert_eq!(needs, [("ca-certificates", "2024-03-11"), ("zlib", "1.3.1_2")]);
        assert_eq!(found.problems, []);
    }

    #[test]
    fn formulae_give_the_license() {
        let path = format!("{KEG}/.brew/openssl@3.rb");
        let formula = b"class A < Formula\n  desc \"x\"\n  license any_of: [\n    \"MIT\",\n    \"Apache-2.0\",\n  ]\n  head \"git\"\nend\n";
        let found = read(&path, formula);
        assert_eq!(found.packages[0].licenses, ["MIT", "Apache-2.0"]);
        assert_eq!(found.packages[0].version, "3.2.1_1");
        let found = read(&path, b"class A\n  license \"GPL-2.0-only\"\n  revision 1\n");
        assert_eq!(found.packages[0].licenses, ["GPL-2.0-only"]);
        let found = read(&path, b"class A\n  license :public_domain\n");
        assert_eq!(found.packages[0].licenses, ["Public-Domain"]);
        assert!(read(&path, b"\xff\0").packages[0].licenses.is_empty());
    }

    #[test]
    fn malformed_input() {
        for bytes in [&b""[..], b"[]", b"{\"source\": 1}", b"\xff", &[b'['; 5000]] {
            let found = read(&format!("{KEG}/INSTALL_RECEIPT.json"), bytes);
            let reported = usize::from(bytes != b"[]");
            assert_eq!((found.packages.len(), found.problems.len()), (1, reported), "{bytes:?}");
        }
        for path in [
            "Homebrew/Library/Taps/a/homebrew-b/Formula/c.rb",
            "Cellar/INSTALL_RECEIPT.json",
            "usr/lib/ruby/x.rb",
            "x/Cellar/a/1/lib/.brew/b/c.rb",
        ] {
            assert_eq!(wants(path, 0, 1), Want::No, "{path}");
        }
    }
}
