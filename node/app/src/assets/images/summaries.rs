//! Tags of images as flat rows, and how many there are.

use crate::Context;
use crate::assets::images::anchore::{analysis_state, analysis_status};
use crate::assets::images::tags;
use crate::assets::images::{TagColumn, TagRow, TagSearch};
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

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new().add(summary_image_tags).add(summary_image_counts)
}

/// Images that are deleted are gone at once, so there are none that are being deleted.
const STATUSES: &[&str] = &["all", "active", "deleting"];

const ANALYSES: [AnalysisStatus; 4] = [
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
    // All images have the same.
    ("image_status", TagColumn::Digest),
];

fn unknown(name: &str, given: &str, known: &[&str]) -> AppError {
    let text = format!("query parameter '{name}' must be one of {}", known.join(", "));
    AppError::Malformed(format!("{text}, not '{}'", given.chars().take(40).collect::<String>()))
}

/// Whether images that are there are asked for.
fn wants_active(statuses: &[String]) -> Result<bool, AppError> {
    if let Some(bad) = statuses.iter().find(|status| !STATUSES.contains(&status.as_str())) {
        return Err(unknown("image_status", bad, STATUSES));
    }
    Ok(statuses.is_empty() || statuses.iter().any(|status| status != "deleting"))
}

fn analyses(words: &[String]) -> Result<Vec<AnalysisState>, AppError> {
    if words.iter().any(|word| word == "all") {
        return Ok(Vec::new());
    }
    let known = ANALYSES.map(AnalysisStatus::as_str);
    let read = words.iter().map(|word| {
        let found = ANALYSES.into_iter().find(|status| status.as_str() == word);
        found.map(analysis_state).ok_or_else(|| unknown("analysis_status", word, &known))
    });
    read.collect()
}

fn order(order_by: &[String], descending: &[String]) -> Result<Vec<(TagColumn, bool)>, AppError> {
    let known: Vec<&str> = COLUMNS.iter().map(|(name, _)| *name).collect();
    let mut descending = descending.iter();
    let read = order_by.iter().map(|name| {
        let found = COLUMNS.iter().find(|(known, _)| known == name);
        let (_, column) = found.ok_or_else(|| unknown("order_by", name, &known))?;
        let is_descending = match descending.next() {
            None => false,
            Some(word) => parse_flag(word)
                .ok_or_else(|| unknown("order_by_descending", word, &["true", "false"]))?,
        };
        Ok((*column, is_descending))
    });
    read.collect()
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
    let (is_active, order) =
        (wants_active(&image_status)?, order(&order_by, &order_by_descending)?);
    let search = TagSearch {
        analysis: analyses(&analysis_status)?,
        analyzed_since,
        registry,
        repository,
        tag,
        running: runtime,
        text: filter,
        order,
    };
    let mut rows = tags::image_tags(cx, caller, search).await?;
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
    let is_active = wants_active(&image_status)?;
    let counts = tags::image_counts(cx, caller, registry, repo).await?;
    if !is_active {
        return Ok(AnchoreImageSummaryCounts::default());
    }
    let [pending, analyzing, analyzed, failed] = counts.images;
    Ok(AnchoreImageSummaryCounts {
        tags: counts.tags,
        images: counts.images.iter().sum(),
        analyzed,
        analyzing,
        pending,
        failed,
    })
}
