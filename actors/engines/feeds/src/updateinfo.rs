//! Parses `updateinfo.xml`, the errata file of RPM repositories, for Amazon Linux. `extras` handles
//! the additional repositories of Amazon Linux 2.
//!
//! Format: <https://rpm-software-management.github.io/createrepo_c/> ("updateinfo"). The
//! repositories are at <https://cdn.amazonlinux.com>. Only updates of type `security` are kept. A
//! package is listed once for each architecture, always with the same version.

mod extras;

use crate::parse::{Output, ParseError, ReadSeek};
use crate::source::{AMAZON_EXTRAS, Source};
use crate::xml::{Element, Xml};
use crate::{limits, record, severity, streams, text, unpack};
use kedge_artifact::advisory::{Advisory, Affected, Level, Range, Scope};
use kedge_artifact::rpm_module::is_in_stream;
use std::collections::BTreeMap;

#[derive(Default)]
struct Update {
    id: String,
    title: String,
    description: String,
    severity: String,
    issued: String,
    updated: String,
    references: Vec<String>,
    /// Versions by package and module.
    packages: BTreeMap<(String, String), Vec<String>>,
    module: String,
}

/// Reads the errata of one repository, or of all extras.
pub(crate) fn parse(
    source: &Source,
    document: &str,
    input: &mut dyn ReadSeek,
    out: &mut Output<'_>,
) -> Result<(), ParseError> {
    let release = source
        .release_of(document)
        .ok_or_else(|| ParseError::Format(format!("{} has no such repository", source.name)))?;
    let scope = record::distro(source.name, release, "");
    if document == AMAZON_EXTRAS {
        return extras::parse(source.name, &scope, input, out);
    }
    read(source.name, &scope, input, out, &mut |advisory, out| out.advisory(advisory))
}

fn read(
    driver: &str,
    scope: &Scope,
    input: &mut dyn ReadSeek,
    out: &mut Output<'_>,
    add: &mut dyn FnMut(Advisory, &mut Output<'_>),
) -> Result<(), ParseError> {
    let mut xml = Xml::new(unpack::stream(input)?);
    let root = xml.root("updates")?;
    let mut number = 0;
    while let Some(element) = xml.child(&root)? {
        number += 1;
        if element.name != "update" || element.attribute("type") != "security" {
            out.omit("not_security");
            xml.skip(&element)?;
            continue;
        }
        let update = update(&mut xml, element)?;
        match advisory(driver, scope, update) {
            Ok(advisory) => {
                if advisory.affected.is_empty() {
                    out.omit("no_packages");
                }
                add(advisory, out);
            }
            Err(message) => out.skip("updateinfo_unusable", &format!("update {number}"), message),
        }
    }
    Ok(())
}

fn update(xml: &mut Xml<'_>, element: Element) -> Result<Update, ParseError> {
    let mut update = Update::default();
    let mut open = vec![element];
    while let Some(parent) = open.last() {
        let Some(mut part) = xml.child(parent)? else {
            open.pop();
            continue;
        };
        match part.name.as_str() {
            "references" | "pkglist" | "collection" => {
                update.module.clear();
                open.push(part);
                continue;
            }
            "id" => update.id = xml.text(&part)?,
            "title" => update.title = xml.text(&part)?,
            "description" => update.description = xml.text(&part)?,
            "severity" => update.severity = xml.text(&part)?,
            name => {
                match name {
                    "issued" => update.issued = part.take("date"),
                    "updated" => update.updated = part.take("date"),
                    "reference" if update.references.len() < limits::IDS => {
                        update.references.push(part.take("id"));
                    }
                    "module" => {
                        let (name, stream) = (part.take("name"), part.take("stream"));
                        update.module = format!("{name}:{stream}");
                    }
                    "package" if part.attribute("arch") != "src" => package(&mut update, &part),
                    _ => {}
                }
                xml.skip(&part)?;
            }
        }
    }
    Ok(update)
}

fn package(update: &mut Update, part: &Element) {
    if update.packages.len() > limits::ROWS {
        return;
    }
    let epoch = Some(part.attribute("epoch")).filter(|epoch| !epoch.is_empty()).unwrap_or("0");
    let version = format!("{epoch}:{}-{}", part.attribute("version"), part.attribute("release"));
    let key = (part.attribute("name").to_owned(), update.module.clone());
    let versions = update.packages.entry(key).or_default();
    // Allow one more than the limit, so that the overflow is detected later.
    if !versions.contains(&version) && versions.len() <= limits::RANGES {
        versions.push(version);
    }
}

fn advisory(driver: &str, scope: &Scope, update: Update) -> Result<Advisory, String> {
    let id = update.id.trim();
    if !text::is_id(id) {
        return Err("invalid advisory ID".into());
    }
    let mut vulnerability = record::vulnerability(driver, id);
    vulnerability.upstream = record::cves(update.references.iter().map(String::as_str));
    vulnerability.published = update.issued.parse().ok();
    vulnerability.modified = update.updated.parse().ok();
    vulnerability.summary = text::line(&update.title, limits::SUMMARY_CHARS);
    vulnerability.details = text::truncate(&update.description, limits::DETAILS_CHARS);
    vulnerability.severities.extend(severity::word(&update.severity, driver));

    // The erratum for `kernel6.12` also lists tools that have the same names in other kernel series.
    let mut kernels = update.packages.keys().filter_map(|(name, _)| name.strip_prefix("kernel"));
    let kernel_series = kernels.find(|series| series.split('.').all(|it| it.parse::<u8>().is_ok()));

    let mut affected: Vec<Affected> = Vec::new();
    for ((name, module), versions) in &update.packages {
        let usable = text::is_word(name, limits::NAME_CHARS)
            && versions.iter().all(|version| streams::is_version(version));
        if !usable {
            return Err("invalid package name or version".into());
        }
        if versions.len() > limits::RANGES {
            return Err(format!("{name} has too many versions (limit: {})", limits::RANGES));
        }
        let versions: Vec<&str> = versions.iter().map(String::as_str).collect();
        for (index, range) in streams::ranges(&versions, false) {
            let mut row = record::fixed(scope, name, Level::Binary, versions[index]);
            row.ranges = match kernel_series.filter(|it| is_in_stream(versions[index], it)) {
                Some(series) if range.introduced.is_none() => kernel_ranges(series, range),
                Some(_) | None => vec![range],
            };
            row.qualifiers.module = Some(module.clone());
            row.fix.advisory = id.to_owned();
            row.fix.available = vulnerability.published;
            affected.push(row);
        }
    }
    if affected.len() > limits::ROWS {
        return Err(format!("too many affected packages (limit: {})", limits::ROWS));
    }
    Ok(Advisory { vulnerability, affected })
}

/// Limits a range to a kernel series. All series moved from epoch 0 to epoch 1, so a single range
/// across both epochs would include the newer builds of every lower series.
fn kernel_ranges(series: &str, range: Range) -> Vec<Range> {
    let start = |epoch: u8| Some(format!("{epoch}:{series}"));
    if !range.fixed.as_ref().is_some_and(|fixed| fixed.starts_with("1:")) {
        return vec![Range { introduced: start(0), ..range }];
    }

    let last_affected = Some(format!("0:{series}.9999"));
    let earlier = Range { introduced: start(0), last_affected, ..record::until(None) };
    vec![Range { introduced: start(1), ..range }, earlier]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_a_package_with_too_many_versions() {
        let update = |count: usize| {
            let mut update = Update { id: "ALAS-2030-1".to_owned(), ..Update::default() };
            let versions = (0..count).map(|number| format!("0:1.{number}-1")).collect();
            update.packages.insert(("tool".to_owned(), String::new()), versions);
            advisory("amazon", &record::distro("amzn", "2023", ""), update)
        };
        assert!(!update(2).unwrap().affected.is_empty());
        assert!(
            update(limits::RANGES + 1).unwrap_err().contains("too many versions (limit: 4096)")
        );
    }
}
