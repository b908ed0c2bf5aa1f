//! Indexes Ubuntu Security Notices (USNs), to find which notice shipped a fix and when.

use crate::archive::{self, LARGE};
use crate::ecosystem;
use crate::limits;
use crate::parse::{Output, ParseError, ReadSeek};
use crate::ubuntu::Record;
use kedge_artifact::advisory::Scope;
use kedge_artifact::time::Timestamp;
use std::collections::HashMap;
use std::hash::{BuildHasher, Hasher, RandomState};

/// Notices, indexed by the package versions that they shipped.
#[derive(Default)]
pub(super) struct Notices {
    ids: Vec<(String, Option<Timestamp>)>,
    /// Maps release, package and version (hashed, to save memory) to an index into `ids`.
    fixes: HashMap<u64, u32>,
    hasher: RandomState,
}

impl Notices {
    /// Reads the notices in an archive and skips all other members.
    pub(super) fn read(input: &mut dyn ReadSeek) -> Result<Self, ParseError> {
        let mut notices = Self::default();
        // Problems are reported by the later pass that parses the records.
        let mut nothing = |_| {};
        let mut silent = Output::new(&mut nothing);
        let mut full = false;
        archive::each_record_within(input, LARGE, &mut silent, &mut |name, bytes, _| {
            let stem = name.rsplit('/').next().unwrap_or_default();
            if stem.starts_with("USN-")
                && let Ok(record) = serde_json::from_slice::<Record<'_>>(bytes)
            {
                notices.add(&record);
                full |= notices.fixes.len() > limits::NOTICE_ROWS;
            }
        })?;
        if full {
            let limit = limits::NOTICE_ROWS as u64;
            return Err(ParseError::Limit { name: "number of fixes in security notices", limit });
        }
        Ok(notices)
    }

    fn add(&mut self, record: &Record<'_>) {
        if self.fixes.len() > limits::NOTICE_ROWS {
            return;
        }
        let Ok(number) = u32::try_from(self.ids.len()) else { return };
        let published: Option<Timestamp> = record.published.parse().ok();
        self.ids.push((record.id.clone().into_owned(), published));
        for entry in &record.affected {
            let Some(place) = ecosystem::place(&entry.package.ecosystem) else { continue };
            let changes = entry.ranges.iter().flat_map(|range| &range.events);
            for version in changes.filter_map(|change| change.fixed.as_deref()) {
                let key = self.key(&place.scope, &entry.package.name, version);
                let known = self.fixes.entry(key).or_insert(number);
                // The same build may be announced again. Use the earliest notice that has a date.
                let earliest = self.ids[*known as usize].1;
                if published.is_some_and(|at| earliest.is_none_or(|earliest| at < earliest)) {
                    *known = number;
                }
            }
        }
    }

    /// Returns the ID and date of the notice that shipped `version`.
    pub(super) fn of(
        &self,
        scope: &Scope,
        package: &str,
        version: &str,
    ) -> Option<(&str, Option<Timestamp>)> {
        let number = *self.fixes.get(&self.key(scope, package, version))?;
        self.ids.get(number as usize).map(|(id, date)| (id.as_str(), *date))
    }

    fn key(&self, scope: &Scope, package: &str, version: &str) -> u64 {
        let mut hasher = self.hasher.build_hasher();
        for part in [scope.label().as_str(), package, version] {
            hasher.write(part.as_bytes());
            hasher.write_u8(0xff);
        }
        hasher.finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_dated_notice_is_preferred_in_either_order() {
        let mut records =
            [("USN-1-1", ""), ("USN-1-2", "2030-05-09T16:43:06Z")].map(|(id, date)| {
                let affected = json!({"package": {"ecosystem": "Ubuntu:22.04:LTS", "name": "netty"},
                "ranges": [{"type": "ECOSYSTEM", "events": [{"fixed": "1.0-2"}]}]});
                json!({"id": id, "published": date, "affected": [affected]}).to_string()
            });

        for _ in 0..2 {
            let mut notices = Notices::default();
            for text in &records {
                notices.add(&serde_json::from_str(text).unwrap());
            }

            let number = *notices.fixes.values().next().unwrap();
            assert_eq!(notices.ids[number as usize].0, "USN-1-2");
            records.reverse();
        }
    }
}
