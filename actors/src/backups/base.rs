//! Selects and verifies the base of an incremental backup. The base is always a full backup, so a
//! restore needs at most two files.

use super::{StoredBackup, past, reading};
use kedge_artifact::time::{DAY_MS, Timestamp};
use kedge_cluster::ClusterId;
use kedge_cluster::offline::backup::{Base, Passphrase, contents};
use kedge_offsite::Store;

/// Returns the newest complete full backup, unless the next full backup is due.
pub(super) fn select(
    kept: &[StoredBackup],
    full_interval_days: u32,
    now: Timestamp,
) -> Option<&StoredBackup> {
    let full =
        past(kept, now).iter().rfind(|backup| backup.base.is_none() && !backup.is_incomplete)?;
    (now.0 - full.at.0 < i64::from(full_interval_days) * DAY_MS).then_some(full)
}

/// Verifies the whole file, although its list of blobs comes first. Otherwise, backups that depend
/// on a corrupt file would displace the valid backups.
pub(super) async fn read(
    store: &Store,
    name: &str,
    cluster: ClusterId,
    passphrase: Passphrase,
) -> Result<Base, String> {
    let found = reading::read(store, name, move |input| Ok(contents(input, &passphrase)?)).await?;
    if found.header.base.is_some() || found.header.cluster != cluster.0 {
        return Err("the file is not a full backup of this cluster".to_owned());
    }
    Ok(Base { backup: found.header.backup, blobs: found.here })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_full_backup_is_the_base_until_the_next_is_due() {
        let kept = [(0, false), (1, false), (2, true), (99, false)].map(|(day, is_increment)| {
            let base = is_increment.then(String::new);
            StoredBackup { at: Timestamp(day * DAY_MS), base, ..StoredBackup::default() }
        });
        assert_eq!(select(&kept, 7, Timestamp(8 * DAY_MS - 1)), Some(&kept[1]));
        assert_eq!(select(&kept, 7, Timestamp(8 * DAY_MS)), None);
        assert_eq!(select(&kept, 0, Timestamp(DAY_MS)), None);
        assert_eq!(select(&kept[2..], 7, Timestamp(3 * DAY_MS)), None);
    }
}
