//! Reads only the ratings of osv.dev's Alpine records. Their packages repeat Alpine's secdb, which
//! has no ratings.

use super::{Score, ids};
use crate::json::null_default;
use crate::parse::{Output, ParseError, ReadSeek};
use crate::{archive, limits, record, severity, text};
use kedge_artifact::advisory::Advisory;
use serde::Deserialize;

#[derive(Deserialize)]
struct Record {
    id: String,
    withdrawn: Option<String>,
    #[serde(default, deserialize_with = "null_default")]
    upstream: Vec<String>,
    #[serde(default, deserialize_with = "null_default")]
    severity: Vec<Score>,
}

pub(crate) fn parse(
    driver: &str,
    input: &mut dyn ReadSeek,
    out: &mut Output<'_>,
) -> Result<(), ParseError> {
    archive::each_record(input, out, &mut |name, bytes, out| match read(driver, bytes) {
        Ok(Some(advisory)) => out.advisory(advisory),
        Ok(None) => out.omit(crate::skips::NO_RATING),
        Err(message) => out.skip("osv_record_unusable", name, message),
    })
}

fn read(driver: &str, bytes: &[u8]) -> Result<Option<Advisory>, String> {
    let record: Record = serde_json::from_slice(bytes).map_err(|error| error.to_string())?;
    if !text::is_id(&record.id) {
        return Err("invalid advisory ID".into());
    }

    let scores = record.severity.iter().take(limits::SEVERITIES);
    let mut vulnerability = record::vulnerability(driver, &record.id);
    vulnerability.upstream = ids(&record.upstream);
    vulnerability.severities =
        scores.filter_map(|it| severity::vector(&it.score, driver)).collect();

    let is_rated = record.withdrawn.is_none() && !vulnerability.severities.is_empty();
    Ok(is_rated.then_some(Advisory { vulnerability, affected: Vec::new() }))
}
