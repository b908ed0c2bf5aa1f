//! Finds the images that a gate on a tag covers. As in admission, they are the images that the tag has in its
//! registry now, for every platform.

use super::add::follow;
use crate::Session;
use crate::exit::{Exit, Failure};
use crate::limits::TAG_ANALYSIS_WAIT;
use crate::not_checked::from_api;
use kedge_api::anchore::images::{
    AddImage, AddImageQuery, AnchoreImage, ImageAnalysisRequest, ImageSource, RegistryTagSource,
};
use kedge_api::kedge::images::{ListTagImages, TagImage, TagImagesQuery};
use kedge_artifact::digest::Digest;
use kedge_artifact::not_checked::{NotChecked, not_checked};
use kedge_artifact::problem::Problem;
use kedge_artifact::reference::Reference;
use kedge_client::Client;

/// The images of a gate.
pub(super) struct GatedImages {
    /// All are analyzed. The image that the name selects on the node is first, unless its tag has moved.
    pub(super) images: Vec<GatedImage>,
    pub(super) gaps: Vec<NotChecked>,
}

pub(super) struct GatedImage {
    pub(super) image: AnchoreImage,
    /// Empty if the gate has only one image.
    pub(super) platform: String,
}

impl GatedImages {
    pub(super) fn only(image: AnchoreImage) -> Self {
        Self { images: vec![GatedImage { image, platform: String::new() }], gaps: Vec::new() }
    }

    /// Adds the images of the tag that the account lacks. The digest of an index selects its images, and
    /// adds none. The digest of an image selects only `stored`.
    pub(super) async fn resolve(
        session: &Session,
        client: &Client,
        name: &str,
        stored: AnchoreImage,
    ) -> Result<Self, Failure> {
        let Some(query) = query(name, &stored) else { return Ok(Self::only(stored)) };
        let TagImagesQuery { tag, index } = query.clone();

        let image_digest = stored.image_digest.to_string();
        let request = ListTagImages { image_digest: image_digest.clone(), query };
        let mut list = match client.call(request).await.map_err(Failure::from) {
            // The check itself reports an image that is not analyzed.
            Err(failure) if failure.exit == Exit::NotFound => return Ok(Self::only(stored)),
            result => result?,
        };

        list.images.sort_by_key(|listed| listed.digest != image_digest);
        let mut gaps = from_api(list.not_checked);
        if list.images.iter().all(|listed| listed.digest == image_digest) {
            return Ok(Self { gaps, ..Self::only(stored) });
        }

        // A tag can also move back to an image that the account has.
        let has_moved = list.images.iter().all(|listed| listed.digest != image_digest);
        let gap = match index {
            Some(index) => not_added(&format!("{tag}@{index}"), &list.images),
            None if has_moved || list.images.iter().any(|listed| !listed.is_analyzed) => {
                add(session, client, &tag, &list.images).await?
            }
            None => None,
        };
        if let Some(gap) = gap {
            list.images.retain(|listed| listed.is_analyzed);
            gaps.extend(not_checked([&gap]));
        }
        if list.images.is_empty() {
            return Ok(Self { gaps, ..Self::only(stored) });
        }

        let mut images = Vec::new();
        for TagImage { digest, platform, .. } in list.images {
            let image = follow(session, client, &digest, TAG_ANALYSIS_WAIT).await?;
            images.push(GatedImage { image, platform });
        }
        Ok(Self { images, gaps })
    }
}

/// Adds the images that the tags have in their registries now. Returns the gaps of the tags.
pub(crate) async fn update_tags(
    session: &Session,
    client: &Client,
    tags: impl Iterator<Item = &str>,
) -> Result<Vec<NotChecked>, Failure> {
    let mut gaps = Vec::new();
    for tag in tags {
        let stored = super::find_exact(client, tag).await?;
        gaps.extend(GatedImages::resolve(session, client, tag, stored).await?.gaps);
    }
    Ok(gaps)
}

/// Returns `None` if the name can select only the stored image.
fn query(name: &str, stored: &AnchoreImage) -> Option<TagImagesQuery> {
    let mut tags = stored.image_detail.iter().map(|detail| &detail.full_tag);
    let reference = name.parse::<Reference>().ok();
    let digest = name.parse::<Digest>().ok().or_else(|| reference.as_ref()?.digest);
    let written = reference.and_then(|reference| reference.full_tag());

    let known = tags.clone().find(|tag| Some(*tag) == written.as_ref());
    match digest {
        Some(digest) if digest == stored.image_digest => None,
        Some(index) => {
            let tag = known.or_else(|| tags.next())?.clone();
            Some(TagImagesQuery { tag, index: Some(index.to_string()) })
        }
        None => Some(TagImagesQuery { tag: known?.clone(), index: None }),
    }
}

fn not_added(name: &str, images: &[TagImage]) -> Option<Problem> {
    let missing = images.iter().filter(|image| !image.is_analyzed);
    let missing: Vec<&str> = missing.map(|image| image.platform.as_str()).collect();

    let what = format!(
        "the current image of {name} has not been added for {}; run 'kedgectl image add {name} \
         --platform all --wait'",
        missing.join(", ")
    );
    (!missing.is_empty()).then(|| Problem::error("platform_not_checked", "", what))
}

/// Returns a gap if the user may not add the images that the account lacks.
async fn add(
    session: &Session,
    client: &Client,
    tag: &str,
    images: &[TagImage],
) -> Result<Option<Problem>, Failure> {
    // Naming every platform keeps the tag on the first image.
    let kedge_platforms = images.iter().map(|image| image.platform.clone()).collect();
    let source = RegistryTagSource { pull_string: tag.to_owned(), dockerfile: None };
    let request = AddImage {
        query: AddImageQuery { force: None, auto_subscribe: None, kedge_platforms },
        body: ImageAnalysisRequest {
            image_type: None,
            annotations: None,
            source: Some(ImageSource { tag: Some(source), ..ImageSource::default() }),
        },
    };

    match client.call(request).await.map_err(Failure::from) {
        Ok(_) => {
            session.ui.note(&format!("added the current images of {tag}"));
            Ok(None)
        }
        Err(failure) if failure.exit == Exit::Auth => Ok(not_added(tag, images)),
        Err(failure) => Err(failure),
    }
}
