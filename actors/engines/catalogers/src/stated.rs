//! The file checksums that package databases record. Comparing them with an image's files shows
//! which files changed after installation.
//!
//! Configuration files are omitted, because they are meant to be changed. Files that the package
//! manager generates are also omitted.

use crate::limits::{FILE_LIST_BYTES_MAX, OWNED_BYTES_MAX, PACKAGE_DATABASE_BYTES_MAX};
use crate::{own, rpm};
use serde::{Deserialize, Serialize};

/// A checksum in the algorithm that the database uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Sum {
    /// dpkg, and rpm before 4.6.
    Md5([u8; 16]),
    /// apk.
    Sha1([u8; 20]),
    /// rpm.
    Sha256([u8; 32]),
}

/// The files that a package installed, with their checksums.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PackageChecksums {
    pub package: String,
    /// Paths without a leading slash.
    pub files: Vec<String>,
    /// Checksums in the same order as `files`.
    pub sums: Vec<Sum>,
}

/// The checksums in one database.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RecordedChecksums {
    pub packages: Vec<PackageChecksums>,
    /// True if entries were omitted because of a limit or corruption.
    pub is_cut: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Database {
    Dpkg,
    Apk,
    Rpm,
}

/// Accepts any directory with these names, because the database may be reached through a link.
fn database(path: &str) -> Option<Database> {
    let (directory, name) = path.rsplit_once('/')?;
    let is_dpkg = directory.ends_with("dpkg/info") || directory.ends_with("dpkg/status.d");
    if is_dpkg && name.ends_with(".md5sums") {
        Some(Database::Dpkg)
    } else if path.ends_with("apk/db/installed") {
        Some(Database::Apk)
    } else {
        rpm::is_database_path(path).then_some(Database::Rpm)
    }
}

/// Returns the size limit for a file, or `None` if it records no checksums.
#[must_use]
pub fn wants(path: &str) -> Option<u64> {
    database(path).map(|database| match database {
        Database::Dpkg => FILE_LIST_BYTES_MAX,
        Database::Apk | Database::Rpm => PACKAGE_DATABASE_BYTES_MAX,
    })
}

/// Parses a file that [`wants`] accepted.
#[must_use]
pub fn read(path: &str, bytes: &[u8]) -> RecordedChecksums {
    match database(path) {
        Some(Database::Dpkg) => dpkg(path, &String::from_utf8_lossy(bytes)),
        Some(Database::Apk) => apk(&String::from_utf8_lossy(bytes)),
        Some(Database::Rpm) => rpm::recorded_checksums(bytes),
        None => RecordedChecksums::default(),
    }
}

/// Each line is 32 hex digits, two spaces and a path. These lists exclude configuration files.
fn dpkg(path: &str, content: &str) -> RecordedChecksums {
    let stem = path.rsplit('/').next().unwrap_or(path).trim_end_matches(".md5sums");
    let package = stem.split(':').next().unwrap_or(stem).to_owned();
    let (mut found, mut left) =
        (PackageChecksums { package, ..PackageChecksums::default() }, OWNED_BYTES_MAX);
    let mut is_cut = false;
    for line in content.lines() {
        let row = line.split_once("  ").and_then(|(sum, path)| Some((of_hex(sum)?, path)));
        let Some((sum, name)) = row else {
            is_cut |= !line.trim().is_empty();
            continue;
        };
        is_cut |= !found.add("", name.trim_start_matches('/'), sum, &mut left);
    }
    RecordedChecksums { packages: vec![found], is_cut }
}

/// `P:` is the package, `F:` a directory, `R:` a file in it, and `Z:` the file's checksum: `Q1` and
/// a base64 SHA-1. Files in `/etc` are protected and treated as configuration.
fn apk(content: &str) -> RecordedChecksums {
    let (mut packages, mut left, mut is_cut) = (Vec::new(), OWNED_BYTES_MAX, false);
    let (mut directory, mut file) = ("", None);
    for line in content.lines() {
        match line.split_once(':') {
            Some(("P", name)) => {
                packages.push(PackageChecksums {
                    package: name.to_owned(),
                    ..PackageChecksums::default()
                });
                (directory, file) = ("", None);
            }
            Some(("F", name)) => (directory, file) = (name, None),
            Some(("R", name)) => file = Some(name),
            Some(("Z", sum)) => {
                let is_config = directory == "etc" || directory.starts_with("etc/");
                let (Some(name), Some(package), false) = (file, packages.last_mut(), is_config)
                else {
                    continue;
                };
                match of_apk(sum) {
                    Some(sum) => is_cut |= !package.add(directory, name, sum, &mut left),
                    None => is_cut = true,
                }
            }
            Some(_) | None => {}
        }
    }
    RecordedChecksums { packages, is_cut }
}

impl PackageChecksums {
    /// Adds a file. Returns false if the budget is exhausted.
    pub(crate) fn add(&mut self, directory: &str, name: &str, sum: Sum, left: &mut usize) -> bool {
        let known = self.files.len();
        let has_room = own(&mut self.files, directory, name, left);
        if self.files.len() > known {
            self.sums.push(sum);
        }
        has_room
    }
}

/// Parses a hex checksum. The length determines the algorithm.
pub(crate) fn of_hex(text: &str) -> Option<Sum> {
    let digits = text.as_bytes();
    let digit = |at: usize| char::from(digits[at]).to_digit(16);
    let byte = |at: usize| Some((digit(2 * at)? * 16 + digit(2 * at + 1)?) as u8);
    let mut bytes = [0; 32];
    let count = digits.len() / 2;
    if digits.len() % 2 == 1 || count > bytes.len() {
        return None;
    }
    for (at, slot) in bytes.iter_mut().enumerate().take(count) {
        *slot = byte(at)?;
    }
    match count {
        16 => bytes.first_chunk().copied().map(Sum::Md5),
        20 => bytes.first_chunk().copied().map(Sum::Sha1),
        32 => Some(Sum::Sha256(bytes)),
        _ => None,
    }
}

fn of_apk(text: &str) -> Option<Sum> {
    let value = |byte: u8| match byte {
        b'A'..=b'Z' => Some(u32::from(byte - b'A')),
        b'a'..=b'z' => Some(u32::from(byte - b'a') + 26),
        b'0'..=b'9' => Some(u32::from(byte - b'0') + 52),
        b'+' => Some(62),
        b'/' => Some(63),
        _ => None,
    };
    // 20 bytes are 27 base64 digits and one padding character.
    let digits = text.trim().strip_prefix("Q1")?.trim_end_matches('=').as_bytes();
    if digits.len() != 27 {
        return None;
    }
    let (mut sum, mut at, mut bits, mut count) = ([0; 20], 0, 0_u32, 0);
    for digit in digits {
        bits = bits << 6 | value(*digit)?;
        count += 6;
        if count >= 8 && at < sum.len() {
            count -= 8;
            sum[at] = (bits >> count) as u8;
            bits &= (1 << count) - 1;
            at += 1;
        }
    }
    Some(Sum::Sha1(sum))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dpkg_lists() {
        let list = "d41d8cd98f00b204e9800998ecf8427e  bin/empty\nbad line\n";
        let path = "var/lib/dpkg/info/libc6:amd64.md5sums";
        assert_eq!(wants(path), Some(FILE_LIST_BYTES_MAX));
        let found = read(path, list.as_bytes());
        assert_eq!((found.packages[0].package.as_str(), found.is_cut), ("libc6", true));
        assert_eq!(found.packages[0].files, ["bin/empty"]);
        let expected = of_hex("d41d8cd98f00b204e9800998ecf8427e").unwrap();
        assert_eq!(found.packages[0].sums, [expected]);
    }

    #[test]
    fn apk_databases() {
        // The SHA-1 of empty input, in hex and base64.
        let sum = of_hex("da39a3ee5e6b4b0d3255bfef95601890afd80709").unwrap();
        let text = "P:musl\nV:1\nF:lib\nR:x\na:0:0:755\nZ:Q12jmj7l5rSw0yVb/vlWAYkK/YBwk=\nF:etc\nR:conf\n\
                    Z:Q12jmj7l5rSw0yVb/vlWAYkK/YBwk=\n\nP:other\nF:\nR:y\nZ:Q1short\n";
        let found = read("lib/apk/db/installed", text.as_bytes());
        assert_eq!((found.packages.len(), found.is_cut), (2, true));
        assert_eq!(
            (&found.packages[0].files[..], &found.packages[0].sums[..]),
            (&["lib/x".to_owned()][..], &[sum][..])
        );
        assert!(found.packages[1].files.is_empty());
    }

    #[test]
    fn other_files_have_no_checksums() {
        for path in ["etc/passwd", "a.md5sums", "var/lib/dpkg/status", ""] {
            assert_eq!(wants(path), None, "{path}");
            assert_eq!(read(path, b"x"), RecordedChecksums::default());
        }
        for bad in
            ["", "0", "zz", "d41d8cd98f00b204e9800998ecf8427", "é41d8cd98f00b204e9800998ecf8427"]
        {
            assert_eq!(of_hex(bad), None, "{bad}");
        }
    }
}
