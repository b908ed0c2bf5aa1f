//! The archive of analysed images, and the rules that move them there.

use crate::Context;
use crate::assets::archives;
use crate::error::AppError;
use crate::handler::Handlers;
use crate::identity::Identity;
use kedge_api::anchore::archives::{
    AnalysisArchiveAddResult, AnalysisArchiveRulesSummary, AnalysisArchiveSummary,
    AnalysisArchiveTransitionRule, AnalysisArchiveTransitionRuleExclude, ArchiveAddStatus,
    ArchiveImageAnalysis, ArchiveStatus, ArchiveSummary, ArchiveTagEntry, ArchiveTransition,
    ArchivedAnalysis, CreateAnalysisArchiveRule, DeleteAnalysisArchiveRule, DeleteArchivedAnalysis,
    DeleteArchivedQuery, GetAnalysisArchiveRule, GetArchivedAnalysis, ImageAnalysisReferences,
    ImageSelector, ListAnalysisArchive, ListAnalysisArchiveRules, ListArchiveRulesQuery,
    ListArchives, Operations,
};
use kedge_model::archive::{ArchivedImage, Exclude, Rule, Selector, Terms, Transition};
use kedge_model::image::ImageTag;

pub(crate) fn handlers() -> Handlers<Operations> {
    Handlers::new()
        .add(list_archives)
        .add(list_analysis_archive)
        .add(archive_image_analysis)
        .add(get_archived_analysis)
        .add(delete_archived_analysis)
        .add(list_analysis_archive_rules)
        .add(create_analysis_archive_rule)
        .add(get_analysis_archive_rule)
        .add(delete_analysis_archive_rule)
}

fn archived_analysis(archived: &ArchivedImage) -> ArchivedAnalysis {
    let ArchivedImage { ref image, archived_at, size_bytes, .. } = *archived;
    let entry = |seen: &ImageTag| ArchiveTagEntry {
        pull_string: seen.full_tag(),
        registry: seen.registry.clone(),
        repository: seen.repository.clone(),
        tag: seen.tag.clone(),
        detected_at: seen.detected_at,
        created_at: archived_at,
        last_updated: archived_at,
    };
    ArchivedAnalysis {
        image_digest: image.digest,
        parent_digest: image.parent_digest,
        annotations: image.annotations.iter().cloned().collect(),
        status: ArchiveStatus::Archived,
        image_detail: image.tags.iter().map(entry).collect(),
        created_at: archived_at,
        last_updated: archived_at,
        analyzed_at: image.analyzed_at.unwrap_or(image.created_at),
        archive_size_bytes: size_bytes,
    }
}

pub(crate) const fn archive_transition(transition: Transition) -> ArchiveTransition {
    match transition {
        Transition::Archive => ArchiveTransition::Archive,
        Transition::Delete => ArchiveTransition::Delete,
    }
}

fn rule(rule: Rule) -> AnalysisArchiveTransitionRule {
    let Rule { id, terms, created_at, .. } = rule;
    let selector = |it: Selector| ImageSelector {
        registry: Some(it.registry),
        repository: Some(it.repository),
        tag: Some(it.tag),
    };
    let Exclude { selector: excluded, expiration_days, last_seen_days } = terms.exclude;
    let exclude = AnalysisArchiveTransitionRuleExclude {
        selector: excluded.map(selector),
        // The contract's word for never.
        expiration_days: Some(expiration_days.map_or(-1, i64::from)),
        last_seen_in_days: last_seen_days.map(i64::from),
    };
    AnalysisArchiveTransitionRule {
        selector: Some(selector(terms.selector)),
        rule_id: Some(id),
        tag_versions_newer: Some(i64::from(terms.versions_newer)),
        analysis_age_days: Some(i64::from(terms.age_days)),
        transition: archive_transition(terms.transition),
        system_global: Some(terms.is_global),
        created_at: Some(created_at.to_string()),
        last_updated: Some(created_at.to_string()),
        exclude: Some(exclude),
        max_images_per_account: terms.images_max.map(i64::from),
    }
}

/// A count of the contract, which has no unsigned numbers.
fn count(name: &str, value: i64) -> Result<u32, AppError> {
    let text = format!("'{name}' must be between 0 and {}, not {value}", u32::MAX);
    u32::try_from(value).map_err(|_| AppError::Malformed(text))
}

/// Which tags are meant; what is empty or absent stands for all.
fn selector(given: &ImageSelector) -> Selector {
    let ImageSelector { registry, repository, tag } = given;
    let pattern = |text: &Option<String>| {
        let text = text.as_deref().filter(|text| !text.is_empty());
        text.unwrap_or("*").to_owned()
    };
    Selector { registry: pattern(registry), repository: pattern(repository), tag: pattern(tag) }
}

/// What a rule in a request says.
pub(crate) fn terms(body: &AnalysisArchiveTransitionRule) -> Result<Terms, AppError> {
    let AnalysisArchiveTransitionRule {
        selector: selected,
        rule_id: _,
        tag_versions_newer: newer,
        analysis_age_days: age,
        transition,
        system_global,
        created_at: _,
        last_updated: _,
        exclude,
        max_images_per_account: images_max,
    } = body;
    if age.is_none() && newer.is_none() && images_max.is_none() {
        let text = "the rule would match every image; set 'analysis_age_days', 'tag_versions_newer' or \
             'max_images_per_account'";
        return Err(AppError::Malformed(text.to_owned()));
    }
    let AnalysisArchiveTransitionRuleExclude {
        selector: excluded,
        expiration_days,
        last_seen_in_days,
    } = exclude.clone().unwrap_or_default();
    let is_said = |it: &ImageSelector| {
        let texts = [&it.registry, &it.repository, &it.tag];
        texts.into_iter().flatten().any(|text| !text.is_empty())
    };
    let last_seen = last_seen_in_days.filter(|days| *days > 0);
    let exclude = Exclude {
        selector: excluded.as_ref().filter(|it| is_said(it)).map(selector),
        expiration_days: expiration_days.and_then(|days| u32::try_from(days).ok()),
        last_seen_days: last_seen.map(|days| count("last_seen_in_days", days)).transpose()?,
    };
    Ok(Terms {
        transition: match transition {
            ArchiveTransition::Archive => Transition::Archive,
            ArchiveTransition::Delete => Transition::Delete,
        },
        selector: selector(&selected.clone().unwrap_or_default()),
        age_days: count("analysis_age_days", age.unwrap_or_default())?,
        versions_newer: count("tag_versions_newer", newer.unwrap_or_default())?,
        is_global: system_global.unwrap_or_default(),
        images_max: images_max.map(|max| count("max_images_per_account", max)).transpose()?,
        exclude,
    })
}

async fn list_archives(
    cx: &Context,
    caller: &Identity,
    _: ListArchives,
) -> Result<ArchiveSummary, AppError> {
    let summary = archives::archive_summary(cx, caller).await?;
    Ok(ArchiveSummary {
        images: AnalysisArchiveSummary {
            total_image_count: summary.images,
            total_tag_count: summary.tags,
            total_data_bytes: summary.bytes,
            last_updated: summary.last_archived,
        },
        rules: AnalysisArchiveRulesSummary {
            count: summary.rules,
            last_updated: summary.last_rule,
        },
    })
}

async fn list_analysis_archive(
    cx: &Context,
    caller: &Identity,
    _: ListAnalysisArchive,
) -> Result<Vec<ArchivedAnalysis>, AppError> {
    let archived = archives::list_archived(cx, caller).await?;
    Ok(archived.iter().map(archived_analysis).collect())
}

async fn archive_image_analysis(
    cx: &Context,
    caller: &Identity,
    ArchiveImageAnalysis { body }: ArchiveImageAnalysis,
) -> Result<Vec<AnalysisArchiveAddResult>, AppError> {
    let ImageAnalysisReferences(digests) = body;
    let results = archives::archive_images(cx, caller, &digests).await?.into_iter();
    let result = results.map(|it| AnalysisArchiveAddResult {
        digest: it.digest,
        status: match it.refusal {
            Some(_) => ArchiveAddStatus::Error,
            None => ArchiveAddStatus::Archived,
        },
        detail: it.refusal.unwrap_or_default(),
    });
    Ok(result.collect())
}

async fn get_archived_analysis(
    cx: &Context,
    caller: &Identity,
    GetArchivedAnalysis { image_digest: digest }: GetArchivedAnalysis,
) -> Result<ArchivedAnalysis, AppError> {
    Ok(archived_analysis(&archives::get_archived(cx, caller, &digest)?))
}

async fn delete_archived_analysis(
    cx: &Context,
    caller: &Identity,
    DeleteArchivedAnalysis { image_digest: digest, query }: DeleteArchivedAnalysis,
) -> Result<(), AppError> {
    let DeleteArchivedQuery { force } = query;
    archives::delete_archived(cx, caller, &digest, force.unwrap_or_default()).await?;
    Ok(())
}

async fn list_analysis_archive_rules(
    cx: &Context,
    caller: &Identity,
    ListAnalysisArchiveRules { query }: ListAnalysisArchiveRules,
) -> Result<Vec<AnalysisArchiveTransitionRule>, AppError> {
    let ListArchiveRulesQuery { system_global } = query;
    let rules = archives::list_archive_rules(cx, caller, system_global.unwrap_or(true))?;
    Ok(rules.into_iter().map(rule).collect())
}

async fn create_analysis_archive_rule(
    cx: &Context,
    caller: &Identity,
    CreateAnalysisArchiveRule { body }: CreateAnalysisArchiveRule,
) -> Result<AnalysisArchiveTransitionRule, AppError> {
    Ok(rule(archives::add_archive_rule(cx, caller, terms(&body)?).await?))
}

async fn get_analysis_archive_rule(
    cx: &Context,
    caller: &Identity,
    GetAnalysisArchiveRule { rule_id: id }: GetAnalysisArchiveRule,
) -> Result<AnalysisArchiveTransitionRule, AppError> {
    Ok(rule(archives::get_archive_rule(cx, caller, &id)?))
}

async fn delete_analysis_archive_rule(
    cx: &Context,
    caller: &Identity,
    DeleteAnalysisArchiveRule { rule_id: id }: DeleteAnalysisArchiveRule,
) -> Result<(), AppError> {
    archives::delete_archive_rule(cx, caller, &id).await?;
    Ok(())
}
