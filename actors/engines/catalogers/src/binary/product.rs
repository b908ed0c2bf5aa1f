//! Identifies a Windows program or library from the product in its version resource.
//!
//! Source: learn.microsoft.com "VS_VERSIONINFO" and "StringFileInfo". Each UTF-16 value follows its
//! key and zero padding to a multiple of four bytes. The resource is located by searching for its
//! key.

use super::limits::{PRODUCT_INFO_BYTES_MAX, PRODUCT_TEXT_UNITS_MAX};
use crate::declaration::Declaration;
use crate::octets::{Order, u16_at, u32_at};
use crate::places::file_name;
use crate::{CatalogResult, blank, cpe, dotnet};
use kedge_artifact::package::{Package, PackageDetails, PackageKind};
use kedge_artifact::purl::{PurlParts, build};
use kedge_products::catalog;
use memchr::memmem;

/// `VS_VERSION_INFO` in UTF-16.
const MARK: &[u8] = b"V\0S\0_\0V\0E\0R\0S\0I\0O\0N\0_\0I\0N\0F\0O\0";

/// Streaming search for the version resource.
#[derive(Default)]
pub(super) struct Product {
    /// Until the marker is found, the most recent bytes. After that, the bytes that start at the
    /// marker.
    bytes: Vec<u8>,
    is_found: bool,
    /// True for a .NET assembly.
    is_managed: bool,
}

impl Product {
    /// Returns `None` if the file is neither a Windows program nor a .NET assembly.
    pub(super) fn of(head: &[u8]) -> Option<Box<Self>> {
        let header =
            u32_at(head, 0x3c, Order::Little).filter(|_| head.starts_with(b"MZ"))? as usize;
        let optional = header.checked_add(24)?;
        let directories = match u16_at(head, optional, Order::Little)? {
            0x10b => optional.checked_add(96)?,
            0x20b => optional.checked_add(112)?,
            _ => return None,
        };
        // The fifteenth directory is the header of the .NET runtime.
        let runtime = u32_at(head, directories.checked_add(14 * 8)?, Order::Little);
        Some(Box::new(Self { is_managed: runtime.unwrap_or(0) != 0, ..Self::default() }))
    }

    pub(super) fn feed(&mut self, mut chunk: &[u8]) {
        if !self.is_found {
            // The marker may span two chunks.
            self.bytes.extend_from_slice(&chunk[..chunk.len().min(MARK.len())]);
            if let Some(at) = memmem::find(&self.bytes, MARK) {
                self.is_found = true;
                let taken = chunk.len().min(MARK.len());
                self.bytes.drain(..at);
                chunk = &chunk[taken..];
            } else if let Some(at) = memmem::find(chunk, MARK) {
                self.is_found = true;
                self.bytes.clear();
                chunk = &chunk[at..];
            } else {
                if chunk.len() > MARK.len() {
                    self.bytes.clear();
                    self.bytes.extend_from_slice(&chunk[chunk.len() - MARK.len()..]);
                }
                let old = self.bytes.len().saturating_sub(MARK.len());
                self.bytes.drain(..old);
                return;
            }
        }
        let room = PRODUCT_INFO_BYTES_MAX.saturating_sub(self.bytes.len());
        self.bytes.extend_from_slice(&chunk[..chunk.len().min(room)]);
    }

    /// Adds the product to `found` after the last chunk.
    pub(super) fn finish(self, path: &str, found: &mut CatalogResult) {
        if self.is_managed {
            found.declaration = self.assembly(path).into_field();
        } else {
            found.packages.extend(self.program());
        }
    }

    /// Infers the NuGet package of a .NET assembly. A package is usually named after its assembly,
    /// and the SDK writes the package version to `ProductVersion`. Resource assemblies and
    /// reference assemblies are skipped, because they contain no code.
    fn assembly(&self, path: &str) -> Declaration {
        let has_code = !path.ends_with(".resources.dll")
            && !path.split('/').any(|part| matches!(part, "ref" | "refint" | "refs"));
        let package = || {
            let file = self.text("OriginalFilename").filter(|_| self.is_found);
            let file = file.unwrap_or_else(|| file_name(path).to_owned());
            let name = file.strip_suffix(".dll").or(file.strip_suffix(".exe")).unwrap_or(&file);
            let versions =
                ["ProductVersion", "FileVersion"].into_iter().filter_map(|key| self.text(key));
            let mut versions = versions.filter(|_| self.is_found);
            versions.find_map(|version| {
                let version = version.split(['+', ' ']).next()?;
                // NuGet drops a fourth number that is zero.
                let short = version.strip_suffix(".0").filter(|it| it.split('.').count() == 3);
                dotnet::listed(name, short.unwrap_or(version))
            })
        };
        let pinned: Vec<Package> = package().into_iter().filter(|_| has_code).collect();
        Declaration { is_partial: has_code && pinned.is_empty(), pinned, ..Declaration::default() }
    }

    fn program(&self) -> Option<Package> {
        let product = self.text("ProductName").filter(|_| self.is_found)?;
        let version = self.text("ProductVersion").or_else(|| self.text("FileVersion"))?;
        // `1, 0, 0, 1` is a legacy notation.
        let version = version.replace(", ", ".");
        let known =
            catalog().products().iter().find(|known| known.windows_name.as_ref() == Some(&product));
        let words = product.split_whitespace().map(|word| word.trim_matches(['®', '™', '©']));
        let words: Vec<&str> = words.filter(|word| !word.is_empty()).collect();
        let name = known.map_or_else(|| words.join("-"), |known| known.name.clone());
        let mut package = blank::installed(PackageKind::Binary, &name, &version)?;
        let (name, version) = (&*package.name, &*package.version);
        package.purl =
            build(&PurlParts { kind: "generic", name, version, ..PurlParts::default() })?;
        let cpes = known
            .and_then(|known| known.main_cpe()?.split_once(':'))
            .map(|(vendor, product)| cpe::name('a', vendor, product, version, ""));
        let evidence = "pe-version".to_owned();
        package.details = PackageDetails::Program { evidence, cpes: cpes.into_iter().collect() };
        package.origin = self.text("CompanyName");
        Some(package)
    }

    /// Returns the value of a key.
    fn text(&self, key: &str) -> Option<String> {
        let wide: Vec<u8> = key.encode_utf16().chain([0]).flat_map(u16::to_le_bytes).collect();
        let at = memmem::find(&self.bytes, &wide)? + wide.len();
        let (units, _) = self.bytes.get(at..)?.as_chunks::<2>();
        let units = units.iter().map(|unit| u16::from_le_bytes(*unit));
        // Padding is at most one unit. An empty value is followed by the length of the next entry.
        let units = units.enumerate().skip_while(|(index, unit)| *index == 0 && *unit == 0);
        let units = units.map(|(_, unit)| unit).take_while(|unit| *unit != 0);
        let text = char::decode_utf16(units.take(PRODUCT_TEXT_UNITS_MAX));
        let text: String = text.map(|c| c.unwrap_or('\u{fffd}')).collect();
        Some(text.trim().to_owned()).filter(|text| !text.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::super::{BinaryScanner, CatalogResult};

    /// Builds a binary with only a header and a resource, laid out as a linker would.
    fn program(texts: &[(&str, &str)], runtime: u32) -> Vec<u8> {
        let mut bytes = vec![0; 2048];
        bytes[..2].copy_from_slice(b"MZ");
        bytes[0x3c] = 0x80;
        bytes[0x80..0x84].copy_from_slice(b"PE\0\0");
        bytes[0x84..0x86].copy_from_slice(&0x8664u16.to_le_bytes());
        bytes[0x98..0x9a].copy_from_slice(&0x20bu16.to_le_bytes());
        let directory = 0x98 + 112 + 14 * 8;
        bytes[directory..directory + 4].copy_from_slice(&runtime.to_le_bytes());
        let mut text = |text: &str| {
            bytes.extend(text.encode_utf16().chain([0]).flat_map(u16::to_le_bytes));
            bytes.resize(bytes.len().next_multiple_of(4), 0);
        };
        text("VS_VERSION_INFO");
        for (key, value) in texts {
            text(key);
            text(value);
        }
        bytes.resize(bytes.len() + 700, 0xcc);
        bytes
    }

    fn read(bytes: &[u8], piece: usize) -> CatalogResult {
        let mut scanner = BinaryScanner::new("app/tool-7.dll");
        bytes.chunks(piece).for_each(|chunk| scanner.feed(chunk));
        scanner.finish()
    }

    const OPENSSL: [(&str, &str); 3] = [
        ("CompanyName", "The OpenSSL Project, https://www.openssl.org/"),
        ("ProductName", "The OpenSSL Toolkit"),
        ("ProductVersion", "3.0.13"),
    ];

    #[test]
    fn products_of_windows_programs() {
        let bytes = program(&OPENSSL, 0);
        // The chunk size must not matter.
        for piece in [1, 7, 64, 1000, bytes.len()] {
            let found = read(&bytes, piece);
            let [package] = &found.packages[..] else { panic!("{piece}: {found:?}") };
            assert_eq!(package.purl, "pkg:generic/openssl@3.0.13");
        }
        let other = [("ProductName", "Acme® Web Server™"), ("FileVersion", "1, 2, 0, 9")];
        let found = read(&program(&other, 0), 4096);
        assert_eq!(found.packages[0].purl, "pkg:generic/Acme-Web-Server@1.2.0.9");
    }

    #[test]
    fn an_assembly_declares_its_nuget_package() {
        let declared = |texts: &[(&str, &str)]| read(&program(texts, 1), 4096).declaration.unwrap();
        let texts =
            [("OriginalFilename", "Newtonsoft.Json.dll"), ("ProductVersion", "12.0.3+7c3d7f8")];
        assert_eq!(declared(&texts).pinned[0].purl, "pkg:nuget/Newtonsoft.Json@12.0.3");
        assert_eq!(
            declared(&[("FileVersion", "2.0.8.0")]).pinned[0].purl,
            "pkg:nuget/tool-7@2.0.8"
        );
        assert!(declared(&[]).is_partial);
    }

    #[test]
    fn binaries_without_a_product_are_ignored() {
        assert_eq!(read(&program(&OPENSSL, 1), 4096).packages, [], ".NET");
        assert_eq!(read(&program(&OPENSSL[..2], 0), 4096).packages, [], "no version");
        let empty = [("ProductName", ""), ("ProductVersion", "1")];
        assert_eq!(read(&program(&empty, 0), 4096).packages, []);
        let whole = program(&OPENSSL, 0);
        for at in (0..whole.len()).step_by(13) {
            read(&whole[..at], 100);
        }
    }
}
