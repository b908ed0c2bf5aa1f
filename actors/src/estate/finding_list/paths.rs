//! Looks up the location of each finding on a page, which the table does not store.

use super::loader::Loader;
use super::record::Record;
use super::row::FindingRow;
use crate::estate::off_thread;
use crate::limits::INDEXED_AT_A_TIME;
use crate::runtime::fault::Fault;
use futures::StreamExt;
use kedge_artifact::digest::Digest;
use kedge_feeds::dataset::Dataset;
use kedge_sbom::native::PackagePaths;
use std::collections::HashMap;
use std::sync::Arc;

pub(super) struct PathLookup<'a> {
    pub(super) loader: &'a Loader,
    pub(super) data: Option<Arc<Dataset>>,
    /// A correction can give a finding the name or version of another package in the SBOM.
    pub(super) has_corrections: bool,
}

impl PathLookup<'_> {
    /// A row keeps its empty path if its asset cannot be read, for example after a deletion.
    pub(super) async fn fill(&self, rows: &mut [FindingRow]) {
        let mut by_asset: HashMap<Digest, Vec<&mut FindingRow>> = HashMap::new();
        for row in rows {
            by_asset.entry(row.asset.digest).or_default().push(row);
        }
        let lookups: Vec<_> = by_asset.into_values().map(|rows| self.fill_asset(rows)).collect();
        futures::stream::iter(lookups).buffer_unordered(INDEXED_AT_A_TIME).count().await;
    }

    async fn fill_asset(&self, rows: Vec<&mut FindingRow>) -> Result<(), Fault> {
        let asset = Arc::clone(&rows[0].asset);
        if !self.has_corrections {
            let stored = self.loader.stored(&asset)?;
            let sbom = self.loader.results.sbom_bytes(&*stored).await?;
            let records: Vec<_> = rows.iter().map(|row| Arc::clone(&row.record)).collect();
            if let Some(paths) = off_thread(move || Ok(unique_paths(&sbom, &records))).await? {
                rows.into_iter().zip(paths).for_each(|(row, path)| row.path = path);
                return Ok(());
            }
        }
        let (matches, _) = self.loader.undecided(&asset, self.data.clone()).await?;
        for row in rows {
            row.path = row.record.path_in(&matches, row.copy).unwrap_or_default().to_owned();
        }
        Ok(())
    }
}

/// Returns `None` if a package has several copies: only matching shows which has the record's state.
fn unique_paths(sbom: &[u8], records: &[Arc<Record>]) -> Option<Vec<String>> {
    let paths = PackagePaths::read(sbom).ok()?;
    let path = |it: &Arc<Record>| Some(paths.unique(it.kind, &it.package, &it.version)?.to_owned());
    records.iter().map(path).collect()
}
