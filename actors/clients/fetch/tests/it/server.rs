//! A small HTTP server whose responses come from a function, which usually serves a directory.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::UNIX_EPOCH;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

#[derive(Debug, Clone)]
pub(crate) struct Request {
    pub(crate) method: String,
    /// Path and query.
    pub(crate) target: String,
    /// Header names are lowercase.
    pub(crate) headers: Vec<(String, String)>,
    pub(crate) body: String,
}

impl Request {
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(other, _)| other == name).map(|(_, value)| value.as_str())
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Reply {
    pub(crate) status: u16,
    pub(crate) headers: Vec<(&'static str, String)>,
    pub(crate) body: Vec<u8>,
}

impl Reply {
    pub(crate) fn new(status: u16, body: impl Into<Vec<u8>>) -> Self {
        Self { status, headers: Vec::new(), body: body.into() }
    }

    pub(crate) fn with(mut self, name: &'static str, value: impl Into<String>) -> Self {
        self.headers.push((name, value.into()));
        self
    }
}

type Handler = dyn Fn(&Request) -> Reply + Send + Sync;

/// A running server, which stops with the test's runtime.
pub(crate) struct Server {
    pub(crate) url: String,
    seen: Arc<Mutex<(Vec<Request>, u64)>>,
}

impl Server {
    pub(crate) async fn start(handler: impl Fn(&Request) -> Reply + Send + Sync + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let seen = Arc::new(Mutex::new((Vec::new(), 0)));
        let (handler, log): (Arc<Handler>, _) = (Arc::new(handler), Arc::clone(&seen));
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serve(stream, Arc::clone(&handler), Arc::clone(&log)));
            }
        });
        Self { url, seen }
    }

    /// Serves a directory like a static file server: queries are ignored, and a directory maps to
    /// its index.
    pub(crate) async fn files(root: &Path) -> Self {
        let root = root.to_owned();
        Self::start(move |request| file(&root, request)).await
    }

    /// Returns the requests since the last call, and the size of the response bodies.
    pub(crate) fn seen(&self) -> (Vec<Request>, u64) {
        std::mem::take(&mut *self.seen.lock().unwrap())
    }
}

async fn serve(
    mut stream: TcpStream,
    handler: Arc<Handler>,
    seen: Arc<Mutex<(Vec<Request>, u64)>>,
) -> Option<()> {
    loop {
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") {
            head.push(stream.read_u8().await.ok()?);
        }
        let head = String::from_utf8_lossy(&head).into_owned();
        let mut lines = head.lines();
        let mut first = lines.next()?.split(' ');
        let (method, target) = (first.next()?.to_owned(), first.next()?.to_owned());
        let header = |line: &str| {
            let (name, value) = line.split_once(':')?;
            Some((name.to_ascii_lowercase(), value.trim().to_owned()))
        };
        let headers = lines.filter_map(header).collect();
        let mut request = Request { method, target, headers, body: String::new() };
        let length = request.header("content-length").and_then(|n| n.parse().ok()).unwrap_or(0);
        let mut body = vec![0; length];
        stream.read_exact(&mut body).await.ok()?;
        request.body = String::from_utf8_lossy(&body).into_owned();
        let reply = handler(&request);
        let mut answer = format!("HTTP/1.1 {} x\r\n", reply.status);
        for (name, value) in &reply.headers {
            answer += &format!("{name}: {value}\r\n");
        }
        answer += &format!("content-length: {}\r\n\r\n", reply.body.len());
        let mut answer = answer.into_bytes();
        let is_head = request.method == "HEAD";
        {
            let mut seen = seen.lock().unwrap();
            seen.0.push(request);
            seen.1 += if is_head { 0 } else { reply.body.len() as u64 };
        }
        if !is_head {
            answer.extend(&reply.body);
        }
        stream.write_all(&answer).await.ok()?;
    }
}

/// Serves the requested file, with support for ETags, `Last-Modified` and ranges.
pub(crate) fn file(root: &Path, request: &Request) -> Reply {
    if request.method == "POST" {
        return Reply::new(501, "");
    }
    let path = request.target.split('?').next().unwrap().trim_start_matches('/');
    let place = |path: &str| root.join(path);
    let decoded = path.replace("%20", " ");
    let mut found: PathBuf = place(path);
    if !found.exists() {
        found = place(&decoded);
    }
    if found.is_dir() {
        let indexes = ["index.json", "index.html"].map(|name| found.join(name));
        found = indexes.into_iter().find(|path| path.exists()).unwrap_or(found);
    }
    let Ok(body) = std::fs::read(&found) else { return Reply::new(404, "") };
    let time = found.metadata().unwrap().modified().unwrap().duration_since(UNIX_EPOCH).unwrap();
    let etag = format!("\"{}-{}\"", body.len(), time.as_nanos());
    // Any value works, because clients only echo it.
    let modified = "Sat, 22 Aug 2026 00:00:00 GMT".to_owned();
    let reply = |status, body: Vec<u8>| {
        Reply::new(status, body).with("etag", etag.clone()).with("last-modified", modified.clone())
    };
    if request.header("if-none-match") == Some(&etag) {
        return reply(304, Vec::new());
    }
    let range = request.header("range").and_then(|range| range.strip_prefix("bytes="));
    let fits = request.header("if-range").is_none_or(|validator| validator == etag);
    let Some((begin, end)) = range.filter(|_| fits).and_then(|range| range.split_once('-')) else {
        return reply(200, body);
    };
    let begin: usize = begin.parse().unwrap();
    let end = end.parse().unwrap_or(usize::MAX).min(body.len().saturating_sub(1));
    let total = body.len();
    if begin >= total {
        return reply(416, Vec::new()).with("content-range", format!("bytes */{total}"));
    }
    let piece = body[begin..=end].to_vec();
    reply(206, piece).with("content-range", format!("bytes {begin}-{end}/{total}"))
}
