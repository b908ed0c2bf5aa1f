//! Verifies a bundle and extracts its generation.

use super::{
    BundleError, FORMAT_VERSION, HEADER_BYTES, MAGIC, MANIFEST_BYTES, Manifest, PublicKey,
    SIGNATURE_BYTES, Scratch, at,
};
use crate::file::open_file;
use kedge_feeds::dataset::{Dataset, apply_patch};
use kedge_sha256::Sha256;
use std::fs::{self, File};
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::path::Path;

/// Returns a bundle's manifest without verifying it. [`read`] verifies it.
pub fn inspect(file: &Path) -> Result<Manifest, BundleError> {
    Head::read(file)?.manifest()
}

/// Verifies a bundle and writes its generation to `output`, which is removed on failure. `base` is
/// the active generation: an older bundle is rejected, and a patch is applied to it. Without a
/// base, a bundle of any age is accepted.
///
/// # Errors
/// Fails if the bundle is not signed by one of `keys`, is damaged, is older than `base`, or was
/// made against another generation.
pub fn read(
    file: &Path,
    keys: &[PublicKey],
    base: Option<&Dataset>,
    output: &Path,
) -> Result<Manifest, BundleError> {
    let mut head = Head::read(file)?;
    head.check(keys)?;
    let manifest = head.manifest()?;
    if let Some(active) = base.map(|base| base.manifest().built)
        && manifest.built < active
    {
        return Err(BundleError::Older { candidate: manifest.built, active });
    }
    let written = match (&manifest.base, &manifest.plan) {
        (None, None) => copy(&mut head, &manifest, output)
            .and_then(|()| verify_generation(output, &manifest.generation)),
        (Some(needed), Some(_)) => {
            let found = base.map(|base| base.manifest().generation.clone());
            match base.filter(|_| found.as_ref() == Some(needed)) {
                Some(base) => apply_payload(&mut head, &manifest, base, output),
                None => {
                    let found = found.unwrap_or_else(|| "none".into());
                    return Err(BundleError::Base { needed: needed.clone(), found });
                }
            }
        }
        _ => return Err(BundleError::Damaged("the manifest is inconsistent".into())),
    };
    if written.is_err() {
        let _ = fs::remove_file(output);
    }
    written.map(|()| manifest)
}

/// Everything before the payload.
struct Head {
    rest: BufReader<File>,
    manifest: Vec<u8>,
    signature: [u8; SIGNATURE_BYTES],
}

impl Head {
    fn read(path: &Path) -> Result<Self, BundleError> {
        let mut rest = BufReader::new(File::open(path).map_err(at(path))?);
        let not_one = || BundleError::NotABundle { path: path.to_owned() };
        let cut = |_| BundleError::Damaged("the file ends before the payload".into());
        let mut header = [0; HEADER_BYTES];
        rest.read_exact(&mut header).map_err(|_| not_one())?;
        if header[..8] != MAGIC {
            return Err(not_one());
        }
        let number = |at: usize| {
            u32::from_le_bytes([header[at], header[at + 1], header[at + 2], header[at + 3]])
        };
        let (found, length) = (number(8), number(12));
        if found != FORMAT_VERSION {
            return Err(BundleError::Version { found });
        }
        if length > MANIFEST_BYTES {
            let what = format!("the manifest exceeds the limit of {MANIFEST_BYTES} bytes");
            return Err(BundleError::Damaged(what));
        }
        let mut manifest = Vec::new();
        (&mut rest).take(length.into()).read_to_end(&mut manifest).map_err(at(path))?;
        let mut signature = [0; SIGNATURE_BYTES];
        rest.read_exact(&mut signature).map_err(cut)?;
        Ok(Self { rest, manifest, signature })
    }

    fn check(&self, keys: &[PublicKey]) -> Result<(), BundleError> {
        let (id, signature) = self.signature.split_at(super::key::ID_BYTES);
        let named = hex::encode(id);
        let mut known = keys.iter().filter(|key| key.id_bytes() == id).peekable();
        if known.peek().is_none() {
            return Err(BundleError::UnknownKey { id: named });
        }
        match known.any(|key| key.is_signature(&self.manifest, signature)) {
            true => Ok(()),
            false => Err(BundleError::Signature { id: named }),
        }
    }

    fn manifest(&self) -> Result<Manifest, BundleError> {
        serde_json::from_slice(&self.manifest)
            .map_err(|error| BundleError::Damaged(format!("invalid manifest: {error}")))
    }
}

/// Verifies a bundle's signature against `keys`, and its payload against the signed digest.
pub(super) fn verify(file: &Path, keys: &[PublicKey]) -> Result<(), BundleError> {
    let mut head = Head::read(file)?;
    head.check(keys)?;
    let manifest = head.manifest()?;
    stream_payload(&mut head, &manifest, &mut io::sink(), file)
}

/// Copies the payload to a file and verifies its digest.
fn copy(head: &mut Head, manifest: &Manifest, to: &Path) -> Result<(), BundleError> {
    let mut out = File::create(to).map_err(at(to))?;
    stream_payload(head, manifest, &mut out, to)?;
    out.sync_all().map_err(at(to))
}

fn stream_payload(
    head: &mut Head,
    manifest: &Manifest,
    out: &mut dyn Write,
    to: &Path,
) -> Result<(), BundleError> {
    let mut digest = Sha256::new();
    let mut buffer = vec![0; 256 << 10];
    let mut bytes = 0;
    loop {
        let count = head.rest.read(&mut buffer).map_err(at(to))?;
        bytes += count as u64;
        if count == 0 || bytes > manifest.payload_bytes {
            break;
        }
        digest.update(&buffer[..count]);
        out.write_all(&buffer[..count]).map_err(at(to))?;
    }
    if bytes != manifest.payload_bytes {
        let what = format!(
            "the payload size does not match the signed size of {} bytes",
            manifest.payload_bytes
        );
        return Err(BundleError::Damaged(what));
    }
    if hex::encode(digest.finalize()) != manifest.payload_digest {
        return Err(BundleError::Damaged("the payload does not match the signed digest".into()));
    }
    Ok(())
}

/// Applies the payload as a patch to the active generation.
fn apply_payload(
    head: &mut Head,
    manifest: &Manifest,
    base: &Dataset,
    output: &Path,
) -> Result<(), BundleError> {
    let patch = Scratch::next_to(output, ".patch");
    copy(head, manifest, &patch.0)?;
    let plan = manifest.plan.clone().unwrap_or_default();
    let file = File::create(output).map_err(at(output))?;
    let (file, _) = apply_patch(&open_file(&patch.0)?, &plan, base, BufWriter::new(file))?;
    let file = file.into_inner().map_err(io::IntoInnerError::into_error).map_err(at(output))?;
    file.sync_all().map_err(at(output))?;
    verify_generation(output, &manifest.generation)
}

/// Verifies every byte of a file, and that it is the expected generation.
fn verify_generation(path: &Path, generation: &str) -> Result<(), BundleError> {
    let dataset = open_file(path)?;
    dataset.verify()?;
    if dataset.manifest().generation != generation {
        return Err(BundleError::Damaged("the generation ID does not match the manifest".into()));
    }
    Ok(())
}
