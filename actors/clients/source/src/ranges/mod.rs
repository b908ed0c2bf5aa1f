//! Partial pulls: for a layer with a table of contents (`table`), downloads only the files that
//! catalogers select (`pieces`).
//!
//! This requires trusting the image. The digests of the downloaded files are verified, but the
//! layer's digest is not. The image's author can therefore hide a file by omitting it from the
//! table. For this reason, partial pulls are opt-in, are noted in the result, and are never cached.

mod pieces;
mod table;

use crate::error::TargetError;
use crate::source::{Cancel, LayerSource, Walk};
use bytes::Bytes;
use futures::future::BoxFuture;
use kedge_artifact::problem::Problem;
use kedge_layers::collect::Collector;
use kedge_layers::entries::NewEntry;
use kedge_layers::layer::{LayerError, LayerFacts, Limits};
use kedge_layers::linked::LinkNames;
use pieces::{Pieces, plan};
use serde::Deserialize;
use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;
use table::{Entry, Place, Table};
use tokio::runtime::Handle;

/// Remark code for a partially pulled layer.
pub const READ_IN_PART: &str = "layer_read_in_part";

/// Reads parts of a blob.
pub(crate) trait Ranges: Send + Sync {
    /// Returns exactly the bytes in `range`.
    fn read(&self, range: Range<u64>) -> BoxFuture<'_, Result<Bytes, TargetError>>;
}

/// The locations of the tables of contents of a manifest's layers, by layer digest.
#[derive(Debug, Default)]
pub(crate) struct Tables(HashMap<String, Place>);

impl Tables {
    /// Reads the locations from the layer annotations of a manifest.
    pub(crate) fn of(manifest: &[u8]) -> Self {
        #[derive(Deserialize)]
        struct Manifest {
            #[serde(default)]
            layers: Vec<Layer>,
        }
        #[derive(Deserialize)]
        struct Layer {
            digest: String,
            #[serde(default)]
            annotations: HashMap<String, String>,
        }
        // An invalid manifest was already reported when it was first parsed.
        let manifest = serde_json::from_slice(manifest).unwrap_or(Manifest { layers: Vec::new() });
        let place = |layer: Layer| Some((layer.digest, Place::of(&layer.annotations)?));
        Self(manifest.layers.into_iter().filter_map(place).collect())
    }

    /// Prepares a partial pull. Returns `None` if the whole layer must be pulled.
    pub(crate) async fn open(&self, layer: &LayerSource, ranges: Arc<dyn Ranges>) -> Option<Walk> {
        let place = *self.0.get(&layer.blob?.to_string())?;
        let table = table::fetch(place, &*ranges, layer.size).await.ok()?;
        let (layer, runtime) = (layer.clone(), Handle::current());
        Some(Box::new(move |cancel: &Cancel, limits: &Limits| {
            let read = read(&table, &layer, ranges, runtime, cancel, limits);
            match read {
                Err(_) if cancel.is_set() => Err(TargetError::Cancelled),
                read => read.map_err(|error| TargetError::layer(0, &layer.place, error)),
            }
        }))
    }
}

fn as_new(entry: &Entry) -> NewEntry<'_> {
    NewEntry {
        path: entry.path.as_bytes(),
        link: entry.link.as_bytes(),
        kind: entry.kind,
        mode: entry.mode,
        uid: entry.uid,
        gid: entry.gid,
        size: entry.size,
        sparse: false,
    }
}

/// Returns, for each entry, whether its body is needed.
fn wanted(table: &Table, limits: &Limits) -> Result<Vec<bool>, LayerError> {
    let limits = Limits { held: limits.held.fresh(), capture: false, ..limits.clone() };
    let mut collector = Collector::new(&limits);
    table.entries.iter().map(|entry| collector.entry(&as_new(entry))).collect()
}

fn read(
    table: &Table,
    layer: &LayerSource,
    ranges: Arc<dyn Ranges>,
    runtime: Handle,
    cancel: &Cancel,
    limits: &Limits,
) -> Result<LayerFacts, LayerError> {
    let bytes = table.entries.iter().map(|entry| entry.size).fold(0, u64::saturating_add);
    if bytes > limits.tar_bytes_max {
        return Err(LayerError::Limit { limit: "uncompressed bytes", max: limits.tar_bytes_max });
    }
    let mut links = LinkNames::among(table.entries.iter().map(as_new), limits);
    links.extend(limits.links.as_deref().unwrap_or(&LinkNames::default()));
    let limits = &Limits { links: Some(Arc::new(links)), ..limits.clone() };
    let plan = plan(table, &wanted(table, limits)?)?;
    let pulled: u64 = plan.iter().map(|range| range.end - range.start).sum();
    let mut pieces = Pieces::new(runtime, ranges, plan, table.encoding, limits);
    let mut collector = Collector::new(limits);
    for entry in &table.entries {
        if cancel.is_set() {
            return Err(LayerError::Read(std::io::ErrorKind::Interrupted.into()));
        }
        if collector.entry(&as_new(entry))? {
            for piece in &entry.pieces {
                pieces.read(piece, |bytes| collector.body(bytes))?;
            }
            collector.end_body();
        }
    }
    collector.check()?;
    let what = format!(
        "{pulled} of {} bytes were pulled using the layer's table of contents; the layer digest \
         was not verified",
        layer.size
    );
    collector.problem(Problem::info(READ_IN_PART, layer.place.clone(), what));
    let mut facts = collector.finish();
    (facts.diff_id, facts.blob, facts.blob_size) = (layer.diff_id, layer.blob, layer.size);
    facts.tar_size = bytes;
    Ok(facts)
}
