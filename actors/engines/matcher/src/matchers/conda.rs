//! Conda packages, which contain either a Python project or a native product.

use std::borrow::Cow;

use kedge_artifact::package::{Package, PackageKind};
use kedge_products::catalog;

use super::{Context, Plan, cpe, kinds, lacks_version, lookup_as};

pub(super) fn plan<'a>(package: &'a Package, context: &'a Context<'a>) -> Plan<'a> {
    let mut plan = cpe::plan(package, context);

    // An installed project is listed again from its own metadata, which has its exact name.
    if lacks_version(package) || context.owners.has_python(package) {
        return plan;
    }

    let name = pypi_name(package);
    plan.lookups
        .extend(name.and_then(|name| lookup_as(PackageKind::Python, name, &package.version)));
    plan
}

/// Returns the name on PyPI of a Conda package that may contain a Python project.
pub(crate) fn pypi_name(package: &Package) -> Option<Cow<'_, str>> {
    if package.kind != PackageKind::Conda {
        return None;
    }

    let may_be_python = is_python_build(package)
        || is_namesake(package)
        || build(package).is_none() && !is_native(package);
    may_be_python
        .then(|| kinds::of(PackageKind::Python).normalize(catalog().pypi_name(&package.name)))
}

/// Returns true for a Python project that has the name of a product, such as its client.
pub(crate) fn is_namesake(package: &Package) -> bool {
    package.kind == PackageKind::Conda
        && catalog()
            .by_package(&package.name)
            .is_some_and(|product| product.has_conda_namesake && product.name == package.name)
        && (build(package).is_none() || is_python_build(package))
}

/// Only the exact name counts, because many Python projects end with a digit.
fn is_native(package: &Package) -> bool {
    let product = catalog().by_package(&package.name);
    product.is_some_and(|product| {
        product.name == package.name || product.packages.contains(&package.name)
    })
}

/// Returns true for build strings such as `py311h64a7726_0`, `pyhd8ed1ab_1` and `cpu_py312_0`.
pub(crate) fn is_python_build(package: &Package) -> bool {
    let mut after_marks = build(package).unwrap_or_default().split("py").skip(1);
    after_marks.any(|rest| rest.starts_with(|c: char| c.is_ascii_digit() || "h_".contains(c)))
}

fn build(package: &Package) -> Option<&str> {
    let (_, qualifiers) = package.purl.split_once('?')?;
    qualifiers.split('&').find_map(|qualifier| qualifier.strip_prefix("build="))
}
