//! Arch Linux packages from pacman's local database.
//!
//! Format: `var/lib/pacman/local/<name>-<version>-<release>/desc` and `files` (libalpm,
//! `be_local.c`). Each entry is a `%KEY%` line, one value per line, and an empty line.

use crate::limits::{FILE_LIST_BYTES_MAX, MANIFEST_BYTES_MAX, OWNED_BYTES_MAX};
use crate::text;
use crate::{
    CatalogResult, Cataloger, CatalogerInput, Need, OwnedFiles, ProvidedName, Reads, Want,
};
use crate::{blank, file_lists_truncated, own};
use kedge_artifact::package::{PackageKind, SourcePackage};
use kedge_artifact::problem::Problem;

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "alpm",
    about: "Arch Linux packages: pacman/local/*/desc, pacman/local/*/files",
    reads: Reads::Installed,
    version: 1,
    endings: &["/desc", "/files"],
    wants,
    catalog,
};

/// Maximum values per key in `desc`. The longest `%PROVIDES%` lists have a few hundred.
const VALUES_MAX: usize = 10_000;

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    let bytes_max = match path.rsplit_once('/') {
        Some((_, "desc")) => MANIFEST_BYTES_MAX,
        Some((_, "files")) => FILE_LIST_BYTES_MAX,
        _ => return Want::No,
    };
    if directory(path).is_some() { Want::Whole { bytes_max } } else { Want::No }
}

/// Returns the `<name>-<version>-<release>` directory of a file in the local database.
fn directory(path: &str) -> Option<&str> {
    let (directory, _) = path.rsplit_once('/')?;
    let (above, package) = directory.rsplit_once('/')?;
    above.ends_with("pacman/local").then_some(package)
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let content = String::from_utf8_lossy(file.bytes);
    let mut found = CatalogResult::default();
    if file.path.ends_with("/files") {
        files(&content, file.path, &mut found);
    } else if package(&content, &mut found).is_none() {
        let what = "pacman desc file has no valid %NAME%";
        found.problems.push(Problem::degraded(
            "alpm_desc_malformed",
            format!("/{}", file.path),
            what,
        ));
    }
    found
}

fn values<'a>(content: &'a str, key: &'a str) -> impl Iterator<Item = &'a str> {
    let lines = content.lines().skip_while(move |line| {
        line.strip_prefix('%').and_then(|line| line.strip_suffix('%')) != Some(key)
    });
    lines.skip(1).take_while(|line| !line.is_empty() && !line.starts_with('%')).take(VALUES_MAX)
}

fn package(content: &str, found: &mut CatalogResult) -> Option<()> {
    let first = |key| values(content, key).next();
    let mut package =
        blank::installed(PackageKind::Alpm, first("NAME")?, first("VERSION").unwrap_or_default())?;
    package.architecture = first("ARCH").filter(|arch| text::is_token(arch)).map(str::to_owned);
    package.source = first("BASE")
        .filter(|base| text::is_token(base))
        .map(|base| SourcePackage { name: base.to_owned(), version: None });
    values(content, "LICENSE").for_each(|one| text::push_license(&mut package.licenses, one));
    package.size = first("SIZE").and_then(|size| size.parse().ok());
    package.origin = first("PACKAGER").filter(|who| !who.is_empty()).map(text::cut);
    found.packages.push(package);
    for name in values(content, "DEPENDS").filter_map(relation_name) {
        let (kind, any_of, version) = (PackageKind::Alpm, vec![name], String::new());
        found.needs.push(Need { from: 0, kind, any_of, version });
    }
    for name in values(content, "PROVIDES").filter_map(relation_name) {
        found.provides.push(ProvidedName { package: 0, name });
    }
    Some(())
}

/// Extracts `name` from `name>=1.0` or `name: reason`.
fn relation_name(text: &str) -> Option<String> {
    let name = text.split(['<', '>', '=', ':']).next().unwrap_or("").trim();
    text::is_token(name).then(|| name.to_owned())
}

fn files(content: &str, path: &str, found: &mut CatalogResult) {
    // The name may contain dashes, but the version and release cannot.
    let name = directory(path).and_then(|text| text.rsplitn(3, '-').nth(2));
    let Some(name) = name.filter(|name| text::is_token(name)) else {
        let what = "directory name is not of the form NAME-VERSION-RELEASE";
        let place = format!("/{path}");
        found.problems.push(Problem::info("alpm_files_malformed", place, what));
        return;
    };
    let (mut files, mut left) = (Vec::new(), OWNED_BYTES_MAX);
    let lines = content.lines().skip_while(|line| *line != "%FILES%").skip(1);
    let lines = lines.take_while(|line| !line.is_empty());
    // Directories are shared by many packages, so they do not indicate ownership.
    for file in lines.filter(|line| !line.ends_with('/')) {
        if !own(&mut files, "", file.trim_start_matches('/'), &mut left) {
            found.problems.push(file_lists_truncated(path));
            break;
        }
    }
    if !files.is_empty() {
        let (kind, name) = (PackageKind::Alpm, name.to_owned());
        found.owned.push(OwnedFiles { kind, name, architecture: String::new(), files });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(path: &str, bytes: &[u8]) -> CatalogResult {
        assert_ne!(wants(path, 0o644, bytes.len() as u64), Want::No, "{path}");
        catalog(CatalogerInput { path, bytes })
    }

    #[test]
    fn descriptions() {
        let path = "var/lib/pacman/local/gcc-libs-13.2.1-3/desc";
        let found = read(path, include_bytes!("../testdata/alpm/desc"));
        let package = &found.packages[0];
        assert_eq!((package.name.as_str(), package.version.as_str()), ("gcc-libs", "13.2.1-3"));
        assert_eq!(package.architecture.as_deref(), Some("x86_64"));
        assert_eq!(package.source.as_ref().unwrap().name, "gcc");
        assert_eq!(package.licenses, ["GPL-3.0-with-GCC-exception", "GFDL-1.3-or-later"]);
        assert_eq!(package.size, Some(140_000_000));
        let needs: Vec<_> = found.needs.iter().map(|need| need.any_of[0].as_str()).collect();
        assert_eq!(needs, ["glibc", "linux-api-headers"]);
        let provides: Vec<_> = found.provides.iter().map(|other| other.name.as_str()).collect();
        assert_eq!(provides, ["libgomp.so", "libstdc++"]);
        assert!(found.problems.is_empty());
    }

    #[test]
    fn file_lists_are_of_the_package_in_the_directory_name() {
        let path = "var/lib/pacman/local/xorg-server-common-1:21.1.9-1/files";
        let bytes = b"%FILES%\nusr/\nusr/lib/\nusr/lib/xorg/protocol.txt\n\n%BACKUP%\netc/x\tabc\n";
        let found = read(path, bytes);
        assert_eq!(found.owned[0].name, "xorg-server-common");
        assert_eq!(found.owned[0].files, ["usr/lib/xorg/protocol.txt"]);
        assert_eq!(read("var/lib/pacman/local/short/files", bytes).problems.len(), 1);
    }

    #[test]
    fn malformed_input_is_reported() {
        let path = "var/lib/pacman/local/a-1-1/desc";
        for bytes in [&b""[..], b"%NAME%", b"%NAME%\n\n%VERSION%\n1\n", b"\xff\0%NAME%\na b\n"] {
            let found = read(path, bytes);
            assert_eq!((found.packages.len(), found.problems.len()), (0, 1), "{bytes:?}");
        }
        for path in ["var/lib/pacman/sync/a-1-1/desc", "desc", "usr/share/x/files", "a/desc"] {
            assert_eq!(wants(path, 0, 1), Want::No);
        }
    }
}
