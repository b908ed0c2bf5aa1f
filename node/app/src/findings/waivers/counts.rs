//! Adds the numbers of hidden findings to a page of waivers.

use super::allowlists;
use super::rows::{Row, Source};
use crate::Context;
use crate::error::AppError;
use crate::findings::list::{Reader, coverage_warnings};
use crate::identity::Identity;
use crate::limits::CORRECTION_COUNTS_TIMEOUT;
use kedge_actors::estate::finding_list::{AssetCoverage, FindingQuery, Hidden};
use kedge_api::kedge::waivers::{WaiverKind, WaiverStatus};
use kedge_model::permission::Permission;
use kedge_policy::waivers::AllowlistEntry;
use std::collections::HashMap;
use tokio::time::Instant;

/// Returns the reasons why the numbers may be too low.
pub(super) async fn add(
    cx: &Context,
    caller: &Identity,
    rows: &mut [Row],
) -> Result<Vec<String>, AppError> {
    if rows.is_empty() {
        return Ok(Vec::new());
    }
    if cx.team_limit(caller, Permission::ListImages).is_err() {
        return Ok(vec!["The numbers of findings require listImages.".to_owned()]);
    }

    let account = &caller.account;
    let estate = cx.system().estate();
    let assets = Reader::of_caller(cx, caller).await?.assets;
    let query = FindingQuery { assets, ..FindingQuery::default() };

    let (hidden, coverage) = estate.hidden_findings(account, query.clone()).await?;
    if coverage.checked == 0 && coverage.assets > 0 {
        return Ok(vec![
            "The numbers of findings are unknown, because no asset was checked.".to_owned(),
        ]);
    }

    let allowlisted = allowlisted(cx, caller, rows, &query).await?;
    let deadline = Instant::now() + CORRECTION_COUNTS_TIMEOUT;
    for row in rows.iter_mut().filter(|row| row.is_countable) {
        let count = match (&row.source, row.waiver.status) {
            (Source::Correction(it), _) => {
                estate.corrected_findings(account, query.assets.clone(), it, deadline).await?
            }
            (Source::Decision(decision), WaiverStatus::Pending) => {
                let covered =
                    estate.requested_findings(decision, query.assets.clone()).await?.covered;
                Some(Hidden {
                    finding_count: covered.finding_count(),
                    attacked_count: covered.attacked_count,
                })
            }
            (Source::HeldVex(it), _) => {
                estate.findings_in_document(account, query.clone(), it, deadline).await?
            }
            (_, WaiverStatus::Pending) => None,
            (Source::Allowlist(entry), _) => {
                Some(allowlisted.get(entry).copied().unwrap_or_default())
            }
            (_, WaiverStatus::Active | WaiverStatus::Expired) => {
                let filter = serde_urlencoded::to_string([("waiver", &row.waiver.id)]);
                row.waiver.filter = filter.ok().filter(|_| hidden.contains_key(&row.id));
                Some(hidden.get(&row.id).copied().unwrap_or_default())
            }
        };

        row.waiver.finding_count = count.map(|count| count.finding_count);
        row.waiver.exploited_count = count.map(|count| count.attacked_count);
    }

    // Gaps concern findings that no waiver hides, and an empty account needs no warning.
    let assets = coverage.assets.max(1);
    Ok(coverage_warnings(&AssetCoverage { assets, incomplete: 0, not_analyzed: 0, ..coverage }))
}

async fn allowlisted(
    cx: &Context,
    caller: &Identity,
    rows: &[Row],
    query: &FindingQuery,
) -> Result<HashMap<AllowlistEntry, Hidden>, AppError> {
    if rows.iter().all(|row| row.waiver.kind != WaiverKind::Allowlist) {
        return Ok(HashMap::new());
    }

    let account = &caller.account;
    let Some((policy, _)) = allowlists::active_policy(cx, account).await? else {
        return Ok(HashMap::new());
    };
    Ok(cx.system().estate().allowlisted_findings(account, query.clone(), policy).await?)
}
