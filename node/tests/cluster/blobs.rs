//! A new node fetches its blobs.

use std::fs;
use std::path::{Path, PathBuf};

use kedge_rig::cluster::{Cluster, Topology};
use kedge_rig::wait;

use crate::{REQUEST_TIMEOUT, program, write};

fn has_blob(directory: &Path) -> bool {
    let entries = |path: PathBuf| fs::read_dir(path).into_iter().flatten().flatten();
    let folders = entries(directory.to_owned()).filter(|folder| folder.file_name().len() == 2);
    directory.join("packs/1.pack").exists() || folders.flat_map(|it| entries(it.path())).count() > 0
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_replays_a_long_log_fetches_its_blobs() {
    let mut cluster = Cluster::form(program(), 1, Topology::Loopback).await.unwrap();
    // The new node starts its services while its admission is still this far ahead in the log.
    for _ in 0..400 {
        write(&cluster.nodes[0].client, "key", "value").await;
    }
    let new = cluster.add(Topology::Loopback).await.unwrap();
    cluster.join(new).await.unwrap();

    // The blob gets its own file if the node does not know the cluster version yet.
    let blobs = cluster.nodes[new].data_dir().join("blobs");
    let look = || async { has_blob(&blobs).then_some(()) };
    // If the first round of repair fails, the next round starts a minute later.
    wait::until("the default policy to be fetched", 3 * REQUEST_TIMEOUT, look).await.unwrap();
}
