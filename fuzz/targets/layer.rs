//! Fuzzes reading, squashing and replaying a compressed or plain layer. The result must be
//! deterministic: either facts or an error.
//!
//! Tar header checksums are corrected first, so that mutated headers are parsed.

#![no_main]

use kedge_artifact::sbom::TargetKind;
use kedge_layers::captured::replay;
use kedge_layers::decode::Encoding;
use kedge_layers::extras::ExtrasSpec;
use kedge_layers::layer::{LayerExpectation, LayerFacts, Limits, read_layer};
use kedge_layers::tree::{ImageInfo, SquashOptions, squash};
use std::sync::Arc;

const BLOCK: usize = 512;

/// Position of the header checksum (POSIX ustar).
const CHECKSUM: std::ops::Range<usize> = 148..156;

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    let spec = ExtrasSpec { secrets: Some(Vec::new()), accounts: true, ..ExtrasSpec::none() };
    let extras = spec.compile().expect("the rules are built in");
    let limits = Limits { capture: true, extras, ..Limits::default() };
    let read =
        |bytes: &[u8]| read_layer(bytes, Encoding::Detect, &LayerExpectation::default(), &limits);
    let _ = read(input);
    let bytes = checked(input);
    let Ok(facts) = read(&bytes) else { return };
    check_replay(&facts, &limits);
    let layers = [Arc::new(facts)];
    let twice = [layers[0].clone(), layers[0].clone()];
    let image = ImageInfo { kind: TargetKind::Image, manifest: None, config: None, platform: None };
    let options = SquashOptions { extras: limits.extras.clone(), ..SquashOptions::default() };
    let once = squash(&image, &layers, &options).expect("one layer is within the limit");
    let again = squash(&image, &twice, &options).expect("two layers are within the limit");
    assert_eq!(
        once.files.len(),
        again.files.len(),
        "applying a layer twice changed the file count"
    );
});

fn check_replay(facts: &LayerFacts, limits: &Limits) {
    let Some(captured) = &facts.captured else { return };
    if let Some(replayed) = replay(facts, captured, limits) {
        assert_eq!(replayed.found, facts.found);
        assert_eq!(replayed.entries, facts.entries);
    }
}

fn checked(input: &[u8]) -> Vec<u8> {
    let mut bytes = input.to_vec();
    for block in bytes.chunks_exact_mut(BLOCK).filter(|block| block[257..].starts_with(b"ustar")) {
        block[CHECKSUM].fill(b' ');
        let sum: u32 = block.iter().map(|byte| u32::from(*byte)).sum();
        block[CHECKSUM].copy_from_slice(format!("{sum:06o}\0 ").as_bytes());
    }
    bytes
}
