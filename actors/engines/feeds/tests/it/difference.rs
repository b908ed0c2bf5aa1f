//! Tests the difference between two generations, and the cost of computing it.

use crate::support::{Builder, KEV, add, ecosystem, open, osv_zip, tar, testdata, zip};
use kedge_artifact::advisory::{AdvisorySource, Scope};
use kedge_artifact::time::Timestamp;
use kedge_feeds::dataset::{Change, Dataset, Difference, ReadAt, difference};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

fn compare(old: &Dataset, new: &Dataset) -> (Difference, Vec<(Change, String)>) {
    let mut seen = Vec::new();
    let found = difference(old, new, &mut |change| {
        let record = change.after.or(change.before).unwrap();
        seen.push((change.change(), record.vulnerability.id.clone()));
    });
    (found.unwrap(), seen)
}

/// A file that counts the bytes read from it.
struct CountingReader(Vec<u8>, Arc<AtomicU64>);

impl ReadAt for CountingReader {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> std::io::Result<()> {
        self.1.fetch_add(buffer.len() as u64, Ordering::Relaxed);
        self.0.read_at(offset, buffer)
    }

    fn len(&self) -> std::io::Result<u64> {
        Ok(self.0.len() as u64)
    }
}

fn pypi(count: usize, text: impl Fn(usize) -> String) -> Vec<u8> {
    let record = |n: usize| {
        format!(
            r#"{{"id":"PYSEC-2031-{n:05}","modified":"2031-01-01T00:00:00Z","details":"{}","affected":
            [{{"package":{{"ecosystem":"PyPI","name":"p{}"}},"versions":["1.{n}"]}}]}}"#,
            text(n),
            n / 3
        )
    };
    let records: Vec<(String, String)> =
        (0..count).map(|n| (format!("{n}.json"), record(n))).collect();
    let members: Vec<(&str, &[u8])> =
        records.iter().map(|(name, text)| (name.as_str(), text.as_bytes())).collect();
    tar(&members)
}

#[test]
fn one_changed_record_costs_little_and_touches_its_package() {
    let text = |n: usize| format!("{:016x}", n.wrapping_mul(0x9e37_79b9_7f4a_7c15)).repeat(9);
    let build = |archive: &[u8]| {
        let mut builder = Builder::new(Vec::new()).unwrap();
        add(&mut builder, "osv", "PyPI/all.zip", archive, 1);
        builder.finish(Timestamp(2)).unwrap().0
    };
    let old = build(&pypi(3000, text));
    let new = build(&pypi(3001, |n| if n == 1500 { "changed".into() } else { text(n) }));
    let count = Arc::new(AtomicU64::new(0));
    let counted = |bytes: &[u8]| {
        Dataset::open(Box::new(CountingReader(bytes.to_vec(), Arc::clone(&count)))).unwrap()
    };
    let (before, after) = (counted(&old), counted(&new));
    count.store(0, Ordering::Relaxed);
    let (found, seen) = compare(&before, &after);
    let expect = [(Change::Added, "PYSEC-2031-03000"), (Change::Changed, "PYSEC-2031-01500")];
    assert_eq!(seen, expect.map(|(change, id)| (change, id.to_owned())));
    assert_eq!(found.records, BTreeMap::from([(Change::Added, 1), (Change::Changed, 1)]));
    let package = |name: &str| (ecosystem("pypi"), name.to_owned());
    let expect = [(package("p500"), Change::Changed), (package("p1000"), Change::Added)];
    assert_eq!(found.packages, BTreeMap::from(expect));
    let (read, all) = (count.load(Ordering::Relaxed), old.len() + new.len());
    assert!(read * 10 < all as u64, "{read} of {all} bytes were read");
}

#[test]
fn a_new_timestamp_alone_is_not_a_change() {
    let build = |time: &str| {
        let record = testdata("osv/PYSEC-2030-1.json");
        let text = String::from_utf8(record).unwrap();
        let from = text.find("\"modified\"").unwrap();
        let to = from + text[from..].find(',').unwrap();
        let text = format!("{}\"modified\":\"{time}\"{}", &text[..from], &text[to..]);
        let mut builder = Builder::new(Vec::new()).unwrap();
        add(&mut builder, "osv", "PyPI/all.zip", &zip(&[("a.json", text.as_bytes())]), 1);
        open(builder.finish(Timestamp(2)).unwrap().0)
    };
    let (old, new) = (build("2031-01-01T00:00:00Z"), build("2031-01-02T00:00:00Z"));
    assert_ne!(old.generation(), new.generation());
    assert_eq!(compare(&old, &new), (Difference::default(), Vec::new()));
}

#[test]
fn tables_and_overrides_touch_the_packages_of_their_cves() {
    let build = |overrides: bool, kev: &[u8]| {
        let mut builder = Builder::new(Vec::new()).unwrap();
        add(&mut builder, "osv", "PyPI/all.zip", &osv_zip(&["PYSEC-2030-1"]), 1);
        add(&mut builder, "kev", KEV, kev, 1);
        add(&mut builder, "nvd", "rest/json/cves/2.0", &testdata("nvd.json"), 1);
        if overrides {
            let archive = zip(&[("CVE-2030-6001.json", &testdata("nvd-override.json"))]);
            add(&mut builder, "nvd-overrides", "archive/refs/heads/main.tar.gz", &archive, 1);
        }
        add(&mut builder, "eol", "api/v1/products/full", &testdata("eol.json"), 1);
        open(builder.finish(Timestamp(2)).unwrap().0)
    };
    let old = build(false, br#"{"vulnerabilities":[]}"#);
    let new = build(true, &testdata("kev.json"));
    let server = |data: &Dataset| data.rows(&Scope::Cpe, "test:test_server").unwrap().len();
    assert_eq!((server(&old), server(&new)), (3, 0), "the override takes the rows of NVD away");
    assert_eq!(new.rows(&Scope::Cpe, "test:test_proxy").unwrap().len(), 1);
    assert_eq!(new.search("CVE-2030-6001").unwrap().len(), 2, "both records can be read");
    let (found, seen) = compare(&old, &new);
    assert_eq!(seen, [(Change::Added, "CVE-2030-6001".to_owned())]);
    let packages: Vec<(&str, Change)> =
        found.packages.iter().map(|((_, name), change)| (name.as_str(), *change)).collect();
    let expect = [
        // Newly added to KEV.
        ("test-pkg", Change::Changed),
        ("null:null", Change::Added),
        ("test:test_proxy", Change::Added),
        ("test:test_server", Change::Changed),
    ];
    assert_eq!(packages, expect);
    assert_eq!((found.kev.len(), found.ends_of_life.len(), found.scores), (2, 0, 0));
    let (back, _) = compare(&new, &old);
    assert_eq!(back.packages.values().filter(|change| **change == Change::Removed).count(), 2);
}
