//! Fuzzes the three RPM database formats.

#![no_main]

use kedge_catalogers::{CatalogerInput, SelectedReader, Selection};

const PATHS: [&str; 3] =
    ["var/lib/rpm/Packages", "var/lib/rpm/Packages.db", "var/lib/rpm/rpmdb.sqlite"];

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    for path in PATHS {
        let selected = Selection::installed().select(path, 0o644, bytes.len() as u64);
        let Some(SelectedReader::Whole { cataloger, .. }) = selected else {
            panic!("no cataloger for {path}")
        };
        let _ = (cataloger.catalog)(CatalogerInput { path, bytes });
    }
});
