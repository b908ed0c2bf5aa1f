//! Parses Ubuntu's OpenVEX documents (<https://github.com/openvex/spec>), one for each CVE.
//!
//! A product is a package URL whose `distro` is a codename (`noble`, `ubuntu/noble`) or an Ubuntu
//! Pro pocket (`esm-infra/focal`). Each statement is repeated for every binary package and
//! architecture, but only the source packages are needed. A product's version is the release's
//! current version, never a fixed version, so an affected package is affected up to and including it.

use crate::parse::Output;
use crate::skips::OTHER_PRODUCT;
use crate::{json, limits, record, text};
use kedge_artifact::advisory::{Advisory, Affected, FixState, Level};
use kedge_artifact::ubuntu;
use packageurl::PackageUrl;
use serde::Deserialize;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::str::FromStr;

/// Prefixes of the action statements that mean "will not fix". Two other action statements are in
/// use, and both promise a fix.
const WONT_FIX: [&str; 2] = [
    "This package (for the given release) is vulnerable to the CVE, the problem is understood, but \
     the Ubuntu Security Team decided to not fix it",
    "This package (for the given release) is no longer supported",
];

#[derive(Deserialize)]
struct Document<'a> {
    #[serde(borrow)]
    statements: Vec<Statement<'a>>,
}

#[derive(Deserialize)]
struct Statement<'a> {
    #[serde(borrow)]
    vulnerability: Flaw<'a>,
    #[serde(borrow, default)]
    products: Vec<Product<'a>>,
    #[serde(borrow)]
    status: Cow<'a, str>,
    #[serde(borrow)]
    justification: Option<Cow<'a, str>>,
    #[serde(borrow)]
    action_statement: Option<Cow<'a, str>>,
}

#[derive(Deserialize)]
struct Flaw<'a> {
    #[serde(borrow)]
    name: Cow<'a, str>,
}

#[derive(Deserialize)]
struct Product<'a> {
    #[serde(borrow, rename = "@id")]
    id: Cow<'a, str>,
}

/// Parses one document. Returns `None` if it has no relevant statements.
pub(super) fn read(
    driver: &str,
    bytes: &[u8],
    out: &mut Output<'_>,
) -> Result<Option<Advisory>, String> {
    let document: Document<'_> = json::record(bytes).map_err(|error| error.to_string())?;
    let Some(first) = document.statements.first() else { return Ok(None) };
    let id = first.vulnerability.name.as_ref();
    if !text::is_cve(id) {
        return Err("invalid CVE ID".into());
    }
    let mut rows: BTreeMap<(String, String), Affected> = BTreeMap::new();
    for statement in &document.statements {
        if statement.vulnerability.name != id {
            return Err("the statements refer to different vulnerabilities".into());
        }
        let Some(said) = assessment(statement)? else { continue };
        let is_source = |product: &&Product<'_>| product.id.contains("arch=source");
        let mut sources = statement.products.iter().filter(is_source).peekable();
        if sources.peek().is_none() {
            out.omit("no_source_package");
        }
        for product in sources {
            if let Some((key, row)) = row(&product.id, said, out)? {
                // "Not affected" is the result of an analysis and applies to every pocket, so it
                // overrides the other statuses.
                match rows.get(&key) {
                    Some(_) if said != Assessment::Clean => {}
                    Some(_) | None => {
                        rows.insert(key, row);
                    }
                }
            }
        }
    }
    if rows.len() > limits::ROWS {
        return Err(format!("too many affected packages (limit: {})", limits::ROWS));
    }
    let vulnerability = record::vulnerability(driver, id);
    let affected: Vec<Affected> = rows.into_values().collect();
    Ok((!affected.is_empty()).then_some(Advisory { vulnerability, affected }))
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Assessment {
    Clean,
    Open(FixState),
}

/// Interprets a statement. Returns `None` for fixes, which come from the OSV records, and for
/// packages that the release does not contain.
fn assessment(statement: &Statement<'_>) -> Result<Option<Assessment>, String> {
    Ok(match statement.status.as_ref() {
        "fixed" => None,
        "not_affected" if statement.justification.as_deref() == Some("component_not_present") => {
            None
        }
        "not_affected" => Some(Assessment::Clean),
        "under_investigation" => Some(Assessment::Open(FixState::NotFixed)),
        "affected" => {
            let action = statement.action_statement.as_deref().unwrap_or_default();
            let never = WONT_FIX.iter().any(|beginning| action.starts_with(beginning));
            Some(Assessment::Open(if never { FixState::WontFix } else { FixState::NotFixed }))
        }
        other => return Err(format!("unknown status '{}'", text::line(other, 40))),
    })
}

type Row = ((String, String), Affected);

fn row(product: &str, assessment: Assessment, out: &mut Output<'_>) -> Result<Option<Row>, String> {
    let purl = PackageUrl::from_str(product).map_err(|error| error.to_string())?;
    let distro = purl.qualifiers().get("distro").map(AsRef::as_ref).unwrap_or_default();
    let distro = distro.strip_prefix("ubuntu/").unwrap_or(distro);

    // For the oldest release, the codename and pocket appear in either order.
    let (codename, pocket) = match distro.split_once('/') {
        None => (distro, ""),
        Some((codename, "esm")) => (codename, "esm"),
        Some((pocket, codename)) => (codename, pocket),
    };
    let applies = match assessment {
        Assessment::Clean => {
            ["", "esm", "esm-infra", "esm-apps", "esm-infra-legacy", "esm-apps-legacy"]
                .contains(&pocket)
        }
        Assessment::Open(_) => pocket.is_empty(),
    };
    if !applies {
        out.omit(OTHER_PRODUCT);
        return Ok(None);
    }
    let Some(release) = ubuntu::release(codename) else {
        out.omit("unknown_release");
        return Ok(None);
    };
    let (name, version) = (purl.name(), purl.version().unwrap_or_default());
    if super::REMOVED_RELEASES.contains(&release.as_str())
        || !text::is_word(name, limits::NAME_CHARS)
    {
        return Ok(None);
    }
    let scope = record::distro("ubuntu", &release, "");
    let row = match assessment {
        Assessment::Clean => record::unaffected(&scope, name, Level::Source),
        Assessment::Open(state) => {
            let mut row = record::open(&scope, name, Level::Source, state);
            if text::is_word(version, limits::VERSION_CHARS) {
                row.ranges[0].last_affected = Some(version.to_owned());
            }
            row
        }
    };
    Ok(Some(((name.to_owned(), release), row)))
}
