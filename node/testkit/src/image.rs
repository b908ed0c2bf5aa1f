//! Small images, built in memory.

use flate2::Compression;
use flate2::write::GzEncoder;
use kedge_sha256::Sha256;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io::Write;

/// A blob or manifest with its digest.
#[derive(Debug, Clone)]
pub struct Blob {
    /// `sha256:<hex>`.
    pub digest: String,
    pub bytes: Vec<u8>,
}

/// Returns the digest of `bytes` as `sha256:<hex>`.
#[must_use]
pub fn digest(bytes: &[u8]) -> String {
    format!("sha256:{}", hex::encode(Sha256::digest(bytes)))
}

impl Blob {
    #[must_use]
    pub fn new(bytes: Vec<u8>) -> Self {
        Self { digest: digest(&bytes), bytes }
    }
}

/// An image ready to be served.
#[derive(Debug, Clone)]
pub struct Image {
    pub manifest: Blob,
    /// Layers, followed by the configuration.
    pub blobs: Vec<Blob>,
    pub architecture: &'static str,
}

impl Image {
    /// Returns the diff IDs from the configuration, lowest layer first.
    #[must_use]
    pub fn diff_ids(&self) -> Vec<String> {
        let config: Value = serde_json::from_slice(&self.blobs.last().unwrap().bytes).unwrap();
        serde_json::from_value(config["rootfs"]["diff_ids"].clone()).unwrap()
    }
}

/// Builds an image layer by layer.
#[derive(Debug, Default)]
pub struct ImageBuilder {
    layers: Vec<(Blob, String)>,
    history: Vec<Value>,
    labels: BTreeMap<String, String>,
    variables: Vec<String>,
    architecture: Option<&'static str>,
    os: Option<&'static str>,
    os_version: Option<&'static str>,
}

impl ImageBuilder {
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a layer of files, given as path and content.
    #[must_use]
    pub fn layer(mut self, files: &[(&str, &[u8])]) -> Self {
        let mut archive = tar::Builder::new(Vec::new());
        for (path, content) in files {
            let mut header = tar::Header::new_ustar();
            header.set_size(content.len() as u64);
            header.set_mode(0o644);
            header.set_mtime(0);
            archive.append_data(&mut header, path, *content).unwrap();
        }
        let tar = archive.into_inner().unwrap();
        let mut gzip = GzEncoder::new(Vec::new(), Compression::fast());
        gzip.write_all(&tar).unwrap();
        self.layers.push((Blob::new(gzip.finish().unwrap()), digest(&tar)));
        self.history.push(json!({"created_by": "/bin/sh -c #(nop) ADD files in /"}));
        self
    }

    /// Adds a layer of arbitrary raw bytes.
    #[must_use]
    pub fn raw_layer(mut self, bytes: Vec<u8>) -> Self {
        let diff_id = digest(&bytes);
        self.layers.push((Blob::new(bytes), diff_id));
        self
    }

    /// Overrides the last layer's diff ID in the configuration.
    #[must_use]
    pub fn claim(mut self, diff_id: &str) -> Self {
        diff_id.clone_into(&mut self.layers.last_mut().unwrap().1);
        self
    }

    /// Adds a history step without a layer, such as `EXPOSE 22`.
    #[must_use]
    pub fn step(mut self, instruction: &str) -> Self {
        let created_by = format!("/bin/sh -c #(nop)  {instruction}");
        self.history.push(json!({"created_by": created_by, "empty_layer": true}));
        self
    }

    /// Sets the operating system (default: `linux`).
    #[must_use]
    pub fn os(mut self, name: &'static str) -> Self {
        self.os = Some(name);
        self
    }

    #[must_use]
    pub fn os_version(mut self, version: &'static str) -> Self {
        self.os_version = Some(version);
        self
    }

    /// Sets the architecture (default: `amd64`).
    #[must_use]
    pub fn architecture(mut self, name: &'static str) -> Self {
        self.architecture = Some(name);
        self
    }

    #[must_use]
    pub fn label(mut self, key: &str, value: &str) -> Self {
        self.labels.insert(key.to_owned(), value.to_owned());
        self
    }

    /// `assignment` is `NAME=VALUE`.
    #[must_use]
    pub fn variable(mut self, assignment: &str) -> Self {
        self.variables.push(assignment.to_owned());
        self
    }

    #[must_use]
    pub fn build(self) -> Image {
        let diff_ids: Vec<&String> = self.layers.iter().map(|(_, diff_id)| diff_id).collect();
        let architecture = self.architecture.unwrap_or("amd64");
        let mut config = json!({
            "architecture": architecture,
            "os": self.os.unwrap_or("linux"),
            "created": "2026-01-01T00:00:00Z",
            "config": {"Cmd": ["/bin/sh"], "Labels": self.labels},
            "rootfs": {"type": "layers", "diff_ids": diff_ids},
            "history": self.history,
        });
        if !self.variables.is_empty() {
            config["config"]["Env"] = json!(self.variables);
        }
        if let Some(version) = self.os_version {
            config["os.version"] = json!(version);
        }

        let config = Blob::new(serde_json::to_vec(&config).unwrap());
        let descriptor = |blob: &Blob, media_type: &str| json!({"mediaType": media_type, "digest": blob.digest, "size": blob.bytes.len()});
        let layer_type = "application/vnd.oci.image.layer.v1.tar+gzip";
        let layers: Vec<Value> =
            self.layers.iter().map(|(blob, _)| descriptor(blob, layer_type)).collect();
        let manifest = json!({
            "schemaVersion": 2,
            "mediaType": "application/vnd.oci.image.manifest.v1+json",
            "config": descriptor(&config, "application/vnd.oci.image.config.v1+json"),
            "layers": layers,
        });
        let manifest = Blob::new(serde_json::to_vec(&manifest).unwrap());
        let mut blobs: Vec<Blob> = self.layers.into_iter().map(|(blob, _)| blob).collect();
        blobs.push(config);
        Image { manifest, blobs, architecture }
    }
}

/// `etc/os-release` of Debian 12.
pub const DEBIAN_12: &str = "ID=debian\nVERSION_ID=\"12\"\nVERSION_CODENAME=bookworm\nPRETTY_NAME=\"Debian GNU/Linux 12\"\n";

/// Returns a dpkg database with these packages: name, version and source (empty if equal to the
/// name).
#[must_use]
pub fn dpkg_status(packages: &[(&str, &str, &str)]) -> String {
    let stanza = |(name, version, source): &(&str, &str, &str)| {
        let source = if source.is_empty() { String::new() } else { format!("Source: {source}\n") };
        format!(
            "Package: {name}\nStatus: install ok installed\nArchitecture: amd64\n{source}Version: {version}\nMaintainer: Debian QA Group <packages@qa.debian.org>\nDescription: a package\n"
        )
    };
    packages.iter().map(stanza).collect::<Vec<_>>().join("\n")
}

/// Returns a library with the build information that the Go linker writes, and no code. It depends
/// on `example.com/lib` in a `version` such as `1.0`.
#[must_use]
pub fn go_program(version: &str, system: &str) -> Vec<u8> {
    let modules = format!(
        "path\tapp\ndep\texample.com/lib\tv{version}.0\t\nbuild\tGOARCH=amd64\nbuild\tGOOS={system}\n"
    );
    let list = [
        &b"\x30\x77\xaf\x0c\x92\x74\x08\x02\x41\xe1\xc1\x07\xe6\xd6\x18\xe6"[..],
        modules.as_bytes(),
        b"\xf9\x32\x43\x31\x86\x18\x20\x72\x00\x82\x42\x10\x41\x16\xd8\xf2",
    ];

    let mut program = b"\x7fELF\x02\x01\x01".to_vec();
    program.resize(1024, 0);
    program.extend(b"\xff Go buildinf:\x08\x02");
    program.resize(1056, 0);
    for string in [b"go1.22.3".to_vec(), list.concat()] {
        program.push(u8::try_from(string.len()).unwrap());
        program.extend(string);
    }
    program.resize(4096, 0);
    program
}

/// Returns a Debian image with one clean package, and an openssl and a Python package that are
/// vulnerable according to [`crate::feeds`].
#[must_use]
pub fn debian() -> Image {
    debian_layers().step("EXPOSE 8080").build()
}

/// The layers of [`debian`], for images that differ in their configuration.
#[must_use]
pub fn debian_layers() -> ImageBuilder {
    let status = dpkg_status(&[("libssl3", "3.0.9-1", "openssl"), ("base-files", "12.4", "")]);
    ImageBuilder::new()
        .layer(&[
            ("etc/os-release", DEBIAN_12.as_bytes()),
            ("var/lib/dpkg/status", status.as_bytes()),
        ])
        .layer(&[(
            "usr/lib/python3/site-packages/Django-3.2.0.dist-info/METADATA",
            b"Metadata-Version: 2.1\nName: Django\nVersion: 3.2.0\nLicense: BSD-3-Clause\n",
        )])
}

/// Standard base64 with padding.
#[must_use]
pub fn base64(bytes: &[u8]) -> String {
    use base64::Engine as _;
    base64::engine::general_purpose::STANDARD.encode(bytes)
}

/// An attestation manifest for `subject` and the fields of its descriptor, as BuildKit's "Image
/// attestation storage" describes them. With `is_artifact` it has the form of `oci-artifact=true`.
#[must_use]
pub fn attestation(subject: &Image, is_artifact: bool) -> (Image, Value) {
    let blob = |value: &Value| Blob::new(value.to_string().into_bytes());
    let descriptor = |blob: &Blob, media_type: &str| json!({"mediaType": media_type, "digest": blob.digest, "size": blob.bytes.len()});
    let statement = blob(&json!({"_type": "https://in-toto.io/Statement/v0.1"}));
    let (config, config_type) = if is_artifact {
        (blob(&json!({})), "application/vnd.oci.empty.v1+json")
    } else {
        let rootfs = json!({"type": "layers", "diff_ids": [statement.digest]});
        let config =
            json!({"architecture": "unknown", "os": "unknown", "config": {}, "rootfs": rootfs});
        (blob(&config), "application/vnd.oci.image.config.v1+json")
    };
    let mut manifest = json!({
        "schemaVersion": 2,
        "mediaType": "application/vnd.oci.image.manifest.v1+json",
        "config": descriptor(&config, config_type),
        "layers": [descriptor(&statement, "application/vnd.in-toto+json")],
    });
    if is_artifact {
        manifest["artifactType"] = "application/vnd.docker.attestation.manifest.v1+json".into();
    }
    let fields = json!({
        "platform": {"os": "unknown", "architecture": "unknown"},
        "annotations": {"vnd.docker.reference.type": "attestation-manifest",
            "vnd.docker.reference.digest": subject.manifest.digest},
    });
    let blobs = vec![statement, config];
    (Image { manifest: blob(&manifest), blobs, architecture: "unknown" }, fields)
}
