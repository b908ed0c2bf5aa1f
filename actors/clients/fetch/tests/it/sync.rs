//! Tests which data a sync changes or keeps, and what it reports.

use crate::support::{
    KEV, PYPI, TRACKER, TestDir, distro, ecosystem, opened, osv_zip, reason, run, state, testdata,
};
use kedge_artifact::advisory::AdvisorySource;
use kedge_artifact::time::Timestamp;
use kedge_feeds::dataset::Dataset;
use kedge_fetch::{DocumentState, DriverState, FeedSync, Stage, SyncError, sync};
use std::sync::Arc;

#[tokio::test]
async fn a_mirror_directory_produces_a_generation_with_every_feed() {
    let place = TestDir::with_mirror();
    let outcome = run(&place.options(1000), None).await;
    for driver in ["osv", "govulndb", "alpine", "debian", "alma", "kev", "epss"] {
        assert_eq!(*state(&outcome, driver), DriverState::Updated, "{driver}");
    }
    assert_eq!(*state(&outcome, "rocky"), DriverState::Disabled);
    assert!(outcome.changed);
    let data = opened(&outcome);
    data.verify().unwrap();
    assert_eq!(data.candidates(&ecosystem("pypi"), "test_pkg").unwrap().len(), 2);
    assert_eq!(data.candidates(&distro("almalinux", "8"), "nodejs").unwrap().len(), 1);
    assert_eq!(data.candidates(&distro("alpine", "3.19"), "openssl").unwrap().len(), 3);
    assert_eq!(data.candidates(&distro("debian", "12"), "openssl").unwrap().len(), 3);
    assert!(data.kev("CVE-2030-1111").is_some() && data.epss("CVE-2030-1111").is_some());
}

#[tokio::test]
async fn nothing_new_gives_the_same_content_with_a_newer_time() {
    let place = TestDir::with_mirror();
    let first = run(&place.options(1000), None).await;
    let second = run(&place.options(2000), Some(&first)).await;
    assert!(!second.changed && !place.options(2000).output.exists(), "nothing is written");
    assert_eq!(*state(&second, "debian"), DriverState::Unchanged);
    assert_eq!(opened(&first).generation(), opened(&second).generation());
    assert_eq!(opened(&second).coverage(&distro("debian", "12")), Some(Timestamp(2000)));
    // The same content is built without the previous generation, too.
    let third = run(&place.options(3000), None).await;
    assert_eq!(opened(&third).generation(), opened(&first).generation());
}

#[tokio::test]
async fn a_failed_driver_keeps_rows_and_age_and_is_reported() {
    let place = TestDir::with_mirror();
    let first = run(&place.options(1000), None).await;
    let whole = osv_zip(&["PYSEC-2030-1", "PYSEC-2030-2"]);
    place.put(PYPI, &whole[..whole.len() / 2]);
    place.put(TRACKER, b"{\"openssl\":");
    place.remove(KEV);
    place.put(
        "secdb.alpinelinux.org/v3.19/main.json",
        br#"{"distroversion":"v3.19","packages":[]}"#,
    );
    let second = run(&place.options(2000), Some(&first)).await;
    assert!(reason(&second, "osv").contains("damaged or unsupported archive"));
    assert!(reason(&second, "debian").contains("not the expected JSON"));
    assert!(reason(&second, "kev").contains("no longer exists"));
    assert!(reason(&second, "alpine").contains("empty"));
    assert!(!second.changed, "all content is kept");
    let data = opened(&second);
    assert_eq!(data.coverage(&ecosystem("pypi")), Some(Timestamp(1000)));
    assert_eq!(data.coverage(&ecosystem("go")), Some(Timestamp(2000)));
    assert_eq!(data.candidates(&ecosystem("pypi"), "test-pkg").unwrap().len(), 2);
    assert!(data.kev("CVE-2030-1111").is_some());
    let osv = second.drivers.iter().find(|driver| driver.driver == "osv").unwrap();
    assert!(
        osv.documents.iter().any(|d| matches!(d.state, DocumentState::Failed { kept: true, .. }))
    );
}

#[tokio::test]
async fn deleted_records_vanish_and_dropped_releases_stay() {
    let place = TestDir::with_mirror();
    let first = run(&place.options(1000), None).await;
    place.put(PYPI, &osv_zip(&["PYSEC-2030-2"]));
    std::fs::rename(
        place.path("mirror/secdb.alpinelinux.org/v3.19"),
        place.path("mirror/secdb.alpinelinux.org/v3.20"),
    )
    .unwrap();
    let newer = String::from_utf8(testdata("secdb-main.json")).unwrap().replace("v3.19", "v3.20");
    place.put("secdb.alpinelinux.org/v3.20/main.json", newer.as_bytes());
    let second = run(&place.options(2000), Some(&first)).await;
    assert!(second.changed);
    let data = opened(&second);
    assert_eq!(data.by_id("PYSEC-2030-1").unwrap(), []);
    assert_eq!(data.coverage(&distro("alpine", "3.20")), Some(Timestamp(2000)));
    assert_eq!(data.coverage(&distro("alpine", "3.19")), Some(Timestamp(1000)));
    let alpine = second.drivers.iter().find(|driver| driver.driver == "alpine").unwrap();
    assert!(alpine.documents.iter().any(|d| d.state == DocumentState::Retired));
}

#[tokio::test]
async fn fetches_only_requested_feeds_and_drops_only_disabled_ones() {
    let place = TestDir::with_mirror();
    let first = run(&place.options(1000), None).await;
    let mut options = place.options(2000);
    options.drivers.insert("kev".into());
    options.disabled.insert("epss".into());
    let second = run(&options, Some(&first)).await;
    assert_eq!(*state(&second, "osv"), DriverState::NotRequested);
    assert_eq!(*state(&second, "epss"), DriverState::Disabled);
    let data = opened(&second);
    assert_eq!(data.coverage(&ecosystem("pypi")), Some(Timestamp(1000)));
    assert!(data.epss("CVE-2030-1111").is_none());
    options.drivers.insert("nvd2".into());
    let error = sync(&options, None).await.unwrap_err();
    assert!(matches!(error, SyncError::UnknownDriver { .. }));
    assert!(error.to_string().contains("osv, govulndb"));
}

#[tokio::test]
async fn an_empty_mirror_gives_no_generation() {
    let place = TestDir::new();
    std::fs::create_dir(place.path("mirror")).unwrap();
    let options = place.options(1000);
    let outcome = run(&options, None).await;
    assert!(outcome.dataset.is_none() && !outcome.changed);
    assert!(!options.output.exists());
    for driver in ["osv", "alpine", "kev"] {
        assert!(matches!(state(&outcome, driver), DriverState::Absent { .. }), "{driver}");
    }
    // An empty mirror does not replace a good generation, and is then reported as a failure.
    let good = TestDir::with_mirror();
    let first = run(&good.options(1000), None).await;
    let second = run(&place.options(2000), Some(&first)).await;
    assert!(second.dataset.is_none());
    assert!(reason(&second, "osv").contains("no longer exists"));
    assert!(reason(&second, "alpine").contains("none of the feed's documents"));
}

#[tokio::test]
async fn a_damaged_previous_generation_is_not_copied_from() {
    let place = TestDir::with_mirror();
    let mut bytes = std::fs::read(place.export(1000).await).unwrap();
    bytes[40] ^= 1;
    let previous = Arc::new(Dataset::open(Box::new(bytes)).unwrap());
    let second = sync(&place.options(2000), Some(previous)).await.unwrap();
    assert!(second.previous_damaged.is_some());
    assert_eq!(*state(&second, "osv"), DriverState::Updated);
    opened(&second).verify().unwrap();
}

#[tokio::test]
async fn a_corrupt_cached_document_is_replaced() {
    let place = TestDir::with_mirror();
    let mut options = place.options(1000);
    options.drivers.insert("kev".into());
    run(&options, None).await;
    let body =
        std::fs::read_dir(place.path("cache/kev/bodies")).unwrap().next().unwrap().unwrap().path();
    let mut bytes = std::fs::read(&body).unwrap();
    bytes[5] ^= 1;
    std::fs::write(&body, bytes).unwrap();
    assert!(reason(&run(&options, None).await, "kev").contains("digest"));
    assert_eq!(*state(&run(&options, None).await, "kev"), DriverState::Updated);
}

#[tokio::test]
async fn progress_has_every_feed() {
    let place = TestDir::with_mirror();
    let sync = FeedSync::new(place.options(1000), None).await.unwrap();
    let osv = || sync.progress().into_iter().find(|it| it.feed == "osv").unwrap();
    assert_eq!((osv().stage, osv().records), (Stage::Downloading, 0));
    sync.run().await.unwrap();
    assert_eq!((osv().stage, osv().records), (Stage::Done, 2));
    assert!(osv().documents_done > 1 && osv().documents_done == osv().document_count);
}

#[tokio::test]
async fn a_release_that_leaves_a_document_keeps_its_rows_and_age() {
    let place = TestDir::with_mirror();
    let mut outcome = run(&place.options(1000), None).await;
    for now in [2000, 3000] {
        let flaw = format!(r#""CVE-2030-{now}":{{"releases":{{"bookworm":{{"status":"open"}}}}}}"#);
        place.put(TRACKER, format!(r#"{{"openssl":{{{flaw}}}}}"#).as_bytes());
        outcome = run(&place.options(now), Some(&outcome)).await;
        let data = opened(&outcome);
        assert_eq!(data.coverage(&distro("debian", "12")), Some(Timestamp(now)));
        assert_eq!(data.coverage(&distro("debian", "8")), Some(Timestamp(1000)));
        assert_eq!(data.candidates(&distro("debian", "8"), "zlib").unwrap().len(), 1);
    }
}

#[tokio::test]
async fn rejects_a_document_that_lost_most_of_its_records() {
    let place = TestDir::with_mirror();
    let scores = |count: usize| {
        let rows: String = (0..count).map(|n| format!("CVE-2030-{},0.5,0.5\n", 1000 + n)).collect();
        format!(
            "#model_version:v2025.03.14,score_date:2030-01-01T00:00:00Z\n\
             cve,epss,percentile\n{rows}"
        )
    };
    let epss = "epss.cyentia.com/epss_scores-current.csv.gz";
    place.put(epss, scores(40).as_bytes());
    let first = run(&place.options(1000), None).await;
    place.put(epss, scores(19).as_bytes());
    let second = run(&place.options(2000), Some(&first)).await;
    assert!(reason(&second, "epss").contains("shrank from 40 to 19"));
    assert_eq!(opened(&second).epss_len(), 40);
    let mut options = place.options(3000);
    options.force_shrink = true;
    let third = run(&options, Some(&second)).await;
    assert_eq!(*state(&third, "epss"), DriverState::Updated);
    assert_eq!(opened(&third).epss_len(), 19);
}
