//! The labels and base images of an account's images. Both come from blobs that never change, which
//! are read once.

mod lineages;

use super::asset::{Asset, AssetKind};
use super::table::Table;
use crate::images::results::Lineage;
use crate::limits::{INDEX_RETRY, LABEL_BYTES_MAX, LABELS_MAX};
use kedge_artifact::digest::Digest;
use kedge_artifact::text::wildcard;
use kedge_artifact::time::Timestamp;
use kedge_estate::Numbers;
use kedge_layers::lineage::chain_ids;
use lineages::{Lineages, Member};
use std::cell::OnceCell;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use tokio::time::Instant;

/// Where a finding's package came from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// The base image has the same version of the package.
    Base,
    Own,
    /// The account does not have the base image.
    Unknown,
}

/// The labels and layers in an image's configuration and manifest.
pub(super) type Source = (BTreeMap<String, String>, Lineage);

struct ImageDetails {
    labels: Box<[(Arc<str>, Arc<str>)]>,
    /// The first bytes of the chain ID of each layer, lowest first.
    chain: Box<[u64]>,
    declared_base: Option<Digest>,
    built_at: Option<Timestamp>,
}

#[derive(Default)]
pub(super) struct Details {
    images: HashMap<Digest, ImageDetails>,
    /// Most labels repeat across images.
    texts: HashSet<Arc<str>>,
    /// The analyzed images whose details have not been read.
    pub(super) missing: Numbers,
    /// The images whose details could not be read, and the time of the first failure.
    pub(super) unreadable: Numbers,
    failed_at: Option<Instant>,
    /// The images that were built on each base image.
    pub(super) children: HashMap<u32, Numbers>,
    pub(super) bases: HashMap<u32, u32>,
    lineages: Lineages,
    /// The assets that `lineages` may lack.
    unplaced: Numbers,
}

impl Details {
    /// Takes note of the assets that were added, changed or deleted.
    pub(super) fn update(&mut self, table: &Table, changed: &Numbers) {
        if self.failed_at.take_if(|at| at.elapsed() >= INDEX_RETRY).is_some() {
            self.missing |= std::mem::take(&mut self.unreadable);
        }
        if !changed.is_empty() {
            self.missing -= changed;
            self.unreadable -= changed;
            self.missing |= table.subset(&(changed & table.all()), |asset| {
                let is_analyzed = asset.kind == AssetKind::Image && asset.inputs.content.is_some();
                is_analyzed && !self.images.contains_key(&asset.digest)
            });
            if self.images.len() as u64 > 2 * table.asset_count() {
                self.images.retain(|digest, _| table.number(digest).is_some());
                self.texts.retain(|text| Arc::strong_count(text) > 1);
            }

            self.unplaced |= changed;
            if changed.iter().any(|number| self.outdates_bases(table, number)) {
                self.forget_bases(table);
            }
        }
        if !self.unplaced.is_empty() && self.missing.is_empty() {
            self.find_bases(table);
        }
    }

    fn outdates_bases(&self, table: &Table, changed: u32) -> bool {
        let asset = table.sets.all.contains(changed).then(|| table.asset(changed));
        let digests = asset.map(|asset| (asset.digest, asset.inputs.parent));

        // An image can declare a base whose layers are unknown.
        let is_unread_base =
            self.children.contains_key(&changed) && !self.lineages.contains(changed);
        is_unread_base || self.lineages.is_outdated_by(changed, digests)
    }

    fn forget_bases(&mut self, table: &Table) {
        (self.children, self.bases, self.lineages) = Default::default();
        self.unplaced = table.all();
    }

    pub(super) fn insert(&mut self, (number, digest): (u32, Digest), read: Option<Source>) {
        self.missing.remove(number);
        self.unplaced.insert(number);
        let Some((labels, lineage)) = read else {
            self.unreadable.insert(number);
            self.failed_at.get_or_insert_with(Instant::now);
            return;
        };
        let labels =
            labels.iter().filter(|(key, value)| key.len() + value.len() <= LABEL_BYTES_MAX);
        let labels =
            labels.take(LABELS_MAX).map(|(key, value)| (self.intern(key), self.intern(value)));
        let details = ImageDetails {
            labels: labels.collect(),
            chain: chain_ids(&lineage.layers).iter().map(prefix).collect(),
            declared_base: lineage.base.and_then(|base| base.digest),
            built_at: lineage.built_at,
        };
        self.images.insert(digest, details);
    }

    fn intern(&mut self, text: &str) -> Arc<str> {
        self.texts.get(text).cloned().unwrap_or_else(|| {
            let text = Arc::<str>::from(text);
            self.texts.insert(Arc::clone(&text));
            text
        })
    }

    pub(super) fn built_at(&self, asset: &Asset) -> Option<Timestamp> {
        self.images.get(&asset.digest)?.built_at
    }

    /// Returns false if the labels of an analyzed image are not known.
    pub(super) fn has_labels_of(&self, asset: &Asset) -> bool {
        let has_config = asset.kind == AssetKind::Image && asset.inputs.content.is_some();
        !has_config || self.images.contains_key(&asset.digest)
    }

    /// Returns the value of the label that a selector matches. An annotation overrides the image's
    /// label with the same key.
    pub(super) fn label<'a>(&'a self, asset: &'a Asset, selector: &str) -> Option<&'a str> {
        let labels = self.images.get(&asset.digest).into_iter().flat_map(|it| &it.labels);
        let annotations = asset.annotations.iter().map(|(key, value)| (&**key, &**value));
        select_label(annotations.chain(labels.map(|(key, value)| (&**key, &**value))), selector)
    }

    /// Finds the bases of the new images. If one of them may itself be a base, finds those of all images.
    fn find_bases(&mut self, table: &Table) {
        let Self { images, lineages, children, bases, unplaced, .. } = self;
        let member = |number: u32| {
            let asset = table.asset(number);
            let ImageDetails { chain, declared_base, .. } = images.get(&asset.digest)?;
            let parent = asset.inputs.parent;
            Some(Member {
                number,
                digest: asset.digest,
                parent,
                chain,
                declared_base: *declared_base,
            })
        };

        let new = std::mem::take(unplaced) & &table.sets.all;
        let mut members: Vec<Member<'_>> =
            new.iter().filter(|number| !lineages.contains(*number)).filter_map(member).collect();

        let mut has_new_base = false;
        for member in &members {
            has_new_base |= lineages.add(*member);
        }
        if has_new_base {
            members = table.sets.all.iter().filter_map(member).collect();
            children.clear();
            bases.clear();
        }

        for member in members {
            if let Some(base) = lineages.base_of(member, |digest| table.number(digest)) {
                bases.insert(member.number, base);
                children.entry(base).or_default().insert(member.number);
            }
        }
    }

    /// Returns the images that are built on `base`.
    pub(super) fn built_on(&self, base: u32, is_direct: bool) -> Numbers {
        let mut found = Numbers::new();
        let mut parents = vec![base];

        while let Some(parent) = parents.pop() {
            // Images can declare each other as their base.
            for child in self.children.get(&parent).into_iter().flatten() {
                if child != base && found.insert(child) && !is_direct {
                    parents.push(child);
                }
            }
        }
        found
    }

    /// Returns the base images of these assets.
    pub(super) fn bases_of(&self, assets: &Numbers) -> Numbers {
        let used = self.children.iter().filter(|(_, children)| !children.is_disjoint(assets));
        used.map(|(base, _)| *base).collect()
    }
}

/// Returns the first bytes of a digest as a number.
pub(super) fn prefix(digest: &Digest) -> u64 {
    digest.as_bytes().first_chunk().map_or(0, |bytes| u64::from_be_bytes(*bytes))
}

/// Returns the value of the first label with the key of `selector`, if it also matches the value.
/// A selector is `KEY` or `KEY=VALUE`, and `*` in the value matches any text.
pub(super) fn select_label<'a>(
    mut labels: impl Iterator<Item = (&'a str, &'a str)>,
    selector: &str,
) -> Option<&'a str> {
    let (key, pattern) = selector.split_once('=').unwrap_or((selector, "*"));
    let (_, value) = labels.find(|(own, _)| *own == key)?;
    wildcard(pattern, value).then_some(value)
}

/// The packages that images have in common with their base images.
pub(super) struct Origins<'a> {
    table: &'a Table,
    details: &'a Details,
    /// The base images that have each package version. A query that only counts does not need them.
    packages: OnceCell<HashMap<usize, Numbers>>,
}

impl<'a> Origins<'a> {
    pub(super) const fn new(table: &'a Table, details: &'a Details) -> Self {
        Self { table, details, packages: OnceCell::new() }
    }

    fn base_packages(&self) -> HashMap<usize, Numbers> {
        let Self { table, details, .. } = self;
        let bases: Numbers = details.children.keys().copied().collect();
        let mut packages: HashMap<usize, Numbers> = HashMap::new();
        for entry in table.entries.iter().filter(|it| !bases.is_empty() && it.is_in_any(&bases)) {
            *packages.entry(entry.package).or_default() |= &entry.copies[0] & &bases;
        }
        packages
    }

    /// Returns the base images that have a package version.
    pub(super) fn bases_with(&self, package: usize) -> Option<&Numbers> {
        self.packages.get_or_init(|| self.base_packages()).get(&package)
    }

    pub(super) fn of(&self, package: usize, asset: u32) -> Origin {
        let has_package = |base| self.bases_with(package).is_some_and(|it| it.contains(base));
        match self.details.bases.get(&asset) {
            _ if self.table.asset(asset).kind != AssetKind::Image => Origin::Own,
            Some(base) if has_package(*base) => Origin::Base,
            Some(base) if self.table.checked.contains(*base) => Origin::Own,
            Some(_) | None => Origin::Unknown,
        }
    }
}
