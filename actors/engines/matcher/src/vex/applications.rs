//! Supports VEX statements whose product is one of the project's own packages, such as "this
//! application is not affected by a vulnerability in that library".

use std::cell::Cell;
use std::collections::{HashMap, HashSet};

use kedge_artifact::package::PackageId;
use kedge_artifact::provenance::Provenance;
use kedge_artifact::sbom::{RelationshipKind, Sbom};

use super::identity::Identity;
use crate::limits::VEX_EDGES_FOLLOWED_MAX;

/// The applications of an SBOM, and the paths from a library to them.
pub(super) struct Applications<'a> {
    identities: Vec<(&'a PackageId, Identity)>,
    dependents: HashMap<&'a PackageId, Vec<&'a PackageId>>,
    /// Remaining budget of comparisons and edges, from [`VEX_EDGES_FOLLOWED_MAX`].
    steps_left: Cell<usize>,
}

impl<'a> Applications<'a> {
    pub(super) fn of(sbom: &'a Sbom) -> Self {
        let own =
            sbom.packages.iter().filter(|it| Provenance::of(&it.purl) != Provenance::Registry);
        let identities: Vec<_> = own
            .filter_map(|package| Some((&package.id, Identity::parse(&package.purl)?)))
            .collect();
        let mut dependents: HashMap<_, Vec<_>> = HashMap::new();
        for edge in sbom.relationships.iter().filter(|_| !identities.is_empty()) {
            if edge.kind == RelationshipKind::DependsOn {
                dependents.entry(&edge.to).or_default().push(&edge.from);
            }
        }
        Self { identities, dependents, steps_left: Cell::new(VEX_EDGES_FOLLOWED_MAX) }
    }

    /// Returns true if a statement was skipped because `steps_left` ran out.
    pub(super) fn is_exhausted(&self) -> bool {
        self.steps_left.get() == 0
    }

    fn consume_budget(&self, steps: usize) -> bool {
        self.steps_left.set(self.steps_left.get().saturating_sub(steps));
        !self.is_exhausted()
    }

    /// Returns true if the package is a dependency of the named applications and of nothing else.
    pub(super) fn are_only_users(&self, names: &[Option<Identity>], package: &PackageId) -> bool {
        if !self.consume_budget(self.identities.len().saturating_mul(names.len())) {
            return false;
        }
        let is_named = |own: &Identity| names.iter().flatten().any(|name| name.covers(own));
        let named: HashSet<&PackageId> =
            self.identities.iter().filter(|(_, own)| is_named(own)).map(|(id, _)| *id).collect();
        if named.is_empty() {
            return false;
        }
        let (mut seen, mut open) = (HashSet::from([package]), vec![package]);
        while let Some(id) = open.pop() {
            if named.contains(id) {
                continue;
            }
            let Some(dependents) =
                self.dependents.get(id).filter(|it| self.consume_budget(it.len()))
            else {
                return false;
            };
            open.extend(dependents.iter().copied().filter(|dependent| seen.insert(*dependent)));
        }
        !named.is_disjoint(&seen)
    }
}
