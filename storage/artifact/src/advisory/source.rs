//! Read access to advisory data.

use super::{Advisory, Affected, EndOfLife, Epss, Kev, Scope, Vulnerability};
use crate::enrichment::Enrichment;
use crate::time::Timestamp;
use std::sync::Arc;

/// A failure to read advisory data. Must never be treated as "no advisories".
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("failed to read advisory data: {0}")]
pub struct SourceError(pub String);

/// One row for a package, with its record.
#[derive(Debug, Clone, PartialEq)]
pub struct Candidate {
    pub vulnerability: Arc<Vulnerability>,
    pub affected: Affected,
}

/// Read access to one generation of advisory data. The feed dataset implements it, and tests use an
/// implementation that is backed by vectors.
pub trait AdvisorySource {
    /// Returns the digest of the generation's content. Match results store this digest.
    fn generation(&self) -> String;

    /// Returns all rows for `package` in `scope`, including withdrawn and unaffected rows. A short
    /// name ([`Scope::is_short`]) returns the rows of every package that has it. An empty result
    /// means that there are none; unreadable data is an error.
    fn candidates(&self, scope: &Scope, package: &str) -> Result<Vec<Candidate>, SourceError>;

    /// Like [`AdvisorySource::candidates`], for bulk lookups. The result is shared, and its records
    /// may omit the summary, details, CWEs and links; [`AdvisorySource::described`] adds them.
    fn rows(&self, scope: &Scope, package: &str) -> Result<Arc<[Candidate]>, SourceError> {
        self.candidates(scope, package).map(Into::into)
    }

    /// Returns those [`AdvisorySource::rows`] of a product in [`Scope::Cpe`] whose CVE is in KEV.
    fn exploited_rows(&self, product: &str) -> Result<Arc<[Candidate]>, SourceError> {
        self.rows(&Scope::Cpe, product).map(|rows| self.only_exploited(&rows))
    }

    /// Returns the rows whose CVE is in KEV.
    fn only_exploited(&self, rows: &[Candidate]) -> Arc<[Candidate]> {
        rows.iter().filter(|row| self.kev(&row.vulnerability.id).is_some()).cloned().collect()
    }

    /// Returns the complete form of a record from [`AdvisorySource::rows`].
    fn described(&self, record: &Arc<Vulnerability>) -> Result<Arc<Vulnerability>, SourceError> {
        Ok(Arc::clone(record))
    }

    /// Returns when the data for `scope` was fetched, or `None` if there is no data.
    fn coverage(&self, scope: &Scope) -> Option<Timestamp>;

    /// Returns true if `scope` has only old data, because its publisher has dropped the release.
    fn is_retired(&self, _scope: &Scope) -> bool {
        false
    }

    /// Returns the feed that `scope` needs if its first download has not finished.
    fn pending_feed(&self, _scope: &Scope) -> Option<&str> {
        None
    }

    /// Returns a feed with further findings for `scope` if its first download has not finished.
    fn pending_supplement(&self, _scope: &Scope) -> Option<&str> {
        None
    }

    /// Returns true if NVD is enabled, but its data for this CVE has not been downloaded.
    fn is_rating_pending(&self, _cve: &str) -> bool {
        self.pending_feed(&Scope::Cpe).is_some()
    }

    /// Returns true if NVD is enabled, but its records of the CVEs in KEV have not been downloaded.
    fn are_exploited_records_pending(&self) -> bool {
        false
    }

    /// Returns true if the feed is enabled and its first download is running or has failed.
    fn is_pending(&self, _feed: &str) -> bool {
        false
    }

    /// Returns all records with this ID or alias.
    fn by_id(&self, id: &str) -> Result<Vec<Advisory>, SourceError>;

    fn epss(&self, cve: &str) -> Option<Epss>;

    fn kev(&self, cve: &str) -> Option<Kev>;

    /// Returns which enrichment data is available.
    fn enrichment(&self) -> Enrichment {
        Enrichment::default()
    }

    /// Returns the support dates of a release, if known.
    fn end_of_life(&self, product: &str, release: &str) -> Option<EndOfLife>;
}
