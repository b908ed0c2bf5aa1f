//! Language packages, looked up by name and version.

use kedge_artifact::package::Package;

use super::{Context, Plan, ecosystem_lookup, kinds, without_version};

pub(super) fn plan<'a>(package: &'a Package, _: &'a Context<'a>) -> Plan<'a> {
    let name = kinds::of(package.kind).normalize(&package.name);
    if super::lacks_version(package) {
        return Plan::skipped(package, name, without_version(package));
    }
    Plan::of(ecosystem_lookup(package, name, &package.version).into_iter().collect())
}
