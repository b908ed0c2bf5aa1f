//! Retired builds. `evidence` reads the facts, `lines` finds the superseded and inactive builds, and
//! `protection` the builds that stay current anyway. `marks` stores the result in the replicated
//! state, from which lists and alerts read it. See `docs/decisions/044-superseded-builds.md`.

mod evidence;
mod lines;
mod marks;
mod protection;

pub use lines::{INACTIVE_DAYS, InactiveReason, KeepReason};

use super::finding_list::{Asset, DatedImage};
use super::{Estate, off_thread};
use crate::checks::names::repository_part;
use crate::runtime::fault::Fault;
use crate::runtime::pinned::Priority;
use crate::usage::{self, AssetsInUse};
use evidence::Evidence;
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::build::Settings;
use kedge_model::image::Image;
use kedge_model::tokens::AccountName;
use kedge_model::usage::UseReason;
use kedge_state::row::StateError;
use kedge_storage::kv::View;
use lines::{Member, Standing};
use protection::Protections;
use std::collections::HashSet;
use std::sync::Arc;

/// Whether a tagged image is retired, or why it is not.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BuildStatus {
    /// By the newest build of its line, which has this name.
    Superseded(Digest, String),
    Inactive(InactiveReason),
    /// By the tag with this name.
    Kept(KeepReason, String),
    /// It is not inactive, and the account does not supersede builds.
    Active,
    InUse(UseReason),
}

impl BuildStatus {
    #[must_use]
    pub const fn is_retired(&self) -> bool {
        matches!(self, Self::Superseded(..) | Self::Inactive(_))
    }
}

pub struct PlannedBuild {
    pub asset: Arc<Asset>,
    pub status: BuildStatus,
    updated_at: Timestamp,
    active_at: Timestamp,
}

/// The builds of one line, oldest first, each with its time.
pub(crate) struct LineHistory {
    /// The name of the newest build.
    pub(crate) name: String,
    pub(crate) builds: Vec<(Timestamp, Digest)>,
}

impl Estate {
    /// Returns the status that each tagged, analyzed image has under these settings. With `near`, only the
    /// result for that image is complete. Returns `None` while the node is still reading build times.
    pub async fn plan_builds(
        &self,
        account: &AccountName,
        settings: &Settings,
        near: Option<&Image>,
    ) -> Result<Option<Vec<PlannedBuild>>, Fault> {
        let Some(mut images) = self.dated_images(account).await? else { return Ok(None) };
        if let Some(image) = near {
            keep_repositories_of(&mut images, &image.digest);
        }

        // An agent that stops reporting does not show that its images have stopped.
        let shared = Arc::clone(&self.indexer.shared);
        let containers = usage::containers(&shared, account, Timestamp(i64::MIN)).await?;
        let in_use = AssetsInUse::read_complete(&shared, account).await?;

        let account = account.clone();
        let settings = settings.clone();
        let now = shared.guarded_now()?;
        let plan = move |view: &dyn View| {
            let evidence = Evidence::read(view, &account, images)?;
            let protections =
                Protections::read(view, &account, &containers, &evidence.rows, in_use)?;
            Ok::<_, StateError>(statuses(&evidence, &settings, &protections, now))
        };

        // A plan for a large account reads all its images for seconds.
        let priority = if near.is_some() { Priority::Normal } else { Priority::Background };
        Ok(Some(off_thread(move || Ok(priority.run(|| shared.handle.read(plan))?)).await?))
    }

    /// Returns the newest build that the image replaces in one of its lines.
    pub async fn previous_build(
        &self,
        settings: &Settings,
        image: &Image,
    ) -> Result<Option<Digest>, Fault> {
        let mut images = self.dated_images(&image.account).await?.unwrap_or_default();
        let digest = image.digest;
        let account = image.account.clone();
        let settings = settings.clone();
        let handle = self.indexer.shared.handle.clone();

        off_thread(move || {
            keep_repositories_of(&mut images, &digest);
            let evidence = handle.read(|view| Evidence::read(view, &account, images))?;

            let position = evidence.rows.iter().position(|row| row.digest == digest);
            let previous = position.and_then(|it| evidence.lines(&settings).previous(it));
            Ok(previous.map(|position| evidence.rows[position].digest))
        })
        .await
    }

    /// Returns the lines with superseded builds, and all tags that they stand for.
    pub(crate) async fn line_histories(
        &self,
        account: &AccountName,
    ) -> Result<(Vec<LineHistory>, HashSet<String>), Fault> {
        let handle = self.indexer.shared.handle.clone();
        let settings = handle.read(|view| kedge_state::build::settings(view, account))?;
        if !settings.is_some_and(|it| it.is_enabled) {
            return Ok(Default::default());
        }

        let images = self.dated_images(account).await?.unwrap_or_default();
        let account = account.clone();
        off_thread(move || {
            let evidence = handle.read(|view| Evidence::read(view, &account, images))?;
            Ok(histories(&evidence))
        })
        .await
    }
}

/// Keeps the images that share a repository with the image `digest`.
fn keep_repositories_of(images: &mut Vec<DatedImage>, digest: &Digest) {
    let own = images.iter().filter(|image| image.asset.digest == *digest);
    let names = own.flat_map(|image| image.asset.tags());
    let repositories: HashSet<String> = names.map(|it| repository_part(it).to_owned()).collect();

    let is_near = |name: &String| repositories.contains(repository_part(name));
    images.retain(|image| image.asset.tags().iter().any(is_near));
}

fn statuses(
    evidence: &Evidence,
    settings: &Settings,
    protections: &Protections,
    now: Timestamp,
) -> Vec<PlannedBuild> {
    let standings = evidence.minor_lines().standings();
    let inactivity = evidence.lines(settings).inactivity(now.0);

    let plan = |(position, row): (usize, &Image)| {
        let standing = standings[position].filter(|_| settings.is_enabled);
        let inactive = inactivity[position].filter(|_| settings.retires_inactive);
        let status = match (standing, inactive) {
            (Some(Standing::Replaced(newer, name)), _) => {
                BuildStatus::Superseded(evidence.rows[newer].digest, name.to_owned())
            }
            (_, Some(reason)) => BuildStatus::Inactive(reason),
            (Some(Standing::Kept(reason, name)), None) => {
                BuildStatus::Kept(reason, name.to_owned())
            }
            (None, None) => BuildStatus::Active,
        };

        PlannedBuild {
            asset: Arc::clone(&evidence.assets[position]),
            status: if status.is_retired() {
                protections.of(row).unwrap_or(status)
            } else {
                status
            },
            updated_at: row.last_updated,
            active_at: Timestamp(evidence.builds[position].active_at_ms),
        }
    };
    evidence.rows.iter().enumerate().map(plan).collect()
}

/// A build counts in only one line. Lines of versions come first, because a line of commits mixes the
/// builds of all maintained releases.
fn histories(evidence: &Evidence) -> (Vec<LineHistory>, HashSet<String>) {
    let is_superseded = |member: &Member<'_>| evidence.assets[member.build].is_superseded;
    let lines = evidence.minor_lines();

    let mut histories = Vec::new();
    let mut tags = HashSet::new();
    let mut counted = HashSet::new();
    for line in &lines.all {
        if !line.iter().any(is_superseded) {
            continue;
        }

        // A fix in a preview has not reached the releases.
        let has_release = line.iter().any(|member| !member.is_preview);
        let mut members: Vec<&Member<'_>> = line.iter().collect();
        members.retain(|member| !(has_release && member.is_preview));
        tags.extend(members.iter().map(|member| member.tag.name.clone()));
        members.retain(|member| counted.insert(member.build));

        let Some(newest) = members.first() else { continue };
        let mut latest = Timestamp(i64::MIN);
        let dated = members.iter().rev().map(|member| {
            latest = latest.max(Timestamp(evidence.builds[member.build].time_ms()));
            (latest, evidence.rows[member.build].digest)
        });
        histories.push(LineHistory { name: newest.tag.name.clone(), builds: dated.collect() });
    }

    // A tag also stands for the builds of other platforms, whose lines may have no history.
    let others = lines.all.iter().flatten().filter(|it| !counted.contains(&it.build));
    for member in others {
        tags.remove(&member.tag.name);
    }
    (histories, tags)
}
