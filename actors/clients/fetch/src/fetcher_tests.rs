//! Tests every fetch method against a small local server, checking both the content and the
//! requests made.

use crate::cache::RawCache;
use crate::content::Base;
use crate::fetcher::{fetch, requests};
use crate::http::{Http, RequestStats};
use crate::location::Location;
use crate::options::{Connection, Options};
use crate::records::Writer;
use crate::server::{Reply, Request, Server, file};
use crate::site::Site;
use crate::token::Token;
use kedge_artifact::time::{DAY_MS, Timestamp};
use kedge_feeds::Source;
use kedge_feeds::dataset::InputManifest;
use kedge_feeds::source::{Document, Documents, Format, Paging, Repository, Updates};
use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

const ANY: Source = Source {
    name: "any",
    description: "",
    license: "",
    attribution: "",
    is_redistributable: true,
    base_url: "https://upstream.example",
    documents: Documents::CsafArchive(&["new/", "old/"]),
    format: Format::Osv,
    interval_minutes: 60,
    document_bytes_max: 1 << 20,
    keeps_retired: false,
    default_enabled: true,
};

static CSAF: Source = Source { document_bytes_max: 4 << 20, ..ANY };
static OSV: Source = Source { documents: Documents::Listed(&[EXPORT]), ..ANY };
const EXPORT: Document = Document {
    path: "PyPI/all.zip",
    ecosystem: None,
    directory: Some("PyPI"),
    updates: Updates::ModifiedIds,
};
static AMONG: Source = Source {
    documents: Documents::Listed(&[Document {
        updates: Updates::ByPrefix { folder: "GIT", prefix: "PSF-" },
        ..EXPORT
    }]),
    ..ANY
};
static PACKED: Source = Source {
    format: Format::Oval(kedge_feeds::source::Dialect::Suse),
    documents: Documents::Listed(&[Document {
        path: "oval/15.xml.bz2",
        updates: Updates::Whole,
        ..EXPORT
    }]),
    ..ANY
};
static NVD: Source =
    Source { documents: Documents::Pages(Paging::Nvd { path: "cves/2.0" }), ..ANY };
static BODHI: Source =
    Source { documents: Documents::Pages(Paging::Bodhi { path: "updates/?status=stable" }), ..ANY };
static GITHUB: Source =
    Source { documents: Documents::Pages(Paging::GitHub { path: "graphql", query: "{x}" }), ..ANY };
static AMAZON: Source = Source {
    documents: Documents::Repositories(&[Repository { path: "2/mirror.list", release: "2" }]),
    ..ANY
};

static POINTER: Source = Source { documents: Documents::Pointer("v1/latest.json"), ..ANY };

type Records = Vec<(String, String)>;

/// A served directory, a cache, and a stand-in for the segment from the previous fetch.
struct Fixture(tempfile::TempDir, Mutex<(Vec<InputManifest>, Records)>);

/// The result of fetching one document.
struct FetchedDocument {
    /// Names and contents of the records, or the whole document with an empty name.
    records: Vec<(String, String)>,
    seen: RequestStats,
}

impl FetchedDocument {
    fn text(&self) -> String {
        self.records.iter().map(|(name, text)| format!("{name}={text} ")).collect()
    }
}

impl Fixture {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap(), Mutex::default())
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join("served").join(name)
    }

    fn put(&self, name: &str, bytes: impl AsRef<[u8]>) {
        fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        fs::write(self.path(name), bytes).unwrap();
    }

    fn archive(&self, name: &str, records: &[(&str, &str)]) {
        fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        let mut writer = Writer::create(&self.path(name)).unwrap();
        records.iter().for_each(|(name, text)| writer.add(name, text.as_bytes()).unwrap());
        writer.finish().unwrap();
    }

    fn options(&self, base: &str, day: i64) -> Options {
        let cache = self.0.path().join("cache");
        let mut options = Options::new(cache, "/none".into(), Timestamp(day * DAY_MS));
        options.bases.insert("any".into(), base.parse().unwrap());
        options.pause_ms = 1;
        options
    }

    async fn get(
        &self,
        source: &'static Source,
        options: &Options,
    ) -> Result<FetchedDocument, String> {
        let cache = RawCache::open(&options.cache_dir).unwrap().driver(source.name).unwrap();
        let http = Http::new(options, source).unwrap();
        let (previous, kept) = self.1.lock().unwrap().clone();
        let site = Site { previous: &previous, ..Site::new(options, source, &http, &cache) };
        let requests = requests(&site).await.map_err(|error| error.to_string())?;
        assert_eq!(requests.len(), 1);
        let fetched = fetch(&site, &requests[0]).await;
        let content = fetched.result.map_err(|error| error.to_string())?.ok_or("absent")?;
        let mut all = match &content.base {
            Base::Body => records(&cache.body(&content.digest)),
            Base::Download { path, .. } => records(path),
            Base::Copied(files) => files.iter().flat_map(|file| records(&file.path)).collect(),
            Base::Segment => kept,
            Base::Empty => Vec::new(),
        };
        if let Base::Download { key, .. } = &content.base {
            cache.end_partial(key).unwrap();
        }
        let id =
            |name: &str| Path::new(name).file_stem().map(|it| it.to_string_lossy().to_uppercase());
        all.retain(|(name, _)| id(name).is_none_or(|id| !content.removed.contains(&id)));
        all.extend(content.changes.iter().flat_map(|path| records(path)));
        all.sort();
        let input = serde_json::json!({
            "document": requests[0].document, "location": fetched.location, "fetched": options.now,
            "bytes": 0, "digest": content.digest, "normalizer": 0, "records": 0, "rows": 0, "skipped": 0,
        });
        *self.1.lock().unwrap() = (vec![serde_json::from_value(input).unwrap()], all.clone());
        // Sweep as a real sync does. Data that the next sync needs must survive.
        cache.sweep(true).unwrap();
        Ok(FetchedDocument { records: all, seen: http.seen() })
    }

    async fn fetch(
        &self,
        source: &'static Source,
        base: &str,
        day: i64,
    ) -> Result<FetchedDocument, String> {
        self.get(source, &self.options(base, day)).await
    }
}

/// Returns the members of an archive that [`Writer`] created. Any other file is returned as one
/// record with an empty name.
pub(crate) fn records(path: &Path) -> Records {
    let Ok(plain) = zstd::decode_all(File::open(path).unwrap()) else {
        return vec![(String::new(), fs::read_to_string(path).unwrap())];
    };
    let member = |mut entry: tar::Entry<'_, &[u8]>| {
        let mut text = String::new();
        entry.read_to_string(&mut text).unwrap();
        (entry.path().unwrap().display().to_string(), text)
    };
    tar::Archive::new(&plain[..]).entries().unwrap().map(|entry| member(entry.unwrap())).collect()
}

fn day(day: u32) -> String {
    format!("2026-01-{day:02}T00:00:00+00:00")
}

#[tokio::test]
async fn a_csaf_provider_is_followed_record_by_record() {
    let place = Fixture::new();
    place.put("archive_latest.txt", "csaf_2026-01-03.tar.zst\n");
    place.archive(
        "csaf_2026-01-03.tar.zst",
        &[("2025/b.json", "1"), ("2025/a.json", "1"), ("2024/c.json", "1")],
    );
    let row = |name: &str, at: u32| format!("\"{name}\",\"{}\"\n", day(at));
    // `a` has changed since the archive was made.
    let rows = [row("2025/a.json", 4), row("2025/b.json", 2), row("2024/c.json", 1)].concat();
    place.put("changes.csv", &rows);
    place.put("deletions.csv", "");
    place.put("2025/a.json", "2");
    let server = Server::files(&place.path("")).await;
    let first = place.fetch(&CSAF, &server.url, 5).await.unwrap();
    assert_eq!(first.text(), "2024/c.json=1 2025/a.json=2 2025/b.json=1 ");
    let again = place.fetch(&CSAF, &server.url, 6).await.unwrap();
    assert_eq!((again.text(), again.seen.received_bytes), (first.text(), 0));
    // One record is added and one deleted. The archive is not needed for that.
    place.put("2026/d.json", "3");
    place.put("changes.csv", [row("2026/d.json", 7), rows].concat());
    place.put("deletions.csv", row("2024/c.json", 7));
    fs::remove_file(place.path("csaf_2026-01-03.tar.zst")).unwrap();
    server.seen();
    let third = place.fetch(&CSAF, &server.url, 8).await.unwrap();
    assert_eq!(third.text(), "2025/a.json=2 2025/b.json=1 2026/d.json=3 ");
    let lists = fs::read(place.path("changes.csv")).unwrap().len() + row("2024/c.json", 7).len();
    assert_eq!(server.seen().1, lists as u64 + 1, "the lists and one record of one byte");
    // Read the directory directly, with individual records instead of the missing archive.
    let folder = place.path("").display().to_string();
    fs::remove_file(place.path("archive_latest.txt")).unwrap();
    fs::remove_file(place.path("changes.csv")).unwrap();
    let local = place.fetch(&CSAF, &folder, 8).await.unwrap();
    assert_eq!(local.text(), "2025/a.json=2 2026/d.json=3 ");
}

#[tokio::test]
async fn only_a_mirror_of_a_csaf_provider_may_lack_the_list_of_changes() {
    for (has_empty_list, mirrored) in [(false, false), (true, false), (false, true)] {
        let place = Fixture::new();
        place.put("archive_latest.txt", "csaf_2026-01-03.tar.zst");
        place.archive("csaf_2026-01-03.tar.zst", &[("a.json", "1")]);
        if has_empty_list {
            place.put("changes.csv", "");
        }

        let options = place.options(&place.path("").display().to_string(), 5);
        let cache = RawCache::open(&options.cache_dir).unwrap().driver(CSAF.name).unwrap();
        let http = Http::new(&options, &CSAF).unwrap();
        let site = Site { mirrored, ..Site::new(&options, &CSAF, &http, &cache) };
        let fetched = fetch(&site, &requests(&site).await.unwrap()[0]).await;

        assert_eq!(fetched.result.is_ok(), mirrored, "{:?}", fetched.result);
    }
}

#[tokio::test]
async fn old_deletions_and_missing_records_do_not_stop_incremental_updates() {
    let place = Fixture::new();
    let row = |name: &str, at: u32| format!("{name}.json,{}\n", day(at));
    place.put("archive_latest.txt", "csaf_2026-01-03.tar.zst");
    place.archive("csaf_2026-01-03.tar.zst", &[("a.json", "1"), ("b.json", "1")]);
    place.put("changes.csv", [row("a", 4), row("b", 4)].concat());
    let deletions: String = (0..40_000).map(|n| row(&format!("old-{n}"), 1)).collect();
    place.put("deletions.csv", deletions);
    // The first of the newer records is not there yet.
    place.put("b.json", "2");
    let server = Server::files(&place.path("")).await;
    assert_eq!(place.fetch(&CSAF, &server.url, 5).await.unwrap().text(), "a.json=1 b.json=2 ");
    place.put("a.json", "2");
    assert_eq!(place.fetch(&CSAF, &server.url, 6).await.unwrap().text(), "a.json=2 b.json=2 ");
    place.put("b.json", "3");
    place.put("changes.csv", [row("b", 7), row("a", 4)].concat());
    let next = place.fetch(&CSAF, &server.url, 8).await.unwrap();
    assert_eq!(next.text(), "a.json=2 b.json=3 ");
    assert_eq!(next.seen.received_bytes, 2 * row("a", 4).len() as u64 + 1);
}

#[tokio::test]
async fn an_empty_or_missing_page_is_not_the_end() {
    let records = [("CVE-1", 1), ("CVE-2", 2), ("CVE-3", 3)];
    let empty = r#"{"startIndex":2,"totalResults":3,"vulnerabilities":[]}"#;
    for (reply, cause) in [(Reply::new(200, empty), "is empty"), (Reply::new(404, ""), "not found")]
    {
        let (place, second_pages) = (Fixture::new(), AtomicUsize::new(0));
        let server = Server::start(move |request| {
            let is_second = query(request, "startIndex") == Some("2");
            match is_second && second_pages.fetch_add(1, Ordering::SeqCst) == 0 {
                true => reply.clone(),
                false => nvd(&records, request),
            }
        })
        .await;
        let error = place.fetch(&NVD, &server.url, 20_460).await.err().unwrap();
        assert!(error.contains(cause), "{error}");
        server.seen();
        assert_eq!(place.fetch(&NVD, &server.url, 20_460).await.unwrap().records.len(), 3);
        assert_eq!(server.seen().0.len(), 1, "the first page is kept");
    }
}

#[tokio::test]
async fn an_export_is_downloaded_once_and_then_updated_from_its_list() {
    let place = Fixture::new();
    let id = |n: usize| format!("PYSEC-{n}");
    let names: Vec<String> = (0..2000).map(|n| format!("{}.json", id(n))).collect();
    place.archive("PyPI/all.zip", &names.iter().map(|name| (&**name, "1")).collect::<Vec<_>>());
    let rows: String = (0..2000).map(|n| format!("2026-01-01T00:00:00Z,{}\n", id(n))).collect();
    place.put("PyPI/modified_id.csv", &rows);
    let server = Server::files(&place.path("")).await;
    let first = place.fetch(&OSV, &server.url, 5).await.unwrap();
    assert_eq!(first.records.len(), 2000);
    assert_eq!(place.fetch(&OSV, &server.url, 5).await.unwrap().seen.received_bytes, 0);
    place.put("PyPI/PYSEC-7.json", "22");
    let moved = rows.replace("2026-01-01T00:00:00Z,PYSEC-7\n", "");
    place.put("PyPI/modified_id.csv", format!("2026-01-06T00:00:00Z,PYSEC-7\n{moved}"));
    let next = place.fetch(&OSV, &server.url, 6).await.unwrap();
    let changed: Vec<_> = next.records.iter().filter(|(_, text)| text != "1").collect();
    assert_eq!(changed, [&("PYSEC-7.json".to_owned(), "22".to_owned())]);
    assert_eq!(next.seen.received_bytes, crate::limits::LIST_BEGINNING_BYTES + 2);
    assert_eq!(place.fetch(&OSV, &server.url, 7).await.unwrap().seen.received_bytes, 0);
    // A truncated list must not remove records.
    let half = rows.len() / 2;
    place.put("PyPI/modified_id.csv", &rows[..rows[..half].rfind('\n').unwrap() + 1]);
    assert_eq!(place.fetch(&OSV, &server.url, 8).await.unwrap().records.len(), 2000);
    place.put("PyPI/modified_id.csv", "2026-01-01T00:00:00Z,PYSEC-1\n2026-01-01T");
    let error = place.fetch(&OSV, &server.url, 8).await.err().unwrap();
    assert!(error.contains("row without a time"), "{error}");
    // A mirror without individual records requires the archive again.
    place.archive("PyPI/all.zip", &[("PYSEC-9.json", "3")]);
    place.put("PyPI/modified_id.csv", "2026-01-09T00:00:00Z,PYSEC-9\n");
    let last = place.fetch(&OSV, &server.url, 9).await.unwrap();
    assert_eq!(last.text(), "PYSEC-9.json=3 ");
    // A mirror whose archive was replaced by hand, with the old list.
    place.archive("PyPI/all.zip", &[("PYSEC-10.json", "4")]);
    let last = place.fetch(&OSV, &server.url, 9).await.unwrap();
    assert_eq!(last.text(), "PYSEC-10.json=4 ");
}

/// Returns the value of a query parameter.
fn query<'a>(request: &'a Request, name: &str) -> Option<&'a str> {
    let pairs = request.target.split_once('?')?.1.split('&');
    pairs.filter_map(|pair| pair.split_once('=')).find(|(n, _)| *n == name).map(|(_, v)| v)
}

/// Simulates NVD's API, with two records per page and filtering by modification time.
fn nvd(records: &[(&str, u32)], request: &Request) -> Reply {
    let records: Vec<_> = records
        .iter()
        .filter(|(_, at)| {
            let begin = query(request, "lastModStartDate").map(|text| text[8..10].to_owned());
            begin.is_none_or(|begin| *at >= begin.parse().unwrap())
        })
        .collect();
    let start: usize = query(request, "startIndex").unwrap().parse().unwrap();
    let page: Vec<String> = records
        .iter()
        .skip(start)
        .take(2)
        .map(|(id, at)| {
            format!("{{\"cve\":{{\"id\":\"{id}\",\"lastModified\":\"{}\"}}}}", &day(*at)[..19])
        })
        .collect();
    let (total, page) = (records.len(), page.join(","));
    let text =
        format!("{{\"startIndex\":{start},\"totalResults\":{total},\"vulnerabilities\":[{page}]}}");
    Reply::new(200, text)
}

#[tokio::test]
async fn nvd_paging_resumes_and_then_fetches_only_changes() {
    let place = Fixture::new();
    let records = Arc::new(Mutex::new(vec![
        ("CVE-1", 1),
        ("CVE-2", 2),
        ("CVE-3", 3),
        ("CVE-4", 4),
        ("CVE-5", 5),
    ]));
    let (down, known) = (Arc::new(AtomicUsize::new(1)), Arc::clone(&records));
    let is_down = Arc::clone(&down);
    let server = Server::start(move |request| {
        let is_first = query(request, "startIndex") == Some("0");
        match is_first || is_down.load(Ordering::SeqCst) == 0 {
            true => nvd(&known.lock().unwrap(), request),
            false => Reply::new(403, "too many requests"),
        }
    })
    .await;
    let error = place.fetch(&NVD, &server.url, 20_460).await.err().unwrap();
    assert!(error.contains("403"), "{error}");
    assert_eq!(server.seen().0.len(), 1 + 4, "403 means to wait and ask again");
    down.store(0, Ordering::SeqCst);
    // 2026-01-07 is day 20,460.
    let first = place.fetch(&NVD, &server.url, 20_460).await.unwrap();
    assert_eq!(first.records.len(), 5);
    let asked = server.seen().0;
    assert_eq!(asked.iter().filter_map(|r| query(r, "startIndex")).collect::<Vec<_>>(), ["2", "4"]);
    records.lock().unwrap().extend([("CVE-6", 8), ("CVE-2", 9)]);
    let next = place.fetch(&NVD, &server.url, 20_463).await.unwrap();
    assert_eq!(next.records.len(), 6);
    assert!(next.records[1].1.contains("2026-01-09"), "the newer record wins");
    let asked = &server.seen().0;
    assert_eq!(asked.len(), 1);
    assert_eq!(query(&asked[0], "lastModEndDate"), Some("2026-01-10T00:00:00Z"));
}

#[tokio::test]
async fn a_file_or_folder_in_place_of_an_api() {
    let place = Fixture::new();
    let page = |updates: &str| format!("{{\"page\":1,\"pages\":1,\"updates\":[{updates}]}}");
    let one = "{\"alias\":\"F-1\",\"date_pushed\":\"2020-01-01 00:00:00\"}";
    let two = "{\"alias\":\"F-2\",\"date_pushed\":\"2020-01-02 00:00:00\"}";
    place.put("updates/index.json", page(one));
    let server = Server::files(&place.path("")).await;
    let first = place.fetch(&BODHI, &server.url, 20_000).await.unwrap();
    assert_eq!(first.text(), format!("F-1.json={{\"updates\":[{one}]}} "));
    assert_eq!(place.fetch(&BODHI, &server.url, 20_001).await.unwrap().seen.received_bytes, 0);
    // The file is the complete data, so records that it no longer has are removed.
    place.put("updates/index.json", page(two));
    let next = place.fetch(&BODHI, &server.url, 20_002).await.unwrap();
    assert_eq!(next.text(), format!("F-2.json={{\"updates\":[{two}]}} "));
    place.put("updates/more.json", page(one));
    let folder = place.path("").display().to_string();
    assert_eq!(place.fetch(&BODHI, &folder, 20_003).await.unwrap().records.len(), 2);
    place.put("cves/2.0", "<!DOCTYPE html>down for maintenance");
    let error = place.fetch(&NVD, &server.url, 20_003).await.err().unwrap();
    assert!(error.contains("web page"), "{error}");
}

#[tokio::test]
async fn a_token_is_sent_only_to_its_own_host() {
    let answer = |request: &Request| match request.method.as_str() {
        "POST" => Reply::new(
            200,
            r#"{"data":{"securityAdvisories":{"pageInfo":{"hasNextPage":false},"nodes":[{"ghsaId":"GHSA-1"}]}}}"#,
        ),
        _ => Reply::new(404, ""),
    };
    let other = Server::start(answer).await;
    let target = format!("{}/moved", other.url);
    let own = Server::start(move |_| Reply::new(307, "").with("location", target.clone())).await;
    let place = Fixture::new();
    let mut options = place.options(&own.url, 1);
    let token = Some(Token::new("hunter2".into()));
    options.connections.insert("any".into(), Connection { token, ..Connection::default() });
    assert!(!format!("{options:?}").contains("hunter2"));
    assert_eq!(place.get(&GITHUB, &options).await.unwrap().records.len(), 1);
    let sent = own.seen().0;
    assert_eq!(sent[0].header("authorization"), Some("Bearer hunter2"));
    assert!(sent[0].body.contains("\"query\":\"{x}\""), "{}", sent[0].body);
    assert_eq!(other.seen().0[0].header("authorization"), None);
    // The global mirror is not the feed's own host.
    options.bases.clear();
    options.mirror = Some(Location::Web(other.url.parse().unwrap()));
    place.get(&GITHUB, &options).await.unwrap();
    assert!(other.seen().0.iter().all(|request| request.header("authorization").is_none()));
}

#[tokio::test]
async fn a_repository_leads_to_its_updateinfo() {
    let place = Fixture::new();
    let repomd = |sum: &str| {
        format!(
            "<repomd><data type=\"updateinfo\"><checksum type=\"sha256\">{sum}</checksum>\
             <location href=\"repodata/updateinfo.xml.gz\"/></data></repomd>"
        )
    };
    place.put("2/mirror.list", "https://evil.example/x\nhttps://upstream.example/2/abc/x86_64\n");
    place.put("2/abc/x86_64/repodata/updateinfo.xml.gz", "<updates/>");
    let sum = crate::cache::digest_of(&place.path("2/abc/x86_64/repodata/updateinfo.xml.gz"));
    place.put("2/abc/x86_64/repodata/repomd.xml", repomd(&sum.unwrap().0));
    let server = Server::files(&place.path("")).await;
    let first = place.fetch(&AMAZON, &server.url, 1).await.unwrap();
    assert_eq!(first.text(), "=<updates/> ");
    assert_eq!(place.fetch(&AMAZON, &server.url, 2).await.unwrap().seen.received_bytes, 0);
    let folder = place.path("").display().to_string();
    assert_eq!(place.fetch(&AMAZON, &folder, 2).await.unwrap().text(), "=<updates/> ");
    place.put("2/abc/x86_64/repodata/repomd.xml", repomd(&"0".repeat(64)));
    let error = place.fetch(&AMAZON, &server.url, 3).await.err().unwrap();
    assert!(error.contains("published checksum"), "{error}");
}

#[tokio::test]
async fn a_document_may_be_packed_in_another_way() {
    let place = Fixture::new();
    let server = Server::files(&place.path("")).await;
    for name in ["oval/15.xml", "oval/15.xml.gz"] {
        place.put(name, name);
        let found = place.fetch(&PACKED, &server.url, 1).await.unwrap();
        assert_eq!(found.text(), format!("={name} "));
    }
    assert_eq!(place.fetch(&PACKED, &server.url, 1).await.unwrap().seen.received_bytes, 0);
    // A more complete document is preferred, and never replaced by the other one.
    place.put("oval/15-affected.xml.gz", "more");
    assert_eq!(place.fetch(&PACKED, &server.url, 1).await.unwrap().text(), "=more ");
    fs::remove_file(place.path("oval/15-affected.xml.gz")).unwrap();
    assert_eq!(place.fetch(&PACKED, &server.url, 1).await.err().as_deref(), Some("absent"));
}

#[tokio::test]
async fn a_publisher_that_moved_is_found_at_either_place() {
    let place = Fixture::new();
    let provider = |folder: &str, record: &str| {
        place.put(&format!("{folder}archive_latest.txt"), "a.tar.zst");
        place.archive(&format!("{folder}a.tar.zst"), &[("2030/a.json", record)]);
        place.put(&format!("{folder}changes.csv"), format!("2030/a.json,{}\n", day(1)));
    };
    let server = Server::files(&place.path("")).await;
    provider("", "1");
    assert_eq!(place.fetch(&CSAF, &server.url, 1).await.unwrap().text(), "2030/a.json=1 ");
    provider("old/", "2");
    assert_eq!(place.fetch(&CSAF, &server.url, 1).await.unwrap().text(), "2030/a.json=2 ");
    provider("new/", "3");
    assert_eq!(place.fetch(&CSAF, &server.url, 1).await.unwrap().text(), "2030/a.json=3 ");
    // A server that returns 403 for missing files.
    let root = place.path("");
    let strict = Server::start(move |request| match request.target.starts_with("/new/") {
        true => Reply::new(403, ""),
        false => file(&root, request),
    });
    let found = place.fetch(&CSAF, &strict.await.url, 1).await.unwrap();
    assert_eq!(found.text(), "2030/a.json=2 ");
}

#[tokio::test]
async fn records_with_a_prefix_are_fetched_individually() {
    let place = Fixture::new();
    let server = Server::files(&place.path("")).await;
    place.archive("PyPI/all.zip", &[("PSF-1.json", "old")]);
    assert_eq!(place.fetch(&AMONG, &server.url, 1).await.unwrap().text(), "PSF-1.json=old ");
    let rows = "2026-01-02T00:00:00Z,PSF-1\n2026-01-01T00:00:00Z,CVE-2030-1\n";
    place.put("GIT/modified_id.csv", rows);
    place.put("GIT/PSF-1.json", "1");
    place.archive("GIT/all.zip", &[("PSF-1.json", "1"), ("CVE-2030-1.json", "2")]);
    server.seen();
    assert_eq!(place.fetch(&AMONG, &server.url, 2).await.unwrap().text(), "PSF-1.json=1 ");
    assert_eq!(server.seen().1, rows.len() as u64 + 1, "nobody needs the archive for that");
    assert_eq!(place.fetch(&AMONG, &server.url, 3).await.unwrap().seen.received_bytes, 0);
    // Without individual records, the archive is used and the parser filters it.
    fs::remove_file(place.path("GIT/PSF-1.json")).unwrap();
    place.put("GIT/modified_id.csv", rows.replace("01-02", "01-03"));
    assert_eq!(place.fetch(&AMONG, &server.url, 4).await.unwrap().records.len(), 2);
}

#[tokio::test]
async fn a_wrong_key_is_not_reported_as_a_missing_document() {
    let refused = Server::start(|_| Reply::new(404, "").with("message", "Invalid apiKey.")).await;
    let place = Fixture::new();
    let error = place.fetch(&NVD, &refused.url, 1).await.err().unwrap();
    assert!(error.contains("Invalid apiKey; set another token"), "{error}");
    let missing = Server::start(|_| Reply::new(404, "")).await;
    assert_eq!(place.fetch(&NVD, &missing.url, 1).await.err().unwrap(), "absent");
}

#[tokio::test]
async fn a_pointer_leads_to_the_newest_document() {
    let place = Fixture::new();
    place.put("v1/2030.json", "{\"a\":1}");
    let sum = crate::cache::digest_of(&place.path("v1/2030.json")).unwrap().0;
    let pointer = |url: &str| format!("{{\"latest_url\":\"{url}\",\"sha256\":\"{sum}\"}}");
    place.put("v1/latest.json", pointer("https://upstream.example/v1/2030.json"));
    let server = Server::files(&place.path("")).await;
    let first = place.fetch(&POINTER, &server.url, 1).await.unwrap();
    assert_eq!(first.text(), "={\"a\":1} ");
    assert_eq!(place.fetch(&POINTER, &server.url, 2).await.unwrap().seen.received_bytes, 0);
    place.put("v1/latest.json", pointer("https://elsewhere.example/v1/2030.json"));
    let error = place.fetch(&POINTER, &server.url, 3).await.err().unwrap();
    assert!(error.contains("does not point to a document under"), "{error}");
}

#[tokio::test]
async fn downloads_resume_after_a_kill() {
    let place = Fixture::new();
    place.put("PyPI/all.zip", "PK\u{3}\u{4} long enough");
    let root = place.path("");
    let server = Server::start(move |request| file(&root, request)).await;
    let url = format!("{}/PyPI/all.zip", server.url).parse().unwrap();
    let options = place.options(&server.url, 1);
    let cache = RawCache::open(&options.cache_dir).unwrap().driver("any").unwrap();
    let http = Http::new(&options, &OSV).unwrap();
    let whole = || http.download(&cache, &url, 1 << 20, None);
    assert!(matches!(whole().await, Ok(crate::http::FetchOutcome::Fresh(..))));
    let received = http.seen().received_bytes;
    // Simulate a crash: the file is complete but has not been added to the cache.
    let Ok(crate::http::FetchOutcome::Fresh(path, _)) = whole().await else { panic!() };
    assert_eq!(http.seen().received_bytes, received);
    assert_eq!(fs::read(path).unwrap(), fs::read(place.path("PyPI/all.zip")).unwrap());
    // Simulate a download that was interrupted halfway.
    let partial = cache.partial(url.as_str());
    File::options().write(true).open(partial).unwrap().set_len(5).unwrap();
    assert!(matches!(whole().await, Ok(crate::http::FetchOutcome::Fresh(..))));
    assert_eq!(http.seen().received_bytes, received * 2 - 5);
}
