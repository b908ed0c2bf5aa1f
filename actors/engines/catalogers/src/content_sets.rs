//! The repositories (*content sets*) that Red Hat used to build an image.
//!
//! Format: OSBS's image content manifest, with a list `content_sets`. The `rhel` feed covers only
//! RHEL's own repositories. A package does not record its repository, so any other one is a gap.

use crate::listing::malformed;
use crate::{CatalogResult, CatalogerInput, text};
use kedge_artifact::problem::Problem;
use serde::Deserialize;

/// Prefixes of the repositories that RHEL's advisories cover.
const RHEL_PREFIXES: [&str; 4] = ["codeready-builder-", "fast-datapath-", "rhel-", "ubi-"];

#[derive(Deserialize)]
struct Manifest {
    content_sets: Option<Vec<String>>,
}

pub(crate) fn is_manifest(path: &str) -> bool {
    path == "usr/share/buildinfo/content-sets.json"
        || path.starts_with("root/buildinfo/content_manifests/") && path.ends_with(".json")
}

pub(crate) fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let content_sets = match serde_json::from_slice::<Manifest>(file.bytes) {
        Ok(manifest) => manifest.content_sets.unwrap_or_default(),
        Err(error) => {
            let what = format!("the repositories of the image are unknown: {error}");
            return malformed(file.path, "layered_product", what);
        }
    };

    // OpenShift 3 and 4 for RHEL 7 are `rhel-7-server-ose-4.6-rpms`.
    let is_rhel =
        |name: &str| RHEL_PREFIXES.iter().any(|it| name.starts_with(it)) && !name.contains("-ose-");
    let layered = content_sets.iter().find(|name| !is_rhel(name));

    let gap = layered.map(|name| {
        let what = "the image was built with this repository of a Red Hat product, whose advisories \
             are not in the feed; look its packages up at access.redhat.com/security";
        Problem::degraded("layered_product", text::cut(name), what)
    });
    CatalogResult { problems: gap.into_iter().collect(), ..CatalogResult::default() }
}
