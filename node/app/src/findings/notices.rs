//! Builds messages about findings from the findings query.

use crate::Context;
use crate::error::AppError;
use crate::identity::Identity;
use kedge_actors::estate::finding_list::{FindingQuery, FindingRow, Grouping, RowOrder};
use kedge_actors::notifications::releases;
use kedge_actors::usage::supported_releases;
use kedge_model::event::EventLevel;
use kedge_model::limits::{TOPIC_VULNERABILITIES_MAX, TRIAGE_NAME_BYTES_MAX};
use kedge_model::notification::{
    CHANGES_LEVEL, Endpoint, INTEGRATIONS_LEVEL, Resource, Topic, Vulnerability,
};
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_model::tokens::AccountName;
use kedge_notify::asset::AssetFinding;
use kedge_notify::note::AssetNote;
use kedge_state::{notification, version};

/// Size limits for the texts of a topic. Several topics must fit in one row.
const LINE_BYTES_MAX: usize = 160;
const ID_BYTES_MAX: usize = 64;
const WARNING_BYTES_MAX: usize = 300;

/// The first cluster version whose notes have a version to upgrade to.
const UPGRADE_NOTE_LEVEL: u32 = 18;

/// Event type of the message about a saved view that cannot be evaluated.
const BROKEN_VIEW_EVENT: &str = "user.view.failed";

/// The part of a message that does not come from the findings.
pub(super) struct Text {
    pub(super) event: &'static str,
    pub(super) message: String,
    pub(super) details: Vec<(String, String)>,
}

impl Text {
    pub(super) fn of_user(event: &'static str, caller: &Identity, note: &str) -> Self {
        let note = Some(note.trim()).filter(|note| !note.is_empty());
        let details = note.map(|note| ("note".to_owned(), note.to_owned())).into_iter().collect();
        Self { event, message: format!("findings from {}", caller.user), details }
    }
}

fn cut(text: &str, bytes_max: usize) -> String {
    text[..text.floor_char_boundary(bytes_max)].to_owned()
}

/// Describes the findings of a query, or returns `None` if it has none.
pub(super) async fn topic(
    cx: &Context,
    account: &AccountName,
    query: FindingQuery,
    Text { event, message, mut details }: Text,
    assets_max: usize,
) -> Result<Option<Topic>, AppError> {
    let page = |grouping, limit| {
        let query = query.regrouped(grouping);
        let query = FindingQuery { order: RowOrder::Priority, offset: 0, limit, ..query };
        async move { cx.system().estate().findings(account, query).await }
    };
    let list = page(Grouping::Asset, assets_max).await?;
    let assets = list.page;
    if assets.rows.is_empty() {
        return Ok(None);
    }
    let vulnerabilities = page(Grouping::Vulnerability, TOPIC_VULNERABILITIES_MAX).await?.page;
    let count = |count: u64| u32::try_from(count).unwrap_or(u32::MAX);
    let level = cx.handle().read(version::level)?;
    let resource = |row: &FindingRow| {
        let id = cut(row.asset.name(), LINE_BYTES_MAX);
        // An older node would send the encoded note as text.
        let note = match level < INTEGRATIONS_LEVEL {
            true => cut(&describe(row, level).text(), LINE_BYTES_MAX),
            false => describe(row, level).encode(2 * LINE_BYTES_MAX - id.len()),
        };
        Resource { account: account.clone(), id, note }
    };
    let vulnerability = |row: &FindingRow| Vulnerability {
        id: cut(&row.record.id, ID_BYTES_MAX),
        severity: row.record.severity,
        is_exploited: row.record.is_exploited,
        has_fix: row.tally.fixable > 0,
        image_count: count(row.asset_count),
    };
    details.push(("findings".to_owned(), assets.tally.total().to_string()));
    let warnings = super::list::coverage_warnings(&list.coverage).join(" ");
    if !warnings.is_empty() {
        details.push(("warning".to_owned(), cut(&warnings, WARNING_BYTES_MAX)));
    }

    // An earlier cluster version would keep only the first topic's releases in a digest.
    if level >= CHANGES_LEVEL {
        let owner = account.clone();
        let released = cx
            .read_blocking(move |handle| handle.read(|view| supported_releases(view, &owner)))
            .await?;
        let assets =
            releases::assets_with(cx.system().estate(), account, &query, &released).await?;
        details.extend(releases::details(&released, &assets));
    }

    Ok(Some(Topic {
        event: event.to_owned(),
        level: EventLevel::Info,
        message,
        resource_kind: "asset".to_owned(),
        count: count(assets.row_count),
        resources: assets.rows.iter().map(resource).collect(),
        details,
        vulnerabilities: vulnerabilities.rows.iter().map(vulnerability).collect(),
        has_more: vulnerabilities.row_count > vulnerabilities.rows.len() as u64,
    }))
}

/// Describes a saved view whose filter cannot be evaluated.
pub(super) fn broken_view(account: &AccountName, view: String, error: &AppError) -> Topic {
    let note = cut(&error.to_string(), WARNING_BYTES_MAX);
    Topic {
        event: BROKEN_VIEW_EVENT.to_owned(),
        level: EventLevel::Error,
        message: "new findings are not sent until the saved view's filter is valid".to_owned(),
        resource_kind: "view".to_owned(),
        count: 1,
        resources: vec![Resource { account: account.clone(), id: view, note }],
        details: Vec::new(),
        vulnerabilities: Vec::new(),
        has_more: false,
    }
}

/// Describes an asset's most urgent finding.
fn describe(row: &FindingRow, level: u32) -> AssetNote {
    let record = &row.record;
    AssetNote {
        is_running: row.running_asset_count > 0,
        finding: AssetFinding {
            id: record.id.clone(),
            severity: record.severity.as_str().to_owned(),
            known_exploited: record.is_exploited,
            package: record.package.clone(),
            version: record.version.clone(),
            fixed_in: row.fixed_in.clone(),
        },
        // An older node cannot decode a note with this version.
        upgrade_to: Some(row.upgrade_to.clone())
            .filter(|version| *version != row.fixed_in && level >= UPGRADE_NOTE_LEVEL),
        finding_count: row.tally.total(),
        package_count: row.package_count,
    }
}

/// Returns the account's endpoints that can receive messages.
pub(super) fn enabled_endpoints(
    cx: &Context,
    account: &AccountName,
) -> Result<Vec<Endpoint>, AppError> {
    let kinds = cx.handle().read(notification::kinds)?;
    let mut endpoints = cx.handle().read(|view| notification::endpoints(view, account))?;
    endpoints.retain(|endpoint| notification::is_on(&kinds, endpoint));
    Ok(endpoints)
}

/// Returns the ID of the endpoint with this ID or name.
pub(super) fn endpoint_id(
    cx: &Context,
    account: &AccountName,
    text: &str,
) -> Result<String, AppError> {
    let mut all = cx.handle().read(|view| notification::endpoints(view, account))?;
    all.retain(|endpoint| endpoint.id == text || endpoint.description == text);
    let shown = cut(text, TRIAGE_NAME_BYTES_MAX);
    match all.as_slice() {
        [endpoint] => Ok(endpoint.id.clone()),
        [] => {
            let text = format!("notification endpoint '{shown}' not found; use its ID or name");
            Err(Rejection::new(RejectionCode::EndpointNotFound, text).into())
        }
        [..] => Err(AppError::invalid(format!(
            "several notification endpoints are named '{shown}'; use the ID"
        ))),
    }
}

/// Resolves a new list of endpoints. IDs in the `known` list that were deleted since are dropped.
pub(super) fn endpoint_ids(
    cx: &Context,
    account: &AccountName,
    texts: &[String],
    known: &[String],
) -> Result<Vec<String>, AppError> {
    let mut ids = Vec::new();
    for text in texts {
        match endpoint_id(cx, account, text) {
            Ok(id) if !ids.contains(&id) => ids.push(id),
            Err(error) if !known.contains(text) => return Err(error),
            Ok(_) | Err(_) => {}
        }
    }
    Ok(ids)
}
