//! Finds the base image of each image. Does no I/O.

use kedge_artifact::digest::Digest;
use std::collections::{HashMap, HashSet};

/// An image whose layers are known.
#[derive(Clone, Copy)]
pub(super) struct Member<'a> {
    pub(super) number: u32,
    pub(super) digest: Digest,
    /// The digest of its index.
    pub(super) parent: Digest,
    /// The first bytes of the chain ID of each layer, lowest first.
    pub(super) chain: &'a [u64],
    pub(super) declared_base: Option<Digest>,
}

#[derive(Default)]
pub(super) struct Lineages {
    /// The digests of each member and its index, by its number.
    members: HashMap<u32, (Digest, Digest)>,
    /// By the last item of the chain.
    stacks: HashMap<u64, (Digest, u32)>,
    /// By the index and the lowest layer, which identifies the platform within an index.
    indexes: HashMap<(Digest, u64), (Digest, u32)>,
    /// What the base of any member can have: the other items of its chain, or the digest that it declares.
    lower_stacks: HashSet<u64>,
    declared: HashSet<Digest>,
}

impl Lineages {
    pub(super) fn contains(&self, number: u32) -> bool {
        self.members.contains_key(&number)
    }

    /// Returns true if the image may be the base of one that was added earlier.
    pub(super) fn add(&mut self, member: Member<'_>) -> bool {
        let Member { number, digest, parent, chain, declared_base } = member;
        let mut may_be_base = self.declared.contains(&digest) || self.declared.contains(&parent);
        self.members.insert(number, (digest, parent));
        self.declared.extend(declared_base);

        if let Some((stack, lower)) = chain.split_last() {
            may_be_base |= self.lower_stacks.contains(stack);
            self.lower_stacks.extend(lower);

            // All nodes must choose the same among images with identical layers.
            let own = (digest, number);
            let keep_lowest = |known: &mut (Digest, u32)| *known = own.min(*known);
            self.stacks.entry(*stack).and_modify(keep_lowest).or_insert(own);
            self.indexes.entry((parent, chain[0])).and_modify(keep_lowest).or_insert(own);
        }
        may_be_base
    }

    /// Returns true if any base may change because a number has an asset with these digests, or none.
    pub(super) fn is_outdated_by(&self, number: u32, asset: Option<(Digest, Digest)>) -> bool {
        match self.members.get(&number) {
            Some(known) => asset != Some(*known),
            None => asset.is_some_and(|(digest, _)| self.declared.contains(&digest)),
        }
    }

    /// An image's base is the one that it declares, or else the one that shares the most layers.
    pub(super) fn base_of(
        &self,
        Member { number, chain, declared_base, .. }: Member<'_>,
        number_of: impl Fn(&Digest) -> Option<u32>,
    ) -> Option<u32> {
        let in_index = |digest| Some(self.indexes.get(&(digest, *chain.first()?))?.1);
        let declared = declared_base.and_then(|it| number_of(&it).or_else(|| in_index(it)));

        let by_layers = || chain.iter().rev().skip(1).find_map(|id| Some(self.stacks.get(id)?.1));
        declared.filter(|base| *base != number).or_else(by_layers)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn digest(number: u32) -> Digest {
        Digest::of(&number.to_le_bytes())
    }

    proptest! {
        #[test]
        fn an_image_that_changes_the_base_of_another_is_reported(
            images in prop::collection::vec(
                (prop::collection::vec(0..2_u64, 0..4), 6..9_u32, prop::option::of(0..9_u32)),
                1..6,
            ),
        ) {
            let chain_of = |layers: &[u64]| -> Vec<u64> {
                (1..=layers.len()).map(|end| layers[..end].iter().fold(1, |id, it| 2 * id + it)).collect()
            };
            let chains: Vec<Vec<u64>> = images.iter().map(|(layers, ..)| chain_of(layers)).collect();
            let member = |number: u32| Member {
                number,
                digest: digest(number),
                parent: digest(images[number as usize].1),
                chain: &chains[number as usize],
                declared_base: images[number as usize].2.map(digest),
            };
            let bases = |lineages: &Lineages, count: u32| -> Vec<Option<u32>> {
                let number_of = |wanted: &Digest| (0..count).find(|it| digest(*it) == *wanted);
                (0..count).map(|number| lineages.base_of(member(number), number_of)).collect()
            };

            let mut lineages = Lineages::default();
            for number in 0..images.len() as u32 {
                let before = bases(&lineages, number);
                let may_be_base = lineages.add(member(number));
                prop_assert!(may_be_base || bases(&lineages, number + 1).starts_with(&before));
            }
        }
    }
}
