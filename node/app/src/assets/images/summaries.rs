//! Tag summaries and image counts of the Anchore API.

use super::anchore::{analysis_state, analysis_status};
use super::tags::{TagColumn, TagRow, TagSearch, list_tags};
use crate::Context;
use crate::error::AppError;
use crate::handler::{Handlers, Serialized, large};
use crate::identity::Identity;
use kedge_api::anchore::images::{AnalysisStatus, ImageStatus};
use kedge_api::anchore::summaries::{
    AnchoreImageSummaryCounts, AnchoreImageTagSummary, AnchoreImageTagSummaryList,
    IMAGE_TAGS_PAGE_MAX, ImageCountsQuery, ImageTagsQuery, Operations, SummaryImageCounts,
    SummaryImageTags,
};
use kedge_api::query::parse_flag;
use kedge_model::image::AnalysisState;
use std::collections::BTreeSet;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add(summary_image_tags).add(summary_image_counts)
}

/// Deletion is immediate, so `deleting` matches no image.
const IMAGE_STATUSES: &[&str] = &["all", "active", "deleting"];

const ANALYSIS_STATUSES: [AnalysisStatus; 4] = [
    AnalysisStatus::Analyzed,
    AnalysisStatus::NotAnalyzed,
    AnalysisStatus::Analyzing,
    AnalysisStatus::AnalysisFailed,
];

const COLUMNS: &[(&str, TagColumn)] = &[
    ("image_digest", TagColumn::Digest),
    ("parent_digest", TagColumn::ParentDigest),
    ("image_id", TagColumn::ImageId),
    ("analysis_status", TagColumn::Analysis),
    ("full_tag", TagColumn::FullTag),
    ("created_at", TagColumn::CreatedAt),
    ("analyzed_at", TagColumn::AnalyzedAt),
    ("tag_detected_at", TagColumn::DetectedAt),
    // The status is the same for all images.
    ("image_status", TagColumn::Digest),
];

fn unknown_value(name: &str, given: &str, known: &[&str]) -> AppError {
    let text = format!("query parameter '{name}' must be one of {}", known.join(", "));
    AppError::Malformed(format!("{text}, not '{}'", given.chars().take(40).collect::<String>()))
}

/// Returns true if the `image_status` filter includes active images.
fn includes_active(statuses: &[String]) -> Result<bool, AppError> {
    if let Some(bad) = statuses.iter().find(|status| !IMAGE_STATUSES.contains(&status.as_str())) {
        return Err(unknown_value("image_status", bad, IMAGE_STATUSES));
    }
    Ok(statuses.is_empty() || statuses.iter().any(|status| status != "deleting"))
}

fn parse_analysis_states(values: &[String]) -> Result<Vec<AnalysisState>, AppError> {
    if values.iter().any(|value| value == "all") {
        return Ok(Vec::new());
    }
    let known = ANALYSIS_STATUSES.map(AnalysisStatus::as_str);
    let parsed = values.iter().map(|value| {
        let found = ANALYSIS_STATUSES.into_iter().find(|status| status.as_str() == value);
        found.map(analysis_state).ok_or_else(|| unknown_value("analysis_status", value, &known))
    });
    parsed.collect()
}

fn parse_order(
    order_by: &[String],
    descending: &[String],
) -> Result<Vec<(TagColumn, bool)>, AppError> {
    let known: Vec<&str> = COLUMNS.iter().map(|(name, _)| *name).collect();
    let mut descending = descending.iter();
    let parsed = order_by.iter().map(|name| {
        let found = COLUMNS.iter().find(|(known, _)| known == name);
        let (_, column) = found.ok_or_else(|| unknown_value("order_by", name, &known))?;
        let is_descending = match descending.next() {
            None => false,
            Some(value) => parse_flag(value)
                .ok_or_else(|| unknown_value("order_by_descending", value, &["true", "false"]))?,
        };
        Ok((*column, is_descending))
    });
    parsed.collect()
}

fn summary(row: TagRow) -> AnchoreImageTagSummary {
    AnchoreImageTagSummary {
        image_digest: row.digest,
        parent_digest: row.parent_digest,
        image_id: row.image_id.map(|id| id.hex()),
        analysis_status: analysis_status(row.analysis),
        full_tag: row.full_tag,
        created_at: row.created_at.0 / 1_000,
        analyzed_at: row.analyzed_at.map(|at| at.0 / 1_000),
        tag_detected_at: row.detected_at.0 / 1_000,
        image_status: ImageStatus::Active,
    }
}

async fn summary_image_tags(
    cx: &Context,
    caller: &Identity,
    SummaryImageTags { query }: SummaryImageTags,
) -> Result<Serialized<AnchoreImageTagSummaryList>, AppError> {
    let ImageTagsQuery {
        image_status,
        analysis_status,
        analyzed_since,
        registry,
        repository,
        tag,
        runtime,
        order_by,
        order_by_descending,
        filter,
        limit,
        page,
    } = query;
    let is_active = includes_active(&image_status)?;
    let order = parse_order(&order_by, &order_by_descending)?;
    let search = TagSearch {
        analysis: parse_analysis_states(&analysis_status)?,
        analyzed_since,
        registry,
        repository,
        tag,
        running: runtime,
        text: filter,
        order,
    };
    let mut rows = list_tags(cx, caller, search).await?;
    rows.retain(|_| is_active);
    let limit = limit.unwrap_or(IMAGE_TAGS_PAGE_MAX).min(IMAGE_TAGS_PAGE_MAX) as usize;
    let skip = (page.unwrap_or(1) as usize - 1).saturating_mul(limit);
    large(move || {
        let total_rows = rows.len() as u64;
        let items = rows.into_iter().skip(skip).take(limit).map(summary).collect();
        Ok(AnchoreImageTagSummaryList { items, total_rows })
    })
    .await
}

async fn summary_image_counts(
    cx: &Context,
    caller: &Identity,
    SummaryImageCounts { query }: SummaryImageCounts,
) -> Result<AnchoreImageSummaryCounts, AppError> {
    let ImageCountsQuery { image_status, registry, repo } = query;
    let is_active = includes_active(&image_status)?;
    let search = TagSearch { registry, repository: repo, ..TagSearch::default() };
    let rows = list_tags(cx, caller, search).await?;
    if !is_active {
        return Ok(AnchoreImageSummaryCounts::default());
    }
    let tags: BTreeSet<&str> = rows.iter().map(|row| row.full_tag.as_str()).collect();
    let images: BTreeSet<_> = rows.iter().map(|row| (row.digest, row.analysis)).collect();
    let count = |state| images.iter().filter(|(_, analysis)| *analysis == state).count() as u64;
    Ok(AnchoreImageSummaryCounts {
        tags: tags.len() as u64,
        images: images.len() as u64,
        analyzed: count(AnalysisState::Analyzed),
        analyzing: count(AnalysisState::Analyzing),
        pending: count(AnalysisState::NotAnalyzed),
        failed: count(AnalysisState::Failed),
    })
}
