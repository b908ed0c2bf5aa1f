//! Server-sent events: resuming after a disconnect, and ending with the session.

use kedge_artifact::time::Timestamp;
use kedge_testkit::image::debian_layers;
use kedge_testkit::node::{Client, PASSWORD, TestNode};
use kedge_testkit::registry::FakeRegistry;
use reqwest::{Response, StatusCode};
use serde_json::{Value, json};

const PATH: &str = "/kedge/v1/events/stream";

/// Starts a registry that the account's users may reference.
async fn registry(client: &Client) -> FakeRegistry {
    let registry = FakeRegistry::open().await;
    let login = json!({"registry": registry.host(), "registry_user": "u", "registry_pass": "p"});
    let added = client.post("/v2/registries?validate=false", &login).await;
    assert_eq!(added.status, StatusCode::OK, "{}", added.text);
    registry
}

/// A live event stream.
pub(crate) struct Stream {
    answer: Response,
    text: String,
}

impl Stream {
    async fn open(node: &TestNode, query: &str, cookie: Option<&str>) -> Self {
        Self::open_in(node, "admin", query, cookie).await
    }

    pub(crate) async fn open_in(
        node: &TestNode,
        account: &str,
        query: &str,
        cookie: Option<&str>,
    ) -> Self {
        let request = reqwest::Client::new().get(format!("{}{PATH}{query}", node.admin.base()));
        let request = match account {
            "admin" => request,
            other => request.header("x-anchore-account", other),
        };
        let request = match cookie {
            Some(cookie) => request.header("cookie", cookie),
            None => request.basic_auth("admin", Some(PASSWORD)),
        };
        let answer = request.send().await.unwrap();
        assert_eq!(answer.status(), StatusCode::OK);
        assert_eq!(answer.headers()["content-type"], "text/event-stream");
        Self { answer, text: String::new() }
    }

    /// Returns the next event's ID, name and data, or `None` at the end of the stream.
    async fn next(&mut self) -> Option<(String, String, Value)> {
        loop {
            if let Some((event, rest)) = self.text.split_once("\n\n") {
                let (event, rest) = (event.to_owned(), rest.to_owned());
                self.text = rest;
                let field = |name: &str| {
                    let line = event.lines().find_map(|line| line.strip_prefix(name));
                    line.unwrap_or_default().to_owned()
                };
                if event.contains("data: ") {
                    let data = serde_json::from_str(&field("data: ")).unwrap();
                    return Some((field("id: "), field("event: "), data));
                }
                continue;
            }
            let piece = self.answer.chunk().await.ok()??;
            self.text.push_str(std::str::from_utf8(&piece).unwrap());
        }
    }

    /// Skips events until one meets the condition.
    pub(crate) async fn until(&mut self, met: impl Fn(&str, &Value) -> bool) -> String {
        loop {
            let (id, name, data) = self.next().await.expect("it goes on");
            if met(&name, &data) {
                return id;
            }
        }
    }
}

#[tokio::test]
async fn an_image_is_followed_and_nothing_is_missed_after_a_break() {
    let node = TestNode::start().await;
    let registry = registry(&node.admin).await;
    let mut stream = Stream::open(&node, "", None).await;
    let reference = registry.push("team/app", "1", &debian_layers().build());
    let image = json!({"source": {"tag": {"pull_string": reference}}});
    let digest = node.admin.post("/v2/images", &image).await.json()["image_digest"].clone();
    let begun = stream.until(|name, data| name == "image" && data["image_digest"] == digest).await;
    stream.until(|name, data| name == "job" && data["kind"] == "analyze").await;
    drop(stream);

    node.wait_analyzed(digest.as_str().unwrap()).await;
    let mut again = Stream::open(&node, &format!("?after={begun}"), None).await;
    let is_done =
        |name: &str, data: &Value| name == "image" && data["analysis_status"] == "analyzed";
    again.until(is_done).await;

    // Events from before this node started listening may be missing, so the client must reload
    // everything.
    let mut late = Stream::open(&node, "?after=0", None).await;
    assert_eq!(late.next().await.unwrap().1, "missed");
}

#[tokio::test]
async fn a_stream_ends_with_the_session_and_omits_other_accounts() {
    let node = TestNode::start().await;
    let login = json!({"username": "admin", "password": PASSWORD});
    let session = node.admin.anonymous().post("/kedge/v1/session", &login).await;
    let cookie = session.headers["set-cookie"].to_str().unwrap().split(';').next().unwrap();
    let mut stream = Stream::open(&node, "", Some(cookie)).await;
    let account = json!({"name": "other", "email": "o@example.org"});
    node.admin.post("/v2/accounts", &account).await;
    let other = node.admin.acting_in("other");
    let registry = registry(&other).await;
    let reference = registry.push("team/app", "1", &debian_layers().build());
    let image = json!({"source": {"tag": {"pull_string": reference}}});
    let added = other.post("/v2/images", &image).await;
    assert_eq!(added.status, StatusCode::OK, "{}", added.text);

    let known = node.admin.anonymous().sending("cookie", cookie);
    let token = known.get("/kedge/v1/session").await.json()["csrf_token"].clone();
    let client = reqwest::Client::new().delete(format!("{}/kedge/v1/session", node.admin.base()));
    let ended = client.header("cookie", cookie).header("x-csrf-token", token.as_str().unwrap());
    assert!(ended.send().await.unwrap().status().is_success());
    // System-wide jobs belong to the `admin` account.
    while let Some((_, name, data)) = stream.next().await {
        assert_ne!(name, "image", "{data}");
    }
    let stranger = node.admin.anonymous().sending("cookie", cookie).get(PATH).await;
    assert_eq!(stranger.status, StatusCode::UNAUTHORIZED);
}

#[tokio::test]
async fn a_busy_stream_ends_when_a_role_expires() {
    let node = TestNode::start().await;
    node.admin.post("/v2/accounts", &json!({"name": "other"})).await.ok();
    let login = json!({"username": "eve", "password": "a long password 1"});
    node.admin.post("/v2/accounts/other/users", &login).await.ok();
    let session = node.admin.anonymous().post("/kedge/v1/session", &login).await;
    let cookie = session.headers["set-cookie"].to_str().unwrap().split(';').next().unwrap();

    node.admin.post("/v2/accounts", &json!({"name": "shop"})).await.ok();
    let shop = node.admin.acting_in("shop");
    let registry = registry(&shop).await;
    let expires_at = Timestamp(node.node().handle().now_ms() + 4_000);
    let role = json!({"username": "eve", "role": "read-only", "account": "shop", "expires_at": expires_at});
    node.admin.post("/kedge/v1/role-members", &role).await.ok();
    let mut stream = Stream::open_in(&node, "shop", "", Some(cookie)).await;

    // The next event arrives before the stream is idle for long enough to be checked.
    let eve = node.admin.anonymous().sending("cookie", cookie).acting_in("shop");
    let list = |client: Client| async move { client.get("/v2/images").await };
    eve.until_answer(list, |response| response.status == StatusCode::FORBIDDEN).await;
    let reference = registry.push("team/app", "1", &debian_layers().build());
    shop.post("/v2/images", &json!({"source": {"tag": {"pull_string": reference}}})).await.ok();

    assert_eq!(stream.next().await, None);
}
