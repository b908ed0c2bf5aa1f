//! The findings of an application do not depend on how it is packaged, saved or exported.

use crate::fixtures::{config, put, tar};
use crate::matching::home;
use crate::run::Home;
use kedge_artifact::digest::Digest;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::TestRunner;
use serde_json::{Value, json};
use std::io::{Cursor, Write as _};
use zip::write::SimpleFileOptions;

/// Archives without Maven metadata: group, artifact, version and a directory of classes.
const JARS: [[&str; 4]; 4] = [
    ["org.apache.kafka", "kafka-clients", "3.2.2", "org/apache/kafka/common/requests"],
    ["org.bouncycastle", "bcprov-jdk15on", "1.60", "org/bouncycastle/crypto/engines"],
    ["org.scala-lang", "scala-library", "2.13.6", "scala/collection/immutable"],
    ["io.acme.parser", "parser-core", "2.0.1", "io/acme/parser"],
];

/// The file names of Maven, Quarkus, Ivy, Maven's WAR plugin, Bazel and a content cache.
const JAR_NAMES: [&str; 6] =
    ["{a}", "{g}.{a}", "{g}_{a}", "{g}-{a}", "processed_{a}", "3fa9c1d2-{a}"];

const REQUIREMENTS: &str = "django==3.2.0\njinja2==2.10\n";

const FORMATS: [&str; 8] = [
    "kedge-json",
    "cyclonedx-json",
    "cyclonedx-json@1.4",
    "cyclonedx-xml",
    "spdx-json",
    "spdx-json@3.0",
    "spdx-tag-value",
    "syft-json",
];

#[derive(Debug, Clone, Copy)]
enum Container {
    Directory,
    DockerArchive,
    OciArchive,
    OciLayout,
}

#[derive(Debug, Clone, Copy)]
enum Compression {
    None,
    Gzip,
    Zstd,
}

#[derive(Debug, Clone, Copy)]
enum Encoding {
    Utf8,
    Utf8WithMark,
    Utf16Le,
    Utf16Be,
}

#[derive(Debug, Clone)]
struct Packaging {
    jar_names: [&'static str; JARS.len()],
    container: Container,
    compression: Compression,
    encoding: Encoding,
    line_end: &'static str,
    format: &'static str,
}

fn packaging() -> impl Strategy<Value = Packaging> {
    use {Compression as Z, Container as C, Encoding as E};

    let choices = (
        proptest::array::uniform4(select(&JAR_NAMES)),
        select(&[C::Directory, C::DockerArchive, C::OciArchive, C::OciLayout]),
        select(&[Z::None, Z::Gzip, Z::Zstd]),
        select(&[E::Utf8, E::Utf8WithMark, E::Utf16Le, E::Utf16Be]),
        select(&["\n", "\r\n", "\r"]),
        select(&FORMATS),
    );
    choices.prop_map(|(jar_names, container, compression, encoding, line_end, format)| Packaging {
        jar_names,
        container,
        compression,
        encoding,
        line_end,
        format,
    })
}

fn jar(directory: &str) -> Vec<u8> {
    let mut archive = zip::ZipWriter::new(Cursor::new(Vec::new()));
    for index in 0..10 {
        let name = format!("{directory}/C{index}.class");
        archive.start_file(name, SimpleFileOptions::default()).unwrap();
    }
    archive.finish().unwrap().into_inner()
}

impl Packaging {
    fn files(&self) -> Vec<(String, Vec<u8>)> {
        let text = REQUIREMENTS.replace('\n', self.line_end);
        let marked = format!("\u{feff}{text}");
        let requirements = match self.encoding {
            Encoding::Utf8 => text.into_bytes(),
            Encoding::Utf8WithMark => marked.into_bytes(),
            Encoding::Utf16Le => marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            Encoding::Utf16Be => marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        };

        let mut files = vec![("app/requirements.txt".to_owned(), requirements)];
        for ([group, artifact, version, classes], pattern) in JARS.iter().zip(self.jar_names) {
            let name = pattern.replace("{g}", group).replace("{a}", artifact);
            files.push((format!("app/lib/{name}-{version}.jar"), jar(classes)));
        }
        files
    }

    /// Returns the compressed layer and the end of its media type.
    fn compress(&self, layer: &[u8]) -> (Vec<u8>, &'static str) {
        match self.compression {
            Compression::None => (layer.to_vec(), "layer.v1.tar"),
            Compression::Zstd => (zstd::encode_all(layer, 1).unwrap(), "layer.v1.tar+zstd"),
            Compression::Gzip => {
                let mut encoder =
                    flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
                encoder.write_all(layer).unwrap();
                (encoder.finish().unwrap(), "layer.v1.tar+gzip")
            }
        }
    }

    /// Writes the application to `place` in the home.
    fn write(&self, home: &Home, place: &str) -> String {
        let layer = pack(&self.files());
        let (scheme, files) = match self.container {
            Container::Directory => ("dir", self.files()),
            Container::DockerArchive => ("docker-archive", self.docker_files(&layer)),
            Container::OciArchive => ("oci-archive", self.oci_files(&layer)),
            Container::OciLayout => ("oci-dir", self.oci_files(&layer)),
        };

        match scheme.ends_with("archive") {
            true => std::fs::write(home.path(place), pack(&files)).unwrap(),
            false => files.iter().for_each(|(path, bytes)| put(&home.path(place), path, bytes)),
        }
        format!("{scheme}:{place}")
    }

    fn docker_files(&self, layer: &[u8]) -> Vec<(String, Vec<u8>)> {
        let config = config(layer);
        let name = format!("{}.json", Digest::of(&config).hex());
        let manifest = json!([{"Config": name, "RepoTags": ["app:1"], "Layers": ["0.tar"]}]);

        vec![
            (name, config),
            ("0.tar".to_owned(), self.compress(layer).0),
            ("manifest.json".to_owned(), manifest.to_string().into_bytes()),
        ]
    }

    fn oci_files(&self, layer: &[u8]) -> Vec<(String, Vec<u8>)> {
        let mut files = Vec::new();
        let mut add = |bytes: Vec<u8>, kind: &str| {
            let digest = Digest::of(&bytes);
            let kind = format!("application/vnd.oci.image.{kind}");
            let descriptor = json!({"mediaType": kind, "digest": digest, "size": bytes.len()});
            files.push((format!("blobs/sha256/{}", digest.hex()), bytes));
            descriptor
        };

        let (compressed, kind) = self.compress(layer);
        let manifest = json!({
            "schemaVersion": 2,
            "config": add(config(layer), "config.v1+json"),
            "layers": [add(compressed, kind)],
        });
        let manifest = add(manifest.to_string().into_bytes(), "manifest.v1+json");

        let index = json!({"schemaVersion": 2, "manifests": [manifest]});
        files.push(("index.json".to_owned(), index.to_string().into_bytes()));
        files.push(("oci-layout".to_owned(), br#"{"imageLayoutVersion":"1.0.0"}"#.to_vec()));
        files
    }
}

fn pack(files: &[(String, Vec<u8>)]) -> Vec<u8> {
    tar(&files.iter().map(|(path, bytes)| (path.as_str(), bytes.as_slice())).collect::<Vec<_>>())
}

/// Returns each finding's vulnerability and version.
fn findings(home: &Home, arguments: &[&str]) -> Vec<String> {
    let report = home.ok(&[&["scan", "-o", "json"], arguments].concat()).json();
    let text = |it: &Value| format!("{} {}", it["vulnerability"], it["package"]["version"]);

    let mut all: Vec<String> = report["findings"].as_array().unwrap().iter().map(text).collect();
    all.sort();
    all
}

#[test]
fn names_containers_compression_encodings_and_exports_do_not_change_the_findings() {
    let home = home(&[
        ("Maven", "org.apache.kafka:kafka-clients", "CVE-2030-1001"),
        ("Maven", "org.bouncycastle:bcprov-jdk15on", "CVE-2030-1002"),
        ("Maven", "org.scala-lang:scala-library", "CVE-2030-1003"),
        ("Maven", "io.acme.parser:parser-core", "CVE-2030-1004"),
        ("PyPI", "jinja2", "CVE-2030-1005"),
    ]);
    let expected = [
        r#""CVE-2030-1001" "3.2.2""#,
        r#""CVE-2030-1002" "1.60""#,
        r#""CVE-2030-1003" "2.13.6""#,
        r#""CVE-2030-1004" "2.0.1""#,
        r#""CVE-2030-1005" "2.10""#,
        r#""PYSEC-2030-1" "3.2.0""#,
    ];

    let config =
        ProptestConfig { cases: 40, failure_persistence: None, ..ProptestConfig::default() };
    let result = TestRunner::new(config).run(&packaging(), |packaging| {
        let place = tempfile::tempdir_in(home.path("")).unwrap();
        let target = packaging.write(&home, place.path().join("app").to_str().unwrap());
        let target = [target.as_str(), "--catalogers", "+declared"];
        prop_assert_eq!(findings(&home, &target), expected);

        let output = format!("{}=exported", packaging.format);
        home.ok(&[&["sbom", "generate", "-o", &output][..], &target].concat());
        prop_assert_eq!(findings(&home, &["sbom:exported"]), expected);
        Ok(())
    });
    result.unwrap();
}
