use std::sync::Mutex;

use h2::server;
use http::{Response, StatusCode};
use tokio::net::TcpListener;

use super::*;

const MAX_STREAMS: u32 = 8;

type Seen = Arc<Mutex<Vec<(http::request::Parts, Vec<u8>)>>>;

/// Starts a server with a small flow control window that responds with the result of `answer`.
async fn serve(answer: fn(usize) -> (u16, &'static str)) -> (SocketAddr, Seen) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (address, seen) = (listener.local_addr().unwrap(), Seen::default());
    let all = Arc::clone(&seen);
    tokio::spawn(async move {
        let (stream, _) = listener.accept().await.unwrap();
        let mut builder = server::Builder::new();
        builder.max_concurrent_streams(MAX_STREAMS);
        let mut connection = builder.handshake::<_, Bytes>(stream).await.unwrap();
        while let Some(Ok((request, mut respond))) = connection.accept().await {
            let seen = Arc::clone(&all);
            tokio::spawn(async move {
                let (head, mut body) = request.into_parts();
                let mut bytes = Vec::new();
                while let Some(piece) = body.data().await {
                    let piece = piece.unwrap();
                    body.flow_control().release_capacity(piece.len()).unwrap();
                    bytes.extend_from_slice(&piece);
                }
                let count = {
                    let mut seen = seen.lock().unwrap();
                    seen.push((head, bytes));
                    seen.len()
                };
                let (status, text) = answer(count);
                let status = StatusCode::from_u16(status).unwrap();
                let head = Response::builder().status(status).body(()).unwrap();
                let mut stream = respond.send_response(head, text.is_empty()).unwrap();
                if !text.is_empty() {
                    stream.send_data(Bytes::from_static(text.as_bytes()), true).unwrap();
                }
            });
        }
    });
    (address, seen)
}

fn plan(server: SocketAddr, value: Vec<u8>, needs_body: bool, writes_max: usize) -> Arc<Plan> {
    let long = "x".repeat(300);
    let common = [(":method", "PUT"), (":scheme", "http"), (":authority", "here"), ("own", &long)];
    let writes = (0..3).map(|key| Write { path: format!("/key/{key}"), before: vec![key] });
    let begin = Instant::now();
    Arc::new(Plan {
        server,
        common: common.map(|(name, value)| (name, value.to_owned())).into(),
        writes: writes.collect(),
        value: value.into(),
        needs_body,
        begin,
        end: begin + Duration::from_secs(3_600),
        writes_max,
    })
}

#[tokio::test]
async fn every_request_is_whole_and_answered() {
    // Four of these exceed the initial connection window.
    let value = Random::new(1).bytes(40_000);
    let (server, seen) = serve(|count| ([200, 201, 204][count % 3], "")).await;
    let written = run(plan(server, value.clone(), false, 12), 4, 1).await.unwrap();
    assert_eq!((written.failed_count, written.failure), (0, None));
    let seen = seen.lock().unwrap();
    assert_eq!((seen.len(), written.latency.count()), (12, 12));
    for (head, body) in seen.iter() {
        assert_eq!((head.method.as_str(), head.uri.host()), ("PUT", Some("here")));
        assert_eq!(head.headers["own"].len(), 300);
        assert_eq!(head.uri.path(), format!("/key/{}", body[0]));
        assert!(body[1..] == value);
    }
}

#[tokio::test]
async fn failures_are_counted_and_the_first_is_reported() {
    let (server, seen) =
        serve(|count| if count == 2 { (503, "too much") } else { (200, "") }).await;
    let written = run(plan(server, vec![7], false, 3), 1, 1).await.unwrap();
    assert_eq!((written.failed_count, written.failure.as_deref()), (1, Some("too much")));
    assert_eq!((seen.lock().unwrap().len(), written.latency.count()), (3, 2));
    // gRPC always returns 200; a response without a message is a failure.
    let (server, _) = serve(|count| (200, if count == 2 { "" } else { "message" })).await;
    let written = run(plan(server, vec![7], true, 3), 1, 1).await.unwrap();
    assert_eq!((written.failed_count, written.latency.count()), (1, 2));
}

#[tokio::test]
async fn exceeding_server_limits_is_an_error() {
    let (server, _) = serve(|_| (200, "")).await;
    let error = run(plan(server, vec![7; 70_000], false, 1), 1, 1).await.unwrap_err();
    assert!(error.to_string().contains("a body of 70001 bytes exceeds"), "{error}");
    let (server, _) = serve(|_| (200, "")).await;
    let error = run(plan(server, vec![7], false, 9), 9, 1).await.unwrap_err();
    assert!(error.to_string().contains("9 concurrent requests exceed"), "{error}");
}
