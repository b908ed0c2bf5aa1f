//! Adds the packages of a verified, attached SBOM to the SBOM of its image.

use crate::{Document, Format, SbomError, check_packages, python_name};
use kedge_artifact::digest::Digest;
use kedge_artifact::package::{Location, Package, PackageDetails, PackageId, PackageKind};
use kedge_artifact::problem::Problem;
use kedge_artifact::sbom::Sbom;
use kedge_artifact::vex::SBOM_DESCRIBES;
use std::collections::{HashMap, HashSet};

/// The code of the remark about an attached SBOM that was used.
pub const USED: &str = "attached_sbom";
pub const UNREADABLE: &str = "attached_sbom_unreadable";

/// Parses an attached SBOM. An SBOM of a build stage or build context has no packages.
pub fn read(bytes: &[u8]) -> Result<Sbom, SbomError> {
    let mut document = crate::read_document(bytes)?;
    if is_of_build(&document) {
        document.sbom.packages.clear();
    }
    document.sbom.relationships.clear();
    document.sbom.projects.clear();
    Ok(document.sbom)
}

/// BuildKit mounts stages and the context at `/run/src/extras/sbom-NAME`
/// (`frontend/attestations/sbom/sbom.go`), and the scanner names each document after that directory.
/// apko names the SBOM of an image `sbom-sha256:…`.
fn is_of_build(Document { format, sbom, info, .. }: &Document) -> bool {
    let name = info.name.trim_start_matches("/run/src/extras/");
    let is_image = |it: &Problem| it.code == SBOM_DESCRIBES && it.place.starts_with("pkg:oci/");
    *format == Format::SpdxJson
        && name.starts_with("sbom-")
        && !name.contains([':', '/'])
        && !sbom.problems.iter().any(is_image)
}

/// Adds the packages that `sbom` lacks, and records the outcome as one of its problems. `attached`
/// is the result of [`read`] for the attachment `digest`.
pub fn add(sbom: &mut Sbom, digest: Digest, signers: &[String], attached: Result<Sbom, String>) {
    let (place, signers) = (digest.to_string(), signers.join(","));
    let origin = format!("attached-sbom:{signers}");
    let problem = match attached.and_then(|attached| merge(sbom, attached, &origin)) {
        Ok(Counts { added, unidentified }) => {
            let mut message = format!("packages added from the SBOM signed by {signers}: {added}");
            if unidentified > 0 {
                message += &format!("; skipped without a version or a known type: {unidentified}");
            }
            Problem::info(USED, place, message)
        }
        Err(cause) => {
            let message = format!(
                "the attached SBOM signed by {signers} cannot be read: {cause}; replace it in the registry"
            );
            Problem::degraded(UNREADABLE, place, message)
        }
    };
    sbom.problems.push(problem);
    sbom.problems.sort();
    sbom.problems.dedup();
}

#[derive(Default)]
struct Counts {
    added: usize,
    unidentified: usize,
}

fn merge(sbom: &mut Sbom, attached: Sbom, origin: &str) -> Result<Counts, String> {
    let (installed, mut counts) = (Installed::of(sbom), Counts::default());
    let mut by_key: HashMap<Key, PackageId> =
        sbom.packages.iter().map(|package| (key(package), package.id.clone())).collect();
    // Maps the document's IDs to those in the result.
    let (mut ids, mut added) = (HashMap::new(), Vec::new());
    for package in attached.packages {
        let key = key(&package);
        if let Some(id) = by_key.get(&key) {
            ids.insert(package.id, id.clone());
        } else if installed.excludes(&package) || is_source_reference(&package) {
            continue;
        } else if !is_identified(&package) {
            counts.unidentified += 1;
        } else {
            let id = PackageId::derive(package.kind, &package.name, &package.version, "", origin);
            ids.insert(package.id.clone(), id.clone());
            by_key.insert(key, id.clone());
            added.push(Package { id, locations: locations(&package, origin), ..package });
        }
    }
    check_packages(sbom.packages.len() + added.len()).map_err(|error| error.to_string())?;
    for package in &mut added {
        let owner = package.owned_by.as_ref().and_then(|owner| ids.get(owner));
        package.owned_by = owner.filter(|owner| **owner != package.id).cloned();
    }
    // An image without `os-release` and a package database has no other source for its distribution.
    if sbom.distro.is_none()
        && installed.os_names.is_empty()
        && added.iter().any(|it| it.kind.is_os())
    {
        sbom.distro = attached.distro;
    }
    counts.added = added.len();
    sbom.packages.extend(added);
    sbom.packages.sort_by(|a, b| {
        (a.kind, &a.name, &a.version, &a.id).cmp(&(b.kind, &b.name, &b.version, &b.id))
    });
    Ok(counts)
}

fn locations(package: &Package, origin: &str) -> Vec<Location> {
    let at = |path| Location { path, layer: None };
    match package.locations.as_slice() {
        [] => vec![at(origin.to_owned())],
        all => all.iter().map(|it| at(format!("{origin}!{}", it.path))).collect(),
    }
}

/// The kind, name and version, without the parts that tools write differently.
type Key = (PackageKind, String, String);

fn key(package: &Package) -> Key {
    let version = package.version.trim_start_matches("go").trim_start_matches('v');
    let version = match version.split_once(':') {
        Some((_epoch, rest)) if package.kind.is_os() => rest,
        Some(_) | None => version,
    };
    (package.kind, name(package), version.to_ascii_lowercase())
}

fn name(package: &Package) -> String {
    if package.kind == PackageKind::Python {
        return python_name(&package.name);
    }
    // Each tool infers another group for an archive without Maven metadata.
    let artifact = package.name.rsplit_once(':').filter(|_| package.kind == PackageKind::Java);
    artifact.map_or(&*package.name, |(_, artifact)| artifact).to_ascii_lowercase()
}

fn has_cpe(package: &Package) -> bool {
    matches!(&package.details, PackageDetails::Program { cpes, .. } if !cpes.is_empty())
}

fn is_identified(package: &Package) -> bool {
    !["", "UNKNOWN", "NOASSERTION", "(devel)"].contains(&package.version.as_str())
        && (package.kind != PackageKind::Other || has_cpe(package))
}

/// apko lists the image's layers, and the repository and build file of each package.
fn is_source_reference(package: &Package) -> bool {
    ["pkg:oci/", "pkg:github/", "pkg:gitlab/"].iter().any(|start| package.purl.starts_with(start))
}

/// The names in the image's own SBOM.
#[derive(Default)]
struct Installed {
    /// OS packages and their source packages.
    os_names: HashSet<String>,
    other_names: HashSet<String>,
    architectures: HashSet<String>,
}

impl Installed {
    fn of(sbom: &Sbom) -> Self {
        let mut installed = Self::default();
        for package in &sbom.packages {
            if package.kind.is_os() {
                installed.os_names.insert(name(package));
                installed
                    .os_names
                    .extend(package.source.iter().map(|it| it.name.to_ascii_lowercase()));
                installed.architectures.extend(architecture(package).cloned());
            } else {
                installed.other_names.insert(name(package));
            }
        }
        installed
    }

    /// Returns true for another description of installed software, and for a package of another
    /// platform. The SBOM of an index usually describes only one of its images.
    fn excludes(&self, package: &Package) -> bool {
        let name = name(package);
        if package.kind.is_os() {
            let is_foreign =
                |it| !self.architectures.is_empty() && !self.architectures.contains(it);
            return self.os_names.contains(&name) || architecture(package).is_some_and(is_foreign);
        }
        let is_vague = !is_identified(package) || package.kind == PackageKind::Other;
        ((is_vague || package.kind == PackageKind::Binary) && self.os_names.contains(&name))
            || (is_vague && self.other_names.contains(&name))
    }
}

fn architecture(package: &Package) -> Option<&String> {
    package.architecture.as_ref().filter(|it| !["all", "any", "noarch"].contains(&it.as_str()))
}
