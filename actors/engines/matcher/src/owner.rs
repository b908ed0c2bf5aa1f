//! Packages that own the files of other packages.

use std::collections::{HashMap, HashSet};

use kedge_artifact::advisory::AdvisorySource;
use kedge_artifact::package::{Family, Package, PackageId, PackageKind};
use kedge_artifact::problem::SBOM_FOREIGN;
use kedge_artifact::sbom::Sbom;
use kedge_products::catalog;

use crate::cpe;
use crate::distro::DistroData;
use crate::matchers::kinds::Naming;
use crate::matchers::os;
use crate::vendor::names_builder;

/// Packages that release 0.20 did not connect with their products. It reported the program inside such
/// a package, so users' waivers name the program, and the findings must stay there.
const REPORTED_AS_PROGRAM: &str = "auditbeat aws-lc bun cabal chrome composer consul cpython dart elastic-agent \
    elixir envoy erlang filebeat firefox fluent-bit ghc heartbeat heimdal julia liblzma libopenssl libvpx \
    mariadb-server metricbeat mysql-cluster mysql-community-minimal mysql-server nginx-ingress-controller node \
    packetbeat percona-server percona-xtrabackup percona-xtradb-cluster qtbase redis-server sqlcipher stack \
    swipl valkey valkey-server vault";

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
    of_programs: HashMap<&'a PackageId, &'a Package>,
}

/// Returns the IDs of the packages that own a Python package.
#[must_use]
pub fn python_owners(sbom: &Sbom) -> HashSet<&PackageId> {
    let python = sbom.packages.iter().filter(|package| package.kind == PackageKind::Python);
    python.filter_map(|package| package.owned_by.as_ref()).collect()
}

/// Returns the programs that have their product's findings in place of their owners, by owner.
#[must_use]
pub fn program_owners(sbom: &Sbom) -> HashMap<&PackageId, &Package> {
    let mut programs: HashMap<(&PackageId, &str), &Package> = HashMap::new();
    for package in
        sbom.packages.iter().filter(|it| it.kind == PackageKind::Binary && !it.development)
    {
        let Some(owner) = &package.owned_by else { continue };

        let names = cpe::names(package, Naming::Stated);
        let versioned = names.iter().filter(|name| !name.version.trim().is_empty());
        for product in versioned.filter_map(|name| catalog().by_cpe(&name.product)) {
            programs.insert((owner, &product.name), package);
        }
    }

    let owners: HashSet<&PackageId> = programs.keys().map(|(owner, _)| *owner).collect();
    let owners = sbom.packages.iter().filter(|it| owners.contains(&it.id));
    let with_program = owners.filter_map(|owner| {
        let name = os::source_name(owner);
        let is_listed = REPORTED_AS_PROGRAM.split(' ').any(|listed| listed == name);
        let is_guessed = cpe::names(owner, Naming::Stated).is_empty();

        let product = catalog().by_package(name).filter(|_| is_listed && is_guessed)?;
        Some((&owner.id, *programs.get(&(&owner.id, product.name.as_str()))?))
    });
    with_program.collect()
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
        Self {
            by_id: by_id.collect(),
            of_python: python_owners(sbom),
            of_programs: program_owners(sbom),
        }
    }

    /// Returns the owner that affects a package's findings.
    pub(crate) fn of_package(&self, package: &Package) -> Option<Owner<'a>> {
        let owner = *self.by_id.get(package.owned_by.as_ref()?)?;
        owner_applies(owner.package, package).then_some(owner)
    }

    /// Returns true if a program of the package has the product's findings in its place.
    pub(crate) fn defers_to_program(&self, package: &Package) -> bool {
        self.of_programs.contains_key(&package.id)
            && self
                .by_id
                .get(&package.id)
                .is_some_and(|owner| owner.role != OwnerRole::Distribution)
    }

    /// Returns true if the package neither owns another package, nor has an owner that affects it.
    pub(crate) fn is_unrelated(&self, package: &Package) -> bool {
        !self.by_id.contains_key(&package.id) && self.of_package(package).is_none()
    }

    /// Returns true if the package owns a Python package.
    pub(crate) fn has_python(&self, package: &Package) -> bool {
        self.of_python.contains(&package.id)
    }
}
