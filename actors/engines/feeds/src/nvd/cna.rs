//! Rows from the products and versions that a CVE's numbering authority (CNA) lists.
//!
//! NVD's API and feed files carry them as `cve.affected[].affectedData[]`, with one `affected` item
//! for each source (<https://csrc.nist.gov/schema/nvd/api/2.0/cve_affected_1.0.json>). NVD does not
//! review this data, so anything ambiguous produces no row.

mod packages;
mod versions;

use super::configuration::{self, Rows};
use super::cpe::Cpe;
use crate::json::{self, null_default};
use crate::{limits, text};
use kedge_artifact::advisory::Affected;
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

/// Vendor and product as a CNA writes them, with the name in the CPE dictionary where that differs.
const NAMES: [(&str, &str, &str); 19] = [
    ("apache_software_foundation", "apache_http_server", "apache:http_server"),
    ("composer", "composer", "getcomposer:composer"),
    ("curl", "curl", "haxx:curl"),
    ("denoland", "deno", "deno:deno"),
    ("f5", "nginx_open_source", "f5:nginx"),
    ("isc", "bind_9", "isc:bind"),
    ("linux", "linux", "linux:linux_kernel"),
    ("moby", "moby", "mobyproject:moby"),
    ("mozilla", "firefox_esr", "mozilla:firefox"),
    ("n/a", "postgresql", "postgresql:postgresql"),
    ("nlnet_labs", "unbound", "nlnetlabs:unbound"),
    ("node.js", "node", "nodejs:node.js"),
    ("node.js", "node.js", "nodejs:node.js"),
    ("nodejs", "node", "nodejs:node.js"),
    ("oracle_corporation", "mysql_server", "oracle:mysql"),
    ("php_group", "php", "php:php"),
    ("python_software_foundation", "cpython", "python:python"),
    ("the_gnu_c_library", "glibc", "gnu:glibc"),
    ("tukaani-project", "xz", "tukaani:xz"),
];

/// `vendor:product` and target software.
type Name = (String, String);

/// Returns the rows for the `affected` items from `cna`. Items from other sources are guesses and
/// are ignored.
pub(super) fn rows(affected: &RawValue, cna: &str) -> Rows {
    read(affected, cna).unwrap_or(Rows { rows: Vec::new(), skipped: 1 })
}

/// Returns the rows for the registry packages among the `affected` items from `cna`.
pub(super) fn package_rows(affected: &RawValue, cna: &str) -> Vec<Affected> {
    if !["\"packageURL\"", "\"collectionURL\""].iter().any(|key| affected.get().contains(key)) {
        return Vec::new();
    }

    let products = products(affected, cna).unwrap_or_default();
    let entry_count: usize = products.iter().map(|product| product.versions.len()).sum();
    if entry_count > limits::CNA_VERSIONS { Vec::new() } else { packages::rows(&products) }
}

fn products(affected: &RawValue, cna: &str) -> Option<Vec<Product>> {
    let mut products: Vec<Product> = Vec::new();
    for contribution in json::part::<Vec<Contribution<'_>>>(affected).ok()? {
        if let Some(raw) = contribution.affected_data.filter(|_| contribution.source == cna) {
            products.extend(json::part::<Vec<Product>>(raw).ok()?);
        }
    }
    Some(products)
}

/// Returns `None` if the data is malformed or over a limit. The record keeps its ratings.
fn read(affected: &RawValue, cna: &str) -> Option<Rows> {
    let products = products(affected, cna)?;

    // A product can be listed once for each release branch. Its entries are combined, because the
    // ranges of one branch limit the ranges of the others.
    let mut listed: BTreeMap<Name, Vec<&Product>> = BTreeMap::new();
    let (mut rows, mut entry_count) = (Rows::default(), 0);
    for product in &products {
        let names = product.names();
        rows.skipped += usize::from(names.is_empty());
        entry_count += names.len() * product.versions.len();
        names.into_iter().for_each(|name| listed.entry(name).or_default().push(product));
    }
    if entry_count > limits::CNA_VERSIONS {
        return None;
    }
    for ((package, target_software), products) in listed {
        let spans = products.iter().map(|it| versions::spans(&it.versions, &it.default_status));
        let spans: Option<Vec<Vec<Span>>> = spans.collect();
        let affected = versions::affected(spans.unwrap_or_default().concat()).ok()?;
        let found = configuration::finish((package, target_software, Vec::new()), affected);
        rows.skipped += usize::from(found.is_empty());
        rows.rows.extend(found);
    }
    Some(rows)
}

impl Product {
    fn names(&self) -> BTreeSet<Name> {
        let Some(system) = self.system() else { return BTreeSet::new() };
        let (vendor, product) = (cpe_word(&self.vendor), cpe_word(&self.name));
        let mut names = self.stated_names(&product, system);
        if let Some((.., name)) = NAMES.iter().find(|row| row.0 == vendor && row.1 == product) {
            names.insert(((*name).to_owned(), system.to_owned()));
        } else if self.cpes.is_empty() && self.is_named_by(&vendor, &product) {
            names.insert((format!("{vendor}:{product}"), system.to_owned()));
        }
        names.retain(|(name, target)| {
            text::is_word(&format!("{name}:{target}"), limits::NAME_CHARS)
        });
        names
    }

    /// Returns the applications in `cpes`. Their versions are ignored, because some CNAs put the
    /// fixed version there.
    fn stated_names(&self, product: &str, system: &str) -> BTreeSet<Name> {
        let mut cpes: Vec<Cpe> = self.cpes.iter().filter_map(|cpe| Cpe::parse(cpe)).collect();
        cpes.retain(|cpe| cpe.part == "a");
        // Oracle lists the CPEs of all products of a CVE under each of them.
        if cpes.iter().any(|cpe| cpe.product != cpes[0].product) {
            cpes.retain(|cpe| cpe.product == product);
        }
        let name = |cpe: &Cpe| {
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
        if platforms.is_empty() || platforms.iter().any(includes_linux) {
            return Some("");
        }
        platforms.iter().any(|platform| platform.contains("windows")).then_some("windows")
    }
}

/// Spells a name as the CPE dictionary does: in lower case, with underscores for spaces.
fn cpe_word(name: &str) -> String {
    name.split_whitespace().collect::<Vec<_>>().join("_").to_lowercase()
}
