//! Resolved Swift packages from `Package.resolved`, versions 1 to 3.
//!
//! Format: the Swift package manager's `PinsStorage`. As in advisories, a package is named by its
//! repository URL without the scheme (`github.com/apple/swift-nio`). Local directories are skipped.

use super::listing::{Listing, malformed};
use super::places::is_named;
use super::{CatalogResult, Cataloger, CatalogerInput, Reads, Want, blank};
use crate::limits::MANIFEST_BYTES_MAX;
use kedge_artifact::package::{Package, PackageKind};
use kedge_artifact::purl::{PurlParts, build};
use serde::Deserialize;

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "swift",
    about: "resolved Swift packages: Package.resolved",
    reads: Reads::Declared,
    version: 1,
    endings: &[".resolved"],
    wants,
    catalog,
};

const MALFORMED: &str = "swift_resolved_malformed";

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    let resolved = is_named(path, "Package.resolved") || is_named(path, ".package.resolved");
    if resolved { Want::Whole { bytes_max: MANIFEST_BYTES_MAX } } else { Want::No }
}

#[derive(Deserialize)]
struct Resolved {
    version: u64,
    /// Since version 2.
    pins: Option<Vec<Pin>>,
    /// Version 1.
    object: Option<Object>,
}

#[derive(Deserialize)]
struct Object {
    pins: Vec<Pin>,
}

#[derive(Deserialize)]
struct Pin {
    #[serde(default)]
    identity: String,
    #[serde(default)]
    kind: String,
    #[serde(default, alias = "repositoryURL")]
    location: String,
    state: State,
}

#[derive(Deserialize)]
struct State {
    version: Option<String>,
    revision: Option<String>,
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let resolved: Resolved = match serde_json::from_slice(file.bytes) {
        Ok(resolved) => resolved,
        Err(error) => return malformed(file.path, MALFORMED, error),
    };
    let pins = match (resolved.version, resolved.pins, resolved.object) {
        (1, _, Some(object)) => object.pins,
        (2 | 3, Some(pins), _) => pins,
        (version, _, _) => {
            let what = format!("format version {version} is unsupported, or the file has no pins");
            return malformed(file.path, MALFORMED, what);
        }
    };
    let mut list = Listing::new(file.path, MALFORMED);
    for pin in &pins {
        if !is_local(pin) {
            list.add(pinned(pin));
        }
    }
    list.finish()
}

fn is_local(pin: &Pin) -> bool {
    let scheme = pin.location.starts_with("file:");
    pin.kind == "localSourceControl" || pin.location.starts_with(['/', '.', '~']) || scheme
}

fn pinned(pin: &Pin) -> Option<Package> {
    // A branch is pinned to its head commit.
    let version = pin.state.version.as_deref().or(pin.state.revision.as_deref())?;
    let name = match pin.kind.as_str() {
        // `scope.name` of a registry.
        "registry" => pin.identity.replacen('.', "/", 1),
        _ => repository(&pin.location)?,
    };
    let (namespace, bare) = name.rsplit_once('/')?;
    let purl = build(&PurlParts {
        kind: PackageKind::Swift.purl_type(),
        namespace,
        name: bare,
        version,
        ..PurlParts::default()
    });
    blank::of_purl(PackageKind::Swift, &name, version, purl)
}

/// Returns `host/owner/name` for a URL or for Git's `user@host:owner/name`.
fn repository(location: &str) -> Option<String> {
    let (authority, path) = match location.split_once("://") {
        Some((_, rest)) => rest.split_once('/')?,
        None => location.split_once(':')?,
    };
    let host = authority.rsplit('@').next().unwrap_or(authority);
    let host = host.split(':').next().unwrap_or(host).to_ascii_lowercase();
    let path = path.trim_matches('/');
    let path = path.strip_suffix(".git").unwrap_or(path);
    let plain = |part: &str| !part.is_empty() && part != "." && part != "..";
    (plain(&host) && path.split('/').all(plain)).then(|| format!("{host}/{path}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::listing::testing::purls;

    fn read(text: &str) -> CatalogResult {
        assert_ne!(wants("App/Package.resolved", 0o644, 1), Want::No);
        catalog(CatalogerInput { path: "App/Package.resolved", bytes: text.as_bytes() })
    }

    #[test]
    fn first_version() {
        let found = read(include_str!("../testdata/swift/v1.resolved"));
        assert_eq!(
            purls(&found),
            [
                "pkg:swift/github.com/Alamofire/Alamofire@5.4.3",
                "pkg:swift/github.com/apple/swift-log@9a8b7c6d5e4f3a2b1c0d9e8f7a6b5c4d3e2f1a0b",
            ]
        );
        assert_eq!(found.packages[0].name, "github.com/Alamofire/Alamofire");
        assert_eq!(found.problems, []);
    }

    #[test]
    fn later_versions() {
        let found = read(include_str!("../testdata/swift/v3.resolved"));
        assert_eq!(
            purls(&found),
            [
                "pkg:swift/github.com/vapor/vapor@4.84.4",
                "pkg:swift/gitlab.example.org/group/sub/kit@1.0.0",
                "pkg:swift/mona/LinkedList@1.2.0",
            ]
        );
        assert_eq!(found.problems, []);
    }

    #[test]
    fn malformed_files_are_reported() {
        let deep = "[".repeat(100_000);
        let pin = |pin: &str| format!(r#"{{"version":2,"pins":[{pin}]}}"#);
        for text in [
            "",
            "[]",
            r#"{"version":9,"pins":[]}"#,
            r#"{"version":1,"pins":[]}"#,
            &pin(r#"{"location":"https://h/a/b","state":{}}"#),
            &pin(r#"{"location":"https://h/../b","state":{"version":"1"}}"#),
            &pin(r#"{"location":"nowhere","state":{"version":"1"}}"#),
            &pin(r#"{"kind":"registry","identity":"a","state":{"version":"1"}}"#),
            &pin("7"),
            &deep,
        ] {
            let found = read(text);
            assert_eq!(found.packages, [], "{text:?}");
            assert_eq!(found.problems[0].code, MALFORMED, "{text:?}");
        }
        assert_eq!(wants("App/XPackage.resolved", 0, 1), Want::No);
    }
}
