//! Published copies: pulled whole, or read block by block.

use crate::server::Server;
use crate::support::{
    KEV, PYPI, TestDir, ecosystem, opened, osv_zip, reason, run, state, testdata,
};
use kedge_artifact::advisory::AdvisorySource;
use kedge_artifact::digest::Digest;
use kedge_feeds::Source;
use kedge_feeds::dataset::{Dataset, Manifest};
use kedge_fetch::bundle::SigningKey;
use kedge_fetch::shared::{
    Directory, Fallback, Prefetched, Publication, RemoteDataset, manifest, pull,
};
use kedge_fetch::{DriverState, SyncOutcome, segment_name};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::io::Write;

const CVE: &str = "CVE-2030-0100";

fn affected(ecosystem: &str, package: &str) -> Value {
    json!([{"package": {"ecosystem": ecosystem, "name": package}, "versions": ["1"]}])
}

struct PublishedCopy {
    place: TestDir,
    key: SigningKey,
    server: Server,
}

impl PublishedCopy {
    async fn new() -> Self {
        let place = TestDir::with_mirror();
        let server = Server::files(&place.path("shared")).await;
        Self { place, key: SigningKey::generate().unwrap().0, server }
    }

    /// Syncs the mirror and publishes the result.
    async fn publish(&self, now: i64) -> SyncOutcome {
        let mut options = self.place.options(now);
        options.enabled.insert("wolfi".into());
        let outcome = run(&options, None).await;
        let publication =
            Publication::new(opened(&outcome), &self.key, &self.place.path("x")).unwrap();
        Directory::publish(&self.place.path("shared"), &publication).unwrap();
        outcome
    }

    fn copy(&self) -> Directory {
        let base = self.server.url.parse().unwrap();
        Directory::new(base, vec![self.key.public()], &self.place.options(0)).unwrap()
    }

    async fn pull(&self, now: i64, previous: Option<&SyncOutcome>) -> SyncOutcome {
        let previous = previous.and_then(|outcome| outcome.dataset.clone());
        pull(&self.place.options(now), &self.copy(), previous).await.unwrap()
    }

    async fn pull_with_fallback(&self, now: i64) -> Result<SyncOutcome, kedge_fetch::SyncError> {
        let options = self.place.options(now);
        let pulled = pull(&options, &self.copy(), None).await;

        let sync = |options, previous| async move { kedge_fetch::sync(&options, previous).await };
        Fallback::after(pulled, &options)?.run(&options, None, sync).await
    }

    /// Gives the mirror an archive for each ecosystem that osv.dev publishes.
    fn add_ecosystems(&self) {
        let osv = Source::named("osv").unwrap();
        for document in osv.document_names().unwrap() {
            if osv.ecosystem_of(document).is_some_and(|name| name != "conancenter")
                || document == kedge_feeds::source::GO_ADVISORIES
            {
                self.put_osv(
                    document,
                    &[json!({"id": "TEST-1", "affected": affected("PyPI", "a")})],
                );
            }
        }
    }

    fn put_osv(&self, document: &str, records: &[Value]) {
        let mut archive = zip::ZipWriter::new(std::io::Cursor::new(Vec::new()));
        for record in records {
            let name = format!("{}.json", record["id"].as_str().unwrap());
            archive.start_file(name, zip::write::SimpleFileOptions::default()).unwrap();
            write!(archive, "{record}").unwrap();
        }

        let path = PYPI.replace("PyPI/all.zip", document);
        self.place.put(&path, &archive.finish().unwrap().into_inner());
    }

    /// Publishes records of three ecosystems for [`CVE`].
    async fn publish_aliases(&self) -> SyncOutcome {
        for (ecosystem, package, impact) in
            [("PyPI", "a", "H"), ("npm", "b", "L"), ("Maven", "org.example:core", "N")]
        {
            let vector = format!("CVSS:3.1/AV:N/AC:L/PR:N/UI:N/S:U/C:{impact}/I:L/A:N");
            let active = json!({
                "id": format!("TEST-{impact}"),
                "aliases": [CVE],
                "details": ecosystem,
                "severity": [{"type": "CVSS_V3", "score": vector}],
                "affected": affected(ecosystem, package),
            });

            let mut withdrawn = active.clone();
            withdrawn["id"] = json!("CVE-2030-0101");
            withdrawn["withdrawn"] = json!("2030-01-01T00:00:00Z");
            self.put_osv(&format!("{ecosystem}/all.zip"), &[active, withdrawn]);
        }
        self.publish(1000).await
    }

    /// Changes every block of PyPI's published segment.
    fn damage(&self, outcome: &SyncOutcome) {
        let file =
            opened(outcome).manifest().input("osv", "PyPI/all.zip").unwrap().segment.unwrap();
        let path = self.place.path("shared/segments").join(segment_name(&file));
        let mut bytes = std::fs::read(&path).unwrap();
        bytes[16..file.index_offset as usize].iter_mut().for_each(|byte| *byte ^= 1);
        std::fs::write(path, bytes).unwrap();
    }
}

#[tokio::test]
async fn a_pull_takes_only_changed_segments_and_keeps_their_age() {
    let published = PublishedCopy::new().await;
    let wolfi = br#"{"packages":[{"pkg":{"name":"zlib","secfixes":{"1.3-r0":["CVE-2030-1"]}}}]}"#;
    published.place.put("packages.wolfi.dev/os/security.json", wolfi);
    assert!(opened(&published.publish(1000).await).part("wolfi", "os/security.json").is_some());
    let first = published.pull(5000, None).await;
    assert_eq!(opened(&first).coverage(&ecosystem("pypi")).unwrap().0, 1000);
    assert!(opened(&first).part("wolfi", "os/security.json").is_none(), "its license forbids it");
    let old_index = std::fs::read(published.place.path("shared/index.json")).unwrap();
    published.place.put(PYPI, &osv_zip(&["PYSEC-2030-1"]));
    published.publish(2000).await;
    published.server.seen();
    let second = published.pull(6000, Some(&first)).await;
    assert_eq!(published.server.seen().0.len(), 2, "the index and one segment");
    assert_eq!(
        (state(&second, "osv"), state(&second, "kev")),
        (&DriverState::Updated, &DriverState::Unchanged)
    );
    std::fs::write(published.place.path("shared/index.json"), old_index).unwrap();
    let replayed = published.pull(7000, Some(&second)).await;
    assert!(replayed.dataset.is_none() && reason(&replayed, "osv").contains("older"));
}

#[tokio::test]
async fn a_later_index_may_date_back_only_the_same_documents() {
    let published = PublishedCopy::new().await;
    published.publish(2000).await;
    let first = published.pull(5000, None).await;

    published.place.put(PYPI, &osv_zip(&["PYSEC-2030-1"]));
    let entries = opened(&published.publish(1000).await).entries().collect();
    let built = published.place.options(3000).now;
    let later = kedge_feeds::dataset::Dataset::assemble(entries, Vec::new(), built).unwrap();
    let publication = Publication::new(&later, &published.key, &published.place.path("x")).unwrap();
    Directory::publish(&published.place.path("shared"), &publication).unwrap();

    let second = published.pull(6000, Some(&first)).await;

    assert_eq!(state(&second, "kev"), &DriverState::Unchanged);
    assert!(reason(&second, "osv").contains("older"));
}

#[tokio::test]
async fn a_changed_index_or_segment_is_rejected() {
    let published = PublishedCopy::new().await;
    published.damage(&published.publish(1000).await);
    let outcome = published.pull(2000, None).await;
    assert!(reason(&outcome, "osv").contains("does not match the manifest"));
    assert_eq!(opened(&outcome).pending_feed(&ecosystem("pypi")), Some("osv"));
    let index = published.place.path("shared/index.json");
    std::fs::write(&index, std::fs::read_to_string(&index).unwrap().replace("PyPI", "Hex"))
        .unwrap();
    let error = pull(&published.place.options(3000), &published.copy(), None).await.unwrap_err();
    assert!(error.to_string().contains("signature"), "{error}");
}

#[tokio::test]
async fn a_scan_reads_only_the_blocks_that_it_needs() {
    let published = PublishedCopy::new().await;
    let mut archive = zip::ZipWriter::new(std::io::Cursor::new(Vec::new()));
    for number in 0..2000u32 {
        // Digests do not compress, which makes the segment large.
        let details: String =
            (0..8).map(|n| Digest::of(&(number * 8 + n).to_le_bytes()).hex()).collect();
        archive
            .start_file(format!("{number}.json"), zip::write::SimpleFileOptions::default())
            .unwrap();
        let package = format!(r#"{{"ecosystem":"PyPI","name":"package-{}"}}"#, number / 100);
        let affected = format!(r#"[{{"package":{package},"versions":["1"]}}]"#);
        write!(archive, r#"{{"id":"PYSEC-{number}","details":"{details}","affected":{affected}}}"#)
            .unwrap();
    }
    published.place.put(PYPI, &archive.finish().unwrap().into_inner());
    let (local, copy, pypi) = (published.publish(1000).await, published.copy(), ecosystem("pypi"));
    let manifest = manifest(&copy).await.unwrap();
    let remote = RemoteDataset::open(&copy, &manifest, &[pypi.clone()].into()).await.unwrap();
    assert!(remote.dataset().candidates(&pypi, "package-7").is_err());
    assert!(remote.fetch_missed().await.unwrap());
    let rows = remote.dataset().candidates(&pypi, "package-7").unwrap();
    assert!(rows.len() == 100 && rows == opened(&local).candidates(&pypi, "package-7").unwrap());
    assert!(!remote.fetch_missed().await.unwrap());
    let whole: u64 = opened(&local).manifest().segments().map(|file| file.bytes).sum();
    assert!(published.server.seen().1 < whole / 3);
    published.damage(&local);
    assert!(remote.dataset().candidates(&pypi, "package-2").is_err());
    assert!(remote.fetch_missed().await.unwrap_err().cause.contains("does not match"));
}

#[tokio::test]
async fn a_document_that_the_publisher_lacks_keeps_its_data() {
    let published = PublishedCopy::new().await;
    let npm = "osv-vulnerabilities.storage.googleapis.com/npm/all.zip";
    published.place.put(npm, &osv_zip(&["PYSEC-2030-1"]));
    published.publish(1000).await;
    let first = published.pull(1500, None).await;
    published.place.put(PYPI, b"PK truncated");
    let abandoned = published.place.path("shared/segments/.kedge-killed.part");
    std::fs::write(&abandoned, b"").unwrap();
    let outcome = published.publish(2000).await;
    assert!(opened(&outcome).part("osv", "PyPI/all.zip").is_none() && !abandoned.exists());
    let second = published.pull(2500, Some(&first)).await;
    let fetched = |document| opened(&second).manifest().input("osv", document).unwrap().fetched.0;
    assert_eq!((fetched("PyPI/all.zip"), fetched("npm/all.zip")), (1000, 2000));
}

#[tokio::test]
async fn only_the_feeds_that_a_copy_cannot_deliver_fall_back() {
    const WEEK_MS: i64 = 7 * 86_400_000;
    let published = PublishedCopy::new().await;
    published.add_ecosystems();
    let fetched = async |now| {
        let outcome = published.pull_with_fallback(now).await.unwrap();
        [ecosystem("pypi"), crate::support::distro("debian", "12")]
            .map(|scope| opened(&outcome).coverage(&scope).unwrap().0)
    };

    assert_eq!(fetched(500).await, [500, 500], "no copy");

    let outcome = published.publish(1000).await;
    assert_eq!(fetched(2000).await, [1000, 1000], "a current copy");
    assert_eq!(fetched(WEEK_MS).await, [WEEK_MS, WEEK_MS], "a stale copy");

    published.damage(&outcome);
    assert_eq!(fetched(3000).await, [3000, 1000], "a damaged feed");
}

#[tokio::test]
async fn an_untrusted_copy_never_falls_back() {
    let mut published = PublishedCopy::new().await;
    published.publish(1000).await;
    published.key = SigningKey::generate().unwrap().0;

    let error = published.pull_with_fallback(2000).await.unwrap_err();

    assert!(error.to_string().contains("not trusted"), "{error}");
}

#[tokio::test]
async fn a_copy_that_lacks_an_ecosystem_falls_back() {
    let published = PublishedCopy::new().await;
    published.publish(1000).await;
    published.add_ecosystems();

    let outcome = published.pull_with_fallback(2000).await.unwrap();

    assert_eq!(opened(&outcome).coverage(&ecosystem("hex")).unwrap().0, 2000);
}

#[tokio::test]
async fn ratings_come_from_the_summary_in_their_original_order() {
    let published = PublishedCopy::new().await;
    let local = published.publish_aliases().await;
    let copy = published.copy();
    let scopes = [crate::support::distro("debian", "12")].into();
    let remote =
        RemoteDataset::open(&copy, &manifest(&copy).await.unwrap(), &scopes).await.unwrap();

    let facts = |dataset: &Dataset, id| {
        Vec::from_iter(dataset.by_id(id).unwrap().into_iter().map(|record| {
            let scopes = BTreeSet::from_iter(record.affected.into_iter().map(|row| row.scope));
            let it = record.vulnerability;
            (it.id, it.driver, it.status, it.withdrawn, it.severities, scopes)
        }))
    };

    assert!(facts(remote.dataset(), CVE).len() >= 6);
    for id in [CVE, "cve-2030-0101", "CVE-2030-0199", "CVE-1999-1"] {
        assert_eq!(facts(remote.dataset(), id), facts(opened(&local), id), "{id}");
    }
    assert!(!remote.fetch_missed().await.unwrap());
}

#[tokio::test]
async fn a_summarized_segment_is_downloaded_when_a_lookup_needs_it() {
    let published = PublishedCopy::new().await;
    let local = published.publish_aliases().await;
    let copy = published.copy();
    let remote =
        RemoteDataset::open(&copy, &manifest(&copy).await.unwrap(), &[].into()).await.unwrap();
    let dataset = remote.dataset();
    let maven = ecosystem("maven");
    published.server.seen();

    assert_eq!(dataset.rows(&maven, "unknown").unwrap().len(), 0);
    assert!(dataset.rows(&maven, "core").is_err());
    assert!(remote.fetch_missed().await.unwrap());
    assert_eq!(published.server.seen().0.len(), 1);

    let rows = dataset.rows(&maven, "core").unwrap();
    assert_eq!(rows, opened(&local).rows(&maven, "core").unwrap());
    assert_eq!(dataset.described(&rows[0].vulnerability).unwrap().details, "Maven");

    // An ID that the summary omits needs all segments, in one round.
    assert!(dataset.by_id("TEST-L").is_err());
    assert!(remote.fetch_missed().await.unwrap());
    assert_eq!(dataset.by_id("TEST-L").unwrap(), opened(&local).by_id("TEST-L").unwrap());
}

#[tokio::test]
async fn known_exploited_rows_come_from_the_summary() {
    let published = PublishedCopy::new().await;
    let catalog =
        json!({"vulnerabilities": [{"cveID": "CVE-2030-6002", "dateAdded": "2030-01-01"}]});
    let overrides = "github.com/anchore/nvd-data-overrides/archive/refs/heads/main.tar.gz";
    published.place.put(KEV, catalog.to_string().as_bytes());
    published.place.put("services.nvd.nist.gov/rest/json/cves/2.0", &testdata("nvd.json"));
    published.place.put(overrides, &testdata("nvd-override.json"));

    let local = published.publish(1000).await;
    let copy = published.copy();
    let remote =
        RemoteDataset::open(&copy, &manifest(&copy).await.unwrap(), &[].into()).await.unwrap();
    let dataset = remote.dataset();

    let rows = dataset.exploited_rows("test:client").unwrap();
    assert_eq!(rows.len(), 1);
    assert_eq!(rows, opened(&local).exploited_rows("test:client").unwrap());
    assert_eq!(dataset.exploited_rows("test:test_server").unwrap().len(), 0);
    assert!(!remote.fetch_missed().await.unwrap());

    // Only a finding needs the texts.
    let record = &rows[0].vulnerability;
    assert!(dataset.described(record).is_err());
    assert!(remote.fetch_missed().await.unwrap());
    assert_eq!(dataset.described(record), opened(&local).described(record));
}

#[tokio::test]
async fn a_copy_without_a_summary_has_the_same_generation() {
    let published = PublishedCopy::new().await;
    published.publish_aliases().await;
    let copy = published.copy();
    let current = manifest(&copy).await.unwrap();
    let earlier = Manifest { summary: None, ..current.clone() };

    let current = RemoteDataset::open(&copy, &current, &[].into()).await.unwrap();
    let earlier = RemoteDataset::open(&copy, &earlier, &[].into()).await.unwrap();

    assert_eq!(earlier.dataset().manifest(), current.dataset().manifest());
    assert_eq!(earlier.dataset().parts(), current.dataset().parts());
    assert_eq!(earlier.dataset().by_id("TEST-L").unwrap().len(), 1);
}

#[tokio::test]
async fn prefetched_files_are_not_requested_again() {
    let published = PublishedCopy::new().await;
    published.publish(1000).await;
    let copy = Prefetched::new(Box::new(published.copy()));
    copy.prefetch().await;
    published.server.seen();

    RemoteDataset::open(&copy, &manifest(&copy).await.unwrap(), &[].into()).await.unwrap();

    assert_eq!(published.server.seen().0.len(), 0);
}

#[tokio::test]
async fn a_changed_summary_is_rejected_after_a_prefetch() {
    let published = PublishedCopy::new().await;
    published.publish(1000).await;
    let copy = Prefetched::new(Box::new(published.copy()));
    let manifest = manifest(&copy).await.unwrap();

    let file = manifest.summary.unwrap();
    let path = published.place.path("shared/segments").join(segment_name(&file));
    std::fs::write(path, vec![0; file.bytes as usize]).unwrap();
    copy.prefetch().await;

    let error = RemoteDataset::open(&copy, &manifest, &[].into()).await.err().unwrap();
    assert!(error.cause.contains("does not match"), "{error}");
}
