//! Files round-trip, and incomplete files are not visible.

// Panics are how tests fail.
#![allow(clippy::unwrap_used)]

mod bucket;

use kedge_offsite::{Options, Store};
use tokio::sync::mpsc;

fn names(entries: &[kedge_offsite::Entry]) -> Vec<&str> {
    entries.iter().map(|entry| entry.name.as_str()).collect()
}

#[tokio::test]
async fn a_directory_keeps_only_complete_files() {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path().join("backups");
    let store = Store::open(&root.display().to_string(), &Options::default(), None).unwrap();
    assert_eq!(store.list().await.unwrap(), []);
    store.write_small("a.kedge", b"sealed".to_vec()).await.unwrap();
    let (sender, pieces) = mpsc::channel(4);
    sender.send(Ok(Some(b"half".to_vec()))).await.unwrap();
    drop(sender);
    let cut = store.write("b.kedge", pieces).await.unwrap_err();
    assert!(cut.to_string().contains("ended before it was complete"), "{cut}");
    let (sender, pieces) = mpsc::channel(4);
    sender.send(Err("no quorum".to_owned())).await.unwrap();
    assert_eq!(store.write("b.kedge", pieces).await.unwrap_err().to_string(), "no quorum");
    assert_eq!(names(&store.list().await.unwrap()), ["a.kedge"]);
    assert_eq!(std::fs::read_dir(&root).unwrap().count(), 1, "nothing unfinished is left");
    let mut copy = Vec::new();
    assert_eq!(store.read("a.kedge", &mut copy).await.unwrap(), 6);
    assert_eq!(copy, b"sealed");
    for bad in ["", "../a", "a/b", ".hidden"] {
        assert!(store.read(bad, &mut copy).await.is_err(), "{bad}");
    }
    store.delete("a.kedge").await.unwrap();
    store.delete("a.kedge").await.unwrap();
    assert_eq!(store.list().await.unwrap(), []);
}
