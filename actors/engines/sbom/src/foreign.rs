//! Derives package data from a package URL.

use crate::limits::SBOM_PURL_BYTES_MAX;
use kedge_artifact::distro::Distro;
use kedge_artifact::go::GoCode;
use kedge_artifact::package::{
    Package, PackageDetails, PackageId, PackageKind, SourcePackage, python_name,
};
use kedge_artifact::problem::Problem;
use kedge_artifact::vex::SBOM_DESCRIBES;
use packageurl::PackageUrl;
use std::str::FromStr;

/// Returns a package with only a kind, name and version.
pub(super) fn bare(kind: PackageKind, name: String, version: String) -> Package {
    Package {
        id: PackageId(String::new()),
        name,
        version,
        kind,
        purl: String::new(),
        architecture: None,
        source: None,
        licenses: Vec::new(),
        locations: Vec::new(),
        owned_by: None,
        author: None,
        hashes: Vec::new(),
        licensing: None,
        development: false,
        size: None,
        origin: None,
        details: PackageDetails::None,
    }
}

/// Parses a purl into a package, or returns `None` if it is malformed. An unknown type becomes the
/// kind `other` and keeps its purl.
pub(super) fn from_purl(text: &str, distro: &mut Option<Distro>) -> Option<Package> {
    let with_author = cpan_with_author(text);
    let purl = PackageUrl::from_str(with_author.as_deref().unwrap_or(text)).ok()?;
    let kind = PackageKind::of_purl_type(purl.ty()).unwrap_or(PackageKind::Other);
    let namespace = purl.namespace().unwrap_or("");
    let qualifier =
        |key: &str| purl.qualifiers().get(key).map(|value| value.to_string()).unwrap_or_default();
    let mut version = purl.version().unwrap_or("").to_owned();
    let epoch = qualifier("epoch");
    let has_epochs = matches!(kind, PackageKind::Rpm | PackageKind::Deb);
    if has_epochs && !["", "0"].contains(&&*epoch) && !version.contains(':') {
        version = format!("{epoch}:{version}");
    }
    // Trivy writes the version of the Go standard library with a `v` prefix, and the version of the
    // main module without the prefix.
    if kind == PackageKind::Go {
        let bare = version.trim_start_matches('v');
        if bare.starts_with(|c: char| c.is_ascii_digit()) {
            let mark = if purl.name() == "stdlib" { "" } else { "v" };
            version = format!("{mark}{bare}");
        }
    }
    if distro.is_none() {
        // Docker Scout uses its own qualifiers.
        let of_scout = || distro_of(scout_id(&qualifier("os_name")), &qualifier("os_version"));
        *distro = distro_of(namespace, &qualifier("distro")).or_else(of_scout);
    }
    let mut package = bare(kind, full_name(kind, namespace, purl.name(), purl.subpath()), version);
    package.purl = if namespace == NO_AUTHOR { text.to_owned() } else { purl.to_string() };
    package.architecture = Some(qualifier("arch")).filter(|arch| !arch.is_empty());
    package.source = source_of(kind, purl.name(), &qualifier("upstream"));
    package.details = details_of(kind, namespace, purl.name(), &epoch);
    if let PackageDetails::Rpm { module, .. } = &mut package.details {
        // Trivy uses its own qualifier for the module.
        let labels = ["rpmmod", "modularitylabel"].map(qualifier);
        *module = labels.into_iter().find(|label| !label.is_empty());
    }
    Some(package)
}

/// Returns the remark that records the package URL of the application or image that a document
/// describes.
pub(super) fn subject(purl: &str) -> Option<Problem> {
    let is_usable = purl.len() <= SBOM_PURL_BYTES_MAX && PackageUrl::from_str(purl).is_ok();
    is_usable.then(|| Problem::info(SBOM_DESCRIBES, purl, "the product that the SBOM describes"))
}

/// A placeholder for the author while a CPAN purl without one is parsed.
const NO_AUTHOR: &str = "NO-AUTHOR";

/// Adds the author as the namespace of a CPAN purl that has no namespace. kedge's catalogers write
/// this form, and the purl parser requires it. Syft puts the author in a qualifier or omits it.
/// Syft also uses the `cpan` type for the Perl interpreter, which gets the type `generic` here.
fn cpan_with_author(text: &str) -> Option<String> {
    let rest = text.strip_prefix("pkg:cpan/")?;
    let name = rest.split(['@', '?', '#']).next().filter(|name| !name.contains('/'))?;
    if name == "perl" {
        return Some(format!("pkg:generic/{rest}"));
    }
    let author = rest.split(['?', '&', '#']).find_map(|part| part.strip_prefix("author="));
    let author = author.filter(|author| !author.is_empty()).unwrap_or(NO_AUTHOR);
    Some(format!("pkg:cpan/{author}/{rest}"))
}

/// Restores the case of a name from Trivy's package ID (`JSONStream@1.3.5`). Trivy lowercases npm
/// names elsewhere, and the lowercase name is a different package.
pub(super) fn with_capitals(name: String, id: Option<&str>) -> String {
    match id.and_then(|id| id.rsplit_once('@')) {
        Some((id_name, _)) if id_name.eq_ignore_ascii_case(&name) => id_name.to_owned(),
        Some(_) | None => name,
    }
}

/// Returns true for a project's own Go module, which Trivy lists without a version. A scan of the
/// `go.mod` does not list it.
pub(super) fn is_own_go_module(package_type: Option<&str>, version: Option<&str>) -> bool {
    package_type == Some("gomod") && version.is_none_or(str::is_empty)
}

fn full_name(kind: PackageKind, namespace: &str, name: &str, subpath: Option<&str>) -> String {
    if kind == PackageKind::Python {
        return python_name(name);
    }
    if kind.is_os() || kind == PackageKind::Cpan || namespace.is_empty() {
        return name.to_owned();
    }
    if kind == PackageKind::Swift && is_whole_repository(namespace, name) {
        return namespace.trim_end_matches(".git").to_owned();
    }
    // Some tools put the tail of a module path (`/v2`) into the subpath.
    match subpath {
        Some(tail) if kind == PackageKind::Go => format!("{namespace}/{name}/{tail}"),
        Some(_) | None if kind == PackageKind::Java => format!("{namespace}:{name}"),
        Some(_) | None => format!("{namespace}/{name}"),
    }
}

/// Syft writes the full address of a Swift repository as the namespace, and then repeats the name.
fn is_whole_repository(namespace: &str, name: &str) -> bool {
    // Skip the host and owner: in `github.com/realm/realm` the name is not a repeat.
    let last = namespace.split('/').skip(2).last();
    namespace.ends_with(".git") || last.is_some_and(|last| last.eq_ignore_ascii_case(name))
}

/// The os-release ID for Docker Scout's `os_name`.
fn scout_id(name: &str) -> &str {
    match name {
        "redhatlinux" => "rhel",
        "amazonlinux" => "amzn",
        other => other,
    }
}

/// Parses the `upstream` qualifier: `name`, `name@version`, or the file name of a source RPM.
fn source_of(kind: PackageKind, name: &str, upstream: &str) -> Option<SourcePackage> {
    if !kind.is_os() {
        return None;
    }
    if upstream.is_empty() {
        return (kind != PackageKind::Rpm)
            .then(|| SourcePackage { name: name.to_owned(), version: None });
    }
    if upstream.ends_with(".src.rpm") {
        return source_rpm(upstream);
    }
    let (name, version) = match upstream.split_once('@') {
        Some((name, version)) => (name, Some(version.to_owned())),
        None => (upstream, None),
    };
    Some(SourcePackage { name: name.to_owned(), version })
}

/// Parses a file name such as `kernel-5.14-1.el9.src.rpm`.
pub(super) fn source_rpm(file: &str) -> Option<SourcePackage> {
    let mut parts = file.strip_suffix(".src.rpm")?.rsplitn(3, '-');
    let (release, version) = (parts.next()?, parts.next()?);
    let name = parts.next()?.to_owned();
    Some(SourcePackage { name, version: Some(format!("{version}-{release}")) })
}

fn details_of(kind: PackageKind, namespace: &str, name: &str, epoch: &str) -> PackageDetails {
    if kind == PackageKind::Rpm {
        let epoch = epoch.parse().ok();
        return PackageDetails::Rpm { epoch, module: None, vendor: String::new() };
    }
    if kind == PackageKind::Java {
        return PackageDetails::Java {
            group: (!namespace.is_empty()).then(|| namespace.to_owned()),
            artifact: name.to_owned(),
            implementation_version: String::new(),
            specification_version: String::new(),
            sha1: String::new(),
            classes: String::new(),
        };
    }
    if kind == PackageKind::Go {
        return PackageDetails::Go {
            main: false,
            toolchain: String::new(),
            sum: String::new(),
            code: GoCode::default(),
        };
    }
    if kind == PackageKind::Python {
        return PackageDetails::Python { top_level: Vec::new() };
    }
    if kind == PackageKind::Npm {
        return PackageDetails::Npm { homepage: String::new() };
    }
    PackageDetails::None
}

/// Returns the release number without the suffix that some tools add: `2023.6.20241121 (Amazon
/// Linux)`.
pub(super) fn release(version: &str) -> String {
    version.split_ascii_whitespace().next().unwrap_or("").to_owned()
}

/// Parses the `distro` qualifier: either an ID and release (`debian-12`, `opensuse-leap-15.5`,
/// `debian-trixie`), or only the release of the distribution in the namespace (`3.19.1`,
/// `bookworm`).
fn distro_of(namespace: &str, qualifier: &str) -> Option<Distro> {
    let qualifier = release(qualifier);
    let (id, version) = match qualifier.rsplit_once('-') {
        Some(both) => both,
        None if qualifier.is_empty() || namespace.is_empty() || qualifier == namespace => {
            return None;
        }
        None => (namespace, qualifier.as_str()),
    };
    let numbered = version.starts_with(|c: char| c.is_ascii_digit());
    Some(Distro {
        id: id.to_owned(),
        version_id: if numbered { version.to_owned() } else { String::new() },
        codename: if numbered { String::new() } else { version.to_owned() },
        id_like: Vec::new(),
        pretty_name: format!("{id} {version}"),
    })
}

#[cfg(test)]
mod tests {
    use super::from_purl;

    #[test]
    fn swift_packages_are_named_by_their_repository() {
        for (path, name) in [
            ("github.com/acme/wire.git/wire", "github.com/acme/wire"),
            ("github.com/acme/Wire/wire", "github.com/acme/Wire"),
            ("github.com/acme/wire", "github.com/acme/wire"),
            ("github.com/realm/realm", "github.com/realm/realm"),
            ("gitlab.com/acme/group/wire", "gitlab.com/acme/group/wire"),
        ] {
            let package = from_purl(&format!("pkg:swift/{path}@2.4.0"), &mut None);
            assert_eq!(package.unwrap().name, name);
        }
    }

    #[test]
    fn docker_scout_names_the_release_in_qualifiers() {
        for (purl, label) in [
            ("pkg:apk/alpine/a@1?os_name=alpine&os_version=3.22", Some("alpine:3.22")),
            (
                "pkg:deb/debian/a@1?os_distro=bookworm&os_name=debian&os_version=12",
                Some("debian:12"),
            ),
            ("pkg:rpm/redhatlinux/a@1?os_name=redhatlinux&os_version=9", Some("rhel:9")),
            ("pkg:apk/alpine/a@1?os_name=alpine", None),
        ] {
            let mut distro = None;
            from_purl(purl, &mut distro).unwrap();
            assert_eq!(distro.map(|distro| distro.label()).as_deref(), label);
        }
    }
}
