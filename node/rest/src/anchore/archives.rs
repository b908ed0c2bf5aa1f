//! The archive of analysed images, and the rules that move them there.

use crate::frame::dispatch::Handlers;
use crate::frame::errors::Failure;
use kedge_api::anchore::archives::{
    AnalysisArchiveAddResult, AnalysisArchiveRulesSummary, AnalysisArchiveSummary,
    AnalysisArchiveTransitionRule, AnalysisArchiveTransitionRuleExclude, ArchiveAddStatus,
    ArchiveImageAnalysis, ArchiveStatus, ArchiveSummary, ArchiveTagEntry, ArchiveTransition,
    ArchivedAnalysis, CreateAnalysisArchiveRule, DeleteAnalysisArchiveRule, DeleteArchivedAnalysis,
    DeleteArchivedQuery, GetAnalysisArchiveRule, GetArchivedAnalysis, ImageAnalysisReferences,
    ImageSelector, ListAnalysisArchive, ListAnalysisArchiveRules, ListArchiveRulesQuery,
    ListArchives, Operations,
};
use kedge_app::App;
use kedge_app::identity::Identity;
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
fn count(name: &str, value: i64) -> Result<u32, Failure> {
    let text = format!("'{name}' must be between 0 and {}, not {value}", u32::MAX);
    u32::try_from(value).map_err(|_| Failure::Malformed(text))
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
pub(crate) fn terms(body: &AnalysisArchiveTransitionRule) -> Result<Terms, Failure> {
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
        return Err(Failure::Malformed(text.to_owned()));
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
    app: &App,
    caller: &Identity,
    _: ListArchives,
) -> Result<ArchiveSummary, Failure> {
    let summary = app.archive_summary(caller).await?;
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
    app: &App,
    caller: &Identity,
    _: ListAnalysisArchive,
) -> Result<Vec<ArchivedAnalysis>, Failure> {
    let archived = app.list_archived(caller).await?;
    Ok(archived.iter().map(archived_analysis).collect())
}

async fn archive_image_analysis(
    app: &App,
    caller: &Identity,
    ArchiveImageAnalysis { body }: ArchiveImageAnalysis,
) -> Result<Vec<AnalysisArchiveAddResult>, Failure> {
    let ImageAnalysisReferences(digests) = body;
    let results = app.archive_images(caller, &digests).await?.into_iter();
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
    app: &App,
    caller: &Identity,
    GetArchivedAnalysis { image_digest: digest }: GetArchivedAnalysis,
) -> Result<ArchivedAnalysis, Failure> {
    Ok(archived_analysis(&app.get_archived(caller, &digest)?))
}

async fn delete_archived_analysis(
    app: &App,
    caller: &Identity,
    DeleteArchivedAnalysis { image_digest: digest, query }: DeleteArchivedAnalysis,
) -> Result<(), Failure> {
    let DeleteArchivedQuery { force } = query;
    app.delete_archived(caller, &digest, force.unwrap_or_default()).await?;
    Ok(())
}

async fn list_analysis_archive_rules(
    app: &App,
    caller: &Identity,
    ListAnalysisArchiveRules { query }: ListAnalysisArchiveRules,
) -> Result<Vec<AnalysisArchiveTransitionRule>, Failure> {
    let ListArchiveRulesQuery { system_global } = query;
    let rules = app.list_archive_rules(caller, system_global.unwrap_or(true))?;
    Ok(rules.into_iter().map(rule).collect())
}

async fn create_analysis_archive_rule(
    app: &App,
    caller: &Identity,
    CreateAnalysisArchiveRule { body }: CreateAnalysisArchiveRule,
) -> Result<AnalysisArchiveTransitionRule, Failure> {
    Ok(rule(app.add_archive_rule(caller, terms(&body)?).await?))
}

async fn get_analysis_archive_rule(
    app: &App,
    caller: &Identity,
    GetAnalysisArchiveRule { rule_id: id }: GetAnalysisArchiveRule,
) -> Result<AnalysisArchiveTransitionRule, Failure> {
    Ok(rule(app.get_archive_rule(caller, &id)?))
}

async fn delete_analysis_archive_rule(
    app: &App,
    caller: &Identity,
    DeleteAnalysisArchiveRule { rule_id: id }: DeleteAnalysisArchiveRule,
) -> Result<(), Failure> {
    app.delete_archive_rule(caller, &id).await?;
    Ok(())
}
