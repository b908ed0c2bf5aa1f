//! Gaps (things that could not be checked) in the responses of a node.

use kedge_api::kedge::findings as api;
use kedge_artifact::not_checked::{NotChecked, not_checked};
use kedge_artifact::problem::Problem;

pub(crate) fn from_api(gaps: Vec<api::NotChecked>) -> Vec<NotChecked> {
    let gap = |row: api::NotChecked| NotChecked {
        code: row.code,
        message: row.message,
        count: usize::try_from(row.count).unwrap_or(usize::MAX),
        places: row.places,
    };
    gaps.into_iter().map(gap).collect()
}

/// Like [`from_api`], for a response in Anchore's format. Only kedge reports gaps in those.
pub(crate) fn from_api_or_unknown(gaps: Option<Vec<api::NotChecked>>) -> Vec<NotChecked> {
    let what = "the server does not report what it could not check";
    gaps.map_or_else(|| not_checked([&Problem::error("gaps_unknown", "", what)]), from_api)
}

/// Returns true if an evaluation problem only restates one of the gaps, which are printed anyway.
pub(crate) fn repeats_gap(details: &str, gaps: &[NotChecked]) -> bool {
    gaps.iter().any(|gap| details.contains(&format!("{}: ", gap.code)))
}
