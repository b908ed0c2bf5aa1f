//! Calls the REST API with the visitor's credentials.

use crate::limits::{ANSWER_BYTES_MAX, SHOWN_BYTES_MAX};
use crate::page::{PageError, explain_missing_permission};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use http::header::{AUTHORIZATION, CONTENT_TYPE, COOKIE, HOST, SET_COOKIE, USER_AGENT};
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode};
use http_body_util::{BodyExt as _, Limited};
use kedge_api::kedge::sessions::{GetSession, Session};
use kedge_api::operation::{Operation, Request};
use kedge_rest::{Body, Interface, Permits, Response};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Header that selects the current account.
const ACCOUNT: HeaderName = HeaderName::from_static("x-anchore-account");
/// Forwarded headers, which identify the caller and, behind a proxy, the caller's address.
const FORWARDED_HEADERS: [HeaderName; 7] = [
    // Used to build console links in notifications.
    HOST,
    COOKIE,
    AUTHORIZATION,
    USER_AGENT,
    HeaderName::from_static("x-forwarded-for"),
    HeaderName::from_static("x-forwarded-proto"),
    HeaderName::from_static("last-event-id"),
];
/// CSRF header, which proves that a change was requested by a console page.
const CSRF: HeaderName = HeaderName::from_static("x-csrf-token");
/// Content type of JSON bodies.
pub(crate) const JSON: HeaderValue = HeaderValue::from_static("application/json");
/// Cookie that stores the selected account.
pub(crate) const ACCOUNT_COOKIE: &str = "kedge-account";

/// The API's error code, and a text that replaces the API's advice for programs.
pub(crate) const NO_QUORUM: &str = "no_quorum";
const NO_QUORUM_TEXT: &str = "This node cannot reach a majority of the cluster's voters, so it cannot \
                              show current data or save changes.";

/// Characters that are percent-encoded in a path segment.
const SEGMENT: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~').remove(b':');

/// Percent-encodes `text` as one path segment or query value.
pub(crate) fn encode(text: &str) -> String {
    utf8_percent_encode(text, SEGMENT).to_string()
}

/// Returns the percent-encoded path and query of a request.
pub(crate) fn target(request: &Request) -> String {
    let path = request.path.iter().map(|segment| format!("/{}", encode(segment)));
    let query = request.query.iter().enumerate().map(|(index, (name, value))| {
        let separator = if index == 0 { '?' } else { '&' };
        format!("{separator}{}={}", encode(name), encode(value))
    });
    path.chain(query).collect()
}

/// Replaces a request's query with the browser's query, which the API validates.
pub(crate) fn forward_query(request: Request, query: Option<&str>) -> Request {
    let query = url::form_urlencoded::parse(query.unwrap_or_default().as_bytes());
    Request { query: query.into_owned().collect(), ..request }
}

fn method(request: &Request) -> Method {
    request.route.method.as_str().parse().expect("routes have standard methods")
}

/// A pending API call. It is boxed, and the generic methods only encode their operation, so that
/// the code that sends a request is compiled once.
type Reply<'a, T> = BoxFuture<'a, Result<T, PageError>>;

/// An API handle with the visitor's identifying headers.
#[derive(Clone)]
pub(crate) struct Client {
    interface: Interface,
    headers: HeaderMap,
    /// Makes all reads of a page count as one request toward the API's limits.
    permits: Permits,
}

/// The fields of both API error formats.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct ErrorBody {
    message: String,
    title: String,
    code: Value,
    detail: Value,
    request_id: String,
    anchore_request_id: String,
}

/// Returns the value of a cookie.
pub(crate) fn cookie<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    let all = headers.get_all(COOKIE).iter().filter_map(|value| value.to_str().ok());
    all.flat_map(|value| value.split(';'))
        .filter_map(|pair| pair.trim().split_once('='))
        .find_map(|(own, value)| (own == name).then_some(value))
}

impl Client {
    /// Creates a client for the sender of these headers.
    pub(crate) fn new(interface: Interface, from: &HeaderMap) -> Self {
        let mut headers = HeaderMap::new();
        for name in FORWARDED_HEADERS {
            for value in from.get_all(&name) {
                headers.append(&name, value.clone());
            }
        }
        let account = cookie(from, ACCOUNT_COOKIE).filter(|account| !account.is_empty());
        let account = account.map(|account| percent_decode_str(account).decode_utf8_lossy());
        if let Some(account) = account.and_then(|account| HeaderValue::from_str(&account).ok()) {
            headers.insert(ACCOUNT, account);
        }
        Self { interface, headers, permits: Permits::default() }
    }

    /// Returns a client for the session that these `Set-Cookie` values begin.
    pub(crate) fn with_session(&self, cookies: &[HeaderValue]) -> Self {
        let mut client = self.clone();
        client.headers.remove(ACCOUNT);
        client.headers.remove(AUTHORIZATION);
        client.headers.remove(COOKIE);

        let pairs = cookies.iter().filter_map(|cookie| cookie.to_str().ok()?.split(';').next());
        for pair in pairs.filter_map(|pair| HeaderValue::from_str(pair).ok()) {
            client.headers.append(COOKIE, pair);
        }
        client
    }

    /// Returns the selected account, if any.
    pub(crate) fn account(&self) -> Option<&str> {
        self.headers.get(ACCOUNT)?.to_str().ok()
    }

    /// Sends an operation and parses its response.
    pub(crate) fn call<O>(&self, operation: O) -> Reply<'_, O::Response>
    where
        O: Operation<Response: DeserializeOwned>,
    {
        self.parse(operation.encode())
    }

    /// Sends an operation with a query from the browser, which the API validates.
    pub(crate) fn call_with_query<O>(
        &self,
        operation: O,
        query: Vec<(String, String)>,
    ) -> Reply<'_, O::Response>
    where
        O: Operation<Response: DeserializeOwned>,
    {
        self.parse(Request { query, ..operation.encode() })
    }

    /// Sends an operation and parses its response as `T` instead of the declared type.
    pub(crate) fn call_as<T>(&self, operation: impl Operation) -> Reply<'_, T>
    where
        T: DeserializeOwned + 'static,
    {
        self.parse(operation.encode())
    }

    /// Sends an operation whose raw body is JSON, and returns the JSON response.
    pub(crate) fn call_with_json(
        &self,
        operation: impl Operation,
        body: &impl Serialize,
    ) -> Reply<'_, Value> {
        self.parse(operation.encode().with_json(body))
    }

    /// Sends an operation and ignores the body of its response.
    pub(crate) fn send(&self, operation: impl Operation) -> Reply<'_, ()> {
        self.send_request(operation.encode())
    }

    /// Sends an operation and returns the body of its response without parsing it.
    pub(crate) fn bytes(&self, operation: impl Operation) -> Reply<'_, Vec<u8>> {
        self.fetch(operation.encode())
    }

    /// Sends an operation with a raw body, which may be a stream, and ignores the response body.
    pub(crate) fn upload(
        &self,
        operation: impl Operation,
        content_type: HeaderValue,
        body: Body,
    ) -> Reply<'_, ()> {
        let body = self.upload_request(operation.encode(), content_type, body);
        body.map(|body| body.map(drop)).boxed()
    }

    /// Uploads a JSON document exactly as given, and parses the response.
    pub(crate) fn upload_json<T: DeserializeOwned + 'static>(
        &self,
        operation: impl Operation,
        document: String,
    ) -> Reply<'_, T> {
        let request = operation.encode();
        parse_body(request.route.path, self.upload_request(request, JSON, Body::from(document)))
    }

    /// Sends strings as the file parts of a multipart form.
    pub(crate) fn send_parts(
        &self,
        operation: impl Operation,
        parts: &[(&str, &str)],
    ) -> Reply<'_, ()> {
        let (content_type, body) = multipart(parts);
        self.upload(operation, content_type, Body::from(body))
    }

    /// Like [`Self::send_parts`], but parses the response.
    pub(crate) fn call_with_parts<O>(
        &self,
        operation: O,
        parts: &[(&str, &str)],
    ) -> Reply<'_, O::Response>
    where
        O: Operation<Response: DeserializeOwned>,
    {
        let (request, (content_type, body)) = (operation.encode(), multipart(parts));
        let path = request.route.path;
        parse_body(path, self.upload_request(request, content_type, Body::from(body)))
    }

    /// Starts or ends a session and returns the `Set-Cookie` values for the browser.
    pub(crate) fn session(&self, operation: impl Operation) -> Reply<'_, Vec<HeaderValue>> {
        self.session_request(operation.encode())
    }

    /// Sends a request and returns the body of its response without parsing it.
    pub(crate) fn fetch(&self, request: Request) -> Reply<'_, Vec<u8>> {
        async move { success_body(self.respond(request).await?).await }.boxed()
    }

    /// Sends a request and returns the streaming response if it is successful.
    pub(crate) fn open(&self, request: Request) -> Reply<'_, Response> {
        Box::pin(async move {
            let answer = self.respond(request).await?;
            if answer.status().is_success() {
                return Ok(answer);
            }
            Err(success_body(answer).await.err().unwrap_or_else(PageError::not_found))
        })
    }

    /// Sends a request from the API browser to any path. Returns the status and body of any
    /// response, including errors. Stops reading shortly after `SHOWN_BYTES_MAX` bytes.
    pub(crate) async fn exchange(
        &self,
        method: Method,
        path: &str,
        body: Option<String>,
    ) -> Result<(StatusCode, Vec<u8>), PageError> {
        let answer = self.send_json(method, path, body.map(String::into_bytes)).await?;
        let status = answer.status();
        let (mut body, mut bytes) = (answer.into_body(), Vec::new());
        while bytes.len() <= SHOWN_BYTES_MAX {
            let Some(frame) = body.frame().await else { break };
            let frame = frame.map_err(|_| {
                PageError::new(StatusCode::BAD_GATEWAY, "The API response was interrupted.")
            })?;
            if let Some(data) = frame.data_ref() {
                bytes.extend_from_slice(data);
            }
        }
        Ok((status, bytes))
    }

    fn parse<T: DeserializeOwned + 'static>(&self, request: Request) -> Reply<'_, T> {
        parse_body(request.route.path, self.fetch(request))
    }

    fn send_request(&self, request: Request) -> Reply<'_, ()> {
        self.fetch(request).map(|body| body.map(drop)).boxed()
    }

    fn upload_request(
        &self,
        request: Request,
        content_type: HeaderValue,
        body: Body,
    ) -> Reply<'_, Vec<u8>> {
        Box::pin(async move {
            let mut own = self.clone();
            own.headers.insert(CONTENT_TYPE, content_type);
            let answer = own.answer(method(&request), &target(&request), body).await?;
            success_body(answer).await
        })
    }

    fn session_request(&self, request: Request) -> Reply<'_, Vec<HeaderValue>> {
        Box::pin(async move {
            let mut own = self.clone();
            own.headers.remove(ACCOUNT);
            let answer = own.respond(request).await?;
            let cookies = answer.headers().get_all(SET_COOKIE).iter().cloned().collect();
            success_body(answer).await.map(|_| cookies)
        })
    }

    async fn respond(&self, request: Request) -> Result<Response, PageError> {
        self.send_json(method(&request), &target(&request), request.body).await
    }

    /// Returns the CSRF token that the API requires for cookie-authenticated changes.
    async fn csrf_token(&self, method: &Method) -> Option<HeaderValue> {
        if *method == Method::GET || self.headers.contains_key(AUTHORIZATION) {
            return None;
        }
        let path = target(&GetSession {}.encode());
        let mut request = http::Request::get(path).body(Body::empty()).ok()?;
        request.headers_mut().clone_from(&self.headers);
        // A session belongs to its user, regardless of the selected account.
        request.headers_mut().remove(ACCOUNT);
        // Without a session, the actual request is rejected later.
        let answer = success_body(self.interface.answer(request).await).await.ok()?;
        let session: Session = serde_json::from_slice(&answer).ok()?;
        HeaderValue::from_str(session.csrf_token.expose()).ok()
    }

    async fn send_json(
        &self,
        method: Method,
        path: &str,
        body: Option<Vec<u8>>,
    ) -> Result<Response, PageError> {
        let Some(body) = body else { return self.answer(method, path, Body::empty()).await };
        let mut own = self.clone();
        own.headers.insert(CONTENT_TYPE, JSON);
        own.answer(method, path, Body::from(body)).await
    }

    async fn answer(&self, method: Method, path: &str, body: Body) -> Result<Response, PageError> {
        let token = self.csrf_token(&method).await;
        let mut request =
            http::Request::builder().method(method).uri(path).extension(self.permits.clone());
        if let Some(headers) = request.headers_mut() {
            headers.clone_from(&self.headers);
            if let Some(token) = token {
                headers.insert(CSRF, token);
            }
        }
        let request = request.body(body);
        let request = request.map_err(|error| {
            tracing::error!(path, %error, "page requested an invalid API path");
            PageError::not_found()
        })?;
        Ok(self.interface.answer(request).await)
    }
}

/// Returns the content type and body of a multipart form (RFC 7578). Part names are trusted and not
/// escaped.
fn multipart(parts: &[(&str, &str)]) -> (HeaderValue, String) {
    let mut number = 0_u32;
    // The boundary must not occur in any part.
    let boundary = loop {
        let boundary = format!("kedge-part-{number}");
        if !parts.iter().any(|(_, text)| text.contains(&boundary)) {
            break boundary;
        }
        number += 1;
    };
    let mut body = String::new();
    for (name, text) in parts {
        let head = format!("Content-Disposition: form-data; name=\"{name}\"; filename=\"{name}\"");
        body.push_str(&format!("--{boundary}\r\n{head}\r\n\r\n{text}\r\n"));
    }
    body.push_str(&format!("--{boundary}--\r\n"));
    let kind = HeaderValue::from_str(&format!("multipart/form-data; boundary={boundary}"));
    (kind.expect("the boundary is a valid header value"), body)
}

/// Returns the body of a successful response, or the API's error.
async fn success_body(answer: Response) -> Result<Vec<u8>, PageError> {
    let status = answer.status();
    let bytes = read(answer).await?;
    match status {
        _ if status.is_success() => Ok(bytes),
        StatusCode::UNAUTHORIZED => Err(PageError::SignIn),
        _ => Err(refusal(status, &bytes)),
    }
}

async fn read(answer: Response) -> Result<Vec<u8>, PageError> {
    let body = Limited::new(answer.into_body(), ANSWER_BYTES_MAX).collect().await;
    let body = body.map_err(|_| {
        let text = format!("The API response is too large (limit: {ANSWER_BYTES_MAX} bytes).");
        PageError::new(StatusCode::BAD_GATEWAY, text)
    })?;
    Ok(body.to_bytes().into())
}

fn parse_body<'a, T: DeserializeOwned + 'static>(
    path: &'static str,
    body: Reply<'a, Vec<u8>>,
) -> Reply<'a, T> {
    Box::pin(async move {
        serde_json::from_slice(&body.await?).map_err(|error| unreadable(path, &error))
    })
}

fn unreadable(path: &str, error: &serde_json::Error) -> PageError {
    tracing::error!(path, %error, "failed to parse API response");
    PageError::new(StatusCode::BAD_GATEWAY, "The API response could not be parsed.")
}

fn refusal(status: StatusCode, bytes: &[u8]) -> PageError {
    let body: ErrorBody = serde_json::from_slice(bytes).unwrap_or_default();
    let detail = body.detail.as_str().unwrap_or_default().to_owned();
    let texts = [body.message, detail, body.title, status.to_string()];
    let message = texts.into_iter().find(|text| !text.is_empty()).unwrap_or_default();
    let code = body.code.as_str().or(body.detail["code"].as_str()).unwrap_or_default().to_owned();
    let message = if code == NO_QUORUM {
        NO_QUORUM_TEXT.to_owned()
    } else {
        explain_missing_permission(&message).unwrap_or(message)
    };

    let ids = [body.anchore_request_id, body.request_id];
    let request_id = ids.into_iter().find(|id| !id.is_empty()).unwrap_or_default();
    let details = body.detail["validation_details"].as_array().into_iter().flatten();
    let details = details.filter_map(Value::as_str).map(str::to_owned).collect();
    PageError::Rejected { status, message, request_id, details, code }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kedge_api::kedge::alerts::GetAlert;

    #[test]
    fn texts_stay_one_segment() {
        assert_eq!(encode("docker.io/a/*?x=1&y"), "docker.io%2Fa%2F%2A%3Fx%3D1%26y");
        assert_eq!(encode("sha256:ab"), "sha256:ab");
    }

    #[test]
    fn targets_are_percent_encoded() {
        let request = GetAlert { id: "a/b?c".to_owned() }.encode();
        assert_eq!(target(&request), "/kedge/v1/alerts/a%2Fb%3Fc");
        let request = forward_query(request, Some("a%26=1+2&b=%3D"));
        assert_eq!(target(&request), "/kedge/v1/alerts/a%2Fb%3Fc?a%26=1%202&b=%3D");
    }

    #[test]
    fn both_forms_of_errors() {
        let anchore = br#"{"message":"no","code":404,"detail":{},"anchore_request_id":"a1"}"#;
        let problem =
            br#"{"title":"Bad Request","detail":"page: 0","status":400,"request_id":"b2"}"#;
        for (bytes, text, id) in
            [(&anchore[..], "no", "a1"), (problem, "page: 0", "b2"), (b"<", "400 Bad Request", "")]
        {
            let PageError::Rejected { message, request_id, .. } =
                refusal(StatusCode::BAD_REQUEST, bytes)
            else {
                panic!("it is a refusal")
            };
            assert_eq!((message.as_str(), request_id.as_str()), (text, id));
        }
    }

    #[test]
    fn multipart_boundary_occurs_in_no_part() {
        let (kind, body) = multipart(&[("a", "x kedge-part-0 y"), ("b", "{}")]);
        assert_eq!(kind, "multipart/form-data; boundary=kedge-part-1");
        assert_eq!(body.matches("--kedge-part-1\r\n").count(), 2);
        assert!(body.ends_with("\r\n{}\r\n--kedge-part-1--\r\n"), "{body}");
    }

    #[test]
    fn cookies() {
        let mut headers = HeaderMap::new();
        headers.append(COOKIE, HeaderValue::from_static("a=1; kedge-account=team=x"));
        headers.append(COOKIE, HeaderValue::from_static("b=2"));
        assert_eq!(cookie(&headers, ACCOUNT_COOKIE), Some("team=x"));
        assert_eq!(cookie(&headers, "b"), Some("2"));
        assert_eq!(cookie(&headers, "c"), None);
    }
}
