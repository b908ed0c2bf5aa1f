//! Tests the admission handler between a mock API server and a mock node.

use super::*;
use crate::kubernetes::{Access, Login};
use crate::limits::REVIEW_BYTES_MAX;
use http_body_util::{BodyExt as _, Full, StreamBody};
use hyper::body::{Bytes, Frame, Incoming};
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::server::conn::auto::Builder;
use kedge_api::kedge::admission::{PATH_ANNOTATION, agent_path};
use std::task::Poll;
use tokio::net::TcpListener;

const KEY: &str = "kwh_Secret";
const PATH: &str = "/kedge/v1/admission/admin/prod/kwh_Secret";
const TTL: Duration = Duration::from_secs(600);

/// A server whose response the test sets.
#[derive(Default)]
struct Mock {
    status: u16,
    body: Value,
    /// How far the clock moves before each response.
    delay: Duration,
    paths: Vec<String>,
}

async fn advance(duration: Duration) {
    tokio::time::pause();
    tokio::time::advance(duration).await;
    tokio::time::resume();
}

async fn respond(
    mock: Arc<Mutex<Mock>>,
    request: http::Request<Incoming>,
) -> Result<http::Response<Full<Bytes>>, !> {
    mock.lock().paths.push(request.uri().path().to_owned());
    request.into_body().collect().await.unwrap();
    let delay = mock.lock().delay;
    if !delay.is_zero() {
        advance(delay).await;
    }
    let mock = mock.lock();
    let response = http::Response::builder().status(mock.status).header("connection", "close");
    Ok(response.body(Full::from(mock.body.to_string())).unwrap())
}

async fn listen() -> (Arc<Mutex<Mock>>, url::Url) {
    let port = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", port.local_addr().unwrap()).parse().unwrap();
    let mock = Arc::new(Mutex::new(Mock::default()));
    let served = Arc::clone(&mock);
    tokio::spawn(async move {
        while let Ok((stream, _)) = port.accept().await {
            let mock = Arc::clone(&served);
            let service = service_fn(move |request| respond(Arc::clone(&mock), request));
            let builder = Builder::new(TokioExecutor::new());
            let _ = builder.serve_connection(TokioIo::new(stream), service).await;
        }
    });
    (mock, url)
}

fn set(mock: &Mutex<Mock>, status: u16, body: Value) {
    let mut mock = mock.lock();
    (mock.status, mock.body) = (status, body);
}

struct Rig {
    desk: AdmissionHandler,
    node: Arc<Mutex<Mock>>,
    api: Arc<Mutex<Mock>>,
}

impl Rig {
    async fn new(is_open: Option<IsOpen>) -> Self {
        let ((node, node_url), (api, server)) = (listen().await, listen().await);
        let client = Client::new(kedge_client::Options::new("test", vec![node_url])).unwrap();
        let access = Access::new(server, Login::None);
        let options = OutageOptions { is_open, cache_ttl: TTL };
        let voice = Logger::new(|_, text| assert!(!text.contains(KEY), "{text}"));
        Self {
            desk: AdmissionHandler::new(client, Webhooks::new(access).unwrap(), options, &voice),
            node,
            api,
        }
    }

    fn node_answers(&self, is_allowed: bool) {
        set(&self.node, 200, json!({"response": {"uid": "1", "allowed": is_allowed}}));
    }

    /// Makes the node fail with an error that quotes the path, as a proxy might.
    fn node_fails(&self, status: u16) {
        set(&self.node, status, json!({"message": format!("no backend for {PATH}")}));
    }

    async fn post(&self, path: &str, body: String) -> Reply {
        let request =
            http::Request::post(format!("{path}?timeout=30s")).header("content-length", body.len());
        let reply = self.desk.answer(request.body(Full::<Bytes>::from(body)).unwrap()).await;
        assert!(!reply.1.contains(KEY), "{}", reply.1);
        reply
    }

    /// Returns whether the pod is allowed, or the failure status.
    async fn ask(&self, path: &str, image: &str, namespace: &str) -> Result<bool, u16> {
        let object = json!({"kind": "Pod", "spec": {"containers": [{"image": image}]}});
        let request = json!({"uid": "2", "namespace": namespace, "object": object});
        let review = json!({"kind": "AdmissionReview", "request": request});
        let (status, text) = self.post(path, review.to_string()).await;
        if status != StatusCode::OK {
            return Err(status.as_u16());
        }
        let response = serde_json::from_str::<Value>(&text).unwrap()["response"].take();
        assert!(response["auditAnnotations"].is_null() || response["uid"] == "2", "{text}");
        Ok(response["allowed"].as_bool().unwrap())
    }

    /// Sends a body that must not be read.
    async fn post_unread(&self, path: &str, length: usize) -> StatusCode {
        let unread = futures::stream::poll_fn(|_| -> Poll<Option<Result<Frame<Bytes>, !>>> {
            panic!("the body was read")
        });
        let request = http::Request::post(path).header("content-length", length);
        self.desk.answer(request.body(StreamBody::new(unread)).unwrap()).await.0
    }
}

fn open_for_tests() -> Option<IsOpen> {
    Some(Arc::new(|namespace: &str| namespace == "test"))
}

#[tokio::test]
async fn during_an_outage_the_cache_answers_and_nothing_new_passes() {
    let rig = Rig::new(open_for_tests()).await;
    rig.node_answers(false);
    assert_eq!(rig.ask(PATH, "a:1", "shop").await, Ok(false));
    rig.node_fails(502);
    assert_eq!(rig.ask(PATH, "a:1", "shop").await, Ok(false));
    assert_eq!(rig.ask(PATH, "a:2", "shop").await, Err(503));
    assert_eq!(rig.ask(PATH, "a:2", "test").await, Ok(true));
    assert_eq!(rig.ask("/else", "a:2", "test").await, Err(404));
}

#[tokio::test]
async fn an_agent_that_starts_during_an_outage_serves_open_namespaces_only() {
    let rig = Rig::new(open_for_tests()).await;
    rig.node_fails(503);
    assert_eq!(rig.ask(PATH, "a:1", "shop").await, Err(503));
    assert_eq!(rig.ask(PATH, "a:1", "test").await, Ok(true));
}

#[tokio::test]
async fn a_cached_allow_expires_and_a_denial_does_not() {
    for status in [429, 500, 503] {
        let rig = Rig::new(None).await;
        for (image, is_allowed) in [("good:1", true), ("bad:1", false)] {
            rig.node_answers(is_allowed);
            assert_eq!(rig.ask(PATH, image, "shop").await, Ok(is_allowed));
        }
        rig.node_fails(status);
        advance(TTL / 2).await;
        assert_eq!(rig.ask(PATH, "good:1", "shop").await, Ok(true), "{status}");
        advance(TTL / 2).await;
        assert_eq!(rig.ask(PATH, "good:1", "shop").await, Err(503), "{status}");
        assert_eq!(rig.ask(PATH, "bad:1", "shop").await, Ok(false), "{status}");
    }
}

#[tokio::test]
async fn a_slow_node_is_waited_for_despite_a_cached_answer() {
    let rig = Rig::new(None).await;
    rig.node.lock().delay = Duration::from_secs(5);
    for is_allowed in [true, false] {
        rig.node_answers(is_allowed);
        assert_eq!(rig.ask(PATH, "a:1", "shop").await, Ok(is_allowed));
    }
}

#[tokio::test]
async fn the_body_is_not_read_before_the_key_is_checked() {
    let rig = Rig::new(None).await;
    rig.node_fails(404);
    assert_eq!(rig.post_unread(PATH, 100).await, StatusCode::NOT_FOUND);
    rig.node_fails(503);
    assert_eq!(rig.post_unread(PATH, 100).await, StatusCode::SERVICE_UNAVAILABLE);
    set(&rig.api, 200, json!({"metadata": {}, "items": []}));
    assert_eq!(rig.post_unread(&agent_path(PATH), 100).await, StatusCode::NOT_FOUND);
}

#[tokio::test]
async fn memory_for_reviews_is_bounded() {
    let rig = Rig::new(None).await;
    rig.node_answers(true);
    assert_eq!(rig.post_unread(PATH, REVIEW_BYTES_MAX + 1).await, StatusCode::PAYLOAD_TOO_LARGE);
    let request = json!({"uid": "2", "object": vec![json!({"image": 0}); 20_000]});
    let (_, text) = rig.post(PATH, json!({"request": request}).to_string()).await;
    assert!(text.contains("too large to evaluate (memory limit: 4194304 bytes)"), "{text}");
    let all =
        rig.desk.0.memory.try_acquire_many(u32::try_from(REVIEWS_BYTES_MAX).unwrap()).unwrap();
    assert_eq!(rig.post_unread(PATH, 100).await, StatusCode::SERVICE_UNAVAILABLE);
    drop(all);
    assert_eq!(rig.ask(PATH, "a:1", "shop").await, Ok(true));
}

#[tokio::test]
async fn a_token_is_exchanged_for_the_key_until_the_nodes_reject_it() {
    let (rig, path) = (Rig::new(None).await, agent_path(PATH));
    set(&rig.api, 403, json!({"code": 403, "message": "forbidden"}));
    let (status, text) = rig.post(&path, "{}".to_owned()).await;
    assert!(status == StatusCode::SERVICE_UNAVAILABLE && text.contains("ClusterRole"), "{text}");

    advance(Duration::from_secs(1)).await;
    let ours = json!({"metadata": {"annotations": {PATH_ANNOTATION: PATH}}});
    set(&rig.api, 200, json!({"metadata": {}, "items": [{"metadata": {}}, ours]}));
    rig.node_answers(true);
    assert_eq!(rig.ask(&path, "a:1", "shop").await, Ok(true));
    assert_eq!(rig.ask(&format!("{path}/pin"), "a:1", "shop").await, Ok(true));
    assert_eq!(rig.node.lock().paths, [PATH.to_owned(), format!("{PATH}/pin")]);
    assert_eq!(rig.api.lock().paths.len(), 2, "a known token needs no listing");

    rig.node_fails(404);
    assert_eq!(rig.ask(&path, "a:1", "shop").await, Err(404));
    rig.node_fails(503);
    assert_eq!(
        rig.ask(&path, "a:1", "shop").await,
        Err(503),
        "a revoked key has no cached answers"
    );
}

#[tokio::test]
async fn a_node_with_a_quorum_is_preferred() {
    let (isolated, isolated_url) = listen().await;
    let (other, other_url) = listen().await;
    let unconfirmed =
        json!({"uid": "2", "allowed": true, "auditAnnotations": {NO_QUORUM_ANNOTATION: "true"}});
    set(&isolated, 200, json!({"response": unconfirmed}));

    let (api, server) = listen().await;
    let client =
        Client::new(kedge_client::Options::new("test", vec![isolated_url, other_url])).unwrap();
    let webhooks = Webhooks::new(Access::new(server, Login::None)).unwrap();
    let options = OutageOptions { is_open: None, cache_ttl: TTL };
    let desk = AdmissionHandler::new(client, webhooks, options, &Logger::new(|_, _| {}));
    let rig = Rig { desk, node: other, api };

    rig.node_answers(false);
    assert_eq!(rig.ask(PATH, "a", "shop").await, Ok(false));

    // Without another node, the response counts unless it contradicts a known denial.
    rig.node_fails(503);
    assert_eq!(rig.ask(PATH, "a", "shop").await, Ok(false));
    assert_eq!(rig.ask(PATH, "b", "shop").await, Ok(true));
}
