//! Tests the etcd client against a real etcd cluster.
//!
//! Run with `cargo test -p kedge-benchmarks --features etcd --test etcd`.

use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use kedge_benchmarks::prove::etcd::{self, Etcd};
use kedge_rig::http::Http;

#[tokio::test]
async fn puts_are_confirmed_by_the_leader_of_three_members() {
    let program = Path::new("/usr/bin/etcd");
    assert!(
        program.is_file(),
        "{} is missing: install etcd (Debian: etcd-server)",
        program.display()
    );

    let dir = tempfile::tempdir().unwrap();
    let cluster = Etcd::start(program, dir.path(), 3).await.unwrap();
    let leader = cluster.leader().await.unwrap();
    let (http, value) = (Http::new(leader), Bytes::from(vec![7; 4_096]));
    for number in 0..10 {
        let key = format!("key/{number}");
        let patience = Duration::from_secs(10);
        etcd::put(&http, key.as_bytes(), &value, patience).await.unwrap();
    }
    // etcd rejects an empty key, and the client reports the error.
    let refused = etcd::put(&http, b"", &value, Duration::from_secs(10)).await;
    assert!(refused.unwrap_err().to_string().contains("grpc-status"));
}
