//! Cataloger selection by target, partial reads of model files, and packages declared in documents.

use crate::support::{image, names, tar};
use kedge_catalogers::{Choice, Selection};
use kedge_layers::decode::Encoding;
use kedge_layers::layer::{LayerExpectation, Limits, read_layer};
use kedge_layers::tree::{Analysis, SquashOptions, squash};
use std::sync::Arc;

fn read(layer: &[u8], catalogers: Selection) -> Analysis {
    let limits = Limits { catalogers, ..Limits::default() };
    let facts = read_layer(layer, Encoding::Plain, &LayerExpectation::default(), &limits).unwrap();
    let options = SquashOptions { catalogers, ..SquashOptions::default() };
    squash(&image(), &[Arc::new(facts)], &options).unwrap()
}

#[test]
fn lock_files_count_in_directories_and_not_in_images() {
    let mut layer = tar();
    layer.file(
        "app/mix.lock",
        "%{\"jason\": {:hex, :jason, \"1.4.1\", \"x\", [:mix], [], \"hexpm\"}}",
    );
    layer.file("srv/lib/kernel-8.5/ebin/kernel.app", "{application, kernel, [{vsn, \"8.5\"}]}.");
    let bytes = layer.end();
    assert_eq!(names(&read(&bytes, Selection::installed())), ["otp kernel 8.5"]);
    let directory = read(&bytes, Selection::directory());
    assert_eq!(names(&directory), ["hex jason 1.4.1", "otp kernel 8.5"]);
}

#[test]
fn only_the_head_of_a_model_is_held() {
    let text = |text: &str| [&(text.len() as u64).to_le_bytes()[..], text.as_bytes()].concat();
    let pair = [text("general.name"), 8_u32.to_le_bytes().to_vec(), text("Tiny")].concat();
    let mut model = [&b"GGUF\x03\0\0\0"[..], &[0; 8], &1_u64.to_le_bytes(), &pair].concat();
    // Far above the limit for catalogers that read whole files.
    model.resize(70 << 20, 7);
    let mut layer = tar();
    layer.file("models/tiny.gguf", &model).file("models/short.gguf", &model[..60]);
    let analysis = read(&layer.end(), Selection::installed());
    assert_eq!(names(&analysis), ["model Tiny "]);
    let paths: Vec<&str> =
        analysis.sbom.packages[0].locations.iter().map(|place| place.path.as_str()).collect();
    assert_eq!(paths, ["/models/short.gguf", "/models/tiny.gguf"]);
    let digests: Vec<bool> = analysis.files.iter().map(|file| file.sha256.is_some()).collect();
    assert_eq!(digests, [false, false], "the digest of a head is not that of the file");
}

#[test]
fn declared_packages_never_hide_detected_ones() {
    let document = r#"{"bomFormat":"CycloneDX","specVersion":"1.5","components":[
        {"name":"left-pad","version":"1.3.0","purl":"pkg:npm/left-pad@1.3.0?vcs_url=elsewhere"},
        {"name":"right-pad","version":"2.0.0","purl":"pkg:npm/right-pad@2.0.0"},
        {"name":"bash","version":"5.2","purl":"pkg:deb/debian/bash@5.2"}]}"#;
    let mut layer = tar();
    layer.file("a/app.cdx.json", document);
    layer.file("z/node_modules/left-pad/package.json", r#"{"name":"left-pad","version":"1.3.0"}"#);
    let bytes = layer.end();
    let unasked = read(&bytes, Selection::installed());
    assert_eq!(names(&unasked), ["npm left-pad 1.3.0"]);
    let chosen = "+sbom-file".parse::<Choice>().unwrap().over(Selection::installed());
    let asked = read(&bytes, chosen);
    assert_eq!(names(&asked), ["npm left-pad 1.3.0", "npm right-pad 2.0.0"]);
    assert_eq!(asked.sbom.packages[0], unasked.sbom.packages[0]);
    let origin = asked.sbom.packages[1].origin.as_deref();
    assert_eq!(origin, Some("stated by /a/app.cdx.json"));
    assert!(asked.sbom.problems.iter().any(|problem| problem.code == "sbom_stated"));
}
