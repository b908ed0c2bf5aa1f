//! The dates and authors of a migrated asset, and the hold on its notifications.

use super::parse_tags;
use crate::Context;
use crate::assets::{images, sources};
use crate::error::AppError;
use crate::identity::Identity;
use kedge_actors::checks::names;
use kedge_api::kedge::imports::{
    AnnotationAuthor, FindingDate, HISTORY_START, HistoryRequest, HoldImports, HoldRequest,
    ImportHistory, ReleaseImports,
};
use kedge_api::names::NAME_BYTES_MAX;
use kedge_artifact::advisory::FixState;
use kedge_artifact::anchore::package_name;
use kedge_artifact::finding::Finding;
use kedge_artifact::time::Timestamp;
use kedge_model::asset::StoredAsset;
use kedge_model::first_seen::{FindingKey, Sighting, Urgency};
use kedge_model::history::{AssetHistory, AssetId, Authorship, Change};
use kedge_model::permission::Permission;
use kedge_state::history::hold;
use kedge_state::row::StateError;
use kedge_state::{first_seen, listing};
use kedge_storage::kv::View;
use std::collections::{BTreeMap, BTreeSet, HashMap};

pub(super) async fn hold_imports(
    cx: &Context,
    caller: &Identity,
    HoldImports { body }: HoldImports,
) -> Result<(), AppError> {
    let HoldRequest { asset } = body;
    let parse = |name: String| match name.parse() {
        Ok(asset) if name.len() <= NAME_BYTES_MAX => Ok(asset),
        Ok(_) | Err(_) => {
            Err(AppError::invalid("asset: give the digest of an image, or the ID of a source"))
        }
    };
    let asset = asset.map(parse).transpose()?;

    cx.change(caller.caller(), Change::Hold { account: caller.account.clone(), asset }).await?;
    Ok(())
}

pub(super) async fn release_imports(
    cx: &Context,
    caller: &Identity,
    _: ReleaseImports,
) -> Result<(), AppError> {
    let account = &caller.account;
    loop {
        cx.change(caller.caller(), Change::Release { account: account.clone() }).await?;
        if cx.handle().read(|view| hold::is_released(view, account))? {
            return Ok(());
        }
    }
}

pub(super) async fn import_history(
    cx: &Context,
    caller: &Identity,
    ImportHistory { body }: ImportHistory,
) -> Result<(), AppError> {
    check(&body)?;
    let HistoryRequest {
        asset: name,
        added_at,
        analyzed_at,
        tags: detected,
        findings,
        annotations,
    } = body;

    let (id, asset): (AssetId, Box<dyn StoredAsset>) = if name.contains(':') {
        let image = images::analyzed_image(cx, caller, &name, Permission::GetImage).await?;
        (AssetId::Image(image.digest), Box::new(image))
    } else {
        let source = sources::find_source(cx, caller, &name).await?;
        (AssetId::Source(source.id.clone()), Box::new(source))
    };

    let mut sightings = Vec::new();
    if added_at.is_some() || !findings.is_empty() {
        let sbom = cx.system().results().sbom(&*asset).await?;
        let matches = cx.system().matcher().findings(&*asset, None, sbom).await?;
        let dated = date(&matches.findings, &findings, added_at);
        sightings = cx.handle().read(|view| by_repository(view, &*asset, &dated))?;
    }

    let mut tags = Vec::new();
    for (tag, time) in detected {
        let names = parse_tags(&[tag])?.into_iter();
        tags.extend(
            names.map(|(registry, repository, tag)| {
                (format!("{registry}/{repository}:{tag}"), time)
            }),
        );
    }

    let authorship = |AnnotationAuthor { uuid, author, created_at, updated_at }| Authorship {
        id: uuid,
        author,
        created_at,
        updated_at,
    };
    let history = AssetHistory {
        account: caller.account.clone(),
        asset: id,
        added_at,
        analyzed_at,
        tags,
        sightings,
        annotations: annotations.into_iter().map(authorship).collect(),
    };
    cx.change(caller.caller(), Change::Import(Box::new(history))).await?;
    Ok(())
}

fn check(request: &HistoryRequest) -> Result<(), AppError> {
    let of_annotations = request.annotations.iter().flat_map(|it| [it.created_at, it.updated_at]);
    let optional =
        [request.added_at, request.analyzed_at].into_iter().chain(of_annotations).flatten();
    let of_findings = request.findings.iter().map(|finding| finding.first_seen);

    let mut times = optional.chain(of_findings).chain(request.tags.values().copied());
    if let Some(time) = times.find(|time| *time < HISTORY_START) {
        return Err(AppError::invalid(format!(
            "the time {time} is before {HISTORY_START}; omit an unknown time"
        )));
    }

    let is_name = |author: &str| {
        (1..=NAME_BYTES_MAX).contains(&author.len()) && !author.contains(char::is_control)
    };
    if request.annotations.iter().all(|annotation| is_name(&annotation.author)) {
        Ok(())
    } else {
        Err(AppError::invalid(format!(
            "annotations: an author must be one line of 1 to {NAME_BYTES_MAX} bytes"
        )))
    }
}

/// Returns one sighting for each finding whose time is stated or can be estimated.
fn date(findings: &[Finding], dates: &[FindingDate], added_at: Option<Timestamp>) -> Vec<Sighting> {
    let mut stated: HashMap<(&str, String), Timestamp> = HashMap::new();
    for FindingDate { vulnerability, package, first_seen } in dates {
        let earliest = stated.entry((vulnerability, package.to_lowercase())).or_insert(*first_seen);
        *earliest = (*earliest).min(*first_seen);
    }

    let sighting = |finding: &Finding| {
        let names =
            [&finding.package_name, package_name(finding.package_kind, &finding.package_name)];
        let keys = finding
            .identity()
            .all_ids()
            .flat_map(|id| names.map(|name| (id.as_str(), name.to_lowercase())));
        let time = keys.filter_map(|key| stated.get(&key).copied()).min();
        let estimate = added_at.map(|added| added.max(finding.published.unwrap_or_default()));

        let urgency = Urgency {
            severity: finding.severity,
            is_exploited: finding.kev.is_some() || finding.is_malware(),
            is_fixable: finding.fix.state == FixState::Fixed,
            is_running: false,
        };
        Some(Sighting {
            key: FindingKey::of(finding.identity()),
            first_seen: time.or(estimate)?.into(),
            is_estimate: time.is_none(),
            gone_at: None,
            urgency,
        })
    };

    let by_key: BTreeMap<_, _> =
        findings.iter().filter_map(sighting).map(|it| (it.key, it)).collect();
    by_key.into_values().collect()
}

/// An earlier build of a tag dates only the findings that its repository still has.
fn by_repository(
    view: &dyn View,
    asset: &dyn StoredAsset,
    dated: &[Sighting],
) -> Result<Vec<(String, Vec<Sighting>)>, StateError> {
    let listed = listing::with_current_tags(view, asset.image().into_iter().cloned().collect())?;
    let is_current = listed.iter().all(|listed| !listed.tags.is_empty());
    let repositories: BTreeSet<String> =
        names::all(view, asset)?.iter().map(|name| name.full_repository()).collect();

    let mut all = Vec::new();
    for repository in repositories {
        let known =
            first_seen::of_repository(view, asset.account(), &repository)?.unwrap_or_default();
        let is_known = |new: &Sighting| known.binary_search_by_key(&new.key, |old| old.key).is_ok();

        let sightings: Vec<Sighting> =
            dated.iter().filter(|new| is_current || is_known(new)).copied().collect();
        if !sightings.is_empty() {
            all.push((repository, sightings));
        }
    }
    Ok(all)
}
