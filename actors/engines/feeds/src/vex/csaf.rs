//! Parses CSAF 2.0 documents of any profile
//! (<https://docs.oasis-open.org/csaf/csaf/v2.0/csaf-v2.0.html>): the `product_status` of each
//! vulnerability, with the reasons given for its products.

use super::{Statement, Status, digest, digest_of_purl, time};
use crate::json::null_default;
use serde::Deserialize;
use std::collections::BTreeMap;

#[derive(Deserialize)]
pub(super) struct Csaf {
    document: Document,
    #[serde(default, deserialize_with = "null_default")]
    product_tree: Tree,
    #[serde(default, deserialize_with = "null_default")]
    vulnerabilities: Vec<Vulnerability>,
}

#[derive(Deserialize)]
struct Document {
    publisher: Publisher,
    tracking: Tracking,
}

#[derive(Deserialize)]
struct Publisher {
    name: String,
}

#[derive(Deserialize)]
struct Tracking {
    id: String,
    #[serde(default, deserialize_with = "null_default")]
    current_release_date: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Tree {
    branches: Vec<Branch>,
    full_product_names: Vec<Product>,
    relationships: Vec<Relationship>,
    product_groups: Vec<Group>,
}

/// Recursion is bounded by the JSON parser's limit of 128 levels.
#[derive(Deserialize)]
struct Branch {
    #[serde(default)]
    branches: Vec<Branch>,
    product: Option<Product>,
}

#[derive(Deserialize)]
struct Product {
    product_id: String,
    #[serde(default)]
    name: String,
    #[serde(default, rename = "product_identification_helper")]
    helper: Helper,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Helper {
    purl: String,
    cpe: String,
    hashes: Vec<Hashes>,
}

#[derive(Deserialize)]
struct Hashes {
    #[serde(default)]
    file_hashes: Vec<Hash>,
}

#[derive(Deserialize)]
struct Hash {
    algorithm: String,
    value: String,
}

#[derive(Deserialize)]
struct Relationship {
    product_reference: String,
    relates_to_product_reference: String,
    full_product_name: Product,
}

#[derive(Deserialize)]
struct Group {
    group_id: String,
    product_ids: Vec<String>,
}

#[derive(Deserialize)]
struct Vulnerability {
    #[serde(default, deserialize_with = "null_default")]
    cve: String,
    #[serde(default, deserialize_with = "null_default")]
    ids: Vec<Id>,
    #[serde(default, deserialize_with = "null_default")]
    product_status: BTreeMap<String, Vec<String>>,
    #[serde(default, deserialize_with = "null_default")]
    flags: Vec<Reason>,
    #[serde(default, deserialize_with = "null_default")]
    threats: Vec<Reason>,
    #[serde(default, deserialize_with = "null_default")]
    remediations: Vec<Reason>,
}

#[derive(Deserialize)]
struct Id {
    text: String,
}

/// A flag, threat or remediation. It applies to the listed products, or to all products if it lists
/// none.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Reason {
    label: String,
    category: String,
    details: String,
    product_ids: Vec<String>,
    group_ids: Vec<String>,
}

/// The names, relationships and groups of products, by product ID.
#[derive(Default)]
struct Products<'a> {
    names: BTreeMap<&'a str, Vec<String>>,
    parts: BTreeMap<&'a str, (&'a str, &'a str)>,
    groups: BTreeMap<&'a str, Vec<&'a str>>,
}

/// The first reason, with its position, for each product, for each group, and for all products
/// together. An index is needed because documents list thousands of products and hundreds of
/// reasons.
#[derive(Default)]
struct Reasons<'a> {
    of: BTreeMap<&'a str, (usize, &'a Reason)>,
    of_all: Option<(usize, &'a Reason)>,
}

impl<'a> Reasons<'a> {
    fn new(reasons: impl Iterator<Item = &'a Reason>) -> Self {
        let mut found = Self::default();
        for (place, reason) in reasons.enumerate() {
            if reason.product_ids.is_empty() && reason.group_ids.is_empty() {
                found.of_all = found.of_all.or(Some((place, reason)));
            }
            for id in reason.product_ids.iter().chain(&reason.group_ids) {
                found.of.entry(id).or_insert((place, reason));
            }
        }
        found
    }

    fn about(&self, id: &str, products: &Products<'_>) -> Option<&'a Reason> {
        let groups = products.groups.get(id).into_iter().flatten().copied();
        let named = groups.chain([id]).filter_map(|name| self.of.get(name).copied());
        named.chain(self.of_all).min_by_key(|(place, _)| *place).map(|(_, reason)| reason)
    }
}

/// The fields that must be equal for products to share a statement.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct StatementKey {
    status: Status,
    subcomponents: Vec<String>,
    justification: String,
    text: String,
}

/// Maximum number of SHA-256 digests for one product. An image has one for each of up to twelve
/// platforms.
const NAMES: usize = 16;

pub(super) fn read(csaf: Csaf) -> Result<Vec<Statement>, super::Error> {
    let products = products(&csaf.product_tree);
    let mut statements = Vec::new();
    for vulnerability in &csaf.vulnerabilities {
        let mut found: BTreeMap<StatementKey, Vec<String>> = BTreeMap::new();
        let flags = Reasons::new(vulnerability.flags.iter());
        let impacts = vulnerability.threats.iter().filter(|threat| threat.category == "impact");
        let impacts = Reasons::new(impacts);
        let remediations = Reasons::new(vulnerability.remediations.iter());
        for (word, ids) in &vulnerability.product_status {
            let status = match word.as_str() {
                "known_not_affected" => Status::NotAffected,
                "known_affected" | "first_affected" | "last_affected" => Status::Affected,
                "fixed" | "first_fixed" => Status::Fixed,
                "under_investigation" => Status::UnderInvestigation,
                // `recommended` is advice about a version, not about the vulnerability.
                _ => continue,
            };
            for id in ids {
                let (names, subcomponents) = products.of(id);
                let justification = flags.about(id, &products).map(|flag| flag.label.clone());
                let texts = if status == Status::NotAffected { &impacts } else { &remediations };
                let text = texts.about(id, &products).map(|reason| reason.details.clone());
                let (justification, text) =
                    (justification.unwrap_or_default(), text.unwrap_or_default());
                let same = StatementKey { status, subcomponents, justification, text };
                found.entry(same).or_default().extend(names);
            }
        }
        let ids = vulnerability.ids.iter().map(|id| id.text.clone());
        let ids: Vec<String> = std::iter::once(vulnerability.cve.clone())
            .chain(ids)
            .filter(|id| !id.is_empty())
            .collect();
        super::check_ids(&ids)?;
        statements.extend(found.into_iter().map(|(same, products)| Statement {
            vulnerabilities: ids.clone(),
            products,
            subcomponents: same.subcomponents,
            status: same.status,
            justification: same.justification,
            text: same.text,
            author: csaf.document.publisher.name.clone(),
            document: csaf.document.tracking.id.clone(),
            at: time(&[&csaf.document.tracking.current_release_date]),
        }));
    }
    Ok(statements)
}

fn products(tree: &Tree) -> Products<'_> {
    let mut found = Products::default();
    for group in &tree.product_groups {
        for id in &group.product_ids {
            found.groups.entry(id).or_default().push(&group.group_id);
        }
    }
    let mut open: Vec<&Branch> = tree.branches.iter().collect();
    let mut all: Vec<&Product> = tree.full_product_names.iter().collect();
    while let Some(branch) = open.pop() {
        open.extend(&branch.branches);
        all.extend(&branch.product);
    }
    for relationship in &tree.relationships {
        let (part, whole) =
            (&*relationship.product_reference, &*relationship.relates_to_product_reference);
        let product = &relationship.full_product_name;
        found.parts.insert(&product.product_id, (part, whole));
        all.push(product);
    }
    for product in all {
        found.names.insert(&product.product_id, names(product));
    }
    found
}

/// Returns the product's package URL and digests. If it has neither, returns its CPE, name or ID.
fn names(product: &Product) -> Vec<String> {
    let helper = &product.helper;
    let mut names: Vec<String> = Vec::new();
    if helper.purl.starts_with("pkg:") {
        names.push(helper.purl.clone());
        names.extend(digest_of_purl(&helper.purl));
    }
    let hashes = helper.hashes.iter().flat_map(|hashes| &hashes.file_hashes);
    let digests = hashes.filter_map(|hash| digest(&hash.algorithm, &hash.value));
    names.extend(digests.take(NAMES));
    if names.is_empty() {
        let known = [&helper.cpe, &product.name, &product.product_id];
        names.extend(known.into_iter().find(|name| !name.is_empty()).cloned());
    }
    names
}

impl Products<'_> {
    /// Returns the names of a product and of the affected subcomponent. If the parent has no
    /// package URL or digest (a distribution identified by CPE), the subcomponent becomes the
    /// product.
    fn of(&self, id: &str) -> (Vec<String>, Vec<String>) {
        let names = |id: &str| self.names.get(id).cloned().unwrap_or_else(|| vec![id.to_owned()]);
        let usable = |names: &Vec<String>| {
            names.iter().any(|name| name.starts_with("pkg:") || name.starts_with("sha256:"))
        };
        let own = names(id);
        match self.parts.get(id) {
            Some((part, whole)) if !usable(&own) => {
                let (part, whole) = (names(part), names(whole));
                if usable(&whole) { (whole, part) } else { (part, Vec::new()) }
            }
            Some(_) | None => (own, Vec::new()),
        }
    }
}
