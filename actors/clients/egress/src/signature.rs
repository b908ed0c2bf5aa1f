//! AWS Signature Version 4, as described in "Create a signed AWS API request". S3-compatible stores
//! use it too. Tested against the vectors of the AWS test suite.

use http::HeaderMap;
use http::header::{AUTHORIZATION, HOST, HeaderValue};
use kedge_sha256::Sha256;
use ring::hmac;
use url::Url;
use zeroize::Zeroizing;

const ALGORITHM: &str = "AWS4-HMAC-SHA256";

/// AWS credentials.
pub struct Keys {
    /// The access key ID, which is not secret.
    pub id: String,
    pub secret: Zeroizing<String>,
    /// The session token of temporary credentials.
    pub session: Option<Zeroizing<String>>,
}

impl std::fmt::Debug for Keys {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Keys({})", self.id)
    }
}

/// The region and service that a signature is valid for.
#[derive(Debug)]
pub struct Scope<'a> {
    /// For example, `us-east-1`.
    pub region: &'a str,
    /// For example, `ecr`, `sts` or `s3`.
    pub service: &'a str,
}

/// The parts of a request that are signed.
#[derive(Debug)]
pub struct Signable<'a> {
    pub method: &'a str,
    /// Every query parameter must contain `=`.
    pub url: &'a Url,
    pub body: &'a [u8],
}

/// Returns the hex SHA-256 of a body, as S3 requires in `x-amz-content-sha256`.
#[must_use]
pub fn body_digest(body: &[u8]) -> String {
    hex::encode(Sha256::digest(body))
}

fn keyed(key: &[u8], text: &str) -> hmac::Tag {
    hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), text.as_bytes())
}

/// Formats a timestamp as `20150830T123600Z`.
fn format_timestamp(at_ms: i64) -> Option<String> {
    let time = jiff::Timestamp::from_millisecond(at_ms).ok()?;
    Some(time.strftime("%Y%m%dT%H%M%SZ").to_string())
}

/// Adds the signature headers for a request sent at `at_ms` (Unix milliseconds). All existing
/// headers are signed. Returns `None` if a key is not a valid header value.
#[must_use]
pub fn sign(
    headers: &mut HeaderMap,
    request: &Signable<'_>,
    scope: &Scope<'_>,
    keys: &Keys,
    at_ms: i64,
) -> Option<()> {
    let time = format_timestamp(at_ms)?;
    let date = time.get(..8)?;
    headers.insert("x-amz-date", HeaderValue::from_str(&time).ok()?);
    if let Some(session) = &keys.session {
        let mut value = HeaderValue::from_str(session).ok()?;
        value.set_sensitive(true);
        headers.insert("x-amz-security-token", value);
    }
    let host = crate::label(request.url);
    let mut lines = vec![(HOST.as_str().to_owned(), host)];
    for (name, value) in &*headers {
        let value = value.to_str().ok()?.split_ascii_whitespace().collect::<Vec<_>>().join(" ");
        lines.push((name.as_str().to_owned(), value));
    }
    lines.sort();
    let signed = lines.iter().map(|(name, _)| name.as_str()).collect::<Vec<_>>().join(";");
    let text: String = lines.iter().map(|(name, value)| format!("{name}:{value}\n")).collect();
    let mut query: Vec<&str> = request.url.query().unwrap_or("").split('&').collect();
    query.sort_unstable();
    let canonical = format!(
        "{}\n{}\n{}\n{text}\n{signed}\n{}",
        request.method,
        request.url.path(),
        query.join("&"),
        body_digest(request.body)
    );
    let place = format!("{date}/{}/{}/aws4_request", scope.region, scope.service);
    let digest = hex::encode(Sha256::digest(canonical));
    let string_to_sign = format!("{ALGORITHM}\n{time}\n{place}\n{digest}");
    let secret = Zeroizing::new(format!("AWS4{}", keys.secret.as_str()));
    let key = [date, scope.region, scope.service, "aws4_request"]
        .iter()
        .fold(secret.as_bytes().to_vec(), |key, part| keyed(&key, part).as_ref().to_vec());
    let signature = hex::encode(keyed(&key, &string_to_sign));
    let credential = format!("{}/{place}", keys.id);
    let value = format!(
        "{ALGORITHM} Credential={credential}, SignedHeaders={signed}, Signature={signature}"
    );
    let mut value = HeaderValue::from_str(&value).ok()?;
    value.set_sensitive(true);
    headers.insert(AUTHORIZATION, value);
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the key that all AWS vectors use, with an optional session token.
    fn keys(session: Option<&str>) -> Keys {
        Keys {
            id: "AKIDEXAMPLE".into(),
            secret: "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY".to_owned().into(),
            session: session.map(|session| session.to_owned().into()),
        }
    }

    const SESSION: &str = "AQoDYXdzEPT//////////wEXAMPLEtc764bNrC9SAPBSM22wDOk4x4HIZ8j4FZTwdQWLWsKWH\
        GBuFqwAeMicRXmxfpSPfIeoIYRqTflfKD8YUuwthAx7mSEI/qkPpKPi/kMcGdQrmGdeehM4IC1NtBmUpp2wUE8phUZampKsb\
        urEDy0KPkyQDYwT7WZ0wq5VSXDvp75YU9HFvlRd8Tx6q6fE8YQcHNVXAkiY9q6d+xo0rKwT38xVqr7ZD0u0iPPkUL64lIZbq\
        BAz+scqKmlzm8FDrypNC9Yjc8fPOLn9FX9KSYvKTr4rvx3iSIlTJabIQwj2ICCR/oLxBA==";

    /// 2015-08-30 12:36:00 UTC, the time of all vectors.
    const AT: i64 = 1_440_938_160_000;

    fn check(name: &str, request: &str, headers: &[(&str, &str)], keys: &Keys, expect: &str) {
        let (method, rest) = request.split_once(' ').unwrap();
        let (path, body) = rest.split_once(' ').unwrap_or((rest, ""));
        let url = Url::parse(&format!("https://example.amazonaws.com{path}")).unwrap();
        let mut map = HeaderMap::new();
        for (name, value) in headers {
            let name = http::HeaderName::from_bytes(name.as_bytes()).unwrap();
            map.insert(name, value.parse().unwrap());
        }
        let scope = Scope { region: "us-east-1", service: "service" };
        let request = Signable { method, url: &url, body: body.as_bytes() };
        sign(&mut map, &request, &scope, keys, AT).unwrap();
        let signed = map[AUTHORIZATION].to_str().unwrap();
        assert!(signed.ends_with(&format!("Signature={expect}")), "{name}: {signed}");
    }

    #[test]
    fn amazons_vectors() {
        check(
            "get-vanilla",
            "GET /",
            &[],
            &keys(None),
            "5fa00fa31553b73ebf1942676e86291e8372ff2a2260956d9b8aae1d763fbf31",
        );
        check(
            "get-vanilla-query-order-key-case",
            "GET /?Param2=value2&Param1=value1",
            &[],
            &keys(None),
            "b97d918cfa904a5beff61c982a1b6f458b799221646efd99d3219ec94cdf2500",
        );
        check(
            "post-vanilla",
            "POST /",
            &[],
            &keys(None),
            "5da7c1a2acd57cee7505fc6676e4e544621c30862966e37dddb68e92efbe5d6b",
        );
        let content = "9095672bbd1f56dfc5b65f3e153adc8731a4a654192329106275f4c7b24d0b6e";
        check(
            "post-x-www-form-urlencoded",
            "POST / Param1=value1",
            &[
                ("content-type", "application/x-www-form-urlencoded"),
                ("content-length", "13"),
                ("x-amz-content-sha256", content),
            ],
            &keys(None),
            "d3875051da38690788ef43de4db0d8f280229d82040bfac253562e56c3f20e0b",
        );
        check(
            "post-sts-header-before",
            "POST /",
            &[],
            &keys(Some(SESSION)),
            "85d96828115b5dc0cfc3bd16ad9e210dd772bbebba041836c64533a82be05ead",
        );
    }
}
