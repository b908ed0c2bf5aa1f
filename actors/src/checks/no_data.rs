//! The advisory source used before any data exists.

use kedge_artifact::advisory::{
    Advisory, AdvisorySource, Candidate, EndOfLife, Epss, Kev, Scope, SourceError,
};
use kedge_artifact::time::Timestamp;

/// Every lookup is empty and nothing is covered, so the matcher reports each scope as unchecked.
pub(super) struct NoData;

impl AdvisorySource for NoData {
    fn generation(&self) -> String {
        String::new()
    }

    fn candidates(&self, _: &Scope, _: &str) -> Result<Vec<Candidate>, SourceError> {
        Ok(Vec::new())
    }

    fn coverage(&self, _: &Scope) -> Option<Timestamp> {
        None
    }

    fn by_id(&self, _: &str) -> Result<Vec<Advisory>, SourceError> {
        Ok(Vec::new())
    }

    fn epss(&self, _: &str) -> Option<Epss> {
        None
    }

    fn kev(&self, _: &str) -> Option<Kev> {
        None
    }

    fn end_of_life(&self, _: &str, _: &str) -> Option<EndOfLife> {
        None
    }
}
