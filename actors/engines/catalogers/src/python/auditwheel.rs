//! `*.dist-info/sboms/auditwheel.cdx.json`: the OS packages whose libraries auditwheel copied into a wheel.
//!
//! Format: CycloneDX, in the directory that PEP 770 defines. The libraries are found without this file, so
//! a file that cannot be read is not a gap.

use crate::listing::json;
use crate::{CatalogResult, CatalogerInput, text};
use kedge_artifact::package::SourcePackage;
use serde::Deserialize;

pub const ENDING: &str = ".dist-info/sboms/auditwheel.cdx.json";

#[derive(Default, Deserialize)]
#[serde(default)]
struct Document {
    components: Vec<Component>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Component {
    name: String,
    version: String,
    purl: String,
}

pub(super) fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let document = json::read::<Document>(&json::text(file.bytes)).unwrap_or_default();

    let rpms = document.components.into_iter().filter(|it| {
        it.purl.starts_with("pkg:rpm/") && text::is_token(&it.name) && text::is_token(&it.version)
    });
    let copied_from = rpms.map(|rpm| SourcePackage { name: rpm.name, version: Some(rpm.version) });

    CatalogResult { copied_from: copied_from.collect(), ..CatalogResult::default() }
}
