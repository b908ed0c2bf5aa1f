//! Derives the CPE names under which NVD may list a package.
//!
//! A CPE (Common Platform Enumeration) name identifies a product; the format is the CPE 2.3
//! formatted string (NISTIR 7695, section 6.2). Vendor and product are always both required,
//! because a wildcard would match unrelated products with the same name. The product catalog maps
//! package names to products. `sources` combines the statements about a product, `siblings` lists
//! known false positives, and `system` checks platform conditions.

mod siblings;
pub(crate) mod sources;
mod system;

use kedge_artifact::package::{Package, PackageDetails, PackageKind};
use kedge_products::{Product, VersionOrder, catalog};
use kedge_version::Scheme;

use crate::limits::CPES_PER_PACKAGE_MAX;
use crate::matchers::kinds::Naming;
use crate::matchers::{conda, os};

pub(crate) use siblings::{absent_program, sibling};
pub(crate) use system::System;

/// A product and its installed version.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Name {
    /// `vendor:product`, lowercase and unescaped.
    pub(crate) product: String,
    pub(crate) version: String,
}

/// Returns the package's declared CPEs, or else the guesses that `naming` allows, with their
/// aliases.
pub(crate) fn names(package: &Package, naming: Naming) -> Vec<Name> {
    let version = upstream_version(package);
    let mut names: Vec<Name> = stated(package).filter_map(|cpe| parse(cpe, version)).collect();
    if names.is_empty() {
        let products = match naming {
            Naming::Stated => Vec::new(),
            Naming::Upstream if conda::is_namesake(package) => Vec::new(),
            Naming::Upstream => upstream(os::source_name(package)),
            Naming::Library(_) => library(package),
        };
        let name = |product: String| {
            // Alpine appends the build number to Java's version: `17.0.13_p11`.
            let is_jvm = scheme_of(&product) == Scheme::Jvm;
            let release = version.split_once("_p").filter(|_| is_jvm);
            let version = release.map_or(version, |(release, _)| release);
            Name { product, version: release_time(version).unwrap_or_else(|| version.to_owned()) }
        };
        names.extend(products.into_iter().map(name));
    }
    names.sort_by(|a, b| a.product.cmp(&b.product));
    names.dedup_by(|a, b| a.product == b.product);
    names.truncate(CPES_PER_PACKAGE_MAX);

    // A library is not the program with the same name.
    if matches!(naming, Naming::Library(_)) { names } else { with_aliases(names) }
}

/// Returns the cataloged product of a repository such as `curl/curl`, at a tag such as `curl-8_0_1`.
pub(crate) fn of_repository(package: &Package) -> Vec<Name> {
    let Some((owner, name)) = package.name.split_once('/') else { return Vec::new() };
    let by_name = || catalog().by_package(name).filter(|_| owner == name);
    let product = catalog().by_cpe(&format!("{owner}:{name}").to_lowercase()).or_else(by_name);

    let version = package.version.trim_start_matches(|c: char| !c.is_ascii_digit());
    let version = version.replace('_', ".");

    let cpes = product.filter(|_| version.contains('.')).into_iter().flat_map(Product::all_cpes);
    cpes.map(|cpe| Name { product: cpe.to_owned(), version: version.clone() }).collect()
}

/// Returns NVD's spelling of a version that is a time. Alpine writes MinIO's `2025-05-24t17-08-30z` as
/// `0.20250524.170830`.
fn release_time(version: &str) -> Option<String> {
    let (date, time) = version.strip_prefix("0.")?.split_once('.')?;
    let is_digits =
        |text: &str, count| text.len() == count && text.bytes().all(|it| it.is_ascii_digit());

    (is_digits(date, 8) && is_digits(time, 6)).then(|| {
        let day = [&date[..4], &date[4..6], &date[6..]].join("-");
        format!("{day}t{}z", [&time[..2], &time[2..4], &time[4..]].join("-"))
    })
}

/// Appends the other CPEs that feeds use for the same products.
fn with_aliases(mut names: Vec<Name>) -> Vec<Name> {
    for Name { product, version } in names.clone() {
        for alias in catalog().by_cpe(&product).into_iter().flat_map(Product::all_cpes) {
            if names.iter().all(|name| name.product != alias) {
                names.push(Name { product: alias.to_owned(), version: version.clone() });
            }
        }
    }
    names
}

/// Returns the products of a source package, or guesses from its name if the catalog has none.
fn upstream(package: &str) -> Vec<String> {
    let name = package.to_lowercase();
    match catalog().by_package(&name).filter(|product| !product.cpes.is_empty()) {
        Some(product) => product.cpes.iter().chain(&product.includes).cloned().collect(),
        None => vec![format!("{name}:{name}"), format!("{name}_project:{name}")],
    }
}

/// Parses the CPEs assigned to a package. A CPE without a version gets the installed version.
pub(crate) fn given(package: &Package, cpes: &[String]) -> Vec<Name> {
    let version = upstream_version(package);
    with_aliases(
        cpes.iter().filter_map(|cpe| parse(cpe, version)).take(CPES_PER_PACKAGE_MAX).collect(),
    )
}

/// Returns true if a CPE names a paid edition, and the package has the name of the free one. A program's
/// name does not show its edition.
pub(crate) fn is_of_other_edition(cpe: &str, package: &Package) -> bool {
    let product = catalog().by_cpe(cpe).filter(|product| product.is_enterprise(cpe));
    let Some((product, edition)) = product.and_then(|it| Some((it, it.enterprise.as_ref()?)))
    else {
        return false;
    };

    let name = os::source_name(package);
    !matches!(package.kind, PackageKind::Binary | PackageKind::Other)
        && name != edition.package
        && catalog().by_package(name).is_some_and(|named| named.name == product.name)
}

/// Returns the version scheme of a product.
pub(crate) fn scheme_of(product: &str) -> Scheme {
    let is_other_java = product.split_once(':').is_some_and(|(_, name)| is_java(name));
    match catalog().by_cpe(product).map(|product| product.version_order) {
        Some(VersionOrder::Openssl) => Scheme::Openssl,
        Some(VersionOrder::Java) => Scheme::Jvm,
        None if is_other_java => Scheme::Jvm,
        Some(VersionOrder::Generic) | None => Scheme::Fuzzy,
    }
}

fn stated(package: &Package) -> impl Iterator<Item = &String> {
    let cpes = match &package.details {
        PackageDetails::Program { cpes, .. } => cpes.as_slice(),
        PackageDetails::None
        | PackageDetails::Rpm { .. }
        | PackageDetails::Go { .. }
        | PackageDetails::Java { .. }
        | PackageDetails::Python { .. }
        | PackageDetails::Npm { .. } => &[],
    };
    cpes.iter()
}

/// NVD lists a library under its own name, its author's name, or `NAME_project`.
fn library(package: &Package) -> Vec<String> {
    let name = package.name.to_lowercase();
    let author = package.origin.as_deref().map(|author| author.to_lowercase().replace(' ', "_"));
    let mut products = Vec::new();
    for product in [name.replace('-', "_"), name] {
        let vendors = [product.clone(), format!("{product}_project")];
        let vendors = vendors.into_iter().chain(author.clone());
        products.extend(vendors.map(|vendor| format!("{vendor}:{product}")));
    }
    products
}

/// Parses a CPE. Returns `None` if the vendor or product is missing or a wildcard.
fn parse(cpe: &str, installed: &str) -> Option<Name> {
    let fields = fields(cpe.strip_prefix("cpe:2.3:")?);
    let [_, vendor, product, version, update, ..] = fields.as_slice() else { return None };
    let (vendor, product) = (vendor.as_deref()?, product.as_deref()?);
    let version = match (version, update) {
        (None, _) => installed.to_owned(),
        (Some(version), None) => version.clone(),
        (Some(version), Some(update)) => join(product, version, update),
    };
    Some(Name { product: format!("{vendor}:{product}"), version })
}

/// Joins version and update as advisory rows do: `1.8.0` and `update302` become `1.8.0_302` for
/// Java, and other updates follow a hyphen (`4.2.8-p1`).
fn join(product: &str, version: &str, update: &str) -> String {
    let number = update.strip_prefix("update").map(|rest| rest.trim_start_matches(['_', ' ']));
    match number.filter(|number| number.starts_with(|c: char| c.is_ascii_digit())) {
        Some(number) if is_java(product) => format!("{version}_{number}"),
        Some(_) | None => format!("{version}-{update}"),
    }
}

fn is_java(product: &str) -> bool {
    matches!(product, "jdk" | "jre" | "openjdk" | "java_se" | "zulu")
}

/// Returns the unescaped fields, with `None` for `*`, `-` and any field that contains a wildcard.
fn fields(text: &str) -> Vec<Option<String>> {
    let mut fields = Vec::new();
    let (mut field, mut escaped, mut wild) = (String::new(), false, false);
    for c in text.chars().chain([':']) {
        match c {
            _ if escaped => {
                field.extend(c.to_lowercase());
                escaped = false;
            }
            '\\' => escaped = true,
            ':' => {
                let value = std::mem::take(&mut field);
                fields.push((!wild && !value.is_empty() && value != "-").then_some(value));
                wild = false;
            }
            '*' | '?' => wild = true,
            _ => field.extend(c.to_lowercase()),
        }
    }
    fields
}

/// Package types whose versions end with a revision, and the separator.
const REVISIONS: [(PackageKind, &str); 3] =
    [(PackageKind::Apk, "-r"), (PackageKind::Portage, "-r"), (PackageKind::Brew, "_")];

/// Package types whose versions have the form `epoch:version-revision`.
const WITH_EPOCHS: [PackageKind; 4] =
    [PackageKind::Deb, PackageKind::Rpm, PackageKind::Alpm, PackageKind::Opkg];

/// Returns the version without the distribution's epoch and revision, which NVD does not use.
fn upstream_version(package: &Package) -> &str {
    let version = package.version.trim();
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    if let Some((_, separator)) = REVISIONS.iter().find(|(kind, _)| *kind == package.kind) {
        let cut = version.rsplit_once(separator).filter(|(_, revision)| is_number(revision));
        return cut.map_or(version, |(upstream, _)| upstream);
    }
    if !WITH_EPOCHS.contains(&package.kind) {
        return version;
    }
    let cut = version.split_once(':').filter(|(epoch, _)| is_number(epoch));
    let bare = cut.map_or(version, |(_, rest)| rest);
    let bare = bare.rsplit_once('-').map_or(bare, |(upstream, _)| upstream);
    // Strip suffixes such as `+dfsg` and `+ds1`. `2.0+really1.9` is version 1.9.
    match bare.split_once('+') {
        Some((upstream, tail)) => tail.strip_prefix("really").unwrap_or(upstream),
        None => bare,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpes_are_parsed_and_wildcards_are_rejected() {
        let check = |cpe: &str, expect: Option<(&str, &str)>| {
            let found = parse(cpe, "installed");
            let found = found.as_ref().map(|name| (name.product.as_str(), name.version.as_str()));
            assert_eq!(found, expect, "{cpe}");
        };
        check(
            "cpe:2.3:a:Erlang:erlang\\/otp:25.3:*:*:*:*:*:*:*",
            Some(("erlang:erlang/otp", "25.3")),
        );
        check(
            "cpe:2.3:a:oracle:jdk:1.8.0:update302:*:*:*:*:*:*",
            Some(("oracle:jdk", "1.8.0_302")),
        );
        check("cpe:2.3:a:ntp:ntp:4.2.8:p1:*:*:*:*:*:*", Some(("ntp:ntp", "4.2.8-p1")));
        check("cpe:2.3:a:x:y:*:*:*:*:*:*:*:*", Some(("x:y", "installed")));
        for none in ["", "cpe:/a:x:y:1", "cpe:2.3:a:x", "cpe:2.3:a:*:y:1:*", "cpe:2.3:a:x:y*:1:*"] {
            check(none, None);
        }
    }

    #[test]
    fn epochs_and_revisions_are_stripped() {
        let check = |kind, version: &str, expect: &str| {
            let package = crate::blank::package(kind, "x", version);
            assert_eq!(upstream_version(&package), expect, "{version}");
        };
        check(PackageKind::Apk, "1.36.1-r15", "1.36.1");
        check(PackageKind::Apk, "1.2.3_rc1-r0", "1.2.3_rc1");
        check(PackageKind::Deb, "1:2.28.1+dfsg-1", "2.28.1");
        check(PackageKind::Deb, "1:5.6.4+really5.4.5-1", "5.4.5");
        check(PackageKind::Rpm, "3.0.7-25.el9_3", "3.0.7");
        check(PackageKind::Brew, "3.2.1_1", "3.2.1");
        check(PackageKind::Binary, "1.0-beta", "1.0-beta");
    }
}
