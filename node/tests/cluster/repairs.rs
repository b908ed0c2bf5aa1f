//! A node whose documents are all damaged uses the copies of its peers.

use super::program;
use kedge_cluster::offline::backup::{Passphrase, contents};
use kedge_rig::cluster::{Cluster, Topology};
use kedge_rig::kedge::PASSWORD;
use kedge_storage::blobs::BlobDigest;
use kedge_testkit::documents::{DOCKERFILE, add_each_kind, damage};
use kedge_testkit::node::Client;
use kedge_testkit::registry::FakeRegistry;
use serde_json::json;

const PASSPHRASE: &str = "a long example passphrase";

async fn damage_node(cluster: &mut Cluster, index: usize) -> Client {
    cluster.nodes[index].stop().await.unwrap();
    damage(&cluster.nodes[index].data_dir(), |_| true);
    cluster.restart(index).await.unwrap();
    cluster.wait_caught_up().await.unwrap();
    Client::at(cluster.nodes[index].api, "admin", PASSWORD)
}

async fn lost_in_backup(admin: &Client) -> usize {
    let body = json!({"passphrase": PASSPHRASE, "allow_incomplete": true});
    let request = reqwest::Client::new().post(format!("{}/kedge/v1/backup", admin.base()));
    let response = request.basic_auth("admin", Some(PASSWORD)).json(&body).send().await.unwrap();

    let backup = response.bytes().await.unwrap();
    contents(&backup[..], &Passphrase::new(PASSPHRASE.into()).unwrap()).unwrap().lost.len()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_backups_and_repairs_use_the_copies_of_peers() {
    let mirror = tempfile::tempdir().unwrap();
    kedge_testkit::feeds::write(mirror.path());
    let mut program = program();
    // The rig's settings end with the table `work.feeds`.
    program.settings = format!("mirror = '{}'\n", mirror.path().display());
    let mut cluster = Cluster::form(program, 3, Topology::Loopback).await.unwrap();

    let admins: Vec<Client> =
        cluster.nodes.iter().map(|node| Client::at(node.api, "admin", PASSWORD)).collect();
    let registry = FakeRegistry::open().await;
    let (image, _) = add_each_kind(&admins[0], &registry).await;
    let [findings, verdict] = image.paths();
    let before = admins[0].get(&findings).await.ok();

    // A write waits for only two copies.
    let repair = json!({"source": "peers"});
    cluster.wait_caught_up().await.unwrap();
    for admin in &admins {
        admin.post("/kedge/v1/system/repairs", &repair).await.ok();
    }

    let admin = damage_node(&mut cluster, 1).await;
    assert_eq!(admin.get(&findings).await.ok()["vulnerabilities"], before["vulnerabilities"]);
    admin.get(&verdict).await.ok();
    admin.get("/kedge/v1/findings").await.ok();

    assert_eq!(lost_in_backup(&admin).await, 0);

    let admin = damage_node(&mut cluster, 2).await;
    let report = admin.post("/kedge/v1/system/repairs", &repair).await.ok();
    assert!(report["fetched_count"].as_u64().unwrap() > 0, "{report}");
    assert_eq!(report["documents"], json!([]));
    let again = admin.post("/kedge/v1/system/repairs", &repair).await.ok();
    assert_eq!(again["fetched_count"], 0);

    // Only the stopped node has the Dockerfile now, so it is not lost, but a backup lacks it.
    cluster.nodes[2].stop().await.unwrap();
    for index in [0, 1] {
        cluster.nodes[index].stop().await.unwrap();
        damage(&cluster.nodes[index].data_dir(), |digest| {
            *digest == BlobDigest::of(DOCKERFILE.as_bytes())
        });
    }
    cluster.spawn(0).unwrap();
    cluster.restart(1).await.unwrap();
    cluster.wait_leader().await.unwrap();

    let admin = Client::at(cluster.nodes[1].api, "admin", PASSWORD);
    assert_eq!(lost_in_backup(&admin).await, 1);
    assert_eq!(admin.get("/kedge/v1/system/lost-documents").await.ok()["documents"], json!([]));
}
