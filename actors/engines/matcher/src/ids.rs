//! The IDs and aliases of a vulnerability.

use std::collections::BTreeSet;

use kedge_artifact::advisory::Vulnerability;

pub(crate) type Ids = BTreeSet<String>;

/// Returns the IDs that identify a record's vulnerability: its ID, its aliases, and its upstream ID
/// if it has exactly one (as `UBUNTU-CVE-…` does). A record that groups several CVEs is not
/// equivalent to any one of them.
pub(crate) fn names(record: &Vulnerability) -> impl Iterator<Item = &String> {
    let single = match record.upstream.as_slice() {
        [single] => Some(single),
        _ => None,
    };
    std::iter::once(&record.id).chain(&record.aliases).chain(single)
}

/// Returns every ID that a record covers: [`names`] and all upstream IDs.
pub(crate) fn covered_ids(record: &Vulnerability) -> impl Iterator<Item = &String> {
    std::iter::once(&record.id).chain(&record.aliases).chain(&record.upstream)
}

/// Returns the CVE IDs that a record covers.
pub(crate) fn cves(record: &Vulnerability) -> impl Iterator<Item = &String> {
    covered_ids(record).filter(|id| id.starts_with("CVE-"))
}

/// Returns the IDs sorted and deduplicated.
pub(crate) fn sorted<'a>(ids: impl Iterator<Item = &'a String>) -> Vec<String> {
    let mut ids: Vec<&String> = ids.collect();
    ids.sort_unstable();
    ids.dedup();
    ids.into_iter().cloned().collect()
}

/// Returns true if `about` covers a vulnerability: it contains one of its `names`, or all of its
/// `cves`.
pub(crate) fn covers<'a>(
    about: &Ids,
    mut names: impl Iterator<Item = &'a String>,
    cves: impl Iterator<Item = &'a String>,
) -> bool {
    if about.is_empty() {
        return false;
    }
    let mut cves = cves.peekable();
    names.any(|name| about.contains(name))
        || (cves.peek().is_some() && cves.all(|cve| about.contains(cve)))
}
