//! The blocks of statements in a VEX index.

use super::Status;
use serde::{Deserialize, Serialize};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io::{self, Read as _};
use std::sync::{Arc, Mutex, PoisonError};
use zstd::zstd_safe::{DCtx, ResetDirective};

/// The JSON size of the blocks that one index keeps decoded: about 2,000 statements.
const CACHED_BYTES_MAX: usize = 256 << 10;

/// A statement whose strings are replaced by string table indexes.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Row {
    #[serde(rename = "v")]
    pub(super) vulnerabilities: Vec<u32>,
    #[serde(rename = "p")]
    pub(super) products: Vec<u32>,
    #[serde(rename = "c")]
    pub(super) subcomponents: Vec<u32>,
    #[serde(rename = "s")]
    pub(super) status: Status,
    /// Justification, text, author, document.
    #[serde(rename = "t")]
    pub(super) texts: [u32; 4],
    #[serde(rename = "a")]
    pub(super) at: Option<i64>,
}

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Block {
    pub(super) texts: Vec<String>,
    pub(super) rows: Vec<Row>,
}

/// Keeps the first blocks that are read, because most images ask about the same vulnerabilities.
#[derive(Default)]
pub(super) struct BlockCache(Mutex<CachedBlocks>);

#[derive(Default)]
struct CachedBlocks {
    by_offset: BTreeMap<usize, Arc<Block>>,
    bytes: usize,
}

impl BlockCache {
    /// Returns `None` if the block is damaged.
    pub(super) fn get(&self, offset: usize, packed: &[u8]) -> Option<Arc<Block>> {
        let lock = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = lock().by_offset.get(&offset) {
            return Some(Arc::clone(known));
        }

        let json = decompress(packed).ok()?;
        let block: Arc<Block> = serde_json::from_slice(&json).ok()?;

        let mut cached = lock();
        if cached.bytes + json.len() <= CACHED_BYTES_MAX {
            cached.bytes += json.len();
            cached.by_offset.insert(offset, Arc::clone(&block));
        }
        Some(block)
    }
}

/// Creating a context takes longer than reading a block.
fn decompress(packed: &[u8]) -> io::Result<Vec<u8>> {
    thread_local! {
        static CONTEXT: RefCell<DCtx<'static>> = RefCell::default();
    }

    CONTEXT.with_borrow_mut(|context| {
        let _ = context.reset(ResetDirective::SessionOnly);
        let mut bytes = Vec::new();
        zstd::Decoder::with_context(packed, context).read_to_end(&mut bytes)?;
        Ok(bytes)
    })
}
