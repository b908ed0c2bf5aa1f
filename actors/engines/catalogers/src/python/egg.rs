//! Zipped eggs: `*.egg` files, whose `EGG-INFO/PKG-INFO` is core metadata.
//!
//! Format: setuptools' documentation, "The Internal Structure of Python Eggs".

use crate::java::skim::{Contents, Keep};
use crate::java::zip::{Archive, ZipError};
use crate::listing;
use crate::{CatalogResult, Cataloger, CatalogerInput, Reads, Want};
use std::borrow::Cow;

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "python-egg",
    about: "zipped Python eggs: *.egg",
    reads: Reads::Installed,
    version: 2,
    endings: &[".egg"],
    wants,
    catalog,
};

/// Largest egg that is buffered whole. The largest published ones are about 20 MB.
const EGG_BYTES_MAX: u64 = 64 << 20;

const METADATA: &[u8] = b"EGG-INFO/PKG-INFO";

/// Maximum members searched for the metadata, which is normally among the first.
const MEMBERS_MAX: usize = 100_000;

const METADATA_BYTES_MAX: usize = 1 << 20;

fn wants(path: &str, _mode: u32, size: u64) -> Want {
    match path.ends_with(".egg") {
        true if size > EGG_BYTES_MAX => Want::Skimmed { contents: Contents::Egg },
        true => Want::Whole { bytes_max: EGG_BYTES_MAX },
        false => Want::No,
    }
}

/// Selects the members to keep when skimming a large egg.
pub(crate) fn keep(name: &[u8]) -> Keep {
    if name == METADATA { Keep::Content(METADATA_BYTES_MAX) } else { Keep::Name }
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    match metadata(file.bytes) {
        Ok(Some(content)) => super::metadata(file.path, &content),
        // Unrelated files also use this extension.
        Ok(None) | Err(ZipError::NoEnd) => CatalogResult::default(),
        Err(error) => listing::malformed(file.path, "python_egg_malformed", error),
    }
}

fn metadata(bytes: &[u8]) -> Result<Option<Cow<'_, [u8]>>, ZipError> {
    let archive = Archive::open(bytes)?;
    for member in archive.members().take(MEMBERS_MAX) {
        let member = member?;
        if member.name == METADATA {
            return archive.read(&member, METADATA_BYTES_MAX, true).map(Some);
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::listing::testing::{codes, purls};

    fn read(bytes: &[u8]) -> CatalogResult {
        let path = "usr/lib/python3/site-packages/x-1-py3.egg";
        assert_ne!(wants(path, 0o644, bytes.len() as u64), Want::No);
        catalog(CatalogerInput { path, bytes })
    }

    #[test]
    fn a_zipped_egg() {
        let bytes = include_bytes!("../../testdata/python-egg/acme_tool-1.2-py3.egg");
        let found = read(bytes);
        assert_eq!(purls(&found), ["pkg:pypi/acme-tool@1.2"]);
        assert_eq!(found.packages[0].licenses, ["BSD-3-Clause"]);
        for end in 0..bytes.len() {
            assert!(read(&bytes[..end]).packages.is_empty());
        }
        for at in 0..bytes.len() {
            for value in [0, 0x50, 0x7f, 0xff] {
                let mut damaged = bytes.to_vec();
                damaged[at] = value;
                assert!(read(&damaged).packages.len() <= 1);
            }
        }
    }

    #[test]
    fn non_eggs_are_ignored() {
        assert_eq!(read(b"just an egg"), CatalogResult::default());
        assert_eq!(
            codes(&read(b"PK\x05\x06\0\0\0\0\x01\0\x01\0\xff\0\0\0\xff\0\0\0\0\0")),
            ["python_egg_malformed"]
        );
    }
}
