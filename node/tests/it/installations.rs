//! An installation of each release opens completely: as it is, without its store, and from its backups.
//! `testdata/README.md` describes the fixtures.

use crate::released::check_answers;
use kedge::environment::Environment;
use kedge::offline::{OfflineCommand, run};
use kedge_artifact::time::Timestamp;
use kedge_cluster::offline::inspect::Inspection;
use kedge_model::cluster::LEVEL;
use kedge_policy::default::{DEFAULT_POLICY_ID, default_policy};
use kedge_testkit::node::TestNode;
use serde_json::{Value, json};
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};
use tempfile::TempDir;

const PASSWORD: &str = "compat-Throw-away-1";
const PASSPHRASE: &str = "compat backup passphrase";

fn releases() -> impl Iterator<Item = &'static str> {
    let lines = include_str!("../../../.ci/released.txt").lines();
    lines.filter(|line| !line.is_empty() && !line.starts_with('#'))
}

/// A copy of a release's data directory and backups.
struct Installation {
    release: &'static str,
    dir: TempDir,
}

impl Installation {
    fn unpack(release: &'static str) -> Self {
        let installation = Self { release, dir: TempDir::new().unwrap() };

        let unpacked = zstd::Decoder::new(installation.open("data.tar.zst")).unwrap();
        tar::Archive::new(unpacked).unpack(installation.dir.path()).unwrap();
        installation
    }

    fn open(&self, name: &str) -> fs::File {
        let fixtures = Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata/installations");
        fs::File::open(fixtures.join(self.release).join(name)).unwrap()
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// Returns the files of a directory, sorted by name.
    fn files(&self, directory: &str) -> Vec<PathBuf> {
        let entries = fs::read_dir(self.path(directory)).unwrap();
        let mut files: Vec<PathBuf> = entries.map(|entry| entry.unwrap().path()).collect();
        files.sort();
        files
    }

    /// Returns the offset of a clock that continues where the release stopped. Keys and sessions expire.
    fn clock_offset_ms(&self) -> i64 {
        let meta: Value =
            serde_json::from_slice(&fs::read(self.path("meta.json")).unwrap()).unwrap();
        let stopped_at: Timestamp = meta["until"].as_str().unwrap().parse().unwrap();

        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
        stopped_at.0 + 5_000 - i64::try_from(now.as_millis()).unwrap()
    }

    /// Starts a node on a data directory, and compares its responses with those of the release.
    async fn check(&self, directory: &str, is_asked: impl Fn(&str) -> bool) {
        let mut node = TestNode::start_with(|config| {
            config.data_dir = self.path(directory);
            config.clock_offset.add_ms(self.clock_offset_ms());
            config.work.analyze = false;
            config.work.feeds.sync = false;
        })
        .await;
        let admin = node.client("admin", PASSWORD);

        let answers = zstd::decode_all(self.open("answers.json.zst")).unwrap();
        check_answers(&admin, &serde_json::from_slice(&answers).unwrap(), is_asked).await;

        admin.until("/kedge/v1/cluster/status", |status| status["level"] == LEVEL).await;
        let rules = json!(default_policy().rule_sets);
        let path = format!("/v2/policies/{DEFAULT_POLICY_ID}");
        admin.until(&path, |stored| stored["policy"]["rule_sets"] == rules).await;

        node.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_data_directory_returns_the_same_responses() {
    for release in releases() {
        Installation::unpack(release).check("data", |_| true).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_log_without_the_store_and_its_snapshots_returns_the_same_responses() {
    for release in releases() {
        let installation = Installation::unpack(release);
        let replays_alike =
            Inspection::open(&installation.path("data")).unwrap().replays_alike().unwrap();
        assert_ne!(replays_alike, Some(false), "{release}");

        // A purged log starts at the oldest snapshot.
        let needed_count = usize::from(replays_alike.is_none());
        for snapshot in &installation.files("data/snapshots")[needed_count..] {
            fs::remove_file(snapshot).unwrap();
        }
        fs::remove_dir_all(installation.path("data/state")).unwrap();

        installation.check("data", |_| true).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_with_an_increment_returns_the_same_responses() {
    for release in releases() {
        let installation = Installation::unpack(release);
        let restore = OfflineCommand::Restore {
            files: installation.files("backup"),
            data_dir: Some(installation.path("restored")),
            config: None,
            passphrase_file: None,
            drill: false,
        };
        let passphrase = ("KEDGE_BACKUP_PASSPHRASE".to_owned(), PASSPHRASE.to_owned());
        run(restore, &mut Environment::from([passphrase]), &mut Vec::new()).unwrap();

        // The restored node is the first node of a new cluster.
        installation.check("restored", |name| !name.contains("/cluster/")).await;
    }
}
