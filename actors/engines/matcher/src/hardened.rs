//! Docker Hardened Images, which mix Docker's packages with those of Alpine or Debian.
//!
//! Docker's advisories decide for the packages that Docker built. Users add the parent's packages, and
//! some of Docker's builds look the same as those, so all other packages get the findings of both.

use kedge_artifact::advisory::{AdvisorySource, Scope};
use kedge_artifact::distro::Distro;
use kedge_artifact::package::Package;
use kedge_artifact::time::Timestamp;

const ID: &str = "dhi";

/// Docker's advisories for an image's release.
#[derive(Debug)]
pub(crate) struct Hardened {
    pub(crate) scope: Scope,
    /// `None` if there is no data.
    pub(crate) fetched: Option<Timestamp>,
    /// False for an image that still has its parent's `ID`. Docker does not promise advisories for it.
    pub(crate) is_covered: bool,
}

impl Hardened {
    pub(crate) fn of(distro: &Distro, parent: &Scope, source: &dyn AdvisorySource) -> Option<Self> {
        let is_covered = distro.id == ID;
        let Scope::Distro { id, version, .. } = parent else { return None };
        if !is_covered && !distro.pretty_name.starts_with("Docker Hardened Images") {
            return None;
        }

        let scope = Scope::of_label(&format!("{ID}-{id}:{version}"));
        Some(Self { fetched: source.coverage(&scope), scope, is_covered })
    }

    /// Returns true if the parent's advisories do not apply to the package.
    pub(crate) fn replaces_parent(&self, package: &Package) -> bool {
        self.is_covered && is_built_by_docker(package)
    }
}

/// Returns the ID of the distribution that a hardened image is built on. A package URL has only the release.
pub(crate) fn parent_of(distro: &Distro) -> Option<&'static str> {
    let parent = if distro.version_id.starts_with("3.") { "alpine" } else { "debian" };
    let is_consistent = distro.id_like.is_empty() || distro.id_like.iter().any(|id| id == parent);
    (distro.id == ID && is_consistent).then_some(parent)
}

pub(crate) fn is_built_by_docker(package: &Package) -> bool {
    let has_suffix = package.version.contains("+dhi");
    has_suffix || package.origin.as_deref().is_some_and(|it| it.contains("dhi@docker.com"))
}
