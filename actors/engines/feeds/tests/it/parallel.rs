//! Parsing an archive on several threads.

use crate::support::{tar, testdata};
use kedge_feeds::{Item, ParseError, Report, Source, Threads, parse, parse_on};
use std::io::Cursor;

struct Workers(usize);

impl Threads for Workers {
    #[expect(clippy::disallowed_methods, reason = "the test provides the threads, not the engine")]
    fn run(&self, reader: Box<dyn FnOnce() + '_>, worker: &(dyn Fn() + Sync)) {
        std::thread::scope(|scope| {
            for _ in 0..self.0 {
                scope.spawn(worker);
            }
            reader();
        });
    }
}

/// Returns Red Hat documents that together exceed the queue. Every tenth is unusable.
fn archive() -> Vec<u8> {
    let template = String::from_utf8(testdata("rhel/cve-2030-8001.json")).unwrap();
    let padding = " ".repeat(kedge_feeds::limits::QUEUED_BYTES / 80);
    let document = |number: usize| {
        let id = if number.is_multiple_of(10) { "x".into() } else { format!("CVE-2030-{number}") };
        (format!("{number}.json"), template.replace("CVE-2030-8001", &id) + &padding)
    };

    let documents: Vec<(String, String)> = (1000..1100).map(document).collect();
    let members = documents.iter().map(|(name, text)| (name.as_str(), text.as_bytes()));
    tar(&members.collect::<Vec<_>>())
}

/// Returns the items and the report, both in a fixed order.
fn read(archive: &[u8], workers: Option<Workers>) -> Result<(Vec<Item>, Report), ParseError> {
    let source = Source::named("rhel").unwrap();
    let mut input = Cursor::new(archive);
    let mut items = Vec::new();
    let mut sink = |item| items.push(item);
    let mut report = match workers {
        Some(workers) => parse_on(&workers, source, "", &mut input, &mut sink)?,
        None => parse(source, "", &mut input, &mut sink)?,
    };

    items.sort_by_cached_key(|item| format!("{item:?}"));
    report.problems.sort();
    Ok((items, report))
}

#[test]
fn items_counts_and_problems_do_not_depend_on_the_threads() {
    let archive = archive();
    let expected = read(&archive, None).unwrap();
    assert_eq!(expected.1.skipped, 10);

    for worker_count in [0, 1, 3] {
        assert_eq!(read(&archive, Some(Workers(worker_count))).unwrap(), expected);
    }
}

#[test]
fn a_truncated_archive_fails_and_ends_the_workers() {
    let archive = archive();

    let error = read(&archive[..archive.len() / 2], Some(Workers(2))).unwrap_err();

    assert!(error.to_string().contains("truncated"), "{error}");
}
