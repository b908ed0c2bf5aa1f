//! `*.dist-info/direct_url.json`: the origin of a distribution that was not installed from an
//! index.
//!
//! Format: packaging.python.org, "Direct URL Data Structure". The package returned here only
//! carries the provenance. The squash transfers the provenance to the package from the `METADATA`
//! file in the same directory.

use super::names::installed;
use crate::limits::MANIFEST_BYTES_MAX;
use crate::{CatalogResult, Cataloger, CatalogerInput, Reads, Want};
use kedge_artifact::provenance::Provenance;
use serde_json::Value;

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "python-direct-url",
    about: "Python distributions installed from Git or a directory: direct_url.json",
    reads: Reads::Installed,
    version: 1,
    endings: &["direct_url.json"],
    wants,
    catalog,
};

fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    match path.ends_with(".dist-info/direct_url.json") {
        true => Want::Whole { bytes_max: MANIFEST_BYTES_MAX },
        false => Want::No,
    }
}

/// Reports only distributions that were installed from a repository or a directory. An archive
/// (`archive_info`) may have been downloaded from an index. The same is true if this file is
/// unreadable. In both cases, the distribution is matched against every advisory.
fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let origin: Value = serde_json::from_slice(file.bytes).unwrap_or_default();
    let is_source = ["vcs_info", "dir_info"].iter().any(|key| origin.get(key).is_some());
    let qualifiers = [("repository_url", Provenance::Source.as_str())];
    let named = super::name_and_version_from_path(file.path).filter(|_| is_source);
    let package = named.and_then(|(name, version)| installed(name, version, &qualifiers));
    CatalogResult { packages: package.into_iter().collect(), ..CatalogResult::default() }
}
