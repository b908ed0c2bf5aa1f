//! Starts the downloads that every scan needs, before the packages of its target are known.

use super::remote::{index_range, is_common, is_summarized};
use super::{ManifestError, SharedCopy, read};
use crate::limits::PARALLEL_RANGES;
use futures::future::BoxFuture;
use futures::{StreamExt, TryStreamExt};
use kedge_artifact::digest::Digest;
use kedge_feeds::dataset::{Manifest, SegmentFile};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::ops::Range;
use tokio::sync::OnceCell;

type RangeKey = (Digest, Range<u64>);

/// A copy for one scan, which requests its manifest only once.
pub struct Prefetched {
    copy: Box<dyn SharedCopy>,
    manifest: OnceCell<Result<Manifest, ManifestError>>,
    /// Unverified bytes, each kept until its first read.
    ranges: Mutex<HashMap<RangeKey, Vec<u8>>>,
}

impl Prefetched {
    #[must_use]
    pub fn new(copy: Box<dyn SharedCopy>) -> Self {
        Self { copy, manifest: OnceCell::new(), ranges: Mutex::default() }
    }

    /// Stops at the first error, which the later reads report. The future may be dropped.
    pub async fn prefetch(&self) {
        let Ok(manifest) = self.manifest().await else { return };

        let inputs = manifest.inputs().filter(|(driver, input)| {
            let is_deferred = manifest.summary.is_some() && is_summarized(driver, &input.document);
            is_common(driver, &input.document) && !is_deferred
        });
        let files = manifest.summary.into_iter().chain(inputs.filter_map(|(_, it)| it.segment));

        let fetches: Vec<_> = files.map(|file| self.fetch(file)).collect();
        let fetched = futures::stream::iter(fetches).buffer_unordered(PARALLEL_RANGES);
        let _ = fetched.try_collect::<()>().await;
    }

    async fn fetch(&self, file: SegmentFile) -> Result<(), String> {
        let range = index_range(&file);
        let bytes = read(&*self.copy, file, range.clone()).await?;

        self.ranges.lock().insert((file.digest, range), bytes);
        Ok(())
    }
}

impl SharedCopy for Prefetched {
    fn place(&self) -> String {
        self.copy.place()
    }

    fn manifest(&self) -> BoxFuture<'_, Result<Manifest, ManifestError>> {
        Box::pin(async { self.manifest.get_or_init(|| self.copy.manifest()).await.clone() })
    }

    fn read(&self, file: SegmentFile, range: Range<u64>) -> BoxFuture<'_, Result<Vec<u8>, String>> {
        let prefetched = self.ranges.lock().remove(&(file.digest, range.clone()));
        match prefetched {
            Some(bytes) => Box::pin(async { Ok(bytes) }),
            None => self.copy.read(file, range),
        }
    }
}
