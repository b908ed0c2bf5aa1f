//! The reasons for which a build stays current although a newer one exists.

use super::BuildStatus;
use crate::archives::running::{Container, RunningImages};
use kedge_artifact::digest::Digest;
use kedge_model::application::Artifact;
use kedge_model::image::Image;
use kedge_model::tokens::AccountName;
use kedge_state::application::{self, ArtifactTarget};
use kedge_state::row::StateError;
use kedge_state::{build, image};
use kedge_storage::kv::View;
use std::collections::{HashMap, HashSet};

pub(super) struct Protections {
    running: RunningImages,
    pinned: HashSet<Digest>,
    /// A supported version that has the image, as `NAME@VERSION`.
    released: HashMap<Digest, String>,
}

impl Protections {
    /// Blocks.
    pub(super) fn read(
        view: &dyn View,
        account: &AccountName,
        containers: &HashSet<Container>,
        images: &[Image],
    ) -> Result<Self, StateError> {
        // The tag of a container says nothing if its digest is that of another known image.
        let own: HashSet<Digest> = images.iter().map(|image| image.digest).collect();
        let mut candidates = HashSet::new();
        for container in containers {
            let other = container.image_digest.parse().ok().filter(|it| !own.contains(it));
            let known = other.map(|it| image::brief(view, account, &it)).transpose()?.flatten();
            candidates.extend(known.is_none().then(|| container.clone()));
        }

        Ok(Self {
            running: RunningImages::among(&candidates, images),
            pinned: build::pins(view, account)?.into_iter().map(|pin| pin.image).collect(),
            released: released_images(view, account)?,
        })
    }

    pub(super) fn of(&self, image: &Image) -> Option<BuildStatus> {
        if self.running.has(image) {
            return Some(BuildStatus::Running);
        }
        if self.pinned.contains(&image.digest) {
            return Some(BuildStatus::Pinned);
        }
        self.released.get(&image.digest).cloned().map(BuildStatus::Released)
    }
}

fn released_images(
    view: &dyn View,
    account: &AccountName,
) -> Result<HashMap<Digest, String>, StateError> {
    let mut images = HashMap::new();
    for application in application::list(view, account)? {
        for version in application::versions(view, account, &application.id)? {
            if !build::is_supported(view, &version)? {
                continue;
            }

            for association in application::artifacts(view, &version)? {
                let digest = image_of(view, account, &association.artifact)?;
                images.extend(
                    digest.map(|it| (it, format!("{}@{}", application.name, version.name))),
                );
            }
        }
    }
    Ok(images)
}

fn image_of(
    view: &dyn View,
    account: &AccountName,
    artifact: &Artifact,
) -> Result<Option<Digest>, StateError> {
    if let Artifact::Image(digest) | Artifact::NamedImage { digest, .. } = artifact {
        return Ok(Some(*digest));
    }

    Ok(match application::resolve_artifact(view, account, artifact)? {
        ArtifactTarget::Image(image) => Some(image.digest),
        ArtifactTarget::Source(_) | ArtifactTarget::Missing => None,
    })
}
