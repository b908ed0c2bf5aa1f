//! Generates malicious images. `benchmarks/src/bin/hostile.rs` also includes this file, so it must
//! not use product code. The including module supplies the `digest` function (`sha256:…`).

use super::digest;
use std::collections::BTreeMap;
use std::io::Write as _;
use std::path::Path;

/// The required class of outcome.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Promise {
    /// Rejected with a specific error.
    Reject,
    /// Completes and reports the skipped content.
    Degraded,
    /// The exact result.
    Ok,
    /// Any of these, without a crash and within the limits.
    Any,
}

pub(crate) struct Case {
    /// Case ID. Its letter is the category: A for layers, B for compression, C for manifests and E
    /// for package data.
    pub(crate) id: &'static str,
    /// Human-readable description.
    pub(crate) what: &'static str,
    pub(crate) promise: Promise,
    /// The exact outcome: `reject CODE`, `degraded PACKAGES CODE,…` or `ok PACKAGES`.
    pub(crate) expect: &'static str,
    /// Writes the image into an empty directory and returns the target (`oci:…`,
    /// `docker-archive:…`).
    pub(crate) build: fn(&Path) -> String,
}

const LAYER: &str = "application/vnd.oci.image.layer.v1.tar";
const GZIP: &str = "application/vnd.oci.image.layer.v1.tar+gzip";
const ZSTD: &str = "application/vnd.oci.image.layer.v1.tar+zstd";
const MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";
const INDEX: &str = "application/vnd.oci.image.index.v1+json";
const CONFIG: &str = "application/vnd.oci.image.config.v1+json";

/// Builds a tar from raw headers.
#[derive(Default)]
pub(crate) struct Tar(Vec<u8>);

impl Tar {
    fn header(&mut self, name: &[u8], flag: u8, mode: u32, link: &[u8], size: u64) {
        let mut block = [0_u8; 512];
        block[..name.len().min(100)].copy_from_slice(&name[..name.len().min(100)]);
        block[100..108].copy_from_slice(format!("{mode:07o}\0").as_bytes());
        block[108..116].copy_from_slice(b"0001750\0");
        block[116..124].copy_from_slice(b"0001750\0");
        block[124..136].copy_from_slice(format!("{size:011o}\0").as_bytes());
        block[136..148].copy_from_slice(b"00000000000\0");
        block[148..156].fill(b' ');
        block[156] = flag;
        block[157..157 + link.len().min(100)].copy_from_slice(&link[..link.len().min(100)]);
        block[257..265].copy_from_slice(b"ustar\x0000");
        let sum: u64 = block.iter().map(|byte| u64::from(*byte)).sum();
        block[148..156].copy_from_slice(format!("{sum:06o}\0 ").as_bytes());
        self.0.extend_from_slice(&block);
    }

    fn body(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
        self.0.resize(self.0.len().next_multiple_of(512), 0);
    }

    fn file(mut self, name: &str, body: impl AsRef<[u8]>) -> Self {
        self.header(name.as_bytes(), b'0', 0o644, b"", body.as_ref().len() as u64);
        self.body(body.as_ref());
        self
    }

    fn entry(mut self, name: &[u8], flag: u8, mode: u32, link: &str) -> Self {
        self.header(name, flag, mode, link.as_bytes(), 0);
        self
    }

    fn pax(mut self, records: &[(&str, &str)]) -> Self {
        let mut data = String::new();
        for (key, value) in records {
            let rest = key.len() + value.len() + 3;
            let mut length = rest + 1;
            while length != rest + length.to_string().len() {
                length += 1;
            }
            data.push_str(&format!("{length} {key}={value}\n"));
        }
        self.header(b"pax", b'x', 0o644, b"", data.len() as u64);
        self.body(data.as_bytes());
        self
    }

    fn end(mut self) -> Vec<u8> {
        self.0.resize(self.0.len() + 1024, 0);
        self.0
    }
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut out = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    out.write_all(bytes).expect("memory takes every write");
    out.finish().expect("memory takes every write")
}

fn zstd(bytes: &[u8]) -> Vec<u8> {
    zstd::encode_all(bytes, 1).expect("memory takes every write")
}

/// Builds a zip of stored members (APPNOTE 6.3, 4.3). `central` overrides the names in the central
/// directory.
fn zip(members: &[(&str, &[u8])], central: Option<&[&str]>) -> Vec<u8> {
    let (mut out, mut directory) = (Vec::new(), Vec::new());
    for (index, (name, body)) in members.iter().enumerate() {
        let listed = central.map_or(*name, |names| names[index]);
        let (offset, sum) = (out.len() as u32, crc32(body));
        let rest = |name: &str| {
            let mut bytes = Vec::new();
            for word in [0, 0, 0_u16, 0x21] {
                bytes.extend_from_slice(&word.to_le_bytes());
            }
            for long in [sum, body.len() as u32, body.len() as u32] {
                bytes.extend_from_slice(&long.to_le_bytes());
            }
            bytes.extend_from_slice(&(name.len() as u16).to_le_bytes());
            bytes.extend_from_slice(&0_u16.to_le_bytes());
            bytes
        };
        out.extend_from_slice(b"PK\x03\x04\x14\0");
        out.extend_from_slice(&rest(name));
        out.extend_from_slice(name.as_bytes());
        out.extend_from_slice(body);
        directory.extend_from_slice(b"PK\x01\x02\x14\0\x14\0");
        directory.extend_from_slice(&rest(listed));
        directory.extend_from_slice(&[0; 10]);
        directory.extend_from_slice(&offset.to_le_bytes());
        directory.extend_from_slice(listed.as_bytes());
    }
    let start = out.len() as u32;
    out.extend_from_slice(&directory);
    out.extend_from_slice(b"PK\x05\x06\0\0\0\0");
    let count = members.len() as u16;
    out.extend_from_slice(&count.to_le_bytes());
    out.extend_from_slice(&count.to_le_bytes());
    out.extend_from_slice(&(directory.len() as u32).to_le_bytes());
    out.extend_from_slice(&start.to_le_bytes());
    out.extend_from_slice(&[0, 0]);
    out
}

fn crc32(bytes: &[u8]) -> u32 {
    let mut sum = flate2::Crc::new();
    sum.update(bytes);
    sum.sum()
}

/// An image builder.
#[derive(Default)]
struct Image {
    blobs: BTreeMap<String, Vec<u8>>,
    layers: Vec<String>,
    diff_ids: Vec<String>,
}

impl Image {
    fn put(&mut self, bytes: &[u8], media_type: &str) -> String {
        let name = digest(bytes);
        self.blobs.insert(name.clone(), bytes.to_vec());
        format!(r#"{{"mediaType":"{media_type}","digest":"{name}","size":{}}}"#, bytes.len())
    }

    /// Adds a layer with an arbitrary blob, diff ID and media type.
    fn blob(mut self, blob: &[u8], diff_id: &str, media_type: &str) -> Self {
        let layer = self.put(blob, media_type);
        self.layers.push(layer);
        self.diff_ids.push(format!("\"{diff_id}\""));
        self
    }

    fn layer(self, tar: Tar) -> Self {
        let tar = tar.end();
        self.blob(&gzip(&tar), &digest(&tar), GZIP)
    }

    fn config(&mut self) -> String {
        let ids = self.diff_ids.join(",");
        let config = format!(
            r#"{{"os":"linux","architecture":"amd64","rootfs":{{"type":"layers","diff_ids":[{ids}]}}}}"#
        );
        self.put(config.as_bytes(), CONFIG)
    }

    /// Returns the manifest's descriptor. `more` has additional JSON members.
    fn manifest(&mut self, config: &str, more: &str) -> String {
        let layers = self.layers.join(",");
        let manifest = format!(
            r#"{{"schemaVersion":2,"mediaType":"{MANIFEST}","config":{config},"layers":[{layers}]{more}}}"#
        );
        self.put(manifest.as_bytes(), MANIFEST)
    }

    fn index(&mut self, children: &[String]) -> String {
        let index = format!(
            r#"{{"schemaVersion":2,"mediaType":"{INDEX}","manifests":[{}]}}"#,
            children.join(",")
        );
        self.put(index.as_bytes(), INDEX)
    }

    fn write(mut self, folder: &Path) -> String {
        let config = self.config();
        let root = self.manifest(&config, "");
        self.rooted(folder, &root)
    }

    fn rooted(self, folder: &Path, root: &str) -> String {
        let blobs = folder.join("blobs/sha256");
        std::fs::create_dir_all(&blobs).expect("an empty folder takes folders");
        for (name, bytes) in &self.blobs {
            let name = name.trim_start_matches("sha256:");
            std::fs::write(blobs.join(name), bytes).expect("the folder takes files");
        }
        let index = format!(r#"{{"schemaVersion":2,"manifests":[{root}]}}"#);
        for (name, text) in
            [("oci-layout", r#"{"imageLayoutVersion":"1.0.0"}"#), ("index.json", &index)]
        {
            std::fs::write(folder.join(name), text).expect("the folder takes files");
        }
        format!("oci:{}", folder.display())
    }
}

fn one(folder: &Path, tar: Tar) -> String {
    Image::default().layer(tar).write(folder)
}

fn two(folder: &Path, low: Tar, high: Tar) -> String {
    Image::default().layer(low).layer(high).write(folder)
}

fn tar() -> Tar {
    Tar::default()
}

fn deb(name: &str, version: &str) -> String {
    format!(
        "Package: {name}\nStatus: install ok installed\nVersion: {version}\nArchitecture: amd64\n\n"
    )
}

/// A layer with one Debian package.
fn debian() -> Tar {
    tar().file("etc/os-release", "ID=debian\nVERSION_ID=12\n").file(STATUS, deb("good", "1.0"))
}

const STATUS: &str = "var/lib/dpkg/status";

fn module(name: &str) -> String {
    format!(r#"{{"name":"{name}","version":"1.0.0"}}"#)
}

fn jar_of(artifact: &str) -> Vec<u8> {
    let text = format!("groupId=org.example\nartifactId={artifact}\nversion=1.0\n");
    let name = format!("META-INF/maven/org.example/{artifact}/pom.properties");
    zip(&[(&name, text.as_bytes())], None)
}

/// Compresses `head`, followed by `count` gzip members with 64 MiB of zeros each.
fn gzip_of_zeros(head: &[u8], count: usize) -> Vec<u8> {
    let member = gzip(&vec![0; 64 << 20]);
    let mut blob = gzip(head);
    for _ in 0..count {
        blob.extend_from_slice(&member);
    }
    blob
}

/// Returns the header of a file of the given size.
fn promise_of(bytes: u64) -> Vec<u8> {
    let mut tar = tar();
    tar.header(b"zeros", b'0', 0o644, b"", bytes.min(0o77_777_777_777));
    tar.0
}

const NO_ID: &str = "sha256:e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";

include!("table.rs");
