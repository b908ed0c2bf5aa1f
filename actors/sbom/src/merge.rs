//! Merges SBOMs and records which input each package came from.

use crate::{Document, SbomError, check_packages};
use kedge_artifact::package::{LICENSES_MAX, LOCATIONS_MAX};
use kedge_artifact::package::{Package, PackageId};
use kedge_artifact::problem::Problem;
use kedge_artifact::sbom::{Generator, Relationship, SBOM_SCHEMA, Sbom, Target, TargetKind};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet, HashMap};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MergedSbom {
    /// The deduplicated packages. Locations are prefixed with the part's name (`app:1!/usr/bin/x`).
    pub sbom: Sbom,
    /// The names of the parts that contain each package, by its ID in `sbom`.
    pub provenance: BTreeMap<PackageId, Vec<String>>,
    /// The inputs, in order.
    pub parts: Vec<Part>,
}

/// One input of a merge.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Part {
    /// Unique among the parts.
    pub name: String,
    /// The name and version of the tool that generated the part.
    pub generator: String,
    /// The number of packages.
    pub packages: usize,
}

/// The identity of a package across SBOMs.
type Key = (kedge_artifact::package::PackageKind, String, String, String);

fn key(package: &Package) -> Key {
    let arch = package.architecture.clone().unwrap_or_default();
    (package.kind, package.name.clone(), package.version.clone(), arch)
}

/// Merges documents. Duplicate names get a numeric suffix. The same documents in the same order
/// give the same result.
///
/// # Errors
/// The total number of packages exceeds the limit for one SBOM.
pub fn merge(documents: &[Document]) -> Result<MergedSbom, SbomError> {
    check_packages(documents.iter().map(|document| document.sbom.packages.len()).sum())?;
    let parts = parts(documents);
    let mut packages: BTreeMap<Key, Package> = BTreeMap::new();
    let mut provenance: BTreeMap<PackageId, BTreeSet<usize>> = BTreeMap::new();
    let mut relationships: BTreeSet<Relationship> = BTreeSet::new();
    let mut problems: BTreeSet<Problem> = BTreeSet::new();
    for (index, (document, part)) in documents.iter().zip(&parts).enumerate() {
        let sbom = &document.sbom;
        let ids: HashMap<&PackageId, PackageId> =
            sbom.packages.iter().map(|package| (&package.id, id(package))).collect();
        for package in &sbom.packages {
            let new = &ids[&package.id];
            provenance.entry(new.clone()).or_default().insert(index);
            let moved = moved(package, new, &ids, &part.name);
            match packages.get_mut(&key(package)) {
                Some(kept) => join(kept, moved),
                None => {
                    packages.insert(key(package), moved);
                }
            }
        }
        for edge in &sbom.relationships {
            let (Some(from), Some(to)) = (ids.get(&edge.from), ids.get(&edge.to)) else { continue };
            if from != to {
                let (from, to) = (from.clone(), to.clone());
                relationships.insert(Relationship { from, to, kind: edge.kind });
            }
        }
        problems.extend(sbom.problems.iter().cloned().map(|problem| Problem {
            place: format!("{}!{}", part.name, problem.place),
            ..problem
        }));
        problems.insert(Problem::info("sbom_merged_from", &*part.name, &*part.generator));
    }
    let mut packages: Vec<Package> = packages.into_values().collect();
    packages.sort_by(|a, b| {
        (a.kind, &a.name, &a.version, &a.id).cmp(&(b.kind, &b.name, &b.version, &b.id))
    });
    let named = |indices: BTreeSet<usize>| indices.iter().map(|i| parts[*i].name.clone()).collect();
    Ok(MergedSbom {
        sbom: Sbom {
            schema: SBOM_SCHEMA,
            generator: generator(documents),
            target: plain(documents),
            distro: same(documents, |document| document.sbom.distro.clone()).flatten(),
            packages,
            problems: problems.into_iter().collect(),
            relationships: relationships.into_iter().collect(),
        },
        provenance: provenance.into_iter().map(|(id, indices)| (id, named(indices))).collect(),
        parts,
    })
}

fn parts(documents: &[Document]) -> Vec<Part> {
    let mut taken: BTreeSet<String> = BTreeSet::new();
    let mut out = Vec::with_capacity(documents.len());
    for (index, document) in documents.iter().enumerate() {
        let base_name = match document.info.name.as_str() {
            "" => format!("part-{}", index + 1),
            name => name.to_owned(),
        };
        let mut name = base_name.clone();
        let mut number = 2;
        while !taken.insert(name.clone()) {
            name = format!("{base_name}#{number}");
            number += 1;
        }
        let generator = &document.sbom.generator;
        let generator = format!("{} {}", generator.name, generator.version).trim().to_owned();
        out.push(Part { name, generator, packages: document.sbom.packages.len() });
    }
    out
}

fn id(package: &Package) -> PackageId {
    let arch = package.architecture.as_deref().unwrap_or("");
    PackageId::derive(package.kind, &package.name, &package.version, arch, "")
}

/// Returns the package with its new ID and with the part's name in its locations.
fn moved(
    package: &Package,
    id: &PackageId,
    ids: &HashMap<&PackageId, PackageId>,
    part: &str,
) -> Package {
    let mut out = package.clone();
    out.id = id.clone();
    out.owned_by = package.owned_by.as_ref().and_then(|owner| ids.get(owner).cloned());
    out.owned_by = out.owned_by.filter(|owner| owner != id);
    for location in &mut out.locations {
        location.path = format!("{part}!{}", location.path);
    }
    out
}

fn join(kept: &mut Package, other: Package) {
    for location in other.locations {
        if kept.locations.len() < LOCATIONS_MAX && !kept.locations.contains(&location) {
            kept.locations.push(location);
        }
    }
    for license in other.licenses {
        if kept.licenses.len() < LICENSES_MAX && !kept.licenses.contains(&license) {
            kept.licenses.push(license);
        }
    }
    // If the inputs differ in the package's owner, the package counts as unowned, because a fix in
    // the owner would not apply to both images.
    if kept.owned_by != other.owned_by {
        kept.owned_by = None;
    }
    kept.development &= other.development;
    kept.source = kept.source.take().or(other.source);
    kept.origin = kept.origin.take().or(other.origin);
    kept.size = kept.size.or(other.size);
}

/// Returns the value if it is the same for all documents.
fn same<T: PartialEq>(documents: &[Document], of: impl Fn(&Document) -> T) -> Option<T> {
    let (first, rest) = documents.split_first()?;
    let value = of(first);
    rest.iter().all(|document| of(document) == value).then_some(value)
}

fn generator(documents: &[Document]) -> Generator {
    same(documents, |document| document.sbom.generator.clone())
        .unwrap_or_else(|| Generator { name: "kedge".to_owned(), version: "merge".to_owned() })
}

fn plain(documents: &[Document]) -> Target {
    let kind = same(documents, |document| document.sbom.target.kind);
    super::gather::plain_target(kind.unwrap_or(TargetKind::Directory))
}
