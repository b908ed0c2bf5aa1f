//! Downloads small files from a Maven repository that the user has configured.

use kedge_egress::{Client, Options, Reach, Trust};
use reqwest::header::{HeaderMap, HeaderName, HeaderValue, LOCATION};
use reqwest::{Method, StatusCode};
use std::time::Duration;
use url::Url;

/// The largest BOMs have about 1 MB.
const FILE_BYTES_MAX: usize = 8 << 20;

/// Repositories redirect once or twice, to their storage.
const REDIRECTS_MAX: usize = 5;

const TIMEOUT: Duration = Duration::from_secs(30);

/// The waits before each further attempt, after a failure that may be temporary.
const RETRY_DELAYS: [Duration; 2] = [Duration::from_millis(500), Duration::from_secs(3)];

pub struct MavenClient {
    client: Client,
    base: Url,
    login: Option<(String, String)>,
    headers: HeaderMap,
}

struct RequestError {
    what: String,
    is_transient: bool,
}

impl RequestError {
    fn permanent(what: impl Into<String>) -> Self {
        Self { what: what.into(), is_transient: false }
    }
}

impl MavenClient {
    /// The credentials are sent only to the origin of `url`. An error does not quote them.
    pub fn new(
        url: &str,
        login: Option<(String, String)>,
        headers: &[(String, String)],
    ) -> Result<Self, String> {
        let base = Url::parse(&format!("{}/", url.trim_end_matches('/')));
        let base = base.ok().filter(|it| matches!(it.scheme(), "http" | "https"));
        let base = base.ok_or("its URL must start with https:// or http://")?;

        let header = |(name, value): &(String, String)| {
            Some((HeaderName::try_from(name).ok()?, HeaderValue::try_from(value).ok()?))
        };
        let headers = headers
            .iter()
            .map(header)
            .collect::<Option<_>>()
            .ok_or("it has an invalid HTTP header")?;

        let client = Client::new(&Options {
            user_agent: concat!("kedge/", env!("CARGO_PKG_VERSION")).to_owned(),
            reach: Reach::Anywhere { proxy: None },
            trust: Trust::Roots(Vec::new()),
            connect_timeout: TIMEOUT,
            read_timeout: TIMEOUT,
        });
        Ok(Self { client: client.map_err(|error| error.to_string())?, base, login, headers })
    }

    /// Returns `None` if the repository lacks the file.
    pub async fn get(&self, path: &str) -> Result<Option<Vec<u8>>, String> {
        let mut delays = RETRY_DELAYS.into_iter();

        loop {
            let error = match self.get_once(path).await {
                Ok(file) => return Ok(file),
                Err(error) => error,
            };
            match delays.next().filter(|_| error.is_transient) {
                Some(delay) => tokio::time::sleep(delay).await,
                None => return Err(error.what),
            }
        }
    }

    async fn get_once(&self, path: &str) -> Result<Option<Vec<u8>>, RequestError> {
        let invalid = |_| RequestError::permanent("invalid URL");
        let mut url = self.base.join(path).map_err(invalid)?;

        for _ in 0..=REDIRECTS_MAX {
            let failed = |error| RequestError {
                what: self.client.fault(&url, &error).what,
                is_transient: true,
            };
            let request = self.client.request(Method::GET, &url).await;
            let mut request = request.map_err(|fault| RequestError::permanent(fault.what))?;

            if url.origin() == self.base.origin() {
                request = request.headers(self.headers.clone());
                if let Some((username, password)) = &self.login {
                    request = request.basic_auth(username, Some(password));
                }
            }

            let mut response = request.send().await.map_err(failed)?;
            let status = response.status();
            let location = response.headers().get(LOCATION).and_then(|it| it.to_str().ok());

            if let Some(location) = location.filter(|_| status.is_redirection()) {
                url = url.join(location).map_err(invalid)?;
                if url.scheme() != "https" && self.base.scheme() == "https" {
                    return Err(RequestError::permanent("it redirects to a URL without TLS"));
                }
                continue;
            }
            if matches!(status, StatusCode::NOT_FOUND | StatusCode::GONE) {
                return Ok(None);
            }
            if status != StatusCode::OK {
                let is_transient =
                    status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS;
                return Err(RequestError { what: format!("HTTP status {status}"), is_transient });
            }

            let mut file = Vec::new();
            while let Some(chunk) = response.chunk().await.map_err(failed)? {
                file.extend_from_slice(&chunk);
                if file.len() > FILE_BYTES_MAX {
                    return Err(RequestError::permanent(format!(
                        "the file exceeds the limit of {FILE_BYTES_MAX} bytes"
                    )));
                }
            }
            return Ok(Some(file));
        }
        Err(RequestError::permanent(format!("more than {REDIRECTS_MAX} redirects")))
    }
}
