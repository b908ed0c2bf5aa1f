//! Patches between generations. A patch is a small dataset with the blocks that only the newer
//! generation has. Applying it to the older generation reproduces the newer generation byte for
//! byte, except for the manifest and what follows it in the file.
//!
//! Only record blocks are transferred. The indexes are rebuilt from them, because a new block
//! shifts the block numbers in every index entry.

use super::builder::{BuildError, GenerationBuilder, origin_of, packed};
use super::manifest::Manifest;
use super::segment::decode;
use super::{Dataset, Part};
use serde::{Deserialize, Serialize};
use std::collections::HashMap;
use std::io::Write;

/// A run of consecutive blocks: the first block number and the count.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Piece {
    /// From the older generation.
    Old(u32, u32),
    /// From the patch.
    New(u32, u32),
}

/// Describes how to assemble the newer generation. For each part, in order, it lists the blocks and
/// whether the patch contains the feed's own table (EPSS, KEV or end-of-life dates).
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    parts: Vec<(Vec<Piece>, bool)>,
}

/// Writes the data that `newer` has and `older` lacks to `out`. The result is itself a dataset.
pub fn write_patch<W: Write>(
    newer: &Dataset,
    older: &Dataset,
    out: W,
) -> Result<(W, Plan), BuildError> {
    let mut known: HashMap<[u8; 32], u32> = HashMap::new();
    for part in older.parts() {
        known.extend(older.digests(part)?.into_iter().zip(part.first_block..));
    }
    let mut builder = GenerationBuilder::new(out)?;
    builder.missing.clone_from(&newer.manifest().missing);
    let mut plan = Plan::default();
    let mut new_blocks = 0;
    for part in newer.parts() {
        let (mut pieces, mut fresh) = (Vec::new(), Vec::new());
        let digests = newer.digests(part)?;
        for (number, digest) in (part.first_block..).zip(&digests) {
            match known.get(digest) {
                Some(old) => extend(&mut pieces, Piece::Old(*old, 1)),
                None => {
                    extend(&mut pieces, Piece::New(new_blocks, 1));
                    new_blocks += 1;
                    fresh.push((newer, number));
                }
            }
        }
        let old = older.part(&part.driver, &part.document);
        let same =
            |old: &Part| old.input_digest == part.input_digest && old.normalizer == part.normalizer;
        // A segment does not record the digest of its input.
        let tables = part.input_digest.is_empty() || !old.is_some_and(same);
        let missing = || missing(part);
        let origin = origin_of(newer.manifest(), &part.driver, &part.document);
        let origin = origin.ok_or_else(missing)?;
        let mut fresh = fresh.into_iter();
        builder.copy_blocks(part.clone(), origin, &mut fresh, tables.then_some(newer))?;
        plan.parts.push((pieces, tables));
    }
    let (out, _) = builder.finish(newer.manifest().built)?;
    Ok((out, plan))
}

/// Rebuilds the newer generation from `patch` and `older`. The caller must check the resulting
/// generation ID to confirm that the patch was made against `older`.
///
/// # Errors
/// Fails if `patch` and `plan` do not match, or on an I/O error.
pub fn apply_patch<W: Write>(
    patch: &Dataset,
    plan: &Plan,
    older: &Dataset,
    out: W,
) -> Result<(W, Manifest), BuildError> {
    let mut builder = GenerationBuilder::new(out)?;
    builder.missing.clone_from(&patch.manifest().missing);
    if plan.parts.len() != patch.parts().len() {
        return Err(BuildError::Encode("plan and patch have different parts".into()));
    }
    for (part, (pieces, tables)) in patch.parts().iter().zip(&plan.parts) {
        let origin = origin_of(patch.manifest(), &part.driver, &part.document);
        let origin = origin.ok_or_else(|| missing(part))?;
        let mut blocks = pieces.iter().flat_map(|piece| {
            let (dataset, first, count) = match *piece {
                Piece::Old(first, count) => (older, first, count),
                Piece::New(first, count) => (patch, first, count),
            };
            (first..first.saturating_add(count)).map(move |number| (dataset, number))
        });
        let tables = if *tables { patch } else { older };
        builder.copy_blocks(part.clone(), origin, &mut blocks, Some(tables))?;
    }
    builder.finish(patch.manifest().built)
}

/// Writes a patch, followed by its plan and the plan's length. This is enough to rebuild `newer`
/// from `older`.
pub fn write_difference<W: Write>(
    newer: &Dataset,
    older: &Dataset,
    out: W,
) -> Result<W, BuildError> {
    let (mut out, plan) = write_patch(newer, older, out)?;
    let plan = packed(&plan)?;
    out.write_all(&plan)?;
    let length =
        u32::try_from(plan.len()).map_err(|error| BuildError::Encode(error.to_string()))?;
    out.write_all(&length.to_le_bytes())?;
    Ok(out)
}

/// Rebuilds the newer generation from the output of [`write_difference`]. The caller must verify
/// the result.
pub fn apply_difference<W: Write>(
    difference: &[u8],
    older: &Dataset,
    out: W,
) -> Result<(W, Manifest), BuildError> {
    let split = difference.split_last_chunk::<4>().and_then(|(bytes, length)| {
        let length = usize::try_from(u32::from_le_bytes(*length)).ok()?;
        Some(bytes.split_at(bytes.len().checked_sub(length)?))
    });
    let (patch, plan) = split.ok_or_else(|| BuildError::Encode("the patch is truncated".into()))?;
    let patch = Dataset::open(Box::new(patch.to_vec()))?;
    apply_patch(&patch, &decode(plan)?, older, out)
}

/// Appends a block, extending the last run if the block continues it.
fn extend(pieces: &mut Vec<Piece>, block: Piece) {
    match (pieces.last_mut(), block) {
        (Some(Piece::Old(first, count)), Piece::Old(number, _))
        | (Some(Piece::New(first, count)), Piece::New(number, _))
            if *first + *count == number =>
        {
            *count += 1;
        }
        _ => pieces.push(block),
    }
}

fn missing(part: &Part) -> BuildError {
    BuildError::NoSuchPart { driver: part.driver.clone(), document: part.document.clone() }
}
