//! Syncs all feeds from a static file server and checks how much each sync transfers.

use crate::server::{Reply, Server, file};
use crate::support::{KEV, PYPI, TestDir, opened, osv_zip, run, state, testdata};
use kedge_artifact::advisory::AdvisorySource;
use kedge_fetch::{DriverState, Location, Options, SyncOutcome};

fn options(place: &TestDir, server: &Server, now: i64) -> Options {
    let mut options = place.options(now);
    options.mirror = Some(Location::Web(server.url.parse().unwrap()));
    options
}

fn received(outcome: &SyncOutcome) -> u64 {
    outcome.drivers.iter().map(|driver| driver.received_bytes).sum()
}

#[tokio::test]
async fn later_syncs_transfer_only_changes() {
    let place = TestDir::with_mirror();
    let names = "2030-01-02T00:00:00Z,PYSEC-2030-2\n2030-01-01T00:00:00Z,PYSEC-2030-1\n";
    let list = "osv-vulnerabilities.storage.googleapis.com/PyPI/modified_id.csv";
    place.put(list, names.as_bytes());
    place.put("secdb.alpinelinux.org/index.html", b"<a href=\"v3.19/\">v3.19/</a>");
    // Over HTTP, only archives can be used, not directories of records.
    let alma = "github.com/AlmaLinux/osv-database/archive/refs/heads/master.tar.gz";
    place.put(alma, &osv_zip(&["ALSA-2030_100"]));
    let server = Server::files(&place.path("mirror")).await;
    let first = run(&options(&place, &server, 1000), None).await;
    for driver in ["osv", "govulndb", "alpine", "debian", "alma", "kev", "epss"] {
        assert_eq!(*state(&first, driver), DriverState::Updated, "{driver}");
    }
    assert_eq!(received(&first), server.seen().1);

    let second = run(&options(&place, &server, 2000), Some(&first)).await;
    assert_eq!(received(&second), 0);
    assert!(!second.changed);
    // The directory produces the same generation as the server.
    let mut from_folder = place.options(3000);
    from_folder.cache_dir = place.path("other");
    let local = run(&from_folder, None).await;
    assert_eq!(opened(&local).generation(), opened(&first).generation());

    let record = String::from_utf8(testdata("osv/PYSEC-2030-1.json")).unwrap();
    let record = record.replacen("\"summary\":", "\"summary\": \"more\", \"other\":", 1);
    place.put(&PYPI.replace("all.zip", "PYSEC-2030-1.json"), record.as_bytes());
    let names = names.replace("2030-01-01", "2030-01-03");
    place.put(list, names.as_bytes());
    let third = run(&options(&place, &server, 4000), Some(&second)).await;
    assert_eq!(received(&third), (names.len() + record.len()) as u64);
    let found = opened(&third).by_id("PYSEC-2030-1").unwrap();
    assert_eq!(found[0].vulnerability.summary, "more");
}

/// CISA's server ignores `If-None-Match`.
#[tokio::test]
async fn conditional_requests_work_without_etags() {
    let place = TestDir::new();
    place.put(KEV, &testdata("kev.json"));
    let root = place.path("mirror");
    let server = Server::start(move |request| {
        let reply = file(&root, request);
        let modified = "Sat, 22 Aug 2026 00:00:00 GMT";
        match request.header("if-modified-since") == Some(modified) {
            true => Reply::new(304, ""),
            false => Reply::new(200, reply.body).with("last-modified", modified),
        }
    })
    .await;
    let mut options = options(&place, &server, 1000);
    options.drivers.insert("kev".into());
    let first = run(&options, None).await;
    let second = run(&options, Some(&first)).await;
    assert_eq!((state(&second, "kev"), received(&second)), (&DriverState::Unchanged, 0));
}
