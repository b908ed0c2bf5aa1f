//! Selects the images, tagged or in use, whose findings a new generation can change.

use super::{FindingChange, ImageKey, RefreshImages};
use crate::checks::corrections;
use crate::checks::vex::extended_support;
use crate::estate::AffectedDocuments;
use crate::images::results::attached::AttachedDocuments;
use crate::limits::IMAGES_AT_A_TIME;
use crate::notifications::running::Running;
use crate::runtime::fault::Fault;
use crate::runtime::shared::blocking;
use kedge_artifact::attestation::Kind;
use kedge_artifact::time::Timestamp;
use kedge_feeds::dataset::Dataset;
use kedge_model::image::Image;
use kedge_model::tokens::AccountName;
use kedge_state::build::is_retired;
use kedge_state::clock::is_future;
use kedge_state::row::StateError;
use kedge_state::{account, image, listing, usage};
use kedge_storage::kv::View;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The change between two generations.
pub(super) struct Update {
    pub(super) before: Option<Arc<Dataset>>,
    pub(super) after: Arc<Dataset>,
    /// Accounts with corrections. The index covers only uncorrected packages.
    corrected: BTreeSet<AccountName>,
    /// `None` if any document may be affected.
    affected: Option<AffectedDocuments>,
}

/// The selected images. Each list is sorted.
#[derive(Default)]
pub(super) struct Selection {
    pub(super) images: Vec<ImageKey>,
    /// A subset of `images`.
    pub(super) running: Vec<ImageKey>,
}

impl Update {
    /// Returns the changes to the image's findings without statements, if the index shows them.
    pub(super) fn changes(&self, view: &dyn View, image: &Image) -> Option<Vec<&FindingChange>> {
        let attached = AttachedDocuments::read(view, image).ok()?;
        let content = attached.key(image.result.as_ref()?.sbom_content);

        // The index has the detected support channel, and not the annotated one.
        if extended_support(image).is_some() || self.corrected.contains(&image.account) {
            return None;
        }

        let changes: Vec<_> = self.affected.as_ref()?.changes(&content)?.collect();
        (changes.is_empty() || !attached.has(Kind::Vex)).then_some(changes)
    }

    fn may_affect(&self, view: &dyn View, image: &Image) -> bool {
        image.result.is_some() && self.changes(view, image).is_none_or(|all| !all.is_empty())
    }
}

fn tagged_or_in_use(view: &dyn View, images: Vec<Image>) -> Result<Vec<Image>, StateError> {
    let mut selected = Vec::new();
    for listed in listing::with_current_tags(view, images)? {
        let image = listed.image;
        let is_tagged = !listed.tags.is_empty() || listed.more_tags > 0;
        if is_tagged || usage::reason(view, &image.account, &image.digest)?.is_some() {
            selected.push(image);
        }
    }
    Ok(selected)
}

impl RefreshImages {
    pub(super) async fn compare_generations(
        &self,
        before: Option<Arc<Dataset>>,
        after: Arc<Dataset>,
    ) -> Result<Update, Fault> {
        let mut corrected = BTreeSet::new();
        for account in self.shared.handle.read(account::list)?.into_iter().map(|it| it.name) {
            if !corrections::of_account(&self.shared, &account)?.is_empty() {
                corrected.insert(account);
            }
        }

        let affected = match before.clone() {
            Some(before) => self.affected([before, Arc::clone(&after)]).await,
            None => Ok(None),
        };
        let affected = affected.unwrap_or_else(|error| {
            tracing::warn!(%error, "failed to select the affected images, refreshing all images");
            None
        });
        Ok(Update { before, after, corrected, affected })
    }

    async fn affected(
        &self,
        [before, after]: [Arc<Dataset>; 2],
    ) -> Result<Option<AffectedDocuments>, Fault> {
        let Some(names) = self.matcher.changed_packages(&before, &after).await else {
            return Ok(None);
        };
        self.estate.affected_documents(before, after, names).await.map(Some)
    }

    /// Omits the images analyzed at or after `since`, which never had the older generation.
    pub(super) async fn select(
        &self,
        update: &Arc<Update>,
        since: Timestamp,
    ) -> Result<Selection, Fault> {
        let now = self.shared.now();
        let is_older = move |at: Timestamp| at < since || is_future(at, now);

        let mut selection = Selection::default();
        let mut running = Running::default();
        let mut after: Option<ImageKey> = None;
        loop {
            let handle = self.shared.handle.clone();
            let update = Arc::clone(update);
            let read = move || {
                Ok(handle.read(|view| {
                    let mut images = image::page(view, after.as_ref(), IMAGES_AT_A_TIME)?;
                    let last = images.last().map(|it| (it.account.clone(), it.digest));
                    images.retain(|it| it.analyzed_at.is_none_or(is_older));
                    images.retain(|it| update.may_affect(view, it));
                    images.retain(|it| {
                        !matches!(is_retired(view, &it.account, &it.digest), Ok(true))
                    });
                    tagged_or_in_use(view, images).map(|images| (images, last))
                }))
            };
            let (page, last) = blocking(read).await??;

            for image in page {
                let key = (image.account.clone(), image.digest);
                if running.has(&self.shared, &image).await {
                    selection.running.push(key.clone());
                }
                selection.images.push(key);
            }

            if last.is_none() {
                return Ok(selection);
            }
            after = last;
        }
    }
}
