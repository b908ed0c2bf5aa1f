//! Packages that own the files of other packages.

use std::collections::{HashMap, HashSet};

use kedge_artifact::advisory::AdvisorySource;
use kedge_artifact::package::{Family, Package, PackageId, PackageKind};
use kedge_artifact::problem::SBOM_FOREIGN;
use kedge_artifact::sbom::Sbom;

use crate::distro::DistroData;
use crate::vendor::names_builder;

/// The package that installed another package's files.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Owner<'a> {
    pub(crate) package: &'a Package,
    pub(crate) role: OwnerRole,
}

/// What an owner's advisories say about the packages that it owns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OwnerRole {
    /// The distribution patches the owner, so its advisories replace those of the owned packages.
    Distribution,
    /// A vendor built the owner, which is matched against NVD.
    Vendor,
    /// Nothing shows that the owner's advisories are complete. They only remove duplicates.
    Installer,
}

impl Owner<'_> {
    /// Returns true if the owner is checked in place of an owned package that cannot be.
    pub(crate) fn is_substitute(self) -> bool {
        self.role != OwnerRole::Installer
    }
}

/// The owners in an SBOM.
pub(crate) struct Owners<'a> {
    by_id: HashMap<&'a PackageId, Owner<'a>>,
    of_python: HashSet<&'a PackageId>,
}

/// Returns the IDs of the packages that own a Python package.
#[must_use]
pub fn python_owners(sbom: &Sbom) -> HashSet<&PackageId> {
    let python = sbom.packages.iter().filter(|package| package.kind == PackageKind::Python);
    python.filter_map(|package| package.owned_by.as_ref()).collect()
}

/// Returns true if an owner affects a package's findings. Conda and Bitnami affect only those of
/// programs, because a library's own ecosystem has the better data.
#[must_use]
pub fn owner_applies(owner: &Package, package: &Package) -> bool {
    let applies = owner.kind.is_os() || package.kind.family() == Family::Program;
    applies && !package.kind.is_os() && owner.id != package.id
}

impl<'a> Owners<'a> {
    pub(crate) fn of(
        sbom: &'a Sbom,
        distro: Option<&DistroData>,
        source: &dyn AdvisorySource,
    ) -> Self {
        let is_own = sbom.problems.iter().all(|problem| problem.code != SBOM_FOREIGN);
        let has_builders =
            is_own || sbom.packages.iter().any(|it| it.kind.is_os() && names_builder(it));
        let role = |package: &Package| match distro {
            _ if !package.kind.is_os() => OwnerRole::Installer,
            Some(distro) if distro.is_vendor_build(package) => OwnerRole::Vendor,
            Some(distro) if distro.is_untracked(package, has_builders, source) => {
                OwnerRole::Installer
            }
            Some(_) | None => OwnerRole::Distribution,
        };

        // Few packages own others, so index only those.
        let ids: HashSet<&PackageId> =
            sbom.packages.iter().filter_map(|package| package.owned_by.as_ref()).collect();
        let owning = sbom.packages.iter().filter(|it| !ids.is_empty() && ids.contains(&it.id));
        let by_id = owning.map(|package| (&package.id, Owner { package, role: role(package) }));
        Self { by_id: by_id.collect(), of_python: python_owners(sbom) }
    }

    /// Returns the owner that affects a package's findings.
    pub(crate) fn of_package(&self, package: &Package) -> Option<Owner<'a>> {
        let owner = *self.by_id.get(package.owned_by.as_ref()?)?;
        owner_applies(owner.package, package).then_some(owner)
    }

    /// Returns true if the package owns a Python package.
    pub(crate) fn has_python(&self, package: &Package) -> bool {
        self.of_python.contains(&package.id)
    }
}
