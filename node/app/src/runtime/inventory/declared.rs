//! The images that workloads declare: in pod templates, and in containers that are not running.

use super::document::{Document, Namespace};
use super::owners::of_reported;
use super::slots::{ImageName, Occupants, Slot};
use crate::error::AppError;
use crate::findings::exposure::from_exposure;
use crate::limits::INVENTORY_KINDS_BYTES_MAX;
use kedge_api::anchore::inventory::{
    KubernetesDeclaredImage, KubernetesInventoryNamespace, KubernetesOwner, KubernetesRoute,
    KubernetesRouting,
};
use kedge_artifact::reference::Reference;
use kedge_artifact::text::truncate_bytes;
use kedge_model::exposure::{Route, Routing};
use kedge_model::limits::EXPOSURE_REASON_BYTES_MAX;
use serde::{Deserialize, Serialize};
use std::collections::HashSet;

#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct DeclaredImage {
    pub slot: Slot,
    pub image_tag: String,
    /// From the pod's status or from the reference. May be empty.
    pub image_digest: String,
    pub is_template: bool,
    pub has_run: bool,
}

impl From<KubernetesDeclaredImage> for DeclaredImage {
    fn from(reported: KubernetesDeclaredImage) -> Self {
        let KubernetesDeclaredImage { owner, container, image_tag, mut image_digest, is_template } =
            reported;
        let KubernetesOwner { kind, name } = &owner;
        let owner = if is_template { (&**kind, &**name) } else { of_reported(kind, name) };

        let has_run = !image_digest.is_empty();
        if !has_run && let Ok(Reference { digest: Some(digest), .. }) = image_tag.parse() {
            image_digest = digest.to_string();
        }
        Self { slot: Slot::new(owner, &container), image_tag, image_digest, is_template, has_run }
    }
}

/// Returns the document of a namespace, without its pods.
pub(super) fn namespace_document(
    reported: KubernetesInventoryNamespace,
) -> Result<Document, AppError> {
    let KubernetesInventoryNamespace {
        uid,
        name,
        labels,
        annotations,
        declared,
        unreadable_kinds,
        is_deleted,
        routing,
    } = reported;

    let routing = routing.map(from_routing);
    let is_too_long = |kinds: &[String]| kinds.join(",").len() > INVENTORY_KINDS_BYTES_MAX;
    if is_too_long(&unreadable_kinds) || routing.iter().any(|it| is_too_long(&it.unreadable_kinds))
    {
        let text =
            format!("unreadable_kinds exceeds the limit of {INVENTORY_KINDS_BYTES_MAX} bytes");
        return Err(AppError::invalid(text));
    }

    Ok(Document {
        namespace: Some(Namespace { uid, name, labels, annotations }),
        declared: declared.into_iter().map(DeclaredImage::from).collect(),
        unreadable_kinds,
        is_deleted,
        routing,
        ..Document::default()
    })
}

fn from_routing(KubernetesRouting { unreadable_kinds, routes }: KubernetesRouting) -> Routing {
    let convert = |KubernetesRoute { exposure, description, class, pod_uids, images }| Route {
        exposure: from_exposure(exposure),
        description: truncate_bytes(&description, EXPOSURE_REASON_BYTES_MAX).to_owned(),
        class,
        pod_uids,
        images,
    };
    Routing { unreadable_kinds, routes: routes.into_iter().map(convert).collect() }
}

/// Returns the image that last ran for each declared reference, unless it is running. Only these images
/// get the namespace's team, because anyone can declare an image without permission to pull it.
pub(super) fn declared_and_run(document: &Document) -> Vec<ImageName<'_>> {
    let completed = document.declared.iter().filter(|declared| declared.has_run);
    let mut images: Vec<_> = completed.map(|it| (&*it.image_tag, &*it.image_digest)).collect();

    // An admission webhook may have added a digest to the pod's reference.
    let mut idle: HashSet<&str> = document.declared.iter().map(|it| &*it.image_tag).collect();
    let mut take_idle = |reference: &str| {
        let unpinned = reference.split_once('@').map_or(reference, |(name, _)| name);
        idle.remove(reference) | idle.remove(unpinned)
    };
    let running = document.containers.iter().map(|container| &*container.image_tag);
    for reference in running.chain(images.iter().map(|(tag, _)| *tag)) {
        take_idle(reference);
    }

    let ended = document.ended.iter().filter(|ended| take_idle(&ended.image_tag));
    images.extend(ended.map(|ended| (&*ended.image_tag, &*ended.image_digest)));
    images
}

/// Returns the previous templates that the agent cannot read now, unless pods show that they have changed.
pub(super) fn unreadable_templates(
    previous: &Document,
    current: &Document,
    occupants: &Occupants<'_>,
) -> Vec<DeclaredImage> {
    let namespaces = previous.namespace.as_ref().zip(current.namespace.as_ref());
    if current.is_deleted || namespaces.is_none_or(|(old, new)| old.uid != new.uid) {
        return Vec::new();
    }

    // The pods that already existed may be older than the template.
    let mut earlier = None;
    let templates = previous.declared.iter().filter(|declared| {
        let image = (declared.image_tag.as_str(), "");
        if !declared.is_template || !current.unreadable_kinds.contains(&declared.slot.kind) {
            return false;
        }

        let earlier = earlier.get_or_insert_with(|| Occupants::new(previous));
        !occupants.has_new_image(earlier, &declared.slot, image)
    });
    templates.cloned().collect()
}
