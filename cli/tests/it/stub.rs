//! A small HTTP server that returns fixed responses and records requests.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

/// A request: method and target, headers in lower case, body.
#[derive(Debug, Clone)]
pub(crate) struct Request {
    pub(crate) line: String,
    pub(crate) headers: String,
    pub(crate) body: String,
}

/// A response for requests whose `METHOD target` starts with a prefix. The first match wins.
pub(crate) type StubResponse = (&'static str, u16, String);

pub(crate) struct Stub {
    pub(crate) url: String,
    requests: Arc<Mutex<Vec<Request>>>,
}

impl Stub {
    /// Listens on a free port of the loopback until the test program ends.
    pub(crate) fn new(answers: Vec<StubResponse>) -> Self {
        let bytes = |(prefix, status, body): StubResponse| (prefix, status, body.into_bytes());
        Self::of_bytes(answers.into_iter().map(bytes).collect())
    }

    /// Like `new`, with binary response bodies.
    pub(crate) fn of_bytes(answers: Vec<(&'static str, u16, Vec<u8>)>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let requests = Arc::new(Mutex::new(Vec::new()));
        let seen = Arc::clone(&requests);
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                answer(stream, &answers, &seen);
            }
        });
        Self { url, requests }
    }

    pub(crate) fn requests(&self) -> Vec<Request> {
        self.requests.lock().unwrap().clone()
    }
}

fn answer(stream: TcpStream, answers: &[(&str, u16, Vec<u8>)], seen: &Mutex<Vec<Request>>) {
    let mut reader = BufReader::new(stream.try_clone().unwrap());
    let mut line = String::new();
    if reader.read_line(&mut line).unwrap_or(0) == 0 {
        return;
    }
    let (mut headers, mut length) = (String::new(), 0);
    loop {
        let mut header = String::new();
        // The first line of a TLS handshake can be valid text.
        if reader.read_line(&mut header).is_err() {
            return;
        }
        if header.trim().is_empty() {
            break;
        }
        if let Some(value) = header.to_ascii_lowercase().strip_prefix("content-length:") {
            length = value.trim().parse().unwrap();
        }
        headers.push_str(&header);
    }
    let mut body = vec![0; length];
    reader.read_exact(&mut body).unwrap();
    let line = line.trim_end().trim_end_matches(" HTTP/1.1").to_owned();
    let body = String::from_utf8_lossy(&body).into_owned();
    let found = answers.iter().find(|(prefix, _, _)| line.starts_with(prefix));
    seen.lock().unwrap().push(Request { line, headers, body });
    let missing = (
        404,
        br#"{"message":"nothing here","httpcode":404,"code":404,"error_type":"NotFound","detail":{"error_codes":[]}}"#.as_slice(),
    );
    let (status, body) = found.map_or(missing, |(_, status, body)| (*status, body.as_slice()));
    let mut stream = stream;
    let _ = write!(
        stream,
        "HTTP/1.1 {status} X\r\ncontent-type: application/json\r\nanchore-request-id: req-77\r\n\
         content-length: {}\r\nconnection: close\r\n\r\n",
        body.len()
    );
    let _ = stream.write_all(body);
}
