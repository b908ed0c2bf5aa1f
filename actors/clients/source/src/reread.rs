//! Runs the squash, and reads layers again if it finds unread link targets.
//!
//! A hard link can give a file a name that a cataloger recognizes, but the link comes after the
//! file in the stream. Usually the file is still buffered at that point. If the file did not fit in
//! the buffer, the layer is pulled and read a second time with the link names known.

use crate::error::TargetError;
use crate::reading::{LayerLoader, UnreadLayer};
use crate::source::Image;
use crate::sources::panicked;
use kedge_layers::layer::LayerFacts;
use kedge_layers::linked::LINK_NOT_READ;
use kedge_layers::tree::{
    Analysis, ImageInfo, PROBLEMS_DROPPED, SquashOptions, squash_while, unread_links,
};
use kedge_task::spawn_blocking;
use std::sync::Arc;

/// Squashes the layers of an image, lowest first. Fails if the squash fails or the source fails
/// during a second pass.
pub(crate) async fn squash(
    reading: &Arc<LayerLoader>,
    image: &Image,
    info: ImageInfo,
    mut layers: Vec<Arc<LayerFacts>>,
    options: SquashOptions,
) -> Result<Analysis, TargetError> {
    let analysis = join(reading, &info, &layers, &options).await?;
    let is_gap = |code: &str| code == LINK_NOT_READ || code == PROBLEMS_DROPPED;
    if !analysis.sbom.problems.iter().any(|problem| is_gap(&problem.code)) {
        return Ok(analysis);
    }
    let (first, how) = (layers.clone(), options.clone());
    let unread = spawn_blocking(move || unread_links(&first, &how)).await;
    let unread = unread.map_err(|error| panicked("the layers", error))?;
    if unread.is_empty() {
        return Ok(analysis);
    }
    // One budget for all layers that are read again.
    let held = reading.limits.held.fresh();
    for (index, links) in unread {
        let layer = image.layers[index].clone();
        let again = Arc::new(reading.with_links(links, held.clone(), layers[index].clone()));
        match again.read_one(UnreadLayer { index, layer: layer.clone() }).await {
            Ok((_, mut facts)) => {
                facts.blob = layer.blob;
                layers[index] = Arc::new(facts);
            }
            Err(error) if error.is_transient() || reading.cancel.is_set() => return Err(error),
            // Keep the first results. The existing problem reports the unread file.
            Err(_) => {}
        }
    }
    join(reading, &info, &layers, &options).await
}

async fn join(
    reading: &LayerLoader,
    info: &ImageInfo,
    layers: &[Arc<LayerFacts>],
    options: &SquashOptions,
) -> Result<Analysis, TargetError> {
    let (info, layers, options) = (info.clone(), layers.to_vec(), options.clone());
    let stopped = reading.cancel.clone();
    let joined =
        spawn_blocking(move || squash_while(&info, &layers, &options, &|| !stopped.is_set()));
    Ok(joined.await.map_err(|error| panicked("the layers", error))??)
}
