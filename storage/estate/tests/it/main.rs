//! The index agrees with its input after any sequence of flushes, merges and data loss.

#![allow(clippy::unwrap_used, reason = "the helpers of tests stand outside of test functions")]

use kedge_estate::{Entry, Index, Key, Numbers};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;
use tempfile::TempDir;

const TERMS: [&str; 4] = ["n:a", "n:b", "n:b-c", "n:d"];

fn key(number: u32) -> Key {
    let mut key = [7; 32];
    key[..4].copy_from_slice(&number.to_be_bytes());
    key
}

/// Returns a document's rows. Each term has one of three versions, or none.
fn rows(number: u32) -> Vec<(&'static str, String)> {
    let row = |(place, term): (usize, &&'static str)| {
        let version = (number / 4_u32.pow(place as u32)) % 4;
        (version > 0).then(|| (*term, format!("{term} {version}")))
    };
    TERMS.iter().enumerate().filter_map(row).collect()
}

fn entries(number: u32) -> Vec<Entry> {
    let entry = |(term, row): (&str, String)| Entry {
        term: term.to_owned(),
        row: row.into_bytes(),
        also: vec![term.to_owned(), format!("l:{}", number % 2)],
    };
    rows(number).into_iter().map(entry).collect()
}

fn add(index: &Index, numbers: impl IntoIterator<Item = u32>) {
    for number in numbers {
        index.add(key(number), entries(number));
    }
}

/// Checks all query results against the expected documents.
fn check(index: &Index, documents: &BTreeSet<u32>) {
    let number = |document: &u32| index.number(&key(*document));
    for document in documents {
        assert!(number(document).is_some(), "document {document} is unknown");
    }
    let mut truth: BTreeMap<(&str, String), Numbers> = BTreeMap::new();
    for document in documents {
        for row in rows(*document) {
            truth.entry(row).or_default().extend(number(document));
        }
    }
    let live: Numbers = documents.iter().filter_map(number).collect();
    let mut found = BTreeMap::new();
    for term in TERMS {
        for (row, numbers) in index.get(term).unwrap().rows {
            let numbers = numbers & &live;
            if !numbers.is_empty() {
                found.insert((term, String::from_utf8(row).unwrap()), numbers);
            }
        }
    }
    assert_eq!(found, truth);
}

fn files(dir: &TempDir) -> Vec<PathBuf> {
    let mut files: Vec<PathBuf> =
        fs::read_dir(dir.path()).unwrap().map(|file| file.unwrap().path()).collect();
    files.sort();
    files
}

#[test]
fn documents_are_found_in_memory_on_disk_and_after_merges() {
    let dir = TempDir::new().unwrap();
    let index = Index::open(dir.path()).unwrap();
    assert!(!index.flush(true).unwrap(), "there is nothing to write");
    let mut all = BTreeSet::new();
    for batch in 0..9 {
        let new = batch * 20..(batch + 1) * 20;
        add(&index, new.clone());
        all.extend(new);
        check(&index, &all);
        assert!(index.flush(true).unwrap());
        check(&index, &all);
        while index.merge(&Numbers::new()).unwrap() {}
        check(&index, &all);
    }
    assert!(index.size().1 < 9, "files were merged: {:?}", index.size());
    add(&index, [3]);
    assert_eq!(index.numbers().len(), 180, "a known document stays as it is");
    drop(index);
    let index = Index::open(dir.path()).unwrap();
    check(&index, &all);
    add(&index, [500]);
    all.insert(500);
    check(&index, &all);
}

#[test]
fn terms_come_in_order_from_everywhere() {
    let dir = TempDir::new().unwrap();
    let index = Index::open(dir.path()).unwrap();
    add(&index, [1 + 4]);
    index.flush(true).unwrap();
    add(&index, [16]);
    index.flush(true).unwrap();
    add(&index, [64]);
    assert_eq!(index.terms("n:", "", 10), TERMS);
    assert_eq!(index.terms("n:", "", 2), TERMS[..2]);
    assert_eq!(index.terms("n:", "n:b", 10), TERMS[2..]);
    assert_eq!(index.terms("n:b", "n:a", 10), TERMS[1..3]);
    let odd = index.get("l:1").unwrap();
    assert_eq!(odd.see.into_iter().collect::<Vec<_>>(), ["n:a", "n:b"]);
}

#[test]
fn dead_documents_leave_with_a_merge() {
    let dir = TempDir::new().unwrap();
    let index = Index::open(dir.path()).unwrap();
    add(&index, 0..100);
    index.flush(true).unwrap();
    let dead: Numbers = (0..60).filter_map(|document| index.number(&key(document))).collect();
    let losses = index.losses();
    assert!(index.merge(&dead).unwrap());
    assert_ne!(index.losses(), losses);
    assert_eq!(index.number(&key(5)), None);
    check(&index, &(60..100).collect());
    // A removed document can be added again.
    add(&index, [5]);
    check(&index, &(60..100).chain([5]).collect());
}

/// A query reads every segment.
#[test]
fn idle_merging_leaves_few_files() {
    let dir = TempDir::new().unwrap();
    let index = Index::open(dir.path()).unwrap();
    add(&index, 0..200);
    index.flush(true).unwrap();
    assert!(!index.condense(&Numbers::new()).unwrap(), "there is one");
    for number in 200..224 {
        add(&index, [number]);
        index.flush(true).unwrap();
    }
    assert_eq!(index.size().1, 25);
    assert!(index.condense(&Numbers::new()).unwrap());
    assert_eq!(index.size().1, 2, "the large one is not written again for so few");
    add(&index, 224..230);
    index.flush(true).unwrap();
    while index.condense(&Numbers::new()).unwrap() {}
    assert_eq!(index.size().1, 1);
    check(&index, &(0..230).collect());
}

#[test]
fn a_merge_that_was_cut_short_counts_once() {
    let dir = TempDir::new().unwrap();
    let index = Index::open(dir.path()).unwrap();
    let mut old = Vec::new();
    for batch in 0..4 {
        add(&index, batch * 10..(batch + 1) * 10);
        index.flush(true).unwrap();
    }
    for file in files(&dir) {
        old.push((file.clone(), fs::read(&file).unwrap()));
    }
    assert!(index.merge(&Numbers::new()).unwrap());
    drop(index);
    // Simulate a crash before the old files were removed, and during another write.
    old.iter().for_each(|(file, bytes)| fs::write(file, bytes).unwrap());
    fs::write(dir.path().join("tmp-1"), b"half").unwrap();
    let index = Index::open(dir.path()).unwrap();
    check(&index, &(0..40).collect());
    assert_eq!(files(&dir).len(), 1, "{:?}", files(&dir));
}

/// Corrupting any byte drops the file's documents and never produces a wrong result.
#[test]
fn damage_is_detected_and_repaired() {
    let dir = TempDir::new().unwrap();
    let index = Index::open(dir.path()).unwrap();
    add(&index, 0..30);
    index.flush(true).unwrap();
    drop(index);
    let file = files(&dir).remove(0);
    let whole = fs::read(&file).unwrap();
    for place in (0..whole.len()).step_by(7) {
        let mut bytes = whole.clone();
        bytes[place] ^= 0x55;
        fs::write(&file, &bytes).unwrap();
        let index = Index::open(dir.path()).unwrap();
        let is_damaged = TERMS.iter().any(|term| index.get(term).is_err());
        let is_lost = index.number(&key(1)).is_none();
        let is_other = ["l:0", "l:1"].iter().any(|term| index.get(term).is_err());
        assert!(
            is_damaged || is_lost || is_other,
            "byte {place} of {} does not count",
            whole.len()
        );
        add(&index, 0..30);
        check(&index, &(0..30).collect());
    }
    for length in [0, 10, whole.len() / 2, whole.len() - 1] {
        fs::write(&file, &whole[..length]).unwrap();
        let index = Index::open(dir.path()).unwrap();
        assert_eq!(index.number(&key(1)), None, "{length} of {} bytes", whole.len());
    }
}
