use super::*;
use flate2::Compression;
use flate2::write::GzEncoder;
use std::io::Write as _;

/// A reader that returns a fixed number of bytes at a time.
struct Pieces<'a>(&'a [u8], usize);

impl Read for Pieces<'_> {
    fn read(&mut self, out: &mut [u8]) -> std::io::Result<usize> {
        let count = self.1.min(self.0.len()).min(out.len());
        out[..count].copy_from_slice(&self.0[..count]);
        self.0 = &self.0[count..];
        Ok(count)
    }
}

fn gunzip(bytes: &[u8], piece: usize) -> Result<Vec<u8>, GunzipError> {
    let source = Source::new(Pieces(bytes, piece), None, u64::MAX);
    let mut gunzip = Gunzip::new(source);
    let mut out = Vec::new();
    loop {
        match gunzip.next()? {
            [] => return Ok(out),
            new => out.extend_from_slice(new),
        }
    }
}

fn gzip(bytes: &[u8], level: u32) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::new(level));
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

/// Returns data with near matches, far matches and literals.
fn content(bytes: usize) -> Vec<u8> {
    let mut state = 1_u64;
    let mut out: Vec<u8> = Vec::with_capacity(bytes);
    while out.len() < bytes {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        let random = (state >> 33) as usize;
        match random % 4 {
            0 => out.extend_from_slice(&state.to_be_bytes()),
            1 => out.extend(std::iter::repeat_n(random as u8, random % 700)),
            _ if out.len() > 64 => {
                let back = 1 + (random >> 3) % out.len().min(40_000);
                let from = out.len() - back;
                let copied = out[from..(from + random % 300).min(out.len())].to_vec();
                out.extend(copied);
            }
            _ => out.push(random as u8),
        }
    }
    out.truncate(bytes);
    out
}

#[test]
fn round_trips_with_any_chunk_size() {
    for (bytes, level) in [(0, 6), (1, 6), (100, 0), (70_000, 0), (900_000, 1), (900_000, 9)] {
        let plain = content(bytes);
        let packed = gzip(&plain, level);
        for piece in [1, 7, 8, 4096, usize::MAX] {
            assert!(gunzip(&packed, piece).unwrap() == plain, "{bytes} {level} {piece}");
        }
    }
}

#[test]
fn members_follow_each_other_the_empty_ones_too() {
    let (some, more) = (content(50_000), content(3));
    for level in [0, 1, 6] {
        let parts = [&b""[..], &some, b"", b"", &more, b"\0\0\0\0\0\0", b""];
        let packed: Vec<u8> = parts.iter().flat_map(|part| gzip(part, level)).collect();
        for piece in [1, 3, 10_000, usize::MAX] {
            assert!(gunzip(&packed, piece).unwrap() == parts.concat(), "{level} {piece}");
        }
    }
}

#[test]
fn a_match_does_not_reach_into_the_member_before() {
    // A final block with fixed codes whose first symbol is a match of length 3 at distance 1.
    let reaching = [0b0000_0011_u8, 0b0000_0010, 0];
    let head = [0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 3];
    let bytes = [&gzip(b"before", 6)[..], &head, &reaching, &[0; 16]].concat();
    assert!(matches!(gunzip(&bytes, usize::MAX), Err(GunzipError::Corrupt(_))));
}

#[test]
fn every_truncation_is_detected() {
    let packed = gzip(&content(5_000), 6);
    for end in 0..packed.len() {
        let cut = gunzip(&packed[..end], usize::MAX);
        assert!(matches!(cut, Err(GunzipError::Truncated)), "at {end}: {:?}", cut.map(|b| b.len()));
    }
}

#[test]
fn corrupt_trailers_and_trailing_data_are_detected() {
    let packed = gzip(&content(5_000), 6);
    for at in packed.len() - 8..packed.len() {
        let mut wrong = packed.clone();
        wrong[at] ^= 0x40;
        assert!(matches!(gunzip(&wrong, usize::MAX), Err(GunzipError::Corrupt(_))), "{at}");
    }
    for rubbish in [&b"x"[..], b"\0", b"\x1f\x8b\x07", b"\0\0\0\0\0\0\0\0\0\0\0\0"] {
        assert!(gunzip(&[&packed[..], rubbish].concat(), 100).is_err(), "{rubbish:?}");
    }
}

#[test]
fn headers_with_all_their_parts() {
    let packed = gzip(b"content", 6);
    let mut head = vec![0x1f, 0x8b, 8, 2 | 4 | 8 | 16, 0, 0, 0, 0, 0, 3];
    head.extend_from_slice(b"\x03\0abcname\0comment\0\xaa\xbb");
    let full = [&head[..], &packed[10..]].concat();
    assert_eq!(gunzip(&full, 2).unwrap(), b"content");
    let endless = [&[0x1f, 0x8b, 8, 8, 0, 0, 0, 0, 0, 3][..], &vec![b'n'; 2 << 20]].concat();
    let Err(GunzipError::Corrupt(what)) = gunzip(&endless, usize::MAX) else { panic!() };
    assert!(what.contains("gzip header is too long"));
}

#[test]
fn noise_ends_and_agrees_with_another_inflater() {
    let packed = gzip(&content(3_000), 6);
    for seed in 0..4_000_u64 {
        let mut noisy = packed.clone();
        let mut state = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
        for _ in 0..=seed % 3 {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            let at = 10 + (state >> 33) as usize % (noisy.len() - 18);
            noisy[at] = (state >> 20) as u8;
        }
        let mut theirs = Vec::new();
        let other = flate2::bufread::MultiGzDecoder::new(&noisy[..]).read_to_end(&mut theirs);
        match gunzip(&noisy, 1_000) {
            Ok(ours) => assert!(other.is_ok() && ours == theirs, "{seed}"),
            Err(_) => assert!(other.is_err(), "{seed}: the other reads {} bytes", theirs.len()),
        }
    }
}
