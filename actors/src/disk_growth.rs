//! Measures how fast this node's data grows, from one sample a day.
//!
//! A sample covers the blobs, the state, its snapshots and the image index. It excludes data that
//! is replaced instead of accumulated: feed generations, the log and the other caches.

use crate::limits::{DISK_HISTORY_BYTES_MAX, DISK_HISTORY_DAYS, DISK_SAMPLES_MIN};
use crate::runtime::fault::Fault;
use kedge_artifact::time::{DAY_MS, Timestamp};
use kedge_cluster::Handle;
use kedge_state::{feed, feed_sync};
use kedge_storage::blobs::BlobDigest;
use kedge_storage::private_files;
use serde::{Deserialize, Serialize};
use std::collections::HashSet;
use std::io;
use std::path::{Path, PathBuf};

/// Nodes exchange this type as JSON.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskGrowth {
    /// Bytes that can be written before the node rejects writes; `None` if unknown.
    pub room_bytes: Option<u64>,
    pub samples_count: usize,
    /// 0 if the data shrinks, and `None` if there are too few samples.
    pub daily_bytes: Option<u64>,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Sample {
    /// Days since 1970.
    day: i64,
    bytes: u64,
}

/// Blocks on disk I/O.
#[must_use]
pub fn current(handle: &Handle, now: Timestamp) -> DiskGrowth {
    let samples = load(&file(handle), now.0 / DAY_MS);
    DiskGrowth {
        room_bytes: Some(handle.disk_room_bytes()).filter(|bytes| *bytes != u64::MAX),
        samples_count: samples.len(),
        daily_bytes: daily_bytes(&samples),
    }
}

/// Stores today's sample. Returns false if it already exists. Blocks on disk I/O.
pub(crate) fn record(handle: &Handle, now: Timestamp) -> Result<bool, Fault> {
    let (path, day) = (file(handle), now.0 / DAY_MS);
    let mut samples = load(&path, day);
    if samples.last().is_some_and(|last| last.day == day) {
        return Ok(false);
    }
    samples.push(Sample { day, bytes: measure(handle)? });
    let json = serde_json::to_vec(&samples).map_err(failed)?;
    private_files::write_open(&path, &json).map_err(failed)?;
    Ok(true)
}

fn failed(error: impl std::fmt::Display) -> Fault {
    Fault::transient("cache_unreadable", 500, error.to_string())
}

fn file(handle: &Handle) -> PathBuf {
    handle.data_dir().cache().join("disk-usage.json")
}

/// Returns the recent samples, oldest first. An unreadable file starts a new history.
fn load(path: &Path, today: i64) -> Vec<Sample> {
    let json = private_files::read_open(path, DISK_HISTORY_BYTES_MAX).ok().flatten();
    let mut samples: Vec<Sample> =
        serde_json::from_slice(&json.unwrap_or_default()).unwrap_or_default();
    samples.retain(|sample| (today - DISK_HISTORY_DAYS..=today).contains(&sample.day));
    samples
}

fn measure(handle: &Handle) -> Result<u64, Fault> {
    let mut generations = HashSet::new();
    for manifest in handle.read(feed::state)?.blobs() {
        generations.extend(handle.read(|view| feed_sync::segments(view, &manifest))?);
        generations.insert(manifest);
    }
    let mut bytes = handle.blobs().total_bytes();
    for digest in generations {
        let stored = handle.blobs().stored_bytes(&BlobDigest::new(*digest.as_bytes()));
        bytes = bytes.saturating_sub(stored.map_err(failed)?.unwrap_or(0));
    }
    let data = handle.data_dir();
    for path in [data.state(), data.snapshots(), data.cache().join("estate")] {
        let unreadable = |error| failed(format!("failed to measure {}: {error}", path.display()));
        bytes += tree_bytes(&path).map_err(unreadable)?;
    }
    Ok(bytes)
}

fn tree_bytes(path: &Path) -> io::Result<u64> {
    let bytes = path.metadata().and_then(|metadata| match metadata.is_dir() {
        true => path.read_dir()?.map(|entry| tree_bytes(&entry?.path())).sum(),
        false => Ok(metadata.len()),
    });
    match bytes {
        // The node deletes files while they are measured.
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(0),
        other => other,
    }
}

/// Returns the mean growth without the fastest and the slowest day, because one import or cleanup
/// is not a trend. A median would miss growth that happens only on some days of the week.
fn daily_bytes(samples: &[Sample]) -> Option<u64> {
    if samples.len() < DISK_SAMPLES_MIN {
        return None;
    }
    let step = |pair: &[Sample]| {
        let days = i128::from(pair[1].day - pair[0].day).max(1);
        (i128::from(pair[1].bytes) - i128::from(pair[0].bytes), days)
    };
    let mut steps: Vec<_> = samples.windows(2).map(step).collect();
    steps.sort_by_key(|(bytes, days)| bytes / days);
    let usual = steps[1..steps.len() - 1].iter();
    let (bytes, days) = usual.fold((0, 0), |sum, step| (sum.0 + step.0, sum.1 + step.1));
    Some(u64::try_from(bytes / days).unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_repeated_growth_is_a_trend() {
        for (case, apart_days, sizes, expected) in [
            ("too few samples", 1, &[0, 10, 20, 30, 40, 50][..], None),
            ("steady", 1, &[0, 10, 20, 30, 40, 50, 60], Some(10)),
            ("days without a sample", 2, &[0, 10, 20, 30, 40, 50, 60], Some(5)),
            ("one import", 1, &[0, 900, 900, 900, 900, 900, 900], Some(0)),
            ("one cleanup", 1, &[900, 910, 920, 30, 40, 50, 60], Some(10)),
            ("bursts", 1, &[0, 30, 30, 30, 60, 60, 60, 90, 90], Some(10)),
            ("shrinking", 1, &[60, 50, 40, 30, 20, 10, 0], Some(0)),
        ] {
            let sample =
                |(index, bytes): (i64, &u64)| Sample { day: index * apart_days, bytes: *bytes };
            let samples: Vec<_> = (0..).zip(sizes).map(sample).collect();
            assert_eq!(daily_bytes(&samples), expected, "{case}");
        }
    }

    #[test]
    fn old_future_and_corrupt_samples_are_dropped() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let samples = [69, 70, 100, 101].map(|day| Sample { day, bytes: 1 });
        std::fs::write(&file, serde_json::to_vec(&samples).unwrap()).unwrap();
        assert_eq!(load(file.path(), 100).iter().map(|it| it.day).collect::<Vec<_>>(), [70, 100]);
        std::fs::write(&file, "[{").unwrap();
        assert!(load(file.path(), 100).is_empty());
    }
}
