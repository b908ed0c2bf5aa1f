//! The supported releases that a search by vulnerability affects.

use super::Reader;
use crate::Context;
use crate::error::AppError;
use kedge_actors::estate::finding_list::{FindingQuery, Grouping, State};
use kedge_actors::usage::{SupportedRelease, supported_releases};
use kedge_api::kedge::finding_list::{AFFECTED_RELEASES_MAX, AffectedRelease, AffectedReleases};
use std::collections::{BTreeSet, HashSet};

/// Returns `None` unless the query asks for rows of a search by vulnerability, and the reader may
/// see applications.
pub(super) async fn affected(
    cx: &Context,
    reader: &Reader,
    query: &FindingQuery,
) -> Result<Option<AffectedReleases>, AppError> {
    let is_search = !query.findings.vulnerabilities.is_empty() && query.limit > 0;
    if !is_search || !reader.sees_all_applications(cx) {
        return Ok(None);
    }

    let mut query = query.regrouped(Grouping::Asset);
    let states = &mut query.findings.states;
    if !states.is_empty() {
        states.retain(|state| matches!(state, State::Open | State::Accepted));
        if states.is_empty() {
            return Ok(None);
        }
    }

    let account = reader.account.clone();
    let releases = cx
        .read_blocking(move |handle| handle.read(|view| supported_releases(view, &account)))
        .await?;

    let mut released: HashSet<_> = releases.keys().copied().collect();
    if let Some(among) = &query.assets.among {
        released.retain(|asset| among.contains(asset));
    }
    if released.is_empty() {
        return Ok(Some(AffectedReleases::default()));
    }

    // The assets of a new release become current only after a few seconds.
    query.assets.include_older = true;
    query.offset = 0;
    query.limit = released.len();
    query.is_newer_tag = None;
    query.assets.among = Some(released);
    let rows = cx.system().estate().findings(&reader.account, query).await?.page.rows;

    let affected: BTreeSet<&SupportedRelease> =
        rows.iter().filter_map(|row| releases.get(&row.asset.digest)).flatten().collect();
    Ok(Some(AffectedReleases {
        count: affected.len() as u64,
        releases: affected.into_iter().take(AFFECTED_RELEASES_MAX).map(to_release).collect(),
    }))
}

fn to_release(release: &SupportedRelease) -> AffectedRelease {
    AffectedRelease {
        name: release.to_string(),
        application_id: release.application_id.clone(),
        version_id: release.version_id.clone(),
    }
}
