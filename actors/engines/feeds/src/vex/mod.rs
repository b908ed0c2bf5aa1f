//! Reads user-supplied VEX documents and writes VEX exports.
//!
//! OpenVEX, CSAF and CycloneDX are supported, in JSON, and detected by content. Each is converted
//! to the same *statements*. A statement's products are package URLs or image digests; a product
//! that is identified in another way (a CPE, a URL) matches no package. [`Index`] stores a parsed
//! document for lookups, and its `Summary` counts the unusable statements.

mod blocks;
mod csaf;
mod cyclonedx;
mod index;
mod openvex;
mod summary;
mod write;

use crate::{json, limits, text};
use kedge_artifact::reference::Reference;
use kedge_artifact::time::Timestamp;
use serde::Deserialize;
use serde_json::value::RawValue;

pub use cyclonedx::Links;
pub use index::{INDEX_VERSION, Index};
pub use kedge_artifact::vex::{Statement, Status};
pub use summary::{Summary, UnusableReason, UnusableStatementGroup};
pub use write::{Export, ExportStatement, openvex_of_all};

/// An error while reading a VEX document.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(
        "VEX document is too large: {name} exceeds the limit of {limit}; split it into several \
         documents"
    )]
    Limit {
        /// Description of the limited quantity, including its unit.
        name: &'static str,
        limit: usize,
    },
    /// The JSON does not match the format's schema.
    #[error("failed to parse VEX document: {0}")]
    Json(#[from] serde_json::Error),
    /// The format is not recognized.
    #[error("unsupported VEX format: expected OpenVEX, CSAF or CycloneDX in JSON")]
    Unknown,
    /// A statement is invalid. The whole document is rejected, because omitting statements would
    /// change its meaning.
    #[error("invalid VEX document: {0}")]
    Statement(String),
    #[error("none of the attestations is a VEX document: expected OpenVEX, CSAF or CycloneDX")]
    NotAttested,
    /// Compressing the index failed.
    #[error("failed to index VEX document: {0}")]
    Pack(#[from] std::io::Error),
}

/// Rejects a statement with more than [`limits::VEX_IDS`] vulnerability IDs.
fn check_ids(ids: &[String]) -> Result<(), Error> {
    match ids.len() <= limits::VEX_IDS {
        true => Ok(()),
        false => Err(Error::Limit {
            name: "number of vulnerability IDs in a statement",
            limit: limits::VEX_IDS,
        }),
    }
}

/// Callback that receives each statement. An error stops parsing.
type StatementSink<'a> = dyn FnMut(Statement) -> Result<(), Error> + 'a;

/// The fields that identify the format, and the document-level fields of OpenVEX.
#[derive(Deserialize)]
struct Kind<'a> {
    #[serde(rename = "@context", borrow)]
    context: Option<&'a RawValue>,
    #[serde(rename = "bomFormat")]
    bom_format: Option<String>,
    #[serde(borrow)]
    document: Option<&'a RawValue>,
    #[serde(rename = "@id", borrow)]
    id: Option<&'a RawValue>,
    #[serde(borrow)]
    author: Option<&'a RawValue>,
    #[serde(borrow)]
    timestamp: Option<&'a RawValue>,
    #[serde(borrow)]
    last_updated: Option<&'a RawValue>,
}

impl Kind<'_> {
    fn head(&self) -> Result<openvex::Head, Error> {
        let text = |raw: Option<&RawValue>| match raw {
            Some(raw) => Ok(json::part::<Option<String>>(raw)?.unwrap_or_default()),
            None => Ok::<_, serde_json::Error>(String::new()),
        };
        Ok(openvex::Head {
            id: text(self.id)?,
            author: text(self.author)?,
            timestamp: text(self.timestamp)?,
            last_updated: text(self.last_updated)?,
        })
    }
}

/// Parses a document in any of the three formats.
///
/// # Errors
/// Fails if the format is not recognized, a limit is exceeded, or a statement is invalid.
pub fn read(bytes: &[u8]) -> Result<Vec<Statement>, Error> {
    let mut statements = Vec::new();
    read_each(bytes, &[], &Links::default(), &mut |statement| {
        statements.push(statement);
        Ok(())
    })?;
    Ok(statements)
}

fn check_size(bytes: &[u8], name: &'static str, limit: usize) -> Result<(), Error> {
    if bytes.len() > limit { Err(Error::Limit { name, limit }) } else { Ok(()) }
}

/// Parses a document one statement at a time. A statement without a product is about the `subjects`
/// of the document's attestation.
fn read_each(
    bytes: &[u8],
    subjects: &[String],
    links: &Links,
    take: &mut StatementSink<'_>,
) -> Result<(), Error> {
    check_size(bytes, "size in bytes", limits::VEX_BYTES)?;
    let text = kedge_artifact::encoding::to_utf8(bytes);
    let bytes = text.as_deref().unwrap_or(bytes);
    let kind: Kind<'_> = serde_json::from_slice(bytes)?;
    let mut take = |statement| take(checked(statement)?);
    if kind.context.is_some_and(|context| context.get().contains("openvex")) {
        return openvex::read(bytes, &kind.head()?, subjects, &mut take);
    }
    // The other two formats use cross-references, so they are parsed as a whole.
    let whole = || check_size(bytes, "CSAF or CycloneDX size in bytes", limits::VEX_TREE_BYTES);
    let statements = match kind {
        Kind { bom_format: Some(format), .. } if format == "CycloneDX" => {
            whole()?;
            cyclonedx::read(serde_json::from_slice(bytes)?, links)?
        }
        Kind { document: Some(document), .. } if document.get().contains("\"csaf_version\"") => {
            whole()?;
            csaf::read(serde_json::from_slice(bytes)?)?
        }
        Kind { .. } => return Err(Error::Unknown),
    };
    statements.into_iter().try_for_each(take)
}

/// Replaces components that have no valid name, and matches nothing. An empty list would widen the
/// statement to the whole product, or to the subjects of its attestation.
const UNIDENTIFIED: &str = "no identifier";

fn is_name(name: &str) -> bool {
    text::is_word(name, limits::URL_CHARS)
}

/// Truncates texts and drops invalid IDs. A statement without a vulnerability or a product is an
/// error.
fn checked(mut statement: Statement) -> Result<Statement, Error> {
    let mut seen = std::collections::BTreeSet::new();
    statement.vulnerabilities.retain(|id| text::is_id(id) && seen.insert(id.clone()));
    for product in &mut statement.products {
        if let Some(name) = image_name(product) {
            *product = name;
        }
    }
    for name in statement.subcomponents.iter_mut().filter(|name| !is_name(name)) {
        UNIDENTIFIED.clone_into(name);
    }
    for names in [&mut statement.products, &mut statement.subcomponents] {
        names.retain(|name| is_name(name));
        names.sort_unstable();
        names.dedup();
    }
    let at =
        |what: &str| Error::Statement(format!("a statement in '{}' {what}", statement.document));
    if statement.vulnerabilities.is_empty() {
        return Err(at("names no vulnerability"));
    }
    if statement.products.is_empty() {
        return Err(at("names no product"));
    }
    statement.justification = text::line(&statement.justification, 120);
    statement.text = text::truncate(&statement.text, limits::DETAILS_CHARS);
    statement.author = text::line(&statement.author, limits::SUMMARY_CHARS);
    statement.document = text::line(&statement.document, limits::URL_CHARS);
    Ok(statement)
}

/// Converts an image reference to a comparable name: `repository@sha256:…` to the digest, and
/// `registry/repository:tag` to a package URL. `name:tag` without a registry is not converted,
/// because it could be any product ID.
fn image_name(product: &str) -> Option<String> {
    if product.starts_with("pkg:") {
        return None;
    }
    let Reference { registry, repository, tag, digest } = product.parse().ok()?;
    if let Some(digest) = digest {
        return Some(digest.to_string());
    }
    let (host, path) = product.split_once('/')?;
    let is_complete = (host.contains(['.', ':']) || host == "localhost") && path.contains(':');
    let tag = tag.filter(|_| is_complete)?;
    Some(format!("pkg:docker/{repository}@{tag}?repository_url={registry}"))
}

/// Returns the first valid timestamp in `times`.
fn time(times: &[&str]) -> Option<Timestamp> {
    times.iter().find_map(|time| time.parse().ok())
}

/// Normalizes a SHA-256 hash to `sha256:…`. Returns `None` for other algorithms and invalid values.
fn digest(algorithm: &str, value: &str) -> Option<String> {
    let known = matches!(algorithm.to_ascii_lowercase().as_str(), "sha-256" | "sha256");
    let hex = value.len() == 64 && value.bytes().all(|byte| byte.is_ascii_hexdigit());
    (known && hex).then(|| format!("sha256:{}", value.to_ascii_lowercase()))
}

/// Returns the digest in an image's package URL (`pkg:oci/app@sha256:…`). The colon may be
/// percent-encoded.
fn digest_of_purl(purl: &str) -> Option<String> {
    let image = purl.starts_with("pkg:oci/") || purl.starts_with("pkg:docker/");
    let (_, version) = purl.split_once('@').filter(|_| image)?;
    let version = version.split(['?', '#']).next()?.replace("%3A", ":").replace("%3a", ":");
    let (algorithm, value) = version.split_once(':')?;
    digest(algorithm, value)
}
