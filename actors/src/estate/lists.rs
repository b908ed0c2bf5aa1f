//! Filters and sorts image lists without scanning every image, using a set of image numbers per
//! attribute and two sorted indexes.

use super::facts::{Facts, ImageFilter};
use kedge_artifact::digest::Digest;
use kedge_artifact::time::Timestamp;
use kedge_estate::{Numbers, Texts};
use kedge_model::evaluation::Action;
use kedge_model::image::AnalysisState;
use std::collections::{BTreeMap, HashMap};
use std::ops::Bound::{Excluded, Unbounded};

/// Sort order of an image list.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Order {
    /// Most recently added first.
    #[default]
    Newest,
    /// Least recently added first.
    Oldest,
    /// By first tag.
    Name,
}

/// A pagination cursor: the sort key and digest of the last image on a page.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ImageCursor {
    /// Milliseconds since the Unix epoch, or a tag.
    pub key: String,
    pub digest: Digest,
}

/// A page of images.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Listing {
    /// Each image with its verdict.
    pub(super) images: Vec<(Digest, Option<Action>)>,
    /// Cursor for the next page, if there is one.
    pub(super) next: Option<ImageCursor>,
    /// Number of images on all pages.
    pub(super) total: u64,
}

/// Threshold for choosing how to fill a page. If more than 1 in `WALK_SHARE` images matches,
/// walking all images in order fills a page quickly. Otherwise the matches are collected and
/// sorted.
pub(super) const WALK_SHARE: u64 = 16;

/// An account's images, indexed for listing. Each image has a list number; freed numbers are
/// reused.
#[derive(Debug, Default)]
pub(super) struct Lists {
    images: Vec<Option<ListEntry>>,
    numbers: HashMap<Digest, u32>,
    free: Vec<u32>,
    sets: HashMap<Set, Numbers>,
    by_time: BTreeMap<(Timestamp, Digest), u32>,
    by_name: BTreeMap<(Box<str>, Digest), u32>,
    /// Current and former tags, in lowercase.
    tags: Texts,
    old_tags: Texts,
    /// Each entry is the key, a NUL byte and the value.
    annotations: Texts,
}

/// Identifies a set of images that share an attribute.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
enum Set {
    All,
    /// Images that a tag points to.
    Current,
    Analysis(AnalysisState),
    Verdict(Option<Action>),
    /// Images of a distribution. Each image is in two sets, such as `debian` and `debian:12`.
    Distro(String),
}

#[derive(Debug)]
struct ListEntry {
    digest: Digest,
    created_at: Timestamp,
    name: Box<str>,
    verdict: Option<Action>,
    sets: Vec<Set>,
}

impl Facts {
    fn sets(&self) -> Vec<Set> {
        let mut sets = vec![Set::All, Set::Analysis(self.analysis), Set::Verdict(self.verdict)];
        sets.extend(self.is_current().then_some(Set::Current));
        if !self.distro.is_empty() {
            sets.push(Set::Distro(self.distro.clone()));
        }
        if let Some((distro, _)) = self.distro.split_once(':') {
            sets.push(Set::Distro(distro.to_owned()));
        }
        sets
    }
}

impl Lists {
    pub(super) fn put(&mut self, facts: &Facts) {
        self.remove(&facts.digest);
        let number = self.free.pop().unwrap_or_else(|| {
            self.images.push(None);
            u32::try_from(self.images.len() - 1).unwrap_or(u32::MAX)
        });
        let lower = |names: &[String]| -> Vec<String> {
            names.iter().map(|name| name.to_lowercase()).collect()
        };
        self.tags.put(number, lower(&facts.tags));
        self.old_tags.put(number, lower(&facts.old_tags));
        let annotations = facts.annotations.iter().map(|(key, value)| format!("{key}\0{value}"));
        self.annotations.put(number, annotations);
        let sets = facts.sets();
        for set in &sets {
            self.sets.entry(set.clone()).or_default().insert(number);
        }
        let (digest, created_at) = (facts.digest, facts.created_at);
        let name: Box<str> = facts.name().into();
        self.by_time.insert((created_at, digest), number);
        self.by_name.insert((name.clone(), digest), number);
        self.numbers.insert(digest, number);
        let known = ListEntry { digest, created_at, name, verdict: facts.verdict, sets };
        if let Some(place) = self.images.get_mut(number as usize) {
            *place = Some(known);
        }
    }

    pub(super) fn remove(&mut self, digest: &Digest) {
        let Some(number) = self.numbers.remove(digest) else { return };
        for texts in [&mut self.tags, &mut self.old_tags, &mut self.annotations] {
            texts.put(number, [""; 0]);
        }
        let Some(known) = self.images.get_mut(number as usize).and_then(Option::take) else {
            return;
        };
        for set in known.sets {
            if let Some(images) = self.sets.get_mut(&set) {
                images.remove(number);
                if images.is_empty() {
                    self.sets.remove(&set);
                }
            }
        }
        self.by_time.remove(&(known.created_at, known.digest));
        self.by_name.remove(&(known.name, known.digest));
        self.free.push(number);
    }

    pub(super) fn digests(&self) -> impl Iterator<Item = Digest> + '_ {
        self.numbers.keys().copied()
    }

    /// Returns an image's list number.
    pub(super) fn number(&self, digest: &Digest) -> Option<u32> {
        self.numbers.get(digest).copied()
    }

    pub(super) fn len(&self) -> u64 {
        self.numbers.len() as u64
    }

    fn set(&self, set: &Set) -> Numbers {
        self.sets.get(set).cloned().unwrap_or_default()
    }

    /// Returns all images in an analysis state.
    pub(super) fn in_state(&self, state: AnalysisState) -> Numbers {
        self.set(&Set::Analysis(state))
    }

    fn known(&self, number: u32) -> Option<&ListEntry> {
        self.images.get(number as usize)?.as_ref()
    }

    /// Returns the images that match a filter.
    pub(super) fn matching(&self, filter: &ImageFilter) -> Numbers {
        let mut matching = self.set(if filter.history { &Set::All } else { &Set::Current });
        let analysis = filter.analysis.map(Set::Analysis);
        let verdict = filter.verdict.map(|verdict| Set::Verdict(Some(verdict)));
        let distro = filter.distro.clone().map(Set::Distro);
        for set in [analysis, verdict, distro].into_iter().flatten() {
            matching &= self.set(&set);
        }
        if let Some(only) = &filter.only {
            matching &= only.iter().filter_map(|digest| self.number(digest)).collect::<Numbers>();
        }
        if let Some(part) = filter.part_of_name() {
            let takes = |name: &str| filter.matches_name(name);
            let mut named = self.tags.find(&part, takes);
            if filter.history {
                named |= self.old_tags.find(&part, takes);
            }
            matching &= named;
        }
        if let Some((key, value)) = &filter.annotation {
            let begin = format!("{key}\0{}", value.as_deref().unwrap_or_default());
            let has = |own: &str| match value {
                Some(_) => own == begin,
                None => own.starts_with(&begin),
            };
            matching &= self.annotations.find(&begin, has);
        }
        matching
    }

    /// Returns a page of the images in the given order.
    pub(super) fn page(
        &self,
        matching: &Numbers,
        order: Order,
        after: Option<&ImageCursor>,
        limit: usize,
    ) -> Listing {
        let most = limit.saturating_add(1);
        let mut page = match matching.len() < self.len() / WALK_SHARE {
            true => self.sorted(matching, order, after, most),
            false => self.walked(matching, order, after, most),
        };
        let is_more = page.len() > limit;
        page.truncate(limit);
        let next = page.last().filter(|_| is_more).map(|last| last.place(order));
        let images = page.into_iter().map(|known| (known.digest, known.verdict)).collect();
        Listing { images, next, total: matching.len() }
    }

    /// Fills a page by walking all images in order. Used when many images match.
    fn walked(
        &self,
        matching: &Numbers,
        order: Order,
        after: Option<&ImageCursor>,
        most: usize,
    ) -> Vec<&ListEntry> {
        let time = after.map(ImageCursor::time);
        let from = time.map_or(Unbounded, Excluded);
        let numbers: Box<dyn Iterator<Item = &u32>> = match order {
            Order::Newest => {
                Box::new(self.by_time.range((Unbounded, from)).rev().map(|(_, number)| number))
            }
            Order::Oldest => {
                Box::new(self.by_time.range((from, Unbounded)).map(|(_, number)| number))
            }
            Order::Name => {
                let name = after.map(|place| (place.key.clone().into_boxed_str(), place.digest));
                let from = name.map_or(Unbounded, Excluded);
                Box::new(self.by_name.range((from, Unbounded)).map(|(_, number)| number))
            }
        };
        let wanted = numbers.filter(|number| matching.contains(**number)).take(most);
        wanted.filter_map(|number| self.known(*number)).collect()
    }

    /// Fills a page by sorting only the matching images. Used when few match.
    fn sorted(
        &self,
        matching: &Numbers,
        order: Order,
        after: Option<&ImageCursor>,
        most: usize,
    ) -> Vec<&ListEntry> {
        let images = matching.iter().filter_map(|number| self.known(number));
        let mut images: Vec<&ListEntry> =
            images.filter(|known| after.is_none_or(|after| known.is_after(order, after))).collect();
        let compare = |one: &&ListEntry, other: &&ListEntry| match order {
            Order::Newest => other.time().cmp(&one.time()),
            Order::Oldest => one.time().cmp(&other.time()),
            Order::Name => (&one.name, one.digest).cmp(&(&other.name, other.digest)),
        };
        if images.len() > most {
            images.select_nth_unstable_by(most, compare);
            images.truncate(most);
        }
        images.sort_unstable_by(compare);
        images
    }
}

impl ImageCursor {
    fn time(&self) -> (Timestamp, Digest) {
        (self.key.parse().map(Timestamp).unwrap_or_default(), self.digest)
    }
}

impl ListEntry {
    const fn time(&self) -> (Timestamp, Digest) {
        (self.created_at, self.digest)
    }

    fn place(&self, order: Order) -> ImageCursor {
        let key = match order {
            Order::Newest | Order::Oldest => self.created_at.0.to_string(),
            Order::Name => self.name.to_string(),
        };
        ImageCursor { key, digest: self.digest }
    }

    fn is_after(&self, order: Order, place: &ImageCursor) -> bool {
        match order {
            Order::Newest => self.time() < place.time(),
            Order::Oldest => self.time() > place.time(),
            Order::Name => (&*self.name, self.digest) > (place.key.as_str(), place.digest),
        }
    }
}

#[cfg(test)]
mod tests;
