//! Rows from the products and versions that a CVE's numbering authority (CNA) lists.
//!
//! NVD's API and feed files carry them as `cve.affected[].affectedData[]`, with one `affected` item
//! for each source (<https://csrc.nist.gov/schema/nvd/api/2.0/cve_affected_1.0.json>). NVD does not
//! review this data, so anything ambiguous produces no row.

mod notation;
mod packages;
mod versions;

use super::configuration::{self, Rows};
use super::cpe::Cpe;
use super::{windows, wordpress};
use crate::json::{self, null_default};
use crate::{limits, text};
use kedge_products::catalog;
use serde::Deserialize;
use serde_json::value::RawValue;
use std::collections::{BTreeMap, BTreeSet};
use versions::{Entry, Span};

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Contribution<'a> {
    #[serde(default, deserialize_with = "null_default")]
    source: String,
    #[serde(borrow)]
    affected_data: Option<&'a RawValue>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Product {
    #[serde(default, deserialize_with = "null_default")]
    vendor: String,
    #[serde(default, rename = "product", deserialize_with = "null_default")]
    name: String,
    #[serde(default, rename = "collectionURL", deserialize_with = "null_default")]
    collection_url: String,
    #[serde(default, deserialize_with = "null_default")]
    package_name: String,
    #[serde(default, rename = "packageURL", deserialize_with = "null_default")]
    package_url: String,
    #[serde(default, deserialize_with = "null_default")]
    cpes: Vec<String>,
    #[serde(default, deserialize_with = "null_default")]
    platforms: Vec<String>,
    #[serde(default, deserialize_with = "null_default")]
    default_status: String,
    #[serde(default, deserialize_with = "null_default")]
    versions: Vec<Entry>,
}

/// Prefixes of the `platforms` that are processors, and so do not exclude Linux.
const PROCESSORS: [&str; 6] = ["32", "64", "arm", "powerpc", "s390", "x86"];

/// `vendor:product` and target software.
type Name = (String, String);

/// The CNA's part of a CVE record.
pub(super) struct VendorRecord<'a> {
    pub(super) affected: &'a RawValue,
    /// Items of `affected` from other sources are guesses and are ignored.
    pub(super) cna: &'a str,
    pub(super) description: &'a str,
    /// True if the record also has NVD's configurations.
    pub(super) is_analyzed: bool,
    /// The slug of the WordPress plugin that the record links to.
    pub(super) plugin: Option<&'a str>,
}

impl VendorRecord<'_> {
    /// Adds no rows if the data is malformed or over a limit. The record keeps its ratings.
    pub(super) fn add_rows(&self, rows: &mut Rows) {
        let mut products = self.products();

        let mut windows_fixes = windows::Fixes::default();
        if let Some(products) = &mut products {
            products.retain(|it| {
                !windows_fixes.add(
                    &it.vendor,
                    &it.name,
                    it.versions.iter().filter_map(Entry::fixed),
                )
            });
        }

        let read = products.as_ref().and_then(|products| self.product_rows(products));
        let mut vendor_rows = read.unwrap_or(Rows { rows: Vec::new(), skipped: 1 });

        if self.is_analyzed {
            vendor_rows.rows.iter_mut().for_each(|row| row.qualifiers.mark_as_from_vendor());
        } else {
            rows.skipped += vendor_rows.skipped;
        }

        rows.rows.append(&mut vendor_rows.rows);
        rows.rows.extend(packages::rows(&products.unwrap_or_default()));
        windows_fixes.replace_rows(&mut rows.rows);
    }

    fn products(&self) -> Option<Vec<Product>> {
        let mut products: Vec<Product> = Vec::new();
        for contribution in json::part::<Vec<Contribution<'_>>>(self.affected).ok()? {
            if let Some(raw) =
                contribution.affected_data.filter(|_| contribution.source == self.cna)
            {
                products.extend(json::part::<Vec<Product>>(raw).ok()?);
            }
        }

        let entry_count: usize = products.iter().map(|product| product.versions.len()).sum();
        (entry_count <= limits::CNA_VERSIONS).then_some(products)
    }

    fn product_rows(&self, products: &[Product]) -> Option<Rows> {
        // A product can be listed once for each release branch. Its entries are combined, because the
        // ranges of one branch limit the ranges of the others.
        let mut listed: BTreeMap<Name, Vec<&Product>> = BTreeMap::new();
        let mut rows = Rows::default();
        let mut entry_count = 0;
        for product in products {
            let names = product.names(self, self.plugin.filter(|_| products.len() == 1));
            rows.skipped += usize::from(names.is_empty());
            entry_count += names.len() * product.versions.len();
            names.into_iter().for_each(|name| listed.entry(name).or_default().push(product));
        }
        if entry_count > limits::CNA_VERSIONS {
            return None;
        }

        for ((package, target_software), mut products) in listed {
            // The components of a product may have versions of their own, as Erlang/OTP's do.
            if products.iter().any(|product| product.is_whole()) {
                products.retain(|product| product.is_whole());
            }

            let cataloged = catalog().by_cpe(&package);
            let spans = products
                .iter()
                .map(|it| versions::spans(&it.versions, &it.default_status, cataloged));
            let spans: Option<Vec<Vec<Span>>> = spans.collect();
            let affected =
                versions::affected(spans.unwrap_or_default().concat(), cataloged).ok()?;

            let found = configuration::finish((package, target_software, Vec::new()), affected);
            rows.skipped += usize::from(found.is_empty());
            rows.rows.extend(found);
        }
        Some(rows)
    }
}

impl Product {
    fn names(&self, record: &VendorRecord<'_>, plugin: Option<&str>) -> BTreeSet<Name> {
        let Some(system) = self.system() else { return BTreeSet::new() };
        let vendor = cpe_word(&self.vendor);
        let product = cpe_word(&self.name);
        let spelled = format!("{vendor}:{product}");

        let mut names = self.stated_names(&product, system);
        if let Some(slug) = self.wordpress_slug() {
            names.insert((format!("{slug}:{slug}"), wordpress::TARGET.to_owned()));
        } else if let Some(cataloged) = self.cataloged(record) {
            let own = if cataloged.cpes.contains(&spelled) || cataloged.is_enterprise(&spelled) {
                Some(&*spelled)
            } else {
                cataloged.main_cpe()
            };
            let builds = catalog().other_builds(cataloged);
            let builds = builds
                .filter(|build| !build.lacks.iter().any(|part| record.description.contains(part)));

            let cpes = own.into_iter().chain(builds.filter_map(|build| build.main_cpe()));
            names.extend(cpes.map(|cpe| (cpe.to_owned(), system.to_owned())));
        } else if let Some(slug) = plugin.filter(|slug| wordpress::is_same_edition(&product, slug))
        {
            names.insert((format!("{slug}:{slug}"), wordpress::TARGET.to_owned()));
        } else if self.cpes.is_empty() && self.is_named_by(&vendor, &product) {
            names.insert((spelled, system.to_owned()));
        }

        names.retain(|(name, target)| {
            text::is_word(&format!("{name}:{target}"), limits::NAME_CHARS)
                && (!record.is_analyzed || is_looked_up(name))
                && catalog().windows_release(name).is_none()
        });
        names
    }

    fn cataloged(&self, record: &VendorRecord<'_>) -> Option<&'static kedge_products::Product> {
        // A package in a registry may be a client library or an optional module.
        if let Some((_, package)) = packages::package(self) {
            return catalog().by_archive(&package).filter(|_| package.contains(':'));
        }

        let repository = self.name.strip_prefix("https://github.com/");
        if let Some((owner, name)) = repository.and_then(|path| path.split_once('/')) {
            return catalog().by_spelling(owner, name);
        }

        // CNAs that serve many projects give no vendor. The name alone is too weak to add to an analysis.
        let name = if self.name.is_empty() { &self.package_name } else { &self.name };
        let name = without_release(name);
        let uses_name_alone = matches!(&*self.vendor, "" | "n/a") && !record.is_analyzed;

        catalog()
            .by_spelling(&self.vendor, name)
            .or_else(|| uses_name_alone.then(|| catalog().by_spelling(name, name))?)
    }

    /// Returns the directory name of a WordPress plugin, by which installed plugins are looked up.
    fn wordpress_slug(&self) -> Option<String> {
        let is_plugin =
            self.collection_url.contains("wordpress.") && self.collection_url.contains("/plugins");
        (is_plugin && !self.package_name.is_empty()).then(|| cpe_word(&self.package_name))
    }

    /// Returns false for a component of the product.
    fn is_whole(&self) -> bool {
        let package = self.package_name.rsplit('/').next().unwrap_or_default();
        package.is_empty() || cpe_word(package) == cpe_word(&self.name)
    }

    /// Returns the applications in `cpes`. Their versions are ignored, because some CNAs put the
    /// fixed version there.
    fn stated_names(&self, product: &str, system: &str) -> BTreeSet<Name> {
        let mut cpes: Vec<Cpe<'_>> = self.cpes.iter().filter_map(|cpe| Cpe::parse(cpe)).collect();
        cpes.retain(|cpe| cpe.part == "a");
        // Oracle lists the CPEs of all products of a CVE under each of them.
        if cpes.iter().any(|cpe| cpe.product != cpes[0].product) {
            cpes.retain(|cpe| cpe.product == product);
        }
        let name = |cpe: &Cpe<'_>| {
            let target = Some(cpe.target_software.text()).filter(|target| !target.is_empty());
            (cpe.package(), target.unwrap_or(system).to_owned())
        };
        cpes.iter().map(name).collect()
    }

    /// Returns true if vendor and product identify the affected software. They do not for a package
    /// in a registry, which may share its name with an unrelated program. They also do not for a
    /// package inside a product, which has its own versions.
    fn is_named_by(&self, vendor: &str, product: &str) -> bool {
        let is_name = |word: &str| {
            !matches!(word, "" | "-" | "unknown" | "unspecified")
                && word.chars().all(|c| c.is_ascii_alphanumeric() || "._-+".contains(c))
        };
        is_name(vendor)
            && is_name(product)
            && (self.collection_url.is_empty()
                || self.collection_url.starts_with("https://github.com/"))
            && (self.package_name.is_empty() || cpe_word(&self.package_name) == product)
    }

    /// Returns the CPE target software for `platforms`. Returns `None` if they include neither
    /// Linux nor Windows, so that no image is affected.
    fn system(&self) -> Option<&'static str> {
        let platforms: Vec<String> = self.platforms.iter().map(|it| cpe_word(it)).collect();
        let includes_linux = |platform: &String| {
            platform.contains("linux") || matches!(platform.as_str(), "unix" | "all" | "any")
        };
        let is_processor =
            |platform: &String| PROCESSORS.iter().any(|name| platform.starts_with(name));
        if platforms.iter().all(is_processor) || platforms.iter().any(includes_linux) {
            return Some("");
        }
        platforms.iter().any(|platform| platform.contains("windows")).then_some("windows")
    }
}

/// Returns true for a cataloged product, and for the name that is guessed for other packages. Keeping
/// every other vendor's row beside NVD's analysis would only enlarge the data.
fn is_looked_up(name: &str) -> bool {
    catalog().by_cpe(name).is_some()
        || name.split_once(':').is_some_and(|(vendor, product)| vendor == product)
}

/// Returns `HAProxy` for `HAProxy 2.8`.
fn without_release(name: &str) -> &str {
    let parts = name.rsplit_once(' ').filter(|(_, last)| versions::version(last).is_some());
    parts.map_or(name, |(product, _)| product)
}

/// Spells a name as the CPE dictionary does: in lower case, with underscores for spaces.
fn cpe_word(name: &str) -> String {
    name.split_whitespace().collect::<Vec<_>>().join("_").to_lowercase()
}
