//! Finds the images that an image was built on.
//!
//! The base image is chosen in this order: the base that the image declares, an image that a user
//! marked as a base, and an image found by its layers. An image in the account is found by its
//! layers if they are the lowest layers of this image. A declared base is unsigned and is therefore
//! not proof.

use crate::images::results::Results;
use crate::runtime::fault::Fault;
use crate::runtime::shared::blocking;
use kedge_artifact::digest::Digest;
use kedge_artifact::reference::Reference;
use kedge_layers::lineage::{StatedBase, chain_ids};
use kedge_model::image::{Image, ImageTag};
use kedge_model::tokens::AccountName;
use kedge_state::image;
use kedge_state::row::StateError;
use kedge_state::tag::{self, TagName};
use std::collections::{BTreeSet, HashMap};

/// The annotation with which Anchore users mark base images.
const MARK: &str = "anchore.user/marked_base_image";

/// Why an image counts as an ancestor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AncestorBasis {
    /// The image declares it in an annotation or label.
    Stated,
    /// Its layers are the lowest layers of the image.
    Layers,
}

/// An image that another image was built on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ancestor {
    /// The manifest digest, or the index digest if the image declares only the index.
    pub digest: Digest,
    /// The index digest, or the image's own digest.
    pub parent_digest: Digest,
    pub tags: Vec<String>,
    /// Layers, lowest first; empty if the account does not have the image.
    pub layers: Vec<Digest>,
    pub basis: AncestorBasis,
    /// Whether a user marked it as a base image.
    pub is_marked: bool,
    /// Whether it was selected as the base image.
    pub is_base: bool,
    /// Whether its layers are the lowest layers of the image. A declaration alone is not proof.
    pub is_proven: bool,
}

/// Returns true if `image` is the declared base. `named` lists the images with the declared tag.
fn is_stated(image: &Image, base: &StatedBase, named: &[Digest]) -> bool {
    match base.digest {
        Some(digest) => [image.digest, image.parent_digest].contains(&digest),
        None => named.contains(&image.digest),
    }
}

/// Returns the tag of a declared base.
fn stated_tag(base: &StatedBase) -> Option<TagName> {
    let named: Reference = base.name.parse().ok()?;
    Some((named.registry, named.repository, named.tag?))
}

/// Sorts ancestors by layer count, as Anchore's API requires, and selects one as the base.
pub fn choose(ancestors: &mut [Ancestor]) {
    ancestors.sort_by_key(|ancestor| (ancestor.layers.len(), ancestor.digest));
    let rank = |ancestor: &Ancestor| {
        (ancestor.basis == AncestorBasis::Stated, ancestor.is_marked, ancestor.layers.len())
    };
    let base = ancestors.iter().enumerate().max_by_key(|(_, ancestor)| rank(ancestor));
    let base = base.map(|(index, _)| index);
    for (index, ancestor) in ancestors.iter_mut().enumerate() {
        ancestor.is_base = Some(index) == base;
    }
}

impl Results {
    /// Returns the images that have one of these layer stacks or may be the declared base, and the
    /// digests of those with the declared tag.
    async fn candidates(
        &self,
        account: &AccountName,
        mut names: Vec<Digest>,
        base: Option<&StatedBase>,
    ) -> Result<(Vec<Image>, Vec<Digest>), Fault> {
        let (stated, tag) = (base.and_then(|base| base.digest), base.and_then(stated_tag));
        names.extend(stated);
        let mut digests = self.find_by_stack_or_index(account, &names).await?;
        digests.extend(stated);
        let (handle, account) = (self.shared.handle.clone(), account.clone());
        let read = move || {
            Ok(handle.read(|view| {
                let named = match &tag {
                    Some(tag) => tag::named(view, &account, tag)?,
                    None => Vec::new(),
                };
                let all: BTreeSet<&Digest> = digests.iter().chain(&named).collect();
                let mut images = Vec::new();
                for digest in all {
                    images.extend(image::brief(view, &account, digest)?);
                }
                Ok::<_, StateError>((images, named))
            }))
        };
        Ok(blocking(read).await??)
    }

    /// Returns an image's ancestors, sorted by increasing layer count.
    pub async fn ancestors(&self, image: &Image) -> Result<Vec<Ancestor>, Fault> {
        let lineage = self.lineage(image).await?;
        let chain = chain_ids(&lineage.layers);
        // Exclude the full stack: if two images have identical layers, neither is known to be the
        // base.
        let below = chain.iter().rev().skip(1).rev().zip(1..);
        let below: HashMap<Digest, usize> = below.map(|(id, count)| (*id, count)).collect();
        let stacks: Vec<Digest> = below.keys().copied().collect();
        let (images, named) =
            self.candidates(&image.account, stacks, lineage.base.as_ref()).await?;
        let mut ancestors = Vec::new();
        for other in images {
            let Some(result) = &other.result else { continue };
            let is_same = other.digest == image.digest || other.platform != image.platform;
            if is_same || result.layer_count as usize > lineage.layers.len() {
                continue;
            }
            let stack = self.stack(&other).await?;
            let count = stack.and_then(|stack| below.get(&stack).copied());
            let is_stated =
                lineage.base.as_ref().is_some_and(|base| is_stated(&other, base, &named));
            if count.is_none() && !is_stated {
                continue;
            }
            let layers = match count {
                Some(count) => lineage.layers[..count].to_vec(),
                None => self.lineage(&other).await?.layers,
            };
            let older = self.shared.handle.read(|view| tag::older_tags(view, &other))?;
            ancestors.push(Ancestor {
                digest: other.digest,
                parent_digest: other.parent_digest,
                tags: other.tags.iter().chain(&older).map(ImageTag::full_tag).collect(),
                layers,
                basis: if is_stated { AncestorBasis::Stated } else { AncestorBasis::Layers },
                is_marked: other
                    .annotations
                    .iter()
                    .any(|(key, value)| key == MARK && value == "true"),
                is_base: false,
                is_proven: count.is_some(),
            });
        }
        let is_known = ancestors.iter().any(|known| known.basis == AncestorBasis::Stated);
        if let Some(StatedBase { name, digest: Some(digest) }) = lineage.base.filter(|_| !is_known)
        {
            ancestors.push(Ancestor {
                digest,
                parent_digest: digest,
                tags: Some(name).filter(|name| !name.is_empty()).into_iter().collect(),
                layers: Vec::new(),
                basis: AncestorBasis::Stated,
                is_marked: false,
                is_base: false,
                is_proven: false,
            });
        }
        choose(&mut ancestors);
        Ok(ancestors)
    }
}
