//! Distribution packages, which have a binary and a source name, each with a version.
//!
//! Debian and Alpine advisories name source packages. They are compared with the source version,
//! which may differ from the binary version.

use std::borrow::Cow;

use kedge_artifact::advisory::Level;
use kedge_artifact::finding::MatchRule;
use kedge_artifact::package::Package;
use kedge_artifact::problem::Problem;

use super::{Context, Lookup, Plan, Role, cpe, kinds, place, without_version};
use crate::distro::{BACKPORT_MARK, DistroData};
use crate::layered::LAYERED_PRODUCT;

pub(super) fn plan<'a>(package: &'a Package, context: &'a Context<'a>) -> Plan<'a> {
    plan_versions(package, context, Cow::Borrowed(&package.version))
}

/// Returns the name of the source package.
pub(crate) fn source_name(package: &Package) -> &str {
    match &package.source {
        Some(source) if !source.name.is_empty() => &source.name,
        Some(_) | None => &package.name,
    }
}

pub(crate) fn source_version(package: &Package) -> &str {
    let source = package.source.as_ref().and_then(|source| source.version.as_deref());
    source.filter(|version| !version.is_empty()).unwrap_or(&package.version)
}

/// Plans lookups of the binary and source names in the distribution's scopes. Binary rows are
/// compared with `binary`, and source rows with the source version.
pub(super) fn plan_versions<'a>(
    package: &'a Package,
    context: &'a Context<'a>,
    binary: Cow<'a, str>,
) -> Plan<'a> {
    // The coverage reports a missing distribution.
    let Some(chosen) = context.distro_of(package) else { return Plan::none() };
    if package.version.trim().is_empty() {
        return Plan::problem(without_version(package));
    }
    if chosen.is_vendor_build(package) {
        return plan_upstream(package, chosen);
    }
    let mut plan = Plan::none();
    let layered = chosen.layered.scopes(package);
    if layered.is_none() && chosen.is_of_layered_product(package) {
        let what = "the package is from a Red Hat product on top of RHEL, but no repository of the \
             image leads to its advisories; look it up at access.redhat.com/security";
        plan.problem = Some(Problem::degraded(LAYERED_PRODUCT, place(package), what));
    }

    // A backport sorts before the version that it rebuilds, but has the same fixes.
    let (binary, source) = match chosen.of_backport(package) {
        Some(_) => (backported(&package.version).into(), backported(source_version(package))),
        None => (binary, source_version(package)),
    };

    let name = source_name(package);
    let source_rule = match name == package.name {
        true => MatchRule::Distro,
        false => MatchRule::DistroSource,
    };
    let scheme = kinds::scheme_of(package.kind);
    for (scope, role) in layered.unwrap_or_else(|| chosen.scopes(package).collect()) {
        let candidates = [
            (package.name.as_str(), Level::Binary, binary.clone(), MatchRule::Distro),
            (name, Level::Source, Cow::Borrowed(source), source_rule),
        ];
        plan.lookups.extend(candidates.map(|(name, level, version, rule)| Lookup {
            scope,
            name: Cow::Borrowed(name),
            level,
            version,
            scheme,
            rule,
            role,
        }));
    }

    // Alpine's feed lists only fixes. NVD's other records have too many false positives for a default.
    if context.uses_nvd_for_os || chosen.is_alpine {
        let role = if context.uses_nvd_for_os { Role::Disclosure } else { Role::Exploited };
        plan.lookups.extend(cpe::cpe_lookups(package, kinds::Naming::Upstream, role));
    }
    plan
}

/// Returns the version that a backport rebuilds.
fn backported(version: &str) -> &str {
    version.split(BACKPORT_MARK).next().unwrap_or(version)
}

/// Matches a vendor's build against NVD by its upstream version. If NVD does not list the product
/// but the distribution has advisories for its name, that is a gap.
fn plan_upstream<'a>(package: &'a Package, chosen: &'a DistroData) -> Plan<'a> {
    let what = "the package is from a vendor's repository, so the distribution's advisories do not \
         apply; it is checked only if NVD lists the product, whose CPE can be set with a \
         correction";
    Plan {
        lookups: cpe::cpe_lookups(package, kinds::Naming::Upstream, Role::Base),
        problem: Some(Problem::degraded("vendor_package", place(package), what)),
        skipped: Some((&chosen.base, Cow::Borrowed(source_name(package)))),
        evidence: None,
        base_version: None,
    }
}
