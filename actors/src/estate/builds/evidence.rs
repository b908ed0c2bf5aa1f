//! Reads the facts by which builds are compared.

use super::lines::{Build, BuildTag, Lines};
use crate::estate::finding_list::{Asset, DatedImage};
use crate::estate::indexer::active_policy;
use kedge_artifact::text::wildcard;
use kedge_model::build::Settings;
use kedge_model::evaluation::Action;
use kedge_model::image::Image;
use kedge_model::tokens::AccountName;
use kedge_state::inventory::is_untagged;
use kedge_state::row::StateError;
use kedge_state::{build, evaluation, image, inventory, tag};
use kedge_storage::kv::View;
use std::sync::Arc;

/// Analyzed images that a tag points to. All lists have the same order.
#[derive(Default)]
pub(super) struct Evidence {
    pub(super) assets: Vec<Arc<Asset>>,
    pub(super) rows: Vec<Image>,
    pub(super) builds: Vec<Build>,
}

impl Evidence {
    /// Blocks.
    pub(super) fn read(
        view: &dyn View,
        account: &AccountName,
        images: Vec<DatedImage>,
    ) -> Result<Self, StateError> {
        let has_inventory = !inventory::list(view, account)?.is_empty();
        let policy = active_policy(view, account)?;

        let mut evidence = Self::default();
        for DatedImage { asset, built_at } in images {
            let Some(row) = image::brief(view, account, &asset.digest)? else { continue };
            let activity = build::activity(view, &row)?;
            let is_pull_request = |name: &String| BuildTag::new(name).parsed.is_pull_request;

            evidence.builds.push(Build {
                tags: read_tags(view, &asset, &row, &activity.deleted_tags)?,
                platform: asset.platform.to_string(),
                built_at_ms: built_at.map(|at| at.0),
                added_at_ms: asset.added_at.0,
                active_at_ms: activity.at.0,
                has_unread_files: asset.has_unread_files,
                was_pull_request: asset.names().former.iter().any(is_pull_request),
                may_be_deployed: !has_inventory && has_passed(view, account, &asset, &policy)?,
            });
            evidence.assets.push(asset);
            evidence.rows.push(row);
        }
        Ok(evidence)
    }

    /// Returns the lines in which builds are superseded. A higher minor version is no evidence that a
    /// lower one is unused.
    pub(super) fn minor_lines(&self) -> Lines<'_> {
        Lines::new(&self.builds, |_| true)
    }

    /// Returns the lines whose newest builds never become inactive.
    pub(super) fn lines(&self, settings: &Settings) -> Lines<'_> {
        let patterns: Vec<String> =
            settings.minor_lines.iter().map(|it| it.to_lowercase()).collect();
        Lines::new(&self.builds, |repository| matches(&patterns, repository))
    }
}

/// The placeholder of an image that was added by digest counts only if the image has no other tag.
fn read_tags(
    view: &dyn View,
    asset: &Asset,
    row: &Image,
    deleted: &[String],
) -> Result<Vec<BuildTag>, StateError> {
    let is_placeholder = |name: &String| name.rsplit(':').next().is_some_and(is_untagged);
    let has_tag = !asset.tags().iter().all(is_placeholder);

    let mut tags = Vec::new();
    for name in asset.tags().iter().filter(|name| !(has_tag && is_placeholder(name))) {
        let has_moved = has_moved(view, row, name)?;
        tags.push(BuildTag {
            has_moved,
            is_deleted: deleted.contains(name),
            ..BuildTag::new(name)
        });
    }
    Ok(tags)
}

/// Returns true if the tag has pointed to another image of the same platform.
fn has_moved(view: &dyn View, image: &Image, name: &str) -> Result<bool, StateError> {
    let (registry, path) = name.split_once('/').unwrap_or_default();
    let (repository, tag) = path.rsplit_once(':').unwrap_or_default();
    let row = tag::tag(view, &image.account, registry, repository, tag)?;

    let digests = row.into_iter().flat_map(|row| row.history).map(|(digest, _)| digest);
    for digest in digests.filter(|digest| *digest != image.digest) {
        let other = image::brief(view, &image.account, &digest)?;
        if other.is_some_and(|other| other.platform == image.platform) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Earlier verdicts count, because a new advisory or policy also blocks the build that is already deployed.
fn has_passed(
    view: &dyn View,
    account: &AccountName,
    asset: &Asset,
    policy: &str,
) -> Result<bool, StateError> {
    if asset.verdict().is_some_and(|verdict| verdict.action != Action::Stop) {
        return Ok(true);
    }

    // The first evaluation is under the policy that was active when the image was added.
    let evaluations = evaluation::of_image(view, account, &asset.digest)?;
    let first_policy = evaluations.iter().min_by_key(|it| it.at).map(|it| &it.policy);

    let mut passes = evaluations.iter().filter(|it| it.action != Action::Stop);
    Ok(passes.any(|it| it.policy == policy || Some(&it.policy) == first_policy))
}

/// A pattern matches a repository with or without its host.
fn matches(patterns: &[String], repository: &str) -> bool {
    let path = repository.split_once('/').map_or(repository, |(_, path)| path);
    let short = path.strip_prefix("library/").unwrap_or(path);
    patterns.iter().any(|it| [repository, path, short].iter().any(|name| wildcard(it, name)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_needs_no_host() {
        let patterns = ["python".to_owned()];
        assert!(matches(&patterns, "docker.io/library/python"));
        assert!(!matches(&patterns, "docker.io/acme/python"));
    }
}
