//! Reads the SBOM that Oracle GraalVM embeds in a native executable.
//!
//! Source: oracle/graal, docs/security/SBOM.md. The SBOM is CycloneDX JSON, compressed with gzip.
//! It is found by its gzip header, because a stripped static executable has no symbols.

use super::{NATIVE_IMAGE_NOT_READ, REMEDY};
use crate::binary::limits::{
    EMBEDDED_CANDIDATES_MAX, NATIVE_SBOM_BYTES_MAX, NATIVE_SBOM_GZIP_BYTES_MAX,
};
use crate::binary::scan::RangeCapture;
use crate::listing::Listing;
use crate::{CatalogResult, java};
use flate2::bufread::GzDecoder;
use memchr::memmem;
use serde::Deserialize;
use serde_json::value::RawValue;
use std::io::Read as _;

/// The gzip header that Java writes: no flags and no time.
const GZIP: &[u8] = b"\x1f\x8b\x08\0\0\0\0\0";

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Document<'a> {
    bom_format: String,
    #[serde(borrow)]
    components: Vec<&'a RawValue>,
}

/// Older releases write no package URL. Nested components are modules and files, not packages.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Component {
    #[serde(rename = "type")]
    kind: String,
    group: String,
    name: String,
    version: String,
}

#[derive(Default)]
pub(super) struct NativeImage {
    streams: Vec<RangeCapture>,
}

impl NativeImage {
    pub(super) fn search(&mut self, base: u64, bytes: &[u8]) {
        for start in memmem::find_iter(bytes, GZIP).map(|at| base + at as u64) {
            let is_new = self.streams.last().is_none_or(|last| last.range.start < start);
            if is_new && self.streams.len() < EMBEDDED_CANDIDATES_MAX {
                self.streams.push(RangeCapture::new(start..start + NATIVE_SBOM_GZIP_BYTES_MAX));
            }
        }
    }

    pub(super) fn offer(&mut self, base: u64, window: &[u8]) {
        for stream in &mut self.streams {
            stream.offer(base, window);
        }
    }

    pub(super) fn finish(&self, path: &str) -> CatalogResult {
        let listing = self.streams.iter().find_map(|stream| read(path, &stream.bytes));

        let listing = listing.unwrap_or_else(|| {
            let cause = "the Java libraries in a GraalVM native executable are unknown";
            let mut empty = Listing::of(path);
            empty.degraded(NATIVE_IMAGE_NOT_READ, format_args!("{cause}; {REMEDY}"));
            empty
        });
        listing.finish()
    }
}

/// Returns `None` unless the stream is an SBOM with at least one Maven package.
fn read(path: &str, stream: &[u8]) -> Option<Listing> {
    let mut json = Vec::new();
    GzDecoder::new(stream).take(NATIVE_SBOM_BYTES_MAX).read_to_end(&mut json).ok()?;
    let document: Document<'_> = serde_json::from_slice(&json).ok()?;

    let mut listing = Listing::of(path);
    let mut has_packages = false;
    let mut unknown_count = 0;
    for raw in document.components {
        let component: Component = serde_json::from_str(raw.get()).unwrap_or_default();
        if let Some(package) = java::listed(&component.group, &component.name, &component.version) {
            listing.put(package);
            has_packages = true;
        } else if component.kind != "data" {
            unknown_count += 1;
        }
    }

    if unknown_count > 0 {
        let what = "components without Maven coordinates in GraalVM's embedded SBOM";
        listing.degraded(NATIVE_IMAGE_NOT_READ, format_args!("{what}: {unknown_count}"));
    }
    (has_packages && document.bom_format == "CycloneDX").then_some(listing)
}
