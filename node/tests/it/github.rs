//! The part of GitHub's REST API that creates, updates and comments on issues.

use http_body_util::{BodyExt as _, Full};
use hyper::body::{Bytes, Incoming};
use hyper::service::service_fn;
use hyper::{Method, Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use std::sync::{Arc, Mutex};
use tokio::net::TcpListener;

/// The method, the issue's number and the body of each request.
type Received = Arc<Mutex<Vec<(Method, usize, Value)>>>;

#[derive(Debug, Default)]
pub(crate) struct Issue {
    pub(crate) is_closed: bool,
    pub(crate) comments: Vec<String>,
}

pub(crate) struct FakeGitHub {
    url: String,
    received: Received,
}

async fn respond(
    received: Received,
    request: Request<Incoming>,
) -> hyper::Result<Response<Full<Bytes>>> {
    let (head, body) = request.into_parts();
    let body = serde_json::from_slice(&body.collect().await?.to_bytes()).unwrap();
    let status = if head.method == Method::POST { StatusCode::CREATED } else { StatusCode::OK };

    let mut received = received.lock().unwrap();
    let known = head.uri.path().split('/').find_map(|segment| segment.parse().ok());
    let highest = received.iter().map(|(_, number, _)| *number).max().unwrap_or(0);
    let number = known.unwrap_or(highest + 1);
    received.push((head.method, number, body));

    let url = format!("https://github.example/corp/app/issues/{number}");
    let issue = json!({"number": number, "html_url": url});
    Ok(Response::builder().status(status).body(issue.to_string().into()).unwrap())
}

impl FakeGitHub {
    pub(crate) async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let received = Received::default();

        let shared = Arc::clone(&received);
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let shared = Arc::clone(&shared);
                let service = service_fn(move |request| respond(Arc::clone(&shared), request));
                let server = hyper::server::conn::http1::Builder::new();
                tokio::spawn(server.serve_connection(TokioIo::new(stream), service));
            }
        });
        Self { url, received }
    }

    /// Returns the settings of an endpoint called `issues`.
    pub(crate) fn configuration(&self) -> Value {
        json!({"description": "issues", "url": self.url, "username": "bot", "access_token": "token",
            "owner": "corp", "repository": "app"})
    }

    pub(crate) fn title(&self) -> String {
        self.received.lock().unwrap()[0].2["title"].to_string()
    }

    /// Returns the issues in the order of their creation.
    pub(crate) fn issues(&self) -> Vec<Issue> {
        let mut issues: Vec<Issue> = Vec::new();
        for (method, number, body) in self.received.lock().unwrap().iter() {
            if body["title"].is_string() {
                issues.push(Issue::default());
            } else if method == Method::PATCH {
                issues[number - 1].is_closed = body["state"] == "closed";
            } else {
                issues[number - 1].comments.push(body["body"].to_string());
            }
        }
        issues
    }

    pub(crate) fn issue_count(&self) -> usize {
        self.issues().len()
    }

    pub(crate) fn comments(&self) -> Vec<String> {
        let received = self.received.lock().unwrap();
        let comments = received
            .iter()
            .filter(|(method, _, body)| method == Method::POST && body["title"].is_null());
        comments.map(|(_, _, body)| body["body"].to_string()).collect()
    }

    /// Returns the state that each update requested.
    pub(crate) fn states(&self) -> Vec<Value> {
        let received = self.received.lock().unwrap();
        let updates = received.iter().filter(|(method, _, _)| method == Method::PATCH);
        updates.map(|(_, _, body)| body["state"].clone()).collect()
    }
}
