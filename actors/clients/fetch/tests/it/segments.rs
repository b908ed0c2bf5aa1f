//! Generations as segments: incremental updates, partial generations and fetching on demand.

use crate::server::{Reply, Server, file};
use crate::support::{
    PYPI, TRACKER, TestDir, distro, ecosystem, opened, osv_zip, reason, run, state, testdata,
};
use kedge_artifact::advisory::{AdvisorySource, Scope};
use kedge_artifact::time::HOUR_MS;
use kedge_feeds::dataset::{apply_difference, write_difference};
use kedge_fetch::{DriverState, LocalStore, OnDemand, open_file, segment_name, sync};
use std::collections::BTreeMap;
use std::io::Write;
use std::sync::Arc;

/// An OSV record whose package and text depend on its revision.
fn record(number: u64, revision: u64) -> String {
    let (package, details) = ((number + revision * 7) % 90, "text ".repeat((number % 50) as usize));
    format!(
        r#"{{"id":"PYSEC-2030-{number}","details":"{details}{revision}","aliases":["CVE-2030-{number:04}"],
        "affected":[{{"package":{{"ecosystem":"PyPI","name":"package-{package}"}},"versions":["1.{revision}"]}}]}}"#
    )
}

/// Publishes records at the given revisions as osv.dev does: an archive, a list and individual
/// files.
fn publish(place: &TestDir, revisions: &BTreeMap<u64, u64>) {
    let mut archive = zip::ZipWriter::new(std::io::Cursor::new(Vec::new()));
    let mut list = String::new();
    for (&number, &revision) in revisions {
        let (name, text) = (format!("PYSEC-2030-{number}.json"), record(number, revision));
        archive.start_file(&name, zip::write::SimpleFileOptions::default()).unwrap();
        archive.write_all(text.as_bytes()).unwrap();
        if revision > 0 {
            place.put(&PYPI.replace("all.zip", &name), text.as_bytes());
        }
        list += &format!("2020-01-{:02}T00:00:00Z,PYSEC-2030-{number}\n", revision + 1);
    }
    place.put(PYPI, &archive.finish().unwrap().into_inner());
    place.put(&PYPI.replace("all.zip", "modified_id.csv"), list.as_bytes());
}

#[tokio::test]
async fn an_updated_segment_equals_one_built_from_all_records() {
    let place = TestDir::new();
    let server = Server::files(&place.path("mirror")).await;
    let options = |now| {
        let mut options = place.options(now);
        options.mirror = Some(server.url.parse().unwrap());
        options.drivers.insert("osv".into());
        options
    };
    let mut revisions: BTreeMap<u64, u64> = (0..900).map(|number| (number, 0)).collect();
    publish(&place, &revisions);
    let mut outcome = run(&options(1000), None).await;
    for round in 1..=5 {
        // Changes, additions and deletions, in growing numbers.
        for step in 0..round * round * 2 {
            revisions.insert((step * 131 + round * 17) % 1000, round);
            revisions.remove(&((step * 211 + round * 29) % 1000));
        }
        publish(&place, &revisions);
        let now = 1000 * (round as i64 + 1);
        if round == 3 {
            // A sync whose generation is never used must not hide its changes from the next one.
            run(&options(now - 1), Some(&outcome)).await;
        }
        server.seen();
        outcome = run(&options(now), Some(&outcome)).await;
        let requests = server.seen().0;
        assert!(
            !requests.iter().any(|it| it.method == "GET" && it.target.ends_with("PyPI/all.zip"))
        );
        let mut from_scratch = options(now);
        from_scratch.cache_dir = place.path(&format!("cache-{round}"));
        let whole = run(&from_scratch, None).await;
        assert_eq!(opened(&outcome).generation(), opened(&whole).generation(), "round {round}");
        assert_eq!(opened(&outcome).manifest().drivers[0].records, revisions.len() as u64);
    }
}

#[tokio::test]
async fn a_single_file_and_segments_convert_into_each_other() {
    let place = TestDir::with_mirror();
    let segments = run(&place.options(1000), None).await;
    let single = Arc::new(open_file(&place.export(1000).await).unwrap());
    assert_eq!(single.groups(), opened(&segments).groups());
    assert_eq!(
        single.search("CVE-2030-1111").unwrap(),
        opened(&segments).search("CVE-2030-1111").unwrap()
    );
    let split = sync(&place.options(2000), Some(single)).await.unwrap();
    assert_eq!((state(&split, "debian"), split.changed), (&DriverState::Unchanged, false));
    assert_eq!(opened(&split).generation(), opened(&segments).generation());
}

#[tokio::test]
async fn a_peer_rebuilds_a_changed_segment_byte_for_byte() {
    let place = TestDir::with_mirror();
    let first = run(&place.options(1000), None).await;
    place.put(PYPI, &osv_zip(&["PYSEC-2030-1"]));
    let epss = "epss_scores-current.csv.gz";
    let scores = String::from_utf8(testdata("epss.csv")).unwrap() + "CVE-2030-9999,0.5,0.5\n";
    place.put(&format!("epss.cyentia.com/{epss}"), scores.as_bytes());
    let second = run(&place.options(2000), Some(&first)).await;
    assert_eq!(std::fs::read_dir(place.options(2000).output).unwrap().count(), 2);
    for (feed, document) in [("osv", "PyPI/all.zip"), ("epss", epss)] {
        let [older, newer] = [(&first, 1000), (&second, 2000)].map(|(outcome, now)| {
            let input = opened(outcome).manifest().input(feed, document).unwrap();
            place.options(now).output.join(segment_name(&input.segment.unwrap()))
        });
        let older = open_file(&older).unwrap();
        let difference = write_difference(&open_file(&newer).unwrap(), &older, Vec::new()).unwrap();
        let rebuilt = apply_difference(&difference, &older, Vec::new()).unwrap().0;
        assert!(rebuilt == std::fs::read(newer).unwrap(), "{feed}");
    }
}

#[tokio::test]
async fn an_alpine_release_needs_its_main_repository() {
    let place = TestDir::with_mirror();
    let community = br#"{"distroversion":"v3.30","packages":[{"pkg":{"name":"go","secfixes":{"1-r0":["CVE-2030-1"]}}}]}"#;
    place.put("secdb.alpinelinux.org/v3.30/community.json", community);
    let outcome = run(&place.options(1000), None).await;
    assert_eq!(opened(&outcome).pending_feed(&distro("alpine", "3.30")), Some("alpine"));
    assert!(crate::support::reason(&outcome, "alpine").contains("v3.30/main.json"));
}

#[tokio::test]
async fn a_release_is_incomplete_until_all_its_documents_have_arrived() {
    let place = TestDir::with_mirror();
    let community = "secdb.alpinelinux.org/v3.19/community.json";
    place.put(community, b"{");
    place.put(TRACKER, b"{");
    let first = run(&place.options(1000), None).await;
    let (alpine, debian) = (distro("alpine", "3.19"), distro("debian", "12"));
    assert_eq!(opened(&first).pending_supplement(&alpine), Some("alpine"));
    assert_eq!(opened(&first).pending_feed(&debian), Some("debian"));
    assert_eq!(opened(&first).pending_feed(&Scope::Cpe), Some("nvd"), "the mirror has no NVD");
    assert!(opened(&first).coverage(&ecosystem("pypi")).is_some());
    place.put(community, br#"{"distroversion":"v3.19","packages":[]}"#);
    let second = run(&place.options(2000), Some(&first)).await;
    assert_eq!(opened(&second).pending_supplement(&alpine), None);
    assert_eq!(opened(&second).pending_feed(&debian), Some("debian"));
}

#[tokio::test]
async fn a_scan_fetches_only_what_is_needed_and_stale() {
    let place = TestDir::with_mirror();
    place.put("secdb.alpinelinux.org/index.html", b"v3.18/ v3.19/");
    let server = Server::files(&place.path("mirror")).await;
    let (store, mut demand) =
        (LocalStore::open(&place.path("store")).unwrap(), OnDemand::default());
    let mut scan = async |now, scope: Scope| {
        let (mut options, current) = (place.options(now), store.current().unwrap().map(Arc::new));
        options.mirror = Some(server.url.parse().unwrap());
        if demand.select(&mut options, [scope].into(), current.as_ref().map(|it| it.manifest())) {
            let outcome = sync(&options, current).await.unwrap();
            store.install(opened(&outcome).manifest(), &options.output, false).unwrap();
            demand.record(&options, &outcome);
        }
        server.seen().0.into_iter().map(|request| request.target).collect::<String>()
    };
    let requested = scan(1000, distro("alpine", "3.19")).await;
    assert!(requested.contains("v3.19/main.json") && requested.contains("cisa"));
    assert!(["v3.18", "debian", "PyPI", "nvd.nist"].iter().all(|it| !requested.contains(it)));
    assert_eq!(scan(2000, distro("alpine", "3.19")).await, "");
    let requested = scan(3000, ecosystem("pypi")).await;
    assert!(
        requested.contains("PyPI") && !requested.contains("npm") && !requested.contains("cisa")
    );
    assert!(scan(7 * HOUR_MS, distro("alpine", "3.19")).await.contains("v3.19/main.json"));
    let data = store.current().unwrap().unwrap();
    assert_eq!(data.coverage_all().len(), 2);
    assert_eq!(data.pending_feed(&Scope::Cpe), Some("nvd"));
}

#[tokio::test]
async fn the_store_shares_segments_and_rebuilds_a_damaged_one() {
    let place = TestDir::with_mirror();
    let store = LocalStore::open(&place.path("store")).unwrap();
    let update = async |now| {
        let options = place.options(now);
        let outcome = sync(&options, store.current().unwrap().map(Arc::new)).await.unwrap();
        store.install(opened(&outcome).manifest(), &options.output, false).unwrap();
        (outcome, std::fs::read_dir(store.dir().join("segments")).unwrap().count())
    };
    let count = update(1000).await.1;
    place.put(PYPI, &osv_zip(&["PYSEC-2030-1"]));
    assert_eq!(update(2000).await.1, count + 1);
    let (third, remaining) = update(3000).await;
    assert_eq!(remaining, count);
    let input = opened(&third).manifest().input("osv", "PyPI/all.zip").unwrap();
    let path = store.dir().join("segments").join(segment_name(&input.segment.unwrap()));
    let mut bytes = std::fs::read(&path).unwrap();
    bytes[40] ^= 1;
    std::fs::write(&path, bytes).unwrap();
    assert!(update(4000).await.0.previous_damaged.unwrap().contains("PyPI"));
    store.current().unwrap().unwrap().verify().unwrap();
}

#[tokio::test]
async fn gzip_is_requested_and_a_truncated_stream_is_rejected() {
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::default());
    gzip.write_all(&testdata("debian.json")).unwrap();
    let packed = gzip.finish().unwrap();
    for length in [packed.len(), packed.len() - 4] {
        let (place, body) = (TestDir::new(), packed[..length].to_vec());
        let root = place.path("mirror");
        let server = Server::start(move |request| match request.header("accept-encoding") {
            Some("gzip") => Reply::new(200, body.clone()).with("content-encoding", "gzip"),
            Some(_) | None => file(&root, request),
        })
        .await;
        let mut options = place.options(1000);
        options.mirror = Some(server.url.parse().unwrap());
        options.drivers.insert("debian".into());
        let outcome = run(&options, None).await;
        if length < packed.len() {
            assert!(reason(&outcome, "debian").contains("gzip"), "{}", reason(&outcome, "debian"));
            continue;
        }
        assert!(opened(&outcome).coverage(&distro("debian", "12")).is_some());
        assert_eq!(outcome.drivers.iter().map(|it| it.received_bytes).sum::<u64>(), length as u64);
    }
}
