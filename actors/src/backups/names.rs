//! Backup file names. A backup is stored as `kedge-<cluster>-<time>.kedge`, and a successful test
//! restore adds an empty file `<name>.restored-<time>`. Any node can therefore derive the full
//! status from a listing.
//!
//! An incremental backup is stored as `<base's name>.increment.<time>.kedge`. Releases before 0.15
//! do not list such a file, and delete it together with its base.
//!
//! The name of a backup that lacks lost blobs ends with `.incomplete.kedge`. Releases before 0.20
//! ignore such a file.

use kedge_artifact::time::Timestamp;
use kedge_cluster::offline::backup::INCREMENT_MARK;

const END: &str = ".kedge";
const INCOMPLETE_END: &str = ".incomplete.kedge";
const RESTORED: &str = ".restored-";
/// Number of leading digits of the cluster ID in a file name.
const CLUSTER_DIGITS: usize = 8;

/// A backup at the destination.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StoredBackup {
    /// File name.
    pub name: String,
    /// When the backup started.
    pub at: Timestamp,
    pub bytes: u64,
    /// When the backup last passed a test restore.
    pub restored_at: Option<Timestamp>,
    /// File name of the full backup that this incremental backup needs.
    pub base: Option<String>,
    pub is_base_missing: bool,
    /// Whether the backup lacks blobs that no node had.
    pub is_incomplete: bool,
}

impl StoredBackup {
    /// Returns true if a restore would have all data.
    #[must_use]
    pub const fn is_whole(&self) -> bool {
        !self.is_base_missing && !self.is_incomplete
    }
}

/// Formats a time as `20261223T052200Z`, which is valid in any file system or object store.
fn compact(time: Timestamp) -> String {
    let whole = Timestamp(time.0 - time.0.rem_euclid(1000));
    whole.to_string().replace(['-', ':'], "")
}

fn time(text: &str) -> Option<Timestamp> {
    let (date, clock) = text.strip_suffix('Z')?.split_once('T')?;
    let is_whole = |text: &str, digits: usize| {
        text.len() == digits && text.bytes().all(|byte| byte.is_ascii_digit())
    };
    if !is_whole(date, 8) || !is_whole(clock, 6) {
        return None;
    }
    let (year, month, day) = (&date[..4], &date[4..6], &date[6..]);
    let (hour, minute, second) = (&clock[..2], &clock[2..4], &clock[4..]);
    format!("{year}-{month}-{day}T{hour}:{minute}:{second}Z").parse().ok()
}

fn begin(cluster: &str) -> String {
    format!("kedge-{}-", cluster.get(..CLUSTER_DIGITS).unwrap_or(cluster))
}

/// Returns the digits of the cluster ID in a file name.
pub(crate) fn cluster_of(name: &str) -> Option<&str> {
    name.strip_prefix("kedge-")?.get(..CLUSTER_DIGITS)
}

/// Returns the name of the full backup that an incremental backup needs.
pub(crate) fn base_of(name: &str) -> Option<&str> {
    name.split_once(INCREMENT_MARK).map(|(base, _)| base)
}

/// Returns the file name for a full backup that starts at `now`.
pub(crate) fn of_backup(cluster: &str, now: Timestamp) -> String {
    format!("{}{}{END}", begin(cluster), compact(now))
}

/// Returns the file name for an incremental backup that starts at `now`.
pub(crate) fn of_increment(base: &str, now: Timestamp) -> String {
    format!("{base}{INCREMENT_MARK}{}{END}", compact(now))
}

/// Returns the file name for a backup that may lack blobs, given its usual name.
pub(crate) fn of_incomplete(name: &str) -> String {
    format!("{}{INCOMPLETE_END}", name.strip_suffix(END).unwrap_or(name))
}

fn without_end(name: &str) -> Option<&str> {
    name.strip_suffix(INCOMPLETE_END).or_else(|| name.strip_suffix(END))
}

/// Returns a backup's time and the name of its base, or `None` for any other file.
fn parse<'a>(begin: &str, name: &'a str) -> Option<(Timestamp, Option<&'a str>)> {
    let full = |name: &str| time(without_end(name.strip_prefix(begin)?)?);
    match name.split_once(INCREMENT_MARK) {
        Some((base, rest)) => Some((full(base).and(time(without_end(rest)?))?, Some(base))),
        None => Some((full(name)?, None)),
    }
}

/// Returns the name of the marker file for a test restore.
pub(crate) fn of_restored(backup: &str, now: Timestamp) -> String {
    format!("{backup}{RESTORED}{}", compact(now))
}

/// Returns the cluster's backups among `files`, oldest first. A test restore that a wrong clock
/// dated in the future is ignored, because it would hide all test restores that follow it.
pub(crate) fn kept(
    cluster: &str,
    files: &[kedge_offsite::Entry],
    now: Timestamp,
) -> Vec<StoredBackup> {
    let begin = begin(cluster);
    let mut found: Vec<StoredBackup> = files
        .iter()
        .filter_map(|file| {
            let (at, base) = parse(&begin, &file.name)?;
            let restored = files.iter().filter_map(|other| {
                time(other.name.strip_prefix(&file.name)?.strip_prefix(RESTORED)?)
            });
            let restored_at = restored.filter(|at| *at <= now).max();
            Some(StoredBackup {
                name: file.name.clone(),
                at,
                bytes: file.bytes,
                restored_at,
                base: base.map(str::to_owned),
                is_base_missing: base.is_some_and(|base| files.iter().all(|it| it.name != base)),
                is_incomplete: file.name.ends_with(INCOMPLETE_END),
            })
        })
        .collect();

    // Names have whole seconds. Within one, a complete backup must not hide an incomplete one.
    found.sort_by_key(|kept| (kept.at, kept.is_incomplete));
    found
}

/// Returns a backup's files in deletion order. The backup itself is last, so a crash leaves no
/// orphaned marker files or incremental backups.
pub(crate) fn files_of<'a>(backup: &'a str, files: &'a [kedge_offsite::Entry]) -> Vec<&'a str> {
    let names = files.iter().map(|file| file.name.as_str());
    let beside =
        names.filter(|name| name.strip_prefix(backup).is_some_and(|rest| !rest.is_empty()));
    beside.chain([backup]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLUSTER: &str = "00112233445566778899aabbccddeeff";

    #[test]
    fn an_incremental_backup_names_its_base() {
        let (full, now) = (of_backup(CLUSTER, Timestamp(0)), Timestamp(1_000));
        let name = of_increment(&full, now);
        assert_eq!(name, "kedge-00112233-19700101T000000Z.kedge.increment.19700101T000001Z.kedge");
        let foreign = of_increment(&of_backup("ffffffff", now), now);
        let names = [full.clone(), of_restored(&name, now), name, foreign];
        let files = names.map(|name| kedge_offsite::Entry { name, bytes: 5 });
        let [base, increment] = &kept(CLUSTER, &files, now)[..] else { panic!("{files:?}") };
        assert_eq!((&base.base, base.restored_at), (&None, None));
        assert_eq!((&increment.base, increment.is_base_missing), (&Some(full), false));
        assert_eq!((increment.at, increment.restored_at), (now, Some(now)));
        assert!(kept(CLUSTER, &files[1..], now)[0].is_base_missing);
    }

    #[test]
    fn backups_and_test_restores_are_parsed_from_a_listing() {
        let at = "2026-12-23T05:22:00.750Z".parse().unwrap();
        let name = of_backup(CLUSTER, at);
        assert_eq!(name, "kedge-00112233-20261223T052200Z.kedge");
        let restored = of_restored(&name, Timestamp(at.0 + 60_000));
        let ahead = of_restored(&name, Timestamp(at.0 + 3_600_000));
        let names = [
            name.as_str(),
            restored.as_str(),
            ahead.as_str(),
            "kedge-ffffffff-20261223T052200Z.kedge",
            "kedge-00112233-2026.kedge",
            "kedge-00112233-20269999T052200Z.kedge",
            "notes.txt",
        ];
        let files = names.map(|name| kedge_offsite::Entry { name: name.to_owned(), bytes: 5 });
        let found = kept(CLUSTER, &files, Timestamp(at.0 + 60_000));
        assert_eq!(found.len(), 1);
        assert_eq!((found[0].name.as_str(), found[0].bytes), (name.as_str(), 5));
        assert_eq!(found[0].at, "2026-12-23T05:22:00Z".parse().unwrap());
        assert_eq!(found[0].restored_at, "2026-12-23T05:23:00Z".parse().ok());
        assert_eq!(files_of(&name, &files), [&restored, &ahead, &name]);
    }
}
