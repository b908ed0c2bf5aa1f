use super::*;
use flate2::write::DeflateEncoder;
use flate2::{Compression, Decompress, FlushDecompress, Status};
use std::io::Write as _;

fn deflate(bytes: &[u8], level: u32) -> Vec<u8> {
    let mut encoder = DeflateEncoder::new(Vec::new(), Compression::new(level));
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

/// Inflates with fixed input and output chunk sizes, and returns the output and the bytes consumed.
fn inflate(
    packed: &[u8],
    piece: usize,
    room: usize,
) -> Result<Option<(Vec<u8>, usize)>, InflateError> {
    const REACH: usize = 32 * 1024;
    let mut inflater = Inflater::new();
    let (mut out, mut taken) = (Vec::new(), 0);
    while !inflater.is_done() {
        let input = &packed[taken..packed.len().min(taken + piece)];
        if input.is_empty() {
            return Ok(None);
        }
        let start = out.len().min(REACH);
        let mut window = out[out.len() - start..].to_vec();
        window.resize(start + room, 0xaa);
        let (now, made) = inflater.read(input, &mut window, start)?;
        assert!(now == input.len() || made == room || inflater.is_done(), "it must go on");
        out.extend_from_slice(&window[start..start + made]);
        taken += now;
    }
    Ok(Some((out, taken)))
}

fn random(state: &mut u64) -> usize {
    *state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
    (*state >> 33) as usize
}

/// Returns data with skewed byte frequencies, so that codes are long, and with matches of all
/// kinds.
fn content(bytes: usize, seed: u64) -> Vec<u8> {
    let mut state = seed;
    let mut out: Vec<u8> = Vec::with_capacity(bytes + 600);
    while out.len() < bytes {
        let number = random(&mut state);
        if number.is_multiple_of(5) && !out.is_empty() {
            let near = if number.is_multiple_of(2) { 40 } else { 32_768 };
            let distance = 1 + random(&mut state) % out.len().min(near);
            for _ in 0..3 + random(&mut state) % 300 {
                out.push(out[out.len() - distance]);
            }
        }
        let rare = (random(&mut state) | 1 << 20).trailing_zeros();
        out.push((rare * 12) as u8 | (random(&mut state) as u8 & 7));
    }
    out.truncate(bytes);
    out
}

#[test]
fn round_trips_with_any_chunk_size() {
    for (bytes, level) in [(0, 6), (1, 6), (300, 0), (70_000, 0), (300_000, 1), (300_000, 9)] {
        let plain = content(bytes, 7);
        let mut packed = deflate(&plain, level);
        let length = packed.len();
        packed.extend_from_slice(b"what follows is not touched");
        for (piece, room) in [(1, 70_000), (7, 100), (100, 1), (5_000, 999), (1 << 20, 1 << 20)] {
            let (out, taken) = inflate(&packed, piece, room).unwrap().unwrap();
            assert!(out == plain, "{bytes} {level} {piece} {room}");
            assert_eq!(taken, length, "{bytes} {level} {piece} {room}");
        }
    }
}

#[test]
fn truncated_input_needs_more_input() {
    let packed = deflate(&content(9_000, 3), 9);
    for end in 0..packed.len() {
        assert_eq!(inflate(&packed[..end], 1 << 20, 1 << 20), Ok(None), "cut at {end}");
    }
}

#[test]
fn decoding_resumes_at_every_split() {
    // Here the all-zero code means "repeat the previous length", which is invalid for the first
    // length.
    let zeros = "05200248dbb66ddbb66ddbb66ddbb66ddbb66d9be8ecadff01";
    let hex = |at: usize| u8::from_str_radix(&zeros[at..at + 2], 16).unwrap();
    let zeros: Vec<u8> = (0..zeros.len()).step_by(2).map(hex).collect();
    let deflated = [(300, 1), (3_000, 9)].map(|(bytes, level)| deflate(&content(bytes, 11), level));
    for packed in std::iter::once(&zeros).chain(&deflated) {
        let expected = others(packed).unwrap();
        for cut in 0..packed.len() {
            let mut inflater = Inflater::new();
            let mut window = vec![0; 4_000];
            // A full window loses no data either.
            let (taken, made) = inflater.read(&packed[..cut], &mut window, 0).unwrap();
            let (more, none) = inflater.read(&packed[taken..], &mut window[..made], made).unwrap();
            let (last, rest) = inflater.read(&packed[taken + more..], &mut window, made).unwrap();
            assert_eq!((none, taken + more + last), (0, packed.len()), "cut at {cut}");
            assert!(inflater.is_done() && window[..made + rest] == expected, "cut at {cut}");
        }
    }
}

/// Returns the output of a reference decoder.
fn others(packed: &[u8]) -> Option<Vec<u8>> {
    let mut out = Vec::with_capacity(1 << 20);
    let mut other = Decompress::new(false);
    let status = other.decompress_vec(packed, &mut out, FlushDecompress::Finish);
    matches!(status, Ok(Status::StreamEnd)).then_some(out)
}

#[test]
fn noise_ends_and_agrees_with_another_inflater() {
    let whole = deflate(&content(4_000, 5), 9);
    let mut accepted = 0;
    for seed in 1..20_000_u64 {
        let mut state = seed;
        let mut noisy = whole.clone();
        for _ in 0..=seed % 3 {
            // In half of the cases, corrupt the code tables at the start.
            let end = if seed % 2 == 0 { 80 } else { noisy.len() };
            let at = random(&mut state) % end;
            noisy[at] = random(&mut state) as u8;
        }
        let ours = inflate(&noisy, 1 + random(&mut state) % 3_000, 70_000).ok().flatten();
        assert!(ours.as_ref().map(|(bytes, _)| bytes) == others(&noisy).as_ref(), "{seed}");
        accepted += usize::from(ours.is_some());
    }
    assert!(accepted > 100, "some damage is not seen without a checksum: {accepted}");
}

#[test]
fn noise_as_codes_agrees_with_another_inflater() {
    let mut accepted = 0;
    for seed in 1..200_000_u64 {
        let mut state = seed;
        let mut noise: Vec<u8> = (0..60).map(|_| random(&mut state) as u8).collect();
        // A final block with dynamic or fixed codes.
        noise[0] = noise[0] & !7 | if seed % 4 == 0 { 0b011 } else { 0b101 };
        let ours = inflate(&noise, 1 << 20, 70_000).ok().flatten();
        assert!(ours.as_ref().map(|(bytes, _)| bytes) == others(&noise).as_ref(), "{seed}");
        accepted += usize::from(ours.is_some());
    }
    assert!(accepted > 100, "{accepted}");
}

#[test]
fn each_kind_of_damage_has_its_name() {
    let error = |bytes: &[u8]| inflate(&[bytes, &[0; 40]].concat(), 100, 100).unwrap_err();
    assert_eq!(error(&[0b111]), InflateError::BlockType);
    assert_eq!(error(&[0b001, 1, 0, 1, 0]), InflateError::StoredLength);
    assert_eq!(error(&[0b101, 0xff]), InflateError::Codes);
    // Fixed codes: a match of length 3 at distance 1 as the first symbol.
    assert_eq!(error(&[0b0000_0011, 0b0000_0010]), InflateError::Distance);
    // Symbol 286, which has the eight-bit code 11000110.
    assert_eq!(error(&[0b0001_1011, 0b0000_0011]), InflateError::Symbol);
}
