//! Parses OpenVEX 0.2.0 and the string forms of 0.0.x
//! (<https://github.com/openvex/spec/blob/main/OPENVEX-SPEC.md>). Statements are parsed one at a
//! time, because published documents reach a hundred megabytes.

use super::{
    Error, Statement, StatementSink, Status, UNIDENTIFIED, digest, digest_of_purl, is_name, time,
};
use crate::json::{TextOr, null_default};
use serde::de::{DeserializeSeed, Error as _, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use std::collections::BTreeMap;
use std::fmt;

/// Document-level fields that apply to all statements.
#[derive(Debug, Default)]
pub(super) struct Head {
    pub(super) id: String,
    pub(super) author: String,
    pub(super) timestamp: String,
    pub(super) last_updated: String,
}

#[derive(Deserialize)]
struct RawStatement {
    vulnerability: TextOr<Vulnerability>,
    #[serde(default, deserialize_with = "null_default")]
    products: Vec<TextOr<Component>>,
    /// Before 0.2.0, subcomponents were listed on the statement instead of the product.
    #[serde(default, deserialize_with = "null_default")]
    subcomponents: Vec<TextOr<Component>>,
    status: String,
    #[serde(default, deserialize_with = "null_default")]
    status_notes: String,
    #[serde(default, deserialize_with = "null_default")]
    justification: String,
    #[serde(default, deserialize_with = "null_default")]
    impact_statement: String,
    #[serde(default, deserialize_with = "null_default")]
    action_statement: String,
    #[serde(default, deserialize_with = "null_default")]
    timestamp: String,
    #[serde(default, deserialize_with = "null_default")]
    last_updated: String,
    #[serde(default, deserialize_with = "null_default")]
    supplier: String,
}

#[derive(Default, Deserialize)]
struct Vulnerability {
    #[serde(default, rename = "@id")]
    id: String,
    #[serde(default)]
    name: String,
    #[serde(default, deserialize_with = "null_default")]
    aliases: Vec<String>,
}

impl From<String> for Vulnerability {
    fn from(name: String) -> Self {
        Self { name, ..Self::default() }
    }
}

/// A product or subcomponent. Nested subcomponents are ignored.
#[derive(Default, Deserialize)]
struct Component {
    #[serde(default, rename = "@id")]
    id: String,
    #[serde(default, deserialize_with = "null_default")]
    identifiers: BTreeMap<String, String>,
    #[serde(default, deserialize_with = "null_default")]
    hashes: BTreeMap<String, String>,
    #[serde(default, deserialize_with = "null_default")]
    subcomponents: Vec<TextOr<Component>>,
}

impl From<String> for Component {
    fn from(id: String) -> Self {
        Self { id, ..Self::default() }
    }
}

/// Passes each statement of the document to `take`.
pub(super) fn read(
    bytes: &[u8],
    head: &Head,
    subjects: &[String],
    take: &mut StatementSink<'_>,
) -> Result<(), Error> {
    let mut failed = None;
    let mut reader = serde_json::Deserializer::from_slice(bytes);
    let read =
        reader.deserialize_map(Root(Statements { head, subjects, take, failed: &mut failed }));
    match failed {
        Some(error) => Err(error),
        None => Ok(read.and_then(|()| reader.end())?),
    }
}

struct Root<'r, 't>(Statements<'r, 't>);

struct Statements<'r, 't> {
    head: &'r Head,
    /// The subjects of the document's attestation.
    subjects: &'r [String],
    take: &'r mut StatementSink<'t>,
    /// The error that stopped parsing, if it was not a JSON error.
    failed: &'r mut Option<Error>,
}

impl<'de> Visitor<'de> for Root<'_, '_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an OpenVEX document")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        let mut statements = Some(self.0);
        while let Some(key) = map.next_key::<String>()? {
            if key != "statements" {
                map.next_value::<IgnoredAny>()?;
                continue;
            }
            let seed = statements.take().ok_or_else(|| A::Error::duplicate_field("statements"))?;
            map.next_value_seed(seed)?;
        }
        match statements {
            None => Ok(()),
            Some(_) => Err(A::Error::missing_field("statements")),
        }
    }
}

impl<'de> DeserializeSeed<'de> for Statements<'_, '_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_seq(self)
    }
}

impl<'de> Visitor<'de> for Statements<'_, '_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list of statements")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut seq: A) -> Result<(), A::Error> {
        while let Some(raw) = seq.next_element::<RawStatement>()? {
            if let Err(error) = convert_statement(raw, self.head, self.subjects, self.take) {
                *self.failed = Some(error);
                return Err(A::Error::custom("stopped"));
            }
        }
        Ok(())
    }
}

/// Converts an OpenVEX statement. Each product with its own subcomponents gets a separate
/// statement.
fn convert_statement(
    raw: RawStatement,
    head: &Head,
    subjects: &[String],
    take: &mut StatementSink<'_>,
) -> Result<(), Error> {
    let status = match raw.status.as_str() {
        "not_affected" => Status::NotAffected,
        "affected" => Status::Affected,
        "fixed" => Status::Fixed,
        "under_investigation" => Status::UnderInvestigation,
        other => return Err(Error::Statement(format!("unknown status '{other}'"))),
    };
    let groups = group_products(&raw, subjects);
    let texts = [raw.impact_statement, raw.action_statement, raw.status_notes];
    let text = texts.into_iter().find(|text| !text.is_empty()).unwrap_or_default();
    let author = if raw.supplier.is_empty() { &head.author } else { &raw.supplier };
    let times = [&raw.last_updated, &raw.timestamp, &head.last_updated, &head.timestamp];
    let vulnerabilities = ids(raw.vulnerability.0);
    super::check_ids(&vulnerabilities)?;
    for (subcomponents, products) in groups {
        take(Statement {
            vulnerabilities: vulnerabilities.clone(),
            products,
            subcomponents,
            status,
            justification: raw.justification.clone(),
            text: text.clone(),
            author: author.clone(),
            document: head.id.clone(),
            at: time(&times.map(String::as_str)),
        })?;
    }
    Ok(())
}

/// Returns pairs of subcomponents and products.
fn group_products(raw: &RawStatement, subjects: &[String]) -> Vec<(Vec<String>, Vec<String>)> {
    let (mut groups, mut plain) = (Vec::new(), Vec::new());
    if raw.products.is_empty() {
        plain.extend_from_slice(subjects);
    }
    for TextOr(product) in &raw.products {
        let (parts, mut own) = (all_names(&product.subcomponents), names(product));
        own.retain(|name| is_name(name));
        // Nodes may have stored attestations with such products, and must still parse them.
        if own.is_empty() && !subjects.is_empty() {
            own.push(UNIDENTIFIED.to_owned());
        }
        if parts.is_empty() {
            plain.extend(own);
        } else if !own.is_empty() || parts != [UNIDENTIFIED] {
            groups.push((parts, own));
        }
    }
    if !plain.is_empty() || groups.is_empty() {
        groups.push((all_names(&raw.subcomponents), plain));
    }
    groups
}

fn ids(vulnerability: Vulnerability) -> Vec<String> {
    let Vulnerability { id, mut name, aliases } = vulnerability;
    if name.is_empty() {
        // `@id` is a URL that ends with the name.
        id.rsplit('/').next().unwrap_or(&id).clone_into(&mut name);
    }
    std::iter::once(name).chain(aliases).collect()
}

fn all_names(components: &[TextOr<Component>]) -> Vec<String> {
    let all: Vec<_> = components.iter().flat_map(|TextOr(component)| names(component)).collect();
    if all.is_empty() && !components.is_empty() { vec![UNIDENTIFIED.to_owned()] } else { all }
}

/// Returns a component's package URLs and digests, or its other identifiers if it has neither.
fn names(component: &Component) -> Vec<String> {
    let Component { id, identifiers, hashes, .. } = component;
    let given = std::iter::once(id).chain(identifiers.values()).map(String::as_str);
    let purls: Vec<&str> = given.clone().filter(|name| name.starts_with("pkg:")).collect();
    let mut found: Vec<String> = purls.iter().map(|purl| (*purl).to_owned()).collect();
    found.extend(purls.iter().filter_map(|purl| digest_of_purl(purl)));
    found.extend(hashes.iter().filter_map(|(algorithm, value)| digest(algorithm, value)));
    if found.is_empty() {
        found.extend(given.filter(|name| !name.is_empty()).map(str::to_owned));
    }
    found
}
