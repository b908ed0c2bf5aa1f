//! Handlers for archived images and archive rules.

use crate::Context;
use crate::assets::images::parse_image_digest;
use crate::error::AppError;
use crate::handler::Handlers;
use crate::identity::Identity;
use crate::limits::ARCHIVE_REQUEST_IMAGES_MAX;
use kedge_api::anchore::archives::{
    AnalysisArchiveAddResult, AnalysisArchiveRulesSummary, AnalysisArchiveSummary,
    AnalysisArchiveTransitionRule, AnalysisArchiveTransitionRuleExclude, ArchiveAddStatus,
    ArchiveImageAnalysis, ArchiveStatus, ArchiveSummary, ArchiveTagEntry, ArchiveTransition,
    ArchivedAnalysis, CreateAnalysisArchiveRule, DeleteAnalysisArchiveRule, DeleteArchivedAnalysis,
    DeleteArchivedQuery, GetAnalysisArchiveRule, GetArchivedAnalysis, ImageAnalysisReferences,
    ImageSelector, ListAnalysisArchive, ListAnalysisArchiveRules, ListArchiveRulesQuery,
    ListArchives, Operations,
};
use kedge_artifact::digest::Digest;
use kedge_cluster::Handle;
use kedge_model::archive::{
    Answer, ArchivedImage, Change, Exclude, Moved, Rule, Selector, Terms, Transition,
};
use kedge_model::image::ImageTag;
use kedge_model::limits::ARCHIVE_IMAGES_MAX;
use kedge_model::permission::Permission;
use kedge_model::rejection::{Rejection, RejectionCode};
use kedge_state::row::StateError;
use kedge_state::{archive, image, tag};

const RUNNING_REFUSAL: &str = "the image is running, and archived images are no longer checked; \
                               archive it after its workloads have stopped";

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

fn to_api_image(archived: &ArchivedImage) -> ArchivedAnalysis {
    let ArchivedImage { ref image, archived_at, size_bytes, .. } = *archived;
    let entry = |tag: &ImageTag| ArchiveTagEntry {
        pull_string: tag.full_tag(),
        registry: tag.registry.clone(),
        repository: tag.repository.clone(),
        tag: tag.tag.clone(),
        detected_at: tag.detected_at,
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

pub(super) const fn to_api_transition(transition: Transition) -> ArchiveTransition {
    match transition {
        Transition::Archive => ArchiveTransition::Archive,
        Transition::Delete => ArchiveTransition::Delete,
    }
}

fn to_api_rule(rule: Rule) -> AnalysisArchiveTransitionRule {
    let Rule { id, terms, created_at, .. } = rule;
    let selector = |it: Selector| ImageSelector {
        registry: Some(it.registry),
        repository: Some(it.repository),
        tag: Some(it.tag),
    };
    let Exclude { selector: excluded, expiration_days, last_seen_days } = terms.exclude;
    let exclude = AnalysisArchiveTransitionRuleExclude {
        selector: excluded.map(selector),
        // In the API contract, -1 means never.
        expiration_days: Some(expiration_days.map_or(-1, i64::from)),
        last_seen_in_days: last_seen_days.map(i64::from),
    };
    AnalysisArchiveTransitionRule {
        selector: Some(selector(terms.selector)),
        rule_id: Some(id),
        tag_versions_newer: Some(i64::from(terms.versions_newer)),
        analysis_age_days: Some(i64::from(terms.age_days)),
        transition: to_api_transition(terms.transition),
        system_global: Some(terms.is_global),
        created_at: Some(created_at.to_string()),
        last_updated: Some(created_at.to_string()),
        exclude: Some(exclude),
        max_images_per_account: terms.images_max.map(i64::from),
    }
}

/// Checks the range of a count. The API contract has no unsigned integers.
fn parse_count(name: &str, value: i64) -> Result<u32, AppError> {
    let text = format!("'{name}' must be between 0 and {}, not {value}", u32::MAX);
    u32::try_from(value).map_err(|_| AppError::Malformed(text))
}

/// Converts a selector. An empty or absent pattern matches everything.
fn parse_selector(selector: &ImageSelector) -> Selector {
    let ImageSelector { registry, repository, tag } = selector;
    let pattern = |text: &Option<String>| {
        let text = text.as_deref().filter(|text| !text.is_empty());
        text.unwrap_or("*").to_owned()
    };
    Selector { registry: pattern(registry), repository: pattern(repository), tag: pattern(tag) }
}

pub(super) fn parse_terms(body: &AnalysisArchiveTransitionRule) -> Result<Terms, AppError> {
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

    // Anchore returns -1 for a condition that a rule does not have.
    let [age, newer, images_max] =
        [age, newer, images_max].map(|it| it.filter(|value| *value != -1));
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
    let has_pattern = |it: &ImageSelector| {
        let texts = [&it.registry, &it.repository, &it.tag];
        texts.into_iter().flatten().any(|text| !text.is_empty())
    };
    let last_seen = last_seen_in_days.filter(|days| *days > 0);
    let exclude = Exclude {
        selector: excluded.as_ref().filter(|it| has_pattern(it)).map(parse_selector),
        expiration_days: expiration_days.and_then(|days| u32::try_from(days).ok()),
        last_seen_days: last_seen.map(|days| parse_count("last_seen_in_days", days)).transpose()?,
    };
    Ok(Terms {
        transition: match transition {
            ArchiveTransition::Archive => Transition::Archive,
            ArchiveTransition::Delete => Transition::Delete,
        },
        selector: parse_selector(&selected.clone().unwrap_or_default()),
        age_days: parse_count("analysis_age_days", age.unwrap_or_default())?,
        versions_newer: parse_count("tag_versions_newer", newer.unwrap_or_default())?,
        is_global: system_global.unwrap_or_default(),
        images_max: images_max.map(|max| parse_count("max_images_per_account", max)).transpose()?,
        exclude,
    })
}

fn archived_not_found() -> AppError {
    Rejection::new(RejectionCode::ArchivedNotFound, "archived image not found").into()
}

fn refusal_reason(moved: Moved) -> Option<&'static str> {
    match moved {
        Moved::Done => None,
        Moved::NotFound => Some("image not found"),
        Moved::NotAnalyzed => Some("the image is not analyzed, so there is nothing to archive"),
        Moved::Busy => Some("the image is being analyzed; try again later"),
    }
}

/// Returns an archived image with all its tags, including the separately stored older tags.
fn find_archived(
    cx: &Context,
    caller: &Identity,
    digest: &Digest,
) -> Result<ArchivedImage, AppError> {
    let found = cx.handle().read(|view| {
        let Some(mut archived) = archive::get(view, &caller.account, digest)? else {
            return Ok(None);
        };
        let older = tag::older_tags(view, &archived.image)?;
        archived.image.tags.extend(older);
        Ok::<_, StateError>(Some(archived))
    })?;
    found.ok_or_else(archived_not_found)
}

async fn list_archives(
    cx: &Context,
    caller: &Identity,
    _: ListArchives,
) -> Result<ArchiveSummary, AppError> {
    let account = caller.account.clone();
    let count = move |handle: &Handle| {
        handle.read(|view| {
            let (images, rules) = (archive::list(view, &account)?, archive::rules(view, &account)?);
            Ok::<_, StateError>(ArchiveSummary {
                images: AnalysisArchiveSummary {
                    total_image_count: images.len() as u64,
                    total_tag_count: images.iter().map(|it| it.image.tags.len() as u64).sum(),
                    total_data_bytes: images.iter().map(|it| it.size_bytes).sum(),
                    last_updated: images.iter().map(|it| it.archived_at).max(),
                },
                rules: AnalysisArchiveRulesSummary {
                    count: rules.len() as u64,
                    last_updated: rules.iter().map(|it| it.created_at).max(),
                },
            })
        })
    };
    cx.read_blocking(count).await
}

async fn list_analysis_archive(
    cx: &Context,
    caller: &Identity,
    _: ListAnalysisArchive,
) -> Result<Vec<ArchivedAnalysis>, AppError> {
    let account = caller.account.clone();
    let read = move |handle: &Handle| handle.read(|view| archive::list(view, &account));
    let mut images = cx.read_blocking(read).await?;
    images.sort_by_key(|it| (std::cmp::Reverse(it.archived_at), it.image.digest));
    Ok(images.iter().map(to_api_image).collect())
}

/// Returns one result per digest, in request order. Running images are not archived.
async fn archive_image_analysis(
    cx: &Context,
    caller: &Identity,
    ArchiveImageAnalysis { body }: ArchiveImageAnalysis,
) -> Result<Vec<AnalysisArchiveAddResult>, AppError> {
    let ImageAnalysisReferences(texts) = body;
    if texts.len() > ARCHIVE_REQUEST_IMAGES_MAX {
        return Err(AppError::invalid(format!(
            "too many images in one request (limit: {ARCHIVE_REQUEST_IMAGES_MAX})"
        )));
    }
    let (account, archives) = (&caller.account, cx.system().archives());
    let running = archives.running(account).await?;
    let mut refusals = Vec::with_capacity(texts.len());
    let mut candidates: Vec<(usize, Digest)> = Vec::new();
    for (index, text) in texts.iter().enumerate() {
        let refusal = match text.parse::<Digest>() {
            Err(error) => Some(error.to_string()),
            Ok(digest) => {
                let image = cx.handle().read(|view| image::get(view, account, &digest))?;
                let is_running = image.is_some_and(|image| running.has(&image));
                if !is_running {
                    candidates.push((index, digest));
                }
                is_running.then(|| RUNNING_REFUSAL.to_owned())
            }
        };
        refusals.push(refusal);
    }
    for batch in candidates.chunks(ARCHIVE_IMAGES_MAX) {
        let digests: Vec<Digest> = batch.iter().map(|(_, digest)| *digest).collect();
        let images = archives.with_sizes(account, &digests)?;
        let change = Change::Archive { account: account.clone(), images, rule: None };
        let Answer::Moved(moved) = cx.change(caller.caller(), change).await? else {
            return Err(AppError::unexpected("archived images"));
        };
        for ((index, _), moved) in batch.iter().zip(moved) {
            refusals[*index] = refusal_reason(moved).map(str::to_owned);
        }
    }
    let results =
        texts.into_iter().zip(refusals).map(|(digest, refusal)| AnalysisArchiveAddResult {
            digest,
            status: match refusal {
                Some(_) => ArchiveAddStatus::Error,
                None => ArchiveAddStatus::Archived,
            },
            detail: refusal.unwrap_or_default(),
        });
    Ok(results.collect())
}

async fn get_archived_analysis(
    cx: &Context,
    caller: &Identity,
    GetArchivedAnalysis { image_digest: digest }: GetArchivedAnalysis,
) -> Result<ArchivedAnalysis, AppError> {
    Ok(to_api_image(&find_archived(cx, caller, &parse_image_digest(&digest)?)?))
}

async fn delete_archived_analysis(
    cx: &Context,
    caller: &Identity,
    DeleteArchivedAnalysis { image_digest: digest, query }: DeleteArchivedAnalysis,
) -> Result<(), AppError> {
    let DeleteArchivedQuery { force } = query;
    let force = force.unwrap_or_default();
    let (account, digest) = (caller.account.clone(), parse_image_digest(&digest)?);
    let archived = find_archived(cx, caller, &digest)?;
    if !force && cx.system().archives().running(&account).await?.has(&archived.image) {
        let text = "the image is running; restore it, or delete it with force";
        return Err(AppError::refused(400, "image_running", text));
    }
    let change = Change::Delete { account, digests: vec![digest], rule: None };
    match cx.change(caller.caller(), change).await? {
        Answer::Moved(moved) if moved == [Moved::Done] => Ok(()),
        Answer::Moved(_) => Err(archived_not_found()),
        Answer::Image(_) | Answer::Rule(_) | Answer::Done => {
            Err(AppError::unexpected("a deletion"))
        }
    }
}

async fn list_analysis_archive_rules(
    cx: &Context,
    caller: &Identity,
    ListAnalysisArchiveRules { query }: ListAnalysisArchiveRules,
) -> Result<Vec<AnalysisArchiveTransitionRule>, AppError> {
    let ListArchiveRulesQuery { system_global } = query;
    let mut rules = cx.system().archives().rules(&caller.account)?;
    rules.retain(|rule| system_global.unwrap_or(true) || !rule.terms.is_global);
    rules.sort_by_key(|rule| rule.created_at);
    Ok(rules.into_iter().map(to_api_rule).collect())
}

/// Stores a rule, which is applied within an hour.
async fn create_analysis_archive_rule(
    cx: &Context,
    caller: &Identity,
    CreateAnalysisArchiveRule { body }: CreateAnalysisArchiveRule,
) -> Result<AnalysisArchiveTransitionRule, AppError> {
    let terms = parse_terms(&body)?;
    if terms.is_global {
        cx.allow_system(caller, Permission::CreateArchiveRule)?;
    }
    let change = Change::AddRule { account: caller.account.clone(), terms: Box::new(terms) };
    match cx.change(caller.caller(), change).await? {
        Answer::Rule(rule) => Ok(to_api_rule(*rule)),
        Answer::Image(_) | Answer::Moved(_) | Answer::Done => Err(AppError::unexpected("a rule")),
    }
}

async fn get_analysis_archive_rule(
    cx: &Context,
    caller: &Identity,
    GetAnalysisArchiveRule { rule_id: id }: GetAnalysisArchiveRule,
) -> Result<AnalysisArchiveTransitionRule, AppError> {
    let rules = cx.system().archives().rules(&caller.account)?;
    rules.into_iter().find(|rule| rule.id == id).map(to_api_rule).ok_or_else(|| {
        Rejection::new(RejectionCode::ArchiveRuleNotFound, "archive rule not found").into()
    })
}

/// Deletes a rule. The images that the rule archived stay in the archive.
async fn delete_analysis_archive_rule(
    cx: &Context,
    caller: &Identity,
    DeleteAnalysisArchiveRule { rule_id: id }: DeleteAnalysisArchiveRule,
) -> Result<(), AppError> {
    let rules = cx.handle().read(|view| archive::rules(view, &caller.account))?;
    if rules.iter().any(|rule| rule.id == id && rule.terms.is_global) {
        cx.allow_system(caller, Permission::DeleteArchiveRule)?;
    }
    cx.change(caller.caller(), Change::DeleteRule { account: caller.account.clone(), id }).await?;
    Ok(())
}
