//! The demo mode.

use kedge::boot::Node;
use kedge::demo::{self, Loader};
use kedge::environment::Environment;
use kedge_testkit::node::{Client, PASSWORD};

#[tokio::test]
async fn the_demo_has_findings_without_a_network_and_says_that_they_are_samples() {
    let directory = tempfile::tempdir().unwrap();
    let listen = Some("127.0.0.1:0".to_owned());
    let config = demo::prepare(directory.path(), listen, &Environment::new()).unwrap();
    let node = Node::start(&config, Some(PASSWORD.to_owned())).await.unwrap();
    Loader::load(&node, PASSWORD).await.unwrap();

    let admin = Client::new(&node, "admin", PASSWORD);
    let path = "/kedge/v1/findings?exploited=true&running=true&team=payments";
    let list = admin.until(path, |list| list["finding_count"] == 3).await;
    assert_eq!(list["rows"][0]["vulnerability"]["id"], "CVE-2020-1938");
    let days = admin.get("/kedge/v1/summary/days").await.json();
    assert_eq!(days["days"].as_array().unwrap().len(), 78);
    assert_eq!(admin.get("/kedge/v1/assets").await.json()["superseded_count"], 5);
    for page in ["/console/", "/console/findings", "/console/feeds"] {
        assert!(admin.get(page).await.text.contains("Sample data."), "{page}");
    }
    node.stop().await.unwrap();
}
