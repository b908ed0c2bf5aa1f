//! The step after matching, in which statements decide the state of a match. It can be repeated for
//! other statements without reading any advisory.

use std::collections::HashSet;

use kedge_artifact::package::Package;
use kedge_artifact::provenance::Provenance;
use kedge_artifact::sbom::Sbom;
use kedge_artifact::vex::Remark;

use super::{Statements, containers, names, own_products, suppression};
use crate::MatchOptions;
use crate::run::REJECTED;

/// The code of the rule that suppresses a match, and the reason.
pub type Suppression = (String, String);

/// The result of matching without statements.
#[derive(Debug, Clone, Copy)]
pub struct PlainMatch<'a> {
    /// The advisory's ID and its aliases, sorted.
    pub ids: &'a [String],
    pub cves: &'a [String],
    pub suppression: Option<&'a Suppression>,
}

/// Returns the statement that applies to a match in a package of `sbom`, and the resulting
/// suppression.
#[must_use]
pub fn adjust(
    sbom: &Sbom,
    package: &Package,
    plain: PlainMatch<'_>,
    options: &MatchOptions,
) -> (Option<Remark>, Option<Suppression>) {
    let statements = Statements::new(sbom, options);
    let remark = statements.and_then(|mut it| it.about(plain.ids, plain.cves, package));
    let suppression = resolve(plain.suppression.cloned(), remark.as_ref());
    (remark, suppression)
}

/// Combines the suppression by a matching rule with a statement. A rule takes precedence, except
/// that a user's reason says more than a rejection.
pub(crate) fn resolve(
    by_rule: Option<Suppression>,
    remark: Option<&Remark>,
) -> Option<Suppression> {
    if by_rule.as_ref().is_some_and(|(rule, _)| rule != REJECTED) {
        return by_rule;
    }

    let by_statement = remark.and_then(suppression);
    by_statement.map(|(rule, reason)| (rule.to_owned(), reason)).or(by_rule)
}

/// Returns the hashes of a package URL or digest. Two names that can identify the same product
/// share a hash.
pub fn name_hashes(name: &str) -> impl Iterator<Item = u64> {
    names::numbers(name)
}

/// Returns the sorted [`name_hashes`] of everything in an SBOM through which a statement can reach
/// other packages: the target, archives, Go programs and applications. A statement with none of
/// these names has the same effect on a package as if the SBOM had only that package and the OS
/// package that owns it.
#[must_use]
pub fn product_hashes(sbom: &Sbom) -> Vec<u64> {
    let packages = sbom.packages.iter().map(|package| (&package.id, package)).collect();
    let mut enclosing: HashSet<_> = containers(sbom, &packages).into_values().flatten().collect();

    for package in &sbom.packages {
        let Some(owner) = package.owned_by.as_ref().and_then(|id| packages.get(id)) else {
            continue;
        };
        if package.kind.is_os() || !owner.kind.is_os() {
            enclosing.insert(&owner.id);
        }
    }

    let is_product = |package: &&Package| {
        enclosing.contains(&package.id) || Provenance::of(&package.purl) != Provenance::Registry
    };
    let mut hashes: Vec<u64> =
        sbom.packages.iter().filter(is_product).flat_map(names::of_package).collect();
    hashes.extend(target_hashes(own_products(sbom).collect()));

    hashes.sort_unstable();
    hashes.dedup();
    hashes
}

fn target_hashes(products: Vec<String>) -> Vec<u64> {
    let (names, _) = super::target(products);
    names.iter().flat_map(|name| name_hashes(name)).collect()
}
