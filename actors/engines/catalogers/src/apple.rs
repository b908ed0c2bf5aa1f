//! macOS applications from `*.app/Contents/Info.plist`, in XML or binary format.
//!
//! Formats: developer.apple.com "Information Property List" (the keys), and CFBinaryPList.c in
//! Apple's CoreFoundation (the binary format).

use super::listing::{malformed, xml};
use super::octets::{Order, u16_at, u64_at};
use super::{CatalogResult, Cataloger, CatalogerInput, Reads, Want, blank, cpe};
use crate::limits::BUNDLE_TEXT_MAX;
use kedge_artifact::package::{Package, PackageDetails, PackageKind};
use kedge_artifact::purl::{PurlParts, build};
use std::collections::HashMap;

pub(crate) const CATALOGER: Cataloger = Cataloger {
    name: "apple-application",
    about: "macOS applications: *.app/Contents/Info.plist",
    reads: Reads::Installed,
    version: 1,
    endings: &["/info.plist"],
    wants,
    catalog,
};

/// Maximum size of an `Info.plist`. Real files are about 10 KB, including document types and
/// permissions.
const BYTES_MAX: u64 = 4 << 20;
/// Maximum entries in a binary property list. Real files have fewer than 100.
const ENTRIES_MAX: usize = 10_000;

const MALFORMED: &str = "apple_property_list_malformed";
const SUFFIX: &str = ".app/Contents/Info.plist";

/// An application nested in another is treated as part of the outer one.
fn wants(path: &str, _mode: u32, _size: u64) -> Want {
    let outer = path.strip_suffix(SUFFIX).is_some_and(|rest| !rest.contains(".app/"));
    if outer { Want::Whole { bytes_max: BYTES_MAX } } else { Want::No }
}

fn catalog(file: CatalogerInput<'_>) -> CatalogResult {
    let read = match file.bytes.starts_with(b"bplist00") {
        true => binary(file.bytes).ok_or_else(|| "binary property list is corrupt".to_owned()),
        false => text(&String::from_utf8_lossy(file.bytes)),
    };
    match read {
        Ok(keys) => CatalogResult {
            packages: package(&keys).into_iter().collect(),
            ..CatalogResult::default()
        },
        Err(what) => malformed(file.path, MALFORMED, what),
    }
}

/// Returns `None` if the bundle identifier or version is missing.
fn package(keys: &HashMap<String, String>) -> Option<Package> {
    let key = |name: &str| keys.get(name).map(|text| text.trim()).filter(|text| !text.is_empty());
    let version = key("CFBundleShortVersionString").or_else(|| key("CFBundleVersion"))?;
    let identifier = key("CFBundleIdentifier")?;
    let mut package = blank::installed(PackageKind::Binary, identifier, version)?;
    let (name, version) = (&*package.name, &*package.version);
    package.purl = build(&PurlParts { kind: "generic", name, version, ..PurlParts::default() })?;
    // `org.mozilla.firefox` is `mozilla:firefox` in the CPE dictionary.
    let parts: Vec<&str> = name.split('.').collect();
    let cpes = match parts[..] {
        [_, vendor, product] => {
            let (vendor, product) = (vendor.to_ascii_lowercase(), product.to_ascii_lowercase());
            vec![cpe::name('a', &vendor, &product, version, "")]
        }
        _ => Vec::new(),
    };
    let evidence = "apple-application".to_owned();
    package.details = PackageDetails::Program { evidence, cpes };
    Some(package)
}

/// Returns the string values of the top-level dictionary of an XML property list.
fn text(text: &str) -> Result<HashMap<String, String>, String> {
    // Every file references Apple's DTD. A DOCTYPE with its own declarations is rejected.
    let declared = text.split_once("<!DOCTYPE plist").and_then(|(_, rest)| rest.split_once('>'));
    let root = match declared.filter(|(declaration, _)| !declaration.contains('[')) {
        Some((_, rest)) => xml::document(rest)?,
        None => xml::document(text)?,
    };
    let dictionary = root.child("dict").ok_or("property list has no dictionary")?;
    let pairs = dictionary.children.windows(2);
    let pairs = pairs.filter(|pair| pair[0].name == "key" && pair[1].name == "string");
    Ok(pairs.map(|pair| (pair[0].text.clone(), pair[1].text.clone())).collect())
}

/// Returns the string values of the top-level dictionary of a binary property list.
fn binary(bytes: &[u8]) -> Option<HashMap<String, String>> {
    let trailer = bytes.len().checked_sub(32)?;
    let number = |at| usize::try_from(u64_at(bytes, trailer + at, Order::Big)?).ok();
    let list = Binary {
        bytes,
        offset_bytes: usize::from(bytes[trailer + 6]),
        reference_bytes: usize::from(bytes[trailer + 7]),
        offsets: number(24)?,
    };
    let (kind, count, start) = list.object(number(16)?)?;
    if kind != 0xd || count > ENTRIES_MAX {
        return None;
    }
    let reference = |index: usize| {
        let at = start.checked_add(index.checked_mul(list.reference_bytes)?)?;
        list.number(at, list.reference_bytes)
    };
    let mut keys = HashMap::new();
    for index in 0..count {
        let (key, value) = (reference(index)?, reference(count + index)?);
        if let (Some(key), Some(value)) = (list.string(key), list.string(value)) {
            keys.insert(key, value);
        }
    }
    Some(keys)
}

struct Binary<'a> {
    bytes: &'a [u8],
    offset_bytes: usize,
    reference_bytes: usize,
    /// Position of the offset table.
    offsets: usize,
}

impl Binary<'_> {
    fn number(&self, at: usize, bytes: usize) -> Option<usize> {
        let raw =
            self.bytes.get(at..at.checked_add(bytes)?).filter(|_| (1..=8).contains(&bytes))?;
        let value = raw.iter().fold(0u64, |value, byte| value << 8 | u64::from(*byte));
        usize::try_from(value).ok()
    }

    /// Returns an object's kind, element count and data offset.
    fn object(&self, index: usize) -> Option<(u8, usize, usize)> {
        let entry = self.offsets.checked_add(index.checked_mul(self.offset_bytes)?)?;
        let at = self.number(entry, self.offset_bytes)?;
        let marker = *self.bytes.get(at)?;
        match marker & 0xf {
            // The count follows as a separate integer object.
            0xf => {
                let bytes = 1usize << (self.bytes.get(at + 1)? & 0xf).min(4);
                Some((marker >> 4, self.number(at + 2, bytes)?, at + 2 + bytes))
            }
            count => Some((marker >> 4, usize::from(count), at + 1)),
        }
    }

    fn string(&self, index: usize) -> Option<String> {
        // Skip long strings: many keys can reference the same string, and it would be copied for
        // each key.
        let short = |object: &(u8, usize, usize)| object.1 <= BUNDLE_TEXT_MAX;
        let (kind, count, start) = self.object(index).filter(short)?;
        let body = |bytes: usize| self.bytes.get(start..start.checked_add(bytes)?);
        match kind {
            0x5 => Some(String::from_utf8_lossy(body(count)?).into_owned()),
            0x6 => {
                let raw = body(count.checked_mul(2)?)?;
                let units = (0..count).filter_map(|unit| u16_at(raw, unit * 2, Order::Big));
                Some(char::decode_utf16(units).map(|it| it.unwrap_or('\u{fffd}')).collect())
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PATH: &str = "Applications/Firefox.app/Contents/Info.plist";

    fn read(bytes: &[u8]) -> CatalogResult {
        assert_ne!(wants(PATH, 0o644, 1), Want::No);
        catalog(CatalogerInput { path: PATH, bytes })
    }

    #[test]
    fn both_forms() {
        for bytes in [
            include_bytes!("../testdata/apple/text.plist").as_slice(),
            include_bytes!("../testdata/apple/binary.plist"),
        ] {
            let found = read(bytes);
            assert_eq!(found.problems, []);
            let [package] = &found.packages[..] else { panic!("{found:?}") };
            assert_eq!(package.purl, "pkg:generic/org.mozilla.firefox@131.0.2");
            let PackageDetails::Program { cpes, .. } = &package.details else { panic!() };
            assert_eq!(cpes, &["cpe:2.3:a:mozilla:firefox:131.0.2:*:*:*:*:*:*:*"]);
        }
    }

    #[test]
    fn non_applications_are_ignored() {
        assert_eq!(wants("a.framework/Resources/Info.plist", 0, 1), Want::No);
        let helper = "A.app/Contents/Frameworks/B.app/Contents/Info.plist";
        assert_eq!(wants(helper, 0, 1), Want::No, "a part of another");
        let nameless = "<plist><dict><key>CFBundleVersion</key><string>1</string></dict></plist>";
        assert_eq!(read(nameless.as_bytes()), CatalogResult::default());
    }

    #[test]
    fn corrupt_lists_are_reported() {
        let whole = include_bytes!("../testdata/apple/binary.plist").as_slice();
        for at in 0..whole.len() {
            let mut twisted = whole.to_vec();
            twisted[at] = 0xff;
            read(&twisted);
            assert_eq!(read(&whole[..at]).packages, [], "{at}");
        }
        let entity = r#"<!DOCTYPE plist [<!ENTITY a "b">]><plist><dict/></plist>"#;
        for bytes in ["", "bplist00", "<plist/>", entity] {
            assert_eq!(read(bytes.as_bytes()).problems[0].code, MALFORMED, "{bytes}");
        }
    }
}
