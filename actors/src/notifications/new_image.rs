//! Notifies about known exploited vulnerabilities in a newly analyzed image. Other findings are not
//! reported, because every build has hundreds.

use super::running::Running;
use super::series::line_of;
use crate::checks::matcher::Matcher;
use crate::images::results::Results;
use crate::runtime::fault::Fault;
use crate::runtime::shared::{Shared, blocking};
use kedge_artifact::advisory::FixState;
use kedge_model::alert::SERIES_LEVEL;
use kedge_model::command::{Command, entities};
use kedge_model::image::{Image, ImageTag};
use kedge_model::limits::CHANGES_NAMED_MAX;
use kedge_model::notification::{Change, ImageImpact, VulnerabilityFact};
use kedge_model::tokens::AccountName;
use kedge_state::row::StateError;
use kedge_state::{evaluation, image, inventory, notification, tag, version};
use kedge_storage::kv::View;
use std::collections::HashSet;

/// Reports the known exploited vulnerabilities that the tag's previous image did not have. An
/// analysis that repeats an earlier one reports nothing.
pub(crate) async fn notify_exploited(
    shared: &Shared,
    results: &Results,
    matcher: &Matcher,
    image: &Image,
) -> Result<(), Fault> {
    // Stop if there are no endpoints, because the cluster version may then not support the command
    // yet.
    let mut endpoints = shared.handle.read(|view| notification::endpoints(view, &image.account))?;
    let admin = AccountName::admin();
    endpoints.extend(shared.handle.read(|view| notification::endpoints(view, admin))?);
    if endpoints.is_empty()
        || shared.handle.read(|view| evaluation::is_analysis_repeated(view, image))?
    {
        return Ok(());
    }
    let mut facts = exploited(results, matcher, image).await?;
    if !facts.is_empty()
        && let Some(before) = before(shared, image)?
    {
        // If the previous image is unreadable, its findings were not reported either.
        let known = exploited(results, matcher, &before).await.unwrap_or_default();
        facts.retain(|fact| known.iter().all(|known| known.id != fact.id));
    }
    if facts.is_empty() {
        return Ok(());
    }
    facts.truncate(CHANGES_NAMED_MAX);
    let is_running = Running::default().has(shared, image).await;
    let (account, digest) = (image.account.clone(), image.digest);
    let news = ImageImpact { is_running, facts };

    let mut known_ids = exploited_in_line(shared, results, matcher, image).await?;
    known_ids.retain(|id| news.facts.iter().any(|fact| fact.id == *id));
    let change = if known_ids.is_empty() {
        Change::Arrived { account, digest, news }
    } else {
        Change::Rebuilt { account, digest, news, known_ids }
    };
    shared.propose(Command::Entity(Box::new(entities::Change::Notification(change)))).await?;
    Ok(())
}

/// Returns the IDs of the known exploited vulnerabilities in the previous build of the image's lines.
async fn exploited_in_line(
    shared: &Shared,
    results: &Results,
    matcher: &Matcher,
    image: &Image,
) -> Result<Vec<String>, Fault> {
    if shared.handle.read(version::level)? < SERIES_LEVEL {
        return Ok(Vec::new());
    }

    let handle = shared.handle.clone();
    let image = image.clone();
    let previous = blocking(move || Ok(handle.read(|view| previous_build(view, &image)))).await??;
    let Some(previous) = previous else { return Ok(Vec::new()) };

    let facts = exploited(results, matcher, &previous).await.unwrap_or_default();
    Ok(facts.into_iter().map(|fact| fact.id).collect())
}

/// Returns the last image that was analyzed earlier, and shares a line with this one.
fn previous_build(view: &dyn View, image: &Image) -> Result<Option<Image>, StateError> {
    let Some(ImageTag { registry, repository, .. }) = image.tags.first() else { return Ok(None) };
    let lines = |build: &Image| -> HashSet<String> {
        let tags =
            build.tags.iter().filter(|it| it.registry == *registry && it.repository == *repository);
        tags.map(|seen| line_of(&seen.tag)).collect()
    };
    let order = |build: &Image| (build.analyzed_at, build.digest);

    let mut builds = image::of_repository(view, &image.account, (registry, repository))?;
    builds.retain(|build| build.result.is_some() && order(build) < order(image));
    builds.sort_by_key(order);

    // An image without a tag may continue any line of its repository.
    if image.tags.iter().all(|seen| inventory::is_untagged(&seen.tag)) {
        return Ok(builds.pop());
    }

    let image_lines = lines(image);
    Ok(builds.into_iter().rfind(|build| !lines(build).is_disjoint(&image_lines)))
}

/// Returns each known exploited vulnerability once, most severe first.
async fn exploited(
    results: &Results,
    matcher: &Matcher,
    image: &Image,
) -> Result<Vec<VulnerabilityFact>, Fault> {
    let sbom = results.sbom(image).await?;
    let matches = matcher.findings(image, None, sbom).await?;
    let mut facts: Vec<VulnerabilityFact> = Vec::new();
    for finding in matches.findings.iter().filter(|finding| finding.kev.is_some()) {
        let id = finding.display_id();
        let has_fix = finding.fix.state == FixState::Fixed;
        if let Some(known) = facts.iter_mut().find(|fact| fact.id == *id) {
            known.has_fix |= has_fix;
        } else {
            let severity = finding.severity;
            facts.push(VulnerabilityFact { id: id.clone(), severity, is_exploited: true, has_fix });
        }
    }
    Ok(facts)
}

/// Returns the previous image of the image's newest tag.
fn before(shared: &Shared, image: &Image) -> Result<Option<Image>, Fault> {
    let (account, Some(seen)) = (&image.account, image.tags.first()) else { return Ok(None) };
    let tag = shared
        .handle
        .read(|view| tag::tag(view, account, &seen.registry, &seen.repository, &seen.tag))?;
    let history = tag.map(|tag| tag.history).unwrap_or_default();
    let mut older = history.iter().skip_while(|(digest, _)| *digest != image.digest);
    let Some((digest, _)) = older.nth(1) else { return Ok(None) };
    Ok(shared.handle.read(|view| image::get(view, account, digest))?)
}
