//! Building generations and comparing them.

use super::{Step, mirror};
use anyhow::Result;
use kedge_artifact::time::Timestamp;
use kedge_feeds::Item;
use kedge_feeds::dataset::{Dataset, GenerationBuilder, Origin, PartBuilder, ReadAt, difference};
use std::fs::File;
use std::io::{self, BufWriter};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::Instant;

/// A file with random access.
struct Reader(File);

impl ReadAt for Reader {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.0.read_exact_at(buffer, offset)
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.0.metadata()?.len())
    }
}

pub(super) fn open(path: &Path) -> Result<Dataset> {
    Ok(Dataset::open(Box::new(Reader(File::open(path)?)))?)
}

/// Builds a generation from all documents in a mirror, as a sync does after downloading.
pub fn build(folder: &Path, out: &Path) -> Result<Step> {
    write(folder, out, &mut |_| {})
}

/// Like [`build`], but appends one character to one record.
pub fn change(folder: &Path, out: &Path) -> Result<Step> {
    let mut left = 1000;
    write(folder, out, &mut |item| {
        if let Item::Advisory(advisory) = item {
            left -= 1;
            if left == 0 {
                advisory.vulnerability.details.push('!');
            }
        }
    })
}

fn write(folder: &Path, out: &Path, edit: &mut dyn FnMut(&mut Item)) -> Result<Step> {
    let start = Instant::now();
    let mut builder = GenerationBuilder::new(BufWriter::new(File::create(out)?))?;
    mirror::each_document(folder, &mut |document| {
        let mut part = PartBuilder::new(Origin {
            driver: document.source.name.into(),
            document: document.name.clone(),
            location: document.name.clone(),
            fetched: Timestamp(0),
            bytes: document.bytes()?,
            // A real sync computes this during the download.
            digest: "0".repeat(64),
            ..Origin::default()
        });
        document.parse(&mut |mut item| {
            edit(&mut item);
            part.add(item);
        })?;
        builder.commit(part, 0)?;
        Ok(())
    })?;
    let rows: u64 = builder.parts().iter().map(|part| part.rows).sum();
    let records: u64 = builder.parts().iter().map(|part| part.records).sum();
    let (file, _) = builder.finish(Timestamp(0))?;
    file.into_inner().map_err(io::IntoInnerError::into_error)?.sync_all()?;
    let mut step = Step { bytes: out.metadata()?.len(), ..Step::since(start)? };
    step.figures.insert("rows".into(), rows as f64);
    step.figures.insert("records".into(), records as f64);
    Ok(step)
}

/// Computes the difference between two generations.
pub fn compare(old: &Path, new: &Path) -> Result<Step> {
    let (old, new) = (open(old)?, open(new)?);
    let start = Instant::now();
    let found = difference(&old, &new, &mut |_| {})?;
    let mut step = Step::since(start)?;
    step.figures.insert("records".into(), found.records.values().sum::<u64>() as f64);
    step.figures.insert("packages".into(), found.packages.len() as f64);
    Ok(step)
}
