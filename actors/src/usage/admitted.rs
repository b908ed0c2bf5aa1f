//! Finds an admitted image among the stored images, without a registry.

use kedge_artifact::digest::Digest;
use kedge_artifact::reference::Reference;
use kedge_model::tokens::AccountName;
use kedge_state::row::StateError;
use kedge_state::{image, inventory, tag};
use kedge_storage::kv::View;

/// An image that a webhook has admitted, as far as the review has resolved it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AdmittedImage {
    Analyzed(Digest),
    Id(Digest),
    Reference(Reference),
}

impl AdmittedImage {
    /// Returns one platform of the image, which puts the others in use too. `was_unknown` means that an
    /// earlier call returned `None`. Blocks.
    pub fn find(
        &self,
        view: &dyn View,
        account: &AccountName,
        was_unknown: bool,
    ) -> Result<Option<Digest>, StateError> {
        let reference = match self {
            Self::Analyzed(digest) => return Ok(Some(*digest)),
            Self::Id(id) => {
                return Ok(image::by_id(view, account, id)?.first().map(|it| it.digest));
            }
            Self::Reference(reference) => reference,
        };
        let Reference { registry, repository, tag: name, digest } = reference;

        if let Some(digest) = digest {
            let known =
                inventory::image_of(view, account, (&digest.to_string(), &reference.to_string()))?;
            if let Some(image) = known {
                return Ok(Some(image.digest));
            }

            let platforms = image::of_index(view, account, (registry, repository), digest)?;
            return Ok(platforms.first().map(|image| image.digest));
        }

        let name = name.as_deref().unwrap_or_default();
        let Some(row) = tag::tag(view, account, registry, repository, name)? else {
            return Ok(None);
        };

        // If the tag was added after the admission, its first image is the admitted one.
        let entry = if was_unknown { row.history.last() } else { row.history.first() };
        Ok(entry.map(|(digest, _)| *digest))
    }
}
