//! OpenWrt and Yocto packages from opkg's databases.
//!
//! Format: a subset of dpkg's (opkg, `libopkg/pkg_parse.c`): one `status` file, and
//! `info/<name>.control` and `info/<name>.list` per package. OpenWrt's control files have the
//! source (`SourceName`) and license. Yocto's have the recipe (`Source: busybox_1.36.1.bb`).

use crate::limits::{
    FILE_LIST_BYTES_MAX, MANIFEST_BYTES_MAX, OWNED_BYTES_MAX, PACKAGE_DATABASE_BYTES_MAX,
    STANZAS_MAX,
};
use crate::text::{self, Stanza};
use crate::{
    CatalogResult, Cataloger, CatalogerInput, DependencyBudget, Need, OwnedFiles, ProvidedName,
    Reads, Want, blank, file_lists_truncated, own,
};
use kedge_artifact::package::{Package, PackageKind, SourcePackage};
use kedge_artifact::problem::Problem;

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "opkg",
    about: "OpenWrt and Yocto packages: opkg/status, opkg/info/*.control, opkg/info/*.list",
    reads: Reads::Installed,
    version: 1,
    endings: &["/opkg/status", ".control", ".list"],
    wants,
    catalog,
};

/// Maximum malformed stanzas reported individually. The rest are only counted.
const STANZA_PROBLEMS_MAX: usize = 50;

enum Part {
    Status,
    Control,
    FileList,
}

fn part(path: &str) -> Option<Part> {
    let (directory, name) = path.rsplit_once('/')?;
    if name == "status" {
        return directory.ends_with("lib/opkg").then_some(Part::Status);
    }
    if !directory.ends_with("lib/opkg/info") {
        return None;
    }
    let control = name.ends_with(".control").then_some(Part::Control);
    control.or_else(|| name.ends_with(".list").then_some(Part::FileList))
}

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    match part(path) {
        None => Want::No,
        Some(Part::Status) => Want::Whole { bytes_max: PACKAGE_DATABASE_BYTES_MAX },
        Some(Part::Control) => Want::Whole { bytes_max: MANIFEST_BYTES_MAX },
        Some(Part::FileList) => Want::Whole { bytes_max: FILE_LIST_BYTES_MAX },
    }
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let content = String::from_utf8_lossy(file.bytes);
    let mut found = CatalogResult::default();
    match part(file.path) {
        None => {}
        Some(Part::Status) => stanzas(&content, file.path, true, &mut found),
        Some(Part::Control) => stanzas(&content, file.path, false, &mut found),
        Some(Part::FileList) => file_list(&content, file.path, &mut found),
    }
    found
}

/// One path per line. Newer versions of opkg append the mode and link target, separated by tabs.
fn file_list(content: &str, path: &str, found: &mut CatalogResult) {
    let name = path.rsplit('/').next().unwrap_or(path).trim_end_matches(".list");
    let (mut files, mut left) = (Vec::new(), OWNED_BYTES_MAX);
    for line in content.lines() {
        let file = line.split('\t').next().unwrap_or("").trim_start_matches('/');
        if !file.is_empty() && !own(&mut files, "", file, &mut left) {
            found.problems.push(file_lists_truncated(path));
            break;
        }
    }
    if !files.is_empty() && text::is_token(name) {
        let (kind, name) = (PackageKind::Opkg, name.to_owned());
        found.owned.push(OwnedFiles { kind, name, architecture: String::new(), files });
    }
}

fn stanzas(content: &str, path: &str, is_database: bool, found: &mut CatalogResult) {
    let place = format!("/{path}");
    let (mut seen, mut bad) = (0, 0);
    let mut left = DependencyBudget::new();
    text::stanzas(content, |stanza| {
        seen += 1;
        if seen > STANZAS_MAX {
            let what = format!("database has more than {STANZAS_MAX} stanzas");
            found.problems.push(Problem::degraded("opkg_status_cut", place.clone(), what));
            return false;
        }
        if is_database && !is_installed(&stanza) {
            return true;
        }
        match package(&stanza) {
            Some(package) => {
                relations(&stanza, found, &mut left);
                found.packages.push(package);
            }
            None => {
                bad += 1;
                if bad <= STANZA_PROBLEMS_MAX {
                    let line = stanza.line;
                    let what = format!("stanza at line {line} has no valid Package field");
                    let problem = Problem::degraded("opkg_stanza_malformed", place.clone(), what);
                    found.problems.push(problem);
                }
            }
        }
        true
    });
    if bad > STANZA_PROBLEMS_MAX {
        let what = format!(
            "additional malformed stanzas that are not listed: {}",
            bad - STANZA_PROBLEMS_MAX
        );
        found.problems.push(Problem::degraded("opkg_stanza_malformed", place, what));
    }
    found.problems.extend(left.problem(path));
}

/// Returns true if the state in `Status: want flags state` means that files are on disk.
fn is_installed(stanza: &Stanza<'_>) -> bool {
    let state = stanza.get("status").and_then(|status| status.split_ascii_whitespace().nth(2));
    matches!(state, Some("installed" | "unpacked" | "half-installed"))
}

fn package(stanza: &Stanza<'_>) -> Option<Package> {
    let name = stanza.get("package")?;
    let mut package =
        blank::installed(PackageKind::Opkg, name, stanza.get("version").unwrap_or_default())?;
    package.architecture =
        stanza.get("architecture").filter(|arch| text::is_token(arch)).map(text::cut);
    let recipe = stanza.get("source").and_then(|source| source.strip_suffix(".bb"));
    let recipe = recipe.map(|recipe| recipe.split('_').next().unwrap_or(recipe));
    let source = stanza.get("sourcename").or(recipe).filter(|source| text::is_token(source));
    package.source = source.map(|name| SourcePackage { name: name.to_owned(), version: None });
    text::push_license(&mut package.licenses, stanza.get("license").unwrap_or(""));
    package.size = stanza.get("installed-size").and_then(|size| size.parse().ok());
    package.origin = stanza.get("maintainer").filter(|who| !who.is_empty()).map(text::cut);
    Some(package)
}

/// `Depends` and `Provides` of the package that is added next.
fn relations(stanza: &Stanza<'_>, found: &mut CatalogResult, left: &mut DependencyBudget) {
    let Ok(from) = u32::try_from(found.packages.len()) else { return };
    for wanted in stanza.get("depends").unwrap_or("").split(',') {
        let any_of: Vec<String> = wanted.split('|').filter_map(relation_name).collect();
        if !any_of.is_empty() && left.take(any_of.iter().map(String::len).sum()) {
            let (kind, version) = (PackageKind::Opkg, String::new());
            found.needs.push(Need { from, kind, any_of, version });
        }
    }
    for name in stanza.get("provides").unwrap_or("").split(',').filter_map(relation_name) {
        if left.take(name.len()) {
            found.provides.push(ProvidedName { package: from, name });
        }
    }
}

/// Extracts `name` from `name (>= 1.0)`.
fn relation_name(text: &str) -> Option<String> {
    let name = text.split('(').next().unwrap_or("").trim();
    text::is_token(name).then(|| name.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(path: &str, bytes: &[u8]) -> CatalogResult {
        assert_ne!(wants(path, 0o644, bytes.len() as u64), Want::No, "{path}");
        catalog(CatalogerInput { path, bytes })
    }

    #[test]
    fn installed_packages_and_dependencies() {
        let found = read("usr/lib/opkg/status", include_bytes!("../testdata/opkg/status"));
        let rows: Vec<_> = found
            .packages
            .iter()
            .map(|p| (p.name.as_str(), p.version.as_str(), p.architecture.as_deref().unwrap_or("")))
            .collect();
        assert_eq!(
            rows,
            [
                ("libubox20240329", "2024.03.29~eb9bcb64-r1", "mips_24kc"),
                ("uhttpd", "2023.06.25~34a8a74d-r3", "mips_24kc"),
                ("broken", "", ""),
            ]
        );
        let needs: Vec<_> = found.needs.iter().map(|need| (need.from, &need.any_of[..])).collect();
        assert_eq!(
            needs,
            [
                (0, &["libc".to_owned()][..]),
                (1, &["libubox20240329".to_owned()][..]),
                (1, &["libblobmsg-json20240329".to_owned(), "libblob".to_owned()][..]),
            ]
        );
        assert_eq!(found.provides, [ProvidedName { package: 0, name: "libubox".to_owned() }]);
        assert_eq!(found.problems, []);
    }

    #[test]
    fn control_files_of_openwrt_and_of_yocto() {
        let bytes = include_bytes!("../testdata/opkg/busybox.control");
        let package = &read("usr/lib/opkg/info/busybox.control", bytes).packages[0];
        assert_eq!(package.source.as_ref().unwrap().name, "busybox-source");
        assert_eq!(package.licenses, ["GPL-2.0"]);
        assert_eq!(package.size, Some(512_000));
        let yocto = b"Package: libz1\nVersion: 1.3.1-r0\nSource: zlib_1.3.1.bb\n";
        let package = &read("var/lib/opkg/info/libz1.control", yocto).packages[0];
        assert_eq!(package.source.as_ref().unwrap().name, "zlib");
    }

    #[test]
    fn file_lists() {
        let list = b"/bin/busybox\t0755\n/bin/sh\t0777\t/bin/busybox\n\n";
        let found = read("usr/lib/opkg/info/busybox.list", list);
        assert_eq!(found.owned[0].name, "busybox");
        assert_eq!(found.owned[0].files, ["bin/busybox", "bin/sh"]);
    }

    #[test]
    fn dependency_lists_are_bounded() {
        let text = format!("Package: a\nVersion: 1\nDepends: {}\n", "b, ".repeat(400_000));
        let found = read("usr/lib/opkg/info/a.control", text.as_bytes());
        assert!(found.needs.len() < 400_000);
        assert_eq!(found.problems[0].code, "needs_cut");
    }

    #[test]
    fn malformed_input_is_reported() {
        for bytes in [&b""[..], b"\xff\xfe\0", b"Package", b"Status: a b c"] {
            assert!(read("usr/lib/opkg/status", bytes).packages.is_empty());
        }
        let found = read("usr/lib/opkg/info/x.control", b"Package: a b\nVersion: 1\n");
        assert_eq!((found.packages.len(), found.problems.len()), (0, 1));
        assert_eq!(wants("etc/opkg/status", 0, 1), Want::No);
        assert_eq!(wants("usr/lib/opkg/info/x.prerm", 0, 1), Want::No);
    }
}
