//! One-line descriptions of vulnerabilities, and the CVE IDs of advisories.

use super::table::Table;
use crate::estate::unreadable;
use crate::limits::TITLE_CHARS_MAX;
use crate::runtime::fault::Fault;
use kedge_artifact::advisory::Vulnerability;
use kedge_feeds::dataset::Dataset;
use std::collections::{HashMap, HashSet};

/// Caches titles of one generation by vulnerability ID.
#[derive(Default)]
pub(super) struct Titles(HashMap<String, String>);

impl Titles {
    pub(super) fn get(&mut self, data: &Dataset, id: &str) -> Result<&str, Fault> {
        if !self.0.contains_key(id) {
            self.0.insert(id.to_owned(), read_title(data, id)?);
        }
        Ok(&self.0[id])
    }

    /// Returns the known exploited vulnerabilities whose title contains `text`. Reading the titles
    /// of all other vulnerabilities would delay the first search after each feed update.
    pub(super) fn containing(
        &mut self,
        data: &Dataset,
        table: &Table,
        text: &str,
    ) -> Result<HashSet<usize>, Fault> {
        let (text, mut found) = (text.to_lowercase(), HashSet::new());
        for entry in table.entries.iter().filter(|entry| entry.rating.is_exploited) {
            if self.get(data, &entry.record.id)?.to_lowercase().contains(&text) {
                found.insert(entry.vulnerability);
            }
        }
        Ok(found)
    }
}

/// Returns a summary, or else the start of a description. Errata come last, because their text may
/// be about other vulnerabilities.
fn read_title(data: &Dataset, id: &str) -> Result<String, Fault> {
    let advisories = data.search(id).map_err(unreadable)?;
    let mut records: Vec<&Vulnerability> = advisories.iter().map(|it| &it.vulnerability).collect();
    records.sort_by_key(|record| record.id != id);
    let is_same =
        |record: &&Vulnerability| record.id == id || record.aliases.iter().any(|it| it == id);
    let (same, errata): (Vec<_>, Vec<_>) = records.into_iter().partition(is_same);
    let own = same.iter().map(|it| &it.summary).chain(same.iter().map(|it| &it.details));
    let mut texts = own.chain(errata.iter().map(|it| &it.summary));
    let line = texts.find_map(|text| text.trim().lines().next()).unwrap_or_default();
    Ok(match line.char_indices().nth(TITLE_CHARS_MAX) {
        Some((end, _)) => format!("{}…", line[..end].trim_end()),
        None => line.to_owned(),
    })
}

/// Returns the CVEs that an advisory with this ID is about, or `None` if no record has the ID. Other
/// feeds know those CVEs without the advisory's ID.
pub(super) fn cves_of(data: &Dataset, id: &str) -> Result<Option<Vec<String>>, Fault> {
    let advisories = data.search(id).map_err(unreadable)?;
    let records = advisories.iter().map(|it| &it.vulnerability);
    let own = records.filter(|it| it.id.eq_ignore_ascii_case(id) && !it.id.starts_with("CVE-"));
    let others = own.flat_map(|record| record.aliases.iter().chain(&record.upstream));
    let cves = others.filter(|other| other.starts_with("CVE-")).cloned().collect();
    Ok((!advisories.is_empty()).then_some(cves))
}
