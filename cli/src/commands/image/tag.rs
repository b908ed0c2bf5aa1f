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

    /// Adds the images of the tag that the account lacks. A name with a digest selects only `stored`.
    pub(super) async fn resolve(
        session: &Session,
        client: &Client,
        name: &str,
        stored: AnchoreImage,
    ) -> Result<Self, Failure> {
        let reference = name.parse::<Reference>().ok().filter(|it| it.digest.is_none());
        let is_known = |tag: &String| stored.image_detail.iter().any(|it| it.full_tag == *tag);
        let Some(tag) = reference.and_then(|it| it.full_tag()).filter(is_known) else {
            return Ok(Self::only(stored));
        };

        let image_digest = stored.image_digest.to_string();
        let query = TagImagesQuery { tag: tag.clone() };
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

        if let Some(gap) = add_missing(session, client, &tag, &list.images).await? {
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

/// Returns a gap if the user may not add the images.
async fn add_missing(
    session: &Session,
    client: &Client,
    tag: &str,
    images: &[TagImage],
) -> Result<Option<Problem>, Failure> {
    let missing = images.iter().filter(|image| !image.is_analyzed);
    let missing: Vec<&str> = missing.map(|image| image.platform.as_str()).collect();
    if missing.is_empty() {
        return Ok(None);
    }
    let missing = missing.join(", ");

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
            session.ui.note(&format!("added the current image of {tag} for {missing}"));
            Ok(None)
        }
        Err(failure) if failure.exit == Exit::Auth => {
            let what = format!(
                "the current image of {tag} has not been added for {missing}; run 'kedgectl image add \
                 {tag} --platform all --wait'"
            );
            Ok(Some(Problem::error("platform_not_checked", "", what)))
        }
        Err(failure) => Err(failure),
    }
}
