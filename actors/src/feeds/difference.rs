//! Compares two generations by the inputs listed in their manifests.

use kedge_feeds::dataset::{InputManifest, Manifest};
use std::collections::{BTreeMap, BTreeSet};

/// The changes in one driver's data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DriverDifference {
    pub driver: String,
    /// Records in the older generation.
    pub records_before: u64,
    /// Records in the newer generation.
    pub records_after: u64,
    /// Documents that were added, removed or changed, sorted.
    pub documents: Vec<String>,
}

type Inputs<'a> = BTreeMap<&'a str, BTreeMap<&'a str, &'a InputManifest>>;

fn inputs(manifest: &Manifest) -> Inputs<'_> {
    let mut inputs = Inputs::new();
    for driver in &manifest.drivers {
        let documents = inputs.entry(driver.name.as_str()).or_default();
        documents.extend(driver.inputs.iter().map(|input| (input.document.as_str(), input)));
    }
    inputs
}

/// Returns true if an input is unchanged. Compares the segments if both inputs have one, because a
/// download can change while the records parsed from it stay the same.
fn is_same(before: Option<&&InputManifest>, after: Option<&&InputManifest>) -> bool {
    before.zip(after).is_some_and(|(before, after)| match before.segment.zip(after.segment) {
        Some((before, after)) => before == after,
        None => (&before.digest, before.normalizer) == (&after.digest, after.normalizer),
    })
}

/// Returns the drivers whose data differs, sorted by name.
pub(super) fn difference(older: &Manifest, newer: &Manifest) -> Vec<DriverDifference> {
    let (before, after) = (inputs(older), inputs(newer));
    let names: BTreeSet<&str> = before.keys().chain(after.keys()).copied().collect();
    let empty = BTreeMap::new();
    let mut found = Vec::new();
    for name in names {
        let before = before.get(name).unwrap_or(&empty);
        let after = after.get(name).unwrap_or(&empty);
        let documents: BTreeSet<&str> = before.keys().chain(after.keys()).copied().collect();
        let changed = documents
            .into_iter()
            .filter(|document| !is_same(before.get(document), after.get(document)));
        let documents: Vec<String> = changed.map(str::to_owned).collect();
        if documents.is_empty() {
            continue;
        }
        let count = |inputs: &BTreeMap<&str, &InputManifest>| -> u64 {
            inputs.values().map(|input| input.records).sum()
        };
        found.push(DriverDifference {
            driver: name.to_owned(),
            records_before: count(before),
            records_after: count(after),
            documents,
        });
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_artifact::time::Timestamp;
    use kedge_feeds::dataset::DriverManifest;

    /// Document, digest, records.
    type Read<'a> = (&'a str, &'a str, u64);

    fn manifest(drivers: &[(&str, &[Read<'_>])]) -> Manifest {
        let input = |(document, digest, records): &(&str, &str, u64)| InputManifest {
            document: (*document).into(),
            location: String::new(),
            fetched: Timestamp(0),
            bytes: 0,
            digest: (*digest).into(),
            normalizer: 1,
            records: *records,
            rows: 0,
            skipped: 0,
            changed_until: None,
            statements: Default::default(),
            modified: None,
            segment: None,
        };
        let driver = |(name, inputs): &(&str, &[Read<'_>])| DriverManifest {
            name: (*name).into(),
            licence: String::new(),
            attribution: String::new(),
            records: 0,
            inputs: inputs.iter().map(input).collect(),
        };
        Manifest {
            format: 1,
            generation: String::new(),
            built: Timestamp(0),
            normalizer: 1,
            drivers: drivers.iter().map(driver).collect(),
            missing: Vec::new(),
            summary: None,
        }
    }

    #[test]
    fn only_changed_documents_are_reported() {
        let older = manifest(&[
            ("osv", &[("npm", "a", 5), ("pypi", "b", 7)]),
            ("kev", &[("k", "c", 1)]),
            ("gone", &[("g", "d", 2)]),
        ]);
        let newer =
            manifest(&[("osv", &[("npm", "a", 5), ("pypi", "x", 9)]), ("kev", &[("k", "c", 1)])]);
        let found = difference(&older, &newer);
        let reported: Vec<_> = found
            .iter()
            .map(|d| (d.driver.as_str(), d.records_before, d.records_after, d.documents.join(" ")))
            .collect();
        assert_eq!(reported, [("gone", 2, 0, "g".into()), ("osv", 12, 14, "pypi".into())]);
    }
}
