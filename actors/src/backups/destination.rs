//! The bucket or directory with the scheduled backups, as `kedge restore` reads it without a running node.

use super::{failed, names};
use crate::options::Options;
use crate::runtime::fault::Fault;
use crate::system::registry_client;
use kedge_artifact::time::Timestamp;
use kedge_offsite::{Entry, Store};
use kedge_registry::Client;
use std::collections::BTreeMap;
use std::path::Path;

/// The permission that the machine's role needs to store backups in a bucket.
const ROLE_NEEDS: &str = "access to the bucket";

pub(super) async fn open(
    place: &str,
    s3: &kedge_offsite::Options,
    client: &Client,
    now: Timestamp,
) -> Result<Store, Fault> {
    let role = if s3.needs_role(place) {
        // Fetched for every use, because the credentials expire after a few hours.
        Some(client.machine_keys(&s3.region, ROLE_NEEDS, now).await.map_err(failed)?)
    } else {
        None
    };
    Store::open(place, s3, role).map_err(failed)
}

pub struct Destination(Store);

impl Destination {
    /// `place` is `/directory` or `s3://BUCKET/PREFIX`.
    pub async fn open(place: &str, options: &Options, now: Timestamp) -> Result<Self, Fault> {
        let client = registry_client(options).map_err(failed)?;
        open(place, &options.backups.s3, &client, now).await.map(Self)
    }

    /// Returns the names of the files that restore the named backup, or else the newest one.
    pub async fn chain(&self, name: Option<&str>) -> Result<Vec<String>, Fault> {
        let files = self.0.list().await.map_err(failed)?;
        chain(&files, name).map_err(failed)
    }

    pub async fn download(&self, name: &str, path: &Path) -> Result<(), Fault> {
        let cannot_write = |error| failed(format!("failed to write {}: {error}", path.display()));
        let mut file = tokio::fs::File::create(path).await.map_err(cannot_write)?;

        self.0.read(name, &mut file).await.map_err(failed)?;
        file.sync_all().await.map_err(cannot_write)
    }
}

fn chain(files: &[Entry], name: Option<&str>) -> Result<Vec<String>, String> {
    let name = name.map_or_else(|| newest(files), |name| Ok(name.to_owned()))?;
    let chain = names::base_of(&name).into_iter().chain([name.as_str()]);

    let existing = |name: &str| {
        let file = files.iter().find(|file| file.name == name);
        file.map(|file| file.name.clone()).ok_or_else(|| format!("backup {name} does not exist"))
    };
    chain.map(existing).collect()
}

/// The newest of several clusters' backups may be that of an empty new installation, so it is never chosen.
fn newest(files: &[Entry]) -> Result<String, String> {
    let mut newest_by_cluster = BTreeMap::new();
    for cluster in files.iter().filter_map(|file| names::cluster_of(&file.name)) {
        newest_by_cluster
            .entry(cluster)
            .or_insert_with(|| names::kept(cluster, files, Timestamp::default()).pop());
    }

    let candidates: Vec<String> =
        newest_by_cluster.into_values().flatten().map(|backup| backup.name).collect();
    match candidates.as_slice() {
        [name] => Ok(name.clone()),
        [] => Err("no scheduled backup was found; add the name of a file to the path".to_owned()),
        several => Err(format!(
            "found backups of several clusters; add one of their newest to the path: {}",
            several.join(", ")
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLDER: &str = "kedge-00112233-20270101T000000Z.kedge";
    const FULL: &str = "kedge-00112233-20270102T000000Z.kedge";
    const OF_OTHER_CLUSTER: &str = "kedge-aabbccdd-20270105T000000Z.kedge";

    fn files(names: &[&str]) -> Vec<Entry> {
        names.iter().map(|name| Entry { name: (*name).to_owned(), bytes: 1 }).collect()
    }

    #[test]
    fn the_newest_backup_is_restored_with_its_base() {
        let increment = names::of_increment(FULL, "2027-01-03T00:00:00Z".parse().unwrap());

        let found = chain(&files(&[OLDER, FULL, &increment, "notes.txt"]), None);
        assert_eq!(found.unwrap(), [FULL, &increment]);

        let without_base = chain(&files(&[OLDER, &increment]), None);
        assert_eq!(without_base.unwrap_err(), format!("backup {FULL} does not exist"));
    }

    #[test]
    fn among_several_clusters_a_backup_must_be_named() {
        let files = files(&[OLDER, FULL, OF_OTHER_CLUSTER]);

        let error = chain(&files, None).unwrap_err();
        assert!(error.ends_with(&format!("{FULL}, {OF_OTHER_CLUSTER}")), "{error}");
        assert_eq!(chain(&files, Some(OLDER)).unwrap(), [OLDER]);
    }
}
