//! Checks that a document conforms to its format and is internally consistent.

use crate::licenses::{NONE, normal};
use crate::{Document, Format, Issue, Level, SbomError, read_document};
use kedge_artifact::credentials::without_credentials;
use kedge_artifact::package::Package;
use packageurl::PackageUrl;
use serde::Serialize;
use std::collections::{HashMap, HashSet};
use std::str::FromStr;

/// The result of a validation.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Validation {
    /// The format's full name; empty if the document cannot be parsed.
    pub format: &'static str,
    /// The number of parsed packages.
    pub packages: usize,
    /// The number of parsed relationships.
    pub relationships: usize,
    /// Sorted with errors first.
    pub issues: Vec<Issue>,
}

impl Validation {
    /// Returns true if there are no errors. Warnings are allowed.
    #[must_use]
    pub fn is_valid(&self) -> bool {
        self.issues.iter().all(|issue| issue.level != Level::Error)
    }
}

/// Validates a document in any format: structure, ID uniqueness, references, purls, licenses and
/// timestamps.
#[must_use]
pub fn validate(bytes: &[u8]) -> Validation {
    match read_document(bytes) {
        Ok(document) => of_document(&document),
        Err(error) => unreadable(&error),
    }
}

fn unreadable(error: &SbomError) -> Validation {
    let issue = Issue {
        level: Level::Error,
        code: error.code(),
        place: String::new(),
        message: error.to_string(),
    };
    Validation { format: "", packages: 0, relationships: 0, issues: vec![issue] }
}

/// Validates a parsed document.
#[must_use]
pub fn of_document(document: &Document) -> Validation {
    let mut issues = document.issues.clone();
    let sbom = &document.sbom;
    // The readers of the public formats make IDs unique and drop dangling references. The native
    // reader changes nothing, so these checks happen here.
    if document.format == Format::Native {
        check_native(document, &mut issues);
    }
    for package in &sbom.packages {
        of_package(package, &mut issues);
    }
    if sbom.packages.is_empty() {
        issues.push(warning("packages_missing", "", "the document lists no packages"));
    }
    if !document.dated && document.format != Format::Native {
        issues.push(warning("timestamp_missing", "", "the document has no creation time"));
    }
    issues.sort_by(|a, b| {
        (b.level, a.code, &a.place, &a.message).cmp(&(a.level, b.code, &b.place, &b.message))
    });
    issues.dedup();
    Validation {
        format: document.format.name(),
        packages: sbom.packages.len(),
        relationships: sbom.relationships.len(),
        issues,
    }
}

fn warning(code: &'static str, place: &str, message: &str) -> Issue {
    Issue { level: Level::Warning, code, place: place.to_owned(), message: message.to_owned() }
}

fn error(code: &'static str, place: &str, message: &str) -> Issue {
    Issue { level: Level::Error, ..warning(code, place, message) }
}

fn check_native(document: &Document, issues: &mut Vec<Issue>) {
    let sbom = &document.sbom;
    let mut ids = HashSet::new();
    for package in &sbom.packages {
        if !ids.insert(&package.id) {
            issues.push(error("id_repeated", &package.id.0, "duplicate package ID"));
        }
        if !package.purl.is_empty() && PackageUrl::from_str(&package.purl).is_err() {
            let what = format!("invalid package URL: {}", without_credentials(&package.purl));
            issues.push(error("purl_invalid", &package.id.0, &what));
        }
    }
    let ends = sbom.relationships.iter().flat_map(|edge| [&edge.from, &edge.to]);
    let owners = sbom.packages.iter().filter_map(|package| package.owned_by.as_ref());
    let mut reported = HashSet::new();
    for id in ends.chain(owners) {
        if !ids.contains(id) && reported.insert(id) {
            issues.push(error("reference_dangling", &id.0, "no package has this ID"));
        }
    }
    let order = |a: &Package, b: &Package| {
        (a.kind, &a.name, &a.version, &a.id) <= (b.kind, &b.name, &b.version, &b.id)
    };
    if !sbom.packages.is_sorted_by(order) {
        issues.push(warning("packages_unsorted", "", "packages are not in the documented order"));
    }
    cycles(document, issues);
}

/// Reports ownership cycles.
fn cycles(document: &Document, issues: &mut Vec<Issue>) {
    let packages = &document.sbom.packages;
    let owner: HashMap<_, _> = packages
        .iter()
        .filter_map(|package| Some((&package.id, package.owned_by.as_ref()?)))
        .collect();
    let mut sound: HashSet<&kedge_artifact::package::PackageId> = HashSet::new();
    for start in packages.iter().map(|package| &package.id) {
        let mut way = HashSet::new();
        let mut at = start;
        while let Some(next) = owner.get(at).filter(|_| !sound.contains(at)) {
            if !way.insert(at) {
                issues.push(error("ownership_cycle", &start.0, "package ownership forms a cycle"));
                break;
            }
            at = next;
        }
        sound.extend(way);
    }
}

fn of_package(package: &Package, issues: &mut Vec<Issue>) {
    let place = if package.purl.is_empty() { &package.name } else { &package.purl };
    let mut warn = |code, message: &str| {
        if issues.len() < crate::limits::SBOM_ISSUES_MAX {
            issues.push(warning(code, place, message));
        }
    };
    if package.name.is_empty() {
        warn("name_missing", "a package has no name");
    }
    if package.version.is_empty() {
        warn("version_missing", "a package has no version");
    }
    if package.purl.is_empty() {
        warn("purl_missing", "a package has no purl");
    }
    for license in package.licenses.iter().filter(|license| *license != NONE) {
        if normal(license).is_none() {
            warn("license_unlisted", &format!("not a recognized SPDX license: {license}"));
        }
    }
}
