//! An S3-compatible bucket: <https://docs.aws.amazon.com/AmazonS3/latest/API/>. Uses only features
//! that every implementation supports.

use crate::limits::{
    ATTEMPTS_MAX, CONNECT_TIMEOUT, PAGES_MAX, PART_BYTES, READ_TIMEOUT, RESPONSE_BYTES_MAX,
    RETRY_FIRST, UPLOAD_AGE_MAX, UPLOADS_DELETED_MAX,
};
use crate::options::Options;
use crate::store::{Chunks, Entry, Error, Output, is_name, next};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::header::{CONTENT_LENGTH, ETAG, HeaderMap, HeaderValue};
use http::{Method, StatusCode};
use kedge_egress::signature::{Keys, Scope, Signable, body_digest, sign};
use kedge_egress::{Client, Reach, Trust, label};
use md5::{Digest as _, Md5};
use std::fmt::Write as _;
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};
use tokio::io::AsyncWriteExt as _;
use url::Url;

#[derive(Debug)]
pub(crate) struct Bucket {
    client: Client,
    keys: Keys,
    region: String,
    /// The bucket's URL.
    url: Url,
    prefix: String,
}

struct S3Request<'a> {
    method: Method,
    name: Option<&'a str>,
    query: &'a [(&'a str, &'a str)],
    body: Bytes,
    what: &'static str,
}

/// A fully read response.
struct S3Response {
    etag: String,
    text: String,
}

impl<'a> S3Request<'a> {
    fn new(method: Method, name: &'a str, what: &'static str) -> Self {
        Self { method, name: Some(name), query: &[], body: Bytes::new(), what }
    }
}

/// Percent-encodes all but the unreserved characters of RFC 3986, as signatures require.
fn encoded(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for byte in text.bytes() {
        if byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.' | b'_' | b'~') {
            out.push(char::from(byte));
        } else {
            let _ = write!(out, "%{byte:02X}");
        }
    }
    out
}

/// Returns the text of the first element named `name`. kedge's file names need no unescaping.
fn element<'a>(xml: &'a str, name: &str) -> Option<&'a str> {
    let (_, rest) = xml.split_once(&format!("<{name}>"))?;
    Some(rest.split_once(&format!("</{name}>"))?.0)
}

/// Parses the files on one page of a listing.
fn entries(xml: &str, prefix: &str) -> Vec<Entry> {
    let of_file = |text: &str| {
        let name = element(text, "Key")?.strip_prefix(prefix)?;
        let bytes = element(text, "Size")?.parse().ok()?;
        is_name(name).then(|| Entry { name: name.to_owned(), bytes })
    };
    xml.split("<Contents>").skip(1).filter_map(of_file).collect()
}

/// Returns the names and IDs of abandoned uploads whose key is `prefix` plus a name that starts
/// with `stem`.
fn left<'a>(xml: &'a str, prefix: &str, stem: &str, now: SystemTime) -> Vec<(&'a str, &'a str)> {
    let left = |text: &'a str| {
        let name = element(text, "Key")?.strip_prefix(prefix)?;
        let begun: jiff::Timestamp = element(text, "Initiated")?.parse().ok()?;
        let age = now.duration_since(begun.try_into().ok()?).ok()?;
        let is_left = age > UPLOAD_AGE_MAX && name.starts_with(stem) && is_name(name);
        is_left.then_some((name, element(text, "UploadId")?))
    };
    xml.split("<Upload>").skip(1).filter_map(left).take(UPLOADS_DELETED_MAX).collect()
}

impl Bucket {
    pub(crate) fn open(
        options: &Options,
        keys: Keys,
        bucket: String,
        prefix: String,
    ) -> Result<Self, Error> {
        let mut url = options.url().map_err(Error::Settings)?;
        let base = url.path().trim_end_matches('/').to_owned();
        url.set_path(&format!("{base}/{bucket}"));
        let client = Client::new(&kedge_egress::Options {
            user_agent: concat!("kedge/", env!("CARGO_PKG_VERSION")).to_owned(),
            // The operator configured this URL.
            reach: Reach::Anywhere { proxy: None },
            trust: Trust::Roots(Vec::new()),
            connect_timeout: CONNECT_TIMEOUT,
            read_timeout: READ_TIMEOUT,
        });
        let client = client.map_err(|error| Error::Settings(error.to_string()))?;
        Ok(Self { client, keys, region: options.region.clone(), url, prefix })
    }

    fn url(&self, question: &S3Request<'_>) -> Url {
        let mut url = self.url.clone();
        if let Some(name) = question.name {
            url.set_path(&format!("{}/{}{name}", self.url.path(), self.prefix));
        }
        let pair = |(name, value): &(&str, &str)| format!("{}={}", encoded(name), encoded(value));
        let query: Vec<String> = question.query.iter().map(pair).collect();
        url.set_query(Some(query.join("&")).as_deref().filter(|query| !query.is_empty()));
        url
    }

    fn signed(&self, question: &S3Request<'_>, url: &Url) -> Result<HeaderMap, Error> {
        let bad = || Error::Settings("the access key contains invalid characters".to_owned());
        let mut headers = HeaderMap::new();
        let digest = HeaderValue::from_str(&body_digest(&question.body)).map_err(|_| bad())?;
        headers.insert("x-amz-content-sha256", digest);
        if question.method == Method::PUT {
            // Object Lock requires a checksum. More stores support this one than `x-amz-checksum-*`.
            let checksum = STANDARD.encode(Md5::digest(&question.body));
            headers
                .insert("content-md5", checksum.parse().expect("Base64 is a valid header value"));
        }
        let request =
            Signable { method: question.method.as_str(), url, body: question.body.as_ref() };
        let scope = Scope { region: &self.region, service: "s3" };
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let now_ms = i64::try_from(now.as_millis()).unwrap_or(i64::MAX);
        sign(&mut headers, &request, &scope, &self.keys, now_ms).ok_or_else(bad)?;
        Ok(headers)
    }

    /// Sends a request, retries transient failures, and reads the whole response.
    async fn send(&self, question: &S3Request<'_>) -> Result<S3Response, Error> {
        let mut pause = RETRY_FIRST;
        for _ in 1..ATTEMPTS_MAX {
            match self.send_once(question).await {
                Err(error) if error.is_transient() => {
                    tracing::debug!(%error, "retrying S3 request");
                    tokio::time::sleep(pause).await;
                    pause *= 2;
                }
                result => return result,
            }
        }
        self.send_once(question).await
    }

    async fn send_once(&self, question: &S3Request<'_>) -> Result<S3Response, Error> {
        let url = self.url(question);
        let host = label(&url);
        let headers = self.signed(question, &url)?;
        let request = self.client.request(question.method.clone(), &url).await;
        let request = request.map_err(|fault| Error::network(&host, fault))?;
        let failed = |error: &_| Error::network(&host, self.client.fault(&url, error));
        let sent = request.headers(headers).body(question.body.clone()).send().await;
        let mut response = sent.map_err(|error| failed(&error))?;
        let status = response.status();
        let etag = response.headers().get(ETAG).and_then(|value| value.to_str().ok());
        let etag = etag.unwrap_or_default().to_owned();
        let mut body = Vec::new();
        while let Some(piece) = response.chunk().await.map_err(|error| failed(&error))? {
            if body.len() + piece.len() > RESPONSE_BYTES_MAX {
                let what = format!("the response exceeds the limit of {RESPONSE_BYTES_MAX} bytes");
                return Err(Error::Malformed { host, what });
            }
            body.extend_from_slice(&piece);
        }
        let text = String::from_utf8_lossy(&body).into_owned();
        // Completing an upload can fail after a success status was sent.
        if !status.is_success() || text.contains("<Error>") {
            return Err(refused(host, status, &text, question.what));
        }
        Ok(S3Response { etag, text })
    }

    pub(crate) async fn list(&self) -> Result<Vec<Entry>, Error> {
        let mut found = Vec::new();
        let mut next_page = String::new();
        for _ in 0..PAGES_MAX {
            let mut query = vec![("list-type", "2"), ("prefix", self.prefix.as_str())];
            if !next_page.is_empty() {
                query.insert(0, ("continuation-token", &next_page));
            }
            let question = S3Request {
                method: Method::GET,
                name: None,
                query: &query,
                body: Bytes::new(),
                what: "a listing",
            };
            let page = self.send(&question).await?.text;
            found.extend(entries(&page, &self.prefix));
            match element(&page, "NextContinuationToken") {
                Some(token) => next_page = token.replace("&amp;", "&"),
                None => return Ok(found),
            }
        }
        let (host, what) =
            (label(&self.url), format!("the listing exceeds the limit of {PAGES_MAX} pages"));
        Err(Error::Malformed { host, what })
    }

    /// Uploads a small file in one request and a large file in parts. The file is visible only once
    /// it is complete.
    pub(crate) async fn write(&self, name: &str, mut pieces: Chunks) -> Result<u64, Error> {
        let (first, is_last) = part(&mut pieces).await?;
        if is_last {
            let bytes = first.len() as u64;
            let question =
                S3Request { body: first, ..S3Request::new(Method::PUT, name, "an upload") };
            return self.send(&question).await.map(|_| bytes);
        }
        self.delete_abandoned_uploads(name).await;
        let begin = [("uploads", "")];
        let question =
            S3Request { query: &begin, ..S3Request::new(Method::POST, name, "starting an upload") };
        let begun = self.send(&question).await?.text;
        let Some(upload) = element(&begun, "UploadId") else {
            let what = "the response contains no upload ID".to_owned();
            return Err(Error::Malformed { host: label(&self.url), what });
        };
        let written = self.write_parts(name, upload, first, &mut pieces).await;
        if written.is_err() {
            self.abort_upload(name, upload).await;
        }
        written
    }

    /// Aborts an upload. Otherwise its parts stay in the bucket, where they are invisible but still
    /// billed.
    async fn abort_upload(&self, name: &str, upload: &str) {
        let query = [("uploadId", upload)];
        let question = S3Request {
            query: &query,
            ..S3Request::new(Method::DELETE, name, "aborting a failed upload")
        };
        if let Err(error) = self.send(&question).await {
            tracing::warn!(%error, name, "failed to delete the parts of a failed upload");
        }
    }

    /// Deletes the parts of uploads whose node crashed. The bucket may be shared, so this covers
    /// only uploads whose name matches `name` up to the last hyphen.
    async fn delete_abandoned_uploads(&self, name: &str) {
        let Some((stem, _)) = name.rsplit_once('-') else { return };
        let stem = format!("{stem}-");
        let prefix = format!("{}{stem}", self.prefix);
        let question = S3Request {
            method: Method::GET,
            name: None,
            query: &[("prefix", &prefix), ("uploads", "")],
            body: Bytes::new(),
            what: "a listing of uploads",
        };
        // No retries: cleanup should not delay the upload.
        match self.send_once(&question).await {
            Ok(page) => {
                for (name, upload) in left(&page.text, &self.prefix, &stem, SystemTime::now()) {
                    self.abort_upload(name, upload).await;
                }
            }
            Err(error) => tracing::debug!(%error, "failed to list abandoned uploads"),
        }
    }

    async fn write_parts(
        &self,
        name: &str,
        upload: &str,
        first: Bytes,
        pieces: &mut Chunks,
    ) -> Result<u64, Error> {
        let (mut body, mut is_last, mut bytes) = (first, false, 0);
        let mut parts = String::from("<CompleteMultipartUpload>");
        for number in 1_u32.. {
            bytes += body.len() as u64;
            let text = number.to_string();
            let query = [("partNumber", text.as_str()), ("uploadId", upload)];
            let question = S3Request {
                body,
                query: &query,
                ..S3Request::new(Method::PUT, name, "a part upload")
            };
            let etag = self.send(&question).await?.etag;
            let _ = write!(
                parts,
                "<Part><PartNumber>{number}</PartNumber><ETag>{}</ETag></Part>",
                etag.replace('&', "&amp;").replace('<', "&lt;").replace('"', "&quot;")
            );
            if is_last {
                break;
            }
            (body, is_last) = part(pieces).await?;
            if body.is_empty() {
                break;
            }
        }
        parts.push_str("</CompleteMultipartUpload>");
        let query = [("uploadId", upload)];
        let question = S3Request {
            body: parts.into(),
            query: &query,
            ..S3Request::new(Method::POST, name, "completing an upload")
        };
        self.send(&question).await.map(|_| bytes)
    }

    pub(crate) async fn read(&self, name: &str, to: Output<'_>) -> Result<u64, Error> {
        let question = S3Request::new(Method::GET, name, "a download");
        let url = self.url(&question);
        let host = label(&url);
        let headers = self.signed(&question, &url)?;
        let request = self.client.request(Method::GET, &url).await;
        let request = request.map_err(|fault| Error::network(&host, fault))?;
        let failed = |error: &_| Error::network(&host, self.client.fault(&url, error));
        let mut response = request.headers(headers).send().await.map_err(|error| failed(&error))?;
        if !response.status().is_success() {
            return Err(refused(host, response.status(), "", question.what));
        }
        let length = response.headers().get(CONTENT_LENGTH).and_then(|text| text.to_str().ok());
        let expected = length.and_then(|text| text.parse::<u64>().ok());
        let mut bytes = 0;
        while let Some(piece) = response.chunk().await.map_err(|error| failed(&error))? {
            to.write_all(&piece).await.map_err(Error::io("copy", Path::new(name)))?;
            bytes += piece.len() as u64;
        }
        to.flush().await.map_err(Error::io("copy", Path::new(name)))?;
        match expected {
            Some(expected) if expected != bytes => {
                let what = format!("a download ended after {bytes} of {expected} bytes");
                Err(Error::Malformed { host, what })
            }
            Some(_) | None => Ok(bytes),
        }
    }

    pub(crate) async fn delete(&self, name: &str) -> Result<(), Error> {
        match self.send(&S3Request::new(Method::DELETE, name, "a deletion")).await {
            Err(Error::Refused { status: 404, code, .. }) if code != "NoSuchBucket" => Ok(()),
            result => result.map(drop),
        }
    }
}

fn refused(host: String, status: StatusCode, text: &str, what: &'static str) -> Error {
    // Report only the error code, because the message may echo the request.
    let code = element(text, "Code").filter(|code| is_name(code)).unwrap_or_default();
    Error::Refused { host, status: status.as_u16(), code: code.to_owned(), what }
}

/// Collects chunks until a part is full. The flag is true if the content has ended.
async fn part(pieces: &mut Chunks) -> Result<(Bytes, bool), Error> {
    let mut part = Vec::new();
    while part.len() < PART_BYTES {
        match next(pieces).await? {
            Some(piece) => part.extend_from_slice(&piece),
            None => return Ok((part.into(), true)),
        }
    }
    Ok((part.into(), false))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn listings_are_read() {
        let page = "<?xml version=\"1.0\"?><ListBucketResult><Contents><Key>k/a.kedge</Key><Size>12</Size>\
            </Contents><Contents><Key>k/sub/b</Key><Size>1</Size></Contents><Contents><Key>other</Key>\
            <Size>1</Size></Contents><NextContinuationToken>t/+=</NextContinuationToken></ListBucketResult>";
        assert_eq!(entries(page, "k/"), [Entry { name: "a.kedge".to_owned(), bytes: 12 }]);
        assert_eq!(element(page, "NextContinuationToken"), Some("t/+="));
        assert_eq!(encoded("t/+= ~"), "t%2F%2B%3D%20~");
        for damaged in
            ["", "<Contents>", "<Contents><Key>k/a</Key>", "<Contents><Key>k/a</Key><Size>x</Size>"]
        {
            assert_eq!(entries(damaged, "k/"), [], "{damaged}");
        }
    }
}
