//! Names the supported releases that a message's findings or alerts affect.

use super::assets::find_image;
use crate::estate::Estate;
use crate::estate::finding_list::{FindingQuery, Grouping};
use crate::runtime::fault::Fault;
use crate::runtime::shared::blocking;
use crate::services::Services;
use crate::usage::{SupportedRelease, supported_releases};
use kedge_artifact::digest::Digest;
use kedge_model::alert::{Alert, OPENED_EVENT};
use kedge_model::limits::{GATHER_MS, TOPIC_RELEASE_BYTES_MAX, TOPIC_RELEASES_MAX};
use kedge_model::notification::{Delivery, RELEASE_DETAIL, Topic};
use kedge_model::tokens::AccountName;
use kedge_notify::asset::IMAGE_TAG;
use kedge_state::alert;
use kedge_state::row::StateError;
use kedge_storage::kv::View;
use std::collections::{BTreeSet, HashMap, HashSet};

/// The result of [`supported_releases`].
type ReleasedAssets = HashMap<Digest, BTreeSet<SupportedRelease>>;

/// Returns the released assets that have a finding of the query.
pub async fn assets_with(
    estate: &Estate,
    account: &AccountName,
    query: &FindingQuery,
    released: &ReleasedAssets,
) -> Result<Vec<Digest>, Fault> {
    let mut among: HashSet<Digest> = released.keys().copied().collect();
    among.retain(|asset| query.assets.among.as_ref().is_none_or(|only| only.contains(asset)));
    if among.is_empty() {
        return Ok(Vec::new());
    }

    let mut query =
        FindingQuery { offset: 0, limit: among.len(), ..query.regrouped(Grouping::Asset) };
    query.assets.among = Some(among);
    let rows = estate.findings(account, query).await?.page.rows;
    Ok(rows.iter().map(|row| row.asset.digest).collect())
}

/// Returns the details that name the releases of these assets. One more than is shown indicates that
/// there are others.
#[must_use]
pub fn details(released: &ReleasedAssets, assets: &[Digest]) -> Vec<(String, String)> {
    let releases = assets.iter().filter_map(|asset| released.get(asset)).flatten();
    let names: BTreeSet<String> = releases.map(ToString::to_string).collect();

    let detail = |mut name: String| {
        if name.len() > TOPIC_RELEASE_BYTES_MAX {
            name.truncate(name.floor_char_boundary(TOPIC_RELEASE_BYTES_MAX - '…'.len_utf8()));
            name.push('…');
        }
        (RELEASE_DETAIL.to_owned(), name)
    };
    names.into_iter().take(TOPIC_RELEASES_MAX + 1).map(detail).collect()
}

/// Returns true for opened alerts and for the new vulnerabilities of images. Messages from the findings
/// list store their releases, because only their query limits them to a team or selection.
fn reports_problem(topic: &Topic) -> bool {
    topic.event == OPENED_EVENT
        || (topic.resource_kind == IMAGE_TAG && !topic.vulnerabilities.is_empty())
}

/// Adds the releases of the endpoint's own account to a message that is about to be sent.
pub(super) async fn add(services: &Services, delivery: &mut Delivery) -> Result<(), Fault> {
    if !delivery.topics.iter().any(reports_problem) {
        return Ok(());
    }

    let account = delivery.account.clone();
    let handle = services.shared.handle.clone();
    let released =
        blocking(move || Ok(handle.read(|view| supported_releases(view, &account)))).await??;
    if released.is_empty() {
        return Ok(());
    }

    for index in 0..delivery.topics.len() {
        let topic = &delivery.topics[index];
        if !reports_problem(topic) {
            continue;
        }

        let mut assets = services.shared.handle.read(|view| named_images(view, delivery, topic))?;
        let is_long = topic.count as usize > topic.resources.len();
        let has_others = is_long || (topic.event != OPENED_EVENT && !assets.is_empty());

        // The named images come first, because the search for the others can time out.
        set_releases(&mut delivery.topics[index], details(&released, &assets));
        if has_others {
            let topic = &delivery.topics[index];
            assets.extend(unnamed_assets(services, delivery, topic, &released).await?);
            set_releases(&mut delivery.topics[index], details(&released, &assets));
        }
    }
    Ok(())
}

fn set_releases(topic: &mut Topic, releases: Vec<(String, String)>) {
    topic.details.retain(|(key, _)| key != RELEASE_DETAIL);
    topic.details.extend(releases);
}

fn named_images(
    view: &dyn View,
    delivery: &Delivery,
    topic: &Topic,
) -> Result<Vec<Digest>, StateError> {
    let mut images = Vec::new();
    for resource in topic.resources.iter().filter(|it| it.account == delivery.account) {
        images.extend(find_image(view, topic, resource)?.map(|image| image.digest));
    }
    Ok(images)
}

/// A topic stores only its first images, and no source or SBOM. Returns the released assets that have one of
/// its vulnerabilities, or else the images whose alerts are as new as the message.
async fn unnamed_assets(
    services: &Services,
    delivery: &Delivery,
    topic: &Topic,
    released: &ReleasedAssets,
) -> Result<Vec<Digest>, Fault> {
    if topic.event != OPENED_EVENT {
        let mut query = FindingQuery::default();
        query.findings.vulnerabilities =
            topic.vulnerabilities.iter().map(|it| it.id.clone()).collect();
        return assets_with(&services.estate, &delivery.account, &query, released).await;
    }

    // An alert opens shortly before it is announced.
    let since = delivery.created_at.plus_ms(-GATHER_MS);
    let is_new = move |alert: &Alert| alert.created_at >= since;
    let account = delivery.account.clone();
    let handle = services.shared.handle.clone();
    let read = move |view: &dyn View| alert::list(view, &account, false, &is_new, usize::MAX);

    let alerts = blocking(move || Ok(handle.read(read))).await??;
    Ok(alerts.into_iter().map(|alert| alert.digest).collect())
}
