//! When a source returns a bad response, the previous rows are kept and the error is accurate.

use crate::server::{Reply, Server, file};
use crate::support::{KEV, TestDir, opened, reason, run, state, testdata};
use kedge_artifact::advisory::AdvisorySource;
use kedge_artifact::time::Timestamp;
use kedge_fetch::{DriverState, Options, SyncError, SyncOutcome, sync};
use std::sync::{Arc, Mutex};

/// A KEV server whose response can be replaced.
struct FaultyServer {
    place: TestDir,
    reply: Arc<Mutex<Option<Reply>>>,
    server: Server,
}

impl FaultyServer {
    async fn start() -> Self {
        let place = TestDir::new();
        place.put(KEV, &testdata("kev.json"));
        let (root, reply) = (place.path("mirror"), Arc::new(Mutex::new(None)));
        let other: Arc<Mutex<Option<Reply>>> = Arc::clone(&reply);
        let server = Server::start(move |request| {
            other.lock().unwrap().clone().unwrap_or_else(|| file(&root, request))
        });
        Self { place, reply, server: server.await }
    }

    fn options(&self, now: i64) -> Options {
        let mut options = self.place.options(now);
        options.mirror = Some(self.server.url.parse().unwrap());
        options.drivers.insert("kev".into());
        options
    }

    /// Syncs three times: with a good response, `reply`, and a good response again. Returns the
    /// second outcome.
    async fn between(&self, reply: Reply) -> SyncOutcome {
        let first = run(&self.options(1000), None).await;
        *self.reply.lock().unwrap() = Some(reply);
        let second = run(&self.options(2000), Some(&first)).await;
        *self.reply.lock().unwrap() = None;
        let third = run(&self.options(3000), Some(&first)).await;
        // The bad response must not affect the next sync.
        assert!(!matches!(state(&third, "kev"), DriverState::Failed { .. }));
        assert!(opened(&third).kev("CVE-2030-1111").is_some());
        second
    }
}

#[tokio::test]
async fn bad_responses_keep_the_old_rows_and_report_the_reason() {
    let cut = testdata("kev.json")[..300].to_vec();
    let cases = [
        (Reply::new(200, "<!doctype html><h1>Access denied</h1>"), "web page instead"),
        (Reply::new(200, "").with("content-type", "application/json"), "not the expected JSON"),
        (Reply::new(200, cut).with("etag", "\"new\""), "not the expected JSON"),
        (Reply::new(404, "gone fishing"), "no longer exists"),
        (Reply::new(200, "{\"vulnerabilities\":[]}"), "empty"),
        (Reply::new(451, ""), "451"),
    ];
    for (reply, expect) in cases {
        let broken = FaultyServer::start().await;
        let outcome = broken.between(reply).await;
        assert!(reason(&outcome, "kev").contains(expect), "{}", reason(&outcome, "kev"));
        // No new data was fetched, so no new generation is written.
        let written = std::fs::read_dir(broken.options(2000).output).map_or(0, Iterator::count);
        assert!(outcome.dataset.is_none() && written == 0);
    }
}

#[tokio::test]
async fn honors_retry_after() {
    let broken = FaultyServer::start().await;
    let busy = Reply::new(503, "").with("retry-after", "0");
    let outcome = broken.between(busy).await;
    assert_eq!(outcome.drivers.iter().find_map(|d| d.not_before), Some(Timestamp(2000)));
    let date = Reply::new(403, "")
        .with("date", "Sun, 06 Nov 1994 08:49:37 GMT")
        .with("retry-after", "Sun, 06 Nov 1994 08:49:37 GMT");
    let outcome = FaultyServer::start().await.between(date).await;
    let kev = outcome.drivers.iter().find(|driver| driver.driver == "kev").unwrap();
    assert_eq!(kev.not_before, Some(Timestamp(2000)));
    assert!(kev.remarks[0].contains("ahead of the local clock"), "{:?}", kev.remarks);
}

#[tokio::test]
async fn an_unwritable_output_ends_the_sync_and_the_next_one_succeeds() {
    let place = TestDir::with_mirror();
    let options = place.options(1000);
    std::fs::write(&options.output, "a file where the directory should be").unwrap();
    let error = sync(&options, None).await.unwrap_err();
    assert!(matches!(error, SyncError::Output { .. }), "{error}");
    std::fs::remove_file(&options.output).unwrap();
    // Parsers of the first sync may still hold its cache.
    let options = Options { cache_dir: place.path("other"), ..options };
    assert_eq!(*state(&run(&options, None).await, "osv"), DriverState::Updated);
}

#[tokio::test]
async fn the_mirror_of_cisa_is_used_when_its_site_refuses() {
    let server = Server::start(|request| match request.target.as_str() {
        "/raw.githubusercontent.com/cisagov/kev-data/main/known_exploited_vulnerabilities.json" => {
            Reply::new(200, testdata("kev.json"))
        }
        _ => Reply::new(403, ""),
    })
    .await;
    let place = TestDir::new();
    let mut options = place.options(1000);
    options.mirror = Some(server.url.parse().unwrap());
    options.drivers.insert("kev".into());
    assert!(opened(&run(&options, None).await).kev("CVE-2030-1111").is_some());
}

#[tokio::test]
async fn two_syncs_do_not_share_a_cache() {
    let place = TestDir::with_mirror();
    let options = place.options(1000);
    run(&options, None).await;
    let lock = std::fs::File::create(options.cache_dir.join("lock")).unwrap();
    lock.try_lock().unwrap();
    let error = sync(&options, None).await.unwrap_err();
    assert!(error.to_string().contains("in use by another"), "{error}");
}
