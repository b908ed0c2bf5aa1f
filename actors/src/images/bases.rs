//! An in-memory index of an account's images by layer stack ID and image index digest. It is built
//! on first use and updated from state changes, so the cost of finding ancestors depends only on
//! the number of results.

use crate::images::results::Results;
use crate::limits::{IMAGES_AT_A_TIME, INVENTORY_INTERVAL};
use crate::runtime::fault::Fault;
use crate::runtime::shared::blocking;
use kedge_artifact::digest::Digest;
use kedge_cluster::Change;
use kedge_model::event::Event;
use kedge_model::tokens::AccountName;
use kedge_state::image;
use std::collections::{BTreeSet, HashMap};
use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::TryRecvError;
use tokio::time::Instant;

/// The indexes of all accounts queried so far.
#[derive(Default)]
pub(super) struct Bases {
    /// The change stream, and when it was subscribed.
    changes: Option<(Receiver<Change>, Instant)>,
    accounts: HashMap<AccountName, AccountImages>,
}

/// An account's analyzed images.
#[derive(Default)]
struct AccountImages {
    /// Images to reread.
    changed: BTreeSet<Digest>,
    /// Each image's stack ID and index digest.
    names: HashMap<Digest, Vec<Digest>>,
    /// The reverse mapping, as pairs of key and image.
    images: BTreeSet<(Digest, Digest)>,
    /// Images whose layers could not be read. They match every query.
    unread: BTreeSet<Digest>,
}

impl AccountImages {
    fn remove(&mut self, image: &Digest) {
        self.unread.remove(image);
        for name in self.names.remove(image).unwrap_or_default() {
            self.images.remove(&(name, *image));
        }
    }

    fn insert(&mut self, image: Digest, names: Vec<Digest>) {
        self.images.extend(names.iter().map(|name| (*name, image)));
        self.names.insert(image, names);
    }

    fn find(&self, names: &[Digest]) -> BTreeSet<Digest> {
        let (lowest, highest) = (Digest::from_bytes([0; 32]), Digest::from_bytes([u8::MAX; 32]));
        let mut found = self.unread.clone();
        for name in names {
            let named = self.images.range((*name, lowest)..=(*name, highest));
            found.extend(named.map(|(_, image)| *image));
        }
        found
    }
}

impl Bases {
    /// Applies pending changes. Returns false if some may have been lost and everything must be
    /// reread.
    fn follow(&mut self) -> bool {
        let Some((changes, since)) = &mut self.changes else { return false };
        loop {
            match changes.try_recv() {
                Ok(Change { event: Some(Event::ImageChanged { account, digest }), .. }) => {
                    if let Some(known) = self.accounts.get_mut(&account) {
                        known.changed.insert(digest);
                    }
                }
                Ok(Change { event: Some(_), .. }) => {}
                Ok(Change { event: None, .. }) | Err(TryRecvError::Lagged(_)) => return false,
                // A periodic rebuild catches changes that events missed.
                Err(TryRecvError::Empty | TryRecvError::Closed) => {
                    return since.elapsed() < INVENTORY_INTERVAL;
                }
            }
        }
    }
}

impl Results {
    /// Returns the analyzed images whose stack ID or index digest may be one of `names`. The caller
    /// must verify each, because it may have changed since.
    pub(crate) async fn find_by_stack_or_index(
        &self,
        account: &AccountName,
        names: &[Digest],
    ) -> Result<BTreeSet<Digest>, Fault> {
        let mut bases = self.bases.lock().await;
        if !bases.follow() {
            let changes = Some((self.shared.handle.changes(), Instant::now()));
            *bases = Bases { changes, accounts: HashMap::new() };
        }
        if !bases.accounts.contains_key(account) {
            let (handle, owner) = (self.shared.handle.clone(), account.clone());
            let list = move || Ok(handle.read(|view| image::list(view, &owner)));
            let images = blocking(list).await??;
            let changed = images.into_iter().map(|image| image.digest).collect();
            bases
                .accounts
                .insert(account.clone(), AccountImages { changed, ..AccountImages::default() });
        }
        let known = bases.accounts.entry(account.clone()).or_default();
        while let Some(digest) = known.changed.first().copied() {
            self.read_names(known, account, digest).await?;
            // Remove only after reading, because the caller may be canceled in between.
            known.changed.remove(&digest);
            if (known.changed.len() + 1).is_multiple_of(IMAGES_AT_A_TIME) {
                tokio::task::yield_now().await;
            }
        }
        Ok(known.find(names))
    }

    async fn read_names(
        &self,
        known: &mut AccountImages,
        account: &AccountName,
        digest: Digest,
    ) -> Result<(), Fault> {
        let image = self.shared.handle.read(|view| image::brief(view, account, &digest))?;
        known.remove(&digest);
        let Some(image) = image.filter(|image| image.result.is_some()) else { return Ok(()) };
        let Ok(stack) = self.stack(&image).await else {
            // Defer the error to queries for images that could be built on this one.
            known.unread.insert(digest);
            return Ok(());
        };
        let index = (image.parent_digest != digest).then_some(image.parent_digest);
        known.insert(digest, stack.into_iter().chain(index).collect());
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_images_with_a_name_are_found() {
        let [one, two, other, stack, index] = [1_u8, 2, 3, 4, 5].map(|byte| Digest::of(&[byte]));
        let mut known = AccountImages::default();
        known.insert(one, vec![stack, index]);
        known.insert(two, vec![stack]);
        known.insert(other, vec![Digest::of(b"other layers")]);
        assert_eq!(known.find(&[stack]), BTreeSet::from([one, two]));
        assert_eq!(known.find(&[index]), BTreeSet::from([one]));
        known.remove(&one);
        assert_eq!(known.find(&[stack, index]), BTreeSet::from([two]));
        known.unread.insert(one);
        assert_eq!(known.find(&[]), BTreeSet::from([one]));
    }
}
