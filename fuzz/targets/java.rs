//! Fuzzes the Java archive cataloger.

#![no_main]

use kedge_catalogers::{CatalogerInput, SelectedReader, Selection};

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    let path = "usr/share/java/a.jar";
    let selected = Selection::installed().select(path, 0o644, bytes.len() as u64);
    let Some(SelectedReader::Whole { cataloger, .. }) = selected else {
        panic!("no cataloger for {path}")
    };
    let found = (cataloger.catalog)(CatalogerInput { path, bytes });
    for package in found.packages.iter().filter(|package| !package.purl.is_empty()) {
        assert_eq!(package.purl.contains('@'), !package.version.is_empty(), "{}", package.purl);
    }
});
