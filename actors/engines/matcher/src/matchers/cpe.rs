//! Packages that are looked up in NVD by vendor and product.

use std::borrow::Cow;
use std::sync::LazyLock;

use kedge_artifact::advisory::{Level, Scope};
use kedge_artifact::finding::MatchRule;
use kedge_artifact::package::{Package, PackageDetails, PackageKind};
use kedge_products::catalog;

use super::kinds::{self, Data, Naming};
use super::{CPE, Context, Lookup, Plan, Role, bundled, language, lookup_as, without_version};
use crate::cpe;

/// The scope of the advisories that the Ruby project publishes for its interpreter.
pub(crate) static RUBY: LazyLock<Scope> = LazyLock::new(|| Scope::of_label("ruby"));

pub(super) fn plan<'a>(package: &'a Package, context: &'a Context<'a>) -> Plan<'a> {
    let naming = match kinds::of(package.kind).data {
        Data::Cpe(naming) => naming,
        Data::EcosystemOrCpe(_, naming) if context.lacks_ecosystem(package.kind) => naming,
        Data::EcosystemOrCpe(..) | Data::Distro | Data::Ecosystem(_) | Data::Nowhere => {
            return language::plan(package, context);
        }
    };
    let mut lookups = cpe_lookups(package, naming, Role::Base);
    if lookups.iter().any(|lookup| lookup.version.trim().is_empty()) {
        return Plan::problem(without_version(package));
    }

    bundled::add_builder(package, &mut lookups);
    lookups.extend(lookups.iter().find_map(ruby_lookup));

    let name = composer_name(package).map(Cow::Borrowed);
    lookups.extend(name.and_then(|name| lookup_as(PackageKind::Composer, name, &package.version)));
    Plan::of(lookups)
}

fn ruby_lookup<'a>(by_cpe: &Lookup<'a>) -> Option<Lookup<'a>> {
    (by_cpe.name == "ruby-lang:ruby").then(|| Lookup {
        scope: &RUBY,
        name: Cow::Borrowed("ruby"),
        level: Level::Module,
        rule: MatchRule::Ecosystem,
        ..by_cpe.clone()
    })
}

/// Returns the Composer package of a PHP application that was installed without Composer.
pub(crate) fn composer_name(package: &Package) -> Option<&'static str> {
    let product =
        (package.kind == PackageKind::Binary).then(|| catalog().by_package(&package.name))??;
    product.composer.as_deref()
}

/// Returns the products of a package that NVD does not otherwise cover: those that an SBOM's author has
/// stated, or the one whose repository a `pkg:github` URL names.
pub(crate) fn added_products(package: &Package, context: &Context<'_>) -> Vec<cpe::Name> {
    let has_own_cpes = matches!(kinds::of(package.kind).data, Data::Cpe(_) | Data::Distro);
    if has_own_cpes || context.lacks_ecosystem(package.kind) {
        Vec::new()
    } else if package.kind == PackageKind::GithubAction {
        cpe::of_repository(package)
    } else if matches!(package.details, PackageDetails::Program { .. }) {
        cpe::names(package, Naming::Stated)
    } else {
        Vec::new()
    }
}

/// Returns true if a package that only NVD covers has a CPE and a version.
pub(super) fn has_version(package: &Package) -> bool {
    let Data::Cpe(naming) = kinds::of(package.kind).data else { return false };
    let names = cpe::names(package, naming);
    !names.is_empty() && names.iter().all(|name| !name.version.trim().is_empty())
}

/// Returns one lookup for each CPE of the package.
pub(super) fn cpe_lookups(package: &Package, naming: Naming, role: Role) -> Vec<Lookup<'_>> {
    cpe::names(package, naming).into_iter().map(|name| cpe_lookup(name, role)).collect()
}

pub(super) fn cpe_lookup<'a>(name: cpe::Name, role: Role) -> Lookup<'a> {
    Lookup {
        scope: &CPE,
        scheme: cpe::scheme_of(&name.product),
        name: Cow::Owned(name.product),
        level: Level::Product,
        version: Cow::Owned(name.version),
        rule: MatchRule::Cpe,
        role,
    }
}

/// Replaces a plan's guessed CPEs with the assigned CPEs, and keeps its other lookups.
pub(super) fn given<'a>(package: &Package, cpes: &[String], plan: Plan<'a>) -> Plan<'a> {
    let mut lookups = plan.lookups;
    lookups.retain(|lookup| lookup.rule != MatchRule::Cpe);
    let names = cpe::given(package, cpes).into_iter();
    lookups.extend(names.map(|name| cpe_lookup(name, Role::Base)));
    Plan { lookups, ..plan }
}
