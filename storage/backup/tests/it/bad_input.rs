//! Truncated, modified, reordered and foreign input is rejected with a specific error.

use std::collections::BTreeMap;
use std::io::Cursor;

use kedge_backup::limits::CHUNK_BYTES;
use kedge_backup::{Passphrase, ReadError, WriteError, Writer, read_header};

use crate::support::{CHEAP, about, digest, header_bytes, noise, passphrase, read, write};

fn fail(file: &[u8]) -> ReadError {
    read(file, &passphrase()).unwrap_err()
}

#[test]
fn another_passphrase_is_named() {
    let file = write(None, b"state", &[], &[]);
    let other = Passphrase::new(b"correct horse battery stable".to_vec()).unwrap();
    assert!(matches!(read(&file, &other), Err(ReadError::WrongPassphrase)));
}

#[test]
fn a_file_cut_anywhere_is_refused() {
    let file = write(None, b"state", &[b"blob"], &[]);
    let header = header_bytes(&file);
    for cut in 0..file.len() {
        match (fail(&file[..cut]), cut) {
            (ReadError::NotABackup, 0..16) => {}
            (ReadError::Cut, 16..) if cut < header => {}
            (ReadError::CutOrChanged { chunk: 0 }, _) if cut >= header => {}
            (error, cut) => panic!("cut at {cut}: {error}"),
        }
    }
    // Truncate exactly between two chunks, so that every remaining chunk is complete.
    let file = write(None, &noise(3 * CHUNK_BYTES), &[], &[]);
    let piece = CHUNK_BYTES + 16;
    assert!(matches!(fail(&file[..header + piece]), ReadError::Cut));
    assert!(matches!(fail(&file[..header + 2 * piece]), ReadError::Cut));
}

#[test]
fn a_bit_flipped_anywhere_is_refused() {
    let file = write(None, b"state", &[b"blob"], &[]);
    for at in 0..file.len() {
        for bit in [0, 5] {
            let mut changed = file.clone();
            changed[at] ^= 1 << bit;
            assert!(read(&changed, &passphrase()).is_err(), "byte {at} bit {bit}");
        }
    }
    let file = write(None, &noise(3 * CHUNK_BYTES), &[], &[]);
    let header = header_bytes(&file);
    for (piece, at) in [(1, CHUNK_BYTES + 20), (2, 2 * CHUNK_BYTES + 40)] {
        let mut changed = file.clone();
        changed[header + at] ^= 1;
        assert!(matches!(fail(&changed), ReadError::Changed { chunk } if chunk == piece));
    }
}

#[test]
fn pieces_stay_in_their_places() {
    let file = write(None, &noise(4 * CHUNK_BYTES), &[], &[]);
    let (header, piece) = (header_bytes(&file), CHUNK_BYTES + 16);
    let part = |number: usize| &file[header + number * piece..header + (number + 1) * piece];
    let tail = &file[header + 4 * piece..];
    let swapped = [&file[..header], part(0), part(2), part(1), part(3), tail].concat();
    assert!(matches!(fail(&swapped), ReadError::Changed { chunk: 1 }));
    let twice = [&file[..header], part(0), part(1), part(1), part(3), tail].concat();
    assert!(matches!(fail(&twice), ReadError::Changed { chunk: 2 }));
    let left_out = [&file[..header], part(0), part(2), part(3), tail].concat();
    assert!(matches!(fail(&left_out), ReadError::Changed { chunk: 1 }));
    // A chunk from another backup with the same passphrase.
    let other = write(None, &noise(4 * CHUNK_BYTES), &[], &[]);
    let foreign = [&file[..header + piece], &other[header + piece..]].concat();
    assert!(matches!(fail(&foreign), ReadError::Changed { chunk: 1 }));
}

#[test]
fn bytes_after_the_end_are_refused() {
    let file = write(None, b"state", &[], &[]);
    assert!(read(&[&file[..], b"x"].concat(), &passphrase()).is_err());
    // Append after a full last chunk, where the rest of the file is well formed.
    let overhead = file.len() - header_bytes(&file) - 16 - 5;
    let file = write(None, &noise(CHUNK_BYTES - overhead), &[], &[]);
    assert!(matches!(fail(&[&file[..], b"x"].concat()), ReadError::Trailing));
}

/// Modifies the header's JSON and updates its length field.
fn with_header(file: &[u8], change: impl Fn(&mut serde_json::Value)) -> Vec<u8> {
    let end = header_bytes(file);
    let mut header = serde_json::from_slice(&file[16..end]).unwrap();
    change(&mut header);
    let json = serde_json::to_vec(&header).unwrap();
    let length = (json.len() as u32).to_le_bytes();
    [&file[..12], &length, &json, &file[end..]].concat()
}

#[test]
fn headers_that_lie_are_refused() {
    let file = write(None, b"state", &[], &[]);
    // Every header field is bound to the encrypted stream.
    for (field, value) in [("index", 43), ("created_ms", 1)] {
        let changed = with_header(&file, |header| header[field] = value.into());
        let error = fail(&changed);
        assert!(matches!(error, ReadError::CutOrChanged { chunk: 0 }), "{field}: {error}");
    }
    for field in ["cluster", "backup", "base"] {
        let changed = with_header(&file, |header| header[field] = "ab".repeat(16).into());
        assert!(matches!(fail(&changed), ReadError::CutOrChanged { chunk: 0 }), "{field}");
    }
    let salted = with_header(&file, |header| header["salt"] = "00".repeat(16).into());
    assert!(matches!(fail(&salted), ReadError::WrongPassphrase));
    let costs = [("memory_kib", u32::MAX), ("passes", 17), ("lanes", 0), ("lanes", 17)];
    for (field, value) in costs {
        let costly = with_header(&file, |header| header["cost"][field] = value.into());
        let error = fail(&costly).to_string();
        assert!(error.contains("key derivation cost is out of range"), "{field}: {error}");
    }
    let shorter = with_header(&file, |header| header["nonce"] = "00".into());
    assert!(fail(&shorter).to_string().contains("30 hex digits"));
    let unknown = with_header(&file, |header| header["cipher"] = "none".into());
    assert!(matches!(fail(&unknown), ReadError::Header(_)));
    let extra = with_header(&file, |header| header["more"] = 1.into());
    assert!(fail(&extra).to_string().contains("more"));
}

#[test]
fn other_files_and_newer_formats_are_named() {
    for file in [&b""[..], b"KEDGE", b"PK\x03\x04 this is a zip file, they say"] {
        assert!(matches!(fail(file), ReadError::NotABackup));
    }
    let mut newer = write(None, b"state", &[], &[]);
    newer[8] = 2;
    assert!(matches!(fail(&newer), ReadError::NewerFormat { found: 2, known: 1 }));
    assert!(matches!(read_header(Cursor::new(&newer)), Err(ReadError::NewerFormat { .. })));
    newer[8] = 0;
    assert!(matches!(fail(&newer), ReadError::Header(_)));
    let mut long = write(None, b"state", &[], &[]);
    long[12..16].copy_from_slice(&u32::MAX.to_le_bytes());
    assert!(fail(&long).to_string().contains("longer than 16 KiB"));
}

fn begun() -> Writer<Vec<u8>> {
    Writer::begin_at_cost(Vec::new(), about(None), &passphrase(), CHEAP).unwrap()
}

#[test]
fn a_writer_refuses_what_would_not_read_back() {
    assert!(matches!(begun().finish(), Err(WriteError::Order(_))));
    let mut writer = begun();
    assert!(matches!(writer.keys(&[]), Err(WriteError::Order(_))), "the listing comes first");
    let mut writer = begun();
    writer.listing(&BTreeMap::from([(digest(b"one"), true)])).unwrap();
    writer.keys(&[]).unwrap();
    writer.snapshot(0, &mut Cursor::new(b"")).unwrap();
    let foreign = writer.blob(&digest(b"two"), 3, &mut Cursor::new(b"two"));
    assert!(matches!(foreign, Err(WriteError::Order(_))));
    assert!(matches!(writer.finish(), Err(WriteError::Order(_))), "a blob is missing");
}

#[test]
fn sizes_and_digests_must_be_as_announced() {
    for (announced, bytes, damaged) in
        [(5, b"four", false), (3, b"four", false), (4, b"floo", true)]
    {
        let mut writer = begun();
        writer.listing(&BTreeMap::from([(digest(b"four"), true)])).unwrap();
        writer.keys(&[]).unwrap();
        writer.snapshot(0, &mut Cursor::new(b"")).unwrap();
        let error = writer.blob(&digest(b"four"), announced, &mut Cursor::new(bytes)).unwrap_err();
        assert_eq!(matches!(error, WriteError::Damaged { .. }), damaged, "{error}");
        assert!(error.to_string().contains(&hex::encode(digest(b"four"))), "{error}");
    }
}
