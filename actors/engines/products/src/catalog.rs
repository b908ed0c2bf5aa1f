//! Parses the catalog and finds its entries.

use crate::product::Product;
use crate::spelling;
use crate::windows::WindowsRelease;
use serde::Deserialize;
use std::collections::{BTreeMap, HashMap};
use std::sync::{LazyLock, OnceLock};

/// TOML source of the catalog.
pub const SOURCE: &str = include_str!("../data/products.toml");

/// Suffixes of the Conda packages that contain one variant of a Python project.
const CONDA_VARIANTS: [&str; 3] = ["-base", "-cpu", "-gpu"];

static CATALOG: LazyLock<Catalog> =
    LazyLock::new(|| toml::from_str(SOURCE).expect("the tests parse the built-in catalog"));

#[must_use]
pub fn catalog() -> &'static Catalog {
    &CATALOG
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Catalog {
    #[serde(rename = "product")]
    products: Vec<Product>,
    conda_to_pypi: BTreeMap<String, String>,
    #[serde(skip)]
    index: OnceLock<Index>,
}

/// The position of the product that has each name.
#[derive(Debug)]
struct Index {
    cpes: HashMap<String, usize>,
    packages: HashMap<String, usize>,
    archives: HashMap<String, usize>,
    spellings: HashMap<String, usize>,
}

impl Catalog {
    #[must_use]
    pub fn products(&self) -> &[Product] {
        &self.products
    }

    #[must_use]
    pub fn by_cpe(&self, cpe: &str) -> Option<&Product> {
        self.products.get(*self.index().cpes.get(cpe)?)
    }

    #[must_use]
    pub fn windows_release(&self, cpe: &str) -> Option<&WindowsRelease> {
        self.by_cpe(cpe)?.windows_release.as_ref()
    }

    /// Finds the product of a lowercase package name, which may end with a release, as `python3.11`,
    /// `openjdk-17` and `openssl@3` do.
    #[must_use]
    pub fn by_package(&self, name: &str) -> Option<&Product> {
        // Remi's software collections: `php83-php`.
        let name = name.strip_suffix("-php").filter(|_| name.starts_with("php")).unwrap_or(name);
        let without_number = name.trim_end_matches(|c: char| c.is_ascii_digit() || c == '.');

        let names = [name, without_number.trim_end_matches(['-', '@'])];
        self.products.get(*names.into_iter().find_map(|name| self.index().packages.get(name))?)
    }

    /// Finds the product that a Java archive represents, by `group:artifact`. An archive without a
    /// group, such as Kafka's, is found by its artifact ID.
    #[must_use]
    pub fn by_archive(&self, coordinates: &str) -> Option<&Product> {
        self.products.get(*self.index().archives.get(coordinates)?)
    }

    /// Finds the product that a CVE record names.
    #[must_use]
    pub fn by_spelling(&self, vendor: &str, product: &str) -> Option<&Product> {
        self.products.get(*self.index().spellings.get(&spelling::key(vendor, product))?)
    }

    /// Returns the products to which the vendor's records about `product` also apply.
    pub fn other_builds<'a>(&'a self, product: &'a Product) -> impl Iterator<Item = &'a Product> {
        let products = self.products.iter();
        products.filter(|other| {
            other.shares_records_of.as_ref().is_some_and(|cpe| product.has_cpe(cpe))
        })
    }

    /// Returns the name on PyPI of the Python project in a Conda package.
    #[must_use]
    pub fn pypi_name<'a>(&'a self, conda_name: &'a str) -> &'a str {
        let project = CONDA_VARIANTS.iter().find_map(|suffix| conda_name.strip_suffix(suffix));
        let project = project.unwrap_or(conda_name);

        let renamed =
            [conda_name, project].into_iter().find_map(|name| self.conda_to_pypi.get(name));
        renamed.map_or(project, String::as_str)
    }

    fn index(&self) -> &Index {
        self.index.get_or_init(|| Index {
            cpes: self.positions(cpes).collect(),
            packages: self.positions(packages).collect(),
            archives: self.positions(archives).collect(),
            spellings: self.positions(spellings).collect(),
        })
    }

    fn positions(
        &self,
        names: fn(&Product) -> Vec<String>,
    ) -> impl Iterator<Item = (String, usize)> {
        let products = self.products.iter().enumerate();
        products.flat_map(move |(position, product)| {
            names(product).into_iter().map(move |name| (name, position))
        })
    }
}

fn cpes(product: &Product) -> Vec<String> {
    product.all_cpes().map(str::to_owned).collect()
}

fn packages(product: &Product) -> Vec<String> {
    let edition = product.enterprise.iter().map(|edition| &edition.package);
    product.packages.iter().chain([&product.name]).chain(edition).cloned().collect()
}

fn archives(product: &Product) -> Vec<String> {
    let artifacts =
        product.maven.iter().filter_map(|name| Some(name.split_once(':')?.1.to_owned()));
    product.maven.iter().cloned().chain(artifacts).collect()
}

/// Many projects also give their own name as the vendor.
fn spellings(product: &Product) -> Vec<String> {
    let names = product.all_cpes().chain(product.vendor_names.iter().map(String::as_str));
    let pairs =
        names.filter_map(|name| name.split_once(':')).chain([(&*product.name, &*product.name)]);
    pairs.map(|(vendor, name)| spelling::key(vendor, name)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(product: Option<&Product>) -> &str {
        product.map_or("", |product| &product.name)
    }

    #[test]
    fn no_name_belongs_to_two_products() {
        let mut shared = Vec::new();
        for names in [cpes, packages, archives, spellings] {
            let last: HashMap<_, _> = catalog().positions(names).collect();
            shared.extend(
                catalog().positions(names).filter(|(name, position)| last[name] != *position),
            );
        }

        assert_eq!(shared, []);
    }

    #[test]
    fn references_name_products_of_the_catalog() {
        for product in catalog().products() {
            for cpe in product.includes.iter().chain(&product.shares_records_of) {
                assert!(catalog().by_cpe(cpe).is_some(), "{cpe}");
            }
            assert!(product.main_cpe().is_none_or(|cpe| product.has_cpe(cpe)), "{}", product.name);
        }
    }

    #[test]
    fn a_package_name_may_end_with_a_release() {
        for (package, expected) in [
            ("python3.11", "python"),
            ("openjdk-17", "openjdk"),
            ("php83-php", "php"),
            ("apache2", "httpd"),
            ("shop", ""),
        ] {
            assert_eq!(name(catalog().by_package(package)), expected, "{package}");
        }
    }

    #[test]
    fn a_vendor_is_found_under_any_spelling() {
        for (vendor, product, expected) in [
            ("MongoDB Inc.", "MongoDB Server", "mongodb"),
            ("MongoDB, Inc", "Server", "mongodb"),
            ("Apache Software Foundation", "Apache HTTP Server", "httpd"),
            ("Oracle Corporation", "HTTP Server", ""),
            ("MongoDB Inc.", "MongoDB Compass", ""),
        ] {
            assert_eq!(name(catalog().by_spelling(vendor, product)), expected, "{product}");
        }
    }

    #[test]
    fn conda_packages_have_their_names_on_pypi() {
        for (conda, pypi) in [
            ("jinja2", "jinja2"),
            ("pytorch-cpu", "torch"),
            ("matplotlib-base", "matplotlib"),
            ("ansible-base", "ansible-base"),
        ] {
            assert_eq!(catalog().pypi_name(conda), pypi);
        }
    }
}
