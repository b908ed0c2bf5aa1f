//! Sends HTTP requests to endpoints with time and size limits, and classifies the responses.

use crate::DeliveryOutcome;
use crate::limits::{RESPONSE_BYTES_MAX, RESPONSE_CHARS_MAX, RESPONSE_TIMEOUT};
use crate::message::line;
use http::header::{AUTHORIZATION, CONTENT_TYPE, LOCATION, RETRY_AFTER};
use http::{HeaderMap, Method, StatusCode};
use kedge_artifact::time::Timestamp;
use kedge_egress::{Client, Fault, FaultKind, label};
use kedge_model::notification::SendResult;
use serde_json::Value;
use tokio::time::timeout;
use url::Url;
use zeroize::Zeroizing;

pub(crate) struct Request {
    pub(crate) method: Method,
    pub(crate) url: Url,
    pub(crate) authorization: Option<Zeroizing<String>>,
    pub(crate) headers: Vec<(&'static str, String)>,
    pub(crate) content_type: &'static str,
    pub(crate) body: Vec<u8>,
}

impl Request {
    pub(crate) fn json(url: Url, body: &Value) -> Self {
        Self {
            method: Method::POST,
            url,
            authorization: None,
            headers: Vec::new(),
            content_type: "application/json",
            body: body.to_string().into_bytes(),
        }
    }
}

pub(crate) struct Response {
    pub(crate) host: String,
    pub(crate) status: StatusCode,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Vec<u8>,
}

impl Response {
    /// Returns null if the body is not JSON.
    pub(crate) fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_default()
    }

    pub(crate) fn summary(&self) -> String {
        format!("{}: status {}", self.host, self.status.as_u16())
    }

    pub(crate) fn outcome(&self, now: Timestamp) -> DeliveryOutcome {
        read(&self.host, self.status, &self.headers, &self.body, now)
    }
}

/// Applies the response timeout to one or more requests to `url`.
pub(crate) async fn in_time<T>(
    url: &Url,
    requests: impl Future<Output = Result<T, DeliveryOutcome>>,
) -> Result<T, DeliveryOutcome> {
    timeout(RESPONSE_TIMEOUT, requests).await.unwrap_or_else(|_| {
        let (host, seconds) = (label(url), RESPONSE_TIMEOUT.as_secs());
        Err(DeliveryOutcome::failed(format!("{host}: no response within {seconds} seconds")))
    })
}

/// Sends a request. Fails only if there is no response.
pub(crate) async fn call(client: &Client, request: &Request) -> Result<Response, DeliveryOutcome> {
    let host = label(&request.url);
    match in_time(&request.url, async { Ok(Box::pin(exchange(client, request)).await) }).await? {
        Err(fault) => {
            let more = match fault.kind {
                FaultKind::Egress => " (see work.allowed_networks)",
                FaultKind::Certificate
                | FaultKind::Tls
                | FaultKind::Connection
                | FaultKind::Timeout
                | FaultKind::Malformed => "",
            };
            Err(DeliveryOutcome::failed(format!("{host}: {}{more}", fault.what)))
        }
        Ok((status, headers, body)) => Ok(Response { host, status, headers, body }),
    }
}

async fn exchange(
    client: &Client,
    request: &Request,
) -> Result<(StatusCode, HeaderMap, Vec<u8>), Fault> {
    let mut builder = client.request(request.method.clone(), &request.url).await?;
    if let Some(value) = &request.authorization {
        builder = builder.header(AUTHORIZATION, value.as_str());
    }
    for (name, value) in &request.headers {
        builder = builder.header(*name, value);
    }
    if request.method != Method::GET {
        builder = builder.header(CONTENT_TYPE, request.content_type).body(request.body.clone());
    }
    let mut response = builder.send().await.map_err(|error| client.fault(&request.url, &error))?;
    let mut body = Vec::new();
    // The status determines the outcome, so a failure to read the body is no reason to retry.
    while let Ok(Some(part)) = response.chunk().await {
        if body.len() + part.len() > RESPONSE_BYTES_MAX {
            break;
        }
        body.extend_from_slice(&part);
    }
    Ok((response.status(), response.headers().clone(), body))
}

/// Returns true if retrying the same body cannot succeed. A request with wrong credentials or a
/// wrong URL is retried, because a user may fix the endpoint in the meantime.
fn is_permanent_failure(status: StatusCode) -> bool {
    matches!(
        status,
        StatusCode::BAD_REQUEST
            | StatusCode::GONE
            | StatusCode::PAYLOAD_TOO_LARGE
            | StatusCode::UNPROCESSABLE_ENTITY
    )
}

fn read(
    host: &str,
    status: StatusCode,
    headers: &HeaderMap,
    body: &[u8],
    now: Timestamp,
) -> DeliveryOutcome {
    let excerpt = line(String::from_utf8_lossy(body).trim(), RESPONSE_CHARS_MAX);
    let mut text = format!("{host}: status {}", status.as_u16());
    if status.is_redirection() {
        let target = headers.get(LOCATION).and_then(|value| value.to_str().ok());
        let target = target.and_then(|target| Url::parse(target).ok()).map(|url| label(&url));
        text += &format!(
            " redirects to {}; redirects are not followed",
            target.as_deref().unwrap_or("elsewhere")
        );
    } else if !excerpt.is_empty() {
        text += &format!(": {excerpt}");
    }
    let result = if status.is_success() {
        SendResult::Delivered
    } else if is_permanent_failure(status) {
        SendResult::Refused
    } else {
        SendResult::Failed { pause_ms: pause(headers, now) }
    };
    DeliveryOutcome::new(result, text)
}

/// Returns the delay in milliseconds from `Retry-After` (RFC 9110, 10.2.3), which holds seconds or
/// a date.
pub(crate) fn pause(headers: &HeaderMap, now: Timestamp) -> i64 {
    let Some(value) = headers.get(RETRY_AFTER).and_then(|value| value.to_str().ok()) else {
        return 0;
    };
    if let Ok(seconds) = value.trim().parse::<u32>() {
        return i64::from(seconds) * 1_000;
    }
    date(value).map_or(0, |at| (at.0 - now.0).max(0))
}

/// Parses a date such as `Sun, 06 Nov 1994 08:49:37 GMT`.
fn date(text: &str) -> Option<Timestamp> {
    const MONTHS: [&str; 12] =
        ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];
    let mut parts = text.trim().split_ascii_whitespace().skip(1);
    let (day, month, year) = (parts.next()?, parts.next()?, parts.next()?);
    let month = MONTHS.iter().position(|name| *name == month)? + 1;
    format!("{year}-{month:02}-{day}T{}Z", parts.next()?).parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answer(status: u16, headers: &[(&'static str, &str)]) -> DeliveryOutcome {
        let mut map = HeaderMap::new();
        for (name, value) in headers {
            map.insert(*name, value.parse().unwrap());
        }
        let now = "1994-11-06T08:49:07Z".parse().unwrap();
        read("h", StatusCode::from_u16(status).unwrap(), &map, b"oh\nno", now)
    }

    #[test]
    fn status_codes_map_to_outcomes() {
        assert_eq!(answer(204, &[]).result, SendResult::Delivered);
        assert_eq!(answer(500, &[]), DeliveryOutcome::failed("h: status 500: oh no".into()));
        assert_eq!(answer(401, &[]).result, SendResult::Failed { pause_ms: 0 }, "it can be mended");
        assert_eq!(answer(410, &[]).result, SendResult::Refused);
        let moved = answer(302, &[("location", "https://other.example/secret")]);
        assert_eq!(
            moved.text,
            "h: status 302 redirects to other.example; redirects are not followed"
        );
        let pause = |value| answer(429, &[("retry-after", value)]).result;
        assert_eq!(pause("7"), SendResult::Failed { pause_ms: 7_000 });
        assert_eq!(pause("Sun, 06 Nov 1994 08:49:37 GMT"), SendResult::Failed { pause_ms: 30_000 });
        assert_eq!(pause("soon"), SendResult::Failed { pause_ms: 0 });
    }
}
