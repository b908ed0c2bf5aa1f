//! Gentoo packages: the installed database of Portage.
//!
//! Format: `var/db/pkg/<category>/<name>-<version>/` with a file for each variable (Portage,
//! `vartree.py`; Package Manager Specification, chapter 3 for names and versions). `CONTENTS` has a
//! line for each file: `obj <path> <md5> <mtime>`, `sym <path> -> <target> <mtime>`, `dir <path>`.

use crate::limits::{FILE_LIST_BYTES_MAX, OS_RELEASE_BYTES_MAX, OWNED_BYTES_MAX};
use crate::text;
use crate::{CatalogResult, Cataloger, CatalogerInput, OwnedFiles, OwnedLicenses, Reads, Want};
use crate::{blank, file_lists_truncated, own};
use kedge_artifact::package::PackageKind;
use kedge_artifact::problem::Problem;
use kedge_artifact::purl::{PurlParts, build};

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "portage",
    about: "Gentoo packages: var/db/pkg/*/*/CONTENTS, var/db/pkg/*/*/LICENSE",
    reads: Reads::Installed,
    version: 1,
    endings: &["/contents", "/license"],
    wants,
    catalog,
};

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    let bytes_max = match path.rsplit_once('/') {
        Some((_, "CONTENTS")) => FILE_LIST_BYTES_MAX,
        Some((_, "LICENSE")) => OS_RELEASE_BYTES_MAX,
        _ => return Want::No,
    };
    if directories(path).is_some() { Want::Whole { bytes_max } } else { Want::No }
}

/// Category and `<name>-<version>` of a file in the database.
fn directories(path: &str) -> Option<(&str, &str)> {
    let (directory, _) = path.rsplit_once('/')?;
    let (rest, package) = directory.rsplit_once('/')?;
    let (above, category) = rest.rsplit_once('/')?;
    (above == "var/db/pkg" || above.ends_with("/var/db/pkg")).then_some((category, package))
}

/// Splits `<name>-<version>[-r<revision>]` into name and version. The version is taken from the
/// end, because names may also contain dashes and digits.
fn split(package: &str) -> Option<(&str, &str)> {
    let revision = package.rsplit_once('-').filter(|(_, last)| is_revision(last));
    let without = revision.map_or(package, |(before, _)| before);
    let (name, version) = without.rsplit_once('-')?;
    (is_version(version) && !name.is_empty()).then(|| (name, &package[name.len() + 1..]))
}

fn is_revision(text: &str) -> bool {
    let digits = text.strip_prefix('r').unwrap_or("");
    !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit())
}

/// Digits and dots, a letter, and suffixes such as `_rc1` (Package Manager Specification 3.2).
fn is_version(text: &str) -> bool {
    let mut parts = text.split('_');
    let numbers = parts.next().unwrap_or("");
    let numbers = numbers.strip_suffix(|c: char| c.is_ascii_lowercase()).unwrap_or(numbers);
    let all_digits = |part: &str| part.bytes().all(|byte| byte.is_ascii_digit());
    let is_suffix = |part: &str| {
        let rest =
            ["alpha", "beta", "pre", "rc", "p"].iter().find_map(|word| part.strip_prefix(word));
        rest.is_some_and(all_digits)
    };
    numbers.split('.').all(|part| !part.is_empty() && all_digits(part)) && parts.all(is_suffix)
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let mut found = CatalogResult::default();
    let Some((category, directory)) = directories(file.path) else { return found };
    let Some((name, version)) = split(directory) else {
        let what = "directory name is not of the form NAME-VERSION";
        let place = format!("/{}", file.path);
        found.problems.push(Problem::degraded("portage_name_malformed", place, what));
        return found;
    };
    let full_name = format!("{category}/{name}");
    let content = String::from_utf8_lossy(file.bytes);
    if file.path.ends_with("/LICENSE") {
        found.licenses.extend(licenses(&content, full_name));
        return found;
    }
    let parts = PurlParts {
        kind: PackageKind::Portage.purl_type(),
        namespace: category,
        name,
        version,
        ..PurlParts::default()
    };
    if let Some(mut package) = blank::package(PackageKind::Portage, &full_name, version) {
        package.purl = build(&parts).unwrap_or_default();
        found.packages.push(package);
        contents(&content, file.path, full_name, &mut found);
    }
    found
}

fn contents(content: &str, path: &str, name: String, found: &mut CatalogResult) {
    let (mut files, mut left) = (Vec::new(), OWNED_BYTES_MAX);
    for file in content.lines().filter_map(owned_path) {
        if !own(&mut files, "", file, &mut left) {
            found.problems.push(file_lists_truncated(path));
            break;
        }
    }
    if !files.is_empty() {
        let (kind, architecture) = (PackageKind::Portage, String::new());
        found.owned.push(OwnedFiles { kind, name, architecture, files });
    }
}

/// Returns the path of a file or link, which may contain spaces. Directories do not indicate
/// ownership.
fn owned_path(line: &str) -> Option<&str> {
    let path = match line.split_once(' ')? {
        ("obj", rest) => rest.rsplitn(3, ' ').nth(2)?,
        ("sym", rest) => rest.split(" -> ").next()?,
        _ => return None,
    };
    Some(path.trim_start_matches('/'))
}

/// Extracts the names from `|| ( A B ) flag? ( C ) D`. This file does not record how the conditions
/// were resolved, so every name is listed.
fn licenses(content: &str, name: String) -> Option<OwnedLicenses> {
    let mut licenses = Vec::new();
    for word in content.split_ascii_whitespace() {
        if !matches!(word, "||" | "(" | ")") && !word.ends_with('?') {
            text::push_license(&mut licenses, word);
        }
    }
    (!licenses.is_empty()).then_some(OwnedLicenses { kind: PackageKind::Portage, name, licenses })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(path: &str, bytes: &[u8]) -> CatalogResult {
        assert_ne!(wants(path, 0o644, bytes.len() as u64), Want::No, "{path}");
        catalog(CatalogerInput { path, bytes })
    }

    #[test]
    fn packages_and_their_files() {
        let path = "var/db/pkg/app-misc/mc-rc-tool-1.2_rc3-r1/CONTENTS";
        let found = read(path, include_bytes!("../testdata/portage/CONTENTS"));
        let package = &found.packages[0];
        assert_eq!(package.name, "app-misc/mc-rc-tool");
        assert_eq!(package.version, "1.2_rc3-r1");
        assert_eq!(package.purl, "pkg:ebuild/app-misc/mc-rc-tool@1.2_rc3-r1");
        assert_eq!(found.owned[0].name, "app-misc/mc-rc-tool");
        assert_eq!(found.owned[0].files, ["usr/bin/tool", "usr/share/a file", "usr/bin/t"]);
        assert!(found.problems.is_empty());
        // Virtual packages own nothing.
        let found = read("var/db/pkg/virtual/libc-1-r1/CONTENTS", b"");
        assert_eq!((found.packages.len(), found.owned.len()), (1, 0));
    }

    #[test]
    fn names_are_split_from_versions() {
        for (text, parts) in [
            ("gtk+-2.24.33-r3", Some(("gtk+", "2.24.33-r3"))),
            ("font-adobe-100dpi-1.0.4", Some(("font-adobe-100dpi", "1.0.4"))),
            ("openssl-1.1.1w", Some(("openssl", "1.1.1w"))),
            ("portage-9999", Some(("portage", "9999"))),
            ("x-1_p20240101_beta", Some(("x", "1_p20240101_beta"))),
            ("nothing", None),
            ("no-version", None),
            ("-1.0", None),
            ("x-1..2", None),
        ] {
            assert_eq!(split(text), parts, "{text}");
        }
    }

    #[test]
    fn licenses_without_their_conditions() {
        let path = "var/db/pkg/dev-libs/openssl-3.0.12/LICENSE";
        let found = read(path, b"|| ( Apache-2.0 MIT ) doc? ( FDL-1.3 ) MIT\n");
        assert_eq!(found.licenses[0].name, "dev-libs/openssl");
        assert_eq!(found.licenses[0].licenses, ["Apache-2.0", "MIT", "FDL-1.3"]);
    }

    #[test]
    fn malformed_input() {
        let found = read("var/db/pkg/a/b/CONTENTS", b"obj /x 1 2\n");
        assert_eq!((found.packages.len(), found.problems.len()), (0, 1));
        let found = read("var/db/pkg/a/b-1/CONTENTS", b"obj\nobj /x\nsym\n\xff\xff \0\n");
        assert_eq!((found.packages.len(), found.owned.len()), (1, 0));
        for path in ["var/db/pkg/b-1/CONTENTS", "usr/share/x/y/CONTENTS", "var/db/pkg/a/b-1/SLOT"] {
            assert_eq!(wants(path, 0, 1), Want::No);
        }
    }
}
