//! The repositories (*content sets*) that Red Hat used to build an image.
//!
//! Format: OSBS's image content manifest, with a list `content_sets`. Those that may belong to a
//! layered product become remarks, which the matcher reads.

use crate::limits::CONTENT_SETS_MAX;
use crate::listing::malformed;
use crate::{CatalogResult, CatalogerInput, text};
use kedge_artifact::problem::Problem;
use kedge_products::red_hat::{CONTENT_SET, has_programs};
use serde::Deserialize;

/// Prefixes of the repositories that RHEL's advisories cover.
const RHEL_PREFIXES: [&str; 2] = ["codeready-builder-", "fast-datapath-"];

/// The words in the names of the base repositories of RHEL 7 and older.
const BASE_WORDS: [&str; 20] = [
    "arm",
    "aus",
    "datapath",
    "desktop",
    "e4s",
    "els",
    "eus",
    "extras",
    "fast",
    "for",
    "ha",
    "le",
    "optional",
    "power",
    "rpms",
    "server",
    "system",
    "tus",
    "workstation",
    "z",
];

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

    let mut layered = content_sets.iter().filter(|name| has_programs(name) && !is_of_rhel(name));
    let remark = |name: &String| {
        Problem::info(CONTENT_SET, text::cut(name), "the image was built with this repository")
    };
    let mut problems: Vec<Problem> = layered.by_ref().take(CONTENT_SETS_MAX).map(remark).collect();

    if layered.next().is_some() {
        let what = format!("the image has too many repositories (limit: {CONTENT_SETS_MAX})");
        problems.push(Problem::degraded("layered_product", format!("/{}", file.path), what));
    }
    CatalogResult { problems, ..CatalogResult::default() }
}

/// Decides by name, so that an image without a layered product does not need Red Hat's map.
fn is_of_rhel(content_set: &str) -> bool {
    // A suffix such as `__7_DOT_6` selects a minor release.
    let name = content_set.split("__").next().unwrap_or(content_set);
    let Some(rest) = name.strip_prefix("rhel-").or_else(|| name.strip_prefix("ubi-")) else {
        return RHEL_PREFIXES.iter().any(|prefix| name.starts_with(prefix));
    };

    // Before RHEL 8, products had these prefixes too: `rhel-7-server-openstack-13-rpms`.
    let mut words = rest.split('-');
    match words.next().map(str::parse::<u8>) {
        Some(Ok(8..)) => words.all(|word| word != "ose"),
        Some(Ok(_)) => words.all(|word| BASE_WORDS.contains(&word) || word.parse::<u8>().is_ok()),
        Some(Err(_)) | None => false,
    }
}
