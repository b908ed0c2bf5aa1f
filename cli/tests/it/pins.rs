//! What commands report about pins and other uses of an image.

use crate::node::home;
use crate::stub::Stub;
use serde_json::json;

const DIGEST: &str = "sha256:1111111111111111111111111111111111111111111111111111111111111111";

/// A node whose image has no pin.
fn node(use_reason: Option<&str>) -> Stub {
    let build = json!({"status": "disabled", "explanation": "", "use_reason": use_reason});
    let deleted = json!({"image_digest": DIGEST, "status": "deleting"});
    let archived = json!([{"digest": DIGEST, "status": "archived", "detail": ""}]);

    Stub::new(vec![
        ("GET /kedge/v1/images/", 200, build.to_string()),
        ("DELETE /kedge/v1/images/", 204, String::new()),
        ("DELETE /v2/images/", 200, deleted.to_string()),
        ("POST /v2/archives/images", 200, archived.to_string()),
    ])
}

#[test]
fn deleting_or_archiving_an_image_in_use_warns_and_succeeds() {
    let released = node(Some("it belongs to the supported version shop@1"));
    let unused = node(None);

    for command in [["image", "delete", DIGEST, "--yes"], ["archive", "image", "add", DIGEST]] {
        let warned = home(&released).ok(&command).stderr;
        assert!(warned.contains("in use, because it belongs to the supported"), "{warned}");

        let silent = home(&unused).ok(&command).stderr;
        assert!(!silent.contains("in use"), "{silent}");
    }
}

#[test]
fn the_warning_precedes_the_confirmation() {
    let run = home(&node(Some("it is pinned"))).run(&["image", "delete", DIGEST]);

    assert_eq!(run.code, 64);
    assert!(run.stderr.contains("in use, because it is pinned"), "{run:?}");
}

#[test]
fn unpinning_reports_a_missing_pin_and_a_remaining_use() {
    let stub = node(Some("a workload declares it"));
    let notes = home(&stub).ok(&["image", "unpin", DIGEST]).stderr;

    assert!(notes.contains("has no pin to remove"), "{notes}");
    assert!(notes.contains("still in use, because a workload declares it"), "{notes}");
}
