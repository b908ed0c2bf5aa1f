//! Looks up the images that a message is about: their names and findings, and whether they run.

use super::running::Running;
use super::{releases, requests};
use crate::checks::alerts::Reasons;
use crate::checks::names::ImageNames;
use crate::runtime::fault::Fault;
use crate::services::Services;
use kedge_artifact::digest::Digest;
use kedge_artifact::finding::Finding;
use kedge_artifact::reference::Reference;
use kedge_assess::Name;
use kedge_model::alert::OPENED_EVENT;
use kedge_model::evaluation::Action;
use kedge_model::image::Image;
use kedge_model::notification::{Delivery, IMAGE_VERDICT_EVENT, Resource, Topic};
use kedge_notify::asset::{AssetDetails, AssetFinding, AssetLookup, Fix, IMAGE_DIGEST, IMAGE_TAG};
use kedge_notify::limits::{ASSET_LOOKUP_TIMEOUT, ASSET_PLANS_MAX};
use kedge_state::alert::{TagStatus, newest_push, tag_status};
use kedge_state::row::StateError;
use kedge_state::{evaluation, image, policy, tag};
use kedge_storage::kv::View;
use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

/// Event types that report a verdict, which may be a failing one.
const VERDICT_EVENTS: [&str; 2] = [OPENED_EVENT, IMAGE_VERDICT_EVENT];

/// Returns the delivery with its supported releases and the risks of its requests, and the details of its images.
/// A message is sent without the parts that cannot be found in time.
pub(super) async fn look_up(services: &Services, delivery: &Delivery) -> (Delivery, AssetLookup) {
    let mut completed = delivery.clone();
    let mut found = AssetLookup::new();
    let complete = async {
        releases::add(services, &mut completed).await?;
        requests::add_risks(services, &mut completed).await
    };
    let lookups = futures::future::join(complete, fill(services, delivery, &mut found));

    let account = &delivery.account;
    match tokio::time::timeout(ASSET_LOOKUP_TIMEOUT, lookups).await {
        Ok((Ok(()), ())) => {}
        Ok((Err(error), ())) => {
            tracing::warn!(%account, %error, "failed to look up the releases or requests of a message");
        }
        Err(_) => tracing::warn!(%account, "timed out looking up the assets of a message"),
    }
    (completed, found)
}

async fn fill(services: &Services, delivery: &Delivery, found: &mut AssetLookup) {
    let (mut running, mut blocked) = (Running::default(), Vec::new());
    for topic in &delivery.topics {
        for resource in &topic.resources {
            let key = (topic.event.clone(), resource.account.clone(), resource.id.clone());
            let details = found.entry(key.clone()).or_default();
            if let Err(error) = describe(services, topic, resource, &mut running, details).await {
                tracing::warn!(account = %resource.account, %error, "failed to look up an asset of a message");
            }
            blocked.extend((!details.failed_rules.is_empty()).then_some((key, topic, resource)));
        }
    }
    // Plans come last, because they take the longest.
    let Some(planner) = services.notifications.planner.get() else { return };

    // A verdict may be about the same image as an alert, and is then omitted from chat.
    blocked.sort_by_key(|(_, topic, _)| topic.event != OPENED_EVENT);
    let mut plans: HashMap<_, Vec<Fix>> = HashMap::new();
    for (key, topic, resource) in blocked {
        let image = services.shared.handle.read(|view| find_image(view, topic, resource));
        let Ok(Some(image)) = image else { continue };

        let subject = (&resource.account, &resource.id, image.digest);
        if plans.len() < ASSET_PLANS_MAX && !plans.contains_key(&subject) {
            plans.insert(subject, planner(image, resource.id.clone()).await);
        }
        found.entry(key).or_default().fixes = plans.get(&subject).cloned().unwrap_or_default();
    }
}

/// Sets each of the details as soon as it is known, so that a timeout loses only the later ones.
async fn describe(
    services: &Services,
    topic: &Topic,
    resource: &Resource,
    running: &mut Running,
    details: &mut AssetDetails,
) -> Result<(), Fault> {
    let shared = &services.shared;
    let Some(image) = shared.handle.read(|view| find_image(view, topic, resource))? else {
        return Ok(());
    };
    details.digest = Some(image.digest);

    let is_named_by_digest = resource.id == image.digest.to_string();
    if is_named_by_digest {
        let names = shared.handle.read(|view| ImageNames::read(view, &image))?;
        details.name = names.as_names().display().map(str::to_owned);

        // The digest stands in for a tag that has moved, so that tag alone would name another image.
        if let Some(name) = details.name.as_mut().filter(|_| topic.resource_kind == IMAGE_TAG) {
            *name = earlier_build(name, &image);
        }
    } else if topic.event == OPENED_EVENT {
        // The tag's present image may pass, while an earlier one is in use.
        let present = shared.handle.read(|view| newest_push(view, &image.account, &resource.id))?;
        if !present.is_empty() && !present.contains(&image.digest) {
            details.name = Some(earlier_build(&resource.id, &image));
        }
    }

    let is_verdict = VERDICT_EVENTS.contains(&topic.event.as_str());
    if !is_verdict && topic.vulnerabilities.is_empty() {
        return Ok(());
    }
    let reasons = match is_verdict {
        true => failure_reasons(services, &image, &resource.id).await?,
        false => None,
    };
    details.failed_rules = reasons.iter().flat_map(|reasons| reasons.triggers()).collect();
    if !is_verdict || reasons.is_some() {
        let is_tag = topic.resource_kind == IMAGE_TAG && !is_named_by_digest;
        let name = is_tag.then(|| Name::of_full_tag(&resource.id));
        let sbom = services.results.sbom(&image).await?;
        let matches = services.matcher.findings(&image, name.as_ref(), sbom).await?;
        let is_reported = |finding: &&Finding| match &reasons {
            Some(reasons) => reasons.includes(finding),
            None => topic.vulnerabilities.iter().any(|it| it.id == *finding.display_id()),
        };
        details.findings = ranked(matches.findings.iter().filter(is_reported).collect());
    }
    details.is_running = running.status(shared, &image).await;
    Ok(())
}

/// Names an image whose tag has moved, with its platform if it belongs to an index.
fn earlier_build(tag: &str, image: &Image) -> String {
    let digest = image.digest.short();
    if image.parent_digest == image.digest {
        format!("{tag} (earlier build {digest})")
    } else {
        format!("{tag} (earlier build {digest}, {})", image.platform)
    }
}

/// Returns the image of a resource. Only the first event of a topic has kept its digest. For the
/// others, this is the image of the tag's alert, or else the image that the tag now points to.
pub(super) fn find_image(
    view: &dyn View,
    topic: &Topic,
    resource: &Resource,
) -> Result<Option<Image>, StateError> {
    if ![IMAGE_TAG, IMAGE_DIGEST].contains(&topic.resource_kind.as_str()) {
        return Ok(None);
    }
    let Resource { account, id, .. } = resource;
    let is_first = topic.resources.first() == Some(resource);
    let recorded = topic.details.iter().find(|(key, _)| is_first && key == IMAGE_DIGEST);
    let mut digest = recorded.map_or(id, |(_, digest)| digest).parse::<Digest>().ok();
    if digest.is_none()
        && topic.event == OPENED_EVENT
        && let Some(policy) = policy::active(view, account)?
        && let TagStatus::Fails(verdict) = tag_status(view, account, id, &policy.id)?
    {
        digest = Some(verdict.digest);
    }
    if digest.is_none()
        && let Ok(Reference { registry, repository, tag: Some(name), .. }) = id.parse()
    {
        let tag = tag::tag(view, account, &registry, &repository, &name)?;
        digest = tag.and_then(|tag| tag.history.first().map(|(digest, _)| *digest));
    }
    digest.map_or(Ok(None), |digest| image::brief(view, account, &digest))
}

/// Returns why the active policy stops an image, or `None` if it does not.
async fn failure_reasons(
    services: &Services,
    image: &Image,
    tag: &str,
) -> Result<Option<Arc<Reasons>>, Fault> {
    let verdict = services.shared.handle.read(|view| {
        let Some(policy) = policy::active(view, &image.account)? else { return Ok(None) };
        evaluation::latest(view, &image.account, &image.digest, tag, &policy.id)
    })?;
    match verdict.filter(|verdict| verdict.action == Action::Stop) {
        Some(verdict) => Ok(Some(services.evaluator.reasons(verdict.details).await?)),
        None => Ok(None),
    }
}

/// Returns each finding once, however many copies of the package exist, most urgent first.
fn ranked(mut findings: Vec<&Finding>) -> Vec<AssetFinding> {
    findings.sort_by_key(|it| Reverse((it.kev.is_some() || it.is_malware(), it.severity)));
    let mut seen = HashSet::new();
    findings.retain(|&it| seen.insert((it.display_id(), &it.package_name, &it.package_version)));
    let convert = |finding: &Finding| AssetFinding {
        id: finding.display_id().clone(),
        severity: finding.severity.as_str().to_owned(),
        known_exploited: finding.kev.is_some(),
        package: finding.package_name.clone(),
        version: finding.package_version.clone(),
        fixed_in: finding.fix.versions.join(", "),
    };
    findings.into_iter().map(convert).collect()
}
