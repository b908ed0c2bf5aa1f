//! The layer cache of one user, for local scans. Any failure is a miss, so a damaged or read-only
//! cache costs only time.

use crate::cache::{LayerCache, LayerKey};
use crate::entries::{Entries, EntryName};
use crate::limits::{LOCAL_CACHE_BYTES_MAX, LOCAL_CACHE_ENTRY_BYTES_MAX};
use kedge_layers::layer::LayerFacts;
use kedge_sha256::Sha256;
use std::io::Read as _;
use std::path::PathBuf;

const COMPRESSION_LEVEL: i32 = 1;

pub struct LocalCache {
    entries: Entries,
}

impl LocalCache {
    #[must_use]
    pub const fn new(dir: PathBuf) -> Self {
        Self { entries: Entries::new(dir) }
    }
}

/// `catalogers` includes the release, so another release never decodes the entry.
fn name(layer: &LayerKey, catalogers: &str) -> EntryName {
    Sha256::digest(format!("{layer}\0{catalogers}"))
}

impl LayerCache for LocalCache {
    fn get(&self, layer: &LayerKey, catalogers: &str) -> Option<LayerFacts> {
        let packed = self.entries.read(&name(layer, catalogers)).ok()?;

        let mut bytes = Vec::new();
        let decoder = zstd::Decoder::with_buffer(packed.as_slice()).ok()?;
        decoder.take(LOCAL_CACHE_ENTRY_BYTES_MAX as u64).read_to_end(&mut bytes).ok()?;

        let config = bincode::config::standard().with_limit::<LOCAL_CACHE_ENTRY_BYTES_MAX>();
        let (facts, length) = bincode::serde::decode_from_slice(&bytes, config).ok()?;
        (length == bytes.len()).then_some(facts)
    }

    fn put(&self, layer: &LayerKey, catalogers: &str, facts: &LayerFacts) {
        let bytes = bincode::serde::encode_to_vec(facts, bincode::config::standard()).ok();
        let bytes = bytes.filter(|bytes| bytes.len() <= LOCAL_CACHE_ENTRY_BYTES_MAX);
        let packed = bytes.and_then(|bytes| zstd::bulk::compress(&bytes, COMPRESSION_LEVEL).ok());

        if packed.is_some_and(|it| self.entries.write(&name(layer, catalogers), &it).is_ok()) {
            let _ = self.entries.evict(|_| LOCAL_CACHE_BYTES_MAX);
        }
    }

    fn has_one_user(&self) -> bool {
        true
    }
}
