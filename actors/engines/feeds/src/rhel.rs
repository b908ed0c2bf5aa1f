//! Parses Red Hat's VEX documents. Each covers one CVE and lists the affected, fixed and unaffected
//! products.
//!
//! Format: CSAF 2.0, VEX profile
//! (<https://redhatproductsecurity.github.io/security-data-guidelines/csaf-vex/>), in an archive
//! from <https://security.access.redhat.com/data/csaf/v2/vex/> or `vex-feed/`.
//! A product ID refers to a
//! package within a platform. Platforms are identified by CPE, which names the release or support
//! stream (`rhel_eus:9.2`). Packages are identified by package URL, with the module in `rpmmod`.
//! `products` resolves the IDs, `statements` collects their statuses, `ratings` finds their
//! severities, and `rows` converts the result to rows.
//!
//! The RPM packages of layered products get records of their own, and `content_sets` links these
//! products to images. Other components, such as container images, are ignored.

pub(crate) mod content_sets;
mod products;
mod ratings;
mod rows;
mod statements;

use crate::parallel::{self, Threads};
use crate::parse::{Output, ParseError, ReadSeek};
use crate::{json, limits, record, text};
use kedge_artifact::advisory::{Advisory, Vulnerability};
use products::{Products, Tree};
use ratings::{Ratings, Score, Threat};
use serde::Deserialize;
use statements::Statements;
use std::borrow::Cow;
use std::collections::BTreeMap;

/// Hashing the long product IDs with SipHash takes a tenth of the parser's time.
type IdMap<K, V> = std::collections::HashMap<K, V, foldhash::fast::RandomState>;

#[derive(Deserialize)]
struct Document<'a> {
    #[serde(borrow)]
    document: Head<'a>,
    #[serde(borrow, default)]
    product_tree: Tree<'a>,
    #[serde(borrow, default)]
    vulnerabilities: Vec<Flaw<'a>>,
}

#[derive(Deserialize)]
struct Head<'a> {
    #[serde(borrow)]
    aggregate_severity: Option<Rating<'a>>,
    #[serde(borrow)]
    tracking: Tracking<'a>,
}

#[derive(Deserialize)]
struct Rating<'a> {
    #[serde(borrow)]
    text: Cow<'a, str>,
}

#[derive(Deserialize)]
struct Tracking<'a> {
    #[serde(borrow, default)]
    status: Cow<'a, str>,
    #[serde(borrow, default)]
    current_release_date: Cow<'a, str>,
}

#[derive(Deserialize)]
struct Flaw<'a> {
    #[serde(borrow)]
    cve: Cow<'a, str>,
    #[serde(borrow, default)]
    title: Cow<'a, str>,
    cwe: Option<Cwe>,
    #[serde(borrow, default)]
    release_date: Cow<'a, str>,
    #[serde(borrow, default)]
    discovery_date: Cow<'a, str>,
    #[serde(borrow, default)]
    notes: Vec<Note<'a>>,
    #[serde(borrow, default)]
    product_status: BTreeMap<String, Vec<Id<'a>>>,
    #[serde(borrow, default)]
    remediations: Vec<Remediation<'a>>,
    #[serde(borrow, default)]
    scores: Vec<Score<'a>>,
    #[serde(borrow, default)]
    threats: Vec<Threat<'a>>,
}

#[derive(Deserialize)]
struct Cwe {
    id: String,
}

#[derive(Deserialize)]
struct Note<'a> {
    #[serde(borrow, default)]
    category: Cow<'a, str>,
    #[serde(borrow, default)]
    text: Cow<'a, str>,
}

/// A product ID. The newtype lets serde borrow it inside lists.
#[derive(Deserialize, PartialEq, Eq, Hash)]
struct Id<'a>(#[serde(borrow)] Cow<'a, str>);

#[derive(Deserialize)]
struct Remediation<'a> {
    #[serde(borrow)]
    category: Cow<'a, str>,
    #[serde(borrow, default)]
    details: Cow<'a, str>,
    #[serde(borrow, default)]
    url: Cow<'a, str>,
    #[serde(borrow, default)]
    date: Cow<'a, str>,
    #[serde(borrow, default)]
    product_ids: Vec<Id<'a>>,
}

pub(crate) fn parse(
    driver: &str,
    input: &mut dyn ReadSeek,
    threads: Option<&dyn Threads>,
    out: &mut Output<'_>,
) -> Result<(), ParseError> {
    parallel::each_record(input, threads, out, &|name, bytes, out| match document(
        driver, bytes, out,
    ) {
        Ok(advisories) => advisories.into_iter().for_each(|advisory| out.advisory(advisory)),
        Err(message) => out.skip("rhel_document_unusable", name, message),
    })
}

fn document(driver: &str, bytes: &[u8], out: &mut Output<'_>) -> Result<Vec<Advisory>, String> {
    let document: Document<'_> = json::record(bytes).map_err(|error| error.to_string())?;
    if document.document.tracking.status == "deleted" {
        return Ok(Vec::new());
    }
    let products = Products::new(&document.product_tree);
    let mut advisories = Vec::new();
    for flaw in &document.vulnerabilities {
        if !text::is_cve(&flaw.cve) {
            return Err("invalid CVE ID".into());
        }

        let [of_rhel, layered] = statements::collect(flaw, &products, &mut out.statements);
        let ratings = Ratings::new(driver, &document.document, flaw)?;
        let mut add = |statements: &Statements<'_>, rows: Vec<_>| {
            if rows.len() > limits::ROWS {
                return Err(format!("too many affected packages (limit: {})", limits::ROWS));
            }

            // `Output` counts each row as a statement, but a row stands for many product IDs.
            let used: usize = statements.values().map(|status| status.statement_count).sum();
            out.statements.total += used.saturating_sub(rows.len()) as u64;

            if !rows.is_empty() {
                let vulnerability = vulnerability(driver, &document.document, flaw);
                advisories.extend(record::split_by_rating(vulnerability, rows));
            }
            Ok(())
        };
        add(&of_rhel, rows::of(&of_rhel, &ratings)?)?;

        // An error in a product's statements must not remove those about RHEL.
        let added = rows::of_layered(&layered, &ratings).and_then(|rows| add(&layered, rows));
        if let Err(message) = added {
            out.skip("rhel_document_unusable", &flaw.cve, message);
        }
    }
    Ok(advisories)
}

fn vulnerability(driver: &str, head: &Head<'_>, flaw: &Flaw<'_>) -> Vulnerability {
    let mut record = record::vulnerability(driver, flaw.cve.as_ref());
    // Since 2026, documents have only one of the two dates.
    let published = [&flaw.release_date, &flaw.discovery_date];
    record.published = published.into_iter().find_map(|date| date.parse().ok());
    record.modified = head.tracking.current_release_date.parse().ok();
    record.summary = text::line(&flaw.title, limits::SUMMARY_CHARS);
    let description = flaw.notes.iter().find(|note| note.category == "description");
    let details = description.map(|note| text::truncate(&note.text, limits::DETAILS_CHARS));
    record.details = details.unwrap_or_default();
    let cwe = flaw.cwe.as_ref().map(|cwe| text::line(&cwe.id, 40));
    record.cwes = cwe.into_iter().collect();
    record.references =
        record::link(&format!("https://access.redhat.com/security/cve/{}", flaw.cve));
    record
}
