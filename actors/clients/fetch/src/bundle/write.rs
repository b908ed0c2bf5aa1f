//! Creates a bundle.

use super::manifest::left_out;
use super::read::verify;
use super::{
    BundleError, ExcludedFeed, FORMAT_VERSION, MAGIC, MANIFEST_BYTES, Manifest, SigningKey, at,
};
use crate::draft::Draft;
use crate::file::{FileReader, open_file};
use kedge_feeds::dataset::{Dataset, DatasetError, ReadAt, write_patch};
use kedge_sha256::Sha256;
use std::io::{self, BufWriter, Write};
use std::path::Path;

/// Atomically writes a generation as a signed bundle, either in full or as a patch against `base`.
/// In both cases, feeds that may not be redistributed are excluded. The file is read back and
/// verified before it is renamed to `out`.
pub fn write(
    dataset: &Dataset,
    base: Option<&Dataset>,
    key: &SigningKey,
    out: &Path,
) -> Result<Manifest, BundleError> {
    // Verify first, so that damaged data is never signed.
    dataset.verify()?;
    let (shipped, left_out) = redistributable(dataset, out)?;
    let dataset = shipped.as_ref().unwrap_or(dataset);
    let Some(base) = base else {
        let manifest = Manifest::new(dataset.manifest(), None, left_out);
        return finish(manifest, dataset.file().ok_or(DatasetError::NotADataset)?, key, out);
    };
    let (shipped, _) = redistributable(base, out)?;
    let base = shipped.as_ref().unwrap_or(base);
    let mut patch = Draft::next_to(out, Draft::PRIVATE).map_err(at(out))?;
    let (_, plan) = write_patch(dataset, base, BufWriter::new(patch.file()))?;
    let base = Some(base.manifest().generation.clone());
    let manifest =
        Manifest { plan: Some(plan), ..Manifest::new(dataset.manifest(), base, left_out) };
    let payload = FileReader::open(patch.path()).map_err(at(patch.path()))?;
    finish(manifest, &payload, key, out)
}

/// Returns the generation as a single file without the feeds that may not be redistributed. Returns
/// `None` if the generation already is such a file. The new file is created next to `out` and then
/// unlinked.
fn redistributable(
    dataset: &Dataset,
    out: &Path,
) -> Result<(Option<Dataset>, Vec<ExcludedFeed>), BundleError> {
    let drivers = &dataset.manifest().drivers;
    let left_out: Vec<ExcludedFeed> = drivers.iter().filter_map(left_out).collect();
    if left_out.is_empty() && dataset.file().is_some() {
        return Ok((None, left_out));
    }
    if left_out.len() == drivers.len() {
        return Err(BundleError::Empty);
    }
    let mut free = Draft::next_to(out, Draft::PRIVATE).map_err(at(out))?;
    let is_included = |name: &str| left_out.iter().all(|driver| driver.name != name);
    dataset.write_file(&is_included, BufWriter::new(free.file()))?;
    Ok((Some(open_file(free.path())?), left_out))
}

/// Signs and writes the bundle, verifies it, and only then renames it to `out`.
fn finish(
    manifest: Manifest,
    payload: &dyn ReadAt,
    key: &SigningKey,
    out: &Path,
) -> Result<Manifest, BundleError> {
    let mut digest = Sha256::new();
    let payload_bytes = copy(payload, &mut |piece| {
        digest.update(piece);
        Ok(())
    })?;
    let payload_digest = hex::encode(digest.finalize());
    let manifest = Manifest { payload_bytes, payload_digest, ..manifest };
    let json = serde_json::to_vec_pretty(&manifest).map_err(io::Error::other).map_err(at(out))?;
    let length = u32::try_from(json.len()).ok().filter(|length| *length <= MANIFEST_BYTES);
    let length = length.ok_or_else(|| {
        BundleError::Damaged(format!("the manifest exceeds the limit of {MANIFEST_BYTES} bytes"))
    })?;
    let mut fresh = Draft::next_to(out, Draft::READABLE).map_err(at(out))?;
    let mut file = BufWriter::new(fresh.file());
    let mut head =
        [MAGIC.as_slice(), &FORMAT_VERSION.to_le_bytes(), &length.to_le_bytes()].concat();
    head.extend(&json);
    head.extend(key.public().id_bytes());
    head.extend(key.sign(&json));
    file.write_all(&head).map_err(at(out))?;
    copy(payload, &mut |piece| file.write_all(piece)).map_err(|error| match error {
        DatasetError::Io(source) => at(out)(source),
        other @ (DatasetError::NotADataset
        | DatasetError::Version { .. }
        | DatasetError::Damaged(_)) => other.into(),
    })?;
    file.flush().map_err(at(out))?;
    drop(file);
    verify(fresh.path(), &[key.public()])?;
    fresh.publish().map_err(at(out))?;
    Ok(manifest)
}

/// Passes all bytes to `to` in chunks and returns the total length.
fn copy(
    from: &dyn ReadAt,
    to: &mut dyn FnMut(&[u8]) -> io::Result<()>,
) -> Result<u64, DatasetError> {
    let length = from.len()?;
    let mut buffer = vec![0; 256 << 10];
    let mut offset = 0;
    while offset < length {
        let count = (length - offset).min(buffer.len() as u64) as usize;
        from.read_at(offset, &mut buffer[..count])?;
        to(&buffer[..count])?;
        offset += count as u64;
    }
    Ok(length)
}
