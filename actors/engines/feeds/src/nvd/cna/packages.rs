//! Rows for the registry packages that a CNA names. They find libraries for which the ecosystem's
//! database has no advisory yet.

use super::Product;
use super::versions::{self, Span};
use crate::nvd::configuration;
use crate::{ecosystem, limits, ranges, text};
use kedge_artifact::advisory::{Affected, Range, RangeKind};
use packageurl::PackageUrl;
use std::collections::BTreeMap;

/// The type in a package URL, part of the registry's address in `collectionURL`, and the ecosystem.
/// Go is missing because its CNA names packages, while advisories are matched by module.
const REGISTRIES: [(&str, &str, &str); 8] = [
    ("cargo", "//crates.", "crates.io"),
    ("composer", "packagist.", "Packagist"),
    ("gem", "rubygems.", "RubyGems"),
    ("hex", "hex.", "Hex"),
    ("maven", "maven.", "Maven"),
    ("npm", "npmjs.", "npm"),
    ("nuget", "nuget.", "NuGet"),
    ("pypi", "pypi.", "PyPI"),
];

/// Returns the rows for the products that are packages in a public registry.
pub(super) fn rows(products: &[Product]) -> Vec<Affected> {
    let mut listed: BTreeMap<(&str, String), Vec<&Product>> = BTreeMap::new();
    for product in products.iter().filter(|product| product.system() == Some("")) {
        if let Some(name) = package(product) {
            listed.entry(name).or_default().push(product);
        }
    }

    let rows = listed.into_iter().filter_map(|(name, products)| of_package(name, &products));
    rows.flatten().collect()
}

/// Returns the ecosystem and the name of a product's package.
pub(super) fn package(product: &Product) -> Option<(&'static str, String)> {
    let (ecosystem, name) = match product.package_url.parse::<PackageUrl<'_>>() {
        Ok(purl) => {
            let (.., ecosystem) = REGISTRIES.iter().find(|(kind, ..)| *kind == purl.ty())?;
            let separator = if purl.ty() == "maven" { ":" } else { "/" };
            let parts: Vec<&str> = purl.namespace().into_iter().chain([purl.name()]).collect();
            let is_public = !purl.qualifiers().contains_key("repository_url");
            is_public.then(|| (*ecosystem, parts.join(separator)))?
        }
        Err(_) => {
            let registry = REGISTRIES.iter().find(|it| product.collection_url.contains(it.1))?;
            (registry.2, product.package_name.clone())
        }
    };

    let is_complete = ecosystem != "Maven" || name.contains(':');
    (is_complete && text::is_word(&name, limits::NAME_CHARS)).then_some((ecosystem, name))
}

/// Returns `None` if the ecosystem cannot compare the versions, because they would cause gaps.
fn of_package((ecosystem, name): (&str, String), products: &[&Product]) -> Option<Vec<Affected>> {
    let place = ecosystem::place(ecosystem)?;
    let spans = products.iter().map(|it| versions::spans(&it.versions, &it.default_status, None));
    let spans: Vec<Vec<Span>> = spans.collect::<Option<_>>()?;
    let affected = versions::affected(spans.concat(), None).ok()?;

    let rows = configuration::finish((name, String::new(), Vec::new()), affected);
    let scheme = ranges::scheme(&place.scope, RangeKind::Ecosystem);
    let is_valid = |version: &String| version == "0" || scheme.validate(version).is_ok();
    let is_readable = |range: &Range| {
        [&range.introduced, &range.fixed, &range.last_affected].into_iter().flatten().all(is_valid)
    };
    if !rows.iter().flat_map(|row| &row.ranges).all(is_readable) {
        return None;
    }

    let in_ecosystem = |row| Affected { scope: place.scope.clone(), level: place.level, ..row };
    Some(rows.into_iter().map(in_ecosystem).collect())
}
