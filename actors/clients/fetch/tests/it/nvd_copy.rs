//! NVD from its public copy, with the publisher as the next source.

use crate::nvd::{FILES, days, mirror, put, record};
use crate::server::{Reply, Server, file};
use crate::support::{TestDir, opened, reason, run};
use kedge_artifact::advisory::{AdvisorySource, Scope};
use kedge_artifact::time::Timestamp;
use kedge_fetch::PublicCopyUse::{BeforePublisher, InsteadOfPublisher, Never};
use kedge_fetch::{PublicCopyUse, SyncOutcome};
use std::sync::atomic::{AtomicBool, Ordering};

const COPY: &str = "github.com/fkie-cad/nvd-json-data-feeds/releases/latest/download/CVE-";
const ALL: &str = "1999-0001=1 2003-0001=2 2003-0002=1 2004-0001=2 ";

fn time(day: u32) -> Timestamp {
    format!("2004-01-{day:02}T00:00:00Z").parse().unwrap()
}

/// Both sources, with the same records as of January 2.
struct Sources {
    place: TestDir,
    server: Server,
}

impl Sources {
    async fn new() -> Self {
        let place = mirror();
        let sources = Self { server: Server::files(&place.path("mirror")).await, place };

        sources.release("1999", &[("CVE-1999-0001", 1)]);
        for year in ["2000", "2001", "2002"] {
            sources.release(year, &[]);
        }
        sources.release("2003", &[("CVE-2003-0001", 2), ("CVE-2003-0002", 1)]);
        sources.release("2004", &[("CVE-2004-0001", 2)]);
        sources.release("modified", &[("CVE-2003-0001", 2), ("CVE-2004-0001", 2)]);
        sources
    }

    /// Writes a file of the copy. Compression is detected from the content, so it is omitted.
    fn release(&self, name: &str, records: &[(&str, u32)]) {
        let list = records.iter().map(record).collect::<Vec<_>>().join(",");
        let text = format!(
            r#"{{"timestamp": "2004-01-03T00:00:00+00:00", "cve_count": {}, "feed_name": "CVE-{name}", "cve_items": [{list}]}}"#,
            records.len()
        );

        let day = records.iter().map(|(_, day)| *day).max().unwrap_or(1);
        let digest = hex::encode(kedge_sha256::Sha256::digest(&text));
        let metadata = format!(
            "lastModifiedDate:2004-01-{day:02}T00:00:00+00:00\nsize:{0}\nxzSize:{0}\nsha256:{digest}",
            text.len()
        );

        self.place.put(&format!("{COPY}{name}.json.xz"), text.as_bytes());
        self.place.put(&format!("{COPY}{name}.meta"), metadata.as_bytes());
    }

    fn remove_publisher(&self) {
        std::fs::remove_dir_all(self.place.path("mirror/nvd.nist.gov")).unwrap();
    }

    async fn sync(
        &self,
        day: u32,
        public_copy: PublicCopyUse,
        previous: Option<&SyncOutcome>,
    ) -> SyncOutcome {
        let mut options = self.place.options(time(day).0);
        options.mirror = Some(self.server.url.parse().unwrap());
        options.drivers.insert("nvd".into());
        options.public_copy = public_copy;

        self.server.seen();
        run(&options, previous).await
    }

    /// Returns the names of the files that the last sync requested from one source.
    fn requested(&self, prefix: &str) -> String {
        let requests = self.server.seen().0;
        let names =
            requests.iter().filter_map(|it| it.target.split_once(prefix)?.1.split('.').next());

        Vec::from_iter(std::collections::BTreeSet::from_iter(names)).join(" ")
    }
}

fn remarks(outcome: &SyncOutcome) -> String {
    outcome.drivers.iter().flat_map(|feed| feed.remarks.clone()).collect()
}

#[tokio::test]
async fn the_copy_and_the_publisher_give_the_same_generation() {
    let sources = Sources::new().await;

    let copied = sources.sync(3, InsteadOfPublisher, None).await;
    assert_eq!(sources.requested(FILES), "");
    assert_eq!(opened(&copied).coverage(&Scope::Cpe), Some(time(2)));

    let published = sources.sync(3, Never, None).await;
    assert_eq!(sources.requested(COPY), "");
    assert_eq!(opened(&copied).manifest().generation, opened(&published).manifest().generation);
}

#[tokio::test]
async fn a_later_release_is_applied_from_its_changes() {
    let sources = Sources::new().await;
    let first = sources.sync(3, InsteadOfPublisher, None).await;
    sources.release("modified", &[("CVE-1999-0001", 5)]);

    let second = sources.sync(5, InsteadOfPublisher, Some(&first)).await;

    assert_eq!(sources.requested(COPY), "modified");
    assert_eq!(days(&second), ALL.replace("1999-0001=1", "1999-0001=5"));
}

#[tokio::test]
async fn the_publisher_adds_its_latest_changes_which_the_copy_does_not_undo() {
    let sources = Sources::new().await;
    put(&sources.place, "modified", &[("CVE-2004-0001", 3)]);

    let first = sources.sync(3, BeforePublisher, None).await;
    assert_eq!(sources.requested(FILES), "modified");

    let second = sources.sync(3, InsteadOfPublisher, Some(&first)).await;
    assert_eq!(days(&second), ALL.replace("2004-0001=2", "2004-0001=3"));
}

#[tokio::test]
async fn a_publisher_that_is_behind_or_absent_leaves_the_copys_data() {
    let sources = Sources::new().await;
    put(&sources.place, "modified", &[("CVE-2004-0001", 1)]);
    assert_eq!(days(&sources.sync(3, BeforePublisher, None).await), ALL);

    sources.remove_publisher();
    let outcome = sources.sync(3, BeforePublisher, None).await;

    assert_eq!(days(&outcome), ALL);
    assert!(remarks(&outcome).contains("daily release are missing"));
}

#[tokio::test]
async fn only_a_damaged_year_comes_from_the_publisher() {
    for (content, cause) in [
        (r#"{"cve_items": ["#, "truncated"),
        (r#"{"cve_items": []}"#, "checksum"),
        (r#"{"vulnerabilities": []}"#, "checksum"),
    ] {
        let sources = Sources::new().await;
        sources.place.put(&format!("{COPY}2003.json.xz"), content.as_bytes());

        let outcome = sources.sync(3, InsteadOfPublisher, None).await;

        assert_eq!(sources.requested(FILES), "2003 modified");
        assert_eq!(days(&outcome), ALL);
        assert!(remarks(&outcome).contains(cause), "{content}");
    }
}

#[tokio::test]
async fn a_stale_copy_is_used_only_as_far_as_the_publishers_changes_reach() {
    for (day, expected) in [(6, "modified"), (20, "2002 2003 2004 modified")] {
        let sources = Sources::new().await;
        put(&sources.place, "2004", &[("CVE-2004-0001", 2)]);
        put(&sources.place, "modified", &[("CVE-2004-0001", day)]);

        let outcome = sources.sync(day, InsteadOfPublisher, None).await;

        assert_eq!(sources.requested(FILES), expected);
        assert_eq!(opened(&outcome).coverage(&Scope::Cpe), Some(time(day)));
        assert!(remarks(&outcome).contains("the copy is not current"));
    }
}

#[tokio::test]
async fn a_stale_copy_without_a_publisher_fails_the_feed() {
    let sources = Sources::new().await;
    sources.remove_publisher();

    let outcome = sources.sync(6, InsteadOfPublisher, None).await;

    assert!(reason(&outcome, "nvd").contains("2004-01-02"));
    assert!(outcome.dataset.is_none());
}

#[tokio::test]
async fn the_yearly_files_are_used_without_an_empty_file_of_changes() {
    let sources = Sources::new().await;
    sources.place.put(&format!("{FILES}modified.json.gz"), b"");

    let outcome = sources.sync(3, Never, None).await;

    assert_eq!(days(&outcome), "1999-0001=1 2003-0001=1 2003-0002=1 ");
    assert_eq!(opened(&outcome).coverage(&Scope::Cpe), Some(time(2)));
}

#[tokio::test]
async fn years_from_an_earlier_release_come_from_the_publisher() {
    let sources = Sources::new().await;
    sources.release("modified", &[("CVE-2003-0002", 4)]);
    put(&sources.place, "modified", &[("CVE-2003-0002", 4)]);

    let outcome = sources.sync(4, InsteadOfPublisher, None).await;

    assert!(days(&outcome).contains("2003-0002=4"));
    assert!(remarks(&outcome).contains("earlier release"));
}

#[tokio::test]
async fn a_checksum_that_is_still_being_uploaded_is_requested_again() {
    let place = Sources::new().await.place;
    let root = place.path("mirror");
    let is_uploaded = AtomicBool::new(false);

    let server = Server::start(move |request| {
        if request.target.ends_with("CVE-2003.meta") && !is_uploaded.swap(true, Ordering::Relaxed) {
            Reply::new(404, "")
        } else {
            file(&root, request)
        }
    });
    let sources = Sources { place, server: server.await };

    assert_eq!(days(&sources.sync(3, InsteadOfPublisher, None).await), ALL);
    assert_eq!(sources.requested(FILES), "");
}

/// Serves a change of January 3 as the first of `total` results. Further pages are missing.
async fn with_api(total: usize) -> Sources {
    let place = Sources::new().await.place;
    let root = place.path("mirror");
    let change = record(&("CVE-2004-0001", 3));
    let page = format!(r#"{{"totalResults":{total},"vulnerabilities":[{{"cve":{change}}}]}}"#);

    let server = Server::start(move |request| {
        if request.target.contains("startIndex=0") {
            Reply::new(200, page.clone())
        } else {
            file(&root, request)
        }
    });
    Sources { place, server: server.await }
}

#[tokio::test]
async fn the_api_replaces_a_missing_file_of_changes() {
    let sources = with_api(1).await;
    sources.remove_publisher();

    let outcome = sources.sync(3, BeforePublisher, None).await;

    assert_eq!(days(&outcome), ALL.replace("2004-0001=2", "2004-0001=3"));
    assert!(!remarks(&outcome).contains("are missing"));
}

#[tokio::test]
async fn a_scan_combines_an_incomplete_api_response_with_the_file_of_changes() {
    let sources = with_api(2).await;
    put(&sources.place, "modified", &[("CVE-2003-0002", 3), ("CVE-2004-0001", 2)]);

    let mut options = sources.place.options(time(3).0);
    options.mirror = Some(sources.server.url.parse().unwrap());
    options.drivers.insert("nvd".into());
    options.optional_timeout = Some(kedge_fetch::limits::RATINGS_TIMEOUT);
    let outcome = run(&options, None).await;

    assert_eq!(days(&outcome), "1999-0001=1 2003-0001=2 2003-0002=3 2004-0001=3 ");
    assert_eq!(opened(&outcome).coverage(&Scope::Cpe), Some(time(2)));
}
