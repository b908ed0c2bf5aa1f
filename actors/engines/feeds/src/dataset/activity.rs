//! Detects the streams of Red Hat's layered products that no longer receive fixes.
//!
//! Red Hat's documents do not mark the end of a stream, but omit it from later CVEs. A part keeps the
//! rows of such an *inactive* stream, and does not cover its scope. The result depends only on the
//! rows, so equal records still produce equal files.

use super::Dataset;
use crate::limits::{STREAM_IDLE_DAYS, STREAM_LAG_DAYS};
use kedge_artifact::advisory::{Affected, Scope};
use kedge_artifact::time::Timestamp;
use kedge_products::red_hat::{ALL, Stream};
use std::collections::BTreeMap;

pub(super) fn stream_of(scope: &Scope) -> Option<Stream<'_>> {
    let Scope::Distro { id, version, channel } = scope else { return None };
    Stream::of_channel(version, channel).filter(|_| id == "rhel")
}

/// The dates of the newest fixes in layered products.
#[derive(Default)]
pub(super) struct StreamActivity {
    /// By product and version, for all releases of RHEL together.
    last_fixes: BTreeMap<String, BTreeMap<String, Timestamp>>,
    newest_fix: Timestamp,
}

impl StreamActivity {
    pub(super) fn add(&mut self, row: &Affected) {
        let Some(date) = row.fix.available else { return };
        let Some(stream) = stream_of(&row.scope) else { return };

        let versions = self.last_fixes.entry(stream.product.to_owned()).or_default();
        let last_fix = versions.entry(stream.version.to_owned()).or_insert(date);
        *last_fix = date.max(*last_fix);
        self.newest_fix = date.max(self.newest_fix);
    }

    pub(super) fn is_inactive(&self, scope: &Scope) -> bool {
        let Some(stream) = stream_of(scope) else { return false };
        let Some(versions) = self.last_fixes.get(stream.product) else { return false };
        let Some(&last_fix) = versions.get(stream.version) else { return false };

        let mut later = versions.iter().filter(|(version, _)| stream.precedes(version));
        later.any(|(_, date)| date.days_since(last_fix) > STREAM_LAG_DAYS)
            || self.newest_fix.days_since(last_fix) > STREAM_IDLE_DAYS
    }
}

impl Dataset {
    /// A stream without rows is inactive if the same or a later version of its product is.
    pub(super) fn is_inactive_stream(&self, scope: &Scope) -> bool {
        let Some(stream) = stream_of(scope) else { return false };
        if self.coverage_all().contains_key(scope) {
            return false;
        }

        let counts = self.parts().iter().flat_map(|part| &part.scopes);
        let inactive = counts.filter(|it| !it.covered).filter_map(|it| stream_of(&it.scope));
        inactive.filter(|other| other.product == stream.product).any(|other| {
            let is_implied = other.version == stream.version || stream.precedes(other.version);
            other == stream || stream.rhel != ALL && is_implied
        })
    }
}
