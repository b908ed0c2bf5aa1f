//! Fuzzes the cataloger that the path selects.
//!
//! Input: the path, a line feed, the content.

#![no_main]

use kedge_catalogers::binary::BinaryScanner;
use kedge_catalogers::{CatalogResult, CatalogerInput, SelectedReader, Selection};

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    let split = input.iter().position(|byte| *byte == b'\n').unwrap_or(input.len());
    let Ok(path) = std::str::from_utf8(&input[..split]) else { return };
    let bytes = input.get(split + 1..).unwrap_or_default();
    let found = match Selection::all().select(path, 0o755, bytes.len() as u64) {
        Some(SelectedReader::Whole { cataloger, .. }) => {
            (cataloger.catalog)(CatalogerInput { path, bytes })
        }
        Some(SelectedReader::Head { cataloger, bytes: wanted }) => {
            let head = usize::try_from(wanted).unwrap_or(usize::MAX).min(bytes.len());
            (cataloger.catalog)(CatalogerInput { path, bytes: &bytes[..head] })
        }
        Some(SelectedReader::Binary) => scan(path, bytes),
        // Fuzz inputs are never large enough to be skimmed.
        Some(SelectedReader::Skimmed { .. }) | None => return,
    };
    check(&found);
});

/// Checks that the scanner's result does not depend on the chunk size.
fn scan(path: &str, bytes: &[u8]) -> CatalogResult {
    let scan = |size: usize| {
        let mut scanner = BinaryScanner::new(path);
        bytes.chunks(size).for_each(|chunk| scanner.feed(chunk));
        scanner.finish()
    };
    let whole = scan(bytes.len().max(1));
    assert_eq!(whole, scan(97));
    whole
}

fn check(found: &CatalogResult) {
    for package in &found.packages {
        assert!(!package.name.is_empty(), "{package:?}");
    }
    let count = found.packages.len() as u32;
    assert!(found.needs.iter().all(|need| need.from < count));
    assert!(found.provides.iter().all(|provided| provided.package < count));
    assert!(found.holds.iter().all(|held| held.outer < count && held.inner < count));
}
