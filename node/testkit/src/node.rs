//! An in-process node and an HTTP client for it.

use kedge::boot::Node;
use kedge::config::Config;
use reqwest::{Method, StatusCode};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde_json::Value;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tempfile::TempDir;

/// Maximum wait for a condition before the test fails.
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// Initial administrator password in tests.
pub const PASSWORD: &str = "test-password-1";

/// A node that is dropped without being stopped keeps a few files open until the process ends. The
/// hundreds of nodes of one test program exceed the usual soft limit of 1,024.
fn raise_open_files_limit() {
    let maximum = getrlimit(Resource::Nofile).maximum;
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }).unwrap();
}

/// A node with a temporary data directory and feed mirror.
pub struct TestNode {
    node: Option<Node>,
    config: Config,
    dir: TempDir,
    /// The administrator's client.
    pub admin: Client,
}

impl TestNode {
    /// Starts a node with a new feed mirror from [`crate::feeds::write`].
    pub async fn start() -> Self {
        Self::start_with(|_| {}).await
    }

    /// Like [`TestNode::start`], with modified settings.
    pub async fn start_with(change: impl FnOnce(&mut Config)) -> Self {
        raise_open_files_limit();

        let dir = TempDir::new().unwrap();
        let mirror = dir.path().join("mirror");
        crate::feeds::write(&mirror);
        let mut config = Config {
            data_dir: dir.path().join("data"),
            listen: "127.0.0.1:0".into(),
            ..Config::default()
        };
        config.cluster.listen = "127.0.0.1:0".into();
        config.store.disk_reserve_mib = 1;
        config.work.feeds.mirror = mirror.display().to_string();
        config.work.feeds.interval_hours = 0;
        // Images that tests report as running do not exist in any registry.
        config.work.running.analyze = false;
        // Tests also store registries that do not exist.
        config.work.registries.check_logins = false;
        // Images in the data directories of earlier releases come from registries that no longer
        // exist.
        config.work.reanalysis.enabled = false;
        change(&mut config);
        let node = Node::start(&config, Some(PASSWORD.to_owned())).await.unwrap();
        let admin = Client::new(&node, "admin", PASSWORD);
        Self { node: Some(node), config, dir, admin }
    }

    #[must_use]
    pub fn data_dir(&self) -> &Path {
        &self.config.data_dir
    }

    /// Returns a temporary path outside the data directory.
    #[must_use]
    pub fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    #[must_use]
    pub fn config(&self) -> &Config {
        &self.config
    }

    /// Returns an administrator client for another node on the same data directory.
    #[must_use]
    pub fn client_of(&self, node: &Node) -> Client {
        Client::new(node, "admin", PASSWORD)
    }

    #[must_use]
    pub fn node(&self) -> &Node {
        self.node.as_ref().unwrap()
    }

    /// Returns a client for another user.
    #[must_use]
    pub fn client(&self, user: &str, password: &str) -> Client {
        Client::new(self.node(), user, password)
    }

    /// Stops the node cleanly and keeps the data directory.
    pub async fn stop(&mut self) {
        if let Some(node) = self.node.take() {
            node.stop().await.unwrap();
        }
    }

    /// Restarts the node on the same data directory.
    pub async fn restart(&mut self) {
        self.stop().await;
        let node = Node::start(&self.config, None).await.unwrap();
        self.admin = Client::new(&node, "admin", PASSWORD);
        self.node = Some(node);
    }

    /// Syncs the feeds and waits until the generation is active.
    pub async fn sync_feeds(&self) {
        let answer = self.admin.call(Method::POST, "/v2/system/feeds", None).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.text);
    }

    /// Disables NVD, which the mirror lacks, so that an unrated finding is no gap.
    pub async fn sync_without_nvd(&self) {
        let disabled = serde_json::json!({"enabled": false});
        self.admin.put("/kedge/v1/feeds/drivers/nvd", &disabled).await.ok();
        self.sync_feeds().await;
    }

    /// Adds an image, waits for its analysis to finish and returns the image.
    pub async fn analyze(&self, pull_string: &str) -> Value {
        let body = serde_json::json!({"source": {"tag": {"pull_string": pull_string}}});
        let answer = self.admin.post("/v2/images", &body).await;
        assert_eq!(answer.status, StatusCode::OK, "{}", answer.text);
        let digest = answer.json()["image_digest"].as_str().unwrap().to_owned();
        self.wait_analyzed(&digest).await
    }

    /// Waits until an image's analysis has succeeded or failed, and returns the image.
    pub async fn wait_analyzed(&self, digest: &str) -> Value {
        let path = format!("/v2/images/{digest}");
        self.admin
            .until(&path, |image| {
                matches!(image["analysis_status"].as_str(), Some("analyzed" | "analysis_failed"))
            })
            .await
    }
}

/// A fully read response.
#[derive(Debug)]
pub struct TestResponse {
    pub status: StatusCode,
    pub headers: reqwest::header::HeaderMap,
    pub text: String,
}

impl TestResponse {
    /// Returns the JSON body of a successful response, or null if the body is empty.
    #[track_caller]
    #[allow(clippy::must_use_candidate, reason = "the check is useful without the body")]
    pub fn ok(&self) -> Value {
        assert!(self.status.is_success(), "{}: {}", self.status, self.text);
        if self.text.is_empty() { Value::Null } else { self.json() }
    }

    /// Parses the body as JSON.
    #[must_use]
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.text).unwrap_or_else(|error| panic!("{error}: {}", self.text))
    }
}

/// An HTTP client with credentials.
#[derive(Debug, Clone)]
pub struct Client {
    http: reqwest::Client,
    base: String,
    login: Option<(String, String)>,
    account: Option<String>,
    header: Option<(&'static str, String)>,
}

impl Client {
    #[must_use]
    pub fn new(node: &Node, user: &str, password: &str) -> Self {
        Self::at(node.address(), user, password)
    }

    /// Returns a client for a node in another process.
    #[must_use]
    pub fn at(address: SocketAddr, user: &str, password: &str) -> Self {
        kedge::boot::install_crypto();

        let base = format!("http://{address}");
        let login = Some((user.to_owned(), password.to_owned()));
        Self { http: reqwest::Client::new(), base, login, account: None, header: None }
    }

    /// Returns a client that makes requests in `account`.
    #[must_use]
    pub fn acting_in(&self, account: &str) -> Self {
        Self { account: Some(account.to_owned()), ..self.clone() }
    }

    /// Returns a client without credentials.
    #[must_use]
    pub fn anonymous(&self) -> Self {
        Self { login: None, ..self.clone() }
    }

    /// Returns a client that sends an additional header.
    #[must_use]
    pub fn sending(&self, name: &'static str, value: &str) -> Self {
        Self { header: Some((name, value.to_owned())), ..self.clone() }
    }

    #[must_use]
    pub fn base(&self) -> &str {
        &self.base
    }

    pub async fn call(&self, method: Method, path: &str, body: Option<&Value>) -> TestResponse {
        let response = self.send(method, path, body).await;
        let (status, headers) = (response.status(), response.headers().clone());
        TestResponse { status, headers, text: response.text().await.unwrap() }
    }

    /// Returns the body of a successful response that is no text.
    pub async fn download(&self, path: &str) -> Vec<u8> {
        let response = self.send(Method::GET, path, None).await;
        response.error_for_status().unwrap().bytes().await.unwrap().to_vec()
    }

    async fn send(&self, method: Method, path: &str, body: Option<&Value>) -> reqwest::Response {
        let mut request = self.http.request(method, format!("{}{path}", self.base));
        if let Some((user, password)) = &self.login {
            request = request.basic_auth(user, Some(password));
        }
        if let Some(account) = &self.account {
            request = request.header("x-anchore-account", account);
        }
        if let Some((name, value)) = &self.header {
            request = request.header(*name, value);
        }
        if let Some(body) = body {
            request = request.json(body);
        }
        request.send().await.unwrap()
    }

    /// Posts text with the given media type.
    pub async fn send_text(&self, path: &str, media_type: &str, text: String) -> TestResponse {
        let mut request = self.http.post(format!("{}{path}", self.base));
        if let Some((user, password)) = &self.login {
            request = request.basic_auth(user, Some(password));
        }
        let response = request.header("content-type", media_type).body(text).send().await.unwrap();
        let (status, headers) = (response.status(), response.headers().clone());
        TestResponse { status, headers, text: response.text().await.unwrap() }
    }

    /// Submits a form like a browser, without following redirects.
    pub async fn submit(&self, path: &str, fields: &[(&str, &str)]) -> TestResponse {
        let http = reqwest::Client::builder().redirect(reqwest::redirect::Policy::none());
        let mut body = url::form_urlencoded::Serializer::new(String::new());
        let mut request = http.build().unwrap().post(format!("{}{path}", self.base));
        if let Some((user, password)) = &self.login {
            request = request.basic_auth(user, Some(password));
        }
        if let Some((name, value)) = &self.header {
            request = request.header(*name, value);
        }
        let request = request
            .header("content-type", "application/x-www-form-urlencoded")
            .body(body.extend_pairs(fields).finish());
        let response = request.send().await.unwrap();
        let (status, headers) = (response.status(), response.headers().clone());
        TestResponse { status, headers, text: response.text().await.unwrap() }
    }

    pub async fn get(&self, path: &str) -> TestResponse {
        self.call(Method::GET, path, None).await
    }

    pub async fn post(&self, path: &str, body: &Value) -> TestResponse {
        self.call(Method::POST, path, Some(body)).await
    }

    pub async fn put(&self, path: &str, body: &Value) -> TestResponse {
        self.call(Method::PUT, path, Some(body)).await
    }

    pub async fn delete(&self, path: &str) -> TestResponse {
        self.call(Method::DELETE, path, None).await
    }

    /// Repeats a request until its response meets the condition, and returns that response.
    pub async fn until_answer<F: Future<Output = TestResponse>>(
        &self,
        ask: impl Fn(Self) -> F,
        met: impl Fn(&TestResponse) -> bool,
    ) -> TestResponse {
        let mut tick = tokio::time::interval(Duration::from_millis(20));
        let wait = async {
            loop {
                tick.tick().await;
                let answer = ask(self.clone()).await;
                if met(&answer) {
                    return answer;
                }
            }
        };
        tokio::time::timeout(WAIT_TIMEOUT, wait)
            .await
            .unwrap_or_else(|_| panic!("timed out waiting for the expected response"))
    }

    /// Polls `path` until the JSON response meets the condition, and returns it.
    pub async fn until(&self, path: &str, met: impl Fn(&Value) -> bool) -> Value {
        let mut tick = tokio::time::interval(Duration::from_millis(20));
        let wait = async {
            loop {
                tick.tick().await;
                let answer = self.get(path).await;
                if answer.status == StatusCode::OK {
                    let value = answer.json();
                    if met(&value) {
                        return value;
                    }
                }
            }
        };
        tokio::time::timeout(WAIT_TIMEOUT, wait)
            .await
            .unwrap_or_else(|_| panic!("timed out waiting for the expected response from {path}"))
    }
}
