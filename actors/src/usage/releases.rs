//! The assets that were released, pinned or admitted, on all platforms. Blocks.

use super::AssetsInUse;
use crate::checks::names::{self, repository_part};
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_model::application::{Artifact, Association, Version};
use kedge_model::asset::StoredAsset;
use kedge_model::build::Pin;
use kedge_model::image::{Image, ImageTag};
use kedge_model::tokens::AccountName;
use kedge_model::usage::UseReason;
use kedge_state::application::{self, ArtifactTarget};
use kedge_state::row::StateError;
use kedge_state::{archive, build, image, tag, usage};
use kedge_storage::kv::View;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::fmt;

type Read<T> = Result<T, StateError>;

/// A supported version of an application. It is displayed as `NAME@VERSION`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct SupportedRelease {
    pub application_name: String,
    pub version_name: String,
    pub application_id: String,
    pub version_id: String,
}

impl fmt::Display for SupportedRelease {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.application_name, self.version_name)
    }
}

/// The supported releases of each asset that has any, on all platforms.
///
/// Reads all versions of the account, so call it once for many assets.
pub fn supported_releases(
    view: &dyn View,
    account: &AccountName,
) -> Read<HashMap<Digest, BTreeSet<SupportedRelease>>> {
    let versions = supported_versions(view, account)?;
    let released = assets_of_versions(view, account, versions, |release, _| Ok(release.clone()))?;

    let mut releases: HashMap<Digest, BTreeSet<SupportedRelease>> = HashMap::new();
    for (asset, release) in released {
        releases.entry(asset).or_default().insert(release);
    }
    Ok(releases)
}

/// Returns the names under which the gates of supported releases check each image.
pub(super) fn released_names(
    view: &dyn View,
    account: &AccountName,
) -> Read<Vec<(Digest, Vec<String>)>> {
    assets_of_versions(view, account, supported_versions(view, account)?, |_, association| {
        let target = application::resolve_artifact(view, account, &association.artifact)?;
        names::of_member(view, association, &target)
    })
}

/// Returns the repositories in which a supported release has an image that the account lacks, on any
/// platform. The image was deleted, archived or never added.
pub(crate) fn repositories_of_missing_releases(
    view: &dyn View,
    account: &AccountName,
) -> Read<HashSet<String>> {
    let mut names = Vec::new();
    let mut unlisted_indexes = HashSet::new();
    for (version, _) in supported_versions(view, account)? {
        for association in application::artifacts(view, &version)? {
            let target = application::resolve_artifact(view, account, &association.artifact)?;
            let Some(known) = names_if_missing(view, &version, &association, &target)? else {
                if let ArtifactTarget::Image(image) = &target
                    && image.parent_digest != image.digest
                    && usage::released_index(view, &version, &association, image)?.is_none()
                {
                    unlisted_indexes.insert(image.parent_digest);
                }
                continue;
            };

            // An image that was released by its digest and then deleted may be of any repository.
            if known.is_empty() {
                let tags = tag::tags(view, account)?.into_iter();
                return Ok(tags.map(|it| format!("{}/{}", it.registry, it.repository)).collect());
            }
            names.extend(known);
        }
    }

    // Without a recorded index, only the archive shows that a platform is missing.
    if !unlisted_indexes.is_empty() {
        let mut archived = archive::list(view, account)?;
        archived.retain(|it| unlisted_indexes.contains(&it.image.parent_digest));
        names.extend(archived.iter().flat_map(|it| &it.image.tags).map(ImageTag::full_tag));
    }
    Ok(names.iter().map(|name| repository_part(name).to_owned()).collect())
}

/// Returns the known names of an artifact whose image or one of its recorded platforms is missing.
fn names_if_missing(
    view: &dyn View,
    version: &Version,
    association: &Association,
    target: &ArtifactTarget,
) -> Read<Option<Vec<String>>> {
    let account = &version.account;
    if matches!(association.artifact, Artifact::Source(_)) {
        return Ok(None);
    }

    let mut digests = Vec::new();
    if let Some(asset) = asset_of(view, account, &association.artifact)? {
        digests = listed_platforms(view, version, association, asset)?.unwrap_or(vec![asset]);
    }

    let mut images = Vec::new();
    let mut is_missing = digests.is_empty();
    for digest in &digests {
        if let Some(image) = image::brief(view, account, digest)? {
            images.push(image);
        } else {
            is_missing = true;
            images.extend(archive::get(view, account, digest)?.map(|archived| archived.image));
        }
    }
    if !is_missing {
        return Ok(None);
    }

    let mut names = names::of_member(view, association, target)?;
    if names.is_empty() {
        names.extend(images.iter().flat_map(|image| &image.tags).map(ImageTag::full_tag));
    }
    Ok(Some(names))
}

/// Returns `asset` and the other images of the artifact's recorded index, if it has one.
fn listed_platforms(
    view: &dyn View,
    version: &Version,
    association: &Association,
    asset: Digest,
) -> Read<Option<Vec<Digest>>> {
    // Deleting one platform does not end the use of the others.
    let index = match image::brief(view, &version.account, &asset)? {
        Some(image) => usage::released_index(view, version, association, &image)?,
        None => usage::recorded_index(view, version, association)?,
    };

    Ok(index.map(|it| it.images.into_iter().map(|(digest, _)| digest).chain([asset]).collect()))
}

/// Returns the pins that keep an image in use: its own first, and then those of its other platforms.
pub fn covering_pins(view: &dyn View, image: &Image) -> Read<Vec<Pin>> {
    let Image { account, digest, parent_digest, .. } = image;
    let mut pins = Vec::from_iter(build::pin(view, account, digest)?);
    if parent_digest == digest {
        return Ok(pins);
    }

    for pin in build::pins(view, account)?.into_iter().filter(|pin| pin.image != *digest) {
        let pinned = image::brief(view, account, &pin.image)?;
        if pinned.is_some_and(|pinned| pinned.parent_digest == *parent_digest) {
            pins.push(pin);
        }
    }
    Ok(pins)
}

/// The assets of a version, supported or not, on all platforms.
pub fn version_assets(view: &dyn View, version: &Version) -> Read<HashSet<Digest>> {
    let versions = vec![(version.clone(), ())];
    let assets = assets_of_versions(view, &version.account, versions, |(), _| Ok(()))?;
    Ok(assets.into_iter().map(|(asset, ())| asset).collect())
}

/// Returns each asset of each version, with a value for the artifact that it belongs to.
fn assets_of_versions<R, T: Clone>(
    view: &dyn View,
    account: &AccountName,
    versions: Vec<(Version, R)>,
    value_of: impl Fn(&R, &Association) -> Read<T>,
) -> Read<Vec<(Digest, T)>> {
    let mut released = Vec::new();
    let mut without_index = Vec::new();
    for (version, release) in versions {
        for association in application::artifacts(view, &version)? {
            let Some(asset) = asset_of(view, account, &association.artifact)? else { continue };
            let value = value_of(&release, &association)?;

            if let Some(digests) = listed_platforms(view, &version, &association, asset)? {
                released.extend(digests.into_iter().map(|digest| (digest, value.clone())));
            } else {
                without_index.push((asset, value));
            }
        }
    }

    released.extend(with_platforms(view, account, without_index)?);
    Ok(released)
}

/// Ignores admissions before `since`.
pub(super) fn add(
    in_use: &mut AssetsInUse,
    view: &dyn View,
    account: &AccountName,
    since: Timestamp,
) -> Read<()> {
    for (asset, releases) in supported_releases(view, account)? {
        for release in releases {
            in_use.insert(asset, UseReason::Released(release.to_string()));
        }
    }

    let pins = build::pins(view, account)?.into_iter();
    let mut assets: Vec<_> = pins.map(|pin| (pin.image, UseReason::Pinned)).collect();

    let admissions = usage::admissions(view, account)?.into_iter().filter(|it| it.at >= since);
    assets.extend(admissions.map(|admission| (admission.image, UseReason::Admitted)));

    for (asset, reason) in with_platforms(view, account, assets)? {
        in_use.insert(asset, reason);
    }
    Ok(())
}

/// Adds the other images of each asset's newest index, with the asset's value.
pub(super) fn with_platforms<T: Clone>(
    view: &dyn View,
    account: &AccountName,
    mut assets: Vec<(Digest, T)>,
) -> Read<Vec<(Digest, T)>> {
    let mut indexes: HashMap<Digest, Vec<T>> = HashMap::new();
    let mut repositories = HashSet::new();
    for (asset, value) in &assets {
        if let Some(image) =
            image::brief(view, account, asset)?.filter(|it| it.parent_digest != *asset)
        {
            indexes.entry(image.parent_digest).or_default().push(value.clone());
            repositories.extend(image.tags.into_iter().map(|tag| (tag.registry, tag.repository)));
        }
    }

    for (registry, repository) in &repositories {
        for image in image::of_repository(view, account, (registry, repository))? {
            let values = indexes.get(&image.parent_digest).into_iter().flatten();
            assets.extend(values.map(|value| (image.digest, value.clone())));
        }
    }
    Ok(assets)
}

fn supported_versions(
    view: &dyn View,
    account: &AccountName,
) -> Read<Vec<(Version, SupportedRelease)>> {
    let mut supported = Vec::new();
    for application in application::list(view, account)? {
        for version in application::versions(view, account, &application.id)? {
            if !build::is_supported(view, &version)? {
                continue;
            }

            let release = SupportedRelease {
                application_name: application.name.clone(),
                version_name: version.name.clone(),
                application_id: application.id.clone(),
                version_id: version.id.clone(),
            };
            supported.push((version, release));
        }
    }
    Ok(supported)
}

fn asset_of(view: &dyn View, account: &AccountName, artifact: &Artifact) -> Read<Option<Digest>> {
    // The image may be archived, and must then not be deleted.
    if let Artifact::Image(digest) | Artifact::NamedImage { digest, .. } = artifact {
        return Ok(Some(*digest));
    }

    Ok(match application::resolve_artifact(view, account, artifact)? {
        ArtifactTarget::Image(image) => Some(image.digest),
        ArtifactTarget::Source(source) => Some(source.digest()),
        ArtifactTarget::Missing => None,
    })
}
