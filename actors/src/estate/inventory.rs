//! Maps each account's images to their document numbers in the index. This restricts results to the
//! account's own images, and shows which documents are still in use.

use super::changes::ChangeLog;
use super::facts::{Facts, ImageFilter};
use super::finding_list::Asset;
use super::lists::{ImageCursor, Listing, Lists, Order, WALK_SHARE};
use kedge_artifact::digest::Digest;
use kedge_estate::{Index, Numbers};
use kedge_model::image::Image;
use kedge_model::tokens::AccountName;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::ops::Bound;
use std::sync::Arc;

/// The images of all accounts.
#[derive(Debug, Default)]
pub(super) struct Inventory {
    accounts: HashMap<AccountName, Images>,
    /// [`Index::losses`] when the numbers were looked up.
    losses: u64,
}

/// The images of an account.
#[derive(Debug, Default)]
pub(super) struct Images {
    by_digest: BTreeMap<Digest, ImageEntry>,
    /// Maps a document number and image to the image's number in `lists`. A document nearly always
    /// has one image.
    by_number: BTreeMap<(u32, Digest), u32>,
    /// The document numbers as a set, for intersecting with index results.
    numbers: Numbers,
    /// Images that are analyzed but not yet indexed.
    waiting: BTreeSet<Digest>,
    /// Members of multi-platform images, as pairs of index digest and image digest.
    families: BTreeSet<(Digest, Digest)>,
    /// Images with attached documents.
    pub(super) documented: BTreeSet<Digest>,
    pub(super) lists: Lists,
    pub(super) assets: HashMap<Digest, Arc<Asset>>,
    /// The changes to `assets`.
    pub(super) changes: ChangeLog,
    /// ID of the policy whose verdicts are in `lists`.
    pub(super) policy: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct ImageEntry {
    /// Digest of the image index that lists the image, or the image's own digest.
    parent: Digest,
    /// See [`Facts::content`].
    content: Option<Digest>,
    /// The SBOM's document number.
    number: Option<u32>,
}

/// How many of an account's analyzed images are indexed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct IndexCoverage {
    /// Number of indexed images.
    pub indexed: u64,
    /// Number of analyzed images.
    pub images: u64,
}

impl Inventory {
    pub(super) fn of(&self, account: &AccountName) -> Option<&Images> {
        self.accounts.get(account)
    }

    /// Returns the accounts that have images with attached documents.
    pub(super) fn documented(&self) -> impl Iterator<Item = &AccountName> {
        let documented = self.accounts.iter().filter(|(_, images)| !images.documented.is_empty());
        documented.map(|(account, _)| account)
    }

    /// Inserts or updates an image.
    pub(super) fn put(&mut self, image: &Image, facts: &Facts, index: &Index) {
        let images = self.accounts.entry(image.account.clone()).or_default();
        images.lists.put(facts);
        images.assets.insert(image.digest, Arc::new(Asset::of_image(image, facts)));
        images.changes.push(image.digest);
        match facts.has_documents {
            true => images.documented.insert(image.digest),
            false => images.documented.remove(&image.digest),
        };
        let content = facts.content;
        let (parent, known) = (image.parent_digest, images.by_digest.get(&image.digest));
        let is_same = |known: &ImageEntry| known.content == content && known.parent == parent;
        if known.is_some_and(|known| is_same(known) && known.number.is_some()) {
            return;
        }
        images.remove(&image.digest);
        let number = content.and_then(|content| index.number(content.as_bytes()));
        images.insert(image.digest, ImageEntry { parent, content, number });
    }

    /// Sets an image's document number after its SBOM was indexed, unless the SBOM has changed
    /// since.
    pub(super) fn number(
        &mut self,
        account: &AccountName,
        (digest, content): (&Digest, &Digest),
        index: &Index,
    ) {
        let Some(images) = self.accounts.get_mut(account) else { return };
        let known = images.by_digest.get(digest).copied();
        if let Some(known) = known.filter(|known| known.content.as_ref() == Some(content)) {
            images.remove(digest);
            let number = index.number(content.as_bytes());
            images.insert(*digest, ImageEntry { number, ..known });
        }
    }

    pub(super) fn remove(&mut self, account: &AccountName, digest: &Digest) {
        if let Some(images) = self.accounts.get_mut(account) {
            images.remove(digest);
            images.lists.remove(digest);
            images.documented.remove(digest);

            // Events also name sources, and the findings table would delete one that the log has.
            if images.assets.remove(digest).is_some() {
                images.changes.push(*digest);
            }
        }
    }

    /// Returns the other images in the same image index, which share its tags.
    pub(super) fn relatives(&self, account: &AccountName, digest: &Digest) -> Vec<Digest> {
        let Some(images) = self.accounts.get(account) else { return Vec::new() };
        let Some(ImageEntry { parent, .. }) = images.by_digest.get(digest) else {
            return Vec::new();
        };
        let lowest = Digest::from_bytes([0; 32]);
        let family = images.families.range((*parent, lowest)..);
        let family = family.take_while(|(other, _)| other == parent).map(|(_, other)| *other);
        family.filter(|other| other != digest).collect()
    }

    /// Records which policy an account's verdicts belong to.
    pub(super) fn set_policy(&mut self, account: &AccountName, policy: String) {
        self.accounts.entry(account.clone()).or_default().policy = policy;
    }

    /// Returns true if the index has lost documents since the numbers were looked up.
    pub(super) fn is_stale(&self, index: &Index) -> bool {
        self.losses != index.losses()
    }

    /// Looks up all document numbers again.
    pub(super) fn renumber(&mut self, index: &Index) {
        self.losses = index.losses();
        for images in self.accounts.values_mut() {
            for (digest, listed) in std::mem::take(&mut images.by_digest) {
                images.remove_number(&digest, listed);
                let content = listed.content;
                let number = content.and_then(|content| index.number(content.as_bytes()));
                images.insert(digest, ImageEntry { number, ..listed });
            }
        }
    }

    /// Returns up to `limit` images that are not yet indexed, optionally from one account only.
    pub(super) fn waiting(
        &self,
        account: Option<&AccountName>,
        limit: usize,
    ) -> Vec<(AccountName, Digest)> {
        let wanted =
            self.accounts.iter().filter(|(name, _)| account.is_none_or(|own| own == *name));
        let waiting = wanted.flat_map(|(account, images)| {
            images.waiting.iter().map(|digest| (account.clone(), *digest))
        });
        waiting.take(limit).collect()
    }

    /// Returns the number of images that are not indexed yet, in one account or in all accounts.
    pub(super) fn backlog(&self, account: Option<&AccountName>) -> usize {
        let wanted =
            self.accounts.iter().filter(|(name, _)| account.is_none_or(|own| own == *name));
        wanted.map(|(_, images)| images.waiting.len()).sum()
    }

    /// Returns the numbers of all documents that an image uses.
    pub(super) fn numbers(&self) -> Numbers {
        self.accounts.values().fold(Numbers::new(), |all, images| all | &images.numbers)
    }
}

impl Images {
    fn insert(&mut self, digest: Digest, listed: ImageEntry) {
        match listed {
            ImageEntry { number: Some(number), .. } => {
                let own = self.lists.number(&digest).unwrap_or(u32::MAX);
                self.by_number.insert((number, digest), own);
                self.numbers.insert(number);
            }
            ImageEntry { content: Some(_), .. } => drop(self.waiting.insert(digest)),
            ImageEntry { content: None, .. } => {}
        }
        if listed.parent != digest {
            self.families.insert((listed.parent, digest));
        }
        self.by_digest.insert(digest, listed);
    }

    fn remove(&mut self, digest: &Digest) {
        if let Some(listed) = self.by_digest.remove(digest) {
            self.remove_number(digest, listed);
        }
    }

    fn remove_number(&mut self, digest: &Digest, listed: ImageEntry) {
        self.waiting.remove(digest);
        self.families.remove(&(listed.parent, *digest));
        let Some(number) = listed.number else { return };
        self.by_number.remove(&(number, *digest));
        if self.with_number(number).next().is_none() {
            self.numbers.remove(number);
        }
    }

    fn with_number(&self, number: u32) -> impl Iterator<Item = Digest> + '_ {
        let lowest = Digest::from_bytes([0; 32]);
        let same = self.by_number.range((number, lowest)..).map(|(key, _)| *key);
        same.take_while(move |(other, _)| *other == number).map(|(_, digest)| digest)
    }

    /// Returns the list numbers of the images with any of these documents.
    fn with_documents(&self, found: &Numbers) -> Numbers {
        let found = found & &self.numbers;
        if found.len() < self.numbers.len() / WALK_SHARE {
            let digests = found.iter().flat_map(|number| self.with_number(number));
            return digests.filter_map(|digest| self.lists.number(&digest)).collect();
        }
        let all = self.by_number.iter().filter(|((number, _), _)| found.contains(*number));
        all.map(|(_, own)| *own).collect()
    }

    /// Returns a page of the images that match a filter. `within` restricts them to images with one
    /// of these documents.
    pub(super) fn list(
        &self,
        (filter, within): (&ImageFilter, Option<&Numbers>),
        order: Order,
        after: Option<&ImageCursor>,
        limit: usize,
    ) -> Listing {
        let mut taken = self.lists.matching(filter);
        if let Some(within) = within {
            taken &= self.with_documents(within);
        }
        self.lists.page(&taken, order, after, limit)
    }

    pub(super) fn indexed(&self) -> IndexCoverage {
        let indexed = self.by_number.len() as u64;
        IndexCoverage { indexed, images: indexed + self.waiting.len() as u64 }
    }

    /// Returns the documents and the coverage of some of the images.
    pub(super) fn among(&self, digests: &HashSet<Digest>) -> (Numbers, IndexCoverage) {
        let numbers = || digests.iter().filter_map(|digest| self.by_digest.get(digest)?.number);
        let indexed = numbers().count() as u64;
        let analyzed =
            |digest: &&Digest| self.by_digest.get(*digest).is_some_and(|it| it.content.is_some());
        let images = digests.iter().filter(analyzed).count() as u64;
        (numbers().collect(), IndexCoverage { indexed, images })
    }

    /// Returns the account's document numbers.
    pub(super) fn numbers(&self) -> &Numbers {
        &self.numbers
    }

    /// Returns the images with these documents, sorted by digest. Starts after `after`, skips
    /// `skip` images and returns at most `limit`.
    pub(super) fn page(
        &self,
        found: &Numbers,
        after: Option<Digest>,
        skip: usize,
        limit: usize,
    ) -> Vec<(Digest, u32)> {
        if found.len() < self.numbers.len() / WALK_SHARE {
            let all = found
                .iter()
                .flat_map(|number| self.with_number(number).map(move |digest| (digest, number)));
            let mut all: Vec<_> = all.filter(|(digest, _)| Some(*digest) > after).collect();
            all.sort_unstable();
            return all.into_iter().skip(skip).take(limit).collect();
        }
        let start = after.map_or(Bound::Unbounded, Bound::Excluded);
        let images = self.by_digest.range((start, Bound::Unbounded));
        let numbered = images.filter_map(|(digest, listed)| Some((*digest, listed.number?)));
        numbered.filter(|(_, number)| found.contains(*number)).skip(skip).take(limit).collect()
    }
}
