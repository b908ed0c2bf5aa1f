//! Kills a sync or an import at arbitrary moments. Either the old or the new generation must be
//! usable, and the next run must clean up.
//!
//! Each test reruns itself as the process to kill. `KEDGE_TEST_KILLS` sets the number of kills.

use crate::server::Server;
use crate::support::{PYPI, TestDir, osv_zip};
use kedge_artifact::time::Timestamp;
use kedge_fetch::bundle::{self, PublicKey, SigningKey};
use kedge_fetch::{LocalStore, Options, open_file, sync};
use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::{Duration, Instant};

const DIR: &str = "KEDGE_TEST_KILL_DIR";
const MIRROR: &str = "KEDGE_TEST_KILL_MIRROR";
const NOW: &str = "KEDGE_TEST_KILL_NOW";

/// A timeout that an uninterrupted process never reaches.
const LONG: Duration = Duration::from_secs(600);

/// Returns how many processes a test kills.
fn kills() -> u64 {
    std::env::var("KEDGE_TEST_KILLS").map_or(4, |text| text.parse().unwrap())
}

/// In a worker process, returns the mirror and the time to use.
fn role() -> Option<(String, i64)> {
    Some((std::env::var(DIR).ok()?, std::env::var(NOW).unwrap().parse().unwrap()))
}

/// Reruns `test` as a worker and kills it after `life` if it is still running. Returns the elapsed
/// time.
fn work(test: &str, dir: &Path, mirror: &str, now: i64, life: Duration) -> Duration {
    let began = Instant::now();
    let mut child = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", test, "--nocapture", "--test-threads=1"])
        .env(DIR, dir)
        .env(MIRROR, mirror)
        .env(NOW, now.to_string())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let lines = BufReader::new(child.stdout.take().unwrap()).lines();
    let (sender, ended): (_, Receiver<()>) = channel();
    // The pipe closes when the process exits. Read all of it, because writing to a pipe without a
    // reader fails.
    let begun = std::thread::spawn(move || {
        let seen = lines.map_while(Result::ok).filter(|line| line.contains("@ done")).count() == 1;
        drop(sender);
        seen
    });
    let result = ended.recv_timeout(life);
    if result == Err(RecvTimeoutError::Timeout) {
        child.kill().unwrap();
    }
    let status = child.wait().unwrap();
    let done = begun.join().unwrap();
    assert!(done || !status.success(), "the worker did nothing");
    assert!(status.success() || result == Err(RecvTimeoutError::Timeout), "the worker failed");
    began.elapsed()
}

fn done() {
    std::io::stdout().write_all(b"\n@ done\n").unwrap();
}

/// Returns a deterministic moment within `whole`.
fn moment(round: u64, whole: Duration) -> Duration {
    let random = (round + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 40;
    whole.mul_f64(random as f64 / f64::from(1 << 24))
}

/// Checks that the current generation after a kill is intact and was built at one of `times`.
fn check(store: &LocalStore, times: [i64; 2]) -> i64 {
    let current = store.current().unwrap().unwrap();
    current.verify().unwrap();
    let built = current.manifest().built.0;
    assert!(times.contains(&built), "{built} is not one of {times:?}");
    built
}

/// Returns the files that an idle store should not contain.
fn leftovers(store: &Path) -> Vec<String> {
    let mut found = Vec::new();
    let mut folders = vec![store.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                folders.push(path);
            } else {
                found.push(path.strip_prefix(store).unwrap().display().to_string());
            }
        }
    }
    let bodies = found.iter().filter(|name| name.contains("/bodies/")).count();
    let notes: BTreeSet<String> = found
        .iter()
        .filter(|name| name.contains("/notes/") && name.ends_with(".json"))
        .flat_map(|name| {
            let text = std::fs::read_to_string(store.join(name)).unwrap();
            let note: serde_json::Value = serde_json::from_str(&text).unwrap();
            let lists = note["lists"].as_array().cloned().unwrap_or_default();
            lists.into_iter().chain([note["digest"].clone()]).map(|d| d.to_string())
        })
        .collect();
    assert_eq!(bodies, notes.len(), "bodies that nothing names");
    let is_known = |name: &String| {
        ["current.json", "lock", "incoming.lock", "raw/lock"].contains(&name.as_str())
            || name.starts_with("generations/")
            || name.starts_with("segments/")
            || name.contains("/bodies/")
            || (name.contains("/notes/") && name.ends_with(".json"))
    };
    found.retain(|name| !is_known(name));
    found
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_killed_sync() {
    if let Some((dir, now)) = role() {
        let store = LocalStore::open(Path::new(&dir)).unwrap();
        let previous = store.current().unwrap().map(Arc::new);
        let mut options = Options::new(store.dir().join("raw"), store.scratch(), Timestamp(now));
        options.mirror = Some(std::env::var(MIRROR).unwrap().parse().unwrap());
        let outcome = sync(&options, previous).await.unwrap();
        store.install(outcome.dataset.unwrap().manifest(), &options.output, false).unwrap();
        let _ = std::fs::remove_dir_all(&options.output);
        return done();
    }
    let place = TestDir::with_mirror();
    place.put("secdb.alpinelinux.org/index.html", b"v3.19/");
    let server = Server::files(&place.path("mirror")).await;
    let test = "kill::a_killed_sync";
    let dir = place.path("store");
    let run = |now, life| work(test, &dir, &server.url, now, life);
    run(1, LONG);
    let store = LocalStore::open(&dir).unwrap();
    let (mut built, mut taken_over, mut whole) = (1, 0, LONG);
    for round in 0..=kills() {
        // Change both a rebuilt archive and a plain document in each round.
        let names = ["PYSEC-2030-1", "PYSEC-2030-2"];
        place.put(PYPI, &osv_zip(&names[..1 + (round % 2) as usize]));
        let epss = format!(
            "#model_version:v1,score_date:2030-01-01T00:00:00Z\ncve,epss,percentile\nCVE-2030-1111,0.{round},0.5\n"
        );
        place.put("epss.cyentia.com/epss_scores-current.csv.gz", epss.as_bytes());
        let now = 2 + round as i64;
        if round == 0 {
            // Run without a kill, to measure the duration.
            whole = run(now, LONG);
        } else {
            run(now, moment(round, whole));
            taken_over += u64::from(check(&store, [built, now]) == now);
        }
        built = check(&store, [built, now]);
    }
    println!("{} synchronisations killed, {taken_over} with the new generation in use", kills());
    run(1_000_000, LONG);
    assert_eq!(check(&store, [1_000_000; 2]), 1_000_000);
    assert_eq!(leftovers(&dir), Vec::<String>::new());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_killed_import() {
    if let Some((dir, now)) = role() {
        let store = LocalStore::open(Path::new(&dir)).unwrap();
        let keys = std::fs::read(Path::new(&dir).with_extension("pem")).unwrap();
        let keys = PublicKey::all_from_pem(&keys).unwrap();
        let file = Path::new(&dir).with_extension(now.to_string());
        bundle::import(&store, &file, &keys, false).unwrap();
        return done();
    }
    let place = TestDir::with_mirror();
    let (dir, test) = (place.path("store"), "kill::a_killed_import");
    let (key, _) = SigningKey::generate().unwrap();
    std::fs::write(dir.with_extension("pem"), key.public().to_pem()).unwrap();
    let made = |now: i64| {
        let (place, out) = (&place, dir.with_extension(now.to_string()));
        let key = &key;
        async move {
            let file = place.export(now).await;
            bundle::write(&open_file(&file).unwrap(), None, key, &out).unwrap();
        }
    };
    made(1).await;
    work(test, &dir, "", 1, LONG);
    let store = LocalStore::open(&dir).unwrap();
    let (mut built, mut taken_over, mut whole) = (1, 0, LONG);
    for round in 0..=kills() {
        let now = 2 + round as i64;
        made(now).await;
        if round == 0 {
            whole = work(test, &dir, "", now, LONG);
        } else {
            work(test, &dir, "", now, moment(round, whole));
            taken_over += u64::from(check(&store, [built, now]) == now);
        }
        built = check(&store, [built, now]);
    }
    println!("{} imports killed, {taken_over} with the new generation in use", kills());
    made(1_000_000).await;
    work(test, &dir, "", 1_000_000, LONG);
    assert_eq!(check(&store, [1_000_000; 2]), 1_000_000);
    assert_eq!(leftovers(&dir), Vec::<String>::new());
}
