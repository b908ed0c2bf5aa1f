//! Parses VEX in CycloneDX 1.4 and later, standalone or embedded in an SBOM: `vulnerabilities` that
//! have an `analysis` (<https://cyclonedx.org/docs/1.6/json/#vulnerabilities>).

use super::{Statement, Status, digest, digest_of_purl, time};
use crate::json::null_default;
use serde::Deserialize;
use std::collections::BTreeMap;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Bom {
    #[serde(default, deserialize_with = "null_default")]
    serial_number: String,
    #[serde(default, deserialize_with = "null_default")]
    metadata: Metadata,
    #[serde(default, deserialize_with = "null_default")]
    components: Vec<Component>,
    #[serde(default, deserialize_with = "null_default")]
    vulnerabilities: Vec<Vulnerability>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Metadata {
    timestamp: String,
    component: Option<Component>,
    authors: Vec<Contact>,
    supplier: Option<Contact>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Contact {
    name: String,
    email: String,
}

/// Recursion is bounded by the JSON parser's limit of 128 levels.
#[derive(Deserialize)]
struct Component {
    #[serde(default, rename = "bom-ref")]
    reference: String,
    #[serde(default)]
    purl: String,
    #[serde(default, deserialize_with = "null_default")]
    hashes: Vec<Hash>,
    #[serde(default, deserialize_with = "null_default")]
    components: Vec<Component>,
}

#[derive(Deserialize)]
struct Hash {
    alg: String,
    content: String,
}

#[derive(Deserialize)]
struct Vulnerability {
    id: String,
    #[serde(default, deserialize_with = "null_default")]
    references: Vec<Reference>,
    #[serde(default, deserialize_with = "null_default")]
    updated: String,
    #[serde(default, deserialize_with = "null_default")]
    published: String,
    analysis: Option<Analysis>,
    #[serde(default, deserialize_with = "null_default")]
    affects: Vec<Affects>,
}

#[derive(Deserialize)]
struct Reference {
    id: String,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Analysis {
    state: String,
    justification: String,
    detail: String,
    first_issued: String,
    last_updated: String,
}

#[derive(Deserialize)]
struct Affects {
    #[serde(rename = "ref")]
    reference: String,
    #[serde(default, deserialize_with = "null_default")]
    versions: Vec<Version>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Version {
    version: String,
    range: String,
    status: String,
}

/// Maximum number of SHA-256 digests for one component. An image has one for each of up to twelve
/// platforms.
const NAMES: usize = 16;

/// The status and subcomponents by which products are grouped.
type Group = (Status, Vec<String>);

/// The components of a CycloneDX SBOM, for statements that refer to them by BOM-Link
/// (<https://cyclonedx.org/capabilities/bomlink/>).
#[derive(Debug, Default)]
pub struct Links {
    /// `SERIAL/VERSION`.
    document: String,
    /// Package URLs and digests by `bom-ref`.
    names: BTreeMap<String, Vec<String>>,
}

impl Links {
    /// Reads an SBOM. Only CycloneDX in JSON, with a serial number, has links.
    #[must_use]
    pub fn of(sbom: &[u8]) -> Self {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Linked {
            serial_number: String,
            version: Option<u64>,
            #[serde(default, deserialize_with = "null_default")]
            metadata: Metadata,
            #[serde(default, deserialize_with = "null_default")]
            components: Vec<Component>,
        }
        let text = kedge_artifact::encoding::to_utf8(sbom);
        let sbom = text.as_deref().unwrap_or(sbom);
        let Ok(sbom) = serde_json::from_slice::<Linked>(sbom) else { return Self::default() };
        let serial = sbom.serial_number.trim_start_matches("urn:uuid:");
        let names = by_reference(&sbom.components, &sbom.metadata).into_iter();
        Self {
            document: format!("{serial}/{}", sbom.version.unwrap_or(1)),
            names: names.map(|(reference, names)| (reference.to_owned(), names)).collect(),
        }
    }

    fn resolve(&self, link: &str) -> Option<&Vec<String>> {
        let (document, reference) = link.strip_prefix("urn:cdx:")?.split_once('#')?;
        let names = self.names.get(reference).or_else(|| self.names.get(&decoded(reference)));
        names.filter(|_| document.eq_ignore_ascii_case(&self.document))
    }
}

fn by_reference<'a>(
    components: &'a [Component],
    metadata: &'a Metadata,
) -> BTreeMap<&'a str, Vec<String>> {
    let mut known = BTreeMap::new();
    let mut open: Vec<&Component> = components.iter().chain(&metadata.component).collect();
    while let Some(component) = open.pop() {
        open.extend(&component.components);
        known.insert(component.reference.as_str(), names(component));
    }
    known
}

pub(super) fn read(bom: Bom, links: &Links) -> Result<Vec<Statement>, super::Error> {
    let known = by_reference(&bom.components, &bom.metadata);
    let subject = bom.metadata.component.as_ref();
    let whole = subject.map(names).unwrap_or_default();
    let contacts = bom.metadata.supplier.iter().chain(&bom.metadata.authors);
    let author = contacts.map(|c| if c.name.is_empty() { &c.email } else { &c.name }).next();
    let mut statements = Vec::new();
    for vulnerability in &bom.vulnerabilities {
        // An entry without an analysis is a finding and not a VEX statement.
        let Some(analysis) = &vulnerability.analysis else { continue };
        let Some(status) = status(&analysis.state) else { continue };
        let mut groups: BTreeMap<Group, Vec<String>> = BTreeMap::new();
        for affects in &vulnerability.affects {
            let itself = subject.is_some_and(|subject| subject.reference == affects.reference);
            let reference = affects.reference.as_str();
            let named = match known.get(reference).or_else(|| links.resolve(reference)) {
                Some(names) if !names.is_empty() => names.clone(),
                Some(_) | None => vec![linked(&affects.reference)],
            };
            for (status, named) in versions(status, named, &affects.versions) {
                // If the statement is about a component, the BOM's subject becomes the product and
                // the component becomes its subcomponent.
                let (products, parts) = match itself || whole.is_empty() || named == whole {
                    true => (named, Vec::new()),
                    false if named.is_empty() => (whole.clone(), vec![super::UNIDENTIFIED.into()]),
                    false => (whole.clone(), named),
                };
                groups.entry((status, parts)).or_default().extend(products);
            }
        }
        let references = vulnerability.references.iter().map(|reference| reference.id.clone());
        let ids: Vec<String> =
            std::iter::once(vulnerability.id.clone()).chain(references).collect();
        super::check_ids(&ids)?;
        let times = [
            &analysis.last_updated,
            &analysis.first_issued,
            &vulnerability.updated,
            &bom.metadata.timestamp,
            &vulnerability.published,
        ];
        statements.extend(groups.into_iter().map(|((status, subcomponents), products)| {
            Statement {
                vulnerabilities: ids.clone(),
                products,
                subcomponents,
                status,
                justification: analysis.justification.clone(),
                text: analysis.detail.clone(),
                author: author.cloned().unwrap_or_default(),
                document: bom.serial_number.clone(),
                at: time(&times.map(String::as_str)),
            }
        }));
    }
    Ok(statements)
}

fn status(state: &str) -> Option<Status> {
    match state {
        "not_affected" | "false_positive" => Some(Status::NotAffected),
        "exploitable" => Some(Status::Affected),
        "resolved" | "resolved_with_pedigree" => Some(Status::Fixed),
        "in_triage" => Some(Status::UnderInvestigation),
        _ => None,
    }
}

fn names(component: &Component) -> Vec<String> {
    let mut names: Vec<String> = Vec::new();
    if component.purl.starts_with("pkg:") {
        names.push(component.purl.clone());
        names.extend(digest_of_purl(&component.purl));
    }
    let digests = component.hashes.iter().filter_map(|hash| digest(&hash.alg, &hash.content));
    names.extend(digests.take(NAMES));
    names
}

/// Returns the reference part of a BOM-Link (`urn:cdx:<serial>/<version>#<reference>`), which is
/// often a package URL.
fn linked(reference: &str) -> String {
    match reference.strip_prefix("urn:cdx:").and_then(|rest| rest.split_once('#')) {
        Some((_, inner)) => decoded(inner),
        None => reference.to_owned(),
    }
}

/// Percent-decodes the text. Returns it unchanged if the result is not valid UTF-8.
fn decoded(text: &str) -> String {
    // A package URL has its own escapes, which were not encoded a second time.
    if text.starts_with("pkg:") {
        return text.to_owned();
    }
    let mut bytes = Vec::with_capacity(text.len());
    let mut rest = text.as_bytes();
    while let Some((first, after)) = rest.split_first() {
        let code = after.get(..2).and_then(|digits| std::str::from_utf8(digits).ok());
        match code.and_then(|digits| u8::from_str_radix(digits, 16).ok()).filter(|_| *first == b'%')
        {
            Some(byte) => {
                bytes.push(byte);
                rest = &after[2..];
            }
            None => {
                bytes.push(*first);
                rest = after;
            }
        }
    }
    String::from_utf8(bytes).unwrap_or_else(|_| text.to_owned())
}

/// Expands a product into one product for each listed version. A package URL cannot express a
/// range, so the range is used as the version: the statement stays visible but matches nothing.
fn versions(status: Status, names: Vec<String>, listed: &[Version]) -> Vec<(Status, Vec<String>)> {
    if listed.is_empty() {
        return vec![(status, names)];
    }
    let one = |version: &Version| {
        let status = match version.status.as_str() {
            "unaffected" => Status::NotAffected,
            "unknown" => Status::UnderInvestigation,
            _ => status,
        };
        let number = if version.version.is_empty() { &version.range } else { &version.version };
        let purls = names.iter().filter(|name| name.starts_with("pkg:"));
        (status, purls.map(|purl| with_version(purl, number)).collect())
    };
    listed.iter().map(one).collect()
}

/// Replaces the version of a package URL.
fn with_version(purl: &str, version: &str) -> String {
    let end = purl.find(['?', '#']).unwrap_or(purl.len());
    let (name, rest) = purl.split_at(end);
    // A scope's `@` is escaped in a package URL, so the last `@` starts the version.
    let name = name.rsplit_once('@').map_or(name, |(name, _)| name);
    format!("{name}@{version}{rest}")
}
